"""Tests that `bench simulator` runs the configuration that it reports."""

from argosy.bench.scenarios.local import simulator
from argosy.testing.faults.schedule import generate_schedule
from argosy.testing.runner.simulation import Simulation

SECONDS = 8.0


def test_all_scheduled_faults_run_except_joins(monkeypatch):
    simulations = []
    monkeypatch.setattr(
        simulator, "Simulation", lambda *arguments: simulations.append(Simulation(*arguments)) or simulations[-1]
    )
    seed = next(each for each in range(999) if "join" in [fault.name for fault in generate_schedule(each, SECONDS)])
    simulator._measure(seed, SECONDS, profile=False)
    assert simulations[0].nemesis.faults == [
        fault for fault in generate_schedule(seed, SECONDS) if fault.name != "join"
    ]
    assert len(simulations[0].cluster.live_nodes()) == simulator.NODES
