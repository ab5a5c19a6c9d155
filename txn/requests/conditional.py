"""Conditional puts and adds (rules K2 to K4), and the batch in which those of one step share a log entry."""

from collections.abc import Sequence
from typing import ClassVar

from argosy.node.base.codec import Message, encode
from argosy.node.base.footprint import Footprint
from argosy.node.base.permissions import KeyAccess, Permission
from argosy.node.protocol.state_machine import Answer, ApplyResult, Proposal, Request, Wait
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.config import VALUE_BYTES_MAX
from argosy.ranges.base.keys import encode_key, is_valid_key
from argosy.ranges.base.timestamp import TIMESTAMP_MAX
from argosy.ranges.state.state_machine import RangeStateMachine, pack_entry_header
from argosy.ranges.state.timestamp_cache import RangeLeaderState
from argosy.ranges.state.version_rows import (
    KEPT,
)
from argosy.txn.evaluation.conditional import (
    Writers,
    admit_conditional,
    apply_add,
    apply_conditional_put,
    proposed_commit_ts,
)
from argosy.txn.evaluation.put import evaluate_put, prefetch_writers
from argosy.txn.protocol.counters import Addition, CarriesBounds
from argosy.txn.protocol.lease_names import is_window
from argosy.txn.protocol.replies import Added, Committed, NeedsTransaction, StartTsTooOld
from argosy.txn.protocol.validation import is_valid_txn_id, require
from argosy.txn.requests.shapes import KeyWrite


class ConditionalCommand(KeyWrite):
    """The base class of autocommit writes that read their key. The first three fields are those of `Put`.

    Apart from their own, they have the replies ConditionFailed, TxnAborted, Locked, TimestampPushed and StartTsTooOld.
    """

    __slots__ = ()
    expects_followup: ClassVar[bool] = True
    needs_timestamp: ClassVar[bool] = True
    row_count: ClassVar[int] = 1
    txn_id: bytes
    created_ts: int
    key: bytes

    def check_identity(self) -> None:
        """Validate the fields that all subclasses have."""
        require(
            is_valid_txn_id(self.txn_id) and self.created_ts >= 0 and is_valid_key(self.key),
            "a conditional write has an invalid transaction id, created_ts or key",
        )

    def admit(self, machine: RangeStateMachine, request: Request, now: float) -> Proposal | Answer | Wait:
        """Check the GC bound, wait for any intent, choose the commit timestamp, and record a read at it."""
        return admit_conditional(machine, request, now, self.created_ts, self.key, batch_conditionals)

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """Apply a command that has its own log entry."""
        return self.evaluate(machine, commit_ts, request_ts, None)

    def evaluate(self, machine: RangeStateMachine, commit_ts: int, request_ts: int, writers: Writers) -> ApplyResult:
        """Check the condition and write. `writers` is as in `evaluate_put`."""
        raise NotImplementedError


class ConditionalPut(ConditionalCommand, Message, frozen=True, tag=Tag.CONDITIONAL_PUT):
    """A put, or a delete if `value` is None, of a key that has `version`. Success is answered with Committed."""

    txn_id: bytes
    created_ts: int
    key: bytes
    value: bytes | None
    version: int
    permission: ClassVar[Permission] = "keys"
    returns_rows: ClassVar[bool] = True  # A refusal has the value.

    def check(self) -> None:
        """Validate the fields."""
        self.check_identity()
        require(
            self.version >= 0 and len(self.value or b"") <= VALUE_BYTES_MAX,
            "a conditional put needs a non-negative version and a value within the size limit",
        )

    def key_access(self) -> KeyAccess:
        """Return the write."""
        return KeyAccess((), (), ((self.key, self.value),))

    @property
    def only_deletes(self) -> bool:  # type: ignore[override]
        """Whether a full disk accepts it, because it leads to free space."""
        return self.value is None

    def evaluate(self, machine: RangeStateMachine, commit_ts: int, request_ts: int, writers: Writers) -> ApplyResult:
        """Write the value if the key has the expected version."""
        return apply_conditional_put(machine, self, commit_ts, request_ts, writers)


class Add(CarriesBounds, ConditionalCommand, Message, frozen=True, tag=Tag.ADD):
    """An addition to the counter at `key` (rule K4). Success is answered with Added."""

    txn_id: bytes
    created_ts: int
    key: bytes
    amount: int
    permission: ClassVar[Permission] = "keys"

    def check(self) -> None:
        """Validate the fields."""
        self.check_identity()
        is_valid = len(self.bounds) in (0, 2) and Addition(self.amount, *self.bounds).is_valid()
        require(is_valid, "an add's amount and bounds must fit in a signed 64-bit integer")

    def key_access(self) -> KeyAccess:
        """Return the write, whose value is not known yet."""
        return KeyAccess(writes=((self.key, b""),))

    def evaluate(self, machine: RangeStateMachine, commit_ts: int, request_ts: int, writers: Writers) -> ApplyResult:
        """Write the sum if the key holds a counter and the sum is in bounds."""
        return apply_add(machine, self, commit_ts, request_ts, writers)


class KeepingCommand(ConditionalCommand):
    """The base class of writes whose version takes the window lease of the one before it (rule E11).

    With `may_create`, a missing key is written as a permanent one. `is_converted` says that a version without a name
    is permanent (rule E13). In all other cases the reply is NeedsTransaction.
    """

    __slots__ = ()
    may_create: bool
    is_converted: bool

    def admit(self, machine: RangeStateMachine, request: Request, now: float) -> Proposal | Answer | Wait:
        """Admit the write, unless it is clear already that it would waste a log entry."""
        if self._kept_lease(machine) is None and machine.mvcc.get_intent(self.key) is None:
            return Answer(NeedsTransaction())
        return ConditionalCommand.admit(self, machine, request, now)

    def _kept_lease(self, machine: RangeStateMachine) -> int | None:
        """Return the lease of the new version, 0 for none, or None if only a transaction can write it."""
        version, lease_id = machine.mvcc.get_lease(encode_key(self.key), TIMESTAMP_MAX)
        if lease_id:
            return lease_id if is_window(lease_id) else None
        return 0 if (self.is_converted if version else self.may_create) else None

    def evaluate(self, machine: RangeStateMachine, commit_ts: int, request_ts: int, writers: Writers) -> ApplyResult:
        """Write, and name the lease unless an earlier attempt has written the version."""
        lease_id = self._kept_lease(machine)
        result = self.write(machine, commit_ts, request_ts, writers, NeedsTransaction() if lease_id is None else None)
        if lease_id and isinstance(result.reply, (Committed, Added)) and result.reply.commit_ts == commit_ts:
            machine.mvcc.name_version(encode_key(self.key), commit_ts, lease_id, KEPT)
        return result

    def write(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, writers: Writers, refusal: Message | None
    ) -> ApplyResult:
        """Write a version without a name. `refusal` is as in `evaluate_put`."""
        raise NotImplementedError


class KeepingPut(KeepingCommand, ConditionalPut, Message, frozen=True, tag=Tag.KEEPING_PUT):
    """A put that keeps the key's TTL. `version` is ignored unless the put `is_conditional`."""

    value: bytes
    is_conditional: bool
    may_create: bool
    is_converted: bool
    permission: ClassVar[Permission] = "keys"

    def write(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, writers: Writers, refusal: Message | None
    ) -> ApplyResult:
        """Write the value."""
        if self.is_conditional and refusal is None:
            return apply_conditional_put(machine, self, commit_ts, request_ts, writers)
        outcome = evaluate_put(machine, self.txn_id, self.created_ts, self.key, self.value, commit_ts, writers, refusal)
        if isinstance(outcome, int):
            return ApplyResult(Committed(outcome) if outcome else StartTsTooOld(request_ts))
        return outcome


class KeepingAdd(KeepingCommand, Add, Message, frozen=True, tag=Tag.KEEPING_ADD):
    """An add that keeps the counter's TTL."""

    may_create: bool
    is_converted: bool
    permission: ClassVar[Permission] = "keys"

    def write(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, writers: Writers, refusal: Message | None
    ) -> ApplyResult:
        """Write the sum."""
        return apply_add(machine, self, commit_ts, request_ts, writers, refusal)


class ConditionalBatch(Message, frozen=True, tag=Tag.CONDITIONAL_BATCH):
    """The log entry for several conditional puts and adds of one step, which are applied independently and in order.

    This message appears only in the log, and is never sent as a request.
    """

    key_commit_ts: tuple[int, ...]
    commands: tuple[ConditionalPut | Add, ...]
    expects_followup: ClassVar[bool] = True

    def footprint(self) -> Footprint:
        """Return the written keys."""
        return Footprint([each.key for each in self.commands])

    def within(self, start: bytes, end: bytes) -> bool:
        """Return True. The commands were admitted under the entry's range version, so their keys are in the range."""
        return True

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """Apply each command. The reply lists their results."""
        commands = self.commands
        writers = prefetch_writers(machine, [each.created_ts for each in commands], [each.key for each in commands])
        results = [
            command.evaluate(machine, write_ts, 0, writers.get(command.key))
            for command, write_ts in zip(commands, self.key_commit_ts, strict=True)
        ]
        return ApplyResult(results, batch_waits={})

    def split_results(self, applied: ApplyResult, batch: Sequence[Request]) -> Sequence[ApplyResult]:
        """Return each command's result. If the whole entry was rejected (rule M1), all get that rejection."""
        if applied.batch_waits is None:
            return [applied] * len(batch)
        return [
            ApplyResult(StartTsTooOld(request.ts)) if type(result.reply) is StartTsTooOld else result
            for result, request in zip(applied.reply, batch, strict=True)
        ]

    def release(self, leader_state: RangeLeaderState, commit_ts: int, key_commit_ts: Sequence[int]) -> Sequence[bytes]:
        """Unregister the in-flight writes, and return the keys that have waiters."""
        return [
            command.key
            for command, write_ts in zip(self.commands, self.key_commit_ts, strict=True)
            if leader_state.release_write(command.key, write_ts)
        ]


class KeepingBatch(ConditionalBatch, Message, frozen=True, tag=Tag.KEEPING_BATCH):
    """A `ConditionalBatch` in which some commands keep a TTL."""

    commands: tuple[ConditionalPut | Add | KeepingPut | KeepingAdd, ...]


def batch_conditionals(admitted: Sequence[tuple[Proposal, Request]]) -> tuple[bytes, ConditionalBatch]:
    """Combine admitted commands, and return the encoded log entry and its message."""
    commands: list[ConditionalPut | Add] = [request.message for _, request in admitted]  # type: ignore[misc]
    kind = ConditionalBatch if {ConditionalPut, Add}.issuperset(map(type, commands)) else KeepingBatch
    batch = kind(tuple([proposed_commit_ts(proposal) for proposal, _ in admitted]), tuple(commands))
    return pack_entry_header(admitted[0][1].range_version) + encode(batch), batch
