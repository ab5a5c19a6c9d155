"""The commands that merge a range into its left neighbor (rule M3).

`PrepareMerge` freezes the right range. `CommitMerge` extends the left range over it and ends the right replica on each
node, without moving rows. Alternatively, `AbortMerge` on the left rules the merge out, after which `RollbackMerge`
unfreezes the right. The first of `CommitMerge` and `AbortMerge` in the left range's log decides the outcome, so late or
duplicate commands are harmless.

`ranges/placement/controller/merge.py` sends these commands. See "Merges" in `docs/internals/placement.md` for the
correctness argument and the limits.
"""

from collections.abc import Hashable, Sequence
from typing import ClassVar

from argosy.node.base.codec import Message
from argosy.node.protocol.messages import Done, Refused
from argosy.node.protocol.state_machine import Answer, ApplyResult, Proposal, Request, StopGroup, Wait
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.descriptor import RangeDescriptor
from argosy.ranges.state.requests import AllowedWhileFrozen, RangeCommand, RangeQuery, RangeWide
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.ranges.state.statistics import SUMMARY_FORMAT, unpack_summary
from argosy.ranges.state.timestamp_cache import RangeLeaderState

# An ending holds for the span that the range had when it was added (rule E14).
_HAS_ENDINGS = "expired keys await garbage collection; try again after the retention period"


class _MergeCommand(RangeWide, RangeCommand):
    """The base of the four merge commands. Each blocks membership changes from its proposal until it is applied."""

    __slots__ = ()

    def admit(self, machine: RangeStateMachine, request: Request, now: float) -> Proposal | Answer | Wait:
        """Propose the command. All checks happen in `apply`."""
        machine.active_leader_state.merge_entries_in_flight += 1
        return machine.propose(request)

    def release(self, leader_state: RangeLeaderState, commit_ts: int, key_commit_ts: Sequence[int]) -> Sequence[bytes]:
        """Allow membership changes again, unless the range is frozen."""
        leader_state.merge_entries_in_flight -= 1
        return ()


class CheckHistory(RangeWide, RangeQuery, Message, frozen=True, tag=Tag.CHECK_HISTORY):
    """A query for whether a range has its history from `safe_point` on. The reply is `Done` or `Refused`."""

    safe_point: int

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer:
        """Compare the range's own safe point."""
        return Answer(Done() if machine.safe_point <= self.safe_point else Refused("its history begins later"))


class PrepareMergeResponse(Message, frozen=True, tag=Tag.PREPARE_MERGE_RESPONSE):
    """The frozen right range's state, sent once its leader has applied the freeze. It is fixed until a rollback."""

    right: RangeDescriptor
    min_start_ts: int
    safe_point: int
    size: int
    summary: bytes = b""


class PrepareMerge(_MergeCommand, AllowedWhileFrozen, Message, frozen=True, tag=Tag.PREPARE_MERGE):
    """A command that freezes the right range, so that `merge_target` can take over its span.

    The reply is `PrepareMergeResponse` or `Refused`.
    """

    merge_id: int
    merge_target: int

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """Freeze the range, unless the merge has ended or the membership is changing. A retry gets the same reply."""
        wake_tokens: Sequence[Hashable] = ()
        if machine.frozen_merge_id != self.merge_id:
            if self.merge_id <= machine.finished_merge_id or machine.frozen_merge_id:
                return ApplyResult(
                    Refused(
                        f"range {machine.group_id}: merge {self.merge_id} has ended, or another merge is in progress"
                    )
                )
            if machine.configuration.outgoing or machine.configuration.learners:
                return ApplyResult(
                    Refused(f"range {machine.group_id} is changing its replicas; merge it when that has finished")
                )
            if machine.mvcc.endings:
                return ApplyResult(Refused(f"range {machine.group_id} cannot be merged: {_HAS_ENDINGS}"))
            wake_tokens = machine.prepare_merge(self.merge_id, self.merge_target)
        response = PrepareMergeResponse(
            machine.descriptor, machine.min_start_ts, machine.safe_point, machine.size, machine.mvcc.statistics.pack()
        )
        return ApplyResult(response, wake_tokens)


class MergeCommitted(Message, frozen=True, tag=Tag.MERGE_COMMITTED):
    """The reply that a merge is committed, with the current descriptor of the merged range."""

    left: RangeDescriptor


class CommitMerge(_MergeCommand, Message, frozen=True, tag=Tag.COMMIT_MERGE):
    """A command that extends the left range over the frozen right range. The reply is `MergeCommitted` or `Refused`.

    The fields that describe the right range come from `PrepareMergeResponse`. `configuration_version` is the
    left range's version under which every replica was seen to be initialized. The request's timestamp becomes the
    low-water mark of the timestamp cache, which covers all reads that the right range served (rule M3).
    """

    needs_timestamp: ClassVar[bool] = True
    merge_id: int
    right: RangeDescriptor
    min_start_ts: int
    safe_point: int
    size: int
    configuration_version: int
    summary: bytes = b""

    def check(self) -> None:
        """Raise ValueError if the summary is malformed."""
        if len(self.summary) not in (0, SUMMARY_FORMAT.size):
            raise ValueError("a merge has a malformed summary")

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """Take over the right range's span, and stop its replica on this node."""
        reason = self._refusal_reason(machine)
        if reason:
            return ApplyResult(
                Refused(f"range {self.right.group_id} cannot be merged into range {machine.group_id}: {reason}")
            )
        previous_state = machine.encode_state()
        wake_tokens = machine.commit_merge(
            self.merge_id,
            self.right,
            (self.min_start_ts, self.safe_point, unpack_summary(self.summary, self.size)),
            request_ts,
        )
        return ApplyResult(
            MergeCommitted(machine.descriptor),
            wake_tokens,
            (StopGroup(self.right.group_id, self.merge_id),),
            previous_state=previous_state,
        )

    def _refusal_reason(self, machine: RangeStateMachine) -> str:
        configuration, right = machine.configuration, self.right
        if self.merge_id <= machine.finished_merge_id:
            return f"merge {self.merge_id} has ended"
        if machine.mvcc.endings:
            return _HAS_ENDINGS
        if machine.end != right.start:
            return "the ranges are not adjacent"
        if configuration.version != self.configuration_version or configuration.outgoing or configuration.learners:
            return "the replicas of the left range have changed"
        if sorted(each.node for each in configuration.voters) != sorted(each.node for each in right.replicas):
            return "the ranges are on different nodes"
        return ""


class AbortMerge(_MergeCommand, Message, frozen=True, tag=Tag.ABORT_MERGE):
    """A command that makes the left range abort a merge permanently.

    The reply is `Done`, or `MergeCommitted` if the merge was committed first.
    """

    merge_id: int

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """Abort the merge, unless `CommitMerge` came earlier in the log."""
        if self.merge_id == machine.committed_merge_id:
            return ApplyResult(MergeCommitted(machine.descriptor))
        machine.abort_merge(self.merge_id)
        return ApplyResult(Done())


class RollbackMerge(_MergeCommand, AllowedWhileFrozen, Message, frozen=True, tag=Tag.ROLLBACK_MERGE):
    """A command that unfreezes the right range after the left has aborted the merge. The reply is `Done`."""

    merge_id: int

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """Unfreeze the range if it is frozen for this merge, and make it reject a late `PrepareMerge`."""
        machine.abort_merge(self.merge_id)
        return ApplyResult(Done())
