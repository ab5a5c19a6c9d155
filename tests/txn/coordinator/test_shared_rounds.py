"""Resolutions that share the replication of a range's next entry (rules X6 to X8). All times are simulated."""

import pytest

import argosy.testing
from argosy.node.replica import replica
from argosy.txn.coordinator import coordinator, ending
from argosy.txn.protocol.config import WAIT_DIE_GRACE_SECONDS

pytestmark = pytest.mark.usefixtures("calm_network")


@pytest.fixture
def rounds(monkeypatch):
    """Return the commands of each round of replication. A resolution waits for up to 10 s in these tests."""
    found, propose = [], replica.Replica.propose

    def record(self, pending):
        names = [type(request.message).__name__ for _, request in self.pending().unproposed]
        if "Prewrite" in names or "ResolveIntents" in names:
            found.append(sorted(names))
        propose(self, pending)

    monkeypatch.setattr(replica.Replica, "propose", record)
    monkeypatch.setattr(replica, "RIDE_WAIT_SECONDS", 10.0)
    monkeypatch.setattr(ending, "HOLD_SECONDS", 10.0)
    return found


def tell_no_leader(monkeypatch):
    """Make the coordinators end each transaction as they end a large one."""
    create = coordinator.TxnCoordinator.__init__
    monkeypatch.setattr(coordinator.TxnCoordinator, "__init__", lambda *arguments: create(*arguments[:4]))


@pytest.fixture(params=["told", "not told"])
def leaders(request, monkeypatch):
    if request.param == "not told":
        tell_no_leader(monkeypatch)


async def write(cluster, *keys):
    async with cluster.database.transaction() as tx:
        for key in keys:
            tx.put(key, "1")
    await cluster.run_for(0.1)


async def two_ranges(cluster):
    await cluster.split("m")
    await cluster.run_for(3.0)
    await cluster.database.get_many(["a", "z"])


def test_resolution_rides_with_the_next_entry(rounds, leaders):
    async def main(cluster):
        await two_ranges(cluster)
        await write(cluster, "a", "b", "y")
        await write(cluster, "c", "z")
        assert rounds == [["Prewrite"]] * 2 + [["Prewrite", "ResolveIntents"]] * 2

    argosy.testing.run(main, seed=1, network="random")


def test_request_that_meets_the_intent_ends_the_wait(rounds, monkeypatch):
    tell_no_leader(monkeypatch)

    async def main(cluster):
        await two_ranges(cluster)
        await write(cluster, "a", "z")
        started_at = cluster.now
        assert await cluster.database.get("a") == b"1"
        assert rounds[2:] == [["ResolveIntents"]] and cluster.now - started_at < WAIT_DIE_GRACE_SECONDS

    argosy.testing.run(main, seed=1, network="random")


def test_resolution_goes_alone_when_no_entry_follows(rounds, leaders, monkeypatch):
    async def main(cluster):
        await two_ranges(cluster)
        monkeypatch.setattr(replica, "RIDE_WAIT_SECONDS", 0.01)
        monkeypatch.setattr(ending, "HOLD_SECONDS", 0.01)
        await write(cluster, "a", "z")
        assert rounds == [["Prewrite"]] * 2 + [["ResolveIntents"]] * 2

    argosy.testing.run(main, seed=1, network="random")


def test_told_leader_reads_and_overwrites_an_intent_without_a_round_for_it(rounds):
    async def main(cluster):
        db = cluster.database
        await two_ranges(cluster)
        await write(cluster, "a", "z")
        assert await db.get("a") == b"1" and await db.count() == 2
        assert [row async for row in db.scan()] == [(b"a", b"1"), (b"z", b"1")]
        await write(cluster, "a", "z")
        assert await db.add("z", 1) == 2
        assert rounds[:4] == [["Prewrite"]] * 2 + [["Prewrite", "ResolveIntents"]] * 2
        assert [len(names) for names in rounds[4:]] == [2]

    argosy.testing.run(main, seed=1, network="random")
