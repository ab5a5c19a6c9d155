"""What a leader keeps of its log for a node that is away: it is given back once that has caught up."""

import pytest

import argosy.testing
from argosy.node.replica import lifecycle


def test_a_range_that_rests_keeps_no_log_for_who_has_caught_up():
    with argosy.testing.cluster(nodes=3, seed=1) as c:

        def kept():
            hosts = [c._get_node(node).store for node in c.running]
            return sum(len(group.raft.log.entries) for host in hosts for group in host.replicas.by_group.values())

        c.database["key"] = b"value"
        away = next(node for node in c.nodes if node != c.leader("key"))
        c.crash(away)
        for number in range(100):
            c.database["key"] = b"%d" % number
        c.run_for(10.0)
        assert kept() >= 100
        c.restart(away)
        c.run_for(10.0)
        assert kept() < 20, "group 0 never quite rests"


def test_ranges_that_are_filled_one_after_another_share_what_is_kept(monkeypatch: pytest.MonkeyPatch):
    """Nobody writes any more to those that were alone when they were."""
    monkeypatch.setattr(lifecycle, "LOG_RETAINED_BYTES", 10_000)
    monkeypatch.setattr(lifecycle, "NODE_RETENTION_FACTOR", 2)
    monkeypatch.setattr(lifecycle, "SMALL_LOG_BYTES", 10)
    with argosy.testing.cluster(nodes=3, seed=2) as c:
        for number in range(1, 20):
            c.split(f"{number:02}")
        c.run_for(20.0)
        c.crash(3)
        c.run_for(5.0)
        for number in range(20):
            for place in range(50):
                c.database[f"{number:02}-{place}"] = b"v" * 200
            c.run_for(1.0)
        for node in c.running:
            groups = [group for group in c._get_node(node).store.replicas.by_group.values() if group.leader_term]
            assert sum(len(entry[2]) for group in groups for entry in group.raft.log.entries) < 20_000
