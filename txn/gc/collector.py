"""The task with which each node removes the garbage of the ranges that it leads (rule GC3).

A range is *due* if it has garbage at or below the safe point, and one of these holds:

- Its dead share, times the number of safe points for which it has waited, is at least 1 / SCANNED_BYTES_PER_DEAD_BYTE.
- It has waited for DEFERRED_SAFE_POINTS_MAX safe points. Every replica counts them in memory, so a restart, a move or a
  merge can start the count again.
- It holds at most SMALL_RANGE_BYTES, or a disk is low on space.

The due ranges are surveyed first, and then the idle ranges whose summaries are inherited. A survey keeps no position.
After a start, a node therefore first removes garbage from a random key of a random due range, so that a database which
is only open briefly reaches all of its rows in time.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from math import inf
from typing import Final

from argosy.node.base.coroutine import LOCAL_NODE, Coro, Send, Signal, Sleep, Wait
from argosy.node.protocol.disk_messages import DiskFull
from argosy.node.protocol.messages import Busy, Done
from argosy.node.raftstore.store import Store
from argosy.ranges.base.keys import encode_key
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.ranges.state.statistics import RangeSummary
from argosy.txn.gc.history import HistoryMonitor
from argosy.txn.protocol.config import OPERATION_TIMEOUT_SECONDS, Retention
from argosy.txn.protocol.replies import GcResponse, SurveyBegun
lazy from argosy.txn.gc.survey import Survey, random_prefix
lazy from argosy.txn.requests.gc import BeginSurvey, EndSurvey, ForgetEndings, GcCommand, RemoveGarbage

CHECK_SECONDS: Final = 5.0  # between two looks at the summaries, unless the safe point rises
SMALL_RANGE_BYTES: Final = 1 << 20  # A range up to this size is scanned for any garbage, and for nothing else.
SCANNED_BYTES_PER_DEAD_BYTE: Final = 32  # what a dead byte justifies, for each safe point that it has waited for
DEFERRED_SAFE_POINTS_MAX: Final = 144  # a day, at the default interval
REMOVED_ROWS_MAX: Final = 500  # by one command
PAUSE_SECONDS: Final = 0.004  # about as long as a page or a command takes
BUSY_PAUSES: Final = 8  # the pauses after each of them while the node has other work
DISK_PAUSE_SECONDS: Final = 0.05
DISK_PAUSES: Final = 10  # the pauses before each page while other reads need the disk
BUSY_ATTEMPTS: Final = 8
# An open waits for the ranges of which this share is dead. It stops once it has removed both so many rows and this
# share of their dead bytes, and begins no range after the time.
CATCH_UP_DEAD_SHARE: Final = 0.25
CATCH_UP_ROWS: Final = 50_000
CATCH_UP_REMOVED_SHARE: Final = 0.125
CATCH_UP_SECONDS: Final = 1.0
# An ending turns any number of rows into garbage at once. Their share must fit into the wait of a close, or the next
# open would have to do it. The limit is lifted once endings pile up, so that the directory still levels off.
ENDED_CATCH_UP_SECONDS: Final = 4.0
# An open removes only about this many ended rows. Each further due ending multiplies them, so that the directory
# levels off even if no run does more than open it.
ENDED_ROWS_AT_OPEN: Final = 400
ENDED_ROWS_GROWTH: Final = 4
ENDED_SURVEY_ATTEMPTS: Final = 64  # A split interrupts a survey.
ENDED_PAGE_SHARE: Final = 0.25  # A whole page of a survey has several times ENDED_ROWS_AT_OPEN.


@dataclass(slots=True)
class _Backlog:
    """A range with garbage below the safe point: for how many safe points, and since when it has been worth a scan."""

    safe_points: int = 1
    due_since: float | None = None


class NodeCollector:
    """The collector of one node. It works on one range at a time.

    `store` returns the node's store, and `busy_seconds` the total time for which the node has been busy. Once a range
    has waited for a GC interval, the collector takes up to half of the node's time.
    """

    def __init__(
        self,
        store: Callable[[], Store],
        rng: Callable[[], float],
        busy_seconds: Callable[[], float],
        retention: Retention,
    ) -> None:
        self._store = store
        self._rng = rng
        self._busy_seconds = busy_seconds
        self._retention = retention
        self.history = HistoryMonitor(retention)
        self.safe_point = 0
        self.is_held = False  # `run` does nothing, and `catch_up` works without pauses.
        self._has_risen = Signal()
        self._backlog: dict[int, _Backlog] = {}
        self._estimates: dict[int, RangeSummary] = {}  # as of the last check, by group
        self.removed_rows = 0
        self._ended_rows = 0
        self._miss_count = 0  # that of the state store, as of the last look
        self.surveys = 0

    def on_safe_point(self, safe_point: int) -> None:
        """Note the cluster's safe point, which every heartbeat response carries."""
        if safe_point <= self.safe_point:
            return
        self.safe_point = safe_point
        for replica in self._store().replicas.by_group.values():
            if isinstance(replica.machine, RangeStateMachine):
                replica.machine.read_floor = max(replica.machine.read_floor, safe_point)
        for each in self._backlog.values():
            each.safe_points += 1
        self._has_risen.set()

    def lag_seconds(self) -> float:
        """Return the longest time for which a range has been due for collection."""
        now = self._store().now
        return max([now - each.due_since for each in self._backlog.values() if each.due_since is not None], default=0.0)

    def run(self) -> Coro[None]:
        """Collect for as long as the node runs."""
        is_first_round = True
        while True:
            yield from Wait(self._has_risen, CHECK_SECONDS)
            self._has_risen.clear()
            if self.is_held:
                continue
            self.history.check(self._store())
            due = self._due_ranges()
            if is_first_round and (large := [each for each in due if each.size > SMALL_RANGE_BYTES]):
                # A database that is only ever open for a second would otherwise scan the same rows each time.
                is_first_round = False
                chosen = large[int(self._rng() * len(large))]
                yield from self._collect(chosen, random_prefix(chosen, self._rng))
            for machine in due:
                yield from self._collect(machine)
            for machine in self._idle_estimates():
                yield from self._collect(machine)
                if self._has_risen.is_set:
                    break

    def catch_up(self, is_opening: bool = False) -> Coro[None]:
        """Collect a share of what is due, for a node that may exit before `run` gets to it.

        The share grows with the backlog, so garbage levels off at any rate of writes. A range with endings (rule E14)
        waits until the safe point has reached one of them.
        """
        assert self.is_held, "two surveys of a range would cancel each other"
        store = self._store()
        due = list(filter(self._is_worth_waiting_for, self._due_ranges()))
        dead_bytes = sum([min(each.size, each.mvcc.statistics.summary().dead_bytes) for each in due])
        size_goal = sum([each.size for each in due]) - CATCH_UP_REMOVED_SHARE * dead_bytes
        rows_goal = self.removed_rows + CATCH_UP_ROWS
        deadline = store.now + CATCH_UP_SECONDS
        removed_before = self.removed_rows
        due_endings = {ending.ts for each in due for ending in each.mvcc.endings if ending.ts <= self.safe_point}
        stop_at = store.now + ENDED_CATCH_UP_SECONDS if len(due_endings) == 1 else inf

        def has_done_share() -> bool:
            if store.now >= stop_at and self.removed_rows > removed_before:
                return True
            return self.removed_rows >= rows_goal and sum([each.size for each in due]) <= size_goal

        is_limited = is_opening and not store.dispatcher.disk.active
        ended_goal = self._ended_rows + ENDED_ROWS_AT_OPEN * ENDED_ROWS_GROWTH ** (len(due_endings) - 1)

        def has_done_ended_share() -> bool:
            return self._ended_rows >= ended_goal or has_done_share()

        for machine in due:
            is_brief = is_limited and bool(machine.mvcc.endings)
            page_share = ENDED_PAGE_SHARE if is_brief else 1.0
            should_stop = has_done_ended_share if is_brief else has_done_share
            if store.now < deadline and not should_stop():
                yield from self._collect(machine, should_stop=should_stop, page_share=page_share)

    def remove_ended_keys(self) -> Coro[bool]:
        """Survey each range until it has no ending at or below its own safe point. Returns whether none has one."""
        store = self._store()
        for _ in range(ENDED_SURVEY_ATTEMPTS):
            ranges = [each.machine for each in store.replicas.by_group.values()]
            pending = [
                machine
                for machine in ranges
                if isinstance(machine, RangeStateMachine)
                and any(ending.ts <= machine.safe_point for ending in machine.mvcc.endings)
            ]
            if not pending:
                return True
            for machine in pending:
                yield from self._collect(machine)
            yield Sleep(BUSY_PAUSES * PAUSE_SECONDS)
        return False

    def _is_worth_waiting_for(self, machine: RangeStateMachine) -> bool:
        """Return whether a range has much garbage, or a bound on its intents for which every pass must scan it."""
        summary = machine.mvcc.statistics.summary()
        if endings := machine.mvcc.endings:  # Their keys count as dead before they can be removed (rule E14).
            return endings[0].ts <= self.safe_point or self._store().dispatcher.disk.active
        if summary.oldest_intent <= self.safe_point:
            return True
        return summary.dead_bytes >= CATCH_UP_DEAD_SHARE * summary.size

    def _due_ranges(self) -> list[RangeStateMachine]:
        """Update the backlog, and return the ranges that are worth a scan, with the largest dead share first."""
        store = self._store()
        backlog: dict[int, _Backlog] = {}
        dead_shares: dict[RangeStateMachine, float] = {}
        for replica in store.replicas.by_group.values() if self.safe_point else ():
            machine = replica.machine
            if not isinstance(machine, RangeStateMachine):
                continue
            statistics = machine.mvcc.statistics
            if not statistics.may_have_expired(self.safe_point):
                continue
            summary = statistics.summary()
            waiting = self._backlog.get(machine.group_id) or _Backlog()
            backlog[machine.group_id] = waiting
            if machine.leader_state is None:  # A follower counts too, or each election would start the wait again.
                waiting.due_since = None
            elif (
                summary.size <= SMALL_RANGE_BYTES
                or summary.size <= summary.dead_bytes * SCANNED_BYTES_PER_DEAD_BYTE * waiting.safe_points
                or summary.oldest_intent <= self.safe_point
                or waiting.safe_points >= DEFERRED_SAFE_POINTS_MAX
                or store.dispatcher.disk.active
            ):
                waiting.due_since = store.now if waiting.due_since is None else waiting.due_since
                dead_shares[machine] = summary.dead_bytes / max(1, summary.size)
        self._backlog = backlog
        return sorted(dead_shares, key=dead_shares.__getitem__, reverse=True)

    def _idle_estimates(self) -> list[RangeStateMachine]:
        """Return the ranges whose summaries are estimates, and have not changed since the last call."""
        earlier = self._estimates
        machines = [
            each
            for each in led_ranges(self._store())
            if each.mvcc.statistics.is_estimate and each.size > SMALL_RANGE_BYTES
        ]
        self._estimates = {each.group_id: each.mvcc.statistics.summary() for each in machines}
        return [each for each in machines if earlier.get(each.group_id) == self._estimates[each.group_id]]

    def _collect(
        self,
        machine: RangeStateMachine,
        first: bytes = b"",
        should_stop: Callable[[], bool] = bool,
        page_share: float = 1.0,
    ) -> Coro[None]:
        """Survey a range and remove its garbage. After any failure, the next check starts again.

        A scan from the encoded key `first` only removes garbage, and leaves the summary as it is.
        """
        statistics = machine.mvcc.statistics  # A split, a merge or a snapshot replaces it.
        survey_id = 1 + int(self._rng() * (1 << 53))
        begun = yield from _propose(machine, BeginSurvey(survey_id, self.safe_point))
        if not isinstance(begun, SurveyBegun):
            return
        self.surveys += 1
        waiting = self._backlog.get(machine.group_id) or _Backlog()
        survey = Survey(machine, begun.newest_write, first)
        ended_before = self._ended_rows
        was_on_disk = False
        while not survey.is_done:
            if should_stop():
                return
            yield from self._leave_disk(waiting)
            yield from self._pause(waiting)
            if was_on_disk or self._store().state.is_cold:
                was_on_disk = yield from self._store().page_waits.until_cached(survey.next_footprint())
            replica = self._store().replicas.by_group.get(machine.group_id)
            is_leader = replica is not None and replica.machine is machine and machine.leader_state is not None
            if not is_leader or machine.mvcc.statistics is not statistics:
                return
            if not (yield from self._remove(machine, survey.next_page(page_share), waiting)):
                return
            self._ended_rows = ended_before + survey.ended_rows
        has_spent_endings = not first and any(each.ts <= survey.safe_point for each in machine.mvcc.endings)
        if has_spent_endings and not isinstance((yield from _propose(machine, ForgetEndings(survey.safe_point))), Done):
            return
        if not first and isinstance((yield from _propose(machine, EndSurvey(survey_id, survey.found.pack()))), Done):
            self._backlog.pop(machine.group_id, None)

    def _remove(self, machine: RangeStateMachine, keys: list[bytes], waiting: _Backlog) -> Coro[bool]:
        """Remove all expired rows of the keys of one page, and return whether that has succeeded."""
        limit = REMOVED_ROWS_MAX
        while keys:
            count = min(len(keys), limit)
            rows_max = limit
            if count == len(keys):  # Only the last key can have rows beyond the page, which is bounded in bytes.
                fitting = machine.mvcc.garbage_limit(encode_key(keys[-1]), machine.safe_point, limit)
                if count == 1:
                    rows_max = fitting
                elif fitting < limit:
                    count -= 1
            reply = yield from _propose(machine, RemoveGarbage(tuple(keys[:count]), rows_max))
            if isinstance(reply, DiskFull) and limit > 1:
                limit //= 2
                continue
            if not isinstance(reply, GcResponse):
                return False
            self.removed_rows += reply.removed
            del keys[: count if reply.resume_key is None else keys.index(reply.resume_key)]
            yield from self._pause(waiting)
        return True

    def _is_urgent(self, waiting: _Backlog) -> bool:
        store = self._store()
        is_behind = (
            waiting.due_since is not None and store.now - waiting.due_since > self._retention.gc_interval_seconds
        )
        return is_behind or store.dispatcher.disk.active

    def _leave_disk(self, waiting: _Backlog) -> Coro[None]:
        """Wait while other reads miss the page cache, so that a scan leaves them the disk and the cache."""
        state = self._store().state
        for _ in range(0 if self.is_held or self._is_urgent(waiting) else DISK_PAUSES):
            earlier_count = self._miss_count
            self._miss_count = state.miss_count()
            if self._miss_count == earlier_count and not state.is_verifying():
                return
            yield Sleep(DISK_PAUSE_SECONDS)

    def _pause(self, waiting: _Backlog) -> Coro[None]:
        """Leave time to other work, and more of it if the node uses that time."""
        yield Sleep(0.0)  # The clock stands still during a step, so end the step before timing the pause.
        if self.is_held:
            return
        for _ in range(1 if self._is_urgent(waiting) else BUSY_PAUSES):
            busy_before = self._busy_seconds()
            yield Sleep(PAUSE_SECONDS)
            if self._busy_seconds() - busy_before < PAUSE_SECONDS / 4:
                return


def led_ranges(store: Store) -> Iterator[RangeStateMachine]:
    """Yield the ranges that a node leads."""
    for replica in store.replicas.by_group.values():
        if isinstance(replica.machine, RangeStateMachine) and replica.machine.leader_state is not None:
            yield replica.machine


def _propose(machine: RangeStateMachine, command: GcCommand) -> Coro[object]:
    """Send a command to the local replica. Only a definite refusal is retried, so it is applied at most once."""
    for _ in range(BUSY_ATTEMPTS):
        reply = yield Send(LOCAL_NODE, machine.group_id, machine.range_version, command, OPERATION_TIMEOUT_SECONDS)
        if not isinstance(reply, Busy):
            return reply
        yield Sleep(BUSY_PAUSES * PAUSE_SECONDS)
    return None
