"""Tests that no request reaches a node of an earlier release that does not know it (rule UP7)."""

from dataclasses import replace

import pytest

import argosy
from argosy.node.base.codec import decode, encode
from argosy.node.base.coroutine import Gather, Send
from argosy.node.protocol.access import ActAs
from argosy.node.protocol.denials import Denied
from argosy.node.protocol.events import REQUESTS
from argosy.node.protocol.messages import Busy, Refused
from argosy.node.protocol.versions import CLUSTER_VERSIONS, Unsupported, VersionRange
from argosy.node.raftstore.proxy import ProxyRequest
from argosy.ranges.placement.protocol.admin import GetClusterStatus
from argosy.ranges.placement.protocol.messages import SetPdVoters
from argosy.ranges.placement.protocol.outage import GetNodeReport, NodeReport
from argosy.runtime import wiring
from argosy.runtime.monitoring.messages import GetNodeMetrics
from argosy.testing.runner import simulation
from argosy.testing.sim.cluster import SimNode
from argosy.txn.requests.get import GetRequest

RELEASE_4, RELEASE_5 = VersionRange(1, 13), VersionRange(1, 14)


@pytest.fixture
def mixed(monkeypatch, calm_network):
    """Return a cluster of release 0.4.0, release 0.5.0 and this one, which fails at any request that is a probe."""
    hello = SimNode.hello
    monkeypatch.setattr(
        SimNode, "hello", lambda node: replace(hello(node), highest_version=0) if node.node < 3 else hello(node)
    )
    for module in (simulation, wiring):
        monkeypatch.setattr(module, "CLUSTER_VERSIONS", RELEASE_4)
    run = simulation.Simulation(1, nodes=3, faults=())
    for node, release in zip(run.cluster.nodes, (RELEASE_4, RELEASE_5, CLUSTER_VERSIONS), strict=True):
        node.supported_versions = release

    def check(source, target, frame):
        for *_, body in frame.payload if frame.kind == REQUESTS and target.node < 3 else ():
            message = decode(body)
            while isinstance(message, ProxyRequest | ActAs):  # A released proxy forwards whatever it knows itself.
                message = decode(message.body)
            assert message.known_since() <= run.cluster.nodes[0].supported_versions.highest, message

    run.world.network.on_frame = check
    run.bootstrap()
    run.world.run(3.0)
    return run


def execute(run, coroutine):
    return run._run_until_done("the request", 30.0, coroutine)


def reply_types(run, node, *messages):
    sends = tuple(Send(node, 0, 0, message, 0.8) for message in messages)
    return set(map(type, execute(run, iter(Gather(sends)))))


def test_newer_requests_are_refused_without_being_sent(mixed):
    database = mixed.admin_client.database
    execute(mixed, database.put(b"key", b"value"))
    assert execute(mixed, database.get(b"key")) == b"value"
    get = GetRequest((database.keyspace.range_key(b"key"),))
    assert reply_types(mixed, 1, get, ActAs("ada", encode(get)), *[GetNodeReport()] * 2000) == {Unsupported}
    for proxy in (2, 3):
        assert reply_types(mixed, proxy, ProxyRequest(1, 1, 1, encode(get))) == {Unsupported}
    assert reply_types(mixed, 2, GetRequest(())) == {Refused}
    with pytest.raises(argosy.ClusterTooOld, match="needs cluster version 14"):
        execute(mixed, database.router.call_pd(SetPdVoters(3), 10.0))


def test_open_connection_follows_a_rise_of_the_cluster_version(mixed):
    assert reply_types(mixed, 2, GetNodeReport()) == {Unsupported}
    first, *others = mixed.cluster.nodes
    first.supported_versions = RELEASE_5
    first.crash()
    first.restart()
    assert mixed.world.run(30.0, lambda: all(node.saved_versions[0] == 14 for node in others))
    assert reply_types(mixed, 2, GetNodeReport()) == {NodeReport}


def test_monitored_node_refuses_and_counts_an_invalid_request(mixed):
    def send(message):
        return (yield Send(3, 0, 0, message, 5.0))

    mixed.admin_client.client._gate.older.clear()
    assert type(execute(mixed, send(GetRequest(())))) is Refused
    assert ("other", "error", 1) in execute(mixed, send(GetNodeMetrics(True))).requests


def test_request_stays_withheld_while_the_cluster_version_cannot_be_learned(mixed):
    assert reply_types(mixed, 1, GetNodeReport()) == {Unsupported}
    for node in mixed.cluster.nodes[1:]:
        node.crash()
    mixed.world.run(5.0)
    assert reply_types(mixed, 1, GetNodeReport()) == {Busy}


def test_older_node_is_told_to_retry_after_an_internal_error(mixed, monkeypatch, internal_errors):
    mixed.world.contains_errors = True
    monkeypatch.setitem(mixed.cluster.nodes[2].store.dispatcher._services, GetNodeMetrics, lambda request: 1 / 0)
    query = GetNodeMetrics(False)
    assert reply_types(mixed, 3, query) == {Denied}
    assert reply_types(mixed, 2, ProxyRequest(3, 0, 0, encode(query))) == {Busy}


def test_no_node_has_a_broken_link_to_itself(mixed):
    older, _, newest = mixed.cluster.nodes
    older.store.outbox.unreachable_nodes = lambda now, seconds: (1,)
    newest.store.outbox.is_reachable(3, newest.clock)
    assert not newest.store.outbox._dials
    mixed.world.run(5.0)
    assert execute(mixed, mixed.admin_client.client.router.call_pd(GetClusterStatus(), 5.0)).broken_links == ()
