"""Tests of `HealthMonitor`, which logs one line when a problem starts and one when it ends."""

from argosy.cli.node_log.monitors import QUORUM_LOST_AFTER_POLLS, HealthMonitor
from argosy.node.protocol.events import Hello, PeerRole
from argosy.node.replica.liveness import UnavailableGroups

ALL_AVAILABLE = UnavailableGroups((), ())


class FakeNode:
    """A node with settable problems, which also acts as the monitor's log."""

    def __init__(self) -> None:
        self.write_stall_reason = ""
        self.unavailable = ALL_AVAILABLE
        self.lines: list[tuple[str, str]] = []
        self.foreign_peer: Hello | None = None
        self._monitor = HealthMonitor(
            self, lambda: self.write_stall_reason, lambda: self.unavailable, lambda: self.foreign_peer
        )

    def error(self, text: str) -> None:
        self.lines.append(("error", text))

    def info(self, text: str) -> None:
        self.lines.append(("info", text))

    def poll(self, times: int = 1) -> list[tuple[str, str]]:
        self.lines.clear()
        for _ in range(times):
            self._monitor.poll()
        return list(self.lines)


def test_full_disk_and_its_end_are_each_logged_once():
    node = FakeNode()
    assert node.poll(3) == []
    node.write_stall_reason = "node 1 takes no writes: 3 MiB are left"
    assert node.poll(3) == [("error", node.write_stall_reason)]
    node.write_stall_reason = "node 1 takes no writes: 2 MiB are left"
    assert node.poll(3) == []
    node.write_stall_reason = ""
    assert node.poll(3) == [("info", "this node accepts writes again")]


def test_quorum_loss_of_many_groups_is_one_line():
    node = FakeNode()
    node.unavailable = UnavailableGroups(tuple(range(10_000)), (2, 3))
    assert node.poll(5) == [
        (
            "error",
            "10000 Raft groups on this node (the placement driver, 1, 2, 3, 4, …) cannot reach a majority "
            "and are unavailable; unreachable: nodes 2, 3",
        )
    ]
    node.unavailable = UnavailableGroups((7,), (3,))
    assert node.poll(5) == [
        ("error", "1 Raft group on this node (7) cannot reach a majority and is unavailable; unreachable: node 3")
    ]
    node.unavailable = ALL_AVAILABLE
    assert node.poll(5) == [("info", "all Raft groups on this node can reach a majority again")]


def test_dial_from_another_cluster_is_logged_once():
    node = FakeNode()
    for caller in (2, 3):
        node.foreign_peer = Hello(PeerRole.NODE, b"\xab" * 16, caller, 1, f"n{caller}:1", (), expected_node=1)
        lines = node.poll(2)
        assert len(lines) == (caller == 2)
        assert all("node 2 of cluster abababab expects its node 1 at this address" in text for _, text in lines)


def test_brief_quorum_loss_is_not_logged():
    node = FakeNode()
    for _ in range(3):
        node.unavailable = UnavailableGroups((1,), (2,))
        assert node.poll(QUORUM_LOST_AFTER_POLLS - 1) == []
        node.unavailable = ALL_AVAILABLE
        assert node.poll() == []
