"""`bench simulator` has the shape that its line names."""

from argosy.bench.scenarios import simulator
from argosy.testing.faults.schedule import generate_schedule
from argosy.testing.runner.simulation import Simulation

SECONDS = 8.0


def test_all_faults_of_a_seed_come_but_those_that_add_nodes(monkeypatch):
    made = []
    monkeypatch.setattr(simulator, "Simulation", lambda *shape: made.append(Simulation(*shape)) or made[-1])
    seed = next(each for each in range(999) if "join" in [fault.name for fault in generate_schedule(each, SECONDS)])
    simulator._measure(seed, SECONDS, profile=False)
    assert made[0].nemesis.faults == [fault for fault in generate_schedule(seed, SECONDS) if fault.name != "join"]
    assert len(made[0].cluster.live_nodes()) == simulator.NODES
