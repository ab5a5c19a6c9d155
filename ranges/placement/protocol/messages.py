"""Core messages of the placement driver: timestamps, routes, joining, heartbeats, settings and internal commands."""

from typing import ClassVar, NamedTuple

from argosy.node.base.codec import Message, UInt
from argosy.node.base.permissions import Permission
from argosy.node.protocol.messages import DropReplica, Incarnations
from argosy.node.protocol.requests import ServiceRequest
from argosy.node.protocol.tags import Tag
from argosy.node.protocol.versions import (
    FIRST_VERSION,
    VersionRange,
)
from argosy.ranges.base.descriptor import RangeDescriptor
from argosy.ranges.base.locality import Locality
from argosy.ranges.placement.protocol.conditions import NodeVitals, Sickness
from argosy.ranges.placement.protocol.config import (
    JOIN_TOKEN_BYTES,
    LEADER_PREFERENCES_MAX,
    RANGES_PER_LOOKUP_MAX,
    REASON_CHARACTERS_MAX,
    RELAYED_TIMESTAMPS_MAX,
    TIMESTAMPS_PER_REQUEST_MAX,
)
from argosy.ranges.placement.protocol.requests import (
    PdCommand,
    PdQuery,
    require,
    require_address,
    require_batch_size,
    require_count,
    require_labels,
    require_non_negative,
)
from argosy.ranges.placement.protocol.upgrade import FIRST_NODE_VERSIONS, NodeVersions

NODE_STATES = ("up", "draining", "leaving", "removed")


# -- timestamps and routes -------------------------------------------------------------------------------------------


class GetTimestamps(PdQuery, Message, frozen=True, tag=Tag.GET_TIMESTAMPS):
    """A query for `count` new timestamps. A node sends one for all of its waiting callers (rule O3)."""

    count: int
    permission: ClassVar[Permission] = "user"

    def check(self) -> None:
        """Raise ValueError if the count is out of range."""
        require_count(self.count, TIMESTAMPS_PER_REQUEST_MAX)


class ReportDemand(PdQuery, Message, frozen=True, tag=Tag.REPORT_DEMAND):
    """A client's region, and the number of its requests since its last report. The reply is `Done`."""

    region: str
    requests: UInt
    permission: ClassVar[Permission] = "user"


class RelayTimestamps(ServiceRequest, Message, frozen=True, tag=Tag.RELAY_TIMESTAMPS):
    """A node's request to its relay for `count` new timestamps. The reply is `TimestampsResponse` or `Busy`."""

    count: int

    def check(self) -> None:
        """Raise ValueError if the count is out of range."""
        require_count(self.count, RELAYED_TIMESTAMPS_MAX)


class TimestampsResponse(Message, frozen=True, tag=Tag.TIMESTAMPS_RESPONSE):
    """A block of timestamps. The k-th one, counted from 0, is `first + (k << 16)`.

    The cluster's `min_start_ts` comes with them, so that a new leader knows it before it accepts a write (rule GC4).
    """

    first: int
    min_start_ts: int = 0


class GetRoutes(PdQuery, Message, frozen=True, tag=Tag.GET_ROUTES):
    """A query for up to `count` descriptors in key order, starting with the range that contains `key`.

    `localities_digest` repeats that of the last response that listed localities.
    """

    key: bytes
    count: int
    localities_digest: bytes = b""
    permission: ClassVar[Permission] = "user"

    def check(self) -> None:
        """Raise ValueError if the count is out of range."""
        require_count(self.count, RANGES_PER_LOOKUP_MAX)


class RoutesResponse(Message, frozen=True, tag=Tag.ROUTES_RESPONSE):
    """Descriptors in key order, the addresses of their nodes, and each range's last known leader (0 if unknown).

    `pd_nodes` lists the placement driver's nodes and addresses, so that the caller knows where to ask next time.
    `localities` lists all nodes that have one, so that the caller can find the nearest replica. It is empty if the
    request had the digest of that list. `localities_digest` stays empty while some node may refuse it in a request.
    """

    descriptors: tuple[RangeDescriptor, ...]
    addresses: tuple[tuple[int, str], ...]
    leaders: tuple[int, ...] = ()
    pd_nodes: tuple[tuple[int, str], ...] = ()
    localities: tuple[tuple[int, Locality], ...] = ()
    localities_digest: bytes = b""
    incarnations: Incarnations = ()  # those of `addresses` and `pd_nodes`


# -- nodes ---------------------------------------------------------------------------------------------------------


class JoinCluster(PdCommand, Message, frozen=True, tag=Tag.JOIN_CLUSTER):
    """A command that adds a node to the cluster. Retries with the same `token` get the same node id.

    `supported` has the cluster versions of the node's release. The reply is `JoinResponse` or `Refused`.
    """

    token: bytes
    address: str
    labels: tuple[tuple[str, str], ...] = ()
    supported: VersionRange = VersionRange(FIRST_VERSION, FIRST_VERSION)

    def check(self) -> None:
        """Raise ValueError if the token, address, labels or versions are invalid."""
        require(self.supported.is_valid(), "the supported cluster versions are out of order or out of range")
        require(len(self.token) == JOIN_TOKEN_BYTES, f"a join token must be {JOIN_TOKEN_BYTES} bytes long")
        require_address(self.address)
        require_labels(self.labels)


class JoinResponse(Message, frozen=True, tag=Tag.JOIN_RESPONSE):
    """The cluster id, the new node's id, the placement driver's nodes with their addresses, and the cluster version."""

    cluster: bytes
    node: int
    pd_nodes: tuple[tuple[int, str], ...]
    cluster_version: int = FIRST_VERSION


class RangeReport(Message, frozen=True, tag=Tag.RANGE_REPORT):
    """A leader's report on its range. `size` is in bytes, and `load` in requests per second.

    `work` and `follower_work` estimate what the range costs its leader and each follower, in gets per second. Both are
    0 unless the range is warm (`ranges/placement/controller/load_meter.py`).
    """

    descriptor: RangeDescriptor
    next_replica_id: int
    term: int
    size: int
    load: int
    work: int = 0
    follower_work: int = 0

    def check(self) -> None:
        """Raise ValueError if a number is negative."""
        require_non_negative(self.next_replica_id, self.term, self.size, self.load, self.work, self.follower_work)


class NodeHeartbeat(PdQuery, Message, frozen=True, tag=Tag.NODE_HEARTBEAT):
    """The query that every node sends twice a second, with the changes since its last acknowledged heartbeat.

    - `pd_term`, `address_version`: copied from the last response. A leader of another term answers but ignores the
      changes, which build on what its predecessor knew. The node then sends a full report.
    - `full_sync`: True in the first heartbeat of a full report.
    - `led_ranges`, `split_siblings`: ranges that the node leads, and the right sides of their last splits.
    - `replicas`, `removed_groups`: (group id, replica id) of replicas that it holds, and groups that it has dropped.
    - `write_stall_reason`: why the node rejects writes for lack of space, or empty.
    - `sequence`: increases within an incarnation, because a timed-out heartbeat can arrive after its successors.
    - `quarantined`, `inconsistent`: (group id, replica id) of damaged replicas, and groups whose replicas differ
      without a majority. Every heartbeat repeats both.
    - `unreachable`: the nodes to which it has had no connection for `BROKEN_LINK_SECONDS`.
    - `busy_percent`, `minor_work`: how busy its event loop is, and the work of the ranges that it leads and that are
      not warm.
    - `versions`: the cluster versions that it supports and has promised.
    - `gateway_problems`: a sentence for each failing gateway process.
    - `is_warming`: it is still verifying its rows after a start.
    - `vitals`: its disk space and delays.
    """

    node: int
    incarnation: int
    address: str
    pd_term: int
    address_version: int
    full_sync: bool = False
    led_ranges: tuple[RangeReport, ...] = ()
    split_siblings: tuple[RangeDescriptor, ...] = ()
    replicas: tuple[tuple[int, int], ...] = ()
    removed_groups: tuple[int, ...] = ()
    write_stall_reason: str = ""
    labels: tuple[tuple[str, str], ...] = ()
    sequence: int = 0
    quarantined: tuple[tuple[int, int], ...] = ()
    inconsistent: tuple[int, ...] = ()
    unreachable: tuple[int, ...] = ()
    busy_percent: int = 0
    minor_work: int = 0
    versions: NodeVersions = FIRST_NODE_VERSIONS
    gateway_problems: tuple[str, ...] = ()
    is_warming: bool = False
    vitals: NodeVitals | None = None

    def check(self) -> None:
        """Raise ValueError if a field exceeds its limit."""
        require_non_negative(self.node, self.incarnation, self.busy_percent, self.minor_work)
        self.versions.check()
        require_address(self.address)
        require_labels(self.labels)
        require(
            len(self.write_stall_reason) <= REASON_CHARACTERS_MAX, "the write stall reason in the heartbeat is too long"
        )
        require(
            all(len(each) <= REASON_CHARACTERS_MAX for each in self.gateway_problems),
            "a gateway problem in the heartbeat is too long",
        )
        require_batch_size(
            self.led_ranges,
            self.split_siblings,
            self.replicas,
            self.removed_groups,
            self.quarantined,
            self.inconsistent,
            self.unreachable,
            self.gateway_problems,
            () if self.vitals is None else self.vitals.round_trips,
        )
        for each in self.led_ranges:
            each.check()


class FullDatabase(NamedTuple):
    """A SQL database that exceeds its size limit, with the error text for writes and the prefixes of its tables."""

    id: int
    reason: str
    tables: tuple[bytes, ...]


class NodeHeartbeatResponse(Message, frozen=True, tag=Tag.NODE_HEARTBEAT_RESPONSE):
    """The reply to a heartbeat, with the leader's term and the version of its address list.

    `addresses` is the whole list if the node's copy is outdated, and otherwise empty. `pd_nodes` lists the placement
    driver's nodes. `drops` lists the node's replicas that the catalog confirms as removed. `suspect_nodes` lists the
    silent nodes with the duration of their silence. `target_version` is the version to which `cluster_version` is
    rising, or else the same. `accepts_gateway_problems` is unused.
    The node may collect garbage up to `safe_point` (rule F5). It fetches its
    timestamps through the node `timestamp_relay`, unless that is 0 (rule O4). `read_ts` covers every write that was
    acknowledged before the heartbeat was sent (rule PD2).
    """

    pd_term: int
    address_version: int
    addresses: tuple[tuple[int, str], ...]
    pd_nodes: tuple[tuple[int, str], ...]
    drops: tuple[DropReplica, ...]
    suspect_nodes: tuple[tuple[int, int], ...] = ()  # (node, milliseconds)
    cluster_version: int = FIRST_VERSION
    target_version: int = FIRST_VERSION
    accepts_gateway_problems: bool = False
    safe_point: int = 0
    timestamp_relay: int = 0
    read_ts: int = 0
    full_databases: tuple[FullDatabase, ...] | None = None  # None until this leader has measured them
    incarnations: Incarnations = ()  # those of `addresses`
    sicknesses: tuple[Sickness, ...] = ()  # for the next leader
    is_avoided: bool = False  # The node is sick and leads nothing, so it sends clients elsewhere.
    wants_sync: bool = False  # The node is to measure its disk even if it has nothing to write.
    snapshot_rate: int = 0
    retention_seconds: float | None = None  # the stored retention period
    unstepped_time: float | None = None  # the leader's wall clock without its steps (rule O8)


# -- catalog commands ------------------------------------------------------------------------------------------------


class ExtendWindow(PdCommand, Message, frozen=True, tag=Tag.EXTEND_WINDOW):
    """A command that reserves all timestamps below `upper_bound` before the oracle allocates them (rule O1)."""

    upper_bound: int

    def check(self) -> None:
        """Raise ValueError if the bound is out of range."""
        require(0 <= self.upper_bound < 1 << 48, "the timestamp upper bound must fit in 48 bits")


class RaiseGcBounds(PdCommand, Message, frozen=True, tag=Tag.RAISE_GC_BOUNDS):
    """A command that raises the cluster's bounds for garbage collection (rule F5). The reply is Done."""

    min_start_ts: UInt
    safe_point: UInt

    def check(self) -> None:
        """Raise ValueError if the bounds are out of order."""
        require(self.safe_point <= self.min_start_ts, "the safe point must not be above min_start_ts")


class SetRetention(PdCommand, Message, frozen=True, tag=Tag.SET_RETENTION):
    """A command that stores the retention period. The reply is Done."""

    seconds: float
    permission: ClassVar[Permission] = "admin"

    def check(self) -> None:
        """Raise ValueError if the period is out of range."""
        require(0 < self.seconds <= STALENESS_SECONDS_MAX, "the retention period is out of range")


class AllocateGroup(PdCommand, Message, frozen=True, tag=Tag.ALLOCATE_GROUP):
    """A command that allocates a new group id. A lost reply wastes the id."""


class AllocateGroupResponse(Message, frozen=True, tag=Tag.ALLOCATE_GROUP_RESPONSE):
    """A newly allocated group id."""

    group_id: int


class PutDescriptors(PdCommand, Message, frozen=True, tag=Tag.PUT_DESCRIPTORS):
    """A command that stores each descriptor that is newer than the catalog's, with its next replica id."""

    descriptors: tuple[RangeDescriptor, ...]
    next_replica_ids: tuple[int, ...]

    def check(self) -> None:
        """Raise ValueError if the lists are too long, differ in length or contain a negative id."""
        require_batch_size(self.descriptors)
        require_non_negative(0, *self.next_replica_ids)
        require(
            len(self.descriptors) == len(self.next_replica_ids), "each descriptor needs exactly one next replica id"
        )


class PutNode(PdCommand, Message, frozen=True, tag=Tag.PUT_NODE):
    """A command that records a known node's incarnation, address and labels.

    An older incarnation is refused. Empty `labels` keep the stored ones.
    """

    node: int
    incarnation: int
    address: str
    labels: tuple[tuple[str, str], ...] = ()

    def check(self) -> None:
        """Raise ValueError if a field exceeds its limit."""
        require_labels(self.labels)
        require_non_negative(self.node, self.incarnation)
        require_address(self.address)


class SetNodeState(PdCommand, Message, frozen=True, tag=Tag.SET_NODE_STATE):
    """A command that sets a node's administrative state. The state `removed` is permanent."""

    node: int
    state: str

    def check(self) -> None:
        """Raise ValueError if the state is unknown."""
        require(self.state in NODE_STATES, f"the node state must be one of {NODE_STATES}, not {self.state!r}")


class ClusterSettings(Message, frozen=True, tag=Tag.CLUSTER_SETTINGS):
    """The cluster-wide scheduling settings, shown and changed by `argosy rules`.

    - `replicas`: the replication factor.
    - `split_bytes`, `split_load`: the size and the requests per second above which a range splits (0: never).
    - `dead_milliseconds`: the silence after which a node is dead and its replicas are rebuilt elsewhere.
    - `merge_bytes`: idle neighbors merge if their combined size is below this and below half of `split_bytes` (0:
      never).
    - `balance_load`: whether ranges split and move to relieve overloaded nodes.

    The defaults are the values for stored settings that lack a field. A new cluster gets `NEW_CLUSTER_SETTINGS`.
    """

    replicas: int = 3
    split_bytes: int = 64 << 20
    split_load: int = 0
    dead_milliseconds: int = 300_000
    merge_bytes: int = 16 << 20
    balance_load: bool = False

    def check(self) -> None:
        """Raise ValueError if a setting is invalid."""
        require_non_negative(self.split_bytes, self.split_load, self.dead_milliseconds, self.merge_bytes)
        require(self.replicas in (1, 3, 5, 7), f"the number of replicas must be 1, 3, 5 or 7, not {self.replicas}")


NEW_CLUSTER_SETTINGS = ClusterSettings(balance_load=True)


class SetSettings(PdCommand, Message, frozen=True, tag=Tag.SET_SETTINGS):
    """A command that replaces the cluster settings."""

    settings: ClusterSettings
    permission: ClassVar[Permission] = "admin"

    def check(self) -> None:
        """Raise ValueError if a setting is invalid."""
        self.settings.check()


class SetLeaderPreferences(PdCommand, Message, frozen=True, tag=Tag.SET_LEADER_PREFERENCES):
    """A command that replaces the localities in which leaders are kept, the most preferred first."""

    preferences: tuple[Locality, ...]
    permission: ClassVar[Permission] = "admin"

    def check(self) -> None:
        """Raise ValueError if there are too many preferences, or one is empty or too long."""
        maximum = LEADER_PREFERENCES_MAX
        require(len(self.preferences) <= maximum, f"there can be at most {maximum} leader preferences")
        for each in self.preferences:
            require(any(each), "a leader preference must name a region, zone, rack or host")
            require_labels(each.labels())


class SetPdVoters(PdCommand, Message, frozen=True, tag=Tag.SET_PD_VOTERS):
    """A command that fixes the number of the placement driver's voters. With 0, it follows the cluster's size."""

    count: int
    permission: ClassVar[Permission] = "admin"

    def check(self) -> None:
        """Raise ValueError if the number is invalid."""
        require(self.count in (0, 1, 3, 5, 7), f"the number of voters must be 1, 3, 5 or 7, not {self.count}")


STALENESS_SECONDS_MAX = 1e9
STALE_SHARE = 1 / 6  # of the retention period. This cap on a staleness leaves most of the period for reading.


class GetStaleTimestamp(PdQuery, Message, frozen=True, tag=Tag.GET_STALE_TIMESTAMP):
    """A query for a read timestamp that covers every write acknowledged more than `seconds` before the query."""

    seconds: float
    permission: ClassVar[Permission] = "user"

    def check(self) -> None:
        """Raise ValueError if the staleness is out of range."""
        require(
            0.0 <= self.seconds <= STALENESS_SECONDS_MAX,
            f"the staleness must be between 0 and {STALENESS_SECONDS_MAX:g} seconds",
        )


class StaleTimestampResponse(Message, frozen=True, tag=Tag.STALE_TIMESTAMP_RESPONSE):
    """A read timestamp that lies just below one of the oracle's timestamps.

    Every transaction that can commit at or below `read_ts` has already started. Data older than `max_staleness` seconds
    may be garbage collected before it is read.
    """

    read_ts: int
    max_staleness: float
