"""Tests that no request reaches a node of the previous release that does not know it (rule UP7)."""

import pytest

import argosy
from argosy.node.base.codec import decode, encode
from argosy.node.base.coroutine import Gather, Send
from argosy.node.protocol.access import ActAs
from argosy.node.protocol.events import REQUESTS
from argosy.node.protocol.messages import Refused
from argosy.node.protocol.versions import CLUSTER_VERSIONS, Unsupported, VersionRange
from argosy.node.raftstore.proxy import ProxyRequest
from argosy.ranges.placement.protocol.admin import GetClusterStatus
from argosy.runtime import wiring
from argosy.runtime.monitoring.messages import GetNodeMetrics
from argosy.testing.sim import builder
from argosy.txn.requests.conditional import Add
from argosy.txn.requests.get import GetRequest
from tests.simulator.runner import simulation

KEY = b"\x10key"
PREVIOUS = VersionRange(CLUSTER_VERSIONS.lowest, CLUSTER_VERSIONS.lowest)


@pytest.fixture
def mixed(monkeypatch, calm_network):
    """Return a cluster whose node 1 has the previous release, and which fails at any request that is a probe."""
    for module in (builder, wiring):
        monkeypatch.setattr(module, "CLUSTER_VERSIONS", PREVIOUS)
    run = simulation.Simulation(1, nodes=3, faults=())
    run.cluster.nodes[0].supported_versions = PREVIOUS

    def check(source, target, frame):
        for *_, body in frame.payload if frame.kind == REQUESTS and target.node == 1 else ():
            message = decode(body)
            while isinstance(message, ProxyRequest | ActAs):
                message = decode(message.body)
            assert message.known_since() <= PREVIOUS.highest, message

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
    database, newer = mixed.admin_client.database, Add(bytes(16), 0, KEY, 1, is_cbor=True)
    execute(mixed, database.put(b"key", b"value"))
    assert execute(mixed, database.get(b"key")) == b"value"
    assert reply_types(mixed, 1, ActAs("ada", encode(newer)), *[newer] * 2000) == {Unsupported}
    assert reply_types(mixed, 2, ProxyRequest(1, 0, 0, encode(newer))) == {Unsupported}
    assert reply_types(mixed, 1, GetRequest(())) == {Refused}
    with pytest.raises(argosy.ClusterTooOld, match="needs cluster version 19"):
        execute(mixed, database.router.call(KEY, newer, 10.0))


def test_monitored_node_refuses_and_counts_an_invalid_request(mixed):
    def send(message):
        return (yield Send(3, 0, 0, message, 5.0))

    assert type(execute(mixed, send(GetRequest(())))) is Refused
    assert ("other", "error", 1) in execute(mixed, send(GetNodeMetrics(True))).requests


def test_no_node_has_a_broken_link_to_itself(mixed):
    older, _, newest = mixed.cluster.nodes
    older.store.outbox.unreachable_nodes = lambda now, seconds: (1,)
    newest.store.outbox.is_reachable(3, newest.clock)
    assert not newest.store.outbox._dials
    mixed.world.run(5.0)
    assert execute(mixed, mixed.admin_client.client.router.call_pd(GetClusterStatus(), 5.0)).broken_links == ()
