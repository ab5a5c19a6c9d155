"""A union of index scans returns each row once, in the order of the primary key."""

from dataclasses import replace
from itertools import combinations, product

import pytest

from argosy.sql.base.types import Type
from argosy.sql.executor.key_sources.operator import build_key_source_scan
from argosy.sql.executor.operators import ExecutionContext, all_rows
from argosy.sql.expression.nodes import Constant
from argosy.sql.planner.plan import NULL, Bound, Scan, Span, table_fields
from argosy.sql.storage.catalog import all_tables
from argosy.sql.storage.transaction import SqlTransaction

LONG = "x" * 500


def integers(*values):
    return tuple(Constant(each, Type.INTEGER) for each in values)


# The index, the span, and the condition of the rows that it finds.
SOURCES = [
    ("", Span(low=Bound(*integers(15), inclusive=True)), "id >= 15"),
    ("", Span((integers(3, -4, 99),)), "id IN (3, -4)"),
    ("a", Span(((*integers(1, 4), NULL),)), "a IN (1, 4) OR a IS NULL"),
    ("a", Span(high=Bound(*integers(3), inclusive=False)), "a < 3"),
    ("u", Span((integers(1, 2, 30),)), "u IN (1, 2, 30)"),
    ("s", Span(((Constant(LONG + "1", Type.TEXT),),)), "s IS NOT NULL"),  # The values share a bucket.
]


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("batch_size", [None, 2], indirect=True)
def test_a_union_has_the_rows_of_its_sources(run, batch_size):
    run("CREATE TABLE t (id INTEGER PRIMARY KEY, a INTEGER, u INTEGER, s TEXT)")
    for column in "aus":
        run(f"CREATE {'UNIQUE' * (column == 'u')} INDEX {column} ON t ({column})")
    rows = [(n, n % 7 or None, 20 - n, None if n % 4 else f"{LONG}{n % 3}") for n in range(-20, 20)]
    run.execute_many("INSERT INTO t VALUES (?, ?, ?, ?)", rows)
    (table,) = run.wait(run.engine.database.run(all_tables))
    indexes = {each.name: each for each in table.readable_indexes}
    scan = Scan(table, "t", table_fields(table), table.primary_index)

    def read(node):
        def in_transaction(transaction):
            execution = ExecutionContext(SqlTransaction(transaction), (), workspace=run.engine.workspace)
            return all_rows(build_key_source_scan(node)(execution), execution, "the test")

        return run.wait(run.engine.database.run(in_transaction))

    for pair, reverse, hint in product(combinations(SOURCES, 2), (False, True), (None, *integers(1))):
        sources = tuple(replace(scan, index=indexes[name], span=span) for name, span, _ in pair)
        condition = " OR ".join(text for _, _, text in pair)
        expected = run(f"SELECT * FROM t WHERE coalesce({condition}, FALSE) ORDER BY id {'DESC' * reverse}")
        assert read(replace(scan, key_sources=sources, reverse=reverse, limit_hint=hint)) == expected, condition
