"""Writes at work: a statement's changes are gathered, checked, and only then handed to the transaction.

So a statement never sees rows that it has written itself, and one that fails changes nothing. Owns this order.
Does not own what is checked (sql_lite_frontend/executor/write_buffer.py). Read next: sql_lite_frontend/executor/upsert.py.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass

from argosy.node.base.coroutine import Coro
from argosy.sql.executor.operators import ExecutionContext, MemoryTracker, Operator
from argosy.sql.executor.upsert import ConflictHandler
from argosy.sql.executor.write_buffer import RowWriter, WriteBuffer
from argosy.sql.expression.compiler import BatchFunction, Rows, compile_projection
from argosy.sql.planner import plan


@dataclass(frozen=True, slots=True)
class WriteResult:
    """How many rows a statement has written or removed, and what RETURNING gives of them."""

    count: int
    rows: Rows


class WriteExecutor:
    """A plan that writes, with what it needs for every row; made once for a plan."""

    def __init__(self, root: plan.Insert | plan.Update | plan.Delete) -> None:
        writer = self._writer = RowWriter(root, root.table)
        self._table = root.table
        self._conflicts: ConflictHandler | None = None
        self._returning: BatchFunction | None = None
        if root.returning is not None:
            self._returning = compile_projection(root.returning.expressions, root.returning.fields)
        self._write_rows: Callable[[WriteBuffer, Rows], Rows]
        match root:
            case plan.Insert():
                self._write_rows = self._insert
                if root.conflict is not None:
                    self._conflicts = ConflictHandler(root.table, root.conflict, writer)
            case plan.Update():
                self._write_rows = writer.update
            case plan.Delete():
                self._write_rows = writer.delete

    def execute(self, source: Operator, execution: ExecutionContext) -> Coro[WriteResult]:
        """All rows of the source."""
        buffer, memory = WriteBuffer(self._table), MemoryTracker("RETURNING")
        count, returned = 0, Rows()
        while (rows := (yield from source.next())) is not None:
            if self._conflicts is not None:
                rows = yield from self._conflicts.insert(buffer, rows, execution)
            else:
                rows = self._write_rows(buffer, rows)
            count += len(rows)
            if self._returning is not None:
                made: Rows = self._returning(rows, execution.params)
                memory.add(made)
                returned += made
        yield from buffer.flush(execution.transaction)
        return WriteResult(count, returned)

    def split_batches(self, rows: Rows) -> Iterator[Rows]:
        """The rows of an INSERT with ON CONFLICT in parts: of two with one key the second is in a later part."""
        assert self._conflicts is not None, "without ON CONFLICT such rows are refused"
        return self._conflicts.split_batches(rows)

    def _insert(self, buffer: WriteBuffer, rows: Rows) -> Rows:
        self._writer.check(rows)
        return self._writer.insert(buffer, rows)
