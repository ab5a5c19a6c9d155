"""Settling somebody's intent (X1 to X5), and learning what became of an attempt.

Owns `Settling`: flows that any node or client may run, many at once, again and again (X5). The waiter's own clock
counts the owner's patience; no two clocks are compared. Does not own an attempt that is being carried out
(txn/coordinator.py) nor the commands (txn/endings.py). Read next: txn/coordinator.py.

    X1 ask the primary's range for the verdict ── there ──▶ it is final: settle
       none, intent stands ─▶ X2 ask every key of W ── all there, implicit ──▶ write committed(max C_k)
                                 │ one missing              │ all there, explicit
                                 ▼                          ▼
                              X3 patience; bar the key   X3 patience; write aborted
       none, no intent ────▶ X4 the same, the primary being the missing key
"""

from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from node.disk_messages import DiskFull
from node.flow import Flow, Gather, Sleep
from node.messages import Done
from ranges.messages import Intent
from ranges.pieces import KEY_BYTES, in_pieces, patience_for
from ranges.router import MOVED, TRY_SECONDS, Router
from txn.config import GRACE_SECONDS, INTENTS_VISITS_MAX, PATIENCE_SECONDS, PATIENCE_SECONDS_MAX
from txn.endings import Bar, Settle, Verdict
from txn.queries import Attempt, Fate, Intents
from txn.replies import AttemptIs, Barred, BarRefused, FateIs, IntentsAre, TooOld, VerdictIs

DECIDE_SECONDS = 15.0  # for learning one attempt's fate; who waits longer begins again at the first rule
ASK_SECONDS = 5.0  # for one message of a settler; longer than an election
REST_SECONDS = 0.1  # after a try that settled nothing
LOOK_SECONDS = 0.02  # between two looks whether another flow is done with an attempt
LOOKS_AT_ONCE = 512  # keys of W asked at the same time
SOON_KEYS = 30_000  # of W: for each so many the owner is given his time once more
FEW_KEYS = 16  # of W: the others are left to their owner, and if he died to whoever meets them
ORPHANS_MAX = 64  # attempts remembered of which an intent was met after the one that names W had gone


@dataclass(frozen=True, slots=True)
class Decided:
    """An attempt whose fate is certain: C, or 0 for aborted. `keys` are W, or what is known of it."""

    keys: tuple[bytes, ...]
    id: bytes
    S: int
    commit: int


Row = tuple[bytes, Decided]  # a key that is to be settled, and by which attempt


@dataclass(frozen=True, slots=True)
class _Seen:
    """X2: the least key of W that has neither intent nor version (None: all have), and the largest C_k."""

    missing: bytes | None
    commit: int


def _key_of(row: Row) -> bytes:
    return row[0]


def _size_of(row: Row) -> int:
    return len(row[0]) + KEY_BYTES


class Settling:
    """Settles through a router. `patience` is X3's: time, not safety.

    1. `_met` are the attempts for which a flow is at work here. Others that have met one of their intents wait for it:
       it may learn the fate of 100,000 keys, and settle them all.
    2. `_orphans` are the last attempts of which an intent was met here while nobody could name their W. Where it is the
       only one its owner is just done; who meets another one looks for more of them.
    """

    def __init__(self, router: Router, patience: float = PATIENCE_SECONDS) -> None:
        self._router = router
        self._patience = patience
        self._met: set[bytes] = set()
        self._orphans: deque[bytes] = deque(maxlen=ORPHANS_MAX)

    def settle(self, intent: Intent) -> Flow[None]:
        """Turn the intent into a version, or remove it; ends without having done so where nobody answers.

        Then the others of a large W, while whoever waits for this one goes on: a scan would meet one after the other.
        """
        name = intent.id
        while name in self._met:
            yield Sleep(LOOK_SECONDS)
        self._met.add(name)
        try:
            attempt = yield from self.decide(intent.primary, name, intent.S, self._patience)
            if attempt is not None and not (yield from self.settle_all([replace(attempt, keys=(intent.key,))])):
                if len(attempt.keys) > FEW_KEYS:
                    yield from self.settle_all([attempt])
                elif name in self._orphans:
                    yield from self._settle_from(intent.key, attempt)
                elif not attempt.keys:
                    self._orphans.append(name)
                return
        finally:
            self._met.discard(name)
        yield Sleep(REST_SECONDS)  # who waits for this would begin at once again, and again

    def _settle_from(self, key: bytes, attempt: Decided) -> Flow[None]:
        """Settle what else of the attempt stands in this range from the key on, as long as there is some."""
        start: bytes | None = key
        while start is not None:
            reply = yield from self._ask(start, Intents(start, INTENTS_VISITS_MAX, attempt.S))
            found = reply.intents if type(reply) is IntentsAre else ()
            keys = tuple([each.key for each in found if each.id == attempt.id])
            if not keys or (yield from self.settle_all([replace(attempt, keys=keys)])):
                return
            start = reply.more

    def decide(
        self,
        primary: bytes,
        name: bytes,
        start: int,
        patience: float = PATIENCE_SECONDS,
        seconds: float = DECIDE_SECONDS,
    ) -> Flow[Decided | None]:
        """The attempt that began at `start` with its final verdict, written here if need be, and W while the primary's
        intent stands.

        None: somebody did not answer in about `seconds`, or the verdict was collected (F5). Nothing but a verdict is
        ever believed.
        """
        router, first_met = self._router, self._router.now()
        wait = min(GRACE_SECONDS, patience)  # an owner at work mostly needs no help
        while (left := first_met + seconds - router.now()) > 0:
            question = Fate(primary, name, start, wait)
            fate = yield from self._ask(primary, question, left, TRY_SECONDS + wait)
            if type(fate) is not FateIs:
                return None
            attempt = Decided(() if fate.intent is None else fate.intent.keys, name, start, fate.commit or 0)
            if fate.commit is not None:
                return attempt
            until = first_met + patience * (1 + len(attempt.keys) // SOON_KEYS)  # many keys take long
            patient = min(patience, PATIENCE_SECONDS_MAX, max(0.0, until - router.now()))
            if patient > 0 and len(attempt.keys) > LOOKS_AT_ONCE:
                wait = patient  # its owner writes a verdict sooner than all of them are looked at
                continue
            seen = _Seen(primary, 0) if fate.intent is None else (yield from self._look(fate.intent))
            if seen is None:
                return None
            implicit = fate.intent is not None and (fate.intent.inside or seen.commit == start)
            if seen.missing is None and implicit:  # X2
                return (yield from self._write(primary, replace(attempt, commit=seen.commit)))
            if patient > 0:
                wait = patient
                continue
            if seen.missing is None:  # X3, explicit: only its owner could have committed it
                return (yield from self._write(primary, attempt))
            bar = Bar(seen.missing, name, start, seen.missing == primary)  # X3; X4 where it is the primary
            barred = yield from self._ask(seen.missing, bar)
            if type(barred) is Barred:
                return (yield from self._write(primary, attempt))
            if type(barred) is not BarRefused:
                return None
            # It has come meanwhile: look again.
        return None

    def settle_all(self, attempts: Sequence[Decided]) -> Flow[list[Decided]]:
        """Settle the keys of attempts, one message a range for all of them; those of which somebody did not answer.

        The primary is the least key, so it goes last, after all others of its attempt are done (X4).
        """
        others = [(key, each) for each in attempts for key in each.keys[1:]]
        failed = set((yield from self._settle_rows(others)) if others else ())
        primaries = [(each.keys[0], each) for each in attempts if each.id not in failed]
        failed.update((yield from self._settle_rows(primaries)))
        return [each for each in attempts if each.id in failed]

    def _settle_rows(self, rows: list[Row]) -> Flow[list[bytes]]:
        """The ids of attempts of which not all of these rows are settled."""
        rows.sort(key=_key_of)
        settle = partial(self._settle_some, patience=patience_for(len(rows)))
        failed = yield from in_pieces(self._router, rows, _key_of, _size_of, settle)
        return [name for each in failed for name in each]

    def _settle_some(self, rows: Sequence[Row], patience: float) -> Flow[list[bytes]]:
        """One message; after a split, or where the safe point refuses one of them, one for each half, and so on.

        `patience` is for all that goes with it, which may come before it in the same range.
        """
        keys, commits = tuple([key for key, _ in rows]), tuple([each.commit for _, each in rows])
        starts = [each.S for _, each in rows]
        message = Settle(keys, b"".join([each.id for _, each in rows]), commits, min(starts))
        alone, seconds = len(rows) == 1, ASK_SECONDS + patience
        call = yield from self._router.call(rows[0][0], message, seconds, follow=alone, try_seconds=patience)
        if type(call.reply) is Done:
            return []
        if type(call.reply) is DiskFull and not alone:
            first = yield from self._settle_some(rows[: len(rows) // 2], patience)
            return first + (yield from self._settle_some(rows[len(rows) // 2 :], patience))
        if call.reply is MOVED or (type(call.reply) is TooOld and max(starts) > min(starts)):
            halves = rows[: len(rows) // 2], rows[len(rows) // 2 :]
            failed = yield from Gather(tuple(self._settle_some(each, patience) for each in halves))
            return [name for each in failed for name in each]
        return [each.id for _, each in rows]

    def _look(self, intent: Intent) -> Flow[_Seen | None]:
        """X2's look at every key of W."""
        commit, keys = intent.commit, [key for key in intent.keys if key != intent.primary]
        for place in range(0, len(keys), LOOKS_AT_ONCE):
            some = keys[place : place + LOOKS_AT_ONCE]
            replies = yield from Gather(tuple(self._ask(key, Attempt(key, intent.id, intent.S)) for key in some))
            for key, reply in zip(some, replies, strict=True):
                if type(reply) is not AttemptIs:
                    return None
                if not reply.commit:
                    return _Seen(key, 0)
                commit = max(commit, reply.commit)
            yield Sleep(0.0)  # where all is known here, it is answered at once: so many are enough for a step
        return _Seen(None, commit)

    def _write(self, primary: bytes, wish: Decided) -> Flow[Decided | None]:
        """Write a verdict through the log, and believe only what then stands."""
        reply = yield from self._ask(primary, Verdict(primary, wish.id, wish.S, wish.commit, False))
        return replace(wish, commit=reply.commit) if type(reply) is VerdictIs else None

    def _ask(
        self, key: bytes, message: Any, seconds: float = ASK_SECONDS, try_seconds: float = TRY_SECONDS
    ) -> Flow[Any]:
        call = yield from self._router.call(key, message, seconds, try_seconds=try_seconds)
        return call.reply
