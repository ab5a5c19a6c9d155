"""Hash aggregation for GROUP BY. The aggregate functions are in sql_lite_frontend/functions/aggregate.py."""

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from argosy.node.base.coroutine import Coro
from argosy.sql.base.limits import BATCH_ROWS
from argosy.sql.executor.operators import ExecutionContext, MemoryTracker, Operator, OperatorFactory
from argosy.sql.expression.compiler import BatchFunction, Rows, compile_non_null_values, compile_projection
from argosy.sql.functions.aggregate import AGGREGATES, Count, DistinctAggregate, StringAgg
from argosy.sql.planner import plan

StateFactory = Callable[[], list[Any]]


class HashAggregate:
    """An operator that reads its whole input and then emits one row per group, in order of first appearance."""

    def __init__(
        self,
        execution: ExecutionContext,
        source: Operator,
        keys: BatchFunction | None,
        arguments: Sequence[BatchFunction],
        new_states: StateFactory,
    ) -> None:
        self._params = execution.params
        self._source = source
        self._keys = keys
        self._arguments = arguments
        self._new_states = new_states
        self._rows: Rows | None = None
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the next batch of groups."""
        if self._rows is None:
            self._rows = yield from self._aggregate()
        batch, self._rows = self._rows[:BATCH_ROWS], self._rows[BATCH_ROWS:]
        self.exhausted = not self._rows
        return batch or None

    def _aggregate(self) -> Coro[Rows]:
        groups: dict[tuple[Any, ...], list[Any]] = {}
        memory = MemoryTracker("GROUP BY")
        if self._keys is None:
            groups[()] = self._new_states()
        while (rows := (yield from self._source.next())) is not None:
            for key, batch in self._partition(rows).items():
                states = groups.get(key)
                if states is None:
                    states = groups[key] = self._new_states()
                    memory.add([key + (None,) * (8 * len(states))])
                self._accumulate(states, batch, memory)
        return [(*key, *(each.result() for each in states)) for key, states in groups.items()]

    def _partition(self, rows: Rows) -> dict[tuple[Any, ...], Rows]:
        if self._keys is None:
            return {(): rows}
        parts: dict[tuple[Any, ...], Rows] = {}
        for key, row in zip(self._keys(rows, self._params), rows, strict=True):
            batch = parts.get(key)
            if batch is None:
                parts[key] = [row]
            else:
                batch.append(row)
        return parts

    def _accumulate(self, states: list[Any], rows: Rows, memory: MemoryTracker) -> None:
        for state, argument in zip(states, self._arguments, strict=True):
            before = len(state.seen) if type(state) is DistinctAggregate else 0
            batch = argument(rows, self._params)
            state.update(batch)
            if type(state) is StringAgg:
                memory.add(list(zip(batch, strict=True)))
            if type(state) is DistinctAggregate and len(state.seen) > before:
                memory.add([(each,) for each in list(state.seen)[before:]])


def _all_rows(rows: Rows, _: Sequence[Any]) -> Rows:
    return rows


def build_aggregation(node: plan.GroupBy, source: OperatorFactory) -> OperatorFactory:
    """Return the operator factory for a GroupBy node."""
    fields = node.source.fields
    keys = compile_projection(node.keys, fields) if node.keys else None
    arguments = [
        _all_rows if each.argument is None else compile_non_null_values(each.argument, fields)
        for each in node.aggregates
    ]
    factories = [_accumulator_factory(each) for each in node.aggregates]

    def new_states() -> list[Any]:
        return [make() for make in factories]

    return lambda execution: HashAggregate(execution, source(execution), keys, arguments, new_states)


def _accumulator_factory(aggregate: plan.Aggregate) -> Callable[[], Count | DistinctAggregate]:
    make = AGGREGATES[aggregate.name]
    inner = make if aggregate.separator is None else partial(make, aggregate.separator)
    return (lambda: DistinctAggregate(inner())) if aggregate.distinct else inner
