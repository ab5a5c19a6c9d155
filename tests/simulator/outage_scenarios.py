"""Simulated clusters whose placement driver has no quorum (rules PD1 to PD4)."""

from functools import partial

from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.placement.protocol.admin import MoveReplica
from argosy.ranges.placement.protocol.messages import SetPdVoters
from argosy.testing.sim.builder import SimClient
from argosy.testing.sim.zones import ZoneLayout, parse_sites
from argosy.txn.access import editing
from argosy.txn.access.acting import act_as
from argosy.txn.protocol.errors import OPERATION_ERRORS, Unavailable
from tests.simulator.invariants.spread import groups
from tests.simulator.zone_scenarios import KEYS, ZonedCluster
from tests.txn.access.support import RULES


class OutageCluster(ZonedCluster):
    """Seven nodes. Three are the placement driver's `members`, and the `others` hold the range of `KEYS[0]`."""

    def __init__(self, seed, ranges=1):
        super().__init__(seed, ZoneLayout(parse_sites("east/a " * 7)), ranges)
        self.order(SetPdVoters(3))
        self.world.run(10)
        self.members = self.voters(0)
        self.others = [node for node in self.cluster.nodes if node not in self.members]
        self.database = self.admin_client.open_core()
        self._client_count = 0
        for key in KEYS:
            self.execute(self.database.put(key, b"old"))
        while source := next((node for node in self.voters(1) if node in self.members), None):
            target = next(node for node in self.others if node not in self.voters(1))
            self.order(MoveReplica(1, source.node, target.node))
            self.world.run(4)

    def voters(self, group_id):
        return next(voters for each, _, voters in groups(self.cluster) if each == group_id)

    def stop_driver(self, silent=False):
        for node in self.members:
            node.crash(silent)

    def attempt(self, operation, seed_node=None):
        """Connect a new client, and return the result or the error of `operation(database)`."""
        self._client_count += 1
        client = SimClient(self.world, f"new{self._client_count}", [(seed_node or self.others[0]).address])
        self.world.network.localities[client.name] = self.others[0].locality

        def connect_and_run():
            assert (yield from client.client.router.reach_cluster(5.0)), "a new client could not connect"
            return (yield from outcome_of(operation(client.open_core())))

        results = []
        client.spawn(connect_and_run(), results.append)
        assert self.world.run(60.0, lambda: bool(results))
        return results[0]


def outcome_of(operation):
    try:
        return (yield from operation)
    except OPERATION_ERRORS as error:
        return error


def read_stale(staleness, database):
    snapshot = yield from database.snapshot(staleness=staleness)
    return (yield from snapshot.get(KEYS[0]))


def routes_from_nodes(seed):
    """Check that a new client reads each range with a quorum through any node, also after all have restarted."""
    outage = OutageCluster(seed, len(KEYS))
    router = outage.database.router
    ranges = {key: outage.execute(router.locate(USER_SPACE + key, 5.0)).group_id for key in KEYS}
    served = [key for key in KEYS if sum(node in outage.others for node in outage.voters(ranges[key])) >= 2]
    outage.stop_driver(silent=seed % 2 == 0)

    def read_all(database):
        for key in served:
            assert (yield from database.get(key)) == b"old"

    for _ in range(2):
        outage.world.run(15)
        for node in outage.others:
            assert outage.attempt(read_all, node) is None
        for node in outage.others:
            node.crash()
        for node in outage.others:
            node.restart()


def stale_snapshots(seed):
    """Check that a new client's snapshot has the last write before the outage, and is never staler than allowed."""
    outage = OutageCluster(seed)
    outage.execute(outage.database.put(KEYS[0], b"newest"))
    outage.world.run(1.5)
    outage.stop_driver()
    outage.world.run(50)
    assert outage.attempt(partial(read_stale, 60)) == b"newest"
    assert isinstance(outage.attempt(partial(read_stale, 45)), Unavailable)


def rules_expire(seed):
    """Check that users are served for the maximum age of the rules, also by restarted nodes, and no longer."""
    outage = OutageCluster(seed)
    for node in outage.cluster.nodes:
        node.store.access.load_authority()
    # The second change is that of a client which does not know the maximum age.
    for edit in (partial(editing.set_max_age, 60), lambda _: RULES):
        outage.execute(editing.change_rules(outage.database.router, edit, 10.0))
    outage.world.run(1)
    outage.stop_driver()
    ends_at = outage.world.now + 60

    def read(database):
        return act_as("reader", read_stale(300, database))

    outage.world.run(30)
    for node in outage.voters(1):
        node.crash()
        node.restart()
        node.store.access.load_authority()
    outage.world.run(15)
    assert outage.attempt(read) == b"old"
    outage.world.run(ends_at - outage.world.now)
    assert isinstance(outage.attempt(read), Unavailable)


def refused_writes(seed):
    """Check that a write which is refused for lack of a timestamp says so, and is not applied when they return."""
    outage = OutageCluster(seed)
    database = outage.database
    outage.execute(database.put(KEYS[0], b"old"))
    outage.stop_driver()
    outage.admin_client.spawn(outcome_of(database.put(KEYS[1], b"its outcome is unknown")))
    outage.world.run(4.5)
    for node in outage.members:
        node.restart()
    error = outage.execute(outcome_of(outage.admin_client.open_core(0.4).put(KEYS[0], b"refused")))
    assert isinstance(error, Unavailable) and "no timestamp from the placement driver" in str(error), error
    outage.world.run(10)
    assert outage.execute(database.get(KEYS[0])) == b"old"
    outage.execute(database.put(KEYS[0], b"new"))


SCENARIOS = {each.__name__: each for each in (routes_from_nodes, stale_snapshots, rules_expire, refused_writes)}
