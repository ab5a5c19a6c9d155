"""Compares the CPU time of this tree with that of the last release, or the rates with `--alternate`.

Both run the benchmarks of this tree, so that a change of the method cannot pass for a change of speed. The machine's
speed changes within seconds, so both are loaded at the same time. Starved nodes form other batches, however, and a rate
shows only when the two take turns.
"""

import json
import re
import shutil
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import click

from argosy.bench.harness.compiled_build import INTERPRETED_ENV_VAR
from argosy.bench.results.intervals import ratio_interval
from argosy.bench.results.statistics import row_key
from argosy.cli.support import options
from tests.production.release import Release, this_release
from tests.release.steps import HEADLINE_BENCHMARKS, LAST_RELEASE
from tests.upgrade.releases import ROOT, install

RATE, CPU_TIME = "per_second", "cpu_us_per_request_all"
RATE_RATIO_MIN = 0.9
CPU_RATIO_MAX = 1.1
Runs = dict[str, list[float]]  # the value of each run, by its metric
CPU_BENCHMARKS = (
    "kv --write --ranges 100 --seconds 3",
    "kv --read --ranges 100 --seconds 3",
    "bank --ranges 100 --accounts 1000 --seconds 3",
    "pgbench --nodes 3 --read-committed --seconds 3",
    "embedded --seconds 0.5",
)
CURVE = "scaling --realistic --nodes 3,9 --workload put --seconds 4"


class Benchmark:
    """A benchmark's process. `results` has the runs of the operations that have finished."""

    def __init__(self, release: Release, arguments: list[str]) -> None:
        command = release.command(str(Path(__file__).with_name("turns.py")), *arguments, "--json")
        # The installed release has bytecode files, so this tree must get them too.
        environment = release.environment | {INTERPRETED_ENV_VAR: "1", "PYTHONDONTWRITEBYTECODE": ""}
        # Otherwise the nodes and clients that the benchmark starts would import this tree, from the working directory.
        environment["PYTHONSAFEPATH"] = "1"
        if "--read" in arguments:
            # A host that evicts idle pages would double the cost of gets for the release that loads its rows first.
            environment["ARGOSY_BENCH_DIR"] = "/dev/shm"
        self.process = subprocess.Popen(command, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.results: dict[str, Runs] = {}

    def wait(self) -> None:
        """Return when the process waits for its next turn, or has ended."""
        for line in self.process.stdout:
            if line.isspace():
                return
            row = json.loads(line)
            if row.get("peer") == "argosy" and RATE in row.get("runs", ()):
                self.results[row_key(row)] = row["runs"]
        if self.process.wait():
            raise click.ClickException("a benchmark failed; see its error above")

    def start_run(self) -> None:
        self.process.stdin.write(b"\n")
        self.process.stdin.flush()


def run_both(both: tuple[Release, Release], arguments: list[str], alternates: bool = False) -> list[dict[str, Runs]]:
    """Run a benchmark on two releases, and return their results. Every other round starts in the reverse order."""
    with ExitStack() as stack:
        benchmarks = [Benchmark(release, arguments) for release in both]
        for each in benchmarks:
            stack.enter_context(each.process)
        for each in benchmarks:
            each.wait()
            if each.process.returncode is not None:
                raise click.ClickException(f"{arguments[0]} cannot take turns, because it does not announce its runs")
        order = list(benchmarks)
        while order := [each for each in reversed(order) if each.process.returncode is None]:
            for each in order:
                each.start_run()
                if alternates:
                    each.wait()
            for each in () if alternates else order:
                each.wait()
    return [each.results for each in benchmarks]


def replace_benchmarks(release: Release) -> None:
    """Give the release this tree's benchmarks, with a copy of their option types, which the release may lack."""
    (folder,) = Path(release.python).parents[1].glob("lib/*/site-packages/argosy/bench")
    shutil.rmtree(folder)
    shutil.copytree(ROOT / "bench", folder)
    shutil.copy(options.__file__, folder / "option_types.py")
    for module in folder.rglob("*.py"):
        module.write_text(module.read_text().replace(options.__name__, "argosy.bench.option_types"))


def report(operation: str, new: Runs, old: Runs, judges_rates: bool) -> bool:
    """Print the ratios of an operation, and return whether it has become slower by a tenth."""
    rate = ratio_interval(new[RATE], old[RATE])
    is_slower = judges_rates and rate.ratio < RATE_RATIO_MIN
    line = f"{operation}: {'rate' if judges_rates else 'rate while both run'} {rate}"
    if all(old.get(CPU_TIME, [0])):
        cpu_time = ratio_interval(new[CPU_TIME], old[CPU_TIME])
        is_slower |= cpu_time.ratio > CPU_RATIO_MAX
        line += f", CPU time {cpu_time}"
    click.echo(line + " SLOWER" * is_slower)
    return is_slower


@click.command()
@click.option("--alternate", is_flag=True, help="Let the releases take turns, and also fail for a lower rate.")
@click.option("--runs", default=10, type=click.IntRange(2), help="Give each release this many runs.")
@click.argument("benchmarks", nargs=-1)
def main(alternate: bool, runs: int, benchmarks: tuple[str, ...]) -> None:
    """Print the ratios of BENCHMARKS, such as "bank --seconds 2". The exit code is 1 if one is worse by a tenth."""
    new = this_release()
    old = install(LAST_RELEASE, Path(sys.prefix) / "benchmarked-releases", extras="bench,etcd")
    replace_benchmarks(old)
    is_slower = False
    headline = [f"{each} --seconds {seconds}" for each, seconds in HEADLINE_BENCHMARKS.items()]
    for benchmark in benchmarks or ((*headline, CURVE) if alternate else CPU_BENCHMARKS):
        without_peer = re.sub(r"--peer \w+", "", benchmark)
        click.echo(f"Comparing {benchmark.split()[0]}.", err=True)
        new_results, old_results = run_both((new, old), [*without_peer.split(), "--runs", str(runs)], alternate)
        for operation, old_runs in old_results.items():
            is_slower |= report(operation, new_results[operation], old_runs, judges_rates=alternate)
    sys.exit(1 if is_slower else 0)


if __name__ == "__main__":
    main(prog_name="python -m tests.release.compare")
