"""The queries of the commit protocol: what a range's leader answers in one step, after R1 to R4 or without them.

Owns their messages and the order of their checks; class tags 137 to 142. Reads raise floors (R2), look-ups of an
attempt do not: whoever believes one acts through the log afterwards. Does not own the changes (txn/commands.py),
nor the read round or lease that stands before `read` (node/group.py). Read next: txn/__init__.py.
"""

from typing import ClassVar

from node.codec import Message
from node.machine import Answer, Request, Wait
from node.messages import Done
from ranges.asked import Query, Whole
from ranges.config import READ_KEYS_MAX, SCAN_BYTES_MAX
from ranges.keys import INTENT_KIND, head, is_bound, is_key, unhead
from ranges.machine import RangeMachine
from ranges.messages import Intent
from ranges.mvcc import intent_from, intent_start
from ranges.sampler import Keyed
from txn import sights
from txn.commands import changes
from txn.config import INTENTS_VISITS_MAX, PATIENCE_SECONDS_MAX, SPAN_KEYS_MAX
from txn.intents import wait_or_give_way
from txn.replies import AttemptIs, BelowSafe, Conflict, FateIs, HoldsTo, IntentsAre, Rows, TooOld, Values
from txn.sights import Walk
from txn.valid import are_keys, are_numbers, are_spans, is_id, require

FEW_KEYS = 64  # of a read that is answered whatever else a step has to do


class Read(Query, Keyed, Message, frozen=True, tag=137):
    """The values of these keys at `at`; 0 for a one-shot get, at the tick that its node takes for the copy (C2a).

    -> Values, of the first keys only where all are too large for one reply, or BelowSafe.
    """

    keys: tuple[bytes, ...]
    at: int
    returns_rows: ClassVar[bool] = True

    def check(self) -> None:
        """Its limits."""
        keys = self.keys
        if self.at < 0 or not 0 < len(keys) <= READ_KEYS_MAX or not are_keys(keys):
            raise ValueError(f"a read has 1 to {READ_KEYS_MAX} keys within the limits, and a time")

    @property
    def wants_tick(self) -> bool:  # type: ignore[override]
        """Does its node take the time?"""
        return not self.at

    @property
    def is_long(self) -> bool:  # type: ignore[override]
        """Are its keys many?"""
        return len(self.keys) > FEW_KEYS

    def within(self, start: bytes, end: bytes) -> bool:
        """Are all of its keys here?"""
        return start <= min(self.keys) and max(self.keys) < end

    def reach(self) -> tuple[bytes, bytes]:
        """From its first key to its last."""
        return min(self.keys), max(self.keys)

    def read(self, machine: RangeMachine, request: Request, now: float) -> Answer | Wait:
        """R1 to R4 for each key."""
        at = self.at or request.tick
        if at < machine.safe:
            return Answer(BelowSafe(machine.safe))
        return sights.read(machine, request, self.keys, at)

    def from_rows(self, machine: RangeMachine, request: Request) -> Values | None:
        """R4 alone, from what is applied here; None where R3 has to be carried out first."""
        at, request.looks = self.at or request.tick, len(self.keys)
        found = sights.values(machine, self.keys, at)
        return None if isinstance(found, Intent) else Values(at, found)


class Scan(Query, Keyed, Message, frozen=True, tag=138):
    """The rows of [start, end) at `at` (0: one-shot), as far as this range, `limit` rows (0: no wish) and the
    bytes and rows that one reply may cost go; the limits are met exactly, and at least one key is covered.

    -> Rows, whose `more` says which part is covered, or BelowSafe. Only that part's floor rises.
    """

    start: bytes
    end: bytes
    at: int
    limit: int
    bytes_max: int
    reverse: bool
    is_long: ClassVar[bool] = True
    returns_rows: ClassVar[bool] = True

    def check(self) -> None:
        """Its limits."""
        require(are_spans(((self.start, self.end),)), "a scan's start or end is no key")
        require(are_numbers(self.at, self.limit, self.bytes_max), "a scan's numbers are wrong")
        require(self.start < self.end, "a scan goes from a key to a greater one")

    @property
    def wants_tick(self) -> bool:  # type: ignore[override]
        """Does its node take the time?"""
        return not self.at

    def within(self, start: bytes, end: bytes) -> bool:
        """Does it begin here? The rest of it is the next range's."""
        return start < self.end <= end if self.reverse else start <= self.start < end

    def reach(self) -> tuple[bytes, bytes]:
        """Where it begins: how far it goes is not known before."""
        return (self.end, self.end) if self.reverse else (self.start, self.start)

    def read(self, machine: RangeMachine, request: Request, now: float) -> Answer | Wait:
        """R1 to R4 for the part that is covered."""
        at = self.at or request.tick
        if at < machine.safe:
            return Answer(BelowSafe(machine.safe))
        memory = machine.leading
        first, last = self.part(machine)
        walk = sights.walk(machine, first, last, at, self.limit, self.bytes_max, self.reverse)
        request.looks = walk.visits
        if walk.more is not None:
            first, last = (walk.more, last) if self.reverse else (first, walk.more)
        blocked = memory.blocked_in(first, last, at)
        if blocked is not None:
            return machine.wait_applied(blocked)
        memory.raise_span(first, last, at)
        if walk.intent is not None:
            return machine.wait_settled(walk.intent)
        return Answer(self._rows(machine, walk, at))

    def from_rows(self, machine: RangeMachine, request: Request) -> Rows | None:
        """R4 alone, from what is applied here; None where R3 has to be carried out first."""
        at, (first, last) = self.at or request.tick, self.part(machine)
        walk = sights.walk(machine, first, last, at, self.limit, self.bytes_max, self.reverse)
        request.looks = walk.visits
        return None if walk.intent is not None else self._rows(machine, walk, at)

    def part(self, machine: RangeMachine) -> tuple[bytes, bytes]:
        """What of it lies in this range."""
        return max(self.start, machine.start), min(self.end, machine.end)

    def _rows(self, machine: RangeMachine, walk: Walk, at: int) -> Rows:
        more = walk.more
        if more is None:
            first, last = self.part(machine)
            more = (first if self.start < first else None) if self.reverse else (last if last < self.end else None)
        return Rows(at, tuple(walk.rows), more)


class Check(Query, Message, frozen=True, tag=139):
    """C5: does this part of V, which the attempt read at S, still hold at `at`, its C?

    -> Done; HoldsTo, where a span is too much for one step; Conflict; Locked, by an older attempt's intent after
    C6's grace; or TooOld.
    """

    id: bytes
    S: int
    age: int
    at: int
    reads: tuple[bytes, ...]
    spans: tuple[tuple[bytes, bytes], ...]

    def check(self) -> None:
        """Its limits."""
        require(is_id(self.id) and are_numbers(self.S, self.age, self.at), "a check's id or times are wrong")
        require(are_keys(self.reads) and are_spans(self.spans), "a check's reads or spans are wrong")

    @property
    def is_long(self) -> bool:  # type: ignore[override]
        """Are its keys many, or unknown?"""
        return len(self.reads) > FEW_KEYS or bool(self.spans)

    def within(self, start: bytes, end: bytes) -> bool:
        """Is all that it checks here?"""
        return all(start <= key < end for key in self.reads) and all(
            start <= first and last <= end for first, last in self.spans
        )

    def read(self, machine: RangeMachine, request: Request, now: float) -> Answer | Wait:
        """R1 to R3 with T = C, then no version in (S, C]."""
        if machine.safe >= self.S:
            return Answer(TooOld(0))
        memory, at = machine.leading, self.at
        request.looks = len(self.reads)
        for key in self.reads:
            if memory.blocked(key, at):
                return machine.wait_applied(key)
            memory.raise_key(key, at)
        for first, last in self.spans:
            blocked = memory.blocked_in(first, last, at)
            if blocked is not None:
                return machine.wait_applied(blocked)
            memory.raise_span(first, last, at)
        found = changes(machine, self.reads, self.spans, self.S, at, self.id, SPAN_KEYS_MAX)
        request.looks += found.looks
        if found.intent is not None:
            return wait_or_give_way(machine, found.intent, self.age, self.id, request, now)
        if found.key is not None:
            return Answer(Conflict(found.key))
        return Answer(Done() if found.more is None else HoldsTo(found.more))


class Fate(Query, Message, frozen=True, tag=140):
    """X1: the attempt's verdict, and its primary's intent. Without a verdict it is waited for, `patience` seconds.

    A version by the attempt on its primary is a verdict, too.

    -> FateIs or TooOld.
    """

    primary: bytes
    id: bytes
    S: int
    patience: float

    def check(self) -> None:
        """Its limits."""
        require(is_key(self.primary) and is_id(self.id) and self.S >= 0, "a fate's primary, id or S is wrong")
        require(0 <= self.patience <= PATIENCE_SECONDS_MAX, f"a patience is 0 to {PATIENCE_SECONDS_MAX} seconds")

    def within(self, start: bytes, end: bytes) -> bool:
        """Is the primary here?"""
        return start <= self.primary < end

    def read(self, machine: RangeMachine, request: Request, now: float) -> Answer | Wait:
        """What is, now or when patience is over."""
        if machine.safe >= self.S:
            return Answer(TooOld(0))
        commit = machine.rows.fate(self.primary, self.id, self.S)
        left = request.since + self.patience - now  # in this order: exact near the end, so that it comes to an end
        if commit is None and left > 0:
            return machine.wait_decided(self.id, left)
        intent = machine.rows.intent(self.primary)
        return Answer(FateIs(commit, intent if intent is not None and intent.id == self.id else None))


class Attempt(Query, Message, frozen=True, tag=141):
    """X2's look and M4's question: has the attempt written this key? -> AttemptIs or TooOld."""

    key: bytes
    id: bytes
    S: int

    def check(self) -> None:
        """Its limits."""
        require(is_key(self.key) and is_id(self.id) and self.S >= 0, "an attempt's key, id or S is wrong")

    def within(self, start: bytes, end: bytes) -> bool:
        """Is its key here?"""
        return start <= self.key < end

    def read(self, machine: RangeMachine, request: Request, now: float) -> Answer | Wait:
        """Its intent's C_k, else its version's timestamp, else neither."""
        if machine.safe >= self.S:
            return Answer(TooOld(0))
        intent = machine.rows.intent(self.key)
        if intent is not None and intent.id == self.id:
            return Answer(AttemptIs(intent.commit, True))
        return Answer(AttemptIs(machine.rows.version_by(self.key, self.id, self.S), False))


class Intents(Whole, Query, Message, frozen=True, tag=142):
    """F5's second step: the intents with S at or below `until`, at most `limit`, from the key `start` on.

    -> IntentsAre, whose `more` says where to go on, maybe without a single intent found.
    """

    start: bytes
    limit: int
    until: int

    def check(self) -> None:
        """Its limits."""
        require(self.start == b"" or is_bound(self.start), "intents are looked for from a key on")
        require(self.limit > 0, "a limit is at least 1")
        require(self.until >= 0, "intents are looked for up to a timestamp")

    def read(self, machine: RangeMachine, request: Request, now: float) -> Answer | Wait:
        """An intent is its key's first row."""
        found: list[Intent] = []
        first, last, size = head(max(self.start, machine.start)), head(machine.end), 0
        for visits, (each, tail, row) in enumerate(machine.rows.heads(first, last)):
            if visits >= INTENTS_VISITS_MAX or len(found) >= self.limit or size >= SCAN_BYTES_MAX:
                return Answer(IntentsAre(tuple(found), unhead(each)))
            if tail[0] == INTENT_KIND and intent_start(row) <= self.until:
                found.append(intent_from(unhead(each), row))
                size += len(row)  # that of a primary names all keys of its attempt
        return Answer(IntentsAre(tuple(found), None))
