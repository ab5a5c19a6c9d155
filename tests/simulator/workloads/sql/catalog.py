"""The `sql-catalog` workload: gateways change the schema concurrently, and compare pg_class with the stored keys."""

from collections.abc import Callable
from random import Random

from argosy.node.base.coroutine import Coro, Sleep
from argosy.sql.storage.key_encoding import CHANGE_LOG_KEY, TABLES_PREFIX, table_key
from argosy.testing.checkers.history import Violation
from argosy.txn.client.database import KvDatabase
from tests.simulator.workloads.recipes.base import RecipeWorkload
from tests.simulator.workloads.sql.connections import GatewayWorkload, SimulatedSession, query

TABLE_COUNT = 12
CHANGES = (
    "CREATE TABLE IF NOT EXISTS {table} (id integer PRIMARY KEY)",
    "ALTER TABLE IF EXISTS {table} ADD COLUMN c{number} integer",
    "DROP TABLE IF EXISTS {table}",
)
LISTING = "SELECT relname, relnatts FROM pg_class WHERE relnamespace = 2200 AND relkind = 'r' ORDER BY 1"


class CatalogWorkload(GatewayWorkload, RecipeWorkload):
    """Transactions with schema changes, which check each gateway's mirror of the catalog (rules SC1 and SC2)."""

    name = "sql-catalog"

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        self.keys = [CHANGE_LOG_KEY, TABLES_PREFIX, table_key("t5")]

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Run one transaction."""
        session = self._gateways.connect(database, {}, has_defaults=self.rng.random() < 0.5)
        yield from self.run_operation(client, self._transaction(session))
        yield from session.close()

    def finish(self, database: KvDatabase) -> Coro[None]:
        """Run a last transaction, now that the faults have ended."""
        yield from self.step(0, database)

    def check(self) -> None:
        """Do nothing, since each transaction has made its own comparisons."""

    def _transaction(self, session: SimulatedSession) -> Coro[None]:
        change = self.rng.choice(CHANGES).format(
            table=f"t{self.rng.randrange(TABLE_COUNT)}", number=self.next_unique_id()
        )
        yield from query(session, f"BEGIN; SAVEPOINT unchanged; {change}")
        yield from _compare(session)
        if self.rng.random() < 0.2:
            yield from query(session, "ROLLBACK TO unchanged; CREATE TABLE IF NOT EXISTS t0 (id integer PRIMARY KEY)")
            yield from _compare(session)
        yield Sleep(self.rng.choice((0.0, 0.05)))
        yield from query(session, "COMMIT" if self.rng.random() < 0.9 else "ROLLBACK")


def _compare(session: SimulatedSession) -> Coro[None]:
    shown = yield from query(session, LISTING)
    stored = [(each.name, len(each.columns)) for each in (yield from session.stored_tables())]
    if shown != stored:
        raise Violation(f"pg_class shows {shown}, but the transaction has the descriptors of {stored}")
