"""Self-checking workloads. A run calls `prepare`, many concurrent `step`s, `finish` and `check`.

Workloads are coroutines over txn/client/database.py, so simulated and real nodes can run the same ones. Their base
class is in argosy/testing/workloads/base.py, and `WORKLOADS` maps their names to them:

    adds        adds.py             adds with bounds in transactions; each acts like a read and a write
    backups     backups.py          full and incremental backups under writes and GC; each restores the exact data
    bank        bank.py             transfers between accounts; every snapshot, even a past one, has the same total
    blobs       registers.py        `registers` with values up to the size limit; linearizable
    bulk        bulk.py             `watches` with large bulk loads; none lands below a read or under an intent
    counters    counters.py         increments in retried transactions; none is lost or applied twice
    crowd       contention.py       concurrent operations of every kind on a few keys; checked by the MVCC model
    cycle       cycle.py            dependent reads reorder a ring of pointers; every snapshot shows one ring
    drops       drops.py            `backups` while tables are dropped; rows are cleared, but not too early
    etcd        etcd.py             all etcd requests, leases and watches; revisions are unique and follow real time
    expiry      expiry.py           writes that set, keep and remove TTLs race with expiry; checked by a replay
    followers   follower_reads.py   `lists` with follower reads and historical snapshots; strictly serializable
    holds       holds.py            long transactions; active ones hold back collection, and idle ones do not
    lists       list_append.py      reads, scans and appends over several lists; strictly serializable
    locks       recipes/            locks, semaphores and barriers; holders are exclusive, and paused ones are fenced
    long-keys   follower_reads.py   `followers` on keys of up to 4,096 bytes with long common prefixes
    queues      recipes/            a work queue and unique ids; every item is consumed exactly once
    registers   registers.py        every kind of operation on single keys; linearizable
    sets        sets.py             inserts into spans that are being scanned; no element is lost
    sql         sql/                transfers between SQL rows, while indexes are built and dropped
    sql-code    sql/                stored code that waits for locks while its table changes; no row is lost
    sql-keys    sql/                foreign keys and generated keys; no orphan, and no value is generated twice
    sql-undo    sql/                reads as of a time, and restores; nothing is too new, and a copy is whole or absent
    sql-shards  sql/                hash-sharded keys and their conversion; every key gives the same rows, in order
    sql-scans   sql/                repeated scans beside writes; cached columns agree with the stored rows
    sql-locks   sql/                advisory locks whose leases end; one holder at a time, and its writes are fenced
    sql-mixed   sql/                rows, jobs, keys and guards in one transaction; each order ships at most once
    sql-triggers sql/               functions and triggers; a ledger explains each balance
    sql-notify  sql/                LISTEN and NOTIFY; each commit arrives once and in order, or the listener is dropped
    sql-rows    sql/                row locks at both isolation levels; no update is lost, and constraints hold
    sql-schema  sql/                ALTER TABLE, TRUNCATE and loads under writes; constraints hold, no row is lost
    sql-catalog sql/                concurrent schema changes; each gateway's pg_class equals the stored descriptors
    sql-temp    sql/                temporary tables; they stay private, and go when their gateway has died
    sql-watch   sql/                `sql-schema` under table watches; a copy equals its table after every commit
    ttl         ttl_leases.py       leases and attached keys; none expires early, and its keys go with it atomically
    turns       counters.py         `counters` with long queues on few keys, and clients that stall or give up
    versions    versions.py         conditional puts, adds, fresh commits and tickets; every reported outcome is true
    watches     watches.py          watches under all kinds of writes; every version arrives once and in order
"""

from collections.abc import Callable
from random import Random

from argosy.testing.workloads.base import Workload
from tests.simulator.workloads.adds import AddWorkload
from tests.simulator.workloads.backups import BackupWorkload
from tests.simulator.workloads.bank import BankWorkload
from tests.simulator.workloads.bulk import BulkWorkload
from tests.simulator.workloads.contention import ContentionWorkload
from tests.simulator.workloads.counters import CounterWorkload, TurnWorkload
from tests.simulator.workloads.cycle import CycleWorkload
from tests.simulator.workloads.drops import DropWorkload
from tests.simulator.workloads.expiry import ExpiryWorkload
from tests.simulator.workloads.follower_reads import FollowerReadWorkload, LongKeyWorkload
from tests.simulator.workloads.holds import HoldWorkload
from tests.simulator.workloads.list_append import ListAppendWorkload
from tests.simulator.workloads.recipes.locks import LockWorkload
from tests.simulator.workloads.recipes.queues import QueueWorkload
from tests.simulator.workloads.registers import BlobWorkload, RegisterWorkload
from tests.simulator.workloads.sets import SetWorkload
from tests.simulator.workloads.ttl_leases import TtlLeaseWorkload
from tests.simulator.workloads.versions import VersionWorkload
from tests.simulator.workloads.watches import WatchWorkload
lazy from tests.simulator.workloads.etcd import EtcdWorkload
lazy from tests.simulator.workloads.sql.advisory import AdvisoryLockWorkload
lazy from tests.simulator.workloads.sql.catalog import CatalogWorkload
lazy from tests.simulator.workloads.sql.keys import SqlKeysWorkload
lazy from tests.simulator.workloads.sql.mixed import MixedWorkload
lazy from tests.simulator.workloads.sql.notifications import NotificationWorkload
lazy from tests.simulator.workloads.sql.row_locks import RowLockWorkload
lazy from tests.simulator.workloads.sql.scans import SqlScansWorkload
lazy from tests.simulator.workloads.sql.schema import SqlSchemaWorkload
lazy from tests.simulator.workloads.sql.shards import SqlShardsWorkload
lazy from tests.simulator.workloads.sql.table_watches import TableWatchWorkload
lazy from tests.simulator.workloads.sql.temporary import TemporaryTableWorkload
lazy from tests.simulator.workloads.sql.transfers import SqlWorkload
lazy from tests.simulator.workloads.sql.triggers import TriggerWorkload
lazy from tests.simulator.workloads.sql.undo import SqlUndoWorkload
lazy from tests.simulator.workloads.sql.waiting_code import WaitingCodeWorkload

__all__ = ["WORKLOADS", "Workload"]


def _create_etcd_workload(rng: Random, clock: Callable[[], float]) -> Workload:
    return EtcdWorkload(rng, clock)


def _create_sql_workload(rng: Random, clock: Callable[[], float]) -> Workload:
    """Import the workload on demand, because it needs a SQL parser that users of `argosy.testing` may lack."""
    return SqlWorkload(rng, clock)


def _create_sql_undo_workload(rng: Random, clock: Callable[[], float]) -> Workload:
    return SqlUndoWorkload(rng, clock)


def _create_sql_shards_workload(rng: Random, clock: Callable[[], float]) -> Workload:
    return SqlShardsWorkload(rng, clock)


def _create_sql_keys_workload(rng: Random, clock: Callable[[], float]) -> Workload:
    return SqlKeysWorkload(rng, clock)


def _create_sql_locks_workload(rng: Random, clock: Callable[[], float]) -> Workload:
    return AdvisoryLockWorkload(rng, clock)


def _create_sql_triggers_workload(rng: Random, clock: Callable[[], float]) -> Workload:
    return TriggerWorkload(rng, clock)


def _create_sql_notify_workload(rng: Random, clock: Callable[[], float]) -> Workload:
    return NotificationWorkload(rng, clock)


def _create_sql_rows_workload(rng: Random, clock: Callable[[], float]) -> Workload:
    return RowLockWorkload(rng, clock)


def _create_sql_schema_workload(rng: Random, clock: Callable[[], float]) -> Workload:
    return SqlSchemaWorkload(rng, clock)


def _create_sql_catalog_workload(rng: Random, clock: Callable[[], float]) -> Workload:
    return CatalogWorkload(rng, clock)


def _create_sql_temp_workload(rng: Random, clock: Callable[[], float]) -> Workload:
    return TemporaryTableWorkload(rng, clock)


def _create_sql_mixed_workload(rng: Random, clock: Callable[[], float]) -> Workload:
    return MixedWorkload(rng, clock)


def _create_sql_watch_workload(rng: Random, clock: Callable[[], float]) -> Workload:
    return TableWatchWorkload(rng, clock)


def _create_sql_code_workload(rng: Random, clock: Callable[[], float]) -> Workload:
    return WaitingCodeWorkload(rng, clock)


def _create_sql_scans_workload(rng: Random, clock: Callable[[], float]) -> Workload:
    return SqlScansWorkload(rng, clock)


WORKLOADS: dict[str, Callable[[Random, Callable[[], float]], Workload]] = {
    **{
        each.name: each
        for each in (
            BankWorkload,
            CounterWorkload,
            ContentionWorkload,
            CycleWorkload,
            FollowerReadWorkload,
            ListAppendWorkload,
            RegisterWorkload,
            SetWorkload,
        )
    },
    "sql": _create_sql_workload,
    "versions": VersionWorkload,
    "ttl": TtlLeaseWorkload,
    "watches": WatchWorkload,
    "locks": LockWorkload,
    "queues": QueueWorkload,
    "sql-keys": _create_sql_keys_workload,
    "turns": TurnWorkload,
    "sql-schema": _create_sql_schema_workload,
    "bulk": BulkWorkload,
    "backups": BackupWorkload,
    "etcd": _create_etcd_workload,
    "sql-locks": _create_sql_locks_workload,
    "sql-rows": _create_sql_rows_workload,
    "long-keys": LongKeyWorkload,
    "blobs": BlobWorkload,
    "sql-triggers": _create_sql_triggers_workload,
    "sql-notify": _create_sql_notify_workload,
    "sql-temp": _create_sql_temp_workload,
    "sql-catalog": _create_sql_catalog_workload,
    "sql-mixed": _create_sql_mixed_workload,
    "sql-watch": _create_sql_watch_workload,
    "sql-code": _create_sql_code_workload,
    "drops": DropWorkload,
    "holds": HoldWorkload,
    "sql-shards": _create_sql_shards_workload,
    "sql-undo": _create_sql_undo_workload,
    "sql-scans": _create_sql_scans_workload,
    "expiry": ExpiryWorkload,
    "adds": AddWorkload,
}
