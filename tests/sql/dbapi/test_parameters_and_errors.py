"""Tests of the DB-API driver: parameters, error classes and SQLSTATEs, connection targets and threads."""

import pickle
import re
import subprocess
import sys
import threading
import traceback
import tracemalloc
from contextlib import closing
from pathlib import Path

import pytest
from click.testing import CliRunner

import argosy
import argosy.testing
from argosy import dbapi, testing
from argosy.bench.harness.processes import free_ports
from argosy.cli import main
from argosy.dbapi.errors import translate_error
from argosy.node.base.errors import NodeError
from argosy.sql.base.errors import SQLSTATE_NAMES, SqlError
from argosy.sql.session.session import SqlEngine

pytestmark = pytest.mark.quick


def address_of(database) -> str:
    return database.runner.loop.transport._listener.address


def count_rows(connection) -> int:
    return connection.execute("SELECT count(*) FROM t").fetchone()[0]


# -- Parameters ------------------------------------------------------------------------------------------------------


def test_positional_and_named_parameters(connect):
    connection = connect()
    connection.execute("INSERT INTO t VALUES (?, ?)", [1, "a"])
    connection.execute("INSERT INTO t VALUES (:k, :v)", {"v": None, "k": 2})
    assert connection.execute("SELECT k FROM t WHERE k = :k OR v = :v", {"k": 2, "v": "a"}).fetchall() == [(1,), (2,)]
    invalid = [("SELECT ?", ()), ("SELECT ?", (1, 2)), ("SELECT ?", "1"), ("SELECT ?", 1), ("SELECT ?", {"a": 1})]
    for text, parameters in [*invalid, ("SELECT :a", (1,)), ("SELECT :a", {"b": 1}), ("SELECT ?", (object(),))]:
        with pytest.raises(dbapi.ProgrammingError, match="22023"):
            connection.execute(text, parameters)


def test_executemany_is_atomic(connect):
    connection = connect(autocommit=True)
    cursor = connection.cursor()
    assert cursor.executemany("INSERT INTO t VALUES (?, ?)", ((k, "x") for k in range(100))) is cursor
    assert cursor.rowcount == 100
    assert cursor.description is None
    with pytest.raises(dbapi.IntegrityError):
        cursor.executemany("INSERT INTO t VALUES (?, 'y')", [(200,), (5,)])
    assert cursor.rowcount == -1
    assert (
        cursor.executemany("UPDATE t SET v = :v WHERE k = :k", [{"k": 1, "v": "y"}, {"k": -1, "v": "y"}]).rowcount == 1
    )
    assert connection.executemany("DELETE FROM t WHERE k < ?", [(10,), (20,)]).rowcount == 20
    assert count_rows(connection) == 80
    with pytest.raises(dbapi.NotSupportedError):
        cursor.executemany("SELECT ?", [(1,)])
    with pytest.raises(ZeroDivisionError):
        cursor.executemany("DELETE FROM t WHERE k = ?", ((1 // 0,) for _ in range(1)))
    assert count_rows(connection) == 80


def test_executemany_checks_the_parent_of_a_row_that_a_later_one_replaces(connect):
    connection = connect()
    connection.execute("CREATE TABLE child (k INTEGER PRIMARY KEY, parent INTEGER REFERENCES t)")
    with pytest.raises(dbapi.IntegrityError):
        connection.executemany("INSERT OR REPLACE INTO child VALUES (?, ?)", [(1, 9), (1, None)])
    connection.rollback()


def test_executemany_joins_the_open_transaction(connect):
    connection, other = connect(), connect(autocommit=True)
    connection.executemany("INSERT INTO t VALUES (?, 'x')", [(1,), (2,)])
    assert connection.in_transaction
    assert count_rows(other) == 0
    connection.rollback()
    assert count_rows(other) == 0


@pytest.mark.parametrize("end", ["commit", "rollback"])
@pytest.mark.parametrize("text", ["SELECT 1", "INSERT INTO t VALUES (0, 'x')"])
def test_executemany_row_iterator_may_end_the_transaction(connect, end, text):
    connection, other = connect(), connect(autocommit=True)

    def rows():
        connection.execute(text)
        getattr(connection, end)()
        getattr(connection, end)()
        yield from [(1,), (2,)]

    assert connection.executemany("INSERT INTO t VALUES (?, 'x')", rows()).rowcount == 2
    before = count_rows(other)
    assert before == (end == "commit" and "INSERT" in text)
    connection.commit()
    assert count_rows(other) == before + 2


# -- Errors ----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("text", "error_class", "state"),
    [
        ("SELECT 1 +", dbapi.ProgrammingError, "42601"),
        ("SELECT nope FROM t", dbapi.ProgrammingError, "42703"),
        ("SELECT 1 FROM nope", dbapi.ProgrammingError, "42P01"),
        ("SELECT k = v FROM t", dbapi.ProgrammingError, "42804"),
        ("SELECT 1 / 0", dbapi.DataError, "22012"),
        ("SELECT 9223372036854775807 + 1", dbapi.DataError, "22003"),
        ("INSERT INTO t VALUES (7, 'a'), (7, 'b')", dbapi.IntegrityError, "23505"),
        ("SELECT (VALUES (1), (2))", dbapi.ProgrammingError, "21000"),
        ("CREATE TRIGGER g AFTER INSERT ON t BEGIN SELECT 1 END", dbapi.NotSupportedError, "0A000"),
        ("SELECT " + "(" * 111 + "1" + ")" * 111, dbapi.OperationalError, "54001"),
    ],
)
def test_error_class_follows_the_sqlstate(connect, text, error_class, state):
    connection = connect()
    with pytest.raises(dbapi.DatabaseError) as caught:
        connection.execute(text).fetchall()
    assert type(caught.value) is error_class
    assert caught.value.sqlstate == state
    assert isinstance(caught.value.__cause__, SqlError)


def test_error_has_position_and_hint(connect):
    with pytest.raises(dbapi.Error, match="column nope does not exist") as caught:
        connect().execute("SELECT k,\n  nope FROM t")
    assert caught.value.position == (2, 3)
    assert caught.value.hint == "available columns: k, v"
    with pytest.raises(dbapi.Error) as caught:
        connect().execute("SELECT ?", ())
    assert caught.value.position is None


def test_error_survives_pickling():
    for state in ("23505", "40001"):
        error = translate_error(SqlError(state, "it failed", 3, "help").with_text("SELECT"))
        copied = pickle.loads(pickle.dumps(error))
        assert (type(copied), str(copied), vars(copied)) == (type(error), str(error), vars(error))
        assert copied.position == (1, 4)


def test_every_sqlstate_in_the_source_has_a_name():
    source = "".join(each.read_text() for each in (Path(__file__).parents[3] / "sql_lite_frontend").rglob("*.py"))
    raised = set(re.findall(r'SqlError\(\s*"(\w{5})"', source))
    assert "23502" in raised
    assert raised <= SQLSTATE_NAMES.keys()


def test_every_sqlstate_has_an_error_class():
    for state in SQLSTATE_NAMES:
        error = translate_error(SqlError(state, "it failed", hint="help"))
        assert isinstance(error, dbapi.DatabaseError)
        assert (error.sqlstate, error.hint) == (state, "help")
    assert not issubclass(dbapi.Warning, dbapi.Error)
    assert not issubclass(dbapi.InterfaceError, dbapi.DatabaseError)


def test_unavailable_and_outcome_unknown_are_distinguished():
    with argosy.testing.cluster(nodes=3, seed=4) as c:
        connection = dbapi.connect(c.database)
        with connection:
            connection.execute("CREATE TABLE t (k INTEGER PRIMARY KEY, v TEXT)")
        connection.execute("INSERT INTO t VALUES (1, 'a')")
        c.partition({"client"}, {1, 2, 3})
        with pytest.raises(dbapi.OutcomeUnknown) as unknown:
            connection.commit()
        assert unknown.value.sqlstate == "40003"
        with pytest.raises(dbapi.Unavailable) as unavailable:
            connection.execute("SELECT * FROM t")
        assert unavailable.value.sqlstate == "08006"
        with pytest.raises(dbapi.InternalError, match="25P02"):
            connection.execute("SELECT * FROM t")
        c.heal()
        connection.rollback()
        assert connection.execute("SELECT count(*) FROM t").fetchone()[0] in (0, 1)
        connection.close()


def test_stopped_node_raises_operational_error_and_can_be_closed(tmp_path):
    connection = dbapi.connect(tmp_path / "node")
    connection.execute("SELECT 1")
    connection._runner.loop.stop_reason = "the disk is gone"
    with pytest.raises(dbapi.OperationalError, match="the disk is gone") as caught:
        connection.execute("CREATE TABLE t (k INTEGER PRIMARY KEY)")
    assert caught.value.sqlstate == "58000"
    assert isinstance(caught.value.__cause__, NodeError)
    connection.close()
    dbapi.connect(tmp_path / "node").close()


# -- Connections -----------------------------------------------------------------------------------------------------


def test_module_globals_follow_pep_249():
    assert (dbapi.apilevel, dbapi.threadsafety, dbapi.paramstyle) == ("2.0", 2, "qmark")


def test_data_directory_keeps_only_committed_rows(tmp_path):
    path = str(tmp_path / "node")
    with closing(dbapi.connect(path)) as connection:
        connection.execute("CREATE TABLE t (k INTEGER PRIMARY KEY)")
        connection.execute("INSERT INTO t VALUES (1)")
        connection.commit()
        connection.execute("INSERT INTO t VALUES (2)")
    with closing(dbapi.connect(path)) as connection:
        assert connection.execute("SELECT * FROM t").fetchall() == [(1,)]
    with argosy.open(path), pytest.raises(dbapi.OperationalError, match=r"in use|already open") as caught:
        dbapi.connect(path)
    assert caught.value.sqlstate == "08001"


@pytest.mark.long
def test_unclosed_connection_is_closed_automatically(tmp_path):
    path = tmp_path / "node"
    dbapi.connect(path)
    code = f"""
from argosy import dbapi
from argosy.txn.client import transaction
one = dbapi.connect({str(path)!r})
transaction.keep_alive = lambda: one  # Makes the connection outlive other modules at interpreter exit.
one.execute("CREATE TABLE t (k INTEGER PRIMARY KEY)")
one.commit()
one.execute("INSERT INTO t VALUES (1)")
"""
    process = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, timeout=60, check=False)
    assert (process.returncode, process.stderr) == (0, "")
    with closing(dbapi.connect(path)) as connection:
        assert connection.execute("SELECT * FROM t").fetchall() == []


@pytest.mark.parametrize("scheme", ["", "argosy://"])
def test_connect_to_cluster_skips_a_dead_address(connect, database, scheme):
    dead = free_ports(1)[0]
    with closing(dbapi.connect(f"{scheme}127.0.0.1:{dead},{address_of(database)}", reads="nearest")) as connection:
        connection.executemany("INSERT INTO t VALUES (?, 'x')", ((k,) for k in range(9_000)))
        connection.commit()
        assert sum(k for (k,) in connection.execute("SELECT k FROM t")) == sum(range(9_000))
        with connection:
            connection.execute("UPDATE t SET v = 'y' WHERE k = ?", (7,))
    assert connect().execute("SELECT v FROM t WHERE k = 7").fetchone() == ("y",)


def test_reads_option_is_passed_to_the_engine(connect, monkeypatch):
    nearest_flags = []
    monkeypatch.setattr(
        "argosy.runtime.sql_target.SqlEngine",
        lambda router, nearest, *_: nearest_flags.append(nearest) or SqlEngine(router, nearest),
    )
    for reads in ("leader", "nearest"):
        assert connect(reads=reads).execute("SELECT count(*) FROM t").fetchone() == (0,)
    assert nearest_flags == [False, True]


def test_connect_to_cluster_with_tls(tmp_path):
    authority, node, client = (str(tmp_path / name) for name in ("authority", "node", "client"))
    for arguments in (
        ("ca", authority),
        ("node", node, "--authority", authority),
        ("client", client, "--authority", authority),
    ):
        assert CliRunner().invoke(main, ["cert", *arguments]).exit_code == 0
    with argosy.open(tmp_path / "data", listen="127.0.0.1:0", tls_dir=node) as opened:
        with closing(dbapi.connect(address_of(opened), tls_dir=client)) as connection:
            assert connection.execute("SELECT 1").fetchall() == [(1,)]
        with pytest.raises(dbapi.OperationalError):
            dbapi.connect(address_of(opened))


def test_unreachable_or_invalid_target_is_rejected(tmp_path):
    for dsn in (f"127.0.0.1:{free_ports(1)[0]}", "argosy://nonsense", "host:port", "postgresql://here/shop", ""):
        with pytest.raises(dbapi.OperationalError) as caught:
            dbapi.connect(dsn, timeout=0.2)
        assert caught.value.sqlstate == "08001"
    with pytest.raises(dbapi.InterfaceError, match="tls_dir"):
        dbapi.connect(tmp_path / "node", tls_dir=tmp_path)
    with pytest.raises(ValueError, match="nearest"):
        dbapi.connect(tmp_path / "node", reads="best")


def test_closed_cursor_and_connection_reject_every_call(connect):
    connection = connect()
    cursor, closed = connection.execute("SELECT 1"), connection.cursor()
    closed.close()
    closed.close()
    for use in (closed.fetchone, lambda: closed.execute("SELECT 1"), lambda: next(closed)):
        with pytest.raises(dbapi.InterfaceError, match="cursor is closed"):
            use()
    connection.close()
    connection.close()
    uses = (
        connection.cursor,
        connection.commit,
        connection.rollback,
        connection.__enter__,
        cursor.fetchone,
        lambda: cursor.execute("SELECT 1"),
    )
    for use in (
        *uses,
        lambda: setattr(connection, "autocommit", False),
        lambda: connection.executemany("DELETE FROM t", []),
    ):
        with pytest.raises(dbapi.InterfaceError, match="connection is closed"):
            use()


def test_fetch_without_result_set_raises(connect):
    cursor = connect().cursor()
    cursor.setinputsizes([10])
    cursor.setoutputsize(10, 0)
    for text in ("", "INSERT INTO t VALUES (1, 'a')"):
        if text:
            cursor.execute(text)
        for use in (cursor.fetchone, cursor.fetchmany, cursor.fetchall, lambda: next(cursor)):
            with pytest.raises(dbapi.ProgrammingError, match="no rows"):
                use()
    with pytest.raises(dbapi.ProgrammingError, match="must be a str, not bytes"):
        cursor.execute(b"SELECT 1")


@pytest.mark.parametrize("name", [name for name in dbapi.__all__ if hasattr(getattr(dbapi, name), "with_traceback")])
def test_exception_class_is_a_connection_attribute_and_prints_its_public_name(connect, name):
    error_class = getattr(dbapi, name)
    assert getattr(connect(), name) is error_class
    assert issubclass(error_class, argosy.ArgosyError) == (name != "Warning")
    assert traceback.format_exception_only(error_class("why", "00000"))[0].startswith(f"argosy.dbapi.{name}: ")


def test_threads_share_a_database_through_separate_connections(connect, database):
    def work(number):
        with closing(dbapi.connect(database, autocommit=True)) as own_connection:
            for offset in range(20):
                own_connection.execute("INSERT INTO t VALUES (?, ?)", (100 * number + offset, "x"))

    threads = [threading.Thread(target=work, args=(number,)) for number in range(4)]
    for each in threads:
        each.start()
    for each in threads:
        each.join()
    assert count_rows(connect()) == 80


def test_oversized_statement_is_refused_without_being_copied(connect):
    connection, text = connect(), "INSERT INTO t VALUES " + "(1, 'a'), " * 1_000_000
    tracemalloc.start()
    try:
        with pytest.raises(dbapi.OperationalError, match="longer than the limit"):
            connection.execute(text)
        assert tracemalloc.get_traced_memory()[1] < len(text) / 10
    finally:
        tracemalloc.stop()


@pytest.mark.parametrize(("arguments", "message"), [("0, -1", "zero to a negative"), ("-8, 0.5", "fractional power")])
def test_undefined_power_is_not_reported_as_an_overflow(connect, arguments, message):
    with pytest.raises(dbapi.DataError, match=message) as caught:
        connect().execute(f"SELECT power({arguments})")
    assert caught.value.sqlstate == "2201F"


def test_result_columns_are_not_named_after_internal_functions(connect):
    cursor = connect().execute("SELECT DATE '2024-01-01' + INTERVAL '1 day', CAST(1 AS NUMERIC(3, 1))")
    assert [each[0] for each in cursor.description] == ["column1", "column2"]


def test_commit_of_a_schema_change_is_sent_without_a_read_before_it():
    with (
        testing.cluster(nodes=3, seed=7, network="random") as cluster,
        closing(dbapi.connect(cluster.database)) as connection,
    ):
        connection.execute("CREATE TABLE earlier (a INTEGER PRIMARY KEY)")
        connection.commit()
        with pytest.raises(dbapi.OutcomeUnknown), connection:
            connection.execute("CREATE TABLE t (a INTEGER PRIMARY KEY)")
            cluster.partition({1, 2, 3}, {"client"}, one_way=True)
        cluster.heal()
