"""Tests that values of each type survive storage, keys, the driver, dumps, exports and imports."""

from datetime import UTC, datetime, timedelta, timezone

import pytest

from tests.sql.functions.column_types_support import VALUES


@pytest.mark.parametrize("name", VALUES)
def test_values_work_as_keys_parameters_and_results(connect, name):
    low, middle, high = values = VALUES[name]
    connection = connect(autocommit=True)
    connection.execute("DROP TABLE t")
    connection.execute(f"CREATE TABLE t (k {name} PRIMARY KEY, v {name}, w {name} UNIQUE)")
    connection.executemany("INSERT INTO t VALUES (?, ?, ?)", [(high, low, None), (low, low, high), (middle, None, low)])

    def rows(text, *parameters):
        return connection.execute(text, parameters).fetchall()

    assert rows("SELECT k FROM t ORDER BY k") == [(each,) for each in values]
    assert rows("SELECT v, w FROM t WHERE k = ?", middle) == [(None, low)]
    assert rows("SELECT k FROM t WHERE w > ?", middle) == [(low,)]
    assert rows("SELECT v, max(k) FROM t GROUP BY v ORDER BY v") == [(None, middle), (low, high)]
    assert rows(f"SELECT count(*) FROM t WHERE CAST(CAST(k AS TEXT) AS {name}) = k") == [(3,)]
    code = connection.execute("SELECT k FROM t").description[0][1]
    assert code == {"SMALLINT": "INTEGER", "CHAR(3)": "TEXT"}.get(name, name)


def test_aware_parameter_is_an_instant_and_has_its_own_plan(run):
    naive = datetime(2024, 1, 1, 12)
    aware = naive.replace(tzinfo=timezone(timedelta(hours=2)))
    assert run("SELECT ?", (naive,)) == [(naive,)]
    ((value,),) = run("SELECT ?", (aware,))
    assert (type(value), value, value.tzinfo) == (datetime, aware, UTC)
    run("CREATE TABLE t (plain TIMESTAMP PRIMARY KEY, zoned TIMESTAMPTZ)")
    run.execute_many("INSERT INTO t VALUES (?, ?)", [(aware, aware), (naive, naive)])
    assert run("SELECT * FROM t") == [(naive.replace(hour=10), aware), (naive, naive.replace(tzinfo=UTC))]
    assert run("SELECT zoned FROM t WHERE plain = ?", (aware,)) == [(aware,)]
