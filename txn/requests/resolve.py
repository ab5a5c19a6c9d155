"""The commands that end an attempt: bars, verdicts, and intents that become versions or go.

Owns `Bar`, `Verdict` and `Settle`; class tags 131 to 133. Everybody may send them, and again (X5): what is written
first is final. Does not own when to send which (txn/coordinator/intent_resolver.py, txn/coordinator/coordinator.py). Read next: txn/coordinator/intent_resolver.py.
"""

from collections.abc import Sequence

from argosy.node.base.codec import Message
from argosy.node.protocol.messages import Done
from argosy.node.protocol.state_machine import Answer, ApplyResult, Proposal, Request, Wait
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.config import TXN_ID_BYTES
from argosy.ranges.base.keys import encode_key, is_valid_key
from argosy.ranges.state.requests import RangeCommand
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.evaluation import intents
from argosy.txn.protocol.replies import IntentMissing, RollbackRefused, RolledBack, StartTsTooOld, TxnRecordResponse
from argosy.txn.protocol.validation import are_non_negative, are_valid_keys, is_valid_txn_id, require


class ResolutionCommand(RangeCommand):
    """What ends an attempt needs no timestamp; it is taken up to the safe point, also after `closed` (F4)."""

    __slots__ = ()
    allowed_when_disk_full = True  # it is taken where there is hardly any room left: others wait for it
    start_ts: int

    def admit(self, machine: RangeStateMachine, request: Request, now: float) -> Proposal | Answer | Wait:
        """F4."""
        return Answer(StartTsTooOld(0)) if machine.safe_point >= self.start_ts else machine.propose(request)

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """F4 again, then its own rule."""
        return ApplyResult(StartTsTooOld(0)) if machine.safe_point >= self.start_ts else self.execute(machine)

    def execute(self, machine: RangeStateMachine) -> ApplyResult:
        """Change the rows."""
        raise NotImplementedError


class RollbackKey(ResolutionCommand, Message, frozen=True, tag=Tag.ROLLBACK_KEY):
    """F3, X3, X4: the attempt shall never write `key`; on the primary that writes the verdict aborted, too.

    S is `born` for a one-shot put. -> Barred, BarRefused or TooOld.
    """

    key: bytes
    txn_id: bytes
    start_ts: int
    is_primary: bool

    def check(self) -> None:
        """Its limits."""
        require(
            is_valid_key(self.key) and is_valid_txn_id(self.txn_id) and self.start_ts >= 0,
            "a bar's key, id or S is wrong",
        )

    def within(self, start: bytes, end: bytes) -> bool:
        """Is its key here?"""
        return start <= self.key < end

    def execute(self, machine: RangeStateMachine) -> ApplyResult:
        """Refused where an intent or a version of this attempt is there."""
        mvcc, txn_id = machine.mvcc, self.txn_id
        own_commit_ts, _, row, _ = mvcc.check_write(encode_key(self.key), txn_id, self.start_ts)
        if own_commit_ts:
            return ApplyResult(RollbackRefused(own_commit_ts))
        if row is not None and row[:TXN_ID_BYTES] == txn_id:
            return ApplyResult(RollbackRefused(0))
        mvcc.put_rollback_record(self.key, txn_id, self.start_ts)
        if self.is_primary and mvcc.get_txn_record(self.key, txn_id) is None:
            mvcc.put_txn_record(self.key, txn_id, self.start_ts, 0)
            return ApplyResult(RolledBack(), machine.txn_wake_tokens(txn_id))
        return ApplyResult(RolledBack())


class PutTxnRecord(ResolutionCommand, Message, frozen=True, tag=Tag.PUT_TXN_RECORD):
    """C5, F3, X2, X3: the attempt is committed at `commit`, or (0) aborted. The first verdict is final (X5).

    An `explicit` commit is accepted only while the primary's intent stands; and none at all where the primary has a
    version by the attempt, which says that it is committed. -> VerdictIs, NoIntent or TooOld.
    """

    primary: bytes
    txn_id: bytes
    start_ts: int
    commit_ts: int
    explicit: bool

    def check(self) -> None:
        """Its limits."""
        require(is_valid_key(self.primary) and is_valid_txn_id(self.txn_id), "a verdict's primary or id is wrong")
        require(are_non_negative(self.start_ts, self.commit_ts), "a verdict's S or C is wrong")

    def within(self, start: bytes, end: bytes) -> bool:
        """Is the primary here?"""
        return start <= self.primary < end

    def execute(self, machine: RangeStateMachine) -> ApplyResult:
        """The verdict that stands, else this one."""
        mvcc = machine.mvcc
        existing = mvcc.txn_status(self.primary, self.txn_id, self.start_ts)
        if existing is not None:
            return ApplyResult(TxnRecordResponse(existing))
        if self.commit_ts and self.explicit:
            intent = mvcc.get_intent(self.primary)
            if intent is None or intent.txn_id != self.txn_id:
                return ApplyResult(IntentMissing())
        mvcc.put_txn_record(self.primary, self.txn_id, self.start_ts, self.commit_ts)
        return ApplyResult(TxnRecordResponse(self.commit_ts), machine.txn_wake_tokens(self.txn_id))


class ResolveIntents(ResolutionCommand, Message, frozen=True, tag=Tag.RESOLVE_INTENTS):
    """Intents on these keys become versions at their `commits`, or (0) go: a column each, maybe of many attempts.

    `ids` are 16 bytes a key, one behind another; S is the least of the attempts'. -> Done or TooOld.
    """

    write_keys: tuple[bytes, ...]
    txn_ids: bytes
    key_commit_ts: tuple[int, ...]
    start_ts: int

    def check(self) -> None:
        """Its limits."""
        count = len(self.write_keys)
        require(count > 0 and are_valid_keys(self.write_keys), "what is settled are keys within the limits")
        require(
            len(self.txn_ids) == count * TXN_ID_BYTES == len(self.key_commit_ts) * TXN_ID_BYTES,
            "a settling's columns differ",
        )
        require(are_non_negative(self.start_ts, *self.key_commit_ts), "a settling's times are wrong")

    @property
    def row_count(self) -> int:  # type: ignore[override]
        """The number of rows that it may change (node/admission/disk.py)."""
        return len(self.write_keys)

    def within(self, start: bytes, end: bytes) -> bool:
        """Are its keys here?"""
        return start <= min(self.write_keys) and max(self.write_keys) < end

    def execute(self, machine: RangeStateMachine) -> ApplyResult:
        """Keys without an intent of their attempt are settled already (X5)."""
        return ApplyResult(Done(), intents.resolve_intents(machine, self.write_keys, self.txn_ids, self.key_commit_ts))
