"""Tests of index backfill: batching, concurrent writes, and resuming after an interruption."""

from random import Random

import pytest

from argosy.node.base.coroutine import Gather
from argosy.sql.base.errors import SqlError
from argosy.sql.storage.databases import POSTGRES_MARK
from argosy.sql.storage.key_encoding import CHANGE_LOG_KEY, NEXT_ID_KEY, VERSION_KEY, index_key
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import Aborted, OutcomeUnknown, Unavailable


class Interrupted(Exception):
    pass


def error_state(run, text) -> str:
    with pytest.raises(SqlError) as caught:
        run(text)
    return caught.value.state


def building(run) -> list[bool]:
    def read_flags(transaction):
        schema = yield from run.engine.schemas.current(transaction)
        table = yield from schema.table(transaction, "t")
        return [each.building for each in table.indexes]

    return run._run(run.engine.database.run(read_flags))


@pytest.fixture
def table(run, monkeypatch):
    """Create a table of 50 rows, and set the backfill batch size to 7."""
    monkeypatch.setattr("argosy.sql.statements.index.BACKFILL_BATCH_ROWS", 7)
    run("CREATE TABLE t (k INTEGER PRIMARY KEY, a INTEGER, b TEXT)")
    run.execute_many("INSERT INTO t VALUES (?, ?, 'x')", [(k, k * 10) for k in range(50)])
    return run


def interrupt_backfill(run, text):
    def stop(done, total):
        raise Interrupted

    run.session.session_state.progress = stop
    with pytest.raises(Interrupted):
        run(text)
    run.session.session_state.progress = lambda done, total: None


@pytest.mark.parametrize("unique", ["", "UNIQUE "])
def test_index_is_backfilled_in_batches(table, unique):
    progress = []
    table.session.session_state.progress = lambda done, total: progress.append((done, total))
    table(f"CREATE {unique}INDEX i ON t (a)")
    assert progress == [(done, None) for done in range(14, 50, 7)] + [(50, 50)]
    assert table.verify_indexes("t") == {"i": 50}
    assert building(table) == [False]


def test_small_table_can_be_indexed_inside_a_transaction(table):
    table("BEGIN")
    table("DELETE FROM t WHERE k >= 6")
    table("CREATE UNIQUE INDEX i ON t (b, a)")
    assert error_state(table, "CREATE UNIQUE INDEX j ON t (b)") == "23505"
    table("COMMIT")
    assert table.verify_indexes("t") == {"i": 6}


def test_transaction_can_build_an_index_but_not_resume_one(table):
    table("BEGIN")
    table("CREATE INDEX j ON t (a)")
    table("COMMIT")
    assert table.verify_indexes("t") == {"j": 50}
    interrupt_backfill(table, "CREATE INDEX i ON t (a)")
    table("BEGIN")
    assert error_state(table, "CREATE INDEX i ON t (a)") == "25001"
    table("ROLLBACK")


def test_backfill_of_an_index_with_a_record_can_be_resumed(table):
    interrupt_backfill(table, "CREATE INDEX i ON t (lower(b))")
    table("CREATE INDEX i ON t (lower(b))")
    assert building(table) == [False]


def test_large_rows_make_batches_smaller(run):
    run("CREATE TABLE t (k INTEGER PRIMARY KEY, b TEXT)")
    run.execute_many("INSERT INTO t VALUES (?, ?)", [(k, "x" * 400_000) for k in range(7)])
    progress = []
    run.session.session_state.progress = lambda done, total: progress.append((done, total))
    run("CREATE INDEX i ON t (k)")
    assert progress == [(6, None), (7, 7)]
    run("BEGIN")
    run("CREATE INDEX j ON t (k)")
    run("COMMIT")
    assert run.verify_indexes("t") == {"i": 7, "j": 7}


def test_backfill_completes_under_constant_write_contention(table, monkeypatch):
    database, original = table.engine.database, KvTransaction.scan_page

    def contended_scan_page(self, *args):
        """Scan a page, and cause a conflict if it has more than two rows."""
        result = yield from original(self, *args)
        if len(result.rows) > 2:
            yield from database.put(*result.rows[0])
            # Every statement reads this key, so the backfill cannot commit a new version before the write.
            yield from database.get(VERSION_KEY)
        return result

    with monkeypatch.context() as patch:
        patch.setattr(KvTransaction, "scan_page", contended_scan_page)
        table("CREATE INDEX i ON t (a)")
    assert table.verify_indexes("t") == {"i": 50}


def test_interrupted_backfill_can_be_resumed_or_dropped(table):
    interrupt_backfill(table, "CREATE INDEX i ON t (a)")
    assert building(table) == [True]
    assert error_state(table, "CREATE INDEX i ON t (b)") == "42P07"
    assert error_state(table, "CREATE UNIQUE INDEX i ON t (a)") == "42P07"
    table("UPDATE t SET a = a + 1")
    table("DELETE FROM t WHERE k IN (3, 20, 40)")
    table("INSERT INTO t VALUES (60, 1, 'y'), (-1, 2, 'z')")
    progress = []
    table.session.session_state.progress = lambda done, total: progress.append(done)
    table("CREATE INDEX IF NOT EXISTS i ON t (a)")
    assert progress[0] == 21
    assert building(table) == [False]
    assert table.verify_indexes("t") == {"i": 49}
    assert error_state(table, "CREATE INDEX i ON t (a)") == "42P07"
    interrupt_backfill(table, "CREATE INDEX j ON t (b)")
    table("DROP INDEX j")
    table("CREATE INDEX j ON t (b)")
    assert table.verify_indexes("t") == {"i": 49, "j": 49}


@pytest.mark.parametrize("error", [Aborted, OutcomeUnknown, Unavailable])
def test_failed_batch_leaves_a_resumable_index(table, monkeypatch, error):
    def fail(*_):
        raise error("no response")
        yield

    with monkeypatch.context() as patch:
        table.session.session_state.progress = lambda done, _: (
            done > 20 and patch.setattr(table.engine.database, "run", fail)
        )
        with pytest.raises(
            SqlError, match=r"55000 .* index i was interrupted, .* no response; repeat the same CREATE INDEX"
        ):
            table("CREATE INDEX i ON t (a)")
    table.session.session_state.progress = lambda done, _: None
    assert building(table) == [True]
    table("CREATE INDEX i ON t (a)")
    assert building(table) == [False]
    assert table.verify_indexes("t") == {"i": 50}


def test_drop_table_during_backfill_leaves_no_data(table):
    interrupt_backfill(table, "CREATE INDEX i ON t (a)")
    table("DROP TABLE t")
    table.collect()
    stored_keys = [key for key, _ in table._run(table.engine.database.scan())]
    assert stored_keys == [VERSION_KEY, CHANGE_LOG_KEY, NEXT_ID_KEY, POSTGRES_MARK]


@pytest.mark.parametrize("duplicate_row", [1, 30, 49])
def test_duplicate_value_fails_backfill_and_drops_the_index(table, duplicate_row):
    table("UPDATE t SET a = 0 WHERE k = ?", (duplicate_row,))
    assert error_state(table, "CREATE UNIQUE INDEX i ON t (a)") == "23505"
    assert table.verify_indexes("t") == {}
    assert error_state(table, "DROP INDEX i") == "42704"
    table("UPDATE t SET a = NULL WHERE a = 0")
    table("CREATE UNIQUE INDEX i ON t (a)")
    assert table.verify_indexes("t") == {"i": 50}


def test_failing_expression_fails_backfill_and_drops_the_index(table):
    table("UPDATE t SET b = ? WHERE k = 30", ("x" * 500,))
    assert error_state(table, "CREATE INDEX i ON t ((1 / (500 - length(b))))") == "22012"
    assert table.verify_indexes("t") == {}
    table("INSERT INTO t VALUES (50, 1, ?)", ("y" * 500,))
    assert table("DELETE FROM t WHERE k IN (30, 50)") == 2


def test_write_is_checked_against_entries_backfilled_so_far(table):
    interrupt_backfill(table, "CREATE UNIQUE INDEX i ON t (a)")
    assert error_state(table, "UPDATE t SET a = 10 WHERE k = 40") == "23505"
    table("UPDATE t SET a = 400 WHERE k = 5")  # Row 40 has no entry yet, so only the backfill finds the duplicate.
    assert error_state(table, "CREATE UNIQUE INDEX i ON t (a)") == "23505"
    assert table.verify_indexes("t") == {}


@pytest.mark.parametrize(
    "text",
    [
        "DELETE FROM t WHERE k = 40",
        "DELETE FROM t WHERE k IN (39, 40)",
        "UPDATE t SET a = -1 WHERE k = 40",
        "UPDATE t SET a = -k WHERE k >= 40",
        "INSERT INTO t VALUES (40, 1, 'y') ON CONFLICT (k) DO UPDATE SET a = -1",
    ],
)
def test_write_does_not_delete_the_entry_of_a_duplicate(table, text):
    table("UPDATE t SET a = 10 WHERE k = 40")  # The same value as in row 1.
    interrupt_backfill(table, "CREATE UNIQUE INDEX i ON t (a)")
    table(text)
    table("CREATE UNIQUE INDEX i ON t (a)")
    assert table("SELECT k FROM t WHERE a = 10") == [(1,)]
    assert error_state(table, "INSERT INTO t VALUES (70, 10, 'y')") == "23505"
    table.verify_indexes("t")


@pytest.mark.parametrize("key", [-1, 3, 70])
def test_key_change_does_not_take_the_entry_of_a_duplicate(table, key):
    table("UPDATE t SET a = 10 WHERE k = 40")  # The same value as in row 1.
    table("DELETE FROM t WHERE k = 3")
    interrupt_backfill(table, "CREATE UNIQUE INDEX i ON t (a)")
    assert error_state(table, f"UPDATE t SET k = {key} WHERE k = 40") == "23505"
    table("DELETE FROM t WHERE a = 10")  # This deletes both rows and the entry.
    table("CREATE UNIQUE INDEX i ON t (a)")
    table("INSERT INTO t VALUES (1, 10, 'y')")
    table.verify_indexes("t")


def test_backfill_fails_if_the_index_is_dropped_concurrently(table):
    other = table.new_session()

    def build_and_drop():
        coroutine = table.session.execute("CREATE INDEX i ON t (a)")
        dropped, reply = False, None
        while True:
            try:
                effect = coroutine.send(reply)
            except StopIteration:
                return
            reply = yield effect
            if not dropped and (yield from table.engine.database.get(index_key("i"))) is not None:
                dropped = True
                yield from other.session.execute("DROP INDEX i")

    with pytest.raises(SqlError) as caught:
        table._run(build_and_drop())
    assert caught.value.state == "42704"
    assert table.verify_indexes("t") == {}


@pytest.mark.sampled(every=5)
@pytest.mark.parametrize("seed", range(4))
@pytest.mark.parametrize("unique", ["", "UNIQUE "])
def test_concurrent_writers_and_builders_leave_a_consistent_index(table, seed, unique):
    rng = Random(seed)
    unused_values = iter(range(1_000, 10_000))

    def writer(session):
        for _ in range(40):
            key, value = rng.randrange(60), next(unused_values)
            text = rng.choice(
                [
                    f"INSERT INTO t VALUES ({key + rng.choice([-100, 0, 100])}, {value}, 'w')",
                    f"UPDATE t SET a = {value} WHERE k = {key}",
                    f"UPDATE t SET k = {value} WHERE k = {key}",
                    f"DELETE FROM t WHERE k = {key}",
                    f"UPDATE t SET b = 'v' WHERE k < {key}",
                ]
            )
            try:
                yield from session.execute(text)
            except SqlError as error:
                assert error.state in ("23505", "40001"), error

    def builder(session):
        try:
            yield from session.execute(f"CREATE {unique}INDEX i ON t (a, b)")
        except SqlError as error:
            assert error.state == "42P07", error  # The other builder finished first.

    def run_concurrently():
        sessions = [table.new_session().session for _ in range(4)]
        yield from Gather((writer(sessions[0]), writer(sessions[1]), builder(sessions[2]), builder(sessions[3])))

    table._run(run_concurrently())
    assert building(table) == [False]
    table.verify_indexes("t")


def test_row_that_is_deleted_after_the_scan_of_its_batch_gets_no_entry(table, monkeypatch):
    interrupt_backfill(table, "CREATE INDEX i ON t (a)")
    writer, original = table.new_session().session, KvTransaction.scan_batch
    deletes = ["DELETE FROM t WHERE k = 15"]

    def scan_and_delete(self, *args):
        page = yield from original(self, *args)
        if deletes:
            yield from writer.execute(deletes.pop(), ())
        return page

    monkeypatch.setattr(KvTransaction, "scan_batch", scan_and_delete)
    table("CREATE INDEX i ON t (a)")
    assert table.verify_indexes("t") == {"i": 49}
