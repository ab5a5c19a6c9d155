"""The state of a statement that runs stored code.

The code's statements write into the same transaction, but the statement must go on reading the tables as they were at
its start. Before the first write to a table that it reads, it therefore gets a copy of the write buffer, which takes
the place of the real one while its operators run.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import Protocol, TypeVar

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Row, Value
from argosy.sql.base.system.qualified import bare_name
from argosy.sql.executor.locks import StaleSnapshot, is_escalated
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.executor.write_buffer import WriteBuffer
from argosy.sql.parser.parameters import CachedStatement
from argosy.sql.planner import plan
from argosy.sql.planner.routines.functions import Function
from argosy.sql.storage.catalog import Schema, Table
from argosy.sql.storage.routines import Trigger
from argosy.sql.storage.unpublished.buffer import LoadBuffer

T = TypeVar("T")
# Runs a trigger for the old and the new values of the visible columns, and returns the row that it gives.
Firing = Callable[[Row | None, Row | None], Coro[Row | None]]


class NeedsCommit(Exception):
    """The signal that a statement outside BEGIN must start again, in a transaction that can do what its code does."""

    def __init__(self, creates_storage: bool) -> None:
        self.creates_storage = creates_storage


def require_commit(state: TransactionState, creates_storage: bool = False) -> None:
    """Raise NeedsCommit unless the attempt will commit, and if need be will publish new storage."""
    if not state.commits or (creates_storage and state.autocommit and not state.transaction.loading):
        raise NeedsCommit(creates_storage)


class CodeRunner(Protocol):
    """The interpreter. Each method runs inside the present statement."""

    def call(self, function: Function, values: Row, schema: Schema, state: TransactionState) -> Coro[Value]:
        """Return the result of a function, or the rows of one that returns a set."""
        ...

    def prepare_trigger(
        self, table: Table, trigger: Trigger, event: str, schema: Schema, state: TransactionState
    ) -> Coro[tuple[Firing, bool]]:
        """Return the function that fires a trigger, and whether that may use tables."""
        ...

    def execute(self, statement: CachedStatement, values: Row, state: TransactionState) -> Coro[object]:
        """Execute a write."""
        ...


class Frame:
    """One attempt of a statement that runs stored code.

    1. `tables` has the tables that it reads or writes. While it `has_reads_left`, a write to one that it scans makes
       the copy. `_other` holds whichever of the copy and the real buffers is not in use.
    2. `_changed` holds the buffers that were flushed to the tables which it writes, since it has read their rows.
    3. `postponed` collects the AFTER triggers of a statement with several writes.
    """

    def __init__(self, prepared: plan.PreparedPlan, schema: Schema, state: TransactionState) -> None:
        self.schema, self._state, self._depth = schema, state, state.depth
        roots = (prepared.root, *(each.query for each in prepared.init_plans))
        scanned = {
            each.table.id: each.table for root in roots for each in plan.walk(root) if isinstance(each, plan.Scan)
        }
        written = {each.table.id: each.table for each in roots if isinstance(each, plan.Write)}
        self.tables, self._scanned = (scanned | written).values(), scanned
        self._changed: dict[int, set[bytes]] = {each: set() for each in written}
        self._spilled: list[WriteBuffer] = []
        self._locked = {each.id for each in written.values() if is_escalated(state.transaction, each)}
        self.has_reads_left, self._is_reading = True, False
        self._other: tuple[object, LoadBuffer | None] | None = None
        self.postponed: list[Coro[None]] | None = None

    def before_write(self, table: Table, buffer: WriteBuffer) -> None:
        """Note that a buffer is about to be flushed."""
        transaction = self._state.transaction
        if self._other is None and self.has_reads_left and table.id in self._scanned:
            loading = transaction.loading
            self._other = transaction.state.writes.copy(), loading.swap_buffer(None) if loading else None
        if table.id in self._changed and (self._state.depth > self._depth or self.postponed is not None):
            self._changed[table.id].update(buffer.puts, buffer.deletes)
            self._spilled += [buffer] * buffer.has_spilled

    def require_unchanged(self, table: Table, keys: Callable[[], Sequence[bytes]]) -> None:
        """Check that the statement can still write the rows that it has read. Raises 27000 or StaleSnapshot."""
        changed = self._changed[table.id]
        if (changed or self._spilled) and any(
            key in changed or any(key in each or each.is_deleted(key) for each in self._spilled) for key in keys()
        ):
            message = f'a row of "{bare_name(table.name)}" was already changed by code that this statement has run'
            raise SqlError("27000", message, hint="change other rows in an AFTER trigger instead")
        if table.id not in self._locked and is_escalated(self._state.transaction, table):
            raise StaleSnapshot(table)  # The code has locked the table later than this statement has read it.

    def finish_reading(self) -> None:
        """Drop the copy, because the statement has read its last row."""
        self.has_reads_left, self._other = False, None

    def finish_writing(self) -> None:
        """Let a further execution of the statement, which has other parameters, write the same rows."""
        if self.postponed is None:
            self._changed, self._spilled = {each: set() for each in self._changed}, []

    def _swap(self) -> None:
        self._is_reading = not self._is_reading
        if self._other is not None:
            (writes, buffer), transaction = self._other, self._state.transaction
            attempt, loading = transaction.state, transaction.loading
            self._other = attempt.writes, loading.swap_buffer(buffer) if loading and buffer else None
            attempt.writes = writes

    @contextmanager
    def reading(self) -> Iterator[None]:
        """Hide all writes since the start of the statement."""
        self.has_reads_left = True
        self._swap()
        try:
            yield
        finally:
            self._swap()

    def call(self, function: Function, values: Row) -> Coro[Value]:
        """Call a function from an expression of the statement."""
        code, was_reading = self._state.session.code, self._is_reading
        assert code is not None, "a session can run functions"
        if was_reading:
            self._swap()
        try:
            return (yield from code.call(function, values, self.schema, self._state))
        finally:
            if was_reading:
                self._swap()


def in_frame(
    attempt: Callable[[], Coro[T]], prepared: plan.PreparedPlan, schema: Schema, state: TransactionState
) -> Coro[T]:
    """Run an attempt of a statement in a new frame."""
    state.frames.append(frame := Frame(prepared, schema, state))
    try:
        result = yield from attempt()
        frame.finish_reading()
        for each in frame.postponed or ():
            yield from each
        return result
    finally:
        state.frames.pop()
