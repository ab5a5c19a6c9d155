"""What the log of a node says of a full disk and of lost majorities: one line when it begins, one when it is over."""

from argosy.cli.support.monitors import QUORUM_LOST_AFTER_POLLS, HealthMonitor
from argosy.node.protocol.events import Hello, PeerRole
from argosy.node.replica.liveness import UnavailableGroups

FINE = UnavailableGroups((), ())


class Node:
    """A node's troubles, and the log of them."""

    def __init__(self) -> None:
        self.full = ""
        self.stranded = FINE
        self.lines: list[tuple[str, str]] = []
        self.stranger: Hello | None = None
        self._watch = HealthMonitor(self, lambda: self.full, lambda: self.stranded, lambda: self.stranger)

    def error(self, text: str) -> None:
        self.lines.append(("error", text))

    def info(self, text: str) -> None:
        self.lines.append(("info", text))

    def look(self, times: int = 1) -> list[tuple[str, str]]:
        self.lines.clear()
        for _ in range(times):
            self._watch.poll()
        return list(self.lines)


def test_a_full_disk_is_told_once_and_so_is_its_end():
    node = Node()
    assert node.look(3) == []
    node.full = "node 1 takes no writes: 3 MiB are left"
    assert node.look(3) == [("error", node.full)]
    node.full = "node 1 takes no writes: 2 MiB are left"
    assert node.look(3) == []
    node.full = ""
    assert node.look(3) == [("info", "this node takes writes again")]


def test_ten_thousand_groups_without_a_majority_are_one_line():
    node = Node()
    node.stranded = UnavailableGroups(tuple(range(10_000)), (2, 3))
    assert node.look(5) == [
        (
            "error",
            "10000 groups of this node (group 0, 1, 2, 3, 4, …) cannot reach a majority and stand still; "
            "out of reach: nodes 2, 3",
        )
    ]
    node.stranded = UnavailableGroups((7,), (3,))
    assert node.look(5) == [
        ("error", "1 group of this node (7) cannot reach a majority and stands still; out of reach: node 3")
    ]
    node.stranded = FINE
    assert node.look(5) == [("info", "every group of this node has a majority again")]


def test_a_cluster_that_takes_this_node_for_its_own_is_told_once():
    node = Node()
    for caller in (2, 3):
        node.stranger = Hello(PeerRole.NODE, b"\xab" * 16, caller, 1, f"n{caller}:1", (), expected_node=1)
        told = node.look(2)
        assert len(told) == (caller == 2)
        assert all("node 2 of cluster abababab looks for its node 1 at this address" in text for _, text in told)


def test_what_is_over_in_a_moment_is_not_told():
    node = Node()
    for _ in range(3):
        node.stranded = UnavailableGroups((1,), (2,))
        assert node.look(QUORUM_LOST_AFTER_POLLS - 1) == []
        node.stranded = FINE
        assert node.look() == []
