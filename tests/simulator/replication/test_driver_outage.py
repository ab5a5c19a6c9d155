"""Tests what continues and what stops while the placement driver has no quorum (docs/cluster.md)."""

import pytest

import argosy
import argosy.testing
from argosy.bench.scenarios.planes.outages import move_range_apart


def test_only_work_without_new_timestamps_continues():
    def read_stale():
        with db.snapshot(staleness=20) as stale:
            return stale["a"]

    with argosy.testing.cluster(nodes=6, seed=1) as cluster:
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
