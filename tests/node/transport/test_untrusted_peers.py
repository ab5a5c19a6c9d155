"""What strangers can do to a node's links: nothing but lose their own. Limits hold, with real sockets."""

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
def stranger() -> Iterator[socket.socket]:
    with socket.socket() as own:
        own.settimeout(10)
        yield own


def reach(stranger: socket.socket, address: str) -> None:
    host, port = address.split(":")
    stranger.connect((host, int(port)))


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
def test_garbage_closes_its_own_link_only(wired: LoopbackNetwork, stranger: socket.socket, garbage: bytes) -> None:
    node, client, there, here = wired.pair()
    reach(stranger, node.transport._listener.address if node.transport._listener else "")
    stranger.sendall(garbage)
    wired.run_until(lambda: node.logged)
    assert node.connections() == {there: 0}
    client.transport.send(here, FrameKind.REQUESTS, ((1, 2, 3, b"x"),))
    wired.run_until(lambda: node.payloads(FrameKind.REQUESTS) == [((1, 2, 3, b"x"),)])
    assert node.logged[-1][0] == "link closed"


def test_two_versions_tell_each_other(wired: LoopbackNetwork, stranger: socket.socket) -> None:
    """Who only hears that the other side hung up looks for it in his certificates."""
    node, client = wired.add_endpoint(node_hello(1)), wired.add_endpoint(client_hello())
    reach(stranger, node.listen())
    stranger.sendall(HEADER.pack(VERSION ^ 1, FrameKind.HELLO, 1, 0) + b"\x01")
    wired.run_until(lambda: node.logged)
    heard = stranger.recv(4096)
    assert heard[0] == VERSION, "the other version reads this much of any frame"
    with socket.create_server(("127.0.0.1", 0)) as server:
        client.transport.dial(1, f"127.0.0.1:{server.getsockname()[1]}", wired.now)
        answering, _ = server.accept()
        with answering:
            answering.sendall(bytes([VERSION ^ 1]) + heard[1:])
            wired.run_until(lambda: client.events)
    assert client.transport.last_error.startswith("the other side runs another version of Argosy")


def test_a_newcomer_who_says_nothing_is_closed_after_a_while(wired: LoopbackNetwork, stranger: socket.socket) -> None:
    node = wired.add_endpoint(node_hello(1))
    reach(stranger, node.listen())
    wired.run_until(lambda: node.transport._connections)
    assert node.transport.wake_at == wired.now + HANDSHAKE_TIMEOUT_SECONDS
    wired.now += HANDSHAKE_TIMEOUT_SECONDS - 0.1
    wired.poll()
    assert len(node.transport._connections) == 1
    wired.now += 0.1
    wired.poll()
    assert stranger.recv(1) == b""
    assert node.events == [], "nobody was told of it, so nobody is told of its end"


def test_too_many_newcomers_push_the_oldest_out(wired: LoopbackNetwork, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(descriptor_limits, "PENDING_HANDSHAKES_MAX", 3)
    node, client, _, _ = wired.pair()
    assert node.transport._listener is not None
    newcomers = []
    for count in range(1, 6):
        newcomers.append(socket.socket())
        reach(newcomers[-1], node.transport._listener.address)
        wired.run_until(lambda count=count: node.transport._last_conn_id == 1 + count)
    assert len(node.transport._handshaking) == 3
    assert node.connections() and client.connections(), "who stands is not touched"
    for each in newcomers:
        each.close()
    wired.run_until_idle()


def test_without_descriptors_a_node_goes_deaf_for_a_moment(
    wired: LoopbackNetwork, monkeypatch: pytest.MonkeyPatch
) -> None:
    node, client = wired.add_endpoint(node_hello(1)), wired.add_endpoint(client_hello())
    address = node.listen()
    listener = node.transport._listener
    assert listener is not None
    real = listener._socket

    class Full:
        def accept(self) -> None:
            raise OSError(24, "Too many open files")

        def __getattr__(self, name: str) -> object:
            return getattr(real, name)

    listener._socket = Full()  # type: ignore[assignment]
    client.transport.dial(1, address, wired.now)
    wired.run_until(lambda: ("no link accepted", {"why": "[Errno 24] Too many open files"}) in node.logged)
    assert node.transport.wake_at == wired.now + 0.5
    wired.poll()
    assert len(node.logged) == 1, "it is not asked again and again"
    listener._socket = real
    wired.now += 0.5
    wired.run_until(client.connections)
    assert listener.paused_until == float("inf")


def admitted(wired: LoopbackNetwork, stranger: socket.socket) -> LoopbackEndpoint:
    """A node, and a link to it that says what a client says, and reads nothing."""
    node = wired.add_endpoint(node_hello(1))
    reach(stranger, node.listen())
    stranger.sendall(encode_frame(FrameKind.HELLO, encode_hello(client_hello())))
    wired.run_until(node.connections)
    return node


def test_an_outbox_that_nobody_empties_closes_its_link(
    wired: LoopbackNetwork, stranger: socket.socket, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(connection, "OUTBOX_BYTES_MAX", 4 << 20)
    node = admitted(wired, stranger)
    there, sent = next(iter(node.connections())), 0
    while node.transport.send(there, FrameKind.REPLIES, ((sent, b"x" * 100_000),)):
        node.transport.flush(wired.now)
        sent += 1
        wired.now += SEND_STALL_SECONDS / 100
        node.transport.poll(wired.now)
        assert sent < 1000, "the limit holds"
    assert node.transport.wake_at == 0.0
    wired.poll()
    assert node.events[-1] == Disconnected(there, 0)
    assert node.transport.last_error.startswith("its outbox is full")


@pytest.mark.parametrize("at_once", [True, False])
def test_a_client_that_does_not_read_is_not_heard(
    wired: LoopbackNetwork, stranger: socket.socket, monkeypatch: pytest.MonkeyPatch, at_once: bool
) -> None:
    """Else whoever asks and never takes an answer would fill the node's memory, at once or little by little."""
    monkeypatch.setattr(connection, "OUTBOX_BYTES_MAX", 8 << 20)
    node = admitted(wired, stranger)
    answers = encode_frame(FrameKind.REPLIES, ((1, b"x" * (4 << 20)),))
    for _ in range(5):
        node.transport.send(next(iter(node.connections())), FrameKind.REPLIES, ((1, b"x" * (4 << 20)),))
        if not at_once:
            node.transport.flush(wired.now)
    node.transport.flush(wired.now)
    stranger.sendall(encode_frame(FrameKind.REQUESTS, ((2, 2, 3, b"x"),)))
    wired.run_until_idle()
    assert not node.payloads(FrameKind.REQUESTS)
    left = 5 * len(answers)
    while left:
        left -= len(stranger.recv(left))
        wired.poll()
    wired.run_until(lambda: node.payloads(FrameKind.REQUESTS) == [((2, 2, 3, b"x"),)])
