"""Generated clusters on which every operator is checked against the order of the goals (rules GO1 and GO4).

The measures share no code with the scheduler.
"""

from dataclasses import replace
from itertools import combinations
from random import Random

from argosy.ranges.base.locality import Locality
from argosy.ranges.placement.protocol.conditions import NodeVitals, Sickness
from argosy.ranges.placement.protocol.config import HEAVY_RANGE_COST, OPERATOR_BUDGET
from argosy.ranges.placement.scheduler.goals import Goal, Reason
from argosy.ranges.placement.scheduler.nodes.view import NodeView
from argosy.ranges.placement.scheduler.operators import ChangeReplicas
from argosy.ranges.placement.scheduler.policy import schedule
from argosy.ranges.placement.scheduler.topology import Policy
from argosy.testing.checkers.history import Violation
from tests.ranges.support.scheduler_harness import SchedulerHarness

DISK = 1 << 40
HEAVY = 8 << 20


def require(condition, problem, *evidence) -> None:
    if not condition:
        raise Violation(f"{problem}: {evidence}")


class GoalCluster(SchedulerHarness):
    """Nodes in (region, zone) sites. A heavy copy runs until `finish_copies`, and other operators end at once."""

    def __init__(self, sites):
        super().__init__()
        self.full = set()
        localities = {node: Locality(*site) for node, site in enumerate(sites, 1)}
        nodes = {node: NodeView(node, each, "up", 0.0, labels=each.labels()) for node, each in localities.items()}
        self.cluster_view.update_nodes(nodes, 0.0)

    def change(self, node, **fields):
        view = self.cluster_view
        view.update_nodes({**view.nodes, node: replace(view.nodes[node], **fields)}, view.now)

    def fill(self, node, room=DISK // 10):
        self.full.add(node)
        self.change(node, vitals=NodeVitals(DISK, DISK - room, room, 0, room, node))

    def sicken(self, node):
        self.cluster_view.sick_list.restricted[node] = Sickness(node, "slow disk", "")

    def spare(self, voters):
        return sum(map(self.is_live, voters)) - len(voters) // 2 - 1

    def defects(self, voters, policy):
        """Return how far the voters are from each goal but that of balance."""
        sites = [self.cluster_view.nodes[node].locality for node in voters]
        pairs = list(combinations(sites, 2))
        return [
            sum(not set(policy.required) <= set(each.labels()) for each in sites),
            (sum(one.region == other.region for one, other in pairs), sum(one == other for one, other in pairs)),
            len(self.full.intersection(voters)),
            len(self.cluster_view.sick_list.restricted.keys() & voters),
            not set(policy.preferences) & set(sites),
        ]

    def check_change(self, placement, voters, reason):
        evidence = placement, voters, reason
        least = min(self.spare(placement.voters), (placement.policy.replicas or 3) // 2)
        require(self.spare(voters) >= least, "a change lowers the fault tolerance", *evidence)
        before, after = (self.defects(each, placement.policy) for each in (placement.voters, voters))
        require(after[0] <= before[0], "a replica leaves its labels", *evidence)
        if reason is not Reason.REPAIR:
            require(after[: reason.goal] <= before[: reason.goal], "a change sets back an earlier goal", *evidence)

    def step(self):
        view = self.cluster_view
        running = view.copies.copy()
        planned = schedule(view)
        self.cancelled = sorted(view.cancelled)
        for group_id in self.cancelled:
            require(running[group_id] is not Reason.REPAIR, "a repair is cancelled", group_id)
            view.end_operator(group_id, done=False)
            view.release(group_id)
        for operator, (reason, _) in planned.items():
            placement = view.placement(operator.group_id)
            if isinstance(operator, ChangeReplicas):
                self.check_change(placement, operator.voters, reason)
                if view.size(operator.group_id) and set(operator.voters) - set(placement.voters):
                    view.begin_operator(operator.group_id, placement.with_voters(operator.voters), operator)
                    view.copies[operator.group_id] = reason
                    continue
            self.execute(operator)
        require(len(view.copies) * HEAVY_RANGE_COST <= OPERATOR_BUDGET, "too many copies run", view.copies)
        view.check()
        return (*planned, *self.cancelled)

    def finish_copies(self):
        view = self.cluster_view
        for group_id, operator in list(view.operators.items()):
            if self.spare(operator.voters) >= 0:
                self.execute(operator)
            view.end_operator(group_id, done=True)
            view.release(group_id)

    def possible_targets(self, placement):
        required = set(placement.policy.required)
        up = [
            node
            for node, each in self.cluster_view.nodes.items()
            if each.state == "up" and required <= set(each.labels)
        ]
        return [node for node in up if self.is_live(node) and node not in placement.voters]

    def check_no_repair_waits(self):
        """Check that only other repairs hold up that of a heavy range, and nothing that of an empty one."""
        view = self.cluster_view
        is_saturated = list(view.copies.values()).count(Reason.REPAIR) * HEAVY_RANGE_COST >= OPERATOR_BUDGET
        for group_id in range(1, self.next_group_id):
            placement = view.target_placements.get(group_id) or view.placement(group_id)
            is_needed = any(view.nodes[node].state == "leaving" for node in placement.voters)
            is_possible = all(map(self.is_live, placement.voters)) and self.possible_targets(placement)
            if is_needed and is_possible and view.copies.get(group_id) is not Reason.REPAIR:
                require(is_saturated and view.size(group_id), "a repair waits", placement, view.copies)

    def check_full_nodes_have_shed(self):
        view = self.cluster_view
        for group_id in filter(view.size, range(1, self.next_group_id)):
            placement = view.placement(group_id)
            voters, policy = set(placement.voters), placement.policy
            is_well = all(self.is_live(node) and view.nodes[node].state == "up" for node in voters)
            if not is_well or len(voters) != (policy.replicas or 3):
                continue
            for target in set(self.possible_targets(placement)) - view.sick_list.restricted.keys():
                for source in voters & self.full:
                    after = self.defects(voters ^ {source, target}, policy)[: Goal.ROOM]
                    require(after >= self.defects(voters, policy)[: Goal.ROOM], "a full node keeps", placement)

    def settle(self):
        for _ in range(100):
            self.finish_copies()
            if not self.step():
                return
        raise Violation("the scheduler does not come to rest")


def competing_goals(seed: int) -> None:
    """Change the rules, and let nodes fail, fill and fall sick while the copies for those rules run."""
    rng = Random(seed)
    sites = [(rng.choice(("eu", "us")), rng.choice("abcd")) for _ in range(rng.randint(6, 10))]
    cluster = GoalCluster(sites)
    nodes = list(cluster.cluster_view.nodes)
    for _ in range(24):
        cluster.add_ranges(1, *rng.sample(nodes, 3), size=rng.choice((0, HEAVY, HEAVY)))
    faults = [
        cluster.fill,
        cluster.sicken,
        lambda node: cluster.change(node, silent_seconds=rng.choice((10.0, 10.0, 1e6))),
        lambda node: cluster.change(node, state="draining"),
        *[lambda node: cluster.change(node, state="leaving")] * 2,
    ]
    for fault in rng.sample(faults, 5):
        required = rng.choice(((), (), (("region", rng.choice(sites)[0]),)))
        preferred = rng.choice(nodes)
        policy = Policy(rng.choice((0, 3, 5)), required, (Locality(*sites[preferred - 1]),) * rng.choice((0, 1, 1)))
        for group_id in rng.sample(range(1, 25), 16):
            cluster.cluster_view.set_policy(group_id, policy)
        cluster.step()
        fault(rng.choice((preferred, rng.choice(nodes))))
        cluster.run_until_stable(100)
        cluster.check_no_repair_waits()
        cluster.settle()
        cluster.check_full_nodes_have_shed()


def shrinking_range(seed: int) -> None:
    """Go from five replicas to three beside a silent voter. The range drops it, or waits if it is needed."""
    for leaving, count in (((), 3), (Random(seed).sample(range(1, 5), 2), 5)):
        cluster = GoalCluster([("eu", zone) for zone in "aabbc"])
        cluster.add_ranges(1, 1, 2, 3, 4, 5)
        cluster.change(5, silent_seconds=10.0)
        for node in leaving:
            cluster.change(node, state="leaving")
        cluster.settle()
        voters = cluster.cluster_view.placement(1).voters
        require(len(voters) == count and cluster.spare(voters) == 1, "the wrong voters remain", voters)


def full_preferred_node(seed: int) -> None:
    """Fill the only node where leaders are preferred. It sheds its replica, and does not get it back."""
    cluster = GoalCluster([("eu", zone) for zone in "abcd"])
    cluster.add_ranges(1, 1, *Random(seed).sample((2, 3, 4), 2), size=HEAVY)
    cluster.cluster_view.set_policy(1, Policy(preferences=(Locality("eu", "a"),)))
    cluster.fill(1)
    cluster.settle()
    cluster.check_full_nodes_have_shed()
    cluster.change(2, state="draining")  # The full node is now the only one that could take its place.
    cluster.settle()


SCENARIOS = {each.__name__: each for each in (competing_goals, shrinking_range, full_preferred_node)}
