"""The operator protocol, and the operators for filters, projections, UNION ALL and limits.

An operator executes one plan node. Its parent pulls rows from it in batches, through a coroutine:

    rows = yield from operator.next()      # a list of tuples, possibly empty; None at the end

The functions of a node are generated once, when the plan is compiled, and are shared by all executions.
"""

from collections.abc import Callable, Hashable, Iterator, Sequence
from typing import Protocol, cast

from argosy.node.base.codec import FastStruct, field, replace_fields
from argosy.node.base.coroutine import Coro
from argosy.node.base.spans import Span
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import BATCH_ROWS
from argosy.sql.base.memory import Reservation, estimate_row_bytes
from argosy.sql.base.rows import Row, Rows, Value
from argosy.sql.executor.lock_portions import Portions
from argosy.sql.executor.spill.workspace import BATCH_BYTES, FIRST_SLICE_ROWS, SLICE_GROWTH_MAX, Workspace
from argosy.sql.expression.compiler import BatchFunction, compile_filter, compile_projection, compile_scalar
from argosy.sql.expression.nodes import Expression
from argosy.sql.planner import plan
from argosy.sql.storage.transaction import SqlTransaction
from argosy.txn.client.transaction import ScanPage
lazy from argosy.sql.executor.materialize import MaterializedRows
lazy from argosy.sql.executor.query.interleaving import Read, ReadKind, all_of, interleave, perform
lazy from argosy.sql.executor.spill.spool import CACHED_BLOCKS, Partitions, SpillFile, Spool
lazy from argosy.sql.executor.transaction_state import TransactionState
lazy from argosy.sql.storage.buckets import Buckets
lazy from argosy.txn.client.reads.metering import ReadMeter

StoredRow = tuple[bytes, bytes | None]  # a key, and its value if it has one
HashTable = tuple[dict[Row, Rows], Reservation]


class ExecutionContext(FastStruct):
    """The state of one execution of a plan: its transaction, its parameters and its materialized scans.

    For an adaptive scan, `materialized` holds the number of its probes, and for a join its shared hash table.
    For a lazy subquery, it holds the context of the runs that go ahead.
    `code_state` is the state that stored functions can change, if the statement calls any.
    In a recursive query, `hash_tables` keeps the hash tables of joins from one iteration to the next.
    `runs` is the number of runs that share their requests, this one included. Operators read through `get`,
    `scan_page` and their plurals, which merge the reads of all runs.
    `meter` counts the reads of a scan for EXPLAIN ANALYZE.
    For the left scan of a hash join, `join_tables` receives the hash table once that holds all right rows.
    `first_row` is the result of the plan's only scan, if the statement has read that before it began.
    `alternates` is set by a write whose source must compute each row after the previous one is written (rule S5).
    `portions` is set for the query of a loop that locks only some of its rows in each run.
    """

    transaction: SqlTransaction
    params: Sequence[Value]
    materialized: "dict[int, MaterializedRows | HashTable | ExecutionContext | int]" = field(default_factory=dict)
    workspace: Workspace = field(default_factory=Workspace)
    code_state: "TransactionState | None" = None
    hash_tables: dict[int, HashTable] | None = None
    runs: int = 1
    meter: "ReadMeter | None" = None
    join_tables: list[dict[Row, Rows]] | None = None
    first_row: StoredRow | None = None
    alternates: bool = False
    portions: Portions | None = None

    def read[T](self, request: Coro[T]) -> Coro[T]:
        """Return the result of a read that cannot be merged. It still shares its round trip with the other runs."""
        return request if self.runs == 1 and self.meter is None else _only(self._read(all_of, [request]))

    def get(self, key: bytes) -> Coro[bytes | None]:
        """Return the value of a key, or None."""
        return self.transaction.get(key) if self.runs == 1 and self.meter is None else _only(self.get_many([key]))

    def get_many(self, keys: Sequence[bytes]) -> Coro[Sequence[bytes | None]]:
        """Return the values of keys."""
        return self._read(self.transaction.get_many, keys)

    def scan_page(self, span: Span, buckets: Buckets | None, limit: int | None, reverse: bool) -> Coro[ScanPage]:
        """Return the first page of a logical span, given the buckets of its index."""
        if buckets is None and self.runs == 1 and self.meter is None:
            return self.transaction.scan_page(span[0], span[1], limit, reverse)
        return _only(self.scan_pages([span], buckets, limit, reverse))

    def scan_pages(
        self, spans: Sequence[Span], buckets: Buckets | None, limit: int | None, reverse: bool
    ) -> Coro[Sequence[ScanPage]]:
        """Return the first page of each logical span, given the buckets of their index."""
        if buckets is not None:
            return buckets.scan_pages(self._scan_stored, spans, limit, reverse)
        return self._scan_stored(spans, limit, reverse)

    def _scan_stored(self, spans: Sequence[Span], limit: int | None, reverse: bool) -> Coro[Sequence[ScanPage]]:
        return self._read(self.transaction.scan_pages, spans, limit, reverse)

    def _read[T](
        self, function: Callable[..., Coro[Sequence[T]]], items: Sequence[object], *options: Hashable
    ) -> Coro[Sequence[T]]:
        if self.runs == 1:
            call = function(items, *options)
            return call if self.meter is None else self.meter.measure(call)
        read = Read(ReadKind(function, options, self.meter), items)
        return cast("Coro[Sequence[T]]", _only(perform([read], is_shared=True)))

    def for_outer_row(self, positions: Sequence[int], values: Row, runs: int) -> "ExecutionContext":
        """Return the context for one of `runs` simultaneous runs of a subquery, with `values` as parameters."""
        params = list(self.params)
        for position, value in zip(positions, values, strict=True):
            params[position] = value
        return ExecutionContext(
            self.transaction, params, self.materialized, self.workspace, self.code_state, runs=self.runs * runs
        )

    def finish_runs(self, runs: Sequence[Coro[None]]) -> Coro[None]:
        """Execute runs whose contexts come from `for_outer_row`."""
        if len(runs) == 1:
            yield from runs[0]
        elif runs:
            yield from self.transaction.ensure_start_ts()
            yield from interleave(runs, is_shared=self.runs > 1)

    def with_params(self, params: Sequence[Value]) -> "ExecutionContext":
        """Return the context for a part of the plan that runs with other parameters."""
        return replace_fields(self, params=params, hash_tables=None)

    def spool(self) -> Spool:
        """Return an empty sequence of rows that uses memory up to the limit, and then a temporary file."""
        workspace = self.workspace
        return Spool(SpillFile(workspace), workspace.reserve(), workspace.allowance // CACHED_BLOCKS)

    def partitions(self, level: int) -> Partitions:
        """Return empty partitions in a temporary file."""
        return Partitions(self.workspace, level)


def _only[T](results: Coro[Sequence[T]]) -> Coro[T]:
    return (yield from results)[0]


class Operator(Protocol):
    """A running plan node. `exhausted` is true once the operator knows that it has no more rows."""

    exhausted: bool

    def next(self) -> Coro[Rows | None]:
        """Return the next batch of rows, or None at the end."""
        ...


OperatorFactory = Callable[[ExecutionContext], Operator]


def all_rows(source: Operator, execution: ExecutionContext, label: str) -> Coro[Rows]:
    """Return all rows of an operator. Raises 53200, which names them by `label`, if they do not fit in memory."""
    rows = Rows()
    memory = execution.workspace.hold(label, execution.transaction)
    while (batch := (yield from source.next())) is not None:
        yield from memory.hold(batch)
        rows += batch
    return rows


# -- streaming operators ---------------------------------------------------------------------------------------------


class MapOperator:
    """An operator that applies a filter or a projection to each batch."""

    def __init__(self, execution: ExecutionContext, source: Operator, function: BatchFunction) -> None:
        self._params, self._workspace = execution.params, execution.workspace
        self._source = source
        self._function = function
        self._rest = Rows()  # the input that did not fit into the previous batch
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the next transformed batch. In a host that serves others, it ends once it has BATCH_BYTES."""
        rows = self._rest or (yield from self._source.next())
        self.exhausted = self._source.exhausted
        self._rest = []
        if rows is None or self._workspace.clock is None or len(rows) <= FIRST_SLICE_ROWS:
            return None if rows is None else self._function(rows, self._params)
        start, size, room, output = 0, FIRST_SLICE_ROWS, BATCH_BYTES, Rows()
        while start < len(rows) and room > 0:
            part = self._function(rows[start : start + size], self._params)
            start, size = start + size, size * SLICE_GROWTH_MAX
            if part:
                row_bytes = estimate_row_bytes(part[-1])
                output += part
                room -= len(part) * row_bytes
                size = min(size, room // row_bytes + 1)
        self._rest = rows[start:]
        self.exhausted = self.exhausted and not self._rest
        return output


class PacedScan:
    """An operator over batches that are computed or read from a temporary file. It lets the event loop run."""

    def __init__(self, execution: ExecutionContext, batches: Iterator[Rows]) -> None:
        self._workspace = execution.workspace
        self._batches = batches
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the next batch of rows."""
        rows = next(self._batches, None)
        if rows is None:
            self.exhausted = True
        else:  # An empty batch stands for work whose rows were all dropped.
            yield from self._workspace.pace(len(rows) or BATCH_ROWS)
        return rows


class Append:
    """An operator that emits all rows of its first input, then those of the next, and so on."""

    def __init__(self, *inputs: Operator) -> None:
        self._inputs = list(inputs)
        self.exhausted = not inputs

    def next(self) -> Coro[Rows | None]:
        """Return the next batch of rows."""
        while self._inputs:
            rows = yield from self._inputs[0].next()
            if rows is None or self._inputs[0].exhausted:
                del self._inputs[0]
                self.exhausted = not self._inputs
            if rows is not None:
                return rows
        return None


class LimitOperator:
    """An operator that applies OFFSET and LIMIT."""

    def __init__(self, source: Operator, limit: int | None, offset: int) -> None:
        self._source = source
        self._remaining = limit
        self._skip = offset
        self.exhausted = limit == 0

    def next(self) -> Coro[Rows | None]:
        """Return the next batch of rows within the limit."""
        if self.exhausted:
            return None
        rows = yield from self._source.next()
        if rows is None:
            self.exhausted = True
            return None
        skipped = min(self._skip, len(rows))
        self._skip -= skipped
        rows = rows[skipped:] if self._remaining is None else rows[skipped : skipped + self._remaining]
        if self._remaining is not None:
            self._remaining -= len(rows)
        self.exhausted = self._source.exhausted or self._remaining == 0
        return rows


# -- operator factories ----------------------------------------------------------------------------------------------


def compile_row_count(expression: Expression | None, clause: str) -> Callable[[Sequence[Value]], int | None]:
    """Compile a LIMIT or OFFSET into a function of the parameters, which returns None if the clause is absent."""
    if expression is None:
        return lambda params: None
    function = compile_scalar(expression)

    def number(params: Sequence[Value]) -> int | None:
        value: int | None = function(params)
        if value is not None and value < 0:
            raise SqlError("22023", f"{clause} cannot be negative (got {value})").for_postgres(
                state="2201W" if clause == "LIMIT" else "2201X"
            )
        return value

    return number


def compile_map(node: plan.Filter | plan.Project) -> BatchFunction | None:
    """Compile a filter or a projection into a batch function. Returns None for an identity projection."""
    if isinstance(node, plan.Filter):
        return compile_filter(node.condition, node.source.fields)
    if node.expressions == node.source.fields:
        return None
    return compile_projection(node.expressions, node.source.fields)


def build_limit(node: plan.Limit, source: OperatorFactory) -> OperatorFactory:
    """Return the operator factory for a Limit node."""
    limit, offset = compile_row_count(node.limit, "LIMIT"), compile_row_count(node.offset, "OFFSET")
    return lambda execution: LimitOperator(source(execution), limit(execution.params), offset(execution.params) or 0)
