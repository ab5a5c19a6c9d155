"""Pages, counts, generated keys and reads by key equal those of a model, beside another writer and across restarts."""

from collections import Counter
from contextlib import closing
from random import Random

import pytest

import argosy
from argosy import dbapi
from argosy.sql.executor.pushed.offset import OffsetScan
from argosy.sql.session.session import Session
from tests.argosy.event_loops import on_each_loop
from tests.sql.support.shrinking import shrink_batches

ORDERS = {
    "id": lambda row: row[0],
    "id DESC": lambda row: -row[0],
    "kind, id": lambda row: (row[1], row[0]),
    "kind DESC, id DESC": lambda row: (-row[1], -row[0]),
}
BY_KEY = "SELECT * FROM t WHERE id = ?"


class Client:
    """A connection with the rows that it should see."""

    def __init__(self, connection, rows, rng, size):
        self.connection, self.rows, self.rng, self.size = connection, dict(rows), rng, size

    def query(self, text, *parameters):
        cursor = self.connection.execute(text, parameters)
        return cursor.description and cursor.fetchall()

    def write(self):
        rng, rows = self.rng, self.rows
        key, kind = rng.choice((rng.randrange(self.size), max(rows, default=0))), rng.randrange(9)
        match rng.choice(("put", "put", "generate", "generate", "delete", "delete span")):
            case "put":
                self.query("REPLACE INTO t VALUES (?, ?, 'put')", key, kind)
                rows[key] = key, kind, "put"
            case "generate":
                ((key,),) = self.query("INSERT INTO t (kind, name) VALUES (?, 'new') RETURNING id", kind)
                assert key not in rows
                rows[key] = key, kind, "new"
            case choice:
                end = key + (1 if choice == "delete" else self.size // 40)
                self.query("DELETE FROM t WHERE id >= ? AND id < ?", key, end)
                self.rows = {each: row for each, row in rows.items() if not key <= each < end}

    def check(self):
        rng, rows = self.rng, self.rows
        low, kind = rng.choice((0, rng.randrange(self.size))), rng.randrange(9)
        above = [row for row in rows.values() if row[0] >= low]
        order, offset = rng.choice(("id", *ORDERS)), rng.randrange(self.size + 9)
        condition, found = (f"WHERE id >= {low}", above) if low else ("", rows.values())
        page = self.query(f"SELECT * FROM t {condition} ORDER BY {order} LIMIT 7 OFFSET ?", offset)
        assert page == sorted(found, key=ORDERS[order])[offset : offset + 7]
        assert self.query(f"SELECT count(*), count(*) FROM t {condition}") == [(len(found), len(found))]
        count = sum(row[1] == kind for row in rows.values())
        assert self.query("SELECT count(*) FROM t WHERE kind = ?", kind) == [(count,)]
        assert self.query("SELECT sum(kind + id) FROM t") == [(sum(row[0] + row[1] for row in rows.values()),)]
        for key in (low, kind, max(rows)):
            assert self.query(BY_KEY, key) == ([rows[key]] if key in rows else [])


def run_transaction(client, other):
    """Run a transaction of `client`. If `other` writes meanwhile, it keeps its snapshot and is rolled back."""
    rng, saved, is_alone = client.rng, None, client.rng.random() < 0.6
    client.check()
    for _ in range(rng.randrange(8)):
        if rng.random() < 0.7:
            client.write()
        elif saved is None:
            client.query("SAVEPOINT s")
            saved = dict(client.rows)
        else:
            client.query("ROLLBACK TO s")
            client.rows = dict(saved)
        if not is_alone:
            other.write()
            other.check()
        client.check()
    if is_alone:
        client.connection.commit()
        other.rows = dict(client.rows)
    else:
        client.connection.rollback()
        client.rows = dict(other.rows)
    other.check()


def count_results(monkeypatch, taken, owner, name):
    original = getattr(owner, name)

    def call(*arguments):
        result = original(*arguments)
        taken[name] += result is not None
        return result

    monkeypatch.setattr(owner, name, call)


@pytest.mark.extended
@pytest.mark.parametrize(
    ("seed", "size"),
    [
        (0, 80),
        (1, 1_200),
        *(pytest.param(seed, (80, 5_000)[seed % 2], marks=pytest.mark.long) for seed in range(2, 20)),
    ],
)
def test_statements_agree_with_a_model(tmp_path, monkeypatch, seed, size):
    rng, taken = Random(seed), Counter()
    if size < 100:
        shrink_batches(monkeypatch, 3)
    count_results(monkeypatch, taken, OffsetScan, "_count")
    rows = {each: (each, each % 9, "first") for each in range(size)}
    with closing(dbapi.connect(tmp_path / "db", autocommit=True)) as connection:
        connection.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, kind INTEGER NOT NULL, name TEXT)")
        connection.execute("CREATE INDEX by_kind ON t (kind)")
        connection.executemany("INSERT INTO t VALUES (?, ?, ?)", rows.values())
    for _ in range(2):
        with (
            closing(dbapi.connect(tmp_path / "db")) as one,
            closing(dbapi.connect(tmp_path / "db", autocommit=True)) as two,
        ):
            client, other = Client(one, rows, rng, size), Client(two, rows, rng, size)
            for _ in range(4):
                run_transaction(client, other)
            rows = other.rows
    assert taken["_count"]


@pytest.fixture
def pair(tmp_path):
    with (
        closing(dbapi.connect(tmp_path / "db")) as one,
        closing(dbapi.connect(tmp_path / "db", autocommit=True)) as two,
    ):
        two.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, kind INTEGER)")
        two.execute("INSERT INTO t VALUES (1, 0), (2, 0)")
        yield one, two


def read_directly(connection, key):
    """Read a row without a coroutine. The node declines that while it has other work, which another read does."""
    while (found := connection.execute_nowait(BY_KEY, (key,))) is None:
        connection.execute(BY_KEY, (-1,))
    return found[1]


@pytest.mark.parametrize("changed", [1, 3])
def test_direct_read_keeps_the_snapshot_and_enters_the_read_set(pair, changed):
    connection, other = pair
    connection.execute("UPDATE t SET kind = 5 WHERE id = 2")
    other.execute("REPLACE INTO t VALUES (?, 7)", (changed,))
    other.execute(BY_KEY, (2,))  # The commit now lands above the change.
    assert (read_directly(connection, 1), read_directly(connection, 3)) == ([(1, 0)], [])
    assert connection.execute(BY_KEY, (2,)).fetchall() == [(2, 5)]
    with pytest.raises(dbapi.Aborted):
        connection.commit()


@pytest.mark.parametrize("is_in_transaction", [False, True])
def test_direct_read_by_a_unique_index_agrees_with_a_scan(pair, is_in_transaction):
    connection, rng, text = (
        pair[not is_in_transaction],
        Random(1),
        "SELECT id + 1, name, kind FROM u WHERE name {}= ? AND kind > 0",
    )
    pair[1].execute("CREATE TABLE u (id INTEGER PRIMARY KEY, name TEXT UNIQUE, kind INTEGER)")
    names = "a", "b", "c" * 3_000, "c" * 3_000 + "d"
    for step in range(60):
        rng.choice((connection, pair[1])).execute(
            "REPLACE INTO u VALUES (?, ?, ?)", (step % 5, rng.choice(names), step % 3)
        )
        for name in names:
            expected = connection.execute(text.format("|| '' "), (name,)).fetchall()
            assert connection.execute(text.format(""), (name,)).fetchall() == expected
            found = connection.execute_nowait(text.format(""), (name,))
            assert found is None or found[1] == expected
        if step % 9 == 8:
            connection.rollback()
    connection.rollback()
    pair[1].execute("REPLACE INTO u VALUES (0, 'a', 1)")
    while (found := connection.execute_nowait(text.format(""), ("a",))) is None:
        connection.execute(text.format(""), ("a",))
    assert found[1] == [(1, "a", 1)]


def test_rows_of_a_direct_read_end_with_a_rollback_of_writes(pair, monkeypatch):
    connection, taken = pair[0], Counter()
    count_results(monkeypatch, taken, Session, "query_nowait")
    connection.execute("UPDATE t SET kind = 5 WHERE id = 2")
    while not taken["query_nowait"]:
        cursor = connection.execute(BY_KEY, (1,))
    connection.rollback()
    with pytest.raises(dbapi.InternalError, match="rollback"):
        cursor.fetchall()


def test_parameters_that_raise_leave_the_transaction_open(pair):
    connection = pair[0]
    connection.execute("INSERT INTO t VALUES (3, 0)")
    read_directly(connection, 1)
    with pytest.raises(TypeError):
        connection.execute(BY_KEY, memoryview(b"1").cast("B", ()))  # Like a scalar array, it has no length.
    connection.commit()
    assert pair[1].execute(BY_KEY, (3,)).fetchall() == [(3, 0)]


def interrupt(*_):
    raise TimeoutError


def test_interrupted_direct_read_ends_the_transaction(pair, monkeypatch):
    connection = pair[0]
    connection.execute("INSERT INTO t VALUES (3, 0)")
    read_directly(connection, 1)
    monkeypatch.setattr(connection._runner, "try_read", interrupt)
    with pytest.raises(TimeoutError):
        connection.execute(BY_KEY, (1,))
    assert not connection.in_transaction


@on_each_loop
async def test_interrupted_direct_read_of_a_task_lets_no_second_half_commit(monkeypatch):
    async with dbapi.connect_async(":memory:") as connection:
        await connection.execute("CREATE TABLE t (id INTEGER PRIMARY KEY)")
        await connection.commit()
        await connection.execute("INSERT INTO t VALUES (3)")
        for _ in range(2):
            await connection.execute(BY_KEY, (1,))
        monkeypatch.setattr(connection._runner, "try_read", interrupt)
        with pytest.raises(TimeoutError):
            await connection.execute(BY_KEY, (1,))
        with pytest.raises(dbapi.Error, match="aborted"):
            await connection.execute("INSERT INTO t VALUES (4)")
        await connection.rollback()


def test_direct_read_leaves_a_spill_of_the_read_set_to_the_driver(tmp_path):
    """It holds no lock, so its spill could lose the keys of another thread, or that thread's spill its key."""
    with argosy.open(tmp_path / "db") as database:
        database._core.limits = database._core.limits._replace(keys=4)
        with database.transaction() as transaction:
            state = transaction._txn.state

            def read_beside_a_spill(_, read_ts):
                transaction.get_many([b"%d" % each for each in range(5)])
                return read_ts, None

            transaction.get(b"first")
            found = [state.get_nowait(lambda _, read_ts: (read_ts, None), b"u%d" % each) for each in range(4)]
            assert list(map(bool, found)) == [True, True, True, False]
            assert not state.reads.key_spans
            assert state.get_nowait(read_beside_a_spill, b"unread") is None


def test_generated_key_follows_the_rows_that_the_transaction_sees(pair):
    connection = pair[0]

    def generate():
        return connection.execute("INSERT INTO t (kind) VALUES (0)").lastrowid

    assert [generate(), generate(), generate()] == [3, 4, 5]
    connection.execute("INSERT INTO t VALUES (5000, 0)")
    assert generate() == 5001
    connection.commit()
    pair[1].execute("INSERT INTO t VALUES (900000, 0)")
    connection.execute("SAVEPOINT s")
    connection.execute("DELETE FROM t WHERE id = 900000")
    assert generate() < generate() < 900000
    connection.execute("ROLLBACK TO s")
    connection.execute("INSERT INTO t VALUES (800000, 0)")
    assert generate() == 900001
