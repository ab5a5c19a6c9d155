"""A blocking wrapper around a SQL session on an in-process node."""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

import argosy
from argosy.node.protocol.messages import Done
from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.placement.protocol.admin import AdminSplit
from argosy.sql.base.errors import SqlError
from argosy.sql.session.session import Session, SqlEngine
from argosy.sql.storage.key_encoding import prefix_end
from argosy.txn.coordinator.intent_resolver import IntentResolver
from argosy.txn.gc.dropped_tables import DroppedTableCleaner
from argosy.txn.gc.worker import GcWorker
from tests.simulator.checkers.sql_indexes import expected_index_entries


class SyncSession:
    """A session that runs each statement to completion."""

    def __init__(self, engine: SqlEngine, run: Any) -> None:
        self.engine, self._run = engine, run
        self.session: Session = engine.session()

    def new_session(self) -> "SyncSession":
        return SyncSession(self.engine, self._run)

    def __call__(self, text: str, parameters: Any = ()) -> Any:
        """Run a statement, and return all of its rows, or the row count of a write."""
        result = self._run(self.session.execute(text, parameters))
        rows: list[Any] = []
        while not result.exhausted:
            rows += self._run(result.next()) or []
        return rows if result.columns else result.count

    def wait(self, coroutine: Any) -> Any:
        """Run a coroutine and return its result."""
        return self._run(coroutine)

    def batch_sizes(self, text: str) -> list[int]:
        """Return the number of rows in each batch of a query's result."""
        result = self._run(self.session.execute(text, ()))
        sizes = []
        while not result.exhausted:
            sizes.append(len(self._run(result.next()) or []))
        return sizes

    def execute_many(self, text: str, rows: Any) -> int:
        """Run a write for each parameter row, and return the total row count."""
        return int(self._run(self.session.execute_many(text, rows)))

    def plan(self, text: str) -> list[str]:
        """Return the lines of EXPLAIN without the annotations."""
        return [
            re.sub(r"  \((about [\d,]+ rows?|(some of )?range ).*", "", line) for (line,) in self(f"EXPLAIN {text}")
        ]

    def call_pd(self, message: Any) -> Any:
        """Send a request to the placement driver and return its reply."""
        return self._run(self.engine.database.router.call_pd(message, 10.0))

    def split_table(self, table: str, parts: int) -> int:
        """Split a table's rows into up to `parts` ranges, and return the number of splits that were made."""

        def row_keys(transaction: Any) -> Any:
            schema = yield from self.engine.schemas.current(transaction)
            prefix = (yield from schema.table(transaction, table)).prefix
            return [key for key, _ in (yield from transaction.scan(prefix, prefix_end(prefix)))]

        keys = self._run(self.engine.database.run(row_keys))
        bounds = sorted({keys[len(keys) * part // parts] for part in range(1, parts)}) if keys else []
        return sum(self.call_pd(AdminSplit(SQL_SPACE + key)) == Done() for key in bounds)

    def collect(self, safe_point: int = 0) -> None:
        """Collect garbage and clear dropped storage up to a safe point, by default the present."""
        router = self.engine.database.router
        safe_point = safe_point or self._run(router.get_timestamps())
        assert self._run(GcWorker(router, IntentResolver(router), pause_seconds=0.0).collect(safe_point))
        self._run(DroppedTableCleaner(self.engine.database).resume(safe_point))

    def verify_indexes(self, table: str) -> dict[str, int]:
        """Return the entry count of each index. Raises AssertionError for a missing, wrong or extra entry."""

        def count_entries(transaction: Any) -> Any:
            schema = yield from self.engine.schemas.current(transaction)
            descriptor = yield from schema.table(transaction, table)
            rows = yield from transaction.scan(descriptor.prefix, prefix_end(descriptor.prefix))
            counts = {}
            for index in descriptor.indexes:
                prefix = descriptor.index_prefix(index)
                entries = yield from transaction.scan(prefix, prefix_end(prefix))
                assert set(entries) == expected_index_entries(descriptor, index, dict(rows)), index.name
                counts[index.name] = len(entries)
            return counts

        return self._run(self.engine.database.run(count_entries))


def expect_error(run: SyncSession, text: str, parameters: Any = ()) -> SqlError:
    """Run a statement that must fail, and return its error."""
    with pytest.raises(SqlError) as caught:
        run(text, parameters)
    return caught.value


@contextmanager
def open_session(path: Path) -> Iterator[SyncSession]:
    """Open a data directory and yield a session on it."""
    with argosy.open(path) as database:
        yield SyncSession(SqlEngine(database.router), database.runner.run)
