"""Combines the samples of the load processes with the CPU time of the servers."""

import time
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace

from argosy.bench.harness.processes import CpuMeter, cpu_seconds, system_busy_seconds
from argosy.bench.harness.steady.processes import Worker, exchange, load_processes
from argosy.bench.harness.steady.sources import LoadSpec
from argosy.bench.results.errors import BenchFailed, LeaderMoved
from argosy.bench.results.statistics import RunResult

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

    @property
    def other_cores(self) -> float:
        """The CPU use of all other programs."""
        return max(0.0, self.machine_cores - sum(self.server_cores) - sum(self.load_cores))

    def as_run(self) -> RunResult:
        """Return the sample as a run. At least one step must have succeeded."""
        requests = max(1, round(self.per_second * self.seconds))
        per_request = [cores * 1e6 / self.per_second for cores in self.server_cores]
        return RunResult(requests, self.seconds, self.latencies, per_request, sum(self.load_cores), self.other_cores)


@contextmanager
def steady_load(spec: LoadSpec, processes: int = 1, server_pids: Sequence[int] = ()) -> Iterator["SteadyLoad"]:
    """Run a load from `processes` processes during the block. `server_pids` are sampled with it."""
    with load_processes(spec, processes) as workers:
        exchange(workers, "start")
        yield SteadyLoad(workers, server_pids)


def measure_run(worker: Worker, server_pids: Sequence[int], seconds: float) -> RunResult:
    """Start a load, stop it after `seconds`, and return that run. Raises BenchFailed for a wrong reply or a refusal."""
    exchange([worker], "sample")  # This waits until the process is ready.
    meter = CpuMeter(server_pids)
    exchange([worker], "start")
    time.sleep(seconds)
    (sample,) = exchange([worker], "stop")
    usage = replace(meter.usage(), seconds=sample["seconds"], load=sample["cores"] * sample["seconds"])
    if sample["failed"]:
        raise LeaderMoved(f"{sample['failed']} requests were refused because a leader moved; run the benchmark again")
    return usage.as_run(sample["count"], sample["latencies"])


class SteadyLoad:
    """A running load."""

    def __init__(self, workers: Sequence[Worker], server_pids: Sequence[int]) -> None:
        self._workers, self._server_pids = workers, server_pids
        self._last = self._read_counters()

    def sample(self, seconds: float, until_success: bool = False) -> LoadSample:
        """Return the load since the last sample, once that is `seconds` old. Raises BenchFailed on a wrong reply.

        With `until_success`, an interval in which no step succeeds is extended, by up to `STALL_SECONDS_MAX`.
        """
        before, failed = self._last, 0
        time.sleep(max(0.0, before[0] + seconds - time.monotonic()))
        while True:
            self._last = self._read_counters()
            replies, elapsed = exchange(self._workers, "sample"), self._last[0] - before[0]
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

    def stop(self) -> Counter[str]:
        """End the load, and return the totals that its workload has kept. Raises BenchFailed on a wrong reply."""
        return sum((Counter(reply["counts"]) for reply in exchange(self._workers, "stop")), Counter())

    def _read_counters(self) -> list[float]:
        return [time.monotonic(), system_busy_seconds(), *map(cpu_seconds, self._server_pids)]
