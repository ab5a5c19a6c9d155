"""A node that is about to stop: others lead what it led, before it has gone."""

import argosy.testing
from argosy.node.raft.messages import Role
from argosy.node.replica.leader_drain import drain_leaders_for_shutdown


def led(host):
    return [number for number, group in host.replicas.by_group.items() if group.raft.role == Role.LEADER]


def test_a_node_retires_and_another_leads_at_once():
    with argosy.testing.cluster(nodes=3, seed=1) as c:
        c.database["key"] = b"value"
        node = c.leader("key")
        host = c._get_node(node).store
        groups, handed = led(host), []
        host.start_task(drain_leaders_for_shutdown(host, host.outbox), lambda result, error: handed.append(result))
        c.run_for(1.0)
        assert handed == [len(groups)]
        assert led(host) == []
        assert c.leader("key") not in (None, node)
        c.crash(node)
        before = c.now
        assert c.database["key"] == b"value"
        assert c.now - before < 0.5, "nobody waits for an election"


def test_who_has_no_successor_stops_at_once():
    with argosy.testing.cluster(nodes=1, seed=1) as c:
        host, handed = c._get_node(1).store, []
        host.start_task(drain_leaders_for_shutdown(host, host.outbox), lambda result, error: handed.append(result))
        c.run_for(1.0)
        assert handed == [0]


def test_a_node_that_has_just_started_is_no_successor():
    with argosy.testing.cluster(nodes=3, seed=1) as c:
        c.database["key"] = b"value"
        node = c.leader("key")
        first = min(set(c.nodes) - {node})
        c.crash(first)
        c.run_for(2.0)
        c.restart(first)
        c.run_for(0.4)
        host, handed = c._get_node(node).store, []
        assert first in host.outbox.connection_by_node
        host.start_task(drain_leaders_for_shutdown(host, host.outbox), lambda result, error: handed.append(result))
        c.run_for(0.7)
        assert handed, "it may not lead yet, and another one can"
