"""Tests of the stored mapping from times to timestamps (rules O5 to O7)."""

from datetime import UTC, datetime, timedelta
from itertools import product
from random import Random
from unittest.mock import Mock

import pytest

import argosy.testing
from argosy.ranges.placement.catalog import timeline
from argosy.ranges.placement.catalog.state_machine import ClusterCatalog
from argosy.ranges.placement.protocol.timeline import StoreIdlePeriod


@pytest.mark.parametrize("nodes", [1, 3])
def test_past_times_outlast_a_crash_of_all_nodes(nodes):
    with argosy.testing.cluster(nodes=nodes, seed=1) as cluster:
        db = cluster.database
        times = {}
        for value in (b"first", b"second"):
            db["key"] = value
            cluster.run_for(8)
            times[value] = cluster.now
            cluster.run_for(4)
        db["key"] = b"last"
        for node in cluster.nodes:
            cluster.crash(node)
        cluster.run_for(20)
        if nodes == 1:  # Only a single node knows that nothing happened while it was down.
            times[b"last"] = cluster.now - 10
        for node in cluster.nodes:
            cluster.restart(node)
        del db["key"]
        for value, time in times.items():
            with db.snapshot(timedelta(seconds=cluster.now - time)) as past:
                assert past["key"] == value


def test_stored_periods_are_thinned_and_expire(monkeypatch):
    monkeypatch.setattr(timeline, "PERIODS_MAX", 8)
    rows = []
    stored = timeline.Timeline(Mock(idle_periods=list, put_idle_period=rows.append, delete_idle_period=rows.remove))
    for number in (*range(1, 41), 40, 3):
        stored.apply(StoreIdlePeriod(number, number, number), safe_point=0, cluster_version=14)
    kept = [each.read_ts for each in rows]
    assert (len(kept), kept[0], kept[4:]) == (8, 1, [37, 38, 39, 40])
    stored.apply(StoreIdlePeriod(41, 41, 41), safe_point=40, cluster_version=14)
    assert [each.read_ts for each in rows] == [40, 41]


def test_full_memtables_do_not_make_a_write_seem_older_after_a_restart(monkeypatch):
    with argosy.testing.cluster(nodes=1, seed=1) as cluster:
        db = cluster.database
        db["key"] = b"kept"
        cluster.run_for(20)
        wanted = cluster.now - 5
        (node,) = cluster._ready_cluster.cluster.nodes
        with monkeypatch.context() as patch:
            patch.setattr(type(node.store.state), "load", lambda _: 1.0)
            db.get("key")
            cluster.run_for(0.5)
        del db["key"]
        cluster.crash(1)
        cluster.restart(1)
        with db.snapshot(timedelta(seconds=cluster.now - wanted)) as past:
            assert past.get("key") == b"kept"


def test_an_idle_node_stores_no_periods_and_a_full_disk_stops_no_reads(monkeypatch):
    with argosy.testing.cluster(nodes=1, seed=1) as cluster:
        cluster.database["key"] = b"value"
        cluster.run_for(1)
        with monkeypatch.context() as patch:
            patch.setattr(timeline.Timeline, "apply", Mock(side_effect=AssertionError))
            cluster.run_for(30)
        cluster.full_disk(1)
        for _ in range(20):
            assert cluster.database["key"] == b"value"
            cluster.run_for(timeline.STORE_INTERVAL_SECONDS)


@pytest.mark.parametrize("restart", ["never", "before the step", "after the step"])
def test_a_time_of_day_has_no_later_writes_after_the_clock_is_set_back(monkeypatch, restart):
    setback = [0.0]
    create = ClusterCatalog.__init__

    def create_with_clock(catalog, *arguments):
        create(catalog, *arguments)
        true_time = catalog.wall_clock
        catalog.wall_clock = lambda: 1e9 + true_time() - setback[0]

    monkeypatch.setattr(ClusterCatalog, "__init__", create_with_clock)
    with argosy.testing.cluster(nodes=1, seed=1) as cluster:
        db = cluster.database
        clock = db._core.context.wall_clock = lambda: 1e9 + cluster.now - setback[0]
        times = {}
        for number in range(8):
            if number == 3:
                if restart == "before the step":
                    cluster.crash(1)
                    cluster.restart(1)
                    cluster.run_for(3)
                setback[0] = 40.0
            db["key"] = str(number)
            cluster.run_for(6)
            db["other"] = "The stored periods are 5 s apart."
            cluster.run_for(8)
            times[number] = datetime.fromtimestamp(clock(), UTC)
            cluster.run_for(4)
        if restart == "after the step":
            cluster.crash(1)
            cluster.restart(1)
        for number in (0, 1, 2, 7):  # The clock showed the other times twice.
            with db.snapshot(times[number]) as past:
                assert int(past["key"]) == number


def test_thinning_keeps_the_period_before_a_step(monkeypatch):
    monkeypatch.setattr(timeline, "PERIODS_MAX", 8)
    rows = []
    stored = timeline.Timeline(Mock(idle_periods=list, put_idle_period=rows.append, delete_idle_period=rows.remove))
    for read_ts, time in enumerate((*range(50, 61), *range(40))):
        stored.apply(StoreIdlePeriod(read_ts, time, time), safe_point=0, cluster_version=14)
    assert max(each.end_ms for each in rows) == 60


@pytest.mark.parametrize("seed", range(4))
@pytest.mark.parametrize("nodes", [1, 3])
@pytest.mark.parametrize("stepping", [{"client"}, {"nodes"}, {"client", "nodes"}], ids=["client", "nodes", "both"])
def test_no_step_back_brings_later_writes_into_a_time_of_day(stepping, nodes, seed):
    rng = Random(seed)
    offsets = {"client": 1e9, "nodes": 1e9}
    with argosy.testing.cluster(nodes=nodes, seed=seed) as cluster:
        db = cluster.database
        db._core.context.wall_clock = lambda: cluster.now + offsets["client"]

        def set_back(seconds):
            offsets.update({each: offsets[each] - seconds for each in stepping})
            for node in cluster._ready_cluster.cluster.nodes:
                node.wall_offset = offsets["nodes"]

        for node in cluster.nodes:
            cluster.drift(node, 1.0)  # An age is only as exact as the rate of the clock.
        set_back(0)
        cluster.run_for(6)
        db["other"] = "The history begins earlier than all steps together reach."
        cluster.run_for(100)
        times = []
        for number in range(24):
            db["key"] = str(number)
            cluster.run_for(rng.choice((0.2, 0.7, 1.5, 7)))
            times.append(datetime.fromtimestamp(cluster.now + max(offsets.values()) - 0.01, UTC))
            if rng.random() < 0.25:
                set_back(rng.choice((0.2, 3, 12)))
                if rng.random() < 0.6:
                    if len(stepping) == 2:  # Otherwise no clock and no record would show that the time was reached.
                        db["other"] = "written"
                        cluster.run_for(0.1)
                    for action, node in product((cluster.crash, cluster.restart), cluster.nodes):
                        action(node)
        setback = 1e9 - min(offsets.values())
        cluster.run_for(setback + 10)
        for number, time in enumerate(times):
            with db.snapshot(time) as past:
                assert int(past.get("key") or -1) <= number
        db["key"] = "A time that the clocks show only once is exact."
        cluster.run_for(setback + 10)
        time = datetime.fromtimestamp(cluster.now + offsets["client"] - 1, UTC)
        expected = db["key"]
        del db["key"]
        with db.snapshot(time) as past:
            assert past["key"] == expected


@pytest.mark.parametrize("nodes", [1, 3])
def test_a_restart_does_not_hide_a_short_step_back(nodes):
    with argosy.testing.cluster(nodes=nodes, seed=1) as cluster:
        db = cluster.database
        machines = cluster._ready_cluster.cluster.nodes
        db._core.context.wall_clock = lambda: cluster.now + machines[0].wall_offset
        db["key"] = "kept"
        cluster.run_for(20)
        db["other"] = "This stores the last period of the term."
        cluster.run_for(4)
        wanted = cluster.now - 0.5
        del db["key"]
        for action, node in product((cluster.crash, cluster.restart), cluster.nodes):
            action(node)
        for each in machines:
            each.wall_offset = -3.9
        db["other"] = "The first period of this term seems to be in order."
        cluster.run_for(10)
        with db.snapshot(datetime.fromtimestamp(wanted, UTC)) as past:
            assert past.get("key") == b"kept"
