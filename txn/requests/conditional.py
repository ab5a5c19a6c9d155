"""Conditional puts and adds (rules K2 to K4), and the batch in which those of one step share a log entry."""

from collections.abc import Sequence
from typing import ClassVar

from argosy.node.base.codec import Message, encode
from argosy.node.base.footprint import Footprint
from argosy.node.base.permissions import KeyAccess, Permission
from argosy.node.protocol.state_machine import Answer, ApplyResult, Proposal, Request, Wait
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.config import VALUE_BYTES_MAX
from argosy.ranges.base.keys import is_valid_key
from argosy.ranges.state.state_machine import RangeStateMachine, pack_entry_header
from argosy.ranges.state.timestamp_cache import RangeLeaderState
from argosy.txn.evaluation.conditional import (
    COUNTER_MAX,
    COUNTER_MIN,
    Writers,
    admit_conditional,
    apply_add,
    apply_conditional_put,
    proposed_commit_ts,
)
from argosy.txn.evaluation.put import prefetch_writers
from argosy.txn.protocol.replies import StartTsTooOld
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
        return admit_conditional(machine, request, self.created_ts, self.key, batch_conditionals)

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


class Add(ConditionalCommand, Message, frozen=True, tag=Tag.ADD):
    """An addition to the counter at `key` (rule K4). Success is answered with Added."""

    txn_id: bytes
    created_ts: int
    key: bytes
    amount: int
    permission: ClassVar[Permission] = "keys"

    def check(self) -> None:
        """Validate the fields."""
        self.check_identity()
        require(COUNTER_MIN <= self.amount <= COUNTER_MAX, "an add's amount must fit in a signed 64-bit integer")

    def key_access(self) -> KeyAccess:
        """Return the write, whose value is not known yet."""
        return KeyAccess(writes=((self.key, b""),))

    def evaluate(self, machine: RangeStateMachine, commit_ts: int, request_ts: int, writers: Writers) -> ApplyResult:
        """Write the sum if the key holds a counter and the sum is one too."""
        return apply_add(machine, self, commit_ts, request_ts, writers)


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


def batch_conditionals(admitted: Sequence[tuple[Proposal, Request]]) -> tuple[bytes, ConditionalBatch]:
    """Combine admitted commands, and return the encoded log entry and its message."""
    commands: list[ConditionalPut | Add] = [request.message for _, request in admitted]  # type: ignore[misc]
    batch = ConditionalBatch(tuple([proposed_commit_ts(proposal) for proposal, _ in admitted]), tuple(commands))
    return pack_entry_header(admitted[0][1].range_version) + encode(batch), batch
