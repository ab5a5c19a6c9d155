"""Simulated leases that outlast their leaders, on nodes whose wall clocks are wrong (rules E8 and E9)."""

from contextlib import contextmanager, suppress
from dataclasses import replace
from random import Random

import argosy
import argosy.testing
from argosy.node.base.coroutine import Gather, Sleep
from argosy.ranges.placement.protocol.admin import AdminSplit
from argosy.ranges.placement.protocol.merge import AdminMerge
from argosy.txn.leases.client import lease_client
from argosy.txn.leases.records import record_range_key
from argosy.txn.leases.requests import StoreDeadlines
from argosy.txn.leases.table import CHECKPOINT_SECONDS
from tests.simulator.lateness_scenario import bound_lateness

RIGHT_TIME = 1.8e9
DAY = 86_400


@contextmanager
def open_cluster(count, seed):
    with argosy.testing.cluster(nodes=count, seed=seed, network="random") as cluster:
        simulation = cluster._ready_cluster.cluster.build_store.__self__
        simulation.settings = replace(simulation.settings, is_embedded=True)
        yield cluster, cluster.database, simulation.cluster.nodes


def restart(cluster, nodes, seconds):
    for node in nodes:
        cluster.crash(node.node)
    cluster.run_for(seconds)
    for node in nodes:
        cluster.restart(node.node)


def remaining(db, lease):
    """Return the time that the leader gives a lease, which must not be less than its holder relies on."""
    for _ in range(10):
        with suppress(argosy.Unavailable):
            info = db.runner.run(lease_client(db._core).inspect([lease.id])).get(lease.id)
            seconds = 0 if info is None else info.remaining
            assert seconds >= lease.remaining - 0.001, f"{seconds} s are left of the promised {lease.remaining} s"
            return seconds
    raise AssertionError("the leader of the leases did not answer")


def renew_beside_checkpoint(db, lease, delay):
    def renew():
        yield Sleep(delay)
        yield from lease.core.keep_alive()

    store = db.router.call(record_range_key(lease.id), StoreDeadlines((lease.id,)), 5.0)
    with suppress(argosy.Unavailable, argosy.LeaseExpired):
        db.runner.run(iter(Gather((store, renew()))))


def survive_leaders(seed):
    """Check that splits, merges and failovers neither shorten a TTL nor start it again."""
    rng = Random(seed)
    with open_cluster(3, seed) as (cluster, db, nodes):
        for node in nodes:
            node.wall_offset = RIGHT_TIME + rng.uniform(-DAY, DAY)
            node.boot = b"cloned"
        restart(cluster, nodes, 0.1)
        cluster.run_for(5)
        idle, renewed = db.lease(200, keep_alive=False), db.lease(25, keep_alive=False)
        granted_at = cluster.now
        for _ in range(6):
            renewed.keep_alive()
            cluster.run_for(10)
            renew_beside_checkpoint(db, renewed, rng.uniform(0, 0.002))
            change = rng.choice([AdminSplit, AdminMerge, None, None])
            if change is None:
                restart(cluster, [rng.choice(nodes)], 3)
            else:
                db.runner.run(db.router.call_pd(change(record_range_key(1)), 5.0))
            remaining(db, renewed)
            assert remaining(db, idle) < 200 - (cluster.now - granted_at) + 20


def survive_reboots(seed):
    """Check that periodic checkpoints keep most of the elapsed time when all nodes lose their clocks."""
    with open_cluster(3, seed) as (cluster, db, nodes):
        lease = db.lease(200, keep_alive=False)
        lease.keep_alive()
        cluster.run_for(140)
        before = remaining(db, lease)  # A slow network can change the leader before the first checkpoint.
        restart(cluster, nodes, 1)
        assert remaining(db, lease) < before + CHECKPOINT_SECONDS + 5 < 200


def count_while_closed(seed):
    """Check the time that an embedded database counts while it is closed, for each kind of clock."""
    rng = Random(seed)
    with open_cluster(1, seed) as (cluster, db, (node,)):
        # Whether the machine boots, its wall clock before and after, and whether the time counts.
        cases = [
            (False, RIGHT_TIME, RIGHT_TIME + DAY, True),
            (False, RIGHT_TIME, RIGHT_TIME - DAY, True),
            (True, RIGHT_TIME, RIGHT_TIME, True),
            (True, RIGHT_TIME, RIGHT_TIME - DAY, False),
            (True, 0, RIGHT_TIME, False),
        ]
        for boots, wall_before, wall_after, counts in cases:
            node.boot, node.wall_offset = rng.randbytes(8), wall_before
            restart(cluster, [node], 0.1)
            idle, renewed = db.lease(100, keep_alive=False), db.lease(100, keep_alive=False)
            cluster.run_for(10)
            if seed % 2:  # The renewal then meets an inherited checkpoint.
                restart(cluster, [node], 0.1)
            cluster.run_for(10)
            renewed.keep_alive()
            node.boot, node.wall_offset = rng.randbytes(8) if boots else node.boot, wall_after
            restart(cluster, [node], 30)
            assert remaining(db, idle) <= (55 if counts else 100)
            assert remaining(db, renewed) <= (75 if counts else 100)
            cluster.run_for(1)
            restart(cluster, [node], 105)
            assert remaining(db, idle) == remaining(db, renewed) == 0


SCENARIOS = {"ttl-leaders": survive_leaders, "ttl-reboots": survive_reboots, "ttl-closed": count_while_closed}
SCENARIOS["ttl-lateness"] = bound_lateness
