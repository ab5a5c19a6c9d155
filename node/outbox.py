"""What one step of a host sends: gathered per link, so that a step sends one frame of each kind to each link.

Owns the links by node, requests that wait for a dial, and which nodes are being dialled. Does not own sockets,
nor what is said. A Raft message for a node without a link is dropped (Raft sends again); a request waits for the
dial and is lost with it. Read next: node/host.py.
"""

from collections.abc import Callable, Sequence
from math import inf
from typing import Any

from node.codec import encode
from node.config import DIAL_SLOW_SECONDS, FRAME_BYTES_MAX
from node.context import PeerLinks
from node.heartbeat import ALIVE, FailureDetector
from node.messages import OVERLOADED, Refused
from node.passing import around
from node.ports import HEARTBEAT, RAFT, REPLIES, REQUESTS, SUPPORT, Effects, Kind
from node.wire import Row

DIAL_AGAIN_SECONDS = 0.2
REPLY_BYTES_MAX = FRAME_BYTES_MAX - 64  # beside it, a frame holds its copy's number
# A reply of this size gets a frame of its own, behind the step's small replies. The receiver can use nothing of a frame
# until all of it has arrived.
OWN_FRAME_BYTES = 128 << 10
WAITING_REQUESTS_MAX = 10_000  # per node that is being dialled
OVERLOADED_BODY = encode(OVERLOADED)


class Outbox(PeerLinks):
    """Frames on their way out of one step, and the links that they go by.

    1. A request is sent once or not at all, on one link, and its copy is told lost with that link.
    2. `_waiting` holds exactly the nodes to which a dial is under way.
    3. While there is no link to a node any more, others pass on the requests for it: theirs to it may stand. The same
       holds while its link is suspect (node/heartbeat.py), and once a dial has taken DIAL_SLOW_SECONDS.
    """

    def __init__(self, address: Callable[[int], str | None]) -> None:
        super().__init__()
        self._address = address
        self.node_of: dict[int, int] = {}
        self._replies: dict[int, list[tuple[int, bytes]]] = {}  # by link; what follows, by node
        self._raft: dict[int, list[Row]] = {}
        self._requests: dict[int, list[tuple[int, int, int, bytes]]] = {}
        self._support: dict[int, list[bytes]] = {}
        self._snapshots: list[tuple[int, Any]] = []
        self._large_replies: list[tuple[int, int, Any]] = []
        self._waiting: dict[int, list[tuple[int, int, int, bytes]]] = {}
        self._dials: list[tuple[int, str]] = []
        self._hangups: list[int] = []
        self._dialled: dict[int, float] = {}
        # The nodes whose link has closed or whose dial has failed or is slow, and since when, until a link stands.
        self._lost: dict[int, float] = {}
        self._heartbeats: dict[int, int] = {}  # the payload, by link
        self._slow_at: dict[int, float] = {}  # when the dial to a node that is not lost counts as slow
        self.detector = FailureDetector()

    def reaches(self, node: int, now: float) -> bool:
        """Return whether a link to a node stands and is not suspect. Without a link the node is dialled."""
        link = self.link_of.get(node)
        if link is None:
            self.dial(node, now)
        return link is not None and link not in self.detector.suspects

    def misses_half_of(self, nodes: Sequence[int]) -> bool:
        """Return whether at least half of these nodes are lost, or their links suspect."""
        suspects = self.detector.suspects
        missed = sum([node in self._lost or self.link_of.get(node, -1) in suspects for node in nodes])
        return 2 * missed >= len(nodes) > 0

    @property
    def is_degraded(self) -> bool:
        """Whether any node is lost or any link is suspect."""
        return bool(self._lost or self.detector.suspects)

    def unreachable(self, now: float, seconds: float) -> tuple[int, ...]:
        """Return the known nodes to which there has been no link for so many seconds.

        Each lost node is dialled again. Otherwise a node that shares no group with this one would stay listed.
        """
        for node in [node for node in self._lost if self._address(node) is None]:
            del self._lost[node]
        for node in self._lost:
            self.dial(node, now)
        return tuple(sorted([node for node, since in self._lost.items() if now - since >= seconds]))

    def up(self, node: int, link: int) -> None:
        """A link to a node stands; what waited for it goes."""
        self.link_of[node] = link
        self.node_of[link] = node
        self._dialled.pop(node, None)
        self._lost.pop(node, None)
        self._slow_at.pop(node, None)
        waiting = self._waiting.pop(node, None)
        if waiting:
            self._requests.setdefault(node, []).extend(waiting)

    def down(self, link: int, node: int, now: float) -> int:
        """A link is gone, or a dial failed (link -1); the node for which something is lost with it, or else 0."""
        if link >= 0:
            node = self.node_of.pop(link, 0)
            self._replies.pop(link, None)
            self.detector.clear(link)
            if self.link_of.get(node) == link:
                del self.link_of[node]
                for rows in (self._support, self._raft, self._requests):
                    rows.pop(node, None)
        if node > 0 and node not in self.link_of:
            self._lost.setdefault(node, now)
        self._slow_at.pop(node, None)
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
        elif len(body) >= OWN_FRAME_BYTES:
            self._large_replies.append((link, REPLIES, ((copy, body),)))
            return
        rows = self._replies.get(link)
        if rows is None:
            self._replies[link] = [(copy, body)]
        else:
            rows.append((copy, body))

    def reject(self, link: int, rows: Sequence[tuple[int, int, int, bytes]]) -> None:
        """Answer requests with `OVERLOADED`, without decoding them."""
        self._replies.setdefault(link, []).extend([(row[0], OVERLOADED_BODY) for row in rows])

    def send_back(self, link: int, batch: bytes) -> None:
        """Reject a whole frame of requests by returning it to its client."""
        self._large_replies.append((link, Kind.RETURNED, batch))

    def request(self, node: int, row: tuple[int, int, int, bytes], now: float, direct: bool = False) -> None:
        """A request (copy, group, span, body) to another node; dropped if it cannot even wait for a dial.

        A `direct` request stays on the node's own link even while that is suspect.
        """
        link = self.link_of.get(node)
        if link is not None:
            if direct or link not in self.detector.suspects or not self._proxy(node, row):
                self._requests.setdefault(node, []).append(row)
            return
        self.dial(node, now)
        if node in self._lost and self._proxy(node, row):  # 3
            return
        waiting = self._waiting.get(node)  # none just after a dial has failed: there is nothing to wait for
        if waiting is not None and len(waiting) < WAITING_REQUESTS_MAX:
            waiting.append(row)

    def _proxy(self, node: int, row: tuple[int, int, int, bytes]) -> bool:
        """Send a request through a third node. Returns False if no link is fit for that."""
        others = [other for other, link in self.link_of.items() if link not in self.detector.suspects]
        if others:
            proxy, wrapped = around(node, row, others)
            self._requests.setdefault(proxy, []).append(wrapped)
        return bool(others)

    def answer_probe(self, link: int) -> None:
        """Answer a heartbeat probe; once, however many have piled up during a pause."""
        self._heartbeats[link] = ALIVE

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
        pause = DIAL_SLOW_SECONDS if node in self._waiting else DIAL_AGAIN_SECONDS
        if address is not None and now - self._dialled.get(node, -inf) >= pause:
            self._dialled[node] = now
            self._dials.append((node, address))
            self._waiting.setdefault(node, [])
            if node not in self._lost:
                self.detector.wake_by(self._slow_at.setdefault(node, now + DIAL_SLOW_SECONDS))

    def tick(self, now: float) -> None:
        """Count missed heartbeats, and send the requests that wait for a slow dial through a third node.

        It is due at `detector.wake_at`.
        """
        self._heartbeats.update(self.detector.beat(now))
        for node in [node for node, at in self._slow_at.items() if at <= now]:
            del self._slow_at[node]
            self._lost[node] = now
            self._waiting[node] = [row for row in self._waiting[node] if not self._proxy(node, row)]
        if self._slow_at:
            self.detector.wake_by(min(self._slow_at.values()))

    def hang_up(self, link: int) -> None:
        """Have a link closed."""
        self._hangups.append(link)

    def empty_into(self, effects: Effects, now: float) -> None:
        """Everything gathered becomes frames. Snapshot chunks go before the Raft message that offers them."""
        sends = effects.sends
        if self._heartbeats:
            sends += [(link, HEARTBEAT, missed) for link, missed in self._heartbeats.items()]
            self._heartbeats.clear()
        if self._snapshots:
            for link, payload in self._snapshots:
                sends.append((link, Kind.SNAPSHOT, payload))
            self._snapshots = []
        if self._support:
            self._empty(SUPPORT, self._support, effects, now)
        if self._raft:
            self._empty(RAFT, self._raft, effects, now)
        if self._requests:
            self._empty(REQUESTS, self._requests, effects, now)
        if self._replies:
            for link, replies in self._replies.items():
                sends.append((link, REPLIES, tuple(replies)))
            self._replies.clear()
        if self._large_replies:
            sends += self._large_replies
            self._large_replies = []
        if self._dials:
            effects.dials, self._dials = self._dials, []
        if self._hangups:
            effects.hangups, self._hangups = self._hangups, []

    def _empty(self, kind: int, rows: dict[int, list[Any]], effects: Effects, now: float) -> None:
        for node in rows:
            link = self.link_of[node]
            effects.sends.append((link, kind, tuple(rows[node])))
            self.detector.expect(link, now)
        rows.clear()
