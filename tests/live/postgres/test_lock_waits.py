"""The ends of a wait for a row lock that only real connections and processes have. Holder and waiter use two nodes."""

import os
import signal
import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import psycopg
import pytest

from argosy.bench.harness.cluster import START_SECONDS_MAX, wait_for

INCREMENT = "UPDATE contended SET n = n + 1 RETURNING n"


class Contention:
    """A `holder` with an uncommitted increment, a `waiter` that is about to increment too, and an `observer`."""

    def __init__(self, holder, waiter, observer, pool):
        self.holder, self.waiter, self.observer, self._pool = holder, waiter, observer, pool
        observer.execute("DROP TABLE IF EXISTS contended; CREATE TABLE contended (id int PRIMARY KEY, n int)")
        observer.execute("INSERT INTO contended VALUES (1, 0)")
        holder.execute("BEGIN; UPDATE contended SET n = 10")

    def locks(self):
        query = "SELECT pid, granted FROM pg_locks WHERE relation = 'contended'::regclass AND locktype = 'tuple'"
        return set(self.observer.execute(query))

    def start_waiting(self, statement=INCREMENT):
        """Return the future of the waiter's statement, once that is in the queue."""
        pid = self.waiter.info.backend_pid
        future = self._pool.submit(lambda: self.waiter.execute(statement).fetchone()[0])
        wait_for("the waiter to queue", lambda: (pid, False) in self.locks())
        return future

    def assert_waiter_has_left(self):
        """Assert that the lock goes to the next transaction, and not to the wait that has ended."""
        wait_for("the waiter to leave the queue", lambda: self.locks() == {(self.holder.info.backend_pid, True)})
        self.holder.execute("COMMIT")
        assert self.observer.execute("SELECT n FROM contended FOR UPDATE NOWAIT").fetchall() == [(10,)]
        assert self.locks() == set()


@pytest.fixture
def row(defaults_cluster):
    connect = defaults_cluster.connect
    with (
        closing(connect(1)) as waiter,
        closing(connect(1)) as observer,
        ThreadPoolExecutor(1) as pool,
        closing(connect(2)) as holder,
    ):
        yield Contention(holder, waiter, observer, pool)


def drop_connection(connection):
    """End a connection without a Terminate message, as the death of its process does."""
    with socket.socket(fileno=os.dup(connection.fileno())) as duplicate:
        duplicate.shutdown(socket.SHUT_RDWR)


@pytest.mark.parametrize("in_block", [False, True])
def test_cancel_request_ends_a_wait(row, in_block):
    if in_block:
        row.waiter.execute("BEGIN")
    waiting = row.start_waiting()
    row.waiter.cancel_safe()
    with pytest.raises(psycopg.errors.QueryCanceled, match="user request"):
        waiting.result(START_SECONDS_MAX)
    row.assert_waiter_has_left()
    row.waiter.execute("ROLLBACK")
    assert row.waiter.execute(INCREMENT).fetchall() == [(11,)]


def test_statement_timeout_ends_a_wait_inside_a_savepoint(row):
    row.waiter.execute("BEGIN; INSERT INTO contended VALUES (2, 0); SAVEPOINT s")
    with pytest.raises(psycopg.errors.QueryCanceled, match="statement timeout"):
        row.waiter.execute(f"SET statement_timeout = 300; {INCREMENT}")
    row.waiter.execute("ROLLBACK TO s")
    pid = row.waiter.info.backend_pid
    wait_for("the waiter to leave the queue", lambda: (pid, False) not in row.locks())
    row.holder.execute("COMMIT")
    assert row.observer.execute("SELECT n FROM contended FOR UPDATE NOWAIT").fetchall() == [(10,)]
    row.waiter.execute("COMMIT")
    assert row.observer.execute("SELECT n FROM contended ORDER BY id").fetchall() == [(10,), (0,)]


@pytest.mark.parametrize("statement", [INCREMENT, "COMMIT"])
def test_serializable_commit_that_waits_can_be_cancelled(row, statement):
    row.waiter.execute("SET default_transaction_isolation = serializable")
    if statement == "COMMIT":
        row.waiter.execute(f"BEGIN; {INCREMENT}")
    waiting = row.start_waiting(statement)
    row.waiter.cancel_safe()
    with pytest.raises(psycopg.errors.QueryCanceled, match="user request"):
        waiting.result(START_SECONDS_MAX)
    assert row.waiter.info.transaction_status == psycopg.pq.TransactionStatus.IDLE
    row.assert_waiter_has_left()


def test_statement_timeout_that_expires_before_a_commit_waits_is_not_lost(row):
    row.waiter.execute("SET default_transaction_isolation = serializable")
    row.waiter.execute(f"BEGIN; {INCREMENT}")
    with pytest.raises(psycopg.errors.QueryCanceled, match="statement timeout"):
        row.waiter.execute("SET LOCAL statement_timeout = 1; COMMIT")
    row.assert_waiter_has_left()


def test_waiter_that_disconnects_leaves_the_queue(row):
    waiting, pid = row.start_waiting(), row.waiter.info.backend_pid
    drop_connection(row.waiter)
    with pytest.raises(psycopg.OperationalError):
        waiting.result(START_SECONDS_MAX)
    session = f"SELECT 1 FROM pg_stat_activity WHERE pid = {pid}"
    wait_for("the gateway to end the session", lambda: not row.observer.execute(session).fetchall())
    row.assert_waiter_has_left()


def test_holder_that_disconnects_loses_its_lock_and_its_write(row):
    waiting = row.start_waiting()
    drop_connection(row.holder)
    assert waiting.result(START_SECONDS_MAX) == 1


@pytest.mark.long
def test_holder_whose_gateway_is_killed_loses_its_lock_and_its_write(row, defaults_cluster):
    waiting = row.start_waiting()
    os.kill(defaults_cluster.gateway_pid(2), signal.SIGKILL)
    assert waiting.result(START_SECONDS_MAX) == 1
    with defaults_cluster.connect(2) as connection:  # The node has started another gateway.
        assert connection.execute(INCREMENT).fetchall() == [(2,)]
