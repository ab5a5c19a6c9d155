"""Subqueries at work: their answers, once for a statement or once for each combination of values from outside.

An answer that fails for the values in it (classes 21 and 22) fails only where it is used: a CASE may pass it by.
Owns answers and the memory that they take. Does not own their plans (sql_lite_frontend/planner/subquery.py).
Read next: sql_lite_frontend/executor/operators.py.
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

DEFERRED_ERROR_CLASSES = ("21", "22")  # classes of errors that are an answer
CorrelationKey = tuple[Any, ...]


@dataclass(frozen=True, slots=True)
class CompiledInitPlan:
    """A subquery that is answered before its statement, and which parameter the answer is."""

    kind: str
    position: int
    factory: OperatorFactory


def run_init_plans(
    init_plans: Sequence[CompiledInitPlan], extra_params: int, execution: ExecutionContext
) -> Coro[ExecutionContext]:
    """The execution with the answers of all subqueries that need nothing from outside."""
    params = [*execution.params, *(None,) * extra_params]
    made = ExecutionContext(execution.transaction, params)
    for each in init_plans:
        params[each.position] = yield from evaluate_subquery(each.kind, each.factory(made))
    return made


def evaluate_subquery(kind: str, source: Operator) -> Coro[Any]:
    """What the rows of a subquery say: one value, whether there is one, or all of them."""
    try:
        if kind == "in":
            return (yield from _collect_values(source))
        rows = yield from _read_rows(source, 1 if kind == "exists" else 2)
        if kind == "exists":
            return bool(rows)
        if len(rows) > 1:
            raise SqlError("21000", "a subquery as a value gave more than one row", hint="LIMIT 1, or IN")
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
    memory, result = MemoryTracker("a subquery of IN"), set[Any]()
    while (rows := (yield from source.next())) is not None:
        fresh = {row for row in rows if row[0] not in result}
        memory.add(list(fresh))
        result.update(row[0] for row in fresh)
    return InSet(frozenset(result - {None}), None in result)


class ApplyOperator:
    """Each row, and behind it the answer of a subquery for some of its values.

    1. A subquery is carried out once for each combination of values, as long as its answers may be held.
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
        """The next rows."""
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
        """Hold an answer; where they are too many, only those that these rows need. Raises 53200."""
        self._results[key] = result
        self._bytes += _estimate_result_bytes(key, result)
        if self._bytes > OPERATOR_MEMORY_MAX:
            self._results = {each: made for each, made in self._results.items() if each in needed}
            self._bytes = sum(_estimate_result_bytes(each, made) for each, made in self._results.items())
            if self._bytes > OPERATOR_MEMORY_MAX:
                raise SqlError("53200", f"answers of a subquery hold at most {OPERATOR_MEMORY_MAX >> 20} MiB")


def _estimate_result_bytes(key: CorrelationKey, result: Any) -> int:
    some = next(iter(result.values), None) if isinstance(result, InSet) else result
    count = len(result.values) if isinstance(result, InSet) else 1
    return estimate_row_bytes(key) + count * estimate_row_bytes((some,))


def build_apply(node: plan.Apply, source: OperatorFactory, query: OperatorFactory) -> OperatorFactory:
    """An apply."""
    keys = compile_projection(node.arguments, node.source.fields)
    return lambda execution: ApplyOperator(execution, source(execution), node, keys, query)
