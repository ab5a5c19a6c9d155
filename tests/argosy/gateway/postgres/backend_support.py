"""The helpers that test_backend.py shares with other tests."""

from types import SimpleNamespace

import pytest

import argosy
from argosy.gateway.postgres.activity.monitor import Monitor
from argosy.gateway.postgres.activity.tracker import Tracker
from argosy.gateway.postgres.backend import Backend
from argosy.sql.postgres.engine import PostgresEngine
from argosy.sql.postgres.session import PostgresSession
from tests.argosy.gateway.postgres import wire
from tests.argosy.gateway.postgres.wire import query

ADD = "UPDATE t SET n = n + 1 WHERE id = 1"
COPY = "COPY t FROM STDIN"


class Peer:
    """A backend and its link. `writes` has what the last call has sent."""

    def __init__(self, db, engine):
        self.db, self.writes, self.internal_errors = db, [], []
        self.session = PostgresSession(engine, "user", "argosy", 1, {})
        self.lines, log = [], SimpleNamespace(info=lambda _, **facts: self.lines.append(facts))
        self.now = self.wait_seconds = 0.0
        self.monitor = Monitor(1, log, self._tick, float)
        self.monitor.epoch, self.tracker = float, Tracker(self.monitor, self.session)
        self.backend, self.log_internal_error = Backend(self.session, self, self.tracker), self.internal_errors.append
        self.backend.greeting(bytes(8))

    def _tick(self):
        self.now += 1
        return self.now

    def send(self, data):
        self.writes.append(bytes(data))
        yield from ()

    def set_statement_timer(self, seconds):
        pass

    def _observed(self, coroutine):
        resume, value = coroutine.send, None
        while True:
            try:
                instruction = self.tracker.observe(resume(value))
            except StopIteration:
                return
            try:
                resume, value = coroutine.send, (yield instruction)
            except Exception as error:
                resume, value = coroutine.throw, error
            if self.tracker.timed_wait:
                self.now += self.wait_seconds - 1  # The two readings around a wait take no time.
                self.tracker.end_wait()
                self.now -= 1

    def __call__(self, *messages):
        self.writes.clear()
        self.backend.input.feed(b"".join(messages))
        self.db.runner.run(self._observed(self.backend.process()))
        self.messages = wire.split(b"".join(self.writes))
        return wire.summary(self.messages)

    def values(self, text=None):
        """Return the only column of the last answer, or of a query."""
        if text is not None:
            self(query(text))
        return [body[6:].decode() for kind, body in self.messages if kind == "D"]


@pytest.fixture(scope="module")
def database():
    with argosy.open(":memory:") as db:
        engine = PostgresEngine(db.router)
        assert Peer(db, engine)(query("CREATE TABLE t (id integer PRIMARY KEY, n integer)")) == "CZ"
        yield db, engine


def data(text):
    return wire.message("d", text.encode())
