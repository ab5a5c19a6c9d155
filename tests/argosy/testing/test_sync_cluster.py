"""Tests of the sync simulated cluster: the effect of each fault command, usage errors, and the final checks."""

import importlib
from contextlib import suppress

import pytest

import argosy
import argosy.testing
from argosy.node.base.coroutine import Sleep
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.placement.protocol.admin import GetClusterStatus, ListRanges
from argosy.testing.sim.network import JITTERY, LAN, WAN, LinkModel


@pytest.fixture
def c():
    with argosy.testing.cluster(nodes=3, seed=7, network="random") as cluster:
        yield cluster


def others(c, *nodes):
    return set(c.nodes) - set(nodes)


def test_database_is_sync_and_time_advances_only_during_calls(c):
    db, before = c.database, c.now
    assert isinstance(db, argosy.Database)
    assert c.now == before
    db["fruit"] = "apple"
    assert before < c.now < before + 1
    with db.transaction() as tx:
        tx["other"] = tx["fruit"]
    assert list(db.scan()) == [(b"fruit", b"apple"), (b"other", b"apple")]
    start = c.now
    c.run_for(5.0)
    assert c.now == start + 5.0


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("before", [True, False])
def test_transaction_is_retried_after_a_long_idle_period_or_attempt(c, before):
    db, tries = c.database, []
    db["n"] = "1"

    def add(tx):
        value = int(tx["n"])
        if not tries:
            db["n"] = "10"
            if not before:
                c.run_for(60.0)
        tries.append(value)
        tx["n"] = b"%d" % (value + 1)

    if before:
        c.run_for(60.0)
    db.run(add)
    assert (tries, db["n"]) == ([1, 10], b"11")


def test_cluster_starts_with_replicas_on_every_node(c):
    assert c.nodes == c.running == (1, 2, 3)
    for first, second in ((1, 2), (2, 3), (3, 1)):
        c.crash(first)
        c.database["k"] = b"%d" % first
        c.restart(first)
        c.run_for(3.0)
        c.crash(second)
        assert c.database["k"] == b"%d" % first
        c.restart(second)
        c.run_for(3.0)


def test_startup_waits_until_ranges_are_fully_replicated(monkeypatch):
    monkeypatch.setattr("argosy.testing.controls.COOLDOWN_SECONDS", 0.0)
    with argosy.testing.cluster(nodes=5, seed=7, network="random") as c:
        status = c._ready_cluster.run(c._ready_cluster.core.router.call_pd(GetClusterStatus(), 5.0))
    assert (status.healthy, status.fault_tolerance, status.nodes) == (True, 1, 5)


@pytest.mark.parametrize("nodes", [1, 2, 5])
def test_clusters_of_other_sizes_work(nodes):
    with argosy.testing.cluster(nodes, seed=3) as c:
        c.database["k"] = "v"
        assert len(c.nodes) == nodes
        assert c.leader("k") in c.nodes


def test_partitioned_leader_is_replaced_and_rejoins_after_healing(c):
    c.database["k"] = "1"
    old = c.leader("k")
    c.partition({old, "client"}, others(c, old))
    c.run_for(5.0)
    new = c.leader("k")
    assert new in others(c, old)
    with pytest.raises((argosy.Unavailable, argosy.OutcomeUnknown)):
        c.database["k"] = "2"
    c.heal()
    c.database["k"] = "3"
    assert c.database["k"] == b"3"


def test_node_in_no_partition_group_stays_reachable(c):
    c.partition({1}, {2})
    c.run_for(3.0)
    c.database["k"] = "v"
    assert c.leader("k") is not None


def test_partition_separates_every_pair_of_groups(c):
    c.partition({1}, {2}, {3})
    c.run_for(5.0)
    with pytest.raises((argosy.Unavailable, argosy.OutcomeUnknown)):
        c.database["k"] = "v"


def test_one_way_partition_blocks_only_one_direction(c):
    c.database["k"] = "1"
    c.partition({"client"}, c.nodes, one_way=True)
    with pytest.raises(argosy.OutcomeUnknown):
        c.database["k"] = "the request is lost"
    c.run_for(10)  # A connection that has not timed out yet would still deliver it.
    c.heal()
    assert c.database["k"] == b"1"
    c.database["k"] = "2"  # A client without a recent timestamp would not even send the next put.
    c.partition(c.nodes, {"client"}, one_way=True)
    with pytest.raises(argosy.OutcomeUnknown):
        c.database["k"] = "the response is lost"
    c.heal()
    assert c.database["k"] == b"the response is lost"


@pytest.mark.parametrize("silent", [False, True])
def test_crashed_nodes_restart_with_their_data(c, silent):
    c.database["k"] = "v"
    for node in c.nodes:
        c.crash(node, silent=silent)
    assert c.running == ()
    assert c.leader("k") is None
    with pytest.raises(argosy.Unavailable):
        c.database["k"]
    for node in c.nodes:
        c.restart(node)
    assert c.running == c.nodes
    assert c.database["k"] == b"v"


@pytest.mark.parametrize("silent", [False, True])
def test_silent_crash_is_noticed_later_than_a_kill(c, silent):
    c.database["k"] = "1"
    node = c.leader("k")
    c.crash(node, silent=silent)
    c.run_for(0.4)
    peers = [each.store for each in c._ready_cluster.cluster.nodes if each.up]
    assert [node in store.outbox.connection_by_node for store in peers] == [silent, silent]
    before = c.now
    c.database["k"] = "2"
    assert c.now - before < 2.0


def test_paused_leader_is_replaced_and_resumes_afterwards(c):
    c.database["k"] = "v"
    old = c.leader("k")
    c.pause(old, 4.0)
    c.run_for(3.5)
    assert c.leader("k") not in (old, None)
    c.run_for(2.0)
    c.crash(c.leader("k"))
    assert c.database["k"] == b"v"


def test_drift_changes_the_clock_rate_without_a_jump(c):
    node = c._ready_cluster.cluster.nodes[2]
    begin = node.clock
    c.drift(3, 1.0003)
    assert node.clock == pytest.approx(begin, abs=1e-6)
    c.run_for(10.0)
    assert node.clock == pytest.approx(begin + 10.003, abs=1e-6)
    c.heal()
    c.run_for(10.0)
    assert node.clock == pytest.approx(begin + 20.006, abs=1e-6)


def test_full_disks_reject_writes_until_healed(c):
    c.database["k"] = "1"
    for node in c.nodes:
        c.full_disk(node)
    with pytest.raises((argosy.Unavailable, argosy.OutcomeUnknown)):
        c.database["k"] = "2"
    c.heal()
    c.database["k"] = "3"
    assert c.database["k"] == b"3"


def ranges(c):
    response = c._ready_cluster.run(c._ready_cluster.core.router.call_pd(ListRanges(USER_SPACE, 10), 5.0))
    return [each.descriptor.start for each in response.ranges[1:]]


def test_split_gives_two_ranges_with_leaders(c):
    c.database["a"], c.database["z"] = "1", "2"
    c.split("m")
    c.split("m")
    assert ranges(c) == [USER_SPACE + b"m"]
    assert dict(c.database.scan()) == {b"a": b"1", b"z": b"2"}
    assert None not in (c.leader("a"), c.leader("z"))


def test_split_without_running_nodes_raises_unavailable(c):
    for node in c.nodes:
        c.crash(node)
    with pytest.raises(
        argosy.Unavailable, match=r"could not split at b'm' within 30 .* check that a majority of nodes is running"
    ):
        c.split("m")


USAGE_ERRORS = {
    "unknown node": (lambda c: c.crash(4), ValueError, "there is no node 4: the nodes are 1, 2, 3"),
    "crash of a crashed node": (lambda c: (c.crash(1), c.crash(1)), RuntimeError, "node 1 is down: restart it first"),
    "pause of a crashed node": (lambda c: (c.crash(1), c.pause(1, 1)), RuntimeError, "node 1 is down: restart it"),
    "restart of a running node": (lambda c: c.restart(2), RuntimeError, "node 2 is running: only a crashed node"),
    "overlapping groups": (lambda c: c.partition({1, 2}, {2, 3}), ValueError, "overlap: n1, n2, n2, n3"),
    "one group": (lambda c: c.partition({1}), ValueError, "at least two groups"),
    "empty group": (lambda c: c.partition({1}, ()), ValueError, "none may be empty"),
    "unknown group member": (lambda c: c.partition({1}, {"clint"}), ValueError, "there is no node 'clint'"),
    "zero pause": (lambda c: c.pause(1, 0), ValueError, "a pause must be a finite number above 0, not 0"),
    "negative rate": (lambda c: c.drift(1, -1.0), ValueError, "a clock rate must be a finite number above 0, not -1.0"),
    "infinite duration": (
        lambda c: c.run_for(float("inf")),
        ValueError,
        "the duration of run_for must be a finite number above 0, not inf",
    ),
    "key of a wrong type": (lambda c: c.leader(7), argosy.BadInput, "not int"),
}


@pytest.mark.sampled(every=5)
@pytest.mark.parametrize("name", USAGE_ERRORS)
def test_usage_error_has_a_specific_message(c, name):
    action, error, message = USAGE_ERRORS[name]
    with pytest.raises(error, match=message):
        action(c)


@pytest.mark.parametrize("nodes", [0, -1, 21, "3"])
def test_invalid_node_count_is_rejected(nodes):
    with pytest.raises(ValueError, match="nodes must be an integer from 1 to 20, not"), argosy.testing.cluster(nodes):
        pass


def test_seed_must_be_an_integer():
    with pytest.raises(TypeError, match="seed must be an integer, not 'x'"), argosy.testing.cluster(seed="x"):
        pass


CALLS_AFTER_CLOSE = {
    "get": lambda c: c.database["k"],
    "run_for": lambda c: c.run_for(1.0),
    "split": lambda c: c.split("k"),
    "crash": lambda c: c.crash(1),
    "partition": lambda c: c.partition({1}, {2}),
    "heal": lambda c: c.heal(),
    "leader": lambda c: c.leader("k"),
}


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("name", CALLS_AFTER_CLOSE)
def test_cluster_cannot_be_used_after_its_block(name):
    with argosy.testing.cluster(seed=1, network="random") as c:
        pass
    with pytest.raises(RuntimeError, match="this simulated cluster is closed"):
        CALLS_AFTER_CLOSE[name](c)


def test_cluster_function_is_not_shadowed_by_a_module():
    importlib.import_module("argosy.testing.sim.cluster")
    assert callable(argosy.testing.cluster)


@pytest.mark.parametrize("link", [WAN, JITTERY, LinkModel("even", (0.001, 0.001), 0.0, 0.0, 0.0, 1.0)])
def test_calm_network_replaces_only_the_slow_links(link, monkeypatch):
    monkeypatch.setattr("argosy.testing.sim.builder.random_link_model", lambda _: link)
    with argosy.testing.cluster(nodes=1) as c:
        assert c._ready_cluster.world.network.link_model is (link if link.name == "even" else LAN)


def test_cluster_can_be_entered_only_once():
    context = argosy.testing.cluster(seed=1, network="random")
    with context:
        pass
    with pytest.raises(RuntimeError, match="entered only once"), context:
        pass


def diverge_replica(c):
    """Write a row to only one replica."""
    c._ready_cluster.cluster.nodes[0].state_store.put(USER_SPACE + b"k", b"wrong", b"wrong")


def test_violation_is_raised_at_the_end_of_the_block():
    with pytest.raises(argosy.testing.Violation), argosy.testing.cluster(seed=1, network="random") as c:
        c.database["k"] = "v"
        diverge_replica(c)


def test_exception_from_the_block_takes_precedence_over_a_violation():
    with pytest.raises(KeyError), argosy.testing.cluster(seed=1, network="random") as c:
        diverge_replica(c)
        c.database["k"]


def test_swallowed_violation_is_raised_again():
    def violate():
        raise argosy.testing.Violation("broken")

    with pytest.raises(argosy.testing.Violation, match="broken"), argosy.testing.cluster(seed=1, network="random") as c:
        c._ready_cluster.world.call_later(0.1, violate)
        with suppress(Exception):
            c.run_for(1.0)
        with pytest.raises(RuntimeError, match="stopped after an earlier error: Violation"):
            c.run_for(1.0)


def test_call_that_never_finishes_is_a_violation(c, monkeypatch):
    monkeypatch.setattr("argosy.testing.controls.CALL_SECONDS_MAX", 30.0)

    def sleep_forever():
        while True:
            yield Sleep(1.0)

    with pytest.raises(argosy.testing.Violation, match="did not finish within 30 simulated seconds"):
        c._ready_cluster.run(sleep_forever())


def test_interrupt_during_a_call_closes_the_cluster():
    def interrupted():
        yield Sleep(1.0)
        raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt), argosy.testing.cluster(seed=1, network="random") as c:
        c._ready_cluster.run(interrupted())
    with pytest.raises(RuntimeError, match="is closed"):
        c.database["k"]


def test_nested_calls_are_rejected(c):
    def nested_call():
        yield Sleep(1.0)
        c.database["other"] = "v"

    with pytest.raises(RuntimeError, match="is single-threaded"):
        c._ready_cluster.run(nested_call())


def test_node_that_loses_its_disk_is_replaced():
    with argosy.testing.cluster(nodes=3, seed=5, network="random") as c:
        c.database[b"k"] = b"v"
        c.lose_disk(1)
        with pytest.raises(RuntimeError, match="has lost its disk and cannot restart: a new node joins"):
            c.restart(1)
        c.run_for(30)
        assert c.running == (2, 3, 4)
        c.crash(2)
        assert c.database[b"k"] == b"v", "the range has been re-replicated to the new node"


def test_added_nodes_take_the_data_of_removed_ones(c):
    db = c.database
    db["fruit"] = "apple"
    assert [c.add_node(), c.add_node({"disk": "ssd"})] == [4, 5]
    assert c.running == (1, 2, 3, 4, 5) and db.nodes()[4].labels["disk"] == "ssd"
    c.remove_node(1)
    c.crash(2)
    c.remove_node(2)
    c.run_for(5)
    assert c.nodes == c.running == (3, 4, 5)
    assert sorted(db.ranges()[0].replicas) == [3, 4, 5] and db["fruit"] == b"apple"
    with pytest.raises(ValueError, match="there is no node 1: the nodes are 3, 4, 5"):
        c.restart(1)
    with pytest.raises(argosy.Unavailable, match=r"could not remove node 3.*it needs 3 replicas"):
        c.remove_node(3)
    with pytest.raises(TypeError, match="labels must map names to values"):
        c.add_node("ssd")
    assert c.nodes == (3, 4, 5)


def test_a_join_without_the_placement_driver_completes_when_that_returns(c):
    c.crash(1)
    c.crash(2)
    with pytest.raises(argosy.Unavailable, match="node 4 did not join"):
        c.add_node()
    with pytest.raises(RuntimeError, match="has not joined yet"):
        c.restart(4)
    c.restart(1)
    assert c.add_node() == 5 and c.running == (1, 3, 4, 5)
