"""Tests of the fault schedule, which is derived from the seed and gives each fault its own random source."""

from collections import Counter
from itertools import pairwise

import pytest

from argosy.testing.checkers.history import Violation
from tests.simulator.injectors.nemesis import FAULT_INJECTORS
from tests.simulator.injectors.schedule import FAULT_WEIGHTS, fault_profile, generate_schedule
from tests.simulator.runner.simulation import Simulation


def test_schedule_is_deterministic_and_a_shorter_run_gets_its_prefix() -> None:
    long, short = generate_schedule(7, 30.0), generate_schedule(7, 10.0)
    assert long == generate_schedule(7, 30.0)
    assert long[: len(short)] == short
    assert [fault.index for fault in long] == list(range(len(long)))
    assert all(before.at < after.at < 30.0 for before, after in pairwise(long))


def test_different_seeds_have_different_schedules() -> None:
    assert generate_schedule(7, 30.0) != generate_schedule(8, 30.0)


def test_every_fault_has_an_injector_or_an_admin_operation() -> None:
    operations = Simulation(1, clients=0).cluster.admin_operations
    names = [name for faults in FAULT_WEIGHTS.values() for name in faults]
    assert sorted(names) == sorted([*FAULT_INJECTORS, *operations])


def test_fault_profiles_vary_and_favor_their_own_category() -> None:
    kinds = Counter(fault_profile(seed)[0] for seed in range(300))
    assert set(FAULT_WEIGHTS) | {"even"} < set(kinds)
    seed = next(seed for seed in range(300) if fault_profile(seed)[0] == "disks")
    names = Counter(fault.name for fault in generate_schedule(seed, 1000.0))
    disks = sum(names[name] for name in FAULT_WEIGHTS["disks"])
    assert disks > 1.5 * sum(names[name] for name in FAULT_WEIGHTS["network"])


def test_omitting_faults_does_not_change_the_others() -> None:
    full, subset = Simulation(3, seconds=20.0), Simulation(3, seconds=20.0, faults={1, 4})
    assert subset.nemesis.faults == [full.nemesis.faults[1], full.nemesis.faults[4]]
    assert Simulation(3, faults=()).nemesis.faults == []


@pytest.mark.sampled(every=35)
@pytest.mark.parametrize("name", sorted(FAULT_INJECTORS))
def test_guarantees_hold_under_one_repeated_fault(name: str) -> None:
    simulation = Simulation(5, "lists", seconds=6.0, nodes=4)
    simulation.nemesis.faults = generate_schedule(5, 6.0, {name: 1})
    simulation.run()
    assert simulation.nemesis.counts[name]


@pytest.mark.long
@pytest.mark.parametrize("seed", range(3))
def test_raft_is_safe_under_unbounded_clock_drift(seed: int) -> None:
    simulation = Simulation(seed, "registers", seconds=10.0, wild_clocks=True)
    simulation.nemesis.faults = generate_schedule(seed, 10.0, {"drift": 1, "crash": 1, "isolate": 1})
    spreads = []

    def sample_rates() -> None:
        rates = [node.stepper.clock_rate for node in simulation.cluster.nodes]
        spreads.append(max(rates) - min(rates))
        simulation.world.call_later(1.0, sample_rates)

    sample_rates()
    simulation.run()
    assert max(spreads) > 10 * simulation.settings.clock_rate_error > spreads[-1], (
        "clock rates converge after the last fault"
    )
    assert len(simulation.cluster.safety.leaders) > 2


@pytest.mark.long
def test_injected_faults_are_logged_and_counted() -> None:
    simulation = Simulation(3, seconds=8.0)
    lines: list[str] = []
    simulation.cluster.log = lines.append
    simulation.run()
    injected = [line for line in lines if line.startswith("fault ") and not line.endswith("no target")]
    assert len(injected) == sum(simulation.nemesis.counts.values()) == simulation.totals()["faults"] > 0


def test_remaining_time_of_a_lease_is_checked_only_with_bounded_clocks() -> None:
    def run(wild_clocks: bool) -> None:
        simulation = Simulation(1, "ttl", seconds=6.0, nodes=1, faults=(), ranges=1, wild_clocks=wild_clocks)
        simulation.cluster.nodes[0].set_clock_rate(1.4)
        for client in simulation.clients:
            client.set_clock_rate(0.6)
        simulation.run()

    run(wild_clocks=True)
    with pytest.raises(Violation, match=r"time remaining|key"):
        run(wild_clocks=False)
