"""The state of a connection after its login: the simple and extended query protocols, and COPY.

A *step* is a message, or one statement of a Query. Answers are buffered until the protocol requires them to be sent.
While no answer of a transaction has left, the client cannot have acted on one, so a conflict is handled by discarding
the answers and repeating the steps.

An unnamed statement whose Execute has arrived with its Parse is described from a cached plan. Those answers wait until
the statement's own first read has confirmed the schema. If it does not, these steps are repeated too.

The executions of a prepared INSERT that have arrived together may run as one statement, with the first of them. The
messages of the others are then answered as usual, but execute nothing.
"""

from collections import deque
from collections.abc import Callable
from itertools import chain, islice
from typing import Any, Final, NamedTuple, Protocol

from argosy.gateway.postgres import backend_messages as out
from argosy.gateway.postgres import framing
from argosy.gateway.postgres import frontend_messages as frontend
from argosy.gateway.postgres.activity.tracker import Tracker
from argosy.gateway.postgres.formats import CopyOutput, Formats, expand_codes
from argosy.gateway.postgres.framing import Message, MessageQueue
from argosy.gateway.postgres.pipeline import rows_ahead
from argosy.node.base.coroutine import Coro, Sleep
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Rows
from argosy.sql.base.text_formats.encodings import UTF8, decode_text, find_encoding
from argosy.sql.postgres.copying import CopyIn
from argosy.sql.postgres.portals import Portal
from argosy.sql.postgres.session import PostgresSession
from argosy.sql.session.transactions.machine import Active

OUTPUT_BYTES: Final = 64 << 10  # More answers than this are sent, after which a conflict is reported.
REPLAY_BYTES_MAX: Final = 4 << 20  # the messages of a transaction that are kept for a retry
LONG_TEXT_CHARS: Final = 16 << 10  # A longer text waits for memory before it is parsed. A mebibyte takes seconds.
STEPS_PER_TURN: Final = 32  # Other connections run after this many steps.

# The steps into which a Query is divided.
_STATEMENT: Final = -1
_END_OF_QUERY: Final = -2
_READY: Final = -3  # It cleans up after an error that has nothing left to skip.
_NOTIFY: Final = -4  # It sends notifications to an idle client.
_ENDINGS: Final = (framing.SYNC, _END_OF_QUERY)
_COPY_MESSAGES: Final = frozenset((framing.COPY_DATA, framing.COPY_DONE, framing.COPY_FAIL))
# A client keeps sending data until it notices that its COPY has failed.
_ORDINARY: Final = (framing.KINDS | {_STATEMENT, _END_OF_QUERY, _READY}) - _COPY_MESSAGES - {framing.TERMINATE}
_SKIPPING: Final = frozenset((framing.SYNC,))  # after an error in the extended protocol
# The kinds and the first two bytes of the messages that run the unnamed statement in the unnamed portal.
_PLAIN_RUN: Final = [(framing.BIND, b"\0\0"), (framing.EXECUTE, b"\0\0")]
_DESCRIBED_RUN: Final = [_PLAIN_RUN[0], (framing.DESCRIBE, b"P\0"), _PLAIN_RUN[1]]
_DATA_COMMANDS: Final = ("SELECT", "INSERT", "UPDATE", "DELETE")


class Link(Protocol):
    """The effects of a backend, which its driver performs."""

    def send(self, data: bytearray) -> Coro[None]:
        """Take output at once, and then wait until the client has room for more."""

    def set_statement_timer(self, seconds: float) -> None:
        """Cancel the running statement after `seconds`. With 0, stop the timer."""

    def log_internal_error(self, error: Exception) -> None:
        """Record a fault of the server."""


class _Unconfirmed(NamedTuple):
    """The `steps` from a Parse to its Execute, with the length of the output and the replay before them."""

    steps: list[Message]
    position: int
    replay: list[Message] | None = None
    replay_length: int = 0


class Backend:
    """A connection's protocol state. The driver feeds `input`, and runs `process` whenever `has_work` is true.

    1. Only one `process` runs at a time. If `interrupt` returns True, the driver closes it and starts another.
    2. `is_ready` is true from a ReadyForQuery until the next message.
    3. Once `is_closed` is set, the driver ends the connection.
    """

    def __init__(self, session: PostgresSession, link: Link, tracker: Tracker) -> None:
        self.input = MessageQueue()
        self.is_ready = self.is_closed = False
        self._session, self._link, self._formats = session, link, Formats(session)
        self._transactions = session.transactions
        self._tracker = tracker
        self._output = bytearray()
        self._must_flush = False
        self._steps: deque[Message] = deque()  # They come before `input`.
        self._running: int | None = None  # the kind of the step in progress
        self._interruption: SqlError | None = None
        self._is_timed = False
        self._accepted = _ORDINARY  # the kinds of steps that are run in the present state
        self._reported_settings: object = None
        self._copy: Portal | None = None  # a COPY FROM that waits for data
        self._replay: list[Message] | None = None  # the steps of the transaction, while they can be repeated
        self._replay_position = self._replay_bytes = 0  # where their answers start, and their size
        self._unconfirmed = _Unconfirmed([], 0)  # It matters only while the session has a `described_schema`.
        self._is_describing_again = False
        self._executions_ahead = 0  # the following Executes whose rows have been tried together
        self._are_ahead_inserted = False
        self._handlers: dict[int, Callable[[Any], Coro[None] | None]] = {
            framing.QUERY: self._query,
            _STATEMENT: self._statement,
            _END_OF_QUERY: self._sync,
            _READY: self._sync,
            framing.PARSE: self._parse,
            framing.BIND: self._bind,
            framing.DESCRIBE: self._describe,
            framing.EXECUTE: self._execute,
            framing.CLOSE: self._close,
            framing.FLUSH: self._request_flush,
            framing.SYNC: self._sync,
            framing.FUNCTION_CALL: self._function_call,
            framing.COPY_DATA: self._copy_data,
            framing.COPY_DONE: self._copy_done,
            framing.COPY_FAIL: self._copy_fail,
        }

    def greeting(self, key: bytes) -> bytearray:
        """Return the messages that complete the login. `key` is what a CancelRequest must present."""
        self._output += out.authentication(out.AUTHENTICATION_OK) + out.message(b"K", key)
        self._write_ready()
        return self._take_output()

    def farewell(self, error: SqlError) -> bytearray:
        """Close the backend, and return the last messages, which tell the client why."""
        self.is_closed = True
        self._tracker.fail(error)
        self._withdraw_description()
        return self._take_output() + out.error_response(error, "FATAL", self._formats.encoding)

    @property
    def has_work(self) -> bool:
        """Whether `process` has something to do."""
        return not self.is_closed and bool(self.input.messages or self._interruption or self._can_notify)

    @property
    def _can_notify(self) -> bool:
        return bool(self._session.listener.backlog) and self.is_ready and not self._session.is_in_transaction

    def free_buffers(self) -> None:
        """Drop all messages at the end of the connection, which only Python's collector frees."""
        self.input = MessageQueue()
        self._output = bytearray()
        self._steps.clear()
        self._unconfirmed = _Unconfirmed([], 0)
        self._replay = None
        self._copy = None
        self._tracker.portal = None

    def interrupt(self, error: SqlError) -> bool:
        """Let the running statement fail. Returns False if there is none, or if it is too late for that."""
        is_between_statements = bool(self._steps) and self._steps[0][0] == _STATEMENT
        if self._running is None and self._copy is None and not is_between_statements:
            return False
        if not self._session.interrupt(error):
            return False
        self._interruption = error
        return True

    def process(self) -> Coro[None]:
        """Answer all messages that have arrived."""
        if self._interruption is not None:
            error, self._interruption = self._interruption, None
            self._report(error)
            yield from self._link.send(self._take_output())
        steps = self._steps
        messages = self.input.messages
        count = 0
        while not self.is_closed:
            if steps and self._copy is None:
                step = steps.popleft()
            elif messages:
                step = messages.popleft()
            elif self._session.listener.backlog and self._can_notify:
                step = (_NOTIFY, b"")
            else:
                return
            kind, body = step
            if kind in self._accepted:
                self._running = kind
                self.is_ready = False
                if self._replay is not None and kind != framing.QUERY:
                    self._record(self._replay, step)
                recovery: Coro[None] | None = None
                try:
                    if isinstance(body, SqlError):
                        raise body.copy()
                    if (waiting := self._handlers[kind](body)) is not None:
                        yield from waiting
                except Exception as error:
                    recovery = self._recover(error)
                if recovery is not None:  # In the handler, later errors would get this one as their context.
                    yield from recovery
                self._running = None
                if self._is_timed and self._copy is None:
                    self._set_timer(0.0)
            else:
                self._take_other(step)
            if self._must_flush or (len(self._output) > OUTPUT_BYTES and not self._session.state.described_schema):
                yield from self._link.send(self._take_output())
            count += 1
            if not count % STEPS_PER_TURN:
                yield Sleep(0.0)

    def _take_other(self, step: Message) -> None:
        """Handle a step that is not run in the present state. Most are ignored, and some end the connection."""
        kind, body = step
        if kind == _NOTIFY:
            self._write_notifications()
        elif kind == framing.TERMINATE:
            self.is_closed = True
        elif kind == framing.INVALID:
            self._end_with(body)
        elif self._copy is not None and kind not in (framing.FLUSH, framing.SYNC):
            # A client may send those two before it knows of the COPY.
            self._end_with(SqlError("08P01", f"unexpected message type 0x{kind:02X} during COPY from stdin"))

    def _end_with(self, error: SqlError) -> None:
        self._output, self._must_flush = self.farewell(error), True

    def _record(self, replay: list[Message], step: Message) -> None:
        kind, body = step
        replay.append(step)
        if not isinstance(body, SqlError):
            self._replay_bytes += len(body[0].text if kind == _STATEMENT else body)
        self._replay = replay if self._replay_bytes <= REPLAY_BYTES_MAX else None

    def _mark(self, step: Message, last: Portal | None) -> None:
        """Begin a replay at a step if the session allows that. `last` is the step's portal if that may commit."""
        if self._session.mark(last):
            self._replay_position = len(self._output)
            self._replay_bytes = 0
            self._record([], step)
            self._tracker.mark()

    def _set_timer(self, seconds: float) -> None:
        self._is_timed = bool(seconds)
        self._link.set_statement_timer(seconds)

    # -- Output and errors -------------------------------------------------------------------------------------------

    def _take_output(self) -> bytearray:
        assert self._session.state.described_schema is None, "a description must be confirmed before it is sent"
        output, self._output = self._output, bytearray()
        self._must_flush, self._replay = False, None
        if self._session.awaits_sending:
            self._session.sent()
        return output

    def _request_flush(self, _: bytes) -> None:
        self._must_flush = bool(self._output)

    def _write_notices(self) -> None:
        for each in self._session.notices:
            self._output += out.notice_response(each, self._formats.encoding)
        self._session.notices.clear()

    def _write_notifications(self) -> None:
        """Write the oldest notifications of the backlog. The rest follows when the client has room."""
        listener, encoding, end = self._session.listener, self._formats.encoding, len(self._output) + OUTPUT_BYTES
        while listener.backlog and len(self._output) < end:
            if (each := listener.take()) is not None:
                self._output += out.notification_response(each.process_id, each.channel, each.payload, encoding)
                self._must_flush = True

    def _write_ready(self) -> None:
        session, formats = self._session, self._formats
        if session.notices:
            self._write_notices()
        if session.state.settings is not self._reported_settings:
            self._reported_settings = session.state.settings
            changed = session.changed_parameters()
            if "client_encoding" in changed:
                formats.set_encoding(find_encoding(changed["client_encoding"]))
            self._output += out.parameter_status(changed, formats.encoding)
        if session.listener.backlog and not session.is_in_transaction:
            self._write_notifications()
        self._output += out.READY_FOR_QUERY[session.status]
        self._must_flush = self.is_ready = True
        self._tracker.idle()

    def _recover(self, raised: Exception) -> Coro[None]:
        """Repeat the transaction after a conflict if that is possible, and otherwise report the error."""
        error, replay = self._to_sql_error(raised), self._replay
        if self._session.state.described_schema and (self._running != framing.EXECUTE or error.state == "0A000"):
            self._describe_again()
            return
        try:
            if error.state == "40001" and replay is not None and (yield from self._session.retry()):
                if self._replay_position <= self._unconfirmed.position:  # The Parse is repeated too.
                    self._session.state.described_schema = None
                del self._output[self._replay_position :]
                self._steps.extendleft(reversed(replay))
                self._replay, self._replay_bytes = [], 0
                self._tracker.repeat()
                return
        except Exception as later:
            error = self._to_sql_error(later)
        if error.state == "57P01":  # The database was dropped.
            self._end_with(error)
        else:
            self._report(error)

    def _describe_again(self) -> None:
        """Repeat the steps since the Parse with the present schema, after an error that the cached one may explain."""
        steps, _, replay, replay_length = self._unconfirmed
        self._withdraw_description()
        if replay is not None and replay is self._replay:
            del replay[replay_length:]
        else:
            self._replay = None
        last = [kind for kind, _ in steps].index(self._running or framing.EXECUTE)
        self._steps.extendleft(reversed(steps[: last + 1]))
        self._is_describing_again = True

    def _withdraw_description(self) -> None:
        """Discard the answers since a Parse that is still unconfirmed. An error then appears as that of the Parse."""
        if self._session.state.described_schema is not None:
            del self._output[self._unconfirmed.position :]
            self._session.withdraw_description()

    def _to_sql_error(self, error: Exception) -> SqlError:
        if isinstance(error, SqlError):
            return error
        self._link.log_internal_error(error)
        if isinstance(error, RecursionError):
            return SqlError("54001", "stack depth limit exceeded", hint="nest the statement or its values less deeply")
        if isinstance(error, MemoryError):
            return SqlError("53200", "out of memory")
        return SqlError("XX000", f"internal error: {error!r:.300}", hint="the node's log shows where it happened")

    def _report(self, error: SqlError) -> None:
        """Send an error, and skip the rest of the Query, or everything before the next Sync."""
        kind, steps = self._running, self._steps
        self._tracker.fail(error)
        self._withdraw_description()
        self._session.fail()
        self._write_notices()
        self._output += out.error_response(error, encoding=self._formats.encoding)
        self._running = self._copy = self._replay = None
        self._executions_ahead = 0
        self._accepted = _ORDINARY
        self._set_timer(0.0)
        if kind == _READY:
            self._write_ready()
        elif kind in (framing.QUERY, framing.FUNCTION_CALL) or kind in _ENDINGS:
            steps.appendleft((_READY, b""))
        elif kind == _STATEMENT or (steps and (kind is None or kind in _COPY_MESSAGES)):
            while steps[0][0] != _END_OF_QUERY:
                steps.popleft()
        else:
            self._accepted = _SKIPPING
            self._must_flush = True

    # -- The simple protocol -----------------------------------------------------------------------------------------

    def _query(self, body: bytes) -> Coro[None]:
        text = frontend.read_string(body, self._formats.encoding)
        self._tracker.begin(text)
        if len(text) > LONG_TEXT_CHARS:
            self._set_timer(self._session.state.settings.statement_timeout)
            yield from self._session.parse_ahead(text)
        statements = self._session.parse(text)
        self._steps.appendleft((_END_OF_QUERY, b""))
        if not statements:
            self._output += out.EMPTY_QUERY
            self._replay = None
        self._steps.extendleft([(_STATEMENT, (each, not index)) for index, each in enumerate(reversed(statements))])

    def _statement(self, body: tuple[Any, bool]) -> Coro[None]:
        statement, is_last = body
        portal = self._session.open(statement)
        return self._run_portal((_STATEMENT, body), portal, 0, is_last)

    def _function_call(self, _: bytes) -> None:
        raise SqlError("0A000", "the FunctionCall message is not supported", hint="call the function with SELECT")

    def _sync(self, _: bytes) -> Coro[None] | None:
        self._accepted = _ORDINARY
        if not self._session.try_sync():
            return self._commit_and_write_ready()
        self._write_ready()
        return None

    def _commit_and_write_ready(self) -> Coro[None]:
        yield from self._session.sync()
        self._write_ready()

    # -- The extended protocol ---------------------------------------------------------------------------------------

    def _parse(self, body: bytes) -> Coro[None]:
        if self._session.is_in_transaction:
            self._mark((framing.PARSE, body), None)
        if seconds := self._session.state.settings.statement_timeout:
            self._set_timer(seconds)
        name, data, type_oids = frontend.read_parse(body)
        is_excluded = name or self._is_describing_again or len(body) > OUTPUT_BYTES  # Long messages are not kept.
        following = [] if is_excluded else self._steps_to_execute()
        self._is_describing_again = False
        text = decode_text(data, self._formats.encoding)
        self._tracker.begin(text)
        if len(text) > LONG_TEXT_CHARS:
            yield from self._session.parse_ahead(text)
        if following:
            steps = [(framing.PARSE, body), *following]
            self._unconfirmed = _Unconfirmed(steps, len(self._output), self._replay, len(self._replay or ()) - 1)
        yield from self._session.prepare(decode_text(name, self._formats.encoding), text, type_oids, bool(following))
        self._output += out.PARSE_COMPLETE

    def _steps_to_execute(self) -> list[Message]:
        """Return the next steps if they bind, perhaps describe, and execute the unnamed statement."""
        steps = list(islice(chain(self._steps, self.input.messages), len(_DESCRIBED_RUN)))
        starts = [(kind, body[:2]) for kind, body in steps if isinstance(body, bytes) and len(body) <= OUTPUT_BYTES]
        if len(starts) < len(steps):
            return []
        if starts == _DESCRIBED_RUN:
            return steps
        return steps[: len(_PLAIN_RUN)] if starts[: len(_PLAIN_RUN)] == _PLAIN_RUN else []

    def _bind(self, body: bytes) -> None:
        bind = frontend.read_bind(body, self._formats.encoding)
        prepared = self._session.statement(bind.statement)
        parameters = self._formats.parameters(prepared, bind.parameter_formats, bind.values)
        if prepared.columns is not None and bind.result_formats not in ((), (0,), (1,)):
            expand_codes(bind.result_formats, len(prepared.columns), "columns")
        self._session.bind(bind.portal, prepared, parameters).formats = bind.result_formats
        self._output += out.BIND_COMPLETE

    def _describe(self, body: bytes) -> None:
        is_usual = body == frontend.UNNAMED_PORTAL
        is_portal, name = (True, "") if is_usual else frontend.read_target(body, self._formats.encoding)
        portal = self._session.portal(name) if is_portal else Portal(self._session.statement(name))
        rows = None if portal.columns is None else self._formats.rows(portal)
        if not is_portal:
            self._output += out.parameter_description(portal.prepared.parameter_oids)
        self._output += out.NO_DATA if rows is None else rows.description

    def _execute(self, body: bytes) -> Coro[None]:
        is_usual = body == frontend.ALL_OF_UNNAMED
        name, limit = ("", 0) if is_usual else frontend.read_execute(body, self._formats.encoding)
        following = self._steps or self.input.messages
        is_last = bool(following) and following[0][0] == framing.SYNC
        portal = self._session.portal(name)
        self._tracker.begin(portal.prepared.parsed.text)
        if self._executions_ahead:
            self._executions_ahead -= 1
            if self._are_ahead_inserted:
                portal.count, portal.done = 1, True
        elif is_usual and following and following[0][0] == framing.BIND and self._may_insert_ahead(portal):
            return self._insert_ahead((framing.EXECUTE, body), portal)
        return self._run_portal((framing.EXECUTE, body), portal, limit, is_last)

    def _may_insert_ahead(self, portal: Portal) -> bool:
        is_confirmed = self._session.state.described_schema is None
        is_active = isinstance(self._transactions.phase, Active)
        return is_active and is_confirmed and portal.prepared.inserts_one_row and not portal.done

    def _insert_ahead(self, step: Message, portal: Portal) -> Coro[None]:
        """Execute an INSERT, together with its executions that follow at once if the session can do that."""
        rows = rows_ahead(portal.prepared, chain(self._steps, self.input.messages), self._session, self._formats)
        self._tracker.portal = portal
        if rows:
            self._are_ahead_inserted = yield from self._session.insert_together(
                portal.prepared.parsed, [portal.values, *rows]
            )
            self._executions_ahead = len(rows)
            if self._are_ahead_inserted:
                portal.count, portal.done = 1, True
        yield from self._run_portal(step, portal, 0, False)

    def _close(self, body: bytes) -> None:
        is_portal, name = frontend.read_target(body, self._formats.encoding)
        (self._session.close_portal if is_portal else self._session.close_statement)(name)
        self._output += out.CLOSE_COMPLETE

    # -- Results -----------------------------------------------------------------------------------------------------

    def _run_portal(self, step: Message, portal: Portal, limit: int, is_last: bool) -> Coro[None]:
        """Send up to `limit` rows of a portal, or all if that is 0."""
        is_simple = step[0] == _STATEMENT
        # A write must not commit by itself if its result may turn out to have no form in the client's encoding.
        may_fail_later = self._formats.encoding.codec != UTF8.codec and portal.command in _DATA_COMMANDS
        may_commit = is_last and not may_fail_later
        if not isinstance(self._transactions.phase, Active):  # A transaction with results cannot be repeated.
            self._mark(step, portal if may_commit else None)
        if seconds := self._session.state.settings.statement_timeout:
            self._set_timer(seconds)
        if portal.prepared.parsed.statement is None:
            self._output += out.EMPTY_QUERY
            return
        session = self._session
        self._tracker.portal = portal
        rows = yield from session.execute(portal, limit, may_commit)
        copy = portal.copy
        if copy is None and portal.columns is None and portal.done:
            count = 0
        elif copy is None:
            row_format = self._formats.rows(portal)
            encode = row_format.encode if row_format else bytes
            self._output += row_format.description if row_format and is_simple else b""
            count = yield from self._send_rows(portal, rows, encode, limit, is_last)
        elif isinstance(copy, CopyIn):
            self._output += out.copy_response(b"G", copy.binary, copy.column_count)
            self._copy = portal
            self._accepted = _COPY_MESSAGES
            self._must_flush = True
            return
        else:
            copy_output = CopyOutput(copy)
            self._output += copy_output.start()
            count = yield from self._send_rows(portal, rows, copy_output.encode, 0, is_last)
            self._output += copy_output.end()
        if not portal.done:
            self._output += out.PORTAL_SUSPENDED
            self._tracker.finish(portal, count)
            return
        if is_simple and is_last and not session.try_sync():  # To a client, the last tag means that all is committed.
            yield from session.sync()
        self._write_complete(portal, count)

    def _send_rows(
        self, portal: Portal, rows: Rows, encode: Callable[[Any], bytes], limit: int, is_last: bool
    ) -> Coro[int]:
        """Send `rows` and the portal's further rows up to `limit`, and return their number."""
        count = 0
        while True:
            for row in rows:
                self._output += encode(row)
                if len(self._output) > OUTPUT_BYTES:
                    yield from self._link.send(self._take_output())
                    yield Sleep(0.0)
            count += len(rows)
            if portal.done or (limit and count >= limit):
                return count
            rows = yield from self._session.execute(portal, limit and limit - count, is_last)

    def _write_complete(self, portal: Portal, count: int) -> None:
        if self._session.notices:
            self._write_notices()
        tag = portal.tag(count)
        self._output += out.USUAL_COMPLETIONS.get(tag) or out.command_complete(tag)
        self._tracker.finish(portal, count)

    # -- COPY --------------------------------------------------------------------------------------------------------

    def _copy_data(self, data: bytes) -> Coro[None]:
        portal, self._replay = self._copy, None
        assert portal is not None, "CopyData is accepted only during a COPY"
        return self._session.copy_data(portal, b"".join([data, *self.input.take_copy_data()]))

    def _copy_done(self, _: bytes) -> Coro[None]:
        portal, session, self._replay = self._copy, self._session, None
        assert portal is not None, "CopyDone is accepted only during a COPY"
        yield from session.copy_done(portal)
        if self._steps and self._steps[0][0] == _END_OF_QUERY:
            yield from session.sync()
        self._copy = None
        self._accepted = _ORDINARY
        self._write_complete(portal, 0)

    def _copy_fail(self, body: bytes) -> None:
        raise SqlError("57014", f"COPY from stdin failed: {frontend.read_string(body, self._formats.encoding)[:1_000]}")
