"""What passes through the walls of a host: events in, effects out, and the ports that a driver supplies.

Owns the closed lists of events, effects and frame kinds. Does not own sockets, disks or clocks.
The trio driver, the blocking driver and the simulator differ only in what they put behind these.
Read next: node/raftstore/store.py.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import IntEnum
from typing import Any, NamedTuple, Protocol

from argosy.node.base.codec import FastStruct
from argosy.node.base.coroutine import Coro, DoneCallback, Send
from argosy.node.protocol.state_machine import Request, StateMachine, StateView
from argosy.node.raft.messages import Entry


class FrameKind(IntEnum):
    """What a frame carries, in the form given here (node/transport/frame.py:PAYLOAD_SCHEMAS)."""

    HELLO = 1  # Hello, from the side that dialled; the first frame
    WELCOME = 2  # Hello, the answer; or REFUSED
    REFUSED = 3  # text: why the handshake failed
    REQUESTS = 4  # ((copy, group, span, body), …)
    REPLIES = 5  # ((copy, body), …)
    RAFT = 6  # rows of node/protocol/raft_codec.py, a message each
    SUPPORT = 7  # (body, …)
    SNAPSHOT = 8  # (group, source replica, target replica, place, rows or mark, applied index)
    # the number of missed beats in a probe, or a sign of life that needs no answer (node/transport/heartbeat.py)
    HEARTBEAT = 9
    RETURNED = 10  # the undecoded payload of a REQUESTS frame that an overloaded node rejects as a whole


# For what looks at each frame: a member of an enumeration is slow to find.
REQUESTS, REPLIES, RAFT, SUPPORT = map(int, (FrameKind.REQUESTS, FrameKind.REPLIES, FrameKind.RAFT, FrameKind.SUPPORT))
HEARTBEAT = int(FrameKind.HEARTBEAT)


class PeerRole(IntEnum):
    """Who speaks on a link."""

    NODE = 1
    CLIENT = 2


@dataclass(frozen=True, slots=True)
class Hello:
    """The first frame each way. `routes` is the sender's last known group 0: ((node, address), …).

    `wanted`: the node that the dialling side expects; 0 or less: whoever answers.
    """

    role: int
    cluster: bytes
    node: int
    incarnation: int
    address: str
    routes: tuple[tuple[int, str], ...]
    expected_node: int = 0


# -- events ------------------------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class Connected:
    """A handshake is done. `link` is a number of the driver's, never used twice.

    `client_certificate` is True if the other side has proved by TLS only that it is a client (node/raftstore/access.py).
    """

    conn_id: int
    hello: Hello
    client_certificate: bool = False


@dataclass(frozen=True, slots=True)
class Disconnected:
    """A link is gone, or a dial to `node` failed (link -1)."""

    conn_id: int
    node: int = 0


class Frame(FastStruct):
    """A whole, checked frame; `payload` is decoded, its form not yet checked."""

    conn_id: int
    kind: int
    payload: Any


class PartialFrame(FastStruct):
    """Bytes have arrived on a connection, and they complete no frame yet."""

    conn_id: int


class SendBacklog(FastStruct):
    """The transport holds `size` bytes for a connection because the kernel is not taking them; 0 once it has taken all.

    `moved` is when the kernel last took any.
    """

    conn_id: int
    size: int
    last_sent_at: float


class LogSynced(FastStruct):
    """The journal holds the record of this sequence, and all before it, durably."""

    sequence: int


class StateFlushed(FastStruct):
    """The state environment holds these groups durably up to these applied indexes."""

    applied_indexes: tuple[tuple[int, int], ...]


@dataclass(frozen=True, slots=True)
class DiskFailed:
    """A disk failed for good: the node must stop (traps 22, 23)."""

    reason: str


@dataclass(frozen=True, slots=True)
class SnapshotExported:
    """A dump that `StatePort.dump` began is done: its chunks of rows, as `restore` takes them."""

    export_id: int
    index: int
    replica_state: bytes
    chunks: Sequence[bytes]


class DigestComputed(NamedTuple):
    """The result of `StatePort.digest`: a value that is equal on all replicas that hold the same rows."""

    group_id: int
    applied: int
    digest: tuple[int, ...]


class SnapshotRestored(NamedTuple):
    """`StatePort.restore` is durable."""

    group_id: int


# -- journal -----------------------------------------------------------------------------------------------------


class GroupRecord(FastStruct):
    """What one disk commit holds of one group.

    `hard` is (term, vote, commit) or None if unchanged. `entries`, if any, begin at index `first` and replace
    everything from there on. `base`, if not None, is (index, term): the log begins anew after it.
    `gone` says that this group left the node: its older records count for nothing.
    The fields, in this order, are what the journal's front holds (node/storage/log/batch.py).
    """

    group_id: int
    hard_state: tuple[int, int, int] | None = None
    first_index: int = 0
    entries: Sequence[Entry] = ()
    base: tuple[int, int] | None = None
    destroyed: bool = False


class LogRecord(FastStruct):
    """One synced disk commit for all groups of the node. Sequences rise by one."""

    sequence: int
    groups: list[GroupRecord] = []


@dataclass(slots=True)
class RecoveredLog:
    """A group's log as the journal held it at start: entries are those after `base`."""

    hard_state: tuple[int, int, int] = (0, 0, 0)
    base: tuple[int, int] = (0, 0)
    entries: list[Entry] = field(default_factory=list)


class LogStorePort(Protocol):
    """One log on disk for all groups of a node."""

    def recover(self) -> dict[int, RecoveredLog]:
        """Read everything once, before the first submit."""
        ...

    def submit(self, record: LogRecord) -> None:
        """Write it durably, in its own thread; `Synced` follows. Never blocks."""
        ...

    def compact(self, group_id: int, index: int) -> None:
        """The group needs no entry at or below `index` any more."""
        ...


# -- state -------------------------------------------------------------------------------------------------------


class StateStorePort(StateView, Protocol):
    """The applied rows of a node: an overlay in memory over an environment that a writer makes durable."""

    def replica_states(self) -> dict[int, tuple[int, bytes]]:
        """At start: group -> (durable applied index, the group's mark)."""
        ...

    def commit_batch(self, group_id: int, index: int, replica_state: bytes | None) -> None:
        """The rows put since the last seal belong to `group` and bring it to `index`: one atomic batch.

        `mark` None: unchanged. The batch goes to the writer; `Flushed` follows some time later.
        """
        ...

    def flush(self) -> None:
        """Have what is sealed made durable soon, not only when it is worth a commit."""
        ...

    def load(self) -> float:
        """How full the overlay is; at 1 the host admits no more writes, at 2 it follows none but group 0's."""
        ...

    def export_snapshot(self, export_id: int, group_id: int, start: bytes, end: bytes) -> None:
        """Copy the rows of a span as the environment durably holds them, with the group's durable applied index
        and mark, aside; `Dumped` follows."""
        ...

    def restore(
        self,
        group_id: int,
        index: int,
        replica_state: bytes,
        start: bytes,
        end: bytes,
        chunks: Sequence[bytes],
        tombstones: Sequence[tuple[int, bytes]] = (),
    ) -> None:
        """In one commit: clear the span, take the chunks' rows, set the mark, and for each (group, tombstone) of
        `gone` that group's; `Restored` follows. Nobody may read the span meanwhile."""
        ...

    def destroy_group(self, group_id: int, tombstone: bytes, span: tuple[bytes, bytes] | None) -> None:
        """Remove a group's rows (if `span`) and set its mark to a tombstone, in one commit; `Flushed(((group, 0),))`
        follows."""
        ...

    def digest(self, group_id: int, index: int, start: bytes, end: bytes) -> None:
        """Compute the digest of a span as it is now, just after `group` was sealed at `index`. `Digested` follows,
        unless the writer process dies first."""
        ...

    def verify(self, start: bytes, end: bytes, segments: int) -> tuple[bytes, int]:
        """Verify the durable rows at the start of a span, in work bounded by `segments`.

        Returns the key at which to continue, and the number of rows. Raises `CorruptionError`, and `Failed` follows.
        """
        ...

    def mark_diverged(self, group_id: int, replica_id: int) -> None:
        """Record that a replica differs from its majority. `Failed` follows, and the next start quarantines it."""
        ...

    def discard_corrupt_files(self) -> None:
        """Delete the data that was kept for quarantined replicas."""
        ...


# -- effects -----------------------------------------------------------------------------------------------------


class Effects(FastStruct):
    """Everything that one step of a host asks of its driver: the complete list.

    `sends` are (link, Kind, payload) in order; `dials` are (node, address) to connect to; `hangups` are links to
    close; `record` is for the journal; `stop` is why the node must end, if it must.
    """

    sends: list[tuple[int, int, Any]] = []
    dials: list[tuple[int, str]] = []
    disconnects: list[int] = []
    record: LogRecord | None = None
    stop_reason: str | None = None


class StorePort(Protocol):
    """A node's host, as a driver sees it."""

    @property
    def wake_at(self) -> float:
        """When `step` must be called next even if nothing happens, in seconds of the node's clock."""
        ...

    def step(self, now: float, events: Sequence[Any]) -> Effects:
        """Take what happened; return what to do. Never blocks."""
        ...


class LocalStorePort(StorePort, Protocol):
    """A host whose callers are in its own process."""

    def spawn(self, now: float, coroutine: Coro[Any], done: DoneCallback) -> bool:
        """Between two steps: run a flow of a caller in this process as far as it goes without a wait.

        `done(result, error)` is called at its end, maybe at once. Has it left anything to do? Then `wake_at` may have
        changed.
        """
        ...

    def try_read(self, now: float, instruction: Send) -> Any:
        """Between two steps: the reply to a caller's query, if it is known and leaves nothing to do; else None."""
        ...


# -- what a host is made of --------------------------------------------------------------------------------------------


class AddressBook(Protocol):
    """Where nodes live, as far as this node knows."""

    def address(self, node: int) -> str | None:
        """The address of a node."""
        ...

    def pd_addresses(self) -> tuple[tuple[int, str], ...]:
        """(node, address) of group 0's members, for handshakes."""
        ...

    def update_pd_nodes(self, nodes: tuple[tuple[int, str], ...]) -> None:
        """A handshake named group 0's members."""
        ...


@dataclass(frozen=True, slots=True)
class NodeIdentity:
    """Who a node is: `life` counts its starts and is durable before it speaks; `labels` are those of this life."""

    cluster: bytes
    node: int
    incarnation: int
    address: str
    labels: tuple[tuple[str, str], ...] = ()


@dataclass(slots=True)
class StoreHooks:
    """What higher floors supply: machines, services, ticks and routes.

    `tick` is one that can be had at once, in this step (O3); None where it must be asked for, by `ticks`.
    """

    create_machine: Callable[[int, bytes, StateStorePort], StateMachine]
    services: Mapping[type, Callable[[Request], Coro[Any]]]
    fetch_timestamps: Callable[[int], Coro[int | None]]
    try_timestamp: Callable[[], int | None]
    routes: AddressBook
