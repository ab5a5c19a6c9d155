"""Tests of etcd's KV and Lease services: costs, contention, limits and access control."""

from random import Random

import pytest

from argosy.node.base.coroutine import Gather, Sleep
from argosy.txn.access.acting import act_as
from argosy.txn.client.database import KvDatabase
from argosy.txn.etcd import errors, selection
from argosy.txn.etcd import model as m
from argosy.txn.etcd.store import EtcdStore
from argosy.txn.etcd.validation import check_txn
from argosy.txn.protocol.errors import PermissionDenied
from argosy.txn.protocol.replies import OnePhaseRejected
from argosy.txn.requests.etcd import ETCD_VALUE_BYTES_MAX, EtcdWrite
from tests.txn.access.support import RULES, change
from tests.txn.etcd.store_support import branch, intercepted

EVERYTHING = m.RangeRequest(b"\0", b"\0")


def swap(key, revision, value):
    compare = m.Compare(m.EQUAL, m.TARGET_MOD, key, mod_revision=revision)
    return m.TxnRequest([compare], [m.PutRequest(key, value)], [m.RangeRequest(key)])


def test_requests_on_one_key_take_one_message(run, store):
    revision, sent = run(store.put(m.PutRequest(b"k", b"1"))).revision, []
    assert run(intercepted(store.txn(swap(b"k", revision, b"2")), sent)).succeeded
    assert run(intercepted(store.txn(swap(b"k", revision, b"3")), sent)).responses[0].kvs[0].value == b"2"
    run(intercepted(store.put(m.PutRequest(b"k", b"4")), sent))
    assert run(intercepted(store.delete_range(m.DeleteRangeRequest(b"k")), sent)).deleted == 1
    assert run(intercepted(store.range(m.RangeRequest(b"k")), sent)).kvs == []
    assert sent == [*["EtcdWrite"] * 4, "VersionedRead"]


def test_put_that_is_always_overtaken_becomes_a_transaction(run, store):
    def overtake(message):
        return OnePhaseRejected() if type(message) is EtcdWrite else None

    revision = run(intercepted(store.put(m.PutRequest(b"k", b"1")), [], overtake)).revision
    assert run(store.range(EVERYTHING)).kvs == [m.KeyValue(b"k", revision, revision, 1, b"1")]


def test_concurrent_puts_of_one_key_get_distinct_revisions(run, store):
    def put_all():
        return (yield Gather(tuple(store.put(m.PutRequest(b"k", prev_kv=index % 2)) for index in range(40))))

    responses = sorted(run(put_all()), key=lambda response: response.revision)
    revisions = sorted({response.revision for response in responses})
    assert run(store.range(EVERYTHING)).kvs == [m.KeyValue(b"k", revisions[0], revisions[39], 40)]
    assert all(each.prev_kv is None or each.prev_kv.version == index for index, each in enumerate(responses))


def test_txn_over_two_ranges_is_not_starved_by_puts(run, store):
    request = m.TxnRequest([], [m.PutRequest(b"a", b"txn"), m.PutRequest(b"x", b"txn"), EVERYTHING], [])
    responses = []

    def hammer(key):
        while len(responses) < 3:
            yield from store.put(m.PutRequest(key, b"put"))

    def transact():
        for _ in range(3):
            responses.append((yield from store.txn(request)))

    def race():
        yield Gather((hammer(b"a"), hammer(b"x"), hammer(b"d"), transact()))

    run(race())
    for response in responses:
        written = [kv for kv in response.responses[2].kvs if kv.key != b"d"]
        assert [(kv.value, kv.mod_revision) for kv in written] == [(b"txn", response.revision)] * 2


@pytest.mark.parametrize("is_leased", [False, True])
def test_deletion_of_a_range_is_not_starved_by_puts(run, store, is_leased):
    lease, rng, seconds = run(store.leases.grant(600)).id if is_leased else 0, Random(1), []

    def hammer():
        while not seconds:
            yield from store.put(m.PutRequest(b"%c%d" % (rng.choice(b"adx"), rng.randrange(20)), lease=lease))

    def delete():
        yield Sleep(0.1)
        started = store.database.router.now()
        try:
            assert (yield from store.delete_range(m.DeleteRangeRequest(b"a", b"z"))).deleted
        finally:
            seconds.append(store.database.router.now() - started)

    def race():
        yield Gather((*[hammer() for _ in range(8)], delete()))

    run(race())
    assert seconds[0] < 1.5  # in virtual time


@pytest.mark.parametrize(
    ("request_", "text"),
    [
        (branch(m.PutRequest()), "key is not provided"),
        (m.TxnRequest([m.Compare()]), "key is not provided"),
        (m.TxnRequest([m.Compare(4, 0, b"k")]), "unknown result or target"),
        (branch(m.RangeRequest(b"k", sort_target=5)), "invalid sort option"),
        (branch(m.PutRequest(b"k", b"v", ignore_value=True)), "value is provided"),
        (branch(m.PutRequest(b"k", lease=1, ignore_lease=True)), "lease is provided"),
        (branch(m.PutRequest(b"k", bytes(ETCD_VALUE_BYTES_MAX + 1))), "request is too large"),
        (branch(m.PutRequest(bytes(4097))), "key too long"),
        (branch(*[EVERYTHING] * 129), "too many operations"),
        (branch(*[EVERYTHING] * 99, branch(*[EVERYTHING] * 29)), "too many operations"),
        (branch(m.PutRequest(b"k"), branch(m.PutRequest(b"k"))), "duplicate key"),
        (branch(m.PutRequest(b"k"), m.DeleteRangeRequest(b"a", b"z")), "duplicate key"),
        (branch(m.TxnRequest([], [m.PutRequest(b"k")], [m.PutRequest(b"k")]), *[EVERYTHING] * 126), None),
    ],
)
def test_only_invalid_transactions_are_refused(request_, text):
    if text is None:
        check_txn(request_)
    else:
        with pytest.raises(errors.InvalidRequest, match=text):
            check_txn(request_)


def test_size_limits(run, store, monkeypatch):
    monkeypatch.setattr(selection, "RESPONSE_BYTES_MAX", 5 << 20)
    for key in b"defghi":
        run(store.put(m.PutRequest(bytes([key]), bytes((1 << 20) - 32))))
    with pytest.raises(errors.ResponseTooLarge):
        run(store.delete_range(m.DeleteRangeRequest(b"a", b"z", prev_kv=True)))
    assert len(run(store.range(m.RangeRequest(b"a", b"z", keys_only=True))).kvs) == 6
    newest = run(store.range(m.RangeRequest(b"a", b"z", 1, 0, m.SORT_DESCEND, m.BY_MOD)))
    assert (newest.kvs[0].key, newest.more, newest.count) == (b"i", True, 6)


def test_future_and_compacted_revisions_are_refused(run, store):
    revision = run(store.put(m.PutRequest(b"k"))).revision
    for future in (store.compact(revision + 10**9), store.range(m.RangeRequest(b"k", revision=2**63 - 1))):
        with pytest.raises(errors.FutureRevision):
            run(future)
    run(store.compact(revision))
    for past in (store.compact(revision), store.range(m.RangeRequest(b"k", revision=revision - 1))):
        with pytest.raises(errors.Compacted):
            run(past)
    assert [kv.key for kv in run(store.range(m.RangeRequest(b"\0", b"\0", revision=revision))).kvs] == [b"k"]


def test_lease_calls(cluster, run, store):
    leases = store.leases
    lease = run(leases.grant(5)).id
    assert run(leases.grant(-1, -(2**63))).ttl == 2
    assert run(leases.list_all()).leases == [lease, -(2**63)]
    with pytest.raises(errors.LeaseExists):
        run(leases.grant(5, lease))
    with pytest.raises(errors.LeaseTtlTooLarge):
        run(leases.grant(9_000_000_001))
    run(store.txn(branch(m.PutRequest(b"a", lease=lease), m.PutRequest(b"x", lease=lease))))
    run(store.put(m.PutRequest(b"x")))
    cluster.run_for(4)
    assert run(leases.keep_alive(lease)).ttl == 5
    cluster.run_for(2.5)
    state = run(leases.time_to_live(lease, True))
    assert (state.ttl, state.granted_ttl, state.keys) == (2, 5, [b"a"])
    cluster.run_for(4)
    assert [kv.key for kv in run(store.range(EVERYTHING)).kvs] == [b"x"]
    for gone in (lease, 0):
        assert (run(leases.keep_alive(gone)).ttl, run(leases.time_to_live(gone)).ttl) == (0, -1)
        with pytest.raises(errors.LeaseNotFound):
            run(leases.revoke(gone))


@pytest.mark.parametrize("chosen", [0, 5, -5])
def test_limited_user(cluster, run, store, chosen):
    def as_user(call, user="app_writer"):
        """Use a new store each time, as a client does that moves between gateways."""
        return run(act_as(user, call(EtcdStore(KvDatabase(cluster.database.router)))))

    change(cluster, lambda _: RULES)
    lease = as_user(lambda store: store.leases.grant(60, chosen)).id
    assert lease == (chosen or lease)
    revision = as_user(lambda store: store.put(m.PutRequest(b"app/k", lease=lease))).revision
    (kv,) = as_user(lambda store: store.range(m.RangeRequest(b"app/", b"app0", revision=revision)), "app_reader").kvs
    assert kv.lease == lease and as_user(lambda store: store.leases.keep_alive(lease)).ttl == 60
    (listed,) = as_user(lambda store: store.leases.list_all()).leases
    assert listed == lease or chosen < 0
    for denied in (lambda store: store.put(m.PutRequest(b"k")), lambda store: store.compact(revision)):
        with pytest.raises(PermissionDenied):
            as_user(denied)
    with pytest.raises(errors.LeaseNotFound):
        as_user(lambda store: store.leases.revoke(listed), "other_writer")
    as_user(lambda store: store.leases.revoke(listed))
    assert run(store.range(EVERYTHING)).kvs == []
