"""Hash aggregation for GROUP BY. The aggregate functions are in sql_lite_frontend/functions/aggregate.py.

Once the table of groups is full, rows of other groups go to partitions, and afterwards a new operator aggregates each
partition. Further values of DISTINCT aggregates are set aside too, and are deduplicated at the end.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import islice

from argosy.node.base.coroutine import Coro
from argosy.sql.base.limits import BATCH_ROWS
from argosy.sql.base.memory import HeldMemory, Reservation, estimate_row_bytes
from argosy.sql.base.rows import Row, Rows, Value
from argosy.sql.executor.operators import (
    Append,
    ExecutionContext,
    Operator,
    OperatorFactory,
    PacedScan,
)
from argosy.sql.executor.query.distinct import HashDistinct
from argosy.sql.executor.spill.spool import Partitions, Spool
from argosy.sql.expression.compiler import BatchFunction, compile_non_null_values, compile_projection
from argosy.sql.expression.nodes import Field
from argosy.sql.functions import aggregate as functions
from argosy.sql.functions.accumulators import Collector, Count
from argosy.sql.functions.aggregate import DistinctAggregate
from argosy.sql.planner import plan

Accumulator = Count | DistinctAggregate
CHECKED_ROWS = 512  # A host that serves others checks the memory of the groups after this many rows.
Groups = dict[Row, list[Accumulator]]  # the accumulators of each key


class CompiledAggregation:
    """The generated functions of a GroupBy node."""

    def __init__(self, node: plan.GroupBy) -> None:
        fields = node.source.fields
        self.keys = compile_projection(node.keys, fields) if node.keys else None
        positions = {field: position for position, field in enumerate(fields)}
        self.inputs = [compile_aggregate_input(each, positions) for each in node.aggregates]
        self.factories = [accumulator_factory(each) for each in node.aggregates]


class HashAggregate:
    """An operator that reads its whole input and then emits one row per group."""

    def __init__(
        self, execution: ExecutionContext, source: Operator, aggregation: CompiledAggregation, level: int = 0
    ) -> None:
        self._execution, self._level = execution, level
        self._source = source
        self._aggregation = aggregation
        self._memory = execution.workspace.reserve()
        self._collected_count = 0  # the values that aggregates keep until the end
        self._collected: HeldMemory | None = None  # Their size is limited only in a process that serves others.
        if (workspace := execution.workspace).clock is not None:
            limit = 2 * workspace.memory_limit
            self._collected = workspace.hold("the input that aggregates keep", execution.transaction, limit)
        self._overflow: Partitions | None = None
        # The postponed inputs of DISTINCT aggregates, as (number, value), and the number of each such aggregate.
        self._postponed: Spool | None = None
        self._numbers: dict[DistinctAggregate, int] = {}
        self._output: Operator | None = None
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the next batch of groups."""
        if self._output is None:
            groups = yield from self._aggregate()
            execution, batches = self._execution, _result_batches(groups, self._memory)
            if self._overflow is None and len(groups) <= BATCH_ROWS:
                self._output, self.exhausted = Append(), True
                return next(batches, None)
            rest = (
                HashAggregate(execution, PacedScan(execution, each.batches()), self._aggregation, self._level + 1)
                for each in (() if self._overflow is None else self._overflow.spools)
                if each
            )
            self._output = Append(PacedScan(execution, batches), *rest)
        rows = yield from self._output.next()
        self.exhausted = self._output.exhausted
        return rows

    def _aggregate(self) -> Coro[Groups]:
        groups, factories = Groups(), self._aggregation.factories
        step = BATCH_ROWS if self._execution.workspace.clock is None else CHECKED_ROWS
        if self._aggregation.keys is None:
            groups[()] = [make() for make in factories]
        while (rows := (yield from self._source.next())) is not None:
            for start in range(0, len(rows), step):
                self._add_rows(groups, rows[start : start + step])
            if self._collected is not None and self._collected_count:
                yield from self._collected.settle()
        if self._postponed is not None:
            yield from self._add_postponed(self._postponed)
        return groups

    def _add_rows(self, groups: Groups, rows: Rows) -> None:
        memory, factories = self._memory, self._aggregation.factories
        was_full, new_keys, diverted_keys, diverted = memory.is_full, Rows(), Rows(), Rows()
        for key, batch in self._partition(rows).items():
            states = groups.get(key)
            if states is None and was_full:
                diverted_keys += [key] * len(batch)
                diverted += batch
                continue
            if states is None:
                states = groups[key] = [make() for make in factories]
                new_keys.append(key)
            self._accumulate(states, batch)
        if new_keys:
            memory.add([new_keys[0] + (None,) * (8 * len(factories))] * len(new_keys))
        if diverted:
            self._overflow = self._overflow or self._execution.partitions(self._level)
            self._overflow.add(diverted_keys, diverted)

    def _partition(self, rows: Rows) -> dict[Row, Rows]:
        if self._aggregation.keys is None:
            return {(): rows}
        parts: dict[Row, Rows] = {}
        for key, row in zip(self._aggregation.keys(rows, self._execution.params), rows, strict=True):
            batch = parts.get(key)
            if batch is None:
                parts[key] = [row]
            else:
                batch.append(row)
        return parts

    def _accumulate(self, states: list[Accumulator], rows: Rows) -> None:
        params = self._execution.params
        for state, inputs in zip(states, self._aggregation.inputs, strict=True):
            values = inputs(rows, params)
            if isinstance(state, DistinctAggregate):
                self._add_distinct(state, values)
                continue
            state.update(values)
            if state.holds_values:
                self._memory.add(list(zip(values, strict=True)))
                if self._collected is not None and values and isinstance(state, Collector):
                    self._collected_count += len(values)
                    sample = values[0] if type(values[0]) is tuple else (values[0],)
                    self._collected.add_bytes(len(values) * estimate_row_bytes(sample))

    def _add_distinct(self, state: DistinctAggregate, values: list[Value]) -> None:
        unseen = [value for value in dict.fromkeys(values) if value not in state.seen]
        if not self._memory.is_full:
            state.update(unseen)
            self._memory.add(list(zip(unseen, strict=True)))
        elif unseen:
            self._postponed = self._postponed or self._execution.spool()
            number = self._numbers.setdefault(state, len(self._numbers))
            self._postponed.append([(number, value) for value in unseen])

    def _add_postponed(self, postponed: Spool) -> Coro[None]:
        states = list(self._numbers)
        source = HashDistinct(self._execution, PacedScan(self._execution, postponed.batches()))
        while (rows := (yield from source.next())) is not None:
            values: dict[int, list[Value]] = {}
            for number, value in rows:
                values.setdefault(number, []).append(value)
            for number, batch in values.items():
                states[number].update(batch)
                states[number].seen.clear()  # No value comes again.


def _result_batches(groups: Groups, memory: Reservation) -> Iterator[Rows]:
    """Yield the rows of the groups, and then release their memory for the partitions that follow."""
    items = iter(groups.items())
    while rows := [(*key, *[each.result() for each in states]) for key, states in islice(items, BATCH_ROWS)]:
        yield rows
    memory.release()


def _all_rows(rows: Rows, _: Sequence[Value]) -> Rows:
    return rows


def compile_aggregate_input(aggregate: plan.Aggregate, positions: Mapping[Field, int]) -> BatchFunction:
    """Compile the function that returns the values which an accumulator receives for a batch of rows."""
    return _all_rows if aggregate.argument is None else compile_non_null_values(aggregate.argument, positions)


def accumulator_factory(aggregate: plan.Aggregate) -> Callable[[], Accumulator]:
    """Return the function that creates an accumulator for `aggregate`."""
    return functions.accumulator_factory(
        aggregate.name,
        aggregate.distinct,
        aggregate.separator,
        aggregate.order,
        aggregate.accumulator,
        aggregate.distinct_keys,
    )


def build_aggregation(node: plan.GroupBy, source: OperatorFactory) -> OperatorFactory:
    """Return the operator factory for a GroupBy node."""
    aggregation = CompiledAggregation(node)
    return lambda execution: HashAggregate(execution, source(execution), aggregation)
