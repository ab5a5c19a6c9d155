"""Random schema changes between writes, compared with sqlite3."""

import sqlite3
from contextlib import closing
from random import Random

import pytest

from argosy.sql.base.errors import SqlError


def random_statement(rng, columns, step):
    """Return a statement that both databases accept, unless it violates a constraint. Updates `columns`."""
    column, number, roll = rng.choice(columns), rng.randrange(6), rng.random()
    if roll < 0.45:
        return f"INSERT INTO t (k, {column}) VALUES ({step}, {rng.choice((number, 'NULL'))})"
    if roll < 0.6:
        return f"UPDATE t SET {column} = {number} WHERE k = {rng.randrange(step + 1)}"
    if roll < 0.65:
        return f"DELETE FROM t WHERE {column} = {number}"
    if roll < 0.75:
        columns.append(f"c{step}")
        return f"ALTER TABLE t ADD COLUMN c{step} INTEGER DEFAULT {rng.choice((number, 'NULL'))}"
    if roll < 0.82:
        columns[columns.index(column)] = f"r{step}"
        return f"ALTER TABLE t RENAME COLUMN {column} TO r{step}"
    if roll < 0.9 and len(columns) > 2:
        return f"ALTER TABLE t DROP COLUMN {columns.pop(rng.randrange(2, len(columns)))}"
    first, second = rng.sample(columns[:2], 2)
    key = rng.choice((first, f"{first} DESC, {second}", f"({first} + {second})"))
    return f"CREATE {rng.choice(('', 'UNIQUE'))} INDEX i{step} ON t ({key}) {rng.choice(('', f'WHERE {first} > 2'))}"


def outcome(execute, statement):
    try:
        execute(statement)
    except (SqlError, sqlite3.IntegrityError) as error:
        return getattr(error, "state", "23505")
    return "ok"


@pytest.mark.sampled(every=4, first=1)
@pytest.mark.skipif(sqlite3.sqlite_version_info < (3, 35), reason="DROP COLUMN needs SQLite 3.35")
@pytest.mark.parametrize("seed", range(2))
@pytest.mark.parametrize("batch_size", [None, 3], indirect=True)
def test_results_agree_after_each_change(run, seed, batch_size):
    rng, columns = Random(seed), ["a", "b"]
    with closing(sqlite3.connect(":memory:", isolation_level=None)) as reference:
        for execute in (run, reference.execute):
            execute("CREATE TABLE t (k INTEGER PRIMARY KEY, a INTEGER, b INTEGER DEFAULT 1)")
            execute("CREATE VIEW v (x, n) AS SELECT a + b, count(*) FROM t GROUP BY a + b")
        for step in range(70):
            statement = random_statement(rng, columns, step)
            assert outcome(run, statement) == outcome(reference.execute, statement), statement
            first, second = columns[:2]
            condition = rng.choice((f"{first} = 3", f"{second} > 2", f"{first} + {second} = 4", "k >= 0"))
            for query in (f"SELECT * FROM t WHERE {condition} ORDER BY k", "SELECT * FROM v ORDER BY x"):
                assert run(query) == reference.execute(query).fetchall(), (statement, query)
    run.verify_indexes("t")
