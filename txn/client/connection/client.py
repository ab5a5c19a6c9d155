"""An I/O-free cluster client, which runs coroutines and turns their requests into frames.

`Client` has the same `step(now, events) -> Effects` interface as a node's store, so real sockets
(`argosy/runtime/remote.py`) or the simulator can drive it.
"""

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from argosy.node.base.codec import encode
from argosy.node.base.config import DIAL_SLOW_SECONDS, LARGE_MESSAGE_BYTES, PD_GROUP_ID
from argosy.node.base.coroutine import LARGE_TRANSFER_BYTES, LOCAL_NODE, Coro, CoroutineRunner, DoneCallback, Send
from argosy.node.base.errors import Malformed
from argosy.node.base.pauses import PauseMeter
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
from argosy.node.protocol.timing import TRACED, Timing
from argosy.node.protocol.versions import VersionGate
from argosy.node.raftstore.inbox import decode_replies
from argosy.node.raftstore.proxy import RequestRow, wrap_for_proxy
from argosy.node.raftstore.send_gate import SendGate, Withheld
from argosy.node.transport.frame import decode_payload
from argosy.node.transport.heartbeat import HEARTBEAT_INTERVAL_SECONDS, RECEIVING, FailureDetector
from argosy.node.transport.redial import REDIAL_SECONDS, RedialBackoff
from argosy.ranges.base.locality import NO_LOCALITY
from argosy.ranges.base.timestamp import LOGICAL_BITS
from argosy.ranges.placement.protocol.config import TIMESTAMPS_PER_REQUEST_MAX
from argosy.ranges.placement.protocol.messages import GetRoutes, GetTimestamps, ReportDemand, TimestampsResponse
from argosy.ranges.placement.protocol.outage import GetNodeRoutes
from argosy.ranges.placement.protocol.upgrade import GetClusterVersion
from argosy.ranges.routing.range_cache import RangeCache
from argosy.ranges.routing.router import PD_REFRESH_TIMEOUT_SECONDS, Router
from argosy.txn.client.connection.flow_control import SendWindows

RELAY_REDIAL_SECONDS = 0.02  # A dial to a relay stays on this machine, and fails at once.
DIAL_TIMEOUT_SECONDS = 5.0  # A dial that takes longer is repeated.
SEED_TIMEOUT_SECONDS = 1.0  # If a seed has not answered after this long, the next seed is dialed too.
PD_REFRESH_SECONDS = 10.0  # how often an active client refreshes the placement driver's addresses
WAITING_REQUESTS_MAX = 10_000  # per node that is being dialed
SEED_NODE = 0  # the node id for a dial to a seed address, which accepts any node
# The number of unanswered timestamp batches to remember. Beyond it, the oldest batch is forgotten.
TIMESTAMP_BATCHES_MAX = 1_000
# A node buffers each client's frame until it is complete, so frames are cut at about this size.
FRAME_BYTES = 256 << 10

TimestampWaiter = tuple[int, int]  # a request id, and the number of timestamps requested


class Client:
    """A coroutine runner, a router, and the state of the connections to the nodes.

    1. Each RPC attempt is sent at most once. One that was never sent gets the reply `NotLeader`, which is a definite
       failure. One that was sent on a connection that then closed gets no reply, so its outcome is ambiguous.
    2. All timestamp requests made to one node in one step share a message, which is sent in that step. A caller never
       joins an earlier request, whose timestamp could be stale (rule O3).
    3. The client stays with the first cluster that it reaches, because its timestamps and routes are valid only there.
    4. An active client keeps refreshing the placement driver's addresses, so it survives the gradual replacement of all
       nodes.
    5. Requests are proxied through another node while the connection to their target is lost or suspect
       (`node/transport/heartbeat.py`), or once a dial has taken DIAL_SLOW_SECONDS.
    6. A seed that answers may know only nodes that are gone. In that case each of the other seeds is dialed once too.
    7. Requests pass through a send window (`txn/client/connection/flow_control.py`), except those for timestamps,
       routes and the cluster version, on which other requests depend.
    8. With `via_relay`, the only seed is the client's relay, which proxies the requests for all other nodes. Such a
       client never dials another address, and so needs no certificate.
    9. Requests to a node that has repeatedly been slow to answer heartbeats get longer timeouts.
    10. The client is in `locality`. If its owner sets none, it is where the first node that it ever reached is.
    11. A request leaves only if its node is known to understand it (rule UP7).
    """

    def __init__(
        self, seeds: Sequence[str], rng: Callable[[], float], cluster: bytes = b"", via_relay: bool = False
    ) -> None:
        self.cluster = cluster
        self.locality = NO_LOCALITY
        self._first_node = 0
        self._unreported_requests = 0
        self._via_relay = via_relay
        self._relay_node = 0  # the relay's node id, once it has answered
        self._backoff = RedialBackoff(rng)
        self._redial_at: dict[int, float] = {}  # the end of the delay after each node's last failed dial
        self.coroutines = CoroutineRunner(self._send)
        self.range_cache = RangeCache()
        self.router = Router(self.range_cache, rng, partial(getattr, self.coroutines, "now"))
        self.router.cluster = cluster
        self.router.nearest_node = self._nearest_node
        self.router.answered_at = self.coroutines.answered_at
        self._seeds = tuple(seeds)
        self._next_seed = 0
        self._seed_dials = 0  # the number of dials to seeds in progress
        self._connection_by_node: dict[int, int] = {}
        self._node_by_connection: dict[int, int] = {}
        self._gate = SendGate(VersionGate())
        self._outgoing: dict[int, list[RequestRow]] = {}
        self._awaiting_connection: dict[int, list[RequestRow]] = {}
        self._next_dial_at: dict[int, float] = {}
        self._disconnected: set[int] = set()  # nodes whose last connection or dial failed
        self._pd_refresh_at = float("inf")
        self._unsent: list[RequestRow] = []
        self._starting: list[tuple[Coro[Any], DoneCallback | None]] = []
        self._timestamp_waiters: dict[int, list[TimestampWaiter]] = {}
        self.reply_bytes = 0  # the size of all replies received so far
        self._timestamp_batches: dict[int, list[TimestampWaiter]] = {}
        self._dial_slow_at: dict[int, float] = {}  # when the pending dial to each node starts to count as slow
        self._detector = FailureDetector()
        self._windows = SendWindows(self.coroutines, self._send_request, rng)
        self.coroutines.on_no_reply = self._windows.finish
        self._pauses: dict[int, PauseMeter] = {}  # by connection
        self.coroutines.margin, self._detector.margin = self._node_margin, self._connection_margin
        self._detector.on_suspect, self.router.is_reachable = self._on_suspect, self._is_reachable

    # -- Interface for callers ---------------------------------------------------------------------------------------

    def start_task(self, coroutine: Coro[Any], done: DoneCallback | None = None) -> None:
        """Start a coroutine in the next step. `done(result, error)` is called from within a step."""
        self._starting.append((coroutine, done))

    @property
    def wake_at(self) -> float:
        """The time, on the driver's clock, at which `step` must be called even if no event arrives."""
        if self._starting or self._unsent:
            return self.coroutines.now
        earliest = self.coroutines.wake_at
        if self._detector.wake_at < earliest:
            earliest = self._detector.wake_at
        if self._windows.backlogged:
            earliest = min(earliest, self._windows.wake_at)
        if not self._awaiting_connection:
            return earliest
        return min(
            earliest,
            *self._dial_slow_at.values(),
            *[self._next_dial_at.get(node, 0.0) for node in self._awaiting_connection],
        )

    def hello(self) -> Hello:
        """Return the handshake that the client sends on a new connection."""
        return Hello(PeerRole.CLIENT, self.cluster, 0, 0, "", self.range_cache.pd_addresses())

    def unconnected_pd_nodes(self) -> tuple[tuple[int, str], ...]:
        """Return (node, address) for each placement driver member to which there is no connection."""
        return tuple(row for row in self.range_cache.pd_addresses() if row[0] not in self._connection_by_node)

    def _nearest_node(self, nodes: Sequence[int]) -> int:
        """Choose among the closest of `nodes`: the one that was reached first, else a connected one.

        Failing that, the result is a node that is closer than others, or 0.
        """
        origin = self.locality if any(self.locality) else self.range_cache.localities.get(self._first_node)
        closest: list[int] = []
        if origin is not None:
            nodes = self._reachable(nodes)
            closest = self.range_cache.closest(nodes, origin)
        first = self._node_by_connection.get(self._connection_by_node.get(LOCAL_NODE, -1), 0)
        connected = [node for node in closest or nodes if node in self._connection_by_node]
        return first if first in connected else (connected or closest or [0])[0]

    def _reachable(self, nodes: Sequence[int]) -> Sequence[int]:
        """Return the nodes whose connection has not failed. The others are redialed, so that reads return to them."""
        if self._via_relay or not (self._disconnected or self._detector.suspects):
            return nodes
        for node in nodes:
            if node in self._disconnected:
                self._awaiting_connection.setdefault(node, [])
        return list(filter(self._is_reachable, nodes))

    def _is_reachable(self, node: int) -> bool:
        return node not in self._disconnected and self._connection_by_node.get(node) not in self._detector.suspects

    def _on_suspect(self, conn_id: int) -> None:
        if not self._via_relay:  # There is no way around the relay.
            self.router.on_silence(self.coroutines, self._node_by_connection.get(conn_id, 0))

    # -- Interface for the driver ------------------------------------------------------------------------------------

    def step(self, now: float, events: Sequence[Any]) -> Effects:
        """Process events and timers, and return the effects to perform. Never blocks."""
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
                assert kind is Disconnected, f"unexpected event for a client: {event!r}"
                self._on_disconnected(event)
        self._run_timers(now, effects)
        while (
            self._starting or self._unsent or self._timestamp_waiters or (self._gate.older and self._withhold_unknown())
        ):
            starting, self._starting = self._starting, []
            for coroutine, done in starting:
                coroutines.start(coroutine, done)
            unsent, self._unsent = self._unsent, []
            for request_id, group_id, *_ in unsent:
                self._on_reply(request_id, NotLeader(group_id, 0))
            if self._timestamp_waiters:
                self._flush_timestamp_requests()
        if self._outgoing:
            self._send_outgoing(now, effects)
        if self._awaiting_connection:
            self._dial(now, effects)
        return effects

    def _run_timers(self, now: float, effects: Effects) -> None:
        """Send the heartbeats and the queued requests that are due, and wake the coroutines whose time has come."""
        if now >= self._detector.wake_at:
            effects.sends += [(conn_id, HEARTBEAT, missed) for conn_id, missed in self._detector.tick(now)]
        if self._dial_slow_at:
            self._bypass_slow_dials(now)
        if self._windows.backlogged:
            # Flush before the timeouts fire, so that a queued request is not mistaken for an unanswered one.
            self._windows.flush()
        if self.coroutines.wake_at <= now:
            self.coroutines.step(now)
            if self._windows.backlogged:
                self._windows.flush()
        if self._starting and now >= self._pd_refresh_at:
            self._pd_refresh_at = now + PD_REFRESH_SECONDS
            self._starting.append((self.router.refresh_pd_nodes(), None))
            if self.range_cache.localities and self._unreported_requests:
                self._starting.append((self._report_demand(), None))

    def _report_demand(self) -> Coro[None]:
        """Tell the placement driver of a cluster in several regions where requests come from. It may be lost."""
        localities = self.range_cache.localities
        region = self.locality.region or localities.get(self._first_node, NO_LOCALITY).region
        report = ReportDemand(region, self._unreported_requests)
        self._unreported_requests = 0
        if len({each.region for each in localities.values()}) > 1:
            node = self.range_cache.leaders.get(PD_GROUP_ID, LOCAL_NODE)
            yield Send(node, PD_GROUP_ID, 0, report, PD_REFRESH_TIMEOUT_SECONDS)

    def _withhold_unknown(self) -> bool:
        """Refuse the requests in `_outgoing` that their nodes may not know. Returns whether there were any."""
        withheld: list[Withheld] = []
        for conn_id in sorted(self._gate.older.keys() & self._outgoing.keys()):
            if allowed := self._gate.filter(conn_id, self._outgoing.pop(conn_id), withheld.append):
                self._outgoing[conn_id] = allowed
        for each in withheld:
            self._on_reply(each.row[0], each.refusal)
        return bool(withheld)

    def _send_outgoing(self, now: float, effects: Effects) -> None:
        for conn_id, rows in self._outgoing.items():
            if traced := self.coroutines.traced:
                rows = [(row[0] | TRACED, row[1], row[2], row[3]) if row[0] in traced else row for row in rows]
            if len(rows) == 1:
                effects.sends.append((conn_id, REQUESTS, tuple(rows)))
            else:
                _add_frames(effects, conn_id, rows)
            self._detector.watch(conn_id, now)
        self._outgoing = {}

    def _on_frame(self, frame: Frame, effects: Effects) -> None:
        conn_id, kind, payload = frame.conn_id, frame.kind, frame.payload
        if pause := self._detector.clear(conn_id):
            self._pauses.setdefault(conn_id, PauseMeter()).record(self.coroutines.now, pause)
        if kind != HEARTBEAT:
            self._on_replies(conn_id, kind, payload, effects)
        elif payload == RECEIVING:
            self.coroutines.note_busy(self._node_by_connection.get(conn_id, LOCAL_NODE))
        if self._windows.in_flight and conn_id not in self._outgoing:  # Sending monitors the connection anyway.
            self._monitor(conn_id)

    def _node_margin(self, node: int) -> float:
        return self._connection_margin(self._connection_by_node.get(LOCAL_NODE if self._via_relay else node, -1))

    def _connection_margin(self, conn_id: int) -> float:
        pauses = self._pauses.get(conn_id)
        return 0.0 if pauses is None else pauses.margin(self.coroutines.now)

    def _monitor(self, conn_id: int) -> None:
        """Keep monitoring a connection while replies are outstanding, because some requests take seconds."""
        node = self._node_by_connection.get(conn_id)
        if node is not None and self._windows.has_in_flight(node):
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
                raise Malformed(f"a client received a frame of unexpected kind {kind}")
        except Malformed:
            effects.disconnects.append(conn_id)
            return
        self.coroutines.answered_at[self._node_by_connection.get(conn_id, LOCAL_NODE)] = self.coroutines.now
        size = 0
        for _, body in payload:
            size += len(body)
        self.reply_bytes += size
        if size >= LARGE_TRANSFER_BYTES:
            self.coroutines.record_transfer(self._node_by_connection.get(conn_id, LOCAL_NODE), size)
        for request_id, reply in replies:
            if type(reply) is Timing:
                self.coroutines.on_timing(request_id & ~TRACED, reply)
            else:
                self._on_reply(request_id & ~TRACED, reply)

    def _on_reply(self, request_id: int, reply: Any) -> None:
        waiters = self._timestamp_batches.pop(request_id, None)
        if waiters is None:
            if type(reply) is Busy and reply.overloaded and self._windows.requeue(request_id):
                return
            self._windows.finish(request_id)
            self.coroutines.on_reply(request_id, reply)
            return
        offset = 0
        for waiter_id, count in waiters:
            waiter_reply = (
                TimestampsResponse(reply.first + (offset << LOGICAL_BITS))
                if type(reply) is TimestampsResponse
                else reply
            )
            self.coroutines.on_reply(waiter_id, waiter_reply)
            offset += count

    def _on_connected(self, event: Connected, effects: Effects) -> None:
        hello, conn_id = event.hello, event.conn_id
        self.cluster = self.router.cluster = self.cluster or hello.cluster
        if hello.cluster != self.cluster:
            effects.disconnects.append(conn_id)
            return
        self.range_cache.update_pd_nodes(hello.routes, hello.incarnations)
        self.range_cache.learn_addresses(((hello.node, hello.address),), ((hello.node, hello.incarnation),))
        self._pd_refresh_at = min(self._pd_refresh_at, self.coroutines.now + PD_REFRESH_SECONDS)
        self._connection_by_node[hello.node] = conn_id
        self._disconnected.discard(hello.node)
        self._dial_slow_at.pop(hello.node, None)
        self._node_by_connection[conn_id] = hello.node
        self._gate.on_connected(event)
        self._seed_dials, self._first_node = 0, self._first_node or hello.node
        if self._via_relay:
            self._relay_node = hello.node
        self._connection_by_node.setdefault(LOCAL_NODE, conn_id)
        for node in (hello.node, SEED_NODE):
            self._next_dial_at.pop(node, None)
            self._redial_at.pop(node, None)
            self._backoff.reset(node)
            rows = self._awaiting_connection.pop(node, None)
            if rows:
                self._outgoing.setdefault(conn_id, []).extend(rows)

    def _on_disconnected(self, event: Disconnected) -> None:
        node = self._node_by_connection.pop(event.conn_id, event.node)
        self._disconnected.add(node)
        self._dial_slow_at.pop(node, None)
        self._detector.clear(event.conn_id)
        self._pauses.pop(event.conn_id, None)
        self._gate.older.pop(event.conn_id, None)
        if event.conn_id == -1:
            if node == SEED_NODE:
                self._seed_dials = max(0, self._seed_dials - 1)
                if self._seed_dials:
                    return  # Another seed may still answer the waiting requests.
            # The next seed is another process, which the rejection of this one must not delay.
            self._backoff.record_failure(node, event.rejected and (node != SEED_NODE or len(self._seeds) == 1))
            delay = RELAY_REDIAL_SECONDS if self._via_relay else self._backoff.delay(node)
            self._next_dial_at[node] = self._redial_at[node] = self.coroutines.now + delay
            self._unsent += self._awaiting_connection.pop(node, ())
            return
        self._pd_refresh_at = self.coroutines.now  # The node may have been replaced.
        self._unsent += self._outgoing.pop(event.conn_id, ())
        for node_id in (node, LOCAL_NODE):
            if self._connection_by_node.get(node_id) == event.conn_id:
                del self._connection_by_node[node_id]
                self.coroutines.on_disconnect(node_id)
        if self._via_relay:
            for node_id in self.range_cache.nodes():
                self.coroutines.on_disconnect(node_id)
        if self._node_by_connection:
            self._connection_by_node.setdefault(LOCAL_NODE, next(iter(self._node_by_connection)))

    # -- Sending -----------------------------------------------------------------------------------------------------

    def _send(self, request_id: int, instruction: Send) -> None:
        if type(instruction.message) is GetTimestamps:
            self._timestamp_waiters.setdefault(instruction.node, []).append((request_id, instruction.message.count))
        elif type(instruction.message) in (GetRoutes, GetNodeRoutes, GetClusterVersion, ReportDemand):
            self._send_request(
                instruction.node,
                (request_id, instruction.group_id, instruction.range_version, encode(instruction.message)),
            )
        else:
            self._unreported_requests += 1
            self._windows.submit(
                instruction.node,
                (request_id, instruction.group_id, instruction.range_version, encode(instruction.message)),
            )

    def _flush_timestamp_requests(self) -> None:
        waiters_by_node, self._timestamp_waiters = self._timestamp_waiters, {}
        for node, waiters in waiters_by_node.items():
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
        """Request the timestamps of all waiters in one message, under the first waiter's request id."""
        request_id = waiters[0][0]
        if len(waiters) > 1:
            self._timestamp_batches[request_id] = waiters
            if len(self._timestamp_batches) > TIMESTAMP_BATCHES_MAX:
                del self._timestamp_batches[next(iter(self._timestamp_batches))]
        self._send_request(node, (request_id, PD_GROUP_ID, 0, encode(GetTimestamps(total))))

    def _send_request(self, node: int, row: RequestRow) -> None:
        if len(row[3]) >= LARGE_TRANSFER_BYTES:
            # A large write also takes time to reach the followers.
            self.coroutines.record_transfer(node, len(row[3]) * (1 if len(row[3]) < LARGE_MESSAGE_BYTES else 2))
        if self._via_relay and node != LOCAL_NODE:
            if node != self._relay_node:
                row = wrap_for_proxy(node, row, (LOCAL_NODE,))[1]
            node = LOCAL_NODE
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
                # No known node answers, but another seed may know other nodes.
                self._awaiting_connection.setdefault(SEED_NODE, [])
            rows = self._outgoing.get(conn_id)
            if rows is None:
                self._outgoing[conn_id] = [row]
            else:
                rows.append(row)
            return
        waiting = self._awaiting_connection.setdefault(node, [])
        if node in self._disconnected and self._proxy(node, row):  # The node is still redialed.
            return
        # A request that timed out while it waited for a distant dial would have an unknown outcome.
        is_dial_near = self._redial_at.get(node, 0.0) <= self.coroutines.now + REDIAL_SECONDS
        if is_dial_near and len(waiting) < WAITING_REQUESTS_MAX:
            waiting.append(row)
        else:
            self._unsent.append(row)

    def _proxy(self, node: int, row: RequestRow) -> bool:
        """Send a request through another node. If no connection is usable, dial other nodes and return False."""
        if self._via_relay:
            return False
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
        """Dial the nodes that have waiting requests, and fail the requests for nodes without a known address."""
        for node in list(self._awaiting_connection):
            if now < self._next_dial_at.get(node, 0.0):
                continue
            timeout = DIAL_TIMEOUT_SECONDS
            if node == SEED_NODE and self._seeds:
                address: str | None = self._seeds[self._next_seed % len(self._seeds)]
                self._next_seed += 1
                self._seed_dials += 1
                if self._next_seed % len(self._seeds):  # Each seed is dialed once before any is dialed again.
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
    """Add the requests for one connection to `effects`, in frames of about FRAME_BYTES."""
    first = size = 0
    for index, row in enumerate(rows):
        if size >= FRAME_BYTES:
            effects.sends.append((conn_id, REQUESTS, tuple(rows[first:index])))
            first, size = index, 0
        size += len(row[3])
    effects.sends.append((conn_id, REQUESTS, tuple(rows[first:])))
