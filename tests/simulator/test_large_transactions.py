"""The ordinary workloads with transactions that spill after one write, and so commit by rules B1 to B7."""

from collections import Counter
from random import Random
from unittest.mock import patch

import pytest

from argosy.node.base.coroutine import Spawn
from argosy.txn.client.commit import large
from argosy.txn.protocol.errors import Unavailable
from tests.simulator.runner.simulation import Simulation


def run_with_races(seed, seconds=20.0):
    """Run transfers whose commits have no seal, and sometimes race with an abort or lose their client.

    Returns how often each of those has happened.
    """
    rng, refresh, counts = Random(seed), large.LargeCommit._refresh, Counter()

    def refresh_and_fail(commit, read_ts, reads):
        yield from refresh(commit, read_ts, reads)
        (event,) = rng.choices(("nothing", "abort", "crash"), (85, 12, 3))
        counts[event] += 1
        if event == "abort":
            yield Spawn(commit._abort())
        elif event == "crash" and not commit.submission.is_in_doubt:
            commit._abort = lambda: iter(())  # The client then sends neither an abort nor another heartbeat.
            raise Unavailable("the client has crashed")

    with patch.object(large.LargeCommit, "_refresh", refresh_and_fail), patch.object(large, "FIRST_SEAL_SECONDS", 1e-6):
        Simulation(seed, "bank", seconds, large=True).run()
    return counts


# The planted bugs name these scenarios.
SCENARIOS = {
    f"large-{name}": lambda seed, name=name: Simulation(seed, name, large=True).run()
    for name in ("bank", "crowd", "lists", "sets", "watches", "backups", "sql-rows", "sql-rows")
} | {"large-races": run_with_races}


@pytest.mark.sampled(every=2)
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


@pytest.mark.long
def test_commits_that_race_with_pushes_aborts_and_crashes_stay_atomic():
    counts = sum((run_with_races(seed, 12.0) for seed in range(2)), Counter())
    for seed in range(2, 10):  # Few commits draw a crash.
        if not counts["crash"]:
            counts += run_with_races(seed, 12.0)
    assert counts["abort"] and counts["crash"]
