"""The simulated network: ordered connections with latency, bandwidth limits, partitions and frame faults.

A blocked path holds its frames back. If it opens in time, they arrive late. Otherwise the connection times out at both
ends, as with TCP.

For half of the seeds, TCP reports unacknowledged packets, as on Linux, so heartbeats close a blocked connection within
a second (node/transport/heartbeat.py). For the others, the connection is only suspect until it times out.

Requests, replies and snapshots arrive at most once and in order, as long as their connection is up. Requests and
replies may also be delayed past later ones, as proxied ones are (node/raftstore/proxy.py).

Raft and support frames may be dropped, duplicated or reordered, according to `fault_probabilities`. TCP does that only
when one connection replaces another, but no rule of node/liveness/support.py or node/raft relies on order: send times,
support epochs, incarnations, terms and rounds identify stale messages. The protocols do assume that no frame arrives
from a closed connection, or from a node's earlier incarnation after the handshake of a newer one. A new connection
therefore replaces the old one and discards its frames in flight.
"""

from collections.abc import Callable, Collection
from dataclasses import dataclass, field
from functools import partial
from heapq import heappush
from random import Random
from typing import TYPE_CHECKING, Any

from argosy.node.base.codec import decode
from argosy.node.base.config import LARGE_MESSAGE_BYTES, MESSAGE_BYTES_MAX
from argosy.node.protocol.events import (
    HEARTBEAT,
    RAFT,
    REPLIES,
    SUPPORT,
    Connected,
    Disconnected,
    Effects,
    Frame,
    FrameKind,
)
from argosy.node.raft.rows import APPEND, RaftRow
from argosy.node.transport.frame import decode_payload, encode_payload
from argosy.node.transport.heartbeat import reason_to_close
from argosy.node.transport.large_messages import LargeMessageQueue
from argosy.ranges.base.locality import NO_LOCALITY, Locality
from argosy.testing.sim.hardware import Hardware
from argosy.testing.sim.zones import ZoneLayout
from argosy.txn.protocol.replies import Committed, PrewriteResponse, RolledBack, TxnRecordResponse

if TYPE_CHECKING:
    from argosy.testing.sim.world import ProcessStepper, SimProcess, SimWorld

ROW_OVERHEAD_BYTES = 40  # approximate size of a frame's row, apart from its byte strings
RETRANSMISSION_SECONDS = 0.2  # the least timeout of Linux
LATENCY_SECONDS_MAX = 5.0  # TCP would give up on a connection with a higher latency.


@dataclass(frozen=True, slots=True)
class LinkModel:
    """The latency distribution of frames, in seconds.

    A base latency is drawn once for each pair of processes, and each frame takes up to `jitter` times that longer. Some
    frames also have a spike, which delays all frames behind them. With `spike_exponent` 1, spikes are uniform up to
    `spike_seconds`. With a larger exponent, most are short and a few are very long.
    """

    name: str
    base_latency_range: tuple[float, float]
    jitter: float
    spike_probability: float
    spike_seconds: float
    spike_exponent: float

    def sample_latency(self, base_latency: float, rng: Random) -> float:
        """Return a random latency for one frame."""
        seconds = base_latency * (1.0 + self.jitter * rng.random())
        if rng.random() < self.spike_probability:
            seconds += self.spike_seconds * rng.random() ** self.spike_exponent
        return seconds


LAN = LinkModel("near", (0.0003, 0.0003), 4.0, 0.002, 0.08, 1.0)
WAN = LinkModel("far", (0.002, 0.03), 0.3, 0.004, 0.15, 1.0)
JITTERY = LinkModel("uneven", (0.0003, 0.002), 4.0, 0.03, 1.5, 5.0)


def random_link_model(seed: int) -> LinkModel:
    """Return the link model of a seed. Most seeds use a LAN."""
    return Random(f"ways of {seed}").choices((LAN, WAN, JITTERY), (4, 1, 1))[0]


@dataclass(slots=True)
class Slowdown:
    """A slow path, with `factor` times the latency and an optional bandwidth limit.

    The multiplied latency is capped. Otherwise a frame with a spike would block the path for minutes, long after the
    fault has ended.
    """

    factor: float = 1.0
    bytes_per_second: float = 0.0  # 0 means unlimited.
    busy_until: float = 0.0  # when the frames sent so far have been transmitted
    extra_seconds: float = 0.0
    loss: float = 0.0  # the share of packets that TCP has to send again

    def retransmission_seconds(self, rng: Random) -> float:
        """Return the time for which lost packets hold up a frame. The timeout doubles with each loss."""
        seconds = 0.0
        while self.loss and seconds < LATENCY_SECONDS_MAX and rng.random() < self.loss:
            seconds += seconds + RETRANSMISSION_SECONDS
        return seconds

    def delivery_seconds(self, now: float, latency: float, payload: Any) -> float:
        """Return the delivery time in seconds of a frame that is sent at `now`."""
        latency = min(latency * self.factor, max(latency, LATENCY_SECONDS_MAX)) + self.extra_seconds
        if not self.bytes_per_second:
            return latency
        size = frame_bytes(payload)
        if size < LARGE_MESSAGE_BYTES:  # A larger message would block the path until long after the fault.
            self.busy_until = max(now, self.busy_until) + size / self.bytes_per_second
        return max(0.0, self.busy_until - now) + latency


def frame_bytes(payload: Any) -> int:
    """Return the approximate size of a frame's payload on the wire."""
    if isinstance(payload, bytes):
        return ROW_OVERHEAD_BYTES + len(payload)
    if isinstance(payload, (tuple, list)):
        return sum(frame_bytes(each) for each in payload if not isinstance(each, int)) or ROW_OVERHEAD_BYTES
    return ROW_OVERHEAD_BYTES


CONNECTION_TIMEOUT_SECONDS = (1.0, 6.0)  # how long a blocked connection survives
REORDER_SECONDS_MAX = 2.0  # maximum delay of a reordered frame; most delays are much shorter
UNRELIABLE_KINDS = frozenset((RAFT, SUPPORT))
# The frame faults. Their values appear in the trace.
DROPPED, DUPLICATED, REORDERED = "dropped", "duplicated", "reordered"  # Raft and support frames
RPC_DELAYED = "delayed"  # requests and replies
SUPPORT_DROPPED = "discarded"  # support frames only
ENTRIES_DROPPED = "stripped of their entries"  # legal, because a leader may send an empty Append at any time
RESET_BEFORE_REPLY = "lost in a connection reset"  # one of the `WRITE_REPLIES`, on its way to a node
WRITE_REPLIES = (PrewriteResponse, Committed, TxnRecordResponse, RolledBack)
RPC_DELAY_SECONDS = (0.5, 3.0)  # usually long enough for the sender to retry


@dataclass(eq=False, slots=True)
class ConnectionEnd:
    """One process's end of a connection. `last_delivery_at` is when the last frame sent to this end arrives."""

    connection_id: int
    process: "SimProcess"
    stepper: "ProcessStepper"
    path: tuple[str, str]  # (source, target) names, in the direction of this end
    base_latency: float
    zone_delay: float = 0.0
    bottleneck: Slowdown | None = None  # the bandwidth of the slower of the two machines
    peer: "ConnectionEnd" = field(repr=False, default=None)  # type: ignore[assignment]
    up: bool = True
    last_delivery_at: float = 0.0
    blocked_frames: list[Frame] = field(default_factory=list)
    blocked_since: float = 0.0
    timeout_pending: bool = False
    large: LargeMessageQueue = field(default_factory=LargeMessageQueue)  # the messages that this end is sending

    def deliver(self, frame: Frame) -> None:
        """Hand a frame to the process, unless this end is closed."""
        if self.up:
            self.stepper.deliver(frame)


class SimNetwork:
    """All connections of one simulation.

    1. Each end of a connection has its own id, which is never reused.
    2. Frames arrive in order while `fault_probabilities` is empty. Snapshots always do.
    3. Two nodes have at most one connection, and a newer one replaces it.
    """

    def __init__(self, rng: Random, world: "SimWorld") -> None:
        self._rng = rng
        self._world = world
        self._after = world.call_later
        self._ends: dict[int, ConnectionEnd] = {}
        self._last_connection_id = 0
        self._by_address: dict[str, SimProcess] = {}
        self._by_hostname: dict[str, SimProcess] = {}  # like a name service
        self._base_latencies: dict[tuple[str, str], float] = {}  # (name, name) -> latency of this pair
        # The connection of each pair of nodes, by their sorted names.
        self._node_connections: dict[tuple[str, str], ConnectionEnd] = {}
        self._partitions: dict[int, frozenset[tuple[str, str]]] = {}
        self._last_partition_id = 0
        self.blocked: frozenset[tuple[str, str]] = frozenset()  # (source, target) names
        self.link_model = LAN
        self.layout: ZoneLayout | None = None
        self.localities: dict[str, Locality] = {}  # by name, if there is a layout
        self.hardware: dict[str, Hardware] = {}  # by name
        self.reports_loss = Random(f"loss reports of {world.seed}").random() < 0.5
        self.connection_timeout_seconds = CONNECTION_TIMEOUT_SECONDS
        self.fault_probabilities: dict[str, float] = {}  # frame fault -> probability per frame
        self.fault_counts: dict[str, int] = {}  # frame fault -> affected frames
        self.slowdowns: dict[tuple[str, str], Slowdown] = {}  # (source, target) names
        self.encode_payloads = False  # whether to encode and decode every payload
        self.large_bytes_per_second = 0.0  # the rate of large messages, or 0 if the workload has none
        self.frames_sent = 0
        self.socket_writes = 0  # A real transport writes the frames of a step with one system call for each connection.
        self.on_frame: Callable[[SimProcess, SimProcess, Frame], None] | None = None
        self.on_frame_fault: Callable[[str], None] = lambda fault: None  # reports a fault of the frame sent last
        self.on_frame_blocked: Callable[[SimProcess, Frame, float], None] = lambda source, frame, seconds: None

    def place(self, process: "SimProcess", number: int) -> Locality:
        """Give a process the layout's site with this number, and return it. Without a layout, it gets none."""
        if self.layout is None:
            return NO_LOCALITY
        return self.localities.setdefault(process.name, self.layout.site(number))

    def bind(self, address: str, process: "SimProcess") -> None:
        """Make a process listen at this address instead of its previous one."""
        host = address.partition(":")[0]
        self._by_address = {bound: each for bound, each in self._by_address.items() if each is not process} | {
            address: process
        }
        self._by_hostname[host] = process

    # -- Connections -------------------------------------------------------------------------------------------------

    def dial(self, process: "SimProcess", node: int, address: str) -> None:
        """Connect a process to an address. Both ends get `Connected`, or the dialer gets `Disconnected(-1, node)`.

        Clients resolve a node by host name, regardless of its port, because all nodes may move while a client is idle.
        """
        target = self._by_address.get(address) if process.node else self._by_hostname.get(address.partition(":")[0])
        if target is None or not target.up:
            base_latency = self._base_latency(process.name, address)
            self._after(
                self.link_model.sample_latency(base_latency, self._rng), lambda: process.post(Disconnected(-1, node))
            )
        elif self._is_blocked(process, target) or self._is_blocked(target, process):
            self._after(
                self._rng.uniform(*self.connection_timeout_seconds), lambda: process.post(Disconnected(-1, node))
            )
        else:
            base_latency = self._base_latency(process.name, target.name)
            self._after(
                2 * (self.link_model.sample_latency(base_latency, self._rng) + self._zone_delay(process, target)),
                lambda: self._connect(process, target, node),
            )

    def _connect(self, process: "SimProcess", target: "SimProcess", node: int) -> None:
        if not process.up:
            return
        ours, theirs = process.hello(), target.hello() if target.up else None
        if theirs is None or (node and theirs.node != node) or (ours.cluster and ours.cluster != theirs.cluster):
            process.post(Disconnected(-1, node))
            return
        base_latency = self._base_latency(process.name, target.name)
        near, far = self._create_end(process, target, base_latency), self._create_end(target, process, base_latency)
        near.peer, far.peer = far, near
        if process.node and target.node:
            self._replace_connection(near)
        far.process.post(Connected(far.connection_id, ours))
        near.process.post(Connected(near.connection_id, theirs))

    def _create_end(self, process: "SimProcess", other: "SimProcess", base_latency: float) -> ConnectionEnd:
        self._last_connection_id += 1
        path, zone_delay = (other.name, process.name), self._zone_delay(process, other)
        end = ConnectionEnd(self._last_connection_id, process, process.stepper, path, base_latency, zone_delay)
        machines = [self.hardware[name] for name in path if name in self.hardware]
        end.zone_delay += sum([each.link_seconds for each in machines])
        if rates := [each.bytes_per_second for each in machines if each.bytes_per_second]:
            end.bottleneck = Slowdown(bytes_per_second=min(rates))
        self._ends[end.connection_id] = end
        return end

    def _replace_connection(self, near: ConnectionEnd) -> None:
        """Register a new connection between two nodes, and destroy their previous one at both ends."""
        names = sorted((near.process.name, near.peer.process.name))
        old = self._node_connections.get((names[0], names[1]))
        if old is not None and old.connection_id in self._ends:
            self._destroy_connection(old)
        self._node_connections[names[0], names[1]] = near

    def _base_latency(self, one: str, other: str) -> float:
        """Return the base latency between two processes, which is drawn on first use."""
        pair = (one, other) if one < other else (other, one)
        if pair not in self._base_latencies:
            self._base_latencies[pair] = self._rng.uniform(*self.link_model.base_latency_range)
        return self._base_latencies[pair]

    def _zone_delay(self, one: "SimProcess", other: "SimProcess") -> float:
        if self.layout is None:
            return 0.0
        return self.layout.delay(
            self.localities.get(one.name, NO_LOCALITY), self.localities.get(other.name, NO_LOCALITY)
        )

    def execute_effects(self, process: "SimProcess", effects: Effects) -> None:
        """Send a step's frames over the connections that are up, then dial and disconnect as it requested."""
        self.socket_writes += len({connection_id for connection_id, _, _ in effects.sends})
        for connection_id, kind, payload in effects.sends:
            end = self._ends.get(connection_id)
            if end is None or not end.up:
                continue
            if kind == HEARTBEAT and reason_to_close(payload, self._is_unacknowledged(end)):
                self.disconnect(connection_id, notify=True)
            elif not self.large_bytes_per_second:
                self._send(end, kind, payload)
            elif (rest := self._divert_large(end, kind, payload)) is not None:
                self._send(end, kind, rest)
        if effects.dials or effects.disconnects:
            for node, address in effects.dials:
                self.dial(process, node, address)
            for connection_id in effects.disconnects:
                self.disconnect(connection_id)

    def _send(self, end: ConnectionEnd, kind: int, payload: object) -> None:
        other = end.peer
        frame = Frame(
            other.connection_id,
            kind,
            decode_payload(kind, encode_payload(kind, payload)) if self.encode_payloads else payload,
        )
        self.frames_sent += 1
        if self.on_frame is not None:
            self.on_frame(end.process, other.process, frame)
        if other.blocked_frames or (self.blocked and other.path in self.blocked):
            self._hold_blocked_frame(other, frame)
        elif not (self.fault_probabilities and self._inject_frame_fault(other, frame)):
            self._schedule_delivery(other, frame)

    def _divert_large(self, end: ConnectionEnd, kind: int, payload: object) -> object:
        """Queue a frame's large messages as the transport does, and return the rest of the frame, or None."""
        was_idle = not end.large.messages
        rest = end.large.divert(kind, payload)
        if was_idle and end.large.messages:
            self._transmit_large(end)
        return rest

    def _transmit_large(self, end: ConnectionEnd) -> None:
        """Send the first large message once its fragments would have left, and then the next one."""
        kind, payload = end.large.first()
        size = frame_bytes(payload)
        assert size <= MESSAGE_BYTES_MAX, "the receiver would close the connection"

        def on_transmitted() -> None:
            if end.up:
                end.large.remove_first()
                self._send(end, kind, payload)
                if end.large.messages:
                    self._transmit_large(end)

        self._after(size / self.large_bytes_per_second, on_transmitted)

    def _is_unacknowledged(self, end: ConnectionEnd) -> bool:
        """Return whether TCP would report that the packets from this end, or their acknowledgements, are lost."""
        return self.reports_loss and (not end.peer.up or end.path in self.blocked or end.peer.path in self.blocked)

    def _hold_blocked_frame(self, end: ConnectionEnd, frame: Frame) -> None:
        """Hold back a frame, because the path to this end is blocked."""
        if not end.blocked_frames:
            end.blocked_since = self._world.now
        self.on_frame_blocked(end.peer.process, frame, self._world.now - end.blocked_since)
        end.blocked_frames.append(frame)
        self._schedule_timeout(end.peer)

    def connection_ids(self) -> list[int]:
        """Return the ids of all connection ends that are up."""
        return [end.connection_id for end in self._ends.values() if end.up]

    def describe(self, connection_id: int) -> str:
        """Return the names of the two processes of a connection."""
        end = self._ends[connection_id]
        return f"{end.process.name} - {end.peer.process.name}"

    def disconnect(self, connection_id: int, notify: bool = False) -> None:
        """Close one end of a connection. Its own process gets `Disconnected` only if `notify` is set."""
        end = self._ends.get(connection_id)
        if end is not None and end.up:
            self._close(end)
            if notify:
                end.process.post(Disconnected(connection_id))

    def crash(self, process: "SimProcess", silent: bool) -> None:
        """Close all connections of a process. If `silent`, as in a power cut, its peers notice only after a timeout."""
        for end in [end for end in self._ends.values() if end.process is process]:
            if silent:
                end.up = False
                delay = self._rng.uniform(*self.connection_timeout_seconds)
                self._after(delay, lambda end=end: self._destroy_connection(end))  # type: ignore[misc]
            else:
                self._close(end)

    def _close(self, end: ConnectionEnd) -> None:
        """Close this end at once. The peer notices after it has received all earlier frames."""
        end.up = False
        other = end.peer
        if other.blocked_frames or other.path in self.blocked:
            self._schedule_timeout(end)
        else:
            self._after_pending_frames(other, lambda: self._destroy_connection(end))

    def _schedule_timeout(self, end: ConnectionEnd) -> None:
        """Destroy a blocked connection after a timeout, unless the path opens first."""
        if end.timeout_pending:
            return
        end.timeout_pending = True

        def on_timeout() -> None:
            end.timeout_pending = False
            if end.peer.blocked_frames or not end.up:
                self._destroy_connection(end)

        self._after(self._rng.uniform(*self.connection_timeout_seconds), on_timeout)

    def _destroy_connection(self, end: ConnectionEnd) -> None:
        for each in (end, end.peer):
            self._ends.pop(each.connection_id, None)
            each.blocked_frames.clear()
            if each.up:
                each.up = False
                each.process.post(Disconnected(each.connection_id))

    # -- Delivery ----------------------------------------------------------------------------------------------------

    def block(self, paths: Collection[tuple[str, str]]) -> int:
        """Block these (source, target) paths, and return an id for `unblock`."""
        self._last_partition_id += 1
        self._partitions[self._last_partition_id] = frozenset(paths)
        self.blocked |= self._partitions[self._last_partition_id]
        return self._last_partition_id

    def unblock(self, partition_id: int) -> None:
        """Remove a partition, and deliver the frames held back on paths that no other partition blocks."""
        self._partitions.pop(partition_id, None)
        self.blocked = frozenset(path for paths in self._partitions.values() for path in paths)
        for end in list(self._ends.values()):
            if end.blocked_frames and end.path not in self.blocked:
                frames, end.blocked_frames = end.blocked_frames, []
                for frame in frames:
                    self._schedule_delivery(end, frame)

    def heal(self) -> None:
        """Remove all partitions, slowdowns and frame faults."""
        self.fault_probabilities.clear()
        self.slowdowns.clear()
        for partition_id in list(self._partitions):
            self.unblock(partition_id)

    def _is_blocked(self, source: "SimProcess", target: "SimProcess") -> bool:
        return (source.name, target.name) in self.blocked

    def _inject_frame_fault(self, end: ConnectionEnd, frame: Frame) -> bool:
        """Maybe apply a fault to a frame. Returns True if the frame must not be delivered normally."""
        if (
            RESET_BEFORE_REPLY in self.fault_probabilities
            and end.process.node
            and _contains_write_reply(frame)
            and self._should_inject(RESET_BEFORE_REPLY)
        ):
            self.disconnect(end.peer.connection_id, notify=True)
            return True
        if frame.kind not in UNRELIABLE_KINDS:
            delayed = frame.kind != FrameKind.SNAPSHOT and self._should_inject(RPC_DELAYED)
            if delayed:
                self._after(self._rng.uniform(*RPC_DELAY_SECONDS), partial(end.deliver, frame))
            return delayed
        if self._should_inject(DROPPED) or (frame.kind == SUPPORT and self._should_inject(SUPPORT_DROPPED)):
            return True
        if frame.kind == RAFT and self._should_inject(ENTRIES_DROPPED):
            frame.payload = tuple(map(_strip_entries, frame.payload))
        for fault in (DUPLICATED, REORDERED):
            if self._should_inject(fault):
                delay = REORDER_SECONDS_MAX * self._rng.random() ** 3
                self._after(self._latency(end) + delay, partial(end.deliver, frame))
                return fault == REORDERED
        return False

    def _should_inject(self, fault: str) -> bool:
        if fault not in self.fault_probabilities or self._rng.random() >= self.fault_probabilities[fault]:
            return False
        self.fault_counts[fault] = self.fault_counts.get(fault, 0) + 1
        self.on_frame_fault(fault)
        return True

    def _schedule_delivery(self, end: ConnectionEnd, frame: Frame) -> None:
        world, seconds = self._world, self.link_model.sample_latency(end.base_latency, self._rng)
        if self.slowdowns and end.path in self.slowdowns:
            slowdown = self.slowdowns[end.path]
            seconds = slowdown.delivery_seconds(world.now, seconds, frame.payload)
            seconds += slowdown.retransmission_seconds(self._rng)
        if end.bottleneck is not None:
            seconds = end.bottleneck.delivery_seconds(world.now, seconds, frame.payload)
        due = world.now + seconds + end.zone_delay
        if due > end.last_delivery_at:
            end.last_delivery_at = due
        heappush(world.event_queue, (end.last_delivery_at, next(world.sequence), end.deliver, frame))

    def _after_pending_frames(self, end: ConnectionEnd, action: Callable[[], None]) -> None:
        """Run `action` after all frames already sent to this end have arrived."""
        end.last_delivery_at = max(end.last_delivery_at, self._world.now + self._latency(end))
        self._world.call_at(end.last_delivery_at, action)

    def _latency(self, end: ConnectionEnd) -> float:
        return self.link_model.sample_latency(end.base_latency, self._rng) + end.zone_delay


def _contains_write_reply(frame: Frame) -> bool:
    """Return whether the frame has the reply to a write.

    Most replies between nodes are timestamps and heartbeat acknowledgements, whose loss causes no ambiguity.
    """
    return frame.kind == REPLIES and any(type(decode(body)) in WRITE_REPLIES for _, body in frame.payload)


def _strip_entries(row: RaftRow) -> RaftRow:
    return (*row[:8], ()) if row[0] == APPEND else row
