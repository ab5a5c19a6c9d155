"""What a caller says to the coordinator of its commit over several ranges; class tags 176 to 178.

Owns `Commit` and `Part`, services of every node: the node that leads the primary's range is asked (C3). A commit is
handed out once; a `Part` may be sent again. Does not own the commands that a coordinator sends (txn/commands.py).
Read next: txn/coordinator.py.
"""

from node.codec import Message
from node.requests import ServiceRequest
from txn.config import COMMIT_SECONDS_MAX, TRANSACTION_BYTES_MAX
from txn.valid import are_keys, are_numbers, are_spans, are_writes, is_id, require

PART_BYTES_MAX = 2 << 20  # keys and values of one part; a frame and an entry hold it with room
SMALL_COMMIT_KEYS = 512
PARTS_MAX = 1 + 4 * TRANSACTION_BYTES_MAX // PART_BYTES_MAX


def _require_load(reads: object, spans: object, writes: tuple[tuple[bytes, bytes | None], ...]) -> None:
    require(are_keys(reads) and are_spans(spans), "a commit's reads or spans are wrong")
    require(are_writes(writes), "a commit's keys and values are beyond the limits, or not in order")


class Commit(ServiceRequest, Message, frozen=True, tag=176):
    """Service: carry this attempt through C3 to C5, and answer as soon as its fate is certain.

    The reads, spans and writes of `parts` earlier messages come before those given here; all writes together are in
    key order. The coordinator gives up after `seconds`, by F3.
    -> Committed, IsAborted, Conflict, DiskFull, OutcomeIsUnknown; Refused or Busy, when nothing was begun.
    """

    id: bytes
    S: int
    age: int
    seconds: float
    parts: int
    reads: tuple[bytes, ...]
    spans: tuple[tuple[bytes, bytes], ...]
    writes: tuple[tuple[bytes, bytes | None], ...]

    def check(self) -> None:
        """Its limits."""
        require(is_id(self.id) and are_numbers(self.S, self.age), "a commit's id or times are wrong")
        require(
            type(self.seconds) in (int, float) and 0 < self.seconds <= COMMIT_SECONDS_MAX, "a commit has a deadline"
        )
        require(0 <= self.parts <= PARTS_MAX, f"a commit has at most {PARTS_MAX} parts")
        _require_load(self.reads, self.spans, self.writes)
        require(bool(self.writes), "a commit writes something")

    @property
    def is_small(self) -> bool:
        """Whether the commit takes only milliseconds, so that repeating it costs less than waiting for it."""
        return not self.parts and len(self.writes) <= SMALL_COMMIT_KEYS

    @property
    def reply_if_cut_off(self) -> "OutcomeIsUnknown | None":  # type: ignore[override]
        """The reply of a coordinator that a partition has cut off from the majority (node/intake.py)."""
        return OutcomeIsUnknown() if self.is_small else None


class Part(ServiceRequest, Message, frozen=True, tag=177):
    """Service: keep this for the commit of `id`, of which it is the part `number`, counted from 0.

    -> Done, or Busy where too much is kept already.
    """

    id: bytes
    number: int
    reads: tuple[bytes, ...]
    spans: tuple[tuple[bytes, bytes], ...]
    writes: tuple[tuple[bytes, bytes | None], ...]

    def check(self) -> None:
        """Its limits."""
        require(is_id(self.id) and 0 <= self.number < PARTS_MAX, "a part's id or number is wrong")
        _require_load(self.reads, self.spans, self.writes)


class OutcomeIsUnknown(Message, frozen=True, tag=178):
    """The coordinator could not learn the fate in time; whoever asks later may."""
