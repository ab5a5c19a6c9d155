"""Tests what continues and what stops while the placement driver has no quorum (docs/reference/operations.md)."""

from random import Random

import pytest

import argosy
import argosy.testing
from argosy.bench.scenarios.planes.outages import move_range_apart
from argosy.cli.support.outage_status import fetch_outage_status
from argosy.node.base.coroutine import Gather
from argosy.testing.sim.builder import SimClient
from tests.simulator.outage_scenarios import SCENARIOS, OutageCluster, outcome_of
from tests.simulator.zone_scenarios import KEYS


def test_only_work_without_new_timestamps_continues():
    def read_stale():
        with db.snapshot(staleness=20) as stale:
            return stale["a"]

    with argosy.testing.cluster(nodes=6, seed=1, network="random") as cluster:
        db = cluster.database
        db.runner.run(move_range_apart(db._core, set(cluster.nodes)))
        db["a"] = "old"
        cluster.run_for(11)
        db.put("expiring", "", ttl=5)
        members = list(db.router.range_cache.pd_nodes)[:2]
        with db.lock("lock") as lock, db.watch(prefix="b") as watch, db.snapshot() as snapshot:
            read_stale()
            with db.transaction() as transaction:
                transaction["b"] = transaction["a"]
                for node in members:
                    cluster.crash(node)
                cluster.run_for(4)
            assert read_stale() == watch.next_batch(2).changes[0].value == b"old"
            stopped = (
                lambda: list(db.scan("a", "b")),
                lambda: db.put("a", "new"),
                lambda: db.lease(5),
                db.lock("other").try_acquire,
                lambda: db.watch(prefix="c").next_batch(1),
                watch.sync,
                read_stale,
            )
            for operation in stopped:
                with pytest.raises(argosy.Unavailable):
                    operation()
            cluster.crash(cluster.leader("a"))
            cluster.run_for(12)
            assert (snapshot["a"], lock.held) == (b"old", True)
            for node in members:
                cluster.restart(node)
            cluster.run_for(12)
            db["b"] = "new"
            assert (next(watch).changes[0].value, db.get("expiring"), lock.held) == (b"new", None, True)


@pytest.mark.long
def test_each_row_of_the_table_holds_after_a_failover_inside_the_outage():
    def read_snapshot(**options):
        with db.snapshot(**options) as new:
            return new["a"]

    def run_in_new_client(operation):
        client = SimClient(ready.world, f"new{cluster.now}", [ready.cluster.nodes[cluster.leader("a") - 1].address])
        results = []
        client.spawn(outcome_of(operation(client.open_core())), results.append)
        assert ready.advance(60.0, lambda: bool(results))
        return results[0]

    with argosy.testing.cluster(nodes=6, seed=1, network="random") as cluster:
        db, ready = cluster.database, cluster._ready_cluster
        db.runner.run(move_range_apart(db._core, set(cluster.nodes)))
        version = db.put("a", "old")
        cluster.run_for(11)
        db.put("expiring", "", ttl=5)
        members = list(db.router.range_cache.pd_nodes)[:2]
        transaction = db._core.begin()
        transaction.put(b"c", db.runner.run(transaction.get(b"a")))
        # A lease of 30 s has a checkpoint from its grant on, which the new leader must erase to renew it.
        with db.lock("lock", lease=db.lease(30)) as lock, db.watch(prefix="b") as watch, db.snapshot() as snapshot:
            db["b"] = "old"
            assert snapshot["a"] == next(watch).changes[0].value == b"old"
            for node in members:
                cluster.crash(node)
            cluster.run_for(3)
            for _ in range(2):
                cluster.crash(leader := cluster.leader("a"))
                cluster.run_for(5)
                assert cluster.leader("a") not in (None, leader)
                cluster.restart(leader)
                cluster.run_for(5)
            assert db.get("a") == snapshot["a"] == read_snapshot(staleness=60) == b"old"
            assert (db.get_versioned("a"), db.get_many(["a", "expiring"])) == ((b"old", version), [b"old", b""])
            assert db.runner.run(transaction.get(b"expiring")) == b""
            assert run_in_new_client(lambda core: core.get(b"a")) == b"old"
            status = run_in_new_client(lambda core: fetch_outage_status(core.router, 10.0)).to_json()
            assert (status["silent"], status["leaderless"]) == (sorted(members), 0)
            with pytest.raises((argosy.Unavailable, argosy.OutcomeUnknown)):
                db.runner.run(transaction.commit())
            stopped = (
                lambda: list(db.scan("a", "b")),
                lambda: db.put("a", "new"),
                read_snapshot,
                lambda: read_snapshot(staleness=20),
                lambda: db.lease(5),
                db.lock("other").try_acquire,
                lambda: db.watch(prefix="c").next_batch(1),
                watch.sync,
                lambda: cluster.split("m"),
                db.nodes,
            )
            for operation in stopped:
                with pytest.raises(argosy.Unavailable):
                    operation()
                assert lock.held
            for node in members:
                cluster.restart(node)
            cluster.run_for(12)
            db["b"] = "new"
            assert (next(watch).changes[0].value, db.get("expiring"), lock.held) == (b"new", None, True)


@pytest.mark.long
@pytest.mark.parametrize("seed", [1, *(pytest.param(each, marks=pytest.mark.long) for each in range(2, 6))])
@pytest.mark.parametrize("name", SCENARIOS)
def test_scenario(name, seed):
    SCENARIOS[name](seed)


@pytest.mark.long
@pytest.mark.parametrize("delay", [0, 20])
def test_every_failed_write_names_the_placement_driver(delay):
    def modify(transaction):
        transaction.put(KEYS[0], (yield from transaction.get(KEYS[0])))

    outage = OutageCluster(1)
    database = outage.database
    small, two_phase = database.begin(), database.begin()
    for transaction in (small, two_phase):
        outage.execute(modify(transaction))
    for number in range(3):
        two_phase.put(b"large %d" % number, bytes(900_000))
    outage.stop_driver()
    writes = [database.put(b"k", b""), database.add(b"n"), database.run(modify)]
    if delay:  # A new leader accepts not even the commits that have their timestamps.
        for node in outage.voters(1):
            node.crash()
            node.restart()
        writes += [small.commit(), two_phase.commit()]
    outage.world.run(delay)
    for error in outage.execute(iter(Gather(tuple(map(outcome_of, writes))))):
        assert "placement driver" in str(error)


@pytest.mark.long
def test_failing_writes_do_not_hold_up_the_gets_of_their_key():
    outage = OutageCluster(1)
    database = outage.database
    transaction = database.begin()
    transaction.put(KEYS[0], outage.execute(transaction.get(KEYS[0])))
    outage.stop_driver()
    outage.execute(database.get(KEYS[0]))
    for write in (transaction.commit(), *[database.put(KEYS[0], b"new") for _ in range(50)]):
        outage.admin_client.spawn(outcome_of(write))
    for _ in range(30):
        outage.world.run(0.5)
        started = outage.world.now
        assert outage.execute(database.get(KEYS[0])) == b"old"
        assert outage.world.now - started < 2


@pytest.mark.long
def test_nodes_report_the_outage():
    outage = OutageCluster(1)
    outage.stop_driver(silent=True)
    outage.world.run(20)
    status = outage.attempt(lambda database: fetch_outage_status(database.router, 10.0))
    assert status.to_json()["silent"] == sorted(node.node for node in outage.members)
    text = "\n".join(status.lines())
    assert "0 running, 2 needed" in text and "hold 1 range, and serve 1" in text and "argosy recover" in text
    for node in outage.voters(1)[:2]:
        node.crash()
    outage.world.run(10)
    assert outage.execute(fetch_outage_status(outage.database.router, 10.0)).to_json()["leaderless"] == 1


def test_nodes_pass_new_addresses_on_without_the_placement_driver():
    outage = OutageCluster(1)
    (contact,) = set(outage.others) - set(outage.voters(1))
    for node in outage.cluster.nodes:
        node.crash()
    outage.cluster.move_all_nodes(Random(1))
    for node in outage.others:
        node.join_nodes = [contact]
        node.restart()
    outage.world.run(15)
    assert outage.attempt(lambda database: database.get(KEYS[0])) == b"old"
