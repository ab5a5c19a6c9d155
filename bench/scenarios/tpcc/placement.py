"""Divides TPC-C's tables by warehouse, so that each node leads the ranges of the warehouses that its gateway serves.

The items are divided evenly by id. The two nodes that follow a range's leader should hold its other replicas. The
counts are then even, so the scheduler leaves this placement alone. Until then it makes moves of its own, and mostly of
followers. Only the leaders must therefore end in their places.
"""

from collections.abc import Mapping, Sequence
from itertools import count

from argosy.bench.harness.cluster import SETTLE_POLL_SECONDS, SETTLE_SECONDS_MAX, ProcessCluster, wait_for
from argosy.bench.results.console import ProgressFn
from argosy.bench.scenarios.pgbench.cluster import PostgresCluster
from argosy.bench.workloads.tpcc.rules import Size
from argosy.node.base.coroutine import Coro, Gather
from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.placement.protocol.admin import GetClusterStatus, MoveLeader, MoveReplica, RangeStatus
from argosy.ranges.placement.protocol.config import COOLDOWN_SECONDS
from argosy.sql.storage.descriptors import Table
from argosy.sql.storage.key_encoding import PRIMARY_INDEX_ID, encode_value, index_prefix
from argosy.txn.client.database import KvDatabase

REPLICAS = 3
FOLLOWER_ROUNDS = 6  # The followers are moved only in this many rounds of moves.


def place_by_warehouse(cluster: PostgresCluster, nodes: int, size: Size, progress: ProgressFn) -> None:
    """Split the empty tables of a cluster of one node, add the other nodes, and move the ranges to their places."""
    owners = range_owners(cluster.tables(), nodes, size)
    cluster.split_at(sorted(owners)[1:], key_space=SQL_SPACE)  # The first range also holds the catalog.
    cluster.start_serving(nodes)
    ids = {each.address: each.node for each in cluster.nodes()}
    ring = [ids[address] for address in cluster.addresses]

    rounds = count()

    def is_placed() -> bool:
        replicas = min(REPLICAS, (nodes - 1) | 1) if next(rounds) < FOLLOWER_ROUNDS else 1
        moves = [next_move(each, owners.get(each.descriptor.start[1:], 0), ring, replicas) for each in cluster.ranges()]
        remaining = [each for each in moves if each is not None]
        progress(f"tpcc: moving {len(remaining)} of {len(moves)} ranges to their places on {nodes} nodes")
        _request_all(cluster, remaining)
        return not remaining and not cluster.request(GetClusterStatus()).active_operators

    wait_for(
        "the ranges to reach their nodes", is_placed, 3 * SETTLE_SECONDS_MAX, COOLDOWN_SECONDS + SETTLE_POLL_SECONDS
    )


def range_owners(tables: Sequence[Table], nodes: int, size: Size) -> Mapping[bytes, int]:
    """Return the first key of each range, with the position of its leader among the nodes."""
    owners = {}
    for table in tables:
        last = size.items if table.name == "item" else size.warehouses
        for index_id in (PRIMARY_INDEX_ID, *(each.id for each in table.indexes)):
            for position in range(nodes):
                owners[index_prefix(table.storage_id, index_id) + encode_value(position * last // nodes + 1)] = position
    return owners


def next_move(status: RangeStatus, owner: int, ring: Sequence[int], replicas: int) -> MoveReplica | MoveLeader | None:
    """Return the next step that brings a range to `replicas` nodes from its owner on, or None if it is there."""
    wanted = [ring[(owner + offset) % len(ring)] for offset in range(replicas)]
    group_id, voters = status.descriptor.group_id, {each.node for each in status.descriptor.replicas if each.is_voter}
    missing, surplus = [node for node in wanted if node not in voters], voters.difference(wanted)
    if missing and surplus:
        return MoveReplica(group_id, min(surplus), missing[0])
    return MoveLeader(group_id, wanted[0]) if missing or status.leader != wanted[0] else None


def _request_all(cluster: ProcessCluster, moves: Sequence[MoveReplica | MoveLeader]) -> None:
    """Request the moves at once, so that the scheduler sees no imbalance in between. Refusals are ignored."""

    def request(database: KvDatabase) -> Coro[None]:
        yield from Gather(tuple(database.router.call_pd(each, SETTLE_SECONDS_MAX) for each in moves))

    if moves:
        cluster.run(request)
