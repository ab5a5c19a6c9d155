"""Tables that a subquery asks again and again: read once, as far as they are needed, and kept by their keys.

Owns the rows that are kept for an execution, and what is done where they are too many or one of them fails: then
the table is read anew each time. Does not own which scans are kept (sql_lite_frontend/optimizer/materialization.py).
Read next: sql_lite_frontend/executor/subquery.py.
"""

from collections import Counter
from dataclasses import replace
from typing import Any

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.executor.operators import ExecutionContext, MemoryTracker, Operator, OperatorFactory
from argosy.sql.expression.compiler import BatchFunction, Rows, compile_projection, compile_scalar
from argosy.sql.planner import plan


class MaterializedRows:
    """The rows of a source that have been read, by their keys; in a key they stand in the source's order.

    `over`: there are no more. `failed`: they cannot be kept.
    """

    def __init__(self, execution: ExecutionContext, source: Operator, keys: BatchFunction) -> None:
        self._params = execution.params
        self._source = source
        self._keys = keys
        self._memory = MemoryTracker("a subquery's table")
        self.rows_by_key: dict[tuple[Any, ...], Rows] = {}
        self.exhausted = self.failed = False

    def read_batch(self) -> Coro[None]:
        """Read some more."""
        try:
            rows = yield from self._source.next()
            if rows is None:
                self.exhausted = True
                return
            self._memory.add(rows)
            for row, key in zip(rows, self._keys(rows, self._params), strict=True):
                self.rows_by_key.setdefault(key, []).append(row)
        except SqlError:
            self.failed = True
            self.rows_by_key = {}


class MaterializeOperator:
    """The kept rows with one key, or, where they cannot be kept, those that `plain` reads."""

    def __init__(
        self, execution: ExecutionContext, cache: MaterializedRows, key: tuple[Any, ...], fallback: OperatorFactory
    ) -> None:
        self._execution = execution
        self._cache = cache
        self._key = key
        self._fallback = fallback
        self._fallback_operator: Operator | None = None
        self._rows: Rows = []
        self._emitted_count = 0  # of the rows that were given
        self._emitted = Counter[tuple[Any, ...]]()
        self.exhausted = None in key

    def next(self) -> Coro[Rows | None]:
        """The next rows."""
        cache = self._cache
        while not (self.exhausted or cache.failed):
            self._rows = cache.rows_by_key.get(self._key, [])
            some = self._rows[self._emitted_count :]
            if some:
                self._emitted_count += len(some)
                return some
            if cache.exhausted:
                self.exhausted = True
            else:
                yield from cache.read_batch()
        return None if self.exhausted else (yield from self._read_fallback())

    def _read_fallback(self) -> Coro[Rows | None]:
        """Read the table, but for the rows that were given already. Those of them that were not meant do not come."""
        if self._fallback_operator is None:
            self._fallback_operator = self._fallback(self._execution)
            self._emitted.update(self._rows[: self._emitted_count])
        rows = yield from self._fallback_operator.next()
        if rows is None:
            self.exhausted = True
            return None
        if not self._emitted:
            return rows
        fresh: Rows = []
        for row in rows:
            if self._emitted[row]:
                self._emitted[row] -= 1
            else:
                fresh.append(row)
        return fresh


def build_materialize(node: plan.Materialize, source: OperatorFactory, fallback: OperatorFactory) -> OperatorFactory:
    """The rows of a scan, kept as long as the statement's execution."""
    keys = compile_projection(node.keys, node.source.fields)
    values = [compile_scalar(each) for each in node.values]

    def make(execution: ExecutionContext) -> Operator:
        cache = execution.materialized.get(id(node))
        if cache is None:
            cache = execution.materialized[id(node)] = MaterializedRows(execution, source(execution), keys)
        return MaterializeOperator(execution, cache, tuple(value(execution.params) for value in values), fallback)

    return make


def fallback_scan(node: plan.Materialize) -> plan.Scan:
    """The scan that reads the same rows by itself."""
    return replace(node.source, condition=node.condition)
