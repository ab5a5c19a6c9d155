"""How a merge is driven through: freeze, see that all hold it, absorb; else forgo and thaw (rule M3).

Owns the order of the steps and what becomes of a merge whose driver is gone: `settle` ends it, one way or the other,
by what the left side's log says. Why the steps are right is said in ranges/state/merge.py. Does not own who lies where
before it (driver.py). Read next: ranges/state/merge.py.

1. `Absorb` is sent only after every replica of the frozen right has said that it holds the freeze durably, and
   every one of the left that it holds rows.
2. `Thaw` is sent only after the left has forgone the merge in its log.
3. What begins is ended: by `merge` itself, or by `settle` under a later leadership.
"""

from typing import Any

from argosy.node.base.coroutine import Coro, Send, Sleep
from argosy.node.protocol.messages import Done, DurableStateResponse, GetDurableState
from argosy.ranges.base.descriptor import RangeDescriptor
from argosy.ranges.base.messages import EpochNotMatch
from argosy.ranges.placement.controller.leader_context import LeaderContext
from argosy.ranges.placement.metadata.format import PendingMerge
from argosy.ranges.placement.metadata.range_index import min_next_replica_id
from argosy.ranges.placement.protocol.config import (
    COMMAND_ATTEMPTS,
    COMMAND_TIMEOUT_SECONDS,
    DURABLE_TIMEOUT_SECONDS,
    FREEZE_POLL_SECONDS,
    FREEZE_TIMEOUT_SECONDS,
)
from argosy.ranges.placement.protocol.merge import BeginMerge, BeginMergeResponse, EndMerge
from argosy.ranges.placement.protocol.messages import PutDescriptors
from argosy.ranges.state.merge import (
    AbortMerge,
    CommitMerge,
    MergeCommitted,
    PrepareMerge,
    PrepareMergeResponse,
    RollbackMerge,
)

FREEZE_POLL_ATTEMPTS = int(FREEZE_TIMEOUT_SECONDS / FREEZE_POLL_SECONDS)


def run_merge(context: LeaderContext, group_id: int, left: int) -> Coro[bool]:
    """Let the group's range join its left neighbour on the same nodes; whether it is known to be done."""
    range_index = context.catalog.range_index
    for each in (left, group_id):  # a range is frozen only if all of its nodes are there
        entry = range_index.get(each)
        if entry is None or not (yield from _all_replicas_durable(context, entry.descriptor, 0, 1)):
            return False
    begun = yield from context.call_pd(BeginMerge(left, group_id))
    if type(begun) is not BeginMergeResponse:
        return False
    pending = PendingMerge(begun.merge_id, left, group_id)
    response = yield from _prepare_and_commit(context, pending)
    if type(response) is MergeCommitted:
        return (yield from _finish(context, pending, response))
    return (yield from resolve_merge(context, pending))


def _prepare_and_commit(context: LeaderContext, merge: PendingMerge) -> Coro[Any]:
    """Absorbed, or anything else: then it is for `settle` to see what came of it."""
    prepared = yield from _call_leader(context, merge.right, PrepareMerge(merge.merge_id, merge.left))
    if type(prepared) is not PrepareMergeResponse:
        return None
    if not (yield from _all_replicas_durable(context, prepared.right, merge.merge_id, FREEZE_POLL_ATTEMPTS)):
        return None
    entry = context.catalog.range_index.get(merge.left)
    if entry is None or not (yield from _all_replicas_durable(context, entry.descriptor, 0, 1)):
        return None
    version = entry.descriptor.configuration_version
    command = CommitMerge(
        merge.merge_id, prepared.right, prepared.min_start_ts, prepared.safe_point, prepared.size, version
    )
    return (yield from _call_leader(context, merge.left, command))


def _finish(context: LeaderContext, merge: PendingMerge, response: MergeCommitted) -> Coro[bool]:
    """It has come about: the catalog takes the longer range in, and knows that the right is no more."""
    put = PutDescriptors((response.left,), (min_next_replica_id(response.left),))
    if type((yield from context.call_pd(put))) is not Done:
        return False
    return type((yield from context.call_pd(EndMerge(merge.merge_id, True)))) is Done


def resolve_merge(context: LeaderContext, merge: PendingMerge) -> Coro[bool]:
    """End the merge for ever, by what the left's log says; True if it has come about. Else the right thaws."""
    response = yield from _call_leader(context, merge.left, AbortMerge(merge.merge_id))
    if type(response) is MergeCommitted:
        return (yield from _finish(context, merge, response))
    if (
        type(response) is Done
        and type((yield from _call_leader(context, merge.right, RollbackMerge(merge.merge_id)))) is Done
    ):
        yield from context.call_pd(EndMerge(merge.merge_id, False))
    return False


def _all_replicas_durable(
    context: LeaderContext, descriptor: RangeDescriptor, merge_id: int, attempts: int
) -> Coro[bool]:
    """Does each of its replicas hold rows, and durably the freeze of this merge (0: of none)? All must answer."""
    for _ in range(attempts):
        confirmed = 0
        for each in descriptor.replicas:
            if not context.is_current:
                return False
            response = yield Send(each.node, descriptor.group_id, 0, GetDurableState(), DURABLE_TIMEOUT_SECONDS)
            if type(response) is not DurableStateResponse:
                return False
            confirmed += (response.replica_id, response.index > 0) == (
                each.replica_id,
                True,
            ) and response.merge_id == merge_id
        if confirmed == len(descriptor.replicas):
            return True
        yield Sleep(FREEZE_POLL_SECONDS)
    return False


def _call_leader(context: LeaderContext, group_id: int, message: Any) -> Coro[Any]:
    """Send to the group's leader, whatever its span has become; None if nobody answers any more."""
    entry = context.catalog.range_index.get(group_id)
    descriptor = None if entry is None else entry.descriptor
    for _ in range(COMMAND_ATTEMPTS):
        if descriptor is None or not context.is_current:
            return None
        reply = yield from context.router.call_group(descriptor, message, COMMAND_TIMEOUT_SECONDS)
        if type(reply) is not EpochNotMatch:
            return reply
        descriptor = next((each for each in reply.descriptors if each.group_id == group_id), None)
    return None
