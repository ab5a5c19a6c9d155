"""Tests of the scaling benchmark's logic: its diagnosis, its ratios, its placement and the elasticity summary."""

from collections import Counter
from random import Random

import pytest

from argosy.bench.scenarios.elasticity import is_settled
from argosy.bench.scenarios.scaling.measurement import LIMITS, ScalingParams, find_limit
from argosy.bench.scenarios.scaling.placement import RangePlace, evening_moves
from argosy.bench.scenarios.scaling.throughput import ratio_rows
from argosy.ranges.placement.protocol.admin import MoveLeader
from tests.bench.scenarios.scaling.rows import elasticity_row, measured_row, scaling_rows, timeline


@pytest.mark.parametrize(
    ("used", "load", "machine", "expected"),
    [
        ([0.1, 0.095], [0.95], 1.0, "cap"),
        ([0.1, 0.05], [0.2], 0.5, "one node"),
        ([0.1, 0.05], [0.2, 0.95], 0.5, "load"),
        ([0.1, 0.05], [0.2], 0.95, "machine"),
        ([0.05, 0.05], [0.2], 0.5, "latency"),
        ([], [0.2], 0.5, "cluster"),
    ],
)
def test_limit_is_derived_from_the_cpu_use(used, load, machine, expected):
    assert find_limit(0.1, used, load, machine) == expected
    assert expected in LIMITS


@pytest.mark.parametrize(
    ("workload", "realistic", "seconds"),
    [("put", True, 2), ("transfer", False, 2), ("transfer", True, 8), ("tpcc", False, 8), ("tpcc-auto", False, 8)],
)
def test_slow_steps_get_longer_runs(workload, realistic, seconds):
    assert ScalingParams(seconds=2, realistic=realistic).run_seconds(workload) == seconds


def test_row_has_the_mean_throughput_and_the_share_used():
    row = measured_row("library", "put", 2, [100.0, 400.0, 400.0])
    assert (row["per_second"], row["share_used"], row["limited_by_load"]) == (300, [0.1, 0.1], False)


def test_ratios_compare_the_largest_size_with_three_nodes_and_equal_sizes_with_etcd():
    assert [(row["operation"], row["ratio"], row["per_second"]) for row in scaling_rows() if "ratio" in row] == [
        ("scaling-put", "9/3 nodes", 3.0),
        ("scaling-put", "argosy/etcd, 3 nodes", 2.14),
        ("scaling-put", "argosy/etcd, 7 nodes", 5.0),
        ("scaling-transfer", "9/3 nodes", 3.0),
    ]
    assert ratio_rows([measured_row("library", "put", 5, [1.0])]) == []


def test_placement_by_the_cluster_is_compared_with_placement_by_hand():
    rows = [measured_row("libpq", "tpcc", 6, [20.0]), measured_row("libpq", "tpcc-auto", 6, [15.0])]
    assert [(row["ratio"], row["per_second"]) for row in ratio_rows(rows)] == [("automatic/by hand, 6 nodes", 0.75)]


@pytest.mark.parametrize("seed", range(30))
def test_moves_end_in_an_even_placement(seed):
    rng = Random(seed)
    nodes = list(range(1, rng.choice((3, 5, 9)) + 1))
    drawn = [rng.sample(nodes, 3) for _ in range(2 * len(nodes))]
    places = [RangePlace(group_id, voters[0], frozenset(voters)) for group_id, voters in enumerate(drawn)]
    for _ in range(50):
        for move in evening_moves(places, nodes):
            place = places[move.group_id]
            if isinstance(move, MoveLeader):
                assert move.node in place.voters
                places[move.group_id] = place._replace(leader=move.node)
            else:
                voters = place.voters - {move.source} | {move.target}
                leader = place.leader if place.leader in voters else min(voters)
                places[move.group_id] = RangePlace(move.group_id, leader, voters)
    assert Counter(each.leader for each in places) == dict.fromkeys(nodes, 2)
    assert Counter(node for each in places for node in each.voters) == dict.fromkeys(nodes, 6)


def test_elasticity_is_summarized_from_the_calm_ends():
    row = elasticity_row()
    assert (row["per_second_before"], row["per_second_after"], row["gain"]) == (100, 200, 2.0)
    assert (row["per_second_lowest"], row["settled"], row["seconds_to_settle"]) == (70, True, 3.0)


def test_cluster_has_not_settled_before_or_while_ranges_move():
    assert not is_settled(timeline((1, 0), (1, 0), (1, 0)), 2)
    assert not is_settled(timeline((1, 1), (1, 2), (1, 2)), 2)
