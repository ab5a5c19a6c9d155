"""A statement that runs inside another one.

Under READ COMMITTED, it takes a snapshot of its own, and the outer statement gets its snapshot back afterwards.
"""

from collections.abc import Callable
from contextlib import ExitStack, nullcontext
from dataclasses import replace
from functools import partial
from typing import NamedTuple

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Row
from argosy.sql.base.system.qualified import bare_name
from argosy.sql.base.types import TypeInfo
from argosy.sql.executor.locks import reading_at
from argosy.sql.executor.spill.spool import CACHED_BLOCKS, SpillFile, Spool
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.executor.writes.command import Command
from argosy.sql.parser import ast
from argosy.sql.parser.parameters import CachedStatement
from argosy.sql.parser.statement import Definition, Statement
from argosy.sql.parser.utility.postgres_ast import Listen, Maintenance, Notify, Refused
from argosy.sql.session.planned import LoopPlan, execute_planned
from argosy.sql.session.planning import PLANNED_STATEMENTS
from argosy.sql.session.resources import EngineResources
from argosy.sql.session.result import Result, sql_error
from argosy.sql.session.statement_runs import run_statement
from argosy.sql.session.temporary import require_writable_targets
from argosy.sql.session.utility import execute_utility
from argosy.sql.storage.key_encoding import table_key
from argosy.sql.storage.transaction import SqlTransaction
from argosy.txn.client.revalidation import next_snapshot
from argosy.txn.protocol.errors import LockTimeout

_UTILITIES = ast.Explain | ast.SetConstraints | ast.LockTables | Listen | Notify | Maintenance


class Output(NamedTuple):
    """The result of a statement. `row_count` counts the rows that it has written, or else those read of it."""

    columns: tuple[str, ...]
    types: tuple[TypeInfo, ...]
    rows: list[Row] | Spool
    row_count: int
    is_write: bool = False


def new_spool(state: TransactionState) -> Spool:
    """Return an empty sequence of rows that can spill."""
    workspace = state.workspace
    return Spool(SpillFile(workspace), workspace.reserve(), workspace.allowance // CACHED_BLOCKS)


def _on_own_snapshot[T](body: Callable[[TransactionState], Coro[T]], state: TransactionState) -> Coro[T]:
    """Run `body` like a statement, and then give the outer statement its snapshot back."""
    transaction = state.transaction
    attempt, kept_reads, outer_ts = transaction.state, state.statement.kept_reads, transaction.start_ts
    if attempt.is_read_committed:
        next_snapshot(transaction, kept_reads)
    try:
        return (yield from run_statement(body, state))
    except LockTimeout as error:  # A handler can catch this one.
        raise sql_error(error) from error
    finally:
        state.statement.kept_reads = kept_reads
        if attempt.is_read_committed and not attempt.finished:
            next_snapshot(transaction)
            attempt.move_snapshot(outer_ts)


def execute_inside(
    parsed: CachedStatement,
    values: Row,
    limit: int | None,
    engine: EngineResources,
    state: TransactionState,
    is_volatile: bool = True,
) -> Coro[Output]:
    """Execute a statement, and return at least `limit` of its rows, or all for None. With 0, they are dropped."""
    statement = parsed.statement
    if isinstance(statement, Refused):
        raise statement.error.copy()
    if isinstance(statement, Maintenance) and statement.refuses_blocks:
        raise SqlError("25001", f"{parsed.text.split()[0].upper()} cannot be executed from a function")
    if not isinstance(statement, (PLANNED_STATEMENTS, Definition, _UTILITIES)):
        raise SqlError(
            "0A000", f"{' '.join(parsed.text.split()[:1]).upper()} is not supported in a function or a DO block"
        )
    if isinstance(statement, (Definition, ast.Write, ast.WithWrites)):
        if not is_volatile:
            raise SqlError("0A000", "a function that is not VOLATILE cannot change the database")
        yield from require_writable_targets(statement, state)
        state.scope.commits = True

    is_new_command = is_volatile or bool(getattr(statement, "locks", ()))
    reader = None if is_new_command else state.statement.commands[-1].reader

    def body(state: TransactionState) -> Coro[Output]:
        if isinstance(statement, PLANNED_STATEMENTS):
            result = yield from execute_planned(parsed, values, engine, state, reader)
        else:
            result = yield from _utility(parsed, values, engine, state)
        return (yield from _read(result, limit, state))

    with reading_at(state.transaction, reader.statement_ts) if reader and reader.statement_ts else nullcontext():
        return (yield from _on_own_snapshot(body, state) if reader is None else body(state))


class LoopQuery:
    """The query of a FOR loop, if it has SKIP LOCKED. Its rows are locked in portions, and `has_more` may follow.

    A command on `held` hides the body's writes from the later portions, which also have the settings of the first.
    """

    def __init__(self, engine: EngineResources, state: TransactionState, held: ExitStack) -> None:
        self.has_more = False
        self._engine = engine
        self._state = state
        self._held = held

    @staticmethod
    def takes(statement: Statement) -> bool:
        """Return whether a statement is such a query."""
        return isinstance(statement, ast.Select) and any(each.policy == "skip" for each in statement.locks)

    def open(self, parsed: CachedStatement, values: Row) -> Coro[Output]:
        """Return the first portion."""
        self._plan = LoopPlan()
        self._settings = self._state.session.modes.settings
        self._execute = partial(execute_planned, parsed, values, self._engine, loop=self._plan)
        self._reader: SqlTransaction | None = None
        output = yield from self._next_portion()
        if self.has_more:
            command = self._held.enter_context(Command(self._state, (yield from self._state.current_schema())))
            self._reader = command.reader
        return output

    def fetch(self) -> Coro[Output]:
        """Return the next portion."""
        state, modes = self._state, self._state.session.modes
        state.set_modes(replace(modes, settings=self._settings))
        try:
            return (yield from self._next_portion())
        finally:
            state.set_modes(modes)

    def _next_portion(self) -> Coro[Output]:
        output = yield from _on_own_snapshot(self._run, self._state)
        self.has_more = self._plan.portions.end_run()
        return output

    def _run(self, state: TransactionState) -> Coro[Output]:
        return (yield from _read((yield from self._execute(state, self._reader)), None, state))


def _utility(parsed: CachedStatement, values: Row, engine: EngineResources, state: TransactionState) -> Coro[Result]:
    """Execute a statement without a plan. Raises 55006 if it changes a table that an outer statement is using."""
    result = yield from execute_utility(parsed, values, engine, state)
    schema = yield from state.current_schema()
    transaction = state.transaction
    for command in (each for each in state.statement.commands if each.schema is not schema):
        engine.schemas.retire(command.schema)
        for table in command.tables:
            is_own_change = transaction.range_key(table_key(table.name)) in transaction.state.writes
            if is_own_change and (yield from schema.table(state.transaction, table.name)) != table:
                message = f'cannot change "{bare_name(table.name)}" because it is being used by active queries'
                raise SqlError("55006", message)
    return result


def _read(result: Result, limit: int | None, state: TransactionState) -> Coro[Output]:
    rows: list[Row] | Spool = []
    count = 0
    while not (result.exhausted or (limit and count >= limit)) and (batch := (yield from result.read())) is not None:
        count += len(batch)
        if isinstance(rows, Spool):
            rows.append(batch)
        elif limit is None and rows:
            first, rows = rows, new_spool(state)
            rows.append(first + batch)
        elif limit != 0:
            rows += batch
        yield from state.workspace.pace(len(batch))
    return Output(result.columns, result.column_types, rows, max(count, result.count), result.count >= 0)
