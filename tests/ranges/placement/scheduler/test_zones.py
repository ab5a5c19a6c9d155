"""Tests of the spread over failure domains, of leader preferences, and of the failures that the status reports."""

from collections import Counter
from dataclasses import replace
from itertools import combinations

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from argosy.ranges.base.locality import Locality, parse_locality
from argosy.ranges.placement.protocol.messages import ClusterSettings
from argosy.ranges.placement.scheduler.health import cluster_status
from argosy.ranges.placement.scheduler.operators import ChangeReplicas
from argosy.ranges.placement.scheduler.policy import merge_idle, schedule
from argosy.ranges.placement.scheduler.projection import ProjectedView
from tests.ranges.placement.scheduler.decommission_plan_support import make_plan
from tests.ranges.support.scheduler_harness import SchedulerHarness
from tests.work import lines_of


def cluster(sites: str, ranges: int = 12, replicas: int = 3) -> SchedulerHarness:
    """Return a stable cluster. `sites` has a letter for the zone of each node, or else their labels."""
    labels = sites.split() if "=" in sites else [f"zone={zone}" for zone in sites]
    harness = SchedulerHarness(len(labels), ClusterSettings(replicas=replicas), tuple(labels))
    harness.add_range(0, 1)
    harness.add_ranges(ranges, 1)
    harness.run_until_stable()
    return harness


def prefer(harness: SchedulerHarness, *texts: str) -> None:
    view = harness.cluster_view
    view.leader_preferences = tuple(map(parse_locality, texts))
    view.update_nodes(view.nodes, view.now)
    harness.run_until_stable()


def spreads(harness: SchedulerHarness) -> set[str]:
    view = harness.cluster_view
    return {
        "".join(sorted(view.nodes[node].locality.zone for node in each.voters)) for each in view.groups_by_placement
    }


def leader_zones(harness: SchedulerHarness) -> set[str]:
    return {harness.cluster_view.nodes[each.leader].locality.zone for each in harness.cluster_view.groups_by_placement}


SITES = st.builds(Locality, *(st.sampled_from(names) for names in ("xxy", "abc", ("", "1", "2"), "ghij")))


@pytest.mark.extended
@settings(max_examples=60, deadline=None, suppress_health_check=[HealthCheck.too_slow])
@given(st.lists(SITES, min_size=5, max_size=8), st.sampled_from((3, 5)), st.booleans(), st.randoms())
def test_any_cluster_reaches_the_best_spread_and_stays(
    sites: list[Locality], replicas: int, prefers: bool, rng
) -> None:
    def pairs(voters: tuple[int, ...]) -> list[int]:
        both = list(combinations([sites[node - 1] for node in voters], 2))
        return [sum(one[:depth] == other[:depth] for one, other in both) for depth in range(1, 5)]

    nodes = range(1, len(sites) + 1)
    harness = SchedulerHarness(len(sites), ClusterSettings(replicas=replicas), tuple(map(str, sites)))
    for group in range(10):
        harness.add_range(group, *rng.sample(nodes, rng.choice((1, 3, 5))))
    prefer(harness, *[f"zone={sites[-1].zone}"] * prefers)
    for placement, groups in harness.cluster_view.groups_by_placement.items():
        count = max(replicas, len(placement.voters)) if groups == {0} else replicas
        assert pairs(placement.voters) == min(map(pairs, combinations(nodes, count)))
    assert not prefers or leader_zones(harness) == {sites[-1].zone}


def test_five_replicas_in_three_zones_leave_no_zone_a_majority() -> None:
    sizes = {(len(each), max(Counter(each).values())) for each in spreads(cluster("aaaaabbcc", replicas=5))}
    assert sizes == {(5, 2), (7, 3)}  # The placement driver has seven.


def test_labels_that_are_added_later_correct_the_spread() -> None:
    harness = cluster("aaaaaa")
    for node, zone in enumerate("aabbcc", 1):
        harness.set_node(node, f"zone={zone}")
    harness.run_until_stable()
    assert spreads(harness) == {"abc", "aabbc"} and set(harness.replica_counts().values()) == {6}


def test_large_uneven_zones_are_each_balanced() -> None:
    """The pairs of nodes in different zones, between which nothing may move, are far more than a round compares."""
    zones = "a" * 8 + "b" * 12 + "c" * 24
    harness = SchedulerHarness(len(zones), hosts=tuple(f"zone={zone}" for zone in zones))
    harness.add_ranges(48, 1, 9, 21)
    harness.run_until_stable()
    counts = harness.replica_counts()
    assert spreads(harness) == {"abc"}
    assert {(zone, counts[node]) for node, zone in enumerate(zones, 1)} == {("a", 6), ("b", 4), ("c", 2)}


def test_idle_round_in_uneven_zones_does_not_examine_each_range() -> None:
    def cost(ranges: int) -> int:
        view = cluster("aaabbc", ranges).cluster_view
        return lines_of(lambda: schedule(view))

    assert cost(300) < cost(60) * 1.6


@pytest.mark.parametrize("state", ["dead", "leaving"])
def test_replicas_of_a_lost_node_move_once_and_within_its_zone(state: str) -> None:
    harness = cluster("aaaabcc")
    held = sum(len(groups) for each, groups in harness.cluster_view.groups_by_placement.items() if 7 in each.voters)
    harness.kill(7) if state == "dead" else harness.set_state(7, state)
    moves = [each for each in harness.run_until_stable() if isinstance(each, ChangeReplicas)]
    assert len(moves) == held and all(6 in each.voters for each in moves) and spreads(harness) == {"abc"}


def test_plan_says_when_the_last_node_of_a_zone_leaves() -> None:
    plans = [make_plan(cluster("aabc"), node, "decommission") for node in (1, 4)]
    assert [(each.survives, each.survives_after) for each in plans] == [("zone", "zone"), ("zone", "node")]


@pytest.mark.parametrize(("left", "merges"), [((1, 2, 3), 0), ((2, 3, 4), 1)])
def test_range_does_not_merge_into_a_worse_spread(left: tuple[int, ...], merges: int) -> None:
    harness = cluster("aabc", 0)
    harness.add_range(1, *left)
    harness.add_range(2, 1, 3, 4)
    view = harness.cluster_view
    view.set_left_neighbor(2, 1)
    view.update_nodes(view.nodes, 1e6)
    assert len(list(merge_idle(ProjectedView(view)))) == merges


def test_leaders_are_balanced_within_the_first_preference_that_can_lead() -> None:
    harness = cluster("aabbcc")
    prefer(harness, "zone=c", "zone=b")
    assert leader_zones(harness) == {"c"} and +harness.leader_counts() == {5: 6, 6: 6}
    for node in (5, 6):
        harness.set_state(node, "draining")
    harness.run_until_stable()
    assert leader_zones(harness) == {"b"}
    prefer(harness)
    assert leader_zones(harness) == {"a", "b"}


def survival_of(harness: SchedulerHarness) -> tuple[str, str]:
    status = cluster_status(harness.cluster_view, (), 0.0)
    return status.survives, status.survival_limit.removeprefix("to survive the loss of ")


@pytest.mark.parametrize(
    ("sites", "replicas", "level", "limit"),
    [
        ("region=x region=y region=z", 3, "region", ""),
        ("abc", 3, "zone", "a region, give the nodes `region` labels"),
        ("host=g host=h host=i", 3, "host", "a zone, give the nodes `zone` labels"),
        ("aabb", 3, "node", "a zone, add nodes in more zones: there are 2, and 3 are needed"),
        ("zone=a,rack=1 zone=a,rack=2 zone=b,rack=1", 3, "rack", "a zone, add nodes in more zones: there are 2, and"),
        ("zone=a zone=b host=h", 3, "node", "a host, give node 3 a `zone` label too"),
        ("aaabc", 5, "node", "a zone, add nodes outside zone=a, which has to hold a majority of the replicas"),
        ("abc", 1, "nothing", "a node, raise the number of replicas"),
        ("ab", 3, "nothing", "a node, add nodes on separate machines: there are 2, and 3 are needed"),
    ],
)
def test_status_names_the_widest_failure_and_its_limit(sites: str, replicas: int, level: str, limit: str) -> None:
    found_level, found_limit = survival_of(cluster(sites, replicas=replicas))
    assert found_level == level and found_limit.startswith(limit) and bool(found_limit) == bool(limit)


def test_status_follows_failures_and_moves() -> None:
    harness = cluster("aabc")
    harness.add_range(99, 1, 2, 3)
    assert survival_of(harness) == ("node", "a zone, wait until the replicas of 1 Raft group have moved")
    harness.set_state(4, "draining")
    assert survival_of(harness) == ("node", "a zone, let node 4 take replicas again, or add nodes")
    harness.set_node(4, "zone=c", silent_seconds=10.0)
    assert survival_of(harness) == ("nothing", "a node, repair or replace node 4")


def test_warming_node_gets_leaders_only_from_a_drain_that_has_no_other_choice() -> None:
    harness = cluster("abc")
    prefer(harness, "zone=a")
    view = harness.cluster_view
    view.update_nodes({**view.nodes, 3: replace(view.nodes[3], is_warming=True)}, view.now)
    prefer(harness, "zone=c", "zone=a")
    assert leader_zones(harness) == {"a"}
    for node, zone in ((1, "b"), (2, "c")):
        harness.set_state(node, "draining")
        harness.run_until_stable()
        assert leader_zones(harness) == {zone}
