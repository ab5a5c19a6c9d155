"""The command line: runs the steps that have not passed yet, one after another, and prints a table of all."""

import os
import re
import shutil
import signal
import subprocess
import sys
import time
from contextlib import suppress
from functools import partial
from pathlib import Path

import click

from argosy.bench.harness.cluster import wait_for
from argosy.bench.results.errors import BenchFailed
from tests.mutants.seeds import SEEDS_FILE
from tests.release.journal import PASSED, REPORTS, Journal, Result
from tests.release.steps import DEBIAN_PYTHON, PROGRAMS, PYTHONS, Step, checks, measurements

LISTS = {"check": checks, "full": partial(checks, is_full=True), "figures": measurements}
CHECK_PROGRAMS = (*PROGRAMS, *PYTHONS, DEBIAN_PYTHON, "micromamba")
NEEDED_PROGRAMS = {"check": CHECK_PROGRAMS, "full": CHECK_PROGRAMS, "figures": ("etcd", "h2load", "pgbench")}
CLEANUP_SECONDS = 60.0
EXIT_INTERRUPTED = 130
# make exports its variables. These would narrow a step, which would then pass in place of the whole.
UNSET_VARIABLES = ("MAKEFLAGS", "ONLY", "TESTS", "PART", "SEED", "COUNT", "DURATION", "ROWS", "FAULTS", "KILLS")
UNSET_VARIABLES += ("FROM", "ORDER", "MINUTES", "RUNS", "SHARE")
UNSET_VARIABLES += ("OPTIMIZE", "PYTEST_ADDOPTS", "PYTHONOPTIMIZE", "PYTHONPATH", "ARGOSY_BENCH_PLAIN")


def git(*arguments: str) -> str:
    return subprocess.run(["git", *arguments], check=True, stdout=subprocess.PIPE, text=True).stdout.strip()


def head() -> str:
    return git("rev-parse", "--short=8", "HEAD")


def uncommitted_changes() -> str:
    """Return the changed files, except for the one that `make mutants` rewrites."""
    return git("status", "--short", "--", ".", f":!{SEEDS_FILE}")


def stop(process: subprocess.Popen) -> None:
    """Interrupt a step's processes, so that they clean up, and kill those that remain."""

    def send(number: int) -> bool:
        process.poll()  # A process stays in its group until it is reaped.
        try:
            os.killpg(process.pid, number)
        except ProcessLookupError:
            return False
        return True

    send(signal.SIGINT)
    try:
        with suppress(BenchFailed):
            wait_for("the end of the step", lambda: not send(0), CLEANUP_SECONDS)
    finally:
        send(signal.SIGKILL)
        process.wait()


def execute(step: Step, directory: Path) -> str:
    """Run a step's command, and return its outcome."""
    environment = {name: value for name, value in os.environ.items() if name not in UNSET_VARIABLES}
    environment["OUTPUT"] = str(directory)
    environment["PATH"] = f"{Path(sys.executable).parent}{os.pathsep}{environment['PATH']}"
    with open(directory / "log", "wb") as log:
        process = subprocess.Popen(
            step.command, shell=True, env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log, process_group=0
        )
    try:
        status = process.wait(step.minutes_max * 60)
    except subprocess.TimeoutExpired:
        return "TIMED OUT"
    finally:
        stop(process)
    if status:
        return f"FAILED with status {status}"
    for path in (directory / "log", *directory.glob("results.json")):
        if step.omission and (found := re.search(step.omission, path.read_text(errors="replace"), re.MULTILINE)):
            return f"INCOMPLETE: {found[0]}"
    return PASSED


def run_step(step: Step, journal: Journal, earlier: Result | None) -> None:
    if changes := uncommitted_changes():
        raise click.ClickException(f"a result is recorded with its commit, so commit these changes first:\n{changes}")
    commit = head()
    directory = journal.begin(step.name)
    plan = f", and last took {earlier.seconds / 60:.1f} minutes" if earlier else ""
    click.echo(f"{time.strftime('%H:%M')} {step.name} is running{plan}; its log is {directory / 'log'}", err=True)
    started_at = time.monotonic()
    outcome = execute(step, directory)
    if head() != commit or uncommitted_changes():
        outcome = "INVALID, because the source changed meanwhile"
    journal.record(step.name, Result(outcome, commit, seconds=time.monotonic() - started_at))
    click.echo(f"{time.strftime('%H:%M')} {step.name}: {outcome}", err=True)


@click.command()
@click.argument("kind", type=click.Choice(list(LISTS)))
@click.option("--only", default="", help="Run these steps, separated by commas, even if they have passed.")
def main(kind: str, only: str) -> None:
    """Run the checks or the measurements of a release. The exit code is 0 once every step has passed."""
    steps = {step.name: step for step in LISTS[kind]()}
    journal = Journal(REPORTS / kind)
    names = only.split(",") if only else [name for name in steps if not journal.has_passed(name)]
    if unknown := [name for name in names if name not in steps]:
        raise click.UsageError(f"there is no step {unknown[0]!r}; choose from {', '.join(steps)}")
    if missing := [each for each in NEEDED_PROGRAMS[kind] if shutil.which(each) is None]:
        raise click.ClickException(f"put these programs on the PATH first: {', '.join(missing)}")
    earlier = {name: journal.result(name) for name in names}
    for name in names:
        journal.forget(name)
    try:
        for name in names:
            run_step(steps[name], journal, earlier[name])
    except KeyboardInterrupt:
        click.echo("Interrupted. Run the command without ONLY to continue with the unfinished steps.", err=True)
        sys.exit(EXIT_INTERRUPTED)
    finally:
        click.echo(journal.table(steps))
    sys.exit(0 if all(map(journal.has_passed, steps)) else 1)


if __name__ == "__main__":
    # A background job starts with SIGINT ignored. The steps would inherit that, and the tests of Ctrl-C would fail.
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    main(prog_name="python -m tests.release")
