"""How a node starts by itself."""

import os
import signal
from dataclasses import replace

import pytest

import argosy
from argosy.node.base.config import NodeSettings
from argosy.node.base.errors import AddressError, NodeError
from argosy.node.protocol.events import StateFlushed
from argosy.node.storage.state.store import StateStore
from argosy.runtime.local_node import LocalNode, NodeOptions
from tests.simulator.cluster_harness import ClusterHarness


def test_a_clusters_first_node_has_its_labels_too(tmp_path):
    node = LocalNode(NodeOptions(tmp_path, labels=(("host", "a"),)), NodeSettings())
    catalog = node.store.replicas.by_group[0].machine
    node.close()
    assert catalog.nodes[1].label("host") == "a"


def test_a_new_node_has_one_value_of_each_label_and_an_old_one_starts_as_it_was(tmp_path):
    twice = NodeOptions(tmp_path, labels=(("host", "a"), ("host", "b")))
    for place in (twice, replace(twice, join="127.0.0.1:1")):
        with pytest.raises(NodeError, match="a label has one value: host=a, host=b"):
            LocalNode(place, NodeSettings())
    LocalNode(NodeOptions(tmp_path), NodeSettings()).close()
    LocalNode(twice, NodeSettings()).close()


@pytest.mark.parametrize("labels", [(("host", "a" * 257),), tuple((f"{each}", "a") for each in range(17))])
def test_labels_that_no_cluster_takes_are_refused_before_anything_is_made(tmp_path, labels):
    with pytest.raises(NodeError, match="has up to"):
        LocalNode(NodeOptions(tmp_path / "data", labels=labels), NodeSettings())
    assert not (tmp_path / "data").exists()


class Text(str):
    """As some readers of configurations make it; no message takes that."""

    __slots__ = ()


def test_an_address_from_a_configuration_becomes_plain_text(tmp_path):
    node = LocalNode(NodeOptions(tmp_path, "127.0.0.1:0", Text("127.0.0.1:1")), NodeSettings())
    node.close()
    assert (type(node.address), node.address) == (str, "127.0.0.1:1")


@pytest.mark.parametrize(("listen", "advertise"), [("0.0.0.0:0", None), ("[::]:0", None), ("127.0.0.1:0", "0.0.0.0:1")])
def test_a_node_tells_others_no_address_that_leads_them_to_themselves(tmp_path, listen, advertise):
    with pytest.raises(AddressError, match="say by --advertise where this node is, or by advertise="):
        LocalNode(NodeOptions(tmp_path, listen, advertise, insecure=True), NodeSettings())


def test_the_disks_keep_where_a_node_of_group_0_is_after_it_has_moved():
    formed = ClusterHarness()
    moved, *others = formed.cluster.nodes
    moved.crash()
    moved.address = "elsewhere:4480"
    formed.world.network.bind(moved.address, moved)
    moved.restart()
    assert formed.world.run(60.0, lambda: all((moved.node, moved.address) in each.saved_routes for each in others))


def test_a_dead_writer_is_replaced_after_a_change_of_the_working_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    node = LocalNode(NodeOptions("data"), NodeSettings())
    monkeypatch.chdir("/")
    state = node.event_loop._state_store
    os.kill(state._feed.pid, signal.SIGKILL)
    state.commit_batch(1, 2, None)
    assert state.wait_flushed() == [StateFlushed(((1, 2),))]
    node.close()


def test_an_interrupted_start_asks_nothing_more_of_its_writer(tmp_path, monkeypatch):
    asked = []

    def interrupted(state):
        asked.append(state)
        raise KeyboardInterrupt

    with monkeypatch.context() as patched, pytest.raises(KeyboardInterrupt):
        patched.setattr(StateStore, "wait_flushed", interrupted)
        LocalNode(NodeOptions(tmp_path), NodeSettings())
    assert len(asked) == 1, "its answer may have been read already: who waited for it again waited for ever"
    LocalNode(NodeOptions(tmp_path), NodeSettings()).close()


def test_what_a_short_program_wrote_is_not_applied_again_at_each_start(tmp_path):
    with argosy.open(tmp_path) as db:
        db["key"] = b"written"
    state = StateStore(tmp_path / "state", print)
    assert [value for _, _, value in state.scan(b"", b"\xff") if value.endswith(b"written")]
    state.close()


def test_what_is_open_is_closed_after_an_interrupt_too(tmp_path, monkeypatch):
    def interrupted(state):
        raise KeyboardInterrupt

    with monkeypatch.context() as patched, pytest.raises(KeyboardInterrupt), argosy.open(tmp_path) as db:
        db["key"] = b"written"
        patched.setattr(StateStore, "wait_flushed", interrupted)
    with argosy.open(tmp_path) as db:
        assert db["key"] == b"written"
