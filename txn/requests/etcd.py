"""The requests of the etcd key space: the write of one key (rule G3), its batch, and the pause of a span (rule G4)."""

from collections.abc import Sequence
from typing import ClassVar

from argosy.node.base.codec import Message, encode
from argosy.node.base.permissions import KeyAccess, Permission
from argosy.node.protocol.messages import Done
from argosy.node.protocol.state_machine import Answer, ApplyResult, Proposal, Request, Wait
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.config import VALUE_BYTES_MAX
from argosy.ranges.base.keys import ETCD_SPACE
from argosy.ranges.state.requests import RangeQuery
from argosy.ranges.state.state_machine import RangeStateMachine, pack_entry_header
from argosy.txn.evaluation.conditional import Writers
from argosy.txn.evaluation.etcd import ENVELOPE_BYTES, admit_etcd_write, apply_etcd_write
from argosy.txn.evaluation.pauses import PAUSE_SECONDS_MAX
from argosy.txn.protocol.validation import are_valid_spans, require
from argosy.txn.requests.conditional import ConditionalBatch, ConditionalCommand
from argosy.txn.requests.shapes import AtSpanStart

CONDITIONS_MAX = 8
COMPARED_BYTES_MAX = 1 << 20  # the values of all conditions
PAUSES_MAX = 64  # for each range; a further one replaces the oldest
ETCD_SPACE_END = bytes((ETCD_SPACE[0] + 1,))
ETCD_VALUE_BYTES_MAX = VALUE_BYTES_MAX - ENVELOPE_BYTES


class EtcdWrite(ConditionalCommand, Message, frozen=True, tag=Tag.ETCD_WRITE):
    """A put, or a delete if `value` is None, of a key that meets all `conditions` (`txn/evaluation/etcd.py`).

    Success is answered with Committed, and the deletion of a missing key with ConditionFailed. OnePhaseRejected means
    that the key has been read or written above the timestamp of this attempt.
    """

    txn_id: bytes
    created_ts: int
    key: bytes
    value: bytes | None
    conditions: tuple[tuple[int, int, int, bytes], ...]
    permission: ClassVar[Permission] = "keys"

    def check(self) -> None:
        """Validate the fields."""
        self.check_identity()
        require(
            self.key[:1] == ETCD_SPACE and len(self.value or b"") <= ETCD_VALUE_BYTES_MAX,
            "an etcd write needs a key in the etcd key space, and a value within the size limit",
        )
        if self.conditions:
            require(
                len(self.conditions) <= CONDITIONS_MAX
                and all(0 <= target <= 4 and 0 <= result <= 3 for target, result, _, _ in self.conditions)
                and sum(len(value) for _, _, _, value in self.conditions) <= COMPARED_BYTES_MAX,
                f"an etcd write can have at most {CONDITIONS_MAX} valid conditions, with values of 1 MiB in all",
            )

    def key_access(self) -> KeyAccess:
        """Return the write."""
        return KeyAccess((), (), ((self.key, self.value),))

    @property
    def only_deletes(self) -> bool:  # type: ignore[override]
        """Whether a full disk accepts it, because it leads to free space."""
        return self.value is None

    def admit(self, machine: RangeStateMachine, request: Request, now: float) -> Proposal | Answer | Wait:
        """Check the GC bound, wait for any intent, protected turn or pause, and propose at the request's timestamp."""
        return admit_etcd_write(machine, request, self, now, batch_etcd_writes)

    def evaluate(self, machine: RangeStateMachine, commit_ts: int, request_ts: int, writers: Writers) -> ApplyResult:
        """Write the key if it meets the conditions."""
        return apply_etcd_write(machine, self, commit_ts, request_ts, writers)


class EtcdWriteBatch(ConditionalBatch, Message, frozen=True, tag=Tag.ETCD_WRITE_BATCH):
    """The log entry for several etcd writes of one step. It is never sent as a request."""

    commands: tuple[EtcdWrite, ...]  # type: ignore[assignment]


def batch_etcd_writes(admitted: Sequence[tuple[Proposal, Request]]) -> tuple[bytes, EtcdWriteBatch]:
    """Combine admitted writes, and return the encoded log entry and its message."""
    commands: list[EtcdWrite] = [request.message for _, request in admitted]  # type: ignore[misc]
    batch = EtcdWriteBatch(tuple([request.ts for _, request in admitted]), tuple(commands))
    return pack_entry_header(admitted[0][1].range_version) + encode(batch), batch


class PauseWrites(AtSpanStart, RangeQuery, Message, frozen=True, tag=Tag.PAUSE_WRITES):
    """A request to delay the writes in [start, end) whose priority is above `priority`. The reply is Done."""

    start: bytes
    end: bytes
    priority: int
    seconds: float
    permission: ClassVar[Permission] = "keys"

    def check(self) -> None:
        """Validate the fields."""
        require(
            are_valid_spans(((self.start, self.end),)) and ETCD_SPACE <= self.start < self.end <= ETCD_SPACE_END,
            "a pause needs a span within the etcd key space",
        )
        require(0 < self.seconds <= PAUSE_SECONDS_MAX, f"a pause can last at most {PAUSE_SECONDS_MAX} seconds")

    def key_access(self) -> KeyAccess:
        """Return the span as written, because only a user who may write a key may delay its other writers."""
        return KeyAccess(write_spans=((self.start, self.end),))

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait:
        """Record the pause in the leader's memory."""
        leader_state, pause = machine.active_leader_state, (self.start, self.end, self.priority, now + self.seconds)
        leader_state.write_pauses = [*(leader_state.write_pauses or ()), pause][-PAUSES_MAX:]
        return Answer(Done())
