"""Monitors that log the problems of a running node: its own health, its peers and its certificates.

`argosy start` polls each monitor every `MONITOR_INTERVAL_SECONDS`. A monitor logs one line per change, however many
groups are affected, and ignores brief disruptions such as an election or the restart of a peer.
"""

import errno
import os
from collections.abc import Callable, Container
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from argosy.cli.support.cert_expiry import expiry_warnings
from argosy.cli.support.output import format_count
from argosy.node.base.clock import days_from_now
from argosy.node.base.errors import NodeError
from argosy.node.base.terminal import escape_control_chars
from argosy.node.protocol.events import Hello
from argosy.node.replica.liveness import UnavailableGroups
from argosy.node.transport.certificates import read_certificates
from argosy.node.transport.handshake import foreign_node_message
from argosy.node.transport.tls import TlsContexts, file_signature

MONITOR_INTERVAL_SECONDS = 1.0
# The number of consecutive polls without a quorum before it is logged. An election or a reconnection takes less time.
QUORUM_LOST_AFTER_POLLS = 3
GROUPS_LISTED_MAX = 5
UNREACHABLE_AFTER_POLLS = 3  # The number of polls with a failed dial before a peer is logged as unreachable.
# The reasons with which a connection closes when the peer has exited or reconnected. They must match the transport's.
NORMAL_CLOSE_REASONS = {
    "the other side closed it",
    "a newer link took its place",
    os.strerror(errno.ECONNRESET),
    os.strerror(errno.EPIPE),
}
TLS_FILES = ("ca.crt", "node.crt", "node.key")


class HealthMonitor:
    """A monitor for a full disk, groups without a quorum, and another cluster that dials this node's address.

    `log` needs the methods `error` and `info`.
    """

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
        self._polls_without_quorum = 0  # Counts consecutive polls.
        self._unreachable_nodes: tuple[int, ...] = ()  # The nodes in the last logged loss of quorum.

    def poll(self) -> None:
        """Log the problems that have started or ended since the last poll."""
        write_stall_reason = self._write_stall_reason()
        if write_stall_reason and not self._disk_full:
            self._log.error(write_stall_reason)
        elif self._disk_full and not write_stall_reason:
            self._log.info("this node accepts writes again")
        self._disk_full = bool(write_stall_reason)
        unavailable = self._unavailable_groups()
        self._polls_without_quorum = self._polls_without_quorum + 1 if unavailable.groups else 0
        if self._polls_without_quorum >= QUORUM_LOST_AFTER_POLLS and unavailable.nodes != self._unreachable_nodes:
            self._unreachable_nodes = unavailable.nodes
            self._log.error(_quorum_lost_message(unavailable))
        elif self._unreachable_nodes and not self._polls_without_quorum:
            self._unreachable_nodes = ()
            self._log.info("all Raft groups on this node can reach a majority again")
        foreign_peer = self._foreign_peer()
        # A peer without a node id has only asked whether it may create a cluster.
        if foreign_peer is not None and foreign_peer.node and not self._foreign_peer_logged:
            self._foreign_peer_logged = True
            self._log.error(
                f"{foreign_node_message(foreign_peer)}, but a different cluster runs here; clients may "
                "connect to the wrong cluster"
            )


def _quorum_lost_message(unavailable: UnavailableGroups) -> str:
    groups = ", ".join(str(each) if each else "the placement driver" for each in unavailable.groups[:GROUPS_LISTED_MAX])
    ellipsis = ", …" if len(unavailable.groups) > GROUPS_LISTED_MAX else ""
    verb = "is" if len(unavailable.groups) == 1 else "are"
    return (
        f"{format_count(len(unavailable.groups), 'Raft group')} on this node ({groups}{ellipsis}) cannot reach a "
        f"majority and {verb} unavailable; unreachable: "
        f"node{'s' if unavailable.nodes[1:] else ''} {', '.join(map(str, unavailable.nodes))}"
    )


@dataclass(slots=True)
class UnreachablePeer:
    """A node to which a dial has failed since it was last connected."""

    reason: str = ""
    failed_since_poll: bool = False
    failed_polls: int = 0
    logged_reasons: set[str] = field(default_factory=set)


class PeerMonitor:
    """A monitor for connections to other nodes. `log` needs the methods `info` and `warning`.

    Each reason for a failure is logged once until the node is reachable again. Client connections are not logged,
    because clients report their own errors.
    """

    def __init__(self, log: Any) -> None:
        self._log = log
        self._unreachable: dict[int, UnreachablePeer] = {}
        self._close_reasons: dict[int, str] = {}  # The last logged reason for an abnormal close, by node.

    def on_transport_event(self, event: str, why: str, node: int = 0, up: bool = False, **_: Any) -> None:
        """Handle an event of a connection or of the listening socket. `up` is true if the handshake had completed."""
        why = escape_control_chars(why)
        if event != "link closed":
            self._log.warning(event, why=why)
        elif node > 0 and not up:
            peer = self._unreachable.setdefault(node, UnreachablePeer())
            peer.reason, peer.failed_since_poll = why, True
        elif node > 0 and why not in NORMAL_CLOSE_REASONS and why != self._close_reasons.get(node):
            self._close_reasons[node] = why
            self._log.warning(f"lost the connection to node {node}", why=why)

    def poll(self, connected: Container[int]) -> None:
        """Log the nodes that stay unreachable or are reachable again. `connected` holds the connected nodes."""
        for node, peer in list(self._unreachable.items()):
            if node in connected:
                del self._unreachable[node]
                if peer.logged_reasons:
                    self._log.info(f"node {node} is reachable again")
                continue
            peer.failed_polls += peer.failed_since_poll
            peer.failed_since_poll = False
            if peer.failed_polls >= UNREACHABLE_AFTER_POLLS and peer.reason not in peer.logged_reasons:
                peer.logged_reasons.add(peer.reason)
                self._log.warning(f"node {node} is unreachable", why=peer.reason)


class CertificateMonitor:
    """A monitor for changed and expiring certificates. `log` needs the methods `info` and `warning`.

    It only logs. `node/transport/tls.py` reloads the changed files.
    """

    def __init__(self, directory: str, log: Any) -> None:
        self._directory = Path(directory)
        self._log = log
        self._signature = self._read_signature()
        self._warned_on = days_from_now(0).date()
        self._warn_if_expiring()

    def poll(self) -> None:
        """Log once whether changed files are usable for new connections, and warn of expiry once a day."""
        if (today := days_from_now(0).date()) != self._warned_on:
            self._warned_on = today
            self._warn_if_expiring()
        signature = self._read_signature()
        if signature == self._signature:
            return
        self._signature = signature
        try:
            TlsContexts(self._directory, is_node=True)
        # If only some files have been written so far, the others will change the signature again.
        except NodeError as error:
            self._log.warning(f"cannot load the new certificates: {error}")
            return
        self._log.info(f"loaded new certificates from {self._directory}")
        self._warn_if_expiring()

    def _read_signature(self) -> tuple[tuple[int, int], ...]:
        return file_signature(self._directory / name for name in TLS_FILES)

    def _warn_if_expiring(self) -> None:
        """Log expiry warnings. After expiry, the node keeps its open connections but cannot make new ones."""
        for name in ("ca.crt", "node.crt"):
            with suppress(NodeError):  # A missing or invalid file is reported when it is loaded.
                for text in expiry_warnings(read_certificates(self._directory, name)):
                    self._log.warning(text)
