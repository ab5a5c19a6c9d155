"""The first command of a range that begins again after its majority was lost; class tag 70.

Owns `Renew`, which nobody sends: a recovery puts it at the end of the surviving log (ranges/placement/recovery/plan.py).
Read next: ranges/state/merge.py.
"""

from collections.abc import Sequence

from argosy.node.base.codec import Message
from argosy.node.protocol.messages import Done, Refused
from argosy.node.protocol.state_machine import Answer, ApplyResult, Request
from argosy.node.protocol.tags import Tag
from argosy.ranges.state.requests import AllowedWhileFrozen, RangeCommand
from argosy.ranges.state.state_machine import RangeStateMachine


class UnsafeRecoverRange(RangeCommand, AllowedWhileFrozen, Message, frozen=True, tag=Tag.UNSAFE_RECOVER_RANGE):
    """Command: be newer than all that was ever known of this range, end at `end`, and be in no merge up to `ended`.

    The span version is larger than any that a lost replica may have come to, so that no route to what it had become
    leads here (M1). What lies behind `end` is a newer range's, elsewhere.
    """

    range_version: int
    end: bytes
    finished_merge_id: int

    def within(self, start: bytes, end: bytes) -> bool:
        """The range may become shorter, never longer."""
        return start < self.end <= end

    def admit(self, machine: RangeStateMachine, request: Request, now: float) -> Answer:
        """Nobody may order this of a range that lives."""
        return Answer(Refused(f"group {machine.group_id} is not being recovered"))

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """Once, as the first entry after the last that survived."""
        machine.unsafe_recover(self.range_version, self.end, self.finished_merge_id)
        return ApplyResult(Done())
