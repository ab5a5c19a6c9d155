"""The `sql-scans` workload: repeated scans of a changing table, which the block cache serves (rules BC1 to BC4).

Each pushed-down query must agree with the plain rows of its snapshot. The MVCC model also checks every reply.
"""

from collections import Counter
from collections.abc import Callable
from random import Random

from argosy.node.base.coroutine import Coro
from argosy.sql.base.rows import Rows
from argosy.sql.storage.catalog_writes import FIRST_TABLE_ID
from argosy.sql.storage.key_encoding import PRIMARY_INDEX_ID, encode_value, index_prefix
from argosy.txn.client.database import KvDatabase
from argosy.txn.evaluation.blocks import BLOCK_KEYS_MIN
from tests.simulator.workloads.sql.connections import SessionWorkload, SimulatedSession, query

WRITES_PER_TRUNCATION = 150  # A truncation moves the rows away from the keys at which ranges are split.


class SqlScansWorkload(SessionWorkload):
    """Updates, inserts, deletes and truncations beside aggregates, filters and top rows."""

    name = "sql-scans"
    concurrency = 2

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        self._size = 2 * BLOCK_KEYS_MIN + 24
        prefix = index_prefix(FIRST_TABLE_ID, PRIMARY_INDEX_ID)
        self.keys = [prefix + encode_value(each) for each in (2, 4, self._size // 2, self._size - 4, self._size - 2)]
        self._load = f"INSERT INTO items SELECT n, n % 3, n FROM generate_series(0, {self._size}) n"
        table = "CREATE TABLE IF NOT EXISTS items (id int PRIMARY KEY, kind int, amount int)"
        self.schema = f"{table}; {self._load} ON CONFLICT DO NOTHING"
        self._writes = 0

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Run one random write, scan or comparison."""
        (work,) = self.rng.choices((self._write, self._scan, self._compare), (6, 3, 1))
        yield from self.run_operation(client, self._run(database, work))

    def finish(self, database: KvDatabase) -> Coro[None]:
        """Check the final state."""
        yield from self.retry_until_ok(lambda: self._run(database, self._compare))

    def _write(self, session: SimulatedSession) -> Coro[None]:
        key = self.rng.randrange(0, self._size, 1 + self._size // 40)
        statements = (
            f"UPDATE items SET amount = amount + 100 WHERE id IN ({key}, {self._size - key})",
            f"UPDATE items SET amount = amount + 1 WHERE id BETWEEN {key} AND {key + self._size // 16}",
            f"INSERT INTO items VALUES ({key}, NULL, 7) ON CONFLICT (id) DO UPDATE SET kind = 1",
            f"DELETE FROM items WHERE id = {key}",
        )
        self._writes += 1
        (text,) = self.rng.choices(statements, (6, 1, 4, 2))
        yield from query(session, text if self._writes % WRITES_PER_TRUNCATION else f"TRUNCATE items; {self._load}")

    def _scan(self, session: SimulatedSession) -> Coro[None]:
        yield from query(session, "SELECT sum(amount) FROM items")

    def _compare(self, session: SimulatedSession) -> Coro[None]:
        yield from query(session, "BEGIN ISOLATION LEVEL SERIALIZABLE READ ONLY")
        rows = yield from query(session, "SELECT * FROM items")
        low = self.rng.randrange(self._size)
        kinds = Counter(kind for _, kind, _ in rows if kind is not None)
        expected: dict[str, Rows] = {
            "count(*) FROM items": [(len(rows),)],
            "kind, count(*) FROM items WHERE kind >= 0 GROUP BY 1 ORDER BY 1": sorted(kinds.items()),
            "* FROM items ORDER BY amount DESC, id LIMIT 3": sorted(rows, key=lambda row: -row[2])[:3],
            f"* FROM items WHERE id > {low} AND kind = 1": [row for row in rows if row[0] > low and row[1] == 1],
        }
        for text, wanted in self.rng.sample(list(expected.items()), 2):
            if (found := (yield from query(session, f"SELECT {text}"))) != wanted:
                self._errors.append(f"SELECT {text} returned {found} instead of {wanted}")
        yield from query(session, "COMMIT")
