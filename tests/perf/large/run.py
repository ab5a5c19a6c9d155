"""Loads the rows of `python -m tests.perf large`, and runs its cases."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import asdict
from pathlib import Path

import click

from argosy.bench.command.options import (
    SECONDS_TYPE,
    json_option,
)
from argosy.bench.command.output import run_and_print
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.statistics import ResultRow
from argosy.cli.support.options import ByteSize
from argosy.runtime.memory.limits import cgroup_limit, machine_memory
from tests.perf.large import beside_sqlite, reads, search, upkeep
from tests.perf.large.store import KEY_BYTES, LargeStore, Shape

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


@click.command("large", short_help="Measure costs that must not grow with the data.")
@click.option("--mib", default=1024, type=ByteSize(1, unit="MiB"), help="Load this much, in MiB or with a unit.")
@click.option("--value-bytes", default=100, type=ByteSize(0, 1 << 20), help="Make each value this long.")
@click.option("--case", "cases", multiple=True, type=click.Choice(CASES), help="Run only this case. Repeatable.")
@click.option("--seconds", default=15.0, type=SECONDS_TYPE, help="Make each measurement this long.")
@click.option("--data", type=click.Path(file_okay=False, path_type=Path), help="Keep the rows here for later runs.")
@click.option("--beside-sqlite", is_flag=True, help="Compare gets and puts with SQLite, in place of the cases.")
@json_option
def large_command(
    mib: int, value_bytes: int, cases: tuple[str, ...], seconds: float, data: Path | None, beside_sqlite: bool,
    as_json: bool,
) -> None:  # fmt: skip
    """Load one node, and measure restarts, reads from the disk, backups, old versions, DROP TABLE and idleness.

    Larger values load much faster. A backup is cut off after --seconds or 1 GiB, so the disk needs no room for a second
    copy. After each restart, the benchmark waits up to two minutes for the node to verify its rows.

    \b
    incremental-backup  the time and CPU for one changed key
    full-backup         the rate at which it begins
    old-versions        the CPU for reading 500 rows after many updates, against before
    drop                the CPU for dropping a table, against loading it
    text-search         the time to find a rare word, against a tenth of the documents
    restart             the CPU of a get after a restart or a crash, against 32 MiB
    cold-gets           gets with an empty page cache, after a start and `later`
    cold-scan           the p99 of cached gets beside a scan from the disk, against alone
    idle                the CPU of an idle node whose safe point advances every 2 s

    `finished` is false for a backup that was cut off, and `quiet` if the node may still have been verifying its rows.
    A small store is soon back in memory, so the cold cases need several GiB.

    To measure data that is larger than the memory, run --beside-sqlite in a container or a control group with a limit.
    """
    if beside_sqlite and cases:
        raise click.UsageError("--beside-sqlite runs in place of the cases; leave out --case")
    if beside_sqlite:
        run_and_print(as_json, lambda progress: run_beside_sqlite(mib, value_bytes, seconds, data, progress))
    else:
        run_and_print(as_json, lambda progress: run(mib, value_bytes, cases or tuple(CASES), seconds, data, progress))
