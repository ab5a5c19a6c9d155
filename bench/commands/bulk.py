"""Commands that measure bulk work: loads, scans, backups and the replacement of a dead node."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import click

from argosy.bench.commands.options import SECONDS_TYPE, json_option
from argosy.bench.commands.output import run_and_print
from argosy.cli.support.options import ByteSize
from argosy.ranges.base.config import VALUE_BYTES_MAX

LARGE_CASES = (
    "incremental-backup", "full-backup", "old-versions", "drop", "text-search", "restart", "cold-gets", "cold-scan",
    "idle",
)  # fmt: skip


def _bulk_options[Command: Callable[..., object]](command: Command) -> Command:
    size_type = ByteSize(0, VALUE_BYTES_MAX)
    for option in (
        json_option,
        click.option("--baseline", metavar="PYTHON", help="Also measure the release installed for this interpreter."),
        click.option("--runs", default=1, type=click.IntRange(1), help="Report the median of this many runs."),
        click.option("--value-bytes", default=400, type=size_type, help="Make each value this long."),
        click.option("--rows", default=1_000_000, type=click.IntRange(1), help="Load this many rows."),
    ):
        command = option(command)
    return command


def _run(operation: str, runs: int, baseline: str | None, as_json: bool, **shape: Any) -> None:
    from argosy.bench.scenarios.bulk.run import BulkParams, run

    run_and_print(as_json, lambda progress: run(operation, BulkParams(**shape), runs, baseline, progress))


@click.command(short_help="Measure a bulk load into three nodes.")
@click.option("--order", default="random", type=click.Choice(["random", "sorted"]), help="Pass keys in this order.")
@_bulk_options
def load(**options: Any) -> None:
    """Measure the rows per second of one `db.batch` into three nodes, and the CPU time of all processes per row."""
    _run("load", **options)


@click.command(short_help="Measure how fast a dead node is replaced.")
@_bulk_options
def repair(**options: Any) -> None:
    """Measure how fast an empty node receives the replicas of a dead one.

    The time runs from when the new node has joined until it votes in every range. A client writes and reads a key
    throughout, and the slowest such pair is reported.
    """
    _run("repair", **options)


@click.command(short_help="Measure a full scan over several ranges.")
@click.option("--rows", default=1_000_000, type=click.IntRange(256), help="Scan this many rows.")
@click.option("--value-bytes", default=100, type=ByteSize(0, VALUE_BYTES_MAX), help="Make each value this long.")
@click.option("--ranges", default=16, type=click.IntRange(1, 256), help="Divide the rows among this many ranges.")
@click.option("--reverse", is_flag=True, help="Scan in descending order.")
@click.option("--runs", default=3, type=click.IntRange(1), help="Report the median of this many scans.")
@click.option("--baseline", metavar="PYTHON", help="Also measure the release installed for this interpreter.")
@json_option
def scan(runs: int, baseline: str | None, as_json: bool, **shape: Any) -> None:
    """Measure the rows per second of one `db.scan` over three nodes, and the CPU time of all processes per row."""
    from argosy.bench.scenarios.bulk.scan import ScanParams, run

    run_and_print(as_json, lambda progress: run(ScanParams(**shape), runs, baseline, progress))


@click.command(short_help="Measure backup, restore and compaction.")
@click.option(
    "--mib",
    default=1024,
    type=ByteSize(1, unit="MiB"),
    help="Use this much, in MiB or with a unit. Each value has 400 bytes.",
)
@click.option("--seconds", default=5.0, type=SECONDS_TYPE, help="Make each run of puts this long.")
@click.option("--runs", default=3, type=click.IntRange(1), help="Repeat the scans, backups and puts this many times.")
@json_option
def backup(mib: int, seconds: float, runs: int, as_json: bool) -> None:
    """Compare a backup with a scan, a restore with `db.batch`, and puts during a backup with puts alone.

    All of them use three nodes. The last row is the size of one node's directory after `argosy compact`.
    """
    from argosy.bench.scenarios.bulk.backup import run

    run_and_print(as_json, lambda progress: run(mib, seconds, runs, progress))


@click.command(short_help="Measure costs that must not grow with the data.")
@click.option("--mib", default=1024, type=ByteSize(1, unit="MiB"), help="Load this much, in MiB or with a unit.")
@click.option("--value-bytes", default=100, type=ByteSize(0, 1 << 20), help="Make each value this long.")
@click.option("--case", "cases", multiple=True, type=click.Choice(LARGE_CASES), help="Run only this case. Repeatable.")
@click.option("--seconds", default=15.0, type=SECONDS_TYPE, help="Make each measurement this long.")
@click.option("--data", type=click.Path(file_okay=False, path_type=Path), help="Keep the rows here for later runs.")
@click.option("--beside-sqlite", is_flag=True, help="Compare gets and puts with SQLite, in place of the cases.")
@json_option
def large(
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
    from argosy.bench.scenarios.large.run import run, run_beside_sqlite

    if beside_sqlite and cases:
        raise click.UsageError("--beside-sqlite runs in place of the cases; leave out --case")
    if beside_sqlite:
        run_and_print(as_json, lambda progress: run_beside_sqlite(mib, value_bytes, seconds, data, progress))
    else:
        run_and_print(as_json, lambda progress: run(mib, value_bytes, cases or LARGE_CASES, seconds, data, progress))
