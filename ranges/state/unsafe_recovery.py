"""The command that restarts a range after loss of quorum.

The command is never sent. Offline recovery (`ranges/placement/recovery/plan.py`) appends it to the surviving log.
"""

from collections.abc import Sequence

from argosy.node.base.codec import Message
from argosy.node.protocol.messages import Done, Refused
from argosy.node.protocol.state_machine import Answer, ApplyResult, Request
from argosy.node.protocol.tags import Tag
from argosy.ranges.state.requests import AllowedWhileFrozen, RangeCommand
from argosy.ranges.state.state_machine import RangeStateMachine


class UnsafeRecoverRange(RangeCommand, AllowedWhileFrozen, Message, frozen=True, tag=Tag.UNSAFE_RECOVER_RANGE):
    """A command that sets a new range version and end key, and ends all merges up to `finished_merge_id`.

    The version is above any that a lost replica can have reached, so that routes from before the recovery are rejected
    (rule M1). The keys from `end` on belong to a newer range.
    """

    range_version: int
    end: bytes
    finished_merge_id: int

    def within(self, start: bytes, end: bytes) -> bool:
        """Return whether the new end lies within the range, which may shrink but never grow."""
        return start < self.end <= end

    def admit(self, machine: RangeStateMachine, request: Request, now: float) -> Answer:
        """Refuse the command, which must never be proposed to a running range."""
        return Answer(Refused(f"range {machine.group_id} is not being recovered"))

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """Apply the recovery. This is the first command after the surviving entries."""
        machine.unsafe_recover(self.range_version, self.end, self.finished_merge_id)
        return ApplyResult(Done())
