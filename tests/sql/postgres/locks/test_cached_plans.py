"""A schema change during a statement leaves nothing wrong in the caches of either catalog version."""

from itertools import count

import pytest

from argosy.sql.parser.pg_query.script import parse_script
from argosy.sql.postgres.statements import cached_statement
from argosy.sql.session.transactions import attempts
from tests.sql.support.postgres_client import simple_query


@pytest.mark.sampled(every=5)
@pytest.mark.extended
@pytest.mark.parametrize("change", ["ADD extra int DEFAULT 7", "DROP name", "ALTER v TYPE numeric(4, 1)"])
@pytest.mark.parametrize("text", ["COPY t TO STDOUT", "SELECT * FROM t WHERE v = '10'"])
@pytest.mark.parametrize("earlier_snapshots", range(3))
def test_a_change_between_two_snapshots(connect, cluster, monkeypatch, text, change, earlier_snapshots):
    connections = connect()
    snapshots = count()
    run_statement = attempts.run_statement

    def run_after_change(*arguments, **options):
        if next(snapshots) == earlier_snapshots:
            yield from simple_query(connections.session("admin"), f"ALTER TABLE t {change}")
        return (yield from run_statement(*arguments, **options))

    monkeypatch.setattr(attempts, "run_statement", run_after_change)
    answers = [cluster.run(simple_query(connections.session("reader"), text)) for _ in range(4)]
    assert answers[-1] == cluster.run(simple_query(connections.session("other gateway"), text))


def test_a_version_keeps_nothing_that_was_read_at_another(connect, cluster):
    connections = connect()
    transactions = connections.session("reader").transactions
    old = cluster.run(transactions.within(lambda state: state.current_schema()))
    assert connections.send("admin", "ALTER TABLE t ADD extra int", 10.0) == "ALTER TABLE"
    table = cluster.run(transactions.within(lambda state: old.table(state.transaction, "t")))
    assert table.columns[-1].name == "extra"
    assert "t" not in old.tables


def test_two_trees_that_were_derived_from_one_text_have_a_plan_each(connect, cluster):
    transactions = connect().session("reader").transactions
    for number in ("1.0", "1.00"):
        (source,) = parse_script(f"SELECT {number} AS n")
        result = cluster.run(transactions.execute_parsed(cached_statement("one text", source.statement), ()))
        assert str(result.next_nowait()[0][0]) == number
