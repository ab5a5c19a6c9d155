"""`crowd`: several operations of each client at the same moment, of every kind, on a handful of keys.

Whatever can come between two others does so here. Its own check is a weak one: nobody sees a value that was never
written, or whose writer was told that it was not. That each answer was right is checked by what nodes said
(argosy/testing/sim/mvcc_model.py). Read next: argosy/testing/workloads/follower_reads.py.
"""

from collections.abc import Callable, Iterable
from random import Random
from typing import Any

from argosy.node.base.coroutine import Coro, Gather, Sleep
from argosy.testing.checkers.history import Outcome, Violation
from argosy.testing.workloads.base import Workload
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction

KEYS = 8
CONCURRENT_OPS_MAX = 6  # operations of one client
KEYS_PER_TXN_MAX = 3  # keys of one transaction
THINK_SECONDS = (0.0, 0.0, 0.0, 1.0)  # after each of its reads, at most: others come between
# puts, reads, changes, looks; with many looks, they push puts back (C1)
OPERATION_MIXES = ((3, 2, 5, 1),) * 3 + ((6, 0, 3, 6),)


class ContentionWorkload(Workload):
    """Every write has a value of its own."""

    name = "crowd"

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        self.keys = [b"crowd-%d" % number for number in range(KEYS)]
        self._mix = rng.choice(OPERATION_MIXES)
        self._observed: set[bytes | None] = {None}
        self._write_outcomes: dict[bytes | None, Outcome] = {None: Outcome.OK}
        self._commit_timestamps: list[int] = []  # timestamps of commits

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Some operations at once."""
        nearest_database = KvDatabase(database.router, timeout=database.timeout, nearest=True)
        operations = self.rng.choices(
            (self._put, self._read, self._read_modify_write, self._read_snapshot), self._mix, k=CONCURRENT_OPS_MAX
        )
        coroutines = [operation(client, self.rng.choice((database, nearest_database))) for operation in operations]
        yield from Gather(tuple(coroutines[: self.rng.randint(1, CONCURRENT_OPS_MAX)]))

    def finish(self, database: KvDatabase) -> Coro[None]:
        """Read every key once more."""
        _, values = yield from self.retry_until_ok(lambda: database.get_many(self.keys))
        self._observed.update(values)

    def check(self) -> None:
        """All that was seen was written."""
        for value in self._observed:
            if self._write_outcomes.get(value, Outcome.FAILED) is Outcome.FAILED:
                raise Violation(f"{value!r} was seen, but nobody wrote it, or who did was told that he had not")

    def _put(self, client: int, database: KvDatabase) -> Coro[None]:
        key, value = self.rng.choice(self.keys), self._new_value()
        (_, _, self._write_outcomes[value], _), _ = yield from self.run_operation(client, database.put(key, value))

    def _read(self, client: int, database: KvDatabase) -> Coro[None]:
        """One key, several, or a scan."""
        first, last = sorted(self.rng.sample(self.keys, 2))
        if self.rng.random() < 0.5:
            _, value = yield from self.run_operation(client, database.get(first))
            self._observed.add(value)
        else:
            _, rows = yield from self.run_operation(client, self.random_scan(database, first, last))
            self._record_rows(rows)

    def _read_snapshot(self, client: int, database: KvDatabase) -> Coro[None]:
        """As it is, or was at a commit of a moment ago: others that began before it may still be at work."""
        read_ts = self.rng.choice([None, *self._commit_timestamps[-3:]])

        def look() -> Coro[Any]:
            snapshot = yield from database.snapshot(read_ts)
            return (yield from snapshot.scan(self.keys[0], self.keys[-1] + b"\x00"))

        _, rows = yield from self.run_operation(client, look())
        self._record_rows(rows)

    def _read_modify_write(self, client: int, database: KvDatabase) -> Coro[None]:
        """Read some keys, write some: the same ones, or others."""
        read = self.rng.sample(self.keys, self.rng.randint(0, KEYS_PER_TXN_MAX))
        write = self.rng.sample(read or self.keys, 1) + self.rng.sample(self.keys, self.rng.randint(0, 2))
        values = {key: self._new_value() for key in write}
        think_seconds = self.rng.random() * self.rng.choice(THINK_SECONDS)

        def body(transaction: KvTransaction) -> Coro[None]:
            for key in read:
                self._observed.add((yield from transaction.get(key)))
                yield Sleep(think_seconds)
            for key, value in values.items():
                transaction.put(key, value)

        (_, _, outcome, _), commit_ts = yield from self.run_operation(client, self.run_txn_once(database, body))
        self._write_outcomes.update(dict.fromkeys(values.values(), outcome))
        if commit_ts:
            self._commit_timestamps.append(commit_ts)

    def _new_value(self) -> bytes:
        """A fresh one, which somebody may see before its writer is told anything."""
        value = b"%d" % self.next_unique_id()
        self._write_outcomes[value] = Outcome.UNKNOWN
        return value

    def _record_rows(self, rows: Iterable[tuple[bytes, bytes]] | None) -> None:
        self._observed.update(value for _, value in rows or ())
