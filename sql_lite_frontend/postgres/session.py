"""A PostgreSQL session: the operations behind the messages of the simple and the extended protocol."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import tzinfo
from sys import maxsize
from typing import Any, TypeVar

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.definition import Reader, Writer
from argosy.sql.base.datatypes.pg_types import text_decoder, type_of_oid
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import TREE_BYTES_PER_CHAR
from argosy.sql.base.memory import HeldMemory
from argosy.sql.base.rows import Rows
from argosy.sql.base.settings import seconds_of
from argosy.sql.base.system.backend import Backend
from argosy.sql.base.types import TypeInfo
from argosy.sql.parser.pg_query.script import PostgresStatement
from argosy.sql.parser.utility.postgres_ast import FETCH_ALL, Refused
from argosy.sql.postgres.commands.databases import require_own_database
from argosy.sql.postgres.commands.handlers import Commands
from argosy.sql.postgres.copying import CopyIn
from argosy.sql.postgres.engine import PostgresEngine, RunElsewhere
from argosy.sql.postgres.errors import client_error
from argosy.sql.postgres.portals import NamedObjects, Portal
from argosy.sql.postgres.settings.definitions import REPORTED, Tracking, display_name, tracking_of
from argosy.sql.postgres.settings.formats import TextStyle
from argosy.sql.postgres.state import PostgresState
from argosy.sql.postgres.statements import Prepared, undescribed
from argosy.sql.postgres.templates import TemplateUse
from argosy.sql.postgres.transactions import Start, Transactions
from argosy.sql.storage.login_settings import RELEASED_BEHAVIOR, LoginSettings

T = TypeVar("T")
MARKED_SAVEPOINTS_MAX = 16  # A mark copies the savepoints, so beyond this number the previous mark stays.


class PostgresSession:
    """The state of one connection. Its methods and coroutines raise SqlError, with PostgreSQL's wording.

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
        self._engine, self._objects = engine, NamedObjects()
        self._state = state = PostgresState(engine, user, backend.is_admin, options, backend_pid, login)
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
        self._transactions = Transactions(engine, state)
        self._commands = Commands(engine, self._transactions, state, self._objects)
        self.notices, self.locker, self.usage = state.notices, state.locker, self._transactions.usage
        self.listener = state.listener
        self._tree_memory = HeldMemory(engine.workspace.pool, maxsize, "a syntax tree", None)
        self._start: Start | None = None
        self._drawn = state.drawn_values()
        self._reported: dict[str, str] = {}
        self._reported_from: object = None
        self._style, self._style_from = state.text_style(None), self._settings_in_effect()
        self._tracking, self._tracking_from = tracking_of(state.setting), self._style_from

    # -- Statements and portals --------------------------------------------------------------------------------------

    def parse(self, text: str) -> list[PostgresStatement]:
        """Return the statements of a Query. Like any Query, this ends the unnamed statement and portal."""
        self._objects.statements.remove("")
        self._objects.portals.remove("")
        if match := self._engine.templates.match(text):
            source = match[0].source
            return [PostgresStatement(TemplateUse(text, *match), 0, text, 0, source.tag, source.databases)]
        return self._parse(text)

    def parse_ahead(self, text: str, run: RunElsewhere) -> Coro[None]:
        """Do the slow part of a `parse` or `prepare` that follows at once, without holding up other sessions."""
        self._transactions.start_statement()
        return self._for_client(self._parse_ahead(text, run), 0)

    def _parse_ahead(self, text: str, run: RunElsewhere) -> Coro[None]:
        """Wait until there is memory for the tree. It stays reserved until the next long text, or the next answer."""
        self._tree_memory.release()
        yield from self._engine.workspace.pool.wait_for_room()
        self._tree_memory.add_bytes(len(text) * TREE_BYTES_PER_CHAR)
        yield from self._engine.parse_ahead(text, run)

    def _parse(self, text: str) -> list[PostgresStatement]:
        try:
            return self._engine.parse_script(text)
        except SqlError as error:
            raise client_error(error, 0) from None

    def open(self, statement: PostgresStatement) -> Portal:
        """Return a portal for a statement of a Query. Its columns are known after the first `execute`."""
        if statement.parameter_count and not isinstance(statement.statement, Refused):
            raise SqlError("42P02", f"there is no parameter ${statement.parameter_count}")
        require_own_database(statement, self._state.backend)
        return Portal(undescribed(statement))

    def prepare(self, name: str, text: str, type_oids: Sequence[int] = ()) -> Coro[Prepared]:
        """Parse and plan a statement. The type of a parameter is inferred if its OID is 0 or missing."""
        self._transactions.start_statement()
        if not name:
            self._objects.statements.remove("")
        script = self._parse(text)
        if len(script) > 1:
            raise SqlError("42601", "cannot insert multiple commands into a prepared statement")
        for each in script:
            require_own_database(each, self._state.backend)
        prepared = undescribed(script[0] if script else None, list(map(type_of_oid, type_oids)))
        yield from self._for_client(self._commands.describe(prepared), prepared.offset)
        self._objects.add_statement(name, prepared)
        return prepared

    def statement(self, name: str) -> Prepared:
        """Return a prepared statement."""
        return self._objects.statement(name)

    def close_statement(self, name: str) -> None:
        """Remove a prepared statement, if it exists."""
        self._objects.statements.remove(name)

    def bind(self, name: str, prepared: Prepared, values: tuple[Any, ...]) -> Portal:
        """Create a portal. Each value is None or has the type of its parameter."""
        self._commands.check_allowed(prepared.parsed.statement)
        portal = Portal(prepared, values)
        portal.savepoints = self._transactions.savepoint_count
        if not prepared.is_described:
            portal.columns, portal.column_types = self._commands.columns_of(prepared.parsed.statement)
        self._objects.add_portal(name, portal)
        return portal

    def portal(self, name: str) -> Portal:
        """Return a portal or a cursor."""
        return self._objects.portal(name)

    def close_portal(self, name: str) -> None:
        """Remove a portal, if it exists."""
        self._objects.portals.remove(name)

    def execute(self, portal: Portal, limit: int = 0, last: bool = False) -> Coro[Rows]:
        """Start or continue a portal, and return one batch of at most `limit` rows, unless that is 0.

        Repeat this until the portal is `done`. `last` means that a Sync or the end of the Query follows.
        """
        self._transactions.note_activity()
        try:
            self._commands.check_allowed(portal.prepared.parsed.statement)
            if (cursor := portal.cursor) is None:
                self._transactions.start_statement()
                yield from self._commands.start(portal, last)
                assert portal.cursor is not None, "a portal that has started has a cursor"
                return portal.cursor.read_nowait(limit or FETCH_ALL)
            self._objects.note_read(portal)
            rows = yield from cursor.read(limit or FETCH_ALL)
            yield from self._engine.workspace.pace(len(rows))
        except SqlError as error:
            raise self._client_error(error, portal.prepared.offset) from None
        return rows

    def copy_data(self, portal: Portal, data: bytes) -> Coro[None]:
        """Take a piece of the data of a COPY FROM."""
        assert isinstance(portal.copy, CopyIn), "the portal is a COPY FROM"
        self._transactions.note_activity()
        return self._for_client(portal.copy.feed(data))

    def copy_done(self, portal: Portal) -> Coro[None]:
        """Finish a COPY FROM."""
        assert isinstance(portal.copy, CopyIn), "the portal is a COPY FROM"
        yield from self._for_client(portal.copy.finish())
        portal.count = portal.copy.count

    def _for_client(self, coroutine: Coro[T], offset: int | None = None) -> Coro[T]:
        try:
            return (yield from coroutine)
        except SqlError as error:
            raise self._client_error(error, offset) from None

    def _client_error(self, error: SqlError, offset: int | None) -> SqlError:
        return client_error(error, offset, self._transactions.committing, self._state.locker.is_firm)

    # -- Transactions ------------------------------------------------------------------------------------------------

    @property
    def status(self) -> str:
        """The status for ReadyForQuery: `T` in a transaction block, `E` in one that has failed, and otherwise `I`."""
        transactions = self._transactions
        return "E" if transactions.in_error else "T" if transactions.explicit else "I"

    @property
    def is_in_transaction(self) -> bool:
        """Whether a transaction block is open, explicit or not."""
        return self._transactions.explicit or self._transactions.state is not None

    @property
    def is_sleeping(self) -> bool:
        """Whether the running statement is in `pg_sleep`."""
        return self._state.own_calls.is_sleeping

    @property
    def needs_sync(self) -> bool:
        """Whether `sync` has anything to do."""
        transactions = self._transactions
        if transactions.explicit:
            return transactions.has_unwanted_locks
        has_work = transactions.state is not None or bool(self._objects.portals.by_name) or transactions.needs_clean_up
        return has_work or self.listener.own_message is not None

    def sync(self) -> Coro[None]:
        """Commit the implicit transaction, if there is one, and close its portals."""
        transactions = self._transactions
        if transactions.explicit:
            yield from transactions.release_locks()
            return
        if transactions.state is None:
            self._objects.end_transaction(committed=False)
        else:
            yield from self._for_client(self._commands.commit())
        if transactions.needs_clean_up:
            yield from transactions.clean_up()
        if self.listener.own_message is not None:
            yield from self.listener.wait_for_own_message()

    def fail(self) -> None:
        """Enter the state that follows an error: end an implicit transaction, or let an explicit one fail."""
        self._transactions.fail()
        self._objects.forget_mark()
        if not self._transactions.explicit:
            self._objects.end_transaction(committed=False)

    def close(self) -> Coro[None]:
        """Roll back, and give up all that the session holds in the cluster."""
        self._transactions.rollback()
        self.listener.unlisten_all()
        yield from self._state.locks.unlock_all()
        self._state.temporary.is_due = False
        yield from self._transactions.clean_up()
        yield from self._state.release_temporary_schema()

    @property
    def committing(self) -> bool:
        """Whether the present statement has begun a commit that has not failed."""
        return self._transactions.committing

    def interrupt(self, error: SqlError) -> bool:
        """Cancel the running statement, and return whether the caller should close its coroutine and report `error`.

        After False, the statement is committing. It either succeeds, or raises `error` or another one itself.
        """
        self._transactions.interruption = error
        return not self._transactions.committing

    def mark(self) -> bool:
        """Remember the present state for `retry`, and return True, if the transaction has no results yet."""
        transactions = self._transactions
        if not transactions.is_fresh or transactions.in_error or transactions.savepoint_count > MARKED_SAVEPOINTS_MAX:
            return False
        self._start, self._drawn = transactions.start(), self._state.drawn_values()
        self._objects.mark()
        return True

    def sent(self) -> None:
        """Note that the client has got the answers so far, which rules out `retry` until the next `mark`."""
        self._objects.forget_mark()
        self._tree_memory.release()

    def retry(self) -> Coro[bool]:
        """After a 40001, return to the mark in a new attempt of the transaction. Returns whether it could."""
        if not self._objects.has_mark or not (yield from self._transactions.retry(self._start)):
            return False
        self._objects.rewind()
        self._state.restore_drawn(self._drawn)
        self.notices.clear()
        return True

    # -- Settings ----------------------------------------------------------------------------------------------------

    def warn(self, message: str) -> None:
        """Send a warning with the next answer."""
        self._state.warn(message)

    def _setting(self, name: str) -> str:
        return (self._transactions.state or self._state).setting(name)

    def _settings_in_effect(self) -> tuple[object, object]:
        """Return a value that changes with any setting. Comparing it is fast, because the mappings are shared."""
        state = self._transactions.state
        return self._state.settings, (state and state.modes.settings) or None

    def changed_parameters(self) -> dict[str, str]:
        """Return the reported settings that have changed since the last call, which at first means all."""
        if (in_effect := self._settings_in_effect()) == self._reported_from:
            return {}
        values = {display_name(name): self._setting(name) for name in REPORTED}
        changed = {name: value for name, value in values.items() if self._reported.get(name) != value}
        self._reported, self._reported_from = values, in_effect
        return changed

    @property
    def text_style(self) -> TextStyle:
        """The settings on which `text_encoder` and `text_decoder` depend."""
        if (in_effect := self._settings_in_effect()) != self._style_from:
            self._style = self._state.text_style(self._transactions.state)
        self._style_from = in_effect
        return self._style

    @property
    def zone(self) -> tzinfo:
        """The session's time zone."""
        return self.text_style.zone

    def text_encoder(self, info: TypeInfo) -> Writer:
        """Return the function that writes a non-NULL value under the present settings."""
        return self.text_style.encoder(info)

    def text_decoder(self, info: TypeInfo) -> Reader:
        """Return the function that reads a value under the present settings."""
        return text_decoder(info, self.zone)

    @property
    def application_name(self) -> str:
        """The name that the client has given itself."""
        return self._setting("application_name")

    @property
    def tracking(self) -> Tracking:
        """The settings of the statistics and of the log of slow statements."""
        if (in_effect := self._settings_in_effect()) != self._tracking_from:
            self._tracking = tracking_of(self._setting)
        self._tracking_from = in_effect
        return self._tracking

    @property
    def statement_timeout(self) -> float:
        """The seconds that a statement may take, or 0 for no limit."""
        return seconds_of(self._setting("statement_timeout"))

    def idle_timeout(self) -> tuple[float, SqlError] | None:
        """Return for how long the client may now be silent, and the error that then ends the session, or None."""
        in_block = self._transactions.explicit
        seconds = seconds_of(
            self._setting("idle_in_transaction_session_timeout" if in_block else "idle_session_timeout")
        )
        if not seconds:
            return None
        state, kind = ("25P03", "idle-in-transaction") if in_block else ("57P05", "idle-session")
        return seconds, SqlError(state, f"terminating connection due to {kind} timeout")

    # -- The rows of system views ------------------------------------------------------------------------------------

    def _setting_rows(self) -> Iterator[dict[str, Any]]:
        for name, value, reset_value in self._state.listing(self._transactions.state):
            yield {"name": name, "setting": value, "reset_val": reset_value}

    def _prepared_rows(self) -> Iterator[dict[str, Any]]:
        for name, each in self._objects.statements:
            if name:
                types = {"parameter_types": each.parameter_oids, "from_sql": each.from_sql}
                yield {"name": name, "statement": each.parsed.text, **types}

    def _cursor_rows(self) -> Iterator[dict[str, Any]]:
        for name, each in self._objects.portals:
            if name:
                flags = {"is_holdable": each.holds, "is_scrollable": each.cursor is not None and each.cursor.scroll}
                yield {"name": name, "statement": each.prepared.parsed.text, "is_binary": each.binary, **flags}
