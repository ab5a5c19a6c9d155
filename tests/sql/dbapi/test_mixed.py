"""Queues, mappings and guards in the transaction of a SQL connection."""

from contextlib import closing

import pytest

import argosy
import argosy.testing
from argosy import dbapi


@pytest.fixture
def cluster():
    with argosy.testing.cluster(nodes=1, seed=1, network="random") as cluster:
        yield cluster


@pytest.fixture
def db(cluster):
    return cluster.database


@pytest.fixture
def connection(db):
    with closing(dbapi.connect(db)) as connection:
        with connection:
            connection.execute("CREATE TABLE t (id INTEGER PRIMARY KEY)")
        yield connection


def place(db, connection, number):
    db.queue("jobs").put(str(number), tx=connection)
    connection.execute("INSERT INTO t VALUES (?)", (number,))
    db.join(connection).mapping("m")[number] = "placed"


def stored(db):
    """Return the numbers in the table, after checking that the queue and the mapping have the same."""
    with closing(dbapi.connect(db)) as connection:
        numbers = [number for (number,) in connection.execute("SELECT id FROM t")]
        jobs = [int(item.value) for item in iter(lambda: db.queue("jobs").pop(connection), None)]
    assert sorted(jobs) == list(db.mapping("m")) == numbers
    return numbers


def test_commit_rollback_and_savepoints_cover_everything(db, connection):
    place(db, connection, 1)
    assert stored(db) == []
    connection.rollback()
    place(db, connection, 2)
    connection.execute("SAVEPOINT s")
    place(db, connection, 3)
    connection.execute("ROLLBACK TO s")
    place(db, connection, 4)
    with pytest.raises(dbapi.IntegrityError):
        connection.execute("INSERT INTO t VALUES (4)")
    tx = db.join(connection)
    connection.commit()
    assert stored(db) == [2, 4]
    with pytest.raises(dbapi.InternalError, match="has ended"):
        tx.get("key")
    with pytest.raises(argosy.BadInput, match="already ended"):
        tx.put("key", "value")


def test_a_savepoint_undoes_guards_and_ttls(cluster, db, connection):
    db.put("kept", "old")
    with db.lock("l") as lock:
        tx = db.join(connection)
        tx.put("expires", "v", ttl=2)
        connection.execute("SAVEPOINT s")
        tx.guard(lock)
        tx.put("expires", "forever")
        tx.put("undone", "v", ttl=2)
        tx.put("kept", "new", lease=123456)
        connection.execute("ROLLBACK TO s")
    db.put("unrelated", "write")
    with pytest.raises(dbapi.Aborted):  # The lock's key has been read, but the retry needs no lock.
        connection.commit()
    tx = db.join(connection)
    tx.put("expires", "v", ttl=2)
    connection.execute("SAVEPOINT s")
    tx.put("expires", "forever")
    tx.put("kept", "new", lease=123456)
    connection.execute("ROLLBACK TO s")
    connection.commit()
    assert db.get("expires") == b"v"
    cluster.run_for(10)
    assert list(db.scan()) == [(b"kept", b"old"), (b"unrelated", b"write")]


def test_a_lost_lock_prevents_the_commit(db, connection):
    with db.lock("l") as lock:
        place(db, connection, 1)
        db.join(connection).guard(lock)
    with pytest.raises(argosy.LockLost):
        connection.commit()
    assert not connection.in_transaction
    assert stored(db) == []


def test_the_retry_loop_of_sql_sees_the_aborts_of_other_calls(db, connection):
    place(db, connection, 1)
    with db.lock("l") as lock:  # It is younger than the snapshot.
        with pytest.raises(dbapi.Aborted):
            db.join(connection).guard(lock)
        with pytest.raises(dbapi.InternalError, match="aborted"):
            place(db, connection, 2)
        connection.rollback()
        db.join(connection).get("contended")
        place(db, connection, 1)
        db.run(lambda tx: (tx.get_many(["a"]), db.queue("jobs").count(), tx.put("contended", "changed")))
        with pytest.raises(dbapi.Aborted):
            connection.commit()
        with connection:
            place(db, connection, 1)
            db.join(connection).guard(lock)
    assert stored(db) == [1]


def test_schema_changes_and_row_locks_in_the_same_transaction(db, connection):
    with connection:
        assert db.join(connection).get("k", for_update=True) is None
        connection.execute("TRUNCATE t")
        place(db, connection, 1)
        with closing(dbapi.connect(db, autocommit=True)) as other:
            other.execute("CREATE TABLE unrelated (id INTEGER PRIMARY KEY)")
    assert stored(db) == [1]
    assert db.run(lambda tx: tx.get("k", for_update=True)) is None


def test_refusals(db, connection):
    jobs = db.queue("jobs")
    with pytest.raises(argosy.BadType, match=r"SQLAlchemy session.*not Cursor"):
        jobs.put("x", tx=connection.cursor())
    with argosy.open(":memory:") as other, pytest.raises(argosy.BadInput, match="another database"):
        other.queue("jobs").put("x", tx=connection)
    connection.autocommit = True
    with pytest.raises(dbapi.InternalError, match="BEGIN"):
        jobs.put("x", tx=connection)
    connection.execute("BEGIN READ ONLY")
    with pytest.raises(dbapi.InternalError, match="read-only"):
        jobs.put("x", tx=connection)
    assert jobs.count() == 0
