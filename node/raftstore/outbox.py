"""What one step of a host sends: gathered per link, so that a step sends one frame of each kind to each link.

Owns the links by node, requests that wait for a dial, and which nodes are being dialled. Does not own sockets,
nor what is said. A Raft message for a node without a link is dropped (Raft sends again); a request waits for the
dial and is lost with it. Read next: node/raftstore/store.py.
"""

from collections.abc import Callable, Sequence
from math import inf
from typing import Any

from argosy.node.base.codec import encode
from argosy.node.base.config import DIAL_SLOW_SECONDS, FRAME_BYTES_MAX
from argosy.node.protocol.events import HEARTBEAT, RAFT, REPLIES, REQUESTS, SUPPORT, Effects, FrameKind
from argosy.node.protocol.messages import OVERLOADED, Refused
from argosy.node.protocol.raft_codec import RaftRow
from argosy.node.raftstore.proxy import wrap_for_proxy
from argosy.node.replica.context import PeerConnections
from argosy.node.transport.heartbeat import ALIVE, FailureDetector

REDIAL_SECONDS = 0.2
REPLY_BYTES_MAX = FRAME_BYTES_MAX - 64  # beside it, a frame holds its copy's number
# A reply of this size gets a frame of its own, behind the step's small replies. The receiver can use nothing of a frame
# until all of it has arrived.
SEPARATE_FRAME_BYTES = 128 << 10
WAITING_REQUESTS_MAX = 10_000  # per node that is being dialled
OVERLOADED_BODY = encode(OVERLOADED)


class Outbox(PeerConnections):
    """Frames on their way out of one step, and the links that they go by.

    1. A request is sent once or not at all, on one link, and its copy is told lost with that link.
    2. `_waiting` holds exactly the nodes to which a dial is under way.
    3. While there is no link to a node any more, others pass on the requests for it: theirs to it may stand. The same
       holds while its link is suspect (node/transport/heartbeat.py), and once a dial has taken DIAL_SLOW_SECONDS.
    """

    def __init__(self, lookup_address: Callable[[int], str | None]) -> None:
        super().__init__()
        self._lookup_address = lookup_address
        self.node_by_connection: dict[int, int] = {}
        self._replies: dict[int, list[tuple[int, bytes]]] = {}  # by link; what follows, by node
        self._raft: dict[int, list[RaftRow]] = {}
        self._requests: dict[int, list[tuple[int, int, int, bytes]]] = {}
        self._support: dict[int, list[bytes]] = {}
        self._snapshots: list[tuple[int, Any]] = []
        self._large_replies: list[tuple[int, int, Any]] = []
        self._awaiting_dial: dict[int, list[tuple[int, int, int, bytes]]] = {}
        self._dials: list[tuple[int, str]] = []
        self._disconnects: list[int] = []
        self._last_dial_at: dict[int, float] = {}
        # The nodes whose link has closed or whose dial has failed or is slow, and since when, until a link stands.
        self._lost_since: dict[int, float] = {}
        self._heartbeats: dict[int, int] = {}  # the payload, by link
        self._dial_slow_at: dict[int, float] = {}  # when the dial to a node that is not lost counts as slow
        self.detector = FailureDetector()

    def is_reachable(self, node: int, now: float) -> bool:
        """Return whether a link to a node stands and is not suspect. Without a link the node is dialled."""
        conn_id = self.connection_by_node.get(node)
        if conn_id is None:
            self.dial(node, now)
        return conn_id is not None and conn_id not in self.detector.suspects

    def is_half_unreachable(self, nodes: Sequence[int]) -> bool:
        """Return whether at least half of these nodes are lost, or their links suspect."""
        suspects = self.detector.suspects
        missed = sum([node in self._lost_since or self.connection_by_node.get(node, -1) in suspects for node in nodes])
        return 2 * missed >= len(nodes) > 0

    @property
    def is_degraded(self) -> bool:
        """Whether any node is lost or any link is suspect."""
        return bool(self._lost_since or self.detector.suspects)

    def unreachable_nodes(self, now: float, seconds: float) -> tuple[int, ...]:
        """Return the known nodes to which there has been no link for so many seconds.

        Each lost node is dialled again. Otherwise a node that shares no group with this one would stay listed.
        """
        for node in [node for node in self._lost_since if self._lookup_address(node) is None]:
            del self._lost_since[node]
        for node in self._lost_since:
            self.dial(node, now)
        return tuple(sorted([node for node, since in self._lost_since.items() if now - since >= seconds]))

    def on_connected(self, node: int, conn_id: int) -> None:
        """A link to a node stands; what waited for it goes."""
        self.connection_by_node[node] = conn_id
        self.node_by_connection[conn_id] = node
        self._last_dial_at.pop(node, None)
        self._lost_since.pop(node, None)
        self._dial_slow_at.pop(node, None)
        waiting = self._awaiting_dial.pop(node, None)
        if waiting:
            self._requests.setdefault(node, []).extend(waiting)

    def on_disconnected(self, conn_id: int, node: int, now: float) -> int:
        """A link is gone, or a dial failed (link -1); the node for which something is lost with it, or else 0."""
        if conn_id >= 0:
            node = self.node_by_connection.pop(conn_id, 0)
            self._replies.pop(conn_id, None)
            self.detector.clear(conn_id)
            if self.connection_by_node.get(node) == conn_id:
                del self.connection_by_node[node]
                for rows in (self._support, self._raft, self._requests):
                    rows.pop(node, None)
        if node > 0 and node not in self.connection_by_node:
            self._lost_since.setdefault(node, now)
        self._dial_slow_at.pop(node, None)
        waiting = self._awaiting_dial.pop(node, None)
        return node if waiting or conn_id >= 0 else 0

    def send_raft(self, node: int, row: RaftRow, now: float) -> None:
        """A Raft message."""
        rows = self._raft.get(node)
        if rows is not None:
            rows.append(row)
        elif node in self.connection_by_node:
            self._raft[node] = [row]
        else:
            self.dial(node, now)

    def send_reply(self, conn_id: int, request_id: int, body: bytes) -> None:
        """A reply to a client or a node; a refusal in place of a query's that no frame holds."""
        if len(body) > REPLY_BYTES_MAX:
            reason = (
                f"the answer has {len(body)} bytes, and at most {REPLY_BYTES_MAX} can be sent: ask for less at once"
            )
            body = encode(Refused(reason))
        elif len(body) >= SEPARATE_FRAME_BYTES:
            self._large_replies.append((conn_id, REPLIES, ((request_id, body),)))
            return
        rows = self._replies.get(conn_id)
        if rows is None:
            self._replies[conn_id] = [(request_id, body)]
        else:
            rows.append((request_id, body))

    def reject(self, conn_id: int, rows: Sequence[tuple[int, int, int, bytes]]) -> None:
        """Answer requests with `OVERLOADED`, without decoding them."""
        self._replies.setdefault(conn_id, []).extend([(row[0], OVERLOADED_BODY) for row in rows])

    def reject_frame(self, conn_id: int, batch: bytes) -> None:
        """Reject a whole frame of requests by returning it to its client."""
        self._large_replies.append((conn_id, FrameKind.RETURNED, batch))

    def send_request(self, node: int, row: tuple[int, int, int, bytes], now: float, direct: bool = False) -> None:
        """A request (copy, group, span, body) to another node; dropped if it cannot even wait for a dial.

        A `direct` request stays on the node's own link even while that is suspect.
        """
        conn_id = self.connection_by_node.get(node)
        if conn_id is not None:
            if direct or conn_id not in self.detector.suspects or not self._try_proxy(node, row):
                self._requests.setdefault(node, []).append(row)
            return
        self.dial(node, now)
        if node in self._lost_since and self._try_proxy(node, row):  # 3
            return
        waiting = self._awaiting_dial.get(node)  # none just after a dial has failed: there is nothing to wait for
        if waiting is not None and len(waiting) < WAITING_REQUESTS_MAX:
            waiting.append(row)

    def _try_proxy(self, node: int, row: tuple[int, int, int, bytes]) -> bool:
        """Send a request through a third node. Returns False if no link is fit for that."""
        others = [other for other, conn_id in self.connection_by_node.items() if conn_id not in self.detector.suspects]
        if others:
            proxy, wrapped = wrap_for_proxy(node, row, others)
            self._requests.setdefault(proxy, []).append(wrapped)
        return bool(others)

    def answer_probe(self, conn_id: int) -> None:
        """Answer a heartbeat probe; once, however many have piled up during a pause."""
        self._heartbeats[conn_id] = ALIVE

    def send_support(self, node: int, body: bytes, now: float) -> None:
        """A message between two nodes' supports."""
        if node in self.connection_by_node:
            self._support.setdefault(node, []).append(body)
        else:
            self.dial(node, now)

    def send_snapshot_chunk(self, node: int, payload: Any) -> bool:
        """One chunk of a snapshot; False without a link."""
        conn_id = self.connection_by_node.get(node)
        if conn_id is not None:
            self._snapshots.append((conn_id, payload))
        return conn_id is not None

    def dial(self, node: int, now: float) -> None:
        """Have a node dialled, if its address is known, and not too often."""
        address = self._lookup_address(node)
        pause = DIAL_SLOW_SECONDS if node in self._awaiting_dial else REDIAL_SECONDS
        if address is not None and now - self._last_dial_at.get(node, -inf) >= pause:
            self._last_dial_at[node] = now
            self._dials.append((node, address))
            self._awaiting_dial.setdefault(node, [])
            if node not in self._lost_since:
                self.detector.wake_by(self._dial_slow_at.setdefault(node, now + DIAL_SLOW_SECONDS))

    def tick(self, now: float) -> None:
        """Count missed heartbeats, and send the requests that wait for a slow dial through a third node.

        It is due at `detector.wake_at`.
        """
        self._heartbeats.update(self.detector.tick(now))
        for node in [node for node, at in self._dial_slow_at.items() if at <= now]:
            del self._dial_slow_at[node]
            self._lost_since[node] = now
            self._awaiting_dial[node] = [row for row in self._awaiting_dial[node] if not self._try_proxy(node, row)]
        if self._dial_slow_at:
            self.detector.wake_by(min(self._dial_slow_at.values()))

    def disconnect(self, conn_id: int) -> None:
        """Have a link closed."""
        self._disconnects.append(conn_id)

    def drain_into(self, effects: Effects, now: float) -> None:
        """Everything gathered becomes frames. Snapshot chunks go before the Raft message that offers them."""
        sends = effects.sends
        if self._heartbeats:
            sends += [(conn_id, HEARTBEAT, missed) for conn_id, missed in self._heartbeats.items()]
            self._heartbeats.clear()
        if self._snapshots:
            for conn_id, payload in self._snapshots:
                sends.append((conn_id, FrameKind.SNAPSHOT, payload))
            self._snapshots = []
        if self._support:
            self._drain_rows(SUPPORT, self._support, effects, now)
        if self._raft:
            self._drain_rows(RAFT, self._raft, effects, now)
        if self._requests:
            self._drain_rows(REQUESTS, self._requests, effects, now)
        if self._replies:
            for conn_id, replies in self._replies.items():
                sends.append((conn_id, REPLIES, tuple(replies)))
            self._replies.clear()
        if self._large_replies:
            sends += self._large_replies
            self._large_replies = []
        if self._dials:
            effects.dials, self._dials = self._dials, []
        if self._disconnects:
            effects.disconnects, self._disconnects = self._disconnects, []

    def _drain_rows(self, kind: int, rows: dict[int, list[Any]], effects: Effects, now: float) -> None:
        for node in rows:
            conn_id = self.connection_by_node[node]
            effects.sends.append((conn_id, kind, tuple(rows[node])))
            self.detector.watch(conn_id, now)
        rows.clear()
