"""Compares the headline rates of this tree with those of the last release, in alternating runs.

Both run the benchmarks of this tree, so that a change of the method cannot pass for a change of speed.
"""

import json
import re
import shutil
import subprocess
import sys
from collections import defaultdict
from pathlib import Path
from statistics import median

import click

from argosy.bench.harness.compiled_build import INTERPRETED_ENV_VAR
from argosy.bench.harness.release import Release, releases
from argosy.bench.results.statistics import row_key
from tests.release.steps import HEADLINE_BENCHMARKS, LAST_RELEASE
from tests.upgrade.releases import ROOT, install

RATIO_MIN = 0.9


def rates(release: Release, benchmark: str) -> dict[str, float]:
    """Run a benchmark on a release, and return Argosy's rate for each operation."""
    without_peer = re.sub(r"--peer \w+|--best", "", benchmark)  # The search would only add noise.
    command = release.command("-m", "argosy.bench", *without_peer.split(), "--runs", "2", "--json")
    # The installed release has bytecode files, so this tree must get them too.
    environment = release.environment | {INTERPRETED_ENV_VAR: "1", "PYTHONDONTWRITEBYTECODE": ""}
    output = subprocess.check_output(command, env=environment, text=True)
    rows = map(json.loads, output.splitlines())
    return {row_key(row): row["per_second"] for row in rows if row.get("peer") == "argosy" and "per_second" in row}


def replace_benchmarks(release: Release) -> None:
    (folder,) = Path(release.python).parents[1].glob("lib/*/site-packages/argosy/bench")
    shutil.rmtree(folder)
    shutil.copytree(ROOT / "bench", folder)


@click.command()
@click.option("--pairs", default=3, type=click.IntRange(1), help="Run each release this many times.")
@click.argument("benchmarks", nargs=-1)
def main(pairs: int, benchmarks: tuple[str, ...]) -> None:
    """Print the ratios of BENCHMARKS, such as "bank --seconds 2". The exit code is 1 if one has fallen by a tenth."""
    (new,) = releases(baseline=None)
    old = install(LAST_RELEASE, Path(sys.prefix) / "benchmarked-releases", extras="bench,etcd")
    replace_benchmarks(old)
    has_fallen = False
    for benchmark in benchmarks or HEADLINE_BENCHMARKS:
        ratios = defaultdict(list)
        for number in range(pairs):
            order = (new, old) if number % 2 else (old, new)
            measured = {release.name: rates(release, benchmark) for release in order}
            for operation, rate in measured[old.name].items():
                ratios[operation].append(measured[new.name][operation] / rate)
        for operation, each in ratios.items():
            click.echo(f"{operation}: {median(each):.2f} ({min(each):.2f} to {max(each):.2f})")
            has_fallen |= median(each) < RATIO_MIN
    sys.exit(1 if has_fallen else 0)


if __name__ == "__main__":
    main(prog_name="python -m tests.release.compare")
