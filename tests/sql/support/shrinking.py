"""Tiny batches, pages, memory limits and time budgets, with which a small table takes the paths of a large one.

Test tables fit one page of the default size. An operator that loses its state between two batches, or that spills
wrongly, would give correct results on them.
"""

import sys
from importlib import import_module
from itertools import count

import pytest

from argosy.sql.base.memory import MemoryPool
from argosy.sql.executor.spill.workspace import TURN_SECONDS, Workspace
from tests.sql.support.children import patched_environment

ROW_BYTES = 200  # about what a row of a test table is estimated to take
# The constants that count rows or keys, by the module that defines them.
COUNTS = {
    "sql.base.limits": """BATCH_ROWS SORT_RUN_ROWS LOOKUP_KEYS LOOKUP_SPANS LOOKUP_CACHE_SIZE FEW_LOOKUPS
        SHORT_SPAN_ROWS KEYS_MAX SPANS_MAX WORK_PER_STEP COLUMN_ROWS_MIN""",
    "sql.executor.aggregation": "LONG_COLLECTION",
    "sql.executor.join": "FEW_CANDIDATES",
    "sql.executor.writes.store": "UNLOCKED_BATCH_KEYS",
    "sql.session.executemany": "LOAD_BATCH_ROWS",
    "sql.executor.pushed.operators": "FEW_GROUPS",
    "sql.executor.writes.actions": "HASHED_ROWS_MAX",
    "sql.executor.spill.row_index": "BUCKET_BITS",
    "sql.executor.spill.spool": "CACHED_BLOCKS",
    "sql.executor.spill.workspace": "FIRST_SLICE_ROWS",
    "sql.expression.value_lists": "KEPT_VALUES_MIN",
    "sql.statements.alter.constraints": "PARENT_READS_MAX",
    "sql.statements.index": "BACKFILL_BATCH_ROWS",
    "sql.statements.table": "PURGE_BATCH_ROWS",
    "ranges.base.config": "SCAN_ROWS_MAX",
    "ranges.state.span_cache": "RUN_KEYS_MIN UNCHANGED_KEYS_MIN",
    "txn.evaluation.read": "HEAD_ROWS",
    "txn.evaluation.values": "BULK_ROWS_MIN",
}
# The constants that need a little more to make progress.
LARGER_COUNTS = {
    "sql.base.limits": "SPILL_PARTITIONS MERGED_RUNS SUBQUERY_RUNS",
    "ranges.base.config": "SCAN_KEYS_VISITED_MAX",
    "txn.protocol.config": "REFRESH_SPAN_KEYS_MAX",
}
BYTES = {
    "sql.base.limits": "SPILL_BLOCK_BYTES",
    "sql.base.memory": "RESERVATION_BYTES_MIN",
    "sql.executor.spill.row_index": "BLOCK_BYTES",
    "sql.executor.spill.workspace": "BATCH_BYTES",
    "sql.postgres.copying": "SLICE_BYTES RECEIVED_BYTES",
    "sql.postgres.cursors": "KEPT_BYTES_MAX BLOCK_BYTES",
    "sql.pushdown.evaluation": "HELD_BYTES_MAX SLICE_TEXT_BYTES_MAX",
    "ranges.base.config": "SCAN_BYTES_MAX READ_BYTES_MAX",
    "txn.client.reads.compute": "LANE_BYTES_MAX",
}


def set_constant(monkeypatch: pytest.MonkeyPatch, module: str, name: str, value: int) -> None:
    """Set a constant in the module that defines it, and in all that have imported it."""
    original = getattr(import_module(f"argosy.{module}"), name)
    for each_name, each in list(sys.modules.items()):
        if each_name.startswith("argosy.") and vars(each).get(name) is original:
            monkeypatch.setattr(each, name, value)


def shrink_batches(monkeypatch: pytest.MonkeyPatch, size: int) -> None:
    """Make every batch, slice and page of this process about `size` rows long."""
    for module in ("postgres.session", "session.session", "shell.shell"):  # A later import would keep a small value.
        import_module(f"argosy.sql.{module}")
    tables = ((COUNTS, size), (LARGER_COUNTS, size + 1), (BYTES, size * ROW_BYTES))
    for module in [module for table, _ in tables for module in table]:
        import_module(f"argosy.{module}")
    for table, value in tables:
        for module, names in table.items():
            for name in names.split():
                set_constant(monkeypatch, module, name, value)


def shrink_budgets(monkeypatch: pytest.MonkeyPatch, workspace: Workspace, size: int) -> None:
    """Make operators spill after a few batches, and statements pause as often as in a busy gateway."""
    monkeypatch.setattr(workspace, "pool", _tiny_pool(size))
    monkeypatch.setattr(workspace, "clock", count(0.0, TURN_SECONDS / 2).__next__)


def _tiny_pool(size: int) -> MemoryPool:
    return MemoryPool(sys.maxsize, spilling_limit=8 * size * ROW_BYTES)


def shrink_process(monkeypatch: pytest.MonkeyPatch, size: int) -> None:
    """Shrink the batches, memory limits and time budgets of a node or a gateway that is about to start."""
    shrink_batches(monkeypatch, size)
    monkeypatch.setattr("argosy.runtime.sql_workspace._process_pool", lambda limit: _tiny_pool(size))
    monkeypatch.setattr("argosy.sql.executor.spill.workspace.TURN_SECONDS", 1e-6)
    monkeypatch.setattr("argosy.txn.requests.compute.COMPUTE_SECONDS_MAX", 1e-3)
    monkeypatch.setattr("argosy.gateway.postgres.preemption.TICK_SECONDS", 1e-3)


def shrunk_environment(size: int) -> dict[str, str]:
    """Return the environment variables with which a process and its children call `shrink_process`."""
    return patched_environment(SHRINK_ROWS=str(size))
