"""Tests of etcd watches."""

import pytest

from argosy.txn.etcd import errors
from argosy.txn.etcd import model as m
from argosy.txn.etcd import watch as watch_module
from argosy.txn.etcd.watch import EtcdWatch


@pytest.fixture
def start(run, store):
    def start(**options):
        watch = EtcdWatch(store, m.WatchCreateRequest(b"a", b"z", **options))
        run(watch.open())
        return watch

    return start


@pytest.fixture
def put(run, store):
    return lambda *keys: run(store.txn(m.TxnRequest([], [m.PutRequest(key) for key in keys], []))).revision


def keys_of(response):
    return [event.kv.key for event in response.events]


def test_list_then_watch_misses_nothing(run, store, start, put):
    put(b"a")
    listed = run(store.range(m.RangeRequest(b"a", b"z"))).revision
    revision = put(b"b")
    for first in (listed + 1, revision):
        assert keys_of(run(start(start_revision=first).next_response())) == [b"b"]
    assert run(start(start_revision=revision + 1).next_response(2.0)) is None


def test_responses_are_cut_only_between_revisions(run, start, put, monkeypatch):
    monkeypatch.setattr(watch_module, "RESPONSE_BYTES", 1)
    revisions = [put(b"x", b"a", b"d"), put(b"b")]
    watch = start(start_revision=1)
    responses = [run(watch.next_response()) for _ in revisions]
    assert [(each.revision, keys_of(each)) for each in responses] == [
        (revisions[0], [b"a", b"d", b"x"]),
        (revisions[1], [b"b"]),
    ]


def test_future_revision_holds_back_events_and_progress(run, store, start, put):
    first = run(store.revision()) + 1000
    watch = start(start_revision=first, progress_notify=True)
    put(b"a")
    run(watch.request_progress(run(store.revision())))
    assert run(watch.next_response(3.0)) is None
    run(store.database.router.get_timestamps(1000))
    put(b"b")
    assert keys_of(run(watch.next_response())) == [b"b"]
    assert run(watch.next_response()).events == []


def test_progress_comes_between_the_events_around_it(run, store, start, put):
    watch = start(filters=(m.DELETE,))
    put(b"a")
    run(store.delete_range(m.DeleteRangeRequest(b"a")))
    revision = run(store.revision())
    put(b"b")
    run(watch.request_progress(revision))
    responses = [run(watch.next_response()) for _ in range(3)]
    assert [keys_of(each) for each in responses] == [[b"a"], [], [b"b"]]
    assert responses[1].revision == revision


def test_compacted_revision_ends_the_watch(run, store, start, put):
    old, new = put(b"a"), put(b"b")
    run(store.compact(new))
    assert run(start(start_revision=old).next_response()).compact_revision == new
    assert keys_of(run(start(start_revision=new).next_response())) == [b"b"]


def test_garbage_collection_counts_as_compaction(raise_safe_point, run, store, start, put):
    old = put(b"a")
    raise_safe_point()
    with pytest.raises(errors.Compacted):
        run(store.range(m.RangeRequest(b"a", revision=old)))
    oldest = run(start(start_revision=old).next_response()).compact_revision
    put(b"b")
    assert keys_of(run(start(start_revision=oldest).next_response())) == [b"b"]
    assert run(store.range(m.RangeRequest(b"a", revision=oldest))).count == 1


def test_empty_span_is_refused(store):
    with pytest.raises(errors.EmptyWatchRange):
        EtcdWatch(store, m.WatchCreateRequest(b"b", b"a"))
