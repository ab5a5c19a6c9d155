"""Subquery evaluation: once per statement if uncorrelated, otherwise once per combination of outer values.

Cardinality and data errors (SQLSTATE classes 21 and 22) are stored as the result and raised only when the result is
used, because a CASE may never use it.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import OPERATOR_MEMORY_MAX
from argosy.sql.executor.operators import ExecutionContext, MemoryTracker, Operator, OperatorFactory, estimate_row_bytes
from argosy.sql.expression.compiler import BatchFunction, InSet, Rows, compile_projection
from argosy.sql.planner import plan

DEFERRED_ERROR_CLASSES = ("21", "22")  # SQLSTATE classes of errors that are stored as a result
CorrelationKey = tuple[Any, ...]


@dataclass(frozen=True, slots=True)
class CompiledInitPlan:
    """An uncorrelated subquery that runs before its statement. Its result becomes the parameter at `position`."""

    kind: str
    position: int
    factory: OperatorFactory


def run_init_plans(
    init_plans: Sequence[CompiledInitPlan], extra_params: int, execution: ExecutionContext
) -> Coro[ExecutionContext]:
    """Evaluate the uncorrelated subqueries, and return a context whose parameters include their results."""
    params = [*execution.params, *(None,) * extra_params]
    extended = ExecutionContext(execution.transaction, params)
    for each in init_plans:
        params[each.position] = yield from evaluate_subquery(each.kind, each.factory(extended))
    return extended


def evaluate_subquery(kind: str, source: Operator) -> Coro[Any]:
    """Evaluate a subquery to a scalar, a boolean for EXISTS, an `InSet` for IN, or a deferred error."""
    try:
        if kind == "in":
            return (yield from _collect_values(source))
        rows = yield from _read_rows(source, 1 if kind == "exists" else 2)
        if kind == "exists":
            return bool(rows)
        if len(rows) > 1:
            raise SqlError("21000", "scalar subquery returned more than one row", hint="add LIMIT 1, or use IN")
        return rows[0][0] if rows else None
    except SqlError as error:
        if error.state[:2] in DEFERRED_ERROR_CLASSES:
            return error
        raise


def _read_rows(source: Operator, count: int) -> Coro[Rows]:
    result: Rows = []
    while len(result) < count and (rows := (yield from source.next())) is not None:
        result += rows
    return result


def _collect_values(source: Operator) -> Coro[InSet]:
    memory, result = MemoryTracker("an IN subquery"), set[Any]()
    while (rows := (yield from source.next())) is not None:
        new_rows = {row for row in rows if row[0] not in result}
        memory.add(list(new_rows))
        result.update(row[0] for row in new_rows)
    return InSet(frozenset(result - {None}), None in result)


class ApplyOperator:
    """An operator that appends the result of a correlated subquery to each row.

    Results are cached, so the subquery runs once per combination of outer values as long as the cache fits in memory.
    """

    def __init__(
        self,
        execution: ExecutionContext,
        source: Operator,
        node: plan.Apply,
        keys: BatchFunction,
        query: OperatorFactory,
    ) -> None:
        self._execution = execution
        self._source = source
        self._kind, self._positions = node.kind, node.positions
        self._keys = keys
        self._query = query
        self._results: dict[CorrelationKey, Any] = {}
        self._bytes = 0
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the next batch of rows, each with its subquery result."""
        rows = yield from self._source.next()
        self.exhausted = self._source.exhausted
        if rows is None:
            return None
        keys = self._keys(rows, self._execution.params)
        needed = dict.fromkeys(keys)
        for key in needed:
            if key not in self._results:
                result = yield from self._evaluate(key)
                self._cache_result(key, result, needed)
        results = self._results
        return [(*row, results[key]) for row, key in zip(rows, keys, strict=True)]

    def _evaluate(self, key: CorrelationKey) -> Coro[Any]:
        params = list(self._execution.params)
        for position, value in zip(self._positions, key, strict=True):
            params[position] = value
        return (
            yield from evaluate_subquery(
                self._kind,
                self._query(ExecutionContext(self._execution.transaction, params, self._execution.materialized)),
            )
        )

    def _cache_result(self, key: CorrelationKey, result: Any, needed: dict[CorrelationKey, None]) -> None:
        """Cache a result. If the cache is full, keep only the `needed` keys, and raise 53200 if those do not fit."""
        self._results[key] = result
        self._bytes += _estimate_result_bytes(key, result)
        if self._bytes > OPERATOR_MEMORY_MAX:
            self._results = {each: cached for each, cached in self._results.items() if each in needed}
            self._bytes = sum(_estimate_result_bytes(each, cached) for each, cached in self._results.items())
            if self._bytes > OPERATOR_MEMORY_MAX:
                raise SqlError("53200", f"subquery results exceed the memory limit of {OPERATOR_MEMORY_MAX >> 20} MiB")


def _estimate_result_bytes(key: CorrelationKey, result: Any) -> int:
    sample = next(iter(result.values), None) if isinstance(result, InSet) else result
    count = len(result.values) if isinstance(result, InSet) else 1
    return estimate_row_bytes(key) + count * estimate_row_bytes((sample,))


def build_apply(node: plan.Apply, source: OperatorFactory, query: OperatorFactory) -> OperatorFactory:
    """Return the operator factory for an Apply node."""
    keys = compile_projection(node.arguments, node.source.fields)
    return lambda execution: ApplyOperator(execution, source(execution), node, keys, query)
