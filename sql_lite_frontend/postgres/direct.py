"""PostgreSQL's dialect without its protocol, for the shell and the DB-API driver. Values are Python's."""

from collections import deque
from collections.abc import Callable, Iterable, Sequence
from decimal import Decimal
from functools import partial
from itertools import chain, groupby
from math import inf
from operator import itemgetter
from typing import Final

from argosy.node.base.coroutine import Coro, Signal, Spawn, Wait
from argosy.node.base.dates import datetime, hide_date_classes
from argosy.node.base.decimals import call_in_own_context
from argosy.sql.base.datatypes.definition import Converter
from argosy.sql.base.datatypes.parameters import check_parameter
from argosy.sql.base.datatypes.pg_types import pg_type_of
from argosy.sql.base.datatypes.registry import SQL_TYPES, to_text
from argosy.sql.base.errors import HeldError, SqlError
from argosy.sql.base.infinity import Infinity
from argosy.sql.base.limits import BATCH_ROWS
from argosy.sql.base.rows import Row, Rows, Value
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.parser import ast
from argosy.sql.parser.parameters import CachedStatement, Parameters, ParameterSpec
from argosy.sql.postgres.engine import PostgresEngine
from argosy.sql.postgres.errors import Notice
from argosy.sql.postgres.portals import Portal
from argosy.sql.postgres.session import PostgresSession
from argosy.sql.postgres.state import NOTICES_MAX
from argosy.sql.postgres.statements import Prepared
from argosy.sql.session.executemany import RowReader, StoredRows
from argosy.sql.session.result import Result
from argosy.sql.storage.login_settings import LoginSettings
from argosy.txn.access.editing import read_rules
from argosy.txn.protocol.errors import PermissionDenied, Unavailable

__dir__ = hide_date_classes(globals())

USER: Final = "argosy"  # There is no login. The nodes enforce the rights of the client's certificate.
ROLES_FRESH_SECONDS: Final = 1.0
INFERRED_OID: Final = 0
INT4_OID: Final = 23
_PROTOCOL_COMMANDS: Final = ("COPY", "LISTEN")
_SHOWN_AS_VALUES: Final = ("bool", "int2", "int4", "int8", "oid", "float8")
_PYTHON_TYPES: Final = (*_SHOWN_AS_VALUES, "bytea", "date", "time", "timestamp", "timestamptz", "interval", "uuid")
_READ_FROM_TEXT: Final[dict[str, Converter]] = {"float4": float, "numeric": Decimal}  # The text has the right digits.


class DirectSession:
    """A session whose results are read in full. The caller may begin and roll back through `transactions`.

    `command` names the last statement. Values that have no Python class are PostgreSQL's texts. With `for_display`,
    so are all others but numbers and booleans.
    """

    def __init__(self, engine: PostgresEngine, database: str, login: LoginSettings, for_display: bool = False) -> None:
        self._engine = engine
        self.session = PostgresSession(engine, USER, database, backend_pid=0, options={}, login=login)
        self._for_display = for_display
        self.transactions = self.session.transactions
        self._notices: deque[Notice] = deque(maxlen=NOTICES_MAX)
        self.command = ""
        self._roles_due_at = -inf

    @property
    def has_failed(self) -> bool:
        """Whether the open transaction can only be rolled back."""
        return self.session.status == "E"

    def controls_transaction(self, text: str) -> bool:
        """Return whether a statement is BEGIN, COMMIT or ROLLBACK. Raises SqlError."""
        try:
            script = self._engine.lift_or_parse_script(text)
        except SqlError as error:
            raise error.with_text(text) from None
        return any(isinstance(each.statement, ast.TransactionStmt) for each in script)

    def execute(self, text: str, parameters: Parameters = ()) -> Coro[Result]:
        """Return the coroutine that executes one statement, whose parameters are `$1` and so on."""
        self.session.try_sync()  # This closes the cursors of a transaction that the caller has rolled back.
        return self._complete(text, _with_timeout(self.session, self._execute_one(text, parameters)))

    def execute_many(self, text: str, rows: Iterable[Parameters]) -> Coro[int]:
        """Return the coroutine that executes a statement for each row, atomically, and counts the written rows."""
        return self.prepare_many(text)(rows)

    def prepare_many(self, text: str) -> RowReader:
        """Do the part of `execute_many` that uses the session's state, and return the rest."""
        self.session.try_sync()
        try:
            encode = partial(_encode, call_in_own_context(self._parameter_spec, text))
        except SqlError as error:  # As in psycopg, an invalid text is an error only if there is a row.
            encode = partial(_reject, HeldError(error.copy()))  # Without rows, a traceback would stay in a cycle.
        return partial(self._read_rows, text, encode)

    def _read_rows(self, text: str, encode: Callable[[Parameters], Row], rows: Iterable[Parameters]) -> Coro[int]:
        try:
            encoded = (call_in_own_context(encode, each) for each in rows)
            stored = StoredRows(encoded, list, self._engine.workspace)
        except SqlError as error:
            raise error.with_text(text) from None
        return self._complete(text, self._execute_each(text, stored.blocks(BATCH_ROWS)))

    def insert_together(self, parsed: CachedStatement, rows: Rows) -> Coro[bool]:
        """Return the coroutine of `Session.insert_together`."""
        return self._complete(parsed.text, self.session.insert_together(parsed, rows))

    def start_copy(self, text: str) -> Coro[Portal]:
        """Bind a COPY FROM STDIN or TO STDOUT. The caller drives the portal through `session`, and then syncs that."""
        self.session.try_sync()
        return self.session.bind("", (yield from self.session.prepare("", text)), ())

    def take_notices(self) -> list[Notice]:
        """Return the latest notices, and forget them."""
        notices = [*self._notices, *self.session.notices]
        self._notices.clear()
        self.session.notices.clear()
        return notices

    def commit(self) -> Coro[None]:
        """Commit the open transaction. Unlike COMMIT, this raises 25P02 if it can only roll back."""
        yield from self.execute("COMMIT")
        if self.command != "COMMIT":
            raise SqlError("25P02", "a statement of the transaction has failed, so it was rolled back")

    def close(self) -> Coro[None]:
        """Roll back, release the advisory locks, and drop the temporary tables."""
        return self.session.close()

    def _complete[T](self, text: str, work: Coro[T]) -> Coro[T]:
        """Run `work`, and commit its implicit transaction or let the open one fail."""
        session = self.session
        try:
            yield from self._refresh_roles()
            result = yield from work
            yield from session.sync()
            return result
        except SqlError as error:
            session.fail()
            held = HeldError(with_details(error).with_text(text))
        except Exception:
            session.fail()
            raise
        finally:
            self._notices += session.notices
            session.notices.clear()
        yield from session.sync()
        raise held.take() from None

    def _refresh_roles(self) -> Coro[None]:
        """Read the users for the system tables, unless they are fresh. Only a gateway follows their changes."""
        router = self._engine.database.router
        if router.now() < self._roles_due_at:
            return
        try:
            self.session.state.rules = yield from read_rules(router, ROLES_FRESH_SECONDS)
        except PermissionDenied:
            self._roles_due_at = inf
            return
        except Unavailable:
            pass  # The statement reports the outage if it needs the cluster.
        self._roles_due_at = router.now() + ROLES_FRESH_SECONDS

    def _execute_each(self, text: str, blocks: Iterable[Rows]) -> Coro[int]:
        """Execute a statement for each row. After an INSERT, the rows with the same types may go in together."""
        total = 0
        for _, group in (each for block in blocks for each in groupby(block, itemgetter(slice(0, None, 2)))):
            rows = list(group)
            for position, each in enumerate(rows):
                if position == 1 and (yield from self._insert_rest(rows[1:])):
                    total += len(rows) - 1
                    break
                result = yield from _with_timeout(self.session, self._execute(text, each, is_last=False))
                total += max(0, result.count)
        return total

    def _insert_rest(self, rows: Rows) -> Coro[bool]:
        """Try to execute the last statement for all rows at once, and return whether that worked."""
        prepared = self.session.statement("")
        if len(rows) < 2 or not prepared.inserts_one_row:
            return False
        try:
            values = [self._decode(prepared, each[1::2]) for each in rows]
        except SqlError:
            return False
        return (yield from self.session.insert_together(prepared.parsed, values))

    def _execute_one(self, text: str, parameters: Parameters) -> Coro[Result]:
        return (yield from self._execute(text, _encode(self._parameter_spec(text), parameters), is_last=True))

    def _execute(self, text: str, encoded: Row, is_last: bool) -> Coro[Result]:
        session = self.session
        prepared = yield from session.prepare("", text, list(encoded[::2]))
        self.command = prepared.tag
        if prepared.parsed.statement is None:
            return Result(())
        if prepared.tag in _PROTOCOL_COMMANDS:
            raise SqlError("0A000", f"{prepared.tag} needs PostgreSQL's protocol", hint="use psql or psycopg")
        portal = session.bind("", prepared, self._decode(prepared, encoded[1::2]))
        rows: Rows = []
        while not portal.done:
            batch = yield from session.execute(portal, last=is_last)
            converters = [self._converter(each) for each in portal.column_types]
            rows += [tuple(map(_convert, converters, row)) for row in batch]
        self.command = portal.command
        types, is_insert = tuple(portal.column_types), prepared.tag == "INSERT"
        return Result(portal.columns or (), portal.count, rows, None, types, portal.last_row_id, is_insert)

    def _parameter_spec(self, text: str) -> ParameterSpec:
        count = max((each.parameter_count for each in self._engine.lift_or_parse_script(text)), default=0)
        return ParameterSpec(count, {})

    def _decode(self, prepared: Prepared, texts: Sequence[str | None]) -> tuple[Value, ...]:
        pairs = zip(texts, prepared.parameter_types, strict=True)
        return tuple(None if each is None else self.session.text_decoder(kind)(each) for each, kind in pairs)

    def _converter(self, kind: TypeInfo) -> Converter:
        """Return the function that turns a non-NULL value into the one that the caller gets."""
        if kind.type.element is not None and not self._for_display:
            element = self._converter(TypeInfo(kind.type.element, True, kind.declared))
            return lambda array: _convert(element, array.to_lists())
        name = pg_type_of(kind).name
        write = self.session.text_encoder(kind)
        if name in (_SHOWN_AS_VALUES if self._for_display else _PYTHON_TYPES):
            return lambda value: write(value) if isinstance(value, Infinity) else value
        read = _READ_FROM_TEXT.get(name, str)
        return lambda value: read(write(value))


def _encode(spec: ParameterSpec, parameters: Parameters) -> Row:
    """Return the type and then the text of each parameter, in one flat row."""
    try:
        values = spec.to_positional(parameters)
    except SqlError as error:
        error.hint = "pass a sequence with a value for each of $1, $2 and so on"
        raise
    pairs = [(_oid_of(each), None if each is None else _text_of(each)) for each in values]
    return tuple(chain.from_iterable(pairs))


def _reject(held: HeldError, _: Parameters) -> Row:
    raise held.take()


def with_details(error: SqlError) -> SqlError:
    """Add to an error's message the fields that psql shows on further lines, and return the error."""
    for name in ("detail", "context"):
        if text := error.fields.get(name):
            error.message += f" ({'; '.join(text.splitlines()).removesuffix('.')})"
    return error


def _convert(converter: Converter, value: Value) -> Value:
    if type(value) is list:
        return [_convert(converter, each) for each in value]
    return None if value is None else converter(value)


def _oid_of(value: Value) -> int:
    """Return the type of a parameter. As for a quoted literal, that of a string or a list follows from its use."""
    if value is None or isinstance(value, (str, list)):
        return INFERRED_OID
    if type(value) is int and -(1 << 31) <= value < 1 << 31:
        return INT4_OID
    if isinstance(value, datetime) and value.tzinfo is not None:
        kind = Type.TIMESTAMPTZ
    elif isinstance(value, float):  # Unlike Argosy's dialect, this one takes NaN, infinity and integers of any size.
        kind = Type.REAL
    elif isinstance(value, Decimal) or (type(value) is int and not -(1 << 63) <= value < 1 << 63):
        kind = Type.NUMERIC
    else:
        kind = SQL_TYPES[type(check_parameter(value))]
    return pg_type_of(TypeInfo(kind)).oid


def _text_of(value: Value) -> str:
    if isinstance(value, list):
        return "{" + ",".join(map(_element_text, value)) + "}"
    if isinstance(value, (datetime, Decimal, float)):
        return str(value)
    if type(value) is int:
        return str(Decimal(value))  # `str` limits the digits of an int.
    value = check_parameter(value)
    return f"\\x{value.hex()}" if isinstance(value, bytes) else to_text(value)


def _element_text(value: Value) -> str:
    if value is None:
        return "NULL"
    text = _text_of(value)
    return text if isinstance(value, list) else '"' + text.replace("\\", "\\\\").replace('"', '\\"') + '"'


class _Outcome:
    """The result or the error of an instruction that runs in the background."""

    def __init__(self) -> None:
        self.value: object = None
        self.error: Exception | None = None
        self.is_ready = Signal()

    def perform(self, instruction: object) -> Coro[None]:
        """Execute an instruction, and set `is_ready`."""
        try:
            self.value = yield instruction
        except Exception as error:
            self.error = error
        self.is_ready.set()


def _with_timeout[T](session: PostgresSession, statement: Coro[T]) -> Coro[T]:
    """Return a coroutine that runs a statement, and raises 57014 at the session's timeout unless it is committing.

    A direct session has no gateway to run the timer of `statement_timeout`.
    """
    seconds = session.state.settings.statement_timeout
    return _run_for(seconds, session, statement) if seconds else statement


def _run_for[T](seconds: float, session: PostgresSession, statement: Coro[T]) -> Coro[T]:
    """Step the statement here, where Ctrl-C reaches it. Only its waits run in the background."""
    now = session.engine.now
    deadline = now() + seconds
    outcome = _Outcome()
    try:
        while True:
            try:
                instruction = statement.send(outcome.value) if outcome.error is None else statement.throw(outcome.error)
            except StopIteration as end:
                result: T = end.value
                return result
            outcome = _Outcome()
            yield Spawn(outcome.perform(instruction), is_awaited=True)
            while not outcome.is_ready.is_set and now() < deadline:
                yield from Wait(outcome.is_ready, deadline - now())
            if now() >= deadline:
                if session.interrupt(_timeout_error()):
                    raise _timeout_error()
                yield from Wait(outcome.is_ready)
    finally:
        outcome.error = None  # The error's traceback refers to this frame.
        statement.close()


def _timeout_error() -> SqlError:
    return SqlError("57014", "canceling statement due to statement timeout")
