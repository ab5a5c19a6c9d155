"""The check finds each kind of damage, and its advice repairs it."""

from decimal import Decimal

import pytest

from argosy.sql.base.arrays import Array
from argosy.sql.base.datatypes.builtin.records import RowValue
from argosy.sql.integrity.check import check_databases
from argosy.sql.integrity.report import EXAMPLES_MAX
from argosy.sql.postgres.engine import PostgresEngine
from tests.sql.support.damage import store_rows
from tests.sql.support.postgres_client import PostgresClient


@pytest.fixture
def pg(run):
    client = PostgresClient(PostgresEngine(run.engine.database.router), run.wait)
    client("DROP TYPE IF EXISTS pair, mood; DROP DOMAIN IF EXISTS positive")
    return client


def check(pg, *progress):
    return pg.wait(check_databases(pg.engine.database, pg.engine.workspace, *progress))


def damage(pg):
    report = check(pg)
    assert not report.unchecked
    return {each.kind: each.count for each in report.damaged}


@pytest.mark.parametrize(
    ("column", "values", "expected", "repair"),
    [
        ("int NOT NULL CHECK (c + 1 > 0)", [1, None], ["not_null"], ""),
        ("int CHECK (c > 0)", [None, 0], ["check"], ""),
        ("int CHECK (1 / c > 0)", [1, 0], ["check"], ""),
        ("positive", [1, 0], ["invalid_value"], ""),
        ("mood", ["ok", "other"], ["invalid_value"], ""),
        ("varchar(2)", ["a ", "abc"], ["invalid_value"], ""),
        ("int REFERENCES t", [None, 7, 1], ["foreign_key"], ""),
        ("int, UNIQUE (id, c), FOREIGN KEY (id, c) REFERENCES t (id, c) MATCH FULL", [1, None], ["foreign_key"], ""),
        ("int UNIQUE DEFERRABLE", [5, 5, None, None], ["duplicate"], ""),
        ("int UNIQUE NULLS NOT DISTINCT DEFERRABLE", [None, None], ["duplicate"], ""),
        ("jsonb UNIQUE DEFERRABLE", ["[1]", "[1.0]"], ["duplicate"], ""),
        ("char(3) UNIQUE", ["a", "a  "], ["padding", "duplicate"], "DELETE FROM t WHERE c::text = 'a  '"),
        ("char(3) UNIQUE", ["a  "], ["padding"], "UPDATE t SET c = rtrim(c)"),
        ("pair[]", [Array([RowValue(("a  ", 1)), None])], ["padding"], "UPDATE t SET c = c::text::pair[]"),
        ("int GENERATED ALWAYS AS (id * 2) STORED", [2, 5], ["generated"], "UPDATE t SET c = DEFAULT"),
        (  # Release 0.5.0 has stored the first value, whose last place is wrong.
            "numeric(65, 30) GENERATED ALWAYS AS ((id * 100000000)::numeric(65, 30) / 3) STORED",
            [Decimal("33333333." + "3" * 29 + "0"), Decimal("66666666." + "6" * 29 + "7")],
            ["generated"],
            "UPDATE t SET c = DEFAULT",
        ),
    ],
)
def test_a_broken_constraint_is_found(pg, column, values, expected, repair):
    pg("CREATE DOMAIN positive AS int CHECK (VALUE > 0); CREATE TYPE mood AS ENUM ('ok')")
    pg(f"CREATE TYPE pair AS (a char(3), b int); CREATE TABLE t (id int PRIMARY KEY, c {column})")
    store_rows(pg, "t", list(enumerate(values, 1)))
    assert damage(pg) == dict.fromkeys(expected, 1)
    assert len(pg("TABLE t")) == len(values)
    pg(repair or "DELETE FROM t WHERE id = 2")
    assert damage(pg) == {}


@pytest.mark.parametrize("keys", ["(c)", "(upper(c)) WHERE id > 1", "(id) INCLUDE (c)", "(repeat(c, 900))"])
def test_an_index_is_compared_in_both_directions(pg, keys):
    pg(f"CREATE TABLE t (id int PRIMARY KEY, c text); CREATE UNIQUE INDEX ON t {keys}")
    pg("INSERT INTO t VALUES (1, 'a'), (2, 'b'), (3, NULL), (4, NULL)")
    assert damage(pg) == {}
    store_rows(pg, "t", [(5, "e")], in_table=False)
    assert damage(pg) == {"stray_entry": 1}
    store_rows(pg, "t", [(2, "changed"), (6, "f")], in_indexes=False)
    assert damage(pg) == {"stray_entry": 2, "missing_entry": 2}
    pg("REINDEX TABLE t")
    assert damage(pg) == {}


def test_a_row_under_another_key_is_found(pg):
    pg("CREATE TABLE t (id int PRIMARY KEY)")
    store_rows(pg, "t", [(1,)], key_suffix=b"x")
    assert damage(pg) == {"misplaced_row": 1}


def test_constraints_that_are_not_valid_promise_nothing(pg):
    pg("CREATE TABLE t (id int PRIMARY KEY, c int); INSERT INTO t VALUES (1, 0)")
    pg("ALTER TABLE t ADD CHECK (c > 0) NOT VALID, ADD FOREIGN KEY (c) REFERENCES t NOT VALID")
    assert damage(pg) == {}


@pytest.mark.parametrize("batch_size", [2], indirect=True)
def test_duplicates_are_found_among_keys_that_do_not_fit_into_memory(pg, batch_size):
    pg("CREATE TABLE t (id int PRIMARY KEY, c int UNIQUE)")
    store_rows(pg, "t", [(each, each % 150) for each in range(290)])
    stages = set()

    def progress(stage, rows):
        yield from ()
        stages.add(stage)

    findings = {each.kind: (each.count, len(each.examples)) for each in check(pg, progress).damaged}
    assert findings == dict.fromkeys(("missing_entry", "duplicate"), (140, EXAMPLES_MAX))
    assert "database argosy, table t (1 of 1), spilled keys of t_c_key" in stages


@pytest.mark.parametrize("batch_size", [2], indirect=True)
def test_writes_during_the_check_are_not_seen(pg, batch_size):
    pg("CREATE TABLE t (id int PRIMARY KEY, c int UNIQUE); INSERT INTO t SELECT n, n FROM generate_series(1, 9) n")
    writes = ["DROP TABLE t", "UPDATE t SET c = -c"]

    def progress(stage, rows):
        if writes:
            yield from pg.engine.session().execute(writes.pop())

    report = check(pg, progress)
    assert report.is_sound and report.rows == 9 and not writes
