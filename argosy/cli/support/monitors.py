"""What a node's log says of how it fares: no room on its disk, groups without a majority, and that this is over;
and another cluster that takes this node for one of its own.

Owns when a line is due: one for each change, however many groups it concerns, and none for what is over in a moment.
Does not own what is found (node/storage/disk/space.py, node/replica/liveness.py). Read next: argosy/cli/start.py.

What a node's log says of the other nodes: which cannot be reached and why, and that they are reached again.

Owns when a line is due: none for what is over in a moment, as when a node starts again. Does not own links
(node/transport/transport.py). Read next: argosy/cli/support/monitors.py.

Certificates of a running node: it is told what became of changed ones, and every day which ones end.

Does not own what is in the folder (node/transport/certificates.py), nor that changed files are taken (node/transport/tls.py).
Read next: argosy/cli/cert.py.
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


UNREACHABLE_AFTER_POLLS = 3  # in which a dial has failed, before it is told
NORMAL_CLOSE_REASONS = {  # of links whose other side has ended, or has made a new one
    "the other side closed it",
    "a newer link took its place",
    os.strerror(errno.ECONNRESET),
    os.strerror(errno.EPIPE),
}


@dataclass(slots=True)
class UnreachablePeer:
    """A node that was dialled in vain since it was last reached."""

    reason: str = ""
    failed_since_poll: bool = False  # since the last look
    failed_polls: int = 0
    logged_reasons: set[str] = field(default_factory=set)


class PeerMonitor:
    """`note` takes the notes of links, `look` is called every second. `log` has `info` and `warning`.

    1. Each reason is told once until the node is reached again. Clients are told of their links themselves.
    """

    def __init__(self, log: Any) -> None:
        self._log = log
        self._unreachable: dict[int, UnreachablePeer] = {}
        self._close_reasons: dict[int, str] = {}  # why the last link to a node broke that this side gave up

    def on_transport_event(self, event: str, why: str, node: int = 0, up: bool = False, **_: Any) -> None:
        """Something happened to a link, or to the port."""
        why = escape_control_chars(why)
        if event != "link closed":
            self._log.warning(event, why=why)
        elif node > 0 and not up:
            peer = self._unreachable.setdefault(node, UnreachablePeer())
            peer.reason, peer.failed_since_poll = why, True
        elif node > 0 and why not in NORMAL_CLOSE_REASONS and why != self._close_reasons.get(node):
            self._close_reasons[node] = why
            self._log.warning(f"the link to node {node} breaks", why=why)

    def poll(self, connected: Container[int]) -> None:
        """Tell what has lasted, and what is over; `linked` are the nodes to which a link stands."""
        for node, peer in list(self._unreachable.items()):
            if node in connected:
                del self._unreachable[node]
                if peer.logged_reasons:
                    self._log.info(f"node {node} is reached again")
                continue
            peer.failed_polls += peer.failed_since_poll
            peer.failed_since_poll = False
            if peer.failed_polls >= UNREACHABLE_AFTER_POLLS and peer.reason not in peer.logged_reasons:
                peer.logged_reasons.add(peer.reason)
                self._log.warning(f"node {node} cannot be reached", why=peer.reason)


TLS_FILES = ("ca.crt", "node.crt", "node.key")


class CertificateMonitor:
    """Looked through often. `log` has `info` and `warning`."""

    def __init__(self, directory: str, log: Any) -> None:
        self._directory = Path(directory)
        self._log = log
        self._signature = self._read_signature()
        self._warned_on = days_from_now(0).date()
        self._warn_if_expiring()

    def poll(self) -> None:
        """Tell once whether changed files serve for the links that are made from now on; warn once a day."""
        if (today := days_from_now(0).date()) != self._warned_on:
            self._warned_on = today
            self._warn_if_expiring()
        signature = self._read_signature()
        if signature == self._signature:
            return
        self._signature = signature
        try:
            TlsContexts(self._directory, is_node=True)
        except NodeError as error:  # maybe only some of them are written yet: the others change the stamp
            self._log.warning(f"the new certificates are not taken: {error}")
            return
        self._log.info(f"took new certificates from {self._directory}")
        self._warn_if_expiring()

    def _read_signature(self) -> tuple[tuple[int, int], ...]:
        return file_signature(self._directory / name for name in TLS_FILES)

    def _warn_if_expiring(self) -> None:
        """Without a valid certificate the node runs on with the links that stand, but makes no new one."""
        for name in ("ca.crt", "node.crt"):
            with suppress(NodeError):  # what is missing, or senseless, is told when it is needed
                for text in expiry_warnings(read_certificates(self._directory, name)):
                    self._log.warning(text)
