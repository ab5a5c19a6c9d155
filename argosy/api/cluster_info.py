"""The records in which the API describes a cluster, and the requests behind them."""

from dataclasses import dataclass

from argosy.api.key_names import read_notation
from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.protocol.messages import Done
from argosy.ranges.base.keys import MIN_KEY, USER_SPACE
from argosy.ranges.placement.protocol import admin
from argosy.ranges.placement.protocol.config import NODE_HEARTBEAT_SECONDS, RANGES_PER_LOOKUP_MAX
from argosy.txn.client.admin import ask_pd
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.key_notation import KeyNotation

LEADER_WAIT_SECONDS = 3.0  # After a start, a split or an election, the placement driver lacks some leaders.


@dataclass(frozen=True, slots=True)
class ClusterStatus:
    """The health of a cluster, according to the nodes' heartbeats.

    `fault_tolerance` is the number of further nodes that can fail before a range becomes unavailable.
    `under_replicated` and `unavailable` count Raft groups, and `leaderless` counts ranges.
    `suspect_nodes` have sent no recent heartbeat, and `sick_nodes` are much slower than their peers.
    `warnings` announce a lack of disk space, and do not affect `healthy`.
    """

    healthy: bool
    fault_tolerance: int
    node_count: int
    range_count: int
    suspect_nodes: tuple[int, ...]
    under_replicated: int
    unavailable: int
    leaderless: int
    write_stall_reasons: tuple[str, ...]
    sick_nodes: tuple[int, ...] = ()
    warnings: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class NodeInfo:
    """A node. `state` is its administrative state, and `silent_seconds` the age of its last heartbeat.

    `condition` is the scheduler's judgement, such as "healthy" or "slow disk". `room_bytes` is how much more the node
    can store. The sizes and `sync_seconds` are None until it has reported them.
    """

    id: int
    address: str
    labels: dict[str, str]
    state: str
    silent_seconds: float
    replica_count: int
    leader_count: int
    condition: str = ""
    condition_reason: str = ""
    capacity_bytes: int | None = None
    used_bytes: int | None = None
    room_bytes: int | None = None
    sync_seconds: float | None = None


@dataclass(frozen=True, slots=True)
class RangeInfo:
    """A range as its leader last reported it. `replicas` and `leader` are node ids, and `size` is in bytes.

    `keys` has the `start` and `end` for a `scan` of the range, and is None if that holds only other data, such as SQL
    tables. `span` has its bounds as `argosy ranges` prints them. `rule` is the name of its placement rule.
    """

    id: int
    keys: tuple[bytes, bytes | None] | None
    span: tuple[str, str]
    replicas: tuple[int, ...]
    leader: int | None
    size: int
    rule: str = "default"
    rule_met: bool = True


def fetch_status(database: KvDatabase) -> Coro[ClusterStatus]:
    """Return the cluster's status, after giving running leaders the time to report."""
    deadline = database.router.now() + LEADER_WAIT_SECONDS
    while True:
        status = yield from ask_pd(database, admin.GetClusterStatus(), admin.ClusterStatusResponse)
        if not status.leaderless or database.router.now() >= deadline:
            break
        yield Sleep(NODE_HEARTBEAT_SECONDS)
    return ClusterStatus(
        healthy=status.healthy,
        fault_tolerance=status.fault_tolerance,
        node_count=status.nodes,
        range_count=status.ranges,
        suspect_nodes=status.suspect_nodes,
        under_replicated=status.under_replicated,
        unavailable=status.unavailable,
        leaderless=status.leaderless,
        write_stall_reasons=status.write_stall_reasons,
        sick_nodes=tuple(node for node, _ in status.sick_nodes),
        warnings=status.warnings,
    )


def fetch_nodes(database: KvDatabase) -> Coro[list[NodeInfo]]:
    """Return all nodes, ordered by id."""
    listing = yield from ask_pd(database, admin.ListNodes(), admin.ListNodesResponse)
    return [
        NodeInfo(
            id=each.node,
            address=each.address,
            labels=dict(each.labels),
            state=each.state,
            silent_seconds=each.silent_milliseconds / 1000,
            replica_count=each.replicas,
            leader_count=each.leaders,
            condition=each.condition,
            condition_reason=each.condition_reason,
            capacity_bytes=each.capacity,
            used_bytes=each.used,
            room_bytes=each.room,
            sync_seconds=each.sync_seconds,
        )
        for each in listing.nodes
    ]


def fetch_ranges(database: KvDatabase) -> Coro[list[RangeInfo]]:
    """Return all ranges in key order."""
    ranges: list[admin.RangeStatus] = []
    key: bytes | None = MIN_KEY
    while key is not None:
        page: admin.ListRangesResponse = yield from ask_pd(
            database, admin.ListRanges(key, RANGES_PER_LOOKUP_MAX), admin.ListRangesResponse
        )
        ranges += page.ranges
        key = page.resume_key
    notation = yield from read_notation(database.router, [each.descriptor.start for each in ranges])
    return [_range_info(each, notation) for each in ranges]


def _range_info(status: admin.RangeStatus, notation: KeyNotation) -> RangeInfo:
    descriptor = status.descriptor
    start, end = max(descriptor.start, USER_SPACE), descriptor.end
    keys = start.removeprefix(USER_SPACE), end.removeprefix(USER_SPACE) if end.startswith(USER_SPACE) else None
    return RangeInfo(
        id=descriptor.group_id,
        keys=keys if start.startswith(USER_SPACE) and start < end else None,
        span=(notation.format(descriptor.start), notation.format(end)),
        replicas=tuple(each.node for each in descriptor.replicas),
        leader=status.leader or None,
        size=status.size,
        rule=status.rule or "default",
        rule_met=status.is_rule_met,
    )


def split_range(database: KvDatabase, key: bytes) -> Coro[None]:
    """Make a range start at `key`."""
    yield from ask_pd(database, admin.AdminSplit(database.keyspace.range_key(key)), Done)
