"""Tests that a silent node or link costs one timeout, in simulated time."""

from functools import partial

import pytest

from argosy.node.base.codec import decode
from argosy.node.base.coroutine import Gather, Send, Sleep
from argosy.node.protocol.events import REQUESTS
from argosy.node.protocol.messages import Busy, NotLeader
from argosy.txn.client.commit.two_phase import TwoPhaseSender
from argosy.txn.protocol.commit_request import CHUNK_BYTES_MAX, SMALL_COMMIT_KEYS, CommitRequest
from argosy.txn.protocol.errors import Aborted
from tests.simulator.pause_scenarios import FOREVER, PauseCluster


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize(("nodes", "has_relays"), [(3, False), (7, False), (7, True)])
def test_nodes_stop_waiting_for_a_silent_oracle_together(nodes, has_relays):
    cluster = PauseCluster(nodes, has_relays)
    oracle, ended = cluster.members(None)[0], []
    cluster.lead(None, oracle)
    cluster.world.run(2.0)
    survivors = [node for node in cluster.cluster.nodes if node is not oracle]
    assert any(node.store.hooks.fetch_timestamps.__self__.timestamp_relay for node in survivors) == has_relays

    def fetch(node, delay):
        yield Sleep(delay)
        assert (yield from node.store.hooks.fetch_timestamps(1))
        ended.append(cluster.world.now)

    began = cluster.world.now
    oracle.crash(True)
    for node in survivors:
        node.store.start_task(iter(Gather((fetch(node, 0.0), fetch(node, 0.45), fetch(node, 0.55)))))
        node.request_step()
    assert cluster.world.run(5.0, lambda: len(ended) == 3 * len(survivors))
    assert max(ended) - began < 1.15


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("delay", [0.02, 0.199], ids=["before the commits", "before the reads"])
@pytest.mark.parametrize("fault", ["power cut", "pause", "link to the clients", "link to a node"])
def test_no_operation_waits_for_two_timeouts(fault, delay):
    cluster = PauseCluster()
    victim, other, _ = cluster.cluster.nodes
    for key in (b"a", b"z", None):
        cluster.lead(key, other if fault == "link to a node" and key == b"a" else victim)
    inject = {
        "power cut": partial(victim.crash, True),
        "pause": partial(victim.pause, FOREVER),
        "link to the clients": partial(cluster.cut, [victim], cluster.clients),
        "link to a node": partial(cluster.cut, [victim], [other]),
    }
    pauses = cluster.pauses(inject[fault], delay, seconds=0.3)
    assert 0.6 < max(pauses.values()) < 1.5, pauses


@pytest.mark.parametrize(
    ("keys", "size", "seconds"), [(1, 1, 1.0), (SMALL_COMMIT_KEYS, 1, 5.0), (3, CHUNK_BYTES_MAX // 2, 5.0)]
)
def test_commit_that_is_lost_on_a_link_is_soon_aborted(keys, size, seconds):
    cluster = PauseCluster()
    database, lost_at = cluster.admin_client.open_core(), []

    def cut_before_commit(source, target, frame):
        if frame.kind == REQUESTS and any(isinstance(decode(row[-1]), CommitRequest) for row in frame.payload):
            cluster.cut([source], [target])
            lost_at.append(cluster.world.now)

    def commit():
        transaction = database.begin()
        transaction.write_many({b"z": b"", **{b"a%d" % number: bytes(size) for number in range(keys)}})
        with pytest.raises(Aborted):
            yield from transaction.commit()

    cluster.network.on_frame = cut_before_commit
    cluster.execute(commit())
    assert cluster.world.now - lost_at[0] < seconds


@pytest.mark.parametrize("reply", [Busy("node 1 does not respond"), NotLeader(1, 0)])
def test_large_commit_outlasts_a_pause_of_its_coordinator(reply, monkeypatch):
    """The proxy of the client's probe gives one of two replies, neither of which comes from the coordinator."""
    real_send = TwoPhaseSender._send_unless_link_fails

    def with_reply(sender, *arguments):
        coroutine, value = real_send(sender, *arguments), None
        try:
            while True:
                instruction = coroutine.send(value)
                value = reply if type(instruction) is Send else (yield instruction)
        except StopIteration as end:
            return end.value

    monkeypatch.setattr(TwoPhaseSender, "_send_unless_link_fails", with_reply)
    cluster = PauseCluster()
    database = cluster.admin_client.open_core()

    def pause_before_commit(source, target, frame):
        if frame.kind == REQUESTS and any(isinstance(decode(row[-1]), CommitRequest) for row in frame.payload):
            cluster.network.on_frame = None
            target.pause(5.0)

    def commit():
        yield from database.get_many([b"a", b"z"])
        transaction = database.begin()
        transaction.write_many({b"z": b"1", **{b"a%d" % number: bytes(CHUNK_BYTES_MAX // 2) for number in range(3)}})
        yield from transaction.commit()
        return (yield from database.get(b"z"))

    cluster.network.on_frame = pause_before_commit
    assert cluster.execute(commit()) == b"1" and cluster.network.on_frame is None


@pytest.mark.parametrize(("fault", "seconds"), [("kill", 0.7), ("deaf", 1.9), ("full disk", 1.7), ("hung disk", 2.7)])
def test_other_faults_pause_for_no_longer_than_the_manual_says(fault, seconds):
    cluster = PauseCluster()
    victim = cluster.cluster.nodes[0]
    for key in (b"a", b"z", None):
        cluster.lead(key, victim)
    inject = {
        "kill": partial(victim.crash, False),
        "deaf": partial(cluster.cut, [*cluster.cluster.nodes, *cluster.clients], [victim], one_way=True),
        "full disk": partial(setattr, victim.disk, "free_bytes", 0),
        "hung disk": partial(setattr, victim, "extra_sync_seconds", FOREVER),
    }
    pauses = cluster.pauses(inject[fault], 0.02, seconds=0.3)
    assert max(pauses.values()) < seconds, pauses
