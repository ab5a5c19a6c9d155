"""Carrying one attempt to commit over several ranges (C3 to C6, F1 to F3).

Owns the service behind `Commit`, run by one node, mostly that which leads the primary's range: the id's coordinator.
The caller is told as soon as the fate is certain; settling follows behind its back, of many attempts at once where
many are decided. Memory only: if the node dies, whoever meets an intent settles it. Does not own that
(txn/settling.py). Read next: txn/settling.py.

    Prewrite to every range in parallel ── all Prewritten, C = max C_k ──┬─ V inside W, or surely C = S: committed (C4)
        │ Locked by an older, time over ─▶ verdict aborted (F3)          └─ else Check V outside W at C, then the
        │ Conflict, IsAborted           ─▶ aborted for ever                  verdict committed(C): committed (C5)
"""

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any, cast

from node.disk_messages import DiskFull
from node.flow import Behind, Flow, Gather, Sleep
from node.machine import Request
from node.messages import Done
from ranges.directory import Route
from ranges.messages import Intent
from ranges.pace import PAUSE_SECONDS_MIN
from ranges.pieces import in_pieces, patience_for, to_each
from ranges.router import MOVED, ROUTING, TRY_SECONDS, Router, one
from txn.coordinated import Coordinated, Writes, coordinated, key_of, size_of
from txn.endings import Verdict
from txn.messages import Commit, OutcomeIsUnknown, Part
from txn.parts import Parts
from txn.queries import Check, Fate
from txn.replies import Committed, Conflict, FateIs, HoldsTo, IsAborted, Locked, Prewritten, Pushed, TooOld, VerdictIs
from txn.settling import ASK_SECONDS, LOOKS_AT_ONCE, Decided, Settling

CHECK_KEYS_MAX = 4_096  # of one Check
FLOWS_AT_ONCE = 64  # of one attempt
SETTLE_TRIES = 8  # of the work behind the caller's back; after them it is left to whoever meets an intent
SETTLERS_MAX = 2  # flows that settle; more attempts wait, and are then settled together
SETTLE_ATTEMPTS_MAX = 256  # settled together


class Coordinator:
    """The coordinator of every attempt that was handed to this node.

    1. An attempt's Prewrites all carry the same id, S and W, and are sent by nobody else.
    2. Aborted is told only after a verdict aborted, a reply Conflict or IsAborted, or the refusal of every copy of
       one Prewrite; Committed only after every key answered Prewritten (C4), or after a verdict committed.
    3. After F3's verdict was sent, only its reply counts.
    """

    def __init__(self, router: Router, settling: Settling) -> None:
        self._router = router
        self._settling = settling
        self._decided: list[tuple[Decided, int]] = []  # with the tries that are left
        self._ending: set[bytes] = set()  # the ids of those, and of those that are being settled
        self._settlers = 0
        self._parts = Parts(router.now)

    def services(self) -> Mapping[type, Callable[[Request], Flow[Any]]]:
        """What a node offers: message class -> flow."""
        return {Commit: self._on_commit, Part: self._parts.on_part}

    def _on_commit(self, request: Request) -> Flow[Any]:
        order = cast(Commit, request.message)
        if order.parts:
            return self._parts.carry_out(order, self.commit)
        return self.commit(coordinated(order, self._router.now() + order.seconds))

    # -- C3 to C5 ----------------------------------------------------------------------------------------------------

    def commit(self, attempt: Coordinated) -> Flow[Any]:
        """The whole way of an attempt; returns what its caller is told."""
        routes = self._router.directory.cut(attempt.keys) if attempt.is_small else ()
        if routes:
            messages = [attempt.prewrite(attempt.writes[some], attempt.S) for _, _, some in routes]
            replies = yield to_each(routes, messages, min(TRY_SECONDS, attempt.until - self._router.now()))
            rest = self._take(attempt, routes, replies)
            if rest:
                yield from Gather(rest)
        else:
            yield from in_pieces(self._router, attempt.writes, key_of, size_of, partial(self._prewrite_some, attempt))
        if attempt.over is not None:
            kind = type(attempt.over)
            if kind is DiskFull and not attempt.unsure and not attempt.commits:
                return attempt.over  # No intent exists, and a transaction record would only use up the reserve.
            refused = kind in (TooOld, DiskFull) and not attempt.unsure
            if kind in (Conflict, IsAborted) or refused:  # a key is never written
                yield Behind(self._clear(attempt))
                return attempt.over
            return (yield from self._give_up(attempt))
        assert len(attempt.commits) == len(attempt.keys), "an attempt that is not over has a C_k for every key"
        commit = max(attempt.commits.values())
        if attempt.inside or (commit == attempt.S and not attempt.unsure):  # C4
            if len(attempt.keys) > LOOKS_AT_ONCE:
                yield Behind(self._end_large(attempt, commit))
            elif self._decide(attempt, commit):
                yield Behind(self._settle())
            return Committed(commit)
        return (yield from self._commit_explicitly(attempt, commit))

    def _take(self, attempt: Coordinated, routes: Sequence[Route], replies: Sequence[Any]) -> tuple[Flow[Any], ...]:
        """The C_k that first copies brought, and flows that go on where one was answered in another way."""
        rest = []
        for (found, node, some), reply in zip(routes, replies, strict=True):
            if type(reply) is Prewritten:
                attempt.commits.update(zip(attempt.keys[some], reply.commits, strict=True))
                continue
            if reply is None or type(reply) in ROUTING:
                attempt.unsure = attempt.unsure or reply is None
                self._router.note(found, node, reply)
                reply = MOVED
            rest.append(self._prewrite_some(attempt, attempt.writes[some], reply))
        return tuple(rest)

    def _prewrite_some(self, attempt: Coordinated, writes: Writes, reply: Any = None) -> Flow[None]:
        """One message, sent again until it is answered for good (F1, F2); cut anew when the range has been.

        `reply` is that to a first copy, if one was sent.
        """
        router, least, call = self._router, attempt.S, None
        patience = patience_for(len(attempt.keys))
        while attempt.over is None:
            if reply is None:
                message, left = attempt.prewrite(writes, least), attempt.until - router.now()
                call = yield from router.call(
                    writes[0][0], message, left, call=call, follow=False, try_seconds=patience
                )
                reply = call.reply or OutcomeIsUnknown()  # silence to the end
                attempt.unsure = attempt.unsure or call.open > 0
            match reply:
                case Prewritten(commits):
                    for (key, _, _), commit in zip(writes, commits, strict=True):
                        attempt.commits[key] = commit
                    return
                case Pushed():
                    if least > attempt.S:  # again: where a client has made up times, no tick is ever late enough
                        yield Sleep(PAUSE_SECONDS_MIN)
                    least = (yield from router.ticks()) or least
                case Locked(intent):
                    if (yield from self._gives_way(attempt, intent)):
                        attempt.end(reply)
                case DiskFull(_, True) if len(writes) > 1:
                    yield from self._prewrite_some(attempt, writes[: len(writes) // 2])
                    yield from self._prewrite_some(attempt, writes[len(writes) // 2 :])
                    return
                case _ if reply is MOVED:
                    yield from in_pieces(router, writes, key_of, size_of, partial(self._prewrite_some, attempt))
                    return
                case _:  # Conflict, IsAborted, TooOld, DiskFull, or silence
                    attempt.end(reply)
            reply = None

    def _gives_way(self, attempt: Coordinated, intent: Intent) -> Flow[bool]:
        """C6: the range has waited, for an older attempt no longer than the grace.

        One whose fate is certain waits for nobody: it only takes its time to be settled.
        """
        if self._router.now() >= attempt.until:
            return True
        if (intent.age, intent.id) > (attempt.age, attempt.id):
            return False
        if intent.id not in self._ending:
            question = Fate(intent.primary, intent.id, intent.S, 0.0)
            call = yield from self._router.call(intent.primary, question, TRY_SECONDS)
            if type(call.reply) is not FateIs or call.reply.commit is None:
                return True
        return False

    def _commit_explicitly(self, attempt: Coordinated, commit: int) -> Flow[Any]:
        """C5: the check of V outside W at C, then the verdict, which is the commit."""
        checked = yield from self._check(attempt, commit)
        if type(checked) is Conflict:
            yield Behind(self._clear(attempt))
            return checked
        if type(checked) is not Done:
            return (yield from self._give_up(attempt))
        return (yield from self._settled_by(attempt, commit))

    def _check(self, attempt: Coordinated, commit: int) -> Flow[Any]:
        """Done, or the first thing that speaks against it."""
        reads = sorted(attempt.reads.difference(attempt.keys))
        groups = yield from self._router.group(reads, bytes, one, CHECK_KEYS_MAX)
        flows = [self._check_reads(attempt, commit, each) for each in groups]
        flows += [self._check_span(attempt, commit, start, end) for start, end in attempt.spans]
        for place in range(0, len(flows), FLOWS_AT_ONCE):
            replies = yield from Gather(tuple(flows[place : place + FLOWS_AT_ONCE]))
            for reply in replies:
                if type(reply) is not Done:
                    return reply
        return Done()

    def _check_reads(self, attempt: Coordinated, commit: int, keys: tuple[bytes, ...]) -> Flow[Any]:
        message = Check(attempt.id, attempt.S, attempt.age, commit, keys, ())
        reply = yield from self._ask_check(attempt, keys[0], message)
        if reply is not MOVED:
            return reply
        groups = yield from self._router.group(keys, bytes, one, CHECK_KEYS_MAX)
        replies = yield from Gather(tuple(self._check_reads(attempt, commit, each) for each in groups))
        return next((each for each in replies if type(each) is not Done), Done())

    def _check_span(self, attempt: Coordinated, commit: int, start: bytes, end: bytes) -> Flow[Any]:
        """Range by range, and a part at a time."""
        router = self._router
        while start < end:
            found = router.directory.find(start)
            if found is None:
                found = yield from router.locate(start, attempt.until - router.now())
            if found is None:
                return None
            last = min(end, found.end)
            message = Check(attempt.id, attempt.S, attempt.age, commit, (), ((start, last),))
            reply = yield from self._ask_check(attempt, start, message)
            if type(reply) is Done:
                start = last
            elif type(reply) is HoldsTo:
                start = reply.more
            elif reply is not MOVED:
                return reply
        return Done()

    def _ask_check(self, attempt: Coordinated, key: bytes, message: Check) -> Flow[Any]:
        router = self._router
        while True:
            left = attempt.until - router.now()
            call = yield from router.call(key, message, left, follow=False)
            reply = call.reply
            if type(reply) is not Locked or (yield from self._gives_way(attempt, reply.intent)):
                return reply

    # -- the end -----------------------------------------------------------------------------------------------------

    def _give_up(self, attempt: Coordinated) -> Flow[Any]:
        """F3: from here on only the verdict's reply is believed."""
        return (yield from self._settled_by(attempt, 0))

    def _settled_by(self, attempt: Coordinated, commit: int) -> Flow[Any]:
        """Write the verdict (0: aborted), tell what then stands, and settle behind the caller's back."""
        verdict = yield from self._verdict(attempt, commit, explicit=commit > 0)
        if verdict is None:
            return OutcomeIsUnknown()
        if self._decide(attempt, verdict):
            yield Behind(self._settle())
        return Committed(verdict) if verdict else IsAborted()

    def _verdict(self, attempt: Coordinated | Decided, commit: int, explicit: bool = False) -> Flow[int | None]:
        primary = attempt.keys[0]
        message = Verdict(primary, attempt.id, attempt.S, commit, explicit)
        call = yield from self._router.call(primary, message, ASK_SECONDS)
        return call.reply.commit if type(call.reply) is VerdictIs else None

    def _end_large(self, attempt: Coordinated, commit: int) -> Flow[None]:
        """After C4. It needs no verdict, but whoever meets an intent would look at all keys to learn its fate."""
        self._ending.add(attempt.id)
        yield from self._verdict(attempt, commit)
        if self._decide(attempt, commit):
            yield from self._settle()

    def _clear(self, attempt: Coordinated) -> Flow[None]:
        """After a reply that is for ever: the verdict aborted, and the intents go.

        It is committed only where a client has used an id twice: then nothing here is ours.
        """
        verdict = yield from self._verdict(attempt, 0)
        if verdict == 0 and self._decide(attempt, verdict):
            yield from self._settle()

    def _decide(self, attempt: Coordinated, commit: int) -> bool:
        """It is to be settled; whether somebody has to begin with that, since too few are at it."""
        self._ending.add(attempt.id)
        self._decided.append((Decided(attempt.keys, attempt.id, attempt.S, commit), SETTLE_TRIES))
        return self._settlers < SETTLERS_MAX

    def _settle(self) -> Flow[None]:
        """Behind the callers' backs: what is decided is settled, together where many come at once.

        Where a range of W is away only we know that all intents were there (C4): the verdict tells whoever meets one.
        """
        self._settlers += 1
        while self._decided:
            some, self._decided = self._decided[:SETTLE_ATTEMPTS_MAX], self._decided[SETTLE_ATTEMPTS_MAX:]
            left = {each.id for each in (yield from self._settling.settle_all([each for each, _ in some]))}
            again = [(each, tries - 1) for each, tries in some if each.id in left and tries > 1]
            for each, tries in again:
                if each.commit and tries == SETTLE_TRIES - 1:
                    yield Behind(self._verdict(each, each.commit))
            self._ending.difference_update([each.id for each, _ in some])
            self._ending.update([each.id for each, _ in again])
            self._decided += again
        self._settlers -= 1
