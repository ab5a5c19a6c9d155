"""The rows of a cursor while its transaction writes and rolls back."""

import pytest

from argosy.sql.session import query_view
from argosy.sql.storage.unpublished.storage import LoadLimits
from argosy.txn.client.context import MemoryLimits

COUNT = 5_000  # These rows take several batches.
ROWS = [(k, "x") for k in range(COUNT)]
FILL = f"SELECT g, 'x' FROM generate_series(0, {COUNT - 1}) g"


@pytest.fixture
def connection(connect):
    connection = connect()
    connection.execute(f"INSERT INTO t {FILL}")
    connection.commit()
    return connection


@pytest.mark.parametrize("isolation", ["serializable", "read committed"])
def test_later_writes_and_their_rollback_change_no_row(connection, isolation):
    run = connection.execute
    run(f"SET default_transaction_isolation = '{isolation}'")
    for end in ("ROLLBACK", "ROLLBACK TO a", "RELEASE a"):
        run("SAVEPOINT a")
        cursors = {count: run("SELECT k, v FROM t") for count in (1, 4_500)}
        run("UPDATE t SET v = 'later' WHERE k IN (5, 4400, 4900)")
        fetched = {count: cursor.fetchmany(count) for count, cursor in cursors.items()}
        run(end)
        for count, cursor in cursors.items():
            assert fetched[count] + cursor.fetchall() == ROWS
        assert run("SELECT v FROM t WHERE k = 5").fetchone() == ("later" if end == "RELEASE a" else "x",)
        connection.rollback()


@pytest.mark.sampled(every=6)
@pytest.mark.parametrize("spills", [False, True])
@pytest.mark.parametrize("table", ["t", "created"])
def test_rollback_to_a_savepoint_changes_no_row(connection, monkeypatch, table, spills):
    if spills:
        monkeypatch.setattr(connection._engine.database, "limits", MemoryLimits(keys=20))
        monkeypatch.setattr(connection._engine, "load_limits", LoadLimits(spill_bytes=1_000))
    run = connection.execute
    run("SAVEPOINT a")
    if table == "created":
        run("CREATE TABLE created (k INTEGER PRIMARY KEY, v TEXT)")
        run(f"INSERT INTO created {FILL}")
    run(f"UPDATE {table} SET v = 'earlier' WHERE k % 100 = 0")
    first = run(f"SELECT k, v FROM {table}")
    run(f"DELETE FROM {table} WHERE k >= 4950")
    second = run(f"SELECT k, v FROM {table} WHERE v <> ''")
    run(f"DELETE FROM {table} WHERE k = 4900")
    run("ROLLBACK TO a")
    run("DELETE FROM t WHERE k >= 4800")
    expected = [(k, v if k % 100 else "earlier") for k, v in ROWS]
    assert first.fetchall() == expected
    assert second.fetchall() == expected[:4_950]
    connection.commit()
    assert run("SELECT k, v FROM t").fetchall() == ROWS[:4_800]


def test_dropped_cursors_leave_no_savepoints_behind(connection):
    for _ in range(3):
        connection.execute("SELECT k FROM t")
    assert connection.session.transaction.state.writes.savepoint.parent is None


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("in_savepoints", [False, True])
def test_a_loop_of_unfinished_queries_piles_up_no_savepoints(connection, monkeypatch, in_savepoints):
    monkeypatch.setattr(query_view, "VIEWS_PER_COPY", 2)
    run = connection.execute
    run("DELETE FROM t WHERE k = 4999")
    outer = run("SELECT k, v FROM t")
    for k in range(4_900, 4_940):
        if in_savepoints:
            run("SAVEPOINT a")
        cursor = run("SELECT 0 UNION ALL SELECT min(k) FROM t WHERE k >= 4900 UNION ALL SELECT 1")
        run("DELETE FROM t WHERE k = ?", (k,))
        assert cursor.fetchmany(2) == [(0,), (k,)]
        if in_savepoints:
            run("RELEASE a")
    savepoints = [connection.session.transaction.state.writes.savepoint]
    while savepoints[-1] is not None:
        savepoints.append(savepoints[-1].parent)
    assert len(savepoints) < 12
    assert outer.fetchall() == ROWS[:-1]
