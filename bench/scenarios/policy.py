"""`bench policy`: placement decisions of a large cluster in which a node dies; no node runs, time is counted in rounds.

Owns a picture of many nodes and ranges, and what moves do to it: each is under way for some rounds, then its range
rests, as with the driver. Does not own what is decided (ranges/placement/scheduler/policy.py). Read next:
ranges/placement/scheduler/cluster_view.py.
"""

import random
import sys
import time
from collections import Counter, defaultdict
from collections.abc import Iterator
from statistics import median
from typing import Any

from argosy.bench.results.errors import BenchFailed
from argosy.node.base.config import PD_GROUP_ID
from argosy.ranges.placement.protocol.admin import MoveLeader
from argosy.ranges.placement.protocol.config import COOLDOWN_SECONDS, SCHEDULE_INTERVAL_SECONDS
from argosy.ranges.placement.protocol.messages import ClusterSettings
from argosy.ranges.placement.scheduler.cluster_view import ClusterView, NodeView
from argosy.ranges.placement.scheduler.operators import ChangeReplicas, Operator
from argosy.ranges.placement.scheduler.placement_index import Placement
from argosy.ranges.placement.scheduler.policy import schedule
from argosy.ranges.placement.scheduler.range_info import RangeStats

REPLICAS = 3
PERMUTATIONS = 4  # each gives a node two partners: as many as the policy wants in all
RANGE_BYTES = 12 << 20  # two of them are too large to merge
NODES_PER_HOST = 2  # of the labelled half of the nodes, so many share a host
CHANGE_ROUNDS = 4  # a learner comes, catches up, and votes
COOLDOWN_ROUNDS = int(COOLDOWN_SECONDS / SCHEDULE_INTERVAL_SECONDS)
IDLE_ROUNDS = 100
ROUNDS_MAX = 100_000
SILENT_SECONDS = 1e6
PROGRESS_INTERVAL_SECONDS = 2.0
SEED = 1


class PlacementModel:
    """Nodes, ranges, and orders that are under way; `step` is one round."""

    def __init__(self, nodes: int, ranges: int, mixed: bool) -> None:
        self.cluster_view = ClusterView(ClusterSettings(replicas=REPLICAS))
        self.now = 1e4
        self.node_views = {node: NodeView(node, _host_label(node, nodes), "up", 0.0) for node in range(1, nodes + 1)}
        self.round_seconds: list[float] = []
        self.operator_count = 0
        self._due: defaultdict[int, list[tuple[Operator, bool]]] = defaultdict(list)
        self._terms: Counter[int] = Counter()
        self._rng = random.Random(SEED)
        self._advance_time()
        placements = self._random_placements() if mixed else self._copyset_placements()
        self.cluster_view.set_members(PD_GROUP_ID, next(placements))
        for group_id in range(1, ranges + 1):
            voters = next(placements)
            self.cluster_view.set_members(group_id, voters)
            self._set_leader(group_id, self._rng.choice(voters))
            self.cluster_view.set_left_neighbor(group_id, group_id - 1)

    def kill(self, node: int) -> None:
        """The node falls silent for longer than the grace; others lead its ranges."""
        self.node_views[node] = NodeView(node, self.node_views[node].host, "up", SILENT_SECONDS)
        for group_id in range(len(self.cluster_view)):
            placement = self.cluster_view.placement(group_id)
            if placement is not None and placement.set_leader == node:
                self._set_leader(group_id, self._rng.choice([each for each in placement.voters if each != node]))

    def step(self) -> int:
        """Decide, and let every order go on by a round; how many were decided, under way or at rest."""
        self._advance_time()
        started = time.process_time()  # a decision only computes: what else this machine does is no part of it
        moves = schedule(self.cluster_view)
        self.round_seconds.append(time.process_time() - started)
        self.operator_count += len(moves)
        rounds = len(self.round_seconds)
        for operator in moves:
            self.cluster_view.begin_operator(operator.group_id, self._target_placement(operator))
            self._due[rounds + (CHANGE_ROUNDS if isinstance(operator, ChangeReplicas) else 1)].append((operator, False))
        due = self._due.pop(rounds, [])
        for operator, cooled_down in due:
            if cooled_down:
                self.cluster_view.release(operator.group_id)
            else:
                self._apply(operator)
                self._due[rounds + COOLDOWN_ROUNDS].append((operator, True))
        return len(moves) + len(due) + len(self._due)

    def check(self, dead: int) -> None:
        """Raises BenchFailed unless each group is whole, off the dead node, on hosts of its own."""
        self.cluster_view.check()
        for placement in self.cluster_view.groups_by_placement:
            hosts = {self.node_views[node].host or str(node) for node in placement.voters}
            if (
                len(placement.voters) != REPLICAS
                or len(hosts) != REPLICAS
                or dead in placement.voters
                or placement.learners
            ):
                raise BenchFailed(f"a range ends on {placement}, which is not what is wanted")

    def counts(self) -> tuple[Counter[int], Counter[int], int]:
        """Replicas and leaders by node, and the largest number of partners that a node has."""
        replicas: Counter[int] = Counter()
        leaders: Counter[int] = Counter()
        partners: defaultdict[int, set[int]] = defaultdict(set)
        for placement, members in self.cluster_view.groups_by_placement.items():
            leaders[placement.set_leader] += len(members)
            for node in placement.voters:
                replicas[node] += len(members)
                partners[node].update(placement.voters)
        return replicas, leaders, max(len(each) - 1 for each in partners.values())

    def _advance_time(self) -> None:
        self.now += SCHEDULE_INTERVAL_SECONDS
        self.cluster_view.update_nodes(self.node_views, self.now)

    def _copyset_placements(self) -> Iterator[tuple[int, ...]]:
        """Few partners for each node, as the policy wants it (copysets)."""
        found: list[tuple[int, ...]] = []
        while len(found) < PERMUTATIONS * (len(self.node_views) // REPLICAS):
            left = self._rng.sample(sorted(self.node_views), len(self.node_views))
            triples = [tuple(left[first : first + REPLICAS]) for first in range(0, len(left), REPLICAS)]
            whole = [each for each in triples if len(each) == REPLICAS]
            found += whole if all(map(self._on_distinct_hosts, whole)) else []
        while True:
            yield from found

    def _random_placements(self) -> Iterator[tuple[int, ...]]:
        """Any nodes with any others: nearly as many different placements as ranges."""
        nodes = sorted(self.node_views)
        while True:
            voters = tuple(self._rng.sample(nodes, REPLICAS))
            if self._on_distinct_hosts(voters):
                yield voters

    def _on_distinct_hosts(self, voters: tuple[int, ...]) -> bool:
        return len({self.node_views[node].host or str(node) for node in voters}) == len(voters)

    def _set_leader(self, group_id: int, node: int) -> None:
        self._terms[group_id] += 1
        self.cluster_view.update_stats(group_id, RangeStats(self._terms[group_id], node, RANGE_BYTES, 0))

    def _target_placement(self, operator: Operator) -> Placement | None:
        placement = self.cluster_view.placement(operator.group_id)
        if placement is None or not isinstance(operator, ChangeReplicas | MoveLeader):
            raise BenchFailed(f"{operator} is decided, of which there is no need")
        if isinstance(operator, MoveLeader):
            return placement._replace(set_leader=operator.node)
        return Placement(operator.voters, (), placement.set_leader if placement.set_leader in operator.voters else 0)

    def _apply(self, operator: Operator) -> None:
        placement = self.cluster_view.placement(operator.group_id)
        if isinstance(operator, ChangeReplicas) and placement is not None:
            self.cluster_view.set_members(operator.group_id, operator.voters)
            if placement.set_leader not in operator.voters:
                self._set_leader(operator.group_id, next(node for node in operator.voters if node in placement.voters))
        elif isinstance(operator, MoveLeader):
            self._set_leader(operator.group_id, operator.node)
        self.cluster_view.end_operator(operator.group_id, done=True)


def run(nodes: int, ranges: int, mixed: bool) -> list[dict[str, Any]]:
    """A JSON line for the cluster before the death, one for what follows it."""
    model = PlacementModel(nodes, ranges, mixed)
    rows = [_run_until_settled(model, "spread", 0)]
    dead = nodes // 2
    model.kill(dead)
    rows.append(_run_until_settled(model, "death", dead))
    return [{"peer": "argosy", "nodes": nodes, "ranges": ranges, **row} for row in rows]


def _run_until_settled(model: PlacementModel, operation: str, dead: int) -> dict[str, Any]:
    """Rounds until nothing is to be done, then as many again to see that it stays so."""
    model.round_seconds, model.operator_count = [], 0
    reported_at = time.monotonic()
    while model.step():
        if len(model.round_seconds) >= ROUNDS_MAX:
            raise BenchFailed(f"moves have not come to an end after {ROUNDS_MAX} rounds")
        if time.monotonic() - reported_at >= PROGRESS_INTERVAL_SECONDS:
            reported_at = time.monotonic()
            print(
                f"{operation}: {len(model.round_seconds)} rounds, {model.operator_count} moves",
                file=sys.stderr,
                flush=True,
            )
    busy, moves = model.round_seconds, model.operator_count
    model.round_seconds = []
    for _ in range(IDLE_ROUNDS):
        if model.step():
            raise BenchFailed("something moves although all was done")
    model.check(dead)
    replicas, leaders, partners = model.counts()
    living = [node for node in sorted(model.node_views) if node != dead]
    return {
        "operation": operation,
        "placements": len(model.cluster_view.groups_by_placement),
        "rounds": len(busy),
        "moves": moves,
        "slowest_round_ms": round(max(busy) * 1e3, 2),
        "median_round_ms": round(median(busy) * 1e3, 2),
        "quiet_round_ms": round(median(model.round_seconds) * 1e3, 3),
        "replicas_per_node": [min(replicas[node] for node in living), max(replicas[node] for node in living)],
        "leaders_per_node": [min(leaders[node] for node in living), max(leaders[node] for node in living)],
        "partners_max": partners,
    }


def _host_label(node: int, nodes: int) -> str:
    """Half of the nodes share hosts, the others have no label."""
    return f"host {node // NODES_PER_HOST}" if node <= nodes // 2 else ""
