"""The command that measures backup, restore and compaction."""

import click

from argosy.bench.commands.options import SECONDS_TYPE, json_option
from argosy.bench.commands.output import run_and_print


@click.command(short_help="Measure backup, restore and compaction.")
@click.option("--mib", default=1024, type=click.IntRange(1), help="Use this many MiB of keys and 400-byte values.")
@click.option("--seconds", default=5.0, type=SECONDS_TYPE, help="Make each run of puts this long.")
@click.option("--runs", default=3, type=click.IntRange(1), help="Repeat the scans, backups and puts this many times.")
@json_option
def backup(mib: int, seconds: float, runs: int, as_json: bool) -> None:
    """Compare a backup with a scan, a restore with `db.batch`, and puts during a backup with puts alone.

    All of them use three nodes. The last row is the size of one node's directory after `argosy compact`.
    """
    from argosy.bench.scenarios.bulk.backup import run

    run_and_print(as_json, lambda progress: run(mib, seconds, runs, progress))
