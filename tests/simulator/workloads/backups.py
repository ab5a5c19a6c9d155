"""The `backups` workload: chains of full and incremental backups, while clients write and garbage collection runs.

The backups use the real hold, pages and merge, with lists in place of files. Garbage collection keeps only a second of
history, so a backup that dawdles depends on its hold.
"""

from collections.abc import Callable
from contextlib import ExitStack
from random import Random
from typing import NamedTuple

from argosy.backup.dropped import DroppedSpans
from argosy.backup.export import Exporter, GcHold, closed_timestamp, plan_streams
from argosy.backup.merge import merge_streams, visible_versions
from argosy.node.base.coroutine import Coro, Sleep, Spawn
from argosy.ranges.base.keys import SYSTEM_SPACE
from argosy.ranges.base.timestamp import TIMESTAMP_MAX
from argosy.ranges.routing.router import Router
from argosy.ranges.state.version_rows import (
    VERSION_VALUE,
)
from argosy.testing.checkers.history import Violation
from argosy.testing.sim.mvcc_model import MvccModel, Versions
from argosy.testing.workloads.base import Workload
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.coordinator.intent_resolver import IntentResolver
from argosy.txn.evaluation.export import Version
from argosy.txn.gc.holds import HoldMonitor
from argosy.txn.gc.safe_point import SafePointTracker
from argosy.txn.gc.worker import GcWorker
from argosy.txn.protocol.config import Retention
from argosy.txn.protocol.errors import OPERATION_ERRORS, HistoryCollected

KEYS = 16
RETENTION = Retention(1.0, 0.25)
HOLD_SECONDS = 10
SLOW_SECONDS = 2.5  # A backup may wait this long before it reads, or before the next one begins.


class _Backup(NamedTuple):
    """The versions in (after, timestamp], or the values at `timestamp` if `after` is 0."""

    after: int
    timestamp: int
    versions: list[Version]


class BackupWorkload(Workload):
    """Client 0 takes backups while the others write. The MVCC model says what each backup must restore."""

    name = "backups"
    checked_prefix = b"b"

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        self.keys = [b"b%02d" % number for number in range(KEYS)]
        self._model = MvccModel()
        self._chains: list[list[_Backup]] = [[]]
        self._problem = ""
        self._collecting = True

    def attach_model(self, model: MvccModel) -> None:
        """Keep the model, because only it knows the writes whose outcome no client has learned."""
        self._model = model

    def gc_limit(self, router: Router) -> Coro[int]:
        """Respect the holds, as every collector must (rule F6)."""
        try:
            return (yield from HoldMonitor(KvDatabase(router, SYSTEM_SPACE), self.clock).limit())
        except OPERATION_ERRORS:
            return 0

    def prepare(self, database: KvDatabase) -> Coro[None]:
        """Start a collector with a short retention period."""
        router = database.router
        tracker = SafePointTracker(router, GcWorker(router, IntentResolver(router)), RETENTION, self.clock)
        yield Spawn(tracker.run(lambda: self._collecting))

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Take a backup, or write."""
        if client == 0:
            yield from self.run_operation(client, self._back_up(database))
            yield Sleep(self.rng.choice((0.0, 0.0, 0.0, 0.1, SLOW_SECONDS)))
        elif self.rng.random() < 0.3:
            yield from self.run_operation(client, database.put(self.rng.choice(self.keys), self._value()))
        else:
            yield from self.run_operation(client, self.run_txn_once(database, self._write))

    def finish(self, database: KvDatabase) -> Coro[None]:
        """Check that the holds of failed and abandoned backups expire."""
        self._collecting = False
        monitor = HoldMonitor(database.with_keyspace(SYSTEM_SPACE), self.clock)
        _, limit = yield from self.retry_until_ok(monitor.limit)
        if limit != TIMESTAMP_MAX:
            yield Sleep(HOLD_SECONDS + 2.0)
            _, limit = yield from self.retry_until_ok(monitor.limit)
        if limit != TIMESTAMP_MAX:
            self._problem = f"a hold at {limit} has not expired (rule F6)"

    def check(self) -> None:
        """Check each chain at the timestamp of every backup, and at some timestamps in between."""
        if self._problem:
            raise Violation(self._problem)
        history = {key: rows for key, rows in self._model.versions().items() if key.startswith(self.keyspace)}
        for chain in self._chains:
            for count, backup in enumerate(chain, 1):
                between = sorted({ts for _, ts, _ in backup.versions})[:3] if backup.after else []
                for timestamp in (backup.timestamp, *between):
                    restored, expected = _restore(chain[:count], timestamp), self._state_at(history, timestamp)
                    if wrong := sorted(
                        {
                            each
                            for each in restored ^ expected
                            if each[0].startswith(self.keyspace + self.checked_prefix)
                        }
                    ):
                        raise Violation(f"backup {count} of a chain differs from the data at {timestamp} in {wrong}")

    def _state_at(self, history: Versions, timestamp: int) -> set[Version]:
        newest = {key: max((ts for ts in rows if ts <= timestamp), default=0) for key, rows in history.items()}
        return {
            (key, ts, history[key][ts][VERSION_VALUE]) for key, ts in newest.items() if ts and not history[key][ts][0]
        }

    def _value(self) -> bytes:
        return b"%d" % self.next_unique_id()

    def _write(self, transaction: KvTransaction) -> Coro[None]:
        yield from transaction.get(self.rng.choice(self.keys))
        yield Sleep(self.rng.choice((0.0, 0.2)))  # A backup may pass between the start and the commit.
        for key in self.rng.sample(self.keys, self.rng.randint(1, 4)):
            if self.rng.random() < 0.3:
                transaction.delete(key)
            else:
                transaction.put(key, self._value())

    def _back_up(self, database: KvDatabase) -> Coro[None]:
        if self.rng.random() < 0.15 or len(self._chains[-1]) >= 10:
            self._chains.append([])
        chain, hold, started_at = self._chains[-1], GcHold(database, str(self.next_unique_id())), self.clock()
        after = chain[-1].timestamp if chain else 0
        is_held = yield from hold.take(after or (yield from closed_timestamp(database)), HOLD_SECONDS)
        read_ts = yield from closed_timestamp(database)
        streams = yield from plan_streams(database)
        if self.rng.random() < (0.1 if after else 0.5):
            yield Sleep(SLOW_SECONDS)
        exporter = Exporter(database, streams, after, read_ts, hold, throttle=True)
        files: list[list[Version]] = [[] for _ in range(len(streams) + 1)]
        try:
            while not exporter.done:
                for index, versions in (yield from exporter.next_pages()):
                    files[index] += versions
        except HistoryCollected as error:
            if is_held and not after and self.clock() - started_at < HOLD_SECONDS:
                self._problem = f"the safe point {error.safe_point} passed a held backup at {read_ts} (rule F6)"
            self._chains.append([])
            outcome = "collected"
        else:
            chain.append(_Backup(after, read_ts, [version for file in files[:-1] for version in file]))
            outcome = "incremental" if after else "full"
        self.count(outcome)
        if self.rng.random() < 0.98:  # Otherwise the backup's process has died.
            yield from hold.release()


def _restore(chain: list[_Backup], timestamp: int) -> set[Version]:
    with ExitStack() as resources:
        merged = merge_streams([iter(each.versions) for each in chain[::-1]], resources)
        return set(visible_versions(merged, DroppedSpans(timestamp)))
