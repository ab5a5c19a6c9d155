"""Admin messages of the placement driver: status queries, and requests to split and move ranges."""

from typing import ClassVar

from argosy.node.base.codec import Message
from argosy.node.base.permissions import KeyAccess, Permission
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.descriptor import RangeDescriptor
from argosy.ranges.base.locality import Locality
from argosy.ranges.base.messages import HotSpot
from argosy.ranges.placement.protocol.config import (
    RANGES_PER_LOOKUP_MAX,
)
from argosy.ranges.placement.protocol.messages import ClusterSettings
from argosy.ranges.placement.protocol.requests import (
    PdQuery,
    PdService,
    require_count,
)
from argosy.ranges.placement.protocol.upgrade import UpgradeStatus


class ListNodes(PdQuery, Message, frozen=True, tag=Tag.LIST_NODES):
    """A query for the status of every node."""

    permission: ClassVar[Permission] = "inspect"


class NodeStatus(Message, frozen=True, tag=Tag.NODE_STATUS):
    """A node's administrative state, liveness, replica and leader counts, and reason for rejecting writes.

    `busy_percent` is the share of its time in which the node is not waiting for work. `work` estimates what its
    leaders, followers and placement driver cost, in gets per second. Both are 0 for a node that is not responding.

    `condition` and `condition_reason` are those of `Condition`, and `room` is the node's share of its file system. The
    other figures are as in `NodeVitals`, and are None until the node has reported them.

    `replicas` and `leaders` include the placement driver's group. `pd_role` is "leader", "follower" or "learner" if
    the node has a replica of that group, and otherwise empty.
    """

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
    busy_percent: int = 0
    work: int = 0
    condition: str = ""
    condition_reason: str = ""
    capacity: int | None = None
    used: int | None = None
    room: int | None = None
    sync_seconds: float | None = None
    reusable: int | None = None
    pd_role: str | None = None


class ListNodesResponse(Message, frozen=True, tag=Tag.LIST_NODES_RESPONSE):
    """All nodes, ordered by id."""

    nodes: tuple[NodeStatus, ...]


class ListRanges(PdQuery, Message, frozen=True, tag=Tag.LIST_RANGES):
    """A query for up to `count` ranges in key order, starting with the one that contains `key`."""

    key: bytes
    count: int
    permission: ClassVar[Permission] = "inspect"

    def check(self) -> None:
        """Raise ValueError if the count is out of range."""
        require_count(self.count, RANGES_PER_LOOKUP_MAX)


class RangeStatus(Message, frozen=True, tag=Tag.RANGE_STATUS):
    """A range as last reported. `leader` is 0 if no leader has reported it in the placement driver's current term.

    `load` is in requests per second. `work` estimates what they cost the leader, in gets per second, and is 0 for less
    than 1% of the work that its node leads. `hot_spot` is the pattern that keeps the range from being split by load.
    `rule` names the placement rule of its first key, and is empty for the default rule.
    """

    descriptor: RangeDescriptor
    leader: int
    size: int
    load: int
    work: int = 0
    hot_spot: HotSpot | None = None
    rule: str = ""
    is_rule_unmet: bool = False

    @property
    def is_rule_met(self) -> bool:
        """Whether the range is where its rule wants it. That always holds in a cluster without placement rules."""
        return not self.is_rule_unmet


class ListRangesResponse(Message, frozen=True, tag=Tag.LIST_RANGES_RESPONSE):
    """Ranges in key order. `resume_key` is the start of the next page, or None at the end."""

    ranges: tuple[RangeStatus, ...]
    resume_key: bytes | None


class AdminSplit(PdService, Message, frozen=True, tag=Tag.ADMIN_SPLIT):
    """A request to split the range that contains `key` at that key. The reply is `Done` or `Refused`."""

    key: bytes
    permission: ClassVar[Permission] = "admin"

    def key_access(self) -> KeyAccess:
        """Return the key, whose size the cluster version limits."""
        return KeyAccess((self.key,))


class MoveReplica(PdService, Message, frozen=True, tag=Tag.MOVE_REPLICA):
    """A request to move a group's replica from node `source` to node `target`."""

    group_id: int
    source: int
    target: int
    permission: ClassVar[Permission] = "admin"


class MoveLeader(PdService, Message, frozen=True, tag=Tag.MOVE_LEADER):
    """A request to transfer a group's leadership to `node`, which must hold a voter. Also used as an operator."""

    group_id: int
    node: int
    permission: ClassVar[Permission] = "admin"


class GetClusterStatus(PdQuery, Message, frozen=True, tag=Tag.GET_CLUSTER_STATUS):
    """A query for the cluster's health and fault tolerance."""

    permission: ClassVar[Permission] = "inspect"


class ClusterStatusResponse(Message, frozen=True, tag=Tag.CLUSTER_STATUS_RESPONSE):
    """The health of the cluster according to node heartbeats.

    - `fault_tolerance`: how many more nodes, whichever they are, can fail before a range becomes unavailable.
    - `suspect_nodes`: the nodes without a recent heartbeat, including dead ones.
    - `decommissioning`: (node, remaining replicas) pairs.
    - `write_stall_reasons`: one reason for each node that rejects writes.
    - `under_replicated`: the number of groups with fewer live voters than desired.
    - `unavailable`: the number of groups without a live majority.
    - `leaderless`: the number of ranges without a known live leader.
    - `active_operators`: the number of groups that are being changed.
    - `splitting`: (group id, whether by load) of the splits in progress.
    - `merging`: (left, right) of the pending merges.
    - `retention_seconds`: how far back a snapshot is guaranteed to be readable.
    - `quarantined`: (group id, node) of the damaged replicas.
    - `replaced`: the most recent damaged replicas whose removal this leader has seen.
    - `inconsistent`: the groups whose replicas differ without a majority.
    - `broken_links`: the pairs of running nodes that cannot connect to each other, the smaller id first.
    - `hot_spots`: the overloaded ranges that no split can relieve. They do not make the cluster unhealthy.
    - `restore_marker`: identifies a restore that has begun and not finished, or is empty.
    - `upgrade`: the cluster version, and the versions of the nodes. Mixed versions do not make the cluster unhealthy.
    - `gateway_problems`: (node, description) of the gateway processes that do not serve, or keep stopping.
    - `survives`: the widest failure domain of which any one can fail, or "node" or "nothing".
    - `survival_limit`: what it would take to survive a wider failure.
    - `unpreferred_leaders`: the number of groups that are led outside the first of `leader_preferences`.
    - `safe_point`: the timestamp up to which garbage may be collected.
    - `pd_members`, `pd_leader`: the nodes of the placement driver's voters and leader.
    - `pd_fault_tolerance`: how many more of those members can fail.
    - `fixed_pd_voters`: the number that `SetPdVoters` has stored.
    - `sick_nodes`: (node, description with the evidence) of the nodes that are much slower than their peers.
    - `warnings`: sentences about a coming lack of room, and unmet rules. They do not make the cluster unhealthy.
    - `snapshot_rate`: the limit that `SetSnapshotRate` has stored.
    - `unavailable_ranges`: the first few ranges without a live majority, each of which holds back the safe point.
    - `lacks_tls`: whether the leader's node listens without TLS, as all nodes of its cluster then do.
    - `stored_retention`: the period that `SetRetention` has stored.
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
    hot_spots: tuple[HotSpot, ...] = ()
    restore_marker: bytes = b""
    upgrade: UpgradeStatus = UpgradeStatus()
    gateway_problems: tuple[tuple[int, str], ...] = ()
    survives: str = ""
    survival_limit: str = ""
    leader_preferences: tuple[Locality, ...] = ()
    unpreferred_leaders: int = 0
    safe_point: int = 0
    pd_members: tuple[int, ...] = ()
    pd_leader: int = 0
    pd_fault_tolerance: int = 0
    fixed_pd_voters: int = 0
    sick_nodes: tuple[tuple[int, str], ...] = ()
    warnings: tuple[str, ...] = ()
    snapshot_rate: int = 0
    unavailable_ranges: tuple[int, ...] = ()
    lacks_tls: bool = False
    stored_retention: float | None = None
