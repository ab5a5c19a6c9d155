"""In some runs the policy splits and merges by itself, and ranges stay few all the same."""

from collections import Counter

import pytest

from argosy.ranges.placement.protocol.config import MERGE_IDLE_SECONDS
from argosy.ranges.placement.protocol.messages import ClusterSettings
from argosy.testing.faults import membership
from argosy.testing.faults.membership import random_cluster_settings
from argosy.testing.runner.coverage import measure_coverage
from argosy.testing.runner.coverage_points import PROBES
from argosy.testing.runner.simulation import Simulation

SEEDS = 1000
NEVER = 1 << 30
IDLE_SECONDS = 60.0  # after a run, in which all load is forgotten


def reached(
    monkeypatch, workload: str, size: int, load: int, groups: int = membership.EAGER_GROUPS_MAX
) -> Counter[str]:
    """What a run without faults reaches, whose policy splits at this size and load."""
    monkeypatch.setattr(
        membership, "random_cluster_settings", lambda *_: (ClusterSettings(split_bytes=size, split_load=load), 1.0)
    )
    monkeypatch.setattr(membership, "EAGER_GROUPS_MAX", groups)
    monkeypatch.setattr("argosy.testing.runner.simulation.THINK_SECONDS", (0.05,))
    with measure_coverage(PROBES) as counts:
        Simulation(1, workload, 15.0, nodes=3, faults=(), ranges=1).run().world.run(IDLE_SECONDS)
    return counts


def test_a_fifth_of_the_seeds_have_an_eager_policy() -> None:
    eager = [
        rules
        for rules, cold in (random_cluster_settings(seed, True) for seed in range(SEEDS))
        if cold < MERGE_IDLE_SECONDS
    ]
    assert len(eager) == pytest.approx(SEEDS / 5, rel=0.2)
    assert all(rules.split_load and rules.split_bytes < 1 << 20 for rules in eager)


def test_who_asks_for_so_many_ranges_gets_no_eager_policy() -> None:
    seed = next(seed for seed in range(SEEDS) if random_cluster_settings(seed, True)[1] < MERGE_IDLE_SECONDS)
    drawn, given = Simulation(seed).membership, Simulation(seed, ranges=1).membership
    assert drawn.cold_seconds < given.cold_seconds == MERGE_IDLE_SECONDS
    assert given.cluster_settings == ClusterSettings(dead_milliseconds=drawn.cluster_settings.dead_milliseconds)


def test_a_large_range_is_split_until_there_are_enough(monkeypatch) -> None:
    counts = reached(monkeypatch, "lists", 1 << 10, NEVER, groups=3)
    assert 2 <= counts["placement: a range is split for its size"] <= 5
    assert not counts["placement: a range is split for its load"]


def test_a_busy_range_is_split_and_merged_again_when_it_is_cold(monkeypatch) -> None:
    counts = reached(monkeypatch, "registers", NEVER, min(membership.EAGER_SPLIT_LOAD))
    assert counts["placement: a range is split for its load"]
    assert not counts["placement: a range is split for its size"]
    assert counts["placement: cold ranges are to merge"]
    assert counts["placement: ranges are merged"]
