"""Execution of INSERT, UPDATE and DELETE.

A statement's changes are buffered, checked, and only then passed to the transaction. A statement therefore never sees
its own writes, and a failed statement changes nothing.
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
    """The number of rows that a statement wrote or deleted, and the rows of its RETURNING clause."""

    count: int
    rows: Rows


class WriteExecutor:
    """The root node of a write plan, compiled once."""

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
        """Write all rows of `source` and flush the changes to the transaction."""
        buffer, memory = WriteBuffer(self._table), MemoryTracker("RETURNING")
        count, returning_rows = 0, Rows()
        while (rows := (yield from source.next())) is not None:
            if self._conflicts is not None:
                rows = yield from self._conflicts.insert(buffer, rows, execution)
            else:
                rows = self._write_rows(buffer, rows)
            count += len(rows)
            if self._returning is not None:
                output: Rows = self._returning(rows, execution.params)
                memory.add(output)
                returning_rows += output
        yield from buffer.flush(execution.transaction)
        return WriteResult(count, returning_rows)

    def split_batches(self, rows: Rows) -> Iterator[Rows]:
        """Split the rows of an upsert into batches, so that a row with a repeated key goes into a later batch."""
        assert self._conflicts is not None, "only an INSERT with ON CONFLICT can be split into batches"
        return self._conflicts.split_batches(rows)

    def _insert(self, buffer: WriteBuffer, rows: Rows) -> Rows:
        self._writer.check(rows)
        return self._writer.insert(buffer, rows)
