"""Detection of broken links between running nodes, from their heartbeats.

A node cannot tell a broken link from a stopped peer. The placement driver can, because the heartbeats of a running peer
still arrive, through a third node if necessary.
"""

from argosy.node.base.records import Record
from argosy.ranges.placement.protocol.config import BROKEN_LINK_SECONDS
from argosy.ranges.placement.protocol.messages import NodeHeartbeat


class _LastHeartbeat(Record):
    """The last heartbeat of a node. `steady_since` is the start of its current unbroken series of heartbeats."""

    incarnation: int
    received_at: float
    steady_since: float
    unreachable: tuple[int, ...]


class Connectivity:
    """The peers that each node has reported as unreachable to one leader of the placement driver."""

    def __init__(self) -> None:
        self._heartbeats: dict[int, _LastHeartbeat] = {}

    def record(self, heartbeat: NodeHeartbeat, now: float) -> None:
        """Record a heartbeat."""
        last, since = self._heartbeats.get(heartbeat.node), now
        if (
            last is not None
            and last.incarnation == heartbeat.incarnation
            and now - last.received_at <= BROKEN_LINK_SECONDS
        ):
            since = last.steady_since
        self._heartbeats[heartbeat.node] = _LastHeartbeat(heartbeat.incarnation, now, since, heartbeat.unreachable)

    def broken_links(self, now: float) -> tuple[tuple[int, int], ...]:
        """Return the pairs of running nodes that cannot connect, the smaller id first.

        The peer must have been reporting for as long as it was missed. That excludes a peer that has just stopped,
        restarted or resumed from a pause.
        """
        running = {
            node: last for node, last in self._heartbeats.items() if now - last.received_at <= BROKEN_LINK_SECONDS
        }
        pairs = {
            (min(node, peer), max(node, peer))
            for node, last in running.items()
            for peer in last.unreachable
            if peer != node and peer in running and last.received_at - running[peer].steady_since >= BROKEN_LINK_SECONDS
        }
        return tuple(sorted(pairs))
