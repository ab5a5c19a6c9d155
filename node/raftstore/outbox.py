"""The outgoing messages of one step, collected so that each connection gets one frame of each kind.

A Raft message for a node without a connection is dropped, because Raft resends it. A request waits for the dial, and is
lost if the dial fails.
"""

from collections.abc import Callable, Sequence
from math import inf
from typing import Any

from argosy.node.base.codec import encode
from argosy.node.base.config import DIAL_SLOW_SECONDS, MESSAGE_BYTES_MAX
from argosy.node.protocol.events import HEARTBEAT, RAFT, REPLIES, REQUESTS, SUPPORT, Effects, FrameKind
from argosy.node.protocol.messages import OVERLOADED, Refused
from argosy.node.protocol.versions import VersionGate
from argosy.node.raft.rows import RaftRow
from argosy.node.raftstore.proxy import wrap_for_proxy
from argosy.node.raftstore.send_gate import SendGate, Withheld
from argosy.node.replica.context import PeerConnections
from argosy.node.transport.heartbeat import ALIVE, FailureDetector
from argosy.node.transport.redial import RedialBackoff

REPLY_BYTES_MAX = MESSAGE_BYTES_MAX - 64  # The message also has to hold the request id.
# A reply of this size gets a frame of its own, after the step's small replies, because the receiver can use nothing in
# a frame until all of it has arrived.
SEPARATE_FRAME_BYTES = 128 << 10
WAITING_REQUESTS_MAX = 10_000  # Per node that is being dialled.
OVERLOADED_BODY = encode(OVERLOADED)


class Outbox(PeerConnections):
    """The messages that wait for the end of the step, and the connections to other nodes.

    1. A request is sent at most once, on one connection. If that connection closes, the request is reported as lost.
    2. `_awaiting_dial` holds exactly the nodes to which a dial is in progress.
    3. Requests for a node go through a third node while the direct connection is lost or suspect
       (node/transport/heartbeat.py), and once a dial has taken DIAL_SLOW_SECONDS. The third node may still be connected
       to it.
    4. A request that its receiver may not know goes to `on_withheld` instead (rule UP7).
    """

    def __init__(
        self,
        lookup_address: Callable[[int], str | None],
        rng: Callable[[], float] = float,
        versions: VersionGate | None = None,
    ) -> None:
        super().__init__()
        self.gate = SendGate(versions or VersionGate())
        self.on_withheld: Callable[[Withheld], None] = lambda withheld: None
        self._lookup_address = lookup_address
        self.node_by_connection: dict[int, int] = {}
        self._replies: dict[int, list[tuple[int, bytes]]] = {}  # By connection. The next three are by node.
        self._raft: dict[int, list[RaftRow]] = {}
        self._requests: dict[int, list[tuple[int, int, int, bytes]]] = {}
        self._support: dict[int, list[bytes]] = {}
        self._snapshots: list[tuple[int, Any]] = []
        self._large_replies: list[tuple[int, int, Any]] = []
        self._awaiting_dial: dict[int, list[tuple[int, int, int, bytes]]] = {}
        self._dials: list[tuple[int, str]] = []
        self._disconnects: list[int] = []
        self._last_dial: dict[int, tuple[float, str]] = {}  # The time and the address.
        self._backoff = RedialBackoff(rng)
        # The time at which a node's connection closed, or its dial failed or became slow. Cleared when it connects.
        self._lost_since: dict[int, float] = {}
        self._heartbeats: dict[int, int] = {}  # The heartbeat payload to send, by connection.
        # The time at which the dial to a node that is not lost yet counts as slow.
        self._dial_slow_at: dict[int, float] = {}
        self.detector = FailureDetector()
        self.is_unused = False  # An embedded node has nothing to send until its first dial or connection.
        self.has_used_proxy = False
        self.rejections = 0  # The frames of which some or all requests were rejected.

    def is_reachable(self, node: int, now: float) -> bool:
        """Return whether a node has a connection that is not suspect. Dial the node if it has no connection."""
        conn_id = self.connection_by_node.get(node)
        if conn_id is None:
            self.dial(node, now)
        return conn_id is not None and conn_id not in self.detector.suspects

    def is_half_unreachable(self, nodes: Sequence[int]) -> bool:
        """Return whether at least half of these nodes are lost or have a suspect connection."""
        suspects = self.detector.suspects
        count = sum([node in self._lost_since or self.connection_by_node.get(node, -1) in suspects for node in nodes])
        return 2 * count >= len(nodes) > 0

    @property
    def is_degraded(self) -> bool:
        """Whether any node is lost or any connection is suspect."""
        return bool(self._lost_since or self.detector.suspects)

    def unreachable_nodes(self, now: float, seconds: float) -> tuple[int, ...]:
        """Return the known nodes that have had no connection for at least `seconds`.

        Each lost node is dialled again. Otherwise a node that shares no group with this one would stay listed.
        """
        for node in [node for node in self._lost_since if self._lookup_address(node) is None]:
            del self._lost_since[node]
        for node in self._lost_since:
            self.dial(node, now)
        return tuple(sorted([node for node, since in self._lost_since.items() if now - since >= seconds]))

    def on_connected(self, node: int, conn_id: int) -> None:
        """Register a connection to a node, and send the requests that waited for it."""
        self.connection_by_node[node] = conn_id
        self.node_by_connection[conn_id] = node
        self._last_dial.pop(node, None)
        self._backoff.reset(node)
        self._lost_since.pop(node, None)
        self._dial_slow_at.pop(node, None)
        waiting = self._awaiting_dial.pop(node, None)
        if waiting:
            self._requests.setdefault(node, []).extend(waiting)

    def on_disconnected(self, conn_id: int, node: int, now: float, rejected: bool = False) -> int:
        """Handle a closed connection, or a failed dial (`conn_id` -1).

        Returns the node whose outstanding requests may have been lost, or 0 if there is none.
        """
        if conn_id < 0:
            self._backoff.record_failure(node, rejected)
        else:
            node = self.node_by_connection.pop(conn_id, 0)
            self._replies.pop(conn_id, None)
            self.gate.older.pop(conn_id, None)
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

    def send_raft(self, node: int, rows: list[RaftRow], now: float) -> None:
        """Queue Raft messages. If the node is not connected, drop them and dial the node."""
        if node in self.connection_by_node:
            self._raft.setdefault(node, []).extend(rows)
        else:
            self.dial(node, now)

    def send_reply(self, conn_id: int, request_id: int, body: bytes) -> None:
        """Queue a reply to a client or a node. A reply that is too large is replaced by `Refused`."""
        if len(body) >= SEPARATE_FRAME_BYTES:
            if len(body) <= REPLY_BYTES_MAX:
                self._large_replies.append((conn_id, REPLIES, ((request_id, body),)))
                return
            size = f"the reply has {len(body)} bytes, and the limit is {REPLY_BYTES_MAX}"
            body = encode(Refused(f"{size}; request less data at a time"))
        rows = self._replies.get(conn_id)
        if rows is None:
            self._replies[conn_id] = [(request_id, body)]
        else:
            rows.append((request_id, body))

    def reject(self, conn_id: int, rows: Sequence[tuple[int, int, int, bytes]]) -> None:
        """Answer requests with `OVERLOADED`, without decoding them."""
        self.rejections += 1
        self._replies.setdefault(conn_id, []).extend([(row[0], OVERLOADED_BODY) for row in rows])

    def reject_frame(self, conn_id: int, batch: bytes) -> None:
        """Reject a whole frame of requests by returning it to its client."""
        self.rejections += 1
        self._large_replies.append((conn_id, FrameKind.RETURNED, batch))

    def send_request(self, node: int, row: tuple[int, int, int, bytes], now: float, direct: bool = False) -> None:
        """Queue a request to another node. It is dropped if it can neither be sent nor wait for a dial.

        `row` is (request id, group id, range version, body). A `direct` request uses the node's own connection even
        while that is suspect.
        """
        conn_id = self.connection_by_node.get(node)
        if conn_id is not None:
            if direct or conn_id not in self.detector.suspects or not self._try_proxy(node, row):
                self._requests.setdefault(node, []).append(row)
            return
        self.dial(node, now)
        if node in self._lost_since and self._try_proxy(node, row):  # See invariant 3.
            return
        waiting = self._awaiting_dial.get(node)  # None just after a failed dial, when there is nothing to wait for.
        if waiting is not None and len(waiting) < WAITING_REQUESTS_MAX:
            waiting.append(row)

    def _try_proxy(self, node: int, row: tuple[int, int, int, bytes]) -> bool:
        """Send a request through a third node. Returns False if no healthy connection exists."""
        others = [other for other, conn_id in self.connection_by_node.items() if conn_id not in self.detector.suspects]
        if others:
            self.has_used_proxy = True
            proxy, wrapped = wrap_for_proxy(node, row, others)
            self._requests.setdefault(proxy, []).append(wrapped)
        return bool(others)

    def answer_probe(self, conn_id: int) -> None:
        """Answer a heartbeat probe. Probes that piled up during a pause get a single answer."""
        self._heartbeats[conn_id] = ALIVE

    def send_support(self, node: int, body: bytes, now: float) -> None:
        """Queue a support message. If the node is not connected, drop the message and dial the node."""
        if node in self.connection_by_node:
            self._support.setdefault(node, []).append(body)
        else:
            self.dial(node, now)

    def send_snapshot_chunk(self, node: int, payload: Any) -> bool:
        """Queue a snapshot chunk. Returns False if the node is not connected."""
        conn_id = self.connection_by_node.get(node)
        if conn_id is not None:
            self._snapshots.append((conn_id, payload))
        return conn_id is not None

    def dial(self, node: int, now: float) -> None:
        """Ask the driver to dial a node, unless its address is unknown or the next dial is not due yet."""
        address = self._lookup_address(node)
        dialed_at, dialed_address = self._last_dial.get(node, (-inf, address))
        if address != dialed_address:
            self._backoff.reset(node)
        pause = DIAL_SLOW_SECONDS if node in self._awaiting_dial else self._backoff.delay(node)
        if address is not None and now - dialed_at >= pause:
            self._last_dial[node] = now, address
            self.is_unused = False
            self._dials.append((node, address))
            self._awaiting_dial.setdefault(node, [])
            if node not in self._lost_since:
                self.detector.wake_by(self._dial_slow_at.setdefault(node, now + DIAL_SLOW_SECONDS))

    def tick(self, now: float) -> None:
        """Count missed heartbeats, and send the requests that wait for a slow dial through a third node.

        Call this at `detector.wake_at`.
        """
        self._heartbeats.update(self.detector.tick(now))
        for node in [node for node, slow_at in self._dial_slow_at.items() if slow_at <= now]:
            del self._dial_slow_at[node]
            self._lost_since[node] = now
            self._awaiting_dial[node] = [row for row in self._awaiting_dial[node] if not self._try_proxy(node, row)]
        if self._dial_slow_at:
            self.detector.wake_by(min(self._dial_slow_at.values()))

    def disconnect(self, conn_id: int) -> None:
        """Ask the driver to close a connection."""
        self._disconnects.append(conn_id)

    def drain_into(self, effects: Effects, now: float, requests_first: bool = False) -> None:
        """Move all queued messages into `effects`. Snapshot chunks precede the Raft message that offers them."""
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
        if requests_first:
            self._drain_rows(REQUESTS, self._requests, effects, now)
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
            payload = rows[node]
            if kind == REQUESTS and conn_id in self.gate.older:
                payload = self.gate.filter(conn_id, payload, self.on_withheld)
            if payload:
                effects.sends.append((conn_id, kind, tuple(payload)))
                self.detector.watch(conn_id, now)
        rows.clear()
