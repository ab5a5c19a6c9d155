"""Simulated clusters in which the scheduler's goals compete (rules GO1, GO4 and PL6)."""

from types import SimpleNamespace

import argosy
from argosy.ranges.placement.protocol.admin import ListRanges, MoveLeader
from argosy.ranges.placement.protocol.conditions import SetSnapshotRate
from argosy.ranges.placement.protocol.config import SCHEDULE_INTERVAL_SECONDS, SNAPSHOT_RATE_MIN, SUSPECT_SECONDS
from argosy.ranges.placement.protocol.decommission import AdminNodeOperation
from argosy.ranges.placement.protocol.messages import ClusterSettings, SetSettings
from argosy.ranges.placement.protocol.rules import SetPlacementRule
from argosy.testing.sim.zones import ZoneLayout, parse_sites
from tests.simulator.invariants.rules import check_rules_met
from tests.simulator.rule_scenarios import EAST, RULE, START, ask, require
from tests.simulator.workloads.sql.connections import Gateways, query
from tests.simulator.zone_scenarios import ZonedCluster


def new_storage(seed: int) -> None:
    """Check that new storage is placed at once: twice in a row, beside a drained node and beside a silent voter."""
    layout = ZoneLayout(parse_sites("us/a ap/a eu/a eu/b eu/c"), region_seconds=0.001)
    zoned = ZonedCluster(seed, layout, ranges=1)
    zoned.order(SetSettings(ClusterSettings()))
    core = zoned.admin_client.open_core()
    db = argosy.Database(core, SimpleNamespace(run=zoned.execute, try_read=lambda *_: None))
    session = Gateways().connect(core, {})
    zoned.execute(query(session, "CREATE TABLE t (k int PRIMARY KEY)"))
    db.set_placement(table="t", require="region=eu")
    db.wait_for_placement()

    def reload() -> None:
        start = zoned.world.now
        zoned.execute(query(session, "BEGIN; TRUNCATE t; INSERT INTO t VALUES (1); COMMIT"))
        seconds = zoned.world.now - start
        require(seconds < 2 * SCHEDULE_INTERVAL_SECONDS, f"the reload took {seconds:.1f} s")
        pinned = {tuple(sorted(each.replicas)) for each in db.ranges() if each.rule != "default"}
        require(pinned == {(3, 4, 5)}, pinned)

    reload()
    reload()
    spare = min({3, 4, 5}.difference(db.ranges()[-1].replicas))
    zoned.order(AdminNodeOperation(spare, "drain"))
    reload()
    zoned.cluster.nodes[1].crash()
    zoned.world.run(2 * SUSPECT_SECONDS)
    reload()


def long_copy(seed: int) -> None:
    """Check that a long copy for a rule holds up neither the eviction of its leader nor a split at a new bound."""
    zoned = ZonedCluster(seed, ZoneLayout(parse_sites("west/a west/b west/c east/a"), region_seconds=0.001), ranges=1)
    zoned.order(MoveLeader(0, 4))  # A drain of the placement driver's leader would end the copy.
    zoned.order(SetPlacementRule(RULE.replace(required=(("region", "west"),))))
    check_rules_met(zoned.cluster)
    for number in range(8):
        zoned.execute(zoned.admin_client.database.put(b"p%d" % number, bytes(1 << 20)))
    zoned.order(SetSnapshotRate(SNAPSHOT_RATE_MIN))
    zoned.order(SetPlacementRule(EAST, is_forced=True))

    def range_after(seconds: float):
        zoned.world.run(seconds)
        return ask(zoned, ListRanges(START, 1)).ranges[0]

    copied = range_after(6)
    require(len(copied.descriptor.replicas) == 4, copied)
    zoned.order(AdminNodeOperation(copied.leader, "drain"))
    require(range_after(3).leader != copied.leader, "the drained node still leads")
    zoned.order(SetPlacementRule(RULE.replace(subject=b"\xffq", spans=((START, START + b"4"),)), is_forced=True))
    require(range_after(7).descriptor.end == START + b"4", "the split waits for the copy")


SCENARIOS = {each.__name__: each for each in (new_storage, long_copy)}
