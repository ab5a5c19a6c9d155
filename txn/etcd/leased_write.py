"""The command that puts an etcd key with a lease, if one range holds the key and the lease's rows (rule G10)."""

from collections.abc import Sequence
from typing import ClassVar

from argosy.node.base.codec import Message
from argosy.node.base.permissions import KeyAccess, Permission
from argosy.node.protocol.state_machine import Answer, ApplyResult, Proposal, Request, Wait
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.keys import COORDINATION_SPACE, ETCD_SPACE, encode_key
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.ranges.state.timestamp_cache import RangeLeaderState
from argosy.txn.evaluation.admission import ATTACHMENT_TRIAL, admit_key
from argosy.txn.evaluation.conditional import Writers
from argosy.txn.evaluation.etcd import INT64_MAX, admit_etcd_write, apply_etcd_write
from argosy.txn.leases.records import LEASE_ID_MAX, attachment_key, is_live, record_range_key
from argosy.txn.protocol.replies import Committed, NeedsTransaction, ReadResponse, ScanResponse
from argosy.txn.protocol.validation import are_valid_spans, require
from argosy.txn.requests.etcd import ETCD_SPACE_END, EtcdWrite
from argosy.txn.requests.read import ReadRequest, ScanRequest


class LeasedEtcdWrite(EtcdWrite, Message, frozen=True, tag=Tag.LEASED_ETCD_WRITE):
    """A put that also attaches its key to the TTL lease `native_id`, which the client calls `lease`.

    The reply is NeedsTransaction unless the lease is live, `empty_span` has no key, and the range holds them all.
    """

    value: bytes
    lease: int
    native_id: int
    empty_span: tuple[bytes, bytes] | None
    permission: ClassVar[Permission] = "keys"

    @property
    def attachment(self) -> bytes:
        """The range key of the attachment row, which is the lowest key of the command."""
        return COORDINATION_SPACE + attachment_key(self.native_id, self.key)

    def check(self) -> None:
        """Validate the fields."""
        EtcdWrite.check(self)
        require(
            0 < self.native_id <= LEASE_ID_MAX and -INT64_MAX - 1 <= self.lease <= INT64_MAX,
            "an etcd write with a lease needs lease ids of 64 bits",
        )
        if self.empty_span is not None:
            start, end = self.empty_span
            require(
                are_valid_spans((self.empty_span,)) and ETCD_SPACE <= start < end <= ETCD_SPACE_END,
                "the span of an etcd write must lie within the etcd key space",
            )

    def key_access(self) -> KeyAccess:
        """Return the reads and the writes of the transaction that the command stands for."""
        spans = () if self.empty_span is None else (self.empty_span,)
        writes = ((self.attachment, self.key), (self.key, self.value))
        return KeyAccess((record_range_key(self.native_id),), spans, writes)

    def admit(self, machine: RangeStateMachine, request: Request, now: float) -> Proposal | Answer | Wait:
        """Do the reads at the request's timestamp, and propose both writes at exactly that one (rule G1)."""
        attachment, leader_state = self.attachment, machine.active_leader_state
        if attachment < machine.start:
            return Answer(NeedsTransaction())
        obstacle = self._read_lease(machine, request, now) or self._read_span(machine, request, now)
        if obstacle is not None:
            return obstacle
        trial = admit_key(machine, request, now, ATTACHMENT_TRIAL, (attachment, self.key), self.created_ts)
        if not isinstance(trial, int):
            return trial
        outcome = admit_etcd_write(machine, request, self, now, None)
        if isinstance(outcome, Proposal):
            leader_state.register_write(attachment, request.ts)
        return outcome

    def _read_lease(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait | None:
        """Return None if the lease is live (rule E5)."""
        outcome = ReadRequest((record_range_key(self.native_id),), request.ts).read(machine, request, now)
        if isinstance(outcome, Wait):
            return outcome
        is_attachable = type(outcome.reply) is ReadResponse and is_live(outcome.reply.values[0])
        return None if is_attachable else Answer(NeedsTransaction())

    def _read_span(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait | None:
        """Return None if there is no span, or one page of a scan shows that it is empty."""
        if self.empty_span is None:
            return None
        start, end = self.empty_span
        if end > machine.end:
            return Answer(NeedsTransaction())
        outcome = ScanRequest(start, end, request.ts, limit=1, bytes_max=0, reverse=False).read(machine, request, now)
        if isinstance(outcome, Wait):
            return outcome
        page = outcome.reply
        is_empty = type(page) is ScanResponse and not page.rows and page.resume_key is None
        return None if is_empty else Answer(NeedsTransaction())

    def evaluate(self, machine: RangeStateMachine, commit_ts: int, request_ts: int, writers: Writers) -> ApplyResult:
        """Write the key and its attachment row, and let both name the lease (rule E10)."""
        mvcc, attachment = machine.mvcc, encode_key(self.attachment)
        _, _, intent, latest_ts, replaced_bytes = mvcc.check_write(attachment, self.txn_id, commit_ts)
        refusal = NeedsTransaction() if intent is not None or latest_ts >= commit_ts else None
        result = apply_etcd_write(machine, self, commit_ts, request_ts, writers, self.lease, refusal)
        if refusal is None and result.reply == Committed(commit_ts):  # An earlier attempt has another timestamp.
            mvcc.put_version(attachment, commit_ts, self.txn_id, self.key, replaced_bytes)
            mvcc.name_version(attachment, commit_ts, self.native_id)
            mvcc.name_version(encode_key(self.key), commit_ts, self.native_id)
        return result

    def release(self, leader_state: RangeLeaderState, commit_ts: int, key_commit_ts: Sequence[int]) -> Sequence[bytes]:
        """Unregister the in-flight writes, and return the keys that have waiters."""
        return leader_state.release_writes([self.attachment, self.key], commit_ts)
