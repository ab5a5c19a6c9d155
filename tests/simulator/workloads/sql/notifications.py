"""The `sql-notify` workload: PostgreSQL sessions send notifications while others listen, lag and reconnect.

Each transaction also inserts the number of its notification, so the table shows which ones were committed.
"""

from collections.abc import Callable
from random import Random

from argosy.node.base.coroutine import Coro, Sleep
from argosy.sql.postgres.session import PostgresSession
from argosy.sql.storage.catalog_writes import FIRST_TABLE_ID
from argosy.sql.storage.key_encoding import NOTIFICATIONS_PREFIX, table_prefix
from argosy.testing.checkers.history import Outcome, Violation
from argosy.txn.client.database import KvDatabase
from tests.simulator.checkers.notifications import Listening, Sending, check_notifications
from tests.simulator.workloads.sql.connections import GatewayWorkload, query

BACKLOG_BYTES = 6_000  # A listener that lags soon reaches this limit.
PADDINGS = (0, 0, 900)  # The longest payloads take several keys.
PAUSE_SECONDS = (0.0, 0.02, 0.2)  # before a COMMIT
CATCH_UP_SECONDS = 80.0


class NotificationWorkload(GatewayWorkload):
    """Notifications of statements and of transaction blocks, with duplicates, savepoints and rollbacks."""

    name = "sql-notify"
    schema = "CREATE TABLE IF NOT EXISTS sent (id integer PRIMARY KEY)"
    concurrency = 2

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        inside = [NOTIFICATIONS_PREFIX + bytes((first,)) for first in (0, 64, 128, 192)]
        self.keys = [*inside, table_prefix(FIRST_TABLE_ID)]
        self._listeners: dict[int, tuple[PostgresSession, Listening]] = {}  # by client
        self._listenings: list[Listening] = []
        self._sendings: dict[int, Sending] = {}
        self._committed: dict[int, Sending] = {}

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Start or stop listening, or send a notification."""
        session = self._gateways.connect(database, {}, has_defaults=self.rng.random() < 0.5)
        if client not in self._listeners:
            session.feed.bytes_max, begin = BACKLOG_BYTES, self.clock()
            if (yield from self.run_operation(client, query(session, "LISTEN news")))[0][2] is Outcome.OK:
                self._add_listener(client, session, Listening(begin, self.clock()))
        elif self.rng.random() < 0.05 or self._listeners[client][0].listener.error:
            yield from self._listeners.pop(client)[0].close()
        else:
            self._read(*self._listeners[client])
            yield from self.run_operation(client, self._send(session))
            yield from session.close()

    def _add_listener(self, client: int, session: PostgresSession, listening: Listening) -> None:
        self._listeners[client] = session, listening
        self._listenings.append(listening)
        if self.rng.random() < 0.6:  # The others read only between their client's transactions.
            session.listener.on_change = lambda: self._read(session, listening)

    def _read(self, session: PostgresSession, listening: Listening) -> None:
        while session.listener.backlog:
            if (notification := session.listener.take()) is not None:
                listening.received.append(int(notification.payload))

    def _send(self, session: PostgresSession) -> Coro[None]:
        number, roll = self.next_unique_id(), self.rng.random()
        payload = f"'{number}{' ' * self.rng.choice(PADDINGS)}'"
        last = f"INSERT INTO sent VALUES ({number}) RETURNING pg_notify('news', {payload})"
        if roll < 0.7:
            yield from query(session, f"BEGIN; {last}; NOTIFY other, '0'; NOTIFY news, {payload}")
            yield from query(session, "SAVEPOINT s; NOTIFY news, '0'; ROLLBACK TO s")
            yield Sleep(self.rng.choice(PAUSE_SECONDS))
            if roll < 0.1:
                yield from query(session, "ROLLBACK")
                return
            last = "COMMIT"
        sending = self._sendings[number] = Sending(self.clock())
        yield from query(session, last)
        sending.end = self.clock()

    def finish(self, database: KvDatabase) -> Coro[None]:
        """Read the table, and wait until the remaining listeners have caught up."""
        _, rows = yield from self.retry_until_ok(lambda: query(self._gateways.connect(database, {}), "TABLE sent"))
        if unsent := [number for (number,) in rows if number not in self._sendings]:
            raise Violation(f"these transactions were rolled back, but their rows exist: {unsent}")
        self._committed = {number: self._sendings[number] for (number,) in rows}
        deadline = self.clock() + CATCH_UP_SECONDS
        for session, listening in self._listeners.values():
            self._read(session, listening)
            while listening.missing(self._committed) and not session.listener.error and self.clock() < deadline:
                yield Sleep(0.5)
                self._read(session, listening)
            listening.is_complete = session.listener.error is None
            yield from session.close()
        self.outcomes["complete listeners"] = sum(each.is_complete for each in self._listenings)
        self.outcomes["notifications"] = sum(len(each.received) for each in self._listenings)

    def check(self) -> None:
        """Check that no notification was lost, repeated, invented or reordered."""
        check_notifications(self._committed, self._listenings)
