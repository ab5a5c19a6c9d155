"""The placement driver's side of a range merge (rule M3).

The controller freezes the right range with `PrepareMerge`. It sends `CommitMerge` to the left range only after every
right replica has confirmed a durable freeze, and every left replica that it is initialized. After any failure, also
under a later leader, `resolve_merge` sends `AbortMerge` and lets the left range's log decide the outcome. The right
range is unfrozen only after the left has logged the abort.

The commands are in `ranges/state/merge.py`. See "Merges" in `docs/internals/placement.md` for the correctness argument.
"""

from typing import Any

from argosy.node.base.coroutine import Coro, Send, Sleep
from argosy.node.protocol.messages import Done, DurableStateResponse, GetDurableState, Refused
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
from argosy.ranges.placement.protocol.lost_ranges import RANGE_VERSION_GAP
from argosy.ranges.placement.protocol.merge import BeginMerge, BeginMergeResponse, EndMerge
from argosy.ranges.placement.protocol.messages import PutDescriptors
from argosy.ranges.state.merge import (
    AbortMerge,
    CheckHistory,
    CommitMerge,
    MergeCommitted,
    PrepareMerge,
    PrepareMergeResponse,
    RollbackMerge,
)

FREEZE_POLL_ATTEMPTS = int(FREEZE_TIMEOUT_SECONDS / FREEZE_POLL_SECONDS)


def run_merge(context: LeaderContext, group_id: int, left: int) -> Coro[bool]:
    """Merge the range into its left neighbor, which must be on the same nodes. Returns True if known to be done."""
    range_index = context.catalog.range_index
    for each in (left, group_id):  # freeze only if all replicas of both ranges respond
        entry = range_index.get(each)
        if entry is None or not (yield from _all_replicas_durable(context, entry.descriptor, 0, 1)):
            return False
        if type((yield from _check_history(context, entry.descriptor))) is not Done:
            return False
    begin_reply = yield from context.call_pd(BeginMerge(left, group_id))
    if type(begin_reply) is not BeginMergeResponse:
        return False
    pending = PendingMerge(begin_reply.merge_id, left, group_id)
    response = yield from _prepare_and_commit(context, pending)
    if type(response) is MergeCommitted:
        return (yield from _finish(context, pending, response))
    return (yield from resolve_merge(context, pending))


def merge_obstacle(context: LeaderContext, group_id: int, left: int) -> Coro[str]:
    """Return the reason why two ranges cannot merge before garbage collection has advanced, or an empty string."""
    for each in (left, group_id):
        entry = context.catalog.range_index.get(each)
        if entry is not None and type((yield from _check_history(context, entry.descriptor))) is Refused:
            return (
                f"range {each} was given up or recovered, and cannot merge until garbage collection has passed the "
                "start of its history; that takes the retention period, unless `argosy status` names a hold"
            )
    return ""


def _check_history(context: LeaderContext, descriptor: RangeDescriptor) -> Coro[object]:
    """Return `Refused` if the range replaces a lost one, and its safe point is above the cluster's (rule LR5)."""
    if descriptor.range_version < RANGE_VERSION_GAP:
        return Done()
    return (yield from _call_leader(context, descriptor.group_id, CheckHistory(context.catalog.gc_bounds.safe_point)))


def _prepare_and_commit(context: LeaderContext, merge: PendingMerge) -> Coro[Any]:
    """Freeze the right range and commit the merge. Any result but `MergeCommitted` leaves the outcome open."""
    prepared = yield from _call_leader(context, merge.right, PrepareMerge(merge.merge_id, merge.left))
    if type(prepared) is not PrepareMergeResponse:
        return None
    if not (yield from _all_replicas_durable(context, prepared.right, merge.merge_id, FREEZE_POLL_ATTEMPTS)):
        return None
    entry = context.catalog.range_index.get(merge.left)
    if entry is None or not (yield from _all_replicas_durable(context, entry.descriptor, 0, 1)):
        return None
    if merge.right in context.catalog.cluster_view.at_bound:  # A rule has arrived meanwhile (rule PL2).
        return None
    version = entry.descriptor.configuration_version
    command = CommitMerge(
        merge.merge_id,
        prepared.right,
        prepared.min_start_ts,
        prepared.safe_point,
        prepared.size,
        version,
        prepared.summary,
    )
    return (yield from _call_leader(context, merge.left, command))


def _finish(context: LeaderContext, merge: PendingMerge, response: MergeCommitted) -> Coro[bool]:
    """Store the merged range's descriptor in the catalog, and record that the right range is gone."""
    put = PutDescriptors((response.left,), (min_next_replica_id(response.left),))
    if type((yield from context.call_pd(put))) is not Done:
        return False
    return type((yield from context.call_pd(EndMerge(merge.merge_id, True)))) is Done


def resolve_merge(context: LeaderContext, merge: PendingMerge) -> Coro[bool]:
    """Abort the merge and unfreeze the right range, unless the left range's log has already committed it.

    Returns True if the merge was committed and the catalog has recorded that.
    """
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
    """Return whether every replica is initialized and durably frozen for `merge_id` (0: not frozen).

    Polls up to `attempts` times, but fails at once if a replica does not answer.
    """
    for _ in range(attempts):
        confirmed = 0
        for each in descriptor.replicas:
            if not context.is_current:
                return False
            response = yield Send(each.node, descriptor.group_id, 0, GetDurableState(), DURABLE_TIMEOUT_SECONDS)
            if type(response) is not DurableStateResponse:
                return False
            is_initialized = response.replica_id == each.replica_id and response.index > 0
            confirmed += is_initialized and response.merge_id == merge_id
        if confirmed == len(descriptor.replicas):
            return True
        yield Sleep(FREEZE_POLL_SECONDS)
    return False


def _call_leader(context: LeaderContext, group_id: int, message: Any) -> Coro[Any]:
    """Send a request to the group's leader, following changes of its range version. Returns None without a reply."""
    if group_id in context.catalog.merges.merged and isinstance(message, (AbortMerge, RollbackMerge)):
        return Done()  # A range that was given up takes no further part in its merge (rule LR7).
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
