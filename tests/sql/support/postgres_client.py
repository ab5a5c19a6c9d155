"""A blocking client of a `PostgresSession`, which makes the calls that the protocol would."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any

import pytest

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.pg_types import pg_type_of
from argosy.sql.base.errors import SqlError
from argosy.sql.postgres.copying import CopyIn, CopyOut
from argosy.sql.postgres.engine import PostgresEngine
from argosy.sql.postgres.portals import Portal
from argosy.sql.postgres.session import PostgresSession
from argosy.sql.storage.login_settings import RELEASED_BEHAVIOR, LoginSettings


@dataclass
class Answer:
    """The result of one statement. `texts` holds the rows in the text format, and `data` that of a COPY TO."""

    tag: str
    columns: tuple[str, ...] | None
    types: list[str]
    rows: list[tuple[Any, ...]]
    texts: list[tuple[str | None, ...]]
    data: bytes = b""


def run_portal(session: PostgresSession, portal: Portal, last: bool, data: Iterable[bytes] = ()) -> Coro[Answer]:
    """Execute a portal to its end. `data` is sent if it is a COPY FROM."""
    rows = list((yield from session.execute(portal, 0, last)))
    while not portal.done:
        rows += yield from session.execute(portal, 0, last)
    if isinstance(copy := portal.copy, CopyIn):
        for each in data:
            yield from session.copy_data(portal, each)
        yield from session.copy_done(portal)
    if isinstance(copy, CopyOut):
        output = b"".join([copy.header(), *copy.encode(rows), copy.trailer()])
        return Answer(portal.tag(len(rows)), None, [], [], [], output)
    encoders = [session.text_encoder(each) for each in portal.column_types]
    texts = [tuple(None if v is None else write(v) for write, v in zip(encoders, row, strict=True)) for row in rows]
    types = [pg_type_of(each).sql_name for each in portal.column_types]
    return Answer(portal.tag(len(rows)), portal.columns, types, rows, texts)


def exchange(session: PostgresSession, steps: list[Callable[[], Coro[Any]]]) -> Coro[list[Any]]:
    """Run the steps and a Sync, repeat them after a conflict as the gateway does, and return their results."""
    results, marked = list[Any](), 0
    try:
        while len(results) <= len(steps):
            marked = len(results) if session.mark() else marked
            try:
                results.append((yield from [*steps, session.sync][len(results)]()))
            except SqlError as error:
                if error.state != "40001" or not (yield from session.retry()):
                    raise
                del results[marked:]
    except SqlError:
        session.fail()
        yield from session.sync()
        raise
    finally:
        session.sent()
    return results[:-1]


def simple_query(session: PostgresSession, text: str, data: Iterable[bytes] = ()) -> Coro[list[Answer]]:
    """Run the statements of a Query message."""
    try:
        statements = session.parse(text)
    except SqlError:
        session.fail()
        raise

    def step(each: Any) -> Callable[[], Coro[Answer]]:
        return lambda: run_portal(session, session.open(each), each is statements[-1], data)

    return (yield from exchange(session, list(map(step, statements))))


class PostgresClient:
    """A connection. Without parameters it uses the simple protocol, and with them the extended one."""

    def __init__(
        self, engine: PostgresEngine, run: Any, login: LoginSettings = RELEASED_BEHAVIOR, **options: str
    ) -> None:
        self.engine, self.wait = engine, run
        self.session = PostgresSession(engine, "argosy", "argosy", 1, options, login=login)

    def connect(self, **options: str) -> "PostgresClient":
        """Return another connection, with these startup options."""
        return PostgresClient(self.engine, self.wait, **options)

    def __call__(self, text: str, *parameters: Any) -> Any:
        """Return the rows of the last statement, or its command tag if it has no columns."""
        answer = self.answer(text, *parameters)
        return answer.tag if answer.columns is None else answer.rows

    def answer(self, text: str, *parameters: Any) -> Answer:
        """Return all about the last statement. A parameter that is a `str` is read in its type's text format."""
        if not parameters:
            return self.answers(text)[-1]
        self.prepare("", text)
        return self.execute("", *parameters)

    def answers(self, text: str, data: Iterable[bytes] = ()) -> list[Answer]:
        """Send a Query. `data` is that of a COPY FROM."""
        return self.wait(simple_query(self.session, text, data))

    def prepare(self, name: str, text: str, type_oids: tuple[int, ...] = ()) -> Any:
        """Send Parse and Sync, and return the prepared statement."""
        return self.wait(exchange(self.session, [lambda: self.session.prepare(name, text, type_oids)]))[0]

    def execute(self, name: str, *parameters: Any) -> Answer:
        """Send Bind, Execute and Sync for a prepared statement."""
        session = self.session

        def step() -> Coro[Answer]:
            prepared = session.statement(name)
            pairs = zip(prepared.parameter_types, parameters, strict=True)
            values = tuple(session.text_decoder(kind)(each) if isinstance(each, str) else each for kind, each in pairs)
            return run_portal(session, session.bind("", prepared, values), True)

        return self.wait(exchange(session, [step]))[0]

    def text(self, text: str, *parameters: Any) -> list[tuple[str | None, ...]]:
        """Return the rows in the text format."""
        return self.answer(text, *parameters).texts

    def value(self, text: str, *parameters: Any) -> Any:
        """Return the only value of a query."""
        ((value,),) = self(text, *parameters)
        return value

    def error(self, text: str, *parameters: Any) -> SqlError:
        """Run a statement that must fail, and return its error."""
        with pytest.raises(SqlError) as caught:
            self(text, *parameters)
        return caught.value

    def check_script(self, section: str) -> None:
        """Run a section of a file of recorded answers: a title, and lines of the form `statement => answer`."""
        lines = [line.partition(" => ")[::2] for line in section.strip().splitlines()[1:]]
        wrong = [(text, got, wanted) for text, wanted in lines if (got := self._outcome(text)) != wanted]
        assert not wrong, wrong

    def _outcome(self, text: str) -> str:
        try:
            rows = self.text(text)
        except SqlError as error:
            return error.state
        return ";".join("|".join("NULL" if each is None else each for each in row) for row in rows)

    def notices(self) -> list[str]:
        """Return and forget the messages of the notices so far."""
        messages = [each.message for each in self.session.notices]
        self.session.notices.clear()
        return messages


def add_trigger(pg, name, when, body):
    """Create a row trigger and its function, which share a name."""
    pg(f"CREATE FUNCTION {name}() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN {body}; END $$")
    pg(f"CREATE TRIGGER {name} {when} FOR EACH ROW EXECUTE FUNCTION {name}()")
