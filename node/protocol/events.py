"""The events that a store receives and the effects that it returns, with frame kinds and log records.

A store (node/raftstore/store.py) does no I/O. The trio driver, the blocking driver and the simulator differ only in how
they produce these events and perform these effects.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field
from enum import IntEnum
from typing import Any, NamedTuple

from argosy.node.base.codec import FastStruct
from argosy.node.base.records import Record
from argosy.node.protocol.messages import Incarnations
from argosy.node.protocol.versions import CLUSTER_VERSIONS, WIRE_VERSIONS, VersionRange
from argosy.node.raft.messages import Entry


class FrameKind(IntEnum):
    """The kind of a frame. `PAYLOAD_SCHEMAS` in node/transport/frame.py has the payload types."""

    HELLO = 1  # The dialer's Hello, which is the first frame.
    WELCOME = 2  # The listener's Hello, which accepts the connection.
    REFUSED = 3  # The reason for a failed handshake, as text.
    REQUESTS = 4  # ((request_id, group_id, range_version, body), ...)
    REPLIES = 5  # ((request_id, body), ...)
    RAFT = 6  # One row for each Raft message (node/raft/rows.py).
    SUPPORT = 7  # (body, ...)
    SNAPSHOT = 8  # (group_id, source replica, target replica, piece position, rows or replica state, applied index)
    # The number of missed beats in a probe, or a sign of life that needs no answer (node/transport/heartbeat.py).
    HEARTBEAT = 9
    RETURNED = 10  # The undecoded payload of a REQUESTS frame that an overloaded node rejects as a whole.
    # A part of a large payload, after one byte that is 0 unless this is the last part, and then the payload's kind.
    FRAGMENT = 11


# Plain ints for per-frame code, because enum member lookup is slow.
REQUESTS, REPLIES, RAFT, SUPPORT = map(int, (FrameKind.REQUESTS, FrameKind.REPLIES, FrameKind.RAFT, FrameKind.SUPPORT))
HEARTBEAT = int(FrameKind.HEARTBEAT)


class PeerRole(IntEnum):
    """The role of the process at one end of a connection."""

    NODE = 1
    CLIENT = 2


class Hello(Record):
    """The handshake message, which each side sends first.

    `routes` has the placement driver's members as the sender last knew them, as (node, address) pairs. `expected_node`
    is the node that the dialer wants to reach, or at most 0 for any node. `wire_versions` are those that the sender
    supports, and `highest_version` is its highest cluster version, or 0 if it names none. `lowest_version` is not
    sent. It is the cluster version that the other side must support.
    """

    role: int
    cluster: bytes
    node: int
    incarnation: int
    address: str
    routes: tuple[tuple[int, str], ...]
    expected_node: int = 0
    wire_versions: VersionRange = WIRE_VERSIONS
    highest_version: int = CLUSTER_VERSIONS.highest
    incarnations: Incarnations = ()  # those of `routes`
    lowest_version: int = CLUSTER_VERSIONS.lowest


# -- events ------------------------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class Connected:
    """A completed handshake. The driver never reuses a `conn_id`.

    `user` identifies a client to access control (node/raftstore/access.py). It is empty for a node, and over TCP
    without TLS. `wire_version` is the highest that both sides support.
    """

    conn_id: int
    hello: Hello
    user: str = ""
    wire_version: int = WIRE_VERSIONS.highest
    key_id: str = ""  # the id of the key in a client's certificate
    peer: str = field(default="", compare=False)  # a phrase with a client's address or process id


@dataclass(frozen=True, slots=True)
class Disconnected:
    """A closed connection or, if `conn_id` is -1, a failed dial to `node`.

    `rejected` means that a process accepted the dial's connection, and then ended the handshake.
    """

    conn_id: int
    node: int = 0
    rejected: bool = field(default=False, compare=False)


class Frame(FastStruct):
    """A complete frame with a valid checksum. `payload` is decoded, but the messages inside it are not."""

    conn_id: int
    kind: int
    payload: Any


class PartialFrame(FastStruct):
    """Bytes have arrived on a connection, and they complete no frame yet."""

    conn_id: int


class SendBacklog(FastStruct):
    """The transport holds `size` bytes for a connection because the kernel is not taking them; 0 once it has taken all.

    `last_sent_at` is when the kernel last took any.
    """

    conn_id: int
    size: int
    last_sent_at: float


class PendingWrite(FastStruct):
    """An encoded record that is not durable yet, with the store's sequence and its own record number."""

    sequence: int
    number: int
    value: bytes


class LogSynced(FastStruct):
    """The log record with this sequence number, and all earlier ones, are durable."""

    sequence: int


# The index by which `StateFlushed` reports a tombstone. Index 0 would also stand for a replica that was just created.
TOMBSTONE_INDEX = -1


class StateFlushed(FastStruct):
    """The state store is durable up to these (group id, applied index) pairs."""

    applied_indexes: tuple[tuple[int, int], ...]


class DiskFailed(Record):
    """A permanent disk failure. The node must stop, because later writes cannot be trusted after a failed sync."""

    reason: str


class SnapshotExported(Record):
    """The result of `StateStorePort.export_snapshot`, with the rows in the chunks that `restore` takes."""

    export_id: int
    index: int
    replica_state: bytes
    chunks: Sequence[bytes]


class DigestComputed(NamedTuple):
    """The result of `StateStorePort.digest`: a value that is equal on all replicas that hold the same rows."""

    group_id: int
    applied: int
    digest: tuple[int, ...]


class PagesFetched(NamedTuple):
    """The pages that `StateStorePort.fetch` has requested under this id were read."""

    fetch_id: int


class SnapshotRestored(NamedTuple):
    """The snapshot given to `StateStorePort.restore` is durable."""

    group_id: int


# -- log records -----------------------------------------------------------------------------------------------------


class GroupRecord(FastStruct):
    """One group's part of a log record.

    `hard_state` is (term, vote, commit), or None if it is unchanged. `entries` start at `first_index` and replace
    everything from there on. `base`, if set, is the (index, term) after which the log restarts. `destroyed` means that
    the replica has left the node, which voids its earlier records.

    The WAL stores the fields in this order (node/storage/log/batch.py).
    """

    group_id: int
    hard_state: tuple[int, int, int] | None = None
    first_index: int = 0
    entries: Sequence[Entry] = ()
    base: tuple[int, int] | None = None
    destroyed: bool = False


class LogRecord(FastStruct):
    """One synced write for all groups of the node. Sequence numbers are consecutive."""

    sequence: int
    groups: list[GroupRecord] = []


@dataclass(slots=True)
class RecoveredLog:
    """A group's log as read from the log store at startup. `entries` follow `base`."""

    hard_state: tuple[int, int, int] = (0, 0, 0)
    base: tuple[int, int] = (0, 0)
    entries: list[Entry] = field(default_factory=list)


# -- effects -----------------------------------------------------------------------------------------------------


class Effects(FastStruct):
    """Everything that one step of a store asks of its driver.

    - `sends` are the frames to send, in order, as (conn_id, frame kind, payload).
    - `dials` are the (node, address) pairs to connect to.
    - `disconnects` are the connections to close.
    - `record` is the write for the log store.
    - `stop_reason` is set if the node must stop.
    - `gather_seconds` is the time from the start of this step for which the driver should let input collect.
    """

    sends: list[tuple[int, int, Any]] = []
    dials: list[tuple[int, str]] = []
    disconnects: list[int] = []
    record: LogRecord | None = None
    stop_reason: str | None = None
    gather_seconds: float = 0.0
