"""The check that precedes the creation of a cluster by `argosy init`."""

import threading
from contextlib import ExitStack, closing
from dataclasses import replace

import pytest

import argosy
from argosy.bench.harness.processes import free_ports
from argosy.node.storage.disk.data_dir import DataDir
from argosy.node.transport.transport import Transport
from argosy.runtime.init_request import find_objection
from argosy.runtime.local_node import UNINITIALIZED_HELLO
from tests.node.support.loopback import node_hello

CANDIDATE = replace(UNINITIALIZED_HELLO, cluster=b"\x01" * 16)


@pytest.fixture
def stack():
    with ExitStack() as stack:
        yield stack


def serving(stack, hello):
    """Return the address of a transport that answers with this handshake."""
    transport, done = stack.enter_context(closing(Transport(lambda: hello))), threading.Event()
    address = transport.listen("127.0.0.1:0")

    def serve():
        while not done.is_set():
            transport.poll(0.0, 0.01)

    thread = threading.Thread(target=serve)
    thread.start()
    stack.callback(thread.join)
    stack.callback(done.set)
    return address


def objection(stack, *seeds):
    """Return the objection of a node whose list also has its own address, under another name."""
    listener = stack.enter_context(closing(Transport(lambda: CANDIDATE)))
    return find_objection(
        [listener.listen("127.0.0.1:0").replace("127.0.0.1", "localhost"), *seeds], CANDIDATE, listener
    )


def test_empty_nodes_do_not_object(stack):
    assert objection(stack, serving(stack, UNINITIALIZED_HELLO), serving(stack, UNINITIALIZED_HELLO)) == ""


@pytest.mark.parametrize("hello", [node_hello(1, cluster=b"\x02"), replace(CANDIDATE, cluster=b"\x02")])
def test_member_objects_and_so_does_a_node_that_is_creating_another_cluster(stack, hello):
    empty, other = serving(stack, UNINITIALIZED_HELLO), serving(stack, hello)
    assert objection(stack, empty, other).startswith(f"{other} has answered: this node belongs to cluster 02")


def test_node_that_is_down_objects(stack):
    empty, down = serving(stack, UNINITIALIZED_HELLO), f"127.0.0.1:{free_ports(1)[0]}"
    assert objection(stack, empty, down) == f"no node answers at {down} (Connection refused)"


def test_interrupted_creation_cannot_join_another_cluster(tmp_path, monkeypatch):
    def crash(*_):
        raise KeyboardInterrupt

    with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):
        patch.setattr(DataDir, "write_identity", crash)
        argosy.open(tmp_path)
    with pytest.raises(argosy.DirectoryError, match="was interrupted before it could store any data"):
        argosy.open(tmp_path, listen="127.0.0.1:0", join=f"127.0.0.1:{free_ports(1)[0]}", join_seconds=0)
