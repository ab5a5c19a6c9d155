"""The pace at which a node starts the work of cleanups."""

from collections import OrderedDict, deque
from collections.abc import Hashable
from typing import Final

from argosy.node.base.coroutine import Coro, Signal, Sleep, Spawn, Wait

PAUSE_SECONDS: Final = 0.005
BURST_MAX: Final = 16


class Pacer:
    """A queue whose jobs start in bursts, without waiting for earlier jobs to end unless `running_max` are running.

    Requests go first in the pause after each burst. A burst has one job, and another for every `backlog_per_job` that
    wait, so the jobs get more of a busy node as they fall behind.
    """

    def __init__(self, running_max: int, backlog_per_job: float, pause: float = PAUSE_SECONDS) -> None:
        self._running_max = running_max
        self._backlog_per_job = backlog_per_job
        self._pause = pause
        self._waiting: OrderedDict[Hashable, deque[Coro[object]]] = OrderedDict()
        self._backlog = 0
        self._extra_starts = 0
        self._running = 0
        self._is_dispatching = False

    def submit(self, job: Coro[object], group: Hashable = None) -> Coro[None]:
        """Run a job in the background. The groups of jobs take turns."""
        self._waiting.setdefault(group, deque()).append(job)
        self._backlog += 1
        if not self._is_dispatching:
            self._is_dispatching = True
            yield Spawn(self._dispatch())

    def run[T](self, job: Coro[T], group: Hashable = None) -> Coro[T]:
        """Wait for a job's turn, and run it in the caller."""
        may_start, has_ended = Signal(), Signal()
        try:
            yield from self.submit(_hold_turn(may_start, has_ended), group)
            yield from Wait(may_start)
            return (yield from job)
        finally:
            has_ended.set()

    def accelerate(self) -> None:
        """Add two jobs to the next burst. If each job calls this, the pace keeps doubling."""
        self._extra_starts += 2

    def _take_next(self) -> Coro[object]:
        group, jobs = self._waiting.popitem(last=False)
        if len(jobs) > 1:
            self._waiting[group] = jobs
        self._backlog -= 1
        return jobs.popleft()

    def _dispatch(self) -> Coro[None]:
        while self._waiting:
            burst = min(1 + self._extra_starts + self._backlog // self._backlog_per_job, BURST_MAX)
            self._extra_starts = 0
            limit = min(self._running + burst, self._running_max)
            while self._waiting and self._running < limit:
                self._running += 1
                yield Spawn(self._count_out(self._take_next()))
            yield Sleep(self._pause)
        self._is_dispatching = False

    def _count_out(self, job: Coro[object]) -> Coro[None]:
        try:
            yield from job
        finally:
            self._running -= 1


def _hold_turn(may_start: Signal, has_ended: Signal) -> Coro[None]:
    may_start.set()
    yield from Wait(has_ended)
