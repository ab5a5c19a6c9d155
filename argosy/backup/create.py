"""The job that writes one full or incremental backup."""

import os
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import closing, suppress
from dataclasses import dataclass, field, replace
from functools import partial
from math import ceil, inf

from argosy.backup.dropped import CATALOGS, DroppedSpans
from argosy.backup.export import (
    Exporter,
    GcHold,
    RangeUnavailable,
    call_pd,
    closed_timestamp,
    fetch_timeline,
    plan_streams,
    read_dropped,
)
from argosy.backup.jobs import Job, Progress
from argosy.backup.manifest import BackupError, BackupInfo, Manifest, stored_users
from argosy.backup.placement import fetch_rules
from argosy.backup.repository import Repository, Secret, Staging
from argosy.backup.storage.base import StrPath, Unreachable
from argosy.node.base.clock import wall_time
from argosy.node.base.coroutine import Coro
from argosy.node.base.errors import ArgosyError
from argosy.ranges.base.keys import SYSTEM_SPACE
from argosy.ranges.placement.protocol.access import GetAccessRules
from argosy.ranges.placement.protocol.admin import ClusterStatusResponse, GetClusterStatus
from argosy.txn.client.database import KvDatabase
from argosy.txn.gc.holds import HOLD_SECONDS_MAX, HOLDS_START, WORK_PREFIX
from argosy.txn.protocol.errors import BadInput, HistoryCollected, Unavailable

FULL_ADVICE = "start a new chain with --full (full=True in Python)"


class ChainEnded(BackupError):
    """The last backup cannot be extended, but a full one can follow it."""


@dataclass(frozen=True, slots=True)
class BackupOptions:
    """The arguments of `Database.backup`. Only a schedule knows `gap_max`, the longest usual time between backups."""

    full: bool
    keep_history: float
    throttle: bool
    progress: Progress
    passphrase: Secret = field(repr=False)
    retain: float | None
    gap_max: float = inf
    no_encryption: bool = False

    def __post_init__(self) -> None:
        if not isinstance(self.keep_history, (int, float)) or not 0 <= self.keep_history <= HOLD_SECONDS_MAX:
            raise BadInput(f"keep_history must be 0 to {HOLD_SECONDS_MAX} seconds, not {self.keep_history!r}")
        if self.retain is not None and not (isinstance(self.retain, (int, float)) and 0 <= self.retain < inf):
            raise BadInput(f"retain must be None or a number of seconds, not {self.retain!r}")
        if self.no_encryption and self.passphrase is not None:
            raise BadInput("a backup cannot have both a passphrase and --no-encryption (no_encryption=True in Python)")


def backup_job(database: KvDatabase, destination: StrPath, options: BackupOptions) -> Job[BackupInfo]:
    """Add a backup to `destination`, remove those that have expired, and return its summary."""
    if options.keep_history and database.context.read_only_ts:
        raise BadInput("a read-only database cannot keep its history for the next backup; leave out one of the options")
    repository = Repository(destination, options.passphrase)
    status: ClusterStatusResponse = yield call_pd(database, GetClusterStatus())
    if status.restore_marker:
        raise BackupError("this cluster holds an unfinished restore; run `argosy restore` again before backing it up")
    with closing(Staging(repository)) as staging:
        try:
            manifest = yield from _add(database, repository, staging, options)
        except GeneratorExit:
            raise
        except BaseException:
            yield staging.close  # Removing an upload may block.
            raise
        if options.retain is None:
            return manifest.info()
        removed = yield partial(staging.remove_expired, manifest.cluster_id, options.retain, options.gap_max)
    return replace(manifest.info(), removed=removed)


def _add(database: KvDatabase, repository: Repository, staging: Staging, options: BackupOptions) -> Job[Manifest]:
    """Write the next backup under a hold, and end the hold of the previous one."""
    backup_id = os.urandom(16).hex()
    hold = GcHold(database, backup_id)
    yield staging.open
    if options.passphrase is None and not options.no_encryption:
        yield partial(_require_plain, repository)
    find_previous = partial(_find_previous, repository, database.router.cluster.hex(), options.full)
    found: tuple[int, Manifest | None] = yield find_previous
    number, previous = found
    if previous is not None and not options.full and previous.timestamp == database.context.read_only_ts:
        return previous  # No writer has opened the directory since.
    try:
        manifest = yield from _write(
            database, staging, hold, (backup_id, number), None if options.full else previous, options
        )
    except GeneratorExit:
        raise
    except BaseException:
        with suppress(ArgosyError):
            yield hold.release()
        raise
    if not options.keep_history:
        yield hold.release()
    elif not (yield hold.take(manifest.timestamp, ceil(options.keep_history))):
        raise BackupError(f"backup {number} is complete, but the cluster did not confirm that it keeps its history")
    if previous is not None:
        yield GcHold(database, previous.id).release()  # It may have been taken with `keep_history`.
    return manifest


def release_foreign_holds(database: KvDatabase, repository: Repository) -> Job[None]:
    """End the holds of the backups that have another cluster id, as after a recovery. Nothing can extend those."""
    rows = yield database.with_keyspace(SYSTEM_SPACE).scan(HOLDS_START, WORK_PREFIX)
    held = {key.removeprefix(HOLDS_START) for key, _ in rows}
    manifests: list[Manifest] = (yield lambda: list(repository.intact_manifests())) if held else []
    for each in manifests:
        if each.id.encode() in held and each.cluster_id != database.router.cluster.hex():
            yield GcHold(database, each.id).release()


def _require_plain(repository: Repository) -> None:
    """Raise `BackupError` if the newest backup is encrypted."""
    if (number := repository.newest_if_encrypted()) is not None:
        raise BackupError(
            f"backup {number} in {repository.name} is encrypted; give a passphrase with --passphrase-file "
            "(passphrase= in Python, --backup-passphrase-file for a schedule), or take one backup with --full "
            "--no-encryption to continue in plain text"
        )


def _find_previous(repository: Repository, cluster_id: str, full: bool) -> tuple[int, Manifest | None]:
    """Return the number of the new backup, and the newest one so far. Unless `full` is set, that must be extensible."""
    numbers = repository.numbers()
    if not numbers:
        return 1, None
    try:
        previous = repository.manifest(numbers[-1]) if full else repository.chain(numbers[-1])[-1]
    except Unreachable:
        raise
    except BackupError as error:
        if not full:
            raise ChainEnded(f"the last backup cannot be extended, so {FULL_ADVICE}: {error}") from error
        return numbers[-1] + 1, None
    if previous.cluster_id != cluster_id and not full:
        raise BackupError(
            f"the last backup in {repository.name} is of cluster {previous.cluster_id}, and this is cluster "
            f"{cluster_id} (a restored or recovered cluster has a new id); use another directory, or {FULL_ADVICE}"
        )
    return numbers[-1] + 1, previous


def _write(
    database: KvDatabase,
    staging: Staging,
    hold: GcHold,
    identity: tuple[str, int],
    base: Manifest | None,
    options: BackupOptions,
) -> Job[Manifest]:
    """Choose the timestamp, write the data files, and commit the manifest."""
    after = 0 if base is None else base.timestamp
    # A rule keeps only the dropped storage that it has covered, and a table may be dropped just after the timestamp.
    yield fetch_rules(database)
    # A pass that has not seen the hold began before it was written, and so stays below the next timestamp (rule F6).
    yield hold.take(after or (yield closed_timestamp(database)))
    read_ts, time = (yield closed_timestamp(database)), wall_time()
    if read_ts <= after:
        raise BackupError(f"the database is older than its last backup, as an old copy would be; {FULL_ADVICE}")
    status = yield call_pd(database, GetClusterStatus())
    settings, version = status.settings.as_dict(), status.upgrade.version
    rules = yield call_pd(database, GetAccessRules())
    placement_rules = yield fetch_rules(database)
    periods = yield fetch_timeline(database, after, read_ts, wall_time)  # This also logs the backup for audits.
    timeline = periods if after else tuple(sorted(periods, key=lambda each: each[1])[-1:])  # for `latest_time`
    streams = yield plan_streams(database)
    yield partial(staging.create_files, len(streams), *identity, base)
    try:
        yield from _copy(Exporter(database, streams, after, read_ts, hold, options.throttle), staging, options.progress)
    except HistoryCollected as error:
        raise _history_error(base, error.safe_point) from error
    except RangeUnavailable as error:
        raise (yield _missing_data_error(database, error, read_ts, hold)) from None
    *files, leases = [each.describe() for each in staging.writers]
    unrestored_rows = yield staging.unrestored.total
    cluster_id, base_id = database.router.cluster.hex(), None if base is None else base.id
    manifest = Manifest(
        *identity, cluster_id, base_id, after, read_ts, time, settings, rules.enabled, stored_users(rules),
        tuple(files), timeline, version, leases, status.leader_preferences, staging.salt, rules.revoked_keys,
        status.fixed_pd_voters, rules.max_age, placement_rules, unrestored_rows, rules.checked_at == "gateways",
        status.stored_retention, status.snapshot_rate,
    )  # fmt: skip
    yield partial(staging.commit, manifest)
    return manifest


def _copy(exporter: Exporter, staging: Staging, progress: Progress) -> Job[None]:
    """Write all pages. A thread compresses and writes the previous ones while the next ones are read."""
    with ThreadPoolExecutor(1, "argosy-backup") as thread:
        written: Future[None] = thread.submit(staging.write, [])
        while not exporter.done:
            pages = yield exporter.next_pages()
            yield written.result
            written = thread.submit(staging.write, pages)
            progress("copying", exporter.bytes_read, 0)
        yield written.result


def _missing_data_error(database: KvDatabase, error: RangeUnavailable, read_ts: int, hold: GcHold) -> Coro[ArgosyError]:
    """Return the error that names the data of an unavailable range."""
    missing = database.router.range_cache.find(error.key)
    if missing is None:
        return Unavailable(str(error))
    dropped = DroppedSpans(read_ts)
    if not missing.start <= CATALOGS[0] < missing.end:
        with suppress(Unavailable):
            dropped = yield from read_dropped(database, read_ts, hold)
    problem = (
        f"the backup cannot read range {missing.group_id}, which holds {dropped.describe(missing.start, missing.end)}"
    )
    if dropped.keys.containing(error.key):
        return ChainEnded(f"{problem}; that data was dropped since the last backup, so {FULL_ADVICE}")
    return Unavailable(f"{problem}: {error}. If its nodes are lost, see `argosy recover`")


def _history_error(base: Manifest | None, safe_point: int) -> BackupError:
    if base is None:
        return BackupError(
            "garbage collection overtook the backup, which could not renew its hold because it was suspended or the "
            "cluster took no writes; run it again"
        )
    return ChainEnded(
        f"backup {base.number} (timestamp {base.timestamp}) is older than the GC safe point ({safe_point}), so an "
        f"incremental backup would miss deletes; {FULL_ADVICE}. To keep more history, give each backup --keep-history "
        "with the seconds until the next one, or start the nodes with a larger --retention-seconds. A chain "
        "also ends when a lost range is given up"
    )
