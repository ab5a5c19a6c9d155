"""The hash join for FULL JOIN, and for a right side that does not fit in memory.

Both inputs are stored first. If the right side is too large, both are partitioned by key (a Grace hash join). The right
rows of a partition are then loaded in chunks that fit, and its left rows are read once per chunk. That also handles a
key with too many rows, and a join without keys.

Except in a FULL JOIN, the left side is stored and joined in portions, so a query with LIMIT need not read all of it.
"""

from collections.abc import Iterator
from itertools import compress
from math import inf

from argosy.node.base.coroutine import Coro
from argosy.sql.base.limits import BATCH_ROWS, HASH_ENTRY_BYTES
from argosy.sql.base.memory import estimate_batch_bytes
from argosy.sql.base.rows import Row, Rows
from argosy.sql.executor.operators import Append, ExecutionContext, Operator, PacedScan
from argosy.sql.executor.spill.spool import Spool, in_batches
from argosy.sql.expression.compiler import BatchFunction, compile_filter, compile_projection
from argosy.sql.planner import plan

RowsByKey = dict[Row, Rows]
PORTION_GROWTH = 4  # from the right side to the first portion, and from each portion to the next


class CompiledJoin:
    """The generated functions of a Join node."""

    def __init__(self, node: plan.Join) -> None:
        self.node = node
        self.left_keys = compile_projection(node.left_keys, node.left.fields)
        self.right_keys = compile_projection(node.right_keys, node.right.fields)
        self.condition = (
            None if node.condition is None else compile_filter(node.condition, node.left.fields + node.right.fields)
        )
        self.right_padding = (None,) * len(node.right.fields) if node.outer else None


class BlockJoin:
    """An operator that joins two stored inputs. `partitioned` is for a right side that is known to be too large."""

    def __init__(
        self, execution: ExecutionContext, left: Operator, right: Operator, join: CompiledJoin, partitioned: bool
    ) -> None:
        self._execution = execution
        self._left, self._right = left, right
        self._join = join
        self._partitioned = partitioned and bool(join.node.left_keys)
        self._rights: list[Spool] | None = None
        self._portion_rows = inf
        self._output: Operator = Append()
        self._has_more = True  # on the left side
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the next batch of joined rows."""
        execution, join = self._execution, self._join
        if self._rights is None:
            self._rights, _ = yield from self._store(self._right, join.right_keys)
            self._portion_rows = inf if join.node.full else PORTION_GROWTH * max(1, sum(map(len, self._rights)))
        while (rows := (yield from self._output.next())) is None and self._has_more:
            lefts, self._has_more = yield from self._store(self._left, join.left_keys)
            self._portion_rows *= PORTION_GROWTH
            pairs = zip(lefts, self._rights, strict=True)
            self._output = PacedScan(
                execution, (batch for pair in pairs for batch in _join_partition(execution, join, *pair))
            )
        self.exhausted = rows is None
        return rows

    def _store(self, source: Operator, keys: BatchFunction) -> Coro[tuple[list[Spool], bool]]:
        """Store the rows of `source` up to the size of a portion. Returns them, and whether more may follow."""
        execution, count = self._execution, 0
        partitions, spool = execution.partitions(0) if self._partitioned else None, execution.spool()
        while count < self._portion_rows and (rows := (yield from source.next())) is not None:
            count += len(rows) or 1
            if partitions is None:
                spool.append(rows)
            else:
                partitions.add(keys(rows, execution.params), rows)
        return [spool] if partitions is None else partitions.spools, count >= self._portion_rows


def _join_partition(execution: ExecutionContext, join: CompiledJoin, left: Spool, right: Spool) -> Iterator[Rows]:
    """Yield the joined rows of one partition. An empty batch marks work that produced no rows."""
    if not left and not join.node.full:
        return
    unmatched = bytearray(b"\x01") * len(left)
    chunk, memory = _Chunk(execution, join), execution.workspace.reserve()
    for rows in right.batches():
        chunk.add(rows)
        memory.add_bytes(estimate_batch_bytes(rows) + len(rows) * HASH_ENTRY_BYTES)
        yield []
        if memory.is_full:
            yield from chunk.join_with(left, unmatched)
            chunk = _Chunk(execution, join)
            memory.release()
    yield from chunk.join_with(left, unmatched)
    if (padding := join.right_padding) is not None:
        start = 0
        for rows in left.batches():
            yield [row + padding for row in compress(rows, unmatched[start : start + len(rows)])]
            start += len(rows)


class _Chunk:
    """A hash table of right rows. In a FULL JOIN, each row ends with its position, which reveals the matched ones."""

    def __init__(self, execution: ExecutionContext, join: CompiledJoin) -> None:
        self._params = execution.params
        self._join = join
        self._rows_by_key = RowsByKey()
        self._rows: Rows = []

    def add(self, rows: Rows) -> None:
        """Add right rows."""
        keys, start = self._join.right_keys(rows, self._params), len(self._rows)
        self._rows += rows
        if self._join.node.full:
            rows = [(*row, position) for position, row in enumerate(rows, start)]
        for row, key in zip(rows, keys, strict=True):
            if None not in key:
                self._rows_by_key.setdefault(key, []).append(row)

    def join_with(self, left: Spool, left_unmatched: bytearray) -> Iterator[Rows]:
        """Yield the matching pairs, and in a FULL JOIN the unmatched right rows. Clears the flags of matched rows."""
        if not self._rows:
            return
        if not self._join.node.full:
            yield from self._pairs(left, left_unmatched)
            return
        unmatched = bytearray(b"\x01") * len(self._rows)
        for rows in self._pairs(left, left_unmatched):
            for row in rows:
                unmatched[row[-1]] = 0
            yield [row[:-1] for row in rows]
        padding = (None,) * len(self._join.node.left.fields)
        for rows in in_batches(list(compress(self._rows, unmatched))):
            yield [padding + row for row in rows]

    def _pairs(self, left: Spool, unmatched: bytearray) -> Iterator[Rows]:
        condition, params, position = self._join.condition, self._params, 0
        for rows in left.batches():
            output, examined = Rows(), 0
            for row, key in zip(rows, self._join.left_keys(rows, params), strict=True):
                matches = [row + right_row for right_row in self._rows_by_key.get(key, ())]
                examined += len(matches)
                if condition is not None and matches:
                    matches = condition(matches, params)
                if matches:
                    output += matches
                    unmatched[position] = 0
                position += 1
                if examined >= BATCH_ROWS:
                    yield output
                    output, examined = [], 0
            yield output
