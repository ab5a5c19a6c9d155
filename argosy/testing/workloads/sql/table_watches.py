"""The `sql-watch` workload: `sql-schema`, while every client keeps a copy of each table through a watch.

The watches are cancelled in the middle of their waits, and are closed and resumed from their cursors.
"""

from collections.abc import Callable
from contextlib import suppress
from random import Random

from argosy.node.base.coroutine import Coro, Signal, Sleep, Spawn, Wait
from argosy.sql.session.session import Session
from argosy.sql.watch.stream import TableStream
from argosy.testing.checkers.history import Violation
from argosy.testing.checkers.table_watches import TableCopy, count_rows, table_states
from argosy.testing.sim.mvcc_model import MvccModel
from argosy.testing.workloads.sql.schema import REFUSED_CHANGE_STATES, SCHEMA_CHANGES, SqlSchemaWorkload, try_statement
from argosy.testing.workloads.sql.transfers import query_rows
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.errors import BadInput, HistoryCollected, Unavailable
from argosy.txn.watch.limits import BUFFER_BYTES_MAX

TABLES = ("items", "batch")
BUFFER_BYTES = (BUFFER_BYTES_MAX, 2_000)
CANCEL_SECONDS = (0.002, 0.05, 2.0)
CATCH_UP_SECONDS = 120.0
TOUCH = "UPDATE items SET mark = ? WHERE id = (SELECT min(id) FROM items)"


class TableWatchWorkload(SqlSchemaWorkload):
    """Copies of two tables under writes, ALTER TABLE, TRUNCATE, loads and DROP TABLE."""

    name = "sql-watch"

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        self._model: MvccModel | None = None
        self._copies: list[TableCopy] = []
        self._current: dict[tuple[int, str], TableCopy] = {}  # by client and table
        self._finished = False

    def attach_model(self, model: MvccModel) -> None:
        """Keep the model, because only it knows the state of a table after each commit."""
        self._model = model

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Start the client's watches, and take a step of `sql-schema`."""
        for name in TABLES:
            if (client, name) not in self._current:
                self._start_copy(client, name)
                yield Spawn(self._consume(client, name, database))
        yield from super().step(client, database)

    def finish(self, database: KvDatabase) -> Coro[None]:
        """Wait until every copy equals its table, without a request for progress."""
        yield from super().finish(database)
        deadline = self.clock() + CATCH_UP_SECONDS
        while lag := (yield from self.retry_until_ok(lambda: self._run_in_session(database, self._find_lag)))[1]:
            if self.clock() > deadline:
                raise Violation(f"all faults are healed, but {lag}")
            yield Sleep(1.0)
        self._finished = True

    def check(self) -> None:
        """Check every copy against the applied versions."""
        super().check()
        for name in TABLES if self._model is not None else ():
            truth = table_states(name, self._model.versions() if self._model is not None else {})
            for copy in self._copies:
                if copy.name == name:
                    copy.check(truth)

    def _alter(self, session: Session) -> Coro[None]:
        """Change the schema, and half of the time write rows before and after that in the same transaction."""
        if self.rng.random() < 0.5:
            return (yield from super()._alter(session))
        yield from session.execute("BEGIN")
        yield from session.execute(TOUCH, (self.next_unique_id(),))
        yield from try_statement(self.rng.choice(SCHEMA_CHANGES), (), (*REFUSED_CHANGE_STATES, "25001"), session)
        yield from session.execute(TOUCH, (self.next_unique_id(),))
        yield from session.execute("COMMIT")

    def _find_lag(self, session: Session) -> Coro[str]:
        for name in TABLES:
            columns = (yield from session.execute(f"SELECT * FROM {name} LIMIT 0")).columns
            rows = yield from query_rows(session, f"SELECT * FROM {name}")
            stored = count_rows(dict(zip(columns, row, strict=True)) for row in rows)
            for copy in self._current.values():
                if copy.name == name and not (copy.states and copy.states[-1][1] == stored):
                    return f"a copy of {name} at timestamp {copy.timestamp} differs from the table"
        return ""

    def _start_copy(self, client: int, name: str) -> None:
        self._current[client, name] = TableCopy(name)
        self._copies.append(self._current[client, name])

    def _count(self, event: str) -> None:
        self.outcomes[event] = self.outcomes.get(event, 0) + 1

    def _consume(self, client: int, name: str, database: KvDatabase) -> Coro[None]:
        while not self._finished:
            copy, progress = self._current[client, name], self.rng.random() < 0.3
            after, size = copy.timestamp or None, self.rng.choice(BUFFER_BYTES)
            stream, copy.parts = TableStream(database, name, None, after, after is None, progress, size), []
            try:
                yield from stream.open()
                yield from self._read_batches(stream, copy)
            except (BadInput, HistoryCollected) as error:
                if isinstance(error, BadInput) and (name != "batch" or "was dropped" not in str(error)):
                    raise
                self._count(type(error).__name__)
                self._start_copy(client, name)
            except Unavailable:
                pass
            stream.close()

    def _read_batches(self, stream: TableStream, copy: TableCopy) -> Coro[None]:
        while not self._finished and (roll := self.rng.random()) > 0.02:
            if roll < 0.05:
                yield Sleep(self.rng.choice((0.3, 2.0)))
            elif roll < 0.1:
                yield from stream.sync()
            elif roll < 0.4:
                yield from self._fetch_and_cancel(stream)
            else:
                yield from stream.fetch(1.0)
            while stream.batches and self.rng.random() < 0.9:
                self._count("batches")
                copy.apply(stream.batches.popleft())

    def _fetch_and_cancel(self, stream: TableStream) -> Coro[None]:
        finished = Signal()

        def fetch() -> Coro[None]:
            with suppress(BadInput, HistoryCollected):  # The next call raises it again.
                yield from stream.fetch(None)
            finished.set()

        running = fetch()
        yield Spawn(running)
        yield from Wait(finished, self.rng.expovariate(1 / self.rng.choice(CANCEL_SECONDS)))
        running.close()
