"""One garbage collection pass over all ranges (rule F5).

One worker runs on the placement driver's leader, and advances the cluster's safe point. The nodes then remove the
garbage (`collector.py`). For a compaction, the worker removes it.
Two workers at once would be harmless, because `min_start_ts` and the safe point never decrease.
"""

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, NamedTuple

from argosy.node.base.coroutine import Coro, Gather, Sleep
from argosy.node.protocol.disk_messages import DiskFull
from argosy.node.protocol.messages import Done, Refused
from argosy.ranges.base.keys import MAX_KEY, MIN_KEY
from argosy.ranges.placement.protocol.messages import RaiseGcBounds
from argosy.ranges.routing.router import Router
from argosy.txn.coordinator.intent_resolver import RESOLVE_TIMEOUT_SECONDS, IntentResolver
from argosy.txn.protocol.config import GC_BATCH_ROWS
from argosy.txn.protocol.replies import GcResponse, ScanIntentsResponse
from argosy.txn.requests.read import ScanIntents
lazy from argosy.txn.requests.gc import CollectGarbage, FindGarbage, RaiseMinStartTs, RaiseSafePoint, RaiseWriteFloor

INTENT_BATCH_SIZE = 64  # intents that are fetched and resolved at once
RESOLVE_ROUNDS_MAX = 8  # attempts at one position whose intents remain unresolved
RANGE_ATTEMPTS = 16  # attempts for one range that keeps changing
# The pause between pages. It is about as long as a page takes, which leaves half of the node's time to other work.
PAGE_PAUSE_SECONDS = 0.02


class GcProgress(NamedTuple):
    """The position of a pass: the index of a step, and the key up to which that is complete."""

    step: int
    key: bytes


GC_START = GcProgress(step=0, key=MIN_KEY)
Throttle = Callable[[bytes], Coro[None]]  # called between pages, with the key up to which the step is complete
Step = Callable[[bytes, int, Throttle], Coro[bool]]  # called with a key of the range and the safe point
OnProgress = Callable[[GcProgress], Coro[None]]


def _ignore_progress(_: GcProgress) -> Coro[None]:
    return
    yield


def _throttle(seconds: float, on_progress: OnProgress, step_index: int, done_key: bytes) -> Coro[None]:
    # Local ranges answer within the current step, whose clock is frozen, so end the step before timing the pause.
    yield Sleep(0.0)
    yield Sleep(seconds)
    yield from on_progress(GcProgress(step_index, done_key))


class GcWorker:
    """The executor of GC passes. Each step completes for all keys before the next step begins (rule F5).

    Completed work stays valid, because a range never again accepts a write at or below its `min_start_ts`. A worker can
    therefore resume at the position that another pass for the same safe point has reached.
    """

    def __init__(self, router: Router, resolver: IntentResolver, pause_seconds: float = PAGE_PAUSE_SECONDS) -> None:
        self._router = router
        self._resolver = resolver
        self._pause_seconds = pause_seconds
        self.completed_passes = self.failed_passes = self.removed_rows = 0

    def advance(
        self, safe_point: int, resume_from: GcProgress = GC_START, on_progress: OnProgress = _ignore_progress
    ) -> Coro[bool]:
        """Raise the cluster's safe point. Returns False if a step could not be completed.

        The pass starts at `resume_from`, and reports its position to `on_progress` between pages.
        """
        has_begun = yield from self._store_bounds(RaiseGcBounds(safe_point, 0))
        steps = self._raise_write_floor, self._resolve_intents
        if not has_begun or not (yield from self._run_steps(steps, safe_point, resume_from, on_progress)):
            return self._count_pass(is_complete=False)
        return self._count_pass((yield from self._store_bounds(RaiseGcBounds(safe_point, safe_point))))

    def collect(
        self, safe_point: int, resume_from: GcProgress = GC_START, on_progress: OnProgress = _ignore_progress
    ) -> Coro[bool]:
        """Run a pass like `advance`, but through the log of every range, and remove all garbage before returning."""
        steps = self._raise_min_start_ts, self._resolve_intents, self._raise_safe_point, self._remove_garbage
        return self._count_pass((yield from self._run_steps(steps, safe_point, resume_from, on_progress)))

    def _count_pass(self, is_complete: bool) -> bool:
        self.completed_passes += is_complete
        self.failed_passes += not is_complete
        return is_complete

    def _store_bounds(self, command: RaiseGcBounds) -> Coro[bool]:
        reply = yield from self._router.call_pd(command, RESOLVE_TIMEOUT_SECONDS)
        return type(reply) is Done

    def _run_steps(
        self, steps: Sequence[Step], safe_point: int, resume_from: GcProgress, on_progress: OnProgress
    ) -> Coro[bool]:
        first_step, key = resume_from
        for step_index in range(first_step, len(steps)):
            throttle = partial(_throttle, self._pause_seconds, on_progress, step_index)
            while key < MAX_KEY:
                end = yield from self._run_step_on_range(key, partial(steps[step_index], key, safe_point, throttle))
                if end is None:
                    return False
                key = end
                yield Sleep(0.0)  # Local ranges answer queries at once, and thousands of them must not fill one step.
            key = MIN_KEY
        return True

    def _run_step_on_range(self, key: bytes, step: Callable[[], Coro[bool]]) -> Coro[bytes | None]:
        """Run a step on the range that contains `key`. Returns the end of that range, or None on failure."""
        router = self._router
        for _ in range(RANGE_ATTEMPTS):
            descriptor = router.range_cache.find(key)
            if descriptor is None:
                descriptor = yield from router.locate(key, RESOLVE_TIMEOUT_SECONDS)
            if descriptor is None or not (yield from step()):
                continue
            current = router.range_cache.find(key)
            if current is not None and current.range_version == descriptor.range_version:
                return descriptor.end  # The range did not change during the step.
        return None

    def _call(self, key: bytes, message: Any) -> Coro[Any]:
        """Send a request to the cached range for `key`. Returns MOVED if that range has been split or merged."""
        result = yield from self._router.call(key, message, RESOLVE_TIMEOUT_SECONDS, follow_range_change=False)
        return result.reply

    def _raise_write_floor(self, key: bytes, safe_point: int, throttle: Throttle) -> Coro[bool]:
        reply = yield from self._call(key, RaiseWriteFloor(safe_point))
        if type(reply) is Refused:
            return (yield from self._raise_min_start_ts(key, safe_point, throttle))
        return type(reply) is Done

    def _raise_min_start_ts(self, key: bytes, safe_point: int, throttle: Throttle) -> Coro[bool]:
        reply = yield from self._call(key, RaiseMinStartTs(safe_point))
        return type(reply) is Done

    def _raise_safe_point(self, key: bytes, safe_point: int, throttle: Throttle) -> Coro[bool]:
        reply = yield from self._call(key, RaiseSafePoint(safe_point))
        return type(reply) is Done

    def _resolve_intents(self, key: bytes, safe_point: int, throttle: Throttle) -> Coro[bool]:
        """Resolve the range's intents with start_ts <= `safe_point`, from `key` on, and verify that they are gone."""
        cursor, rounds = key, 0
        while rounds < RESOLVE_ROUNDS_MAX:
            reply = yield from self._call(key, ScanIntents(cursor, INTENT_BATCH_SIZE, safe_point))
            if type(reply) is not ScanIntentsResponse:
                return False
            if reply.intents:
                # One intent per transaction is enough, because the resolver handles the rest of a large write set.
                first_by_txn = {each.txn_id: each for each in reversed(reply.intents)}
                for txn_id, first in first_by_txn.items():
                    if first.is_large:  # Its intents list no write set (rule B7).
                        keys = tuple([each.key for each in reply.intents if each.txn_id == txn_id])
                        first_by_txn[txn_id] = first.replace(write_keys=keys)
                yield from Gather(tuple(self._resolver.resolve(each) for each in first_by_txn.values()))
                rounds = rounds + 1 if reply.intents[0].key == cursor else 0
                cursor = reply.intents[0].key
            elif reply.resume_key is None:
                return True
            else:
                cursor, rounds = reply.resume_key, 0
                yield from throttle(cursor)
        return False

    def _remove_garbage(self, key: bytes, safe_point: int, throttle: Throttle) -> Coro[bool]:
        start: bytes | None = key
        limit = GC_BATCH_ROWS
        while start is not None:
            reply = yield from self._call(key, CollectGarbage(start, limit))
            if type(reply) is DiskFull and limit > 1:
                limit //= 2
                continue
            if type(reply) is GcResponse:
                self.removed_rows += reply.removed
            if limit < GC_BATCH_ROWS and type(reply) is GcResponse and reply.resume_key is not None:
                reply = yield from self._call(key, FindGarbage(reply.resume_key))
            if type(reply) is not GcResponse:
                return False
            yield from throttle(start)
            start = reply.resume_key
        return True
