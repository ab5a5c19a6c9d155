"""The status of a cluster whose placement driver is down, from the reports of its nodes."""

from collections.abc import Iterator, Sequence
from math import inf

from argosy.cli.support import output
from argosy.node.base.coroutine import Coro
from argosy.node.base.terminal import escape_control_chars
from argosy.ranges.placement.protocol.outage import GetNodeReport, NodeReport
from argosy.ranges.routing.router import Router


class OutageStatus:
    """A summary of at least one report. The lists of nodes are from the last node to reach the placement driver."""

    def __init__(self, reports: Sequence[NodeReport]) -> None:
        newest = min(reports, key=lambda each: inf if each.pd_silent_seconds is None else each.pd_silent_seconds)
        self._addresses = dict(newest.addresses)
        self._members = newest.pd_members
        self._silent_seconds = newest.pd_silent_seconds
        self._silent = sorted(self._addresses.keys() - {each.node for each in reports})
        self._node_count = len(reports) + len(self._silent)
        self._running_members = sum(each.node in self._members for each in reports)
        self._ranges = len({group_id for each in reports for group_id in each.ranges})
        self._served = len({group_id for each in reports for group_id in each.served_ranges})
        self._stall_reasons = sorted(each.write_stall_reason for each in reports if each.write_stall_reason)

    @property
    def lacks_majority(self) -> bool:
        """Whether too few of the placement driver's members have answered to elect a leader."""
        return 2 * self._running_members <= len(self._members)

    def lines(self) -> Iterator[str]:
        """Yield the text of `argosy status`."""
        yield "NOT HEALTHY: the placement driver does not respond, so writes and new transactions fail"
        members = output.format_ids("node", self._members)
        needed = len(self._members) // 2 + 1
        yield f"control plane: placement driver on {members}; {self._running_members} running, {needed} needed"
        if self._silent_seconds is not None:
            yield f"a node last reached it {output.format_duration(int(self._silent_seconds * 1000))} ago"
        ranges = output.format_count(self._ranges, "range")
        yield f"data plane: the running nodes hold {ranges}, and serve {self._served}"
        for node in self._silent:
            yield f"node {node} at {escape_control_chars(self._addresses[node])} is silent"
        yield from map(escape_control_chars, self._stall_reasons)
        if self.lacks_majority:
            yield "start the silent nodes; if they are permanently lost, see `argosy recover`"
        else:
            yield "check the logs of the placement driver's nodes, and the network between them"

    def to_json(self) -> dict[str, object]:
        """Return those keys of `argosy status` that the nodes know."""
        return {
            "healthy": False,
            "failures": 0,
            "survives": "nothing",
            "nodes": self._node_count,
            "ranges": self._ranges,
            "silent": self._silent,
            "full": self._stall_reasons,
            "leaderless": self._ranges - self._served,
            "placement_driver": {"available": False, "members": self._members, "leader": 0, "failures": 0},
        }


def fetch_outage_status(router: Router, timeout: float) -> Coro[OutageStatus | None]:
    """Ask every node for its report. Returns None if none gives one."""
    reports: dict[int, NodeReport] = {}

    def collect(reply: object) -> bool:
        if isinstance(reply, NodeReport):
            reports[reply.node] = reply
            router.range_cache.add_unknown_addresses(reply.addresses)
        return False

    for _ in range(2):  # The first round has to open the connections, which may take a running node too long.
        yield from router.ask_nodes(GetNodeReport(), collect, timeout)
    return OutageStatus(list(reports.values())) if reports else None
