"""What a node's log says of how it fares: no room on its disk, groups without a majority, and that this is over;
and another cluster that takes this node for one of its own.

Owns when a line is due: one for each change, however many groups it concerns, and none for what is over in a moment.
Does not own what is found (node/storage/disk/space.py, node/replica/liveness.py). Read next: argosy/cli/start.py.
"""

from collections.abc import Callable
from typing import Any

from argosy.cli.support.output import format_count
from argosy.node.protocol.events import Hello
from argosy.node.replica.liveness import UnavailableGroups
from argosy.node.transport.handshake import foreign_node_message

MONITOR_INTERVAL_SECONDS = 1.0
# in a row without a majority, before it is told: a new leader, or a link made anew, takes less
QUORUM_LOST_AFTER_POLLS = 3
GROUPS_LISTED_MAX = 5


class HealthMonitor:
    """Looked through every LOOK_SECONDS. `log` has `error` and `info`."""

    def __init__(
        self,
        log: Any,
        write_stall_reason: Callable[[], str],
        unavailable_groups: Callable[[], UnavailableGroups],
        foreign_peer: Callable[[], Hello | None],
    ) -> None:
        self._log = log
        self._write_stall_reason = write_stall_reason
        self._unavailable_groups = unavailable_groups
        self._foreign_peer = foreign_peer
        self._foreign_peer_logged = False
        self._disk_full = False
        self._polls_without_quorum = 0  # looks in a row
        self._unreachable_nodes: tuple[int, ...] = ()  # the nodes that were last told of

    def poll(self) -> None:
        """Tell what has changed."""
        write_stall_reason = self._write_stall_reason()
        if write_stall_reason and not self._disk_full:
            self._log.error(write_stall_reason)
        elif self._disk_full and not write_stall_reason:
            self._log.info("this node takes writes again")
        self._disk_full = bool(write_stall_reason)
        unavailable = self._unavailable_groups()
        self._polls_without_quorum = self._polls_without_quorum + 1 if unavailable.groups else 0
        if self._polls_without_quorum >= QUORUM_LOST_AFTER_POLLS and unavailable.nodes != self._unreachable_nodes:
            self._unreachable_nodes = unavailable.nodes
            self._log.error(_quorum_lost_message(unavailable))
        elif self._unreachable_nodes and not self._polls_without_quorum:
            self._unreachable_nodes = ()
            self._log.info("every group of this node has a majority again")
        foreign_peer = self._foreign_peer()
        if foreign_peer is not None and not self._foreign_peer_logged:
            self._foreign_peer_logged = True
            self._log.error(
                f"{foreign_node_message(foreign_peer)}, where another cluster runs: clients may take one for the other"
            )


def _quorum_lost_message(unavailable: UnavailableGroups) -> str:
    groups = ", ".join(str(each) if each else "group 0" for each in unavailable.groups[:GROUPS_LISTED_MAX])
    more, stand = (
        (", …" if len(unavailable.groups) > GROUPS_LISTED_MAX else ""),
        "stands" if len(unavailable.groups) == 1 else "stand",
    )
    return (
        f"{format_count(len(unavailable.groups), 'group')} of this node ({groups}{more}) cannot reach a majority and {stand} "
        f"still; out of reach: node{'s' if unavailable.nodes[1:] else ''} {', '.join(map(str, unavailable.nodes))}"
    )
