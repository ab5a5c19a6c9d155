"""A schema change during a statement leaves nothing wrong in the caches of either catalog version."""

from itertools import count

import pytest

from argosy.sql.session.transactions import machine
from tests.sql.support.postgres_client import simple_query


@pytest.mark.parametrize("change", ["ADD extra int DEFAULT 7", "DROP name", "ALTER v TYPE numeric(4, 1)"])
@pytest.mark.parametrize("text", ["COPY t TO STDOUT", "SELECT * FROM t WHERE v = '10'"])
@pytest.mark.parametrize("earlier_snapshots", range(3))
def test_a_change_between_two_snapshots(connect, cluster, monkeypatch, text, change, earlier_snapshots):
    connections = connect()
    snapshots = count()
    run_statement = machine.run_statement

    def run_after_change(*arguments, **options):
        if next(snapshots) == earlier_snapshots:
            yield from simple_query(connections.session("admin"), f"ALTER TABLE t {change}")
        return (yield from run_statement(*arguments, **options))

    monkeypatch.setattr(machine, "run_statement", run_after_change)
    answers = [cluster.run(simple_query(connections.session("reader"), text)) for _ in range(4)]
    assert answers[-1] == cluster.run(simple_query(connections.session("other gateway"), text))
