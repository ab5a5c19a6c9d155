"""The command line: runs the steps that have not passed yet, and prints a table of all."""

import os
import re
import signal
import subprocess
import sys
import time
from concurrent.futures import FIRST_COMPLETED, ThreadPoolExecutor, wait
from contextlib import suppress
from functools import partial
from pathlib import Path
from threading import Event

import click

from argosy.bench.harness.cluster import wait_for
from argosy.bench.harness.postgres import find_program
from argosy.bench.results.errors import BenchFailed
from tests.mutants.seeds import SEEDS_FILE
from tests.release.journal import PASSED, REPORTS, Journal, Result
from tests.release.steps import CORES, Step, checks, measurements

LISTS = {"check": checks, "full": partial(checks, is_full=True), "figures": measurements}
CLEANUP_SECONDS = 60.0
POLL_SECONDS = 0.1
EXIT_INTERRUPTED = 130
# make exports its variables. These would narrow a step, which would then pass in place of the whole.
UNSET_VARIABLES = ("MAKEFLAGS", "ONLY", "TESTS", "OPTIMIZE")
UNSET_VARIABLES += ("PYTEST_ADDOPTS", "PYTHONOPTIMIZE", "PYTHONPATH", "ARGOSY_BENCH_PLAIN")
# Without bytecode files, every node and load process would compile the source when it starts.
UNSET_VARIABLES += ("PYTHONDONTWRITEBYTECODE",)


def git(*arguments: str) -> str:
    return subprocess.run(["git", *arguments], check=True, stdout=subprocess.PIPE, text=True).stdout.strip()


def head() -> str:
    return git("rev-parse", "--short=8", "HEAD")


def uncommitted_changes() -> str:
    """Return the changed files, except for the one that the mutants rewrite."""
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


def execute(step: Step, directory: Path, cancelled: Event) -> str:
    """Run a step's command, and return its outcome."""
    environment = {name: value for name, value in os.environ.items() if name not in UNSET_VARIABLES}
    environment["OUTPUT"] = str(directory)
    environment["PATH"] = f"{Path(sys.executable).parent}{os.pathsep}{environment['PATH']}"
    with open(directory / "log", "wb") as log:
        process = subprocess.Popen(
            step.command, shell=True, env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log, process_group=0
        )
    deadline = time.monotonic() + step.minutes_max * 60
    try:
        while (status := process.poll()) is None:
            if cancelled.wait(POLL_SECONDS):
                raise KeyboardInterrupt
            if time.monotonic() > deadline:
                return "TIMED OUT"
    finally:
        stop(process)
    if status:
        return f"FAILED with status {status}"
    output = (directory / "log").read_text(errors="replace")
    if step.omission and (found := re.search(step.omission, output, re.MULTILINE)):
        return f"INCOMPLETE: {found[0]}"
    return PASSED


def run_step(step: Step, journal: Journal, earlier: Result | None, cancelled: Event) -> None:
    if changes := uncommitted_changes():
        raise click.ClickException(f"a result is recorded with its commit, so commit these changes first:\n{changes}")
    commit = head()
    directory = journal.begin(step.name)
    plan = f", and last took {earlier.seconds / 60:.1f} minutes" if earlier else ""
    click.echo(f"{time.strftime('%H:%M')} {step.name} is running{plan}; its log is {directory / 'log'}", err=True)
    started_at = time.time()
    outcome = execute(step, directory, cancelled)
    if head() != commit or uncommitted_changes():
        outcome = "INVALID, because the source changed meanwhile"
    journal.record(step.name, Result(outcome, commit, time.time() - started_at, started_at))
    click.echo(f"{time.strftime('%H:%M')} {step.name}: {outcome}", err=True)


def run_steps(steps: list[Step], journal: Journal) -> None:
    """Start the steps in order, each as soon as its cores are free."""
    earlier = {step: journal.result(step.name) for step in steps}
    for step in steps:
        journal.forget(step.name)
    cancelled = Event()
    running = {}  # The cores of each step's future.

    def wait_for_cores(cores: int) -> None:
        while sum(running.values()) + cores > CORES:
            for future in wait(running, return_when=FIRST_COMPLETED).done:
                del running[future]
                future.result()

    with ThreadPoolExecutor(CORES) as pool:
        try:
            for step in steps:
                wait_for_cores(step.cores)
                running[pool.submit(run_step, step, journal, earlier[step], cancelled)] = step.cores
            wait_for_cores(CORES)
        finally:
            cancelled.set()


@click.command()
@click.argument("kind", type=click.Choice(list(LISTS)))
@click.option("--only", default="", help="Run these steps, separated by commas, even if they have passed.")
def main(kind: str, only: str) -> None:
    """Run the checks or the measurements of a release. The exit code is 0 once every chosen step has passed."""
    steps = {step.name: step for step in LISTS[kind]()}
    if only and kind == "check":
        steps |= {step.name: step for step in LISTS["full"]() if step.name not in steps}
    journal = Journal(REPORTS / ("figures" if kind == "figures" else "check"))
    chosen = list(dict.fromkeys(only.split(",") if only else steps))
    if unknown := [name for name in chosen if name not in steps]:
        raise click.UsageError(f"there is no step {unknown[0]!r}; choose from {', '.join(sorted(steps))}")
    pending = [steps[name] for name in chosen if only or not journal.has_passed(name)]
    if missing := sorted({each for step in pending for each in step.programs if find_program(each) is None}):
        raise click.ClickException(f"put these programs on the PATH first: {', '.join(missing)}")
    try:
        run_steps(pending, journal)
    except KeyboardInterrupt:
        click.echo("Interrupted. Run the command without ONLY to continue with the unfinished steps.", err=True)
        sys.exit(EXIT_INTERRUPTED)
    finally:
        click.echo(journal.table(name for name in steps if name in chosen or journal.result(name)))
    sys.exit(0 if all(map(journal.has_passed, chosen)) else 1)


if __name__ == "__main__":
    # A background job starts with SIGINT ignored. The steps would inherit that, and the tests of Ctrl-C would fail.
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    main(prog_name="python -m tests.release")
