"""The `followers` workload: `lists` with follower reads and stale snapshots, checked for strict serializability.

A snapshot enters the history as a read-only transaction that begins at its staleness bound. Snapshots at the same
timestamp must always return the same rows.
"""

from collections.abc import Callable
from random import Random

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.config import KEY_BYTES_MAX
from argosy.testing.checkers.history import Outcome, Violation
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import Row
from tests.simulator.checkers.serializability import TxnAttempt
from tests.simulator.workloads.list_append import LISTS_END, ListAppendWorkload, to_scan_step

STALENESS_SECONDS = (0.0, 0.3, 1.0, 4.0)
CLOCK_ERROR_MARGIN = 0.07  # fraction of the staleness; more than any two simulated clock rates differ
RECENT_SNAPSHOTS_MAX = 50  # recent timestamps that may be read again

SnapshotResult = tuple[int, list[Row]]  # the timestamp, and all rows in key order


class FollowerReadWorkload(ListAppendWorkload):
    """List transactions and snapshots of all lists, mostly served by the nearest replica."""

    name = "followers"

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        self._snapshots: dict[int, list[Row]] = {}

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Run one transaction or snapshot read. Some of them read from the leaders."""
        nearest_database = KvDatabase(database.router, timeout=database.timeout, nearest=self.rng.random() < 0.8)
        if self.rng.random() < 0.6:
            yield from super().step(client, nearest_database)
        else:
            yield from self._check_snapshot(client, nearest_database)

    def check(self) -> None:
        """Check the list history, including the snapshots."""
        super().check()
        if not self._snapshots:
            raise Violation("no snapshot read succeeded")

    def _check_snapshot(self, client: int, database: KvDatabase) -> Coro[None]:
        """Read a snapshot, either at a timestamp that was read before or with a random staleness."""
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
            raise Violation(
                f"the snapshot at {snapshot_ts} returned {rows}, but earlier returned {self._snapshots[snapshot_ts]}"
            )
        if read_ts is None:
            earliest_begin = begin - staleness * (1 + CLOCK_ERROR_MARGIN) - CLOCK_ERROR_MARGIN
            # Use a new client id, because a stale read may precede the client's earlier operations.
            reader = -self.next_unique_id()
            self._checker.record(
                TxnAttempt(earliest_begin, end, outcome, reader, (to_scan_step(self.keys[0], LISTS_END, rows),))
            )

    def _read_snapshot(self, database: KvDatabase, read_ts: int | None, staleness: float) -> Coro[SnapshotResult]:
        """Scan all lists in a random direction, then check that a get in the same snapshot agrees."""
        snapshot = yield from database.snapshot(read_ts, staleness)
        rows = sorted((yield from snapshot.scan(self.keys[0], LISTS_END, reverse=self.rng.random() < 0.5)))
        key = self.rng.choice(self.keys)
        if (yield from snapshot.get(key)) != dict(rows).get(key):
            raise Violation(f"{key!r} changed within a snapshot")
        return snapshot.timestamp, rows


class LongKeyWorkload(FollowerReadWorkload):
    """The same transactions on keys up to the size limit, which share long prefixes and have many zero bytes."""

    name = "long-keys"

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        longest = KEY_BYTES_MAX - len(b"list-~00-000")
        common = b"\x00" + bytes(rng.choices(rng.choice((b"\x00", b"\x00\x01\xffk", b"k")), k=longest))
        lengths = [longest, *rng.sample(range(1, longest), len(self.keys) - 2), 0]
        stems = sorted(common[:length] + b"}" for length in lengths)
        self.keys = [b"list-%s%02d-000" % (stem, slot) for slot, stem in enumerate(stems)]
        self._current_keys = list(self.keys)
