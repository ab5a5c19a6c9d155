"""The hash join, and the matching of rows that it shares with the lookup join."""

from collections import deque
from collections.abc import Iterator, Sequence
from itertools import chain

from argosy.node.base.codec import replace_fields
from argosy.node.base.coroutine import Coro
from argosy.sql.base.identity import value_identity
from argosy.sql.base.limits import BATCH_ROWS, HASH_ENTRY_BYTES
from argosy.sql.base.memory import Reservation, estimate_batch_bytes
from argosy.sql.base.rows import Row, Rows, Value
from argosy.sql.executor.operators import Append, ExecutionContext, Operator, OperatorFactory, PacedScan
from argosy.sql.executor.query.block_join import BlockJoin, CompiledJoin, RowsByKey
from argosy.sql.executor.scan import InMemoryScan
from argosy.sql.executor.spill.row_index import RowIndex
from argosy.sql.expression.nodes import referenced_fields
from argosy.sql.planner import plan

FEW_CANDIDATES = 32  # A semi-join or an anti-join tests so many right rows of a key before it tests all.


class JoinMatcher(CompiledJoin):
    """The matching step that hash and lookup joins share: pairs left rows with the right rows of their keys."""

    def __init__(self, node: plan.Join) -> None:
        super().__init__(node)
        self.right_repeats = not plan.reads_work_table(node.right)
        self.only_filters = node.only_filters
        tested = referenced_fields(node.condition)
        self._tested_positions = [position for position, each in enumerate(node.left.fields) if each in tested]

    def pair(self, row: Row, candidates: Rows, params: Sequence[Value]) -> Rows:
        """Return the pairs of a left row and right rows that satisfy the condition."""
        joined = [row + each for each in candidates]
        return joined if self.condition is None else self.condition(joined, params)

    def last_rows(self, row: Row, is_matched: bool) -> Rows:
        """Return what a left row adds to the output besides its pairs."""
        if self.only_filters:
            return [row] if is_matched is (self.node.kind == "semi") else []
        return [] if is_matched or self.right_padding is None else [row + self.right_padding]

    def join_rows(
        self, rows: Rows, keys: Rows, rows_by_key: RowsByKey, params: Sequence[Value], spilled: RowIndex | None = None
    ) -> Iterator[Rows]:
        """Yield the joined rows for a batch of left rows, in their order. `spilled` has further right rows.

        The output is produced lazily and in batches, because one left row may match every right row. A key that
        contains NULL matches nothing.
        """
        matches = list(map(rows_by_key.get, keys))
        if spilled is None and self.only_filters and self.condition is None:
            is_anti = self.node.kind == "anti"
            yield [row for row, found in zip(rows, matches, strict=True) if (not found) is is_anti]
        elif spilled is None and self._joins_at_once(matches):
            none = () if self.right_padding is None else (self.right_padding,)
            joined = [row + each for row, found in zip(rows, matches, strict=True) for each in found or none]
            yield joined if self.condition is None else self.condition(joined, params)
        else:
            yield from self._join_each(rows, keys, matches, params, spilled)

    def _joins_at_once(self, matches: list[Rows | None]) -> bool:
        """Return whether the pairs are few, and no left row's output depends on the condition's other results."""
        is_simple = self.condition is None or self.node.kind == "inner"
        return is_simple and sum(map(len, filter(None, matches))) <= max(BATCH_ROWS, len(matches))

    def _join_each(
        self, rows: Rows, keys: Rows, matches: list[Rows | None], params: Sequence[Value], spilled: RowIndex | None
    ) -> Iterator[Rows]:
        output = Rows()
        examined = 0
        outcomes: dict[Row, bool] = {}  # Left rows with the same values need only one search of many candidates.
        for row, key, found in zip(rows, keys, matches, strict=True):
            values = None
            if self.only_filters and found and len(found) > FEW_CANDIDATES:
                values = key, value_identity([row[each] for each in self._tested_positions])
                if values in outcomes:
                    output += self.last_rows(row, outcomes[values])
                    continue
            slices = (found or [],) if not found or len(found) <= FEW_CANDIDATES else _slices(found)
            is_matched = False
            for candidates in slices if spilled is None or None in key else chain(slices, spilled.find(key)):
                if examined + (len(candidates) or 1) > BATCH_ROWS:
                    yield output
                    output = []
                    examined = 0
                examined += len(candidates) or 1
                if candidates and (joined := self.pair(row, candidates, params)):
                    is_matched = True
                    if self.only_filters:
                        break
                    output += joined
            if values is not None:
                outcomes[values] = is_matched
            output += self.last_rows(row, is_matched)
        yield output


def _slices(rows: Rows) -> Iterator[Rows]:
    yield rows[:FEW_CANDIDATES]
    for start in range(FEW_CANDIDATES, len(rows), BATCH_ROWS):
        yield rows[start : start + BATCH_ROWS]


class HashJoin:
    """A join that holds the right side in a hash table. Without keys, it is a nested loop join.

    A `BlockJoin` takes over for a FULL JOIN, and if the right side does not fit in memory. A join that must keep the
    order of its left rows, or that only filters them, puts the excess into an index in a temporary file instead.
    """

    def __init__(self, execution: ExecutionContext, left: Operator, right: Operator, matcher: JoinMatcher) -> None:
        self._execution = execution
        self._left = left
        self._right = right
        self._matcher = matcher
        self._hash_table: RowsByKey | None = None
        self.complete_tables: list[RowsByKey] = []  # It receives the hash table if that has all right rows.
        self._spilled: RowIndex | None = None
        self._memory = execution.workspace.reserve()
        self._block_join: Operator | None = None
        self._output: Iterator[Rows] = iter(())
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the next batch of joined rows."""
        if self._hash_table is None:
            self._hash_table = yield from self._start()
            if self._block_join is None and self._spilled is None:
                self.complete_tables.append(self._hash_table)
        if self._block_join is not None:
            rows = yield from self._block_join.next()
            self.exhausted = rows is None
            return rows
        execution = self._execution
        while (batch := next(self._output, None)) is None:
            rows = yield from self._left.next()
            if rows is None:
                self.exhausted = True
                return None
            keys = self._matcher.left_keys(rows, execution.params)
            self._output = self._matcher.join_rows(rows, keys, self._hash_table, execution.params, self._spilled)
        work = len(batch) if self._matcher.condition is None else BATCH_ROWS
        yield from execution.workspace.pace(work, execution.transaction)
        return batch

    def _start(self) -> Coro[RowsByKey]:
        """Build the hash table, unless an earlier iteration of a recursive query or run of a subquery has built it."""
        if self._matcher.only_filters:  # A subquery that no row reaches must not fail.
            while (rows := (yield from self._left.next())) == []:
                pass
            self._left = Append() if rows is None else Append(InMemoryScan(iter((rows,))), self._left)
            if rows is None:
                return {}
        of_recursion = self._execution.hash_tables if self._matcher.right_repeats else None
        kept = self._execution.materialized if self._matcher.node.shares_right else of_recursion
        if kept is not None and isinstance(table := kept.get(id(self._matcher)), tuple):
            return table[0]
        rows_by_key = yield from self._build_hash_table()
        if kept is not None and self._block_join is None and self._spilled is None:
            kept[id(self._matcher)] = rows_by_key, self._memory
        return rows_by_key

    def _build_hash_table(self) -> Coro[RowsByKey]:
        execution, matcher = self._execution, self._matcher
        memory, rows_by_key, batches = self._memory, RowsByKey(), deque[Rows]()
        while not memory.is_full and (rows := (yield from self._right.next())) is not None:
            memory.add_bytes(estimate_batch_bytes(rows) + len(rows) * HASH_ENTRY_BYTES)
            batches.append(rows)
            for row, key in (
                () if matcher.node.full else zip(rows, matcher.right_keys(rows, execution.params), strict=True)
            ):
                if None not in key:
                    rows_by_key.setdefault(key, []).append(row)
        if not memory.is_full and not matcher.node.full:
            return rows_by_key
        if matcher.only_filters or matcher.node.keeps_order:
            self._spilled = RowIndex(execution.workspace)
            while (rows := (yield from self._right.next())) is not None:
                self._spilled.add(matcher.right_keys(rows, execution.params), rows)
            return rows_by_key
        read = PacedScan(execution, _drain(batches, memory))
        right = Append(read, self._right) if memory.is_full else read
        self._block_join = BlockJoin(execution, self._left, right, matcher, memory.is_full)
        return {}


def _drain(batches: deque[Rows], memory: Reservation) -> Iterator[Rows]:
    """Yield and forget the batches, and then release their memory."""
    while batches:
        yield batches.popleft()
    memory.release()


def build_hash_join(node: plan.Join, left: OperatorFactory, right: OperatorFactory) -> OperatorFactory:
    """Return the operator factory for a Join node that stores its right side."""
    matcher = JoinMatcher(node)
    return lambda execution: HashJoin(execution, left(execution), right(execution), matcher)


def build_filtering_join(node: plan.Join, left: OperatorFactory, right: OperatorFactory) -> OperatorFactory:
    """Return the operator factory for a hash join that shows its keys to the scan on its left."""
    matcher = JoinMatcher(node)

    def make(execution: ExecutionContext) -> Operator:
        tables: list[RowsByKey] = []
        join = HashJoin(execution, left(replace_fields(execution, join_tables=tables)), right(execution), matcher)
        join.complete_tables = tables
        return join

    return make
