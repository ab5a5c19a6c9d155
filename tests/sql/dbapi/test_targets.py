"""Tests of `dbapi.connect` with ":memory:", shared directories, address lists and timeouts, and after a fork."""

import asyncio
import subprocess
import sys
import textwrap
from contextlib import closing

import pytest

import argosy
from argosy import dbapi
from argosy.bench.harness.processes import free_ports
from argosy.txn.protocol.config import OPERATION_TIMEOUT_SECONDS
from tests.argosy.runtime.fork_support import with_each_fork

TABLE = "CREATE TABLE t (k INTEGER PRIMARY KEY)"
FORK_PRELUDE = """
import os, sys, threading, traceback, warnings
import pytest
import argosy
from argosy import dbapi
from tests.argosy.runtime.fork_support import fork_from_c

warnings.simplefilter("ignore", DeprecationWarning)  # Python warns about a fork with threads.
path = sys.argv[1]
fork = os.fork if sys.argv[2] == "fork" else fork_from_c

def in_child(function):
    if not (pid := fork()):
        try:
            function()
        except SystemExit:
            raise
        except BaseException:
            traceback.print_exc()
            os._exit(1)
        sys.exit(0)  # The exit handlers must leave the parent's database alone.
    assert os.waitpid(pid, 0)[1] == 0

def keys(connection):
    return [k for (k,) in connection.execute("SELECT k FROM t")]

def create(dsn, **options):
    connection = dbapi.connect(dsn, **options)
    connection.execute("CREATE TABLE t (k INTEGER PRIMARY KEY)")
    connection.execute("INSERT INTO t VALUES (1)")
    connection.commit()
    return connection
"""


def run_forking(tmp_path, code, fork):
    command = [sys.executable, "-c", FORK_PRELUDE + textwrap.dedent(code), str(tmp_path / "data"), fork.__name__]
    process = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
    assert (process.returncode, process.stderr) == (0, ""), process.stderr


def test_memory_database_is_private_to_its_connection(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with closing(dbapi.connect(":memory:", autocommit=True)) as first, closing(dbapi.connect(":memory:")) as second:
        first.execute(TABLE)
        assert first.execute("SHOW TABLES").fetchall() == [("t",)]
        assert second.execute("SHOW TABLES").fetchall() == []
    assert list(tmp_path.iterdir()) == []


def test_directory_is_shared_with_the_sync_api(tmp_path):
    with argosy.open(tmp_path, shared=True) as db, closing(dbapi.connect(db, autocommit=True)) as direct:
        direct.execute(TABLE)
        by_path = dbapi.connect(tmp_path, shared=True, autocommit=True)
        by_path.execute("INSERT INTO t VALUES (1)")
        assert direct.execute("SELECT k FROM t").fetchall() == [(1,)]
    with closing(by_path), closing(dbapi.connect(tmp_path)) as unshared:
        by_path.execute("INSERT INTO t VALUES (2)")
        assert unshared.execute("SELECT k FROM t").fetchall() == [(1,), (2,)]


def test_directory_is_shared_with_the_async_api(tmp_path):
    def use_sql():
        with closing(dbapi.connect(tmp_path, shared=True)) as connection:
            return connection.execute("SHOW TABLES").fetchall()

    async def main():
        async with argosy.open(tmp_path, shared=True) as db:
            assert await asyncio.to_thread(use_sql) == use_sql() == []
            await db.put("key", "value")
            with pytest.raises(TypeError, match="connect_async"):
                dbapi.connect(db)

    asyncio.run(main())


def test_private_directory_cannot_become_shared(tmp_path):
    with closing(dbapi.connect(tmp_path)) as connection:
        with pytest.raises(dbapi.OperationalError, match="pass shared=True to every connection"):
            dbapi.connect(tmp_path, shared=True)
        assert connection.execute("SELECT 1").fetchall() == [(1,)]


def test_list_of_addresses(tmp_path):
    dead, live = (f"127.0.0.1:{port}" for port in free_ports(2))
    with argosy.open(tmp_path, listen=live), closing(dbapi.connect([dead, f"argosy://{live}"])) as connection:
        assert connection.execute("SHOW TABLES").fetchall() == []
    for addresses in ([], [dead], ["nonsense"], [None]):
        with pytest.raises(dbapi.OperationalError):
            dbapi.connect(addresses, timeout=0.2)


def test_each_connection_has_its_own_timeout(tmp_path):
    def timeout_of(dsn, **options):
        with closing(dbapi.connect(dsn, **options)) as connection:
            return connection._engine.database.timeout

    with closing(dbapi.connect(tmp_path, timeout=70)):
        assert (timeout_of(tmp_path), timeout_of(tmp_path, timeout=80)) == (OPERATION_TIMEOUT_SECONDS, 80)
    with argosy.open(tmp_path, timeout=90) as db:
        assert (timeout_of(db), timeout_of(db, timeout=80)) == (90, 80)


def test_invalid_options_create_nothing(tmp_path, database):
    for dsn in (":memory:", "127.0.0.1:1", ["127.0.0.1:1"], database):
        with pytest.raises(dbapi.InterfaceError, match="shared=True applies only"):
            dbapi.connect(dsn, shared=True)
    with pytest.raises(ValueError, match="timeout"):
        dbapi.connect(tmp_path / "data", timeout=-1)
    for dsn in (None, 7, b"data"):
        with pytest.raises(TypeError, match="dsn must be"):
            dbapi.connect(dsn)
    assert list(tmp_path.iterdir()) == []


@pytest.mark.sampled(every=2)
@with_each_fork
def test_inherited_connection_reconnects_without_its_transaction_and_rows(tmp_path, fork):
    code = """
    idle, writing = create(path, shared=True), dbapi.connect(path, shared=True)
    reading = dbapi.connect(path, shared=True, autocommit=True)
    unread = reading.execute("SELECT k FROM t")
    writing.execute("INSERT INTO t VALUES (2)")

    def child():
        with pytest.raises(dbapi.InternalError, match="before this process was forked"):
            unread.fetchone()
        assert unread.execute("SELECT k FROM t").fetchall() == [(1,)]
        for use in (lambda: keys(writing), lambda: writing.executemany("DELETE FROM t", [()]), writing.commit):
            with pytest.raises(dbapi.InternalError, match="was open when the process was forked"):
                use()
        assert keys(writing) == [1]
        in_child(lambda: (writing.execute("ROLLBACK"), writing.execute("INSERT INTO t VALUES (4)"), writing.commit()))
        with idle:
            idle.execute("INSERT INTO t VALUES (3)")
        assert dbapi.connect(path, shared=True)._database is idle._database

    in_child(child)
    writing.commit()
    assert unread.fetchall() == [(1,)]
    assert keys(idle) == [1, 2, 3, 4]
    """
    run_forking(tmp_path, code, fork)


@pytest.mark.sampled(every=2)
@with_each_fork
@pytest.mark.long
def test_fork_while_another_thread_uses_the_connection(tmp_path, fork):
    code = """
    connection = create(path, shared=True, autocommit=True)
    entered, proceed = threading.Event(), threading.Event()
    thread = threading.Thread(target=connection._lock.call, args=(lambda: (entered.set(), proceed.wait()),))
    thread.start()
    entered.wait()
    in_child(lambda: connection.execute("INSERT INTO t VALUES (2)"))
    proceed.set()
    assert keys(connection) == [1, 2]
    """
    run_forking(tmp_path, code, fork)


@pytest.mark.sampled(every=2)
@with_each_fork
@pytest.mark.long
def test_private_directory_stays_with_the_parent(tmp_path, fork):
    code = """
    connection = create(path)

    def child():
        with pytest.raises(dbapi.OperationalError, match="forked"):
            keys(connection)
        with pytest.raises(dbapi.OperationalError, match="shared=True"):
            dbapi.connect(path)
        connection.close()

    in_child(child)
    assert keys(connection) == [1]
    """
    run_forking(tmp_path, code, fork)
