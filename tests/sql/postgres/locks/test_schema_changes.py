"""Schema changes beside other sessions."""

import pytest

from argosy.sql.base.errors import SqlError
from argosy.testing.controls import ReadyCluster
from tests.sql.support.interleavings import SimulatedConnections
from tests.sql.support.postgres_client import simple_query

ROWS, NAMES = 1000, "abcd"


@pytest.mark.sampled(every=2)
@pytest.mark.extended
@pytest.mark.parametrize("postgres_defaults", [False, True])
def test_rewrite_succeeds_under_steady_writers(calm_network, postgres_defaults):
    connections, updates, ended = SimulatedConnections(ReadyCluster(1, 3), postgres_defaults), [], []
    load = f"CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t SELECT generate_series(1, {ROWS}), 0"
    assert connections.send("admin", load, 10.0) == f"INSERT 0 {ROWS}"

    def write(session, key):
        while not ended:
            try:
                updates.append((yield from simple_query(session, f"UPDATE t SET v = v + 1 WHERE id = {key}")))
            except SqlError as error:
                assert error.state == "40001"

    for key, name in enumerate(NAMES, 1):
        connections.cluster.start(write(connections.session(name), key), lambda _, error: ended.append(error))
    for declared in ("numeric(12, 2)", "bigint") * 3:
        wanted = len(updates) + 20
        assert connections.cluster.advance(10.0, lambda wanted=wanted: len(updates) > wanted)
        assert connections.send("admin", f"ALTER TABLE t ALTER v TYPE {declared}", 10.0) == "ALTER TABLE"
    ended.append(None)
    connections.cluster.advance(10.0, lambda: len(ended) > len(NAMES))
    assert ended == [None] * (1 + len(NAMES))
    assert connections.send("admin", "SELECT sum(v) FROM t", 10.0) == str(len(updates))


NUMBERED = """
CREATE TABLE invoice (id int PRIMARY KEY, amount int); CREATE TABLE counter AS SELECT 1 AS n;
CREATE FUNCTION number() RETURNS int LANGUAGE sql AS 'SELECT n FROM counter FOR UPDATE'
"""


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("level", ["SERIALIZABLE", "READ COMMITTED; CREATE TEMP TABLE x (i int)"])
@pytest.mark.parametrize(
    "change", ["ALTER TABLE invoice ALTER amount TYPE numeric", "CREATE INDEX ON invoice (amount)"]
)
def test_insert_follows_a_change_of_its_table_while_its_function_waits(calm_network, level, change):
    connections = SimulatedConnections(ReadyCluster(1, 1), True)
    send = connections.send
    insert = "INSERT INTO invoice VALUES ((SELECT number()), 5)"  # A subquery runs before the table is locked.
    send("admin", NUMBERED, 10.0)
    send("admin", f"BEGIN; {insert}; ROLLBACK", 10.0)
    send("holder", "BEGIN; SELECT n FROM counter FOR UPDATE", 10.0)
    assert send("writer", f"BEGIN ISOLATION LEVEL {level}; {insert}; COMMIT", 1.0) == "waits"
    send("admin", change, 3.0)
    send("holder", "ROLLBACK", 10.0)
    assert connections.outcome("writer") == "COMMIT"
    assert send("reader", "SELECT count(*) FROM invoice WHERE amount = 5", 10.0) == "1"
