"""Collecting what nobody needs any more (F5): verdicts and bars, superseded versions, deletions.

Owns the three steps over the whole key space. One collector runs, beside group 0's leader; two at once would do no
harm, since `closed` and `safe` never fall. Does not own how far back to go (txn/gc/safe_point.py) nor what a range lets go
(txn/requests/gc.py). Read next: txn/requests/gc.py.
"""

from collections.abc import Callable
from functools import partial
from typing import Any

from argosy.node.base.coroutine import Coro, Gather, Sleep
from argosy.node.protocol.disk_messages import DiskFull
from argosy.node.protocol.messages import Done
from argosy.ranges.base.keys import MAX_KEY, MIN_KEY
from argosy.ranges.routing.router import Router
from argosy.txn.coordinator.intent_resolver import RESOLVE_TIMEOUT_SECONDS, IntentResolver
from argosy.txn.protocol.config import GC_BATCH_ROWS
from argosy.txn.protocol.replies import GcResponse, ScanIntentsResponse
from argosy.txn.requests.gc import CollectGarbage, FindGarbage, RaiseMinStartTs, RaiseSafePoint
from argosy.txn.requests.read import ScanIntents

INTENT_BATCH_SIZE = 64  # intents asked for and settled at the same time
RESOLVE_ROUNDS_MAX = 8  # looks at one place whose intents do not go
RANGE_ATTEMPTS = 16  # of one range that keeps changing
PAGE_PAUSE_SECONDS = 0.02  # between two pages of a walk: as long as one may take, so that others have half of the node

GcProgress = tuple[int, bytes]  # a step, and the key up to which it is done
GC_START = 0, MIN_KEY
Throttle = Callable[[bytes], Coro[None]]  # between two pages of a step, which is done up to this key


def _ignore_progress(_: GcProgress) -> Coro[None]:
    return
    yield


def _throttle(on_progress: Callable[[GcProgress], Coro[None]], step_index: int, done_key: bytes) -> Coro[None]:
    yield Sleep(0.0)  # what is answered here comes within the step, whose time is that of its beginning
    yield Sleep(PAGE_PAUSE_SECONDS)
    yield from on_progress((step_index, done_key))


class GcWorker:
    """F5. A step begins only when the one before it has been done for every key.

    1. What was done stays so, for no range ever takes anything at or below its `closed` again: so whoever is told the
       place that another collection for the same time had come to may go on there.
    """

    def __init__(self, router: Router, resolver: IntentResolver) -> None:
        self._router = router
        self._resolver = resolver

    def collect(
        self,
        safe_point: int,
        resume_from: GcProgress = GC_START,
        on_progress: Callable[[GcProgress], Coro[None]] = _ignore_progress,
    ) -> Coro[bool]:
        """The three steps for everything at or below `until`. False: a step could not be finished everywhere.

        It goes on where an earlier one had `begun`; `told` hears between any two pages how far it is.
        """
        steps = self._raise_min_start_ts, self._resolve_intents, self._raise_safe_point, self._remove_garbage
        first, key = resume_from
        for step_index in range(first, len(steps)):
            step = partial(
                steps[step_index], safe_point=safe_point, throttle=partial(_throttle, on_progress, step_index)
            )
            while key < MAX_KEY:
                end = yield from self._run_step_on_range(key, step)
                if end is None:
                    return False
                key = end
            key = MIN_KEY
        return True

    def _run_step_on_range(self, key: bytes, step: Callable[[bytes], Coro[bool]]) -> Coro[bytes | None]:
        """Do a step for the whole range that holds `key`; its end, or None."""
        router = self._router
        for _ in range(RANGE_ATTEMPTS):
            descriptor = router.range_cache.find(key)
            if descriptor is None:
                descriptor = yield from router.locate(key, RESOLVE_TIMEOUT_SECONDS)
            if descriptor is None or not (yield from step(key)):
                continue
            current = router.range_cache.find(key)
            if current is not None and current.range_version == descriptor.range_version:
                return descriptor.end  # every message of the step was for this span
        return None

    def _call(self, key: bytes, message: Any) -> Coro[Any]:
        """A reply that holds for the whole span that is known now; MOVED where it is another."""
        result = yield from self._router.call(key, message, RESOLVE_TIMEOUT_SECONDS, follow_range_change=False)
        return result.reply

    def _raise_min_start_ts(self, key: bytes, safe_point: int, throttle: Throttle) -> Coro[bool]:
        reply = yield from self._call(key, RaiseMinStartTs(safe_point))
        return type(reply) is Done

    def _raise_safe_point(self, key: bytes, safe_point: int, throttle: Throttle) -> Coro[bool]:
        reply = yield from self._call(key, RaiseSafePoint(safe_point))
        return type(reply) is Done

    def _resolve_intents(self, key: bytes, safe_point: int, throttle: Throttle) -> Coro[bool]:
        """Every intent with S at or below `until` in this range, from the key on; each is seen to be gone."""
        cursor, rounds = key, 0
        while rounds < RESOLVE_ROUNDS_MAX:
            reply = yield from self._call(key, ScanIntents(cursor, INTENT_BATCH_SIZE, safe_point))
            if type(reply) is not ScanIntentsResponse:
                return False
            if reply.intents:
                # One of each attempt: with it goes what else there is of a large W.
                first_of = {each.txn_id: each for each in reversed(reply.intents)}
                yield from Gather(tuple(self._resolver.resolve(each) for each in first_of.values()))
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
            if limit < GC_BATCH_ROWS and type(reply) is GcResponse and reply.resume_key is not None:
                reply = yield from self._call(key, FindGarbage(reply.resume_key))
            if type(reply) is not GcResponse:
                return False
            yield from throttle(start)
            start = reply.resume_key
        return True
