"""A PostgreSQL client that is joined to the gateway's protocol code without a socket. All values are text."""

from collections.abc import Iterator

from argosy.bench.results.errors import BenchFailed
from argosy.gateway.base.log import Log
from argosy.gateway.postgres.activity.monitor import Monitor
from argosy.gateway.postgres.activity.tracker import Tracker
from argosy.gateway.postgres.backend import Backend
from argosy.node.base.coroutine import Coro
from argosy.sql.postgres.engine import PostgresEngine
from argosy.sql.postgres.session import PostgresSession
from argosy.sql.storage.login_settings import LoginSettings
from argosy.txn.client.database import KvDatabase

Rows = list[list[str]]
EMPTY_LIST = bytes(2)  # of parameter types or of formats


class _MemoryLink:
    """The link of a backend, which collects its output."""

    def __init__(self) -> None:
        self.output = bytearray()

    def send(self, data: bytearray) -> Coro[None]:
        self.output += data
        yield from ()

    def set_statement_timer(self, seconds: float) -> None:
        assert not seconds, "the benchmark sets no timeout"

    def log_internal_error(self, error: Exception) -> None:
        raise error


class SqlClient:
    """A connection with PostgreSQL's defaults. Its methods raise BenchFailed if a statement fails."""

    def __init__(self, database: KvDatabase, log: Log) -> None:
        engine = PostgresEngine(database.router)
        engine.database.context.clock = database.context.clock
        engine.workspace.clock = float  # This clock stands still, so no statement has to pause.
        session = PostgresSession(engine, "argosy", "argosy", 1, {}, login=LoginSettings(True))
        monitor = Monitor(1, log, database.router.now, database.context.wall_clock)
        self._link = _MemoryLink()
        self._backend = Backend(session, self._link, Tracker(monitor, session))
        self._backend.greeting(bytes(8))
        self._names: dict[str, str] = {}  # of the prepared statements, by their text

    def prepared(self, text: str, *parameters: object) -> Coro[Rows]:
        """Run a statement that is parsed only at its first use, as `pgbench -M prepared` does."""
        if text not in self._names:
            self._names[text] = f"s{len(self._names)}"
            yield from self._exchange(_parse(self._names[text], text))
        return (yield from self._exchange(_bind_and_execute(self._names[text], parameters)))

    def unprepared(self, text: str, *parameters: object) -> Coro[Rows]:
        """Run a statement whose text is sent each time, as most ORMs do."""
        return self._exchange(_parse("", text) + _bind_and_execute("", parameters))

    def _exchange(self, messages: bytes) -> Coro[Rows]:
        self._link.output.clear()
        self._backend.input.feed(messages + _message(b"S", b""))
        yield from self._backend.process()
        return list(_rows_of(bytes(self._link.output)))


def _message(kind: bytes, body: bytes) -> bytes:
    return kind + (len(body) + 4).to_bytes(4) + body


def _parse(name: str, text: str) -> bytes:
    return _message(b"P", f"{name}\0{text}\0".encode() + EMPTY_LIST)


def _bind_and_execute(name: str, parameters: tuple[object, ...]) -> bytes:
    texts = [str(each).encode() for each in parameters]
    values = len(texts).to_bytes(2) + b"".join(len(each).to_bytes(4) + each for each in texts)
    bind = _message(b"B", f"\0{name}\0".encode() + EMPTY_LIST + values + EMPTY_LIST)
    return bind + _message(b"D", b"P\0") + _message(b"E", bytes(5))


def _rows_of(output: bytes) -> Iterator[list[str]]:
    while output:
        end = 1 + int.from_bytes(output[1:5])
        if output.startswith(b"E"):
            raise BenchFailed("a statement failed: " + output[5:end].decode().replace("\0", " "))
        if output.startswith(b"D"):
            yield list(_values_of(output[7:end]))
        output = output[end:]


def _values_of(fields: bytes) -> Iterator[str]:
    """Yield the values of a row, with an empty text for NULL."""
    while fields:
        end = 4 + max(0, int.from_bytes(fields[:4], signed=True))
        yield fields[4:end].decode()
        fields = fields[end:]
