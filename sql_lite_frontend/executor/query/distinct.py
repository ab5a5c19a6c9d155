"""The operators for DISTINCT, DISTINCT ON, UNION ALL, INTERSECT and EXCEPT.

Once a hash table is full, it still serves the rows that it knows. Other rows go to partitions, and afterwards a new
operator processes each partition.
"""

from collections import Counter
from collections.abc import Sequence

from argosy.node.base.coroutine import Coro
from argosy.sql.base.rows import Row, Rows, Value
from argosy.sql.executor.operators import (
    Append,
    ExecutionContext,
    Operator,
    OperatorFactory,
    PacedScan,
)
from argosy.sql.executor.spill.spool import Partitions
from argosy.sql.expression.compiler import BatchFunction, compile_projection
from argosy.sql.planner import plan


class HashDistinct:
    """An operator that removes duplicate rows."""

    def __init__(self, execution: ExecutionContext, source: Operator, level: int = 0) -> None:
        self._execution, self._level = execution, level
        self._source = source
        self._seen: dict[Row, None] = {}
        self._memory = execution.workspace.reserve()
        self._overflow: Partitions | None = None
        self._rest: Operator | None = None
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the rows of the next batch that have not been seen before."""
        rows = yield from (self._rest or self._source).next()
        if self._rest is None and rows is not None:
            rows = self._new_rows(rows)
            self.exhausted = self._source.exhausted and self._overflow is None
            return rows
        if self._overflow is not None:
            execution, level, spools = self._execution, self._level + 1, self._overflow.spools
            self._seen, self._overflow = {}, None
            self._memory.release()
            self._rest = Append(
                *(HashDistinct(execution, PacedScan(execution, each.batches()), level) for each in spools if each)
            )
            return []
        self.exhausted = rows is None
        return rows

    def _new_rows(self, rows: Rows) -> Rows:
        seen = self._seen
        new_rows = [row for row in dict.fromkeys(rows) if row not in seen]
        if self._memory.is_full:
            self._overflow = self._overflow or self._execution.partitions(self._level)
            self._overflow.add(new_rows, new_rows)
            return []
        seen.update(dict.fromkeys(new_rows))
        self._memory.add(new_rows)
        return new_rows


class HashSetOp:
    """An operator for INTERSECT and EXCEPT that counts the rows of the right input in a hash table.

    INTERSECT emits the left rows that occur on the right, and EXCEPT those that do not. With ALL, each right row
    matches only one left row.
    """

    def __init__(
        self, execution: ExecutionContext, left: Operator, right: Operator, node: plan.SetOperation, level: int = 0
    ) -> None:
        self._execution, self._level = execution, level
        self._left, self._right = left, right
        self._node = node
        self._memory = execution.workspace.reserve()
        self._counts: Counter[Row] | None = None
        self._overflow: tuple[Partitions, Partitions] | None = None  # of the left and the right input
        self._rest: Operator | None = None
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the next batch of rows."""
        if self._counts is None:
            self._counts = yield from self._count_right()
        rows = yield from (self._rest or self._left).next()
        if self._rest is None and rows is not None:
            self.exhausted = self._left.exhausted and self._overflow is None
            if self._overflow is not None:
                rows = self._divert_unknown(rows, self._counts, self._overflow[0])
            return self._match(rows, self._counts)
        if self._overflow is not None:
            execution, node, level = self._execution, self._node, self._level + 1
            pairs = zip(self._overflow[0].spools, self._overflow[1].spools, strict=True)
            self._counts, self._overflow = Counter(), None
            self._memory.release()
            self._rest = Append(
                *(
                    HashSetOp(
                        execution,
                        PacedScan(execution, left.batches()),
                        PacedScan(execution, right.batches()),
                        node,
                        level,
                    )
                    for left, right in pairs
                    if left
                )
            )
            return []
        self.exhausted = rows is None
        return rows

    def _match(self, rows: Rows, counts: Counter[Row]) -> Rows:
        intersect, pairs = self._node.operator == "intersect", zip(rows, self._keys(rows), strict=True)
        if not self._node.all:
            return [row for row, key in pairs if (key in counts) is intersect]
        output: Rows = []
        for row, key in pairs:
            present = counts.get(key, 0) > 0
            if present:
                counts[key] -= 1
            if present is intersect:
                output.append(row)
        return output

    def _count_right(self) -> Coro[Counter[Row]]:
        execution = self._execution
        memory, counts = self._memory, Counter[Row]()
        while (rows := (yield from self._right.next())) is not None:
            if memory.is_full:
                self._overflow = self._overflow or (
                    execution.partitions(self._level),
                    execution.partitions(self._level),
                )
                rows = self._divert_unknown(rows, counts, self._overflow[1])
            keys = self._keys(rows)
            memory.add([key for key in dict.fromkeys(keys) if key not in counts])
            counts.update(keys)
        return counts

    def _keys(self, rows: Rows) -> Rows:
        return rows if self._node.key is None else list(map(self._node.key, rows))

    def _divert_unknown(self, rows: Rows, counts: Counter[Row], partitions: Partitions) -> Rows:
        """Return the rows that are in `counts`, and add the others to `partitions`."""
        pairs = list(zip(rows, self._keys(rows), strict=True))
        unknown = [row for row, key in pairs if key not in counts]
        partitions.add(self._keys(unknown), unknown)
        return [row for row, key in pairs if key in counts]


class FirstOfGroup:
    """An operator that keeps the first of each run of rows with equal keys."""

    def __init__(self, source: Operator, keys: BatchFunction, params: Sequence[Value]) -> None:
        self._source, self._keys, self._params = source, keys, params
        self._last_key: Row | None = None
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the rows of the next batch that begin a run."""
        rows = yield from self._source.next()
        self.exhausted = self._source.exhausted
        if not rows:
            return rows
        keys = self._keys(rows, self._params)
        previous, self._last_key = [self._last_key, *keys], keys[-1]
        return [row for row, key, before in zip(rows, keys, previous, strict=False) if key != before]


def build_distinct_on(node: plan.DistinctOn, source: OperatorFactory) -> OperatorFactory:
    """Return the operator factory for a DistinctOn node."""
    keys = compile_projection(node.keys, node.fields)
    return lambda execution: FirstOfGroup(source(execution), keys, execution.params)


def build_set_operation(node: plan.SetOperation, left: OperatorFactory, right: OperatorFactory) -> OperatorFactory:
    """Return the operator factory for UNION ALL, INTERSECT or EXCEPT."""
    if node.operator == "union":
        return lambda execution: Append(left(execution), right(execution))

    def make(execution: ExecutionContext) -> Operator:
        operator = HashSetOp(execution, left(execution), right(execution), node)
        return operator if node.all else HashDistinct(execution, operator)

    return make
