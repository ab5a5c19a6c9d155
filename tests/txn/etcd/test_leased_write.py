"""Puts with a lease, and free locks, in the range that holds the lease (rule G10)."""

from collections import Counter

import pytest

from argosy.txn.etcd import model as m
from argosy.txn.etcd.concurrency import Contender
from argosy.txn.etcd.errors import LeaseNotFound
from tests.simulator.runner.simulation import Simulation
from tests.txn.etcd.lock_workload import FreeLockWorkload
from tests.txn.etcd.store_support import intercepted


def oldest(name):
    return m.RangeRequest(name + b"/", name + b"0", 1, 0, m.SORT_ASCEND, m.BY_CREATE)


def locking(name, lease):
    """Return the Txn of etcd's client-side mutex."""
    key = b"%s/%x" % (name, lease)
    creation = m.Compare(m.EQUAL, m.TARGET_CREATE, key)
    return m.TxnRequest([creation], [m.PutRequest(key, b"", lease), oldest(name)], [m.RangeRequest(key), oldest(name)])


@pytest.mark.parametrize("split_keys", [()])
def test_a_put_and_a_free_lock_take_one_message(run, store):
    lease, other, sent = run(store.leases.grant(600)).id, run(store.leases.grant(600)).id, []
    run(store.put(m.PutRequest(b"k", b"1", lease)))
    run(intercepted(store.put(m.PutRequest(b"k", b"2", lease)), sent))
    run(intercepted(Contender(store, b"a", lease).acquire(), sent))
    taken = run(intercepted(store.txn(locking(b"b", lease)), sent)).responses[1]
    assert sent == ["LeasedEtcdWrite"] * 3
    assert taken.kvs == run(store.range(oldest(b"b"))).kvs == run(store.txn(locking(b"b", other))).responses[1].kvs
    assert not run(store.txn(locking(b"b", lease))).succeeded
    run(store.leases.revoke(lease))
    with pytest.raises(LeaseNotFound):
        run(store.put(m.PutRequest(b"k", b"3", lease)))
    assert [kv.lease for kv in run(store.range(m.RangeRequest(b"\0", b"\0"))).kvs] == [other]


@pytest.mark.long
def test_locks_are_exclusive_and_end_with_their_leases_under_faults():
    totals = Counter()
    for seed in range(4):
        totals.update(Simulation(seed, FreeLockWorkload, 20.0, large=False).run().totals())
    assert totals["taken"] > 20 and totals["refused"] and totals["faults"] and totals["AdminSplit"]
