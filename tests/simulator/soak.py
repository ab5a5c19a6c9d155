"""The soak test, which runs a fixed number of fresh seeds on all cores.

It fails on a violation, or if a coverage probe (tests/simulator/runner/coverage_points.py) is not reached.
"""

import os
import signal
import subprocess
import sys
import threading
import time
from collections import Counter, deque
from collections.abc import Callable, Iterable, Iterator
from ctypes import c_double
from dataclasses import dataclass, field, replace
from itertools import chain, islice
from math import gcd
from multiprocessing import connection, get_context
from random import Random, SystemRandom
from typing import Any

import click
from rich.console import Console

from argosy.cli.support.options import StrictFloatRange
from tests.shortcuts.variation import Variation
from tests.simulator import rare_probes
from tests.simulator.injectors.schedule import FAULT_WEIGHTS, ZONE_INJECTORS
from tests.simulator.runner.coverage import CompiledCodeError, CoverageProbe, measure_coverage
from tests.simulator.runner.coverage_points import PROBES
from tests.simulator.runner.simulation import Simulation
from tests.simulator.runs import DEFAULT_SECONDS, FURTHER_WORKLOADS, RunConfig, RunFailure
from tests.simulator.workloads import WORKLOADS

LONG_EVERY = 10  # Every tenth run is ten times as long. All workloads get long runs in turn.
LONG_FACTOR = 10
FILES_EVERY = 25  # One run in this many uses real files.
WILD_CLOCKS_EVERY = 10  # One run in this many lets clocks exceed their drift bound.
ZONES_EVERY = 7  # One run in this many has zones.
FURTHER_EVERY = 13  # One seed in this many also runs the `FURTHER_WORKLOADS`.
# While a probe is missing, further batches of runs follow the planned ones.
EXTRA_BATCHES_MAX = 12
EXTRA_BATCH_RUNS = 10
HANG_SECONDS = 900.0  # A run is hung if its simulated clock stands still for this long.
POLL_SECONDS = 0.5
SEED_LIMIT = 1 << 31
SPAWN = get_context("spawn")


@dataclass
class SoakResult:
    """The result of one run, or the sum of several."""

    run: RunConfig | None = None
    failure: RunFailure | None = None
    runs: int = 0
    simulated_seconds: float = 0.0
    max_recovery_seconds: float = 0.0
    probe_hits: Counter[str] = field(default_factory=Counter)
    faults: Counter[str] = field(default_factory=Counter)
    totals: Counter[str] = field(default_factory=Counter)

    def merge(self, other: "SoakResult") -> None:
        """Add another result to this one."""
        self.runs += other.runs
        self.simulated_seconds += other.simulated_seconds
        self.max_recovery_seconds = max(self.max_recovery_seconds, other.max_recovery_seconds)
        for counter, other_counter in zip(self.counters(), other.counters(), strict=True):
            counter.update(other_counter)

    def counters(self) -> tuple[Counter[str], ...]:
        """Return the counters that `merge` adds up."""
        return self.probe_hits, self.faults, self.totals


def execute_run(run: RunConfig, prepare: Callable[[Simulation], object] | None = None) -> SoakResult:
    """Execute one run with the coverage probes enabled."""
    with measure_coverage(PROBES) as reached:
        simulation, failure = run.execute(prepare)
    return SoakResult(
        run, failure, 1, simulation.world.now, simulation.recovery_seconds,
        reached, Counter(simulation.nemesis.counts), Counter(simulation.totals()),
    )  # fmt: skip


def unreached_probes(probes: tuple[CoverageProbe, ...], result: SoakResult) -> list[CoverageProbe]:
    """Return the probes without any hit."""
    return [probe for probe in probes if not result.probe_hits[probe.name]]


def coverage_gaps(probes: tuple[CoverageProbe, ...], result: SoakResult) -> list[str]:
    """Return the names of the unreached probes. A directed test stands in only within a probe's simulated hours."""
    return [
        probe.name
        for probe in unreached_probes(probes, result)
        if probe.name not in rare_probes.DIRECTED_PROBES or 3600 * probe.hours <= result.simulated_seconds
    ]


def format_coverage_gaps(probes: tuple[CoverageProbe, ...], result: SoakResult) -> Iterator[str]:
    """Yield lines that list the probes that no seed has reached."""
    missing = coverage_gaps(probes, result)
    if directed := [probe.name for probe in unreached_probes(probes, result) if probe.name not in missing]:
        yield "\nleft to the directed tests: " + "; ".join(directed)
    if missing:
        yield f"\nNEVER REACHED in {result.runs} runs: " + "; ".join(missing)


def generate_runs(seed: int, seconds: float, audit: bool | None = None) -> Iterator[RunConfig]:
    """Yield runs with consecutive seeds, cycling through the workloads."""
    workloads = Random(seed).sample(sorted(WORKLOADS), len(WORKLOADS))  # Each soak gives others the long runs.
    # If the cycle shared a factor with the period of a kind of run, some workloads would never get that kind.
    while gcd(len(workloads), LONG_EVERY * FILES_EVERY * WILD_CLOCKS_EVERY * ZONES_EVERY) > 1:
        workloads.append(workloads[len(workloads) - len(WORKLOADS)])
    number = 0
    while True:
        long = number % LONG_EVERY == LONG_EVERY - 1
        files, wild = number % FILES_EVERY == FILES_EVERY - 1, number % WILD_CLOCKS_EVERY == WILD_CLOCKS_EVERY // 2
        yield RunConfig(
            seed + number, workloads[number % len(workloads)], seconds * (LONG_FACTOR if long else 1),
            files=files, wild_clocks=wild, zones=number % ZONES_EVERY == 3,
            variation=Variation.of_seed(seed + number, audit=audit),
        )  # fmt: skip
        number += 1


def further_runs(runs: Iterable[RunConfig]) -> list[RunConfig]:
    """Return the runs of the `FURTHER_WORKLOADS`, with the seeds and options of some of `runs`."""
    return [replace(run, workload=name) for run in islice(runs, 0, None, FURTHER_EVERY) for name in FURTHER_WORKLOADS]


def worker_main(pipe: Any, clock: c_double) -> None:
    """Execute the runs that arrive on the pipe. The worker ignores Ctrl-C, because its parent terminates it."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    current: deque[Simulation] = deque(maxlen=1)

    def publish_clock() -> None:
        while not threading.Event().wait(POLL_SECONDS):
            clock.value = current[0].world.now if current else 0.0

    threading.Thread(target=publish_clock, daemon=True).start()
    while True:
        try:
            run = pipe.recv()
        except EOFError:
            return
        pipe.send(execute_run(run, current.append))


class Worker:
    """A process that executes one run at a time."""

    def __init__(self) -> None:
        self.pipe, child_pipe = SPAWN.Pipe()
        self._clock = SPAWN.RawValue(c_double)
        self.process = SPAWN.Process(target=worker_main, args=(child_pipe, self._clock), daemon=True)
        self.process.start()
        child_pipe.close()
        self.run: RunConfig | None = None
        self._advanced_at = self._advanced_to = 0.0
        self.is_hung = False

    def submit(self, run: RunConfig) -> None:
        """Start a run."""
        self.run = run
        self._advanced_at = time.monotonic()
        self.pipe.send(run)

    def kill_if_hung(self) -> None:
        """Kill the process if its run makes no progress. The closed pipe then reports the failure."""
        if self._clock.value != self._advanced_to:
            self._advanced_to = self._clock.value
            self._advanced_at = time.monotonic()
        if time.monotonic() - self._advanced_at > HANG_SECONDS:
            self.is_hung = True
            self.process.kill()

    def receive_result(self) -> SoakResult:
        """Return the run's result. If the process died, or was killed because it hung, the run counts as failed."""
        run, self.run = self.run, None
        try:
            result: SoakResult = self.pipe.recv()
        except EOFError, ConnectionError:
            self.terminate()  # A large process closes its pipe well before it has exited.
            kind = "the run hung" if self.is_hung else "the worker exited without a result"
            result = SoakResult(run, RunFailure(kind, "", 0.0), 1)
        return result

    def terminate(self) -> None:
        """Kill the process, and wait for it to exit."""
        self.process.kill()
        self.process.join()
        self.pipe.close()


class Soak:
    """A pool of workers and their accumulated results."""

    def __init__(self, seed: int, seconds: float, processes: int, echo: Any, audit: bool | None = None) -> None:
        self.total = SoakResult()
        self.failures: list[SoakResult] = []
        self.started_at = time.monotonic()
        self._runs = generate_runs(seed, seconds, audit)
        self._echo = echo
        self._workers = [Worker() for _ in range(processes)]

    def run(self, count: int, stop_at_failure: bool, on_progress: Any, further: Iterable[RunConfig] = ()) -> None:
        """Execute the next `count` runs, and `further`. The long ones begin first, so that the workers end together."""
        waiting = deque(sorted([*islice(self._runs, count), *further], key=lambda run: -run.seconds))
        while (waiting or any(each.run for each in self._workers)) and not (self.failures and stop_at_failure):
            for worker in self._workers:
                if worker.run is not None:
                    worker.kill_if_hung()
                elif waiting:
                    worker.submit(waiting.popleft())
            ready = connection.wait([worker.pipe for worker in self._workers if worker.run], POLL_SECONDS)
            for index, worker in enumerate(self._workers):
                if worker.pipe in ready:
                    self._record_result(worker.receive_result())
                    if not worker.process.is_alive():
                        worker.terminate()
                        self._workers[index] = Worker()
            on_progress(self.progress())

    def terminate(self) -> None:
        """Kill all workers."""
        for worker in self._workers:
            worker.terminate()

    def progress(self) -> str:
        """Return a one-line summary of the soak so far."""
        result, elapsed = self.total, time.monotonic() - self.started_at
        reached = len(PROBES) - len(unreached_probes(PROBES, result))
        return (
            f"{result.runs} runs, {result.simulated_seconds / 3600:.2f} simulated hours in {elapsed / 60:.1f} minutes "
            f"({result.simulated_seconds / max(elapsed, 0.1):.1f}x real time), {sum(result.faults.values()):,} faults, "
            f"{len(self.failures)} failures, {reached} of {len(PROBES)} probes reached"
        )

    def _record_result(self, outcome: SoakResult) -> None:
        self.total.merge(outcome)
        if outcome.failure is not None and outcome.run is not None:
            self.failures.append(outcome)
            self._echo(
                f"\nFAILED: {outcome.failure.kind}\n    {outcome.run.command_line()} --trace\n{outcome.failure.message}"
            )


def format_summary(soak: Soak) -> Iterator[str]:
    """Yield the lines of the final report."""
    result = soak.total
    yield soak.progress()
    yield (
        "longest recovery, from the last fault to a write in every range: "
        f"{result.max_recovery_seconds:.1f} simulated seconds"
    )
    for title, counts, names in (
        ("faults injected", result.faults, sorted(chain(*FAULT_WEIGHTS.values(), ZONE_INJECTORS))),
        ("totals of all runs", result.totals, [name for name in result.totals if name != "recovery"]),
        ("coverage probe hits", result.probe_hits, [probe.name for probe in PROBES]),
    ):
        yield f"\n{title}:"
        for name in names:
            yield f"{counts[name]:>14,}  {name}"
    for outcome in soak.failures:
        yield f"\nFAILED: {outcome.failure.kind}\n    {outcome.run.command_line()} --trace"
    yield from format_coverage_gaps(PROBES, result)


@click.command(context_settings={"help_option_names": ["-h", "--help"], "show_default": True})
@click.option("--runs", default=len(WORKLOADS), type=click.IntRange(1), help="Run at least this many seeds.")
@click.option("--seed", type=int, help="Start at this seed, instead of a random one.")
@click.option(
    "--seconds",
    default=DEFAULT_SECONDS,
    type=StrictFloatRange(1),
    help="Inject faults for this many simulated seconds per run.",
)
@click.option(
    "--processes", default=os.cpu_count() or 1, type=click.IntRange(1, 256), help="Run this many seeds in parallel."
)
@click.option("--stop/--go-on", "stop", default=False, help="Stop at the first failure, or continue.")
@click.option("--audit/--no-audit", default=None, help="Audit the caches in all runs or in none, instead of in half.")
def main(runs: int, seed: int | None, seconds: float, processes: int, stop: bool, audit: bool | None) -> None:
    """Run fresh seeds of all workloads, and report the failures and the coverage.

    The exit code is 1 if a guarantee was violated, or if a coverage probe was not reached.
    """
    try:
        with measure_coverage(PROBES):
            pass
    except CompiledCodeError as error:
        raise click.ClickException(str(error)) from None
    console = Console(stderr=True)
    seed = SystemRandom().randrange(SEED_LIMIT) if seed is None else seed
    click.echo(f"starting at seed {seed}; to repeat: python -m tests.simulator.soak --seed {seed} --runs {runs}")
    soak = Soak(seed, seconds, processes, click.echo, audit)
    directed = subprocess.Popen([sys.executable, "-m", rare_probes.__name__])
    try:
        with console.status("starting") as status:
            soak.run(runs, stop, status.update, further_runs(islice(generate_runs(seed, seconds, audit), runs)))
            for _ in range(EXTRA_BATCHES_MAX):
                if coverage_gaps(PROBES, soak.total) and not soak.failures:
                    soak.run(EXTRA_BATCH_RUNS, stop, status.update)
        code = directed.wait()
    except KeyboardInterrupt:
        code = 130
    finally:
        soak.terminate()
        directed.kill()
    for line in format_summary(soak):
        click.echo(line)
    if directed.returncode:
        click.echo(f"\nFAILED: the directed tests\n    python -m {rare_probes.__name__}")
    sys.exit(code or bool(soak.failures or coverage_gaps(PROBES, soak.total)))


if __name__ == "__main__":
    main(prog_name="python -m tests.simulator.soak")
