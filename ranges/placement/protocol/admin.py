"""Split from ranges/placement/protocol/messages.py: AdminSplit, ClusterStatusResponse, GetClusterStatus, ListNod"""

from argosy.node.base.codec import Message
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.descriptor import RangeDescriptor
from argosy.ranges.placement.protocol.config import (
    RANGES_PER_LOOKUP_MAX,
)
from argosy.ranges.placement.protocol.messages import ClusterSettings
from argosy.ranges.placement.protocol.requests import (
    PdQuery,
    PdService,
    require_count,
)

# -- for people ----------------------------------------------------------------------------------------------------


class ListNodes(PdQuery, Message, frozen=True, tag=Tag.LIST_NODES):
    """Query: every node and how it is."""


class NodeStatus(Message, frozen=True, tag=Tag.NODE_STATUS):
    """A node: its `state` by order, for how long it has been silent, what it holds, and why it takes no writes."""

    node: int
    address: str
    labels: tuple[tuple[str, str], ...]
    incarnation: int
    state: str
    silent_milliseconds: int
    dead: bool
    replicas: int
    leaders: int
    write_stall_reason: str


class ListNodesResponse(Message, frozen=True, tag=Tag.LIST_NODES_RESPONSE):
    """All nodes, by id."""

    nodes: tuple[NodeStatus, ...]


class ListRanges(PdQuery, Message, frozen=True, tag=Tag.LIST_RANGES):
    """Query: ranges in key order from the one that holds `key` on, up to `count`."""

    key: bytes
    count: int

    def check(self) -> None:
        """Its limits."""
        require_count(self.count, RANGES_PER_LOOKUP_MAX)


class RangeStatus(Message, frozen=True, tag=Tag.RANGE_STATUS):
    """A range as last reported; leader 0: nobody has said so to this leader of group 0."""

    descriptor: RangeDescriptor
    leader: int
    size: int
    load: int


class ListRangesResponse(Message, frozen=True, tag=Tag.LIST_RANGES_RESPONSE):
    """Ranges in key order; `more` is where to go on, None at the end."""

    ranges: tuple[RangeStatus, ...]
    resume_key: bytes | None


class AdminSplit(PdService, Message, frozen=True, tag=Tag.ADMIN_SPLIT):
    """Service: split the range that holds `key` at that key. Answered with `Done` or `Refused`."""

    key: bytes


class MoveReplica(PdService, Message, frozen=True, tag=Tag.MOVE_REPLICA):
    """Service: the group's replica on node `source` is to live on node `target`."""

    group_id: int
    source: int
    target: int


class MoveLeader(PdService, Message, frozen=True, tag=Tag.MOVE_LEADER):
    """Service: the group is to be led from this node, which holds a voter of it."""

    group_id: int
    node: int


class GetClusterStatus(PdQuery, Message, frozen=True, tag=Tag.GET_CLUSTER_STATUS):
    """Query: is all well, and how many more nodes may die?"""


class ClusterStatusResponse(Message, frozen=True, tag=Tag.CLUSTER_STATUS_RESPONSE):
    """How the cluster is, as far as reports say.

    `failures` is how many more nodes may die, whichever they are, before some range stops; `silent` are nodes not heard
    for some seconds, dead or not. `short` counts groups with fewer live voters than wanted, `stopped` those without a
    live majority, `leaderless` the ranges that nobody has said to lead. `leaving` are (node, replicas left there);
    `full` says of each node without room for writes why. `moving` counts the groups that are being changed;
    `splitting` are (group, whether by load) of those that are being split; `merging` are (left, right) of the merges
    that have begun and not ended. `kept_seconds` is how far back a snapshot can surely be read. `quarantined` are
    the damaged replicas as (group, node), and `replaced` the latest ones that this leader has seen removed.
    `inconsistent` are the groups whose replicas differ without a majority.
    `broken_links` are the pairs of running nodes that cannot connect to each other, the smaller id first.
    """

    healthy: bool
    fault_tolerance: int
    nodes: int
    ranges: int
    suspect_nodes: tuple[int, ...]
    draining: tuple[int, ...]
    decommissioning: tuple[tuple[int, int], ...]
    write_stall_reasons: tuple[str, ...]
    under_replicated: int
    unavailable: int
    leaderless: int
    active_operators: int
    splitting: tuple[tuple[int, bool], ...]
    merging: tuple[tuple[int, int], ...]
    retention_seconds: float
    settings: ClusterSettings
    quarantined: tuple[tuple[int, int], ...] = ()
    replaced: tuple[tuple[int, int], ...] = ()
    inconsistent: tuple[int, ...] = ()
    broken_links: tuple[tuple[int, int], ...] = ()
