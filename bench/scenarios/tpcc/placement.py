"""Divides TPC-C's tables by warehouse, so that each node leads the ranges of the warehouses that its gateway serves.

The items are divided evenly by id. The two nodes that follow a range's leader hold its other replicas. The counts are
then even, so the scheduler leaves this placement alone.
"""

import time
from collections.abc import Mapping, Sequence

from argosy.bench.harness.cluster import SETTLE_POLL_SECONDS, SETTLE_SECONDS_MAX, ProcessCluster, wait_for
from argosy.bench.scenarios.pgbench.cluster import PostgresCluster
from argosy.bench.workloads.tpcc.rules import Size
from argosy.node.base.coroutine import Coro, Gather
from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.placement.protocol.admin import GetClusterStatus, MoveLeader, MoveReplica, RangeStatus
from argosy.sql.storage.catalog import all_tables
from argosy.sql.storage.descriptors import Table
from argosy.sql.storage.key_encoding import PRIMARY_INDEX_ID, encode_value, index_prefix
from argosy.txn.client.database import KvDatabase

REPLICAS = 3


def place_by_warehouse(cluster: PostgresCluster, nodes: int, size: Size) -> None:
    """Split the empty tables of a cluster of one node, add the other nodes, and move the ranges to their places."""
    tables: list[Table] = []

    def read_tables(database: KvDatabase) -> Coro[None]:
        tables.extend((yield from all_tables(KvDatabase(database.router, SQL_SPACE).begin())))

    cluster.run(read_tables)
    owners = range_owners(tables, nodes, size)
    cluster.split_at(sorted(owners)[1:], key_space=SQL_SPACE)  # The first range also holds the catalog.
    cluster.start_serving(nodes)
    ids = {each.address: each.node for each in cluster.nodes()}
    ring = [ids[address] for address in cluster.addresses]

    def is_placed() -> bool:
        moves = [next_move(each, owners.get(each.descriptor.start[1:], 0), ring) for each in cluster.ranges()]
        _request_all(cluster, [each for each in moves if each is not None])
        time.sleep(SETTLE_POLL_SECONDS)
        return not any(moves) and not cluster.request(GetClusterStatus()).active_operators

    wait_for("the ranges to reach their nodes", is_placed, 2 * SETTLE_SECONDS_MAX)


def range_owners(tables: Sequence[Table], nodes: int, size: Size) -> Mapping[bytes, int]:
    """Return the first key of each range, with the position of its leader among the nodes."""
    owners = {}
    for table in tables:
        count = size.items if table.name == "item" else size.warehouses
        for index_id in (PRIMARY_INDEX_ID, *(each.id for each in table.indexes)):
            for position in range(nodes):
                owners[index_prefix(table.storage_id, index_id) + encode_value(position * count // nodes + 1)] = (
                    position
                )
    return owners


def next_move(status: RangeStatus, owner: int, ring: Sequence[int]) -> MoveReplica | MoveLeader | None:
    """Return the next step towards a range's place, or None if it is there."""
    wanted = [ring[(owner + offset) % len(ring)] for offset in range(min(REPLICAS, (len(ring) - 1) | 1))]
    group_id, voters = status.descriptor.group_id, {each.node for each in status.descriptor.replicas if each.is_voter}
    missing, surplus = [node for node in wanted if node not in voters], sorted(voters.difference(wanted))
    if missing and surplus:
        return MoveReplica(group_id, surplus[0], missing[0])
    return MoveLeader(group_id, wanted[0]) if missing or status.leader != wanted[0] else None


def _request_all(cluster: ProcessCluster, moves: Sequence[MoveReplica | MoveLeader]) -> None:
    """Request the moves at once, so that the scheduler sees no imbalance in between. Refusals are ignored."""

    def request(database: KvDatabase) -> Coro[None]:
        yield from Gather(tuple(database.router.call_pd(each, SETTLE_SECONDS_MAX) for each in moves))

    if moves:
        cluster.run(request)
