"""F5's commands: a range closes, its safe point rises, and what nobody needs any more goes.

Owns `Close`, `RaiseSafe` and `Collect`; class tags 134 to 136. Does not own their order over all ranges
(txn/collection.py) nor what may go (ranges/mvcc.py). Read next: txn/collection.py.
"""

from collections.abc import Sequence

from node.codec import Message
from node.machine import Answer, Applied, Proposal, Request, Wait
from node.messages import Done
from ranges.asked import Command, Query, Whole
from ranges.keys import head, is_bound, unhead
from ranges.machine import RangeMachine
from txn.config import COLLECT_ROWS
from txn.replies import Collected
from txn.valid import require


class Collecting(Whole, Command):
    """What F5's commands have in common."""

    __slots__ = ()
    ends = True  # A full disk accepts these commands, because they are how space is recovered.

    def admit(self, machine: RangeMachine, request: Request, now: float) -> Proposal | Answer | Wait:
        """Nothing to choose."""
        return machine.propose(request)


class Close(Collecting, Message, frozen=True, tag=134):
    """F5's first step: this range takes no more Prewrite or Write with S at or below `until`. -> Done."""

    until: int

    def check(self) -> None:
        """Its limits."""
        require(self.until >= 0, "closed is a timestamp")

    def apply(self, machine: RangeMachine, commit: int, tick: int, commits: Sequence[int]) -> Applied:
        """It never falls."""
        machine.raise_closed(self.until)
        return Applied(Done())


class RaiseSafe(Collecting, Message, frozen=True, tag=135):
    """F5's third step: nothing with S at or below `until` is taken or served here any more. -> Done."""

    until: int

    def check(self) -> None:
        """Its limits."""
        require(self.until >= 0, "the safe point is a timestamp")

    def apply(self, machine: RangeMachine, commit: int, tick: int, commits: Sequence[int]) -> Applied:
        """It never falls."""
        machine.raise_safe(self.until)
        return Applied(Done())


class Collect(Collecting, Message, frozen=True, tag=136):
    """F5: remove what the safe point lets go, from the key `start` on (b"": from the range's first), in steps.

    At most about `limit` rows go, and as many keys are looked at. -> Collected.
    """

    start: bytes
    limit: int

    def check(self) -> None:
        """Its limits."""
        require(self.start == b"" or is_bound(self.start), "a collection starts at a key")
        require(0 < self.limit <= COLLECT_ROWS, f"a limit is 1 to {COLLECT_ROWS} rows")

    @property
    def row_count(self) -> int:  # type: ignore[override]
        """The number of rows that it may change (node/disk_admission.py)."""
        return self.limit

    def apply(self, machine: RangeMachine, commit: int, tick: int, commits: Sequence[int]) -> Applied:
        """Key by key."""
        rows, removed = machine.rows, 0
        first, last = head(max(self.start, machine.start)), head(machine.end)
        # The walk ends before the first row goes: nobody walks over rows that change under him.
        heads, following = rows.worn(first, last, self.limit)
        for each in heads:
            gone, done = rows.collect(each, machine.safe, self.limit - removed)
            removed += gone
            if not done or removed >= self.limit:
                return Applied(Collected(unhead(each), removed))
        return Applied(Collected(None if following is None else unhead(following), removed))


class FindGarbage(Whole, Query, Message, frozen=True, tag=166):
    """Query for the next key, from `start` on, that may have rows to collect. The reply is a `Collected`.

    A nearly full disk accepts only small `Collect` commands, and this query skips the keys that need none.
    """

    start: bytes

    def check(self) -> None:
        """Validate the key."""
        require(is_bound(self.start), "a search for garbage starts at a key")

    def read(self, machine: RangeMachine, request: Request, now: float) -> Answer:
        """Look at a bounded number of keys."""
        heads, following = machine.rows.worn(head(max(self.start, machine.start)), head(machine.end), COLLECT_ROWS)
        found = heads[0] if heads else following
        return Answer(Collected(None if found is None else unhead(found), 0))
