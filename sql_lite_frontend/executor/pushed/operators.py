"""The scan that runs a program at the ranges, and the aggregation that merges partial aggregates.

Wherever the ranges do not run the program, the scan reads stored rows and computes the same output itself.

An index with buckets has a scan for each, and those scans share their round trips.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from functools import cache
from operator import itemgetter
from typing import NamedTuple, Protocol

from argosy.node.base.codec import replace_fields
from argosy.node.base.coroutine import Coro
from argosy.ranges.base.config import SCAN_ROWS_MAX
from argosy.sql.base.rows import Row, Rows, Value
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.executor.aggregation import CompiledAggregation, HashAggregate
from argosy.sql.executor.operators import ExecutionContext, Operator, OperatorFactory, compile_row_count
from argosy.sql.executor.pushed.translation import (
    PARTIAL_AGGREGATES,
    Pushdown,
    entry_scan,
    merge_fields,
    partial_aggregates,
    push_scan,
    with_join_keys,
)
from argosy.sql.executor.query.interleaving import interleave
from argosy.sql.executor.recovery import Recovery
from argosy.sql.executor.scan import IndexLookup, ScanDecoder, SpanEvaluator, SpanScan, build_map, page_sizes
from argosy.sql.expression.compiler import BatchFunction, compile_filter, compile_projection, compile_values
from argosy.sql.expression.nodes import Constant, Expression, Field, Operation
from argosy.sql.functions.accumulators import Count
from argosy.sql.functions.aggregate import Average
from argosy.sql.planner import plan
from argosy.sql.pushdown.program import LIST_VALUES_MAX, TOP_ROWS_MAX
from argosy.sql.pushdown.values import decode_rows, encode_arguments
from argosy.sql.storage.buckets import Buckets
from argosy.sql.storage.descriptors import KeyEncoder
from argosy.sql.storage.key_encoding import MAX_BYTE
from argosy.sql.storage.long_keys import LONG_KEY_LENGTH_MIN
from argosy.sql.storage.row_decoder import KeyValues, RowDecoder
from argosy.sql.storage.wide_numerics import is_wide, zero_restorer
from argosy.txn.client.reads.compute import SpanComputation
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.config import PROGRAM_BYTES_MAX

# Partial aggregation stops after a reply with more than this many groups, if they average fewer than this many rows.
# Each such group costs more to aggregate twice than its rows cost to send.
FEW_GROUPS, ROWS_PER_GROUP_MIN = 256, 6
AGGREGATED_BUCKETS_MAX = 16  # at a time
UNFILTERED_ROWS_MIN = 256  # A scan sends the keys of its join once it has returned so many rows, and has more to read.


class _Call(NamedTuple):
    """A program with the arguments of one execution."""

    program: bytes
    arguments: bytes


class _Caller:
    """A program with its compiled arguments. The last argument of one that `is_top` is its limit."""

    def __init__(self, pushdown: Pushdown, is_top: bool = False) -> None:
        self._pushdown, self._is_top = pushdown, is_top
        self._arguments = compile_values((pushdown.arguments,))

    def bind(self, execution: ExecutionContext) -> _Call | None:
        """Return the call for an execution, or None if that cannot use the program."""
        try:
            with Recovery(execution.code_state) as recovery:
                (values,) = self._arguments(execution.params)
                arguments = encode_arguments(self._pushdown.slots, values)
        except TypeError, OverflowError:  # MessagePack has no form for `NAN`, a named OID or a huge limit.
            return None
        if recovery.error is not None:  # It counts only if a row needs the value, which a plain scan finds out.
            return None
        if len(arguments) > PROGRAM_BYTES_MAX or (self._is_top and not 0 < (values[-1] or 0) <= TOP_ROWS_MAX):
            return None
        return _Call(self._pushdown.program, arguments)


class PushedPlan:
    """The compiled form of a scan with programs. It is an `OperatorFactory`.

    An execution uses the first of the `callers` that it can. All have the results of `pushdown`. `finish` turns the
    rows of a reply into the output. `make_decoder` returns the function that does so for stored rows, which most
    executions never need. `join_key` is the field that the hash join above the scan looks up.
    """

    def __init__(
        self,
        scan: plan.Scan,
        pushdown: Pushdown,
        callers: Sequence[_Caller],
        finish: Sequence[BatchFunction],
        make_decoder: Callable[[], RowDecoder],
        aggregates: bool,
        join_key: Expression | None = None,
    ) -> None:
        self.row_counts = 0  # the number of its outputs, if each of them is the count of all rows in the span
        self.pushdown, self.finish, self.aggregates = pushdown, finish, aggregates
        self._scan, self._callers, self.join_key = scan, callers, join_key
        self.decoder = cache(make_decoder)
        self._prefix, self._span = scan.prefix, SpanEvaluator(scan)
        self.entry_encoder = None if aggregates else self._span.encoder
        self._limit_hint = compile_row_count(scan.limit_hint, "LIMIT")
        self.merged_buckets = None if aggregates else self._span.buckets
        key_positions = [] if aggregates else list(map(scan.fields.index, merge_fields(scan)))
        self._logical_keys = scan.table.key_encoder(scan.index, key_positions)

    def __call__(self, execution: ExecutionContext) -> Operator:
        """Create the operator, which is a plain scan if this execution cannot use the program."""
        limit_hint, transaction = self._limit_hint(execution.params), execution.transaction
        calls = [call for each in self._callers if (call := each.bind(execution))]
        if transaction.is_unpublished(self._prefix) or not (calls or self.join_key):
            return self.plain_scan(execution)
        spans = self._span.bounds(execution.params)
        buckets = self._span.buckets
        if buckets is None:
            return PushedScan(execution, transaction, self, calls, spans, limit_hint)
        spans = buckets.stored_spans(spans)
        width = min(buckets.count, AGGREGATED_BUCKETS_MAX) if self.aggregates else buckets.count
        sharing = replace_fields(execution, runs=execution.runs * width)
        scans = [PushedScan(sharing, transaction, self, calls, spans[at::width], limit_hint) for at in range(width)]
        if self.aggregates:
            return _UnorderedBuckets(execution, scans)
        return _MergedBuckets(execution, scans, buckets, self._logical_keys)

    def plain_scan(self, execution: ExecutionContext) -> SpanScan:
        """Create the operator that uses no program."""
        return SpanScan(execution, self._span, self.decoder(), False, self._limit_hint(execution.params))

    def bind_join_keys(self, execution: ExecutionContext) -> _Call | None:
        """Return the call that drops the rows without a partner in the join's hash table, unless that is too large."""
        assert self.join_key is not None and execution.join_tables, "the join has built its hash table"
        (keys,) = execution.join_tables
        if not 0 < len(keys) <= LIST_VALUES_MAX:
            return None
        pushdown = with_join_keys(self._scan, self.join_key, [each[0] for each in keys])
        return None if pushdown is None else _Caller(pushdown).bind(execution)


class PushedScan:
    """An operator that runs a program over each span of a scan. With a limit hint, slices start small and grow."""

    def __init__(
        self,
        execution: ExecutionContext,
        transaction: KvTransaction,
        pushed: PushedPlan,
        calls: list[_Call],
        spans: list[tuple[bytes, bytes]],
        limit_hint: int | None,
    ) -> None:
        self._pushed = pushed
        self._read = execution.read
        self._execution, self._transaction = execution, transaction
        self._calls = calls  # The first is in use. Without any, the scan reads rows.
        self._plain: SpanScan | None = None
        self._unfiltered_rows = None if pushed.join_key is None else 0
        self._spans = [(start, end) for start, end in reversed(spans) if start < end]
        self._computation: SpanComputation | None = None
        self._page_sizes = page_sizes(execution.workspace, limit_hint)
        self._unused_limit: int | None = None  # as in `SpanScan`
        self._wants_few, self._workspace = limit_hint is not None, execution.workspace
        self.exhausted = not self._spans

    @property
    def position(self) -> bytes:
        """The stored key below which all rows have been returned. The scan must not be exhausted."""
        return self._spans[-1][0] if self._computation is None else self._computation.position

    def next(self) -> Coro[Rows | None]:
        """Return the output for the next part of the spans."""
        if self.exhausted:
            return None
        if self._plain is not None:
            batch = yield from self._plain.next()
            self.exhausted = self._plain.exhausted
            return batch
        if self._unfiltered_rows is not None:
            self._add_join_keys(self._unfiltered_rows)
        rows = yield from self._next_part()
        if self._workspace.clock is not None:  # The reply may have been waiting, so that nothing else has paused.
            yield from self._workspace.pace(0)
        if self._unfiltered_rows is not None:
            self._unfiltered_rows += len(rows)
        return rows

    def _add_join_keys(self, returned_rows: int) -> None:
        if returned_rows >= UNFILTERED_ROWS_MIN and self._execution.join_tables:
            self._unfiltered_rows = None
            if call := self._pushed.bind_join_keys(self._execution):
                self._calls = [call, *self._calls]

    def _hands_over(self, keys: Sequence[bytes], position: bytes) -> bool:
        """Let a plain scan continue from `position` if an index entry is long, since only that puts those in order.

        No entry of their groups has been returned yet, because it would have been long too.
        """
        if max(map(len, keys), default=0) < LONG_KEY_LENGTH_MIN:
            return False
        self._plain = self._pushed.plain_scan(self._execution)
        self._plain.skip_to(position)
        self.exhausted = False
        return True

    def _prefers_count(self, start: bytes, end: bytes) -> bool:
        """Return whether a count beats the program, which saves round trips but cannot skip the buffered writes."""
        transaction = self._transaction
        if self._execution.meter is not None:  # Only a program reports its work to EXPLAIN ANALYZE.
            return False
        is_local = transaction.database.router.local_node
        return bool(is_local or transaction.first_write(transaction.range_bound(start), transaction.range_bound(end)))

    def _next_part(self) -> Coro[Rows]:
        position, encoder, computation = self.position, self._pushed.entry_encoder, self._computation
        if computation is None:
            _, end = self._spans.pop()
            if self._pushed.row_counts and self._prefers_count(position, end):
                self.exhausted = not self._spans
                return [((yield from self._read(self._transaction.count(position, end))),) * self._pushed.row_counts]
            computation = SpanComputation(self._transaction, position, end, b"", b"")
        computation.is_pushed = bool(self._calls)
        if self._calls:
            computation.program, computation.arguments = self._calls[0]
        page_size = self._unused_limit or next(self._page_sizes)
        limit = min(filter(None, (page_size, self._workspace.slice_rows)), default=None)
        if self._pushed.merged_buckets is not None:
            limit = self._pushed.merged_buckets.share_of(min(limit or SCAN_ROWS_MAX, SCAN_ROWS_MAX))
        part = yield from self._read(computation.next(limit, self._wants_few))
        has_read_rows = bool(part) if isinstance(part, list) else part.row_count > 0
        self._unused_limit = None if has_read_rows else page_size
        if not computation.is_pushed:
            self._calls = []
        self._computation = None if computation.is_done else computation
        self.exhausted = computation.is_done and not self._spans
        if isinstance(part, list):
            if encoder is not None and self._hands_over([key for key, _ in part], position):
                return []
            return self._pushed.decoder()(part, self._execution.params)
        rows = decode_rows(self._pushed.pushdown.result_types, part.result or b"")
        if encoder is not None and rows and self._hands_over(encoder.keys(rows), position):
            return []
        if self._pushed.aggregates and len(rows) > max(FEW_GROUPS, part.row_count // ROWS_PER_GROUP_MIN):
            self._calls = []
        for function in self._pushed.finish:
            rows = function(rows, self._execution.params)
        return rows


def build_pushed_scan(scan: plan.Scan, pushdown: Pushdown) -> OperatorFactory:
    """Return the operator factory for a Scan node whose filter and projection run at the ranges."""
    entries = _build_projection(entry_scan(scan), pushdown, [_Caller(pushdown)], None)
    if scan.index.is_primary or scan.is_covering:
        return entries
    decoder = ScanDecoder(scan)
    decode_rows = decoder.decode_rows
    assert decode_rows is not None, "the index is not covering"
    return lambda execution: IndexLookup(execution, entries(execution), decoder, decode_rows)


def build_reduced_scan(scan: plan.Scan, pushdown: Pushdown, join_key: Expression | None = None) -> OperatorFactory:
    """Return the factory of a scan for `push_top`, or with `join_key` for `push_join`. It may drop needless rows."""
    callers = [_Caller(pushdown, is_top=True)] if join_key is None else []
    if (general := push_scan(scan)) is not None:
        assert general.fields == pushdown.fields, "the programs of a scan must have the same results"
        callers.append(_Caller(general))
    return _build_projection(scan, pushdown, callers, join_key)


def _build_projection(
    scan: plan.Scan, pushdown: Pushdown, callers: Sequence[_Caller], join_key: Expression | None
) -> OperatorFactory:
    if missing := [each for each in merge_fields(scan) if each not in scan.fields]:
        keyed = replace(scan, fields=(*scan.fields, *missing))
        source = _build_projection(keyed, pushdown, callers, join_key)
        return build_map(source, compile_projection(scan.fields, keyed.fields))
    finish = _restore_zeros(pushdown.fields)
    if pushdown.residual is not None:
        finish.append(compile_filter(pushdown.residual, pushdown.fields))
    if pushdown.fields != scan.fields:
        finish.append(compile_projection(scan.fields, pushdown.fields))
    return PushedPlan(scan, pushdown, callers, finish, lambda: ScanDecoder(scan).decode_entries, False, join_key)


def build_partial_scan(node: plan.GroupBy, pushdown: Pushdown) -> OperatorFactory:
    """Return the factory of the operator that produces the keys and partial aggregates of a GroupBy node."""
    scan = node.source
    assert isinstance(scan, plan.Scan), "only an aggregation over a scan is pushed down"
    totals = [_total_of_one_row(*each) for each in partial_aggregates(node)]

    def make_decoder() -> RowDecoder:
        decode = ScanDecoder(scan).decode_entries
        project = compile_projection((*node.keys, *totals), node.source.fields)

        def decode_partials(pairs: KeyValues, params: Sequence[Value]) -> Rows:
            rows: Rows = project(decode(pairs, params), params)
            return rows

        return decode_partials

    pushed = PushedPlan(scan, pushdown, [_Caller(pushdown)], _restore_zeros((*node.keys, *totals)), make_decoder, True)
    if scan.condition is None and not node.keys and all(each.argument is None for each in node.aggregates):
        pushed.row_counts = len(totals)
    return pushed


def _restore_zeros(sources: Sequence[Expression]) -> list[BatchFunction]:
    """Return the step that gives the results from wide columns their scale, if there are any."""
    fields = tuple(Field("", each.type, True) for each in sources)
    results: list[Expression] = list(fields)
    for at, each in enumerate(sources):
        declared = (each.precision if isinstance(each, Field) else None) or each.declared
        if is_wide(declared):
            restore = zero_restorer(TypeInfo(each.type, True, declared))
            results[at] = Operation("restore_zeros", (fields[at],), each.type, True, restore)
    return [] if tuple(results) == fields else [compile_projection(tuple(results), fields)]


def _total_of_one_row(name: str, argument: Expression | None) -> Expression:
    zero, one = Constant(0, Type.INTEGER), Constant(1, Type.INTEGER)
    if argument is None:
        return one
    if name != "count":
        return argument
    return Operation("case", (Operation("is_null", (argument,), Type.BOOLEAN, False), zero, one), Type.INTEGER, False)


class _MergedCount(Count):
    """COUNT from partial counts."""

    def update(self, values: list[Value]) -> None:
        """Add a batch of counts."""
        self.total += sum(values)


class _MergedAverage(Average):
    """AVG from pairs of a partial sum and its count. The count is None beside the rounding error of another sum."""

    def update(self, values: list[Value]) -> None:
        """Add a batch of pairs."""
        super().update([total for total, _ in values])
        self._count += sum([count or 0 for _, count in values]) - len(values)


_MERGED_ACCUMULATORS = {"count": _MergedCount, "avg": _MergedAverage}


def build_merge(node: plan.GroupBy, pushdown: Pushdown, source: OperatorFactory) -> OperatorFactory:
    """Return the operator factory for a GroupBy node over the rows of `build_partial_scan`."""
    fields = tuple(Field("", each, True) for each in pushdown.result_types)
    remaining, aggregates = iter(fields[len(node.keys) :]), []
    for each in node.aggregates:
        total, *count = (next(remaining) for _ in PARTIAL_AGGREGATES[each.name])
        merged = Operation("pair", (total, *count), total.type, True, _pair, strict=False) if count else total
        aggregates.append(plan.Aggregate(each.name, merged, False, accumulator=each.accumulator))
    merge = plan.GroupBy(plan.Values(fields, ()), fields[: len(node.keys)], tuple(aggregates), node.fields)
    aggregation = CompiledAggregation(merge)
    aggregation.factories = [
        _MERGED_ACCUMULATORS.get(each.name, make) for each, make in zip(aggregates, aggregation.factories, strict=True)
    ]
    return lambda execution: HashAggregate(execution, source(execution), aggregation)


def _pair(total: Value, count: int | None) -> tuple[Value, int | None] | None:
    return None if total is None else (total, count)


class _BucketScan(Operator, Protocol):
    """An operator that scans one bucket forwards."""

    @property
    def position(self) -> bytes:
        """The stored key below which all rows have been returned. The scan must not be exhausted."""
        ...


def _next_of_each(execution: ExecutionContext, scans: Sequence[Operator]) -> Coro[list[Rows]]:
    yield from execution.transaction.ensure_start_ts()
    batches = yield from interleave([each.next() for each in scans], is_shared=execution.runs > 1)
    return [each or [] for each in batches]


class _UnorderedBuckets:
    """An operator for partial aggregates, which need no order."""

    def __init__(self, execution: ExecutionContext, scans: Sequence[Operator]) -> None:
        self._execution = execution
        self._scans = scans
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the output for the next part of each scan."""
        if self.exhausted:
            return None
        batches = yield from _next_of_each(self._execution, self._scans)
        self.exhausted = all(each.exhausted for each in self._scans)
        return [row for batch in batches for row in batch]


@dataclass(slots=True)
class _BucketInput:
    """A scan, its rows that wait for other buckets, each with its logical key, and the size of its last batch."""

    scan: _BucketScan
    waiting: list[tuple[bytes, Row]] = field(default_factory=list)
    batch_rows: int = 0


class _MergedBuckets:
    """An operator that returns rows in the order of their logical keys, which `keys_of` computes."""

    def __init__(
        self, execution: ExecutionContext, scans: Sequence[_BucketScan], buckets: Buckets, keys_of: KeyEncoder
    ) -> None:
        self._execution = execution
        self._inputs = [_BucketInput(each) for each in scans]
        self._buckets = buckets
        self._keys_of = keys_of
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Continue the scans that are not far ahead, and return the rows that all of them have passed (rule H2)."""
        if self.exhausted:
            return None
        due = [each for each in self._inputs if 2 * len(each.waiting) <= each.batch_rows]
        batches = yield from _next_of_each(self._execution, [each.scan for each in due])
        for source, rows in zip(due, batches, strict=True):
            source.waiting += zip(self._keys_of(rows), rows, strict=True)
            source.batch_rows = len(rows)
        positions = [each.scan.position for each in self._inputs if not each.scan.exhausted]
        passed = min(map(self._buckets.logical_key, positions), default=MAX_BYTE)
        self.exhausted = not positions
        ready = [pair for each in self._inputs for pair in each.waiting if pair[0] < passed]
        for source in self._inputs:
            source.waiting = [pair for pair in source.waiting if pair[0] >= passed]
        return [row for _, row in sorted(ready, key=itemgetter(0))]
