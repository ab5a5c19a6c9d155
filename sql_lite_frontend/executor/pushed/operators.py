"""The scan that runs a program at the ranges, and the aggregation that merges partial aggregates.

Wherever the ranges do not run the program, the scan reads stored rows and computes the same output itself.
"""

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import cache, partial

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.config import SCAN_ROWS_MAX
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Rows, Value
from argosy.sql.base.types import Type
from argosy.sql.executor.aggregation import CompiledAggregation, HashAggregate
from argosy.sql.executor.operators import ExecutionContext, Operator, OperatorFactory, compile_row_count
from argosy.sql.executor.pushed.buckets import MergedBuckets, UnorderedBuckets
from argosy.sql.executor.pushed.translation import PARTIAL_AGGREGATES, Pushdown, merge_fields, partial_aggregates
from argosy.sql.executor.scan import ScanDecoder, SpanEvaluator, SpanScan, build_map, page_sizes
from argosy.sql.expression.compiler import BatchFunction, compile_filter, compile_projection, compile_values
from argosy.sql.expression.nodes import Constant, Expression, Field, Operation
from argosy.sql.functions.accumulators import Count
from argosy.sql.functions.aggregate import Average
from argosy.sql.planner import plan
from argosy.sql.pushdown.values import decode_rows, encode_arguments
from argosy.sql.storage.row_decoder import KeyValues, RowDecoder
from argosy.txn.client.reads.compute import SpanComputation
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.config import PROGRAM_BYTES_MAX

# Partial aggregation stops after a reply with more than this many groups, if they average fewer than this many rows.
# Each such group costs more to aggregate twice than its rows cost to send.
FEW_GROUPS, ROWS_PER_GROUP_MIN = 256, 6
AGGREGATED_BUCKETS_MAX = 16  # at a time


class PushedPlan:
    """The compiled form of a scan with a program. It is an `OperatorFactory`.

    `finish` turns the rows of a reply into the output. `make_decoder` returns the function that does so for stored
    rows, which most executions never need.
    """

    def __init__(
        self,
        scan: plan.Scan,
        pushdown: Pushdown,
        finish: Sequence[BatchFunction],
        make_decoder: Callable[[], RowDecoder],
        aggregates: bool,
    ) -> None:
        self.pushdown, self.finish, self.aggregates = pushdown, finish, aggregates
        self.decoder = cache(make_decoder)
        self._prefix, self._span = scan.prefix, SpanEvaluator(scan)
        self._limit_hint = compile_row_count(scan.limit_hint, "LIMIT")
        self._arguments = compile_values((pushdown.arguments,))
        self.merged_buckets = None if aggregates else self._span.buckets
        key_positions = [] if aggregates else list(map(scan.fields.index, merge_fields(scan)))
        self._logical_keys = scan.table.key_encoder(scan.index, key_positions)

    def __call__(self, execution: ExecutionContext) -> Operator:
        """Create the operator, which is a plain scan if this execution cannot use the program."""
        limit_hint, transaction = self._limit_hint(execution.params), execution.transaction
        arguments = self._encode_arguments(execution.params)
        if transaction.is_unpublished(self._prefix) or arguments is None:
            return SpanScan(execution, self._span, self.decoder(), False, limit_hint)
        spans = self._span.bounds(execution.params)
        buckets = self._span.buckets
        if buckets is None:
            return PushedScan(execution, transaction, self, arguments, spans, limit_hint)
        spans = buckets.stored_spans(spans)
        width = min(buckets.count, AGGREGATED_BUCKETS_MAX) if self.aggregates else buckets.count
        sharing = replace(execution, runs=execution.runs * width)
        scans = [PushedScan(sharing, transaction, self, arguments, spans[at::width], limit_hint) for at in range(width)]
        if self.aggregates:
            return UnorderedBuckets(execution, scans)
        return MergedBuckets(execution, scans, buckets, self._logical_keys)

    def _encode_arguments(self, params: Sequence[Value]) -> bytes | None:
        try:
            arguments = encode_arguments(self.pushdown.slots, self._arguments(params)[0])
        except SqlError:  # It counts only if a row needs the value, which a plain scan finds out.
            return None
        except TypeError:  # MessagePack has no form for `NAN` or for a named OID.
            return None
        return arguments if len(arguments) <= PROGRAM_BYTES_MAX else None


class PushedScan:
    """An operator that runs a program over each span of a scan. With a limit hint, slices start small and grow."""

    def __init__(
        self,
        execution: ExecutionContext,
        transaction: KvTransaction,
        pushed: PushedPlan,
        arguments: bytes,
        spans: list[tuple[bytes, bytes]],
        limit_hint: int | None,
    ) -> None:
        self._pushed, self._decode = pushed, execution.decode
        self._read = execution.read
        self._begin = partial(SpanComputation, transaction, program=pushed.pushdown.program, arguments=arguments)
        self._spans = [(start, end) for start, end in reversed(spans) if start < end]
        self._computation: SpanComputation | None = None
        self._page_sizes = page_sizes(execution.workspace, limit_hint)
        self._wants_few, self._workspace = limit_hint is not None, execution.workspace
        self._is_pushed = True
        self.exhausted = not self._spans

    @property
    def position(self) -> bytes:
        """The stored key below which all rows have been returned. The scan must not be exhausted."""
        return self._spans[-1][0] if self._computation is None else self._computation.position

    def next(self) -> Coro[Rows | None]:
        """Return the output for the next part of the spans."""
        if self.exhausted:
            return None
        computation = self._computation or self._begin(*self._spans.pop())
        computation.is_pushed = self._is_pushed
        limit = min(filter(None, (next(self._page_sizes), self._workspace.slice_rows)), default=None)
        if self._pushed.merged_buckets is not None:
            limit = self._pushed.merged_buckets.share_of(min(limit or SCAN_ROWS_MAX, SCAN_ROWS_MAX))
        part = yield from self._read(computation.next(limit, self._wants_few))
        self._is_pushed = computation.is_pushed
        self._computation = None if computation.is_done else computation
        self.exhausted = computation.is_done and not self._spans
        if isinstance(part, list):
            return (yield from self._decode(self._pushed.decoder(), part))
        rows = decode_rows(self._pushed.pushdown.result_types, part.result or b"")
        if self._pushed.aggregates and len(rows) > max(FEW_GROUPS, part.row_count // ROWS_PER_GROUP_MIN):
            self._is_pushed = False
        for function in self._pushed.finish:
            rows = yield from self._decode(function, rows)
        if self._workspace.clock is not None:  # The reply may have been waiting, so that nothing else has paused.
            yield from self._workspace.pace(0)
        return rows


def build_pushed_scan(scan: plan.Scan, pushdown: Pushdown) -> OperatorFactory:
    """Return the operator factory for a Scan node whose filter and projection run at the ranges."""
    if missing := [each for each in merge_fields(scan) if each not in scan.fields]:
        keyed = replace(scan, fields=(*scan.fields, *missing))
        return build_map(build_pushed_scan(keyed, pushdown), compile_projection(scan.fields, keyed.fields))
    finish = [] if pushdown.residual is None else [compile_filter(pushdown.residual, pushdown.fields)]
    if pushdown.fields != scan.fields:
        finish.append(compile_projection(scan.fields, pushdown.fields))
    return PushedPlan(scan, pushdown, finish, lambda: ScanDecoder(scan).decode_entries, False)


def build_partial_scan(node: plan.GroupBy, pushdown: Pushdown) -> OperatorFactory:
    """Return the factory of the operator that produces the keys and partial aggregates of a GroupBy node."""
    scan = node.source
    assert isinstance(scan, plan.Scan), "only an aggregation over a scan is pushed down"

    def make_decoder() -> RowDecoder:
        decode = ScanDecoder(scan).decode_entries
        totals = [_total_of_one_row(*each) for each in partial_aggregates(node)]
        project = compile_projection((*node.keys, *totals), node.source.fields)

        def decode_partials(pairs: KeyValues, params: Sequence[Value]) -> Rows:
            rows: Rows = project(decode(pairs, params), params)
            return rows

        return decode_partials

    return PushedPlan(scan, pushdown, (), make_decoder, True)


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
