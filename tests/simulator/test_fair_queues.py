"""The promises of the queue on a key, with and without faults.

The workload is not in `WORKLOADS`, where a new name would change the seeds that the other workloads get.
"""

import pytest

from argosy.testing.runner import simulation
from argosy.testing.runner.simulation import Simulation
from argosy.testing.workloads.fairness import FairnessWorkload

SEEDS = [0, 1, *[pytest.param(seed, marks=pytest.mark.long) for seed in range(2, 10)]]


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.usefixtures("calm_network")
def test_holders_and_plain_writes_succeed_without_faults(seed, monkeypatch):
    monkeypatch.setattr(simulation, "SHORT_RETENTION_PROBABILITY", 0)
    monkeypatch.setattr(simulation, "INTENT_WAIT_SECONDS", simulation.INTENT_WAIT_SECONDS[:1])
    run = Simulation(seed, FairnessWorkload, 20.0, nodes=3, clients=6, faults=(), ranges=2, large=False)
    run.workload.is_calm = True
    totals = run.run().totals()
    assert min(totals["lock"], totals["add"], totals["wide write"]) > 3


@pytest.mark.parametrize("seed", SEEDS[1:])
def test_queues_keep_their_promises_under_faults(seed):
    totals = Simulation(seed, FairnessWorkload, 20.0, clients=6).run().totals()
    assert totals["committed"] > 10 and totals["faults"]
