"""The negotiation of the wire version."""

from dataclasses import replace

import pytest

from argosy.node.base.errors import VersionMismatch
from argosy.node.protocol.events import Connected, Disconnected, FrameKind
from argosy.node.protocol.versions import CLUSTER_VERSIONS, VersionRange
from argosy.node.transport.frame import HEADER, FrameDecoder
from argosy.node.transport.handshake import decode_hello, encode_hello
from tests.node.support.loopback import client_hello, node_hello


def dial(network, listening, dialing):
    node = network.add_endpoint(replace(node_hello(1), wire_versions=VersionRange(*listening)))
    client = network.add_endpoint(replace(client_hello(), wire_versions=VersionRange(*dialing)))
    client.transport.dial(1, node.listen(), network.now)
    network.run_until(lambda: client.events_of(Connected) or client.events_of(Disconnected))
    return node, client


@pytest.mark.parametrize(
    ("listening", "dialing", "agreed"), [((1, 2), (1, 1), 1), ((1, 2), (2, 3), 2), ((1, 3), (1, 3), 3)]
)
def test_both_sides_use_the_highest_shared_version(network, listening, dialing, agreed):
    assert [side.events_of(Connected)[0].wire_version for side in dial(network, listening, dialing)] == [agreed] * 2


def test_without_a_shared_version_both_sides_learn_both_ranges(network):
    for side in dial(network, (1, 1), (2, 3)):
        assert not side.events_of(Connected)
        assert "supports wire version 1, and the connecting client supports 2 to 3" in side.transport.last_error


@pytest.mark.parametrize("highest", [0, CLUSTER_VERSIONS.lowest - 1, CLUSTER_VERSIONS.lowest])
@pytest.mark.parametrize(("old", "advice"), [(0, "stop all nodes"), (1, "upgrade the client")])
def test_peer_below_the_floor_is_refused(network, highest, old, advice):
    hellos = [node_hello(1), client_hello()]
    hellos[old] = replace(hellos[old], highest_version=highest, lowest_version=0)
    node, client = map(network.add_endpoint, hellos)
    client.transport.dial(1, node.listen(), network.now)
    network.run_until(lambda: client.events_of(Connected) or client.events_of(Disconnected))
    if highest == CLUSTER_VERSIONS.lowest:
        assert client.events_of(Connected)
    else:
        assert not client.events_of(Connected)
        assert f"from before release 0.9.0; {advice}" in client.transport.last_error


def test_hello_may_have_later_fields():
    payload = encode_hello(node_hello(1))
    assert decode_hello((*payload, "more", (1, 2))) == node_hello(1)
    assert decode_hello(payload[:8]).highest_version == 0
    assert decode_hello((*payload[:7], (2, 1))) is None


def test_release_without_negotiation_is_refused():
    with pytest.raises(VersionMismatch, match="stop all nodes, upgrade all nodes and clients"):
        FrameDecoder().feed(HEADER.pack(0xA9, FrameKind.HELLO, 1, 0))
