"""Loads the rows of `argosy bench large`, and runs its cases."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import asdict
from pathlib import Path

from argosy.bench.results.console import ProgressFn
from argosy.bench.results.statistics import ResultRow
from argosy.bench.scenarios.large import beside_sqlite, reads, search, upkeep
from argosy.bench.scenarios.large.store import KEY_BYTES, LargeStore, Shape
from argosy.runtime.memory.limits import cgroup_limit, machine_memory

# The cases that want a full page cache come first, and the one that shortens the retention period comes last.
CASES: dict[str, Callable[[LargeStore], ResultRow]] = {
    "incremental-backup": upkeep.incremental_backup,
    "full-backup": upkeep.full_backup,
    "old-versions": upkeep.old_versions,
    "drop": upkeep.drop_table,
    "text-search": search.rare_word,
    "restart": reads.restart,
    "cold-gets": reads.cold_gets,
    "cold-scan": reads.cold_scan,
    "idle": upkeep.idle,
}


def run(
    mib: int, value_bytes: int, cases: Sequence[str], seconds: float, data: Path | None, progress: ProgressFn
) -> Iterator[ResultRow]:
    """Yield a row for the load, unless the directory `data` has the rows already, and one for each case."""
    shape = Shape(max(1, (mib << 20) // (KEY_BYTES + value_bytes)), value_bytes)
    common = {"peer": "argosy", "shape": {"mib": mib, **asdict(shape)}}
    with LargeStore(shape, seconds, progress) as store:
        load_seconds = store.open(data)
        if load_seconds is not None:
            store.wait_until_quiet()
            rate = round(mib / load_seconds, 1)
            yield {**common, "operation": "load", "mib_per_second": rate, "file_mib": store.file_bytes() >> 20}
        for name, measure in CASES.items():
            if name in cases:
                yield {**common, "operation": name, **measure(store)}


def run_beside_sqlite(
    mib: int, value_bytes: int, seconds: float, data: Path | None, progress: ProgressFn
) -> Iterator[ResultRow]:
    """Yield the rows of the comparison with SQLite, which begins right after the load."""
    shape = Shape(max(1, (mib << 20) // (KEY_BYTES + value_bytes)), value_bytes)
    described = {"mib": mib, **asdict(shape), "memory_mib": (cgroup_limit() or machine_memory()) >> 20}
    with LargeStore(shape, seconds, progress) as store:
        store.open(data, has_peer=True)
        for row in beside_sqlite.compare(store):
            yield row | {"shape": described}
