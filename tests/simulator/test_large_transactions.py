"""The ordinary workloads with transactions that spill after one write, and so commit by rules B1 to B7."""

from collections import Counter

import pytest

from argosy.testing.runner.simulation import Simulation

# The planted bugs name these scenarios.
SCENARIOS = {
    f"large-{name}": lambda seed, name=name: Simulation(seed, name, large=True).run()
    for name in ("bank", "crowd", "lists", "sets", "watches", "backups", "sql-rows")
}


@pytest.mark.parametrize(
    "workload",
    ["lists", "watches", *(pytest.param(each, marks=pytest.mark.long) for each in ("bank", "backups", "sql-rows"))],
)
def test_workload_passes_with_large_transactions_under_faults(workload):
    totals = Counter()
    for seed in range(2):
        simulation = Simulation(seed, workload, 12.0, large=True).run()
        totals.update(simulation.totals(), large=simulation.cluster.safety.mvcc_model.large_commit_count)
    assert totals["large"] and totals["faults"]
