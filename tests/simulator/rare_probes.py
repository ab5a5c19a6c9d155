"""Directed tests for the coverage probes that a short soak often misses. The soak runs this module as a command."""

import sys
from pathlib import Path

import pytest

from tests.simulator.runner.coverage import measure_coverage
from tests.simulator.runner.coverage_points import PROBES

ROOT = Path(__file__).parents[2]
PROBES_OF_TEST = {
    "tests/node/raft": (
        "raft: pre-vote lost",
        "raft: election lost",
        "raft: leader's disk stalls",
        "raft: leadership transfer times out",
    ),
    "tests/simulator/storage/test_disk_admission.py": (
        "node: offered snapshot not installed",
        "node: leadership transferred on a full disk",
    ),
    "tests/simulator/storage/test_corruption.py::test_corrupt_replica_is_replaced_under_a_new_id": (
        "node: reply sent for a removed replica",
        "node: quarantined replica removed",
    ),
    "tests/simulator/replication/test_merges.py::test_merge_is_resolved_after_a_crash_at_any_step": (
        "ranges: merge aborted (M3)",
        "ranges: merge rolled back (M3)",
        "placement: merge resolved by a later leader",
    ),
    "tests/simulator/replication/test_auto_split_merge.py::test_hot_range_is_split_and_merged_again_when_cold": (
        "placement: range split by load",
        "placement: merge of cold ranges planned",
    ),
    "tests/simulator/replication/test_load_balancing.py::test_scenario[skewed_load]": (
        "placement: range moved by load",
    ),
    "tests/simulator/replication/test_uneven_nodes.py::test_new_nodes_make_room_in_a_full_cluster": (
        "placement: nearly full node sheds a replica",
    ),
    "tests/txn/golden/test_commit_protocol.py": (
        "txn: one-phase commit finds a rollback record",
        "txn: resolution refused below the safe point (F4)",
    ),
    "tests/txn/requests/test_commands.py": (
        "txn: one-phase commit gets TimestampPushed",
        "txn: put gets TimestampPushed",
    ),
    "tests/txn/client/commit": (
        "txn: rollback comes after the commit (F3)",
        "txn: range changes during a one-phase commit (M4)",
        "txn: commit found after a range change (M4)",
        "txn: large commit overtaken (B5)",
    ),
    "tests/sql/postgres/locks/test_few_requests.py::"
    "test_short_transaction_takes_one_request_for_each_row_and_one_for_its_commit": (
        "txn: locked row is read without a request (N14)",
    ),
    "tests/sql/postgres/locks/test_few_requests.py::test_commit_is_rejected_if_a_locked_row_has_changed": (
        "txn: commit with locks gets OnePhaseRejected (N13)",
    ),
    "tests/sql/postgres/locks/test_barriers.py::test_barriers_do_not_deadlock_transactions_without_a_common_key": (
        "txn: locks are granted in a page (N10)",
        "txn: a barrier is raised (N16)",
    ),
    "tests/sql/statements/test_index_backfill.py": (
        "sql: statement sees a new catalog version",
        "sql: statement writes during an index backfill",
        "sql: index backfilled in batches",
        "sql: session resumes another's backfill",
        "sql: failed backfill removed",
        "sql: index dropped",
    ),
}
DIRECTED_PROBES = frozenset(name for names in PROBES_OF_TEST.values() for name in names)


def main() -> int:
    """Run the tests. Returns 0 if they pass and reach all of their probes."""
    plugins = ["--disable-plugin-autoload", "-p", "pytest_trio.plugin", "-p", "argosy.plugin", "--assert=plain"]
    with measure_coverage(PROBES) as hits:
        status = pytest.main([*plugins, *(f"{ROOT}/{each}" for each in PROBES_OF_TEST)])
    missed = sorted(name for name in DIRECTED_PROBES if not hits[name])
    for name in missed:
        print(f"NEVER REACHED by its directed test: {name}")
    return int(bool(status or missed))


if __name__ == "__main__":
    sys.exit(main())
