"""The commands that add the names of leases to stored versions and intents (rules E10 and E13)."""

from collections.abc import Sequence

from argosy.node.base.codec import Message
from argosy.node.protocol.messages import Done, Refused
from argosy.node.protocol.state_machine import (
    Answer,
    ApplyResult,
    Proposal,
    Request,
)
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.keys import (
    encode_key,
    version_suffix,
)
from argosy.ranges.base.messages import Intent
from argosy.ranges.base.timestamp import TIMESTAMP_MAX
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.evaluation.entry_bytes import TOO_MANY_BYTES, must_divide, rewritten_bytes
from argosy.txn.evaluation.intents import locked_result
from argosy.txn.leases.naming.batches import AttachedCommand, Attachment


def _propose_rewrite(
    machine: RangeStateMachine, request: Request, rows: list[tuple[bytes, bytes]]
) -> Proposal | Answer:
    """Propose a command that copies the rows with these keys and suffixes, or answer TOO_MANY_BYTES."""
    if must_divide(len(rows), rewritten_bytes(machine.mvcc, rows)):
        return Answer(TOO_MANY_BYTES)
    return machine.propose(request)


class NameAttached(AttachedCommand, Message, frozen=True, tag=Tag.NAME_ATTACHED):
    """A command that adds the lease to the version of each attached key, in place (rule E13).

    Replies: Done, or Locked, after which the command can be sent again.
    """

    attachments: tuple[Attachment, ...]

    def admit(self, machine: RangeStateMachine, request: Request, now: float) -> Proposal | Answer:
        """Propose the command. It changes no value and no version, so it needs no timestamp."""
        rows = [(key, version_suffix(version)) for key, version, _ in self.attachments]
        return _propose_rewrite(machine, request, rows)

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """Name the versions that are still the newest ones of their keys."""
        attached = self.find_attached(machine.mvcc)
        if isinstance(attached, Intent):
            return locked_result(machine, attached)
        for key, version, lease_id in self.attachments:
            if version and machine.mvcc.get_lease(encode_key(key), TIMESTAMP_MAX) == (version, 0):
                machine.mvcc.name_version(encode_key(key), version, lease_id)
        return ApplyResult(Done())


class NameIntents(AttachedCommand, Message, frozen=True, tag=Tag.NAME_INTENTS):
    """A command in old logs, which adds the leases to the intents of a transaction. It ignores the versions."""

    txn_id: bytes
    attachments: tuple[Attachment, ...]

    def admit(self, machine: RangeStateMachine, request: Request, now: float) -> Proposal | Answer:
        """Refuse the command, which no supported client needs."""
        return Answer(Refused("this command exists only in old logs"))

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """Name the intents."""
        for key, _, lease_id in self.attachments:
            machine.mvcc.name_intent(encode_key(key), self.txn_id, lease_id)
        return ApplyResult(Done())
