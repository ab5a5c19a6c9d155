"""The table functions `argosy_keys` and `argosy_mapping`, in both dialects."""

import json
import pickle
from datetime import UTC, date, datetime
from decimal import Decimal
from uuid import UUID

import cbor2
import pytest
from hypothesis import given
from hypothesis import strategies as st

from argosy.sql.base import json_text
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import BATCH_ROWS
from argosy.sql.parser.stored import parse_stored_program
from argosy.sql.session.session import SqlEngine
from argosy.sql.storage.login_settings import LoginSettings
from argosy.sql.storage.user_keys import KeyScan, key_text, value_json
from tests.sql.support.postgres_client import PostgresClient
from tests.sql.support.sync_session import SyncSession, expect_error


@pytest.fixture(scope="module")
def module_session(database):
    return SyncSession(SqlEngine(database.router), database.runner.run)


@pytest.fixture
def db(database):
    """Yield the key-value API on the database of `run` and `pg`."""
    yield database
    database.delete_range(prefix="")


@pytest.fixture(autouse=True)
def without_functions(pg):
    pg("DROP FUNCTION IF EXISTS f, g")


@pytest.fixture(params=["argosy", "postgres"])
def sql(request, run, pg):
    return run if request.param == "argosy" else pg


def test_keys_come_in_order_with_their_values_as_json(sql, db):
    db.batch({"a/1": '{"n":1.50}', "a/2": "hello", "a/3": b"\xff", "b": "7", b"\xff\x00": ""}.items())
    db.mapping("m")[7] = -22  # Its CBOR is the JSON for 5.
    assert sql("SELECT key, value FROM argosy_keys()") == [
        ("a/1", '{"n": 1.50}'), ("a/2", '"hello"'), ("a/3", None), ("b", "7"), ("mapping:m[7]", None), ("0xff00", '""'),
    ]  # fmt: skip
    assert sql("SELECT * FROM argosy_keys('b')") == [("b", "7", b"b", b"7")]
    for arguments, count in {
        "'a/'": 3,
        "'a/2', 'b'": 2,
        "'b', NULL": 3,
        "NULL, 'a/2'": 1,
        "'b', 'a'": 0,
        "NULL": 0,
    }.items():
        assert sql(f"SELECT count(*) FROM argosy_keys({arguments})") == [(count,)], arguments
    assert sql("SELECT k.key FROM argosy_keys('b') b, argosy_keys(b.key_bytes) k") == [("b",)]
    joined = "SELECT g, key FROM generate_series(2, 4) g LEFT JOIN argosy_keys('a/' || g) k ON true"
    assert sql(joined) == [(2, "a/2"), (3, "a/3"), (4, None)]
    assert sql("SELECT g FROM generate_series(3, 4) g WHERE EXISTS (SELECT 1 FROM argosy_keys('a/' || g))") == [(3,)]


def test_items_of_a_mapping_are_decoded_with_its_recorded_codec(sql, db):
    db.mapping("c").update({None: None, b"\x01": -22, "pear": {"n": (1, 0.5)}, 7: "x", ("eu", date(2026, 1, 2)): []})
    db.mapping("j", codec="json")[UUID(int=1)] = 5
    assert sql("SELECT key, value FROM argosy_mapping('c')") == [
        (None, "null"), ("\\x01", "-22"), ("pear", '{"n": [1, 0.5]}'), ("7", '"x"'), ('["eu", "2026-01-02"]', "[]"),
    ]  # fmt: skip
    assert sql("SELECT key, value FROM argosy_mapping('j')") == [(str(UUID(int=1)), "5")]
    assert sql("SELECT * FROM argosy_mapping('missing')") == sql("SELECT * FROM argosy_mapping(NULL)") == []


def test_exists_reads_a_mapping_once(sql):
    query = "SELECT g FROM t WHERE EXISTS (SELECT 1 FROM argosy_mapping('m') WHERE key = g)"
    sql("CREATE TABLE t (g TEXT)")
    assert "semi join" in str(sql(f"EXPLAIN {query}"))


def test_no_codec_is_guessed_and_no_stored_code_runs(sql, db, tmp_path):
    class Attack:
        def __reduce__(self):
            return (tmp_path / "ran").touch, ()

    db.put(b"\xfe\x20old\x00\x20k\x00", "5")  # as the previous release wrote it
    with pytest.raises(SqlError, match=r"55000.*codec of mapping 'old' is not recorded"):
        sql("SELECT * FROM argosy_mapping('old')")
    assert sql("SELECT value FROM argosy_mapping('old', 'json')") == [("5",)]
    db.put(b"\xfe\x20old\x00\x20k\x00", stored := pickle.dumps(Attack()))
    db.set_codec("old", type("Codec", (), {"dumps": staticmethod(repr), "loads": staticmethod(repr)}))
    assert sql("SELECT value, value_bytes FROM argosy_mapping('old')") == [(None, stored)]
    with pytest.raises(SqlError, match=r"22023.*'custom', not 'cbor'"):
        sql("SELECT value FROM argosy_mapping('old', 'cbor')")
    db.set_codec("old", None)
    for codec in "cbor", "json":
        assert sql(f"SELECT value, value_bytes FROM argosy_mapping('old', '{codec}')") == [(None, stored)]
    assert not (tmp_path / "ran").exists()


@pytest.mark.parametrize(
    ("value", "expected"),
    [
        ({10, 9, "a"}, '[9, 10, "a"]'),
        ({1: b"a", None: Decimal("1.50")}, '{"1": "\\\\x61", "null": 1.50}'),
        ([datetime(2026, 1, 2, tzinfo=UTC), float("-inf"), True], '["2026-01-02T00:00:00+00:00", "-Infinity", true]'),
        (cbor2.CBORTag(27, ["timedelta", 1]), '"1 day"'),
        ({1: 1, "1": 2}, None),
        (Decimal("1e999999999"), None),
        (cbor2.CBORTag(27, ["eval", "1"]), None),
        (json.loads("[" * 101 + "]" * 101), None),
    ],
)
def test_values_that_json_lacks(value, expected):
    assert value_json(b"", cbor2.dumps(value), "cbor") == expected


@given(st.binary(max_size=12), st.sampled_from(["plain", "cbor", "json"]))
def test_any_bytes_decode_to_canonical_json_or_null(data, codec):
    (key_text(b"\xfe\x20m\x00" + data, codec) or "").encode()
    value = value_json(b"k", data, codec)
    assert value is None or json_text.to_jsonb(value) == value


@pytest.mark.parametrize(
    ("text", "state"),
    [
        ("SELECT * FROM argosy_keys(1)", "42883"),
        ("SELECT * FROM argosy_keys('a', 'b', 'c')", "42883"),
        ("SELECT * FROM argosy_mapping()", "42883"),
        ("SELECT * FROM argosy_mapping('m', 'pickle')", "22023"),
        (f"SELECT * FROM argosy_mapping('{'m' * 5000}')", "54000"),
        ("SELECT argosy_keys('a')", "0A000"),
    ],
    ids=lambda each: each[:50],
)
def test_bad_calls_are_refused(run, pg, text, state):
    assert expect_error(run, text).state == pg.error(text).state == state


def test_a_long_scan_is_read_in_pages_from_one_snapshot(run, pg, db, monkeypatch):
    db.batch({f"k{each:05}": "1" for each in range(3 * BATCH_ROWS)}.items())
    assert max(run.batch_sizes("SELECT key FROM argosy_keys('k')")) <= BATCH_ROWS
    last = "SELECT key, ordinality FROM argosy_keys('k') WITH ORDINALITY ORDER BY 2 DESC LIMIT 1"
    assert pg(last) == [(f"k{3 * BATCH_ROWS - 1:05}", 3 * BATCH_ROWS)]
    pg("BEGIN; DECLARE c CURSOR WITH HOLD FOR SELECT key FROM argosy_keys('k'); FETCH c")
    result = run.wait(run.session.execute("SELECT key FROM argosy_keys('k')", ()))
    rows = run.wait(result.next())
    db.put("kz", "late")
    pg("COMMIT")
    while not result.exhausted:
        rows += run.wait(result.next()) or []
    assert len(rows) == len(pg("FETCH ALL c")) + 1 == 3 * BATCH_ROWS
    pages, next_page = [], KeyScan.next_page
    monkeypatch.setattr(KeyScan, "next_page", lambda *arguments: pages.append(1) or next_page(*arguments))
    assert (run("SELECT key FROM argosy_keys('k') LIMIT 1"), pages) == ([("k00000",)], [1])


def test_a_transaction_conflicts_with_a_change_of_the_keys_that_it_has_read(sql, run, db):
    sql("CREATE TABLE copies (k TEXT PRIMARY KEY)")
    sql("BEGIN")
    assert sql("SELECT * FROM argosy_keys('k')") == []
    db.put("k", "1")
    assert sql("SELECT * FROM argosy_keys('k')") == []
    run.new_session()("SELECT * FROM copies")  # The transaction can no longer commit before the put.
    with pytest.raises(SqlError, match="40001"):
        sql("INSERT INTO copies VALUES ('none')")
        sql("COMMIT")
    sql("INSERT INTO copies SELECT key FROM argosy_keys('k')")
    assert sql("SELECT * FROM copies") == [("k",)]


@pytest.mark.parametrize("volatility", ["VOLATILE", "STABLE", "IMMUTABLE"])
def test_views_and_functions_read_the_present_keys(run, pg, db, volatility):
    query = "SELECT count(*) FROM argosy_keys('k')"
    pg(f"CREATE VIEW v AS {query}; CREATE FUNCTION f() RETURNS bigint {volatility} LANGUAGE sql AS $${query}$$")
    pg(f"CREATE FUNCTION g() RETURNS bigint {volatility} LANGUAGE plpgsql AS $$BEGIN RETURN ({query}); END$$")
    pg = PostgresClient(pg.engine, pg.wait, LoginSettings(True))
    pg("BEGIN ISOLATION LEVEL READ COMMITTED")
    for count in range(3):
        assert pg("SELECT *, f(), g() FROM v") == [(count,) * 3]
        assert [pg(each) for each in (query, "SELECT f()", "SELECT g()")] == [run("SELECT * FROM v")] * 3
        db.put(f"k{count}", "1")
    pg("COMMIT")
    assert "argosy_keys('k'" in pg.value("SELECT pg_get_viewdef('v')")


@pytest.mark.parametrize(
    "template",
    [
        "CREATE TABLE u (a bigint CHECK (a > {}))",
        "CREATE TABLE u (a bigint, b bigint GENERATED ALWAYS AS (a + {}) STORED)",
        "CREATE INDEX ON t ((a + {}))",
        "CREATE INDEX ON t (a) WHERE a > {}",
        "ALTER TABLE t ADD COLUMN b bigint DEFAULT {}",
    ],
)
def test_no_stored_definition_depends_on_keys(run, pg, template):
    pg("CREATE TABLE t (a bigint); INSERT INTO t VALUES (1)")
    pg("CREATE FUNCTION f() RETURNS bigint IMMUTABLE LANGUAGE sql AS 'SELECT count(*) FROM argosy_keys()'")
    for value in ("(SELECT count(*) FROM argosy_keys())", "length(argosy_keys())", "f()"):
        for session in (run, pg):
            with pytest.raises(SqlError, match=r"0A000|42P17|42883"):
                session(template.replace("ON t", "i ON t").format(value))


def test_stored_code_that_reads_keys_counts_as_using_tables():
    assert parse_stored_program("sql", "SELECT count(*) FROM argosy_keys()", "f", (), "value").uses_tables


def test_a_stored_function_of_the_same_name_is_reached_through_its_schema(pg):
    pg("CREATE FUNCTION argosy_keys() RETURNS SETOF int LANGUAGE sql AS 'SELECT 5'")
    pg("CREATE VIEW own AS SELECT * FROM public.argosy_keys(); CREATE VIEW built_in AS SELECT * FROM argosy_keys()")
    assert (pg("TABLE own"), pg("TABLE built_in")) == ([(5,)], [])
    pg("DROP FUNCTION argosy_keys CASCADE")
