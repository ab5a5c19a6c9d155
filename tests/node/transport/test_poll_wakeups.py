"""What ends a wait for a node's links, and what no longer does."""

import socket
from contextlib import ExitStack
from pathlib import Path

from argosy.node.transport.sockets import READ
from tests.node.support.loopback import LoopbackEndpoint, LoopbackNetwork, node_hello


def test_wake_from_anywhere_ends_a_wait(wired: LoopbackNetwork) -> None:
    end = wired.add_endpoint(node_hello(1))
    for _ in range(2):
        end.transport.wake()
        end.transport.wake()
        end.transport.wait(60)
        assert end.transport.poll(wired.now, 60) == []
    end.transport.wait(0)


def test_after_the_end_a_wake_writes_into_nobodys_file(tmp_path: Path) -> None:
    end = LoopbackEndpoint(node_hello(1))
    end.transport.close()
    with ExitStack() as stack:
        for name in "abcdefgh":  # they take the numbers that have become free
            stack.enter_context((tmp_path / name).open("wb"))
        end.transport.wake()
    assert not any(file.read_bytes() for file in tmp_path.iterdir())


def test_a_watched_descriptor_ends_a_wait(wired: LoopbackNetwork) -> None:
    end = wired.add_endpoint(node_hello(1))
    ours, theirs = socket.socketpair()
    with ours, theirs:
        end.transport.watch(ours.fileno(), READ)
        theirs.send(b"x")
        assert end.transport.poll(wired.now, 60) == []
        ours.recv(1)
        end.transport.watch(ours.fileno(), READ)
        end.transport.watch(ours.fileno(), 0)
        theirs.send(b"x")
        end.transport.wait(0)
        assert end.transport.poll(wired.now) == []
        end.transport.watch(ours.fileno(), 0)
