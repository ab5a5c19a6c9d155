"""Runs a workload's steps against a cluster, from connections of this process in one trio loop, and takes the times.

Owns `connected`, a connection that runs flows, and two kinds of loops. In a closed one (`measure`) each client has one
step under way, and begins the next when it has ended; in an open one (`paced`) steps begin at a steady pace, whatever
becomes of those before. The client is Python too, and its share of a core is part of the result.
Does not own the steps (bench/workloads), nor the cluster. Read next: bench/results/statistics.py.
"""

import time
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, field
from functools import partial
from typing import Any

import trio
from trio.lowlevel import enable_ki_protection

from argosy.bench.harness.cluster import ProcessCluster
from argosy.bench.harness.processes import cpu_seconds, system_busy_seconds
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import RunResult
from argosy.node.base.clock import Clock
from argosy.node.base.coroutine import Coro
from argosy.node.drivers.gc_tuning import GcTuner
from argosy.runtime import remote
from argosy.runtime.trio import RemoteTrioRunner
from argosy.runtime.trio_wait import background_tasks
from argosy.testing.workloads import Workload
from argosy.txn.client.database import KvDatabase

WARMUP_SECONDS = 0.5  # of each run, before the clock starts: routes are learned
PROGRESS_INTERVAL_SECONDS = 1.0
FINISH_SECONDS_MAX = 60.0

Operation = Callable[[KvDatabase], Coro[Any]]
ExecuteFn = Callable[[Operation], Awaitable[Any]]


@asynccontextmanager
@enable_ki_protection
async def connect_client(address: str) -> AsyncIterator[ExecuteFn]:
    """A connection: what runs flows on it. Ctrl-C comes between its steps."""
    connection = remote.ClusterConnection(address, None)
    runner = RemoteTrioRunner(connection)
    try:
        async with background_tasks(runner.send_loop, runner.receive_loop):
            await runner.wait_connected()
            yield lambda operation: runner.run(operation(connection.core))
    finally:
        connection.close()


def prepare(cluster: ProcessCluster, workload: Workload) -> None:
    """What the workload's steps start from."""
    trio.run(_run_once, cluster.address(), workload.prepare)


def finish(cluster: ProcessCluster, workload: Workload) -> None:
    """The workload's last look."""
    trio.run(_run_once, cluster.address(), workload.finish)


async def _run_once(address: str, operation: Operation) -> None:
    async with connect_client(address) as execute:
        with trio.fail_after(FINISH_SECONDS_MAX):
            await execute(operation)


@dataclass(slots=True)
class LatencyRecorder:
    """Latencies of one run in microseconds, by operation; they count from when `open` holds."""

    current_operations: Mapping[int, str]
    latencies: dict[str, list[float]] = field(default_factory=dict)
    completed: int = 0
    recording: bool = False
    stopped: bool = False

    def record(self, client: int, seconds: float) -> None:
        """One more is done."""
        self.completed += 1
        self.latencies.setdefault(self.current_operations.get(client, ""), []).append(seconds * 1e6)


@dataclass(frozen=True, slots=True)
class LoadConfig:
    """How much there is to do at once, and for how long. `doing` tells what each client does just now, of a mix."""

    connections: int
    inflight: int
    seconds: float
    current_operations: Mapping[int, str] = field(default_factory=dict)


def measure(cluster: ProcessCluster, workload: Workload, load: LoadConfig, progress: ProgressFn) -> RunResult:
    """One run. Raises BenchFailed if a step failed, which it does not where nothing is broken."""
    gc_tuner = GcTuner(Clock())  # as nodes have it: else it takes a tenth of the client's time
    gc_tuner.install()
    try:
        return trio.run(_measure, cluster, workload, load, progress)
    finally:
        gc_tuner.uninstall()


async def _measure(cluster: ProcessCluster, workload: Workload, load: LoadConfig, progress: ProgressFn) -> RunResult:
    recorder = LatencyRecorder(load.current_operations)
    async with AsyncExitStack() as stack:
        executors = [
            await stack.enter_async_context(connect_client(cluster.address())) for _ in range(load.connections)
        ]
        async with trio.open_nursery() as nursery:
            for number in range(load.connections * load.inflight):
                nursery.start_soon(_client_loop, executors[number % load.connections], workload, number + 1, recorder)
            await trio.sleep(WARMUP_SECONDS)
            before, busy = _node_cpu_seconds(cluster), system_busy_seconds()
            own, started = time.process_time(), time.perf_counter()
            recorder.recording = True
            while (elapsed := time.perf_counter() - started) < load.seconds or not recorder.completed:
                progress(f"{workload.name}: {elapsed:.1f} s of {load.seconds:g}, {recorder.completed:,} done")
                await trio.sleep(min(PROGRESS_INTERVAL_SECONDS, max(0.01, load.seconds - elapsed)))
            recorder.stopped = True
        took = time.perf_counter() - started
        share = (time.process_time() - own) / took
        after, busy = _node_cpu_seconds(cluster), system_busy_seconds() - busy
    _require_success(workload)
    used = [(end - start) * 1e6 / recorder.completed for start, end in zip(before, after, strict=True)]
    everything = sorted(each for latencies in recorder.latencies.values() for each in latencies)
    others = max(0.0, (busy - sum(after) + sum(before)) / took - share)
    return RunResult(
        recorder.completed, took, everything, used, share, others, recorder.latencies if load.current_operations else {}
    )


async def _client_loop(execute: ExecuteFn, workload: Workload, number: int, recorder: LatencyRecorder) -> None:
    step = partial(workload.step, number)
    while not recorder.stopped:
        started = time.perf_counter()
        await execute(step)
        if recorder.recording:
            recorder.record(number, time.perf_counter() - started)


Sample = tuple[float, float]  # when a request was due, and for how long it took from then, in seconds
IN_FLIGHT_MAX = 20_000


def run_paced(
    cluster: ProcessCluster, workload: Workload, connections: int, per_second: float, scenario: Callable[[], None]
) -> list[Sample]:
    """Steps at a steady pace, however long they take, while the story runs in a thread of its own.

    Nobody waits for an answer before asking again, so a pause is seen by all who ask in it. Times are of
    `time.perf_counter`.
    """
    return trio.run(_run_paced, cluster, workload, connections, per_second, scenario)


async def _run_paced(
    cluster: ProcessCluster, workload: Workload, connections: int, per_second: float, scenario: Callable[[], None]
) -> list[Sample]:
    samples: list[Sample] = []
    sent = 0

    async def one(execute: ExecuteFn, client: int, due: float) -> None:
        await execute(partial(workload.step, client))
        samples.append((due, time.perf_counter() - due))

    async def keep_asking(executors: Sequence[ExecuteFn], requests: trio.Nursery) -> None:
        nonlocal sent
        started = time.perf_counter()
        while True:
            while (due := started + sent / per_second) <= time.perf_counter():
                if sent - len(samples) > IN_FLIGHT_MAX:
                    raise BenchFailed(f"{IN_FLIGHT_MAX} requests wait for their answers: the pace is too high")
                requests.start_soon(one, executors[sent % len(executors)], sent, due)
                sent += 1
            await trio.sleep(max(0.0, due - time.perf_counter()))

    async with AsyncExitStack() as stack:
        executors = [await stack.enter_async_context(connect_client(cluster.address())) for _ in range(connections)]
        async with trio.open_nursery() as requests, trio.open_nursery() as asking:
            asking.start_soon(keep_asking, executors, requests)
            await trio.to_thread.run_sync(scenario, abandon_on_cancel=True)
            asking.cancel_scope.cancel()
    return sorted(samples)


def _node_cpu_seconds(cluster: ProcessCluster) -> Sequence[float]:
    return [cpu_seconds(process.pid) for process in cluster.processes]


def _require_success(workload: Workload) -> None:
    failed = {name: count for name, count in workload.outcomes.items() if name != "committed"}
    if failed:
        raise BenchFailed(f"{workload.name}: some steps failed, and nothing was broken: {failed}")
