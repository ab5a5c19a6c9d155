"""The job that writes one full or incremental backup."""

import os
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import closing, suppress
from dataclasses import dataclass
from functools import partial
from math import ceil

from argosy.backup.export import Exporter, GcHold, call_pd, closed_timestamp, fetch_timeline, plan_streams
from argosy.backup.jobs import Job, Progress
from argosy.backup.manifest import BackupError, BackupInfo, Manifest, stored_users
from argosy.backup.repository import Repository, Staging, StrPath
from argosy.node.base.clock import wall_time
from argosy.node.base.errors import ArgosyError
from argosy.ranges.placement.protocol.access import GetAccessRules
from argosy.ranges.placement.protocol.admin import ClusterStatusResponse, GetClusterStatus
from argosy.txn.client.database import KvDatabase
from argosy.txn.gc.holds import HOLD_SECONDS_MAX
from argosy.txn.protocol.errors import BadInput, HistoryCollected

FULL_ADVICE = "start a new chain with --full (full=True in Python)"


@dataclass(frozen=True, slots=True)
class BackupOptions:
    """The arguments of `Database.backup`."""

    full: bool
    keep_history: float
    throttle: bool
    progress: Progress

    def __post_init__(self) -> None:
        if not isinstance(self.keep_history, (int, float)) or not 0 <= self.keep_history <= HOLD_SECONDS_MAX:
            raise BadInput(f"keep_history must be 0 to {HOLD_SECONDS_MAX} seconds, not {self.keep_history!r}")


def backup_job(database: KvDatabase, destination: StrPath, options: BackupOptions) -> Job[BackupInfo]:
    """Add a backup to the directory `destination`, and return its summary."""
    status: ClusterStatusResponse = yield call_pd(database, GetClusterStatus())
    if status.restore_marker:
        raise BackupError("this cluster holds an unfinished restore; run `argosy restore` again before backing it up")
    repository, backup_id = Repository(destination), os.urandom(16).hex()
    hold = GcHold(database, backup_id)
    with closing(Staging(repository)) as staging:
        yield staging.open
        number, previous = yield partial(_find_previous, repository, database.router.cluster.hex(), options.full)
        base = None if options.full else previous
        try:
            manifest = yield from _write(database, staging, hold, (backup_id, number), base, options)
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
    return manifest.info()


def _find_previous(repository: Repository, cluster_id: str, full: bool) -> tuple[int, Manifest | None]:
    """Return the number of the new backup, and the newest one so far. Unless `full` is set, that must be extensible."""
    numbers = repository.numbers()
    if not numbers:
        return 1, None
    try:
        previous = repository.chain(numbers[-1])[-1]
    except BackupError as error:
        if not full:
            raise BackupError(f"the last backup cannot be extended, so {FULL_ADVICE}: {error}") from error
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
    # A pass that has not seen the hold began before it was written, and so stays below the next timestamp (rule F6).
    yield hold.take(after or (yield closed_timestamp(database)))
    read_ts, time = (yield closed_timestamp(database)), wall_time()
    if read_ts <= after:
        raise BackupError(f"the database is older than its last backup, as an old copy would be; {FULL_ADVICE}")
    status = yield call_pd(database, GetClusterStatus())
    settings, version = status.settings.as_dict(), status.upgrade.version
    rules = yield call_pd(database, GetAccessRules())
    periods = yield fetch_timeline(database, after, read_ts, wall_time)  # This also logs the backup for audits.
    timeline = periods if after else ()
    streams = yield plan_streams(database)
    yield partial(staging.create_files, len(streams))
    try:
        yield from _copy(Exporter(database, streams, after, read_ts, hold, options.throttle), staging, options.progress)
    except HistoryCollected as error:
        raise _history_error(base, error.safe_point) from error
    *files, leases = [each.describe() for each in staging.writers]
    cluster_id, base_id = database.router.cluster.hex(), None if base is None else base.id
    manifest = Manifest(
        *identity, cluster_id, base_id, after, read_ts, time, settings, rules.enabled, stored_users(rules),
        tuple(files), timeline, version, leases, status.leader_preferences,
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


def _history_error(base: Manifest | None, safe_point: int) -> BackupError:
    if base is None:
        return BackupError(
            "garbage collection overtook the backup, which could not renew its hold because it was suspended or the "
            "cluster took no writes; run it again"
        )
    return BackupError(
        f"backup {base.number} (timestamp {base.timestamp}) is older than the GC safe point ({safe_point}), so an "
        f"incremental backup would miss deletes; {FULL_ADVICE}. To keep more history, give each backup --keep-history "
        "with the seconds until the next one, or start the nodes with a larger --retention-seconds"
    )
