"""Tests of the events that wake a transport from `wait` and `poll`."""

import socket
from contextlib import ExitStack
from pathlib import Path

from argosy.node.transport.sockets import READ
from tests.node.support.loopback import LoopbackEndpoint, LoopbackNetwork, node_hello


def test_wake_ends_a_wait(network: LoopbackNetwork) -> None:
    endpoint = network.add_endpoint(node_hello(1))
    for _ in range(2):
        endpoint.transport.wake()
        endpoint.transport.wake()
        endpoint.transport.wait(60)
        assert endpoint.transport.poll(network.now, 60) == []
    endpoint.transport.wait(0)


def test_wake_after_close_does_not_write_to_a_reused_descriptor(tmp_path: Path) -> None:
    endpoint = LoopbackEndpoint(node_hello(1))
    endpoint.transport.close()
    with ExitStack() as stack:
        for name in "abcdefgh":  # These files reuse the freed descriptors.
            stack.enter_context((tmp_path / name).open("wb"))
        endpoint.transport.wake()
    assert not any(file.read_bytes() for file in tmp_path.iterdir())


def test_watched_descriptor_ends_a_wait(network: LoopbackNetwork) -> None:
    endpoint = network.add_endpoint(node_hello(1))
    ours, theirs = socket.socketpair()
    with ours, theirs:
        endpoint.transport.watch(ours.fileno(), READ)
        theirs.send(b"x")
        assert endpoint.transport.poll(network.now, 60) == []
        ours.recv(1)
        endpoint.transport.watch(ours.fileno(), READ)
        endpoint.transport.watch(ours.fileno(), 0)
        theirs.send(b"x")
        endpoint.transport.wait(0)
        assert endpoint.transport.poll(network.now) == []
        endpoint.transport.watch(ours.fileno(), 0)
