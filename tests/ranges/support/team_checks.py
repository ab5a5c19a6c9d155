"""Generated clusters of any size, in which ranges gather in teams while every move is checked against the goals."""

from collections import Counter
from functools import partial
from itertools import combinations
from random import Random

from argosy.node.base.config import PD_GROUP_ID
from argosy.ranges.base.locality import Locality
from argosy.ranges.placement.protocol.config import REPLICA_TOLERANCE_PERCENT, SETTLED_SECONDS
from argosy.ranges.placement.protocol.messages import NEW_CLUSTER_SETTINGS
from argosy.ranges.placement.scheduler.goals import Reason
from argosy.ranges.placement.scheduler.topology import Policy
from tests.ranges.support.goal_checks import HEAVY, GoalCluster, require

RANGES_PER_NODE = 21  # Balancing then tolerates a difference of three replicas.


class TeamCluster(GoalCluster):
    """A `GoalCluster` with the settings of a new cluster. `moves` counts the changes of voters by reason."""

    def __init__(self, sites, cores=1):
        super().__init__([site for site in sites for _ in range(cores)])
        self.cluster_view.update_settings(NEW_CLUSTER_SETTINGS)
        self.cluster_view.check = lambda: None  # It visits every range, so only `rest` calls it.
        for node in self.cluster_view.nodes if cores > 1 else ():
            self.change(node, first_store=node - (node - 1) % cores)
        self.moves = Counter()

    def scatter(self, rng, sizes=(0,)):
        """Add ranges on random machines."""
        view = self.cluster_view
        while len(view) < RANGES_PER_NODE * len(view.nodes):
            voters = rng.sample(sorted(view.nodes), 3)
            if len(set(map(view.machine, voters))) == 3:
                self.add_ranges(1, *voters, size=rng.choice(sizes))

    def check_change(self, placement, voters, reason):
        super().check_change(placement, voters, reason)
        machines = set(map(self.cluster_view.machine, voters))
        require(len(machines) == len(voters), "a machine gets two replicas", placement, voters)
        self.moves[reason] += 1

    def step(self):
        """Also check that moves for teams alone keep an even cluster within the tolerance."""
        was_even, before = self.is_even(), self.moves.copy()
        operators = super().step()
        if was_even and set(self.moves - before) == {Reason.TEAMS}:
            require(self.is_even(), "teams set back the balance", operators)
        return operators

    def is_even(self):
        counts = [self.cluster_view.index.counts.replicas[node] for node in self.cluster_view.nodes]
        return max(counts) - min(counts) <= sum(counts) * REPLICA_TOLERANCE_PERCENT // (100 * len(counts))

    def rest(self):
        """Run until nothing has been planned for long enough that every search has been repeated."""
        view, quiet_seconds = self.cluster_view, 0
        for _ in range(5000):
            self.finish_copies()
            view.update_nodes(view.nodes, view.now + 1)
            view.observe_load()
            quiet_seconds = 0 if self.step() else quiet_seconds + 1
            if quiet_seconds > 2 * SETTLED_SECONDS:
                return type(view).check(view)
        return require(False, "the scheduler does not come to rest", self.moves)

    def mean_partners(self):
        placements = [each for each, groups in self.cluster_view.groups_by_placement.items() if groups != {PD_GROUP_ID}]
        pairs = {pair for each in placements for pair in combinations(each.voters, 2)}
        return 2 * len(pairs) / len(self.cluster_view.nodes)


def generated_cluster(nodes: int, seed: int) -> TeamCluster:
    """Return scattered ranges on about this many nodes, with random zones, regions, cores and rules."""
    rng = Random(f"{nodes} {seed}")
    cores = rng.choice((1, 1, 2, 4)) if nodes >= 12 else 1
    zones = rng.choice(([""], list("abc"), list("abcd"), list("aabc")))
    regions = rng.choice((["eu"], ["eu"], ["eu", "us"]))
    sites = [(rng.choice(regions), zones[machine % len(zones)]) for machine in range(nodes // cores)]
    cluster = TeamCluster(sites, cores)
    cluster.scatter(rng, rng.choice(((0,), (0, HEAVY, 2 * HEAVY))))
    cluster.add_range(PD_GROUP_ID, *cluster.cluster_view.placement(1).voters)
    policies = Policy(5), Policy(required=(("region", "eu"),)), Policy(preferences=(Locality(*sites[0]),))
    for policy in rng.sample(policies, rng.choice((0, 0, 1, 2))):
        for group_id in rng.sample(range(1, cluster.next_group_id), 3 * nodes):
            cluster.cluster_view.set_policy(group_id, policy)
    return cluster


def disturb(cluster: TeamCluster, rng: Random) -> None:
    """Let one node die, leave, fill up or fall sick."""
    node = rng.choice(sorted(cluster.cluster_view.nodes))
    faults = partial(cluster.change, silent_seconds=1e6), partial(cluster.change, state="leaving")
    rng.choice((*faults, cluster.fill, cluster.sicken))(node)
