"""Tests of `PeerMonitor`, which logs each lasting connection problem once, and logs its end."""

from argosy.cli.node_log.monitors import PeerMonitor


class FakeLog:
    """A log that records each message with its reason."""

    def __init__(self) -> None:
        self.lines: list[tuple[str, str]] = []

    def info(self, text: str) -> None:
        self.lines.append((text, ""))

    def warning(self, text: str, why: str) -> None:
        self.lines.append((text, why))

    def take(self) -> list[tuple[str, str]]:
        lines, self.lines = self.lines, []
        return lines


def fail_dials(monitor: PeerMonitor, why: str, polls: int) -> None:
    for _ in range(polls):
        for _ in range(5):
            monitor.on_transport_event("link closed", link=1, node=2, up=False, why=why)
            monitor.on_transport_event("link closed", link=2, node=0, up=False, why="a client's error")
        monitor.poll({3})


def test_peer_restart_is_not_logged():
    log = FakeLog()
    monitor = PeerMonitor(log)
    for _ in range(3):
        monitor.on_transport_event("link closed", link=1, node=2, up=True, why="the other side closed it")
        fail_dials(monitor, "refused", 2)
        monitor.poll({2, 3})
    assert log.take() == []


def test_failed_dial_without_a_retry_is_not_logged():
    log = FakeLog()
    monitor = PeerMonitor(log)
    fail_dials(monitor, "refused", 1)
    for _ in range(10):
        monitor.poll({3})
    assert log.take() == []


def test_each_reason_is_logged_once_until_the_peer_reconnects():
    log = FakeLog()
    monitor = PeerMonitor(log)
    for why in ("refused", "late\x1b", "refused"):
        fail_dials(monitor, why, 5)
    assert log.take() == [("node 2 is unreachable", "refused"), ("node 2 is unreachable", "late\\x1b")]
    monitor.poll({2, 3})
    monitor.poll({2, 3})
    assert log.take() == [("node 2 is reachable again", "")]
    fail_dials(monitor, "refused", 5)
    assert log.take() == [("node 2 is unreachable", "refused")]


def test_abnormal_close_and_listener_failure_are_logged():
    log = FakeLog()
    monitor = PeerMonitor(log)
    for _ in range(2):
        monitor.on_transport_event("link closed", link=1, node=2, up=True, why="the send buffer is full")
    monitor.on_transport_event("cannot accept connections", why="too many")
    assert log.take() == [
        ("lost the connection to node 2", "the send buffer is full"),
        ("cannot accept connections", "too many"),
    ]
