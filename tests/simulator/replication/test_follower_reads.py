"""Simulated follower reads: followers serve most reads, and reading a quiesced range does not wake it."""

from collections import Counter

import pytest

from argosy.testing.sim.builder import SimClient
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.replies import ReadResponse, ScanResponse
from argosy.txn.requests.follower_read import FollowerQuery, FollowerReadIndex
from tests.simulator.runner.simulation import Simulation

QUIESCE_SECONDS = 5.0


@pytest.fixture
def counts(monkeypatch):
    """Count the follower reads by how they were authorized, and the read index requests to leaders."""
    counter = Counter()
    try_answer, read = FollowerQuery.try_answer, FollowerReadIndex.read

    def counting_try_answer(self, machine, request, granted):
        reply = try_answer(self, machine, request, granted)
        if isinstance(reply, ReadResponse | ScanResponse):
            counter["read index" if granted is not None else "closed timestamp"] += 1
        return reply

    def counting_read(self, *rest):
        counter["leader requests"] += 1
        return read(self, *rest)

    monkeypatch.setattr(FollowerQuery, "try_answer", counting_try_answer)
    monkeypatch.setattr(FollowerReadIndex, "read", counting_read)
    return counter


def test_most_reads_are_served_by_followers(counts):
    for seed in range(4):  # The first seed is usually enough.
        Simulation(seed, "followers", seconds=20.0).run()
        if min(counts["read index"], counts["closed timestamp"]) > 20:
            return
    pytest.fail(f"too few follower reads: {dict(counts)}")


class IdleCluster(Simulation):
    """A fault-free cluster of three nodes, with a reader that is connected to a follower."""

    def __init__(self) -> None:
        super().__init__(4, "bank", nodes=3, clients=1, ranges=1)
        self.bootstrap()
        self.wait(self.workload.prepare(self.admin_client.database))
        while any(len(node.store.replicas.by_group) < 2 for node in self.cluster.nodes):
            self.world.run(0.5)
        self.world.run(QUIESCE_SECONDS)
        follower = next(node for node in self.cluster.nodes if not node.store.replicas.by_group[1].leader_term)
        self.reader = SimClient(self.world, "reader", [follower.address])
        self.nearest_database = KvDatabase(self.reader.client.router, nearest=True)

    def wait(self, coroutine):
        return self._run_until_done("the call", 30.0, coroutine)

    def read(self, coroutine):
        results = []
        self.reader.spawn(coroutine, results.append)
        assert self.world.run(30.0, lambda: bool(results))
        return results[0]

    def is_quiesced(self):
        return all(node.store.replicas.by_group[1].raft.quiesced for node in self.cluster.nodes)


def test_follower_read_leaves_a_range_quiesced(counts):
    idle = IdleCluster()
    idle.read(idle.nearest_database.get(b"account-00"))  # Fill the reader's range cache.
    idle.world.run(QUIESCE_SECONDS)
    assert idle.is_quiesced()
    counts.clear()
    assert idle.read(idle.nearest_database.get(b"account-01")) == b"100"
    snapshot = idle.read(idle.nearest_database.snapshot(staleness=2.0))
    assert len(idle.read(snapshot.scan())) == len(idle.workload.keys)
    assert dict(counts) == {"read index": 2, "leader requests": 2}
    for key in idle.workload.keys:
        assert idle.read(snapshot.get(key)) == b"100"
    second_snapshot = idle.read(idle.nearest_database.snapshot(staleness=2.0))
    assert len(idle.read(second_snapshot.scan(reverse=True))) == len(idle.workload.keys)
    assert counts["leader requests"] == 2 and counts["closed timestamp"] == len(idle.workload.keys) + 1
    assert idle.is_quiesced()


def test_follower_read_after_a_write_waits_for_the_read_index(counts):
    idle = IdleCluster()
    for number in range(5):
        idle.read(idle.nearest_database.get(b"account-00"))
        idle.wait(idle.admin_client.database.put(b"account-00", b"%d" % number))
        counts.clear()
        assert idle.read(idle.nearest_database.get(b"account-00")) == b"%d" % number
        assert dict(counts) == {"read index": 1, "leader requests": 1}
