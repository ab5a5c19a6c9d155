"""What is said to group 0, the placement driver; class tags 100 to 127.

Owns the protocol of the control plane: ticks, routes, joining, reports, ids, orders of people, and its statuses; but
for merges (merges.py). Does not own how each sort travels (forms.py), nor what is done about it. Read next: catalog.py.
"""

from argosy.node.base.codec import Message
from argosy.node.protocol.messages import DropReplica
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.descriptor import RangeDescriptor
from argosy.ranges.placement.protocol.config import (
    JOIN_TOKEN_BYTES,
    RANGES_PER_LOOKUP_MAX,
    REASON_CHARACTERS_MAX,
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

NODE_STATES = ("up", "draining", "leaving", "removed")


# -- time and routes -----------------------------------------------------------------------------------------------


class GetTimestamps(PdQuery, Message, frozen=True, tag=Tag.GET_TIMESTAMPS):
    """Query: so many new ticks (O1, O2). A node asks once for all its clients that are waiting (O3)."""

    count: int

    def check(self) -> None:
        """Its limits."""
        require_count(self.count, TIMESTAMPS_PER_REQUEST_MAX)


class TimestampsResponse(Message, frozen=True, tag=Tag.TIMESTAMPS_RESPONSE):
    """`first` is a timestamp; the k-th tick, counted from 0, is `first + (k << 16)`."""

    first: int


class GetRoutes(PdQuery, Message, frozen=True, tag=Tag.GET_ROUTES):
    """Query: the descriptors of the range that holds `key` and of those after it, up to `count`."""

    key: bytes
    count: int

    def check(self) -> None:
        """Its limits."""
        require_count(self.count, RANGES_PER_LOOKUP_MAX)


class RoutesResponse(Message, frozen=True, tag=Tag.ROUTES_RESPONSE):
    """Descriptors in key order, the addresses of their nodes, and for each the node that last led it (0: unknown).

    `control` are group 0's nodes and their addresses, so that who asks for routes knows where to ask next time.
    """

    descriptors: tuple[RangeDescriptor, ...]
    addresses: tuple[tuple[int, str], ...]
    leaders: tuple[int, ...] = ()
    pd_nodes: tuple[tuple[int, str], ...] = ()


# -- nodes ---------------------------------------------------------------------------------------------------------


class JoinCluster(PdCommand, Message, frozen=True, tag=Tag.JOIN_CLUSTER):
    """Command: take this process in as a node. The same `token` gets the same node id, however often it asks."""

    token: bytes
    address: str
    labels: tuple[tuple[str, str], ...] = ()

    def check(self) -> None:
        """Its limits."""
        require(len(self.token) == JOIN_TOKEN_BYTES, f"a token has {JOIN_TOKEN_BYTES} bytes")
        require_address(self.address)
        require_labels(self.labels)


class JoinResponse(Message, frozen=True, tag=Tag.JOIN_RESPONSE):
    """The cluster's id, the new node's own id, and the nodes of group 0 with their addresses."""

    cluster: bytes
    node: int
    pd_nodes: tuple[tuple[int, str], ...]


class RangeReport(Message, frozen=True, tag=Tag.RANGE_REPORT):
    """What a range's leader says of it: its descriptor, the next free replica id, the term it leads in.

    `size` is in bytes, `load` in requests a second.
    """

    descriptor: RangeDescriptor
    next_replica_id: int
    term: int
    size: int
    load: int

    def check(self) -> None:
        """Its limits."""
        require_non_negative(self.next_replica_id, self.term, self.size, self.load)


class NodeHeartbeat(PdQuery, Message, frozen=True, tag=Tag.NODE_HEARTBEAT):
    """Query, from every node every half second: it lives, and what changed since the last report that was taken.

    `generation` and `seen` are those of the last `ReportTaken`; a `generation` that is not the leader's own is
    answered without being taken in (its changes build on what another leader was told), and all is told anew.
    `leading` are ranges it leads, `beside` the right sides of their last splits; `holding` are (group, replica) it has,
    `gone` are groups it has no more. `whole`: the first of a series that tells everything. `short` is why the node
    takes no writes, for want of room; empty if it does. `number` rises with each report of a life: one that was given
    up may still come, behind those that took its place. `quarantined` are the node's damaged replicas as (group,
    replica id), and `inconsistent` its groups whose replicas differ without a majority; every report repeats both.
    `unreachable` are the nodes to which it has had no link for BROKEN_LINK_SECONDS.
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

    def check(self) -> None:
        """Its limits."""
        require_non_negative(self.node, self.incarnation)
        require_address(self.address)
        require_labels(self.labels)
        require(len(self.write_stall_reason) <= REASON_CHARACTERS_MAX, "a report's reason is too long")
        require_batch_size(
            self.led_ranges,
            self.split_siblings,
            self.replicas,
            self.removed_groups,
            self.quarantined,
            self.inconsistent,
            self.unreachable,
        )
        for each in self.led_ranges:
            each.check()


class NodeHeartbeatResponse(Message, frozen=True, tag=Tag.NODE_HEARTBEAT_RESPONSE):
    """The leader's generation (its term), the version of the address list, and what the node should know.

    `addresses` is the whole list if the node's was older, else empty; `routes` are group 0's nodes; `drops` are
    replicas that the catalog confirms as removed; `silent` are nodes that are, and for how long.
    """

    pd_term: int
    address_version: int
    addresses: tuple[tuple[int, str], ...]
    pd_nodes: tuple[tuple[int, str], ...]
    drops: tuple[DropReplica, ...]
    suspect_nodes: tuple[tuple[int, int], ...] = ()  # milliseconds


# -- commands within group 0 ---------------------------------------------------------------------------------------


class ExtendWindow(PdCommand, Message, frozen=True, tag=Tag.EXTEND_WINDOW):
    """Command of the oracle: no tick at or above `ceiling` has been handed out, all below may be (O1)."""

    upper_bound: int

    def check(self) -> None:
        """Its limits."""
        require(0 <= self.upper_bound < 1 << 48, "a tick has 48 bits")


class AllocateGroup(PdCommand, Message, frozen=True, tag=Tag.ALLOCATE_GROUP):
    """Command: a group id that was never handed out before. A lost reply wastes one."""


class AllocateGroupResponse(Message, frozen=True, tag=Tag.ALLOCATE_GROUP_RESPONSE):
    """A fresh group id."""

    group_id: int


class PutDescriptors(PdCommand, Message, frozen=True, tag=Tag.PUT_DESCRIPTORS):
    """Command: take each of these whose epoch is larger than what is known; `next_replicas` go with them."""

    descriptors: tuple[RangeDescriptor, ...]
    next_replica_ids: tuple[int, ...]

    def check(self) -> None:
        """Its limits."""
        require_batch_size(self.descriptors)
        require_non_negative(0, *self.next_replica_ids)
        require(len(self.descriptors) == len(self.next_replica_ids), "one next replica id for each descriptor")


class PutNode(PdCommand, Message, frozen=True, tag=Tag.PUT_NODE):
    """Command: a known node lives its `life` now, at this address. An older life, and no labels, change nothing."""

    node: int
    incarnation: int
    address: str
    labels: tuple[tuple[str, str], ...] = ()

    def check(self) -> None:
        """Its limits."""
        require_labels(self.labels)
        require_non_negative(self.node, self.incarnation)
        require_address(self.address)


class SetNodeState(PdCommand, Message, frozen=True, tag=Tag.SET_NODE_STATE):
    """Command: a node is in this state from now on (ranges/placement/protocol/decommission.py); `removed` is for ever."""

    node: int
    state: str

    def check(self) -> None:
        """Its limits."""
        require(self.state in NODE_STATES, f"a node's state is one of {NODE_STATES}, not {self.state!r}")


class ClusterSettings(Message, frozen=True, tag=Tag.CLUSTER_SETTINGS):
    """What the policy aims at: replicas of each range, the size and load to split at (0: never), a dead node's grace.

    No load splits by default: a node is one process for all of its ranges, so a split alone gives a busy range no more
    to run on. It helps who has few ranges and several nodes; then about half of what one node can do is a good number.

    Bytes, requests a second, milliseconds. Cold neighbours merge that hold less than `merge_bytes` together (0:
    never), and less than half of what is split.
    """

    replicas: int = 3
    split_bytes: int = 64 << 20
    split_load: int = 0
    dead_milliseconds: int = 300_000
    merge_bytes: int = 16 << 20

    def check(self) -> None:
        """Its limits."""
        require_non_negative(self.split_bytes, self.split_load, self.dead_milliseconds, self.merge_bytes)
        require(self.replicas in (1, 3, 5, 7), f"a group has 1, 3, 5 or 7 replicas, not {self.replicas}")


class SetSettings(PdCommand, Message, frozen=True, tag=Tag.SET_SETTINGS):
    """Command of people: follow these rules from now on."""

    settings: ClusterSettings

    def check(self) -> None:
        """Those of the rules."""
        self.settings.check()


STALENESS_SECONDS_MAX = 1e9


class GetStaleTimestamp(PdQuery, Message, frozen=True, tag=Tag.GET_STALE_TIMESTAMP):
    """Query: a time at which all is seen that was acknowledged more than so many seconds before this was asked."""

    seconds: float

    def check(self) -> None:
        """Its limits."""
        require(
            0.0 <= self.seconds <= STALENESS_SECONDS_MAX, f"a moment lies 0 to {STALENESS_SECONDS_MAX:g} seconds back"
        )


class StaleTimestampResponse(Message, frozen=True, tag=Tag.STALE_TIMESTAMP_RESPONSE):
    """The last sub-step before a tick: everything at or below it has been decided, or is at work.

    What stood more than `most` seconds ago may be gone before it is read.
    """

    read_ts: int
    max_staleness: float
