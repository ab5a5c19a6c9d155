"""Collecting what nobody needs any more (F5): verdicts and bars, superseded versions, deletions.

Owns the three steps over the whole key space. One collector runs, beside group 0's leader; two at once would do no
harm, since `closed` and `safe` never fall. Does not own how far back to go (txn/aging.py) nor what a range lets go
(txn/closing.py). Read next: txn/closing.py.
"""

from collections.abc import Callable
from functools import partial
from typing import Any

from node.disk_messages import DiskFull
from node.flow import Flow, Gather, Sleep
from node.messages import Done
from ranges.keys import FIRST_KEY, LAST_KEY
from ranges.router import Router
from txn.closing import Close, Collect, FindGarbage, RaiseSafe
from txn.config import COLLECT_ROWS
from txn.queries import Intents
from txn.replies import Collected, IntentsAre
from txn.settling import ASK_SECONDS, Settling

INTENTS_AT_ONCE = 64  # intents asked for and settled at the same time
SETTLE_ROUNDS_MAX = 8  # looks at one place whose intents do not go
VISIT_TRIES = 16  # of one range that keeps changing
REST_SECONDS = 0.02  # between two pages of a walk: as long as one may take, so that others have half of the node

Place = tuple[int, bytes]  # a step, and the key up to which it is done
BEGINNING = 0, FIRST_KEY
Rest = Callable[[bytes], Flow[None]]  # between two pages of a step, which is done up to this key


def _untold(_: Place) -> Flow[None]:
    return
    yield


def _rest(told: Callable[[Place], Flow[None]], number: int, done: bytes) -> Flow[None]:
    yield Sleep(0.0)  # what is answered here comes within the step, whose time is that of its beginning
    yield Sleep(REST_SECONDS)
    yield from told((number, done))


class Collection:
    """F5. A step begins only when the one before it has been done for every key.

    1. What was done stays so, for no range ever takes anything at or below its `closed` again: so whoever is told the
       place that another collection for the same time had come to may go on there.
    """

    def __init__(self, router: Router, settling: Settling) -> None:
        self._router = router
        self._settling = settling

    def collect(
        self, until: int, begun: Place = BEGINNING, told: Callable[[Place], Flow[None]] = _untold
    ) -> Flow[bool]:
        """The three steps for everything at or below `until`. False: a step could not be finished everywhere.

        It goes on where an earlier one had `begun`; `told` hears between any two pages how far it is.
        """
        steps = self._close, self._settle, self._raise_safe, self._remove
        first, key = begun
        for number in range(first, len(steps)):
            step = partial(steps[number], until=until, rest=partial(_rest, told, number))
            while key < LAST_KEY:
                end = yield from self._visit(key, step)
                if end is None:
                    return False
                key = end
            key = FIRST_KEY
        return True

    def _visit(self, key: bytes, step: Callable[[bytes], Flow[bool]]) -> Flow[bytes | None]:
        """Do a step for the whole range that holds `key`; its end, or None."""
        router = self._router
        for _ in range(VISIT_TRIES):
            found = router.directory.find(key)
            if found is None:
                found = yield from router.locate(key, ASK_SECONDS)
            if found is None or not (yield from step(key)):
                continue
            still = router.directory.find(key)
            if still is not None and still.span_version == found.span_version:
                return found.end  # every message of the step was for this span
        return None

    def _ask(self, key: bytes, message: Any) -> Flow[Any]:
        """A reply that holds for the whole span that is known now; MOVED where it is another."""
        call = yield from self._router.call(key, message, ASK_SECONDS, follow=False)
        return call.reply

    def _close(self, key: bytes, until: int, rest: Rest) -> Flow[bool]:
        reply = yield from self._ask(key, Close(until))
        return type(reply) is Done

    def _raise_safe(self, key: bytes, until: int, rest: Rest) -> Flow[bool]:
        reply = yield from self._ask(key, RaiseSafe(until))
        return type(reply) is Done

    def _settle(self, key: bytes, until: int, rest: Rest) -> Flow[bool]:
        """Every intent with S at or below `until` in this range, from the key on; each is seen to be gone."""
        place, rounds = key, 0
        while rounds < SETTLE_ROUNDS_MAX:
            reply = yield from self._ask(key, Intents(place, INTENTS_AT_ONCE, until))
            if type(reply) is not IntentsAre:
                return False
            if reply.intents:
                # One of each attempt: with it goes what else there is of a large W.
                first_of = {each.id: each for each in reversed(reply.intents)}
                yield from Gather(tuple(self._settling.settle(each) for each in first_of.values()))
                rounds = rounds + 1 if reply.intents[0].key == place else 0
                place = reply.intents[0].key
            elif reply.more is None:
                return True
            else:
                place, rounds = reply.more, 0
                yield from rest(place)
        return False

    def _remove(self, key: bytes, until: int, rest: Rest) -> Flow[bool]:
        start: bytes | None = key
        limit = COLLECT_ROWS
        while start is not None:
            reply = yield from self._ask(key, Collect(start, limit))
            if type(reply) is DiskFull and limit > 1:
                limit //= 2
                continue
            if limit < COLLECT_ROWS and type(reply) is Collected and reply.next is not None:
                reply = yield from self._ask(key, FindGarbage(reply.next))
            if type(reply) is not Collected:
                return False
            yield from rest(start)
            start = reply.next
        return True
