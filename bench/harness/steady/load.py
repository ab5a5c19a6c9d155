"""Starts the load processes, and combines their samples with the CPU time of the servers."""

import json
import subprocess
import sys
import time
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from typing import Any

from argosy.bench.harness.processes import cpu_seconds, system_busy_seconds
from argosy.bench.harness.steady.sources import LoadSpec
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import RunResult

DRAIN_SECONDS_MAX = 15.0
STALL_SECONDS_MAX = 30.0
STALL_POLL_SECONDS = 0.25


@dataclass(frozen=True, slots=True)
class LoadSample:
    """The load during one interval. `latencies` is a sorted subset, in microseconds. CPU use is in cores."""

    seconds: float
    per_second: float
    latencies: list[float]
    failed: int
    server_cores: list[float]
    load_cores: list[float]
    machine_cores: float

    def as_run(self) -> RunResult:
        """Return the sample as a run. At least one step must have succeeded."""
        requests = max(1, round(self.per_second * self.seconds))
        per_request = [cores * 1e6 / self.per_second for cores in self.server_cores]
        others = max(0.0, self.machine_cores - sum(self.server_cores) - sum(self.load_cores))
        return RunResult(requests, self.seconds, self.latencies, per_request, sum(self.load_cores), others)


class SteadyLoad:
    """A context manager that divides a load among `processes` processes. `server_pids` are sampled with it."""

    def __init__(self, spec: LoadSpec, processes: int = 1, server_pids: Sequence[int] = ()) -> None:
        count = min(processes, spec.inflight)
        self._specs = [
            replace(spec, inflight=(spec.inflight + index) // count, seed=spec.seed * 1000 + index)
            for index in range(count)
        ]
        self._server_pids = server_pids
        self._workers: list[subprocess.Popen[bytes]] = []

    def __enter__(self) -> "SteadyLoad":
        command = [sys.executable, "-m", "argosy.bench.harness.steady.worker"]
        try:
            for _ in self._specs:  # In their own process groups, Ctrl-C does not reach them in mid-step.
                pipe = subprocess.PIPE
                self._workers.append(subprocess.Popen(command, stdin=pipe, stdout=pipe, process_group=0))
            self._exchange([json.dumps(asdict(spec)) for spec in self._specs])
            self._last = self._read_counters()
        except BaseException:
            self._stop()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self._stop()

    def sample(self, seconds: float, until_success: bool = False) -> LoadSample:
        """Return the load since the last sample, once that is `seconds` old. Raises BenchFailed on a wrong reply.

        With `until_success`, an interval in which no step succeeds is extended, by up to `STALL_SECONDS_MAX`.
        """
        before, failed = self._last, 0
        time.sleep(max(0.0, before[0] + seconds - time.monotonic()))
        while True:
            self._last = self._read_counters()
            replies, elapsed = self._exchange([""] * len(self._workers)), self._last[0] - before[0]
            if errors := [error for reply in replies for error in reply["errors"]]:
                raise BenchFailed(errors[0])
            failed += sum(reply["failed"] for reply in replies)
            if not until_success or any(reply["latencies"] for reply in replies):
                break
            if elapsed > seconds + STALL_SECONDS_MAX:
                raise BenchFailed(f"no request succeeded for {elapsed:.0f} s; check the cluster, or lower --inflight")
            time.sleep(STALL_POLL_SECONDS)
        _, machine, *servers = ((end - start) / elapsed for start, end in zip(before, self._last, strict=True))
        return LoadSample(
            elapsed,
            sum(reply["count"] for reply in replies) / elapsed,
            sorted(each for reply in replies for each in reply["latencies"]),
            failed,
            servers,
            [reply["cores"] for reply in replies],
            machine,
        )

    def _read_counters(self) -> list[float]:
        return [time.monotonic(), system_busy_seconds(), *map(cpu_seconds, self._server_pids)]

    def _exchange(self, lines: Sequence[str]) -> list[dict[str, Any]]:
        for worker, line in zip(self._workers, lines, strict=True):
            assert worker.stdin is not None
            with suppress(BrokenPipeError):
                worker.stdin.write(line.encode() + b"\n")
                worker.stdin.flush()
        replies = [worker.stdout.readline() for worker in self._workers if worker.stdout is not None]
        if not all(replies):
            raise BenchFailed("a load process exited; see its error message above")
        return [json.loads(reply) for reply in replies]

    def _stop(self) -> None:
        """Let the steps in flight end, so that no write arrives after the caller's checks or cleanup."""
        try:
            for worker in self._workers:
                assert worker.stdin is not None
                with suppress(BrokenPipeError):
                    worker.stdin.close()
            deadline = time.monotonic() + DRAIN_SECONDS_MAX
            for worker in self._workers:
                with suppress(subprocess.TimeoutExpired):
                    worker.wait(max(0.0, deadline - time.monotonic()))
        finally:
            for worker in self._workers:
                with worker:  # Closes the pipes and waits.
                    worker.kill()
