"""The commands that finish a transaction: rollback records, transaction records and intent resolution.

Any client or node may send them, any number of times. The first outcome written is final (rule X5).
"""

from collections.abc import Sequence
from typing import ClassVar

from argosy.node.base.codec import Message
from argosy.node.base.footprint import Footprint
from argosy.node.base.permissions import KeyAccess, Permission
from argosy.node.protocol.messages import Done
from argosy.node.protocol.state_machine import Answer, ApplyResult, Proposal, Request, Wait
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.config import TXN_ID_BYTES
from argosy.ranges.base.keys import INTENT_SUFFIX, encode_key, is_valid_key
from argosy.ranges.state.requests import RangeCommand
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.evaluation import intents
from argosy.txn.evaluation.entry_bytes import (
    APPLIED_BYTES_MAX,
    SHARED_VALUE_BYTES_MAX,
    TOO_MANY_BYTES,
    must_divide,
    rewritten_bytes,
)
from argosy.txn.protocol.replies import IntentMissing, RollbackRefused, RolledBack, StartTsTooOld, TxnRecordResponse
from argosy.txn.protocol.validation import are_non_negative, are_valid_keys, is_valid_txn_id, require
from argosy.txn.requests.shapes import AtKey
from argosy.txn.requests.write import batch_intents

WAITING_KEYS_MAX = 256  # A larger resolution is worth its own replication, and more usually follow it.


class ResolutionCommand(RangeCommand):
    """The base class of commands that finish a transaction.

    They need no timestamp. They are accepted below `min_start_ts`, but not at or below the safe point (rule F4).
    """

    __slots__ = ()
    allowed_when_disk_full = True  # A nearly full disk accepts these commands, because other requests wait for them.
    start_ts: int

    def admit(self, machine: RangeStateMachine, request: Request, now: float) -> Proposal | Answer | Wait:
        """Propose the command, unless its transaction began at or below the safe point (rule F4)."""
        return Answer(StartTsTooOld(0)) if machine.safe_point >= self.start_ts else machine.propose(request)

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """Check the safe point again, which may have risen since admission, and execute the command."""
        return ApplyResult(StartTsTooOld(0)) if machine.safe_point >= self.start_ts else self.execute(machine)

    def execute(self, machine: RangeStateMachine) -> ApplyResult:
        """Apply the command's changes to the range."""
        raise NotImplementedError


class RollbackKey(AtKey, ResolutionCommand, Message, frozen=True, tag=Tag.ROLLBACK_KEY):
    """A command that writes a rollback record, so that the transaction can never write `key` (rules F3, X3, X4).

    With `is_primary`, it also writes an aborted transaction record. For an autocommit put, `start_ts` is its
    `created_ts`.

    Replies: RolledBack, RollbackRefused or StartTsTooOld.
    """

    key: bytes
    txn_id: bytes
    start_ts: int
    is_primary: bool
    needs_low_water_mark: ClassVar[bool] = False
    permission: ClassVar[Permission] = "keys"

    def check(self) -> None:
        """Validate the fields."""
        require(
            is_valid_key(self.key) and is_valid_txn_id(self.txn_id) and self.start_ts >= 0,
            "a rollback has an invalid key, transaction id or start_ts",
        )

    def key_access(self) -> KeyAccess:
        """Return the key as a write, because the command can prevent one."""
        return KeyAccess(writes=((self.key, None),))

    def execute(self, machine: RangeStateMachine) -> ApplyResult:
        """Write the rollback record, unless the transaction already has an intent or a version on the key."""
        mvcc, txn_id = machine.mvcc, self.txn_id
        own_commit_ts, _, row, _, _ = mvcc.check_write(encode_key(self.key), txn_id, self.start_ts)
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
    """A command that records a transaction as committed at `commit_ts`, or as aborted if that is 0.

    The first record is final (rule X5), and a version of the transaction on its primary key counts as a committed
    record. An `explicit` commit is accepted only while the primary's intent exists (rule C5). This command cannot
    commit a large transaction (rule B5).

    Replies: TxnRecordResponse, IntentMissing or StartTsTooOld.
    """

    primary: bytes
    txn_id: bytes
    start_ts: int
    commit_ts: int
    explicit: bool
    needs_low_water_mark: ClassVar[bool] = False
    permission: ClassVar[Permission] = "keys"

    def check(self) -> None:
        """Validate the fields."""
        require(
            is_valid_key(self.primary) and is_valid_txn_id(self.txn_id),
            "a transaction record has an invalid primary key or transaction id",
        )
        require(
            are_non_negative(self.start_ts, self.commit_ts), "a transaction record has a negative start_ts or commit_ts"
        )

    def key_access(self) -> KeyAccess:
        """Return the primary key as a write. The sender must also know the transaction's id."""
        return KeyAccess(writes=((self.primary, None),))

    def within(self, start: bytes, end: bytes) -> bool:
        """Return whether the primary key is in [start, end)."""
        return start <= self.primary < end

    def execute(self, machine: RangeStateMachine) -> ApplyResult:
        """Return the existing outcome if there is one, otherwise write this record."""
        mvcc = machine.mvcc
        existing = mvcc.txn_status(self.primary, self.txn_id, self.start_ts)
        if existing is not None:
            return ApplyResult(TxnRecordResponse(existing))
        if self.commit_ts:
            intent = mvcc.get_intent(self.primary)
            is_own = intent is not None and intent.txn_id == self.txn_id
            if (self.explicit and not is_own) or (is_own and intent is not None and intent.is_large):
                return ApplyResult(IntentMissing())
        mvcc.put_txn_record(self.primary, self.txn_id, self.start_ts, self.commit_ts)
        return ApplyResult(TxnRecordResponse(self.commit_ts), machine.txn_wake_tokens(self.txn_id))


class ResolveIntents(ResolutionCommand, Message, frozen=True, tag=Tag.RESOLVE_INTENTS):
    """A command that commits or removes the intents on several keys, possibly of different transactions.

    The fields are parallel columns. `txn_ids` holds 16 bytes per key, and a commit timestamp of 0 removes the intent.
    `start_ts` is the lowest among the transactions.

    Replies: Done, StartTsTooOld or TOO_MANY_BYTES.
    """

    keys: tuple[bytes, ...]
    txn_ids: bytes
    key_commit_ts: tuple[int, ...]
    start_ts: int
    needs_low_water_mark: ClassVar[bool] = False

    def check(self) -> None:
        """Validate the fields."""
        count = len(self.keys)
        require(
            count > 0 and are_valid_keys(self.keys),
            "an intent resolution needs at least one key, and all keys must be valid",
        )
        require(
            len(self.txn_ids) == count * TXN_ID_BYTES == len(self.key_commit_ts) * TXN_ID_BYTES,
            "an intent resolution needs one transaction id and one timestamp per key",
        )
        require(are_non_negative(self.start_ts, *self.key_commit_ts), "an intent resolution has a negative timestamp")

    @property
    def row_count(self) -> int:  # type: ignore[override]
        """The number of rows that it may change (node/admission/disk.py)."""
        return len(self.keys)

    def footprint(self) -> Footprint:
        """Return the keys of the intents."""
        return Footprint(self.keys)

    def within(self, start: bytes, end: bytes) -> bool:
        """Return whether all keys are in [start, end)."""
        return start <= min(self.keys) and max(self.keys) < end

    def admit(self, machine: RangeStateMachine, request: Request, now: float) -> Proposal | Answer | Wait:
        """Propose the command. A small one shares an entry, and waits for one unless it is watched (rule X6)."""
        count = len(self.keys)
        # Intents from before a restart or a split are not counted. Their transactions' limits bound them.
        size = count * machine.mvcc.largest_intent
        if size > (SHARED_VALUE_BYTES_MAX if count <= WAITING_KEYS_MAX else APPLIED_BYTES_MAX):
            size = rewritten_bytes(machine.mvcc, [(key, INTENT_SUFFIX) for key in self.keys])
            if must_divide(count, size):
                return Answer(TOO_MANY_BYTES)
        outcome = ResolutionCommand.admit(self, machine, request, now)
        if type(outcome) is Proposal and count <= WAITING_KEYS_MAX:
            outcome.can_wait = machine.mvcc.observer is None
            if size <= SHARED_VALUE_BYTES_MAX:
                outcome.combine = batch_intents
        return outcome

    def execute(self, machine: RangeStateMachine) -> ApplyResult:
        """Resolve the intents. A key without an intent of its transaction has already been resolved (rule X5)."""
        return ApplyResult(Done(), intents.resolve_intents(machine, self.keys, self.txn_ids, self.key_commit_ts))
