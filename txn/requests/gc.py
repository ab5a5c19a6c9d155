"""The per-range requests of garbage collection (rule F5), which the worker and the collectors of `txn/gc/` send."""

from collections.abc import Sequence

from argosy.node.base.codec import Message, UInt
from argosy.node.base.footprint import Footprint, ScanWindow
from argosy.node.protocol.messages import Done, Refused
from argosy.node.protocol.state_machine import Answer, ApplyResult, Proposal, Request, Wait
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.keys import decode_key, encode_key, encode_keys, is_valid_bound, key_weight
from argosy.ranges.state.requests import RangeCommand, RangeQuery, RangeWide
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.ranges.state.statistics import SUMMARY_FORMAT, unpack_summary
from argosy.txn.protocol.config import GC_BATCH_ROWS
from argosy.txn.protocol.replies import GcResponse, SurveyBegun
from argosy.txn.protocol.validation import are_valid_keys, require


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


class RaiseWriteFloor(RangeWide, RangeQuery, Message, frozen=True, tag=Tag.RAISE_WRITE_FLOOR):
    """Step 1 of GC without a log entry, for a timestamp that the placement driver has stored (rule GC4).

    The reply is Done, or Refused if the range has writes in flight and thus needs `RaiseMinStartTs`.
    """

    timestamp: UInt

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer:
        """Stop admitting the writes of transactions that began at or below the timestamp."""
        machine.active_leader_state.expire_reads(self.timestamp)
        if machine.active_leader_state.in_flight:
            return Answer(Refused(f"range {machine.group_id} has writes in flight"))
        machine.write_floor = max(machine.write_floor, self.timestamp)
        return Answer(Done())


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

    def footprint(self) -> Footprint:
        """Return the rows of the page."""
        return Footprint(windows=(ScanWindow(self.start, b"\xff", self.limit),))

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """Remove obsolete rows key by key, until the limit is reached."""
        first, last = encode_key(max(self.start, machine.start)), encode_key(machine.end)
        # List the candidates before removing anything, because the rows must not change during an iteration.
        prefixes, next_prefix = machine.mvcc.gc_candidates(first, last, self.limit)
        return ApplyResult(_remove_garbage(machine, prefixes, self.limit, next_prefix))


def _remove_garbage(
    machine: RangeStateMachine, prefixes: list[bytes], limit: int, next_prefix: bytes | None
) -> GcResponse:
    """Remove about `limit` rows of these keys at most. If that finishes them, the reply resumes at `next_prefix`."""
    removed = 0
    for prefix in prefixes:
        weight = key_weight(prefix)
        deleted, done = machine.mvcc.collect_garbage(prefix, machine.safe_point, max(1, limit // weight))
        removed += deleted
        limit -= deleted * weight
        if not done or limit <= 0:
            return GcResponse(decode_key(prefix), removed)
    return GcResponse(None if next_prefix is None else decode_key(next_prefix), removed)


class FindGarbage(RangeWide, RangeQuery, Message, frozen=True, tag=Tag.FIND_GARBAGE):
    """A query for the next key, from `start` on, that may have rows to collect. The reply is a GcResponse.

    A nearly full disk accepts only small `CollectGarbage` commands, and this query skips the keys that need none.
    """

    start: bytes

    def check(self) -> None:
        """Validate the key."""
        require(is_valid_bound(self.start), "a garbage search has an invalid start key")

    def next_footprint(self, machine: RangeStateMachine, request: Request) -> Footprint:
        """Return the rows of the search."""
        return Footprint(windows=(ScanWindow(self.start, machine.end, GC_BATCH_ROWS),))

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer:
        """Search a bounded number of keys for the next candidate."""
        prefixes, next_prefix = machine.mvcc.gc_candidates(
            encode_key(max(self.start, machine.start)), encode_key(machine.end), GC_BATCH_ROWS
        )
        candidate = prefixes[0] if prefixes else next_prefix
        return Answer(GcResponse(None if candidate is None else decode_key(candidate), 0))


class BeginSurvey(GcCommand, Message, frozen=True, tag=Tag.BEGIN_SURVEY):
    """A command that adopts the cluster's safe point, and begins a survey (rule GC3). The reply is SurveyBegun."""

    survey_id: UInt
    safe_point: UInt

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """Raise the safe point, and start to count changes separately."""
        machine.raise_safe_point(self.safe_point)
        machine.mvcc.statistics.begin_survey(self.survey_id)
        return ApplyResult(SurveyBegun(machine.mvcc.statistics.summary().newest_write))


class RemoveGarbage(GcCommand, Message, frozen=True, tag=Tag.REMOVE_GARBAGE):
    """Step 4 of GC: remove about `limit` obsolete rows of these keys at most. The reply is a GcResponse."""

    keys: tuple[bytes, ...]
    limit: int

    def check(self) -> None:
        """Validate the fields."""
        require(are_valid_keys(self.keys, ascending=True), "a garbage collection command has invalid keys")
        valid = 0 < len(self.keys) <= self.limit <= GC_BATCH_ROWS
        require(valid, f"a garbage collection command must have between 1 and {GC_BATCH_ROWS} keys and rows")

    @property
    def row_count(self) -> int:  # type: ignore[override]
        """The number of rows that it may change (node/admission/disk.py)."""
        return self.limit

    def within(self, start: bytes, end: bytes) -> bool:
        """Return whether all keys are in [start, end)."""
        return start <= self.keys[0] and self.keys[-1] < end

    def footprint(self) -> Footprint:
        """Return the keys."""
        return Footprint(self.keys)

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """Remove the rows that the range's own safe point has made obsolete."""
        return ApplyResult(_remove_garbage(machine, encode_keys(self.keys), self.limit, next_prefix=None))


class EndSurvey(GcCommand, Message, frozen=True, tag=Tag.END_SURVEY):
    """A command that gives all replicas the encoded summary that a survey has found. The reply is Done."""

    survey_id: UInt
    summary: bytes

    def check(self) -> None:
        """Validate the fields."""
        require(self.survey_id > 0 and len(self.summary) == SUMMARY_FORMAT.size, "a survey has a malformed result")

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """Combine the summary with the changes since the survey began."""
        machine.mvcc.statistics.end_survey(self.survey_id, unpack_summary(self.summary))
        return ApplyResult(Done())


class ForgetEndings(GcCommand, Message, frozen=True, tag=Tag.FORGET_ENDINGS):
    """A command that drops the endings whose keys a whole survey at `safe_point` has removed. The reply is Done."""

    safe_point: UInt

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """Keep only the later endings (rule E14)."""
        machine.mvcc.set_endings([each for each in machine.mvcc.endings if each.ts > self.safe_point])
        return ApplyResult(Done())
