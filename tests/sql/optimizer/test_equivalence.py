"""Every plan of a statement must have the result that the statement has without the optimizer."""

from random import Random

import pytest

from argosy.sql.base.cache import StatementCache
from argosy.sql.executor import builder
from tests.sql.optimizer.shapes import Shapes
from tests.sql.support.distortion import DISTORTIONS, distort_plans

STATEMENTS = 25  # for each set of rows


def statement(shapes):
    """Return a query, a query with locks or with a volatile function, or a write."""
    table = shapes.pick(*"pqr")
    condition = shapes.condition([table], 1)
    return shapes.pick(
        *[shapes.query(shapes.pick(0, 1, 1, 2), ordered=True)] * 12,
        f"SELECT b, a, u, k FROM {table} WHERE {condition}{shapes.order()} FOR UPDATE",
        f"SELECT a, b, u, k FROM {table} WHERE random() IS NOT NULL AND {condition}{shapes.order()}",
        f"UPDATE {table} SET b = b + 1 WHERE {condition} RETURNING k",
        f"DELETE FROM {table} WHERE {condition} RETURNING k",
    )


def outcome(run, text):
    run("BEGIN")
    rows = run(text)
    run("ROLLBACK")
    return sorted(rows) if "RETURNING" in text else rows


@pytest.mark.sampled(every=8)
@pytest.mark.parametrize("batch_size", [None, pytest.param(2, marks=pytest.mark.long)], indirect=True)
@pytest.mark.parametrize("name", DISTORTIONS)
def test_plan_never_changes_a_result(run, name, batch_size, monkeypatch, request):
    distort_plans(monkeypatch, name, batch_size)
    monkeypatch.setattr(run.engine, "_statement_cache", StatementCache())  # Sharding changes syntax trees.
    for number in range(request.config.getoption("--examples") or 1):
        shapes = Shapes(Random(f"{name} {batch_size} {number}"))
        setup = list(shapes.setup())
        for each in setup:
            run(each)
        for text in (statement(shapes) for _ in range(STATEMENTS)):
            try:
                with monkeypatch.context() as patch:
                    patch.setattr(builder, "optimize", lambda root, init_plans, search: (root, tuple(init_plans)))
                    expected = outcome(run, f"{text} -- as written")
                assert outcome(run, text) == expected
            except Exception as error:
                error.add_note(";\n".join((*setup, text)))
                raise
        for table in "pqr":
            run(f"DROP TABLE {table}")
