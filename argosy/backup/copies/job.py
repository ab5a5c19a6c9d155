"""The job that restores a copy, its choice of the source, and its search for a backup that has missing data."""

from collections.abc import Callable
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Final, Protocol

from argosy.backup.copies.sources import BackupSource, HistorySource, Source
from argosy.backup.jobs import Job, Progress, ignore_progress
from argosy.backup.manifest import BackupError, Manifest, as_datetime
from argosy.backup.placement import fetch_rules
from argosy.backup.repository import Repository, Secret
from argosy.backup.selection import RestoreTarget, select_target
from argosy.backup.storage.base import StrPath
from argosy.txn.client.cluster_version import fetch_cluster_version
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.keyspace import Keyspace
from argosy.txn.client.reads.past import PointInTime, Snapshot, age_of, open_snapshot
from argosy.txn.protocol.errors import BadInput, PermissionDenied

# Each look into a backup reads its whole chain. Beyond this many bytes, only the last backup of each chain gets one.
THOROUGH_BYTES: Final = 256 << 20


@dataclass(frozen=True, slots=True)
class CopyInfo:
    """The result of `restore_copy`, which wrote `rows` rows or keys as of `timestamp`.

    `time` is the time that was really used, and may be None if `at` was a timestamp. `backup` is the number of the
    backup, or None for the cluster's history. `notes` has a sentence for each thing that was left out or added.
    If the selection had no data in its backup, `backup_with_data` is the number of another backup that has some.
    `expired` keys were left out, because their TTL had run out.
    """

    rows: int
    timestamp: int
    time: datetime | None
    backup: int | None
    notes: tuple[str, ...]
    backup_with_data: int | None = None
    expired: int = 0


@dataclass(frozen=True, slots=True)
class SourceOptions:
    """The arguments of `restore_copy` that do not depend on the kind of copy."""

    at: PointInTime | None
    source: StrPath | None = None
    backup: int | None = None
    passphrase: Secret = field(default=None, repr=False)
    ignore_placement: bool = False
    allow_empty: bool = False

    def __post_init__(self) -> None:
        if self.source is None and (self.backup is not None or self.passphrase is not None):
            raise BadInput("`backup` and `passphrase` need `source`, the directory or URL of the backups")
        if self.source is None and self.at is None:
            raise BadInput("pass `at` to restore from the cluster's history, or `source` to restore from a backup")


class Copy(Protocol):
    """A table, a database or a key prefix in the key space `space`.

    `run` sets `rows`, `expired` and `notes`, or `is_missing` if it fails because the source has nothing with that name.
    """

    space: bytes
    rows: int
    expired: int
    notes: tuple[str, ...]
    is_missing: bool

    def run(self, core: KvDatabase, source: Source, progress: Progress, approve: Callable[[], None]) -> Job[None]:
        """Write the whole copy or nothing. `approve` is called just before the commit, and may raise an error."""
        ...

    def has_data(self, source: BackupSource) -> Job[bool]:
        """Return whether a copy from this backup would have rows."""
        ...


class _NothingToRestore(Exception):
    """The copy has no rows, and the caller has not allowed that."""


def copy_job(core: KvDatabase, copy: Copy, options: SourceOptions, progress: Progress | None = None) -> Job[CopyInfo]:
    """Open the source, and restore the copy from it."""
    progress = progress or ignore_progress
    database = core.with_keyspace(copy.space)

    def approve() -> None:
        if not copy.rows and not options.allow_empty:
            raise _NothingToRestore
        progress("committing", 0, 0)

    with ExitStack() as resources:
        source = yield from _open_source(database, options, partial(progress, "restoring"), resources)
        if options.ignore_placement:
            source.placement_rules = ()
        elif source.backup is None:
            with suppress(PermissionDenied):  # Another user's copy is placed like any data that this user writes.
                source.placement_rules = yield fetch_rules(database)
        try:
            yield from copy.run(database, source, progress, approve)
        except _NothingToRestore:
            raise BadInput((yield from _explain_empty(database, copy, source, progress))) from None
        except BadInput as error:
            if copy.is_missing and (number := (yield from _find_data(database, copy, source, progress))):
                raise BadInput(f"{error}; backup {number} has it, so select that with --backup {number}") from error
            raise
        other = None if copy.rows else (yield from _find_data(database, copy, source, progress))
    return CopyInfo(copy.rows, source.timestamp, source.time, source.backup, copy.notes, other, copy.expired)


def _explain_empty(database: KvDatabase, copy: Copy, source: Source, progress: Progress) -> Job[str]:
    if copy.expired:
        problem = "all of the selected keys have expired; pass --restart-ttls (restart_ttls=True) to bring them back"
    elif source.backup is None:
        problem = "the selection had no data at that time; check the name, or choose an earlier time or a backup"
    elif number := (yield from _find_data(database, copy, source, progress)):
        problem = (
            f"backup {source.backup} lacks the data; backup {number} has it, so select that with --backup {number}"
        )
    else:
        problem = f"the selection has no data in backup {source.backup} or in any other; check the name"
    return f"nothing was restored, because {problem}. To accept an empty copy, pass --allow-empty (allow_empty=True)"


def _find_data(database: KvDatabase, copy: Copy, source: Source, progress: Progress) -> Job[int | None]:
    """Return the number of a backup that has the data which `source` lacks. A failed search only loses this hint."""
    if isinstance(source, BackupSource):
        with suppress(BackupError):
            return (yield from _find_backup(source.repository, database.keyspace, copy.has_data, progress))
    return None


def _open_source(
    database: KvDatabase, options: SourceOptions, progress: Callable[[int, int], None], resources: ExitStack
) -> Job[Source]:
    at = options.at
    if options.source is None:
        snapshot: Snapshot = yield open_snapshot(database, at)
        resources.callback(snapshot.transaction.rollback)
        return HistorySource(snapshot, progress)
    if isinstance(at, timedelta):
        at = time_ago(at, database.context.wall_clock())
    repository = Repository(options.source, options.passphrase)
    target: RestoreTarget = yield partial(select_target, repository, at, options.backup)
    needed = target.chain[-1].cluster_version
    if needed > (version := (yield fetch_cluster_version(database))):
        raise BackupError(
            f"the backup is of cluster version {needed}, and this cluster has {version}; upgrade it first"
        )
    source = BackupSource(repository, target, database.keyspace, progress, resources)
    if isinstance(at, datetime):
        source.time = at.astimezone(UTC) - timedelta(seconds=target.precision)
    return source


def time_ago(age: timedelta, wall_time: float) -> datetime:
    """Return the time that has this age at `wall_time`, but none before 1970. Raises BadInput."""
    return as_datetime(max(0.0, wall_time - age_of(age, wall_time)))


def _find_backup(
    repository: Repository, keyspace: Keyspace, has_data: Callable[[BackupSource], Job[bool]], progress: Progress
) -> Job[int | None]:
    """Return the number of a backup for which `has_data` holds. Newer ones come first, and damaged ones are skipped."""
    manifests: list[Manifest] = yield lambda: list(repository.intact_manifests())
    extended = {each.base_id for each in manifests}
    bytes_read = 0
    for manifest in manifests:
        if bytes_read >= THOROUGH_BYTES and manifest.id in extended:
            continue
        with ExitStack() as resources, suppress(BackupError):
            chain: list[Manifest] = yield partial(repository.chain, manifest.number)
            target = RestoreTarget(chain, manifest.timestamp, 0.0, manifest.timestamp)
            report = partial(progress, f"nothing matches; searching backup {manifest.number}")
            source = BackupSource(repository, target, keyspace, report, resources)
            if (yield from has_data(source)):
                return manifest.number
            bytes_read += source.bytes_read
    return None
