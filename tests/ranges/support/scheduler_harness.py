"""A model cluster for scheduler tests: a cluster view in which operators succeed immediately."""

from collections import Counter

from argosy.node.base.config import PD_GROUP_ID
from argosy.ranges.base.locality import Locality, parse_locality
from argosy.ranges.placement.protocol.admin import MoveLeader
from argosy.ranges.placement.protocol.messages import ClusterSettings
from argosy.ranges.placement.scheduler.cluster_view import ClusterView
from argosy.ranges.placement.scheduler.nodes.view import NodeView
from argosy.ranges.placement.scheduler.operators import ChangeReplicas, MergeRanges, Operator
from argosy.ranges.placement.scheduler.policy import schedule
from argosy.ranges.placement.scheduler.range_info import RangeStats


def _locality(text: str) -> Locality:
    """Parse labels such as `zone=a,host=b`, or the bare name of a host."""
    return parse_locality(text) if "=" in text else Locality(host=text)


class SchedulerHarness:
    """A set of nodes and ranges. `step` runs one scheduling round and executes its operators."""

    def __init__(self, nodes: int = 0, settings: ClusterSettings | None = None, hosts: tuple[str, ...] = ()) -> None:
        self.cluster_view = ClusterView(settings or ClusterSettings())
        self.terms: Counter[int] = Counter()
        self.next_group_id = 1
        for node in range(1, nodes + 1):
            self.set_node(node, hosts[node - 1] if hosts else "")

    def set_node(
        self, node: int, host: str = "", state: str = "up", silent_seconds: float = 0.0, write_stall_reason: str = ""
    ) -> None:
        self.cluster_view.update_nodes(
            {
                **self.cluster_view.nodes,
                node: NodeView(node, _locality(host), state, silent_seconds, write_stall_reason),
            },
            self.cluster_view.now,
        )

    def set_state(self, node: int, state: str) -> None:
        self.set_node(
            node, str(self.cluster_view.nodes[node].locality), state, self.cluster_view.nodes[node].silent_seconds
        )

    def kill(self, node: int) -> None:
        """Make a node miss heartbeats until it counts as dead, and elect new leaders for its groups."""
        self.set_node(node, str(self.cluster_view.nodes[node].locality), self.cluster_view.nodes[node].state, 1e6)
        for placement, groups in list(self.cluster_view.groups_by_placement.items()):
            live = [each for each in placement.voters if self.is_live(each)]
            if placement.leader == node and live:
                for group_id in list(groups):
                    self.set_leader(group_id, live[group_id % len(live)])

    def is_live(self, node: int) -> bool:
        return self.cluster_view.nodes[node].silent_seconds < 3

    def add_ranges(self, count: int, *voters: int, leader: int = 0, size: int = 0) -> None:
        for _ in range(count):
            self.add_range(self.next_group_id, *voters, leader=leader, size=size)
            self.next_group_id += 1

    def add_range(
        self, group_id: int, *voters: int, leader: int = 0, size: int = 0, learners: tuple[int, ...] = ()
    ) -> None:
        self.cluster_view.set_members(group_id, voters, learners)
        self.set_leader(group_id, leader or voters[0], size)

    def set_leader(self, group_id: int, node: int, size: int | None = None) -> None:
        self.terms[group_id] += 1
        size = self.cluster_view.stats(group_id).size if size is None else size
        self.cluster_view.update_stats(group_id, RangeStats(self.terms[group_id], node, size, 0))

    def step(self) -> tuple[Operator, ...]:
        operators = tuple(schedule(self.cluster_view))
        assert len({operator.group_id for operator in operators}) == len(operators), (
            "a group must have at most one operator at a time"
        )
        for operator in operators:
            self.execute(operator)
        self.cluster_view.check()
        return operators

    def execute(self, operator: Operator) -> None:
        placement = self.cluster_view.placement(operator.group_id)
        assert placement is not None
        if isinstance(operator, ChangeReplicas):
            self.cluster_view.set_members(operator.group_id, operator.voters)
            if placement.leader not in operator.voters:
                live = [node for node in operator.voters if self.is_live(node)]
                self.set_leader(operator.group_id, live[0])
        elif isinstance(operator, MoveLeader):
            assert operator.node in placement.voters, "only a voter may lead"
            self.set_leader(operator.group_id, operator.node)
        elif isinstance(operator, MergeRanges):
            size = self.cluster_view.stats(operator.group_id).size + self.cluster_view.stats(operator.left).size
            self.cluster_view.remove(operator.group_id)
            self.set_leader(operator.left, self.cluster_view.stats(operator.left).leader, size)
        else:
            half = self.cluster_view.stats(operator.group_id).size // 2
            self.set_leader(operator.group_id, placement.leader, half)
            self.add_range(self.next_group_id, *placement.voters, leader=placement.leader, size=half)
            self.next_group_id += 1

    def run_until_stable(self, max_steps: int = 1000) -> list[Operator]:
        executed: list[Operator] = []
        for _ in range(max_steps):
            operators = self.step()
            if not operators:
                return executed
            executed += operators
        raise AssertionError(f"not stable after {max_steps} scheduling rounds: {operators}")

    def replica_counts(self) -> Counter[int]:
        counts: Counter[int] = Counter()
        for placement, groups in self.cluster_view.groups_by_placement.items():
            for node in placement.voters:
                counts[node] += len(groups - {PD_GROUP_ID})
        return counts

    def leader_counts(self) -> Counter[int]:
        counts: Counter[int] = Counter()
        for placement, groups in self.cluster_view.groups_by_placement.items():
            counts[placement.leader] += len(groups - {PD_GROUP_ID})
        return counts

    def partners(self) -> dict[int, set[int]]:
        partners: dict[int, set[int]] = {}
        for placement in self.cluster_view.groups_by_placement:
            for node in placement.voters:
                partners.setdefault(node, set()).update(set(placement.voters) - {node})
        return partners
