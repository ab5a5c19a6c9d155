"""The promises of the queue on a key, with and without faults.

The workload is not in `WORKLOADS`, but in `tests/simulator/runs.py:FURTHER_WORKLOADS`.
"""

import pytest

from argosy.testing.sim import builder
from tests.simulator.runner import simulation
from tests.simulator.runner.simulation import Simulation
from tests.simulator.workloads.fairness import MIXES, FairnessWorkload

SEEDS = [0, *[pytest.param(seed, marks=pytest.mark.long) for seed in range(1, 6)]]


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("mix", MIXES)
@pytest.mark.usefixtures("calm_network")
def test_holders_and_plain_writes_succeed_without_faults(mix, seed, monkeypatch):
    monkeypatch.setattr(simulation, "SHORT_RETENTION_PROBABILITY", 0)
    monkeypatch.setattr(builder, "INTENT_WAIT_SECONDS", builder.INTENT_WAIT_SECONDS[:1])
    seconds = 5.0 if mix == "locks" else 15.0  # Without slow updates, a second has far more operations.
    run = Simulation(seed, FairnessWorkload, seconds, nodes=3, clients=6, faults=(), ranges=2, large=False)
    run.workload.is_calm, run.workload.mix = True, MIXES[mix]
    totals = run.run().totals()
    assert totals["add"] > 3 and totals["wide write" if mix == "turns" else "lock"] > 3


@pytest.mark.parametrize("seed", SEEDS)
def test_queues_keep_their_promises_under_faults(seed):
    totals = Simulation(seed, FairnessWorkload, 20.0, clients=6).run().totals()
    assert totals["committed"] > 10 and totals["faults"]
