"""The work that a node does for the grants of one database, and its effect on the users of the others."""

from random import Random

import pytest

import argosy.testing
from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.placement.protocol.access import VALID_SECONDS, SqlRole, User
from argosy.sql.storage.databases import created_databases
from argosy.sql.storage.key_encoding import table_prefix
from argosy.sql.storage.privileges import RecordStore
from argosy.txn.access import editing, grants_follower
from argosy.txn.access import privileges as p
from argosy.txn.access.acting import act_as
from argosy.txn.access.grants import DatabaseGrants
from argosy.txn.access.rights import SpanSet
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.errors import Unavailable
from tests.simulator.workloads.sql.connections import Gateways, query
from tests.txn.access.support import RULES, change

ANN = 16
SMALL = range(1_000, 1_001)
LARGE = range(2_000, 4_000)


class Tenants:
    """A node with the default database and the database `other`."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.run = cluster.database.runner.run
        self.sql = KvDatabase(cluster.database.router, SQL_SPACE, 2.0)
        self.session = Gateways().connect(self.sql, {})
        change(cluster, lambda _: editing.with_user(RULES, User("ann", 99, sql=SqlRole(ANN))))
        for each in ("CREATE DATABASE other OWNER ann", "ALTER DATABASE argosy OWNER TO ann"):
            self.run(query(self.session, each))
        self.add_tables(self.run(created_databases(self.sql.begin()))["other"], SMALL)

    def add_tables(self, database_id, ids):
        """Write the records of some tables, without an entry in the change log."""
        transaction = self.sql.begin()
        for each in ids:
            RecordStore(transaction, database_id).put(
                p.Record(each, "table", f"t{each}", ANN, storage=table_prefix(each))
            )
        self.run(transaction.commit())

    def read(self, table_id):
        self.run(act_as("ann", self.sql.get(table_prefix(table_id))))


@pytest.fixture
def tenants(calm_network):
    with argosy.testing.cluster(nodes=1, seed=1, network="random") as cluster:
        yield Tenants(cluster)


def calls_of(monkeypatch, owner, name):
    calls = []
    original = getattr(owner, name)
    monkeypatch.setattr(owner, name, lambda first, *rest: calls.append(first) or original(first, *rest))
    return calls


def test_schema_change_costs_a_node_only_the_changed_records(tenants, monkeypatch):
    tenants.add_tables(0, LARGE)
    tenants.read(LARGE[-1])
    decoded = calls_of(monkeypatch, grants_follower, "decode_record")
    consulted = calls_of(monkeypatch, DatabaseGrants, "for_client")
    tenants.run(query(tenants.session, "CREATE TABLE new (n int)"))
    tenants.cluster.run_for(1)
    tenants.read(SMALL[0])
    assert len(decoded) == 1
    assert [each.records[p.DATABASE].name for each in consulted] == ["other"]


def test_database_that_takes_long_to_read_expires_alone(tenants, monkeypatch):
    tenants.add_tables(0, LARGE)
    tenants.read(LARGE[0])
    monkeypatch.setattr(grants_follower, "PAGE_RECORDS", 10)
    monkeypatch.setattr(grants_follower, "PAUSE_SECONDS", 0.1)
    tenants.add_tables(0, LARGE[:1])
    tenants.cluster.run_for(VALID_SECONDS)
    tenants.read(SMALL[0])
    with pytest.raises(Unavailable):
        tenants.read(LARGE[0])
    tenants.cluster.run_for(2 * VALID_SECONDS)
    tenants.read(LARGE[0])


def test_spans_that_are_found_on_demand_equal_their_union():
    rng = Random(1)
    for _ in range(200):
        spans = [(bytes((start,)), bytes((start + rng.randint(1, 4),))) for start in rng.choices(range(20), k=8)]
        covered = {each for start, end in spans for each in range(start[0], end[0])}
        found = SpanSet(spans[:4], lambda key, rest=spans[4:]: next((e for e in rest if e[0] <= key < e[1]), None))
        for start in rng.sample(range(24), 24):
            end = start + rng.randint(1, 6)
            assert found.has_span(bytes((start,)), bytes((end,))) == covered.issuperset(range(start, end))
