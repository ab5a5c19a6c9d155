"""COPY FROM STDIN and COPY TO STDOUT."""

import pytest

from argosy.sql.base.errors import SqlError
from argosy.sql.storage.login_settings import LoginSettings
from argosy.sql.storage.unpublished.storage import LoadLimits
from tests.sql.support.postgres_client import PostgresClient, simple_query

COLUMNS = "k integer PRIMARY KEY, v varchar(9), at timestamptz, a integer[], n numeric(4, 1)"


def copy_in(pg, text, *pieces):
    return pg.answers(text, pieces)[-1].tag


@pytest.mark.parametrize("options", ["", "(FORMAT csv, HEADER)", "(FORMAT binary)", "(ENCODING 'latin1', NULL 'nil')"])
def test_round_trip_byte_by_byte(pg, options):
    pg(f"CREATE TABLE t ({COLUMNS}); CREATE TABLE u ({COLUMNS}); SET TIME ZONE 'Asia/Tokyo'")
    pg("""INSERT INTO t VALUES (1, E'é\\t,"\\n', '2024-01-01', '{1,NULL}', 1.25), (2, '', NULL, NULL, NULL)""")
    answer = pg.answer(f"COPY t TO STDOUT {options}")
    pieces = [answer.data[at : at + 1] for at in range(len(answer.data))]
    assert (answer.tag, copy_in(pg, f"COPY u FROM STDIN {options}", *pieces)) == ("COPY 2", "COPY 2")
    assert pg.text("TABLE u") == pg.text("TABLE t")


def test_defaults_identities_and_generated_columns(pg):
    pg("CREATE TABLE t (k int GENERATED ALWAYS AS IDENTITY, n int, twice int GENERATED ALWAYS AS (2 * n) STORED)")
    copy_in(pg, "COPY t (n) FROM STDIN", b"3\n")
    copy_in(pg, "COPY t FROM STDIN (FORMAT csv)", b"7,4\n\\.\n")
    assert pg.answer("COPY t TO STDOUT").data == b"1\t3\n7\t4\n"
    assert pg.answer("COPY (DELETE FROM t RETURNING twice) TO STDOUT").data == b"6\n8\n"


@pytest.mark.parametrize(
    ("data", "state", "context"),
    [
        (b"1\ta\nx\tb\n", "22P02", 'COPY t, line 2, column k: "x"'),
        (b"1\ttoo long\n", "22001", 'COPY t, line 1, column v: "too long"'),
        (b"1\ta\n2\n", "22P04", "COPY t, line 2"),
        (b"1\ta\n1\tb\n", "23505", "COPY t"),
        (b"1\t\\N\n", "23502", "COPY t"),
        (b"1\t\xff\n", "22021", "COPY t, line 0"),
    ],
)
def test_bad_data_loads_nothing(pg, data, state, context):
    pg("CREATE TABLE t (k integer PRIMARY KEY, v varchar(3) NOT NULL)")
    with pytest.raises(SqlError) as caught:
        copy_in(pg, "COPY t FROM STDIN", data)
    assert (caught.value.state, caught.value.fields["context"], pg("TABLE t")) == (state, context, [])


@pytest.mark.parametrize("opening", ["", "TRUNCATE t; "])
def test_large_copy_uses_unpublished_storage(pg, run, monkeypatch, opening):
    monkeypatch.setattr(pg.engine, "load_limits", LoadLimits(spill_bytes=20_000, inline_bytes=100, delete_keys=200))
    monkeypatch.setattr("argosy.txn.client.spill.writes.LARGE_TRANSACTION_KEYS_MAX", 2_500)
    monkeypatch.setattr(pg.engine.database, "limits", pg.engine.database.limits._replace(keys=2_500))
    pg("CREATE TABLE t (k integer PRIMARY KEY, v text UNIQUE)")
    storage = pg.value("SELECT 't'::regclass::oid"), pg.engine.schemas.latest.version
    lines = [f"{each}\tv{each}\n".encode() for each in range(3_000)]
    assert copy_in(pg, f"{opening}COPY t FROM STDIN", *lines) == "COPY 3000"
    assert list(run.verify_indexes("t").values()) == [3_000]
    assert pg.value("SELECT 't'::regclass::oid") == storage[0] and pg.engine.schemas.latest.version != storage[1]


def test_row_may_reference_a_much_later_one(pg, monkeypatch):
    monkeypatch.setattr(pg.engine, "load_limits", LoadLimits(delete_keys=10))
    monkeypatch.setattr("argosy.sql.postgres.copying.INSERT_ROWS", 10)
    pg("CREATE TABLE t (k integer PRIMARY KEY, parent integer REFERENCES t)")
    assert copy_in(pg, "COPY t FROM STDIN", *[f"{each}\t49\n".encode() for each in range(50)]) == "COPY 50"


def test_lone_copy_is_retried_after_a_conflict(pg):
    pg("CREATE TABLE t (k integer PRIMARY KEY)")
    session = pg.session

    def copy():
        portal = session.open(session.parse("COPY t FROM STDIN")[0])
        yield from session.execute(portal, 0, last=True)
        yield from session.copy_data(portal, b"1\n2")
        yield from simple_query(pg.connect().session, "CREATE TABLE other (k integer)")
        yield from session.copy_done(portal)
        return portal.tag(0)

    assert (pg.wait(copy()), pg("TABLE t")) == ("COPY 2", [(1,), (2,)])


@pytest.mark.parametrize("is_new_table", [False, True])
def test_a_stable_default_sees_no_row_of_its_copy(pg, monkeypatch, is_new_table):
    monkeypatch.setattr("argosy.sql.postgres.copying.INSERT_ROWS", 2)
    pg("BEGIN; CREATE TABLE lap (id int PRIMARY KEY, seen bigint)" + ("" if is_new_table else "; COMMIT; BEGIN"))
    pg("""CREATE FUNCTION laps() RETURNS bigint STABLE LANGUAGE sql AS 'SELECT count(*) FROM lap';
        ALTER TABLE lap ALTER seen SET DEFAULT laps()""")
    pg.answers("COPY lap (id) FROM STDIN", [b"1\n2\n3\n4\n5\n"])
    pg.answers("COPY lap (id) FROM STDIN", [b"6\n7\n8\n"])
    assert pg("SELECT seen FROM lap ORDER BY id") == [(0,)] * 5 + [(5,)] * 3


def test_a_stable_default_keeps_the_snapshot_of_the_copy(pg):
    pg(
        "CREATE TABLE rates (n int);"
        " CREATE FUNCTION rate() RETURNS bigint STABLE LANGUAGE sql AS 'SELECT count(*) FROM rates'"
    )
    pg("CREATE TABLE priced (k int, rate bigint DEFAULT rate())")
    session = PostgresClient(pg.engine, pg.wait, LoginSettings(postgres_defaults=True)).session
    portal = session.open(session.parse("COPY priced (k) FROM STDIN")[0])
    pg.wait(session.execute(portal, 0, True))
    pg("INSERT INTO rates VALUES (1); CREATE TABLE unrelated ()")
    pg.wait(session.copy_data(portal, b"1\n2\n"))
    pg.wait(session.copy_done(portal))
    assert pg("TABLE priced") == [(1, 0), (2, 0)]
