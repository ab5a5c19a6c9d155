"""Connections to a real PostgreSQL server, with the interface of `SimulatedConnections`."""

import time
from graphlib import CycleError, TopologicalSorter
from select import select

import psycopg
from psycopg import pq

from tests.sql.support.interleavings import WAITS, format_rows

POLL_SECONDS = 0.0005
SETTLE_SECONDS_MAX = 60.0


def _outcome_of(result):
    if result.status == pq.ExecStatus.FATAL_ERROR:
        return result.error_field(pq.DiagnosticField.SQLSTATE).decode()
    if result.status == pq.ExecStatus.COMMAND_OK:
        return result.command_status.decode()
    rows = [[result.get_value(row, each) for each in range(result.nfields)] for row in range(result.ntuples)]
    return format_rows([[None if each is None else each.decode() for each in row] for row in rows])


def _cycle_of(blockers):
    try:
        TopologicalSorter(blockers).prepare()
    except CycleError as error:
        return set(error.args[1])
    return set()


class PostgresConnections:
    """Connections by name. The server says whether a statement waits, so the `seconds` of a call have no effect.

    `blockers` maps each waiting connection to those that it waits for. `deadlocked` holds the members of the cycles
    that the last statement has led to.
    """

    def __init__(self, url, options=""):
        self.outcomes, self.blockers, self.deadlocked = {}, {}, set()
        self._url, self._options, self._links, self._cancelled = url, options, {}, set()
        self._results, self._impatient = {}, None
        self._observer = psycopg.connect(url, autocommit=True, prepare_threshold=None, options="-c lock_timeout=1")

    def send(self, name, text, seconds=None, victims=None):
        """Run a statement until every connection is idle or waits.

        The server's timers would choose the victim of a deadlock. A cycle therefore fails one of `victims` if it has
        any, by a cancellation that counts as 40P01. They default to the earlier waiters, as in Argosy.
        """
        assert self.outcomes.get(name) != WAITS, f"{name} is still waiting"
        if name not in self._links:
            self._links[name] = psycopg.connect(self._url, autocommit=True, options=self._options)
        self.outcomes[name], self.deadlocked = WAITS, set()
        self._impatient = name if "lock_timeout" in text else None  # Such a wait ends by itself.
        self._links[name].pgconn.send_query(text.encode())
        self._settle(set(self.blockers if victims is None else victims))
        return self.outcomes[name]

    def outcome(self, name, seconds=None):
        return self.outcomes[name]

    def query(self, text):
        """Return the committed rows of a query, or None if ACCESS EXCLUSIVE keeps it out."""
        try:
            return self._observer.execute(text).fetchall()
        except psycopg.errors.LockNotAvailable:
            return None

    def is_in_transaction(self, name):
        return name in self._links and self._links[name].info.transaction_status != pq.TransactionStatus.IDLE

    def _settle(self, victims):
        """Wait until two looks in a row find the same waits, without a cycle. One look is not atomic."""
        deadline, earlier = time.monotonic() + SETTLE_SECONDS_MAX, None
        while True:
            self.blockers = self._find_blockers()
            if not self.blockers or (self.blockers == earlier and all(self.blockers.values())):
                if not (cycle := _cycle_of(self.blockers)):
                    return
                self.deadlocked |= cycle
                if cycle & victims and not self._cancelled:
                    self._cancelled.add(victim := min(cycle & victims))
                    self._observer.execute("SELECT pg_cancel_backend(%s)", [self._links[victim].info.backend_pid])
            assert time.monotonic() < deadline, f"PostgreSQL neither answers nor waits: {self.blockers}"
            earlier = self.blockers
            select([self._links[name] for name in self.blockers], [], [], POLL_SECONDS)

    def _find_blockers(self):
        names = {link.info.backend_pid: name for name, link in self._links.items()}
        blockers = {}
        for pid, name in names.items():
            if self.outcomes[name] == WAITS and not self._receive(name):
                (pids,) = self._observer.execute(f"SELECT pg_blocking_pids({pid})").fetchone()
                blockers[name] = {names[each] for each in pids if each in names and name != self._impatient}
        return blockers

    def _receive(self, name):
        """Read what has arrived for a connection. Returns whether its query has ended."""
        link = self._links[name].pgconn
        link.consume_input()
        while not link.is_busy():
            if (result := link.get_result()) is None:
                outcome = _outcome_of(self._results.pop(name))
                self.outcomes[name] = "40P01" if outcome == "57014" and name in self._cancelled else outcome
                self._cancelled.discard(name)
                return True
            self._results[name] = result
        return False

    def close(self):
        for link in (*self._links.values(), self._observer):
            link.close()
