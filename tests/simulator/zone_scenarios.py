"""Simulated clusters in several zones, with checks of where their replicas and leaders are (rules FD1 to FD4)."""

from collections.abc import Callable

from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.base.locality import Locality
from argosy.ranges.placement.protocol.admin import AdminSplit, GetClusterStatus, MoveReplica
from argosy.ranges.placement.protocol.decommission import AdminNodeOperation
from argosy.ranges.placement.protocol.messages import NEW_CLUSTER_SETTINGS, SetLeaderPreferences, SetPdVoters
from argosy.testing.checkers.history import Violation
from argosy.testing.sim.network import LAN
from argosy.testing.sim.zones import ZoneLayout, parse_sites, random_layout
from tests.simulator.invariants.spread import check_spread, groups, misplaced_groups, shared_pairs
from tests.simulator.load_scenarios import LoadedCluster
from tests.simulator.runner.simulation import Simulation

KEYS = [b"%d" % number for number in range(6)]
SETTLE_SECONDS = 20.0
DEAD_SECONDS = 10.0
DETOUR_SECONDS = 6.0  # While the leader's replica moves, a voter in another zone leads.


class ZonedCluster(Simulation):
    """A cluster without faults, in which each of `KEYS` has a range."""

    def __init__(self, seed: int, layout: ZoneLayout, ranges: int = len(KEYS)) -> None:
        super().__init__(seed, clients=0, ranges=1, zones=layout)
        self.slowness, self.preferences = 1.0, layout.leader_preferences
        self.membership.cluster_settings = NEW_CLUSTER_SETTINGS.replace(dead_milliseconds=int(DEAD_SECONDS * 1000))
        self.world.network.link_model, self.cluster.changes_addresses = LAN, False
        self.admin_client.database.timeout = 10.0
        self.bootstrap()
        for key in KEYS[1:ranges]:
            self.order(AdminSplit(USER_SPACE + key))
        self.settle()

    def execute(self, coroutine):
        return self._run_until_done("the call", 60.0, coroutine)

    def order(self, message) -> None:
        self.execute(self.admin_operations.send_until_done(message))

    def status(self):
        return self.execute(self.admin_client.client.router.call_pd(GetClusterStatus(), 30.0))

    def settle(self) -> None:
        self.world.run(SETTLE_SECONDS)
        check_spread(self.cluster, self.preferences)

    def require_survives(self, level: str) -> None:
        if (status := self.status()).survives != level:
            raise Violation(f"expected the cluster to survive a {level}, but the status is {status}")


def require_spread(simulation: Simulation, seconds: float, preferences: tuple[Locality, ...] = ()) -> None:
    """Run on, and require that no group is misplaced at any time."""
    for _ in range(int(seconds * 4)):
        simulation.world.run(0.25)
        if problems := misplaced_groups(simulation.cluster, preferences):
            raise Violation(f"no fault was injected, but {problems[0]}")


def require_still(simulation: Simulation, seconds: float) -> None:
    """Run on, and require that no replica or leader moves."""

    def versions() -> set[tuple[int, int, int]]:
        replicas = [
            each for node in simulation.cluster.nodes if node.up for each in node.store.replicas.by_group.values()
        ]
        return {(each.group_id, each.raft.term, each.configuration.version) for each in replicas if each.leader_term}

    before = versions()
    simulation.world.run(seconds)
    if changed := versions() - before:
        raise Violation(f"groups {sorted(each[0] for each in changed)} moved in an idle, settled cluster")


def uneven_zones(seed: int) -> None:
    """Check that the counts of replicas yield to the spread, and that a bad move by hand is undone."""
    zoned = ZonedCluster(seed, ZoneLayout(parse_sites("east/a east/a east/a east/b east/c")), ranges=1)
    for key in KEYS[1:]:
        zoned.order(AdminSplit(USER_SPACE + key))
    require_spread(zoned, SETTLE_SECONDS)
    require_still(zoned, SETTLE_SECONDS)
    zoned.require_survives("zone")
    for group_id, _, voters in list(groups(zoned.cluster))[:2]:
        spare = next(node for node in zoned.cluster.nodes if node not in voters)
        zoned.order(MoveReplica(group_id, 5, spare.node))
    zoned.settle()
    zoned.require_survives("zone")


def zone_loss(seed: int) -> None:
    """Check that every range serves without a zone, is rebuilt in the others, and is spread again on its return."""
    zoned = ZonedCluster(seed, ZoneLayout(parse_sites("east/a east/a east/b east/b east/c east/c")))
    zone = next(leader for group_id, leader, _ in groups(zoned.cluster) if not group_id).locality
    lost = [node for node in zoned.cluster.nodes if node.locality == zone]
    for node in lost:
        node.crash(silent=True)
    lost_at = zoned.world.now
    for key in KEYS:
        zoned.execute(zoned.admin_client.database.put(key, b"written without a zone"))
    if zoned.world.now - lost_at > DEAD_SECONDS:
        raise Violation(f"the writes took {zoned.world.now - lost_at:.1f} s after the loss of {zone}")
    zoned.world.run(DEAD_SECONDS)
    zoned.settle()
    zoned.require_survives("node")
    for node in lost:
        node.restart()
    zoned.settle()
    zoned.require_survives("zone")


def node_replacement(seed: int) -> None:
    """Check that the replicas of a decommissioned node stay in its zone, although other zones have emptier nodes."""
    zoned = ZonedCluster(seed, ZoneLayout(parse_sites("east/a east/a east/a east/a east/b east/c east/c")))
    zoned.order(AdminNodeOperation(6, "decommission"))
    zoned.cluster.request_new_node = lambda: None
    require_spread(zoned, SETTLE_SECONDS)
    if not zoned.cluster.nodes[5].dead:
        raise Violation("the decommissioned node was not removed")


def preferred_leaders(seed: int) -> None:
    """Check that leaders follow the preferences, fall back to the second, and return. Not all zones have a replica."""
    zoned = ZonedCluster(seed, ZoneLayout(parse_sites("east/a east/b east/c east/d east/e")))
    zoned.preferences = parse_sites("east/e east/d")
    zoned.order(SetLeaderPreferences(zoned.preferences))
    zoned.settle()
    require_still(zoned, SETTLE_SECONDS)
    zoned.cluster.nodes[4].crash()
    zoned.world.run(DEAD_SECONDS)
    zoned.settle()
    zoned.cluster.nodes[4].restart()
    zoned.settle()
    require_spread(zoned, SETTLE_SECONDS, zoned.preferences)


def load_in_zones(seed: int) -> None:
    """Check that load spreads over the preferred zone, and takes no leader or replica out of its place."""
    layout = ZoneLayout(parse_sites("east/a east/b east/c east/a east/a east/a"), parse_sites("east/a"))
    loaded = LoadedCluster(seed, 0, zones=layout)
    check_spread(loaded.cluster, layout.leader_preferences)
    loaded.start_load(loaded.random_key)
    moved_at: dict[tuple[int, int], float] = {}  # when each version of a range's configuration was first seen
    for _ in range(240):
        loaded.world.run(0.25)
        if any(shared_pairs(voters)[1] for _, _, voters in groups(loaded.cluster)):
            raise Violation("balancing by load has put two replicas into one zone")
        for node, machine in loaded.leaders():
            since = moved_at.setdefault((machine.group_id, machine.configuration.version), loaded.world.now)
            if layout.site(node).zone != "a" and loaded.world.now - since > DETOUR_SECONDS:
                raise Violation(f"range {machine.group_id} is led in {layout.site(node)}, although no replica moves")
    if len({node for node, _ in loaded.leaders()}) < 2:
        raise Violation(f"the load has not spread over the preferred zone: {loaded.leaders()}")


def require_members(zoned: ZonedCluster, count: int) -> tuple[int, ...]:
    """Let the cluster settle, and return the placement driver's members, which must be `count` running nodes."""
    zoned.settle()
    status = zoned.status()
    if (len(status.pd_members), status.pd_fault_tolerance) != (count, count // 2):
        raise Violation(f"expected {count} running members of the placement driver, but the status is {status}")
    return status.pd_members


def driver_size(seed: int) -> None:
    """Check that the placement driver follows the setting, a decommission, a join and the death of two members."""
    zoned = ZonedCluster(seed, ZoneLayout(parse_sites("east/a east/a east/a east/a east/a")), ranges=1)
    require_members(zoned, 5)
    zoned.order(SetPdVoters(3))
    require_members(zoned, 3)
    zoned.order(SetPdVoters(0))
    require_members(zoned, 5)
    zoned.cluster.request_new_node = lambda: None
    zoned.order(AdminNodeOperation(1, "decommission"))
    require_members(zoned, 3)
    if not zoned.cluster.nodes[0].dead:
        raise Violation("the decommissioned node was not removed")
    zoned.membership.request_new_node()
    for node in require_members(zoned, 5)[-2:]:
        zoned.cluster.nodes[node - 1].crash()
    zoned.world.run(DEAD_SECONDS)
    require_members(zoned, 3)


def faults_in_zones(seed: int) -> None:
    """Run a workload under all faults, as the soak does in a run with zones."""
    Simulation(seed, "followers", zones=random_layout(seed)).run()


SCENARIOS: dict[str, Callable[[int], None]] = {
    each.__name__: each
    for each in (
        uneven_zones,
        zone_loss,
        node_replacement,
        preferred_leaders,
        load_in_zones,
        driver_size,
        faults_in_zones,
    )
}
