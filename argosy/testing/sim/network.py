"""Links between simulated nodes and clients: frames in order, with latency; silence, cuts and partitions.

Owns link numbers, what is under way, and which ways are blocked. A blocked way holds its frames back: if it opens in
time they arrive late, else the link dies on both sides, as TCP would have it. Does not own how long a frame takes
(ways.py), time (the world's) nor who speaks.

In half of the worlds TCP reports unacknowledged packets, as on Linux, so heartbeats close a blocked link within a
second (node/transport/heartbeat.py). In the others the link is only suspect until it dies.

Requests, replies and snapshots arrive at most once, as long as their link stands, and in order; but requests and
replies may straggle, as those do that another node passes on (node/raftstore/proxy.py). Raft and support
frames may be lost, and while `shares` says so they also arrive twice, or late and out of order, also after frames
that were sent later. The real link (TCP) does that only where one link takes another's place, but no rule of
node/liveness/support.py or node/raft/ stands on the order: stamps, stretches, lives, terms and rounds tell what is old. What
no rule allows for is a frame of a link that has gone, or of a node's former life after a newer one has greeted: a
newer link takes the older one's place, with all that was under way there. Read next: argosy/testing/sim/world.py.

What the ways between simulated stations are like: how long a frame takes, how large it is.

Owns `Ways` (one per run) and `Slow` (a way that is slow for a while). Does not own order, loss or partitions.
Read next: argosy/testing/sim/network.py.
"""

from collections.abc import Callable, Collection
from dataclasses import dataclass, field, replace
from functools import partial
from heapq import heappush
from random import Random
from typing import TYPE_CHECKING, Any

from argosy.node.base.codec import decode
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
from argosy.node.protocol.raft_codec import RaftRow, decode_raft_row, encode_raft_row
from argosy.node.raft.messages import Append
from argosy.node.transport.frame import decode_payload, encode_payload
from argosy.node.transport.heartbeat import reason_to_close
from argosy.txn.protocol.replies import Committed, PrewriteResponse, RolledBack, TxnRecordResponse

if TYPE_CHECKING:
    from argosy.testing.sim.world import ProcessStepper, SimProcess, SimWorld


ROW_OVERHEAD_BYTES = 40  # of a frame's row, beside its byte strings: about
LATENCY_SECONDS_MAX = 5.0  # a link on which a frame took longer than that would be given up, as TCP does


@dataclass(frozen=True, slots=True)
class LinkModel:
    """How long a frame takes from one station to another, in seconds.

    `least` is drawn once for each pair of stations; each frame takes up to `spread` times that more. Some share has
    a hiccup, which holds up all behind it: any length up to the longest is as likely (`power` 1), or nearly all are
    short and few are very long (a larger power).
    """

    name: str
    base_latency_range: tuple[float, float]
    jitter: float
    spike_probability: float
    spike_seconds: float
    spike_exponent: float

    def sample_latency(self, base_latency: float, rng: Random) -> float:
        """For one frame."""
        seconds = base_latency * (1.0 + self.jitter * rng.random())
        if rng.random() < self.spike_probability:
            seconds += self.spike_seconds * rng.random() ** self.spike_exponent
        return seconds


LAN = LinkModel("near", (0.0003, 0.0003), 4.0, 0.002, 0.08, 1.0)
WAN = LinkModel("far", (0.002, 0.03), 0.3, 0.004, 0.15, 1.0)
JITTERY = LinkModel("uneven", (0.0003, 0.002), 4.0, 0.03, 1.5, 5.0)


def random_link_model(seed: int) -> LinkModel:
    """Those of a seed's run: as in one room most of the time."""
    return Random(f"ways of {seed}").choices((LAN, WAN, JITTERY), (4, 1, 1))[0]


@dataclass(slots=True)
class Slowdown:
    """A way that is slow: everything takes `factor` times as long, and at most so many bytes a second get through.

    A frame with a hiccup is not held up for minutes by that, or the way would be slow long after its time.
    """

    factor: float = 1.0
    bytes_per_second: float = 0.0  # 0: any number
    busy_until: float = 0.0  # when what was sent before is through

    def delivery_seconds(self, now: float, latency: float, payload: Any) -> float:
        """How long a frame that is sent now takes."""
        latency = min(latency * self.factor, max(latency, LATENCY_SECONDS_MAX))
        if not self.bytes_per_second:
            return latency
        self.busy_until = max(now, self.busy_until) + frame_bytes(payload) / self.bytes_per_second
        return self.busy_until - now + latency


def frame_bytes(payload: Any) -> int:
    """About how many bytes a frame's payload has on the wire."""
    if isinstance(payload, bytes):
        return ROW_OVERHEAD_BYTES + len(payload)
    if isinstance(payload, tuple | list):
        return sum(frame_bytes(each) for each in payload if not isinstance(each, int)) or ROW_OVERHEAD_BYTES
    return ROW_OVERHEAD_BYTES


CONNECTION_TIMEOUT_SECONDS = (1.0, 6.0)  # how long a blocked link lives
REORDER_SECONDS_MAX = 2.0  # how late a frame out of order comes, at most; most are much earlier
UNRELIABLE_KINDS = frozenset((RAFT, SUPPORT))
DROPPED, DUPLICATED, REORDERED = "lost", "twice", "astray"  # what may become of a loose frame
RPC_DELAYED, SUPPORT_DROPPED = "straggling", "unheard"  # of requests and replies; of support alone, which is lost
# of Raft's: a leader may send an Append without entries at any time, and the entries may be lost
ENTRIES_DROPPED = "emptied"
RESET_BEFORE_REPLY = "severed"  # of replies to nodes: the link breaks before one of the `DEEDS` is told
WRITE_REPLIES = (PrewriteResponse, Committed, TxnRecordResponse, RolledBack)
RPC_DELAY_SECONDS = (0.5, 3.0)  # mostly so late that another copy has been sent


@dataclass(eq=False, slots=True)
class ConnectionEnd:
    """One station's end of a link; `due` is when the last frame to this end arrives, `least` the way's latency."""

    connection_id: int
    process: "SimProcess"
    stepper: "ProcessStepper"
    path: tuple[str, str]  # to this end: (source, target) names
    base_latency: float
    peer: "ConnectionEnd" = field(repr=False, default=None)  # type: ignore[assignment]
    up: bool = True
    last_delivery_at: float = 0.0
    blocked_frames: list[Frame] = field(default_factory=list)
    blocked_since: float = 0.0
    timeout_pending: bool = False

    def deliver(self, frame: Frame) -> None:
        """A frame's time has come."""
        if self.up:
            self.stepper.deliver(frame)


class SimNetwork:
    """All links of one world.

    1. A link number is never used twice; each end of a link has its own.
    2. What one end sends arrives at the other in order while `shares` is empty; snapshots always do.
    3. Between two nodes stands one link: a newer one takes its place.
    """

    def __init__(self, rng: Random, world: "SimWorld") -> None:
        self._rng = rng
        self._world = world
        self._after = world.call_later
        self._ends: dict[int, ConnectionEnd] = {}
        self._last_connection_id = 0
        self._by_address: dict[str, SimProcess] = {}  # by address
        self._by_hostname: dict[str, SimProcess] = {}  # by host, as a name service has it
        self._base_latencies: dict[tuple[str, str], float] = {}  # (name, name) -> latency of this pair
        # (source, target) -> end of the link between two nodes
        self._node_connections: dict[tuple[str, str], ConnectionEnd] = {}
        self._partitions: dict[int, frozenset[tuple[str, str]]] = {}
        self._last_partition_id = 0
        self.blocked: frozenset[tuple[str, str]] = frozenset()  # (source, target) names
        self.link_model = LAN
        self.reports_loss = Random(f"loss reports of {world.seed}").random() < 0.5
        self.connection_timeout_seconds = CONNECTION_TIMEOUT_SECONDS
        self.fault_probabilities: dict[str, float] = {}  # of the frames, by what becomes of them
        self.fault_counts: dict[str, int] = {}  # how many of them were
        self.slowdowns: dict[tuple[str, str], Slowdown] = {}  # (source, target) names
        self.encode_payloads = False  # push every payload through its encoding
        self.frames_sent = 0
        self.on_frame: Callable[[SimProcess, SimProcess, Frame], None] | None = None
        self.on_frame_fault: Callable[[str], None] = lambda fault: None  # what becomes of the frame that was sent last
        self.on_frame_blocked: Callable[[SimProcess, Frame, float], None] = lambda source, frame, seconds: None

    def bind(self, address: str, process: "SimProcess") -> None:
        """This station listens at this address, and no longer at the one before."""
        host = address.partition(":")[0]
        self._by_address = {at: each for at, each in self._by_address.items() if each is not process} | {
            address: process
        }
        self._by_hostname[host] = process

    # -- links -----------------------------------------------------------------------------------------------------

    def dial(self, process: "SimProcess", node: int, address: str) -> None:
        """Connect a station to an address; LinkUp for both, or LinkDown(-1, node), follows.

        Clients find a node by its host's name, wherever it is: they may rest while all nodes move.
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
                2 * self.link_model.sample_latency(base_latency, self._rng),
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
        end = ConnectionEnd(
            self._last_connection_id, process, process.stepper, (other.name, process.name), base_latency
        )
        self._ends[end.connection_id] = end
        return end

    def _replace_connection(self, near: ConnectionEnd) -> None:
        """A new link between two nodes: the one that stood there is gone, for both."""
        names = sorted((near.process.name, near.peer.process.name))
        old = self._node_connections.get((names[0], names[1]))
        if old is not None and old.connection_id in self._ends:
            self._destroy_connection(old)
        self._node_connections[names[0], names[1]] = near

    def _base_latency(self, one: str, other: str) -> float:
        """The latency of a pair of stations."""
        pair = (one, other) if one < other else (other, one)
        if pair not in self._base_latencies:
            self._base_latencies[pair] = self._rng.uniform(*self.link_model.base_latency_range)
        return self._base_latencies[pair]

    def execute_effects(self, process: "SimProcess", effects: Effects) -> None:
        """Send a step's frames, each from the end with its number, unless that is down; then dial, and hang up."""
        for connection_id, kind, payload in effects.sends:
            end = self._ends.get(connection_id)
            if end is None or not end.up:
                continue
            other = end.peer
            if kind == HEARTBEAT and reason_to_close(payload, self._is_unacknowledged(end)):
                self.disconnect(connection_id, notify=True)
                continue
            frame = Frame(
                other.connection_id,
                kind,
                decode_payload(kind, encode_payload(kind, payload)) if self.encode_payloads else payload,
            )
            self.frames_sent += 1
            if self.on_frame is not None:
                self.on_frame(process, other.process, frame)
            if other.blocked_frames or (self.blocked and other.path in self.blocked):
                self._hold_blocked_frame(other, frame)
            elif not (self.fault_probabilities and self._inject_frame_fault(other, frame)):
                self._schedule_delivery(other, frame)
        if effects.dials or effects.disconnects:
            for node, address in effects.dials:
                self.dial(process, node, address)
            for connection_id in effects.disconnects:
                self.disconnect(connection_id)

    def _is_unacknowledged(self, end: ConnectionEnd) -> bool:
        """Return whether TCP would report that the packets from this end, or their acknowledgements, are lost."""
        return self.reports_loss and (not end.peer.up or end.path in self.blocked or end.peer.path in self.blocked)

    def _hold_blocked_frame(self, end: ConnectionEnd, frame: Frame) -> None:
        """The way to this end is blocked."""
        if not end.blocked_frames:
            end.blocked_since = self._world.now
        self.on_frame_blocked(end.peer.process, frame, self._world.now - end.blocked_since)
        end.blocked_frames.append(frame)
        self._schedule_timeout(end.peer)

    def connection_ids(self) -> list[int]:
        """The numbers of all ends that are up."""
        return [end.connection_id for end in self._ends.values() if end.up]

    def describe(self, connection_id: int) -> str:
        """Whose link this is."""
        end = self._ends[connection_id]
        return f"{end.process.name} - {end.peer.process.name}"

    def disconnect(self, connection_id: int, notify: bool = False) -> None:
        """Close a station's end; the station itself is told only on demand."""
        end = self._ends.get(connection_id)
        if end is not None and end.up:
            self._close(end)
            if notify:
                end.process.post(Disconnected(connection_id))

    def crash(self, process: "SimProcess", silent: bool) -> None:
        """Every link of a station dies; if `silent`, as in a power cut, the others notice only after a while."""
        for end in [end for end in self._ends.values() if end.process is process]:
            if silent:
                end.up = False
                delay = self._rng.uniform(*self.connection_timeout_seconds)
                self._after(delay, lambda end=end: self._destroy_connection(end))  # type: ignore[misc]
            else:
                self._close(end)

    def _close(self, end: ConnectionEnd) -> None:
        """This end is gone at once; the other hears of it after all that was sent before."""
        end.up = False
        other = end.peer
        if other.blocked_frames or other.path in self.blocked:
            self._schedule_timeout(end)
        else:
            self._after_pending_frames(other, lambda: self._destroy_connection(end))

    def _schedule_timeout(self, end: ConnectionEnd) -> None:
        """Nothing gets through: unless the way opens first, the link dies."""
        if end.timeout_pending:
            return
        end.timeout_pending = True

        def look() -> None:
            end.timeout_pending = False
            if end.peer.blocked_frames or not end.up:
                self._destroy_connection(end)

        self._after(self._rng.uniform(*self.connection_timeout_seconds), look)

    def _destroy_connection(self, end: ConnectionEnd) -> None:
        for each in (end, end.peer):
            self._ends.pop(each.connection_id, None)
            each.blocked_frames.clear()
            if each.up:
                each.up = False
                each.process.post(Disconnected(each.connection_id))

    # -- delivery --------------------------------------------------------------------------------------------------

    def block(self, paths: Collection[tuple[str, str]]) -> int:
        """Nothing gets from source to target on these ways until `open` is called with what this returns."""
        self._last_partition_id += 1
        self._partitions[self._last_partition_id] = frozenset(paths)
        self.blocked |= self._partitions[self._last_partition_id]
        return self._last_partition_id

    def unblock(self, partition_id: int) -> None:
        """These ways are open again, as far as no other cut blocks them; what was held back there arrives."""
        self._partitions.pop(partition_id, None)
        self.blocked = frozenset(way for paths in self._partitions.values() for way in paths)
        for end in list(self._ends.values()):
            if end.blocked_frames and end.path not in self.blocked:
                held, end.blocked_frames = end.blocked_frames, []
                for frame in held:
                    self._schedule_delivery(end, frame)

    def heal(self) -> None:
        """All ways are open, quick and orderly."""
        self.fault_probabilities.clear()
        self.slowdowns.clear()
        for partition_id in list(self._partitions):
            self.unblock(partition_id)

    def _is_blocked(self, source: "SimProcess", target: "SimProcess") -> bool:
        return (source.name, target.name) in self.blocked

    def _inject_frame_fault(self, end: ConnectionEnd, frame: Frame) -> bool:
        """What becomes of a frame: whether it does not come in its turn."""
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
        for name in (DUPLICATED, REORDERED):
            if self._should_inject(name):
                late = REORDER_SECONDS_MAX * self._rng.random() ** 3
                self._after(self._latency(end) + late, partial(end.deliver, frame))
                return name == REORDERED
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
            seconds = self.slowdowns[end.path].delivery_seconds(world.now, seconds, frame.payload)
        due = world.now + seconds
        if due > end.last_delivery_at:
            end.last_delivery_at = due
        heappush(world.event_queue, (end.last_delivery_at, next(world.sequence), end.deliver, frame))

    def _after_pending_frames(self, end: ConnectionEnd, action: Callable[[], None]) -> None:
        """After everything that was sent to this end before."""
        end.last_delivery_at = max(end.last_delivery_at, self._world.now + self._latency(end))
        self._world.call_at(end.last_delivery_at, action)

    def _latency(self, end: ConnectionEnd) -> float:
        return self.link_model.sample_latency(end.base_latency, self._rng)


def _contains_write_reply(frame: Frame) -> bool:
    """Most replies between nodes are ticks and receipts of reports, whose loss leaves nobody in doubt."""
    return frame.kind == REPLIES and any(type(decode(body)) in WRITE_REPLIES for _, body in frame.payload)


def _strip_entries(row: RaftRow) -> RaftRow:
    group_id, source, target, message = decode_raft_row(row)
    return encode_raft_row(group_id, source, target, replace(message, entries=())) if type(message) is Append else row
