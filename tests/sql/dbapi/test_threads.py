"""Tests of DB-API connections that are used by several threads, by signal handlers and by finalizers."""

import queue
import signal
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

from argosy import dbapi
from argosy.dbapi.lock import CallLock
from argosy.sql.base.cache import StatementCache

WAIT_SECONDS = 60


def in_new_thread(function, *arguments):
    with ThreadPoolExecutor(1) as pool:
        return pool.submit(function, *arguments).result()


def in_parallel(function, count=4):
    interval = sys.getswitchinterval()
    sys.setswitchinterval(1e-5)
    try:
        with ThreadPoolExecutor(count) as pool:
            return list(pool.map(function, range(count)))
    finally:
        sys.setswitchinterval(interval)


def keys(connection):
    return [k for (k,) in connection.execute("SELECT k FROM t")]


def once_before(monkeypatch, owner, name, action):
    """Run `action` in the middle of the next call that reaches a method, as a signal handler or finalizer would."""
    method, pending = getattr(owner, name), [action]

    def patched(*arguments):
        if pending:
            pending.pop()()
        return method(*arguments)

    monkeypatch.setattr(owner, name, patched)


@contextmanager
def statement_in_progress(connection, monkeypatch):
    """Hold another thread inside an INSERT on `connection` for the duration of the block."""
    entered, proceed = threading.Event(), threading.Event()
    once_before(monkeypatch, connection.session, "execute", lambda: (entered.set(), proceed.wait(WAIT_SECONDS)))
    with ThreadPoolExecutor(1) as pool:
        insert = pool.submit(connection.execute, "INSERT INTO t VALUES (1, 'a')")
        assert entered.wait(WAIT_SECONDS)
        try:
            yield
        finally:
            proceed.set()
        assert insert.result().rowcount == 1


def test_connection_and_cursor_move_between_threads(connect):
    connection = in_new_thread(connect)
    cursor = in_new_thread(connection.cursor)
    in_new_thread(cursor.execute, "INSERT INTO t VALUES (1, 'a'), (2, 'b')")
    in_new_thread(cursor.execute, "SELECT k FROM t")
    assert [in_new_thread(cursor.fetchone), cursor.fetchone()] == [(1,), (2,)]
    in_new_thread(connection.commit)
    in_new_thread(connection.close)
    assert keys(connect()) == [1, 2]


@pytest.mark.parametrize("autocommit", [False, True])
def test_concurrent_statements_on_one_connection_all_take_effect(connect, autocommit):
    connection = connect(autocommit=autocommit)
    connection.execute("INSERT INTO t VALUES (-1, '')")

    def work(number):
        for offset in range(15):
            key = 15 * number + offset
            connection.executemany("INSERT INTO t VALUES (?, ?)", [(key, str(key))])
            connection.execute("UPDATE t SET v = v || 'x' WHERE k = -1")
            if offset % 3 == 0:
                connection.commit()

    in_parallel(work)
    connection.commit()
    assert connect().execute("SELECT * FROM t").fetchall() == [(-1, "x" * 60), *((k, str(k)) for k in range(60))]


@pytest.mark.parametrize("batch_size", [7], indirect=True)
def test_threads_that_share_a_cursor_get_each_row_once(connect, batch_size):
    connection = connect()
    connection.executemany("INSERT INTO t VALUES (?, 'x')", [(k,) for k in range(1000)])
    connection.commit()
    cursor = connection.execute("SELECT k FROM t")

    def drain(number):
        rows = list(cursor) if number % 2 else [row for rows in iter(lambda: cursor.fetchmany(3), []) for row in rows]
        assert cursor.fetchone() is None
        return rows

    assert sorted(row for rows in in_parallel(drain) for row in rows) == [(k,) for k in range(1000)]


def test_executemany_can_take_its_rows_from_the_same_connection(connect):
    connection, rows = connect(), queue.SimpleQueue()
    connection.execute("INSERT INTO t VALUES (1, 'a')")
    connection.executemany("INSERT INTO t VALUES (?, 'b')", connection.execute("SELECT k + 1 FROM t"))

    def from_another_thread():
        threading.Thread(target=lambda: rows.put(keys(connection)), daemon=True).start()
        yield from ((k + 2,) for k in rows.get(timeout=WAIT_SECONDS))

    connection.executemany("INSERT INTO t VALUES (?, 'c')", from_another_thread())
    assert keys(connection) == [1, 2, 3, 4]


@pytest.mark.parametrize(("dialect", "markers"), [("argosy", "?, ?"), ("postgres", "$1, $2")])
def test_executemany_uses_the_session_only_under_the_lock(connect, monkeypatch, dialect, markers):
    """Another thread may commit, or be in the middle of a statement, whenever the lock is free."""
    connection, uses = connect(dialect=dialect), set()

    def watch(owner, watched_name):
        def get_attribute(self, name):
            if name == watched_name and threading.current_thread() is threading.main_thread():
                uses.add((name, "locked" if connection._lock._lock._is_owned() else "unlocked"))
            return object.__getattribute__(self, name)

        patches.setattr(owner, "__getattribute__", get_attribute)

    with monkeypatch.context() as patches:
        watch(type(connection.session), "phase")
        watch(StatementCache, "get")
        connection.executemany(f"INSERT INTO t VALUES ({markers})", [(1, "a"), (2, "b")])
    assert uses == {("phase", "locked"), ("get", "locked")}
    assert keys(connection) == [1, 2]


def test_signal_handler_cannot_run_a_statement_during_another(connect, monkeypatch):
    connection, rejected = connect(), []

    def handler(*_):
        for use in (lambda: connection.execute("DELETE FROM t"), connection.commit):
            with pytest.raises(RuntimeError, match="during another of its calls"):
                use()
            rejected.append(use)

    connection.execute("INSERT INTO t VALUES (1, 'a')")
    once_before(monkeypatch, connection.session, "execute", lambda: signal.raise_signal(signal.SIGUSR1))
    previous = signal.signal(signal.SIGUSR1, handler)
    try:
        connection.execute("INSERT INTO t VALUES (2, 'b')")
    finally:
        signal.signal(signal.SIGUSR1, previous)
    assert len(rejected) == 2
    assert keys(connection) == [1, 2]


def test_rollback_during_a_statement_takes_effect_after_it(connect, monkeypatch):
    connection = connect()
    connection.execute("INSERT INTO t VALUES (1, 'a')")
    unread = connection.execute("SELECT k FROM t")
    once_before(monkeypatch, connection.session, "execute", connection.rollback)
    connection.execute("INSERT INTO t VALUES (2, 'b')")
    assert not connection.in_transaction
    with pytest.raises(dbapi.InternalError, match="has ended"):
        unread.fetchone()
    connection.commit()
    assert keys(connection) == []


def test_close_during_a_statement_commits_nothing(connect, monkeypatch):
    connection = connect()
    cursor = connection.cursor()
    once_before(monkeypatch, connection.session, "execute", lambda: (cursor.close(), connection.close()))
    cursor.execute("INSERT INTO t VALUES (1, 'a')")
    with pytest.raises(dbapi.InterfaceError, match="closed"):
        connection.commit()
    assert keys(connect()) == []


def test_finalizer_in_the_event_loop_does_not_wait_for_a_busy_connection(connect, database, monkeypatch):
    """The thread that uses the connection needs the event loop, which the finalizer's thread is running."""
    connection, rejected = connect(), []

    def finalizer():
        with pytest.raises(RuntimeError, match="during another of its calls") as caught:
            connection.commit()
        rejected.append(caught.type.__name__)
        yield from ()

    with statement_in_progress(connection, monkeypatch):
        database.runner.run(finalizer())
    assert rejected == ["NestedCall"]
    assert keys(connection) == [1]


def test_interrupt_while_waiting_for_the_connection_leaves_the_other_thread_alone(connect, monkeypatch):
    connection = connect()

    def interrupt(_frame):
        raise KeyboardInterrupt

    with statement_in_progress(connection, monkeypatch), pytest.raises(KeyboardInterrupt):
        monkeypatch.setattr("argosy.dbapi.lock.is_nested", interrupt)
        connection.execute("SELECT 1")
    assert keys(connection) == [1]


def test_lock_is_released_after_an_exception():
    lock = CallLock()
    with pytest.raises(ZeroDivisionError):
        lock.call(divmod, 1, 0)
    assert in_new_thread(lock.call, divmod, 7, 2) == (3, 1)
