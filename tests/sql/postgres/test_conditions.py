"""Conditions whose parameters decide how much of a table is read, and lists that share a plan."""

import re

import pytest

from argosy.sql.base.errors import SqlError
from argosy.sql.optimizer.estimates.knowledge import Knowledge
from argosy.sql.postgres import statements
from argosy.sql.session import planning

INT2, INT4, TEXT, NUMERIC = 21, 23, 25, 1700


@pytest.fixture
def table(pg):
    pg("CREATE TABLE t (id int PRIMARY KEY, name text, r real, c char(4), v varchar(4), doc jsonb, day date, a int[])")
    pg("""INSERT INTO t SELECT n, 'n' || n, n / 10.0, nullif(n, 3), n, to_jsonb(n), date '2020-01-01' + n, ARRAY[n]
        FROM generate_series(1, 600) n""")
    pg("CREATE INDEX ON t (name); CREATE INDEX ON t USING gin (a); ANALYZE t")
    return pg


def keys_read(pg, text, *values):
    (summary,) = pg(f"EXPLAIN ANALYZE {text}", *values)[-1]
    return int(re.search(r"(\d+) keys? read", summary.replace(",", ""))[1])


def test_subqueries_with_expressions_that_may_fail_become_joins(table):
    table("CREATE FUNCTION odd(n int) RETURNS bool STABLE LANGUAGE plpgsql AS 'BEGIN RETURN n % 2 = 1; END'")
    for text, count in [
        ("WHERE id IN (SELECT u.id + 1 FROM t u WHERE u.r < t.r)", 599),
        ("WHERE EXISTS (SELECT FROM t u WHERE u.r = t.r AND odd(u.id) AND initcap(u.name) > '')", 300),
        (", LATERAL (SELECT FROM t u WHERE u.r = t.r AND u.id * 2 > 600) s", 300),
        (", LATERAL (SELECT u.id + 1 AS n FROM t u WHERE u.r = t.r) s WHERE n - 1 = t.id", 600),
        ("LEFT JOIN LATERAL (SELECT u.id * 2 FROM t u WHERE u.r = t.r) s ON true", 600),
    ]:
        shown = str(table(f"EXPLAIN SELECT * FROM t {text}"))
        assert "join" in shown and "outer t." not in shown, shown
        assert len(table(f"SELECT * FROM t {text}")) == count


def test_the_ranges_evaluate_expressions_around_a_stable_subquery(table):
    table("CREATE FUNCTION seven() RETURNS int STABLE LANGUAGE plpgsql AS 'BEGIN RETURN 7; END'")
    for text, value in [
        ("SELECT (SELECT count(*) FROM t WHERE id % 10 = (SELECT seven()))", 60),
        ("SELECT (SELECT count(*) FROM t WHERE seven() = 7 AND id % 10 = 7)", 60),
        ("SELECT max(id + (SELECT seven())) FROM t", 607),
    ]:
        assert "pushed" in str(table(f"EXPLAIN {text}")), table(f"EXPLAIN {text}")
        assert table.value(text) == value


def test_few_keys_are_read(table):
    for text, values, keys in [
        ("SELECT count(*) FROM t WHERE 1 = 0", (), 0),
        ("SELECT * FROM t a LEFT JOIN t b ON 1 = 0 WHERE a.id = 1", (), 1),
        ("SELECT * FROM t a JOIN t b USING (r) WHERE $1", (False,), 0),
        ("SELECT * FROM (SELECT * FROM t ORDER BY r LIMIT 5) s WHERE NULL", (), 0),
        ("SELECT * FROM t WHERE $1::int IS NULL OR id = $1", (5,), 2),
        ("SELECT * FROM t WHERE name LIKE $1", ("n123%",), 2),
        ("SELECT * FROM t WHERE name LIKE $1", ("%123",), 600),
        ("SELECT id FROM t WHERE name LIKE $1 AND name > 'n98'", ("%9",), 1),
        ("SELECT * FROM t, LATERAL (SELECT name AS n FROM t u WHERE u.id = t.id) s WHERE n = 'n7'", (), 2),
        ("SELECT * FROM t, LATERAL (SELECT u.id * 2 FROM t u WHERE u.id = t.id AND u.name = 'n7') s", (), 2),
        ("SELECT * FROM t WHERE EXISTS (SELECT FROM t u WHERE u.id = 7 AND t.a @> ARRAY[u.id])", (), 3),
    ]:
        assert keys_read(table, text, *values) == keys, text


def test_the_plan_for_one_value_is_right_for_all(table, monkeypatch):
    monkeypatch.setattr(Knowledge, "is_set", lambda self, value: True)
    monkeypatch.setattr(Knowledge, "can_pass", lambda self, condition: "is_null" not in str(condition))
    optional = "SELECT count(r) FROM t WHERE $1::int IS NULL OR id = $1"
    assert [table.value(optional, each) for each in (5, None, 0)] == [1, 600, 0]
    like = "SELECT count(*) FROM t WHERE name LIKE $1"
    assert [table.value(like, each) for each in ("n12%", "%", "_1", "", None, "\\n1")] == [11, 600, 1, 0, 0, 1]
    assert table("SELECT id FROM t WHERE id < 0 AND 1 / $1 > 0", 0) == []
    with pytest.raises(SqlError, match="division by zero"):
        table("SELECT id FROM t WHERE 1 / $1 > 0", 0)


def listed(count, item="${}"):
    return ", ".join(item.format(number) for number in range(2, count + 2))


def test_lists_of_any_length_share_a_plan(table, monkeypatch):
    plans, prepare = [], planning.prepare
    monkeypatch.setattr(planning, "prepare", lambda *arguments: plans.append(1) or prepare(*arguments))
    for count in range(20, 30):
        text = f"SELECT id FROM t WHERE id > $1 AND id IN ({listed(count)}) ORDER BY id DESC LIMIT ${count + 2}"
        assert table(text, 3, *range(count), 2) == [(count - 1,), (count - 2,)]
    assert len(plans) <= 3


def test_a_packed_list_means_the_same(table, monkeypatch):
    def outcome(text, oids, values):
        prepared = table.prepare("", text, oids)
        return bool(prepared.parsed.packed), prepared.parameter_oids, table.execute("", 9, *values)

    for column, item, oids, values in [
        ("id", "${}", (INT2, INT4), ("1", "70000")),
        ("id", "${}", (NUMERIC,) * 2, ("1.0", "2.5")),
        ("id", "CAST(${} AS int)", (TEXT,) * 2, ("1", None)),
        ("r", "${}", (NUMERIC,) * 2, ("0.1", "0.3")),
        ("c", "${}", (TEXT,) * 2, ("1 ", "2")),
        ("c", "${}", (0, 0), ("1 ", None)),
        ("v", "${}::varchar(1)", (0, 0), ("12", "4")),
        ("doc", "${}", (0, 0), ("1.0", "2")),
        ("day", "${}::timestamptz", (0, 0), ("2020-01-02", "2020-01-03 01:00")),
        ("a", "${}", (0, 0), ("{1}", "{2,3}")),
    ]:
        arguments = f"SELECT {column} IN ({listed(20, item)}) FROM t WHERE id < $1", (0, *oids * 10), values * 10
        is_packed, *packed = outcome(*arguments)
        with monkeypatch.context() as patch:
            patch.setattr(statements, "SHORT_LIST_ITEMS", 100)
            assert outcome(*arguments) == (False, *packed), column
        assert is_packed == (column != "a")


def test_the_ranges_search_an_array(table):
    text = "SELECT count(*) FROM t WHERE v <> ALL ($1)"
    arrays = "{1,2}", "{}", "{1,NULL}", None, str(set(range(300)))
    assert [table.value(text, each) for each in arrays] == [598, 600, 0, 0, 301]
    assert "pushed down: filter" in str(table(f"EXPLAIN {text}", "{1}"))


@pytest.mark.parametrize(
    "source",
    [
        "(SELECT doc ->> 'ref' AS ref FROM events JOIN kinds ON kinds.id = kind) s WHERE ref::int = 5",
        "kinds, LATERAL (SELECT doc FROM events WHERE kind = kinds.id) s WHERE (doc ->> 'ref')::int = 5",
    ],
)
def test_a_cast_sees_only_the_rows_of_its_subquery(pg, source):
    pg("CREATE TABLE kinds (id int PRIMARY KEY); INSERT INTO kinds VALUES (1)")
    pg("CREATE TABLE events (kind int, doc jsonb); CREATE INDEX ON events ((doc ->> 'ref'))")
    pg("""INSERT INTO events VALUES (1, '{"ref": "5"}'), (2, '{"ref": "x"}')""")
    assert pg.value(f"SELECT count(*) FROM {source}") == 1
