"""Differential tests of joins, windows, row values and recursion against SQLite, in memory and with spilling forced."""

from contextlib import closing
from random import Random

import pytest

from tests.sql.differential.against_sqlite_support import STATEFUL_QUERIES, DatabasePair, run_random_workload
from tests.sql.differential.analytic_generator import NAMES, TABLE, AnalyticGenerator
from tests.sql.differential.expression_generator import MODERN_SQLITE
from tests.sql.support.distortion import distort_plans

KINDS = ("window_query", "join_query", "comma_join_query", "row_value_query", "recursive_query")
DATA_SETS, QUERIES = 3, 20


def fill(pair, generator):
    for name in NAMES:
        pair.execute(f"CREATE TABLE {name} {TABLE}")
        pair.execute(f"INSERT INTO {name} VALUES {generator.rows()}")
    pair.execute("CREATE INDEX by_a_b ON t (a, b)")
    pair.execute("CREATE INDEX by_b ON t (b)")
    pair.execute("CREATE INDEX by_a ON u (a)")


@pytest.mark.sampled(every=9, first=1)
@pytest.mark.skipif(not MODERN_SQLITE, reason="this SQLite has no RIGHT or FULL JOIN")
@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("batch_size", [None, 2], indirect=True)
def test_random_queries_match_sqlite(run, kind, batch_size, monkeypatch, request):
    """With small batches, every operator also spills, and plans are chosen at random."""
    if batch_size:
        distort_plans(monkeypatch, "random costs", kind)
    for number in range(request.config.getoption("--examples") or DATA_SETS):
        generator = AnalyticGenerator(Random(f"{batch_size} {number}"))
        with closing(DatabasePair(run)) as pair:
            fill(pair, generator)
            setup = ";\n".join(pair.history)
            for _ in range(QUERIES):
                text = getattr(generator, kind)()
                try:
                    pair.query(text, (), False)
                except Exception as error:
                    error.add_note(f"{setup};\n{text}")
                    raise


@pytest.mark.long
@pytest.mark.parametrize("batch_size", [2], indirect=True)
def test_other_queries_match_sqlite_when_they_spill(run, batch_size):
    for seed in range(8):
        run_random_workload(run, Random(seed))
    with closing(DatabasePair(run)) as pair:
        fill(pair, AnalyticGenerator(Random(5)))
        for text in STATEFUL_QUERIES:
            pair.query(text, (), "ORDER BY" in text)
