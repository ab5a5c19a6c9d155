"""An index on a filled table: built in portions, beside other sessions' writes, cut off and gone on with."""

from random import Random

import pytest

from argosy.node.base.coroutine import Gather
from argosy.sql.base.errors import SqlError
from argosy.sql.storage.key_encoding import NEXT_ID_KEY, VERSION_KEY, index_key
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import Aborted, OutcomeUnknown, Unavailable


class CutOff(Exception):
    pass


def failed(run, text) -> str:
    with pytest.raises(SqlError) as caught:
        run(text)
    return caught.value.state


def building(run) -> list[bool]:
    def look(transaction):
        schema = yield from run.engine.schemas.current(transaction)
        table = yield from schema.table(transaction, "t")
        return [each.building for each in table.indexes]

    return run._run(run.engine.database.run(look))


@pytest.fixture
def table(run, monkeypatch):
    """A table of fifty rows, which are filled in by seven."""
    monkeypatch.setattr("argosy.sql.statements.index.BACKFILL_BATCH_ROWS", 7)
    run("CREATE TABLE t (k INTEGER PRIMARY KEY, a INTEGER, b TEXT)")
    run.execute_many("INSERT INTO t VALUES (?, ?, 'x')", [(k, k * 10) for k in range(50)])
    return run


def cut_off(run, text):
    def stop(done, total):
        raise CutOff

    run.session.progress = stop
    with pytest.raises(CutOff):
        run(text)
    run.session.progress = lambda done, total: None


@pytest.mark.parametrize("unique", ["", "UNIQUE "])
def test_an_index_is_filled_in_portions(table, unique):
    told = []
    table.session.progress = lambda done, total: told.append((done, total))
    table(f"CREATE {unique}INDEX i ON t (a)")
    assert told == [(done, None) for done in range(14, 50, 7)] + [(50, 50)]
    assert table.verify_indexes("t") == {"i": 50}
    assert building(table) == [False]


def test_a_small_table_has_its_index_at_once_also_in_a_transaction(table):
    table("BEGIN")
    table("DELETE FROM t WHERE k >= 6")
    table("CREATE UNIQUE INDEX i ON t (b, a)")
    assert failed(table, "CREATE UNIQUE INDEX j ON t (b)") == "23505"
    table("COMMIT")
    assert table.verify_indexes("t") == {"i": 6}


def test_a_large_table_has_none_within_a_transaction(table):
    table("BEGIN")
    assert failed(table, "CREATE INDEX i ON t (a)") == "25001"
    table("COMMIT")
    assert table.verify_indexes("t") == {}
    cut_off(table, "CREATE INDEX i ON t (a)")
    table("BEGIN")
    assert failed(table, "CREATE INDEX i ON t (a)") == "25001"
    table("ROLLBACK")


def test_large_rows_are_fewer_in_a_portion(run):
    run("CREATE TABLE t (k INTEGER PRIMARY KEY, b TEXT)")
    run.execute_many("INSERT INTO t VALUES (?, ?)", [(k, "x" * 400_000) for k in range(7)])
    told = []
    run.session.progress = lambda done, total: told.append((done, total))
    run("CREATE INDEX i ON t (k)")
    assert told == [(6, None), (7, 7)]
    run("BEGIN")
    run("CREATE INDEX j ON t (k)")
    run("COMMIT")
    assert run.verify_indexes("t") == {"i": 7, "j": 7}
    told.clear()
    run("DROP TABLE t")
    assert (3, None) in told


def test_an_index_is_built_on_rows_that_others_write_to_all_the_time(table, monkeypatch):
    database, page = table.engine.database, KvTransaction.scan_page

    def busy(self, *given):
        """Whoever reads more than two rows at once comes too late with them."""
        found = yield from page(self, *given)
        if len(found.rows) > 2:
            yield from database.put(*found.rows[0])
            yield from database.get(VERSION_KEY)  # as every statement does, so that nothing new can stand before it
        return found

    with monkeypatch.context() as busily:
        busily.setattr(KvTransaction, "scan_page", busy)
        table("CREATE INDEX i ON t (a)")
    assert table.verify_indexes("t") == {"i": 50}


def test_a_build_that_was_cut_off_goes_on_or_is_dropped(table):
    cut_off(table, "CREATE INDEX i ON t (a)")
    assert building(table) == [True]
    assert failed(table, "CREATE INDEX i ON t (b)") == "42P07"
    assert failed(table, "CREATE UNIQUE INDEX i ON t (a)") == "42P07"
    table("UPDATE t SET a = a + 1")
    table("DELETE FROM t WHERE k IN (3, 20, 40)")
    table("INSERT INTO t VALUES (60, 1, 'y'), (-1, 2, 'z')")
    told = []
    table.session.progress = lambda done, total: told.append(done)
    table("CREATE INDEX IF NOT EXISTS i ON t (a)")
    assert told[0] == 21
    assert building(table) == [False]
    assert table.verify_indexes("t") == {"i": 49}
    assert failed(table, "CREATE INDEX i ON t (a)") == "42P07"
    cut_off(table, "CREATE INDEX j ON t (b)")
    table("DROP INDEX j")
    table("CREATE INDEX j ON t (b)")
    assert table.verify_indexes("t") == {"i": 49, "j": 49}


@pytest.mark.parametrize("error", [Aborted, OutcomeUnknown, Unavailable])
def test_a_portion_that_fails_leaves_an_index_to_be_gone_on_with(table, monkeypatch, error):
    def fails(*_):
        raise error("nobody answered")
        yield

    with monkeypatch.context() as broken:
        table.session.progress = lambda done, _: done > 20 and broken.setattr(table.engine.database, "run", fails)
        with pytest.raises(SqlError, match=r"55000 .* built in part, .* nobody answered; the same CREATE INDEX"):
            table("CREATE INDEX i ON t (a)")
    table.session.progress = lambda done, _: None
    assert building(table) == [True]
    table("CREATE INDEX i ON t (a)")
    assert building(table) == [False]
    assert table.verify_indexes("t") == {"i": 50}


def test_nothing_is_left_of_a_table_that_was_dropped_while_an_index_was_built(table):
    cut_off(table, "CREATE INDEX i ON t (a)")
    table("DROP TABLE t")
    kept = [key for key, _ in table._run(table.engine.database.scan())]
    assert kept == [VERSION_KEY, NEXT_ID_KEY]


@pytest.mark.parametrize("twin", [1, 30, 49])
def test_a_value_that_is_there_twice_is_told_and_the_index_removed(table, twin):
    table("UPDATE t SET a = 0 WHERE k = ?", (twin,))
    assert failed(table, "CREATE UNIQUE INDEX i ON t (a)") == "23505"
    assert table.verify_indexes("t") == {}
    assert failed(table, "DROP INDEX i") == "42704"
    table("UPDATE t SET a = NULL WHERE a = 0")
    table("CREATE UNIQUE INDEX i ON t (a)")
    assert table.verify_indexes("t") == {"i": 50}


def test_a_value_that_is_too_long_for_an_entry_is_told_and_the_index_removed(table):
    table("UPDATE t SET b = ? WHERE k = 30", ("x" * 500,))
    assert failed(table, "CREATE INDEX i ON t (b)") == "54000"
    assert table.verify_indexes("t") == {}
    table("INSERT INTO t VALUES (50, 1, ?)", ("y" * 500,))
    assert table("DELETE FROM t WHERE k IN (30, 50)") == 2


def test_a_write_meets_the_entries_that_are_there(table):
    cut_off(table, "CREATE UNIQUE INDEX i ON t (a)")
    assert failed(table, "UPDATE t SET a = 10 WHERE k = 40") == "23505"
    table("UPDATE t SET a = 400 WHERE k = 5")  # row 40 has no entry yet: the build finds both
    assert failed(table, "CREATE UNIQUE INDEX i ON t (a)") == "23505"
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
def test_a_row_takes_no_other_rows_entry_with_it(table, text):
    table("UPDATE t SET a = 10 WHERE k = 40")  # as row 1
    cut_off(table, "CREATE UNIQUE INDEX i ON t (a)")
    table(text)
    table("CREATE UNIQUE INDEX i ON t (a)")
    assert table("SELECT k FROM t WHERE a = 10") == [(1,)]
    assert failed(table, "INSERT INTO t VALUES (70, 10, 'y')") == "23505"
    table.verify_indexes("t")


@pytest.mark.parametrize("key", [-1, 3, 70])
def test_a_row_with_another_key_takes_no_other_rows_entry(table, key):
    table("UPDATE t SET a = 10 WHERE k = 40")  # as row 1
    table("DELETE FROM t WHERE k = 3")
    cut_off(table, "CREATE UNIQUE INDEX i ON t (a)")
    assert failed(table, f"UPDATE t SET k = {key} WHERE k = 40") == "23505"
    table("DELETE FROM t WHERE a = 10")  # both, and the entry
    table("CREATE UNIQUE INDEX i ON t (a)")
    table("INSERT INTO t VALUES (1, 10, 'y')")
    table.verify_indexes("t")


def test_an_index_that_is_dropped_meanwhile_is_told(table):
    other = table.new_session()

    def both():
        flow = table.session.execute("CREATE INDEX i ON t (a)")
        dropped, reply = False, None
        while True:
            try:
                wish = flow.send(reply)
            except StopIteration:
                return
            reply = yield wish
            if not dropped and (yield from table.engine.database.get(index_key("i"))) is not None:
                dropped = True
                yield from other.session.execute("DROP INDEX i")

    with pytest.raises(SqlError) as caught:
        table._run(both())
    assert caught.value.state == "42704"
    assert table.verify_indexes("t") == {}


@pytest.mark.parametrize("seed", range(4))
@pytest.mark.parametrize("unique", ["", "UNIQUE "])
def test_writers_beside_a_build(table, seed, unique):
    chance = Random(seed)
    fresh = iter(range(1_000, 10_000))

    def writer(session):
        for _ in range(40):
            key, value = chance.randrange(60), next(fresh)
            text = chance.choice(
                [
                    f"INSERT INTO t VALUES ({key + chance.choice([-100, 0, 100])}, {value}, 'w')",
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
            assert error.state == "42P07", error  # the other one has built it

    def all_at_once():
        some = [table.new_session().session for _ in range(4)]
        yield from Gather((writer(some[0]), writer(some[1]), builder(some[2]), builder(some[3])))

    table._run(all_at_once())
    assert building(table) == [False]
    table.verify_indexes("t")
