"""What passes through the walls of a host: events in, effects out, and the ports that a driver supplies.

Owns the closed lists of events, effects and frame kinds. Does not own sockets, disks or clocks.
The trio driver, the blocking driver and the simulator differ only in what they put behind these.
Read next: node/raftstore/store.py.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field
from enum import IntEnum
from typing import Any, NamedTuple

from argosy.node.base.codec import FastStruct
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
