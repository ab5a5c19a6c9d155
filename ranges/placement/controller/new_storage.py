"""The placement of new storage, for which a statement waits. It needs no round, budget or cooldown (rule PL6)."""

from collections.abc import Callable

from argosy.node.base.coroutine import Coro, Sleep
from argosy.ranges.base.keys import COORDINATION_SPACE
from argosy.ranges.base.messages import EpochNotMatch
from argosy.ranges.placement.controller.leader_context import LeaderContext
from argosy.ranges.placement.controller.pacing import poll_pauses
from argosy.ranges.placement.metadata.range_index import min_next_replica_id
from argosy.ranges.placement.protocol.config import LIGHT_RANGE_BYTES, NEW_STORAGE_SECONDS, NODE_HEARTBEAT_SECONDS
from argosy.ranges.placement.protocol.messages import PutDescriptors
from argosy.ranges.placement.scheduler.goals import Reason
from argosy.ranges.placement.scheduler.operators import ChangeReplicas, Operator, SplitBySize
from argosy.ranges.placement.scheduler.policy import labelled_voters
from argosy.ranges.placement.scheduler.projection import ProjectedView
from argosy.ranges.state.split import FindSizeSplitKey

Execute = Callable[[LeaderContext, Operator, Reason], Coro[bool]]


def place_new_storage(context: LeaderContext, key: bytes, execute: Execute) -> Coro[None]:
    """Split off the span that a rule has gained at `key`, and move it to its labels. The scheduler does the rest."""
    for pause in poll_pauses(NEW_STORAGE_SECONDS):
        while (operator := _claim(context, key)) and (yield from execute(context, operator, Reason.NEW_STORAGE)):
            if isinstance(operator, ChangeReplicas):
                yield from _fetch_descriptor(context, operator.group_id)
        if not context.is_current or not context.catalog.is_outside(key):
            return
        yield Sleep(pause)


def _claim(context: LeaderContext, key: bytes) -> Operator | None:
    """Return the next operator for the range of a key, if it can start now. A copy that is in its way is cancelled."""
    catalog = context.catalog
    entry = next(catalog.range_index.iter_from(key), None)
    if entry is None or entry.descriptor.start > key or not context.is_current or not catalog.is_outside(key):
        return None
    view = catalog.refresh_view()
    group_id = entry.descriptor.group_id
    placement = view.placement(group_id)
    is_merging = any(group_id in (each.left, each.right) for each in catalog.merges.pending.values())
    if placement is None or is_merging or group_id in view.quarantined or group_id in view.inconsistent:
        return None
    is_light = view.stats(group_id).size <= LIGHT_RANGE_BYTES
    if not is_light and entry.descriptor.end > COORDINATION_SPACE:
        # All new storage lies at the end of SQL's keys. Each would otherwise cancel a repair of the data behind it.
        operator: Operator = SplitBySize(group_id, COORDINATION_SPACE)
    elif group_id in view.straddling:
        operator = SplitBySize(group_id, view.straddling[group_id])
    elif is_light and (voters := labelled_voters(ProjectedView(view), placement)):
        operator = ChangeReplicas(group_id, voters)
    else:
        return None
    view.cancel_copy(group_id, Reason.NEW_STORAGE)
    is_reported = not placement.learners and view.target_placements.get(group_id, placement).voters == placement.voters
    if group_id in view.operator_costs or not is_reported:
        return None
    view.release(group_id)
    return operator


def _fetch_descriptor(context: LeaderContext, group_id: int) -> Coro[None]:
    """Store a range's descriptor before a heartbeat brings it. The range returns it for any query that is stale."""
    entry = context.catalog.range_index.get(group_id)
    if entry is None or not context.is_current:
        return
    stale = entry.descriptor.replace(range_version=entry.descriptor.range_version - 1)
    reply = yield from context.router.call_group(stale, FindSizeSplitKey(), NODE_HEARTBEAT_SECONDS)
    if type(reply) is EpochNotMatch and reply.descriptors[0].range_version == entry.descriptor.range_version:
        descriptor = reply.descriptors[0]
        yield from context.call_pd(PutDescriptors((descriptor,), (min_next_replica_id(descriptor),)))
