"""What a node's log says of the other nodes: which cannot be reached and why, and that they are reached again.

Owns when a line is due: none for what is over in a moment, as when a node starts again. Does not own links
(node/transport/transport.py). Read next: argosy/cli/support/monitors.py.
"""

import errno
import os
from collections.abc import Container
from dataclasses import dataclass, field
from typing import Any

from argosy.node.base.terminal import escape_control_chars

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
