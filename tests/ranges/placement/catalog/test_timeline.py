"""Tests of the stored mapping from times to timestamps (rules O5 to O8)."""

from contextlib import contextmanager, suppress
from datetime import UTC, datetime, timedelta
from itertools import product
from random import Random
from unittest.mock import Mock

import pytest

import argosy.testing
from argosy.ranges.placement.catalog import timeline
from argosy.ranges.placement.catalog.leader_state import CatalogLeaderState
from argosy.ranges.placement.catalog.wall_clock import WatchedClock
from argosy.ranges.placement.protocol.timeline import StoreIdlePeriod
from argosy.testing.sim.network import LAN


def empty_timeline():
    rows = {}
    storage = Mock(
        idle_periods=list,
        put_idle_period=lambda period: rows.update({period.read_ts: period}),
        delete_idle_period=lambda period: rows.pop(period.read_ts),
    )
    return timeline.Timeline(storage), rows


@pytest.mark.parametrize("nodes", [1, 3])
def test_past_times_outlast_a_crash_of_all_nodes(nodes):
    with argosy.testing.cluster(nodes=nodes, seed=1, network="random") as cluster:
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


def test_a_slow_reply_does_not_move_the_reported_time_past_a_missing_write():
    with argosy.testing.cluster(nodes=1, seed=1, network="random") as cluster:
        db = cluster.database
        db["key"] = b"old"
        cluster.run_for(3)
        db["key"] = b"new"
        written_at = db._core.context.wall_clock()
        cluster.run_for(1)
        cluster.slow_link("client", 0.4)
        with db.snapshot(timedelta(seconds=0.9)) as past:
            assert past["key"] == b"old" and past.time.timestamp() < written_at


def test_stored_periods_are_thinned_and_expire(monkeypatch):
    monkeypatch.setattr(timeline, "PERIODS_MAX", 8)
    stored, rows = empty_timeline()
    for number in (*range(1, 41), 40, 3):
        stored.apply(StoreIdlePeriod(number, number, number), safe_point=0, cluster_version=14)
    kept = list(rows)
    assert (len(kept), kept[0], kept[4:]) == (8, 1, [37, 38, 39, 40])
    stored.apply(StoreIdlePeriod(41, 41, 41), safe_point=40, cluster_version=14)
    assert list(rows) == [40, 41]


def test_full_memtables_do_not_make_a_write_seem_older_after_a_restart(monkeypatch):
    with argosy.testing.cluster(nodes=1, seed=1, network="random") as cluster:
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
    with argosy.testing.cluster(nodes=1, seed=1, network="random") as cluster:
        cluster.database["key"] = b"value"
        cluster.run_for(1)
        with monkeypatch.context() as patch:
            patch.setattr(timeline.Timeline, "apply", Mock(side_effect=AssertionError))
            cluster.run_for(30)
        cluster.full_disk(1)
        for _ in range(20):
            assert cluster.database["key"] == b"value"
            cluster.run_for(timeline.STORE_INTERVAL_SECONDS)


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("restart", ["never", "before the step", "after the step"])
def test_a_time_of_day_has_no_later_writes_after_the_clock_is_set_back(restart):
    with argosy.testing.cluster(nodes=1, seed=1, network="random") as cluster:
        db = cluster.database
        (machine,) = cluster._ready_cluster.cluster.nodes
        clock = db._core.context.wall_clock = lambda: cluster.now + machine.wall_offset
        times = {}
        for number in range(8):
            if number == 3:
                if restart == "before the step":
                    cluster.crash(1)
                    cluster.restart(1)
                    cluster.run_for(3)
                machine.wall_offset = -40.0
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
    stored, rows = empty_timeline()
    for read_ts, time in enumerate((*range(50, 61), *range(40))):
        stored.apply(StoreIdlePeriod(read_ts, time, time), safe_point=0, cluster_version=14)
    assert max(each.end_ms for each in rows.values()) == 60


@pytest.mark.sampled(every=12)
@pytest.mark.extended
@pytest.mark.parametrize("seed", [0, *(pytest.param(each, marks=pytest.mark.long) for each in (1, 2, 3))])
@pytest.mark.parametrize("nodes", [1, 3])
@pytest.mark.parametrize("stepping", [{"client"}, {"nodes"}, {"client", "nodes"}], ids=["client", "nodes", "both"])
@pytest.mark.parametrize("is_measured", [True, False])
def test_no_step_back_brings_later_writes_into_a_time_of_day(stepping, nodes, seed, is_measured):
    refusals = [argosy.BadInput] if "nodes" in stepping and not is_measured else []
    rng = Random(seed)
    offsets = {"client": 1e9, "nodes": 1e9}
    with argosy.testing.cluster(nodes=nodes, seed=seed, network="random") as cluster:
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
                    if is_measured:
                        cluster.run_for(3)
                    elif len(stepping) == 2:  # Otherwise no clock and no record would show that the time was reached.
                        db["other"] = "written"
                        cluster.run_for(0.1)
                    restart_all(cluster)
        cluster._ready_cluster.world.network.link_model = LAN  # An election would lose the exact times of its term.
        setback = 1e9 - min(offsets.values())
        cluster.run_for(setback + 10)
        for number, time in enumerate(times):
            with suppress(*refusals), db.snapshot(time) as past:
                assert int(past.get("key") or -1) <= number
        db["key"] = "A time that the clocks show only once is exact."
        cluster.run_for(setback + 10)
        time = datetime.fromtimestamp(cluster.now + offsets["client"] - 1, UTC)
        expected = db["key"]
        del db["key"]
        with suppress(*refusals), db.snapshot(time) as past:
            assert past["key"] == expected


@pytest.mark.parametrize("nodes", [1, 3])
def test_a_restart_does_not_hide_a_short_step_back(nodes):
    with argosy.testing.cluster(nodes=nodes, seed=1, network="random") as cluster:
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


@contextmanager
def idle_cluster(nodes):
    """Yield a cluster whose last write is 20 seconds old, and its machines. The client has the clock of the first."""
    with argosy.testing.cluster(nodes=nodes, seed=1, network="random") as cluster:
        machines = cluster._ready_cluster.cluster.nodes
        cluster.database._core.context.wall_clock = lambda: cluster.now + machines[0].wall_offset
        for _ in range(2):
            cluster.database["key"] = "kept"
            cluster.run_for(20)
        cluster.database["key"] = "kept"
        cluster.run_for(20)
        yield cluster, machines


def set_clocks(machines, offset):
    for each in machines:
        each.wall_offset = offset


def restart_all(cluster):
    for action, node in product((cluster.crash, cluster.restart), cluster.nodes):
        action(node)


def pd_leader(machines):
    (leader,) = (each for each in machines if each.store.replicas.by_group[0].leader_term)
    return leader


def lasting_pd_leader(cluster, machines):
    """Elect a leader that runs no scheduler, and therefore does not transfer its leadership."""
    if len(machines) > 1:
        for each in machines:
            each.store.replicas.by_group[0].machine._run_controller = None
        cluster.pause(pd_leader(machines).node, 5)
        cluster.run_for(8)
    return pd_leader(machines)


def value_at(cluster, at):
    with cluster.database.snapshot(at) as past:
        return past.get("key")


@pytest.mark.long
@pytest.mark.parametrize("event", ["restart", "election"])
def test_a_step_back_of_an_idle_cluster_outlasts_its_leader(event):
    with idle_cluster(3) as (cluster, machines):
        wanted = datetime.fromtimestamp(cluster.now - 1, UTC)
        set_clocks(machines, -15)
        if event == "restart":
            cluster.run_for(1)
            restart_all(cluster)
        else:
            cluster.crash(pd_leader(machines).node)
        del cluster.database["key"]
        cluster.run_for(30)
        assert value_at(cluster, wanted) == b"kept"
        assert value_at(cluster, datetime.fromtimestamp(cluster.now - 16, UTC)) is None


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize(("nodes", "idle_seconds"), [(1, 0.01), (3, 12)])
def test_times_of_day_after_a_step_back_of_unknown_size_are_refused(nodes, idle_seconds):
    with idle_cluster(nodes) as (cluster, machines):
        wanted = cluster.now - 1
        set_clocks(machines, -30)
        restart_all(cluster)
        cluster.run_for(idle_seconds)
        del cluster.database["key"]
        cluster.run_for(40)
        with pytest.raises(argosy.BadInput, match="shown this time twice"):
            value_at(cluster, datetime.fromtimestamp(wanted, UTC))
        assert value_at(cluster, datetime.fromtimestamp(wanted - 25, UTC)) == b"kept"
        assert value_at(cluster, timedelta(seconds=cluster.now - wanted)) == b"kept"
        assert value_at(cluster, timedelta(seconds=1)) is None


@pytest.mark.sampled(every=4)
@pytest.mark.parametrize("correction", ["before a restart", "after a restart", "by an election"])
@pytest.mark.usefixtures("calm_network")  # A latency spike could depose the leader whose clock is wrong.
def test_an_age_has_no_later_writes_after_a_step_back_is_corrected(correction):
    with idle_cluster(3 if correction == "by an election" else 1) as (cluster, machines):
        leader = lasting_pd_leader(cluster, machines)
        leader.wall_offset = -20
        cluster.run_for(30)
        assert pd_leader(machines) is leader
        wanted = cluster.now - 1
        del cluster.database["key"]
        cluster.run_for(6)
        cluster.database["other"] = "This stores a period that has the deletion."
        cluster.run_for(1)
        if correction == "by an election":
            cluster.crash(leader.node)
        elif correction == "after a restart":
            restart_all(cluster)
        cluster.run_for(4)
        leader.wall_offset = 0
        cluster.run_for(1)
        if correction == "before a restart":
            restart_all(cluster)
        assert value_at(cluster, timedelta(seconds=cluster.now - wanted)) == b"kept"


@pytest.mark.long
def test_a_new_leader_allows_for_a_step_back_that_it_measured_as_a_follower():
    with idle_cluster(3) as (cluster, machines):
        leader = lasting_pd_leader(cluster, machines)
        set_clocks([each for each in machines if each is not leader], -15)
        cluster.database._core.context.wall_clock = lambda: cluster.now - 15
        cluster.run_for(1)
        cluster.database["other"] = "The followers apply a period without a step."
        cluster.run_for(10)
        wanted = datetime.fromtimestamp(cluster.now, UTC)
        cluster.crash(leader.node)
        del cluster.database["key"]
        cluster.run_for(30)
        assert value_at(cluster, wanted) == b"kept"
        assert value_at(cluster, datetime.fromtimestamp(cluster.now - 16, UTC)) is None


@pytest.mark.long
@pytest.mark.parametrize("followers_restart", [False, True])
def test_a_constant_difference_between_clocks_causes_no_refusal(followers_restart):
    with idle_cluster(3) as (cluster, machines):
        leader = lasting_pd_leader(cluster, machines)
        cluster.database._core.context.wall_clock = lambda: cluster.now

        def restart_followers():
            for each in machines:
                if each is not leader:
                    cluster.crash(each.node)
                    each.wall_offset = -40
                    cluster.restart(each.node)
                    cluster.run_for(4)

        restart_followers()
        cluster.database["other"] = "The followers apply a period from a clock that is ahead."
        cluster.run_for(8)
        if followers_restart:
            restart_followers()
        wanted = datetime.fromtimestamp(cluster.now - 1, UTC)
        cluster.crash(leader.node)
        del cluster.database["key"]
        cluster.run_for(60)
        assert value_at(cluster, wanted) == b"kept"
        assert value_at(cluster, datetime.fromtimestamp(cluster.now - 1, UTC)) is None


@pytest.mark.long
@pytest.mark.parametrize("skew", [-40, 0, 8, 40])
def test_an_age_allows_for_the_clock_of_a_new_leader(skew, calm_network):
    with idle_cluster(3) as (cluster, machines):
        leader = lasting_pd_leader(cluster, machines)
        for each in machines:
            if each is not leader:
                cluster.crash(each.node)
                each.wall_offset = skew
                cluster.restart(each.node)
                cluster.run_for(4)
        times = []
        for number in range(8):
            cluster.database["key"] = str(number)
            cluster.run_for(8)
            times.append(cluster.now - 1)
        assert pd_leader(machines) is leader
        cluster.crash(leader.node)
        cluster.database["key"] = "8"
        values = [int(value_at(cluster, timedelta(seconds=cluster.now - time))) for time in times[5:7]]
        assert values == ([5, 6] if skew >= 0 else [0, 1])


@pytest.mark.parametrize("skew", [0, 40])
def test_late_entries_and_slow_heartbeats_add_nothing_to_the_difference_between_clocks(skew):
    clock = WatchedClock(Mock())
    for now, delay in ((0, 0), (5, 3), (10, 3), (15, 3)):
        clock.read.return_value = 100 + now + delay + skew
        clock.latest(now + delay)
        clock.compare(now, 100 + now + delay / 2)
        clock.continue_from(0, 100 + now)
        assert clock.stepped_ms == 1_000 * skew


def test_a_stall_between_the_readings_of_the_two_clocks_is_no_step():
    clock = WatchedClock(Mock())
    for now, wall_time in ((0, 100), (1, 101), (2, 162), (2, 162), (63, 163), (64, 164)):
        clock.read.return_value = wall_time
        assert clock.latest(now) == wall_time
    assert clock.stepped_ms == 0


def test_thinning_hides_no_short_step_back(monkeypatch):
    monkeypatch.setattr(timeline, "PERIODS_MAX", 2)
    stored, rows = empty_timeline()
    for read_ts, time_ms in enumerate((10_000, 20_000, 21_000)):  # Writes went on until 25 s, and then came the step.
        stored.apply(StoreIdlePeriod(read_ts, time_ms, time_ms), safe_point=0, cluster_version=14)
    reloaded = timeline.Timeline(Mock(idle_periods=rows.values))
    periods = reloaded.past(CatalogLeaderState(1, 1, {}), now=0, wall_time=100, safe_point=0)
    assert [(each.read_ts, 100 - each.start_age) for each in periods] == [(2, 25), (0, 10)]
