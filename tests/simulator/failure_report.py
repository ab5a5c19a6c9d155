"""What a person gets of a run that failed: lines to paste, the last of its trace, the faults that it takes.

Owns the report. The run is repeated for its trace, which is the same to the last message. Does not own the search
for the least faults (argosy/testing/runner/shrink.py). Read next: argosy/testing/runner/trace.py.
"""

import time
from collections import deque
from collections.abc import Callable
from pathlib import Path
from tempfile import gettempdir

from argosy.testing.faults.schedule import generate_schedule
from argosy.testing.runner.shrink import shrink
from argosy.testing.runner.trace import describe_replicas, enable_trace
from tests.simulator.runs import RunConfig, RunFailure, run_simulation

TRACE_TAIL_LINES = 40
SHRINK_SECONDS = 120.0

Echo = Callable[[str], None]


def report_failure(
    run: RunConfig, failure: RunFailure, echo: Echo, lines: int = TRACE_TAIL_LINES, shrink_seconds: float = 0.0
) -> None:
    """Say all there is to say of a failure; with `shrink_seconds` look for the faults that it takes, for so long."""
    echo(f"FAILED at {failure.at:.4f} s: {failure.kind}")
    echo(f"\nTo see it again, every message of it:\n    {run.command_line()} --trace")
    path = Path(gettempdir()) / f"argosy-{run.workload}-{run.seed}.trace"
    tail, repeated = _rerun_with_trace(run, path, lines)
    echo(f"\nThe last {len(tail)} lines before it, of all those in {path}:")
    for line in tail:
        echo(line)
    if repeated is None or repeated.kind != failure.kind:
        echo(f"\nIT IS NOT THE SAME WHEN RUN AGAIN: {repeated.kind if repeated else 'nothing fails'}")
    echo(f"\n{failure.message.rstrip()}")
    if shrink_seconds:
        _shrink_and_report(run, failure, echo, shrink_seconds)


def _rerun_with_trace(run: RunConfig, path: Path, lines: int) -> tuple[deque[str], RunFailure | None]:
    simulation = run.create_simulation()
    tail: deque[str] = deque(maxlen=lines)
    with path.open("w", encoding="utf-8") as file:

        def write(text: str) -> None:
            tail.append(text)
            file.write(f"{text}\n")

        file.write(f"# {run.command_line()} --trace\n")
        enable_trace(simulation, write)
        failure = run_simulation(simulation)
        file.write(f"\n# {failure.message if failure else 'no failure'}\n# the replicas as it ended\n")
        file.writelines(f"{line}\n" for line in describe_replicas(simulation.cluster))
    return tail, failure


def _shrink_and_report(run: RunConfig, failure: RunFailure, echo: Echo, seconds: float) -> None:
    """Which faults it takes, and the line that runs only those."""
    deadline = time.monotonic() + seconds
    indexes = run.fault_indexes()
    tries = 0

    def fails(subset: tuple[int, ...]) -> bool:
        nonlocal tries
        tries += 1
        found = run_simulation(run.with_faults(subset).create_simulation())
        return found is not None and found.kind == failure.kind

    def over() -> bool:
        return time.monotonic() >= deadline

    echo(f"\nLooking for the faults that it takes, of {len(indexes)}, for {seconds:g} s at most …")
    needed = shrink(indexes, fails, over)
    echo(f"It takes {len(needed)} faults, after {tries} tries{' (out of time: maybe fewer)' if over() else ''}:")
    for fault in generate_schedule(run.seed, run.seconds):
        if fault.index in needed:
            echo(f"    {fault}")
    echo(f"To run only these:\n    {run.with_faults(needed).command_line()} --trace")
