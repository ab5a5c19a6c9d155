"""Tests of the log that a leader retains for a node that is down, and releases once the node has caught up."""

from dataclasses import replace

import pytest

import argosy.testing
from argosy.node.replica import lifecycle


def test_idle_range_compacts_its_log_once_the_follower_catches_up():
    with argosy.testing.cluster(nodes=3, seed=1, network="random") as c:

        def retained_entries():
            stores = [c._get_node(node).store for node in c.running]
            return sum(
                len(replica.raft.log.entries) for store in stores for replica in store.replicas.by_group.values()
            )

        c.database["key"] = b"value"
        down = next(node for node in c.nodes if node != c.leader("key"))
        c.crash(down)
        for number in range(100):
            c.database["key"] = b"%d" % number
        c.run_for(10.0)
        assert retained_entries() >= 100
        c.restart(down)
        c.run_for(10.0)
        assert retained_entries() < 20, "only the placement driver, which is never idle, keeps some entries"


@pytest.mark.long
@pytest.mark.parametrize(("factor", "scale"), [(2, 1.0), (32, 1 / 16)])
def test_ranges_filled_in_turn_share_the_retention_budget(monkeypatch: pytest.MonkeyPatch, factor, scale):
    """A range that had the budget to itself must give up its share, although it gets no further writes."""
    monkeypatch.setattr(lifecycle, "LOG_RETAINED_BYTES", 10_000)
    monkeypatch.setattr(lifecycle, "NODE_RETENTION_FACTOR", factor)
    monkeypatch.setattr(lifecycle, "SMALL_LOG_BYTES", 10)
    with argosy.testing.cluster(nodes=3, seed=2) as c:
        for number in range(1, 20):
            c.split(f"{number:02}")
        c.run_for(20.0)
        for store in [c._get_node(node).store for node in c.running]:
            store.settings = replace(store.settings, memory_scale=scale)
        c.crash(3)
        c.run_for(5.0)
        for number in range(20):
            for position in range(50):
                c.database[f"{number:02}-{position}"] = b"v" * 200
            c.run_for(1.0)
        for node in c.running:
            leaders = [replica for replica in c._get_node(node).store.replicas.by_group.values() if replica.leader_term]
            assert sum(len(entry[2]) for replica in leaders for entry in replica.raft.log.entries) < 20_000
