"""F5's commands: a range closes, its safe point rises, and what nobody needs any more goes.

Owns `Close`, `RaiseSafe` and `Collect`; class tags 134 to 136. Does not own their order over all ranges
(txn/gc/worker.py) nor what may go (ranges/state/mvcc.py). Read next: txn/gc/worker.py.
"""

from collections.abc import Sequence

from argosy.node.base.codec import Message
from argosy.node.protocol.messages import Done
from argosy.node.protocol.state_machine import Answer, ApplyResult, Proposal, Request, Wait
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.keys import decode_key, encode_key, is_valid_bound
from argosy.ranges.state.requests import RangeCommand, RangeQuery, RangeWide
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.protocol.config import GC_BATCH_ROWS
from argosy.txn.protocol.replies import GcResponse
from argosy.txn.protocol.validation import require


class GcCommand(RangeWide, RangeCommand):
    """What F5's commands have in common."""

    __slots__ = ()
    allowed_when_disk_full = True  # A full disk accepts these commands, because they are how space is recovered.

    def admit(self, machine: RangeStateMachine, request: Request, now: float) -> Proposal | Answer | Wait:
        """Nothing to choose."""
        return machine.propose(request)


class RaiseMinStartTs(GcCommand, Message, frozen=True, tag=Tag.RAISE_MIN_START_TS):
    """F5's first step: this range takes no more Prewrite or Write with S at or below `until`. -> Done."""

    timestamp: int

    def check(self) -> None:
        """Its limits."""
        require(self.timestamp >= 0, "closed is a timestamp")

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """It never falls."""
        machine.raise_min_start_ts(self.timestamp)
        return ApplyResult(Done())


class RaiseSafePoint(GcCommand, Message, frozen=True, tag=Tag.RAISE_SAFE_POINT):
    """F5's third step: nothing with S at or below `until` is taken or served here any more. -> Done."""

    timestamp: int

    def check(self) -> None:
        """Its limits."""
        require(self.timestamp >= 0, "the safe point is a timestamp")

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """It never falls."""
        machine.raise_safe_point(self.timestamp)
        return ApplyResult(Done())


class CollectGarbage(GcCommand, Message, frozen=True, tag=Tag.COLLECT_GARBAGE):
    """F5: remove what the safe point lets go, from the key `start` on (b"": from the range's first), in steps.

    At most about `limit` rows go, and as many keys are looked at. -> Collected.
    """

    start: bytes
    limit: int

    def check(self) -> None:
        """Its limits."""
        require(self.start == b"" or is_valid_bound(self.start), "a collection starts at a key")
        require(0 < self.limit <= GC_BATCH_ROWS, f"a limit is 1 to {GC_BATCH_ROWS} rows")

    @property
    def row_count(self) -> int:  # type: ignore[override]
        """The number of rows that it may change (node/admission/disk.py)."""
        return self.limit

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """Key by key."""
        mvcc, removed = machine.mvcc, 0
        first, last = encode_key(max(self.start, machine.start)), encode_key(machine.end)
        # The walk ends before the first row goes: nobody walks over rows that change under him.
        prefixes, next_prefix = mvcc.gc_candidates(first, last, self.limit)
        for each in prefixes:
            deleted, done = mvcc.collect_garbage(each, machine.safe_point, self.limit - removed)
            removed += deleted
            if not done or removed >= self.limit:
                return ApplyResult(GcResponse(decode_key(each), removed))
        return ApplyResult(GcResponse(None if next_prefix is None else decode_key(next_prefix), removed))


class FindGarbage(RangeWide, RangeQuery, Message, frozen=True, tag=Tag.FIND_GARBAGE):
    """Query for the next key, from `start` on, that may have rows to collect. The reply is a `Collected`.

    A nearly full disk accepts only small `Collect` commands, and this query skips the keys that need none.
    """

    start: bytes

    def check(self) -> None:
        """Validate the key."""
        require(is_valid_bound(self.start), "a search for garbage starts at a key")

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer:
        """Look at a bounded number of keys."""
        prefixes, next_prefix = machine.mvcc.gc_candidates(
            encode_key(max(self.start, machine.start)), encode_key(machine.end), GC_BATCH_ROWS
        )
        found = prefixes[0] if prefixes else next_prefix
        return Answer(GcResponse(None if found is None else decode_key(found), 0))
