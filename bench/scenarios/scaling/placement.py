"""Gives every node of a cluster the same number of replicas and of leaders.

The scheduler tolerates small differences. With two ranges per node, one node can then lead three, and would
set the throughput of the whole cluster.
"""

import time
from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from typing import NamedTuple

from argosy.bench.harness.cluster import SETTLE_POLL_SECONDS, SETTLE_SECONDS_MAX, ProcessCluster, wait_for
from argosy.bench.results.errors import BenchFailed
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.placement.protocol.admin import GetClusterStatus, MoveLeader, MoveReplica

IDLE_SECONDS = 1.25  # The scheduler runs once a second, so it has nothing left to do after this long.


class RangePlace(NamedTuple):
    """The leader and the voters of a range."""

    group_id: int
    leader: int
    voters: frozenset[int]


def spread_evenly(cluster: ProcessCluster, ranges: int) -> None:
    """Let the scheduler spread the `ranges` user ranges, and make the last moves by request. Raises BenchFailed."""
    nodes = [each.node for each in cluster.nodes()]
    idle_since = time.monotonic()

    def is_even() -> bool:
        nonlocal idle_since
        places = _places(cluster)
        if len(places) != ranges or not all(each.leader for each in places):
            return False
        if cluster.request(GetClusterStatus()).active_operators:
            idle_since = time.monotonic()
            return False
        moves = evening_moves(places, nodes)
        if moves and time.monotonic() - idle_since < IDLE_SECONDS:
            return False
        for move in moves:
            with suppress(BenchFailed):  # The range may be in its cooldown after another change.
                cluster.request(move)
            idle_since = time.monotonic()
        return not moves

    wait_for("an even placement of the ranges", is_even, 2 * SETTLE_SECONDS_MAX, SETTLE_POLL_SECONDS)


def _places(cluster: ProcessCluster) -> list[RangePlace]:
    return [
        RangePlace(
            status.descriptor.group_id,
            status.leader,
            frozenset(each.node for each in status.descriptor.replicas if each.is_voter),
        )
        for status in cluster.ranges()
        if status.descriptor.end > USER_SPACE
    ]


def evening_moves(places: Sequence[RangePlace], nodes: Sequence[int]) -> list[MoveReplica | MoveLeader]:
    """Return the next moves towards counts that differ by at most one: of replicas first, and then of leaders."""
    replicas = Counter(node for each in places for node in each.voters)
    fullest, emptiest = max(nodes, key=replicas.__getitem__), min(nodes, key=replicas.__getitem__)
    if replicas[fullest] - replicas[emptiest] > 1:
        movable = (each for each in places if fullest in each.voters and emptiest not in each.voters)
        return [MoveReplica(min(movable, key=lambda each: each.leader == fullest).group_id, fullest, emptiest)]
    leaders = Counter(each.leader for each in places)
    busiest = max(nodes, key=leaders.__getitem__)
    # The node that should lead more may share no range with the busiest, so search for a chain of transfers.
    chains: list[tuple[int, list[MoveReplica | MoveLeader]]] = [(busiest, [])]
    for node, chain in chains:
        if leaders[busiest] - leaders[node] > 1:
            return chain
        for place in (each for each in places if each.leader == node):
            unseen = sorted(place.voters.difference(seen for seen, _ in chains))
            chains += [(voter, [*chain, MoveLeader(place.group_id, voter)]) for voter in unseen]
    return []
