"""The jobs that check a chain of backups, and load it into an empty cluster.

A marker in the placement driver says that the restore is unfinished. It names the source and timestamp, so that only
the same restore may be repeated over the rows, and the attempt, so that a repetition stops an earlier attempt.
"""

import os
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass, field
from datetime import datetime
from functools import partial
from typing import Final

from argosy.backup.dropped import DroppedSpans
from argosy.backup.export import SpanReader, call_pd, closed_timestamp
from argosy.backup.jobs import Job, Progress
from argosy.backup.leases import BackupLeases, LeaseLoader, under_lease
from argosy.backup.manifest import BackupError, Manifest
from argosy.backup.merge import ROW_OVERHEAD_BYTES, Sorter, Spool, merge_streams, visible_versions
from argosy.backup.placement import check_rules, fetch_rules, install_rules, rules_at
from argosy.backup.repository import Repository, Secret
from argosy.backup.scope import NOT_RESTORED, spans_without
from argosy.backup.selection import RestoreTarget, select_target
from argosy.backup.storage.base import StrPath, file_errors
from argosy.backup.verify import checked_blocks
from argosy.node.base.coroutine import Coro
from argosy.node.base.spans import after_prefix
from argosy.node.protocol.versions import CLUSTER_VERSIONS
from argosy.ranges.base.keys import (
    CODEC_RECORDS,
    COORDINATION_SPACE,
    ETCD_SPACE,
    MAX_KEY,
    POSTGRES_DEFAULTS,
    SQL_SPACE,
    SYSTEM_SPACE,
)
from argosy.ranges.base.timestamp import LOGICAL_BITS
from argosy.ranges.placement.protocol.access import AccessRules, GetAccessRules, SetAccessRules
from argosy.ranges.placement.protocol.admin import GetClusterStatus
from argosy.ranges.placement.protocol.backup import RESTORE_FLOOR_MAX, SetRestoreMarker
from argosy.ranges.placement.protocol.messages import SetRetention
from argosy.ranges.placement.protocol.rules import PlacementRule
from argosy.sql.storage.databases import POSTGRES_MARK
from argosy.sql.storage.key_notation import format_with_ids
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.range_delete import BatchedDelete
from argosy.txn.etcd.rows import restored_row
from argosy.txn.etcd.store import EtcdStore
from argosy.txn.evaluation.export import Version
from argosy.txn.protocol.errors import BadInput
from argosy.txn.protocol.reclaiming import SQL_CATALOG_PREFIX

CHUNK_BYTES: Final = 32 << 20  # The memory of one chunk. The pipeline of writes drains after each.
DATA_START: Final = bytes((SYSTEM_SPACE[0] + 1,))  # An empty cluster may have system keys.
_SOURCE_BYTES: Final = 24  # A marker starts with the cluster id and the timestamp of the source.
_CODECS: Final = (CODEC_RECORDS, after_prefix(CODEC_RECORDS))
# `argosy start --postgres-defaults` writes its key at once, and the record of a codec outlasts the items.
# The first write of SQL adds the mark, even if it only creates a user.
_MARKS: Final = [(each, each + b"\x00") for each in (POSTGRES_DEFAULTS, SQL_SPACE + POSTGRES_MARK)]
_IN_EMPTY_CLUSTER: Final = tuple(sorted((*NOT_RESTORED, *_MARKS, _CODECS)))
_SPACES_WITH_EXCLUSIONS: Final = frozenset(start[0] for start, _ in NOT_RESTORED)

Chunk = tuple[bytes, list[tuple[bytes, bytes]]]  # A key space, and rows within it.


@dataclass(frozen=True, slots=True)
class RestoreInfo:
    """The result of a restore, which wrote `rows` rows as of `timestamp` from the backup numbered `backup`.

    After a restore to a wall-clock time, the data may be up to `precision` seconds older than that time. `expired`
    keys were left out, because their TTL had run out since.
    """

    backup: int
    timestamp: int
    precision: float
    rows: int
    expired: int = 0


@dataclass(frozen=True, slots=True)
class RestoreOptions:
    """The arguments of `Database.restore`."""

    at: int | datetime | None
    backup: int | None
    timestamp_gap: int
    keep_settings: bool
    progress: Progress
    passphrase: Secret = field(repr=False)
    ignore_placement: bool = False
    restart_ttls: bool = False

    def __post_init__(self) -> None:
        if type(self.timestamp_gap) is not int or self.timestamp_gap < 0:
            raise BadInput(f"timestamp_gap must be an integer, 0 or more, not {self.timestamp_gap!r}")


def restore_job(database: KvDatabase, source: StrPath, options: RestoreOptions) -> Job[RestoreInfo]:
    """Check the cluster and the backup, and only then load it."""
    with ExitStack() as resources:
        restore = Restore(source, options, resources)
        yield from restore.select()
        yield restore.check_cluster(database)  # The refusal should not have to wait for a long verification.
        yield from restore.verify()
        return (yield from restore.load(database))


class Restore:
    """One restore. Run `select`, `verify` and `load` in that order. `resources` owns its files and its thread."""

    _target: RestoreTarget
    _leases: BackupLeases

    def __init__(self, source: StrPath, options: RestoreOptions, resources: ExitStack) -> None:
        self._repository, self._options, self._resources = Repository(source, options.passphrase), options, resources
        self._expiring = Sorter(resources)
        self._floor = self._bytes_read = self._total_bytes = 0
        self._has_etcd_keys = False

    def select(self) -> Job[None]:
        """Find the chain and the timestamp."""
        options = self._options
        self._target = yield partial(select_target, self._repository, options.at, options.backup)
        self._check_version(CLUSTER_VERSIONS.highest)
        self._leases = BackupLeases(self._repository, self._target, self._resources)
        self._total_bytes = sum(each.size for each in self._target.chain)
        self._floor = (self._target.newest_ts >> LOGICAL_BITS) + 1 + options.timestamp_gap
        if self._floor > RESTORE_FLOOR_MAX:
            raise BackupError(
                f"the timestamp gap is {self._floor - RESTORE_FLOOR_MAX} too large for a backup at timestamp "
                f"{self._target.newest_ts}; pass a smaller --timestamp-gap"
            )

    def verify(self) -> Job[None]:
        """Check every file of the chain, and collect its attachment rows and TTLs."""
        blocks, done = checked_blocks(self._repository, self._target.chain), 0
        while size := (yield partial(self._verify_block, blocks)):
            done += size
            self._options.progress("verifying", done, self._total_bytes)
        yield self._leases.finish
        self._bytes_read += sum(each.leases.size for each in self._target.chain if each.leases is not None)

    def _verify_block(self, blocks: Iterator[tuple[list[Version], int]]) -> int:
        versions, size = next(blocks, ([], 0))
        if versions and not self._has_etcd_keys and versions[-1][0] >= ETCD_SPACE:
            self._has_etcd_keys = any(key[:1] == ETCD_SPACE for key, _, _ in versions)
        self._leases.collect(versions)
        return size

    def _check_version(self, version: int) -> None:
        """Raise `BackupError` if the backup may hold rows that nodes at this cluster version do not understand."""
        needed = self._target.chain[-1].cluster_version
        if needed > version:
            raise BackupError(
                f"the backup is of cluster version {needed}, and the target supports only version {version}; restore "
                "with the newer release, into a new directory or a cluster whose upgrade is finalized"
            )

    def _source_id(self) -> bytes:
        return bytes.fromhex(self._target.chain[-1].cluster_id) + self._target.timestamp.to_bytes(8, "big")

    def check_cluster(self, database: KvDatabase) -> Coro[bytes]:
        """Return the cluster's marker. Raises `BackupError` unless it is empty or holds a part of this restore."""
        status = yield from call_pd(database, GetClusterStatus())
        marker: bytes = status.restore_marker
        self._check_version(status.upgrade.version)
        if marker and marker[:_SOURCE_BYTES] != self._source_id():
            raise BackupError(
                f"the target holds an unfinished restore of cluster {marker[:16].hex()}; finish that one with --time "
                f"{int.from_bytes(marker[16:_SOURCE_BYTES], 'big')}, or restore into a new cluster"
            )
        read_ts = yield from closed_timestamp(database)
        reader = SpanReader(database, spans_without(DATA_START, MAX_KEY, _IN_EMPTY_CLUSTER), 0, read_ts)
        while not marker and not reader.done:
            if versions := (yield from reader.next_page()).versions:
                raise BackupError(
                    f"the target is not empty: it holds the key {format_with_ids(versions[0][0])}; a restore never "
                    "overwrites data, so use a new cluster or directory"
                )
        if database.router.cluster.hex() == self._target.chain[-1].cluster_id:
            raise BackupError("the target is the cluster that was backed up; restore into a new cluster or directory")
        if status.lacks_tls and self._target.chain[-1].access_control:
            yield from self._require_gateway_only(database)
        yield from check_rules(database, self._placement_rules())
        return marker

    def _require_gateway_only(self, database: KvDatabase) -> Coro[None]:
        if (yield from self._access_rules(database)).needs_tls:
            raise BackupError(
                "the backup has access control, which the target cannot enforce without TLS; start its nodes with "
                "--tls-dir, or with --gateway-only to require passwords only at the gateways"
            )

    def _placement_rules(self) -> tuple[PlacementRule, ...]:
        return () if self._options.ignore_placement else rules_at(self._target)

    def _access_rules(self, database: KvDatabase) -> Coro[AccessRules]:
        rules: AccessRules = yield from call_pd(database, GetAccessRules())
        try:
            rules = self._target.chain[-1].added_to(rules)
        except ValueError as error:
            raise BackupError(f"the backup's users cannot be added to those of the target: {error}") from error
        return rules.replace(max_age=0) if self._options.keep_settings else rules

    def load(self, database: KvDatabase) -> Job[RestoreInfo]:
        """Mark the cluster, advance its oracle, write the users, settings and rows, and remove the marker."""
        target, marker, rows = self._target, self._source_id() + os.urandom(8), 0
        expected, rules = (yield self.check_cluster(database)), (yield self._access_rules(database))
        yield call_pd(database, SetRestoreMarker(expected, marker, self._floor))
        # The users come first, so the rows are always as protected as they were.
        if rules.users or rules.revoked_keys or rules.max_age:
            yield call_pd(database, SetAccessRules(rules))
        has_retention = (yield call_pd(database, GetClusterStatus())).stored_retention is not None
        for command in () if self._options.keep_settings else target.chain[-1].setting_commands():
            if not (has_retention and isinstance(command, SetRetention)):  # The user has chosen one for this cluster.
                yield call_pd(database, command)
        yield from install_rules(database, self._placement_rules(), self._options.progress)
        yield _forget_codecs(database)
        yield database.with_keyspace(SQL_SPACE).delete(POSTGRES_MARK)
        chunks = _chunks(self._rows())
        # A thread prepares the next chunk while the cluster writes this one.
        with ThreadPoolExecutor(1, "argosy-restore") as thread:
            upcoming = thread.submit(self._next_chunk, chunks)
            while (chunk := (yield upcoming.result)) is not None:
                done, upcoming = self._bytes_read, thread.submit(self._next_chunk, chunks)
                yield call_pd(database, SetRestoreMarker(marker, marker, 0))  # Another attempt may have taken over.
                rows += yield database.with_keyspace(chunk[0]).bulk_load(chunk[1])
                self._options.progress("restoring", done, self._total_bytes)
        loader = yield from self._load_expiring(database, marker)
        if self._has_etcd_keys:
            yield _forget_etcd_history(EtcdStore(database))
        yield call_pd(database, SetRestoreMarker(marker, b"", 0))
        if self._placement_rules():  # This ends the rules of later tables, whose ids the cluster will allocate again.
            yield fetch_rules(database)
        return RestoreInfo(
            target.chain[-1].number, target.timestamp, target.precision, rows + loader.written, loader.expired
        )

    def _load_expiring(self, database: KvDatabase, marker: bytes) -> Job[LeaseLoader]:
        """Write the keys that `_rows` has set aside. They come last, so that a restarted TTL loses little."""
        loader = LeaseLoader(database, self._leases.terms, self._expiring.by_key(), self._options.restart_ttls)
        with file_errors("read", "a temporary file"):
            while groups := (yield loader.next_round):
                yield call_pd(database, SetRestoreMarker(marker, marker, 0))
                yield loader.write(groups)
        return loader

    def _next_chunk(self, chunks: Iterator[Chunk]) -> Chunk | None:
        with file_errors("write", "a temporary file"):
            return next(chunks, None)

    def _versions(self, manifest: Manifest) -> Iterator[Version]:
        for versions, size in self._repository.blocks(manifest):
            self._bytes_read += size
            yield from versions

    def _rows(self) -> Iterator[Version]:
        """Yield the permanent rows. The SQL catalog and system keys come last, so that no table appears half filled."""
        merged = merge_streams([self._versions(each) for each in reversed(self._target.chain)], self._resources)
        catalog, system = Spool(self._resources), Spool(self._resources)
        dropped = DroppedSpans(self._target.timestamp)
        for version in visible_versions(merged, dropped):
            key = version[0]
            if key[0] in _SPACES_WITH_EXCLUSIONS and any(start <= key < end for start, end in NOT_RESTORED):
                continue
            if lease_id := self._leases.lease_of(version):
                # Locks, claims and registrations stay out, because their holders are not clients of the new cluster.
                if lease_id in self._leases.terms and key[:1] != COORDINATION_SPACE:
                    self._expiring.add(under_lease(version, lease_id))
            elif key < DATA_START:
                system.add(version)
            elif key.startswith(SQL_CATALOG_PREFIX):
                catalog.add(version)
            elif key[:1] == ETCD_SPACE:
                if key != ETCD_SPACE:  # That key holds the compacted revision, which `load` sets.
                    yield key, version[1], restored_row(version[2] or b"", version[1])
            else:
                yield version
        # Garbage collection could meet a false marker before the descriptor that refutes it has been restored.
        yield from (version for version in catalog.read() if version[0] not in dropped.false_markers)
        yield from system.read()


def _forget_codecs(database: KvDatabase) -> Coro[None]:
    """Delete the records of the target's empty mappings and queues, which do not describe the restored items."""
    batches = BatchedDelete(database.with_keyspace(COORDINATION_SPACE), _CODECS[0][1:], _CODECS[1][1:])
    while not batches.done:
        yield from batches.step()
    database.context.codec_checks.clear()


def _forget_etcd_history(store: EtcdStore) -> Coro[None]:
    """Make etcd clients that hold a revision of the source list their keys again (rule G7)."""
    yield from store.compact((yield from store.revision()))


def _chunks(versions: Iterable[Version]) -> Iterator[Chunk]:
    """Group rows into chunks of ascending keys that each lie in one key space."""
    rows: list[tuple[bytes, bytes]] = []
    previous, size = b"\x00", 0
    for key, _, value in versions:
        if rows and (size >= CHUNK_BYTES or key[0] != previous[0] or key < previous):
            yield previous[:1], rows
            rows, size = [], 0
        value = value or b""
        rows.append((key[1:], value))
        previous, size = key, size + len(key) + len(value) + ROW_OVERHEAD_BYTES
    if rows:
        yield previous[:1], rows
