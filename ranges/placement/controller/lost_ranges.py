"""The steps that replace lost ranges with empty ones (rules LR1 to LR4 in docs/internals/placement.md#lost-ranges)."""

from collections.abc import Iterator
from typing import cast

from argosy.node.base.config import PD_GROUP_ID
from argosy.node.base.coroutine import Coro, Gather, Send
from argosy.node.base.spans import SpanSet
from argosy.node.protocol.messages import Done, NotLeader, Refused
from argosy.node.protocol.state_machine import Request
from argosy.node.raftstore.store import Store
from argosy.ranges.base.descriptor import RangeDescriptor
from argosy.ranges.base.keys import COORDINATION_SPACE, MAX_KEY, MIN_KEY, PINNABLE_END, PINNABLE_START, USER_SPACE
from argosy.ranges.placement.catalog.state_machine import ClusterCatalog
from argosy.ranges.placement.controller.leader_context import LeaderContext
from argosy.ranges.placement.protocol.config import COMMAND_TIMEOUT_SECONDS, DURABLE_TIMEOUT_SECONDS
from argosy.ranges.placement.protocol.lost_ranges import (
    RANGE_VERSION_GAP,
    AdminGiveUp,
    CreateRange,
    FindReplicas,
    GetLossPlan,
    LossPlan,
    ReplaceRange,
)
from argosy.ranges.placement.protocol.rules import format_labels
from argosy.ranges.routing.router import Router
from argosy.ranges.state.state_machine import RangeState, RangeStateMachine
from argosy.ranges.state.statistics import EMPTY_SUMMARY
lazy from argosy.ranges.placement.scheduler.health import alive_nodes

_ESSENTIAL_SPANS = {
    "system keys": (MIN_KEY, USER_SPACE),
    "the SQL catalog": (PINNABLE_START, PINNABLE_END),
    "the system keys of leases, locks or etcd": (COORDINATION_SPACE, MAX_KEY),
}


def handle_loss(context: LeaderContext, message: GetLossPlan | AdminGiveUp) -> Coro[object]:
    """Find the lost ranges, and return them or give up the confirmed ones."""
    catalog = context.catalog
    plan = yield from _survey(catalog, message.nodes)
    if not context.is_current:
        return NotLeader(PD_GROUP_ID, 0)
    if isinstance(plan, Refused):
        return plan
    highest_version = max(each.descriptor.range_version for each in catalog.range_index.iter_from(MIN_KEY))
    commands = {}
    for lost in plan.lost:
        target = _choose_target(catalog, lost, message.nodes)
        if isinstance(target, Refused):
            return target
        commands[lost] = ReplaceRange(message.nodes, lost, target, highest_version + RANGE_VERSION_GAP)
    if isinstance(message, GetLossPlan):
        return plan
    remaining = [each for each in message.confirmed if not _is_replaced(catalog, each)]
    if any(each not in commands for each in remaining):
        return Refused("the ranges have changed since the plan was made; run the command again")
    for lost in remaining:
        yield from context.call_pd(commands[lost])
    if remaining or catalog.uncreated:
        return Refused("the empty ranges do not serve yet; check `argosy status`, and run the command again", True)
    return Done()


def _survey(catalog: ClusterCatalog, lost_nodes: tuple[int, ...]) -> Coro[LossPlan | Refused]:
    """Ask all other nodes for the keys of the ranges that have no majority among them (rule LR1)."""
    alive = alive_nodes(catalog.refresh_view())
    for node in lost_nodes:
        if node not in catalog.nodes:
            return Refused(f"node {node} does not exist; run `argosy nodes` to list the nodes")
        if node in alive:
            return Refused(f"node {node} is running, so it is not lost; remove it with `argosy decommission {node}`")
    survivors = sorted(catalog.nodes.keys() - catalog.removed_nodes - set(lost_nodes))
    query = FindReplicas(tuple(_candidates(catalog, set(survivors))))
    replies = yield Gather(tuple([Send(node, PD_GROUP_ID, 0, query, DURABLE_TIMEOUT_SECONDS) for node in survivors]))
    held: set[RangeDescriptor] = set()
    for node, reply in zip(survivors, replies, strict=True):
        if not isinstance(reply, LossPlan):
            reason = f"node {node} does not respond, and may hold a replica; start it, or add it to --lost"
            return Refused(reason, retryable=node in alive)
        held.update(reply.recoverable)
    return _divide(query.candidates, held)


def _divide(candidates: tuple[RangeDescriptor, ...], held: set[RangeDescriptor]) -> LossPlan:
    lost = tuple([each for each in candidates if each not in held])
    return LossPlan(lost, recoverable=tuple([each for each in candidates if each in held]))


def _candidates(catalog: ClusterCatalog, survivors: set[int]) -> Iterator[RangeDescriptor]:
    """Yield the ranges without a surviving majority, and the gaps that half-reported splits have left."""
    end = MIN_KEY
    for entry in catalog.range_index.iter_from(MIN_KEY):
        descriptor = entry.descriptor
        if end < descriptor.start:
            yield RangeDescriptor(0, end, descriptor.start, 0, 0, ())
        voters = {each.node for each in descriptor.replicas if each.is_voter}
        if 2 * len(voters & survivors) <= len(voters):
            yield descriptor
        end = descriptor.end


def _choose_target(catalog: ClusterCatalog, lost: RangeDescriptor, lost_nodes: tuple[int, ...]) -> int | Refused:
    """Return the node of the new range, or the reason why there can be no such range (rule LR2)."""
    for name, (start, end) in _ESSENTIAL_SPANS.items():
        if start < lost.end and lost.start < end:
            return Refused(
                f"range {lost.group_id} holds {name}, so it cannot be given up; bring one of its nodes back, or "
                "restore a backup into a new cluster"
            )
    required = catalog.load_rules().map.range_policy(lost.start, lost.end, 1).required
    serving = [row for node, row in sorted(catalog.nodes.items()) if row.state == "up" and node not in lost_nodes]
    targets = [row.node for row in serving if set(required).issubset(row.labels)]
    if not targets:
        return Refused(
            f"the replacement of range {lost.group_id} needs a node in service with "
            f"{format_labels(required) or 'any labels'}; add one, or change the rule with `argosy placement`"
        )
    return targets[lost.group_id % len(targets)]


def _is_replaced(catalog: ClusterCatalog, lost: RangeDescriptor) -> bool:
    owners = catalog.range_index.overlapping(lost.start, lost.end)
    return any(each.range_version >= lost.range_version + RANGE_VERSION_GAP for each in owners)


def request_creation(descriptor: RangeDescriptor) -> Coro[None]:
    """Ask the node of a new range to create it. A heartbeat reports the success."""
    yield Send(descriptor.replicas[0].node, PD_GROUP_ID, 0, CreateRange(descriptor), COMMAND_TIMEOUT_SECONDS)


def find_replicas(store: Store, request: Request) -> Coro[LossPlan]:
    """Serve `FindReplicas` on any node."""
    yield from ()
    keys = SpanSet()
    for replica in store.replicas.by_group.values():
        if isinstance(replica.machine, RangeStateMachine):
            keys.add(replica.machine.start, replica.machine.end)
    candidates = cast(FindReplicas, request.message).candidates
    return _divide(candidates, {each for each in candidates if keys.intersection(each.start, each.end)})


def create_range(store: Store, router: Router, request: Request) -> Coro[Done]:
    """Serve `CreateRange` on any node. The range has no history below a fresh timestamp (rule LR5)."""
    new = cast(CreateRange, request.message).descriptor
    fresh_ts = yield from router.get_timestamps()
    if fresh_ts is not None:
        state = RangeState(new.start, new.end, new.range_version, summary=EMPTY_SUMMARY.pack())
        state = state._replace(min_start_ts=fresh_ts, safe_point=fresh_ts)
        store.snapshots.create_group(new.group_id, state.pack())
    return Done()
