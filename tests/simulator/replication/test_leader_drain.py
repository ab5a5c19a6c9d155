"""Tests that a node transfers its leaderships before it shuts down."""

import argosy.testing
from argosy.node.raft.messages import Role
from argosy.node.replica.leader_drain import drain_leaders_for_shutdown


def led_groups(store):
    return [group_id for group_id, replica in store.replicas.by_group.items() if replica.raft.role == Role.LEADER]


def test_shutdown_drain_transfers_all_leaderships():
    with argosy.testing.cluster(nodes=3, seed=1, network="random") as c:
        c.database["key"] = b"value"
        node = c.leader("key")
        store = c._get_node(node).store
        groups, results = led_groups(store), []
        store.start_task(drain_leaders_for_shutdown(store, store.outbox), lambda result, error: results.append(result))
        c.run_for(1.0)
        assert results == [len(groups)]
        assert led_groups(store) == []
        assert c.leader("key") not in (None, node)
        c.crash(node)
        before = c.now
        assert c.database["key"] == b"value"
        assert c.now - before < 0.5, "the read does not wait for an election"


def test_drain_without_a_transfer_target_finishes_immediately():
    with argosy.testing.cluster(nodes=1, seed=1, network="random") as c:
        store, results = c._get_node(1).store, []
        store.start_task(drain_leaders_for_shutdown(store, store.outbox), lambda result, error: results.append(result))
        c.run_for(1.0)
        assert results == [0]


def test_recently_restarted_node_is_not_a_transfer_target():
    with argosy.testing.cluster(nodes=3, seed=1, network="random") as c:
        c.database["key"] = b"value"
        node = c.leader("key")
        restarted = min(set(c.nodes) - {node})
        c.crash(restarted)
        c.run_for(2.0)
        c.restart(restarted)
        c.run_for(0.4)
        store, results = c._get_node(node).store, []
        assert restarted in store.outbox.connection_by_node
        store.start_task(drain_leaders_for_shutdown(store, store.outbox), lambda result, error: results.append(result))
        c.run_for(0.7)
        assert results, "the restarted node may not lead yet, but another node can"
