"""Fresh seeds on all cores, for as long as one likes: `make soak`, or `python -m tests.simulator.soak --minutes 10`.

Owns the worker processes, what they add up to, and what is printed. Does not own a run (runs.py) nor the list of what
must be reached (argosy/testing/runner/coverage_points.py). Read next: tests/simulator/runs.py.
"""

import os
import signal
import sys
import time
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from multiprocessing import connection, get_context
from random import SystemRandom
from typing import Any

import click
from rich.console import Console

from argosy.bench.options import StrictFloatRange
from argosy.testing.faults.schedule import FAULT_WEIGHTS
from argosy.testing.runner.coverage import CompiledCodeError, CoverageProbe, measure_coverage
from argosy.testing.runner.coverage_points import PROBES
from argosy.testing.workloads import WORKLOADS
from tests.simulator.runs import DEFAULT_SECONDS, RunConfig, RunFailure, run_simulation

LONG_EVERY = 10  # each tenth run goes on for ten times as long; every workload has its turn at that
LONG_FACTOR = 10
FILES_EVERY = 25  # each so manieth run has real files
WILD_CLOCKS_EVERY = 10  # and each so manieth has clocks beyond their bound
NO_LEASES_EVERY = 20  # and each so manieth has no leases
HANG_SECONDS = 600.0  # of real time without an end of one run
POLL_SECONDS = 0.5
SEED_LIMIT = 1 << 31
SPAWN = get_context("spawn")


@dataclass
class SoakResult:
    """What came of one run, or of many of them."""

    run: RunConfig | None = None
    failure: RunFailure | None = None
    runs: int = 0
    simulated_seconds: float = 0.0
    max_recovery_seconds: float = 0.0  # the longest
    probe_hits: Counter[str] = field(default_factory=Counter)
    faults: Counter[str] = field(default_factory=Counter)
    totals: Counter[str] = field(default_factory=Counter)

    def merge(self, other: "SoakResult") -> None:
        """Take another one in."""
        self.runs += other.runs
        self.simulated_seconds += other.simulated_seconds
        self.max_recovery_seconds = max(self.max_recovery_seconds, other.max_recovery_seconds)
        for mine, theirs in zip(self.counters(), other.counters(), strict=True):
            mine.update(theirs)

    def counters(self) -> tuple[Counter[str], ...]:
        """All of them."""
        return self.probe_hits, self.faults, self.totals


def execute_run(run: RunConfig) -> SoakResult:
    """One run, counted."""
    with measure_coverage(PROBES) as reached:
        simulation = run.create_simulation()
        failure = run_simulation(simulation)
    return SoakResult(
        run, failure, 1, simulation.world.now, simulation.recovery_seconds,
        reached, Counter(simulation.nemesis.counts), Counter(simulation.totals()),
    )  # fmt: skip


def unreached_probes(probes: tuple[CoverageProbe, ...], result: SoakResult) -> list[CoverageProbe]:
    """What this soak has not reached."""
    return [probe for probe in probes if not result.probe_hits[probe.name]]


def coverage_gaps(probes: tuple[CoverageProbe, ...], result: SoakResult) -> list[str]:
    """What must be reached in so much simulated time, and was not."""
    return [probe.name for probe in unreached_probes(probes, result) if 3600 * probe.hours <= result.simulated_seconds]


def format_coverage_gaps(probes: tuple[CoverageProbe, ...], result: SoakResult) -> Iterator[str]:
    """What was not reached: whether that is a failure, or the soak was too short to tell."""
    hours, left, missing = (
        result.simulated_seconds / 3600,
        unreached_probes(probes, result),
        coverage_gaps(probes, result),
    )
    for due in sorted({probe.hours for probe in left if probe.name not in missing}):
        names = "; ".join(probe.name for probe in left if probe.hours == due)
        yield f"\nnot reached, and no failure with less than {due:g} simulated hours: {names}"
    if missing:
        yield f"\nNEVER REACHED in {hours:.1f} simulated hours: " + "; ".join(missing)


def generate_runs(seed: int, seconds: float) -> Iterator[RunConfig]:
    """One after another, all workloads in turn."""
    workloads = sorted(WORKLOADS)
    number = 0
    while True:
        long = number % LONG_EVERY == LONG_EVERY - 1
        files, wild = number % FILES_EVERY == FILES_EVERY - 1, number % WILD_CLOCKS_EVERY == WILD_CLOCKS_EVERY // 2
        yield RunConfig(
            seed + number, workloads[number % len(workloads)], seconds * (LONG_FACTOR if long else 1),
            files=files, wild_clocks=wild, leases=number % NO_LEASES_EVERY != 2,
        )  # fmt: skip
        number += 1


def worker_main(pipe: Any) -> None:
    """The life of a worker; whoever started it ends it."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    while True:
        try:
            run = pipe.recv()
        except EOFError:
            return
        pipe.send(execute_run(run))


class Worker:
    """A process that carries out one run at a time."""

    def __init__(self) -> None:
        self.pipe, theirs = SPAWN.Pipe()
        self.process = SPAWN.Process(target=worker_main, args=(theirs,), daemon=True)
        self.process.start()
        theirs.close()
        self.run: RunConfig | None = None
        self.started_at = 0.0

    def submit(self, run: RunConfig) -> None:
        """Begin a run."""
        self.run, self.started_at = run, time.monotonic()
        self.pipe.send(run)

    def receive_result(self) -> SoakResult:
        """What came of it; a process that died, or was ended because it hung, counts as a failure of the run."""
        run, self.run = self.run, None
        try:
            result: SoakResult = self.pipe.recv()
        except (EOFError, ConnectionError):
            hung = time.monotonic() - self.started_at > HANG_SECONDS
            kind = f"no end within {HANG_SECONDS:.0f} real seconds" if hung else "the process ended without a word"
            result = SoakResult(run, RunFailure(kind, "", 0.0), 1)
        return result

    def terminate(self) -> None:
        """Now."""
        self.process.kill()
        self.process.join()
        self.pipe.close()


class Soak:
    """Workers, and what they have found so far."""

    def __init__(self, seed: int, seconds: float, processes: int, echo: Any) -> None:
        self.total = SoakResult()
        self.failures: list[SoakResult] = []
        self.started_at = time.monotonic()
        self._runs = generate_runs(seed, seconds)
        self._echo = echo
        self._workers = [Worker() for _ in range(processes)]

    def run_until(self, deadline: float, stop_at_failure: bool, on_progress: Any) -> None:
        """Until it is so late; what is under way then counts for nothing."""
        while time.monotonic() < deadline and not (self.failures and stop_at_failure):
            for worker in self._workers:
                if worker.run is None:
                    worker.submit(next(self._runs))
                elif time.monotonic() - worker.started_at > HANG_SECONDS:
                    worker.process.kill()  # the end of its pipe tells of it
            ready = connection.wait([worker.pipe for worker in self._workers], POLL_SECONDS)
            for index, worker in enumerate(self._workers):
                if worker.pipe in ready:
                    self._record_result(worker.receive_result())
                    if not worker.process.is_alive():
                        worker.terminate()
                        self._workers[index] = Worker()
            on_progress(self.progress())

    def terminate(self) -> None:
        """All processes."""
        for worker in self._workers:
            worker.terminate()

    def progress(self) -> str:
        """One line."""
        result, real = self.total, time.monotonic() - self.started_at
        probe_count = len(PROBES)
        return (
            f"{result.runs} runs, {result.simulated_seconds / 3600:.2f} simulated hours in {real / 60:.1f} minutes "
            f"({result.simulated_seconds / max(real, 0.1):.1f} to 1), {sum(result.faults.values()):,} faults, "
            f"{len(self.failures)} failures, {probe_count - len(unreached_probes(PROBES, result))} of {probe_count} points reached"
        )

    def _record_result(self, outcome: SoakResult) -> None:
        self.total.merge(outcome)
        if outcome.failure is not None and outcome.run is not None:
            self.failures.append(outcome)
            self._echo(
                f"\nFAILED: {outcome.failure.kind}\n    {outcome.run.command_line()} --trace\n{outcome.failure.message}"
            )


def format_summary(soak: Soak) -> Iterator[str]:
    """What the end of a soak shows."""
    result = soak.total
    yield soak.progress()
    yield f"the longest recovery, from the last fault to a write in every range: {result.max_recovery_seconds:.1f} simulated seconds"
    for title, counts, names in (
        ("faults carried out", result.faults, sorted(name for faults in FAULT_WEIGHTS.values() for name in faults)),
        ("in all runs", result.totals, [name for name in result.totals if name != "recovery"]),
        ("reached", result.probe_hits, [probe.name for probe in PROBES]),
    ):
        yield f"\n{title}:"
        for name in names:
            yield f"{counts[name]:>14,}  {name}"
    for outcome in soak.failures:
        yield f"\nFAILED: {outcome.failure.kind}\n    {outcome.run.command_line()} --trace"
    yield from format_coverage_gaps(PROBES, result)


@click.command(context_settings={"help_option_names": ["-h", "--help"], "show_default": True})
@click.option("--minutes", default=10.0, type=StrictFloatRange(0.01), help="Real time.")
@click.option("--seed", type=int, help="The first seed; drawn from the system's chance if none is given.")
@click.option(
    "--seconds", default=DEFAULT_SECONDS, type=StrictFloatRange(1), help="Simulated seconds of faults in a run."
)
@click.option("--processes", default=os.cpu_count() or 1, type=click.IntRange(1, 256), help="Runs at the same time.")
@click.option("--stop/--go-on", "stop", default=False, help="At the first failure.")
def main(minutes: float, seed: int | None, seconds: float, processes: int, stop: bool) -> None:
    """Run fresh seeds of all workloads for a while, and tell what they reached.

    Exit code 1 if a promise was broken, or if something was not reached that must be in so many simulated hours.
    """
    try:
        with measure_coverage(PROBES):
            pass
    except CompiledCodeError as error:
        raise click.ClickException(str(error)) from None
    console = Console(stderr=True)
    seed = SystemRandom().randrange(SEED_LIMIT) if seed is None else seed
    click.echo(f"seeds from {seed}; the same again: make soak SEED={seed}")
    soak = Soak(seed, seconds, processes, click.echo)
    code = 0
    try:
        with console.status("begins") as status:
            soak.run_until(soak.started_at + 60 * minutes, stop, status.update)
    except KeyboardInterrupt:
        code = 130
    finally:
        soak.terminate()
    for line in format_summary(soak):
        click.echo(line)
    sys.exit(code or bool(soak.failures or coverage_gaps(PROBES, soak.total)))


if __name__ == "__main__":
    main(prog_name="python -m tests.simulator.soak")
