"""Bulk statements work on whole batches, so the SQL layer makes no Python call for each of their rows."""

import cProfile
import pstats

import pytest

ROWS = 2_000
LAYERS = ("sql/executor/", "sql/storage/", "sql/base/datatypes/")


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize(
    "statement",
    [
        "INSERT INTO child SELECT k, name, 1.5, DATE '2024-02-29' FROM t",
        "CREATE UNIQUE INDEX again ON t (name)",
        "UPDATE t SET n = k",
        "DELETE FROM t WHERE k > 0",
    ],
)
def test_no_function_is_called_for_each_row(run, statement):
    run("CREATE TABLE t (k INTEGER PRIMARY KEY, name TEXT UNIQUE, n INTEGER)")
    run(f"INSERT INTO t (k, name) VALUES {', '.join(str((k, f'name {k}')) for k in range(1, ROWS + 1))}")
    if "child" in statement:
        run("CREATE TABLE child (k INTEGER PRIMARY KEY, name TEXT REFERENCES t (name), amount NUMERIC, day DATE)")
    with cProfile.Profile() as profile:
        run(statement)
    calls = {
        place: figures[1]
        for place, figures in pstats.Stats(profile).stats.items()
        if any(each in place[0] for each in LAYERS)
    }
    assert calls
    assert [place for place, count in calls.items() if count >= ROWS] == []
