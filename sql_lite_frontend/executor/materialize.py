"""Caching of scans that a correlated subquery would otherwise repeat for every outer row.

The rows are read once per execution, only as far as needed, and are grouped by key. Those that exceed the memory limit
go to a temporary file. If one of them raises an error, the cache is abandoned and the table is scanned again for each
outer row. The same happens if a cache without keys is full, because reading it back would save nothing.
sql_lite_frontend/optimizer/materialization.py decides which scans are cached.
"""

from collections import Counter
from collections.abc import Iterator
from dataclasses import replace

from argosy.node.base.codec import replace_fields
from argosy.node.base.coroutine import Coro
from argosy.sql.base.rows import Row, Rows
from argosy.sql.executor.operators import ExecutionContext, Operator, OperatorFactory
from argosy.sql.executor.recovery import ErrorTest, Recovery, avoidable_errors
from argosy.sql.executor.spill.row_index import RowIndex
from argosy.sql.expression.compiler import BatchFunction, compile_projection, compile_scalar
from argosy.sql.planner import plan


class MaterializedRows:
    """The rows read so far from a source, grouped by key and in source order within each key.

    `exhausted` means that the source has no more rows. `failed` means that the cache was abandoned. `overflow`
    has the rows that follow those in `rows_by_key`.
    """

    def __init__(self, execution: ExecutionContext, source: Operator, keys: BatchFunction, avoids: ErrorTest) -> None:
        self._avoids = avoids
        self._execution = execution
        self._source = source
        self._keys = keys
        self._memory = execution.workspace.reserve()
        self.overflow: RowIndex | None = None
        self.rows_by_key: dict[Row, Rows] = {}
        self.exhausted = self.failed = False

    def read_batch(self) -> Coro[None]:
        """Read one more batch from the source into the cache."""
        with Recovery(self._execution.code_state, self._avoids) as recovery:
            rows = yield from self._source.next()
            if rows is None:
                self.exhausted = True
                return
            keys = self._keys(rows, self._execution.params)
        if recovery.error is not None:
            self._abandon()
            return
        assert rows is not None, "the source has given a batch"
        if not self._memory.is_full:
            self._memory.add(rows)
            for row, key in zip(rows, keys, strict=True):
                self.rows_by_key.setdefault(key, []).append(row)
        elif () in keys[:1]:
            self._abandon()
        else:
            self.overflow = self.overflow or RowIndex(self._execution.workspace)
            self.overflow.add(keys, rows)

    def _abandon(self) -> None:
        self.failed, self.rows_by_key, self.overflow = True, {}, None
        self._memory.release()


class MaterializeOperator:
    """An operator that emits the cached rows of one key, or runs `fallback` if the cache was abandoned."""

    def __init__(
        self, execution: ExecutionContext, cache: MaterializedRows, key: Row, fallback: OperatorFactory
    ) -> None:
        self._execution = execution
        self._cache = cache
        self._key = key
        self._fallback = fallback
        self._fallback_operator: Operator | None = None
        self._rows: Rows = []
        self._spilled: Iterator[Rows] | None = None
        self._emitted_count = 0  # cached rows already returned
        self._emitted = Counter[Row]()
        self.exhausted = None in key

    def next(self) -> Coro[Rows | None]:
        """Return the next batch of rows."""
        cache = self._cache
        while not (self.exhausted or cache.failed):
            self._rows = cache.rows_by_key.get(self._key, [])
            batch = self._rows[self._emitted_count :]
            if batch:
                self._emitted_count += len(batch)
                yield from self._execution.workspace.pace(len(batch), self._execution.transaction)
                return batch
            if not cache.exhausted:
                yield from cache.read_batch()
                continue
            if cache.overflow is not None:
                self._spilled = self._spilled or cache.overflow.find(self._key)
                if (spilled := next(self._spilled, None)) is not None:
                    yield from self._execution.workspace.pace(len(spilled), self._execution.transaction)
                    return spilled
            self.exhausted = True
        return None if self.exhausted else (yield from self._read_fallback())

    def _read_fallback(self) -> Coro[Rows | None]:
        """Read from the fallback scan, skipping the rows that were already returned from the cache.

        The fallback applies the full condition, so it may not produce all of those rows again.
        """
        if self._fallback_operator is None:
            self._fallback_operator = self._fallback(self._execution)
            self._emitted.update(self._rows[: self._emitted_count])
        rows = yield from self._fallback_operator.next()
        if rows is None:
            self.exhausted = True
            return None
        if not self._emitted:
            return rows
        new_rows: Rows = []
        for row in rows:
            if self._emitted[row]:
                self._emitted[row] -= 1
            else:
                new_rows.append(row)
        return new_rows


def build_materialize(node: plan.Materialize, source: OperatorFactory, fallback: OperatorFactory) -> OperatorFactory:
    """Return the operator factory for a Materialize node. The cache lasts for one execution of the statement."""
    keys = compile_projection(node.keys, node.source.fields)
    values = [compile_scalar(each) for each in node.values]
    avoids = avoidable_errors(node)

    def make(execution: ExecutionContext) -> Operator:
        cache = execution.materialized.get(id(node))
        if not isinstance(cache, MaterializedRows):
            # A reference cycle would keep the temporary file open. No other run may proceed while the cache is read.
            own = replace_fields(execution, materialized={}, runs=1)
            cache = execution.materialized[id(node)] = MaterializedRows(own, source(own), keys, avoids)
        return MaterializeOperator(execution, cache, tuple(value(execution.params) for value in values), fallback)

    return make


def fallback_scan(node: plan.Materialize) -> plan.Scan:
    """Return the scan that produces the node's rows without the cache."""
    return replace(node.source, condition=node.condition)


def build_adaptive_scan(node: plan.AdaptiveScan, probe: OperatorFactory, cached: OperatorFactory) -> OperatorFactory:
    """Return the operator factory for an AdaptiveScan node, which counts the probes of one execution."""

    def make(execution: ExecutionContext) -> Operator:
        earlier = execution.materialized.get(id(node))
        probes = execution.materialized[id(node)] = earlier + 1 if isinstance(earlier, int) else 1
        return probe(execution) if probes <= node.probes_max else cached(execution)

    return make
