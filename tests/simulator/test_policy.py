"""In some runs the policy splits and merges by itself, and ranges stay few all the same."""

from collections import Counter

import pytest

from argosy.testing import members
from argosy.testing.coverage import counting
from argosy.testing.members import draw_rules
from argosy.testing.points import POINTS
from argosy.testing.simulation import Simulation
from ranges.placement.config import COLD_SECONDS
from ranges.placement.messages import Rules

SEEDS = 1000
NEVER = 1 << 30
IDLE_SECONDS = 60.0  # after a run, in which all load is forgotten


def reached(monkeypatch, workload: str, size: int, load: int, groups: int = members.EAGER_GROUPS) -> Counter[str]:
    """What a run without faults reaches, whose policy splits at this size and load."""
    monkeypatch.setattr(members, "draw_rules", lambda *_: (Rules(split_bytes=size, split_load=load), 1.0))
    monkeypatch.setattr(members, "EAGER_GROUPS", groups)
    monkeypatch.setattr("argosy.testing.simulation.THINK_SECONDS", (0.05,))
    with counting(POINTS) as counts:
        Simulation(1, workload, 15.0, nodes=3, faults=(), ranges=1).run().world.run(IDLE_SECONDS)
    return counts


def test_a_fifth_of_the_seeds_have_an_eager_policy() -> None:
    eager = [rules for rules, cold in (draw_rules(seed, True) for seed in range(SEEDS)) if cold < COLD_SECONDS]
    assert len(eager) == pytest.approx(SEEDS / 5, rel=0.2)
    assert all(rules.split_load and rules.split_bytes < 1 << 20 for rules in eager)


def test_who_asks_for_so_many_ranges_gets_no_eager_policy() -> None:
    seed = next(seed for seed in range(SEEDS) if draw_rules(seed, True)[1] < COLD_SECONDS)
    drawn, given = Simulation(seed).members, Simulation(seed, ranges=1).members
    assert drawn.cold_seconds < given.cold_seconds == COLD_SECONDS
    assert given.rules == Rules(dead_milliseconds=drawn.rules.dead_milliseconds)


def test_a_large_range_is_split_until_there_are_enough(monkeypatch) -> None:
    counts = reached(monkeypatch, "lists", 1 << 10, NEVER, groups=3)
    assert 2 <= counts["placement: a range is split for its size"] <= 5
    assert not counts["placement: a range is split for its load"]


def test_a_busy_range_is_split_and_merged_again_when_it_is_cold(monkeypatch) -> None:
    counts = reached(monkeypatch, "registers", NEVER, min(members.EAGER_SPLIT_LOAD))
    assert counts["placement: a range is split for its load"]
    assert not counts["placement: a range is split for its size"]
    assert counts["placement: cold ranges are to merge"]
    assert counts["placement: ranges are merged"]
