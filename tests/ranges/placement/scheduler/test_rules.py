"""Placement rules and distances in the scheduler."""

from dataclasses import replace
from random import Random

import pytest

from argosy.node.liveness.delays import Delay
from argosy.ranges.base.locality import Locality
from argosy.ranges.placement.protocol.conditions import NodeVitals
from argosy.ranges.placement.protocol.config import SETTLED_SECONDS
from argosy.ranges.placement.protocol.rules import PlacementRule
from argosy.ranges.placement.scheduler.nodes.distance import Distances
from argosy.ranges.placement.scheduler.nodes.view import NodeView
from argosy.ranges.placement.scheduler.operators import ChangeReplicas, SplitBySize
from argosy.ranges.placement.scheduler.policy import schedule
from argosy.ranges.placement.scheduler.projection import ProjectedView
from argosy.ranges.placement.scheduler.rules.span_map import RuleMap
from argosy.ranges.placement.scheduler.topology import Policy
from tests.ranges.support.scheduler_harness import SchedulerHarness
from tests.work import lines_of

REGIONS = ("east", "west", "south")
EAST = (("region", "east"),)
LARGE = (("disk", "large"),)


class RuledHarness(SchedulerHarness):
    """Nodes that take the regions in turn. Every second one has a large disk."""

    def set_node(self, node, host="", *arguments):
        super().set_node(node, f"region={REGIONS[node % 3]}", *arguments)
        view = self.cluster_view
        labels = view.nodes[node].locality.labels() + LARGE * (node % 2)
        view.update_nodes({**view.nodes, node: replace(view.nodes[node], labels=labels)}, view.now)

    def with_labels(self, labels):
        return {node for node, view in self.cluster_view.nodes.items() if set(labels) <= set(view.labels)}

    def execute(self, operator):
        placement = self.cluster_view.placement(operator.group_id)
        if isinstance(operator, ChangeReplicas):
            assert set(operator.voters) - set(placement.voters) <= self.with_labels(placement.policy.required)
        super().execute(operator)


def test_map_agrees_with_a_search_of_all_spans():
    rng, rule_map = Random(1), RuleMap()
    keys = [bytes([number]) for number in range(1, 12)]
    for _ in range(200):
        subject, bounds = rng.choice(keys[:4]), sorted(rng.choices(keys, k=6))
        spans = tuple(span for span in zip(bounds[::2], bounds[1::2], strict=True) if span[0] < span[1])
        rule_map.replace(subject, PlacementRule(subject, "rule", spans) if rng.random() < 0.8 else None)
        previous = set()
        for key in keys:
            expected = {
                each for each in rule_map.rules.values() if any(start <= key < end for start, end in each.spans)
            }
            assert set(rule_map.covering(key)) == expected
            assert rule_map.is_bound(key) == (expected != previous)
            previous = expected


def test_settings_are_inherited_and_an_unsplit_range_needs_all_labels():
    rule_map = RuleMap()
    rule_map.replace(b"z", PlacementRule(b"z", "outer", ((b"a", b"z"),), 1, required=EAST))
    rule_map.replace(b"b", PlacementRule(b"b", "five", ((b"b", b"c"),), 2, replicas=5))
    rule_map.replace(b"c", PlacementRule(b"c", "large", ((b"c", b"d"),), 2, required=LARGE))
    assert rule_map.range_policy(b"b", b"c", 3) == Policy(5, EAST)
    assert rule_map.range_policy(b"c", b"d", 3) == Policy(0, LARGE)
    assert rule_map.range_policy(b"b", b"d", 3) == Policy(3, LARGE + EAST)


@pytest.mark.parametrize(
    "fields",
    [
        {"spans": ((b"b", b"a"),)},
        {"spans": ((b"a", b"c"), (b"b", b"d"))},
        {"spans": ((b"", b"a"),)},
        {"replicas": 2},
        {"required": EAST * 2},
        {"required": (("disk", ""),)},
    ],
)
def test_invalid_rule_is_rejected(fields):
    with pytest.raises(ValueError, match=r"rule|replicas|label"):
        PlacementRule(b"s", "rule", **fields).check()


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("seed", range(8))
def test_random_policies_come_to_be_met(seed):
    rng, harness = Random(seed), RuledHarness(12)
    view = harness.cluster_view
    harness.add_ranges(12, 1, 2, 3)
    for change in (lambda node: None, harness.kill, lambda node: harness.set_state(node, "leaving")):
        change(rng.randint(1, 12))
        for group_id in rng.sample(range(1, 13), 8):
            preferences = rng.choice(((), (Locality(rng.choice(REGIONS)),)))
            view.set_policy(
                group_id, Policy(rng.choice((0, 3, 5)), rng.choice(((), EAST, LARGE, LARGE + EAST)), preferences)
            )
        harness.run_until_stable(100)
        for group_id, policy in view.policies.items():
            usable = {node for node in harness.with_labels(policy.required) if view.conditions()[node].may_keep}
            if len(usable) >= (policy.replicas or 3):
                voters = view.placement(group_id).voters
                assert len(voters) == len(usable.intersection(voters)) == (policy.replicas or 3)
        view.settled = None
        assert not schedule(view), "the skipped searches would have found nothing"


def test_ranges_do_not_merge_across_a_bound():
    harness = RuledHarness(3)
    view = harness.cluster_view
    harness.add_ranges(2, 1, 2, 3)
    view.set_left_neighbor(2, 1)
    view.now = 1e6
    for is_bound, ranges in ((True, 2), (False, 1)):
        view.set_policy(2, Policy(), starts_at_bound=is_bound)
        harness.run_until_stable()
        assert len(view) == ranges


def idle_rounds(has_rules):
    """Return a function that runs the rounds of one period. The rules leave the regions very uneven."""
    harness = RuledHarness(9)
    view = harness.cluster_view
    for number in range(1000):
        labels = (("region", REGIONS[max(0, number % 7 - 4)]),)
        first = number // 3 % 3 * 3 + 1
        voters = sorted(harness.with_labels(labels)) if has_rules else range(first, first + 3)
        harness.add_ranges(1, *voters, leader=voters[number % 3])
        view.set_policy(number + 1, Policy(required=labels if has_rules else ()))
    harness.run_until_stable()

    def run():
        for _ in range(int(SETTLED_SECONDS)):
            view.now += 1
            assert not schedule(view)

    return run


def test_thousand_rules_at_most_double_the_cost_of_idle_rounds():
    assert lines_of(idle_rounds(True)) <= 2 * lines_of(idle_rounds(False))


@pytest.mark.parametrize(
    ("least", "demand", "region"),
    [(60_000, {1: 100, 2: 900}, "south"), (60_000, {1: 450, 2: 550}, ""), (60_000, {2: 10}, ""), (300, {2: 900}, "")],
)
def test_oracle_moves_only_for_a_lasting_gain_in_distance(least, demand, region):
    overloaded = Delay(500_000, 500_000, 500_000, 500_000, least)
    vitals = NodeVitals(round_trips=tuple((node, overloaded) for node in (1, 2, 3)))
    distances = Distances(0.0)
    distances.observe(
        {node: NodeView(node, Locality(REGIONS[node % 3]), "up", 0.0, vitals=vitals) for node in (1, 2, 3)}
    )
    assert distances.distant_from(1) == (set() if least == 300 else {2, 3})
    for expected in ("", region):
        distances.end_window(demand, {}, 1, (1, 2, 3), 0.0)
        assert distances.better_region == expected


def test_nodes_that_were_always_overloaded_are_not_distant():
    slow = Delay(*[60_000] * 5)
    vitals = NodeVitals(lag=slow, round_trips=((1, slow), (2, slow)))
    distances = Distances(0.0)
    distances.observe({node: NodeView(node, Locality(REGIONS[node]), "up", 0.0, vitals=vitals) for node in (1, 2)})
    assert not distances.distant_from(1)


def test_unsplit_range_regains_a_lost_replica():
    rule_map = RuleMap()
    rule_map.replace(b"b", PlacementRule(b"b", "five", ((b"b", b"c"),), replicas=5))
    assert [rule_map.range_policy(b"a", b"c", voters).replicas for voters in (2, 3, 4)] == [3, 3, 5]


def test_range_that_a_rule_keeps_from_repair_holds_up_only_its_own_merge():
    harness = RuledHarness(9)
    view = harness.cluster_view
    harness.add_ranges(2, 3, 6, 9)
    harness.add_ranges(2, 1, 2, 3)
    for group_id in (1, 2):
        view.set_policy(group_id, Policy(required=EAST))
    view.set_left_neighbor(2, 1)
    view.set_left_neighbor(4, 3)
    harness.kill(9)
    view.now = 1e6
    harness.run_until_stable()
    assert [group_id for group_id in (1, 2, 3, 4) if view.placement(group_id)] == [1, 2, 3]


def test_range_that_cannot_grow_to_five_replaces_its_dead_voter():
    harness = RuledHarness(12)
    harness.add_ranges(1, 3, 6, 9)
    harness.cluster_view.set_policy(1, Policy(5, EAST))
    harness.kill(9)
    harness.run_until_stable()
    assert harness.cluster_view.placement(1).voters == (3, 6, 12)


def test_range_with_conflicting_labels_drops_its_learner_and_splits_despite_a_dead_voter():
    harness = RuledHarness(9)
    harness.add_range(1, 1, 2, 3, learners=(4,))
    harness.cluster_view.set_policy(1, Policy(0, (*EAST, ("region", "west"))), split_key=b"k")
    harness.kill(3)
    assert harness.step() == (ChangeReplicas(1, (1, 2, 3)),)
    assert list(schedule(harness.cluster_view)) == [SplitBySize(1, b"k")]
    harness.kill(2)
    assert not schedule(harness.cluster_view)


def test_ranges_without_a_machine_to_move_to_are_not_searched():
    harness = RuledHarness(6)
    for group_id, voters in enumerate([(1, 3, 6), (1, 2, 3)], 1):
        harness.add_range(group_id, *voters)
        harness.cluster_view.set_policy(group_id, Policy(required=EAST))
    assert [each.voters for each in ProjectedView(harness.cluster_view).misplaced_placements(1)] == [(1, 2, 3)]
