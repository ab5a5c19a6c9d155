"""Merging two neighbouring ranges (rule M3), as commands of their logs; class tags 94 to 99.

Owns what each side does: the right freezes, the left absorbs it, or forgoes the merge and the right thaws. Does not
own who orders it (ranges/placement/controller/merge.py) nor how a replica ends (node/replica/lifecycle.py). Read next: ranges/state/state_machine.py.

    catalog         right side's log            each node                      left side's log
    BeginMerge ---> Freeze: span version + 1,
                    nothing read or written
                      | Frozen -------------->  AskDurable: both replicas
                                                whole, the freeze on disk
                                                  | all of them ------------>  (tick) Absorb, or ...
                                                                               the longer span; here the right's
    EndMerge <---------------------------------------------------------------- replica ends, no row moves
    EndMerge <----- Thaw <---------------------------------------------------- ... Forgo: Absorb never more

Why it is right
---------------
1. *One outcome.* It stands in the left's log: of `Absorb` and `Forgo` of a merge the first one wins, since either
   raises `ended`, and ids of merges are never used twice. `Thaw` is sent only after `Forgo` was answered so, and it
   raises `ended` on the right: a late `Freeze` freezes nothing. So a range that thaws is never taken over, and a range
   that was taken over never thaws, whichever copies come late or twice, and whoever drives the merge.
2. *Reads and writes.* `Frozen` comes from a leader that has applied the freeze; every older one's lease or round had
   ended before (L2), every later one begins with it applied (L1). `Absorb` is sent after that, and its tick is asked
   for when its copy has come: larger than every T that was read on the right. The left's leader makes it its
   low-water mark where it applies the entry; a later leader has applied it before it asks for a tick of its own (L2).
   M2's wait is over whenever the right side has a replica at all, for a leader names only a commit index that it has
   applied. What was routed to either side before the merge has a smaller span version than the merged range (M1).
3. *Rows.* A frozen range's state never changes but by a thaw. `Absorb` goes out only after each node that the frozen
   range lies on has said that its replica holds the freeze durably. The members cannot change from then on: `fixed`
   holds on a frozen range, and from the proposal of `Freeze` or `Absorb` to its application; a later leader has
   applied both before it takes an order (L1). `Absorb` applies only if the left has, at that entry, the configuration
   that the driver saw whole, with voters on just those nodes. So a left replica that applies it finds the right's
   beside it, frozen for this merge (asserted), also after a crash at any point before: the right's ends only
   with the left's at or beyond that entry, by one of three ways below. No replica waits, and no log is needed for it.
4. *The end of a right replica.* (a) Its left applies `Absorb`: the longer span is sealed first, the tombstone after
   it; if the node dies between the two, the next start sees that one replaces the other and writes the tombstone.
   (b) Its left is behind and gets a snapshot with the longer span: rows, mark and the right's tombstone are one commit
   (traps 15); the rows of both were durable where it was taken, before `Absorb` was sent. A snapshot with the
   shorter span leaves the right in place. (c) The node has no left replica any more,
   or got one from after a later split: the catalog, which knows the merge to be done, has the right dropped, unless
   the left here is still to come to `Absorb` (ranges/placement/controller/heartbeat_sender.py). A new left
   replica begins with the longer span: a member is added only by a leader that has applied `Absorb`, and whoever has
   that entry in its log was told with it of a commit index beyond `Absorb`; so it has applied `Absorb` when it leads,
   and sends no snapshot whose mark has another span than its own (node/replica/snapshots.py).

A merge needs all nodes of both sides alive, and its right side is away for about half a second: it is for small, cold
ranges, and when in doubt it is given up. Left out: merging while a node is down (the left's entry would have to carry
the right's missing entries), and moving leaders together first, which nothing here needs.
"""

from collections.abc import Hashable, Sequence
from typing import ClassVar

from argosy.node.base.codec import Message
from argosy.node.protocol.messages import Done, Refused
from argosy.node.protocol.state_machine import Answer, ApplyResult, Proposal, Request, StopGroup, Wait
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.descriptor import RangeDescriptor
from argosy.ranges.state.requests import AllowedWhileFrozen, RangeCommand, RangeWide
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.ranges.state.timestamp_cache import RangeLeaderState


class _MergeCommand(RangeWide, RangeCommand):
    """What the four commands have in common: they hold the members still until applied."""

    __slots__ = ()

    def admit(self, machine: RangeStateMachine, request: Request, now: float) -> Proposal | Answer | Wait:
        """Every check stands in `apply`."""
        machine.active_leader_state.merge_entries_in_flight += 1
        return machine.propose(request)

    def release(self, leader_state: RangeLeaderState, commit_ts: int, key_commit_ts: Sequence[int]) -> Sequence[bytes]:
        """Applied or refused: the members may change again, unless the range is frozen."""
        leader_state.merge_entries_in_flight -= 1
        return ()


class PrepareMergeResponse(Message, frozen=True, tag=Tag.PREPARE_MERGE_RESPONSE):
    """The leader has applied the freeze; all that an heir must know, and that stays so until a thaw."""

    right: RangeDescriptor
    min_start_ts: int
    safe_point: int
    size: int


class PrepareMerge(_MergeCommand, AllowedWhileFrozen, Message, frozen=True, tag=Tag.PREPARE_MERGE):
    """Command to the right side: refuse everything from now on, since `heir` may take over. -> Frozen | Refused"""

    merge_id: int
    merge_target: int

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """Once; a second copy is answered alike. Not after the merge is over, nor while members change."""
        wakes: Sequence[Hashable] = ()
        if machine.frozen_merge_id != self.merge_id:
            if self.merge_id <= machine.finished_merge_id or machine.frozen_merge_id:
                return ApplyResult(
                    Refused(f"group {machine.group_id}: merge {self.merge_id} is over, or another one came first")
                )
            if machine.configuration.outgoing or machine.configuration.learners:
                return ApplyResult(Refused(f"group {machine.group_id} changes its members: merge it when that is done"))
            wakes = machine.prepare_merge(self.merge_id, self.merge_target)
        response = PrepareMergeResponse(machine.descriptor, machine.min_start_ts, machine.safe_point, machine.size)
        return ApplyResult(response, wakes)


class MergeCommitted(Message, frozen=True, tag=Tag.MERGE_COMMITTED):
    """The merge has come about; the left side as it is now."""

    left: RangeDescriptor


class CommitMerge(_MergeCommand, Message, frozen=True, tag=Tag.COMMIT_MERGE):
    """Command to the left side: take over the frozen right, if nothing has changed. -> Absorbed | Refused

    `right`, `closed`, `safe`, `size` are those of `Frozen`; `configuration` is the left's configuration version under
    which every replica was seen to hold its rows. The tick is the low-water mark (M3).
    """

    needs_timestamp: ClassVar[bool] = True
    merge_id: int
    right: RangeDescriptor
    min_start_ts: int
    safe_point: int
    size: int
    configuration_version: int

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """Every replica at the same entry; on each node the right's replica ends with it."""
        reason = self._refusal_reason(machine)
        if reason:
            return ApplyResult(
                Refused(f"group {machine.group_id} does not take over group {self.right.group_id}: {reason}")
            )
        wakes = machine.commit_merge(
            self.merge_id, self.right, (self.min_start_ts, self.safe_point, self.size), request_ts
        )
        return ApplyResult(MergeCommitted(machine.descriptor), wakes, (StopGroup(self.right.group_id, self.merge_id),))

    def _refusal_reason(self, machine: RangeStateMachine) -> str:
        configuration, right = machine.configuration, self.right
        if self.merge_id <= machine.finished_merge_id:
            return f"merge {self.merge_id} is over"
        if machine.end != right.start:
            return "they are no neighbours any more"
        if configuration.version != self.configuration_version or configuration.outgoing or configuration.learners:
            return "its members have changed"
        if sorted(each.node for each in configuration.voters) != sorted(each.node for each in right.replicas):
            return "they lie on different nodes"
        return ""


class AbortMerge(_MergeCommand, Message, frozen=True, tag=Tag.ABORT_MERGE):
    """Command to the left side: the merge is not to come about, unless it has. -> Done (never any more) | Absorbed"""

    merge_id: int

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """The first of this and `Absorb` wins."""
        if self.merge_id == machine.committed_merge_id:
            return ApplyResult(MergeCommitted(machine.descriptor))
        machine.abort_merge(self.merge_id)
        return ApplyResult(Done())


class RollbackMerge(_MergeCommand, AllowedWhileFrozen, Message, frozen=True, tag=Tag.ROLLBACK_MERGE):
    """Command to the right side, after the left has forgone the merge: serve again, and never freeze for it. -> Done"""

    merge_id: int

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """Whether the freeze has been applied, or comes later."""
        machine.abort_merge(self.merge_id)
        return ApplyResult(Done())
