"""Connections to a simulated node that the tests of a module share."""

import pytest

from tests.sql.support.interleavings import SETUP, SimulatedConnections, lock_table, steady_cluster


@pytest.fixture(scope="module")
def cluster():
    cluster = steady_cluster()
    first = SimulatedConnections(cluster)  # A node creates its lock table for the first lock.
    assert first.send("setup", SETUP, 10.0) == "INSERT 0 2"
    assert first.send("setup", "DELETE FROM t WHERE id = 1", 10.0) == "DELETE 1"
    first.close()
    return cluster


@pytest.fixture
def connect(cluster):
    made = []

    def connect(postgres_defaults=True):
        made.append(SimulatedConnections(cluster, postgres_defaults))
        assert made[-1].send("setup", SETUP, 10.0) == "INSERT 0 2"
        return made[-1]

    yield connect
    for each in made:
        each.close()
    assert not lock_table(cluster).queues and not lock_table(cluster).weight, "a lock outlasts its connection"
