"""A model cluster for scheduler tests, in which operators take time and keep their ranges reserved as real ones do."""

from collections import Counter, defaultdict
from collections.abc import Callable
from functools import partial
from random import Random

from argosy.ranges.placement.protocol.admin import MoveLeader
from argosy.ranges.placement.protocol.config import COOLDOWN_SECONDS, OVERLOAD_SECONDS
from argosy.ranges.placement.protocol.messages import ClusterSettings
from argosy.ranges.placement.scheduler.goals import Reason
from argosy.ranges.placement.scheduler.operators import ChangeReplicas, MoveByLoad, Operator, SplitByLoad
from argosy.ranges.placement.scheduler.placement_index import Placement
from argosy.ranges.placement.scheduler.policy import schedule
from tests.ranges.support.scheduler_harness import SchedulerHarness

CAPACITY = 1000  # the work at which a node is saturated
FOLLOWER_FRACTION = 0.4
MOVE_SECONDS_MAX = 4


class TimedScheduler(SchedulerHarness):
    """Nodes and ranges with a steady `work`, scheduled once a second. No range has a split key.

    `copies` counts the new replicas, and `transfers` the moves of only a leader. `returns` lists each (group, node) for
    which a replica came back to a node that it had left. `team_copies` are the copies that only gather a range.
    """

    def __init__(self, nodes: int, balance_load: bool, rng: Random, hosts: tuple[str, ...] = ()) -> None:
        super().__init__(nodes, ClusterSettings(balance_load=balance_load), hosts)
        self.work: dict[int, float] = {}
        self.copies = self.team_copies = self.transfers = 0
        self.returns: list[tuple[int, int]] = []
        self._left: set[tuple[int, int]] = set()
        self._rng = rng
        self._due: defaultdict[float, list[Callable[[], None]]] = defaultdict(list)

    def settle(self, seconds_max: int = 600) -> None:
        """Run until nothing has been planned or reserved for longer than an overload takes to be noticed."""
        quiet_seconds = 0
        for _ in range(seconds_max):
            self._run_second()
            quiet_seconds = 0 if self.cluster_view.target_placements else quiet_seconds + 1
            if quiet_seconds > 2 * OVERLOAD_SECONDS:
                self.cluster_view.check()
                return
        raise AssertionError(f"still moving after {seconds_max} s: {self.cluster_view.target_placements}")

    def begin(self, operator: Operator) -> None:
        """Start an operator, as the scheduler or an admin request does."""
        view, group_id = self.cluster_view, operator.group_id
        target = placement = view.placement(group_id)
        if isinstance(operator, ChangeReplicas):
            target = placement.with_voters(operator.voters)
        elif isinstance(operator, MoveByLoad):
            target = Placement(operator.voters, (), operator.leader)
        elif isinstance(operator, MoveLeader):
            target = placement._replace(leader=operator.node)
        else:
            assert isinstance(operator, SplitByLoad)
            view.load.record_no_split_key(group_id, None)
        view.begin_operator(group_id, target, operator)
        added = set(target.voters) - set(placement.voters)
        view.set_members(group_id, placement.voters, tuple(added))
        self.copies += len(added)
        self.transfers += not added and target != placement
        self.returns += [(group_id, node) for node in added if (group_id, node) in self._left]
        self._left |= {(group_id, node) for node in placement.voters if node not in target.voters}
        seconds = self._rng.randint(1, MOVE_SECONDS_MAX) if added else 1
        self._due[view.now + seconds].append(partial(self._finish, group_id, placement, target))

    def _finish(self, group_id: int, placement: Placement, target: Placement) -> None:
        view = self.cluster_view
        view.set_members(group_id, target.voters)
        staying = [node for node in target.voters if node in placement.voters]
        self.set_leader(group_id, target.leader or self._rng.choice(staying or target.voters))
        view.end_operator(group_id, done=True)
        self._due[view.now + COOLDOWN_SECONDS].append(partial(view.release, group_id))

    def _run_second(self) -> None:
        view = self.cluster_view
        view.update_nodes(view.nodes, view.now + 1)
        for action in self._due.pop(view.now, ()):
            action()
        self._report_load()
        view.observe_load()
        for operator, (reason, _) in schedule(view).items():
            copies = self.copies
            self.begin(operator)
            self.team_copies += self.copies - copies if reason is Reason.TEAMS else 0

    def _report_load(self) -> None:
        view = self.cluster_view
        by_node: Counter[int] = Counter()
        for group_id, work in self.work.items():
            placement, stats = view.placement(group_id), view.stats(group_id)
            if not stats.work:
                view.update_stats(group_id, stats._replace(work=int(work), follower_work=int(work * FOLLOWER_FRACTION)))
            for node in placement.voters:
                by_node[node] += work if node == placement.leader else work * FOLLOWER_FRACTION
        for node in view.nodes:
            view.load.set_node(node, min(100, int(100 * by_node[node] / CAPACITY)), 0)
