"""What the log of a node says of other nodes: what lasts, once, and that it is over."""

from argosy.cli.support.monitors import PeerMonitor


class Log:
    """The lines, each with its reason."""

    def __init__(self) -> None:
        self.lines: list[tuple[str, str]] = []

    def info(self, text: str) -> None:
        self.lines.append((text, ""))

    def warning(self, text: str, why: str) -> None:
        self.lines.append((text, why))

    def take(self) -> list[tuple[str, str]]:
        lines, self.lines = self.lines, []
        return lines


def missed(reach: PeerMonitor, why: str, looks: int) -> None:
    for _ in range(looks):
        for _ in range(5):
            reach.on_transport_event("link closed", link=1, node=2, up=False, why=why)
            reach.on_transport_event("link closed", link=2, node=0, up=False, why="a client's trouble")
        reach.poll({3})


def test_a_restart_is_not_told():
    log = Log()
    reach = PeerMonitor(log)
    for _ in range(3):
        reach.on_transport_event("link closed", link=1, node=2, up=True, why="the other side closed it")
        missed(reach, "refused", 2)
        reach.poll({2, 3})
    assert log.take() == []


def test_a_dial_that_was_not_made_again_is_not_told():
    log = Log()
    reach = PeerMonitor(log)
    missed(reach, "refused", 1)
    for _ in range(10):
        reach.poll({3})
    assert log.take() == []


def test_each_reason_is_told_once_until_the_node_is_reached_again():
    log = Log()
    reach = PeerMonitor(log)
    for why in ("refused", "late\x1b", "refused"):
        missed(reach, why, 5)
    assert log.take() == [("node 2 cannot be reached", "refused"), ("node 2 cannot be reached", "late\\x1b")]
    reach.poll({2, 3})
    reach.poll({2, 3})
    assert log.take() == [("node 2 is reached again", "")]
    missed(reach, "refused", 5)
    assert log.take() == [("node 2 cannot be reached", "refused")]


def test_links_that_this_side_gives_up_are_told():
    log = Log()
    reach = PeerMonitor(log)
    for _ in range(2):
        reach.on_transport_event("link closed", link=1, node=2, up=True, why="its outbox is full")
    reach.on_transport_event("no link accepted", why="too many")
    assert log.take() == [("the link to node 2 breaks", "its outbox is full"), ("no link accepted", "too many")]
