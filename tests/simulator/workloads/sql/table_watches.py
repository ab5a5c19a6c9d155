"""The `sql-watch` workload: `sql-schema`, while every client keeps a copy of each table through a watch."""

from collections.abc import Callable
from random import Random

from argosy.node.base.coroutine import Coro
from argosy.sql.session.session import Session
from argosy.testing.sim.mvcc_model import MvccModel
from argosy.txn.client.database import KvDatabase
from tests.simulator.workloads.sql.schema import REFUSED_CHANGE_STATES, SCHEMA_CHANGES, SqlSchemaWorkload, try_statement
from tests.simulator.workloads.sql.watchers import TableWatchers

TABLES = ("items", "batch")
TOUCH = "UPDATE items SET mark = ? WHERE id = (SELECT min(id) FROM items)"


class TableWatchWorkload(SqlSchemaWorkload):
    """Copies of two tables under writes, ALTER TABLE, TRUNCATE, loads and DROP TABLE."""

    name = "sql-watch"

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        self._watchers = TableWatchers(self, TABLES, droppable=("batch",))

    def attach_model(self, model: MvccModel) -> None:
        """Keep the model, because only it knows the state of a table after each commit."""
        self._watchers.model = model

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Start the client's watches, and take a step of `sql-schema`."""
        yield from self._watchers.start(client, database)
        yield from super().step(client, database)

    def finish(self, database: KvDatabase) -> Coro[None]:
        """Wait until every copy equals its table, without a request for progress."""
        yield from super().finish(database)
        yield from self._watchers.finish(lambda: self._run_in_session(database, self._watchers.find_lag))

    def check(self) -> None:
        """Check every copy against the applied versions."""
        super().check()
        self._watchers.check()

    def _alter(self, session: Session) -> Coro[None]:
        """Change the schema, and half of the time write rows before and after that in the same transaction."""
        if self.rng.random() < 0.5:
            return (yield from super()._alter(session))
        yield from session.execute("BEGIN")
        yield from session.execute(TOUCH, (self.next_unique_id(),))
        yield from try_statement(self.rng.choice(SCHEMA_CHANGES), (), (*REFUSED_CHANGE_STATES, "25001"), session)
        yield from session.execute(TOUCH, (self.next_unique_id(),))
        yield from session.execute("COMMIT")
