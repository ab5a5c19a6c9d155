"""What one step of a host sends: gathered per link, so that a step sends one frame of each kind to each link.

Owns the links by node, requests that wait for a dial, and which nodes are being dialled. Does not own sockets,
nor what is said. A Raft message for a node without a link is dropped (Raft sends again); a request waits for the
dial and is lost with it. Read next: node/host.py.
"""

from collections.abc import Callable
from typing import Any

from node.codec import encode
from node.config import FRAME_BYTES_MAX
from node.messages import Refused
from node.passing import around
from node.ports import RAFT, REPLIES, REQUESTS, SUPPORT, Effects, Kind
from node.wire import Row

DIAL_AGAIN_SECONDS = 0.2
REPLY_BYTES_MAX = FRAME_BYTES_MAX - 64  # beside it, a frame holds its copy's number
WAITING_REQUESTS_MAX = 10_000  # per node that is being dialled


class Outbox:
    """Frames on their way out of one step, and the links that they go by.

    1. A request is sent once or not at all, on one link, and its copy is told lost with that link.
    2. `_waiting` holds exactly the nodes to which a dial is under way.
    3. While there is no link to a node any more, others pass on the requests for it: theirs to it may stand.
    """

    def __init__(self, address: Callable[[int], str | None]) -> None:
        self._address = address
        self.link_of: dict[int, int] = {}
        self.node_of: dict[int, int] = {}
        self._replies: dict[int, list[tuple[int, bytes]]] = {}  # by link; what follows, by node
        self._raft: dict[int, list[Row]] = {}
        self._requests: dict[int, list[tuple[int, int, int, bytes]]] = {}
        self._support: dict[int, list[bytes]] = {}
        self._snapshots: list[tuple[int, Any]] = []
        self._waiting: dict[int, list[tuple[int, int, int, bytes]]] = {}
        self._dials: list[tuple[int, str]] = []
        self._hangups: list[int] = []
        self._dialled: dict[int, float] = {}
        self._lost: set[int] = set()  # nodes to which a link or a dial came to its end, and none has come since

    def up(self, node: int, link: int) -> None:
        """A link to a node stands; what waited for it goes."""
        self.link_of[node] = link
        self.node_of[link] = node
        self._dialled.pop(node, None)
        self._lost.discard(node)
        waiting = self._waiting.pop(node, None)
        if waiting:
            self._requests.setdefault(node, []).extend(waiting)

    def down(self, link: int, node: int) -> int:
        """A link is gone, or a dial failed (link -1); the node for which something is lost with it, or else 0."""
        if link >= 0:
            node = self.node_of.pop(link, 0)
            self._replies.pop(link, None)
            if self.link_of.get(node) == link:
                del self.link_of[node]
                for rows in (self._support, self._raft, self._requests):
                    rows.pop(node, None)
        self._lost.add(node)
        waiting = self._waiting.pop(node, None)
        return node if waiting or link >= 0 else 0

    def raft(self, node: int, row: Row, now: float) -> None:
        """A Raft message."""
        rows = self._raft.get(node)
        if rows is not None:
            rows.append(row)
        elif node in self.link_of:
            self._raft[node] = [row]
        else:
            self.dial(node, now)

    def reply(self, link: int, copy: int, body: bytes) -> None:
        """A reply to a client or a node; a refusal in place of a query's that no frame holds."""
        if len(body) > REPLY_BYTES_MAX:
            why = f"the answer has {len(body)} bytes, and at most {REPLY_BYTES_MAX} can be sent: ask for less at once"
            body = encode(Refused(why))
        rows = self._replies.get(link)
        if rows is None:
            self._replies[link] = [(copy, body)]
        else:
            rows.append((copy, body))

    def request(self, node: int, row: tuple[int, int, int, bytes], now: float) -> None:
        """A request (copy, group, span, body) to another node; dropped if it cannot even wait for a dial."""
        if node in self.link_of:
            self._requests.setdefault(node, []).append(row)
            return
        self.dial(node, now)
        if node in self._lost and self.link_of:  # 3
            self.request(*around(node, row, self.link_of), now)
            return
        waiting = self._waiting.get(node)  # none just after a dial has failed: there is nothing to wait for
        if waiting is not None and len(waiting) < WAITING_REQUESTS_MAX:
            waiting.append(row)

    def support(self, node: int, body: bytes, now: float) -> None:
        """A message between two nodes' supports."""
        if node in self.link_of:
            self._support.setdefault(node, []).append(body)
        else:
            self.dial(node, now)

    def snapshot(self, node: int, payload: Any) -> bool:
        """One chunk of a snapshot; False without a link."""
        link = self.link_of.get(node)
        if link is not None:
            self._snapshots.append((link, payload))
        return link is not None

    def dial(self, node: int, now: float) -> None:
        """Have a node dialled, if its address is known, and not too often."""
        address = self._address(node)
        if address is not None and now - self._dialled.get(node, float("-inf")) >= DIAL_AGAIN_SECONDS:
            self._dialled[node] = now
            self._dials.append((node, address))
            self._waiting.setdefault(node, [])

    def hang_up(self, link: int) -> None:
        """Have a link closed."""
        self._hangups.append(link)

    def empty_into(self, effects: Effects) -> None:
        """Everything gathered becomes frames. Snapshot chunks go before the Raft message that offers them."""
        sends = effects.sends
        if self._snapshots:
            for link, payload in self._snapshots:
                sends.append((link, Kind.SNAPSHOT, payload))
            self._snapshots = []
        if self._support:
            self._empty(SUPPORT, self._support, effects)
        if self._raft:
            self._empty(RAFT, self._raft, effects)
        if self._requests:
            self._empty(REQUESTS, self._requests, effects)
        if self._replies:
            for link, replies in self._replies.items():
                sends.append((link, REPLIES, tuple(replies)))
            self._replies.clear()
        if self._dials:
            effects.dials, self._dials = self._dials, []
        if self._hangups:
            effects.hangups, self._hangups = self._hangups, []

    def _empty(self, kind: int, rows: dict[int, list[Any]], effects: Effects) -> None:
        for node in rows:
            effects.sends.append((self.link_of[node], kind, tuple(rows[node])))
        rows.clear()
