"""Tests of TTL leases on a simulated cluster, in virtual time."""

import pytest

import argosy
import argosy.testing
from argosy.node.base.codec import decode, encode
from argosy.node.base.coroutine import Gather
from argosy.node.base.errors import Malformed
from argosy.ranges.base.keys import COORDINATION_SPACE, SQL_SPACE
from argosy.ranges.placement.protocol.admin import AdminSplit
from argosy.ranges.placement.protocol.merge import AdminMerge
from argosy.txn.leases import cleanup, keeping
from argosy.txn.leases import client as client_module
from argosy.txn.leases.attachments import commit_expiring
from argosy.txn.leases.checkpoints import stored_checkpoint
from argosy.txn.leases.client import lease_client
from argosy.txn.leases.records import attachment_key, record_key, record_range_key
from argosy.txn.leases.renewal import renewal_period
from argosy.txn.leases.requests import ExpireLeases, GrantLease, KeepLeasesAlive, LeaseIdInUse
from argosy.txn.protocol.replies import StartTsTooOld
from tests.simulator import deadline_scenarios
from tests.txn.leases.support import administer, internal_rows, range_replicas


@pytest.fixture
def cluster(calm_network):  # A long delay would change the leader, and so restart the TTLs.
    with argosy.testing.cluster(nodes=3, seed=1, network="random") as opened:
        yield opened


@pytest.fixture
def db(cluster):
    return cluster.database


@pytest.fixture
def run(db):
    return db.runner.run


@pytest.fixture
def client(db):
    return lease_client(db._core)


def test_keys_last_for_the_ttl_and_then_leave_no_row(cluster, db):
    lease = db.lease(5, keep_alive=False)
    db.put("a", "1", lease=lease)
    db.put("b", "2", lease=lease.id)
    cluster.run_for(lease.remaining)
    assert (lease.remaining, lease.expired) == (pytest.approx(0, abs=0.01), False)
    cluster.run_for(0.5)
    assert list(db.scan()) == internal_rows(db) == []
    with pytest.raises(argosy.LeaseExpired):
        lease.keep_alive()
    assert lease.expired
    with pytest.raises(argosy.LeaseExpired):
        db.put("a", "1", lease=lease)


def test_idle_leases_share_messages_and_write_nothing(cluster, db, run, client):
    leases = run(iter(Gather(tuple(client.grant(10) for _ in range(200)))))
    cluster.run_for(2)
    logs = [each.raft.log.last_index for each in range_replicas(cluster)]
    requests = sum(each.machine.request_count for each in range_replicas(cluster))
    cluster.run_for(30)
    assert [each.raft.log.last_index for each in range_replicas(cluster)] == logs
    assert all(each.raft.quiesced for each in range_replicas(cluster))
    assert sum(each.machine.request_count for each in range_replicas(cluster)) - requests < 20
    assert min(each.remaining() for each in leases) > 6
    keeper = next(each.machine for each in range_replicas(cluster) if each.machine.leader_state).leader_observer
    assert (keeper.lease_count, keeper.counters.granted, keeper.counters.expired) == (200, 200, 0)
    assert keeper.counters.renewed >= 2000


def test_remaining_counts_from_the_request_and_allows_for_clock_drift(cluster, db):
    lease = db.lease(1000, keep_alive=False)
    assert 900 < lease.remaining < 999
    before = db._core.context.clock()
    lease.keep_alive()
    assert lease.core.confirmed_at == pytest.approx(before, abs=0.001)
    assert lease.core.confirmed_at < db._core.context.clock()


def test_a_new_leader_starts_a_short_ttl_again(cluster, db):
    db.put("a", "1", lease=db.lease(6, keep_alive=False))
    cluster.run_for(4)
    cluster.crash(cluster.leader("a"))
    cluster.run_for(5)
    assert "a" in db
    cluster.run_for(5)
    assert "a" not in db


def replace_leader(cluster, how):
    """Make another node lead the only range."""
    cluster.run_for(2.5)  # A node that has just restarted cannot lead.
    old = cluster.leader("a")
    if how == "crash":
        cluster.crash(old)
    else:
        replicas = range_replicas(cluster)
        leader = next(each for each in replicas if each.leader_term)
        assert leader.transfer_leadership(next(each for each in replicas if each is not leader).replica_id) is None
        cluster._get_node(old).request_step()
    assert cluster._ready_cluster.advance(10, lambda: cluster.leader("a") not in (None, old))
    if how == "crash":
        cluster.restart(old)


@pytest.mark.parametrize("how", ["crash", "transfer"])
def test_further_leaders_do_not_extend_the_ttl_again(cluster, db, how):
    db.put("a", "1", lease=db.lease(20, keep_alive=False))
    kept, started_at = db.lease(20), cluster.now
    db.put("kept", "1", lease=kept)
    while "a" in db:
        assert cluster.now - started_at < 40
        replace_leader(cluster, how)
        cluster.run_for(1.5)
    assert cluster.now - started_at > 20
    assert "kept" in db and kept.remaining > 0


def test_a_renewal_after_a_checkpoint_holds_under_the_next_leader(cluster, db):
    lease = db.lease(20, keep_alive=False)
    db.put("a", "1", lease=lease)
    replace_leader(cluster, "transfer")
    cluster.run_for(15)
    assert all(stored_checkpoint(each.machine, lease.id) for each in range_replicas(cluster))
    lease.keep_alive()
    replace_leader(cluster, "crash")
    cluster.run_for(lease.remaining)
    assert "a" in db


@pytest.mark.sampled(every=8)
@pytest.mark.extended
@pytest.mark.parametrize("seed", [1, 2])
@pytest.mark.parametrize("scenario", deadline_scenarios.SCENARIOS)
def test_stored_deadlines(scenario, seed):
    deadline_scenarios.SCENARIOS[scenario](seed)


def test_a_holder_can_renew_after_an_outage_that_outlasts_the_checkpoint(cluster, db):
    lease = db.lease(10, keep_alive=False)
    replace_leader(cluster, "transfer")
    cluster.run_for(2)
    cluster.partition(*[{node} for node in cluster.nodes])
    cluster.crash(cluster.leader("a"))
    cluster.run_for(20)
    cluster.heal()
    lease.keep_alive()
    assert lease.remaining > 0


def test_a_partitioned_holder_runs_out_of_time_before_it_learns_of_the_expiry(cluster, db):
    lease = db.lease(2)
    cluster.partition({"client"}, cluster.nodes)
    cluster.run_for(3)
    assert (lease.remaining, lease.expired) == (0, False)
    cluster.heal()
    cluster.run_for(8)
    assert lease.expired


def test_leases_survive_a_split_and_a_merge_among_their_records(cluster, db, run, client):
    kept = [run(client.grant(3, lease_id=lease_id)) for lease_id in (10, 30)]
    for lease_id in (11, 31):
        db.put(f"key{lease_id}", "", lease=run(client.grant(20, False, lease_id)).id)
    administer(cluster, AdminSplit(record_range_key(20)))
    assert sorted(run(client.renew([10, 11, 30, 31]))) == [10, 11, 30, 31]
    administer(cluster, AdminMerge(record_range_key(20)))
    cluster.run_for(22)
    assert [each.id for each in db.leases()] == [10, 30]
    assert all(each.remaining() for each in kept)
    assert db.count() == 0


def test_the_last_write_of_a_key_decides(db):
    first, second = db.lease(60), db.lease(60)
    with db.transaction() as tx:
        for key in ("attached", "plain", "moved", "deleted", "later"):
            tx.put(key, "v", lease=first)
        tx.put("plain", "v")
        tx.put("moved", "v", lease=second)
        tx.delete("deleted")
    db.put("later", "v")
    assert (first.keys(), second.keys()) == ([b"attached"], [b"moved"])
    first.revoke()
    assert [key for key, _ in db.scan()] == [b"later", b"moved", b"plain"]


def test_a_lease_may_be_younger_than_the_snapshot(db):
    db["read"] = "1"
    with db.transaction() as tx:
        tx.get("read")
        lease = db.lease(60)
        db.get_many(["a", "b"])  # This pushes the commit above the grant, so that the reads are validated.
        tx.put("a", "1", lease=lease)
        tx.put("b", "2", ttl=60)
    assert lease.keys() == [b"a"]
    assert db["b"] == b"2"


def test_an_expired_lease_fails_the_commit_and_nothing_is_written(db):
    lease = db.lease(60)

    def write(tx):
        tx.put("plain", "1")
        tx.put("attached", "1", lease=lease)
        lease.revoke()

    with pytest.raises(argosy.LeaseExpired):
        db.run(write)
    assert list(db.scan()) == internal_rows(db) == []


@pytest.mark.long
def test_keys_with_a_ttl_share_leases_and_expire_on_time(cluster, db):
    for number in range(50):
        db.put(f"k{number}", "", ttl=100)
    assert len(db.leases()) <= 2
    db.put("k0", "kept")
    cluster.run_for(95)
    assert db.count() == 50
    cluster.run_for(10)
    assert list(db.scan()) == [(b"k0", b"kept")]


def test_keys_with_one_deadline_share_no_lease_unless_their_ttls_are_similar(cluster, db):
    db.put("session", "", ttl=20)
    cluster.run_for(db.ttl("session") - 3.2)
    db.put("code", "", ttl=3)
    assert [each.ttl for each in db.leases()] == [pytest.approx(20, abs=1), pytest.approx(3, abs=0.25)]


def test_a_put_with_a_ttl_replaces_a_revoked_lease(db):
    db.put("a", "1", ttl=1000)
    (lease,) = db.leases()
    other = type(db._core)(db.router)  # a connection that does not share this one's memory of leases
    assert db.runner.run(lease_client(other).revoke(lease.id))
    db.put("b", "2", ttl=1000)
    assert list(db.scan()) == [(b"b", b"2")]


def test_a_conditional_put_takes_a_ttl(cluster, db):
    version = db.put("a", "1", ttl=2, if_version=0)
    assert db.get_versioned("a") == (b"1", version)
    with pytest.raises(argosy.VersionMismatch) as refusal:
        db.put("a", "2", ttl=2, if_version=0)
    assert (refusal.value.value, refusal.value.version) == (b"1", version)
    cluster.run_for(3)
    db.put("a", "3", ttl=2, if_version=0)


def test_only_the_first_add_sets_the_ttl(cluster, db, run):
    assert db.add("calls", ttl=10) == 1
    cluster.run_for(4)
    adds = [keeping.add_keeping(db._core, b"calls", 1, keeping.Lifetime(ttl=10)) for _ in range(5)]
    assert sorted(run(iter(Gather(tuple(adds))))) == [2, 3, 4, 5, 6]
    assert db.add("calls", -2, keep_ttl=True) == 4
    cluster.run_for(7)
    assert db.add("calls", ttl=10) == 1
    db.put("calls", "many")
    with pytest.raises(argosy.NotACounter):
        db.add("calls", ttl=10)


def test_a_put_keeps_the_lease_of_the_last_write(cluster, db, run, client):
    leases = [db.lease(600).id for _ in range(5)] + [run(client.grant(600, lease_id=1 << 60)).id]
    for lease_id in reversed(leases):
        version = db.put("a", "1", lease=lease_id)
        assert db.put("a", "2", keep_ttl=True, ttl=1, if_version=version) == db.get_versioned("a")[1]
        assert [each for each in leases if run(client.keys(each))] == [lease_id]
    with pytest.raises(argosy.VersionMismatch):
        db.put("a", "3", keep_ttl=True, if_version=version)
    db.put("a", "permanent")
    db.put("a", "still", keep_ttl=True, ttl=1)
    db.put("new", "1", keep_ttl=True, ttl=1)
    for lease_id in leases:
        db.revoke_lease(lease_id)
    cluster.run_for(3)
    assert list(db.scan()) == [(b"a", b"still")]


def test_a_compare_and_set_does_not_revive_a_key_that_awaits_its_cleanup(cluster, db, run):
    lease_id = db.lease(600).id
    version = db.put("a", "1", lease=lease_id)
    _, record_version = run(db._core.with_keyspace(COORDINATION_SPACE).get_versioned(record_key(lease_id)))
    run(db.router.call(record_range_key(lease_id), ExpireLeases((lease_id,), (record_version,), True), 5.0))
    assert db.get_versioned("a") == (b"1", version)
    with pytest.raises(argosy.VersionMismatch, match="does not exist"):
        db.put("a", "2", keep_ttl=True, if_version=version)
    cluster.run_for(3)
    assert db.get("a") is None


def test_a_chosen_id_can_be_used_again_after_its_lease(db, run, client):
    lease_id = (1 << 64) - 1
    run(client.grant(5, False, lease_id))
    _, version = run(db._core.with_keyspace(COORDINATION_SPACE).get_versioned(record_key(lease_id)))
    with pytest.raises(LeaseIdInUse):
        run(client.grant(5, False, lease_id))
    assert [db.revoke_lease(lease_id), db.revoke_lease(lease_id)] == [True, False]
    run(client.grant(7, False, lease_id))
    run(db.router.call(record_range_key(lease_id), ExpireLeases((lease_id,), (version,), True), 5.0))  # a late copy
    assert run(client.renew([lease_id, 3])) == {lease_id: argosy.LeaseInfo(lease_id, 7.0, 7.0)}


def test_a_grant_does_not_take_its_own_unanswered_attempt_for_another_lease(db, run, client, monkeypatch):
    send = client._send_grant

    def lose_the_reply(message, deadline, result):
        monkeypatch.undo()
        yield from send(message, deadline, result)
        result.ambiguous += 1
        return StartTsTooOld(0)

    monkeypatch.setattr(client, "_send_grant", lose_the_reply)
    with pytest.raises(argosy.Unavailable, match="an unanswered attempt of this grant"):
        run(client.grant(60, False, 7))


def test_a_late_copy_of_a_grant_does_not_revive_the_lease(db, run):
    grant = GrantLease(bytes(16), run(db.router.get_timestamps()), 5, 1000)
    run(db.router.call(record_range_key(5), grant, 5.0))
    assert db.revoke_lease(5)
    run(db.router.call(record_range_key(5), grant, 5.0))
    assert internal_rows(db) == []


def test_the_shared_lease_is_granted_once_and_replaced_after_its_end(cluster, db, run, client):
    first, second = run(iter(Gather((client.shared(), client.shared()))))
    assert first is second
    assert len(db.leases()) == 1
    db.revoke_lease(first.id)
    assert run(client.shared()).id != first.id
    run(db._core.context.close())
    assert db.leases() == []


def test_a_large_cleanup_takes_several_transactions_in_any_key_space(db, run, client, monkeypatch):
    monkeypatch.setattr(cleanup, "ATOMIC_CLEANUP_KEYS_MAX", 4)
    monkeypatch.setattr(cleanup, "PAGE_ROWS", 3)
    lease, sql = db.lease(60), db._core.with_keyspace(SQL_SPACE)
    db.run(lambda tx: [tx.put(f"k{number}", "", lease=lease) for number in range(10)])
    run(commit_expiring(sql, b"row", b"", lease.id))
    assert len(run(cleanup.attached_keys(db._core.with_keyspace(COORDINATION_SPACE).begin()))) == 11
    lease.revoke()
    assert list(db.scan()) == internal_rows(db) == run(sql.scan()) == []


def test_stale_attachment_rows_are_pruned(cluster, db, monkeypatch):
    monkeypatch.setattr(client_module, "PRUNE_AFTER_ATTACHMENTS", 10)
    lease = db.lease(60)
    for number in range(35):
        db.put(f"k{number}", "", lease=lease)
        db.delete(f"k{number}")
    assert len(internal_rows(db)) < 15


def test_malformed_rows_do_not_stop_the_leader(cluster, db, run):
    internal, lease = db._core.with_keyspace(COORDINATION_SPACE), db.lease(5, keep_alive=False)
    for key, value in [(b"lease/", b""), (record_key(77), b"short"), (attachment_key(lease.id, b""), b"\xffkey")]:
        run(internal.put(key, value))
    cluster.crash(cluster.leader("a"))
    deadline = cluster.now + 30  # The election and the TTL take about 10 s.
    while db.leases() and cluster.now < deadline:
        cluster.run_for(1)
    cluster.run_for(1)
    assert db.leases() == []
    assert len(internal_rows(db)) == 2


@pytest.mark.parametrize(
    "message",
    [
        GrantLease(bytes(16), 0, 0, 1000),
        GrantLease(bytes(16), 0, 1, 999),
        KeepLeasesAlive((), True),
        KeepLeasesAlive((-1, 2), True),
        KeepLeasesAlive(tuple(range(1, 1002)), True),
        ExpireLeases((2, 2), (0, 0), True),
        ExpireLeases((1, 2), (0,), True),
    ],
)
def test_invalid_requests_are_rejected(message):
    with pytest.raises(Malformed):
        decode(encode(message))


@pytest.mark.parametrize("ttl", [1, 1.5, 3, 10, 86_400])
def test_a_lease_is_renewed_at_least_three_times_per_ttl(ttl):
    assert ttl / 4 < renewal_period(ttl) <= ttl / 3
