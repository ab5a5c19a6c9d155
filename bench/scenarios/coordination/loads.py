"""The loads of the coordination benchmark. Each runs in one asyncio loop, and verifies what it receives.

A load gets a prefix that no earlier run has used, and fills in the `Meter`.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Callable, Coroutine, Iterable, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from typing import Any

from argosy.bench.harness.closed_loop import ClosedLoop
from argosy.bench.harness.processes import CpuMeter
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import RunResult
from argosy.bench.scenarios.coordination.sessions import Connect, Session

VALUE = b"v" * 100
CONNECTIONS = 8
WATCHERS = 100
WRITERS = 16
CAS_CLIENTS = 64
CONTENDERS = 8
FINISH_SECONDS_MAX = 60.0


class Meter(ClosedLoop):
    """The duration, CPU time and latencies of one run against the server processes `pids`."""

    def __init__(self, seconds: float, pids: Sequence[int]) -> None:
        super().__init__()
        self._seconds, self._pids = seconds, pids

    def start(self) -> None:
        """Begin the measured time."""
        self._cpu = CpuMeter(self._pids)

    def is_running(self) -> bool:
        """Return whether the load should go on. A run has at least one operation."""
        return time.perf_counter() - self._cpu.started < self._seconds or not self.latencies

    def finish(self, count: int = 0) -> RunResult:
        """End the measured time. `count` replaces the number of recorded operations."""
        return self._cpu.usage().as_run(count or len(self.latencies), self.latencies)


Load = Callable[[Connect, bytes, Meter], Coroutine[Any, Any, RunResult]]


@asynccontextmanager
async def _sessions(connect: Connect, count: int) -> AsyncIterator[list[Session]]:
    async with AsyncExitStack() as stack:
        yield [await stack.enter_async_context(connect()) for _ in range(count)]


async def _run_all(coroutines: Iterable[Coroutine[Any, Any, None]]) -> None:
    async with asyncio.TaskGroup() as tasks:
        for coroutine in coroutines:
            tasks.create_task(coroutine)


async def watch_latency(connect: Connect, prefix: bytes, meter: Meter) -> RunResult:
    """Measure the time from sending a put until a watcher on another connection has its event, one put at a time."""
    async with _sessions(connect, 2) as (writer, watcher):
        deliveries = await watcher.watch(prefix)

        async def receive(sent: float) -> None:
            if await anext(deliveries) != 1:
                raise BenchFailed("one put did not give exactly one event")
            meter.record(sent)

        meter.start()
        while meter.is_running():
            await _run_all((receive(time.perf_counter()), writer.put(prefix + b"key", VALUE)))
        return meter.finish()


async def watch_fan_out(connect: Connect, prefix: bytes, meter: Meter) -> RunResult:
    """Count the events that reach 100 watchers of one prefix. The run ends when each has every put.

    The latencies are those of the puts.
    """
    written, received = 0, [0] * WATCHERS

    async def write(session: Session, key: bytes) -> None:
        nonlocal written
        for _ in meter.steps():
            await session.put(key, VALUE)
            written += 1

    async def receive(number: int, deliveries: AsyncIterator[int]) -> None:
        async for count in deliveries:
            received[number] += count

    async with _sessions(connect, CONNECTIONS + 1) as (writer, *watchers), asyncio.TaskGroup() as tasks:
        receivers = [
            tasks.create_task(receive(number, await watchers[number % CONNECTIONS].watch(prefix)))
            for number in range(WATCHERS)
        ]
        meter.start()
        await _run_all(write(writer, prefix + b"%d" % number) for number in range(WRITERS))
        deadline = time.monotonic() + FINISH_SECONDS_MAX
        while min(received) < written and time.monotonic() < deadline:  # noqa: ASYNC110
            await asyncio.sleep(0.002)
        result = meter.finish(sum(received))
        for receiver in receivers:
            receiver.cancel()
    if set(received) != {written}:
        raise BenchFailed(f"after {written} puts, the watchers have {min(received)} to {max(received)} events")
    return result


async def compare_and_set(connect: Connect, prefix: bytes, meter: Meter) -> RunResult:
    """Let 64 clients each update their own key, on the condition that it has the version of their last update."""

    async def update(session: Session, key: bytes) -> None:
        version = 0
        for _ in meter.steps():
            version = await session.compare_and_set(key, VALUE, version)

    async with _sessions(connect, CONNECTIONS) as sessions:
        meter.start()
        await _run_all(update(sessions[each % CONNECTIONS], prefix + b"%d" % each) for each in range(CAS_CLIENTS))
        return meter.finish()


async def lock_hand_over(connect: Connect, prefix: bytes, meter: Meter) -> RunResult:
    """Let 8 connections take and release one lock. The latencies are the waits for it."""
    held = False

    async def contend(session: Session) -> None:
        nonlocal held
        while meter.is_running():
            asked = time.perf_counter()
            async with session.lock(prefix.decode()):
                if held:
                    raise BenchFailed("two clients hold the same lock")
                held = True
                meter.record(asked)
                await asyncio.sleep(0)
                held = False

    async with _sessions(connect, CONTENDERS) as sessions:
        meter.start()
        await _run_all(map(contend, sessions))
        return meter.finish()


async def idle_cores(connect: Connect, leases: int, watches: int, seconds: float, pids: Sequence[int]) -> list[float]:
    """Return the cores that each server uses for leases that are kept alive, and for watches that see no change."""
    async with _sessions(connect, CONNECTIONS) as sessions, asyncio.TaskGroup() as tasks:
        receivers = [
            tasks.create_task(_expect_silence(await sessions[number % CONNECTIONS].watch(b"idle/%d/" % number)))
            for number in range(watches)
        ]
        await _run_all(
            session.hold_leases(len(range(number, leases, CONNECTIONS))) for number, session in enumerate(sessions)
        )
        await asyncio.sleep(seconds / 4)  # The servers finish writing the grants.
        meter = CpuMeter(pids)
        await asyncio.sleep(seconds)
        usage = meter.usage()
        cores = [round(each / usage.seconds, 3) for each in usage.servers]
        for session in sessions:
            session.check_leases()
        for receiver in receivers:
            receiver.cancel()
    return cores


async def _expect_silence(deliveries: AsyncIterator[int]) -> None:
    await anext(deliveries)
    raise BenchFailed("a watch reported a change that never happened")


LOADS: dict[str, Load] = {
    "watch-latency": watch_latency,
    "watch-events": watch_fan_out,
    "compare-and-set": compare_and_set,
    "lock": lock_hand_over,
}
