"""Failure detection: when a connection is probed, suspected and closed, and when it is left alone."""

from math import inf

import pytest

from argosy.node.base.config import DIAL_SLOW_SECONDS
from argosy.node.protocol.events import Disconnected, Effects, FrameKind, PartialFrame
from argosy.node.raftstore.outbox import Outbox
from argosy.node.transport import transport as link_module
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

LINK = 7
ROW = (1, 2, 3, b"body")


def beats(detector: FailureDetector, count: int) -> list[tuple[int, int]]:
    return [heartbeat for _ in range(count) for heartbeat in detector.tick(detector.wake_at)]


def test_a_silent_connection_is_probed_and_suspected_before_a_request_times_out() -> None:
    detector = FailureDetector()
    detector.watch(LINK, 0.0)
    assert beats(detector, SUSPECT_AFTER - 1) == [(LINK, missed) for missed in range(PROBE_AFTER, SUSPECT_AFTER)]
    assert not detector.suspects
    assert detector.wake_at < RPC_TIMEOUT_SECONDS
    beats(detector, 1)
    assert detector.suspects == {LINK}
    detector.clear(LINK)
    assert not detector.suspects
    assert beats(detector, 1) == [] and detector.wake_at == inf, "an idle connection costs nothing"


def test_a_pause_of_this_process_counts_as_one_beat() -> None:
    detector = FailureDetector()
    detector.watch(LINK, 0.0)
    assert detector.tick(3600.0) == []
    assert not detector.suspects


def test_a_large_frame_counts_as_life_on_both_sides() -> None:
    detector = FailureDetector()
    for beat in range(CLOSE_AFTER + 1):
        detector.watch(LINK, beat * HEARTBEAT_INTERVAL_SECONDS)
        detector.on_partial_frame(LINK, beat * HEARTBEAT_INTERVAL_SECONDS)
        assert beats(detector, 1) == [(LINK, RECEIVING)]
    assert not detector.suspects


@pytest.mark.parametrize(("interval", "suspects"), [(HEARTBEAT_INTERVAL_SECONDS, {LINK}), (0.0, set())])
def test_probes_that_keep_coming_show_a_one_way_link_unless_they_piled_up(interval: float, suspects: set[int]) -> None:
    detector = FailureDetector()
    for missed in range(PROBE_AFTER, 3 * SUSPECT_AFTER):
        detector.clear(LINK)
        detector.on_probe(LINK, missed, missed * interval)
    beats(detector, 1)
    assert detector.suspects == suspects
    detector.tick((3 * SUSPECT_AFTER + 2) * HEARTBEAT_INTERVAL_SECONDS)
    assert not detector.suspects


def requests_by_link(box: Outbox, now: float) -> list[int]:
    effects = Effects()
    box.drain_into(effects, now)
    return [link for link, kind, _ in effects.sends if kind == FrameKind.REQUESTS]


def test_requests_avoid_a_suspect_link_unless_they_must_keep_their_order() -> None:
    box = Outbox({2: "two:1", 3: "three:1"}.get)
    box.on_connected(2, 20)
    box.on_connected(3, 30)
    box.send_request(2, ROW, 0.0)
    assert requests_by_link(box, 0.0) == [20]
    for _ in range(SUSPECT_AFTER):
        box.tick(box.detector.wake_at)
    box.send_request(2, ROW, 1.0)
    assert requests_by_link(box, 1.0) == [30]
    box.send_request(2, ROW, 1.0, direct=True)
    assert requests_by_link(box, 1.0) == [20]
    assert (box.is_reachable(2, 1.0), box.is_reachable(3, 1.0)) == (False, True)


def test_requests_do_not_wait_for_a_dial_that_hangs() -> None:
    box = Outbox({2: "two:1", 3: "three:1"}.get)
    box.on_connected(3, 30)
    box.send_request(2, ROW, 0.0)
    assert requests_by_link(box, 0.0) == [] and box.detector.wake_at == DIAL_SLOW_SECONDS
    box.tick(DIAL_SLOW_SECONDS)
    assert requests_by_link(box, DIAL_SLOW_SECONDS) == [30]
    assert (box.unreachable_nodes(1.0, 1.5), box.unreachable_nodes(2.0, 1.5)) == ((), (2,))
    box.on_connected(2, 20)
    assert requests_by_link(box, 2.0) == [], "the request must not be sent a second time"
    assert box.unreachable_nodes(9.0, 1.5) == ()


@pytest.mark.parametrize(
    ("missed", "unacknowledged", "closed"),
    [
        (SUSPECT_AFTER - 1, True, False),
        (SUSPECT_AFTER, True, True),
        (CLOSE_AFTER - 1, False, False),
        (CLOSE_AFTER, False, True),
    ],
)
def test_the_transport_closes_a_silent_connection(
    wired: LoopbackNetwork, monkeypatch: pytest.MonkeyPatch, missed: int, unacknowledged: bool, closed: bool
) -> None:
    monkeypatch.setattr(link_module, "is_unacknowledged", lambda _: unacknowledged)
    _, client, _, here = wired.pair()
    client.transport.send(here, FrameKind.HEARTBEAT, missed)
    wired.run_until_idle()
    assert bool(client.events_of(Disconnected)) == closed
    assert ("heartbeats" in client.transport.last_error) == closed


def test_a_peer_that_does_not_read_still_acknowledges(wired: LoopbackNetwork) -> None:
    node, client, there, here = wired.pair()
    client.transport.send(here, FrameKind.REQUESTS, tuple((copy, 2, 3, bytes(1 << 20)) for copy in range(20)))
    client.transport.flush(wired.now)
    assert not is_unacknowledged(client.transport._connections[here].socket)
    assert client.transport.send(here, FrameKind.HEARTBEAT, SUSPECT_AFTER)
    assert node.transport.poll(wired.now, 60.0) == [PartialFrame(there)]
