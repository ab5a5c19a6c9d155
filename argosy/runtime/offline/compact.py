"""`argosy.compact`, which returns the free space in a stopped node's data directory to the file system.

Old versions are removed only by garbage collection through the Raft log, because all replicas must hold the same rows.
A single node is therefore started privately for one pass. The files of any node, and of its further stores,
are then rewritten.
"""

from collections.abc import Callable
from dataclasses import dataclass
from math import inf
from os import PathLike
from pathlib import Path
from typing import Final

from argosy.node.base.clock import wall_time
from argosy.node.base.coroutine import Coro
from argosy.node.base.pinned_path import PinnedPath, pinned
from argosy.node.protocol.ports import HousekeepingPort
from argosy.node.raftstore.store import Store
from argosy.node.storage.compaction import Progress, compact_files, directory_bytes
from argosy.node.storage.disk.data_dir import store_directories
from argosy.node.storage.recovery import open_stopped_node
from argosy.ranges.base.keys import SQL_SPACE, SYSTEM_SPACE
from argosy.ranges.placement.metadata.format import CatalogStorage
from argosy.ranges.placement.recovery.quarantine import affected_groups
from argosy.runtime.embedded import run_blocking
from argosy.runtime.housekeeping import local_catalog
from argosy.runtime.local_node import EMBEDDED_SETTINGS, LocalNode, NodeOptions
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.timestamps import fresh_timestamp
from argosy.txn.coordinator.intent_resolver import IntentResolver
from argosy.txn.gc.dropped_tables import DroppedTableCleaner
from argosy.txn.gc.holds import HoldMonitor
from argosy.txn.gc.safe_point import read_samples
from argosy.txn.gc.worker import GcWorker
from argosy.txn.protocol.config import NO_COLLECTION
from argosy.txn.protocol.errors import BadInput, Unavailable

TIMEOUT_SECONDS: Final = 60.0


@dataclass(frozen=True, slots=True)
class CompactInfo:
    """The size of the directory in bytes before and after a compaction.

    `collected` is false for a node of a cluster, whose old versions only the running cluster removes. `held` means that
    a backup's hold kept versions that were older than the retention period. `retention_seconds` is the period that was
    given, or else the stored one that was applied, or None.
    """

    size_before: int
    size_after: int
    collected: bool
    held: bool
    retention_seconds: float | None = None


def compact(
    directory: str | PathLike[str],
    *,
    retention_seconds: float | None = None,
    progress: Callable[[str, int, int], None] | None = None,
) -> CompactInfo:
    """Shrink a data directory that is not in use. It is safe to kill the process at any point.

    On a single node, overwritten and deleted values that are older than `retention_seconds` are removed first;
    0 removes all of them. The default is the stored retention period, which this never changes. Without either, all
    values are kept. `progress` is called with the name of the stage, the rows done, and their total or 0.

    Raises `DirectoryError` if the directory is in use, and `DiskError` if it is damaged or the disk has no room for a
    copy of the live data.
    """
    if retention_seconds is not None and not (isinstance(retention_seconds, (int, float)) and retention_seconds >= 0):
        raise BadInput(f"retention_seconds must be a number of seconds, 0 or more, not {retention_seconds!r}")
    with pinned(Path(directory).absolute()) as root:
        return _compact(root, retention_seconds, progress or (lambda stage, done, total: None))


def _compact(root: PinnedPath, retention_seconds: float | None, report: Progress) -> CompactInfo:
    stores = store_directories(root).values()
    with open_stopped_node(root, affected_groups) as node:
        size_before, own_id = sum(map(directory_bytes, stores)), node.identity.node
        members = {each.node for each in CatalogStorage(node.view).nodes() if each.state != "removed"}
        has_peers = len(stores) > 1 or any(each != own_id for each, _ in node.identity.routes)
        is_alone = members == {own_id} and not has_peers
    held = False
    if is_alone:
        report("collecting garbage", 0, 0)
        options = NodeOptions(root, retention=NO_COLLECTION, attachable=False)
        running = LocalNode(options, EMBEDDED_SETTINGS)
        with run_blocking(running, False, TIMEOUT_SECONDS) as db:
            if retention_seconds is None:
                retention_seconds = db.runner.run(_stored_period(db._core, running.store))
            held = db.runner.run(
                _collect(
                    db._core.with_keyspace(SYSTEM_SPACE),
                    running.housekeeping,
                    inf if retention_seconds is None else retention_seconds,
                )
            )
    for store in stores:
        compact_files(store, report)
    return CompactInfo(size_before, sum(map(directory_bytes, stores)), is_alone, held, retention_seconds)


def _stored_period(database: KvDatabase, store: Store) -> Coro[float | None]:
    """Wait until the catalog serves, and return its period. After a crash, only its log may have the latest one."""
    yield from fresh_timestamp(database.router, database.timeout)
    return local_catalog(store).stored_retention


def _collect(database: KvDatabase, housekeeping: HousekeepingPort, retention_seconds: float) -> Coro[bool]:
    """Run one pass of garbage collection without pauses (rules F5 and F6). Returns whether a hold limited it."""
    router = database.router
    if retention_seconds:
        samples, cutoff = (yield from read_samples(database)), wall_time() - retention_seconds
        safe_point = max((each.timestamp for each in samples if each.time <= cutoff), default=0)
    else:
        safe_point = yield from fresh_timestamp(router, database.timeout)
    limit = yield from HoldMonitor(database, wall_time, is_offline=True).limit()
    worker = GcWorker(router, IntentResolver(router), pause_seconds=0.0)
    is_complete = not safe_point or (yield from worker.collect(min(safe_point, limit)))
    # The worker's command passes over a key with a single value, even if an ending has deleted that (rule E14).
    if not (is_complete and (yield from housekeeping.remove_ended_keys())):
        raise Unavailable("garbage collection did not finish, so the files were left as they are; run it again")
    yield from DroppedTableCleaner(database.with_keyspace(SQL_SPACE), pause_seconds=0.0).resume(min(safe_point, limit))
    return limit < safe_point
