"""Differential tests that run random statements in Argosy and in SQLite, and compare the results and stored rows.

`pytest tests/sql/differential/test_against_sqlite.py --examples 10000` runs many more examples, and different ones each
time. A failure prints every statement since the tables were created.
"""

from collections import Counter
from contextlib import closing
from random import Random

import pytest
from hypothesis import given, note
from hypothesis import strategies as st

from tests.sql.differential.against_sqlite_support import (
    STATEFUL_QUERIES,
    DatabasePair,
    normalize_result,
    run_random_workload,
)
from tests.sql.differential.expression_generator import (
    CHAIN,
    SUFFIX_TEMPLATES,
    ExpressionGenerator,
    Scope,
)
from tests.sql.support.sync_session import open_session

EXAMPLES = 50


@pytest.mark.long
@pytest.mark.parametrize("batch_size", [None, 2], indirect=True)
def test_random_statements_match_sqlite(run, batch_size, example_settings):
    @example_settings(EXAMPLES)
    @given(st.randoms(use_true_random=False))
    def check(rng: Random) -> None:
        run_random_workload(run, rng)

    check()


@pytest.mark.parametrize("batch_size", [2], indirect=True)
@pytest.mark.parametrize("seeds", [6, pytest.param(12, marks=pytest.mark.long)])
def test_random_statements_match_sqlite_over_several_ranges(tmp_path, batch_size, seeds):
    with open_session(tmp_path / "node") as run:
        for seed in range(seeds):
            run_random_workload(run, Random(seed), ranges=3)
        assert len(run("SHOW RANGES")) > 10


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("kind", SUFFIX_TEMPLATES)
def test_operator_precedence_matches_sqlite(run, example_settings, kind):
    @example_settings(EXAMPLES)
    @given(st.randoms(use_true_random=False))
    def check(rng: Random) -> None:
        text = f"SELECT {ExpressionGenerator(rng, None).fill_template(Scope({}), kind, CHAIN, 1)}"
        note(text)
        with closing(DatabasePair(run)) as pair:
            pair.query(text, (), True)

    check()


@pytest.mark.long
@pytest.mark.parametrize("batch_size", [1, 2, 3, 7], indirect=True)
def test_operators_keep_their_state_across_batches(run, batch_size):
    rng = Random(batch_size)
    with closing(DatabasePair(run)) as pair:
        for name in ("t", "u"):
            pair.execute(f"CREATE TABLE {name} (k INTEGER PRIMARY KEY, a INTEGER, b INTEGER, s TEXT)")
            rows = (
                f"({key}, {rng.choice(('NULL', 1, 2, 3))}, {rng.randrange(8)}, '{rng.choice('xyz')}')"
                for key in range(30)
            )
            pair.execute(f"INSERT INTO {name} VALUES {', '.join(rows)}")
        pair.execute("CREATE INDEX by_a ON u (a)")
        assert max(run.batch_sizes("SELECT * FROM t")) == batch_size
        for text in STATEFUL_QUERIES:
            ordered = "ORDER BY" in text
            assert normalize_result(run(text), ordered) == normalize_result(
                pair.sqlite.execute(text).fetchall(), ordered
            ), text
        # SQLite has no INTERSECT ALL or EXCEPT ALL.
        left, right = (Counter(pair.sqlite.execute(f"SELECT b FROM {name}")) for name in ("t", "u"))
        assert Counter(run("SELECT b FROM t INTERSECT ALL SELECT b FROM u")) == left & right
        assert Counter(run("SELECT b FROM t EXCEPT ALL SELECT b FROM u")) == left - right
