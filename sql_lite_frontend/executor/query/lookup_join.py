"""The lookup join, which reads only the right rows that have the keys of its left rows."""

from collections.abc import Iterator, Sequence
from itertools import chain, groupby, repeat

from argosy.node.base.coroutine import Coro
from argosy.sql.base.limits import LOOKUP_CACHE_SIZE, LOOKUP_SPANS, SHORT_SPAN_ROWS
from argosy.sql.base.memory import estimate_row_bytes
from argosy.sql.base.rows import Row, Rows, Value
from argosy.sql.executor.join import JoinMatcher
from argosy.sql.executor.operators import Append, ExecutionContext, Operator, OperatorFactory, PacedScan
from argosy.sql.executor.query.block_join import RowsByKey
from argosy.sql.executor.scan import IndexLookup, ScanDecoder, page_sizes
from argosy.sql.planner import plan
from argosy.sql.storage.long_keys import prefix_span, stored_key
from argosy.sql.storage.row_decoder import KeyValues, RowDecoder


class LookupJoin:
    """A join that fetches right rows in batches by primary key or index. Rows of unique keys are cached."""

    def __init__(self, execution: ExecutionContext, left: Operator, matcher: JoinMatcher, lookup: "KeyLookup") -> None:
        self._execution = execution
        self._left = left
        self._matcher = matcher
        self._lookup = lookup
        self._rows: Rows = []
        self._batch_rows = LOOKUP_SPANS  # It grows, so that a limit above spares most lookups.
        self._cache = RowsByKey()
        self._memory = execution.workspace.reserve()
        self._output: Operator = Append()
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the next batch of joined rows."""
        while (batch := (yield from self._output.next())) is None:
            if not self._rows:
                rows = yield from self._left.next()
                if rows is None:
                    self.exhausted = True
                    return None
                self._rows = rows
            self._output = yield from self._lookup_batch()
        self.exhausted = self._output.exhausted and self._left.exhausted and not self._rows
        return batch

    def _lookup_batch(self) -> Coro[Operator]:
        """Fetch the right rows for the next batch of left rows, and return an operator for the joined rows."""
        execution = self._execution
        lookup = self._lookup
        count = min(self._batch_rows, lookup.batch_size(execution))
        self._batch_rows = 4 * count
        left_rows = self._rows[:count]
        self._rows = self._rows[count:]
        keys = self._matcher.left_keys(left_rows, execution.params)
        if not lookup.is_unique or len(self._cache) > LOOKUP_CACHE_SIZE or self._memory.is_full:
            self._cache = RowsByKey()
            self._memory.release()
        missing = [key for key in dict.fromkeys(keys) if None not in key and key not in self._cache]
        fetched = yield from lookup.fetch(execution, missing)
        self._cache.update(fetched)
        self._memory.add(list(chain.from_iterable(fetched.values())))
        if len(left_rows) == 1 and lookup.is_unique and not self._rows:  # This saves the call that finds the end.
            return _OneBatch(next(self._matcher.join_rows(left_rows, keys, self._cache, execution.params), []))
        return Append(*self._operators(left_rows, keys, long_keys=set(missing) - fetched.keys()))

    def _operators(self, rows: Rows, keys: Rows, long_keys: set[Row]) -> Iterator[Operator]:
        """Yield the operators that join left rows in their order. The right rows of `long_keys` are streamed."""
        execution = self._execution
        start = 0
        for end in [*(position for position, key in enumerate(keys) if key in long_keys), len(rows)]:
            if start < end:
                batches = self._matcher.join_rows(rows[start:end], keys[start:end], self._cache, execution.params)
                yield PacedScan(execution, batches)
            if end < len(rows):
                yield _OneRowJoin(rows[end], self._lookup.scan(execution, keys[end]), self._matcher, execution.params)
            start = end + 1


class _OneBatch:
    """An operator that emits one batch."""

    def __init__(self, rows: Rows) -> None:
        self._rows = rows
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the batch, and then None."""
        rows, self.exhausted = None if self.exhausted else self._rows, True
        return rows
        yield


class _OneRowJoin:
    """An operator that joins one left row with the right rows of its key."""

    def __init__(self, row: Row, right: Operator, matcher: JoinMatcher, params: Sequence[Value]) -> None:
        self._row = row
        self._right = right
        self._matcher = matcher
        self._params = params
        self._is_matched = False
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the next batch of joined rows."""
        if self.exhausted:
            return None
        rows = yield from self._right.next()
        joined = self._matcher.pair(self._row, rows or [], self._params)
        self._is_matched |= bool(joined)
        self.exhausted = rows is None or (self._is_matched and self._matcher.only_filters)
        return self._matcher.last_rows(self._row, self._is_matched) if self.exhausted else joined


class _PrefixScan:
    """An operator that reads the entries with one key prefix."""

    def __init__(self, execution: ExecutionContext, prefix: bytes, decoder: ScanDecoder) -> None:
        self._execution = execution
        self._prefix = prefix
        self._decoder = decoder
        self._start, self._end = prefix_span(prefix)
        self._page_sizes = page_sizes(execution.workspace, 2 * SHORT_SPAN_ROWS)
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the rows of the next page."""
        if self.exhausted:
            return None
        execution = self._execution
        span = (self._start, self._end)
        page = yield from execution.scan_page(span, self._decoder.buckets, next(self._page_sizes), reverse=False)
        self.exhausted = page.resume_key is None
        self._start = page.resume_key or self._end
        pairs = self._decoder.with_prefix(self._prefix, page.rows)
        return self._decoder.decode_entries(pairs, execution.params)


class KeyLookup:
    """A reader of table rows by join key. A unique key is a point read, and any other key is a span."""

    def __init__(self, scan: plan.Scan, columns: int) -> None:
        self._decoder = ScanDecoder(scan)
        self._row_bytes = estimate_row_bytes((None,) * len(scan.table.columns))
        self.is_unique = scan.index.is_unique_prefix(columns)

    def batch_size(self, execution: ExecutionContext) -> int:
        """Return the most keys for one call of `fetch`."""
        size = self._decoder.entry_lookup.size if self.is_unique else max(1, LOOKUP_SPANS // execution.runs)
        return size if self._decoder.decode_rows is None else min(size, self._decoder.row_lookup.size)

    def scan(self, execution: ExecutionContext, key: Row) -> Operator:
        """Return an operator that streams the rows of a key."""
        decoder = self._decoder
        source = _PrefixScan(execution, decoder.key_prefix(key), decoder)
        return source if decoder.decode_rows is None else IndexLookup(execution, source, decoder, decoder.decode_rows)

    def fetch(self, execution: ExecutionContext, keys: Rows) -> Coro[RowsByKey]:
        """Return the rows of each key. A key whose rows do not fit into one short page is left out."""
        decoder = self._decoder
        prefixes = list(map(decoder.key_prefix, keys))
        entries: dict[Row, KeyValues]
        if self.is_unique:
            values = yield from decoder.entry_lookup.values(
                execution, map(stored_key, prefixes, repeat(decoder.buckets))
            )
            entries = {key: [] if value is None else [(b"", value)] for key, value in zip(keys, values, strict=True)}
        else:
            limit = min(SHORT_SPAN_ROWS, execution.workspace.allowance // (LOOKUP_SPANS * self._row_bytes) + 1)
            spans = list(map(prefix_span, prefixes))
            first_pages = yield from execution.scan_pages(spans, decoder.buckets, limit, reverse=False)
            pages = zip(keys, prefixes, first_pages, strict=True)
            entries = {
                key: decoder.with_prefix(prefix, page.rows) for key, prefix, page in pages if not page.resume_key
            }
        rows_by_key = {
            key: decoder.decode_entries(pairs, execution.params) if pairs else [] for key, pairs in entries.items()
        }
        if decoder.decode_rows is None:
            return rows_by_key
        return (yield from self._fetch_rows(execution, rows_by_key, decoder.decode_rows))

    def _fetch_rows(self, execution: ExecutionContext, rows_by_key: RowsByKey, decode: RowDecoder) -> Coro[RowsByKey]:
        """Fetch the table rows that index entries point to. Within one snapshot, every entry has its row."""
        row_keys = [(key, self._decoder.row_key(each)) for key, rows in rows_by_key.items() for each in rows]
        result, lookup, start = RowsByKey({key: [] for key in rows_by_key}), self._decoder.row_lookup, 0
        while batch := row_keys[start : start + lookup.size]:
            start += len(batch)
            values = yield from lookup.values(execution, [row_key for _, row_key in batch])
            for key, group in groupby(zip(batch, values, strict=True), lambda each: each[0][0]):
                result[key] += decode([(b"", value) for _, value in group if value is not None], execution.params)
        return result


def build_lookup_join(node: plan.Join, left: OperatorFactory) -> OperatorFactory:
    """Return the operator factory for a Join node that looks up its right rows."""
    assert isinstance(node.right, plan.Scan), "only a scan can look up rows"
    matcher = JoinMatcher(node)
    lookup = KeyLookup(node.right, len(node.right_keys))
    return lambda execution: LookupJoin(execution, left(execution), matcher, lookup)
