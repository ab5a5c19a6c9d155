"""The per-range requests of garbage collection (rule F5). `txn/gc/worker.py` sends them in order."""

from collections.abc import Sequence

from argosy.node.base.codec import Message
from argosy.node.protocol.messages import Done
from argosy.node.protocol.state_machine import Answer, ApplyResult, Proposal, Request, Wait
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.keys import decode_key, encode_key, is_valid_bound, key_weight
from argosy.ranges.state.requests import RangeCommand, RangeQuery, RangeWide
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.protocol.config import GC_BATCH_ROWS
from argosy.txn.protocol.replies import GcResponse
from argosy.txn.protocol.validation import require


class GcCommand(RangeWide, RangeCommand):
    """The base class of garbage collection commands."""

    __slots__ = ()
    allowed_when_disk_full = True  # A full disk accepts these commands, because they are how space is recovered.

    def admit(self, machine: RangeStateMachine, request: Request, now: float) -> Proposal | Answer | Wait:
        """Propose the command, which needs no timestamp."""
        return machine.propose(request)


class RaiseMinStartTs(GcCommand, Message, frozen=True, tag=Tag.RAISE_MIN_START_TS):
    """Step 1 of GC: the range rejects further writes with a start_ts at or below `timestamp`. The reply is Done."""

    timestamp: int

    def check(self) -> None:
        """Validate the fields."""
        require(self.timestamp >= 0, "min_start_ts must not be negative")

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """Raise `min_start_ts`, which never decreases."""
        machine.raise_min_start_ts(self.timestamp)
        return ApplyResult(Done())


class RaiseSafePoint(GcCommand, Message, frozen=True, tag=Tag.RAISE_SAFE_POINT):
    """Step 3 of GC: the range stops serving transactions that began at or below `timestamp`. The reply is Done."""

    timestamp: int

    def check(self) -> None:
        """Validate the fields."""
        require(self.timestamp >= 0, "the safe point must not be negative")

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """Raise the safe point, which never decreases."""
        machine.raise_safe_point(self.timestamp)
        return ApplyResult(Done())


class CollectGarbage(GcCommand, Message, frozen=True, tag=Tag.COLLECT_GARBAGE):
    """Step 4 of GC: remove one page of the rows that the safe point has made obsolete.

    The page begins at `start`, or at the start of the range if that is empty. The command visits about `limit` keys and
    removes about `limit` rows at most. The reply is a GcResponse.
    """

    start: bytes
    limit: int

    def check(self) -> None:
        """Validate the fields."""
        require(
            self.start == b"" or is_valid_bound(self.start), "a garbage collection command has an invalid start key"
        )
        require(
            0 < self.limit <= GC_BATCH_ROWS, f"a garbage collection limit must be between 1 and {GC_BATCH_ROWS} rows"
        )

    @property
    def row_count(self) -> int:  # type: ignore[override]
        """The number of rows that it may change (node/admission/disk.py)."""
        return self.limit

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """Remove obsolete rows key by key, until the limit is reached."""
        mvcc, removed, budget = machine.mvcc, 0, self.limit
        first, last = encode_key(max(self.start, machine.start)), encode_key(machine.end)
        # List the candidates before removing anything, because the rows must not change during an iteration.
        prefixes, next_prefix = mvcc.gc_candidates(first, last, self.limit)
        for prefix in prefixes:
            weight = key_weight(prefix)
            deleted, done = mvcc.collect_garbage(prefix, machine.safe_point, max(1, budget // weight))
            removed, budget = removed + deleted, budget - deleted * weight
            if not done or budget <= 0:
                return ApplyResult(GcResponse(decode_key(prefix), removed))
        return ApplyResult(GcResponse(None if next_prefix is None else decode_key(next_prefix), removed))


class FindGarbage(RangeWide, RangeQuery, Message, frozen=True, tag=Tag.FIND_GARBAGE):
    """A query for the next key, from `start` on, that may have rows to collect. The reply is a GcResponse.

    A nearly full disk accepts only small `CollectGarbage` commands, and this query skips the keys that need none.
    """

    start: bytes

    def check(self) -> None:
        """Validate the key."""
        require(is_valid_bound(self.start), "a garbage search has an invalid start key")

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer:
        """Search a bounded number of keys for the next candidate."""
        prefixes, next_prefix = machine.mvcc.gc_candidates(
            encode_key(max(self.start, machine.start)), encode_key(machine.end), GC_BATCH_ROWS
        )
        candidate = prefixes[0] if prefixes else next_prefix
        return Answer(GcResponse(None if candidate is None else decode_key(candidate), 0))
