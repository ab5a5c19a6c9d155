"""Simulated nodes with a memory budget so small that their logs and timestamp caches are cut all the time."""

from dataclasses import replace

import pytest

from argosy.ranges.state.timestamp_cache import RangeLeaderState
from argosy.runtime.memory.timestamp_caches import shrink_caches
from argosy.testing.sim import builder
from tests.simulator.runner import simulation


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize(("seed", "workload"), [(1, "lists"), (2, "crowd")])
def test_histories_stay_correct(seed, workload, monkeypatch):
    settings, evict, evicted = builder._random_settings, RangeLeaderState.evict_older_reads, []
    monkeypatch.setattr(builder, "_random_settings", lambda *each: replace(settings(*each), memory_scale=1e-6))
    monkeypatch.setattr(RangeLeaderState, "evict_older_reads", lambda state: evicted.append(evict(state)))
    simulation.Simulation(seed, workload, 8.0, nodes=3).run()
    assert evicted


def test_largest_timestamp_caches_shrink_first_and_forget_no_read():
    states = [RangeLeaderState() for _ in range(3)]
    for state, count in zip(states, (10, 100, 50), strict=True):
        for number in range(count):
            state.record_read(b"%d" % number, 1 + number)
    shrink_caches(states, 60)
    assert [each.low_water_mark for each in states] == [0, 0, 0], "recent reads get one more period"
    shrink_caches(states, 60)
    assert [each.cached_keys() for each in states] == [10, 0, 50]
    assert states[1].max_read_ts(b"99") == 100
