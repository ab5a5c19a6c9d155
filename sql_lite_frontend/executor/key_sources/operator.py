"""The operator that fetches the rows which a scan's key sources find, in the order of the primary key.

Each compiled source evaluates its operands when it is opened, and returns a stream of keys.
"""

from collections.abc import Sequence
from dataclasses import replace
from itertools import product
from math import prod

from argosy.node.base.codec import replace_fields
from argosy.node.base.coroutine import Coro
from argosy.sql.base.limits import BATCH_ROWS, KEYS_MAX, LOOKUP_SPANS
from argosy.sql.base.rows import Rows, Value
from argosy.sql.executor.key_sources.streams import (
    END,
    KEY_ORDER,
    START,
    IntersectionStream,
    KeyStream,
    OperatorStream,
    PrefixStream,
    TermStream,
    UnionStream,
    oriented,
)
from argosy.sql.executor.operators import ExecutionContext, MapOperator, Operator, OperatorFactory, compile_row_count
from argosy.sql.executor.query.interleaving import interleave
from argosy.sql.executor.query.sort import SortOperator
from argosy.sql.executor.recovery import Recovery, avoidable_errors
from argosy.sql.executor.scan import BatchPointGet, ScanDecoder, SpanEvaluator, SpanScan
from argosy.sql.expression.compiler import compile_scalar
from argosy.sql.planner import plan
from argosy.sql.storage.descriptors import Table
from argosy.sql.storage.long_keys import LONG_KEY_LENGTH_MIN
from argosy.sql.storage.terms import TermQuery, is_prefix, term_query

INTERSECTED_SETS_MAX = 256


class _InvertedSource:
    """A search of a GIN index."""

    def __init__(self, table: Table, lookup: plan.InvertedLookup, reverse: bool) -> None:
        assert lookup.index.term_classes and not lookup.index.building, "only a built index has all entries"
        self._index = lookup.index
        self._prefix = table.index_prefix(lookup.index)
        self._tests = [(each, compile_scalar(each.operand)) for each in lookup.tests]
        self._reverse = reverse

    def open(self, execution: ExecutionContext, limit_hint: int | None) -> KeyStream | None:
        """Return the stream, or None if the operands rule out no row. Raises the error of an operand."""
        query: TermQuery = []
        for test, operand in self._tests:
            query += term_query(self._index, test.offset, test.operator, operand(execution.params))
        # The scan checks its condition anyway, so the sets that would cost too many reads can be left out.
        distinct = dict.fromkeys(frozenset(each) for each in query if len(each) <= KEYS_MAX)
        usable = sorted(distinct, key=len)[:INTERSECTED_SETS_MAX]
        unions = [UnionStream([self._stream(execution, term) for term in sorted(each)]) for each in usable]
        return IntersectionStream(unions) if len(unions) > 1 else next(iter(unions), None)

    def _stream(self, execution: ExecutionContext, term: bytes) -> KeyStream:
        return (PrefixStream if is_prefix(term) else TermStream)(execution, self._prefix + term, self._reverse)


class _ScanSource:
    """A scan of an ordered index. Unless it finds the keys in their order, it reads them all and sorts them."""

    def __init__(self, scan: plan.Scan, reverse: bool) -> None:
        assert not scan.key_sources, "key sources are not nested"
        fields = plan.table_fields(scan.table)
        key_fields = tuple(fields[each] for each in scan.table.primary_key)
        self._scan = scan
        self._logical_keys = scan.table.key_encoder(scan.table.primary_index, range(len(key_fields)))
        self._reverse = reverse
        self._decoder = ScanDecoder(replace(scan, fields=key_fields, condition=None))
        self._has_ordered_prefixes = _has_ordered_prefixes(scan)
        spans = _split(scan.span) if self._has_ordered_prefixes and not scan.is_point else [scan.span]
        self._spans = [SpanEvaluator(replace(scan, span=each)) for each in spans]

    def open(self, execution: ExecutionContext, limit_hint: int | None) -> KeyStream:
        """Return the stream. Raises the error of a bound."""
        return UnionStream([OperatorStream(self._read(each, execution, limit_hint)) for each in self._spans])

    def _read(self, span: SpanEvaluator, execution: ExecutionContext, limit_hint: int | None) -> Operator:
        prefixes = span.prefixes(execution.params)
        # The span of a long prefix is widened, and then includes other prefixes.
        is_one_prefix = len(prefixes) == 1 and len(prefixes[0]) < LONG_KEY_LENGTH_MIN
        is_ordered = self._scan.index.is_primary or (self._has_ordered_prefixes and is_one_prefix)
        entries: Operator
        if self._scan.is_point and len(prefixes) <= KEYS_MAX:
            entries = BatchPointGet(execution, prefixes, self._decoder, self._reverse)
        else:
            first_page = limit_hint if is_ordered else None
            entries = SpanScan(execution, span, self._decoder.decode_entries, self._reverse, first_page)
        keys = MapOperator(execution, entries, self._stream_keys)
        return keys if is_ordered else SortOperator(execution, keys, KEY_ORDER, None)

    def _stream_keys(self, primary_keys: Rows, _: Sequence[Value]) -> Rows:
        table = self._scan.table
        keys = [each.removeprefix(table.prefix) for each in self._logical_keys(primary_keys)]
        return list(zip(oriented(keys, self._reverse)))


def _has_ordered_prefixes(scan: plan.Scan) -> bool:
    """Return whether the entries that share their equality values are in the order of their rows."""
    columns = scan.index.entry_columns
    fixed = columns[: len(scan.span.equal)]
    varying_key = tuple(each for each in scan.table.primary_key if each not in fixed)
    return not scan.table.normalized_key and columns[len(fixed) :][: len(varying_key)] == varying_key


def _split(span: plan.Span) -> list[plan.Span]:
    """Return a span for each combination of the equality values, if those are few."""
    if prod(map(len, span.equal)) > LOOKUP_SPANS:
        return [span]
    return [replace(span, equal=tuple(zip(values))) for values in product(*span.equal)]


class KeySourceScan:
    """An operator that fetches the rows of a stream of keys. With a limit hint, its batches start small and grow."""

    def __init__(
        self,
        execution: ExecutionContext,
        stream: KeyStream,
        decoder: ScanDecoder,
        reverse: bool,
        limit_hint: int | None,
    ) -> None:
        self._execution = execution
        self._stream = stream
        self._decoder = decoder
        self._reverse = reverse
        self._batch_size = BATCH_ROWS if limit_hint is None else max(1, min(limit_hint, BATCH_ROWS))
        self._position = START
        self._keys: list[bytes] = []
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the next batch of rows that satisfy the condition."""
        if self.exhausted:
            return None
        execution = self._execution
        if not self._keys:
            yield from execution.transaction.ensure_start_ts()
            read = self._stream.read(self._position, self._batch_size)
            (page,) = yield from interleave([read], is_shared=execution.runs > 1)
            self._keys = [self._decoder.prefix + each for each in oriented(page.keys, self._reverse)]
            if self._decoder.buckets is not None:
                self._keys = list(map(self._decoder.buckets.stored_key, self._keys))
            self._position = page.last
        lookup = self._decoder.row_lookup
        keys = self._keys[: min(self._batch_size, lookup.size)]
        del self._keys[: len(keys)]
        self._batch_size = min(2 * self._batch_size, BATCH_ROWS)
        self.exhausted = self._position == END and not self._keys
        pairs = yield from lookup.pairs(execution, keys)
        return self._decoder.decode_entries(pairs, execution.params)


def build_key_source_scan(node: plan.Scan) -> OperatorFactory:
    """Return the operator factory for a Scan node with key sources. It scans the table if one of them cannot help."""
    assert node.index.is_primary and node.span.is_full, "the key sources take the place of a span"
    sources = [
        _ScanSource(each, node.reverse)
        if isinstance(each, plan.Scan)
        else _InvertedSource(node.table, each, node.reverse)
        for each in node.key_sources
    ]
    decoder = ScanDecoder(node)
    whole_table = SpanEvaluator(node)
    row_count = compile_row_count(node.limit_hint, "LIMIT")
    avoids = avoidable_errors(node.key_sources)

    def make(execution: ExecutionContext) -> Operator:
        limit_hint = row_count(execution.params)
        sharing = replace_fields(
            execution, runs=max(2, execution.runs)
        )  # The streams are runs that share their requests.
        streams = []  # An invalid operand is an error only if the condition reaches it for some row.
        with Recovery(execution.code_state, avoids):
            streams = [stream for each in sources if (stream := each.open(sharing, limit_hint)) is not None]
        if len(streams) < len(sources):
            return SpanScan(execution, whole_table, decoder.decode_entries, node.reverse, limit_hint)
        return KeySourceScan(execution, UnionStream(streams), decoder, node.reverse, limit_hint)

    return make
