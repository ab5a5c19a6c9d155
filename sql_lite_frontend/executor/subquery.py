"""Subquery evaluation: once per statement if uncorrelated, otherwise once per combination of outer values.

A correlated subquery that calls a volatile function runs for every row of the nearest query whose columns it uses.

A subquery runs before the expression that contains it. Its error is therefore stored as the result and raised only when
the result is used, because a CASE may never use it. Only a `LazySubquery` runs at its first use.
"""

from collections.abc import Callable, Hashable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import islice, takewhile

from argosy.node.base.codec import replace_fields
from argosy.node.base.coroutine import Coro
from argosy.sql.base.arrays import ELEMENTS_MAX, accumulate
from argosy.sql.base.errors import SqlError
from argosy.sql.base.identity import value_identity
from argosy.sql.base.limits import BATCH_ROWS, SUBQUERY_RUNS
from argosy.sql.base.memory import estimate_row_bytes
from argosy.sql.base.rows import Row, Rows, Value
from argosy.sql.executor.operators import ExecutionContext, Operator, OperatorFactory
from argosy.sql.executor.recovery import ErrorTest, Recovery, avoidable_errors, is_about_values
from argosy.sql.executor.scan import InMemoryScan
from argosy.sql.executor.spill.row_index import RowSet, ValueSet
from argosy.sql.expression.compiler import BatchFunction, InSet, compile_projection
from argosy.sql.expression.quantified import Extremes, InRows
from argosy.sql.functions.environment import Environment
from argosy.sql.planner import effects, plan
from argosy.sql.planner.fixed_values import NotReached

_UNNEEDED = sentinel("_UNNEEDED")
COPIED_VALUES_MAX = 1 << 16  # A plain set is faster to search, but it is built without a pause and has no reservation.


def deferred_errors(node: plan.Apply | plan.InitPlan) -> ErrorTest:
    """Return the test for the errors that wait for a use of the result. An endless recursion must stop at once."""
    is_value = node.kind != "rows"
    return avoidable_errors(node.query, lambda error: is_value and is_about_values(error) and error.state != "54001")


def evaluate_subquery(kind: str, query: OperatorFactory, execution: ExecutionContext, defers: ErrorTest) -> Coro[Value]:
    """Return the result of a subquery, or its deferred error."""
    with Recovery(execution.code_state, defers) as recovery:
        return (yield from collect_result(kind, query(execution), execution))
    return recovery.error


class LazySubquery:
    """A run of a subquery that starts when its result is first needed."""

    def __init__(self, kind: str, query: OperatorFactory, execution: ExecutionContext) -> None:
        self._kind = kind
        self._query = query
        self._execution: ExecutionContext | None = execution  # until it has run
        self._result: Value = None

    def result(self) -> Coro[Value]:
        """Return the result of the only run."""
        if self._execution is not None:
            self._result = yield from collect_result(self._kind, self._query(self._execution), self._execution)
            self._execution = None
        return self._result


def collect_result(kind: str, source: Operator, execution: ExecutionContext) -> Coro[Value]:
    """Turn the rows of a subquery into a scalar, an array, a boolean for EXISTS, or a summary for IN or ANY."""
    if kind == "rows":  # A work table holds them all.
        spool = execution.spool()
        while (batch := (yield from source.next())) is not None:
            spool.append(batch)
        return spool
    if kind in ("in", "in rows"):
        rows_with_null, others = yield from _collect_rows(source, execution)
        if kind == "in rows":
            return InRows(others, rows_with_null)
        values, is_small = ValueSet(others), len(others) <= COPIED_VALUES_MAX and not others.has_spilled
        return InSet(frozenset(values) if is_small else values, bool(rows_with_null))
    if kind == "any":
        return (yield from _find_extremes(source))
    if kind in ("array", "array of arrays"):
        rows = yield from _read_rows(source, ELEMENTS_MAX + 1)
        return accumulate([value for (value,) in rows], kind != "array")
    rows = yield from _read_rows(source, 1 if kind == "exists" else 2)
    if kind == "exists":
        return bool(rows)
    if len(rows) > 1:
        raise SqlError("21000", "scalar subquery returned more than one row", hint="add LIMIT 1, or use IN")
    return rows[0][0] if rows else None


def _read_rows(source: Operator, count: int) -> Coro[Rows]:
    result: Rows = []
    while len(result) < count and (rows := (yield from source.next())) is not None:
        result += rows
    return result


def _collect_rows(source: Operator, execution: ExecutionContext) -> Coro[tuple[RowSet, RowSet]]:
    with_null, others = (RowSet(execution.workspace) for _ in range(2))
    while (rows := (yield from source.next())) is not None:
        with_null.add_new(row for row in rows if None in row)
        others.add_new(row for row in rows if None not in row)
    return with_null, others


def _find_extremes(source: Operator) -> Coro[Extremes]:
    extremes, has_null = list[Value](), False
    while (rows := (yield from source.next())) is not None:
        values = [value for (value,) in rows if value is not None]
        has_null = has_null or len(values) < len(rows)
        if values:
            extremes = [min(extremes + values), max(extremes + values)]
    least, greatest = extremes or (None, None)
    return Extremes(least, greatest, has_null)


class ApplyOperator:
    """An operator that appends the result of a correlated subquery to each row.

    Results are cached, so the subquery runs once per combination of outer values as long as the cache fits in memory.
    `cache_key` returns the key in the cache for the outer values. It is None if the subquery is volatile.
    Up to `width` runs share their round trips. So do those of a lazy subquery that only `awaits_values`.
    """

    def __init__(
        self,
        execution: ExecutionContext,
        source: Operator,
        node: plan.Apply,
        keys: BatchFunction,
        query: OperatorFactory,
        cache_key: Callable[[Row], Hashable] | None,
        width: int,
        defers: ErrorTest,
        guard: BatchFunction | None,
        awaits_values: bool,
    ) -> None:
        self._execution = execution
        self._source = source
        self._kind, self._positions = node.kind, node.positions
        self._is_lazy = node.is_lazy
        self._ahead = _context_ahead(node, execution) if awaits_values else None
        self._lazy_runs = 1  # It grows, so that few attempts to run ahead fail.
        self._defers = defers
        self._guard = guard
        self._keys = keys
        self._query = query
        self._cache_key = cache_key
        self._results: dict[Hashable, Value] = {}
        self._memory = execution.workspace.reserve()
        self._pending: Rows = []
        self._width = max(1, width // execution.runs)
        self._batch_rows = SUBQUERY_RUNS  # It grows, so that a limit above spares most runs.
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the next batch of rows, each with its subquery result. A full cache ends the batch early."""
        rows = self._pending or (yield from self._source.next())
        if rows is None:
            self.exhausted = True
            return None
        if self._cache_key is None or (self._memory.is_full and self._positions):
            self._results = {}
            self._memory.release()
        arguments = self._keys(rows[: self._batch_rows], self._execution.params)
        self._batch_rows = min(4 * self._batch_rows, BATCH_ROWS)
        keys = list(map(self._cache_key, arguments)) if self._cache_key else [(each,) for each in range(len(arguments))]
        if self._guard is not None:
            keys = yield from self._skip_unneeded(self._guard, rows[: len(keys)], keys)
        missing = {key: values for key, values in zip(keys, arguments, strict=True) if key not in self._results}
        if self._ahead is None:
            yield from self._run_all(missing, self._execution, self._is_lazy)
        else:
            yield from self._try_ahead(missing, self._ahead)
        done = takewhile(self._results.__contains__, keys)
        output = [(*row, self._results[key]) for row, key in zip(rows, done, strict=False)]
        self._pending = rows[len(output) :]
        self.exhausted = self._source.exhausted and not self._pending
        return output

    def _skip_unneeded(self, guard: BatchFunction, rows: Rows, keys: Sequence[Hashable]) -> Coro[list[Hashable]]:
        """Give the rows that the guard excludes a key whose result is that of a subquery without rows."""
        execution = self._execution
        if _UNNEEDED not in self._results:
            self._results[_UNNEEDED] = yield from collect_result(self._kind, InMemoryScan(iter(())), execution)
        with Recovery(None):
            tests = guard(rows, execution.params)
            return [key if is_needed else _UNNEEDED for key, (is_needed,) in zip(keys, tests, strict=True)]
        return list(keys)  # The expression itself reports the error, if it reaches that condition.

    def _try_ahead(self, missing: dict[Hashable, Row], ahead: ExecutionContext) -> Coro[None]:
        """Run ahead of the branch. If a run needs a new fixed value, leave the first few runs to their rows."""
        with suppress(NotReached):
            return (yield from self._run_all(missing, ahead, is_lazy=False))
        ahead.materialized.clear()  # The runs may have stopped while they filled these.
        unfinished = ((key, values) for key, values in missing.items() if key not in self._results)
        yield from self._run_all(dict(islice(unfinished, self._lazy_runs)), self._execution, is_lazy=True)
        self._lazy_runs = min(2 * self._lazy_runs, BATCH_ROWS)

    def _run_all(self, missing: dict[Hashable, Row], outer: ExecutionContext, is_lazy: bool) -> Coro[None]:
        queue = iter(missing.items())
        runs = min(self._width, len(missing))
        return outer.finish_runs([self._evaluate(queue, runs, outer, is_lazy) for _ in range(runs)])

    def _evaluate(
        self, queue: Iterator[tuple[Hashable, Row]], runs: int, outer: ExecutionContext, is_lazy: bool
    ) -> Coro[None]:
        """Run the subquery for outer values from a queue that `runs` callers share, until the cache is full."""
        for key, values in queue:
            execution = outer.for_outer_row(self._positions, values, runs)
            if is_lazy:
                execution.runs = 1  # It cannot share its requests from inside an expression.
                result: Value = LazySubquery(self._kind, self._query, execution)
            else:
                result = yield from evaluate_subquery(self._kind, self._query, execution, self._defers)
            self._results[key] = result
            self._memory.add_bytes(_estimate_result_bytes(values, result))
            yield from execution.workspace.pace(0, execution.transaction)
            if self._memory.is_full:
                return


def _context_ahead(node: plan.Apply, execution: ExecutionContext) -> ExecutionContext:
    """Return the context for runs that raise NotReached instead of computing a fixed value.

    A materialized scan keeps its context, so these runs have their own. All operators of the node share them.
    """
    params = [replace(each, runs_ahead=True) if isinstance(each, Environment) else each for each in execution.params]
    first = execution.materialized.setdefault(id(node), replace_fields(execution, materialized={}))
    assert isinstance(first, ExecutionContext), "an Apply node keeps nothing else"
    return replace_fields(first, params=params, runs=execution.runs)


def simultaneous_runs(query: plan.Node) -> int:
    """Return how many runs of a correlated subquery may proceed together. An undo must concern only one of them."""
    can_share = (
        plan.contains(query, plan.Scan) and not effects.has_effect(query) and not effects.repeats_statements(query)
    )
    return SUBQUERY_RUNS if can_share else 1


def _estimate_result_bytes(key: Row, result: Value) -> int:
    values = (
        result.values if isinstance(result, InSet) else result.complete if isinstance(result, InRows) else (result,)
    )
    return estimate_row_bytes(key) + len(values) * estimate_row_bytes((next(iter(values), None),))


def build_apply(node: plan.Apply, source: OperatorFactory, query: OperatorFactory) -> OperatorFactory:
    """Return the operator factory for an Apply node."""
    keys = compile_projection(node.arguments, node.source.fields)
    can_differ = effects.has_effect(node.query) or (node.is_lazy and effects.reads_positions(node.query))
    cache_key = None if node.arguments and can_differ else value_identity
    width = simultaneous_runs(node.query)
    defers = deferred_errors(node)
    guard = None if node.guard is None else compile_projection((node.guard,), node.source.fields)
    awaits_values = effects.awaits_fixed_values(node)
    return lambda execution: ApplyOperator(
        execution, source(execution), node, keys, query, cache_key, width, defers, guard, awaits_values
    )
