"""The transport over loopback sockets: handshakes, one connection per pair of nodes, backpressure and addresses."""

import socket
from dataclasses import replace
from functools import partial
from itertools import product

import pytest

from argosy.node.base.config import HANDSHAKE_TIMEOUT_SECONDS, MESSAGE_BYTES_MAX
from argosy.node.base.errors import AddressError
from argosy.node.protocol.events import Connected, Disconnected, Frame, FrameKind, Hello, PeerRole, SendBacklog
from argosy.node.transport import connection
from argosy.node.transport.frame import FrameDecoder, encode_frame
from argosy.node.transport.handshake import ALREADY_CONNECTED_MESSAGE, encode_hello, prefer_new_connection
from tests.node.support.loopback import LoopbackEndpoint, LoopbackNetwork, client_hello, node_hello, raft_row


def test_client_sends_requests_and_receives_replies(network: LoopbackNetwork) -> None:
    node, client, node_conn, client_conn = network.pair()
    assert client.events_of(Connected) == [Connected(client_conn, node_hello(1))]
    assert node.events_of(Connected) == [Connected(node_conn, replace(client_hello(), expected_node=1))]
    assert client.transport.send(client_conn, FrameKind.REQUESTS, ((1, 2, 3, b"x"),))
    assert client.transport.send(client_conn, FrameKind.REQUESTS, ((2, 2, 3, b"y"),))
    network.run_until(lambda: len(node.events_of(Frame)) == 2)
    assert node.payloads(FrameKind.REQUESTS) == [((1, 2, 3, b"x"),), ((2, 2, 3, b"y"),)]
    assert node.transport.send(node_conn, FrameKind.REPLIES, ((1, b"X"), (2, b"Y")))
    network.run_until(lambda: client.events_of(Frame))
    assert client.events[-1] == Frame(client_conn, FrameKind.REPLIES, ((1, b"X"), (2, b"Y")))


def test_frames_directly_after_the_welcome_are_delivered(network: LoopbackNetwork) -> None:
    client = network.add_endpoint(client_hello())
    early = encode_frame(FrameKind.REPLIES, ((1, b"early"),))
    with socket.create_server(("127.0.0.1", 0)) as server:
        client.transport.dial(1, f"127.0.0.1:{server.getsockname()[1]}", network.now)
        accepted, _ = server.accept()
        with accepted:
            accepted.sendall(encode_frame(FrameKind.WELCOME, encode_hello(node_hello(1))) + early + early[:7])
            network.run_until(lambda: client.events_of(Frame))
            accepted.sendall(early[7:])
            network.run_until(lambda: len(client.events_of(Frame)) == 2)
    assert [type(each) for each in client.events] == [Connected, Frame, Frame]


def test_closed_connection_is_reported_on_both_sides(network: LoopbackNetwork) -> None:
    node, client, node_conn, client_conn = network.pair()
    node.transport.disconnect(node_conn)
    network.run_until(lambda: client.events_of(Disconnected))
    assert node.events[-1] == Disconnected(node_conn, 0)
    assert client.events[-1] == Disconnected(client_conn, 1)
    assert not client.transport.send(client_conn, FrameKind.REQUESTS, ())
    assert not node.transport.send(node_conn, FrameKind.REPLIES, ())
    node.transport.disconnect(node_conn)


def test_dial_to_a_closed_port_is_reported(network: LoopbackNetwork) -> None:
    client = network.add_endpoint(client_hello())
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
    client.transport.dial(3, f"127.0.0.1:{port}", network.now)
    network.run_until(lambda: client.events)
    assert client.events == [Disconnected(-1, 3)]
    assert client.transport.last_error == "Connection refused"


def test_every_address_of_a_hostname_is_tried(network: LoopbackNetwork) -> None:
    node = network.add_endpoint(node_hello(1))
    port = int(node.listen().split(":")[1])
    with socket.create_server(("127.0.0.1", 0)) as listener:
        closed = listener.getsockname()[1]
    addresses = [(socket.AF_INET, ("127.0.0.1", closed)), (socket.AF_INET, ("127.0.0.1", port))]
    client = network.add_endpoint(client_hello(), resolve=lambda address, done: done(addresses))
    client.transport.dial(1, "somewhere:1", network.now)
    network.run_until(client.connections)


def test_dial_skips_silent_and_foreign_addresses_of_a_hostname(network: LoopbackNetwork) -> None:
    foreign, node = network.add_endpoint(node_hello(9, cluster=b"d")), network.add_endpoint(node_hello(1))
    with socket.create_server(("127.0.0.1", 0)) as silent:
        ports = [silent.getsockname()[1], *(int(each.listen().split(":")[1]) for each in (foreign, node))]
        addresses = [(socket.AF_INET, ("127.0.0.1", port)) for port in ports]
        client = network.add_endpoint(client_hello(b"c"), resolve=lambda address, done: done(addresses))
        conn_id = client.transport.dial(1, "somewhere:1", network.now)
        network.run_until_idle()
        assert client.transport.wake_at == network.now + HANDSHAKE_TIMEOUT_SECONDS / 3
        network.now = client.transport.wake_at
        network.run_until(lambda: client.events)
    assert client.events == [Connected(conn_id, node_hello(1))]


def test_other_addresses_are_not_tried_when_already_connected(network: LoopbackNetwork) -> None:
    second, first = (
        network.add_endpoint(node_hello(2), resolve=lambda address, done: done(addresses)),
        network.add_endpoint(node_hello(1)),
    )
    addresses = [(socket.AF_INET, ("127.0.0.1", int(first.listen().split(":")[1])))] * 2
    first.transport.dial(2, second.listen(), network.now)
    network.run_until(second.connections)
    second.transport.dial(1, "somewhere:1", network.now)
    network.run_until_idle()
    assert [fields["why"] for _, fields in first.logged] == [ALREADY_CONNECTED_MESSAGE]
    assert second.connections() and not second.events_of(Disconnected)


def test_unresolvable_hostname_is_reported(network: LoopbackNetwork) -> None:
    client = network.add_endpoint(
        client_hello(), resolve=lambda address, done: done(f"cannot resolve {address!r}: no such name")
    )
    client.transport.dial(4, "nowhere.invalid:1", network.now)
    assert client.transport.wake_at == 0.0
    network.run_until(lambda: client.events)
    assert client.events == [Disconnected(-1, 4)]
    assert client.transport.last_error == "cannot resolve 'nowhere.invalid:1': no such name"


def test_hostname_resolved_after_the_timeout_is_not_dialed(network: LoopbackNetwork) -> None:
    callbacks = []
    client = network.add_endpoint(client_hello(), resolve=lambda address, done: callbacks.append(done))
    client.transport.dial(4, "slow:1", network.now)
    network.now += HANDSHAKE_TIMEOUT_SECONDS
    network.run_until(lambda: client.events)
    node = network.add_endpoint(node_hello(4))
    callbacks[0]([(socket.AF_INET, ("127.0.0.1", int(node.listen().split(":")[1])))])
    network.run_until_idle()
    assert node.events == []
    assert client.events == [Disconnected(-1, 4)]


@pytest.mark.parametrize(
    ("own", "theirs", "expected_node", "reason"),
    [
        (node_hello(1), node_hello(2, cluster=b"d"), 1, "this node belongs to cluster 63, not to 64"),
        (
            node_hello(1, cluster=b""),
            node_hello(2, cluster=b""),
            1,
            "this node does not belong to a cluster yet; if it",
        ),
        (node_hello(1), client_hello(b"d"), 1, "this node belongs to cluster 63, not to 64"),
        (node_hello(2), node_hello(2), 2, "the peer's node id 2 is invalid or is this node's own"),
        (node_hello(2), node_hello(-1), 2, "the peer's node id -1 is invalid or is this node's own"),
    ],
)
def test_invalid_peer_is_refused_with_a_reason(
    network: LoopbackNetwork, own: Hello, theirs: Hello, expected_node: int, reason: str
) -> None:
    node, other = network.add_endpoint(own), network.add_endpoint(theirs)
    other.transport.dial(expected_node, node.listen(), network.now)
    network.run_until(lambda: other.events)
    assert other.events == [Disconnected(-1, expected_node)]
    assert other.transport.last_error.startswith(f"refused: {reason}")
    assert node.events == []


@pytest.mark.parametrize(
    ("welcome", "reason"),
    [
        (node_hello(9), "node 9 answered where node 1 was expected"),
        (node_hello(1, cluster=b"d"), "the peer belongs to cluster 64, not to 63"),
        (client_hello(), "the peer is not a node"),
    ],
)
def test_dialer_rejects_an_unexpected_peer(network: LoopbackNetwork, welcome: Hello, reason: str) -> None:
    client = network.add_endpoint(client_hello(b"c"))
    with socket.create_server(("127.0.0.1", 0)) as server:
        client.transport.dial(1, f"127.0.0.1:{server.getsockname()[1]}", network.now)
        accepted, _ = server.accept()
        with accepted:
            accepted.sendall(encode_frame(FrameKind.WELCOME, encode_hello(welcome)))
            network.run_until(lambda: client.events)
    assert client.events == [Disconnected(-1, 1)]
    assert client.transport.last_error == reason


def both_dial(network: LoopbackNetwork) -> tuple[LoopbackEndpoint, LoopbackEndpoint]:
    first, second = network.add_endpoint(node_hello(1)), network.add_endpoint(node_hello(2))
    addresses = first.listen(), second.listen()
    first.transport.dial(2, addresses[1], network.now)
    second.transport.dial(1, addresses[0], network.now)
    return first, second


@pytest.mark.skipif(
    not hasattr(socket, "TCP_CONGESTION"), reason="only Linux lets a socket choose its congestion control"
)
def test_loopback_connections_use_reno_to_avoid_pacing(network: LoopbackNetwork) -> None:
    for endpoint in network.pair()[:2]:
        (conn,) = endpoint.transport._connections.values()
        assert conn.socket.getsockopt(socket.IPPROTO_TCP, socket.TCP_CONGESTION, 16).startswith(b"reno")


def test_simultaneous_dials_leave_one_connection(network: LoopbackNetwork) -> None:
    first, second = both_dial(network)
    network.run_until_idle()
    assert list(first.connections().values()) == [2]
    assert list(second.connections().values()) == [1]
    ours, theirs = next(iter(first.connections())), next(iter(second.connections()))
    assert first.transport._connections[ours].outbound and not second.transport._connections[theirs].outbound, (
        "the connection dialed by the lower node id must win"
    )
    assert len(first.transport._connections) == len(second.transport._connections) == 1
    assert Disconnected(-1, 1) not in second.events, "a failed dial must not be reported while the nodes are connected"
    first.transport.send(ours, FrameKind.RAFT, (raft_row(b"m"),))
    network.run_until(lambda: second.events_of(Frame))


def test_second_connection_between_two_nodes_replaces_the_first(network: LoopbackNetwork) -> None:
    first, second = network.add_endpoint(node_hello(1)), network.add_endpoint(node_hello(2))
    address = first.listen()
    old = second.transport.dial(1, address, network.now)
    network.run_until(first.connections)
    network.now += 60
    new = second.transport.dial(1, address, network.now)
    network.run_until(lambda: len(first.events_of(Connected)) == 2)
    network.run_until_idle()
    assert list(first.connections().values()) == [2]
    assert second.connections() == {new: 1}
    assert Disconnected(old, 1) in second.events


def test_misdirected_dial_does_not_close_existing_connections(network: LoopbackNetwork) -> None:
    first, third = network.add_endpoint(node_hello(1)), network.add_endpoint(node_hello(3))
    address = third.listen()
    conn_id = first.transport.dial(3, address, network.now)
    network.run_until(first.connections)
    first.transport.dial(2, address, network.now)
    network.run_until(lambda: Disconnected(-1, 2) in first.events)
    network.run_until_idle()
    assert first.transport.last_error == "refused: node 3 answered where node 2 was expected"
    assert first.connections() == {conn_id: 3}
    assert list(third.connections().values()) == [1]


def test_nodes_that_swapped_addresses_find_each_other(network: LoopbackNetwork) -> None:
    endpoints = [network.add_endpoint(node_hello(node)) for node in (1, 2, 3)]
    addresses = [endpoint.listen() for endpoint in endpoints]
    for endpoint, address in zip(endpoints, addresses, strict=True):
        endpoint.hello = replace(endpoint.hello, address=address)
    for endpoint, (node, address) in product(endpoints, enumerate((addresses[2], addresses[0], addresses[1]), 1)):
        if node != endpoint.hello.node:
            endpoint.transport.dial(node, address, network.now)
    network.run_until(lambda: all(len(set(endpoint.connections().values())) == 2 for endpoint in endpoints))


def test_restarted_node_replaces_its_old_connection_immediately(network: LoopbackNetwork) -> None:
    first, second = network.add_endpoint(node_hello(1)), network.add_endpoint(node_hello(2))
    address = first.listen()
    second.transport.dial(1, address, network.now)
    network.run_until(first.connections)
    restarted = network.add_endpoint(node_hello(2, incarnation=2))
    restarted.transport.dial(1, address, network.now)
    network.run_until(restarted.connections)
    network.run_until_idle()
    assert list(first.connections().values()) == [2]
    assert not second.connections()
    late = network.add_endpoint(node_hello(2, incarnation=1))
    late.transport.dial(1, address, network.now)
    network.run_until(lambda: late.events)
    assert late.transport.last_error == f"refused: {ALREADY_CONNECTED_MESSAGE}"


@pytest.mark.parametrize(
    ("own", "other", "old", "new", "seconds", "new_wins"),
    [
        (1, 2, (5, True), (6, True), 0.0, True),  # The peer restarted.
        (1, 2, (5, True), (4, True), 99.0, False),  # A late dial from an earlier incarnation.
        (1, 2, (5, True), (5, True), 0.0, True),  # The same side dialed again.
        (1, 2, (5, True), (5, False), 0.0, False),  # Both dialed, and the lower node id wins.
        (1, 2, (5, False), (5, True), 0.0, True),
        (2, 1, (5, True), (5, False), 0.0, True),
        (2, 1, (5, False), (5, True), 0.0, False),
        # The dials were not simultaneous, so the peer has lost the old connection.
        (1, 2, (5, True), (5, False), 2.5, True),
    ],
)
def test_choice_between_old_and_new_connection(
    own: int, other: int, old: tuple[int, bool], new: tuple[int, bool], seconds: float, new_wins: bool
) -> None:
    assert prefer_new_connection(own, other, old, new, seconds) == new_wins


def test_bytes_beyond_the_socket_buffer_follow_in_order(network: LoopbackNetwork) -> None:
    node, client, node_conn, _ = network.pair()
    rows = [((request_id, bytes([request_id]) * 300_000),) for request_id in range(30)]
    for row in rows:
        assert node.transport.send(node_conn, FrameKind.REPLIES, row)
        node.transport.flush(network.now)
    assert node.transport._connections[node_conn].write_events
    network.run_until(lambda: len(client.events_of(Frame)) == 30)
    assert client.payloads(FrameKind.REPLIES) == rows
    network.run_until_idle()
    assert not node.transport._connections[node_conn].write_events


def test_full_outbox_drops_only_raft_frames(network: LoopbackNetwork, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(connection, "OUTBOX_BYTES_MAX", 1 << 20)
    first, second = both_dial(network)
    network.run_until_idle()
    ours = next(iter(first.connections()))
    rows = tuple((request_id, bytes([request_id]) * (1 << 20)) for request_id in range(20))
    assert first.transport.send(ours, FrameKind.REPLIES, rows)
    first.transport.flush(network.now)
    assert first.transport.send(ours, FrameKind.SUPPORT, (b"s",))
    assert not first.transport.send(ours, FrameKind.RAFT, (raft_row(b"lost"),))
    assert first.transport.send(ours, FrameKind.REPLIES, rows[:1])
    network.run_until(lambda: second.payloads(FrameKind.REPLIES)[-1:] == [rows[:1]])
    assert sum(second.payloads(FrameKind.REPLIES), ()) == rows + rows[:1]
    assert second.payloads(FrameKind.SUPPORT) == [(b"s",)]
    assert first.transport.send(ours, FrameKind.RAFT, (raft_row(b"m"),))
    network.run_until(lambda: second.payloads(FrameKind.RAFT))
    assert second.payloads(FrameKind.RAFT) == [(raft_row(b"m"),)]


def test_burst_after_idle_period_is_not_a_send_stall(network: LoopbackNetwork, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(connection, "OUTBOX_BYTES_MAX", 1 << 20)
    _, client, _, client_conn = network.pair()
    network.now += 60
    client.transport.send(
        client_conn, FrameKind.REQUESTS, tuple((request_id, 2, 3, bytes(1 << 20)) for request_id in range(20))
    )
    client.transport.flush(network.now)
    assert {type(event) for event in client.transport.poll(network.now)} == {SendBacklog}
    assert client.transport.send(client_conn, FrameKind.REQUESTS, ((20, 2, 3, b"x"),))


def test_oversized_reply_closes_only_the_connection(network: LoopbackNetwork) -> None:
    node, client, node_conn, client_conn = network.pair()
    node.transport.send(node_conn, FrameKind.REPLIES, ((1, b"x" * MESSAGE_BYTES_MAX),))
    network.run_until(lambda: client.events_of(Disconnected))
    assert client.events[-1] == Disconnected(client_conn, 1)


@pytest.mark.parametrize(
    ("address", "reason"),
    [
        ("0.0.0.0:0", "other machines can reach 0.0.0.0:0"),
        ("[::]:0", "other machines can reach"),
        ("127.0.0.1", "is not a valid address; use host:port"),
        ("::1:80", "for IPv6"),
        ("127.0.0.1:65536", "the port must be at most 65535"),
        ("127.0.0.1:²", "is not a valid address; use host:port"),
        (":80", "is not a valid address; use host:port"),
        ("256.1.1.1.invalid:80", "cannot resolve"),
        ("203.0.113.1:80", "other machines can reach"),
    ],
)
def test_invalid_or_public_listen_address_is_rejected(
    network: LoopbackNetwork, monkeypatch: pytest.MonkeyPatch, address: str, reason: str
) -> None:
    # With this flag, a hostname fails to resolve without a DNS query.
    monkeypatch.setattr(socket, "getaddrinfo", partial(socket.getaddrinfo, flags=socket.AI_NUMERICHOST))
    endpoint = network.add_endpoint(node_hello(1))
    with pytest.raises(AddressError) as raised:
        endpoint.transport.listen(address)
    assert reason in str(raised.value)


def test_port_in_use_is_reported(network: LoopbackNetwork) -> None:
    address = network.add_endpoint(node_hello(1)).listen()
    with pytest.raises(AddressError, match=f"cannot listen at {address}: Address already in use"):
        network.add_endpoint(node_hello(2)).transport.listen(address)


def test_insecure_mode_allows_listening_on_all_interfaces(network: LoopbackNetwork) -> None:
    endpoint = network.add_endpoint(node_hello(1))
    assert endpoint.transport.listen("0.0.0.0:0", insecure=True).startswith("0.0.0.0:")


def test_refusal_without_a_reason_is_still_a_refusal(network: LoopbackNetwork) -> None:
    client = network.add_endpoint(client_hello())
    with socket.create_server(("127.0.0.1", 0)) as server:
        client.transport.dial(1, f"127.0.0.1:{server.getsockname()[1]}", network.now)
        accepted, _ = server.accept()
        with accepted:
            accepted.sendall(encode_frame(FrameKind.REFUSED, (1, 2)))
            network.run_until(lambda: client.events)
    assert client.transport.last_error == "refused"


def test_disconnect_all_closes_connections_and_the_listener(network: LoopbackNetwork) -> None:
    node, client, _, client_conn = network.pair()
    address = node.transport._listener.address  # type: ignore[union-attr]
    node.transport.disconnect_all()
    network.run_until(lambda: client.events_of(Disconnected))
    assert client.events[-1] == Disconnected(client_conn, 1)
    client.transport.dial(1, address, network.now)
    network.run_until(lambda: client.events[-1] == Disconnected(-1, 1))
    assert client.transport.last_error == "Connection refused"


def test_close_succeeds_with_pending_sends_and_dials(network: LoopbackNetwork) -> None:
    _, client, _, client_conn = network.pair()
    client.transport.send(client_conn, FrameKind.REQUESTS, ((1, 1, 1, b""),))
    client.transport.dial(2, network.add_endpoint(node_hello(2)).listen(), network.now)
    client.transport.disconnect(client_conn)
    client.transport.close()
    network.endpoints.remove(client)


def test_connection_with_nothing_to_send_does_not_use_its_socket() -> None:
    unconnected = connection.Connection(1, 2, outbound=True, deadline=0.0)
    assert not unconnected.write(0.0), "an empty outbox must not need a socket"
    assert isinstance(unconnected.decoder, FrameDecoder)
    assert PeerRole(2) is PeerRole.CLIENT


def test_slow_handshake_is_not_repeated_and_its_end_counts_as_a_rejection(network: LoopbackNetwork) -> None:
    client = network.add_endpoint(client_hello())
    with socket.create_server(("127.0.0.1", 0)) as server:
        address = f"127.0.0.1:{server.getsockname()[1]}"
        first = client.transport.dial(1, address, network.now)
        with server.accept()[0]:
            network.run_until(lambda: not client.transport._connections[first].connecting)
            assert client.transport.dial(1, address, network.now) == first
    network.run_until(lambda: client.events)
    client.transport.dial(1, address, network.now)
    network.run_until(lambda: len(client.events) == 2)
    assert [each.rejected for each in client.events] == [True, False]
