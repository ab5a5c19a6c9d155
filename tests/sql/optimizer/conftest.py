"""The tables of the optimizer tests."""

import pytest


@pytest.fixture
def table(run):
    run("CREATE TABLE t (k INTEGER PRIMARY KEY, a INTEGER, b TEXT, c REAL, u INTEGER UNIQUE)")
    run("CREATE INDEX by_a ON t (a)")
    run("CREATE INDEX by_ab ON t (a, b)")
    run("CREATE INDEX by_c ON t (c)")
    run("CREATE TABLE w (x INTEGER, y INTEGER, z TEXT, PRIMARY KEY (x, y))")
    run("CREATE INDEX by_z ON w (z)")
    rows = [
        (k, k % 5 if k % 7 else None, f"b{k % 3}", None if k % 4 == 0 else k / 2, k * 2 if k % 9 else None)
        for k in range(40)
    ]
    run.execute_many("INSERT INTO t VALUES (?, ?, ?, ?, ?)", rows)
    run.execute_many("INSERT INTO w VALUES (?, ?, ?)", [(k % 6, k, f"b{k % 4}") for k in range(30)])
    return run
