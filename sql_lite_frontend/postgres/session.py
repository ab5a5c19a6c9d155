"""A PostgreSQL session: the operations behind the messages of the simple and the extended protocol."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import starmap
from sys import maxsize
from typing import Any

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.definition import Reader, Writer
from argosy.sql.base.datatypes.pg_types import pg_type_of, text_decoder, type_of_oid
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import TREE_BYTES_PER_CHAR
from argosy.sql.base.memory import HeldMemory
from argosy.sql.base.rows import Rows, Value
from argosy.sql.base.system.backend import Backend
from argosy.sql.base.temporal import epoch_to_timestamptz
from argosy.sql.base.types import TypeInfo
from argosy.sql.parser.parameters import CachedStatement, Kind
from argosy.sql.parser.pg_query.script import PostgresStatement
from argosy.sql.parser.templates import lift_parsed
from argosy.sql.parser.utility.postgres_ast import FETCH_ALL, Refused
from argosy.sql.postgres.advisory import lock_lost
from argosy.sql.postgres.commands.databases import require_own_database
from argosy.sql.postgres.commands.handlers import Commands
from argosy.sql.postgres.copying import CopyIn
from argosy.sql.postgres.cursors import Cursor
from argosy.sql.postgres.engine import PostgresEngine
from argosy.sql.postgres.errors import client_error
from argosy.sql.postgres.portals import NamedObjects, Portal
from argosy.sql.postgres.settings.descriptions import setting_row
from argosy.sql.postgres.state import PostgresState
from argosy.sql.postgres.statements import Prepared, undescribed
from argosy.sql.session.session import Session
from argosy.sql.session.transactions.machine import IDLE, Fresh, Idle, InError, Open
from argosy.sql.session.transactions.records import POSTGRES_RULES
from argosy.sql.storage.login_settings import RELEASED_BEHAVIOR, LoginSettings
from argosy.txn.protocol.errors import LockLost

GRAMMAR_BYTES_PER_CHAR = 150  # the memory of the grammar's own tree, which is freed after its translation
_SELF_CONTAINED = (Kind.QUERY, Kind.WRITE, Kind.CONTROL)  # These open no implicit transaction, and retry by themselves.


class PostgresSession:
    """The statements and portals of one connection. Its methods raise SqlError, with PostgreSQL's wording.

    1. After every error that it reports, and after closing a coroutine, the caller calls `fail`.
    2. The caller sends and clears `notices`, and runs the timers of `statement_timeout` and `idle_timeout`.
       Outside a transaction, it also sends the backlog of `listener`.
    3. A statement that is its whole transaction is retried here. For a longer transaction whose results are all still
       unsent, the caller repeats the messages since `mark` if `retry` says so.
    """

    def __init__(
        self,
        engine: PostgresEngine,
        user: str,
        database: str,
        backend_pid: int,
        options: Mapping[str, str],
        backend: Backend | None = None,
        login: LoginSettings = RELEASED_BEHAVIOR,
    ) -> None:
        """Apply the `options` of the startup packet. `backend` has the user's rights, by default an admin's."""
        backend = backend or Backend()
        self._engine = engine
        self.state = state = PostgresState(engine, user, backend, options, backend_pid, login)
        self.backend = state.backend = replace(
            backend,
            user=user,
            database=database,
            database_id=engine.database_id,
            process_id=backend_pid,
            settings=self._setting_rows,
            prepared=self._prepared_rows,
            cursors=self._cursor_rows,
            text_encoder=self.text_encoder,
        )
        state.results = self._objects = NamedObjects(state, engine.sources.clock)
        self._transactions = Session(engine, state, POSTGRES_RULES)
        self._commands = Commands(engine, self._transactions, state, self._objects)
        self.notices, self.locker, self.usage = state.notices, state.locker, self._transactions.usage
        self.listener = state.listener
        self._tree_memory = HeldMemory(engine.workspace.pool, maxsize, "a syntax tree", None)
        self.statement = self._objects.statements.by_name.__getitem__
        self.portal = self._objects.portals.by_name.__getitem__
        self.awaits_sending = False  # whether `sent` has a mark or memory to release
        self._reported: dict[str, str] = {}

    # -- Statements and portals --------------------------------------------------------------------------------------

    def parse(self, text: str) -> list[PostgresStatement]:
        """Return the statements of a Query. Like any Query, this ends the unnamed statement and portal."""
        self._objects.statements.remove("")
        self._objects.portals.remove("")
        return self._parse(text, may_lift=True)

    def parse_ahead(self, text: str) -> Coro[None]:
        """Do the slow part of a `parse` or `prepare` that follows at once, within the budget of memory."""
        self._start_statement()
        return self._for_client(self._parse_ahead(text), 0)

    def _parse_ahead(self, text: str) -> Coro[None]:
        """Wait until there is memory for the tree. It stays reserved until the next long text, or the next answer."""
        self.awaits_sending = True
        self._tree_memory.release()
        yield from self._engine.workspace.pool.wait_for_room()
        self._tree_memory.add_bytes(len(text) * (TREE_BYTES_PER_CHAR + GRAMMAR_BYTES_PER_CHAR))
        self._engine.parse_ahead(text)
        self._tree_memory.add_bytes(-len(text) * GRAMMAR_BYTES_PER_CHAR)

    def _parse(self, text: str, may_lift: bool) -> list[PostgresStatement]:
        try:
            return self._engine.lift_or_parse_script(text) if may_lift else self._engine.parse_script(text)
        except SqlError as error:
            raise client_error(error, 0) from None

    def open(self, statement: PostgresStatement) -> Portal:
        """Return a portal for a statement of a Query. Its columns are known after the first `execute`."""
        if statement.parameter_count and not isinstance(statement.statement, Refused):
            raise SqlError("42P02", f"there is no parameter ${statement.parameter_count}")
        require_own_database(statement, self.state.backend)
        prepared = undescribed(statement)
        if statement.lifted is None and (lifted := lift_parsed(prepared.parsed)):
            prepared.parsed = lifted.as_statement()
        return Portal(prepared)

    def prepare(self, name: str, text: str, type_oids: Sequence[int] = (), runs_next: bool = False) -> Coro[Prepared]:
        """Parse and plan a statement. The type of a parameter is inferred if its OID is 0 or missing.

        If the statement `runs_next`, this may set `state.described_schema`. The caller then holds the description back
        until `execute` has cleared that. After an error before that, it calls `withdraw_description`.
        """
        self._start_statement()
        if not name:
            self._objects.statements.remove("")
        script = self._parse(text, may_lift=not (name or type_oids))  # A named statement is worth a plan of its own.
        if len(script) > 1:
            raise SqlError("42601", "cannot insert multiple commands into a prepared statement")
        for each in script:
            require_own_database(each, self.state.backend)
        prepared = undescribed(script[0] if script else None, list(map(type_of_oid, type_oids)))
        yield from self._for_client(self._commands.describe(prepared, runs_next), prepared.offset)
        self._objects.add_statement(name, prepared)
        return prepared

    def withdraw_description(self) -> None:
        """Forget the unnamed statement and its portal, whose description was not confirmed."""
        self.state.described_schema = None
        self.close_statement("")
        self.close_portal("")

    def close_statement(self, name: str) -> None:
        """Remove a prepared statement, if it exists."""
        self._objects.statements.remove(name)

    def bind(self, name: str, prepared: Prepared, values: tuple[Any, ...]) -> Portal:
        """Create a portal. Each value is None or has the type of its parameter."""
        if isinstance(self._transactions.phase, InError):
            self._commands.check_allowed(prepared.parsed.statement)
        portal = Portal(prepared, values)
        if not prepared.is_described:
            portal.columns, portal.column_types = self._commands.columns_of(prepared.parsed.statement)
        self._objects.add_portal(name, portal)
        return portal

    def close_portal(self, name: str) -> None:
        """Remove a portal, if it exists."""
        self._objects.portals.remove(name)

    def execute(self, portal: Portal, limit: int = 0, last: bool = False) -> Coro[Rows]:
        """Start or continue a portal, and return one batch of at most `limit` rows, unless that is 0.

        Repeat this until the portal is `done`. `last` means that a Sync or the end of the Query follows.
        """
        transactions = self._transactions
        if transactions.phase is not IDLE:
            self._note_use(portal)
        try:
            if portal.cursor is not None:
                self._objects.note_read(portal)
                rows = yield from portal.cursor.read(limit or FETCH_ALL)
                yield from self._engine.workspace.pace(len(rows))
                portal.done = portal.cursor.at_end
                return rows
            if portal.done:
                return []
            self._start_statement()
            if self.state.temporary_schema:
                yield from self.state.temporary.prepare_statement(transactions.state is None)
            result = yield from self._commands.start(portal, last)
        except (SqlError, LockLost) as error:
            raise self._client_error(error, portal.prepared.offset) from None
        if self.notices:
            self.state.drop_unwanted_notices()
        complete = [] if result is None else result.complete_rows()
        if complete is not None and len(complete) <= (limit or FETCH_ALL):
            portal.done = True
            return complete
        assert result is not None, "only a result has further rows"
        portal.cursor = Cursor(result, self._engine.workspace)
        return portal.cursor.read_nowait(limit or FETCH_ALL)

    def insert_together(self, parsed: CachedStatement, rows: Rows) -> Coro[bool]:
        """Call `Session.insert_together`, unless each statement needs its own timer or could affect a portal."""
        if self.state.settings.statement_timeout or any(name for name, _ in self._objects.portals):
            return False
        self._start_statement()
        return (yield from self._for_client(self._transactions.insert_together(parsed, rows)))

    def _start_statement(self) -> None:
        self._engine.workspace.has_new_statement = True
        if self._transactions.cancellation.is_committing:
            self._transactions.cancellation.clear()

    def _note_use(self, portal: Portal) -> None:
        """Count the use of a portal as work of the open transaction, even if a buffer serves it. Raises 25P02."""
        if isinstance(self._transactions.phase, InError):
            self._commands.check_allowed(portal.prepared.parsed.statement)
        if isinstance(phase := self._transactions.phase, Open):
            phase.transaction.attempt.state.activity.note()

    def copy_data(self, portal: Portal, data: bytes) -> Coro[None]:
        """Take a piece of the data of a COPY FROM."""
        assert isinstance(portal.copy, CopyIn), "the portal is a COPY FROM"
        self._note_use(portal)
        return self._for_client(portal.copy.feed(data))

    def copy_done(self, portal: Portal) -> Coro[None]:
        """Finish a COPY FROM."""
        assert isinstance(portal.copy, CopyIn), "the portal is a COPY FROM"
        yield from self._for_client(portal.copy.finish())
        portal.count = portal.copy.count

    def _for_client[T](self, coroutine: Coro[T], offset: int | None = None) -> Coro[T]:
        try:
            return (yield from coroutine)
        except (SqlError, LockLost) as error:
            raise self._client_error(error, offset) from None

    def _client_error(self, error: SqlError | LockLost, offset: int | None) -> SqlError:
        known = lock_lost(error) if isinstance(error, LockLost) else error
        return client_error(known, offset, self.committing, self.locker.is_pessimistic)

    # -- Transactions ------------------------------------------------------------------------------------------------

    @property
    def transactions(self) -> Session:
        """The state machine of the session's transactions."""
        return self._transactions

    @property
    def status(self) -> str:
        """The status for ReadyForQuery: `T` in a transaction block, `E` in one that has failed, and otherwise `I`."""
        phase = self._transactions.phase
        if isinstance(phase, Idle) or not phase.transaction.is_explicit:
            return "I"
        return "E" if isinstance(phase, InError) else "T"

    @property
    def is_in_transaction(self) -> bool:
        """Whether a transaction block is open, explicit or not."""
        return self._transactions.phase is not IDLE

    @property
    def is_sleeping(self) -> bool:
        """Whether the running statement is in `pg_sleep`."""
        return self.state.own_calls.is_sleeping

    def try_sync(self) -> bool:
        """Do what `sync` does and return True, or return False if that may have to wait."""
        transactions = self._transactions
        if isinstance(transactions.phase, Idle):
            self._objects.end_transaction(committed=False)
            return not transactions.needs_clean_up and self.listener.own_message is None
        return transactions.phase.transaction.is_explicit and not transactions.needs_clean_up

    def sync(self) -> Coro[None]:
        """Commit the implicit transaction, if there is one, and close its portals."""
        transactions = self._transactions
        if transactions.phase is not IDLE and not transactions.is_in_block:
            yield from self._for_client(self._commands.commit())
        if not self.try_sync():
            yield from transactions.clean_up()
            if transactions.phase is IDLE and self.listener.own_message is not None:
                yield from self.listener.wait_for_own_message()

    def fail(self) -> None:
        """Enter the state that follows an error: end an implicit transaction, or let an explicit one fail."""
        self._transactions.fail()
        self._objects.forget_mark()
        if self._transactions.phase is IDLE:
            self._objects.end_transaction(committed=False)

    def close(self) -> Coro[None]:
        """Roll back, and give up all that the session holds in the cluster."""
        self._transactions.rollback()
        self._objects.clear()
        self.listener.unlisten_all()
        yield from self.state.locks.unlock_all()
        self.state.temporary.is_due = False
        yield from self._transactions.clean_up()
        yield from self.state.release_temporary_schema()

    @property
    def engine(self) -> PostgresEngine:
        """The engine that the session shares with the others of its user and database."""
        return self._engine

    @property
    def committing(self) -> bool:
        """Whether the present statement has begun a commit that has not failed."""
        return self._transactions.cancellation.is_committing

    def interrupt(self, error: SqlError) -> bool:
        """Cancel the running statement, and return whether the caller should close its coroutine and report `error`.

        After False, the statement is committing. It either succeeds, or raises `error` or another one itself.
        """
        self._transactions.cancellation.error = error
        return not self._transactions.cancellation.is_committing

    def mark(self, last: Portal | None = None) -> bool:
        """Remember the present state for `retry`, and return True, if the transaction has no results yet.

        `last` is the portal that runs next, if the answers then leave. It needs a mark only for a commit at the Sync.
        """
        phase = self._transactions.phase
        if not isinstance(phase, (Idle, Fresh)):
            return False
        commits_at_sync = isinstance(phase, Fresh) and not phase.transaction.is_explicit
        if last is not None and not commits_at_sync and last.prepared.parsed.kind in _SELF_CONTAINED:
            return False
        if self.state.savepoint and (mark := self._objects.mark) and mark.is_open:  # ROLLBACK TO would end a later one.
            return False
        self._objects.set_mark()
        self.awaits_sending = True
        return True

    def sent(self) -> None:
        """Note that the client has got the answers so far, which rules out `retry` until the next `mark`."""
        self.awaits_sending = False
        self._objects.forget_mark()
        if self._tree_memory.size:
            self._tree_memory.release()

    def retry(self) -> Coro[bool]:
        """After a 40001, return to the mark in a new attempt of the transaction. Returns whether it could."""
        if self._objects.mark is None or not (yield from self._transactions.retry(self._objects.mark)):
            return False
        self._objects.set_mark()
        return True

    # -- Settings ----------------------------------------------------------------------------------------------------

    def warn(self, message: str) -> None:
        """Send a warning with the next answer."""
        self.state.warn(message)

    def changed_parameters(self) -> dict[str, str]:
        """Return the reported settings that have changed since the last call, which at first means all."""
        values = self.state.settings.reported
        changed = {name: value for name, value in values.items() if self._reported.get(name) != value}
        self._reported = values
        return changed

    def text_encoder(self, info: TypeInfo) -> Writer:
        """Return the function that writes a non-NULL value under the present settings."""
        return self.state.settings.text_style.encoder(info)

    def text_decoder(self, info: TypeInfo) -> Reader:
        """Return the function that reads a value under the present settings."""
        return text_decoder(info, self.state.settings.zone)

    @property
    def application_name(self) -> str:
        """The name that the client has given itself."""
        return self.state.settings.value("application_name")

    def idle_timeout(self) -> tuple[float, SqlError] | None:
        """Return for how long the client may now be silent, and the error that then ends the session, or None."""
        in_block = self._transactions.is_in_block
        seconds = self.state.settings.idle_timeout(in_block)
        if not seconds:
            return None
        state, kind = ("25P03", "idle-in-transaction") if in_block else ("57P05", "idle-session")
        return seconds, SqlError(state, f"terminating connection due to {kind} timeout")

    # -- The rows of system views ------------------------------------------------------------------------------------

    def _setting_rows(self) -> Iterator[dict[str, Any]]:
        return starmap(setting_row, self.state.listing())

    def _prepared_rows(self) -> Iterator[dict[str, Any]]:
        for name, each in self._objects.statements:
            if name:
                types: dict[str, Value] = {"parameter_types": each.parameter_oids, "from_sql": each.from_sql}
                results = None if each.columns is None else [pg_type_of(kind).oid for kind in each.column_types]
                types |= {"result_types": results, "prepare_time": epoch_to_timestamptz(each.created_at)}
                yield {"name": name, "statement": each.parsed.text, **types}

    def _cursor_rows(self) -> Iterator[dict[str, Any]]:
        for name, each in self._objects.portals:
            if name:
                flags = {"is_holdable": each.holds, "is_scrollable": each.cursor is not None and each.cursor.scroll}
                row = {"name": name, "statement": each.prepared.parsed.text, "is_binary": each.binary, **flags}
                yield {**row, "creation_time": epoch_to_timestamptz(each.created_at)}
