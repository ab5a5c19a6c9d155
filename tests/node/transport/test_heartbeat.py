"""Tests of the failure detector, which probes, suspects and finally closes a silent connection."""

from math import inf

import pytest

from argosy.node.base.config import DIAL_SLOW_SECONDS
from argosy.node.protocol.events import Disconnected, Effects, FrameKind, PartialFrame
from argosy.node.raftstore.outbox import Outbox
from argosy.node.transport import transport as transport_module
from argosy.node.transport.heartbeat import (
    CLOSE_AFTER,
    HEARTBEAT_INTERVAL_SECONDS,
    PROBE_AFTER,
    RECEIVING,
    SUSPECT_AFTER,
    FailureDetector,
)
from argosy.node.transport.sockets import is_unacknowledged
from argosy.ranges.routing.router import RPC_TIMEOUT_SECONDS
from tests.node.support.loopback import LoopbackNetwork

CONN_ID = 7
ROW = (1, 2, 3, b"body")


def tick(detector: FailureDetector, count: int) -> list[tuple[int, int]]:
    return [heartbeat for _ in range(count) for heartbeat in detector.tick(detector.wake_at)]


def test_silent_connection_is_suspected_before_a_request_times_out() -> None:
    detector = FailureDetector()
    detector.watch(CONN_ID, 0.0)
    assert tick(detector, SUSPECT_AFTER - 1) == [(CONN_ID, missed) for missed in range(PROBE_AFTER, SUSPECT_AFTER)]
    assert not detector.suspects
    assert detector.wake_at < RPC_TIMEOUT_SECONDS
    tick(detector, 1)
    assert detector.suspects == {CONN_ID}
    detector.clear(CONN_ID)
    assert not detector.suspects
    assert tick(detector, 1) == [] and detector.wake_at == inf, "an idle connection must need no timer"


def test_process_pause_counts_as_one_missed_heartbeat() -> None:
    detector = FailureDetector()
    detector.watch(CONN_ID, 0.0)
    assert detector.tick(3600.0) == []
    assert not detector.suspects


def test_partial_frame_counts_as_activity_on_both_sides() -> None:
    detector = FailureDetector()
    for beat in range(CLOSE_AFTER + 1):
        detector.watch(CONN_ID, beat * HEARTBEAT_INTERVAL_SECONDS)
        detector.on_partial_frame(CONN_ID, beat * HEARTBEAT_INTERVAL_SECONDS)
        assert tick(detector, 1) == [(CONN_ID, RECEIVING)]
    assert not detector.suspects


@pytest.mark.parametrize(("interval", "suspects"), [(HEARTBEAT_INTERVAL_SECONDS, {CONN_ID}), (0.0, set())])
def test_repeated_probes_reveal_one_way_connection_unless_they_queued_up(interval: float, suspects: set[int]) -> None:
    detector = FailureDetector()
    for missed in range(PROBE_AFTER, 3 * SUSPECT_AFTER):
        detector.clear(CONN_ID)
        detector.on_probe(CONN_ID, missed, missed * interval)
    assert detector.suspects == suspects, "it does not wait for the next beat"
    tick(detector, 1)
    assert detector.suspects == suspects
    detector.tick((3 * SUSPECT_AFTER + 2) * HEARTBEAT_INTERVAL_SECONDS)
    assert not detector.suspects


def request_connections(outbox: Outbox, now: float) -> list[int]:
    effects = Effects()
    outbox.drain_into(effects, now)
    return [conn_id for conn_id, kind, _ in effects.sends if kind == FrameKind.REQUESTS]


def test_requests_avoid_a_suspect_connection_unless_sent_direct() -> None:
    outbox = Outbox({2: "two:1", 3: "three:1"}.get)
    outbox.on_connected(2, 20)
    outbox.on_connected(3, 30)
    outbox.send_request(2, ROW, 0.0)
    assert request_connections(outbox, 0.0) == [20]
    for _ in range(SUSPECT_AFTER):
        outbox.tick(outbox.detector.wake_at)
    outbox.send_request(2, ROW, 1.0)
    assert request_connections(outbox, 1.0) == [30]
    outbox.send_request(2, ROW, 1.0, direct=True)
    assert request_connections(outbox, 1.0) == [20]
    assert (outbox.is_reachable(2, 1.0), outbox.is_reachable(3, 1.0)) == (False, True)


def test_requests_do_not_wait_for_a_hanging_dial() -> None:
    outbox = Outbox({2: "two:1", 3: "three:1"}.get)
    outbox.on_connected(3, 30)
    outbox.send_request(2, ROW, 0.0)
    assert request_connections(outbox, 0.0) == [] and outbox.detector.wake_at == DIAL_SLOW_SECONDS
    outbox.tick(DIAL_SLOW_SECONDS)
    assert request_connections(outbox, DIAL_SLOW_SECONDS) == [30]
    assert (outbox.unreachable_nodes(1.0, 1.5), outbox.unreachable_nodes(2.0, 1.5)) == ((), (2,))
    outbox.on_connected(2, 20)
    assert request_connections(outbox, 2.0) == [], "the request must not be sent a second time"
    assert outbox.unreachable_nodes(9.0, 1.5) == ()


@pytest.mark.parametrize(
    ("missed", "unacknowledged", "closed"),
    [
        (SUSPECT_AFTER - 1, True, False),
        (SUSPECT_AFTER, True, True),
        (CLOSE_AFTER - 1, False, False),
        (CLOSE_AFTER, False, True),
    ],
)
def test_transport_closes_a_silent_connection(
    network: LoopbackNetwork, monkeypatch: pytest.MonkeyPatch, missed: int, unacknowledged: bool, closed: bool
) -> None:
    monkeypatch.setattr(transport_module, "is_unacknowledged", lambda _: unacknowledged)
    _, client, _, client_conn = network.pair()
    client.transport.send(client_conn, FrameKind.HEARTBEAT, missed)
    network.run_until_idle()
    assert bool(client.events_of(Disconnected)) == closed
    assert ("heartbeats" in client.transport.last_error) == closed


def test_peer_that_does_not_read_still_acknowledges(network: LoopbackNetwork) -> None:
    node, client, node_conn, client_conn = network.pair()
    client.transport.send(
        client_conn, FrameKind.REQUESTS, tuple((request_id, 2, 3, bytes(1 << 20)) for request_id in range(20))
    )
    client.transport.flush(network.now)
    assert not is_unacknowledged(client.transport._connections[client_conn].socket)
    assert client.transport.send(client_conn, FrameKind.HEARTBEAT, SUSPECT_AFTER)
    assert node.transport.poll(network.now, 60.0) == [PartialFrame(node_conn)]
