"""A client of a cluster, sans-IO: flows on one side, frames on the other.

Owns links by node, what waits for a dial, and the frame of requests that each step sends on each link. The same
`step(now, events) -> Effects` as a host's, so that a driver of sockets, a thread or the simulator can run it.
Does not own sockets or clocks (argosy/runtime/remote.py) nor what the flows do (txn/client/database.py). Read next: txn/client/database.py.
"""

from collections.abc import Callable, Sequence
from typing import Any

from argosy.node.base.codec import encode
from argosy.node.base.config import DIAL_SLOW_SECONDS, PD_GROUP_ID
from argosy.node.base.coroutine import LARGE_TRANSFER_BYTES, LOCAL_NODE, Coro, CoroutineRunner, DoneCallback, Send
from argosy.node.base.errors import Malformed
from argosy.node.protocol.events import (
    HEARTBEAT,
    REPLIES,
    REQUESTS,
    Connected,
    Disconnected,
    Effects,
    Frame,
    FrameKind,
    Hello,
    PartialFrame,
    PeerRole,
    SendBacklog,
)
from argosy.node.protocol.messages import OVERLOADED, Busy, NotLeader
from argosy.node.raftstore.inbox import decode_replies
from argosy.node.raftstore.proxy import RequestRow, wrap_for_proxy
from argosy.node.transport.frame import decode_payload
from argosy.node.transport.heartbeat import HEARTBEAT_INTERVAL_SECONDS, RECEIVING, FailureDetector
from argosy.ranges.base.timestamp import LOGICAL_BITS
from argosy.ranges.placement.protocol.config import TIMESTAMPS_PER_REQUEST_MAX
from argosy.ranges.placement.protocol.messages import GetRoutes, GetTimestamps, TimestampsResponse
from argosy.ranges.routing.range_cache import RangeCache
from argosy.ranges.routing.router import Router
from argosy.txn.client.flow_control import SendWindows

REDIAL_SECONDS = 0.2
DIAL_TIMEOUT_SECONDS = 5.0  # a dial that has not come to an end by then is made again
SEED_TIMEOUT_SECONDS = 1.0  # a seed that is silent for so long is not waited for alone: the next one is dialled, too
PD_REFRESH_SECONDS = 10.0  # between two questions where group 0 is by now, of a client that works
WAITING_REQUESTS_MAX = 10_000  # for one node that is being dialled
SEED_NODE = 0  # as the node of a dial: whoever lives at a seed's address
# messages with ticks for several that are not answered; what comes for an older one is dropped
TIMESTAMP_BATCHES_MAX = 1_000
# A node buffers a frame until it is complete, for each of its clients. A frame therefore ends after so many bytes.
FRAME_BYTES = 256 << 10

TimestampWaiter = tuple[int, int]  # a flow's copy, and how many ticks it wants


class Client:
    """Flows, a router, and links.

    1. A copy leaves at most once. One that never left is answered with `NotLeader`, which is definite; one that left
       on a link that is gone is silence.
    2. All ticks that are asked for in one step of one node are one message, which leaves in that step (O3).
    3. It stays with the cluster that it met first: what it knows of ticks and routes is of no other.
    4. As long as it works it hears where group 0 is, so that all nodes that it knew may be replaced one by one.
    5. While there is no link to a node any more, others pass on what is for it: theirs to it may stand. The same holds
       while its link is suspect (node/transport/heartbeat.py), and once a dial has taken DIAL_SLOW_SECONDS.
    6. A seed that answers may know only nodes that are gone: then each of the others is dialled once, too.
    7. Requests pass through a send window (txn/client/flow_control.py), except those for timestamps and routes, which others need.
    """

    def __init__(self, seeds: Sequence[str], rng: Callable[[], float], cluster: bytes = b"") -> None:
        self.cluster = cluster
        self.coroutines = CoroutineRunner(self._send)
        self.range_cache = RangeCache()
        self.router = Router(self.range_cache, rng, lambda: self.coroutines.now)
        self.router.nearest_node = self._nearest_node
        self._seeds = tuple(seeds)
        self._next_seed = 0
        self._seed_dials = 0  # dials to seeds that are under way
        self._connection_by_node: dict[int, int] = {}
        self._node_by_connection: dict[int, int] = {}
        self._outgoing: dict[int, list[RequestRow]] = {}
        self._awaiting_connection: dict[int, list[RequestRow]] = {}
        self._next_dial_at: dict[int, float] = {}
        self._disconnected: set[int] = set()  # nodes to which a link or a dial came to its end, and none has come since
        self._pd_refresh_at = float("inf")
        self._unsent: list[RequestRow] = []
        self._starting: list[tuple[Coro[Any], DoneCallback | None]] = []
        self._timestamp_waiters: dict[int, list[TimestampWaiter]] = {}
        self._timestamp_batches: dict[int, list[TimestampWaiter]] = {}
        self._dial_slow_at: dict[int, float] = {}  # when the dial to a node that is not lost counts as slow
        self._detector = FailureDetector()
        self._windows = SendWindows(self.coroutines, self._send_request, rng)
        self.coroutines.on_no_reply = self._windows.finish

    # -- the caller's side -------------------------------------------------------------------------------------------

    def start_task(self, coroutine: Coro[Any], done: DoneCallback | None = None) -> None:
        """Run a flow from the next step on; `done(result, error)` is called within a step."""
        self._starting.append((coroutine, done))

    @property
    def wake_at(self) -> float:
        """When `step` must be called next even if nothing happens, in seconds of the caller's clock."""
        if self._starting or self._unsent:
            return self.coroutines.now
        first = self.coroutines.wake_at
        if self._detector.wake_at < first:
            first = self._detector.wake_at
        if self._windows.backlogged:
            first = min(first, self._windows.wake_at)
        if not self._awaiting_connection:
            return first
        return min(
            first,
            *self._dial_slow_at.values(),
            *[self._next_dial_at.get(node, 0.0) for node in self._awaiting_connection],
        )

    def hello(self) -> Hello:
        """What a client says first on a link."""
        return Hello(PeerRole.CLIENT, self.cluster, 0, 0, "", self.range_cache.pd_addresses())

    def is_connected(self) -> bool:
        """Is there a link to any node?"""
        return bool(self._node_by_connection)

    def unconnected_pd_nodes(self) -> tuple[tuple[int, str], ...]:
        """(node, address) of group 0's members that there is no link to."""
        return tuple(row for row in self.range_cache.pd_addresses() if row[0] not in self._connection_by_node)

    def _nearest_node(self, nodes: Sequence[int]) -> int:
        """The node that was reached first, if it is one of these, or else one of them that there is a link to."""
        first = self._node_by_connection.get(self._connection_by_node.get(LOCAL_NODE, -1), 0)
        return first if first in nodes else next((node for node in nodes if node in self._connection_by_node), 0)

    # -- the driver's side -------------------------------------------------------------------------------------------

    def step(self, now: float, events: Sequence[Any]) -> Effects:
        """Take what happened; return what to do. Never blocks."""
        effects, coroutines = Effects(), self.coroutines
        coroutines.now = now
        for event in events:
            kind = type(event)
            if kind is Frame:
                self._on_frame(event, effects)
            elif kind is Connected:
                self._on_connected(event, effects)
            elif kind is PartialFrame or kind is SendBacklog:
                self._on_transfer(event)
            else:
                assert kind is Disconnected, f"a client was told {event!r}, which is none of its events"
                self._on_disconnected(event)
        if now >= self._detector.wake_at:
            effects.sends += [(conn_id, HEARTBEAT, missed) for conn_id, missed in self._detector.tick(now)]
        if self._dial_slow_at:
            self._bypass_slow_dials(now)
        if self._windows.backlogged:
            self._windows.flush()  # before the timeouts, which must not take a queued request for an unanswered one
        if coroutines.wake_at <= now:
            coroutines.step(now)
            if self._windows.backlogged:
                self._windows.flush()
        if self._starting and now >= self._pd_refresh_at:
            self._pd_refresh_at = now + PD_REFRESH_SECONDS
            self._starting.append((self.router.refresh_pd_nodes(), None))
        while self._starting or self._unsent or self._timestamp_waiters:
            starting, self._starting = self._starting, []
            for coroutine, done in starting:
                coroutines.start(coroutine, done)
            unsent, self._unsent = self._unsent, []
            for request_id, group_id, *_ in unsent:
                self._on_reply(request_id, NotLeader(group_id, 0))
            if self._timestamp_waiters:
                self._flush_timestamp_requests()
        if self._outgoing:
            for conn_id, rows in self._outgoing.items():
                if len(rows) == 1:
                    effects.sends.append((conn_id, REQUESTS, tuple(rows)))
                else:
                    _add_frames(effects, conn_id, rows)
                self._detector.watch(conn_id, now)
            self._outgoing = {}
        if self._awaiting_connection:
            self._dial(now, effects)
        return effects

    def _on_frame(self, frame: Frame, effects: Effects) -> None:
        conn_id, kind, payload = frame.conn_id, frame.kind, frame.payload
        self._detector.clear(conn_id)
        if kind != HEARTBEAT:
            self._on_replies(conn_id, kind, payload, effects)
        elif payload == RECEIVING:
            self.coroutines.note_busy(self._node_by_connection.get(conn_id, LOCAL_NODE))
        self._monitor(conn_id)

    def _monitor(self, conn_id: int) -> None:
        """Keep watching a link while replies are outstanding, because some requests take seconds."""
        if self._windows.has_in_flight(self._node_by_connection.get(conn_id, -1)):
            self._detector.watch(conn_id, self.coroutines.now)

    def _on_transfer(self, event: PartialFrame | SendBacklog) -> None:
        """Count the progress of a large frame as a reason to wait longer for the replies behind it."""
        if isinstance(event, PartialFrame):
            self._detector.clear(event.conn_id)
            self._monitor(event.conn_id)
        elif self.coroutines.now - event.last_sent_at > HEARTBEAT_INTERVAL_SECONDS:
            return
        self.coroutines.note_busy(self._node_by_connection.get(event.conn_id, LOCAL_NODE))

    def _on_replies(self, conn_id: int, kind: int, payload: Any, effects: Effects) -> None:
        try:
            if kind == REPLIES:
                replies = decode_replies(payload)
            elif kind == FrameKind.RETURNED:
                replies, payload = [(row[0], OVERLOADED) for row in decode_payload(REQUESTS, payload)], ()
            else:
                raise Malformed(f"a client was sent a frame of kind {kind}")
        except Malformed:
            effects.disconnects.append(conn_id)
            return
        size = 0
        for _, body in payload:
            size += len(body)
        if size >= LARGE_TRANSFER_BYTES:
            self.coroutines.record_transfer(self._node_by_connection.get(conn_id, LOCAL_NODE), size)
        for request_id, reply in replies:
            self._on_reply(request_id, reply)

    def _on_reply(self, request_id: int, reply: Any) -> None:
        waiters = self._timestamp_batches.pop(request_id, None)
        if waiters is None:
            if type(reply) is Busy and reply.overloaded and self._windows.requeue(request_id):
                return
            self._windows.finish(request_id)
            self.coroutines.on_reply(request_id, reply)
            return
        place = 0
        for each, count in waiters:
            mine = (
                TimestampsResponse(reply.first + (place << LOGICAL_BITS))
                if type(reply) is TimestampsResponse
                else reply
            )
            self.coroutines.on_reply(each, mine)
            place += count

    def _on_connected(self, event: Connected, effects: Effects) -> None:
        hello, conn_id = event.hello, event.conn_id
        self.cluster = self.cluster or hello.cluster
        if hello.cluster != self.cluster:
            effects.disconnects.append(conn_id)
            return
        self.range_cache.update_pd_nodes(hello.routes)
        self.range_cache.update_addresses(((hello.node, hello.address),))
        self._pd_refresh_at = min(self._pd_refresh_at, self.coroutines.now + PD_REFRESH_SECONDS)
        self._connection_by_node[hello.node] = conn_id
        self._disconnected.discard(hello.node)
        self._dial_slow_at.pop(hello.node, None)
        self._node_by_connection[conn_id] = hello.node
        self._seed_dials = 0
        self._connection_by_node.setdefault(LOCAL_NODE, conn_id)
        self._next_dial_at.pop(hello.node, None)
        self._next_dial_at.pop(SEED_NODE, None)
        for node in (hello.node, SEED_NODE):
            rows = self._awaiting_connection.pop(node, None)
            if rows:
                self._outgoing.setdefault(conn_id, []).extend(rows)

    def _on_disconnected(self, event: Disconnected) -> None:
        node = self._node_by_connection.pop(event.conn_id, event.node)
        self._disconnected.add(node)
        self._dial_slow_at.pop(node, None)
        self._detector.clear(event.conn_id)
        if event.conn_id == -1:
            if node == SEED_NODE:
                self._seed_dials = max(0, self._seed_dials - 1)
                if self._seed_dials:
                    return  # another one may still answer what waits
            self._next_dial_at[node] = self.coroutines.now + REDIAL_SECONDS
            self._unsent += self._awaiting_connection.pop(node, ())
            return
        self._pd_refresh_at = self.coroutines.now  # it may have been replaced
        self._unsent += self._outgoing.pop(event.conn_id, ())
        for known in (node, LOCAL_NODE):
            if self._connection_by_node.get(known) == event.conn_id:
                del self._connection_by_node[known]
                self.coroutines.on_disconnect(known)
        if self._node_by_connection:
            self._connection_by_node.setdefault(LOCAL_NODE, next(iter(self._node_by_connection)))

    # -- sending -----------------------------------------------------------------------------------------------------

    def _send(self, request_id: int, instruction: Send) -> None:
        if type(instruction.message) is GetTimestamps:
            self._timestamp_waiters.setdefault(instruction.node, []).append((request_id, instruction.message.count))
        elif type(instruction.message) is GetRoutes:
            self._send_request(
                instruction.node,
                (request_id, instruction.group_id, instruction.range_version, encode(instruction.message)),
            )
        else:
            self._windows.submit(
                instruction.node,
                (request_id, instruction.group_id, instruction.range_version, encode(instruction.message)),
            )

    def _flush_timestamp_requests(self) -> None:
        asking, self._timestamp_waiters = self._timestamp_waiters, {}
        for node, waiters in asking.items():
            batch: list[TimestampWaiter] = []
            total = 0
            for waiter in waiters:
                if total + waiter[1] > TIMESTAMPS_PER_REQUEST_MAX:
                    self._send_timestamp_batch(node, batch, total)
                    batch, total = [], 0
                batch.append(waiter)
                total += waiter[1]
            self._send_timestamp_batch(node, batch, total)

    def _send_timestamp_batch(self, node: int, waiters: list[TimestampWaiter], total: int) -> None:
        """One message for all of them; the copy of the first one stands for it."""
        request_id = waiters[0][0]
        if len(waiters) > 1:
            self._timestamp_batches[request_id] = waiters
            if len(self._timestamp_batches) > TIMESTAMP_BATCHES_MAX:
                del self._timestamp_batches[next(iter(self._timestamp_batches))]
        self._send_request(node, (request_id, PD_GROUP_ID, 0, encode(GetTimestamps(total))))

    def _send_request(self, node: int, row: RequestRow) -> None:
        if len(row[3]) >= LARGE_TRANSFER_BYTES:
            self.coroutines.record_transfer(node, len(row[3]))
        conn_id = self._connection_by_node.get(node)
        if conn_id is not None:
            if conn_id in self._detector.suspects and self._proxy(node, row):
                return
            if (
                node == LOCAL_NODE
                and self._seeds
                and self._next_seed % len(self._seeds)
                and self.router.is_timestamp_stale
            ):
                # nobody who is known answers: another seed may know others
                self._awaiting_connection.setdefault(SEED_NODE, [])
            rows = self._outgoing.get(conn_id)
            if rows is None:
                self._outgoing[conn_id] = [row]
            else:
                rows.append(row)
            return
        waiting = self._awaiting_connection.setdefault(node, [])
        if node in self._disconnected and self._proxy(node, row):  # 5; it is dialled all the same
            return
        if len(waiting) < WAITING_REQUESTS_MAX:
            waiting.append(row)
        else:
            self._unsent.append(row)

    def _proxy(self, node: int, row: RequestRow) -> bool:
        """Send a request through another node. Returns False if no link is fit for that, and then dials others."""
        conn_ids = [conn_id for conn_id in self._node_by_connection if conn_id not in self._detector.suspects]
        if not conn_ids:
            for other, _ in self.unconnected_pd_nodes():
                self._awaiting_connection.setdefault(other, [])
            return False
        conn_id, row = (conn_ids[0], row) if node == LOCAL_NODE else wrap_for_proxy(node, row, conn_ids)
        self._outgoing.setdefault(conn_id, []).append(row)
        return True

    def _bypass_slow_dials(self, now: float) -> None:
        for node in [node for node, at in self._dial_slow_at.items() if at <= now]:
            del self._dial_slow_at[node]
            self._disconnected.add(node)
            self._awaiting_connection[node] = [
                row for row in self._awaiting_connection.get(node, []) if not self._proxy(node, row)
            ]

    def _dial(self, now: float, effects: Effects) -> None:
        """Have nodes dialled for which something waits; what cannot be sent anywhere is told so."""
        for node in list(self._awaiting_connection):
            if now < self._next_dial_at.get(node, 0.0):
                continue
            timeout = DIAL_TIMEOUT_SECONDS
            if node == SEED_NODE and self._seeds:
                address: str | None = self._seeds[self._next_seed % len(self._seeds)]
                self._next_seed += 1
                self._seed_dials += 1
                if self._next_seed % len(self._seeds):  # each is dialled once before any is dialled again
                    timeout = SEED_TIMEOUT_SECONDS
            else:
                address = self.range_cache.address(node)
            if address is None:
                self._unsent += self._awaiting_connection.pop(node)
                continue
            self._next_dial_at[node] = now + timeout
            if node != SEED_NODE and node not in self._disconnected:
                self._dial_slow_at[node] = now + DIAL_SLOW_SECONDS
            effects.dials.append((node, address))


def _add_frames(effects: Effects, conn_id: int, rows: list[RequestRow]) -> None:
    """Add the requests for one link to `effects`, in frames of about FRAME_BYTES."""
    first = size = 0
    for place, row in enumerate(rows):
        if size >= FRAME_BYTES:
            effects.sends.append((conn_id, REQUESTS, tuple(rows[first:place])))
            first, size = place, 0
        size += len(row[3])
    effects.sends.append((conn_id, REQUESTS, tuple(rows[first:])))
