"""Random requests get the answers and events of the reference model, once its revisions are mapped to ours."""

from dataclasses import fields, is_dataclass, replace
from random import Random

import pytest

from argosy.txn.etcd import model as m
from argosy.txn.etcd.errors import EtcdError, InvalidRequest
from argosy.txn.etcd.validation import DUPLICATE_KEY, check_txn
from argosy.txn.etcd.watch import EtcdWatch
from argosy.txn.evaluation import read as read_evaluation
from tests.txn.etcd.reference import ReferenceEtcd

KEYS = [b"\0", b"a", b"a\0", b"ab", b"b", b"c", b"d", b"m", b"x", b"x" * 4096, b"\xff"]
BOUNDS = [*KEYS, b"x" * 5000]
VALUES = [b"", b"1", b"2", b"\0" * 40]
LEASES = [7, -7]
RESULTS = [m.EQUAL, m.GREATER, m.LESS, m.NOT_EQUAL]
TARGETS = [m.TARGET_VERSION, m.TARGET_CREATE, m.TARGET_MOD, m.TARGET_VALUE, m.TARGET_LEASE]
SORT_TARGETS = [m.BY_KEY, m.BY_VERSION, m.BY_CREATE, m.BY_MOD, m.BY_VALUE]
METHODS = {m.RangeRequest: "range", m.PutRequest: "put", m.DeleteRangeRequest: "delete_range", m.TxnRequest: "txn"}


class Requests:
    def __init__(self, rng, reference):
        self.rng, self.reference = rng, reference

    def rarely(self, value, otherwise=0, probability=0.2):
        return value if self.rng.random() < probability else otherwise

    def revision(self):
        return self.rng.randint(max(1, self.reference.revision - 15), self.reference.revision)

    def span(self):
        return self.rng.choice(BOUNDS), self.rarely(self.rng.choice(BOUNDS), b"", 0.5)

    def range(self):
        rng, rarely = self.rng, self.rarely
        span = rarely((b"\0", b"\0"), self.span(), 0.5)
        options = rng.randint(-1, 4), rarely(self.revision()), rng.randint(0, 2), rng.choice(SORT_TARGETS)
        flags = [rarely(True, False) for _ in range(3)]
        return m.RangeRequest(*span, *options, *flags, *[rarely(self.revision(), 0, 0.1) for _ in range(4)])

    def put(self):
        rng, keeps_value, keeps_lease = self.rng, self.rarely(True, False, 0.1), self.rarely(True, False, 0.1)
        value, lease = b"" if keeps_value else rng.choice(VALUES), 0 if keeps_lease else self.rarely(rng.choice(LEASES))
        return m.PutRequest(rng.choice(KEYS), value, lease, rng.random() < 0.4, keeps_value, keeps_lease)

    def delete(self):
        key, range_end = self.span()
        return m.DeleteRangeRequest(key, self.rarely(range_end, b"", 0.4), self.rng.random() < 0.5)

    def compare(self, key, range_end):
        rng = self.rng
        revisions = [self.rarely(self.revision(), 0, 0.7) for _ in range(2)]
        operands = rng.randint(0, 2), *revisions, rng.choice(VALUES), rng.choice([0, *LEASES])
        return m.Compare(rng.choice(RESULTS), rng.choice(TARGETS), key, *operands, range_end)

    def swap(self):
        write = self.rng.choice((self.put, self.delete))()
        return m.TxnRequest([self.compare(write.key, b"")], [write], [m.RangeRequest(write.key)])

    def txn(self, depth=0):
        branches = [[self.operation(depth + 1) for _ in range(self.rng.randint(0, 3))] for _ in range(2)]
        return m.TxnRequest([self.compare(*self.span()) for _ in range(self.rng.randint(0, 2))], *branches)

    def operation(self, depth=0):
        nested = [self.swap, lambda: self.txn(depth), lambda: self.txn(depth)] if depth < 2 else []
        return self.rng.choice([self.range, self.range, self.put, self.put, self.put, self.delete, *nested])()


def mapped(value, revisions):
    """Return a copy with the model's revisions replaced by ours, or without headers if `revisions` is None."""
    if isinstance(value, list):
        return [mapped(each, revisions) for each in value]
    if not is_dataclass(value):
        return value
    changes = {}
    for name in [each.name for each in fields(value)]:
        item = getattr(value, name)
        if revisions is None:
            changes[name] = 0 if name == "revision" else mapped(item, None)
        else:
            changes[name] = revisions[item] if name.endswith("revision") else mapped(item, revisions)
    return replace(value, **changes)


def is_valid(request):
    try:
        check_txn(m.TxnRequest([], [request], []))
    except InvalidRequest as error:
        assert error.message == DUPLICATE_KEY
        return False
    return True


def compare_request(run, store, reference, revisions, request):
    coroutine = getattr(store, METHODS[type(request)])(mapped(request, revisions))
    try:
        expected = reference.execute(request)
    except EtcdError as error:
        with pytest.raises(type(error)):
            run(coroutine)
        return
    response = run(coroutine)
    assert response.revision > revisions[-1]
    if reference.revision == len(revisions):
        revisions.append(response.revision)
    assert mapped(response, None) == mapped(expected, revisions), request


def test_serializable_read_is_current(run, store):
    run(store.put(m.PutRequest(b"k")))
    request = m.RangeRequest(b"k")
    request.serializable = True
    assert run(store.range(request)).count == 1


def events_until_now(run, store, watch):
    run(watch.request_progress(run(store.revision())))
    events = []
    while (response := run(watch.next_response())).events:
        events += response.events
    return events


@pytest.mark.sampled(every=3)
@pytest.mark.extended
@pytest.mark.parametrize(("seed", "split_keys"), [(0, (b"", b"c", b"m")), (1, (b"", b"c", b"m")), (2, ())])
def test_random_requests(run, store, seed, monkeypatch):
    monkeypatch.setattr(read_evaluation, "SCAN_ROWS_MAX", 3)
    rng, reference, revisions = Random(seed), ReferenceEtcd(), [0, run(store.revision())]
    requests, watch = Requests(rng, reference), EtcdWatch(store, m.WatchCreateRequest(b"", b"\0", prev_kv=True))
    run(watch.open())
    events = []
    for _ in range(400):
        roll, lease = rng.random(), rng.choice(LEASES)
        if roll < 0.1 and lease not in reference.leases:
            reference.leases.add(run(store.leases.grant(3600, lease)).id)
        elif roll < 0.03:
            reference.revoke(lease)
            run(store.leases.revoke(lease))
            events += events_until_now(run, store, watch)
            if reference.revision == len(revisions):
                revisions.append(events[-1].kv.mod_revision)
        elif roll > 0.98 and (revision := requests.revision()) > reference.compacted:
            reference.compacted = revision
            run(store.compact(revisions[revision]))
        elif is_valid(request := requests.operation()):
            compare_request(run, store, reference, revisions, request)
    assert events + events_until_now(run, store, watch) == mapped(reference.events, revisions)
    assert len(revisions) > 100
