"""A simulated cluster for programs under trio: time passes when all of the program's tasks wait.

Owns `AsyncSimulatedCluster`, the task that moves the world on, and a clock for trio that is the world's, so that
sleeping and time-outs are simulated too. Does not own the commands (commands.py) nor the world (world.py).
Read next: argosy/testing/sim/world.py.
"""

from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager
from typing import Any, TypeVar

import trio
import trio.testing

from argosy.api.arguments import BytesOrStr, as_bytes
from argosy.api.asynchronous import AsyncDatabase
from argosy.node.base.coroutine import Coro
from argosy.runtime.trio_wait import TrioFuture, background_tasks
from argosy.testing.controls import (
    CALL_SECONDS_MAX,
    ClusterControls,
    ReadyCluster,
    call_timeout_error,
    require_positive,
    split_at,
)
from argosy.testing.sim.world import SimWorld

IDLE_POLL_SECONDS = 0.01  # real ones: how often to look whether a program that waits for the real world sleeps by now
TIME_SLICE_SECONDS_MAX = 1.0  # simulated ones, until trio has a turn: only then does Ctrl-C reach the program

T = TypeVar("T")


class AsyncSimulatedCluster(ClusterControls):
    """A cluster whose `database` is the one that `async with argosy.connect(...)` gives; for any number of tasks.

    1. Time passes when all tasks wait and one of them waits for the database, for `run_for` or `split`.
    2. Under `argosy.testing.run` it also passes when they all sleep: trio's time is `now`.
    """

    def __init__(self, ready_cluster: ReadyCluster, driver: "TimeDriver") -> None:
        super().__init__(ready_cluster)
        self._driver = driver
        self.database = AsyncDatabase(ready_cluster.core, driver)

    async def run_for(self, seconds: float) -> None:
        """Wait until so many simulated seconds have passed."""
        await self._driver.sleep(require_positive(seconds, "a time to run for"))

    async def split(self, key: BytesOrStr) -> None:
        """Split the range that holds a key at it, once what else changes there is done. Raises `Unavailable`."""
        await self._driver.run(split_at(self._ready_cluster.core.router, as_bytes(key)))


class TimeDriver:
    """Runs the calls of many tasks, and moves the world on while they wait.

    1. The world stands still while any task can run: which of them runs first is no matter of real time.
    2. It stops for each task that can go on, before anything else happens.
    """

    def __init__(self, ready_cluster: ReadyCluster, virtual_clock: bool) -> None:
        self._ready_cluster = ready_cluster
        self._virtual_clock = virtual_clock  # trio's time is the world's
        self._deadlines: dict[TrioFuture[Any], float] = {}  # who waits -> when that must be over
        self._woken = False
        self._idle_waiter: TrioFuture[None] = TrioFuture()

    async def run(self, coroutine: Coro[T]) -> T:
        """The flow's result, or its exception. If it is cancelled, the flow ends; what it has sent may still happen."""
        await trio.lowlevel.checkpoint_if_cancelled()
        parked: TrioFuture[T] = TrioFuture()
        self._ready_cluster.start(coroutine, lambda value, error: self._wake(parked, value, error))
        try:
            return await self._park(parked, CALL_SECONDS_MAX)
        finally:
            coroutine.close()

    async def sleep(self, seconds: float) -> None:
        """Until so much time has passed."""
        self._ready_cluster.require_open()
        parked: TrioFuture[None] = TrioFuture()
        self._ready_cluster.world.call_later(seconds, lambda: self._wake(parked, None, None))
        await self._park(parked, seconds + 1.0)

    async def drive(self) -> None:
        """The task that lets time pass."""
        cushion = 0.0
        while True:
            await trio.testing.wait_all_tasks_blocked(cushion)
            busy = self._advance()
            cushion = 0.0 if busy else IDLE_POLL_SECONDS
            if not busy and not self._virtual_clock:
                self._idle_waiter = TrioFuture()
                await self._idle_waiter.wait()

    def close(self) -> None:
        """Tasks that outlive the block wait no longer."""
        for parked in list(self._deadlines):
            parked.resolve(None, RuntimeError("the block of this simulated cluster has ended"))

    def _advance(self) -> bool:
        """Until somebody can go on, or a turn is over; False if nobody waits for the world."""
        world = self._ready_cluster.world
        end = min(self._deadlines.values(), default=float("inf"))
        seconds = end - world.now
        if self._virtual_clock:
            seconds = min(seconds, trio.lowlevel.current_statistics().seconds_to_next_deadline)
        if seconds == float("inf"):
            return False
        self._woken = False
        if (
            not self._ready_cluster.advance(min(seconds, TIME_SLICE_SECONDS_MAX), lambda: self._woken)
            and world.now >= end
        ):
            raise call_timeout_error()
        return True

    async def _park(self, parked: TrioFuture[T], seconds: float) -> T:
        self._deadlines[parked] = self._ready_cluster.world.now + seconds
        self._idle_waiter.resolve(None, None)
        try:
            return await parked.wait()
        finally:
            del self._deadlines[parked]

    def _wake(self, parked: TrioFuture[T], value: Any, error: BaseException | None) -> None:
        self._woken = True
        parked.resolve(value, error)


class SimTrioClock(trio.abc.Clock):
    """trio's clock: it shows the world's time, and only a `Mover` lets it pass."""

    def __init__(self, world: SimWorld) -> None:
        self._world = world

    def start_clock(self) -> None:
        """It runs already."""

    def current_time(self) -> float:
        """The world's."""
        return self._world.now

    def deadline_to_sleep_time(self, deadline: float) -> float:
        """No real time makes a deadline come nearer."""
        return 0.0 if deadline <= self._world.now else float("inf")


@contextmanager
def deterministic_scheduling(seed: int) -> Iterator[None]:
    """trio draws by lot which task runs first: from this seed, while the block lasts, in the order of their making.

    Trio has this for Hypothesis, and no public name for it.
    """
    trio_run = trio._core._run
    state, ordered = trio_run._r.getstate(), trio_run._ALLOW_DETERMINISTIC_SCHEDULING
    trio_run._r.seed(seed)
    trio_run._ALLOW_DETERMINISTIC_SCHEDULING = True  # type: ignore[misc]
    try:
        yield
    finally:
        trio_run._r.setstate(state)
        trio_run._ALLOW_DETERMINISTIC_SCHEDULING = ordered  # type: ignore[misc]


@asynccontextmanager
async def open_async_cluster(
    ready_cluster: ReadyCluster, virtual_clock: bool = False
) -> AsyncIterator[AsyncSimulatedCluster]:
    """The form for trio; one task lives as long as the block. Raises `Violation` as the plain form does."""
    driver = TimeDriver(ready_cluster, virtual_clock)
    try:
        with deterministic_scheduling(ready_cluster.seed):
            async with background_tasks(driver.drive):
                yield AsyncSimulatedCluster(ready_cluster, driver)
                ready_cluster.finish()
    finally:
        ready_cluster.close()
        driver.close()


def run_with_virtual_clock(main: Callable[[AsyncSimulatedCluster], Awaitable[T]], nodes: int, seed: int) -> T:
    """`await main(cluster)` under a clock that is the world's."""
    ready_cluster = ReadyCluster(nodes, seed)

    async def whole() -> T:
        async with open_async_cluster(ready_cluster, virtual_clock=True) as cluster:
            return await main(cluster)

    return trio.run(whole, clock=SimTrioClock(ready_cluster.world))
