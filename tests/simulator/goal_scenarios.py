"""Simulated clusters in which the scheduler's goals compete (rules GO1 to GO4 and PL6)."""

from types import SimpleNamespace

import argosy
from argosy.ranges.placement.protocol.config import SCHEDULE_INTERVAL_SECONDS, SUSPECT_SECONDS
from argosy.ranges.placement.protocol.decommission import AdminNodeOperation
from argosy.ranges.placement.protocol.messages import ClusterSettings, SetSettings
from argosy.testing.sim.zones import ZoneLayout, parse_sites
from argosy.testing.workloads.sql.connections import Gateways, query
from tests.simulator.rule_scenarios import require
from tests.simulator.zone_scenarios import ZonedCluster


def new_storage(seed: int) -> None:
    """Check that new storage is placed at once: twice in a row, beside a drained node and beside a silent voter."""
    layout = ZoneLayout(parse_sites("us/a ap/a eu/a eu/b eu/c"), region_seconds=0.001)
    zoned = ZonedCluster(seed, layout, ranges=1)
    zoned.order(SetSettings(ClusterSettings()))
    core = zoned.admin_client.open_core()
    db = argosy.Database(core, SimpleNamespace(run=zoned.execute, try_read=lambda _: None))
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


SCENARIOS = {each.__name__: each for each in (new_storage,)}
