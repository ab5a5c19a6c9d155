"""`argosy bench policy`: the scheduling decisions for a large cluster in which one node dies.

No nodes run. A model feeds a `ClusterView` to `ranges/placement/scheduler/policy.py`, and counts time in scheduling
rounds. As under the real operator controller, each operator takes some rounds and is followed by a cooldown.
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
from argosy.ranges.base.locality import Locality
from argosy.ranges.placement.protocol.admin import MoveLeader
from argosy.ranges.placement.protocol.config import COOLDOWN_SECONDS, SCHEDULE_INTERVAL_SECONDS
from argosy.ranges.placement.protocol.messages import ClusterSettings
from argosy.ranges.placement.scheduler.cluster_view import ClusterView
from argosy.ranges.placement.scheduler.nodes.view import NodeView
from argosy.ranges.placement.scheduler.operators import ChangeReplicas, Operator
from argosy.ranges.placement.scheduler.placement_index import Placement
from argosy.ranges.placement.scheduler.policy import schedule
from argosy.ranges.placement.scheduler.range_info import RangeStats

REPLICAS = 3
PERMUTATIONS = 4  # Each permutation gives a node two partners.
RANGE_BYTES = 12 << 20  # Two ranges of this size are too large to merge.
NODES_PER_HOST = 2  # Applies to the half of the nodes that have a host label.
CHANGE_ROUNDS = 4  # Rounds to add a learner, catch it up and promote it.
COOLDOWN_ROUNDS = int(COOLDOWN_SECONDS / SCHEDULE_INTERVAL_SECONDS)
IDLE_ROUNDS = 100
ROUNDS_MAX = 100_000
SILENT_SECONDS = 1e6
PROGRESS_INTERVAL_SECONDS = 2.0
SEED = 1


class PlacementModel:
    """A model of nodes, ranges and running operators. Each `step` is one scheduling round."""

    def __init__(self, nodes: int, ranges: int, mixed: bool) -> None:
        self.cluster_view = ClusterView(ClusterSettings(replicas=REPLICAS))
        self.now = 1e4
        self.node_views = {
            node: NodeView(node, Locality(host=_host_label(node, nodes)), "up", 0.0) for node in range(1, nodes + 1)
        }
        self.round_seconds: list[float] = []
        self.operator_count = 0
        self._due: defaultdict[int, list[tuple[Operator, bool]]] = defaultdict(list)
        self._terms: Counter[int] = Counter()
        self._rng = random.Random(SEED)
        self._advance_time()
        placements = self._random_placements() if mixed else self._copyset_placements()
        self.cluster_view.fixed_pd_voters = REPLICAS  # The model starts settled, with groups of one size.
        self.cluster_view.set_members(PD_GROUP_ID, next(placements))
        for group_id in range(1, ranges + 1):
            voters = next(placements)
            self.cluster_view.set_members(group_id, voters)
            self._set_leader(group_id, self._rng.choice(voters))
            self.cluster_view.set_left_neighbor(group_id, group_id - 1)

    def kill(self, node: int) -> None:
        """Make a node miss heartbeats for long enough to count as dead, and elect new leaders for its ranges."""
        self.node_views[node] = NodeView(node, self.node_views[node].locality, "up", SILENT_SECONDS)
        for group_id in range(len(self.cluster_view)):
            placement = self.cluster_view.placement(group_id)
            if placement is not None and placement.leader == node:
                self._set_leader(group_id, self._rng.choice([each for each in placement.voters if each != node]))

    def step(self) -> int:
        """Run one scheduling round and advance the operators. Returns 0 only if none is new, running or in cooldown."""
        self._advance_time()
        # Scheduling only computes, so CPU time measures it without the noise of other processes.
        started = time.process_time()
        moves = tuple(schedule(self.cluster_view))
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
        """Raise BenchFailed unless every group is fully replicated, on distinct hosts, and not on the `dead` node."""
        self.cluster_view.check()
        for placement in self.cluster_view.groups_by_placement:
            hosts = {self.node_views[node].locality.host or str(node) for node in placement.voters}
            if (
                len(placement.voters) != REPLICAS
                or len(hosts) != REPLICAS
                or dead in placement.voters
                or placement.learners
            ):
                raise BenchFailed(f"a range ended with the invalid placement {placement}")

    def counts(self) -> tuple[Counter[int], Counter[int], int]:
        """Return the replica and leader counts by node, and the largest number of partners of any node."""
        replicas: Counter[int] = Counter()
        leaders: Counter[int] = Counter()
        partners: defaultdict[int, set[int]] = defaultdict(set)
        for placement, members in self.cluster_view.groups_by_placement.items():
            leaders[placement.leader] += len(members)
            for node in placement.voters:
                replicas[node] += len(members)
                partners[node].update(placement.voters)
        return replicas, leaders, max(len(each) - 1 for each in partners.values())

    def _advance_time(self) -> None:
        self.now += SCHEDULE_INTERVAL_SECONDS
        self.cluster_view.update_nodes(self.node_views, self.now)

    def _copyset_placements(self) -> Iterator[tuple[int, ...]]:
        """Yield placements from a few copysets, which give each node few partners."""
        copysets: list[tuple[int, ...]] = []
        while len(copysets) < PERMUTATIONS * (len(self.node_views) // REPLICAS):
            permutation = self._rng.sample(sorted(self.node_views), len(self.node_views))
            triples = [tuple(permutation[first : first + REPLICAS]) for first in range(0, len(permutation), REPLICAS)]
            complete = [each for each in triples if len(each) == REPLICAS]
            copysets += complete if all(map(self._on_distinct_hosts, complete)) else []
        while True:
            yield from copysets

    def _random_placements(self) -> Iterator[tuple[int, ...]]:
        """Yield random placements, so that nearly every range has a different one."""
        nodes = sorted(self.node_views)
        while True:
            voters = tuple(self._rng.sample(nodes, REPLICAS))
            if self._on_distinct_hosts(voters):
                yield voters

    def _on_distinct_hosts(self, voters: tuple[int, ...]) -> bool:
        return len({self.node_views[node].locality.host or str(node) for node in voters}) == len(voters)

    def _set_leader(self, group_id: int, node: int) -> None:
        self._terms[group_id] += 1
        self.cluster_view.update_stats(group_id, RangeStats(self._terms[group_id], node, RANGE_BYTES, 0))

    def _target_placement(self, operator: Operator) -> Placement | None:
        placement = self.cluster_view.placement(operator.group_id)
        if placement is None or not isinstance(operator, (ChangeReplicas, MoveLeader)):
            raise BenchFailed(f"the scheduler proposed the unnecessary operator {operator}")
        if isinstance(operator, MoveLeader):
            return placement._replace(leader=operator.node)
        return Placement(operator.voters, (), placement.leader if placement.leader in operator.voters else 0)

    def _apply(self, operator: Operator) -> None:
        placement = self.cluster_view.placement(operator.group_id)
        if isinstance(operator, ChangeReplicas) and placement is not None:
            self.cluster_view.set_members(operator.group_id, operator.voters)
            if placement.leader not in operator.voters:
                staying = [node for node in operator.voters if node in placement.voters]
                self._set_leader(operator.group_id, (staying or operator.voters)[0])
        elif isinstance(operator, MoveLeader):
            self._set_leader(operator.group_id, operator.node)
        self.cluster_view.end_operator(operator.group_id, done=True)


def run(nodes: int, ranges: int, mixed: bool) -> list[dict[str, Any]]:
    """Return one row for the initial balancing and one for the recovery from a node's death."""
    model = PlacementModel(nodes, ranges, mixed)
    rows = [_run_until_settled(model, "spread", 0)]
    dead = nodes // 2
    model.kill(dead)
    rows.append(_run_until_settled(model, "death", dead))
    return [{"peer": "argosy", "nodes": nodes, "ranges": ranges, **row} for row in rows]


def _run_until_settled(model: PlacementModel, operation: str, dead: int) -> dict[str, Any]:
    """Run rounds until no work remains, then `IDLE_ROUNDS` more to check that the placement is stable."""
    model.round_seconds, model.operator_count = [], 0
    reported_at = time.monotonic()
    while model.step():
        if len(model.round_seconds) >= ROUNDS_MAX:
            raise BenchFailed(f"the scheduler did not converge within {ROUNDS_MAX} rounds")
        if time.monotonic() - reported_at >= PROGRESS_INTERVAL_SECONDS:
            reported_at = time.monotonic()
            print(
                f"{operation}: {len(model.round_seconds)} rounds, {model.operator_count} moves",
                file=sys.stderr,
                flush=True,
            )
    active_round_seconds, moves = model.round_seconds, model.operator_count
    model.round_seconds = []
    for _ in range(IDLE_ROUNDS):
        if model.step():
            raise BenchFailed("the scheduler proposed a move after it had converged")
    model.check(dead)
    replicas, leaders, partners = model.counts()
    live_nodes = [node for node in sorted(model.node_views) if node != dead]
    return {
        "operation": operation,
        "placements": len(model.cluster_view.groups_by_placement),
        "rounds": len(active_round_seconds),
        "moves": moves,
        "slowest_round_ms": round(max(active_round_seconds) * 1e3, 2),
        "median_round_ms": round(median(active_round_seconds) * 1e3, 2),
        "quiet_round_ms": round(median(model.round_seconds) * 1e3, 3),
        "replicas_per_node": [min(replicas[node] for node in live_nodes), max(replicas[node] for node in live_nodes)],
        "leaders_per_node": [min(leaders[node] for node in live_nodes), max(leaders[node] for node in live_nodes)],
        "partners_max": partners,
    }


def _host_label(node: int, nodes: int) -> str:
    """Return a node's host label. The first half of the nodes share hosts, and the others have no label."""
    return f"host {node // NODES_PER_HOST}" if node <= nodes // 2 else ""
