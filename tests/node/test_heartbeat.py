"""Failure detection: when a connection is probed, suspected and closed, and when it is left alone."""

from math import inf

import pytest

from node import link as link_module
from node.config import DIAL_SLOW_SECONDS
from node.heartbeat import BEAT_SECONDS, CLOSE_AFTER, PROBE_AFTER, RECEIVING, SUSPECT_AFTER, FailureDetector
from node.outbox import Outbox
from node.ports import Effects, Kind, LinkDown, Receiving
from node.sockets import is_unacknowledged
from ranges.router import TRY_SECONDS
from tests.node.wired import Wired

LINK = 7
ROW = (1, 2, 3, b"body")


def beats(detector: FailureDetector, count: int) -> list[tuple[int, int]]:
    return [heartbeat for _ in range(count) for heartbeat in detector.beat(detector.wake_at)]


def test_a_silent_connection_is_probed_and_suspected_before_a_request_times_out() -> None:
    detector = FailureDetector()
    detector.expect(LINK, 0.0)
    assert beats(detector, SUSPECT_AFTER - 1) == [(LINK, missed) for missed in range(PROBE_AFTER, SUSPECT_AFTER)]
    assert not detector.suspects
    assert detector.wake_at < TRY_SECONDS
    beats(detector, 1)
    assert detector.suspects == {LINK}
    detector.clear(LINK)
    assert not detector.suspects
    assert beats(detector, 1) == [] and detector.wake_at == inf, "an idle connection costs nothing"


def test_a_pause_of_this_process_counts_as_one_beat() -> None:
    detector = FailureDetector()
    detector.expect(LINK, 0.0)
    assert detector.beat(3600.0) == []
    assert not detector.suspects


def test_a_large_frame_counts_as_life_on_both_sides() -> None:
    detector = FailureDetector()
    for beat in range(CLOSE_AFTER + 1):
        detector.expect(LINK, beat * BEAT_SECONDS)
        detector.receiving(LINK, beat * BEAT_SECONDS)
        assert beats(detector, 1) == [(LINK, RECEIVING)]
    assert not detector.suspects


@pytest.mark.parametrize(("interval", "suspects"), [(BEAT_SECONDS, {LINK}), (0.0, set())])
def test_probes_that_keep_coming_show_a_one_way_link_unless_they_piled_up(interval: float, suspects: set[int]) -> None:
    detector = FailureDetector()
    for missed in range(PROBE_AFTER, 3 * SUSPECT_AFTER):
        detector.clear(LINK)
        detector.probed(LINK, missed, missed * interval)
    beats(detector, 1)
    assert detector.suspects == suspects
    detector.beat((3 * SUSPECT_AFTER + 2) * BEAT_SECONDS)
    assert not detector.suspects


def requests_by_link(box: Outbox, now: float) -> list[int]:
    effects = Effects()
    box.empty_into(effects, now)
    return [link for link, kind, _ in effects.sends if kind == Kind.REQUESTS]


def test_requests_avoid_a_suspect_link_unless_they_must_keep_their_order() -> None:
    box = Outbox({2: "two:1", 3: "three:1"}.get)
    box.up(2, 20)
    box.up(3, 30)
    box.request(2, ROW, 0.0)
    assert requests_by_link(box, 0.0) == [20]
    for _ in range(SUSPECT_AFTER):
        box.tick(box.detector.wake_at)
    box.request(2, ROW, 1.0)
    assert requests_by_link(box, 1.0) == [30]
    box.request(2, ROW, 1.0, direct=True)
    assert requests_by_link(box, 1.0) == [20]
    assert (box.reaches(2, 1.0), box.reaches(3, 1.0)) == (False, True)


def test_requests_do_not_wait_for_a_dial_that_hangs() -> None:
    box = Outbox({2: "two:1", 3: "three:1"}.get)
    box.up(3, 30)
    box.request(2, ROW, 0.0)
    assert requests_by_link(box, 0.0) == [] and box.detector.wake_at == DIAL_SLOW_SECONDS
    box.tick(DIAL_SLOW_SECONDS)
    assert requests_by_link(box, DIAL_SLOW_SECONDS) == [30]
    assert (box.unreachable(1.0, 1.5), box.unreachable(2.0, 1.5)) == ((), (2,))
    box.up(2, 20)
    assert requests_by_link(box, 2.0) == [], "the request must not be sent a second time"
    assert box.unreachable(9.0, 1.5) == ()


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
    wired: Wired, monkeypatch: pytest.MonkeyPatch, missed: int, unacknowledged: bool, closed: bool
) -> None:
    monkeypatch.setattr(link_module, "is_unacknowledged", lambda _: unacknowledged)
    _, client, _, here = wired.pair()
    client.links.send(here, Kind.HEARTBEAT, missed)
    wired.settle()
    assert bool(client.of(LinkDown)) == closed
    assert ("heartbeats" in client.links.trouble) == closed


def test_a_peer_that_does_not_read_still_acknowledges(wired: Wired) -> None:
    node, client, there, here = wired.pair()
    client.links.send(here, Kind.REQUESTS, tuple((copy, 2, 3, bytes(1 << 20)) for copy in range(20)))
    client.links.flush(wired.now)
    assert not is_unacknowledged(client.links._links[here].socket)
    assert client.links.send(here, Kind.HEARTBEAT, SUSPECT_AFTER)
    assert node.links.poll(wired.now, 60.0) == [Receiving(there)]
