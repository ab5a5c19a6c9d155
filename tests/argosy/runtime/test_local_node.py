"""Tests of the startup and shutdown of a `LocalNode`."""

import os
import signal
from dataclasses import replace

import pytest

import argosy
from argosy.node.base.config import NodeSettings
from argosy.node.base.errors import AddressError, DirectoryError, NodeError
from argosy.node.protocol.events import StateFlushed
from argosy.node.raft.messages import Configuration, Member
from argosy.node.storage.disk.data_dir import has_peers
from argosy.node.storage.state.store import StateStore
from argosy.runtime import wiring
from argosy.runtime.local_node import LocalNode, NodeOptions
from tests.simulator.cluster_harness import ClusterHarness


def test_first_node_of_a_cluster_keeps_its_labels(tmp_path):
    node = LocalNode(NodeOptions(tmp_path, labels=(("host", "a"),)), NodeSettings())
    catalog = node.store.replicas.by_group[0].machine
    node.close()
    assert catalog.nodes[1].label("host") == "a"


def test_duplicate_label_is_rejected_only_for_a_new_node(tmp_path):
    duplicate_labels = NodeOptions(tmp_path, labels=(("host", "a"), ("host", "b")))
    for options in (duplicate_labels, replace(duplicate_labels, join="127.0.0.1:1")):
        with pytest.raises(NodeError, match="each label can have only one value, got host=a, host=b"):
            LocalNode(options, NodeSettings())
    LocalNode(NodeOptions(tmp_path), NodeSettings()).close()
    LocalNode(duplicate_labels, NodeSettings()).close()


@pytest.mark.parametrize("labels", [(("host", "a" * 257),), tuple((f"{each}", "a") for each in range(17))])
def test_oversized_labels_are_rejected_before_the_directory_is_created(tmp_path, labels):
    with pytest.raises(NodeError, match="have at most"):
        LocalNode(NodeOptions(tmp_path / "data", labels=labels), NodeSettings())
    assert not (tmp_path / "data").exists()


class StrSubclass(str):
    """A subclass of str, as some configuration parsers return. Messages cannot encode it."""

    __slots__ = ()


def test_str_subclass_address_is_converted_to_str(tmp_path):
    node = LocalNode(NodeOptions(tmp_path, "127.0.0.1:0", StrSubclass("127.0.0.1:1")), NodeSettings())
    node.close()
    assert (type(node.address), node.address) == (str, "127.0.0.1:1")


@pytest.mark.parametrize(("listen", "advertise"), [("0.0.0.0:0", None), ("[::]:0", None), ("127.0.0.1:0", "0.0.0.0:1")])
def test_wildcard_address_cannot_be_advertised(tmp_path, listen, advertise):
    with pytest.raises(AddressError, match=r"wildcard address .* set --advertise \(advertise="):
        LocalNode(NodeOptions(tmp_path, listen, advertise, insecure=True), NodeSettings())


def test_new_address_of_a_placement_driver_node_is_persisted():
    harness = ClusterHarness()
    moved, *others = harness.cluster.nodes
    moved.crash()
    moved.address = "elsewhere:4480"
    harness.world.network.bind(moved.address, moved)
    moved.restart()
    assert harness.world.run(60.0, lambda: all((moved.node, moved.address) in each.saved_routes for each in others))


def test_dead_writer_is_restarted_after_chdir(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    node = LocalNode(NodeOptions("data"), NodeSettings())
    monkeypatch.chdir("/")
    state = node.event_loop._state_store
    os.kill(state._writer.pid, signal.SIGKILL)
    state.commit_batch(1, 2, None)
    assert state.wait_flushed() == [StateFlushed(((1, 2),))]
    node.close()


def test_interrupted_start_does_not_wait_for_the_writer_again(tmp_path, monkeypatch):
    calls = []

    def interrupted(state):
        calls.append(state)
        raise KeyboardInterrupt

    with monkeypatch.context() as patched, pytest.raises(KeyboardInterrupt):
        patched.setattr(StateStore, "wait_flushed", interrupted)
        LocalNode(NodeOptions(tmp_path), NodeSettings())
    assert len(calls) == 1, "the writer's response may already have been read, so a second wait could hang"
    LocalNode(NodeOptions(tmp_path), NodeSettings()).close()


def test_close_flushes_writes_to_the_state_store(tmp_path):
    with argosy.open(tmp_path) as db:
        db["key"] = b"written"
    state = StateStore(tmp_path / "state", print)
    assert [value for _, _, value in state.scan(b"", b"\xff") if value.endswith(b"written")]
    state.close()


def test_interrupted_close_still_releases_the_directory(tmp_path, monkeypatch):
    def interrupted(state):
        raise KeyboardInterrupt

    with monkeypatch.context() as patched, pytest.raises(KeyboardInterrupt), argosy.open(tmp_path) as db:
        db["key"] = b"written"
        patched.setattr(StateStore, "wait_flushed", interrupted)
    with argosy.open(tmp_path) as db:
        assert db["key"] == b"written"


def test_node_that_holds_lost_writes_does_not_start_again(tmp_path):
    node = LocalNode(NodeOptions(tmp_path), NodeSettings())
    node.store.holds_lost_writes, node.store.stop_reason = True, "node 1 stops: it holds committed writes"
    node.close()
    with pytest.raises(DirectoryError, match=r"committed writes\. The node does not start while .*lost-writes"):
        LocalNode(NodeOptions(tmp_path), NodeSettings())
    (tmp_path / "lost-writes").unlink()
    LocalNode(NodeOptions(tmp_path), NodeSettings()).close()


def test_member_of_a_cluster_needs_an_address_even_before_it_has_saved_its_peers(tmp_path, monkeypatch):
    two_voters = Configuration(2, 3, (Member(1, 1), Member(2, 2)))
    with monkeypatch.context() as patched:
        patched.setattr(wiring, "Configuration", lambda *_: two_voters)
        LocalNode(NodeOptions(tmp_path, "127.0.0.1:0"), NodeSettings()).close()
    assert not has_peers(tmp_path)
    with pytest.raises(DirectoryError, match="needs an address"):
        LocalNode(NodeOptions(tmp_path), NodeSettings())
    LocalNode(NodeOptions(tmp_path, "127.0.0.1:0"), NodeSettings()).close()
