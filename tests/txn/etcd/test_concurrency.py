"""Tests of etcd's Lock and Election services."""

import pytest

from argosy.node.base.coroutine import Gather, Sleep
from argosy.txn.etcd import errors
from argosy.txn.etcd import model as m
from argosy.txn.etcd.concurrency import Contender, Observer, leader, proclaim, resign, unlock


def together(*coroutines):
    return (yield from Gather(coroutines))


def test_lock_is_exclusive_and_served_in_order(run, store):
    holders = []

    def hold():
        entry = (yield from Contender(store, b"job", 0).acquire()).leader
        holders.append(entry.rev)
        yield Sleep(0.05)
        assert holders[-1] == entry.rev and entry.key == b"job/%x" % entry.lease
        yield from unlock(store, entry.key)

    run(together(*[hold() for _ in range(12)]))
    assert holders == sorted(set(holders)) and len(holders) == 12


def test_waiter_follows_a_client_side_holder_and_notices_its_own_expiry(run, store):
    for lease, ttl in ((1, 6), (2, 2), (255, 60)):
        run(store.leases.grant(ttl, lease))
    run(store.put(m.PutRequest(b"job/1", lease=1)))
    with pytest.raises(errors.SessionExpired):
        run(Contender(store, b"job", 2).acquire())
    contender = Contender(store, b"job", 255)
    entry = run(contender.acquire()).leader
    assert entry.key == b"job/ff" and run(Contender(store, b"job", 255).acquire()).leader == entry
    run(contender.withdraw())
    assert run(store.range(m.RangeRequest(b"job/", b"job0"))).count == 0


def test_an_observer_sees_each_leader_of_an_election(run, store):
    observer = Observer(store, b"primary")
    with pytest.raises(errors.NoLeader):
        run(leader(store, b"primary"))

    def observe():
        values = []
        while len(values) < 3:
            values.append((yield from observer.next_leader()).kv.value)
        return values

    def lead_first():
        yield Sleep(1.0)
        entry = (yield from Contender(store, b"primary", 0, b"a").acquire()).leader
        yield from proclaim(store, entry, b"a2")
        yield Sleep(2.0)
        yield from resign(store, entry)
        return entry

    def lead_second():
        yield Sleep(2.0)
        yield from Contender(store, b"primary", 0, b"b").acquire()

    values, first, _ = run(together(observe(), lead_first(), lead_second()))
    assert values == [b"a", b"a2", b"b"] and run(leader(store, b"primary")).kv.value == b"b"
    with pytest.raises(errors.NotLeader):
        run(proclaim(store, first, b"late"))
