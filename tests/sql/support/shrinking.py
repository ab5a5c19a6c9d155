"""Tiny batches, pages, memory limits and time budgets, with which a small table takes the paths of a large one.

Test tables fit one page of the default size. An operator that loses its state between two batches, or that spills
wrongly, would give correct results on them. tests/shortcuts/sizes.toml lists the sizes.
"""

import sys
import tomllib
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import count, filterfalse, groupby
from pathlib import Path

import pytest

from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.base.sql_layout import CATALOG_END
from argosy.sql.base.memory import MemoryPool
from argosy.sql.executor.spill.workspace import TURN_SECONDS
from argosy.sql.session.resources import EngineResources
from argosy.sql.storage.unpublished.storage import LoadLimits
from argosy.txn.client.context import MemoryLimits
from tests.shortcuts.patching import holders_of, resolve, set_global, wrap
from tests.sql.support.children import patched_environment

ROW_BYTES = 200  # about what a row of a test table is estimated to take
INDEX_PREFIX_BYTES = 6  # The key space, a table id of two bytes and an index id take this many.
GROUPS = tomllib.loads((Path(__file__).parents[2] / "shortcuts/sizes.toml").read_text(encoding="utf-8"))
# The functions whose last argument has a size as its default.
DEFAULT_ARGUMENTS = {
    "txn.client.spill.spans:coalesce_spans": "txn.protocol.config:SPANS_MAX",
    "txn.client.spill.writes:PagedWrites.pages": "txn.client.spill.runs:PAGE_BLOCKS",
    "txn.client.spill.writes:SpilledWrites.page": "txn.client.spill.runs:PAGE_BLOCKS",
    "txn.client.reads.earlier_writes:EarlierWrites.page": "txn.client.spill.runs:PAGE_BLOCKS",
    "txn.gc.dropped_tables:DroppedTableCleaner.__init__": "txn.protocol.config:GC_BATCH_ROWS",
}


def tiny_values(size: int) -> dict[str, int]:
    """Return the value of each size for limits of `size` rows, by its target."""
    return {
        f"{module}:{name}": group["tiny"]["per_row"] * size + group["tiny"]["extra"]
        for group in GROUPS.values()
        for module, names in group["constants"].items()
        for name in names.split()
    }


def shrink_batches(monkeypatch: pytest.MonkeyPatch, size: int) -> None:
    """Make every batch, page, threshold and cache of this process about `size` rows long."""
    values = tiny_values(size)
    for target in values:  # A module that was imported later would derive constants from the small values.
        holders_of(target)
    for target, value in values.items():
        if "." in target.partition(":")[2]:
            _set_default(monkeypatch, target, value)
        else:
            set_global(monkeypatch, target, min(value, resolve(target)))
    set_global(monkeypatch, "txn.client.context:DEFAULT_LIMITS", MemoryLimits())
    wrap(monkeypatch, "txn.client.spill.spans:condense_keys", _condense_each_index)
    for function, constant in DEFAULT_ARGUMENTS.items():
        monkeypatch.setattr(
            resolve(function), "__defaults__", (*resolve(function).__defaults__[:-1], resolve(constant))
        )


def _condense_each_index(original, reads: dict[bytes, None], kept_max: int) -> list[tuple[bytes, bytes]]:
    """Condense a read set, but leave the catalog alone and keep indexes apart, as the real number of spans does.

    A wider span would cover the counters and leases that a session writes beside its transaction.
    """
    spans = []
    keys = sorted(key for key in reads if not SQL_SPACE <= key < SQL_SPACE + CATALOG_END)
    for _, group in groupby(keys, lambda key: key.startswith(SQL_SPACE) and key[:INDEX_PREFIX_BYTES]):
        index_keys = list(group)
        kept = dict.fromkeys(index_keys)
        spans += original(kept, kept_max) if len(kept) > 1 else []
        for key in filterfalse(kept.__contains__, index_keys):
            del reads[key]
    return spans


def _set_default(monkeypatch: pytest.MonkeyPatch, target: str, value: int) -> None:
    """Set the default of a field of a named tuple."""
    owner, _, field = target.rpartition(".")
    limits = resolve(owner)
    monkeypatch.setattr(limits.__new__, "__defaults__", tuple(limits()._replace(**{field: value})))


def shrink_engine(monkeypatch: pytest.MonkeyPatch, engine: EngineResources, size: int) -> None:
    """Give an existing engine the limits of `shrink_batches`.

    Its operators also spill after a few batches, and its statements pause as often as in a busy gateway.
    """
    monkeypatch.setattr(engine, "load_limits", LoadLimits())
    monkeypatch.setattr(engine.database, "limits", MemoryLimits())
    monkeypatch.setattr(engine.workspace, "pool", _tiny_pool(size))
    monkeypatch.setattr(engine.workspace, "clock", count(0.0, TURN_SECONDS / 2).__next__)


@contextmanager
def tiny_limits(size: int) -> Iterator[None]:
    """Shrink this process during a block, with the engines that are created in it. A size of 0 changes nothing."""

    def create_engine(original, engine, *arguments, **named) -> None:
        original(engine, *arguments, **named)
        shrink_engine(monkeypatch, engine, size)

    with pytest.MonkeyPatch.context() as monkeypatch:
        if size:
            shrink_batches(monkeypatch, size)
            wrap(monkeypatch, "sql.session.resources:EngineResources.__init__", create_engine)
        yield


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
