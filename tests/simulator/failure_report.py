"""The report of a failed run: the command that replays it, the end of its trace, and the faults that it needs.

Runs are deterministic, so the trace is obtained by repeating the run.
"""

import time
from collections import deque
from collections.abc import Callable
from pathlib import Path
from tempfile import gettempdir

from tests.simulator.injectors.schedule import generate_schedule
from tests.simulator.runner.shrink import shrink
from tests.simulator.runner.trace import describe_replicas, enable_trace
from tests.simulator.runs import RunConfig, RunFailure

TRACE_TAIL_LINES = 40
SHRINK_SECONDS = 120.0

Echo = Callable[[str], None]


def report_failure(
    run: RunConfig, failure: RunFailure, echo: Echo, lines: int = TRACE_TAIL_LINES, shrink_seconds: float = 0.0
) -> None:
    """Print the report. If `shrink_seconds` is set, spend up to that long searching for the fewest failing faults."""
    echo(f"FAILED at {failure.at:.4f} s: {failure.kind}")
    echo(f"\nTo replay it with every message:\n    {run.command_line()} --trace")
    path = Path(gettempdir()) / f"argosy-{run.workload}-{run.seed}.trace"
    tail, repeated = _rerun_with_trace(run, path, lines)
    echo(f"\nThe last {len(tail)} lines of the trace (the full trace is in {path}):")
    for line in tail:
        echo(line)
    if repeated is None or repeated.kind != failure.kind:
        echo(f"\nTHE REPLAY HAD A DIFFERENT RESULT: {repeated.kind if repeated else 'no failure'}")
    echo(f"\n{failure.message.rstrip()}")
    if shrink_seconds:
        _shrink_and_report(run, failure, echo, shrink_seconds)


def _rerun_with_trace(run: RunConfig, path: Path, lines: int) -> tuple[deque[str], RunFailure | None]:
    tail: deque[str] = deque(maxlen=lines)
    with path.open("w", encoding="utf-8") as file:

        def write(text: str) -> None:
            tail.append(text)
            file.write(f"{text}\n")

        file.write(f"# {run.command_line()} --trace\n")
        simulation, failure = run.execute(lambda created: enable_trace(created, write))
        file.write(f"\n# {failure.message if failure else 'no failure'}\n# final state of the replicas\n")
        file.writelines(f"{line}\n" for line in describe_replicas(simulation.cluster))
    return tail, failure


def _shrink_and_report(run: RunConfig, failure: RunFailure, echo: Echo, seconds: float) -> None:
    """Print the fewest faults that reproduce the failure, and the command that injects only those."""
    deadline = time.monotonic() + seconds
    indexes = run.fault_indexes()
    tries = 0

    def fails(subset: tuple[int, ...]) -> bool:
        nonlocal tries
        tries += 1
        _, result = run.with_faults(subset).execute()
        return result is not None and result.kind == failure.kind

    def out_of_time() -> bool:
        return time.monotonic() >= deadline

    echo(f"\nShrinking the schedule of {len(indexes)} faults for up to {seconds:g} s …")
    needed = shrink(indexes, fails, out_of_time)
    caveat = " (out of time; fewer may be enough)" if out_of_time() else ""
    echo(f"Shrunk to {len(needed)} faults in {tries} runs{caveat}:")
    for fault in generate_schedule(run.seed, run.seconds, has_zones=run.zones):
        if fault.index in needed:
            echo(f"    {fault}")
    echo(f"To replay it with only these faults:\n    {run.with_faults(needed).command_line()} --trace")
