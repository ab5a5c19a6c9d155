"""Checks that no replica is requested against a placement rule, and that the rules come to be met.

The checks evaluate the rules key by key, and share no code with the scheduler.
"""

from collections.abc import Collection, Iterator

from argosy.node.base.config import PD_GROUP_ID
from argosy.node.base.coroutine import Coro
from argosy.node.protocol.messages import ChangeMembers
from argosy.node.raftstore.store import Store
from argosy.ranges.base.descriptor import RangeDescriptor
from argosy.ranges.placement.protocol.conditions import GetHistory
from argosy.ranges.placement.protocol.rules import PlacementRule
from argosy.testing.checkers.history import Violation
from argosy.testing.sim.cluster import SimCluster, SimNode
from tests.simulator.invariants.spread import POLL_SECONDS, SPREAD_TIMEOUT_SECONDS, groups


def _stacks(rules: Collection[PlacementRule], descriptor: RangeDescriptor) -> set[tuple[PlacementRule, ...]]:
    """Return the covering rules of each part of a range, the most specific first."""
    keys = {key for rule in rules for span in rule.spans for key in span if descriptor.start < key < descriptor.end}
    ordered = sorted(rules, key=lambda rule: (rule.priority, rule.subject), reverse=True)
    return {
        tuple(rule for rule in ordered if any(start <= key < end for start, end in rule.spans))
        for key in (descriptor.start, *keys)
    }


def _has_labels(node: SimNode, stack: tuple[PlacementRule, ...]) -> bool:
    return set(next((rule.required for rule in stack if rule.required), ())) <= set(node.labels)


def watch_new_replicas(cluster: SimCluster, store: Store) -> None:
    """Check each membership change that the node requests against the rules that it has applied (rule PL3)."""
    controller = store.hooks.services[GetHistory].__self__  # type: ignore[attr-defined]
    router = controller._router

    def fail(text: str) -> None:
        raise Violation(text)

    class CheckedRouter:
        def __getattr__(self, name: str) -> object:
            return getattr(router, name)

        def call_group(self, descriptor: RangeDescriptor, message: object, timeout: float) -> Coro[object]:
            if isinstance(message, ChangeMembers):
                stacks = _stacks(controller.context.catalog.placement_rules.values(), descriptor)
                added = {*message.voters, *message.learners} - set(message.expected_voters)
                if not all(_has_labels(cluster.nodes[node - 1], stack) for node in added for stack in stacks):
                    # The controller would contain an exception.
                    cluster.world.call_later(0.0, lambda: fail(f"{message} for {descriptor} violates {stacks}"))
            return (yield from router.call_group(descriptor, message, timeout))

    controller._router = CheckedRouter()


def unmet_rules(cluster: SimCluster) -> Iterator[str]:
    """Describe the ranges that do not meet their rules, although the running nodes would allow it."""
    led = {group_id: (leader, voters) for group_id, leader, voters in groups(cluster)}
    if PD_GROUP_ID not in led:
        yield "the placement driver has no leader"
        return
    catalog = led[PD_GROUP_ID][0].store.replicas.by_group[PD_GROUP_ID].machine
    for entry in catalog.range_index.iter_from(b""):
        descriptor = entry.descriptor
        stack, *others = _stacks(catalog.placement_rules.values(), descriptor)
        if others or descriptor.group_id not in led:
            yield f"{descriptor} contains a rule's bound, or has no leader"
            continue
        leader, voters = led[descriptor.group_id]
        count = next((rule.replicas for rule in stack if rule.replicas), catalog.settings.replicas)
        eligible = [node for node in cluster.nodes if node.up and _has_labels(node, stack)]
        if not stack or len(eligible) < count or not all(node.up for node in voters):
            continue
        if len(voters) != count or any(node not in eligible for node in voters):
            yield f"{descriptor} does not meet {stack}"
        for first in next((rule.leader_preferences[:1] for rule in stack if rule.leader_preferences), ()):
            if any(first.contains(node.locality) for node in voters) and not first.contains(leader.locality):
                yield f"{descriptor} is led in {leader.locality} instead of {first}"


def check_rules_met(cluster: SimCluster) -> None:
    """Check that all ranges come to meet their rules."""
    deadline = cluster.world.now + SPREAD_TIMEOUT_SECONDS
    while problems := list(unmet_rules(cluster)):
        if cluster.world.now > deadline:
            raise Violation(f"all faults are healed, but {'; '.join(problems)}")
        cluster.world.run(POLL_SECONDS)
