"""Prepared statements, portals and cursors."""

import pytest

from argosy.sql.base.errors import SqlError
from argosy.sql.postgres import cursors
from argosy.sql.postgres.portals import PORTALS_MAX

pytestmark = pytest.mark.quick


@pytest.fixture
def pg(pg):
    pg("CREATE TABLE t (k integer PRIMARY KEY, v varchar(9)); INSERT INTO t SELECT g, 'a' FROM generate_series(1, 5) g")
    return pg


def test_types_are_known_before_any_value(pg):
    prepared = pg.prepare("s", "UPDATE t SET v = $2 WHERE k = $1 RETURNING k", (20,))
    assert (prepared.parameter_oids, prepared.columns) == ((20, 1043), ("k",))
    assert pg.execute("s", 1, None).rows == [(1,)]
    for name, text, state in (("s", "SELECT 1", "42P05"), ("", "SELECT 1; SELECT 2", "42601")):
        with pytest.raises(SqlError, match=state):
            pg.prepare(name, text)
    assert pg.prepare("", " -- nothing").parsed.statement is None


def test_dialects_do_not_share_plans(pg, run):
    text = "SELECT 1 UNION SELECT 2 INTERSECT SELECT 3"
    assert (pg(text), pg.wait(pg.engine.session().execute(text)).next_nowait() or [], run(text)) == ([(1,)], [], [])


@pytest.mark.parametrize("text", ["SELECT * FROM t WHERE k = $1", "DELETE FROM t WHERE k = $1 RETURNING *"])
def test_changed_result_type_is_refused_before_anything_is_written(pg, text):
    pg.prepare("s", text)
    pg("CREATE INDEX ON t (v)")
    assert pg.execute("s", 5).rows == [(5, "a")]
    pg("ALTER TABLE t ADD n integer")
    for _ in range(2):  # The second execution finds the new plan in the cache.
        with pytest.raises(SqlError) as caught:
            pg.execute("s", 1)
        assert (caught.value.state, caught.value.fields) == ("0A000", {"routine": "RevalidateCachedQuery"})
    assert pg.value("SELECT count(*) FROM t WHERE k = 1") == 1


def test_prepare_execute_and_deallocate(pg):
    pg("PREPARE p (bigint) AS UPDATE t SET v = $2 WHERE k <= $1")
    assert (pg("EXECUTE p (1 + 1, 'b')"), pg.error("EXECUTE p (1)").state) == ("UPDATE 2", "42601")
    assert pg("SELECT name, from_sql FROM pg_prepared_statements") == [("p", True)]
    assert (pg("DEALLOCATE ALL"), pg.error("EXECUTE p (1, 'c')").state) == ("DEALLOCATE ALL", "26000")


def test_portal_is_suspended_at_its_limit_and_ends_with_its_transaction(pg):
    session = pg.session
    pg("BEGIN")
    portal = session.bind("p", pg.prepare("", "SELECT k FROM t"), ())
    assert (pg.wait(session.execute(portal, 2)), portal.done) == ([(1,), (2,)], False)
    assert pg("FETCH 1 FROM p") == [(3,)]
    pg("COMMIT")
    assert pg.error("FETCH 1 FROM p").state == "34000"


@pytest.mark.parametrize("batch_size", [2], indirect=True)
@pytest.mark.parametrize("kept_bytes", [0, 1 << 20])
def test_fetch_in_every_direction(pg, batch_size, monkeypatch, kept_bytes):
    monkeypatch.setattr(cursors, "KEPT_BYTES_MAX", kept_bytes)
    pg("BEGIN; DECLARE c CURSOR FOR SELECT k FROM t")
    for direction, expected in (
        ("0", []), ("3", [1, 2, 3]), ("0", [3]), ("PRIOR", [2]), ("BACKWARD 5", [1]), ("NEXT", [1]), ("LAST", [5]),
        ("NEXT", []), ("NEXT", []), ("PRIOR", [5]), ("RELATIVE -2", [3]), ("ABSOLUTE -2", [4]), ("ABSOLUTE 9", []),
        ("BACKWARD ALL", [5, 4, 3, 2, 1]), ("ALL", [1, 2, 3, 4, 5]), ("-1", [5]), ("ABSOLUTE 0", []), ("FIRST", [1]),
    ):  # fmt: skip
        assert [k for (k,) in pg(f"FETCH {direction} FROM c")] == expected, direction
    assert (pg("MOVE 9 IN c"), pg("MOVE BACKWARD 2 IN c"), pg.answer("FETCH c").tag) == ("MOVE 4", "MOVE 2", "FETCH 1")
    assert pg.error("DECLARE d NO SCROLL CURSOR FOR TABLE t; FETCH 2 d; FETCH PRIOR d").state == "55000"


@pytest.mark.parametrize("batch_size", [2], indirect=True)
def test_cursor_ignores_later_writes_and_fails_only_at_its_bad_row(pg, batch_size):
    pg("BEGIN")
    pg("DECLARE c NO SCROLL CURSOR FOR SELECT k, v, 1 / (5 - k) FROM t WHERE k >= $1", 1)
    pg("FETCH c; UPDATE t SET v = 'b'; DELETE FROM t WHERE k = 3")
    assert pg("FETCH 3 c") == [(2, "a", 0), (3, "a", 0), (4, "a", 1)]
    assert pg.error("FETCH c").state == "22012"


@pytest.mark.parametrize("batch_size", [2], indirect=True)
def test_only_a_committed_cursor_with_hold_outlasts_its_transaction(pg, batch_size):
    pg("DECLARE held CURSOR WITH HOLD FOR SELECT k FROM t")
    pg("BEGIN; DECLARE undone CURSOR WITH HOLD FOR TABLE t; ROLLBACK; DROP TABLE t")
    pg("BEGIN; DECLARE kept CURSOR FOR SELECT 1; SAVEPOINT s; DECLARE gone CURSOR FOR SELECT 1; ROLLBACK TO s")
    assert pg("SELECT name FROM pg_cursors ORDER BY 1") == [("held",), ("kept",)]
    assert len(pg("ROLLBACK; FETCH ALL held")) == 5
    assert pg.error("CLOSE held; CLOSE held").state == "34000"


def test_portals_are_bounded(pg):
    prepared = pg.prepare("s", "SELECT 1")
    for number in range(PORTALS_MAX):
        pg.session.bind(f"p{number}", prepared, ())
    with pytest.raises(SqlError, match="54000"):
        pg.session.bind("last", prepared, ())


def test_insert_into_a_table_without_a_key_soon_stops_scanning_for_its_last_row(pg, monkeypatch):
    pg("CREATE TABLE h (n integer); INSERT INTO h VALUES (1), (2), (3)")
    pg("ALTER TABLE h ALTER n TYPE text USING n::text")  # The new storage has rows, but its counter starts again.
    pg("BEGIN; DELETE FROM h WHERE n > '0'; INSERT INTO h VALUES ('undone'); ROLLBACK")
    pg("INSERT INTO h VALUES ('4')")
    monkeypatch.setattr("argosy.sql.executor.generation.keys.last_key", None)
    assert pg("INSERT INTO h VALUES ('5'), ('6'); TABLE h") == [(str(each),) for each in range(1, 7)]


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize(
    "call", ["SELECT repack()", "COPY (SELECT repack()) TO STDOUT", "EXECUTE echo(repack())", "TABLE repacked"]
)
def test_a_cursor_does_not_see_the_later_writes_of_a_function(pg, call):
    pg("CREATE TABLE parcel (id int PRIMARY KEY, weight int); INSERT INTO parcel SELECT generate_series(1, 5000), 1")
    pg("""BEGIN; PREPARE echo (int) AS SELECT $1;
        CREATE FUNCTION repack() RETURNS int LANGUAGE sql
            AS 'UPDATE parcel SET weight = weight + 1 WHERE id = 5000 RETURNING weight';
        CREATE VIEW repacked AS SELECT repack()""")
    pg("DECLARE walk CURSOR FOR SELECT id, weight FROM parcel ORDER BY id")
    pg(call)
    assert pg("MOVE 4999 IN walk; FETCH ALL FROM walk") == [(5000, 1)]
    assert pg("SELECT weight FROM parcel WHERE id = 5000") == [(2,)]
