"""An engine on a node in this process, and statements carried out on it to their end."""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

import argosy
from argosy.sql.base.errors import SqlError
from argosy.sql.session.session import Session, SqlEngine
from argosy.sql.storage.key_encoding import index_prefix, prefix_end
from argosy.testing.checkers.sql_indexes import expected_index_entries


class SyncSession:
    """A session whose statements are carried out at once."""

    def __init__(self, engine: SqlEngine, run: Any) -> None:
        self.engine, self._run = engine, run
        self.session: Session = engine.session()

    def new_session(self) -> "SyncSession":
        return SyncSession(self.engine, self._run)

    def __call__(self, text: str, parameters: Any = ()) -> Any:
        """All rows of a query; the count of a write."""
        result = self._run(self.session.execute(text, parameters))
        rows: list[Any] = []
        while not result.exhausted:
            rows += self._run(result.next()) or []
        return rows if result.columns else result.count

    def batch_sizes(self, text: str) -> list[int]:
        """Return the number of rows in each batch of a query's result."""
        result = self._run(self.session.execute(text, ()))
        sizes = []
        while not result.exhausted:
            sizes.append(len(self._run(result.next()) or []))
        return sizes

    def execute_many(self, text: str, rows: Any) -> int:
        """The count of a write for many rows of parameters."""
        return int(self._run(self.session.execute_many(text, rows)))

    def plan(self, text: str) -> list[str]:
        """EXPLAIN's lines, without the ranges."""
        return [re.sub(r"  \((some of )?range .*", "", line) for (line,) in self(f"EXPLAIN {text}")]

    def control(self, message: Any) -> Any:
        """Group 0's answer."""
        return self._run(self.engine.database.router.call_pd(message, 10.0))

    def verify_indexes(self, table: str) -> dict[str, int]:
        """How many entries each index of a table has. Raises AssertionError if any is missing, wrong or too many."""

        def look(transaction: Any) -> Any:
            schema = yield from self.engine.schemas.current(transaction)
            descriptor = yield from schema.table(transaction, table)
            rows = yield from transaction.scan(descriptor.prefix, prefix_end(descriptor.prefix))
            counts = {}
            for index in descriptor.indexes:
                prefix = index_prefix(descriptor.id, index.id)
                found = yield from transaction.scan(prefix, prefix_end(prefix))
                assert set(found) == expected_index_entries(descriptor, index, dict(rows)), index.name
                counts[index.name] = len(found)
            return counts

        return self._run(self.engine.database.run(look))


def expect_error(run: SyncSession, text: str, parameters: Any = ()) -> SqlError:
    """The error of a statement that must have one."""
    with pytest.raises(SqlError) as caught:
        run(text, parameters)
    return caught.value


@contextmanager
def open_session(path: Path) -> Iterator[SyncSession]:
    """A fresh database."""
    with argosy.open(path) as database:
        yield SyncSession(SqlEngine(database.router), database.runner.run)
