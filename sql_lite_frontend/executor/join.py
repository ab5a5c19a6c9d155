"""Joins: pairs of rows by equal keys; the right side held in a hash table, or fetched by a key.

Owns both ways, for inner and left joins, and which one it is where the number of rows decides. Read next:
sql_lite_frontend/executor/aggregation.py.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import islice
from typing import Any

from argosy.node.base.coroutine import Coro, Gather
from argosy.sql.base.limits import BATCH_ROWS, KEYS_MAX, LOOKUP_CACHE_SIZE, LOOKUP_KEYS, LOOKUP_ROWS, LOOKUP_SPANS
from argosy.sql.executor.operators import Append, ExecutionContext, MemoryTracker, Operator, OperatorFactory
from argosy.sql.executor.scan import BatchPointGet, IndexLookup, InMemoryScan, MultiSpanScan, ScanDecoder
from argosy.sql.expression.compiler import BatchFunction, Rows, compile_filter, compile_projection
from argosy.sql.planner import plan
from argosy.sql.storage.index_entries import is_key_too_long
from argosy.sql.storage.key_encoding import encode_tuple, prefix_end
from argosy.sql.storage.row_decoder import KeyValues, RowDecoder

RowsByKey = dict[tuple[Any, ...], Rows]
JoinFactory = Callable[[Operator], Operator]  # the left side -> the join


class JoinMatcher:
    """What every join does with left rows, once it knows the right rows of each key."""

    def __init__(self, node: plan.Join) -> None:
        self.left_keys = compile_projection(node.left_keys, node.left.fields)
        self._condition = None if node.condition is None else compile_filter(node.condition, node.fields)
        self._null_padding = (None,) * len(node.right.fields) if node.outer else None

    def join_rows(self, rows: Rows, keys: Rows, rows_by_key: RowsByKey, params: Sequence[Any]) -> Iterator[Rows]:
        """The pairs of these left rows, made as they are taken: a left row may have as many as the right side has rows.

        A key with NULL equals nothing, and is never found.
        """
        made: Rows = []
        condition, alone = self._condition, self._null_padding
        for row, key in zip(rows, keys, strict=True):
            some = [row + other for other in rows_by_key.get(key, ())]
            if condition is not None and some:
                some = condition(some, params)
            if some:
                made += some
            elif alone is not None:
                made.append(row + alone)
            if len(made) >= BATCH_ROWS:
                yield made
                made = []
        yield made


class HashJoin:
    """The right side in memory, by its keys; without keys every right row is a candidate for every left one."""

    def __init__(
        self,
        execution: ExecutionContext,
        left: Operator,
        right: Operator,
        matcher: JoinMatcher,
        right_keys: BatchFunction,
        left_lookup: "KeyLookup | None",
    ) -> None:
        self._execution, self._params = execution, execution.params
        self._left_lookup = left_lookup
        self._left, self._right = left, right
        self._matcher = matcher
        self._right_keys = right_keys
        self._hash_table: RowsByKey | None = None
        self._output: Iterator[Rows] = iter(())
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Some pairs."""
        if self._hash_table is None:
            self._hash_table = yield from self._build_hash_table()
            yield from self._narrow_left(self._hash_table)
        while (made := next(self._output, None)) is None:
            rows = yield from self._left.next()
            if rows is None:
                self.exhausted = True
                return None
            keys = self._matcher.left_keys(rows, self._params)
            self._output = self._matcher.join_rows(rows, keys, self._hash_table, self._params)
        return made

    def _build_hash_table(self) -> Coro[RowsByKey]:
        memory, rows_by_key = MemoryTracker("a join's right side"), RowsByKey()
        while (rows := (yield from self._right.next())) is not None:
            memory.add(rows)
            for row, key in zip(rows, self._right_keys(rows, self._params), strict=True):
                if None not in key:
                    rows_by_key.setdefault(key, []).append(row)
        return rows_by_key

    def _narrow_left(self, rows_by_key: RowsByKey) -> Coro[None]:
        """If the right side has few keys, and the left one few rows with them, read these alone."""
        lookup = self._left_lookup
        if (
            lookup is not None
            and len(rows_by_key) <= LOOKUP_ROWS
            and (yield from lookup.is_selective(self._execution, rows_by_key))
        ):
            self._left = lookup.scan(self._execution, rows_by_key)


class LookupJoin:
    """Right rows fetched as they are needed, by a key or an index, many at once; those of whole keys are kept."""

    def __init__(self, execution: ExecutionContext, left: Operator, matcher: JoinMatcher, lookup: "KeyLookup") -> None:
        self._execution = execution
        self._left = left
        self._matcher = matcher
        self._lookup = lookup
        self._rows: Rows = []
        self._cache = RowsByKey()
        self._output: Iterator[Rows] = iter(())
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Some pairs."""
        while (made := next(self._output, None)) is None:
            if not self._rows:
                rows = yield from self._left.next()
                if rows is None:
                    self.exhausted = True
                    return None
                self._rows = rows
            self._output = yield from self._lookup_batch()
        return made

    def _lookup_batch(self) -> Coro[Iterator[Rows]]:
        """The pairs of the next left rows."""
        params, batch_size = self._execution.params, self._lookup.batch_size
        some, self._rows = self._rows[:batch_size], self._rows[batch_size:]
        keys = self._matcher.left_keys(some, params)
        if len(self._cache) > LOOKUP_CACHE_SIZE:
            self._cache = RowsByKey()
        wanted = [key for key in dict.fromkeys(keys) if None not in key and key not in self._cache]
        rows_by_key = yield from self._lookup.fetch(self._execution, wanted)
        if self._lookup.is_unique:
            self._cache.update((key, rows_by_key.get(key, [])) for key in wanted)
            rows_by_key = self._cache
        return self._matcher.join_rows(some, keys, rows_by_key, params)


class AdaptiveJoin:
    """A LookupJoin if the left side turns out to have at most LOOKUP_ROWS, and few right rows with their keys.

    Else it is a join by `many`.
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
        """Some pairs."""
        if self._join is None:
            self._join = yield from self._choose_join()
        rows = yield from self._join.next()
        self.exhausted = self._join.exhausted
        return rows

    def _choose_join(self) -> Coro[Operator]:
        first: Rows = []
        while (rows := (yield from self._left.next())) is not None:
            first += rows
            if len(first) > LOOKUP_ROWS:
                return self._hash_join(Append(InMemoryScan(iter((first,))), self._left))
        left = InMemoryScan(iter((first,)))
        keys = self._matcher.left_keys(first, self._execution.params)
        if (yield from self._lookup.is_selective(self._execution, keys)):
            return LookupJoin(self._execution, left, self._matcher, self._lookup)
        return self._hash_join(left)


class KeyLookup:
    """The rows of a table for each of some keys: whole keys name one row, others a span."""

    def __init__(self, scan: plan.Scan, columns: int) -> None:
        self._decoder = ScanDecoder(scan)
        self.is_unique = scan.index.is_unique_prefix(columns)
        self.batch_size = LOOKUP_KEYS if self.is_unique else LOOKUP_SPANS

    def is_selective(self, execution: ExecutionContext, keys: Iterable[tuple[Any, ...]]) -> Coro[bool]:
        """Have these keys at most KEYS_MAX rows or entries together, and none far more than its part of them?"""
        if self.is_unique:
            return True
        left, stored = KEYS_MAX, list(self._encode_keys(key for key in keys if None not in key).values())
        yield from execution.transaction.ensure_start_ts()
        for start in range(0, len(stored), LOOKUP_SPANS):
            asked = stored[start : start + LOOKUP_SPANS]
            most = left // len(asked) + 1
            scans = (execution.transaction.scan(each, prefix_end(each), most) for each in asked)
            counts = [len(part) for part in (yield from Gather(tuple(scans)))]
            left -= sum(counts)
            if most in counts:
                return False
        return True

    def scan(self, execution: ExecutionContext, keys: Iterable[tuple[Any, ...]]) -> Operator:
        """The rows of all these keys, as a scan would give them: none is held longer than it is needed."""
        stored, reading = list(self._encode_keys(keys).values()), self._decoder
        source: Operator = MultiSpanScan(execution, stored, reading.decode_entries)
        if self.is_unique:
            source = BatchPointGet(execution, stored, reading.decode_entries, reverse=False)
        return source if reading.decode_rows is None else IndexLookup(execution, source, reading, reading.decode_rows)

    def _encode_keys(self, keys: Iterable[tuple[Any, ...]]) -> dict[tuple[Any, ...], bytes]:
        """What the rows or entries with each of these keys begin with, if there can be any."""
        stored = {key: self._decoder.prefix + encode_tuple(key) for key in keys}
        return {key: each for key, each in stored.items() if not is_key_too_long(each)}

    def fetch(self, execution: ExecutionContext, keys: Rows) -> Coro[RowsByKey]:
        """The rows by their keys."""
        asked = self._encode_keys(keys)
        if self.is_unique:
            values = yield from execution.transaction.get_many(asked.values())
            parts: Sequence[KeyValues] = [[] if value is None else [(b"", value)] for value in values]
        else:
            yield from execution.transaction.ensure_start_ts()
            parts = yield from Gather(
                tuple(execution.transaction.scan(each, prefix_end(each)) for each in asked.values())
            )
        params, rows_by_key, memory = execution.params, RowsByKey(), MemoryTracker("a join's right side")
        for key, stored in zip(asked, parts, strict=True):
            if stored:
                rows_by_key[key] = self._decoder.decode_entries(stored, params)
                memory.add(rows_by_key[key])
        if self._decoder.decode_rows is None:
            return rows_by_key
        return (yield from self._fetch_rows(execution, rows_by_key, self._decoder.decode_rows))

    def _fetch_rows(self, execution: ExecutionContext, rows_by_key: RowsByKey, decode: RowDecoder) -> Coro[RowsByKey]:
        """The rows of entries. A key that an entry names has a row, of the same snapshot."""
        wanted = [self._decoder.row_key(each) for some in rows_by_key.values() for each in some]
        values: list[bytes | None] = []
        for start in range(0, len(wanted), LOOKUP_KEYS):
            values += yield from execution.transaction.get_many(wanted[start : start + LOOKUP_KEYS])
        left = iter(values)
        made, memory = RowsByKey(), MemoryTracker("a join's right side")
        for key, some in rows_by_key.items():
            stored = [(b"", value) for value in islice(left, len(some)) if value is not None]
            made[key] = decode(stored, execution.params)
            memory.add(made[key])
        return made


def build_join(node: plan.Join, left: OperatorFactory, right: OperatorFactory) -> OperatorFactory:
    """A join, in the way that the planner chose."""
    matcher = JoinMatcher(node)
    fetched = node.right if node.lookup else node.right_lookup
    lookup = None if fetched is None else KeyLookup(fetched, len(node.right_keys))
    left_lookup = None if node.left_lookup is None else KeyLookup(node.left_lookup, len(node.left_keys))
    keys = compile_projection(node.right_keys, node.right.fields)

    def make(execution: ExecutionContext) -> Operator:
        def hash_join(rows: Operator) -> Operator:
            return HashJoin(execution, rows, right(execution), matcher, keys, left_lookup)

        if lookup is None:
            return hash_join(left(execution))
        if node.lookup:
            return LookupJoin(execution, left(execution), matcher, lookup)
        return AdaptiveJoin(execution, left(execution), matcher, lookup, hash_join)

    return make
