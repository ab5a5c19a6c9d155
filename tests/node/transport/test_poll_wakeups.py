"""Tests of the events that wake a transport from `wait` and `poll`."""

import socket
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from argosy.node.transport import sockets
from argosy.node.transport.readiness import READ, WRITE, PortableReadiness, new_readiness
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
        endpoint.transport.watch(ours.fileno(), READ, lambda: None)
        theirs.send(b"x")
        assert endpoint.transport.poll(network.now, 60) == []
        ours.recv(1)
        endpoint.transport.watch(ours.fileno(), READ, lambda: None)
        endpoint.transport.unwatch(ours.fileno())
        theirs.send(b"x")
        endpoint.transport.wait(0)
        assert endpoint.transport.poll(network.now) == []
        endpoint.transport.unwatch(ours.fileno())


@pytest.mark.parametrize("readiness", [new_readiness, PortableReadiness])
def test_poller_reports_only_the_events_that_a_socket_waits_for(readiness, monkeypatch) -> None:
    monkeypatch.setattr(sockets, "new_readiness", readiness)
    ours, theirs = socket.socketpair()
    with ours, theirs, closing(sockets.Poller()) as poller:
        poller.register(ours, READ, "target")
        assert poller.select(-1.0) == []
        poller.modify(ours, READ | WRITE, "target")
        assert poller.select(60) == [("target", WRITE)]
        poller.modify(ours, READ, "target")
        theirs.close()
        assert poller.select(60) == [("target", READ)]
        poller.unregister(ours)
        assert poller.select(0) == []
