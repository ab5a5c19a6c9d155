"""The simulator's workloads on three real processes, one of which is killed and restarted during the run."""

import pytest

from tests.perf.check import CheckParams, run

OPERATIONS = 150


@pytest.mark.long
@pytest.mark.parametrize("workload", ["lists", "bank", "sql"])
def test_workload_passes_its_checks_despite_node_kill(workload):
    row = run(CheckParams(workload, clients=4, operations=OPERATIONS, kill=True))
    assert row["operations"] == OPERATIONS
    assert row["committed"] > OPERATIONS // 2
    assert row["verdict"] == "ok"
