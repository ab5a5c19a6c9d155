"""The commands that write for transactions: writes to one range, intents in several (C2, C3).

Owns their messages and the order of their checks; class tags 129, 130 and 179. A command never raises and never
reads a clock; of several copies one at most is carried out. Does not own one-shot puts (txn/puts.py), what ends an
attempt (txn/endings.py), what a Prewrite does (txn/intents.py), leader memory (ranges/floors.py), rows (ranges/mvcc.py)
or who sends what when (txn/coordinator.py). Read next: txn/puts.py.
"""

from collections.abc import Callable, Sequence
from operator import attrgetter
from struct import unpack
from sys import maxsize
from typing import Any

from node.codec import Message, encode
from node.machine import Answer, Applied, Proposal, Request, Wait
from ranges.asked import Command
from ranges.config import ID_BYTES
from ranges.floors import LeaderMemory
from ranges.keys import head, is_key
from ranges.machine import RangeMachine, stamp
from ranges.mvcc import Changes, intent_from
from ranges.sampler import Keyed
from txn import intents
from txn.intents import locked
from txn.reclaiming import only_deletes
from txn.replies import Above, Committed, Conflict, IsAborted, Prewritten, Pushed, TooOld
from txn.valid import are_keys, are_numbers, are_spans, are_writes, is_id, require

# -- one range -----------------------------------------------------------------------------------------------------


class Write(Command, Keyed, Message, frozen=True, tag=129):
    """C2: all of W is in this range. `reads` and `spans` are V, `writes` are W in key order (None: delete).

    -> Committed, IsAborted, Locked, Conflict, Pushed, Above or TooOld.
    """

    id: bytes
    S: int
    age: int
    A: int
    reads: tuple[bytes, ...]
    spans: tuple[tuple[bytes, bytes], ...]
    writes: tuple[tuple[bytes, bytes | None], ...]

    def check(self) -> None:
        """Its limits."""
        require(is_id(self.id) and are_numbers(self.S, self.age, self.A), "a write's id or times are wrong")
        require(are_keys(self.reads) and are_spans(self.spans), "a write's reads or spans are wrong")
        whole = bool(self.writes) and are_writes(self.writes)
        require(whole, "a write needs keys and values within the limits, in the order of the keys")

    @property
    def row_count(self) -> int:  # type: ignore[override]
        """The number of rows that it may change (node/disk_admission.py)."""
        return len(self.writes)

    @property
    def only_deletes(self) -> bool:  # type: ignore[override]
        """Whether a full disk accepts it, because it leads to free space."""
        return only_deletes(self.writes, complete=True)

    def within(self, start: bytes, end: bytes) -> bool:
        """Is all of W here? V need not be."""
        return start <= self.writes[0][0] and self.writes[-1][0] < end

    def reach(self) -> tuple[bytes, bytes]:
        """From the first key of W to the last."""
        return self.writes[0][0], self.writes[-1][0]

    def admit(self, machine: RangeMachine, request: Request, now: float) -> Proposal | Answer | Wait:
        """F4, C6, one C for all of W, Above, the floors of V."""
        if machine.closed >= self.S:
            return Answer(TooOld(0))
        memory, name, chosen = machine.leading, self.id, self.A
        for key, _ in self.writes:
            row, newest = machine.rows.standing(head(key))
            if row is not None and row[:ID_BYTES] != name:
                # It holds no intent, so that no circle of waiters goes through it, whoever is older.
                return machine.wait_settled(intent_from(key, row))
            commit = memory.choose(key, self.A, self.S, newest)
            if not commit:
                return Answer(Pushed())
            chosen = max(chosen, commit)
        if chosen > self.S and not self._reads_within(machine.start, machine.end):
            return Answer(Above())
        self._raise_floors(machine, chosen)
        for key, _ in self.writes:
            memory.register(key, chosen)
        return machine.propose(request, chosen)

    def _reads_within(self, start: bytes, end: bytes) -> bool:
        return all(start <= key < end for key in self.reads) and all(
            start <= first and last <= end for first, last in self.spans
        )

    def _raise_floors(self, machine: RangeMachine, commit: int) -> None:
        """V in this range is read at C."""
        memory = machine.leading
        for key in self.reads:
            if machine.start <= key < machine.end:
                memory.raise_key(key, commit)
        for first, last in self.spans:
            memory.raise_span(max(first, machine.start), min(last, machine.end), commit)

    def apply(self, machine: RangeMachine, commit: int, tick: int, commits: Sequence[int]) -> Applied:
        """C2's checks in their order."""
        if machine.closed >= self.S:
            return Applied(TooOld(0))
        rows, name, first = machine.rows, self.id, self.writes[0][0]
        own, barred, row, newest = rows.survey(head(first), name, self.S)
        if own:
            return Applied(Committed(own))
        if barred:
            return Applied(IsAborted())
        if row is not None and row[:ID_BYTES] != name:
            return locked(machine, intent_from(first, row))
        for key, _ in self.writes[1:]:
            row, latest = rows.standing(head(key))
            if row is not None and row[:ID_BYTES] != name:
                return locked(machine, intent_from(key, row))
            newest = max(newest, latest)
        refused = self._check_reads(machine, commit)
        if refused is not None:
            return refused
        if newest >= commit:
            return Applied(Pushed())
        for key, value in self.writes:
            rows.put_version(head(key), commit, name, value)
        return Applied(Committed(commit))

    def _check_reads(self, machine: RangeMachine, commit: int) -> Applied | None:
        """Locked or Conflict because of V, of which at C = S nothing needs to be looked at (C1)."""
        if commit == self.S:
            return None
        whole = self._reads_within(machine.start, machine.end)
        assert whole, "a write above its S was proposed though part of V is elsewhere: the answer is Above"
        found = changes(machine, self.reads, self.spans, self.S, commit, self.id)
        if found.intent is not None:
            return locked(machine, found.intent)
        return None if found.key is None else Applied(Conflict(found.key))

    def release(self, memory: LeaderMemory, commit: int, commits: Sequence[int]) -> Sequence[bytes]:
        """All of W."""
        return [key for key, _ in self.writes if memory.release(key, commit)]


def changes(
    machine: RangeMachine,
    reads: tuple[bytes, ...],
    spans: tuple[tuple[bytes, bytes], ...],
    after: int,
    at: int,
    name: bytes,
    most: int = maxsize,
) -> Changes:
    """What happened to this part of V, which is all in this range; of a span it looks at `most` keys."""
    rows, changed, looks = machine.rows, None, 0
    for key in reads:
        intent = rows.intent(key)
        if intent is not None and intent.id != name and intent.commit <= at:
            return Changes(intent, changed)
        if changed is None and rows.changed(key, after, at, name):
            changed = key
    for first, last in spans:
        found = rows.changes(first, last, after, at, name, most)
        changed, looks = changed or found.key, looks + found.looks
        if found.intent is not None or found.more is not None:
            return Changes(found.intent, changed, found.more, looks)
    return Changes(None, changed, None, looks)


# -- several ranges ------------------------------------------------------------------------------------------------


class Prewrite(Command, Keyed, Message, frozen=True, tag=130):
    """C3: intents on these keys of W, all or none. Each of `writes` is (key, value or None, is the key in V?).

    `keys` are all of W where the primary is among the writes, else (). `inside`: V lies inside W.
    -> Prewritten, or the first of IsAborted, Conflict, Locked, Pushed that any key gives; or TooOld.
    """

    id: bytes
    S: int
    age: int
    A: int
    writes: tuple[tuple[bytes, bytes | None, bool], ...]
    primary: bytes
    keys: tuple[bytes, ...]
    inside: bool

    def check(self) -> None:
        """Its limits."""
        require(is_id(self.id) and are_numbers(self.S, self.age, self.A), "a prewrite's id or times are wrong")
        whole = bool(self.writes) and are_writes(self.writes)
        require(whole, "a prewrite needs keys and values within the limits, in the order of the keys")
        require(is_key(self.primary), "a prewrite's primary is wrong")
        require(are_keys(self.keys, ascending=True), "the keys of the attempt are wrong")
        keys = [key for key, _, _ in self.writes]
        whole = not self.keys or (self.keys[0] == self.primary == keys[0])
        require(whole and bool(self.keys) == (self.primary in keys), "the primary, and only it, carries all keys")

    @property
    def row_count(self) -> int:  # type: ignore[override]
        """The number of rows that it may change (node/disk_admission.py)."""
        return len(self.writes)

    @property
    def only_deletes(self) -> bool:  # type: ignore[override]
        """Whether a full disk accepts it, because it leads to free space."""
        return only_deletes(self.writes, complete=False)

    def within(self, start: bytes, end: bytes) -> bool:
        """Are its keys here?"""
        return start <= self.writes[0][0] and self.writes[-1][0] < end

    def reach(self) -> tuple[bytes, bytes]:
        """From the first key of W to the last."""
        return self.writes[0][0], self.writes[-1][0]

    def admit(self, machine: RangeMachine, request: Request, now: float) -> Proposal | Answer | Wait:
        """F4, C6, a C_k for each key."""
        return intents.admit(machine, request, now, _row(self), join_prewrites)

    def apply(self, machine: RangeMachine, commit: int, tick: int, commits: Sequence[int]) -> Applied:
        """Alone in its entry; else `Prewrites` does the same for all of them."""
        applied = intents.apply(machine, _row(self), commits)
        return Applied(_told(applied.reply), wait=applied.wait)

    def release(self, memory: LeaderMemory, commit: int, commits: Sequence[int]) -> Sequence[bytes]:
        """Its keys, each at its own C_k."""
        return intents.release(memory, (_row(self),), commits)


_row: Callable[[Prewrite], intents.Row] = attrgetter(*Prewrite.__struct_fields__)


def _told(reply: Any) -> Any:
    """What the caller is told: the C_k as a message, a refusal as it is."""
    return Prewritten(reply) if type(reply) is tuple else reply


class Prewrites(Message, frozen=True, tag=179):
    """The Prewrites of one step, in the log. `commits` are the C_k of all their keys, one behind another.

    They share an entry and nothing else: each is applied by itself, in order. Nobody sends this message.
    """

    commits: tuple[int, ...]
    prewrites: tuple[Prewrite, ...]

    def within(self, start: bytes, end: bytes) -> bool:
        """They were admitted under the entry's span version, so all of their keys are inside."""
        return True

    def apply(self, machine: RangeMachine, commit: int, tick: int, commits: Sequence[int]) -> Applied:
        """C3 for each."""
        return intents.apply_all(machine, [_row(each) for each in self.prewrites], self.commits)

    def outcomes(self, applied: Applied, shares: Sequence[Request]) -> Sequence[Applied]:
        """The reply of each; all are refused alike where the whole entry was (M1)."""
        waits = applied.waits
        if waits is None:
            return [applied] * len(shares)
        return [Applied(_told(one), wait=waits.get(place)) for place, one in enumerate(applied.reply)]

    def release(self, memory: LeaderMemory, commit: int, commits: Sequence[int]) -> Sequence[bytes]:
        """All of their keys, each at its own C_k."""
        return intents.release(memory, [_row(each) for each in self.prewrites], self.commits)


def join_prewrites(rows: Sequence[tuple[Proposal, Request]]) -> tuple[bytes, Prewrites]:
    """The entry of admitted Prewrites, and its message."""
    first = len(stamp(0))  # the C_k stand behind what every stamp has
    commits = b"".join([proposal.stamp[first:] for proposal, _ in rows])
    prewrites: list[Prewrite] = [request.message for _, request in rows]  # type: ignore[misc]
    joint = Prewrites(unpack(f">{len(commits) // 8}Q", commits), tuple(prewrites))
    return stamp(rows[0][1].span) + encode(joint), joint
