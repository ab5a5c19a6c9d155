"""Row locks of the DB-API driver and key locks of the sync API, between two threads of an embedded database."""

import gc
import multiprocessing
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress

import pytest

import argosy
from argosy import dbapi
from argosy.bench.harness.cluster import wait_for

INCREMENTS = 15
LOCK_ROW = "SELECT n FROM counter WHERE id = 1 FOR UPDATE"


@pytest.fixture
def connect(tmp_path):
    def connect():
        return closing(dbapi.connect(tmp_path))

    with connect() as connection:
        connection.execute("CREATE TABLE counter (id INT PRIMARY KEY, n INT)")
        connection.execute("INSERT INTO counter VALUES (1, 0)")
        connection.commit()
        yield connect


def in_two_threads(function):
    with ThreadPoolExecutor(2) as pool:
        for future in [pool.submit(function), pool.submit(function)]:
            future.result()


def test_threads_that_lock_a_row_need_no_retry(connect):
    def increment():
        with connect() as connection:
            for _ in range(INCREMENTS):
                (n,) = connection.execute(LOCK_ROW).fetchone()
                connection.execute("UPDATE counter SET n = ?", (n + 1,))
                connection.commit()

    in_two_threads(increment)
    with connect() as connection:
        assert connection.execute("SELECT n FROM counter").fetchall() == [(2 * INCREMENTS,)]


@pytest.mark.parametrize("end", ["rollback", "commit", "close"])
def test_end_of_a_transaction_releases_its_row(connect, end):
    with connect() as holder, connect() as other:
        holder.execute(LOCK_ROW)
        with pytest.raises(dbapi.OperationalError, match="counter") as caught:
            other.execute(f"{LOCK_ROW} NOWAIT")
        assert caught.value.sqlstate == "55P03"
        other.rollback()
        getattr(holder, end)()
        assert other.execute(f"{LOCK_ROW} NOWAIT").fetchall() == [(0,)]


@pytest.mark.parametrize("lock", [LOCK_ROW, "LOCK TABLE counter"])
def test_wait_ends_with_an_error_after_the_timeout_of_the_client(connect, tmp_path, lock):
    with connect() as holder, closing(dbapi.connect(tmp_path, timeout=2.5)) as other:
        holder.execute(lock)
        for _ in range(10):
            with pytest.raises(dbapi.OperationalError) as caught:
                other.execute(lock)
            if caught.value.sqlstate != "08006":  # On a busy machine, the time can end before the wait begins.
                break
            other.rollback()
        assert caught.value.sqlstate == "55P03"
        holder.commit()


def test_locking_clause_reaches_all_operands_of_a_union(connect):
    union = "SELECT n FROM counter UNION SELECT 7"
    with connect() as holder, connect() as other:
        for query in (union, f"SELECT * FROM ({union}) AS u"):
            holder.execute(f"{query} FOR UPDATE")
            assert other.execute(f"{LOCK_ROW} SKIP LOCKED").fetchall() == []
            holder.rollback()
        with pytest.raises(dbapi.NotSupportedError, match="inside the WITH query"):
            holder.execute("WITH c AS (SELECT n FROM counter) SELECT * FROM c FOR UPDATE OF c")


def test_table_cannot_be_locked_outside_a_transaction(connect, tmp_path):
    with closing(dbapi.connect(tmp_path, autocommit=True)) as connection, pytest.raises(dbapi.Error) as caught:
        connection.execute("LOCK TABLE counter")
    assert caught.value.sqlstate == "25P01"


def test_connection_that_is_never_closed_releases_its_row(connect):
    def is_free():
        other.rollback()
        return other.execute(f"{LOCK_ROW} SKIP LOCKED").fetchall()

    with connect() as other:
        forgotten = connect().thing
        forgotten.execute(LOCK_ROW)
        assert not is_free()
        del forgotten
        gc.collect()
        wait_for("the lock to be released", is_free)


@pytest.mark.filterwarnings("ignore:This process:DeprecationWarning")  # Python warns about a fork with threads.
def test_close_in_a_forked_child_leaves_the_lock_of_its_parent(connect):
    with connect() as holder, connect() as other:
        holder.execute(LOCK_ROW)
        child = multiprocessing.get_context("fork").Process(target=holder.close)
        child.start()
        child.join()
        assert child.exitcode == 0
        assert other.execute(f"{LOCK_ROW} SKIP LOCKED").fetchall() == []


def test_threads_that_lock_a_key_need_no_retry(tmp_path):
    def increment():
        for _ in range(INCREMENTS):
            with db.transaction() as tx:
                tx["n"] = b"%d" % (int(tx.get("n", 0, for_update=True)) + 1)
            with suppress(KeyError), db.transaction() as tx:
                tx.get("n", for_update=True)
                tx["n"] = tx["missing"]

    with argosy.open(tmp_path) as db:
        in_two_threads(increment)
        assert int(db["n"]) == 2 * INCREMENTS
