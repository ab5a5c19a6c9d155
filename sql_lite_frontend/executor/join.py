"""The hash join, the lookup join, and a run-time choice between the two."""

from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import groupby
from math import inf

from argosy.node.base.coroutine import Coro, Gather
from argosy.sql.base.limits import (
    BATCH_ROWS,
    FEW_LOOKUPS,
    HASH_ENTRY_BYTES,
    KEY_LOOKUP_COST,
    KEYS_MAX,
    LOOKUP_CACHE_SIZE,
    LOOKUP_ROWS,
    LOOKUP_SPANS,
    SPAN_LOOKUP_COST,
)
from argosy.sql.base.memory import Reservation, estimate_batch_bytes, estimate_row_bytes
from argosy.sql.base.rows import Row, Rows, Value
from argosy.sql.executor.operators import (
    Append,
    ExecutionContext,
    Operator,
    OperatorFactory,
    PacedScan,
)
from argosy.sql.executor.query.block_join import BlockJoin, CompiledJoin, RowsByKey
from argosy.sql.executor.scan import BatchPointGet, IndexLookup, InMemoryScan, MultiSpanScan, ScanDecoder
from argosy.sql.expression.nodes import conjoin
from argosy.sql.planner import plan
from argosy.sql.planner.binding.coercion import bind_comparison
from argosy.sql.storage.long_keys import prefix_span, stored_key
from argosy.sql.storage.row_decoder import KeyValues, RowDecoder

JoinFactory = Callable[[Operator], Operator]  # Creates a join from its left input.


class JoinMatcher(CompiledJoin):
    """The matching step that hash and lookup joins share: pairs left rows with the right rows of their keys."""

    def __init__(self, node: plan.Join) -> None:
        super().__init__(node)
        self.right_repeats = not plan.reads_work_table(node.right)

    def join_rows(self, rows: Rows, keys: Rows, rows_by_key: RowsByKey, params: Sequence[Value]) -> Iterator[Rows]:
        """Yield the joined rows for a batch of left rows.

        The output is produced lazily and in batches, because one left row may match every right row. A key that
        contains NULL matches nothing.
        """
        output, examined = Rows(), 0
        condition, padding = self.condition, self.right_padding
        for row, key in zip(rows, keys, strict=True):
            if matches := rows_by_key.get(key):
                if len(matches) > BATCH_ROWS:
                    yield output
                    yield from self._join_in_slices(row, matches, params)
                    output, examined = [], 0
                    continue
                examined += len(matches)
                matches = [row + right_row for right_row in matches]
                if condition is not None:
                    matches = condition(matches, params)
            if matches:
                output += matches
            elif padding is not None:
                output.append(row + padding)
                examined += 1
            if examined >= BATCH_ROWS:
                yield output
                output, examined = [], 0
        yield output

    def _join_in_slices(self, row: Row, matches: Rows, params: Sequence[Value]) -> Iterator[Rows]:
        """Yield the joined rows for one left row with many candidates, so that each batch is bounded work."""
        condition, is_matched = self.condition, False
        for start in range(0, len(matches), BATCH_ROWS):
            joined = [row + right_row for right_row in matches[start : start + BATCH_ROWS]]
            joined = joined if condition is None else condition(joined, params)
            is_matched = is_matched or bool(joined)
            yield joined
        if not is_matched and self.right_padding is not None:
            yield [row + self.right_padding]


class HashJoin:
    """A join that holds the right side in a hash table. Without keys, it is a nested loop join.

    A `BlockJoin` takes over if the right side does not fit in memory, and for a FULL JOIN.
    """

    def __init__(
        self,
        execution: ExecutionContext,
        left: Operator,
        right: Operator,
        matcher: JoinMatcher,
        left_lookup: "KeyLookup | None",
    ) -> None:
        self._execution, self._params = execution, execution.params
        self._left_lookup = left_lookup
        self._left, self._right = left, right
        self._matcher = matcher
        self._hash_table: RowsByKey | None = None
        self._memory = execution.workspace.reserve()
        self._block_join: Operator | None = None
        self._output: Iterator[Rows] = iter(())
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the next batch of joined rows."""
        if self._hash_table is None:
            self._hash_table = yield from self._start()
        if self._block_join is not None:
            rows = yield from self._block_join.next()
            self.exhausted = rows is None
            return rows
        while (batch := next(self._output, None)) is None:
            rows = yield from self._left.next()
            if rows is None:
                self.exhausted = True
                return None
            keys = self._matcher.left_keys(rows, self._params)
            self._output = self._matcher.join_rows(rows, keys, self._hash_table, self._params)
        yield from self._execution.workspace.pace(
            len(batch) if self._matcher.condition is None else BATCH_ROWS, self._execution.transaction
        )
        return batch

    def _start(self) -> Coro[RowsByKey]:
        """Build the hash table, unless an earlier iteration of a recursive query has built it."""
        kept = self._execution.hash_tables if self._matcher.right_repeats else None
        rows_by_key: RowsByKey
        if kept is not None and id(self._matcher) in kept:
            rows_by_key, self._memory = kept[id(self._matcher)]
        else:
            rows_by_key = yield from self._build_hash_table()
        if self._block_join is None:
            if kept is not None:
                kept[id(self._matcher)] = rows_by_key, self._memory
            yield from self._narrow_left(rows_by_key)
        return rows_by_key

    def _build_hash_table(self) -> Coro[RowsByKey]:
        execution, matcher = self._execution, self._matcher
        memory, rows_by_key, batches = self._memory, RowsByKey(), deque[Rows]()
        while not memory.is_full and (rows := (yield from self._right.next())) is not None:
            memory.add_bytes(estimate_batch_bytes(rows) + len(rows) * HASH_ENTRY_BYTES)
            batches.append(rows)
            for row, key in () if matcher.node.full else zip(rows, matcher.right_keys(rows, self._params), strict=True):
                if None not in key:
                    rows_by_key.setdefault(key, []).append(row)
        if not memory.is_full and not matcher.node.full:
            return rows_by_key
        read = PacedScan(execution, _drain(batches, memory))
        right = Append(read, self._right) if memory.is_full else read
        self._block_join = BlockJoin(execution, self._left, right, matcher, memory.is_full)
        return {}

    def _narrow_left(self, rows_by_key: RowsByKey) -> Coro[None]:
        """Replace the left scan with lookups if the right side has few keys and they match few left rows."""
        lookup = self._left_lookup
        if (
            lookup is not None
            and len(rows_by_key) <= lookup.rows_max
            and (yield from lookup.is_selective(self._execution, rows_by_key))
        ):
            self._left = lookup.scan(self._execution, rows_by_key)


def _drain(batches: deque[Rows], memory: Reservation) -> Iterator[Rows]:
    """Yield and forget the batches, and then release their memory."""
    while batches:
        yield batches.popleft()
    memory.release()


class LookupJoin:
    """A join that fetches right rows in batches by primary key or index. Rows of unique keys are cached."""

    def __init__(self, execution: ExecutionContext, left: Operator, matcher: JoinMatcher, lookup: "KeyLookup") -> None:
        self._execution = execution
        self._left = left
        self._matcher = matcher
        self._lookup = lookup
        self._rows: Rows = []
        self._cache, self._memory = RowsByKey(), execution.workspace.reserve()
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
        return batch

    def _lookup_batch(self) -> Coro[Operator]:
        """Fetch the right rows for the next batch of left rows, and return an operator for the joined rows."""
        execution, lookup = self._execution, self._lookup
        left_rows, self._rows = self._rows[: lookup.batch_size], self._rows[lookup.batch_size :]
        keys = self._matcher.left_keys(left_rows, execution.params)
        if len(self._cache) > LOOKUP_CACHE_SIZE or self._memory.is_full:
            self._cache = RowsByKey()
            self._memory.release()
        missing_keys = [key for key in dict.fromkeys(keys) if None not in key and key not in self._cache]
        rows_by_key = yield from lookup.fetch(execution, missing_keys)
        if rows_by_key is None:
            left = InMemoryScan(iter((left_rows,)))
            return BlockJoin(execution, left, lookup.scan(execution, missing_keys), self._matcher, False)
        if lookup.is_unique:
            self._cache.update((key, rows_by_key.get(key, [])) for key in missing_keys)
            self._memory.add([rows[0] for rows in rows_by_key.values() if rows])
            rows_by_key = self._cache
        return PacedScan(execution, self._matcher.join_rows(left_rows, keys, rows_by_key, execution.params))


class AdaptiveJoin:
    """A join that chooses its method at run time.

    It uses a `LookupJoin` if the left side has few rows and their keys match few right rows. Otherwise it
    uses `hash_join`.
    """

    def __init__(
        self,
        execution: ExecutionContext,
        left: Operator,
        matcher: JoinMatcher,
        lookup: "KeyLookup",
        hash_join: JoinFactory,
    ) -> None:
        self._execution = execution
        self._left = left
        self._matcher = matcher
        self._lookup = lookup
        self._hash_join = hash_join
        self._join: Operator | None = None
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the next batch of joined rows."""
        if self._join is None:
            self._join = yield from self._choose_join()
        rows = yield from self._join.next()
        self.exhausted = self._join.exhausted
        return rows

    def _choose_join(self) -> Coro[Operator]:
        left_rows: Rows = []
        while (rows := (yield from self._left.next())) is not None:
            left_rows += rows
            if len(left_rows) > self._lookup.rows_max:
                return self._hash_join(Append(InMemoryScan(iter((left_rows,))), self._left))
        left = InMemoryScan(iter((left_rows,)))
        keys = self._matcher.left_keys(left_rows, self._execution.params)
        if (yield from self._lookup.is_selective(self._execution, keys)):
            return LookupJoin(self._execution, left, self._matcher, self._lookup)
        return self._hash_join(left)


class KeyLookup:
    """A reader of table rows by join key. A unique key is a point read, and any other key is a span."""

    def __init__(self, scan: plan.Scan, columns: int) -> None:
        self._decoder = ScanDecoder(scan)
        self._row_bytes = estimate_row_bytes((None,) * len(scan.table.columns))
        self.is_unique = scan.index.is_unique_prefix(columns)
        scan_cost = scan.table_rows // (KEY_LOOKUP_COST if self.is_unique else SPAN_LOOKUP_COST)
        self._keys_max = max(FEW_LOOKUPS, scan_cost) if scan.table_rows else inf
        self._cheap_keys = min(scan_cost, KEYS_MAX) if scan.table_rows > KEYS_MAX else 0
        self._table_rows = scan.table_rows

    @property
    def batch_size(self) -> int:
        """The most keys for one call of `fetch`."""
        size = self._decoder.entry_lookup.size if self.is_unique else LOOKUP_SPANS
        return size if self._decoder.decode_rows is None else min(size, self._decoder.row_lookup.size)

    @property
    def rows_max(self) -> int:
        """The most rows on the other side of the join for which lookups are considered. A large table allows more."""
        return max(LOOKUP_ROWS, self._cheap_keys)

    def is_selective(self, execution: ExecutionContext, keys: Iterable[Row]) -> Coro[bool]:
        """Return whether looking up the keys costs less than scanning the table.

        They must be few for the table's size and match at most KEYS_MAX rows, and none may far exceed its share.
        """
        keys = dict.fromkeys(keys)
        if len(keys) > self._keys_max:
            return False
        if self.is_unique:
            return True
        budget, prefixes = KEYS_MAX, list(self._encode_keys(key for key in keys if None not in key).values())
        yield from execution.transaction.ensure_start_ts()
        for start in range(0, len(prefixes), LOOKUP_SPANS):
            batch = prefixes[start : start + LOOKUP_SPANS]
            limit = budget // len(batch) + 1
            scans = (execution.transaction.scan(*prefix_span(each), limit) for each in batch)
            counts = [len(part) for part in (yield from Gather(tuple(scans)))]
            budget -= sum(counts)
            if limit in counts:
                return False
            if len(batch) == LOOKUP_SPANS and self._table_rows:  # The first keys are a sample of the others.
                return len(prefixes) * (SPAN_LOOKUP_COST + sum(counts) / len(batch)) < self._table_rows
        return True

    def scan(self, execution: ExecutionContext, keys: Iterable[Row]) -> Operator:
        """Return an operator that streams the rows of all keys, without holding them in memory."""
        prefixes, decoder = list(self._encode_keys(keys).values()), self._decoder
        source: Operator = MultiSpanScan(execution, prefixes, decoder.decode_entries)
        if self.is_unique:
            source = BatchPointGet(execution, prefixes, decoder, reverse=False)
        return source if decoder.decode_rows is None else IndexLookup(execution, source, decoder, decoder.decode_rows)

    def _encode_keys(self, keys: Iterable[Row]) -> dict[Row, bytes]:
        """Map each key to the prefix of its rows or entries."""
        return {key: self._decoder.key_prefix(key) for key in keys}

    def fetch(self, execution: ExecutionContext, keys: Rows) -> Coro[RowsByKey | None]:
        """Fetch the rows of `keys`, grouped by key. Returns None if there are too many to hold in memory."""
        prefixes = self._encode_keys(keys)
        if self.is_unique:
            values = yield from self._decoder.entry_lookup.values(execution, map(stored_key, prefixes.values()))
            parts: Sequence[KeyValues] = [[] if value is None else [(b"", value)] for value in values]
        else:
            yield from execution.transaction.ensure_start_ts()
            limit = execution.workspace.allowance // (LOOKUP_SPANS * self._row_bytes) + 1
            parts = yield from Gather(
                tuple(execution.transaction.scan(*prefix_span(each), limit) for each in prefixes.values())
            )
            if limit in map(len, parts):
                return None
            parts = list(map(self._decoder.with_prefix, prefixes.values(), parts))
        params, rows_by_key = execution.params, RowsByKey()
        for key, pairs in zip(prefixes, parts, strict=True):
            if pairs:
                rows_by_key[key] = self._decoder.decode_entries(pairs, params)
        if self._decoder.decode_rows is None:
            return rows_by_key
        return (yield from self._fetch_rows(execution, rows_by_key, self._decoder.decode_rows))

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


def build_join(node: plan.Join, left: OperatorFactory, right: OperatorFactory) -> OperatorFactory:
    """Return the operator factory for a Join node, using the method that the optimizer chose."""
    matcher, lookup_scan = JoinMatcher(node), node.right if node.lookup else node.right_lookup
    assert lookup_scan is None or isinstance(lookup_scan, plan.Scan), "only a scan can look up rows"
    columns = node.lookup_keys or len(node.right_keys)
    lookup_matcher = matcher if columns == len(node.right_keys) else JoinMatcher(_with_first_keys(node, columns))
    lookup = None if lookup_scan is None else KeyLookup(lookup_scan, columns)
    left_lookup = None if node.left_lookup is None else KeyLookup(node.left_lookup, len(node.left_keys))

    def make(execution: ExecutionContext) -> Operator:
        def hash_join(rows: Operator) -> Operator:
            return HashJoin(execution, rows, right(execution), matcher, left_lookup)

        if lookup is None:
            return hash_join(left(execution))
        if node.lookup:
            return LookupJoin(execution, left(execution), matcher, lookup)
        return AdaptiveJoin(execution, left(execution), lookup_matcher, lookup, hash_join)

    return make


def _with_first_keys(node: plan.Join, count: int) -> plan.Join:
    """Return the join with only the first `count` keys. The equalities of the others become part of the condition."""
    others = zip(node.left_keys[count:], node.right_keys[count:], strict=True)
    condition = conjoin(*(bind_comparison("=", *pair, -1) for pair in others), node.condition)
    return replace(node, left_keys=node.left_keys[:count], right_keys=node.right_keys[:count], condition=condition)
