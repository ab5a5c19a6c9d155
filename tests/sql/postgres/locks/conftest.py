"""Connections to a simulated node that the tests of a module share."""

from io import BytesIO

import pytest

from argosy.txn.client.context import MemoryLimits
from argosy.txn.contention.room import LockLimits
from tests.sql.support.interleavings import SETUP, SimulatedConnections, lock_service, lock_table, steady_cluster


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


@pytest.fixture
def limited(connect, cluster, monkeypatch):
    def limited(keys=8, room=1_000, postgres_defaults=True):
        connections = connect(postgres_defaults)
        monkeypatch.setattr(lock_service(cluster), "limits", LockLimits(room, packed_keys_min=2))
        for name in "abc":
            connections.session(name)._engine.database.limits = MemoryLimits(keys, open_file=BytesIO)
        return connections

    return limited
