"""Where rows come from: spans of a table or an index, rows by their keys, or lists of rows.

Owns the leaves of a plan at work, and how a span follows from parameters. Does not own what is done with rows
(sql_lite_frontend/executor/operators.py). Read next: sql_lite_frontend/storage/row_decoder.py.

What a scan makes of stored pairs: rows out of rows, or out of an index's entries and the rows that they stand for.

Of an index, entries suffice where they hold every column that is needed. Else the parts of the condition that an entry
can answer are asked there, and only rows that pass are fetched. Of these the whole condition is asked, what the span
stands for, too: the same transaction may have written them since their entries were read. Owns which of it is so, and
the functions for it. Read next: sql_lite_frontend/storage/row_decoder.py.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Any

from argosy.node.base.coroutine import Coro, Gather
from argosy.ranges.base.config import KEY_BYTES_MAX
from argosy.sql.base.limits import BATCH_ROWS, KEYS_MAX, LOOKUP_KEYS, LOOKUP_SPANS, SPANS_MAX
from argosy.sql.executor.operators import ExecutionContext, MapOperator, Operator, OperatorFactory, compile_row_count
from argosy.sql.expression import nodes
from argosy.sql.expression.compiler import (
    BatchFunction,
    ParamRows,
    Rows,
    compile_bulk_row,
    compile_scalar,
    compile_values,
)
from argosy.sql.expression.nodes import Expression, Field, conjoin, split_conjuncts
from argosy.sql.planner import plan
from argosy.sql.storage.index_entries import entry_layout, is_key_too_long
from argosy.sql.storage.key_encoding import ENCODERS, MAX_BYTE, NULL, encode_tuple, encode_value, prefix_end
from argosy.sql.storage.row_decoder import RowDecoder, compile_decoder


class ScanDecoder:
    """The functions of one scan. `first` is for what stands in its span; `then`, if it is there, for fetched rows.

    With `then`, `first` gives primary keys.
    """

    def __init__(self, scan: plan.Scan) -> None:
        self.prefix = scan.prefix
        self._row_prefix = scan.table.prefix
        self.decode_rows: RowDecoder | None = None
        positions = {position: offset for offset, position in enumerate(scan.table.stored_columns(scan.index))}
        layout = entry_layout(scan.table, scan.index)
        if scan.is_covering:
            self.decode_entries = _compile_entry_decoder(layout, positions, scan.fields, scan.condition)
            return
        key = [
            Field("", scan.table.columns[position].type, False, position=position)
            for position in scan.table.primary_key
        ]
        conjuncts = split_conjuncts(scan.condition)
        entry_conjuncts = (
            part for part in conjuncts if all(each.position in positions for each in nodes.referenced_fields(part))
        )
        self.decode_entries = _compile_entry_decoder(layout, positions, key, conjoin(*entry_conjuncts))
        all_conjuncts = dict.fromkeys((*split_conjuncts(scan.original_condition), *conjuncts))
        self.decode_rows = compile_decoder(scan.table.layout, scan.fields, conjoin(*all_conjuncts))

    def row_key(self, values: Sequence[Any]) -> bytes:
        """Where the row with this primary key stands."""
        return self._row_prefix + encode_tuple(values)


def _compile_entry_decoder(
    layout: Any, positions: dict[int, int], fields: Sequence[Field], condition: Expression | None
) -> RowDecoder:
    """The function of entries, whose columns stand in other places than a row's."""
    moved = {
        each: replace(each, position=positions[each.position])
        for each in dict.fromkeys((*fields, *nodes.referenced_fields(condition)))
    }

    def move(part: Expression) -> Expression | None:
        return moved.get(part) if isinstance(part, Field) else None

    made = None if condition is None else nodes.substitute(condition, move)
    return compile_decoder(layout, [moved[each] for each in fields], made)


class SpanEvaluator:
    """A plan's span as a function of the parameters: the keys where its parts start and end."""

    def __init__(self, scan: plan.Scan) -> None:
        span = scan.span
        self._prefix = scan.prefix
        self._equal = [
            [compile_scalar(each) for each in values if each != plan.NULL and not plan.is_subquery_values(each)]
            for values in span.equal
        ]
        self._lists = [
            [compile_scalar(each) for each in values if plan.is_subquery_values(each)] for values in span.equal
        ]
        self._has_list = span.has_subquery
        self._nulls = [[NULL] if plan.NULL in values else [] for values in span.equal]
        self._low = None if span.low is None else (compile_scalar(span.low.value), span.low.inclusive)
        self._high = None if span.high is None else (compile_scalar(span.high.value), span.high.inclusive)

    def point_key(self, params: Sequence[Any]) -> bytes | None:
        """The only key of a point; None if no row can have it, since nothing equals NULL, and no key is too long."""
        key = self._prefix
        for (function,) in self._equal:
            value = function(params)
            if value is None:
                return None
            key += ENCODERS[type(value)](value)
        return None if len(key) + key.count(0) > KEY_BYTES_MAX else key

    def prefixes(self, params: Sequence[Any]) -> list[bytes]:
        """The prefixes of the keys in all parts, in their order."""
        made = {self._prefix}
        for functions, lists, nulls in zip(self._equal, self._lists, self._nulls, strict=True):
            values = [value for function in functions if (value := function(params)) is not None]
            values += [value for function in lists for value in function(params)]
            made = {key + value for key in made for value in (*map(encode_value, values), *nulls)}
        return sorted(made)

    def bounds(self, params: Sequence[Any]) -> list[tuple[bytes, bytes]]:
        """From where to where to read, part by part. A comparison holds for no NULL."""
        low, high = b"" if self._high is None else prefix_end(NULL), MAX_BYTE
        if self._low is not None:
            value = self._low[0](params)
            if value is None:
                return []
            low = encode_value(value) if self._low[1] else prefix_end(encode_value(value))
        if self._high is not None:
            value = self._high[0](params)
            if value is None:
                return []
            high = prefix_end(encode_value(value)) if self._high[1] else encode_value(value)
        keys = self.prefixes(params)
        if self._has_list and len(keys) > SPANS_MAX:  # all of the condition is looked at: so one part from end to end
            return [(truncate_bound(keys[0] + low, False), truncate_bound(keys[-1] + high, True))]
        return [(truncate_bound(key + low, False), truncate_bound(key + high, True)) for key in keys]


def truncate_bound(key: bytes, round_up: bool) -> bytes:
    """A bound that no key is too long for: at or below a bound of any length, or at or above it."""
    if len(key) + key.count(0) <= KEY_BYTES_MAX:
        return key
    cut = key[: KEY_BYTES_MAX // 2].rstrip(b"\xff")
    return cut[:-1] + bytes((cut[-1] + 1,)) if round_up else cut


class SpanScan:
    """Pages of a table or an index. Pages are small first, and grow, where few rows are wanted."""

    def __init__(
        self,
        execution: ExecutionContext,
        span: SpanEvaluator,
        decode: RowDecoder,
        reverse: bool,
        limit_hint: int | None,
    ) -> None:
        self._execution = execution
        self._decode = decode
        self._reverse = reverse
        self._page_size = None if limit_hint is None else max(1, min(limit_hint, BATCH_ROWS))
        self._spans = span.bounds(execution.params)
        if not reverse:
            self._spans.reverse()
        self.exhausted = not self._spans

    def next(self) -> Coro[Rows | None]:
        """The rows of the next page for which the condition holds."""
        if self.exhausted:
            return None
        start, end = self._spans.pop()
        page = yield from self._execution.transaction.scan_page(start, end, self._page_size, self._reverse)
        if page.resume_key is not None:
            self._spans.append((start, page.resume_key) if self._reverse else (page.resume_key, end))
        self.exhausted = not self._spans
        if self._page_size is not None:
            self._page_size *= 4
        return self._decode(page.rows, self._execution.params)


class PointPlan:
    """A plan for one row at most, by its primary key or by an entry of a unique index: its functions.

    It makes an operator, as every `Maker` does. Who has what stands at the key can do without one.
    """

    def __init__(self, span: SpanEvaluator, decode: RowDecoder, transforms: tuple[BatchFunction, ...] = ()) -> None:
        self.span = span
        self._decode = decode
        self._transforms = transforms

    def __call__(self, execution: ExecutionContext) -> Operator:
        """The operator."""
        return PointGet(execution, self)

    def with_transform(self, function: BatchFunction) -> "PointPlan":
        """The same with one more function, that of a filter or a projection, for its rows."""
        return PointPlan(self.span, self._decode, (*self._transforms, function))

    def decode_row(self, key: bytes, value: bytes | None, params: Sequence[Any]) -> Rows:
        """What becomes of the value that stands there."""
        if value is None:
            return []
        rows: Rows = self._decode([(key, value)], params)
        for function in self._transforms:
            rows = function(rows, params)
        return rows


class PointGet:
    """One row by its key."""

    def __init__(self, execution: ExecutionContext, point_plan: PointPlan) -> None:
        self._execution = execution
        self._point_plan = point_plan
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """The row, if it is there and the condition holds."""
        if self.exhausted:
            return None
        self.exhausted = True
        params = self._execution.params
        key = self._point_plan.span.point_key(params)
        if key is None:
            return []
        return self._point_plan.decode_row(key, (yield from self._execution.transaction.get(key)), params)


class BatchPointGet:
    """Several rows by their primary keys, or entries of a unique index, many at once."""

    def __init__(self, execution: ExecutionContext, keys: Sequence[bytes], decode: RowDecoder, reverse: bool) -> None:
        self._execution = execution
        self._decode = decode
        self._keys = [key for key in keys if not is_key_too_long(key)]
        if not reverse:
            self._keys.reverse()
        self.exhausted = not self._keys

    def next(self) -> Coro[Rows | None]:
        """The next ones that are there, if the condition holds."""
        if self.exhausted:
            return None
        some = self._keys[-LOOKUP_KEYS:][::-1]
        del self._keys[-LOOKUP_KEYS:]
        self.exhausted = not self._keys
        return self._decode((yield from fetch_pairs(self._execution, some)), self._execution.params)


class MultiSpanScan:
    """All rows or entries whose keys begin in one of some ways, in no order, many parts at once."""

    def __init__(self, execution: ExecutionContext, keys: Iterable[bytes], decode: RowDecoder) -> None:
        self._execution = execution
        self._decode = decode
        self._spans = [(key, prefix_end(key)) for key in keys]
        self.exhausted = not self._spans

    def next(self) -> Coro[Rows | None]:
        """The next page of each of the next parts."""
        if self.exhausted:
            return None
        yield from self._execution.transaction.ensure_start_ts()
        some, self._spans = self._spans[:LOOKUP_SPANS], self._spans[LOOKUP_SPANS:]
        pages = yield from Gather(tuple(self._execution.transaction.scan_page(start, end) for start, end in some))
        self._spans += [
            (page.resume_key, end) for page, (_, end) in zip(pages, some, strict=True) if page.resume_key is not None
        ]
        self.exhausted = not self._spans
        return self._decode([row for page in pages for row in page.rows], self._execution.params)


class IndexLookup:
    """The rows of an index's entries, many at once, in their order."""

    def __init__(
        self, execution: ExecutionContext, entries: Operator, decoder: ScanDecoder, decode: RowDecoder
    ) -> None:
        self._execution = execution
        self._entries = entries
        self._decoder = decoder
        self._decode = decode
        self._keys: list[bytes] = []
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """The next rows for which the condition holds."""
        if not self._keys:
            found = yield from self._entries.next()
            if found is None:
                self.exhausted = True
                return None
            self._keys = [self._decoder.row_key(each) for each in found]
        some, self._keys = self._keys[:LOOKUP_KEYS], self._keys[LOOKUP_KEYS:]
        self.exhausted = self._entries.exhausted and not self._keys
        return self._decode((yield from fetch_pairs(self._execution, some)), self._execution.params)


def fetch_pairs(execution: ExecutionContext, keys: Sequence[bytes]) -> Coro[list[tuple[bytes, bytes]]]:
    """Those of these keys that are there, with their values."""
    values = yield from execution.transaction.get_many(keys)
    return [(key, value) for key, value in zip(keys, values, strict=True) if value is not None]


class InMemoryScan:
    """Rows that need nobody to be asked: those that a statement lists, or that are here already."""

    def __init__(self, batches: Iterator[Rows]) -> None:
        self._batches = batches
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """The next rows."""
        return next(self._batches, None)
        yield


def build_scan(node: plan.Scan) -> OperatorFactory:
    """A scan, or the fetch of rows by their keys."""
    span, decoder = SpanEvaluator(node), ScanDecoder(node)
    found = _build_span_reader(node, span, decoder.decode_entries)
    decode_rows = decoder.decode_rows
    if decode_rows is None:
        return found
    return lambda execution: IndexLookup(execution, found(execution), decoder, decode_rows)


def _build_span_reader(node: plan.Scan, span: SpanEvaluator, decode: RowDecoder) -> OperatorFactory:
    """What stands in the span."""
    if node.is_point and node.span.is_single:
        return PointPlan(span, decode)
    limit_hint = compile_row_count(node.limit_hint, "LIMIT")

    def make(execution: ExecutionContext) -> Operator:
        keys = span.prefixes(execution.params) if node.is_point else ()
        if node.is_point and len(keys) <= KEYS_MAX:
            return BatchPointGet(execution, keys, decode, node.reverse)
        return SpanScan(execution, span, decode, node.reverse, limit_hint(execution.params))

    return make


def build_map(source: OperatorFactory, function: BatchFunction | None) -> OperatorFactory:
    """The source's rows through a function, if there is one."""
    if function is None:
        return source
    if isinstance(source, PointPlan):
        return source.with_transform(function)
    return lambda execution: MapOperator(execution, source(execution), function)


def build_values(node: plan.Values) -> OperatorFactory:
    """Rows of the statement, in functions of limited size."""
    lists = [compile_values(node.rows[start : start + BATCH_ROWS]) for start in range(0, len(node.rows), BATCH_ROWS)]
    return lambda execution: InMemoryScan(rows(execution.params) for rows in lists)


def compile_bulk_values(node: plan.Values) -> Callable[[ParamRows], Rows]:
    """Rows of parameters -> all rows that the statement lists for them."""
    functions = [compile_bulk_row(row) for row in node.rows]
    return lambda param_rows: [row for function in functions for row in function(param_rows)]
