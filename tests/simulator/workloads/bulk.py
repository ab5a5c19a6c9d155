"""The `bulk` workload: bulk loads that are large enough for rule C2b, among reads, transactions and watches."""

from argosy.node.base.coroutine import Coro, Gather
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.evaluation.sorted_writes import SORTED_WRITES_MIN
from tests.simulator.workloads.watches import WatchWorkload

SLOTS = 2 * SORTED_WRITES_MIN  # keys after each split candidate, so that no split makes a load small
GROUPS = 3  # The loads go to few places, so that they meet each other.


class BulkWorkload(WatchWorkload):
    """The `watches` workload, in which a load now and then races with readers and writers of its keys.

    The MVCC model checks that no load lands below a read or under an intent, and that each of its transactions is
    written completely and once. The watches check that they see every version.
    """

    name = "bulk"

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Run a step of `watches`, or a load and its rivals."""
        if self.rng.random() < 0.75:
            yield from super().step(client, database)
            return
        group = self.rng.choice(self.keys[:GROUPS])
        keys = [group + b"+%02d" % slot for slot in range(SLOTS)]
        # After a gap, rule C2b seeks each key.
        chosen = keys[:1] + keys[-SORTED_WRITES_MIN:] if self.rng.random() < 0.4 else keys[: SORTED_WRITES_MIN + 4]
        rows = [(key, b"%d" % self.next_unique_id()) for key in chosen]
        key = self.rng.choice(chosen)
        operations = (
            database.bulk_load(rows) if self.rng.random() < 0.5 else self._load_across_ranges(database, rows),
            self.run_txn_once(database, lambda transaction: self._write_across_ranges(transaction, key)),
            self._read(database, chosen),
        )
        yield Gather(tuple(self.run_operation(client, each) for each in operations))

    def _load_across_ranges(self, database: KvDatabase, rows: list[tuple[bytes, bytes]]) -> Coro[None]:
        def body(transaction: KvTransaction) -> Coro[None]:
            yield from transaction.get_many([key for key, _ in rows])
            transaction.write_many({**dict(rows), self.keys[-1]: self._random_value()})

        yield from self.run_txn_once(database, body)

    def _write_across_ranges(self, transaction: KvTransaction, key: bytes) -> Coro[None]:
        yield from transaction.get(self.keys[-1])
        transaction.put(key, self._random_value())
        transaction.put(self.keys[-2], self._random_value())

    def _read(self, database: KvDatabase, keys: list[bytes]) -> Coro[None]:
        for _ in range(3):
            first = self.rng.choice(keys)
            if self.rng.random() < 0.5:
                yield from database.get(first)
            else:
                yield from database.scan(first, first + b"\xff")
