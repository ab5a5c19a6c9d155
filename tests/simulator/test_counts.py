"""Counts under faults, splits and merges, checked against scans and by the MVCC model.

The workload is not in `WORKLOADS`, where a new name would change the seeds that the other workloads get.
"""

from collections import Counter

import pytest

from argosy.txn.client.reads import count as count_module
from argosy.txn.evaluation import blocks
from argosy.txn.evaluation import read as read_evaluation
from tests.simulator.counts_support import CountWorkload
from tests.simulator.runner.simulation import Simulation

SEEDS = range(6)


def run_with_short_spans(seed):
    """Run the workload with scans, refreshes and counts that skip even the shortest spans."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(read_evaluation, "SCAN_ROWS_MAX", 5)
        patch.setattr(count_module, "COUNT_EXCLUDED_KEYS_MAX", 3)
        patch.setattr(read_evaluation, "RUN_KEYS_MIN", 1)
        patch.setattr(read_evaluation, "UNCHANGED_KEYS_MIN", 1)
        patch.setattr(blocks, "BLOCK_KEYS_MIN", 1)
        return Simulation(seed, CountWorkload, 20.0).run()


@pytest.mark.long
def test_counts_agree_with_scans_under_faults():
    totals = Counter()
    for seed in SEEDS:
        totals.update(run_with_short_spans(seed).totals())
    assert totals["committed"] > 500 and totals["aborted"] and totals["faults"]
    assert totals["AdminSplit"] and totals["AdminMerge"]
