"""Ranges that are read in pages or without values: their results, and what the ranges send for them."""

import pytest

from argosy.node.base.codec import encode
from argosy.txn.etcd import errors
from argosy.txn.etcd import model as m
from argosy.txn.etcd.paging import PagedRange
from argosy.txn.protocol.replies import CountResponse, VersionedResponse
from tests.txn.etcd.store_support import branch, intercepted

KEYS = [bytes([letter]) for letter in b"abdefxy"]
VALUE = bytes(100_000)


@pytest.fixture
def revision(run, store):
    return run(store.txn(branch(*[m.PutRequest(key, VALUE) for key in KEYS]))).revision


@pytest.fixture
def replies(cluster, monkeypatch):
    """The replies to scans and counts that the node has sent."""
    node_store, found = cluster._ready_cluster.cluster.nodes[0].store, []
    reply = node_store.reply

    def recording_reply(request, response):
        found.extend([response] if type(response) in (VersionedResponse, CountResponse) else [])
        reply(request, response)

    monkeypatch.setattr(node_store, "reply", recording_reply)
    return found


def test_requests_that_need_no_values_fetch_none(run, store, revision, replies):
    keys_only = run(store.range(m.RangeRequest(b"a", b"z", keys_only=True)))
    assert keys_only.kvs == [m.KeyValue(key, revision, revision, 1) for key in KEYS]
    assert run(store.range(m.RangeRequest(b"d", keys_only=True))).kvs == [keys_only.kvs[2]]
    assert run(store.range(m.RangeRequest(b"d", count_only=True))).count == 1
    assert run(store.txn(m.TxnRequest([m.Compare(key=b"a", version=1, range_end=b"z")]))).succeeded
    request = branch(m.DeleteRangeRequest(b"a", b"e"), m.RangeRequest(b"a", b"z", count_only=True))
    deletion, count = run(store.txn(request)).responses
    assert (deletion.deleted, count.count) == (3, 4)
    assert 0 < sum(len(encode(each)) for each in replies) < len(VALUE)


def test_later_page_counts_only_the_keys_since_an_earlier_one(run, store, revision, replies):
    first = run(store.range(m.RangeRequest(b"a", b"z", 1)))
    run(store.delete_range(m.DeleteRangeRequest(b"y")))
    replies.clear()
    third = run(store.range(m.RangeRequest(b"b\0", b"z", 1, first.revision)))  # Another gateway served the second.
    assert (first.count, third.count, third.more) == (7, 5, True)
    assert sum(each.count for each in replies if type(each) is CountResponse) == 2
    assert run(store.range(m.RangeRequest(b"b\0", b"z", 1))).count == 4


def test_preview_has_the_sizes_of_the_remaining_pages(run, store, revision):
    run(store.database.put(b"g", b"no envelope"))
    sent = []
    reader = PagedRange(store, m.RangeRequest(b"a", b"z", 7))
    assert [kv.key for kv in run(reader.next_page())] == [b"a", b"b"]
    run(store.put(m.PutRequest(b"d", b"later")))
    preview, sizes, kvs = reader.preview(), [], []
    while not preview.is_done:
        sizes += [(kv.key, kv.value, size) for kv, size in run(intercepted(preview.next_sizes(), sent))]
    while not reader.is_done:
        kvs += run(reader.next_page())
    assert [kv.value for kv in kvs] == [VALUE, VALUE, VALUE, b"no envelope", VALUE]
    assert sizes == [(kv.key, b"", len(kv.value)) for kv in kvs]
    assert "ScanHeads" in sent
    summary = run(preview.summary())
    assert (summary.count, summary.more) == (8, True)


def test_revision_that_is_collected_between_two_pages_counts_as_compacted(raise_safe_point, run, store, revision):
    reader = PagedRange(store, m.RangeRequest(b"a", b"z"))
    run(reader.next_page())
    raise_safe_point()
    with pytest.raises(errors.Compacted):
        run(reader.next_page())
