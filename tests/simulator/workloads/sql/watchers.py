"""Copies of tables, which the clients of a workload keep through watches.

The watches are cancelled in the middle of their waits, and are closed and resumed from their cursors.
"""

from collections.abc import Callable
from contextlib import suppress

from argosy.node.base.coroutine import Coro, Signal, Sleep, Spawn, Wait
from argosy.sql.session.session import Session
from argosy.sql.watch.stream import TableStream
from argosy.testing.checkers.history import Violation
from argosy.testing.sim.mvcc_model import MvccModel
from argosy.testing.workloads.base import Workload
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.errors import BadInput, HistoryCollected, Unavailable
from argosy.txn.watch.limits import BUFFER_BYTES_MAX
from tests.simulator.checkers.table_watches import TableCopy, count_rows, table_states
from tests.simulator.workloads.sql.transfers import query_rows

BUFFER_BYTES = (BUFFER_BYTES_MAX, 2_000)
CANCEL_SECONDS = (0.002, 0.05, 2.0)
CATCH_UP_SECONDS = 80.0  # This must end before the limit on the final read, whose error names no cause.


class TableWatchers:
    """Each client's copy of each of `tables`. The workload may drop those in `droppable`.

    Only the simulator's `model` knows the state of a table after each commit.
    """

    def __init__(self, workload: Workload, tables: tuple[str, ...], droppable: tuple[str, ...] = ()) -> None:
        self.model: MvccModel | None = None
        self._workload = workload
        self._rng = workload.rng
        self._tables = tables
        self._droppable = droppable
        self._copies: list[TableCopy] = []
        self._current: dict[tuple[int, str], TableCopy] = {}  # by client and table
        self._finished = False

    def start(self, client: int, database: KvDatabase) -> Coro[None]:
        """Start a client's watches, unless they are running."""
        for name in self._tables:
            if (client, name) not in self._current:
                self._start_copy(client, name)
                yield Spawn(self._consume(client, name, database))

    def finish(self, find_lag: Callable[[], Coro[str]]) -> Coro[None]:
        """Wait until every copy equals its table, without a request for progress."""
        deadline = self._workload.clock() + CATCH_UP_SECONDS
        while lag := (yield from self._workload.retry_until_ok(find_lag))[1]:
            if self._workload.clock() > deadline:
                raise Violation(f"all faults are healed, but {lag}")
            yield Sleep(1.0)
        self._finished = True

    def check(self) -> None:
        """Check every copy against the applied versions."""
        if self.model is None:
            return
        for name in self._tables:
            truth = table_states(name, self.model.versions())
            for copy in self._copies:
                if copy.name == name:
                    copy.check(truth)

    def find_lag(self, session: Session) -> Coro[str]:
        """Describe a copy that differs from its table, or return ""."""
        for name in self._tables:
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

    def _consume(self, client: int, name: str, database: KvDatabase) -> Coro[None]:
        while not self._finished:
            copy, progress = self._current[client, name], self._rng.random() < 0.3
            after, size = copy.timestamp or None, self._rng.choice(BUFFER_BYTES)
            stream, copy.parts = TableStream(database, name, None, after, after is None, progress, size), []
            try:
                yield from stream.open()
                yield from self._read_batches(stream, copy)
            except (BadInput, HistoryCollected) as error:
                if isinstance(error, BadInput) and (name not in self._droppable or "was dropped" not in str(error)):
                    raise
                self._workload.count(type(error).__name__)
                self._start_copy(client, name)
            except Unavailable:
                pass
            stream.close()

    def _read_batches(self, stream: TableStream, copy: TableCopy) -> Coro[None]:
        while not self._finished and (roll := self._rng.random()) > 0.02:
            if roll < 0.05:
                yield Sleep(self._rng.choice((0.3, 2.0)))
            elif roll < 0.1:
                yield from stream.sync()
            elif roll < 0.4:
                yield from self._fetch_and_cancel(stream)
            else:
                yield from stream.fetch(1.0)
            while stream.batches and self._rng.random() < 0.9:
                self._workload.count("batches")
                copy.apply(stream.batches.popleft())

    def _fetch_and_cancel(self, stream: TableStream) -> Coro[None]:
        finished = Signal()

        def fetch() -> Coro[None]:
            with suppress(BadInput, HistoryCollected):  # The next call raises it again.
                yield from stream.fetch(None)
            finished.set()

        running = fetch()
        yield Spawn(running)
        yield from Wait(finished, self._rng.expovariate(1 / self._rng.choice(CANCEL_SECONDS)))
        running.close()
