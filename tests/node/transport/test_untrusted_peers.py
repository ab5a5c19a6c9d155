"""A misbehaving peer loses only its own connection, and resource limits hold. The tests use real sockets."""

import socket
from collections.abc import Iterator

import pytest

from argosy.node.base.config import FRAME_BYTES_MAX, HANDSHAKE_TIMEOUT_SECONDS, SEND_STALL_SECONDS
from argosy.node.protocol.events import Disconnected, FrameKind
from argosy.node.transport import connection, descriptor_limits
from argosy.node.transport.frame import HEADER, VERSION, encode_frame
from argosy.node.transport.handshake import encode_hello
from tests.node.support.loopback import LoopbackEndpoint, LoopbackNetwork, client_hello, node_hello, raft_row


@pytest.fixture
def raw_socket() -> Iterator[socket.socket]:
    with socket.socket() as sock:
        sock.settimeout(10)
        yield sock


def connect_to(raw_socket: socket.socket, address: str) -> None:
    host, port = address.split(":")
    raw_socket.connect((host, int(port)))


GARBAGE = [
    b"GET / HTTP/1.1\r\n\r\n",
    b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03",
    b"\x00" * 4096,
    HEADER.pack(VERSION, FrameKind.HELLO, 2**32 - 1, 0),
    encode_frame(FrameKind.RAFT, ()),
    encode_frame(FrameKind.HELLO, "hello"),
    encode_frame(FrameKind.HELLO, (3, b"c", 2, 1, "", ())),
    encode_frame(FrameKind.HELLO, (1, b"c", 2, 1, "", ((1, 2),))),
    encode_frame(FrameKind.HELLO, (1, b"x" * 100_000, 2, 1, "", ())),
    encode_frame(FrameKind.HELLO, encode_hello(client_hello())) + encode_frame(FrameKind.RAFT, (raft_row(b""),)),
    encode_frame(FrameKind.HELLO, encode_hello(client_hello())) + encode_frame(FrameKind.REPLIES, ()),
    encode_frame(FrameKind.HELLO, encode_hello(client_hello()))
    + encode_frame(FrameKind.HELLO, encode_hello(client_hello())),
    encode_frame(FrameKind.HELLO, encode_hello(client_hello()))
    + HEADER.pack(VERSION, FrameKind.REQUESTS, FRAME_BYTES_MAX + 1, 0),
]


@pytest.mark.parametrize("garbage", GARBAGE)
def test_garbage_closes_only_its_own_connection(
    network: LoopbackNetwork, raw_socket: socket.socket, garbage: bytes
) -> None:
    node, client, node_conn, client_conn = network.pair()
    connect_to(raw_socket, node.transport._listener.address if node.transport._listener else "")
    raw_socket.sendall(garbage)
    network.run_until(lambda: node.logged)
    assert node.connections() == {node_conn: 0}
    client.transport.send(client_conn, FrameKind.REQUESTS, ((1, 2, 3, b"x"),))
    network.run_until(lambda: node.payloads(FrameKind.REQUESTS) == [((1, 2, 3, b"x"),)])
    assert node.logged[-1][0] == "link closed"


def test_protocol_version_mismatch_is_reported_to_both_sides(
    network: LoopbackNetwork, raw_socket: socket.socket
) -> None:
    """Without a reason for the disconnect, an operator would suspect the certificates."""
    node, client = network.add_endpoint(node_hello(1)), network.add_endpoint(client_hello())
    connect_to(raw_socket, node.listen())
    raw_socket.sendall(HEADER.pack(VERSION ^ 1, FrameKind.HELLO, 1, 0) + b"\x01")
    network.run_until(lambda: node.logged)
    response = raw_socket.recv(4096)
    assert response[0] == VERSION, "every version must be able to read the first byte of a frame"
    with socket.create_server(("127.0.0.1", 0)) as server:
        client.transport.dial(1, f"127.0.0.1:{server.getsockname()[1]}", network.now)
        accepted, _ = server.accept()
        with accepted:
            accepted.sendall(bytes([VERSION ^ 1]) + response[1:])
            network.run_until(lambda: client.events)
    assert client.transport.last_error.startswith("the peer runs another version of Argosy")


def test_silent_peer_is_closed_after_the_handshake_timeout(network: LoopbackNetwork, raw_socket: socket.socket) -> None:
    node = network.add_endpoint(node_hello(1))
    connect_to(raw_socket, node.listen())
    network.run_until(lambda: node.transport._connections)
    assert node.transport.wake_at == network.now + HANDSHAKE_TIMEOUT_SECONDS
    network.now += HANDSHAKE_TIMEOUT_SECONDS - 0.1
    network.poll()
    assert len(node.transport._connections) == 1
    network.now += 0.1
    network.poll()
    assert raw_socket.recv(1) == b""
    assert node.events == [], "a connection that was never reported must not be reported as closed"


def test_too_many_pending_handshakes_evict_the_oldest(
    network: LoopbackNetwork, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(descriptor_limits, "PENDING_HANDSHAKES_MAX", 3)
    node, client, _, _ = network.pair()
    assert node.transport._listener is not None
    pending = []
    for count in range(1, 6):
        pending.append(socket.socket())
        connect_to(pending[-1], node.transport._listener.address)
        network.run_until(lambda count=count: node.transport._last_conn_id == 1 + count)
    assert len(node.transport._handshaking) == 3
    assert node.connections() and client.connections(), "established connections must stay open"
    for each in pending:
        each.close()
    network.run_until_idle()


def test_listener_pauses_when_out_of_file_descriptors(
    network: LoopbackNetwork, monkeypatch: pytest.MonkeyPatch
) -> None:
    node, client = network.add_endpoint(node_hello(1)), network.add_endpoint(client_hello())
    address = node.listen()
    listener = node.transport._listener
    assert listener is not None
    real = listener._socket

    class ExhaustedSocket:
        def accept(self) -> None:
            raise OSError(24, "Too many open files")

        def __getattr__(self, name: str) -> object:
            return getattr(real, name)

    listener._socket = ExhaustedSocket()  # type: ignore[assignment]
    client.transport.dial(1, address, network.now)
    network.run_until(lambda: ("cannot accept connections", {"why": "[Errno 24] Too many open files"}) in node.logged)
    assert node.transport.wake_at == network.now + 0.5
    network.poll()
    assert len(node.logged) == 1, "the listener must not retry during the pause"
    listener._socket = real
    network.now += 0.5
    network.run_until(client.connections)
    assert listener.paused_until == float("inf")


def node_with_raw_client(network: LoopbackNetwork, raw_socket: socket.socket) -> LoopbackEndpoint:
    """Return a node with a connection from `raw_socket`, which has sent a client's hello and reads nothing."""
    node = network.add_endpoint(node_hello(1))
    connect_to(raw_socket, node.listen())
    raw_socket.sendall(encode_frame(FrameKind.HELLO, encode_hello(client_hello())))
    network.run_until(node.connections)
    return node


def test_stalled_full_outbox_closes_the_connection(
    network: LoopbackNetwork, raw_socket: socket.socket, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(connection, "OUTBOX_BYTES_MAX", 4 << 20)
    node = node_with_raw_client(network, raw_socket)
    node_conn, sent = next(iter(node.connections())), 0
    while node.transport.send(node_conn, FrameKind.REPLIES, ((sent, b"x" * 100_000),)):
        node.transport.flush(network.now)
        sent += 1
        network.now += SEND_STALL_SECONDS / 100
        node.transport.poll(network.now)
        assert sent < 1000, "the outbox must be bounded"
    assert node.transport.wake_at == 0.0
    network.poll()
    assert node.events[-1] == Disconnected(node_conn, 0)
    assert node.transport.last_error.startswith("the send buffer is full")


@pytest.mark.parametrize("at_once", [True, False])
def test_requests_are_not_read_from_a_client_that_does_not_read(
    network: LoopbackNetwork, raw_socket: socket.socket, monkeypatch: pytest.MonkeyPatch, at_once: bool
) -> None:
    """Otherwise, a client that never reads its replies would fill the node's memory, at once or gradually."""
    monkeypatch.setattr(connection, "OUTBOX_BYTES_MAX", 8 << 20)
    node = node_with_raw_client(network, raw_socket)
    reply_frame = encode_frame(FrameKind.REPLIES, ((1, b"x" * (4 << 20)),))
    for _ in range(5):
        node.transport.send(next(iter(node.connections())), FrameKind.REPLIES, ((1, b"x" * (4 << 20)),))
        if not at_once:
            node.transport.flush(network.now)
    node.transport.flush(network.now)
    raw_socket.sendall(encode_frame(FrameKind.REQUESTS, ((2, 2, 3, b"x"),)))
    network.run_until_idle()
    assert not node.payloads(FrameKind.REQUESTS)
    remaining = 5 * len(reply_frame)
    while remaining:
        remaining -= len(raw_socket.recv(remaining))
        network.poll()
    network.run_until(lambda: node.payloads(FrameKind.REQUESTS) == [((2, 2, 3, b"x"),)])
