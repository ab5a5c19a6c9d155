"""Tests of the runs in which the placement driver splits and merges ranges automatically, up to a range limit."""

from collections import Counter

import pytest

from argosy.ranges.placement.protocol.config import MERGE_IDLE_SECONDS
from argosy.ranges.placement.protocol.messages import ClusterSettings
from argosy.testing.sim import membership
from argosy.testing.sim.membership import random_cluster_settings
from tests.simulator.runner.coverage import measure_coverage
from tests.simulator.runner.coverage_points import PROBES
from tests.simulator.runner.simulation import Simulation

SEEDS = 1000
NEVER = 1 << 30
IDLE_SECONDS = 60.0  # Idle time after a run, long enough for all load statistics to decay.


def probe_hits(
    monkeypatch, workload: str, size: int, load: int, groups: int = membership.EAGER_GROUPS_MAX
) -> Counter[str]:
    """Return the probe hits of a fault-free run whose ranges split at this size and load."""
    monkeypatch.setattr(
        membership, "random_cluster_settings", lambda *_: (ClusterSettings(split_bytes=size, split_load=load), 1.0)
    )
    monkeypatch.setattr(membership, "EAGER_GROUPS_MAX", groups)
    monkeypatch.setattr("tests.simulator.runner.simulation.THINK_SECONDS", (0.05,))
    with measure_coverage(PROBES) as counts:
        Simulation(1, workload, 15.0, nodes=3, faults=(), ranges=1).run().world.run(IDLE_SECONDS)
    return counts


def test_one_fifth_of_the_seeds_split_and_merge_eagerly() -> None:
    eager = [
        settings
        for settings, idle_seconds in (random_cluster_settings(seed, True) for seed in range(SEEDS))
        if idle_seconds < MERGE_IDLE_SECONDS
    ]
    assert len(eager) == pytest.approx(SEEDS / 5, rel=0.2)
    assert all(settings.split_load and settings.split_bytes < 1 << 20 for settings in eager)


def test_fixed_range_count_disables_eager_splits_and_merges() -> None:
    seed = next(seed for seed in range(SEEDS) if random_cluster_settings(seed, True)[1] < MERGE_IDLE_SECONDS)
    random_ranges, fixed_ranges = Simulation(seed).membership, Simulation(seed, ranges=1).membership
    assert random_ranges.cold_seconds < fixed_ranges.cold_seconds == MERGE_IDLE_SECONDS
    assert random_ranges.cluster_settings.balance_load
    assert fixed_ranges.cluster_settings == ClusterSettings(
        dead_milliseconds=random_ranges.cluster_settings.dead_milliseconds
    )


def test_large_range_is_split_up_to_the_range_limit(monkeypatch) -> None:
    counts = probe_hits(monkeypatch, "lists", 1 << 10, NEVER, groups=3)
    assert 2 <= counts["placement: range split by size"] <= 5
    assert not counts["placement: range split by load"]


@pytest.mark.long
def test_hot_range_is_split_and_merged_again_when_cold(monkeypatch, calm_network) -> None:
    counts = probe_hits(monkeypatch, "registers", NEVER, min(membership.EAGER_SPLIT_LOAD))
    assert counts["placement: range split by load"]
    assert not counts["placement: range split by size"]
    assert counts["placement: merge of cold ranges planned"]
    assert counts["placement: ranges merged"]
