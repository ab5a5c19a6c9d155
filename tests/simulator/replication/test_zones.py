"""Clusters in several zones: the scenarios, the choice of the nearest replica, and the round trips across regions."""

from collections import Counter
from pathlib import Path

import pytest

from argosy.node.base.codec import decode
from argosy.node.protocol.events import REQUESTS
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.base.locality import Locality
from argosy.ranges.placement.protocol.rules import SetPlacementRule
from argosy.testing.sim.builder import SimClient
from argosy.testing.sim.network import LinkModel
from argosy.testing.sim.zones import ZoneLayout, parse_sites
from argosy.txn.client.database import KvDatabase
from argosy.txn.placement.subjects import prefix_rule
from argosy.txn.requests.follower_read import FollowerQuery
from tests.simulator.invariants.spread import groups
from tests.simulator.zone_scenarios import SCENARIOS, SETTLE_SECONDS, ZonedCluster

MANUAL = Path(__file__).parents[3] / "docs/reference/operations.md"
STEADY_LAN = LinkModel("steady", (0.0003, 0.0003), 0.0, 0.0, 0.0, 1.0)
REGION_SECONDS = 0.05


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize(
    "name",
    [
        pytest.param(each, marks=[] if each in ("zone_loss", "driver_size") else [pytest.mark.long])
        for each in SCENARIOS
    ],
)
def test_scenario(name):
    SCENARIOS[name](1)


def add_client(zoned, site, seed_node):
    """Return a client at the site, which reaches the node `seed_node` first."""
    client = SimClient(zoned.world, f"c{len(zoned.world.network.localities)}", [f"n{seed_node}:4480"])
    zoned.world.network.localities[client.name] = site
    return client


def run(client, coroutine):
    results = []
    client.spawn(coroutine, results.append)
    assert client.world.run(30.0, lambda: bool(results))
    return results[0]


def zones_asked(zoned, client):
    """Read from the nearest replica for some seconds, and return the zones that got the last second's reads."""
    database, asked = KvDatabase(client.client.router, nearest=True), Counter()

    def count(source, target, frame):
        if source is client and frame.kind == REQUESTS:
            asked.update(target.locality.zone for row in frame.payload if type(decode(row[3])) is FollowerQuery)

    for number in range(40):
        zoned.world.network.on_frame = count if number >= 35 else None
        assert run(client, database.get(b"0")) == b"value"
        zoned.world.run(0.2)
    return asked


def test_nearest_reads_stay_in_the_zone_of_the_client_and_return_to_it():
    layout = ZoneLayout(parse_sites("east/a east/b east/b east/b west/c"), parse_sites("east/a"))
    zoned = ZonedCluster(1, layout, ranges=1)
    zoned.world.network.link_model = STEADY_LAN
    zoned.execute(zoned.admin_client.database.put(b"0", b"value"))
    voters = next(voters for group_id, _, voters in groups(zoned.cluster) if group_id)
    without_replica = next(node for node in zoned.cluster.nodes if node not in voters)
    assert zones_asked(zoned, add_client(zoned, without_replica.locality, without_replica.node)) == {"b": 5}

    client = add_client(zoned, layout.site(5), without_replica.node)
    client.client.locality = Locality(zone="c")
    assert zones_asked(zoned, client) == {"c": 5}
    zoned.cluster.nodes[4].crash()
    assert "c" not in zones_asked(zoned, client)
    zoned.cluster.nodes[4].restart()
    assert zones_asked(zoned, client) == {"c": 5}


def test_route_responses_carry_localities_only_after_a_change():
    layout = ZoneLayout(parse_sites("east/a east/b west/c"), ())
    zoned = ZonedCluster(1, layout, ranges=1)
    client = add_client(zoned, layout.site(1), 1)
    cache = client.client.range_cache

    def received():
        cache.localities.clear()
        run(client, client.client.router.locate(b"\x10", 5.0))
        run(client, client.client.router.refresh_pd_nodes())
        return len(cache.localities)

    assert [received(), received()] == [3, 0]
    zoned.cluster.request_new_node()
    zoned.world.run(5.0)
    assert [received(), received()] == [4, 0]


def operations(router):
    """Return the operations of the manual's table. The keys 0 and 1 are in different ranges."""
    leader, nearest = KvDatabase(router), KvDatabase(router, nearest=True)

    def transaction(reads, writes):
        def body(tx):
            for key in reads:
                yield from tx.get(key)
            for key in writes:
                tx.put(key, b"value")

        return lambda: leader.run(body)

    def stale_read():
        snapshot = yield from leader.snapshot(staleness=10.0)
        return (yield from snapshot.get(b"0 old"))

    return {
        "`get`": lambda: leader.get(b"0"),
        '`get` with `reads="nearest"`': lambda: nearest.get(b"0"),
        "`get` in a snapshot with `staleness=10`": stale_read,
        "`put`": lambda: leader.put(b"0", b"value"),
        "A transaction that reads and writes one key": transaction([b"0"], [b"0"]),
        "A transaction that writes to two ranges": transaction([], [b"0", b"1"]),
        "A transaction that reads and writes a key in each of two ranges": transaction([b"0", b"1"], [b"0", b"1"]),
        "A transaction that reads one range and writes another": transaction([b"0"], [b"1"]),
    }


def round_trips(client):
    """Return the usual duration of each operation, in round trips between regions."""
    counts = {}
    for name, operation in operations(client.client.router).items():
        samples = []
        for _ in range(5):
            started_at = client.world.now
            run(client, operation())
            samples.append((client.world.now - started_at) / (2 * REGION_SECONDS))
            client.world.run(0.5)
        counts[name] = round(sorted(samples)[2])
    return counts


@pytest.mark.long
def test_manual_has_the_round_trips_across_regions():
    layout = ZoneLayout(parse_sites("east/a west/a south/a"), parse_sites("east"), region_seconds=REGION_SECONDS)
    zoned = ZonedCluster(1, layout, ranges=2)
    zoned.world.network.link_model = STEADY_LAN
    near, far = (round_trips(add_client(zoned, layout.site(node), node)) for node in (1, 2))
    zoned.order(SetPlacementRule(prefix_rule(USER_SPACE).replace(replicas=1, required=(("region", "west"),))))
    zoned.world.run(SETTLE_SECONDS)
    pinned = round_trips(add_client(zoned, layout.site(2), 2))
    rows = "\n".join(f"| {name} | {near[name]} | {far[name]} | {pinned[name]} |" for name in near)
    assert rows in MANUAL.read_text(), rows
