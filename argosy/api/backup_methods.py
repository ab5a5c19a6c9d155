"""The methods of a database that back up and restore. They import `argosy/backup/` on first use."""

from collections.abc import Callable
from os import PathLike
from typing import Final
lazy from datetime import datetime

from argosy.api.arguments import BytesOrStr, as_bytes, as_span
from argosy.node.base.clock import Duration, to_seconds
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.errors import BadInput
lazy from argosy.api.runners import AsyncRunner
lazy from argosy.backup.copies.job import Copy, CopyInfo, SourceOptions, copy_job
lazy from argosy.backup.copies.keys import KeyCopy
lazy from argosy.backup.copies.tables import SqlCopy
lazy from argosy.backup.create import BackupOptions, backup_job
lazy from argosy.backup.jobs import ignore_progress, run_job_async
lazy from argosy.backup.manifest import BackupInfo
lazy from argosy.backup.restore import RestoreInfo, RestoreOptions, restore_job
lazy from argosy.txn.client.reads.past import PointInTime

# The timestamps that a restored cluster skips. A cluster needs 11 days to allocate them at 10,000 operations a second.
TIMESTAMP_GAP: Final = 10_000_000_000
PLAIN_RETAIN_SECONDS_MIN: Final = 3_600  # A smaller number is probably meant as days, a count or "forever".


ProgressCallback = Callable[[str, int, int], None] | None


class AsyncBackupMethods:
    """The backup methods of `AsyncDatabase`. Files are read and written in worker threads."""

    _core: KvDatabase
    _runner: AsyncRunner

    async def backup(
        self,
        destination: str | PathLike[str],
        *,
        full: bool = False,
        keep_history: Duration = 0,
        throttle: bool = True,
        progress: ProgressCallback = None,
        passphrase: str | bytes | None = None,
        retain: Duration | None = None,
        no_encryption: bool = False,
    ) -> BackupInfo:
        """Write a consistent backup of all data to `destination`, a directory or an S3 URL, and return its summary.

        The first backup there is full, and later ones are incremental unless `full` is set.

        - `keep_history` is the number of seconds for which the cluster keeps what the next incremental backup needs,
          if that is longer than its retention period.
        - `throttle` makes the backup pause while other clients are busy.
        - `progress` is called with the name of the stage, the bytes done, and the total bytes or 0 if they are unknown.
        - `passphrase` encrypts the backup. If the last one was encrypted, it is required unless `no_encryption` is set.
        - `retain` removes the chains that are needed only to restore a time longer ago. It is a `timedelta`, or at
          least 3,600 seconds.

        Raises `BackupError` or `Unavailable`.
        """
        arguments = full, to_seconds(keep_history), throttle, progress or ignore_progress, passphrase
        options = BackupOptions(*arguments, _retained_seconds(retain), no_encryption=no_encryption)
        job = backup_job(self._core, destination, options)
        return await run_job_async(job, self._runner.run, self._runner.run_in_thread)

    async def restore(
        self,
        source: str | PathLike[str],
        *,
        at: int | datetime | None = None,
        backup: int | None = None,
        timestamp_gap: int = TIMESTAMP_GAP,
        keep_settings: bool = False,
        progress: ProgressCallback = None,
        passphrase: str | bytes | None = None,
        ignore_placement: bool = False,
        restart_ttls: bool = False,
    ) -> RestoreInfo:
        """Load the newest backup in `source` into this database, which must be empty.

        - `at` selects a timestamp or a wall-clock time instead, and `backup` the number of a backup.
        - `timestamp_gap` is the number of timestamps that the database skips after the newest backup.
        - `keep_settings` leaves the cluster settings as they are, and `ignore_placement` the placement rules.
        - `passphrase` is that of an encrypted backup.
        - `restart_ttls` gives each expiring key its full TTL again. By default, a key keeps its deadline, and is left
          out if that has passed.

        Raises `BackupError` before anything is written if the backup is damaged or the database has data. An
        interrupted restore can be repeated. To restore into a new directory, use `argosy.restore`.
        """
        arguments = at, backup, timestamp_gap, keep_settings, progress or ignore_progress, passphrase
        options = RestoreOptions(*arguments, ignore_placement, restart_ttls)
        job = restore_job(self._core, source, options)
        return await run_job_async(job, self._runner.run, self._runner.run_in_thread)

    async def restore_copy(
        self,
        *,
        table: str | None = None,
        database: str | None = None,
        prefix: BytesOrStr | None = None,
        to: BytesOrStr,
        at: PointInTime | None = None,
        source: str | PathLike[str] | None = None,
        backup: int | None = None,
        passphrase: str | bytes | None = None,
        progress: ProgressCallback = None,
        ignore_placement: bool = False,
        restart_ttls: bool = False,
        allow_empty: bool = False,
    ) -> CopyInfo:
        """Restore one SQL table, SQL database or key prefix under the name `to`, which must be unused.

        - `database` is the database to restore, or with `table` the one that has the table.
        - `at` is a timestamp, a `datetime`, or a `timedelta` that says how long ago.
        - `source` is a directory or an S3 URL with backups. Without it, the data comes from the cluster's history.
        - `backup`, `passphrase`, `progress`, `ignore_placement` and `restart_ttls` are as for `restore`.
        - `allow_empty` accepts a copy without rows.

        The copy appears whole or not at all. Raises `BadInput` for an empty copy, or a name that is taken or did not
        exist, `HistoryCollected`, `BackupError`, and the errors of a transaction.
        """
        options = SourceOptions(at, source, backup, passphrase, ignore_placement, allow_empty)
        job = copy_job(self._core, _choose_copy(table, database, prefix, to, restart_ttls), options, progress)
        return await run_job_async(job, self._runner.run, self._runner.run_in_thread)


def _retained_seconds(retain: Duration | None) -> float | None:
    if isinstance(retain, (int, float)) and 0 <= retain < PLAIN_RETAIN_SECONDS_MIN:
        raise BadInput(f"retain={retain} would keep only the backups of the last {retain} seconds; pass a timedelta")
    return to_seconds(retain)


def _choose_copy(
    table: str | None, database: str | None, prefix: BytesOrStr | None, to: BytesOrStr, restart_ttls: bool
) -> Copy:
    if (prefix is None) == (table is None and database is None):
        raise BadInput("name either a `table` or `database`, or else a `prefix`")
    if prefix is None:
        return SqlCopy(table, database, to)
    return KeyCopy(old=as_span(b"", None, prefix), new=as_span(b"", None, as_bytes(to)), restart_ttls=restart_ttls)
