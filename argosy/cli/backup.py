"""The commands `argosy backup`, `argosy restore` and `argosy compact`."""

import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

import click
from click.core import ParameterSource

import argosy
from argosy.api.backup_methods import TIMESTAMP_GAP
from argosy.backup.copies.job import CopyInfo, time_ago
from argosy.backup.encryption import read_passphrase
from argosy.backup.manifest import BackupError, BackupInfo, format_time
from argosy.backup.repository import Repository
from argosy.backup.selection import last_backup_before
from argosy.cli.support import output
from argosy.cli.support.options import (
    COUNT_TYPE,
    ID_TYPE,
    OPEN_DATA_HELP,
    TimeSpan,
    TimeSpanWithUnit,
    WholeTimeSpan,
    json_option,
    read_only_option,
    target_options,
)
from argosy.cli.support.progress import stage_progress
from argosy.cli.support.selection import Selection, selection_options
from argosy.cli.support.target import Target
from argosy.node.base.clock import wall_time
from argosy.node.base.terminal import escape_control_chars, format_size
from argosy.ranges.base.keys import USER_SPACE
from argosy.runtime.attach import is_running
from argosy.txn.client.reads.past import PointInTime
from argosy.txn.gc.holds import HOLD_SECONDS_MAX
from argosy.txn.protocol.errors import HistoryCollected
lazy from argosy.cli.support.removals import print_removals
lazy from argosy.sql.base.errors import SqlError
lazy from argosy.sql.base.text_formats.points_in_time import read_point_in_time

COLUMNS = ("backup", "kind", "time", "timestamp", "rows", "size", "cluster")
RETAIN_SECONDS_MAX = 1e12  # A `timedelta` cannot hold much more.
DIRECTORY_TYPE = click.Path(file_okay=False)


class _BackupGroup(click.Group):
    """A group that runs `create` if its first argument names no other command."""

    @property
    def default_command(self) -> click.Command:
        """The command that runs if none is named."""
        return self.commands["create"]

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """List the options of the default command, and then the commands."""
        self.default_command.format_options(ctx, formatter)
        self.format_commands(ctx, formatter)

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Insert the default command."""
        if args and args[0] not in (*self.commands, *ctx.help_option_names):
            args = ["create", *args]
        return super().parse_args(ctx, args)


passphrase_option = click.option(
    "--passphrase-file",
    "passphrase",
    type=click.Path(exists=True, dir_okay=False),
    envvar="ARGOSY_BACKUP_PASSPHRASE_FILE",
    show_envvar=True,
    callback=lambda _, __, path: path and read_passphrase(path),
    help="Encrypt or decrypt with the passphrase in this file.",
)


@contextmanager
def _one_line_errors() -> Iterator[None]:
    try:
        yield
    except (BackupError, HistoryCollected) as error:
        raise click.ClickException(str(error)) from error


@click.group("backup", cls=_BackupGroup, subcommand_metavar="DEST | COMMAND [ARGS]...")
def backup_command() -> None:
    """Back up a cluster or a data directory, and list or verify backups.

    `argosy backup DEST` is short for `argosy backup create DEST`. The first backup in DEST is full, and later ones are
    incremental. DEST is a directory, or s3://BUCKET/PREFIX with AWS's environment variables.

    \b
      argosy backup /backups/main --connect 10.0.0.1:4480
      argosy backup s3://backups/main --data ./data --full
      argosy backup verify /backups/main
    """


@backup_command.command("create", short_help="Write a backup to DEST.")
@click.argument("destination", metavar="DEST", type=DIRECTORY_TYPE)
@click.option("--full", is_flag=True, help="Start a new chain, even if DEST has a backup to extend.")
@click.option(
    "--keep-history",
    default=0,
    type=WholeTimeSpan(0, HOLD_SECONDS_MAX),
    help="Keep what the next incremental backup needs for this long, even beyond the retention period.",
)
@click.option("--no-throttle", is_flag=True, help="Read at full speed even while other clients are busy.")
@click.option(
    "--retain",
    type=TimeSpanWithUnit(),
    help="Afterwards, remove the chains that are needed only to restore a time longer ago than this, such as 7d.",
)
@passphrase_option
@click.option("--no-encryption", is_flag=True, help="Write a plain backup even if the last one is encrypted.")
@json_option
@read_only_option
@target_options(OPEN_DATA_HELP)
def create_command(
    target: Target,
    destination: str,
    full: bool,
    keep_history: int,
    no_throttle: bool,
    retain: float | None,
    passphrase: bytes | None,
    no_encryption: bool,
    as_json: bool,
) -> None:
    """Write a consistent backup of all keys, SQL tables and settings to DEST.

    The database stays in use. The first backup in DEST is full, and each later one holds the changes since the last.
    """
    with _one_line_errors(), target.open_database(collect=False) as db, stage_progress(format_size) as progress:
        info = db.backup(
            destination,
            full=full,
            keep_history=keep_history,
            throttle=not no_throttle,
            progress=progress,
            passphrase=passphrase,
            retain=None if retain is None else timedelta(seconds=min(retain, RETAIN_SECONDS_MAX)),
            no_encryption=no_encryption,
        )
    if as_json:
        output.print_json(_backup_json(info) | {"removed": info.removed})
    else:
        content = f"{output.format_count(info.rows, 'row')}, {format_size(info.size)}"
        print(f"backup {info.number} ({_kind(info)}) at timestamp {info.timestamp}: {content}")
        if info.removed:
            print(f"removed these expired backups: {', '.join(map(str, info.removed))}")


@backup_command.command("list")
@click.argument("source", type=DIRECTORY_TYPE)
@json_option
def list_command(source: str, as_json: bool) -> None:
    """List the backups in SOURCE."""
    with _one_line_errors():
        backups = argosy.list_backups(source)
    if as_json:
        output.print_json([_backup_json(each) for each in backups])
        return
    rows = [
        (
            each.number,
            f"{_kind(each)}, encrypted" if each.encrypted else _kind(each),
            format_time(each.time),
            each.timestamp,
            each.rows,
            format_size(each.size),
            each.cluster_id[:8],
        )
        for each in backups
    ]
    output.console().print(output.make_table(output.format_count(len(backups), "backup"), COLUMNS, rows))


@backup_command.command("verify", short_help="Check the backups in SOURCE.")
@click.argument("source", type=DIRECTORY_TYPE)
@click.option("--backup", metavar="NUMBER", type=ID_TYPE, help="Check only this backup and those that it extends.")
@passphrase_option
@json_option
def verify_command(source: str, backup: int | None, passphrase: bytes | None, as_json: bool) -> None:
    """Check every checksum and row of the backups in SOURCE. The exit status is 1 if one is damaged."""
    with _one_line_errors(), stage_progress(format_size) as progress:
        backups = argosy.verify_backup(source, backup=backup, progress=progress, passphrase=passphrase)
    if as_json:
        output.print_json([_backup_json(each) for each in backups])
    else:
        print(f"intact: {_totals(backups)}")


def _totals(backups: Sequence[BackupInfo]) -> str:
    rows, size = sum(each.rows for each in backups), sum(each.size for each in backups)
    count = output.format_count
    return f"{count(len(backups), 'backup')}, {count(rows, 'row')}, {format_size(size)}"


def _kind(info: BackupInfo) -> str:
    return "full" if info.base is None else "incremental"


def _backup_json(info: BackupInfo) -> dict[str, Any]:
    return {
        "backup": info.number,
        "kind": _kind(info),
        "base": info.base,
        "timestamp": info.timestamp,
        "time": format_time(info.time),
        "rows": info.rows,
        "bytes": info.size,
        "cluster_id": info.cluster_id,
        "encrypted": info.encrypted,
    }


def _parse_time(context: click.Context, option: click.Parameter, text: str | None) -> PointInTime | None:
    if text is None:
        return None
    try:
        return read_point_in_time(text, datetime.fromtimestamp(wall_time()))
    except SqlError as error:
        raise click.BadParameter(error.message) from None


@click.command("restore")
@click.argument("source", type=DIRECTORY_TYPE, required=False)
@click.option(
    "--list", "lists", is_flag=True, help="List recent drops, truncations and rewrites, and how to restore each."
)
@selection_options(
    index="an index is restored with its table, so select the --table",
    etcd_prefix="the revisions of etcd keys cannot be copied, so restore the whole backup into a new directory",
)
@click.option("--to", metavar="NAME", help="Give the selected data this name or prefix, which must be unused.")
@click.option("--backup", metavar="NUMBER", type=ID_TYPE, help="Restore this backup instead of the newest one.")
@click.option(
    "--backup-before",
    "before",
    metavar="TIME",
    callback=_parse_time,
    help="Restore the last backup that was taken before this time, which is written as for --time.",
)
@click.option(
    "--time",
    "at",
    metavar="TIME",
    callback=_parse_time,
    help="Restore the data as of a timestamp, or of a time such as 2030-01-31T14:05:00Z, 14:05 (local) or '10m ago'.",
)
@click.option(
    "--timestamp-gap",
    default=TIMESTAMP_GAP,
    type=COUNT_TYPE,
    show_default=True,
    help="Skip this many timestamps after the newest backup.",
)
@click.option("--keep-settings", is_flag=True, help="Keep the target's cluster settings instead of the backup's.")
@click.option("--ignore-placement", is_flag=True, help="Restore the data without its placement rules.")
@click.option("--restart-ttls", is_flag=True, help="Give each expiring key its full TTL again, even if it has expired.")
@click.option("--allow-empty", is_flag=True, help="With --to, accept a copy without any data.")
@passphrase_option
@json_option
@target_options("Create this data directory, or restore into the empty node that is running on it.")
def restore_command(
    target: Target,
    source: str | None,
    lists: bool,
    selection: Selection,
    to: str | None,
    before: PointInTime | None,
    allow_empty: bool,
    as_json: bool,
    **options: Any,
) -> None:
    """Restore a backup from SOURCE into an empty cluster or a new data directory.

    The backup is verified before anything is written, and a target that holds data is refused. After an interruption,
    run the same command again.

    With --to, restore one table, database, mapping or key prefix into a cluster that is in use. Without SOURCE, it
    comes from the cluster's own history. An interruption leaves nothing visible.

    \b
      argosy restore --list
      argosy restore --table orders --to orders_before --time '10 minutes ago'
      argosy restore /backups/main --database shop --to shop_before
    """
    choices = [each for each in (options["at"], options["backup"], before) if each is not None]
    if lists:
        if choices or source is not None or to is not None or selection.range_prefix():
            raise click.UsageError("--list shows the cluster's own history, and selects only by --database and --table")
        print_removals(target, selection.database, selection.table, as_json)
        return
    if len(choices) > 1:
        raise click.UsageError("--backup-before, --time and --backup cannot be combined; each selects what to restore")
    if before is not None:
        options["backup"] = _last_backup_before(source, before)
    if to is not None or selection != Selection():
        _print_copy(_restore_copy(target, selection, to, source, options | {"allow_empty": allow_empty}), as_json)
    elif source is None:
        raise click.UsageError(
            "give the SOURCE of the backups, or restore a --table, --database, --mapping or --prefix"
        )
    else:
        _restore_all(target, source, as_json, options)


def _last_backup_before(source: str | None, before: PointInTime) -> int:
    if source is None:
        raise click.UsageError("--backup-before needs the SOURCE of the backups")
    with _one_line_errors():
        return last_backup_before(
            Repository(source), time_ago(before, wall_time()) if isinstance(before, timedelta) else before
        )


def _restore_all(target: Target, source: str, as_json: bool, options: dict[str, Any]) -> None:
    if isinstance(options["at"], timedelta):
        options["at"] = time_ago(options["at"], wall_time())
    with _one_line_errors(), stage_progress(format_size) as progress:
        if target.data is None or _has_running_node(Path(target.data)):
            with target.open_database() as db:
                info = db.restore(source, progress=progress, **options)
        else:
            info = argosy.restore(source, target.data, progress=progress, **options)
    if as_json:
        result = {"backup": info.backup, "timestamp": info.timestamp, "rows": info.rows, "expired": info.expired}
        output.print_json(result | {"precision_seconds": round(info.precision, 3)})
        return
    print(
        f"restored {output.format_count(info.rows, 'row')} from backup {info.backup}, as of timestamp {info.timestamp}"
    )
    if isinstance(options["at"], datetime):
        print(f"that is the data of {format_time(options['at'])}, or of at most {info.precision:.1f} s earlier")
    _print_expired(info.expired)


def _print_expired(count: int) -> None:
    if count:
        print(f"left out {output.format_count(count, 'expired key')}; --restart-ttls brings back such keys")


def _restore_copy(
    target: Target, selection: Selection, to: str | None, source: str | None, options: dict[str, Any]
) -> CopyInfo:
    if to is None or selection == Selection():
        raise click.UsageError("name a --table, --database, --mapping or --prefix, and give its new name with --to")
    for option in ("timestamp_gap", "keep_settings"):
        if click.get_current_context().get_parameter_source(option) is ParameterSource.COMMANDLINE:
            raise click.UsageError(f"--{option.replace('_', '-')} applies only to a full restore, not with --to")
        del options[option]
    if source is None:
        options["passphrase"] = None  # The environment may name one.
    if source is None and options["at"] is None:
        raise click.UsageError("give --time to restore from the cluster's history, or the SOURCE of the backups")
    prefix = None
    new_name: str | bytes = to
    if selection.range_prefix():
        copy = Selection(prefix=to, as_text=selection.as_text) if selection.mapping is None else Selection(mapping=to)
        prefix = selection.range_prefix().removeprefix(USER_SPACE)
        new_name = copy.range_prefix().removeprefix(USER_SPACE)
    with _one_line_errors(), target.open_database(collect=False) as db, stage_progress(format_size) as progress:
        return db.restore_copy(
            table=selection.table,
            database=selection.database,
            prefix=prefix,
            to=new_name,
            source=source,
            progress=progress,
            **options,
        )


def _print_copy(info: CopyInfo, as_json: bool) -> None:
    time = None if info.time is None else format_time(info.time)
    if as_json:
        result = {"backup": info.backup, "timestamp": info.timestamp, "rows": info.rows, "expired": info.expired}
        output.print_json({**result, "time": time, "notes": info.notes, "backup_with_data": info.backup_with_data})
        return
    origin = "the history" if info.backup is None else f"backup {info.backup}"
    moment = f"timestamp {info.timestamp}" if time is None else f"{time} (timestamp {info.timestamp})"
    print(f"restored {output.format_count(info.rows, 'row')} from {origin}, as of {moment}")
    for note in info.notes:
        print(escape_control_chars(note))
    _print_expired(info.expired)


def _has_running_node(root: Path) -> bool:
    """Return whether a node runs on the directory, or a cluster of `argosy dev` in it."""
    return any(os.path.exists(each / "identity") and is_running(each) for each in (root, *root.glob("node[1-9]")))


@click.command("compact")
@click.option("--data", required=True, type=DIRECTORY_TYPE, help="Compact this data directory of a stopped node.")
@click.option(
    "--retention-seconds",
    type=TimeSpan(0),
    show_default="the stored period",
    help="On a single node, remove overwritten and deleted values that are older than this. 0 removes all.",
)
@json_option
def compact_command(data: str, retention_seconds: float | None, as_json: bool) -> None:
    """Return the free space in a data directory to the file system.

    The node must be stopped, and the disk needs room for a copy of the live data. It is safe to interrupt or kill the
    command at any point.
    """
    with stage_progress(lambda rows: output.format_count(rows, "row")) as progress:
        info = argosy.compact(data, retention_seconds=retention_seconds, progress=progress)
    if as_json:
        sizes = {"bytes_before": info.size_before, "bytes_after": info.size_after}
        output.print_json(sizes | {"collected": info.collected, "held": info.held})
        return
    before, after = format_size(info.size_before), format_size(info.size_after)
    print(f"compacted {escape_control_chars(data)} from {before} to {after}")
    if not info.collected:
        print("this node belongs to a cluster, which removes old versions only while it runs")
    elif info.held:
        print("a backup's hold kept some old versions; it ends with the next backup, or when it expires")
    elif info.retention_seconds is None:
        print("old values were kept, because no retention period is stored; --retention-seconds removes them")
    elif info.retention_seconds:
        period = output.format_duration(int(min(info.retention_seconds, 1e12) * 1000))
        print(f"values overwritten or deleted in the last {period} were kept; --retention-seconds 0 removes them too")
