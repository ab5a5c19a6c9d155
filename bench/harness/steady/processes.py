"""The processes of a load, which run `worker` and answer each line of their input with one line of JSON."""

import json
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import asdict, replace
from typing import Any

from argosy.bench.harness.steady.sources import LoadSpec
from argosy.bench.harness.wire.load_generator import DRAIN_SECONDS_MAX
from argosy.bench.results.errors import BenchFailed

Worker = subprocess.Popen[bytes]


@contextmanager
def load_processes(spec: LoadSpec, processes: int = 1) -> Iterator[list[Worker]]:
    """Divide a load among `processes` processes, which wait for the command to start.

    The steps in flight end with the block, so that no write arrives after the caller's checks or cleanup.
    """
    count = min(processes, spec.inflight)
    command, pipe = [sys.executable, "-m", "argosy.bench.harness.steady.worker"], subprocess.PIPE
    workers: list[Worker] = []
    first_client = 0
    try:
        for index in range(count):  # In their own process groups, Ctrl-C does not reach them in mid-step.
            workers.append(subprocess.Popen(command, stdin=pipe, stdout=pipe, process_group=0))
            inflight = (spec.inflight + index) // count
            part = replace(spec, inflight=inflight, seed=spec.seed * 1000 + index, first_client=first_client)
            part = replace(part, rate=spec.rate / count)
            first_client += inflight
            _send(workers[-1], json.dumps(asdict(part)))
        yield workers
    finally:
        _stop(workers)


def exchange(workers: Sequence[Worker], command: str) -> list[dict[str, Any]]:
    """Send each process a command, and return their samples. Raises BenchFailed if one has failed or exited."""
    for worker in workers:
        _send(worker, command)
    lines = [worker.stdout.readline() for worker in workers if worker.stdout is not None]
    if not all(lines):
        raise BenchFailed("a load process exited; see its error message above")
    samples = [json.loads(line) for line in lines]
    if errors := [error for sample in samples for error in sample["errors"]]:
        raise BenchFailed(errors[0])
    return samples


def _send(worker: Worker, line: str) -> None:
    assert worker.stdin is not None
    with suppress(BrokenPipeError):
        worker.stdin.write(line.encode() + b"\n")
        worker.stdin.flush()


def _stop(workers: Sequence[Worker]) -> None:
    try:
        for worker in workers:
            assert worker.stdin is not None
            with suppress(BrokenPipeError):
                worker.stdin.close()
        deadline = time.monotonic() + DRAIN_SECONDS_MAX
        for worker in workers:
            with suppress(subprocess.TimeoutExpired):
                worker.wait(max(0.0, deadline - time.monotonic()))
    finally:
        for worker in workers:
            with worker:  # Closes the pipes and waits.
                worker.kill()
