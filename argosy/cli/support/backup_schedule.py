"""The options `--backup-*` of `argosy start`."""

import os
from collections.abc import Callable, Mapping
from functools import partial
from math import inf
from typing import Final

import click

from argosy.cli.support.options import TimeSpan, TimeSpanWithUnit
from argosy.cli.support.variables import VariableOption
from argosy.gateway.base.config import BackupSchedule
lazy from argosy.backup.encryption import Passphrase, read_passphrase
lazy from argosy.backup.manifest import BackupError
lazy from argosy.backup.repository import bucket_of

FULL_EVERY_INTERVALS: Final = 24
FULL_EVERY_SECONDS_MAX: Final = 7 * 86_400.0


def backup_options[Command: Callable[..., object]](command: Command) -> Command:
    """Add the options to a command."""
    option = partial(click.option, cls=VariableOption)
    for add in (
        option(
            "--backup-passphrase-file",
            type=click.Path(exists=True, dir_okay=False),
            help="Encrypt the backups with the passphrase in this file.",
        ),
        option(
            "--backup-retain",
            default="7d",
            show_default=True,
            type=TimeSpanWithUnit(),
            help="Keep the backups that a restore to any time in this period needs.",
        ),
        option(
            "--backup-full-every",
            type=TimeSpan(),
            help="Start a new chain this often. The default is every 24 backups, and at least weekly.",
        ),
        option("--backup-every", default="1h", show_default=True, type=TimeSpan(), help="Back up this often."),
        option(
            "--backup-to",
            metavar="DEST",
            help="Back up the cluster to s3://BUCKET/PREFIX, or to a directory that all nodes share.",
        ),
    ):
        command = add(command)
    return command


def backup_schedule(options: Mapping[str, object]) -> BackupSchedule | None:
    """Check the options, and return their schedule, or None without --backup-to."""
    destination, file = options.get("backup_to"), options.get("backup_passphrase_file")
    if not isinstance(destination, str):
        return None
    interval, retain, full = options["backup_every"], options["backup_retain"], options["backup_full_every"]
    assert isinstance(interval, float) and isinstance(retain, float), "click has converted the durations"
    if interval < 1:
        raise click.BadParameter("the minimum is 1s", param_hint="--backup-every")
    if interval == inf:
        raise click.UsageError("--backup-every must be finite; give a duration such as 6h or 7d")
    if not isinstance(full, float):
        full = min(FULL_EVERY_INTERVALS * interval, FULL_EVERY_SECONDS_MAX)
    path = os.path.abspath(file) if isinstance(file, str) else None
    if path is not None:
        Passphrase(read_passphrase(path))
    try:
        destination = destination if bucket_of(destination) else os.path.abspath(destination)
    except BackupError as error:
        raise click.BadParameter(str(error), param_hint="--backup-to") from None
    return BackupSchedule(destination, interval, full, retain, path)
