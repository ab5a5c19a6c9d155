"""Load generators that run as child processes, and answer each line of their input with one line of JSON."""

import json
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import asdict
from typing import Any

from argosy.bench.results.errors import BenchFailed

Worker = subprocess.Popen[bytes]


@contextmanager
def load_processes(module: str, configs: Sequence[Any], drain_seconds: float = 0.0) -> Iterator[list[Worker]]:
    """Run `module` once for each of the dataclasses `configs`, which is its first line of input.

    At the end, the processes have `drain_seconds` to finish their requests and exit, and are then killed.
    """
    command, pipe = [sys.executable, "-m", module], subprocess.PIPE
    workers: list[Worker] = []
    try:
        for _ in configs:  # In their own process groups, Ctrl-C does not reach them in mid-step.
            workers.append(subprocess.Popen(command, stdin=pipe, stdout=pipe, process_group=0))
        exchange(workers, [json.dumps(asdict(each)) for each in configs])
        yield workers
    finally:
        _stop(workers, drain_seconds)


def exchange(workers: Sequence[Worker], lines: Sequence[str]) -> list[dict[str, Any]]:
    """Send each process its line, and return the replies. Raises BenchFailed if a process has exited."""
    for worker, line in zip(workers, lines, strict=True):
        assert worker.stdin is not None
        with suppress(BrokenPipeError):
            worker.stdin.write(line.encode() + b"\n")
            worker.stdin.flush()
    replies = [worker.stdout.readline() for worker in workers if worker.stdout is not None]
    if not all(replies):
        raise BenchFailed("a load process exited; see its error message above")
    return [json.loads(reply) for reply in replies]


def _stop(workers: Sequence[Worker], drain_seconds: float) -> None:
    try:
        for worker in workers:
            assert worker.stdin is not None
            with suppress(BrokenPipeError):
                worker.stdin.close()
        deadline = time.monotonic() + drain_seconds
        for worker in workers:
            with suppress(subprocess.TimeoutExpired):
                worker.wait(max(0.0, deadline - time.monotonic()))
    finally:
        for worker in workers:
            with worker:  # Closes the pipes and waits.
                worker.kill()
