"""`followers`: the lists, read from the nearest replica, and snapshots of the past; strictly serializable.

A snapshot is one more transaction of the history: it stands between the moment that it must not miss anything before
and its end; and the same time shows the same for ever. What is checked is owned by argosy/testing/checkers/serializability.py.
Read next: argosy/testing/workloads/list_append.py.
"""

from collections.abc import Callable
from random import Random

from argosy.node.base.coroutine import Coro
from argosy.testing.checkers.history import Outcome, Violation
from argosy.testing.checkers.serializability import TxnAttempt
from argosy.testing.workloads.list_append import LISTS_END, ListAppendWorkload, to_scan_step
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import Row

STALENESS_SECONDS = (0.0, 0.3, 1.0, 4.0)
CLOCK_ERROR_MARGIN = 0.07  # of the seconds of a staleness: more than any two clocks of a world differ by
RECENT_SNAPSHOTS_MAX = 50  # times that somebody may look at again

SnapshotResult = tuple[int, list[Row]]  # the time, and all rows in key order


class FollowerReadWorkload(ListAppendWorkload):
    """Lists, and looks at all of them as of some time; reads are answered by whoever is near."""

    name = "followers"

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        self._snapshots: dict[int, list[Row]] = {}

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """One transaction or look; now and then one is read at the leaders."""
        nearest_database = KvDatabase(database.router, timeout=database.timeout, nearest=self.rng.random() < 0.8)
        if self.rng.random() < 0.6:
            yield from super().step(client, nearest_database)
        else:
            yield from self._check_snapshot(client, nearest_database)

    def check(self) -> None:
        """That of the lists, with all looks in it."""
        super().check()
        if not self._snapshots:
            raise Violation("nobody took a snapshot even once")

    def _check_snapshot(self, client: int, database: KvDatabase) -> Coro[None]:
        """At a time at which somebody has looked, or as stale as may be."""
        read_ts, staleness = None, self.rng.choice(STALENESS_SECONDS)
        if self._snapshots and self.rng.random() < 0.3:
            read_ts, staleness = self.rng.choice(list(self._snapshots)[-RECENT_SNAPSHOTS_MAX:]), 0.0
        (begin, end, outcome, _), result = yield from self.run_operation(
            client, self._read_snapshot(database, read_ts, staleness)
        )
        if outcome is not Outcome.OK or result is None:
            return
        snapshot_ts, rows = result
        if self._snapshots.setdefault(snapshot_ts, rows) != rows:
            raise Violation(f"the time {snapshot_ts} shows {rows}, and has shown {self._snapshots[snapshot_ts]}")
        if read_ts is None:
            earliest_begin = begin - staleness * (1 + CLOCK_ERROR_MARGIN) - CLOCK_ERROR_MARGIN
            reader = -self.next_unique_id()  # it may stand before what its client did before
            self._checker.record(
                TxnAttempt(earliest_begin, end, outcome, reader, (to_scan_step(self.keys[0], LISTS_END, rows),))
            )

    def _read_snapshot(self, database: KvDatabase, read_ts: int | None, staleness: float) -> Coro[SnapshotResult]:
        """Everything that there is, in either order; then a little of it once more."""
        snapshot = yield from database.snapshot(read_ts, staleness)
        rows = sorted((yield from snapshot.scan(self.keys[0], LISTS_END, reverse=self.rng.random() < 0.5)))
        key = self.rng.choice(self.keys)
        if (yield from snapshot.get(key)) != dict(rows).get(key):
            raise Violation(f"{key.decode()} changed within a snapshot")
        return snapshot.timestamp, rows
