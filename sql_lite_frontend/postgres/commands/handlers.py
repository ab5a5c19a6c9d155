"""The description and the start of every kind of statement, and the execution of those that concern the session."""

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.pg_types import pg_type_of
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Row, Rows
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.executor.undo import Effect
from argosy.sql.parser import ast
from argosy.sql.parser.parameters import Kind
from argosy.sql.parser.statement import Statement
from argosy.sql.parser.utility import postgres_ast as pg
from argosy.sql.parser.utility.block_ast import Program
from argosy.sql.postgres.commands.databases import alter_database, change_databases
from argosy.sql.postgres.commands.explain import EXPLAIN_COLUMNS, explain_types, plan_as_json
from argosy.sql.postgres.copying import CopyIn, start_copy_out
from argosy.sql.postgres.cursors import Cursor, start_fetch
from argosy.sql.postgres.engine import PostgresEngine
from argosy.sql.postgres.errors import in_failed_transaction, name_table
from argosy.sql.postgres.portals import ATTACHED_PORTALS_MAX, NamedObjects, Portal
from argosy.sql.postgres.settings.definitions import display_name
from argosy.sql.postgres.settings.descriptions import description_of
from argosy.sql.postgres.state import PostgresState
from argosy.sql.postgres.statements import (
    TEXT,
    UNKNOWN,
    Prepared,
    cached_statement,
    describe_cached,
    describe_plan,
    planned_part,
    require_parameter_types,
)
from argosy.sql.session.result import Result
from argosy.sql.session.session import Session
from argosy.sql.session.transactions.machine import IDLE, Active, Fresh, InError
from argosy.sql.statements.maintenance import maintain

SHOW_ALL_COLUMNS = ("name", "setting", "description")
_SAVEPOINT_COMMANDS = {
    ast.Savepoint: "SAVEPOINT",
    ast.Release: "RELEASE SAVEPOINT",
    ast.RollbackTo: "ROLLBACK TO SAVEPOINT",
}
_ROW_WRITES = ast.Insert, ast.Update, ast.Delete


class Commands:
    """The statements of one session. Each handler gets the portal and the statement, and returns its rows, if any."""

    def __init__(
        self, engine: PostgresEngine, transactions: Session, state: PostgresState, objects: NamedObjects
    ) -> None:
        self._transactions, self._state, self._objects = transactions, state, objects
        self._engine = engine
        self._is_alone = False  # whether the statement that is starting is its whole transaction

    def check_allowed(self, statement: Statement | None) -> None:
        """Raise 25P02 if the transaction has failed, unless the statement can end that state."""
        if isinstance(self._transactions.phase, InError) and statement is not None:
            ends = isinstance(statement, ast.TransactionStmt) and statement.action != "begin"
            if not ends and not isinstance(statement, ast.RollbackTo):
                raise in_failed_transaction()

    def describe(self, prepared: Prepared, runs_next: bool = False) -> Coro[None]:
        """Fill in the types of a statement's parameters and result. Raises SqlError.

        The types of one that `runs_next` may come from a cached plan, which its execution then confirms.
        """
        statement = prepared.parsed.statement
        self.check_allowed(statement)
        if isinstance(statement, pg.Refused):
            raise statement.error.copy()
        schema, state = self._engine.schemas.latest, self._state
        if runs_next and not state.temporary_schema and describe_cached(prepared, schema, state.settings):
            state.described_schema = schema
        elif planned_part(statement) is not None:
            yield from self._transactions.within(partial(describe_plan, prepared, self._engine))
        require_parameter_types(prepared)
        prepared.is_described = not isinstance(statement, (pg.Fetch, pg.Execute))
        if prepared.columns is None:
            prepared.columns, prepared.column_types = self.columns_of(statement)

    def columns_of(self, statement: Statement | None) -> tuple[tuple[str, ...] | None, tuple[TypeInfo, ...]]:
        """Return the columns of a statement that has no plan of its own, and their types."""
        source: Portal | Prepared | None = None
        match statement:
            case ast.Explain():
                return EXPLAIN_COLUMNS, explain_types(statement)
            case ast.ShowSetting(name):
                columns = SHOW_ALL_COLUMNS if name == "all" else (display_name(name.lower()),)
                return columns, (TEXT,) * len(columns)
            case pg.Fetch(name, move=False):
                source = self._objects.portals.by_name.get(name)
            case pg.Execute(name):
                source = self._objects.statements.by_name.get(name)
        return (None, ()) if source is None else (source.columns, source.column_types)

    def start(self, portal: Portal, last: bool) -> Coro[Result | None]:
        """Return the coroutine that executes a portal's statement. Unless it is the `last`, it opens a transaction."""
        statement = portal.prepared.parsed.statement
        self._is_alone = last and self._transactions.phase is IDLE
        if not last and not _runs_outside_blocks(statement):
            self._transactions.open()
        portal.mark = self._objects.mark
        handler = _HANDLERS.get(type(statement))
        if handler is None:
            return self._run_in_engine(portal, portal.prepared, portal.values)
        return handler(self, portal, statement)

    def _run_in_engine(self, portal: Portal, prepared: Prepared, values: Row) -> Coro[Result | None]:
        parsed, objects = prepared.parsed, self._objects
        is_query, locks_version = parsed.kind is Kind.QUERY, self._state.locks.version
        if len(objects.portals.by_name) > 1 or portal is not objects.portals.by_name.get(""):
            # A portal must not see the writes that follow its start.
            yield from objects.detach_portals(ATTACHED_PORTALS_MAX - 1 if is_query else 0)
        is_explain = isinstance(parsed.statement, ast.Explain)
        returns_nothing = isinstance(parsed.statement, _ROW_WRITES) and not parsed.statement.returning
        check = prepared.check_columns if prepared.is_described and not (is_explain or returns_nothing) else None
        is_first = isinstance(self._transactions.phase, Fresh)
        try:
            result = yield from self._transactions.execute_parsed(parsed, values, check)
        except SqlError as error:
            _name_target(error, parsed.statement)
            raise
        if self._state.locks.version != locks_version and is_first and result.count < 0:
            self._transactions.renew_if_unread()  # Later statements must see the writes of the lock's previous holder.
        if is_explain and parsed.statement.as_json:
            result = plan_as_json(parsed.statement, result)
        if result.columns or is_query:
            portal.columns, portal.column_types = EXPLAIN_COLUMNS if is_explain else result.columns, result.column_types
        portal.count, portal.last_row_id = result.count, result.last_row_id
        return None if returns_nothing else result

    # -- Transactions ------------------------------------------------------------------------------------------------

    def commit(self) -> Coro[None]:
        """Commit the open transaction."""
        yield from self._objects.prepare_commit()
        yield from self._transactions.commit()
        self._objects.end_transaction(committed=True)

    def _control_transaction(self, portal: Portal, statement: ast.TransactionStmt) -> Coro[None]:
        transactions = self._transactions
        read_only = statement.read_only
        isolation = statement.isolation
        deferrable = statement.deferrable
        if statement.action != "begin":
            if statement.chain:
                self._require_block(f"{statement.action.upper()} AND CHAIN", transactions.is_in_block)
                settings = self._state.settings
                read_only = settings.read_only
                isolation = settings.isolation
                deferrable = settings.value("transaction_deferrable") == "on"
            yield from self._end_transaction(portal, statement.action == "commit")
        elif transactions.is_in_block:
            self._state.warn("there is already a transaction in progress", "25001")
        if statement.action == "begin" or statement.chain:
            transactions.open(is_explicit=True)
            self._set_modes(read_only, isolation, deferrable)

    def _set_modes(self, read_only: bool | None, isolation: str, deferrable: bool | None) -> None:
        """Apply the modes of a transaction that are given. Raises 25001 if it is too late for one."""
        transactions = self._transactions
        if deferrable is not None:
            self._state.assign("transaction_deferrable", "on" if deferrable else "off", True, transactions.state)
        if isolation:
            self._state.set_config("transaction_isolation", isolation, True, transactions.state)
        if read_only is False and self._state.settings.read_only and isinstance(transactions.phase, Active):
            raise SqlError("25001", "transaction read-write mode must be set before any query")
        transactions.set_access_mode(read_only)

    def _end_transaction(self, portal: Portal, commit: bool) -> Coro[None]:
        transactions = self._transactions
        if not transactions.is_in_block:
            self._state.warn("there is no transaction in progress", "25P01")
        if not commit or isinstance(transactions.phase, InError):
            portal.command = "ROLLBACK"
            transactions.rollback()
            self._objects.end_transaction(committed=False)
        elif transactions.phase is not IDLE:
            yield from self.commit()
        if transactions.needs_clean_up:
            yield from transactions.clean_up()

    def _use_savepoint(self, _: Portal, statement: ast.Savepoint | ast.Release | ast.RollbackTo) -> Coro[None]:
        transactions = self._transactions
        self._require_block(_SAVEPOINT_COMMANDS[type(statement)], transactions.is_in_block)
        if isinstance(statement, ast.Release) and self._state.settings.read_only:
            # Unlike other settings, SET TRANSACTION READ ONLY does not outlast RELEASE.
            transactions.set_access_mode(self._state.find_savepoint(statement.name).read_only)
        transactions.use_savepoint(statement)
        if transactions.needs_clean_up:
            yield from transactions.clean_up()

    def _set_transaction(self, _: Portal, statement: ast.SetTransaction) -> Coro[None]:
        if statement.snapshot is not None:
            yield from self._set_snapshot(statement.snapshot)
            return
        if statement.for_session:
            state = self._transactions.state
            switch = {None: "", True: "on", False: "off"}
            modes = {
                "read_only": switch[statement.read_only],
                "deferrable": switch[statement.deferrable],
                "isolation": statement.isolation,
            }
            for name, value in modes.items():
                if value:
                    self._state.set_config(f"default_transaction_{name}", value, False, state)
            return
        if self._is_alone:
            self._state.warn("SET TRANSACTION can only be used in transaction blocks", "25P01")
        self._set_modes(statement.read_only, statement.isolation, statement.deferrable)

    def _set_snapshot(self, text: str) -> Coro[None]:
        snapshot = yield from self._transactions.set_snapshot(text)
        self._objects.forget_mark()
        timestamp = str(snapshot.transaction.timestamp)
        time = "" if snapshot.time is None else self._state.shown_value(snapshot.time, TypeInfo(Type.TIMESTAMPTZ))
        self._state.set_config("argosy.snapshot_time", time, True, self._transactions.state)
        self._state.set_config("argosy.snapshot_timestamp", timestamp, True, self._transactions.state)
        if time:
            self._state.notify(f"reading as of {time} (timestamp {timestamp})")

    def _set_constraints(self, portal: Portal, _: ast.SetConstraints) -> Coro[None]:
        if self._is_alone:
            self._state.warn("SET CONSTRAINTS can only be used in transaction blocks", "25P01")
            self._transactions.open()
        yield from self._transactions.execute_parsed(portal.prepared.parsed, ())

    def _lock_tables(self, portal: Portal, _: ast.LockTables) -> Coro[None]:
        self._require_block(portal.command, not self._is_alone)
        yield from self._transactions.execute_parsed(portal.prepared.parsed, ())

    def _require_block(self, command: str, is_in_block: bool) -> None:
        if not is_in_block:
            raise SqlError("25P01", f"{command} can only be used in transaction blocks")

    def _refuse_block(self, command: str) -> None:
        if self._transactions.state is not None:
            raise SqlError("25001", f"{command} cannot run inside a transaction block")

    # -- Settings ----------------------------------------------------------------------------------------------------

    def _set(self, _: Portal, statement: ast.Set) -> Coro[None]:
        yield from ()
        if statement.local and self._is_alone:
            self._state.warn("SET LOCAL can only be used in transaction blocks", "25P01")
        self._state.set_config(statement.name, statement.value, statement.local, self._transactions.state)

    def _reset(self, _: Portal, statement: ast.Reset) -> Coro[None]:
        yield from ()
        if statement.name:
            self._state.set_config(statement.name, None, False, self._transactions.state)
        else:
            self._state.reset_all(self._transactions.state)

    def _show(self, portal: Portal, statement: ast.ShowSetting) -> Coro[Result]:
        yield from ()
        rows = list[Row]()
        if statement.name == "all":
            described = ((description_of(name), value) for name, value, _ in self._state.listing())
            rows += [(each["name"], value, each["short_desc"]) for each, value in described]
        else:
            rows.append((self._state.current_setting(statement.name, False),))
        portal.columns, portal.column_types = self.columns_of(statement)
        return Result((), first_batch=rows)

    # -- Prepared statements -----------------------------------------------------------------------------------------

    def _prepare(self, portal: Portal, statement: pg.Prepare) -> Coro[None]:
        types = [pg_type_of(each).info for each in statement.types]
        types += [UNKNOWN] * (statement.parameter_count - len(types))
        prepared = Prepared(
            cached_statement(portal.prepared.parsed.text, statement.statement, types, is_verbatim=True),
            statement.tag,
            None,
        )
        prepared.from_sql = True
        yield from self.describe(prepared)
        self._objects.add_statement(statement.name, prepared)

    def _execute(self, portal: Portal, statement: pg.Execute) -> Coro[Result | None]:
        prepared = self._objects.statement(statement.name)
        types, values = prepared.parameter_types, Row()
        if type(prepared.parsed.statement) in _HANDLERS or prepared.parsed.statement is None:
            raise SqlError("0A000", f"EXECUTE of {prepared.tag or 'an empty statement'} is not supported")
        if len(types) != len(statement.arguments):
            raise SqlError(
                "42601", f'wrong number of parameters for prepared statement "{statement.name}"'
            ).for_postgres(detail=f"Expected {len(types)} parameters but got {len(statement.arguments)}.")
        if types:
            casts = [
                ast.SelectItem(ast.Cast(each, kind.type, declared=kind.declared, dialect=Dialect.POSTGRES), "value")
                for each, kind in zip(statement.arguments, types, strict=True)
            ]
            text = portal.prepared.parsed.text
            query = cached_statement(
                text, ast.Select(tuple(casts), None, dialect=Dialect.POSTGRES), portal.prepared.parameter_types
            )
            result = yield from self._transactions.execute_parsed(replace(query, for_client=False), portal.values)
            (values,) = result.next_nowait() or Rows()
        portal.command = prepared.tag
        try:
            return (yield from self._run_in_engine(portal, prepared, values))
        except SqlError as error:
            error.offset = None  # It refers to the text of PREPARE.
            raise

    def _deallocate(self, _: Portal, statement: pg.Deallocate) -> Coro[None]:
        yield from ()
        statements = self._objects.statements
        if statement.name:
            self._objects.statement(statement.name)
        for name in [statement.name] if statement.name else [name for name, _ in statements if name]:
            statements.remove(name)

    # -- Cursors -----------------------------------------------------------------------------------------------------

    def _declare(self, portal: Portal, statement: pg.DeclareCursor) -> Coro[None]:
        self._require_block("DECLARE CURSOR", statement.hold or not self._is_alone)
        self._transactions.open()
        prepared = Prepared(replace(portal.prepared.parsed, statement=statement.query), "SELECT", None, from_sql=True)
        cursor = Portal(prepared, portal.values)
        cursor.mark = self._objects.mark
        cursor.holds, cursor.binary = statement.hold, statement.binary
        result = yield from self._run_in_engine(cursor, prepared, portal.values)
        assert result is not None, "a query has a result"
        cursor.cursor = Cursor(result, self._engine.workspace, scroll=statement.scroll is not False)
        self._objects.add_portal(statement.name, cursor)

    def _fetch(self, portal: Portal, statement: pg.Fetch) -> Coro[Result | None]:
        source = self._objects.cursor(statement.name)
        query = source.prepared.parsed.statement
        if source.cursor is None and (source.done or planned_part(query) is query):
            result = None if source.done else (yield from self.start(source, last=False))
            source.cursor = Cursor(result or Result(()), self._engine.workspace)
        if source.cursor is None or source.columns is None:
            raise SqlError("55000", f'portal "{statement.name}" cannot be run')
        self._objects.note_read(source)
        operator = yield from start_fetch(source.cursor, statement)
        if not statement.move:
            portal.columns, portal.column_types, portal.binary = source.columns, source.column_types, source.binary
            return Result((), first_batch=(yield from operator.next()), source=None if operator.exhausted else operator)
        portal.count = 0
        while not operator.exhausted:
            portal.count += len((yield from operator.next()) or ())
        return None

    def _close(self, _: Portal, statement: pg.CloseCursor) -> Coro[None]:
        yield from ()
        portals = self._objects.portals
        if statement.name:
            self._objects.cursor(statement.name)
        for name in [statement.name] if statement.name else [name for name, _ in portals if name]:
            portals.remove(name)

    # -- Others ------------------------------------------------------------------------------------------------------

    def _discard(self, portal: Portal, statement: pg.Discard) -> Coro[None]:
        state = self._state
        if statement.target == "all":
            self._refuse_block("DISCARD ALL")
            state.reset_all(None)
            state.listener.unlisten_all()
            yield from self._close(portal, pg.CloseCursor(""))
            yield from self._deallocate(portal, pg.Deallocate(""))
            yield from state.locks.unlock_all()
            yield from state.release_temporary_schema()
        if statement.target in ("all", "sequences"):
            state.undo.save(Effect.DRAWN_VALUES, state, "drawn")
            state.drawn = {}

    def _copy(self, portal: Portal, statement: pg.Copy) -> Coro[Result | None]:
        self._transactions.open()
        style, text = self._state.settings.text_style, portal.prepared.parsed.text
        if statement.is_from or not isinstance(statement.query, (ast.Query, type(None))):
            yield from self._objects.detach_portals()
        if not statement.is_from:
            try:
                portal.copy, result = yield from start_copy_out(statement, text, style, self._transactions)
            except SqlError as error:
                _name_target(error, statement.query)
                raise
            return result
        self._objects.forget_mark()
        portal.copy = copy = CopyIn(statement, text, style, self._transactions, self._is_alone)
        yield from copy.start()
        return None

    def _maintain(self, portal: Portal, statement: pg.Maintenance) -> Coro[None]:
        if statement.refuses_blocks:
            self._refuse_block(portal.command)
        if statement.tables or statement.analyzes:
            yield from self._transactions.within(partial(maintain, statement))

    def _change_databases(self, portal: Portal, statement: pg.CreateDatabase | pg.DropDatabase) -> Coro[None]:
        self._refuse_block(portal.command)
        yield from self._transactions.change_schema(partial(change_databases, statement, self._engine))

    def _alter_database(self, _: Portal, statement: pg.AlterDatabase) -> Coro[None]:
        return self._transactions.within(partial(alter_database, statement, self._state.backend), writes=True)

    def _do(self, portal: Portal, _: Program) -> Coro[Result | None]:
        self._transactions.open()
        return self._run_in_engine(portal, portal.prepared, ())

    def _refuse(self, _: Portal, statement: pg.Refused) -> Coro[None]:
        yield from ()
        raise statement.error.copy()


def _name_target(error: SqlError, statement: Statement | None) -> None:
    if isinstance(statement, (ast.Insert, ast.Update, ast.Merge)):
        name_table(error, statement.table.name)


def _runs_outside_blocks(statement: Statement | None) -> bool:
    if isinstance(statement, pg.Maintenance):
        return statement.refuses_blocks
    if isinstance(statement, pg.Discard):
        return statement.target == "all"
    return isinstance(statement, (pg.CreateDatabase, pg.DropDatabase))


_HANDLERS: dict[type, Callable[[Commands, Portal, Any], Coro[Result | None]]] = {
    ast.TransactionStmt: Commands._control_transaction,
    **dict.fromkeys(_SAVEPOINT_COMMANDS, Commands._use_savepoint),
    ast.SetTransaction: Commands._set_transaction,
    ast.SetConstraints: Commands._set_constraints,
    ast.LockTables: Commands._lock_tables,
    ast.Set: Commands._set,
    ast.Reset: Commands._reset,
    ast.ShowSetting: Commands._show,
    pg.Prepare: Commands._prepare,
    pg.Execute: Commands._execute,
    pg.Deallocate: Commands._deallocate,
    pg.DeclareCursor: Commands._declare,
    pg.Fetch: Commands._fetch,
    pg.CloseCursor: Commands._close,
    pg.Discard: Commands._discard,
    pg.Copy: Commands._copy,
    **dict.fromkeys((pg.CreateDatabase, pg.DropDatabase), Commands._change_databases),
    pg.AlterDatabase: Commands._alter_database,
    pg.Maintenance: Commands._maintain,
    Program: Commands._do,
    pg.Refused: Commands._refuse,
}
