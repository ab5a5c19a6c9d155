"""The statistics of a GIN index tell common terms from rare ones."""

import pytest

from argosy.sql.base.arrays import Array
from argosy.sql.base.types import Type
from argosy.sql.expression.nodes import Constant
from argosy.sql.optimizer.inverted import lookup_share
from argosy.sql.planner.plan import InvertedLookup, TermTest
from argosy.sql.storage.catalog import all_tables
from argosy.sql.storage.key_encoding import statistics_key
from argosy.sql.storage.statistics.records import decode_record


def test_the_share_of_a_lookup_follows_its_terms(pg):
    pg("CREATE TABLE t (a int[]); CREATE INDEX ON t USING gin (a)")
    pg("INSERT INTO t SELECT ARRAY[-9, -(n % 4), n] FROM generate_series(1, 200) n")
    pg("ANALYZE t")
    (table,) = pg.wait(pg.engine.database.run(all_tables))
    stored = pg.wait(pg.engine.database.run(lambda transaction: transaction.get(statistics_key(table.storage_id))))

    def share(operator, *elements):
        test = TermTest(0, operator, Constant(Array(elements), Type.INTEGER.array))
        lookup = InvertedLookup(table.indexes[0], (), (test,))
        return lookup_share(lookup, decode_record(stored).statistics, lambda operand: operand)

    assert [share("@>", -9), share("@>"), share("&&", -9, 5), share("&&")] == [1, 1, 1, 0]
    assert [share("@>", -1), share("@>", -9, 5)] == pytest.approx([0.25, 0.005])
