"""What a caller says to the coordinator of its commit over several ranges; class tags 176 to 178.

Owns `Commit` and `Part`, services of every node: the node that leads the primary's range is asked (C3). A commit is
handed out once; a `Part` may be sent again. Does not own the commands that a coordinator sends (txn/requests/write.py).
Read next: txn/coordinator/coordinator.py.
"""

from argosy.node.base.codec import Message
from argosy.node.protocol.requests import ServiceRequest
from argosy.node.protocol.tags import Tag
from argosy.txn.protocol.config import COMMIT_SECONDS_MAX, TRANSACTION_BYTES_MAX
from argosy.txn.protocol.validation import (
    are_non_negative,
    are_valid_keys,
    are_valid_spans,
    are_valid_writes,
    is_valid_txn_id,
    require,
)

CHUNK_BYTES_MAX = 2 << 20  # keys and values of one part; a frame and an entry hold it with room
SMALL_COMMIT_KEYS = 512
CHUNKS_MAX = 1 + 4 * TRANSACTION_BYTES_MAX // CHUNK_BYTES_MAX


def _validate_commit_set(reads: object, spans: object, writes: tuple[tuple[bytes, bytes | None], ...]) -> None:
    require(are_valid_keys(reads) and are_valid_spans(spans), "a commit's reads or spans are wrong")
    require(are_valid_writes(writes), "a commit's keys and values are beyond the limits, or not in order")


class CommitRequest(ServiceRequest, Message, frozen=True, tag=Tag.COMMIT_REQUEST):
    """Service: carry this attempt through C3 to C5, and answer as soon as its fate is certain.

    The reads, spans and writes of `parts` earlier messages come before those given here; all writes together are in
    key order. The coordinator gives up after `seconds`, by F3.
    -> Committed, IsAborted, Conflict, DiskFull, OutcomeIsUnknown; Refused or Busy, when nothing was begun.
    """

    txn_id: bytes
    start_ts: int
    priority: int
    timeout: float
    chunk_count: int
    reads: tuple[bytes, ...]
    spans: tuple[tuple[bytes, bytes], ...]
    writes: tuple[tuple[bytes, bytes | None], ...]

    def check(self) -> None:
        """Its limits."""
        require(
            is_valid_txn_id(self.txn_id) and are_non_negative(self.start_ts, self.priority),
            "a commit's id or times are wrong",
        )
        require(
            type(self.timeout) in (int, float) and 0 < self.timeout <= COMMIT_SECONDS_MAX, "a commit has a deadline"
        )
        require(0 <= self.chunk_count <= CHUNKS_MAX, f"a commit has at most {CHUNKS_MAX} parts")
        _validate_commit_set(self.reads, self.spans, self.writes)
        require(bool(self.writes), "a commit writes something")

    @property
    def is_small(self) -> bool:
        """Whether the commit takes only milliseconds, so that repeating it costs less than waiting for it."""
        return not self.chunk_count and len(self.writes) <= SMALL_COMMIT_KEYS

    @property
    def reply_if_cut_off(self) -> "AmbiguousCommit | None":  # type: ignore[override]
        """The reply of a coordinator that a partition has cut off from the majority (node/raftstore/dispatcher.py)."""
        return AmbiguousCommit() if self.is_small else None


class CommitChunk(ServiceRequest, Message, frozen=True, tag=Tag.COMMIT_CHUNK):
    """Service: keep this for the commit of `id`, of which it is the part `number`, counted from 0.

    -> Done, or Busy where too much is kept already.
    """

    txn_id: bytes
    index: int
    reads: tuple[bytes, ...]
    spans: tuple[tuple[bytes, bytes], ...]
    writes: tuple[tuple[bytes, bytes | None], ...]

    def check(self) -> None:
        """Its limits."""
        require(is_valid_txn_id(self.txn_id) and 0 <= self.index < CHUNKS_MAX, "a part's id or number is wrong")
        _validate_commit_set(self.reads, self.spans, self.writes)


class AmbiguousCommit(Message, frozen=True, tag=Tag.AMBIGUOUS_COMMIT):
    """The coordinator could not learn the fate in time; whoever asks later may."""
