"""The scan below an OFFSET, which neither decodes the skipped rows nor looks them up.

The ranges pass over most rows of a table by counting them.
"""

from collections.abc import Callable
from functools import cache

from argosy.node.base.coroutine import Coro
from argosy.sql.base.rows import Rows
from argosy.sql.base.types import Type
from argosy.sql.executor.operators import ExecutionContext, Operator, OperatorFactory, compile_row_count
from argosy.sql.executor.pushed.translation import Pushdown, push_aggregation, push_scan, scan_below
from argosy.sql.executor.scan import IndexLookup, ScanDecoder, SpanEvaluator, SpanScan
from argosy.sql.expression.nodes import Field
from argosy.sql.planner import plan
from argosy.sql.pushdown.values import encode_arguments
from argosy.sql.storage.row_decoder import RowDecoder
from argosy.txn.client.reads.compute import SpanComputation

COUNTED_ROWS_MIN = 64  # Fewer rows are as fast to fetch.


def offset_scan(node: plan.Limit) -> plan.Scan | None:
    """Return the scan whose stored rows are those that an OFFSET skips, if nothing is evaluated for them."""
    scan = scan_below(node)
    if scan is None or scan.condition is not None or scan.is_point or scan.key_sources:
        return None
    values = node.source.expressions if isinstance(node.source, plan.Project) else ()
    return scan if all(isinstance(each, Field) for each in values) and push_scan(scan) is None else None


def build_offset_scan(node: plan.Limit, scan: plan.Scan) -> OperatorFactory:
    """Return the factory of the operator for an `offset_scan`, which applies the OFFSET itself."""
    span, decoder = SpanEvaluator(scan), ScanDecoder(scan)
    offset, limit_hint = compile_row_count(node.offset, "OFFSET"), compile_row_count(scan.limit_hint, "LIMIT")
    count = plan.GroupBy(scan, (), (plan.Aggregate("count", None, False),), (Field("", Type.INTEGER, False),))
    can_count = scan.index.is_primary and span.buckets is None
    counter = cache(lambda: push_aggregation(count) if can_count else None)

    def make(execution: ExecutionContext) -> Operator:
        hint, skipped = limit_hint(execution.params), offset(execution.params) or 0
        entries = OffsetScan(execution, span, decoder.decode_entries, scan.reverse, hint, skipped, counter)
        decode_rows = decoder.decode_rows
        return entries if decode_rows is None else IndexLookup(execution, entries, decoder, decode_rows)

    return make


class OffsetScan:
    """An operator that scans like `SpanScan`, without the first `skipped` rows."""

    def __init__(
        self,
        execution: ExecutionContext,
        span: SpanEvaluator,
        decode: RowDecoder,
        reverse: bool,
        limit_hint: int | None,
        skipped: int,
        counter: Callable[[], Pushdown | None],
    ) -> None:
        self._execution, self._span, self._decode, self._reverse = execution, span, decode, reverse
        self._skipped, self._counter = skipped, counter
        self._wanted = None if limit_hint is None else max(0, limit_hint - skipped)
        self._scan: SpanScan | None = None
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the rows of the next page that are not skipped."""
        if self._scan is None:
            position = (yield from self._count()) if self._skipped >= COUNTED_ROWS_MIN else b""
            hint = None if self._wanted is None else self._wanted + self._skipped
            self._scan = SpanScan(self._execution, self._span, lambda pairs, _: [*pairs], self._reverse, hint)
            if position:
                self._scan.skip_to(position)
        pairs = yield from self._scan.next()
        self.exhausted = self._scan.exhausted
        if pairs is None:
            return None
        skipped = min(self._skipped, len(pairs))
        self._skipped -= skipped
        return self._decode(pairs[skipped:], self._execution.params)

    def _count(self) -> Coro[bytes]:
        """Pass over most of the skipped rows of the first span, and return the key that follows them, if any."""
        execution, position = self._execution, b""
        pushdown, spans = self._counter(), self._span.bounds(execution.params)
        if pushdown is None or not spans or execution.transaction.is_unpublished(spans[0][0]):
            return position
        arguments = encode_arguments(pushdown.slots, ())
        computation = SpanComputation(execution.transaction, *spans[0], pushdown.program, arguments)
        while self._skipped >= COUNTED_ROWS_MIN and computation.is_pushed and not computation.is_done:
            part = yield from execution.read(computation.next(self._skipped, few=True))
            count = len(part) if isinstance(part, list) else part.row_count
            if count > self._skipped:  # The part was requested early, with a higher limit.
                break
            self._skipped -= count
            position = computation.position
        return position
