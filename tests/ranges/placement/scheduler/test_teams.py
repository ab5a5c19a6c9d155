"""Tests that nodes share their ranges with few partners, at no cost to any other goal."""

from collections import Counter
from random import Random

import pytest

from argosy.node.base.config import PD_GROUP_ID
from argosy.ranges.placement.protocol.config import RETURN_SECONDS, SETTLED_SECONDS
from argosy.ranges.placement.protocol.messages import ClusterSettings
from argosy.ranges.placement.scheduler.goals import Reason
from argosy.ranges.placement.scheduler.policy import schedule
from argosy.ranges.placement.scheduler.projection import ProjectedView
from argosy.ranges.placement.scheduler.topology import Policy
from tests.ranges.support.goal_checks import HEAVY
from tests.ranges.support.team_checks import TeamCluster, disturb, generated_cluster
from tests.ranges.support.timed_scheduler import TimedScheduler


def in_zones(zones: str, cores: int = 1) -> TeamCluster:
    return TeamCluster([("eu", zone.strip()) for zone in zones], cores)


def scattered(zones: str = " " * 6, sizes: tuple[int, ...] = (0,)) -> TeamCluster:
    """Return a cluster that an earlier release could have left: balanced, and with every possible partner."""
    cluster = in_zones(zones)
    settings = cluster.cluster_view.settings
    cluster.cluster_view.update_settings(ClusterSettings())
    cluster.scatter(Random(1), sizes)
    cluster.rest()
    cluster.cluster_view.update_settings(settings)
    cluster.cluster_view.now += RETURN_SECONDS
    cluster.cluster_view.observe_load()
    return cluster


def teams_of(cluster: TeamCluster, policy: Policy) -> list[tuple[int, ...]]:
    division = ProjectedView(cluster.cluster_view).teams.division(policy, policy.replicas or 3)
    return sorted(tuple(sorted(team)) for team in division.teams)


@pytest.mark.parametrize(
    ("zones", "cores", "policy", "expected"),
    [
        ("     ", 1, Policy(), [(1, 2, 3, 4, 5)]),
        (" " * 8, 1, Policy(), [(1, 3, 5, 7, 8), (2, 4, 6)]),
        ("aabbcc", 1, Policy(), [(1, 3, 5), (2, 4, 6)]),
        ("aaabbbc", 1, Policy(), [(1, 2, 3, 4, 5, 6, 7)]),
        ("aaaabbbcc", 1, Policy(), [(1, 3, 5, 7, 9), (2, 4, 6, 8)]),
        ("   ", 2, Policy(), [(1, 3, 5), (2, 4, 6)]),
        (" " * 10, 1, Policy(5), [(1, 2, 4, 6, 8), (3, 5, 7, 9, 10)]),
        ("aaaaaabbb", 1, Policy(required=(("zone", "a"),)), [(1, 3, 5), (2, 4, 6)]),
    ],
)
def test_each_team_allows_the_best_spread(zones, cores, policy, expected):
    assert teams_of(in_zones(zones, cores), policy) == expected


def test_common_copysets_become_teams_unless_they_strand_a_zone():
    cluster = in_zones("aaabbbcccddd")
    for count, voters in ((9, (1, 6, 8)), (8, (2, 4, 9)), (7, (3, 5, 7))):
        cluster.add_ranges(count, *voters)
    teams = teams_of(cluster, Policy())
    assert (1, 6, 8) in teams and [len(team) for team in teams] == [3] * 4


@pytest.mark.sampled(every=3)
@pytest.mark.extended
@pytest.mark.parametrize(
    ("zones", "partners"),
    [(" " * 9, 2), (" " * 8, 3.25), ("abc" * 4, 2), ("abcd" * 3 + "a", 2.5), ("abc" * 3 + "a", 4.5)],
)
def test_existing_cluster_ends_with_few_partners(zones, partners):
    cluster = scattered(zones)
    assert cluster.mean_partners() > 6
    cluster.moves.clear()
    for _ in range(2):
        cluster.rest()
        cluster.cluster_view.now += RETURN_SECONDS
    assert cluster.mean_partners() <= partners
    assert set(cluster.moves) == {Reason.TEAMS}, "balancing must find nothing to undo"
    assert cluster.moves.total() < 2 * len(cluster.cluster_view)


def test_two_large_ranges_move_at_a_time():
    cluster = scattered(sizes=(HEAVY,))
    cluster.run_until_stable()
    assert list(cluster.cluster_view.copies.values()) == [Reason.TEAMS] * 2


@pytest.mark.parametrize("obstacle", [None, "placed by hand", "silent", "just dead"])
def test_ranges_gather_only_in_a_calm_cluster(obstacle):
    cluster = scattered(" " * 7)
    if obstacle == "placed by hand":
        cluster.cluster_view.update_settings(ClusterSettings(balance_load=False))
    elif obstacle:
        cluster.change(1, silent_seconds=10.0 if obstacle == "silent" else 1000.0)
    cluster.run_until_stable()
    assert (cluster.moves[Reason.TEAMS] > 0) == (obstacle is None)


@pytest.mark.parametrize(("demand", "expected"), [("us", "us"), ("asia", "eu")])
def test_gathering_waits_only_for_a_possible_move_of_the_oracle(demand, expected):
    cluster = TeamCluster([(each, "") for each in ("eu", "eu", "eu", "eu", "us", "us")])
    cluster.scatter(Random(1), (HEAVY,))
    cluster.add_range(PD_GROUP_ID, 1, 2, 6)
    view = cluster.cluster_view
    while Reason.TEAMS not in view.copies.values():
        cluster.finish_copies()
        assert cluster.step()
    region = "eu"
    for _ in range(5):
        view.better_pd_region = "" if region == demand else demand
        cluster.finish_copies()
        cluster.step()
        region = view.nodes[view.stats(PD_GROUP_ID).leader].locality.region
    assert region == expected
    assert Reason.TEAMS in view.copies.values()


def test_new_nodes_get_whole_ranges():
    cluster = TimedScheduler(3, True, Random(1))
    cluster.add_ranges(126, 1, 2, 3)
    for node in range(4, 10):
        cluster.set_node(node)
    cluster.settle()
    assert len({each.voters for each in cluster.cluster_view.groups_by_placement}) == 3
    assert cluster.copies <= 2 * 126


def test_each_join_copies_few_shares_and_leaves_whole_teams():
    cluster, ranges = TimedScheduler(3, True, Random(1)), 240
    cluster.add_ranges(ranges, 1, 2, 3)
    for node in range(4, 13):
        before = cluster.copies
        cluster.set_node(node)
        for _ in range(3):
            cluster.settle(5_000)
            cluster.cluster_view.now += RETURN_SECONDS + SETTLED_SECONDS
        assert cluster.copies - before <= 2.2 * 3 * ranges / node
        assert node % 3 or len({each.voters for each in cluster.cluster_view.groups_by_placement}) == node // 3


def test_node_below_the_mean_gives_no_replica_to_another_team():
    cluster = in_zones(" " * 9)
    cluster.add_ranges(20, 1, 2, 3, size=HEAVY)
    cluster.add_ranges(60, 2, 3, 4, size=HEAVY)
    cluster.step()
    targets = cluster.cluster_view.target_placements
    moved = [each for group_id, each in targets.items() if group_id <= 20]
    assert moved and all(1 in each.voters for each in moved)


def test_all_partners_send_and_all_other_nodes_receive_in_a_repair():
    cluster = in_zones(" " * 9)
    for leader in range(1, 10):
        first = (leader - 1) // 3 * 3 + 1
        cluster.add_ranges(20, first, first + 1, first + 2, leader=leader, size=HEAVY)
    cluster.kill(1)
    view = cluster.cluster_view
    repairs = [operator for operator, (reason, _) in schedule(view).items() if reason is Reason.REPAIR]
    assert Counter(view.placement(each.group_id).leader for each in repairs) == {2: 4, 3: 4}
    assert {each.voters[-1] for each in repairs} == set(range(4, 10))


@pytest.mark.sampled(every=6)
@pytest.mark.extended
@pytest.mark.parametrize("nodes", [4, 5, 6, 7, 8, 9, 10, 11, 12, 14, 16, 20])
def test_generated_cluster_comes_to_rest_and_keeps_the_order_of_goals(nodes, seed=0):
    cluster = generated_cluster(nodes, seed)
    cluster.rest()
    disturb(cluster, Random(nodes + seed))
    cluster.rest()
    cluster.check_full_nodes_have_shed()


@pytest.mark.long
@pytest.mark.parametrize("nodes", [25, 32, 43, 60])
def test_large_generated_cluster_comes_to_rest_and_keeps_the_order_of_goals(nodes):
    test_generated_cluster_comes_to_rest_and_keeps_the_order_of_goals(nodes)
