"""Snapshot reads merged with a transaction's own writes, tracking of the read set, and limits of the write set."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from argosy.node.base.coroutine import Gather
from argosy.node.protocol.messages import GroupNotFound, NotLeader
from argosy.ranges.base.config import SCAN_ROWS_MAX
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.base.messages import EpochNotMatch
from argosy.txn.client.commit import plan, prepare
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.commit_request import CommitRequest
from argosy.txn.protocol.errors import Aborted, BadInput, Unavailable
from argosy.txn.protocol.replies import BelowSafePoint, Committed, ReadResponse, ScanResponse
from argosy.txn.requests.read import ReadRequest, ScanRequest
from argosy.txn.requests.write import OnePhaseCommit
from tests.ranges.support.router_harness import RouterHarness, make_range, scripted_responder
from tests.txn.support.in_memory_cluster import InMemoryCluster
from tests.txn.support.write_limit import limit_writes

START_TS = 30 << 16


def begin(*replies) -> tuple[RouterHarness, KvTransaction]:
    harness = RouterHarness(scripted_responder(*replies))
    return harness, KvDatabase(harness.router).begin()


def sent_commit(harness: RouterHarness) -> OnePhaseCommit:
    (write,) = harness.messages(OnePhaseCommit)
    return write


def test_first_read_sets_start_ts_for_later_reads():
    harness, transaction = begin(
        ReadResponse(START_TS, (b"1",)), ReadResponse(START_TS, (b"2",)), ScanResponse(START_TS, (), None)
    )
    assert harness.run(transaction.get(b"a")) == b"1"
    assert harness.run(transaction.get(b"b")) == b"2"
    harness.run(transaction.scan())
    assert [each.read_ts for each in harness.messages()] == [0, START_TS, START_TS]
    assert (transaction.start_ts, transaction.priority) == (START_TS, START_TS)


@pytest.mark.parametrize("leader", [0, 2])
def test_concurrent_first_reads_share_one_snapshot(leader):
    harness, transaction = begin(
        ReadResponse(START_TS, (b"1",)),
        ReadResponse(START_TS + (1 << 16), (b"later",)),
        ReadResponse(START_TS, (b"2",)),
    )
    harness.range_cache.set_leader(1, leader)

    def both():
        return (yield from Gather((transaction.get(b"a"), transaction.get(b"b"))))

    assert harness.run(both()) == (b"1", b"2")
    assert [each.read_ts for each in harness.messages(ReadRequest)] == [0, 0, START_TS]


def test_reading_own_writes_does_not_extend_the_read_set():
    harness, transaction = begin(Committed(START_TS))
    transaction.put(b"a", b"mine")
    transaction.delete(b"b")
    assert harness.run(transaction.get(b"a")) == b"mine"
    assert harness.run(transaction.get(b"b")) is None
    harness.run(transaction.commit())
    assert (sent_commit(harness).reads, sent_commit(harness).spans) == ((), ())
    assert sent_commit(harness).writes == ((b"\x10a", b"mine"), (b"\x10b", None))


def test_absent_keys_enter_the_read_set():
    harness, transaction = begin(ReadResponse(START_TS, (None,)), Committed(START_TS))
    harness.run(transaction.get(b"nothing"))
    transaction.put(b"w", b"")
    harness.run(transaction.commit())
    assert sent_commit(harness).reads == (b"\x10nothing",)


def test_limited_scan_records_only_the_returned_span():
    rows = tuple((b"\x10" + name.encode(), b"v") for name in "abc")
    harness, transaction = begin(ScanResponse(START_TS, rows, b"\x10d"), Committed(START_TS))
    transaction.put(b"aa", b"mine")
    scanned = harness.run(transaction.scan(limit=3))
    assert scanned == [(b"a", b"v"), (b"aa", b"mine"), (b"b", b"v")]
    harness.run(transaction.commit())
    assert sent_commit(harness).spans == ((b"\x10", b"\x10b\0"),)


def test_limited_reverse_scan_records_only_the_returned_span():
    rows = tuple((b"\x10" + name.encode(), b"v") for name in "zyx")
    harness, transaction = begin(ScanResponse(START_TS, rows, b"\x10x"), Committed(START_TS))
    transaction.delete(b"z")
    transaction.put(b"yy", b"mine")
    assert harness.run(transaction.scan(limit=2, reverse=True)) == [(b"yy", b"mine"), (b"y", b"v")]
    harness.run(transaction.commit())
    assert sent_commit(harness).spans == ((b"\x10y", b"\x11"),)


def test_scan_fetches_another_page_when_own_deletes_hide_rows():
    harness, transaction = begin(
        ScanResponse(START_TS, ((b"\x10a", b"v"),), b"\x10a\0"), ScanResponse(START_TS, ((b"\x10b", b"v"),), b"\x10b\0")
    )
    transaction.delete(b"a")
    assert harness.run(transaction.scan(limit=1)) == [(b"b", b"v")]
    assert [each.start for each in harness.messages(ScanRequest)] == [b"\x10", b"\x10a\0"]


def test_read_only_commit_sends_no_message():
    harness, transaction = begin(ReadResponse(START_TS, (b"1",)))
    harness.run(transaction.get(b"a"))
    assert harness.run(transaction.commit()) == START_TS
    assert len(harness.messages()) == 1
    harness, transaction = begin()
    assert harness.run(transaction.commit()) == 0


def test_write_only_transaction_fetches_start_ts_at_commit():
    harness, transaction = begin(Committed(START_TS))
    transaction.put(b"a", b"v")
    harness.run(transaction.commit())
    assert (
        sent_commit(harness).start_ts == sent_commit(harness).priority == sent_commit(harness).min_commit_ts == 10 << 16
    )


@pytest.mark.parametrize("forget_leader", [False, True])
def test_read_below_the_safe_point_aborts(forget_leader):
    harness, transaction = begin(ReadResponse(START_TS, (b"1",)), BelowSafePoint(START_TS + 1))
    harness.run(transaction.get(b"a"))
    if forget_leader:
        harness.range_cache.set_leader(1, 0)
    with pytest.raises(Aborted, match="snapshot too old"):
        harness.run(transaction.get(b"b"))


def test_unanswered_read_raises_unavailable():
    harness, transaction = begin(*[None] * 30)
    with pytest.raises(Unavailable):
        harness.run(transaction.get(b"a"))


@pytest.mark.parametrize(
    "refusal", [None, NotLeader(1, 3), GroupNotFound(1), EpochNotMatch((make_range(range_version=2),))]
)
def test_get_is_rerouted_when_the_cached_leader_fails(refusal):
    harness, transaction = begin(refusal, ReadResponse(START_TS, (b"1",)), Committed(START_TS))
    harness.range_cache.set_leader(1, 2)
    assert harness.run(transaction.get(b"a")) == b"1"
    first, second = (each for each in harness.sent if type(each.message) is ReadRequest)
    assert (first.node, second.message) == (2, ReadRequest((b"\x10a",), 0))
    assert second.range_version == 2 if type(refusal) is EpochNotMatch else second.node != 2
    transaction.put(b"a", b"2")
    harness.run(transaction.commit())
    assert sent_commit(harness).reads == (b"\x10a",)


@pytest.mark.parametrize(
    "refusal",
    [None, NotLeader(1, 3), GroupNotFound(1), EpochNotMatch((make_range(range_version=2),)), BelowSafePoint(5)],
)
def test_scan_page_is_retried_when_the_cached_leader_fails(refusal):
    harness, transaction = begin(refusal, ScanResponse(START_TS, ((b"\x10a", b"1"),), None))
    harness.range_cache.set_leader(1, 2)
    assert harness.run(transaction.scan()) == [(b"a", b"1")]
    first, second = (each for each in harness.sent if type(each.message) is ScanRequest)
    assert (first.node, second.message) == (2, first.message)
    assert (
        second.range_version == 2
        if type(refusal) is EpochNotMatch
        else (second.node == 2) is (type(refusal) is BelowSafePoint)
    )


def test_prefetched_key_is_read_in_the_same_request():
    harness, transaction = begin(
        ReadResponse(START_TS, (b"1", None)), ReadResponse(START_TS, (b"again",)), Committed(START_TS)
    )
    harness.range_cache.set_leader(1, 2)
    assert harness.run(transaction.get(b"b", prefetch=b"a")) == b"1"
    assert harness.run(transaction.get(b"a")) is None
    assert [(each.keys, each.read_ts) for each in harness.messages()] == [((b"\x10b", b"\x10a"), 0)]
    assert harness.run(transaction.get(b"a")) == b"again", "a prefetched value is used only once"
    transaction.put(b"w", b"")
    harness.run(transaction.commit())
    assert sent_commit(harness).reads == (b"\x10a", b"\x10b")


def test_own_writes_override_prefetched_values():
    harness, transaction = begin(ReadResponse(START_TS, (b"1", b"old")), Committed(START_TS))
    harness.range_cache.set_leader(1, 2)
    harness.run(transaction.get(b"b", prefetch=b"a"))
    transaction.put(b"a", b"mine")
    assert harness.run(transaction.get(b"a")) == b"mine"
    transaction.delete(b"a")
    assert harness.run(transaction.get(b"a")) is None
    harness.run(transaction.commit())
    assert sent_commit(harness).reads == (b"\x10a", b"\x10b"), "a prefetched key is part of the read set"


def test_key_in_another_range_is_not_prefetched():
    harness = RouterHarness(
        scripted_responder(*[ReadResponse(START_TS, (b"1",))] * 2), make_range(1, end=b"\x10c"), make_range(2, b"\x10c")
    )
    transaction = KvDatabase(harness.router).begin()
    for group in (1, 2):
        harness.range_cache.set_leader(group, 2)
    harness.run(transaction.get(b"b", prefetch=b"c"))
    harness.run(transaction.get(b"c", prefetch=b"b"))
    assert [each.keys for each in harness.messages()] == [(b"\x10b",), (b"\x10c",)]


@pytest.mark.parametrize("leader", [0, 2])
def test_get_many_reads_both_sides_of_a_split(leader):
    sides = (make_range(1, end=b"\x10c", range_version=2), make_range(2, b"\x10c", range_version=2))
    harness, transaction = begin(EpochNotMatch(sides), ReadResponse(10 << 16, (b"1",)), ReadResponse(10 << 16, (b"2",)))
    harness.range_cache.set_leader(1, leader)
    assert harness.run(transaction.get_many([b"d", b"b"])) == [b"2", b"1"]
    assert [(each.keys, each.read_ts) for each in harness.messages(ReadRequest)][1:] == [
        ((b"\x10b",), 10 << 16),
        ((b"\x10d",), 10 << 16),
    ]


@pytest.mark.parametrize(
    "first", [NotLeader(2, 3), None, ReadResponse(10 << 16, (b"2",))], ids=("rejected", "no reply", "partial reply")
)
def test_get_many_reads_ranges_in_parallel_and_retries_failures(first):
    sides = (make_range(1, end=b"\x10c"), make_range(2, b"\x10c"))
    read_ts = 10 << 16
    harness, transaction = begin(
        ReadResponse(read_ts, (b"1",)), first, ReadResponse(read_ts, (b"2", None)), Committed(read_ts)
    )
    harness.range_cache.update(sides)
    harness.range_cache.set_leader(1, 2)
    harness.range_cache.set_leader(2, 2)
    assert harness.run(transaction.get_many([b"d", b"e", b"b"])) == [b"2", None, b"1"]
    keys = [each.keys for each in harness.messages(ReadRequest)]
    assert keys == [(b"\x10b",), (b"\x10d", b"\x10e"), (b"\x10d", b"\x10e")]
    transaction.put(b"a", b"")
    harness.run(transaction.commit())
    assert sent_commit(harness).reads == (b"\x10b", b"\x10d", b"\x10e")


def test_ended_transaction_rejects_all_operations():
    harness, transaction = begin()
    transaction.rollback()
    for operation in (lambda: transaction.put(b"a", b""), lambda: harness.run(transaction.get(b"a"))):
        with pytest.raises(BadInput, match="already ended"):
            operation()
    with pytest.raises(BadInput, match="already ended"):
        harness.run(transaction.commit())


def test_limit_errors_state_the_limit(monkeypatch):
    _, transaction = begin()
    limit_writes(monkeypatch, transaction.database, 2, transaction)
    transaction.put(b"a", b"1")
    transaction.put(b"b", b"1")
    with pytest.raises(BadInput, match="at most 2 keys and 16 GiB"):
        transaction.put(b"c", b"")
    for limit in (0, -1, 1.5, "1"):
        with pytest.raises(BadInput, match="limit"):
            RouterHarness(scripted_responder()).run(transaction.scan_page(limit=limit))
    transaction.rollback()


class IntLike(int):
    """An integer of another type, like NumPy's integers."""


@pytest.mark.parametrize(("limit", "sent"), [(IntLike(5), 5), (True, 1), (1 << 70, SCAN_ROWS_MAX)])
def test_integer_like_scan_limit_is_sent_as_int(limit, sent):
    harness, transaction = begin(ScanResponse(START_TS, (), None))
    harness.run(transaction.scan(limit=limit, reverse=1))
    (scan,) = harness.messages(ScanRequest)
    assert (type(scan.limit), scan.limit, scan.reverse) == (int, sent, True)


def test_partial_read_response_is_completed_by_another_request():
    harness, transaction = begin(ReadResponse(START_TS, (b"1",)), ReadResponse(START_TS, (None, b"3")))
    assert harness.run(transaction.get_many([b"c", b"b", b"a"])) == [b"3", None, b"1"]
    assert [each.keys for each in harness.messages(ReadRequest)] == [
        (b"\x10a", b"\x10b", b"\x10c"),
        (b"\x10b", b"\x10c"),
    ]


def test_oversized_read_set_is_condensed_into_spans(monkeypatch):
    monkeypatch.setattr(prepare, "READ_SET_KEY_BYTES_MAX", 3 * prepare.KEY_BYTES_MAX)
    monkeypatch.setattr(prepare, "TRANSACTION_KEYS_MAX", 3)
    harness, transaction = begin(ReadResponse(START_TS, (None,) * 4), Committed(START_TS))
    harness.run(transaction.get_many([b"a", b"b", b"c", b"d"]))
    transaction.put(b"w", b"")
    harness.run(transaction.commit())
    write = sent_commit(harness)
    assert write.reads == () and all(
        any(a <= b"\x10" + key < b for a, b in write.spans) for key in (b"a", b"b", b"c", b"d")
    )


@pytest.mark.parametrize(("keys_max", "request_type"), [(3, OnePhaseCommit), (2, CommitRequest)])
def test_large_read_set_uses_two_phase_commit(monkeypatch, keys_max, request_type):
    """All replicas apply a one-phase commit in a single step, so they would stall together and lose their leases."""
    monkeypatch.setattr(plan, "REFRESH_SPAN_KEYS_MAX", keys_max)
    rows = tuple((b"\x10" + name.encode(), b"v") for name in "ab")
    harness, transaction = begin(
        ScanResponse(START_TS, rows, None), ReadResponse(START_TS, (None,)), Committed(START_TS)
    )
    harness.run(transaction.scan())
    harness.run(transaction.get(b"c"))
    transaction.put(b"w", b"")
    harness.run(transaction.commit())
    assert type(harness.messages()[-1]) is request_type


def test_condensed_reads_count_toward_the_one_phase_limit(monkeypatch):
    monkeypatch.setattr(prepare, "TRANSACTION_KEYS_MAX", 3)
    monkeypatch.setattr(plan, "REFRESH_SPAN_KEYS_MAX", 3)
    harness, transaction = begin(ReadResponse(START_TS, (None,) * 4), Committed(START_TS))
    harness.run(transaction.get_many([b"a", b"b", b"c", b"d"]))
    transaction.put(b"w", b"")
    harness.run(transaction.commit())
    assert type(harness.messages()[-1]) is CommitRequest


KEYS = st.sampled_from([bytes([97 + number]) for number in range(8)])
STEP = st.one_of(
    st.tuples(st.just("put"), KEYS, st.binary(max_size=2)),
    st.tuples(st.just("delete"), KEYS),
    st.tuples(st.just("get"), KEYS),
    st.tuples(st.just("scan"), KEYS, KEYS, st.sampled_from([None, 1, 2, 5]), st.booleans()),
)
SAVEPOINT = st.tuples(st.just("savepoint"), st.lists(STEP, max_size=6), st.booleans())
STEPS = st.lists(st.one_of(STEP, SAVEPOINT), max_size=12)


def run_steps(transaction, model, steps, fails=False):
    """Apply the steps to the transaction and the model, and compare all reads. Raises at the end if `fails` is set."""
    for name, *arguments in steps:
        if name == "put":
            transaction.put(*arguments)
            model[arguments[0]] = arguments[1]
        elif name == "delete":
            transaction.delete(*arguments)
            model.pop(arguments[0], None)
        elif name == "get":
            assert (yield from transaction.get(*arguments)) == model.get(arguments[0])
        elif name == "scan":
            start, end, limit, reverse = arguments
            scanned = sorted((row for row in model.items() if start <= row[0] < end), reverse=reverse)
            assert (yield from transaction.scan(start, end, limit, reverse)) == scanned[:limit]
        else:
            model_copy = dict(model)
            try:
                yield from transaction.with_savepoint(run_steps(transaction, model_copy, *arguments))
                model.clear()
                model.update(model_copy)
            except InterruptedError:
                pass
    if fails:
        raise InterruptedError


@settings(max_examples=60, deadline=None)
@given(st.dictionaries(KEYS, st.binary(max_size=2), max_size=6), STEPS)
def test_transaction_matches_a_dict_model(rows, steps):
    cluster = InMemoryCluster(1, (USER_SPACE + b"c", USER_SPACE + b"f"))
    client = cluster.add_client()
    database = KvDatabase(client.client.router)
    cluster.run_until_done(database.bulk_load(sorted(rows.items())), client)
    transaction, model = database.begin(), dict(rows)
    cluster.run_until_done(run_steps(transaction, model, steps), client)
    cluster.run_until_done(transaction.commit(), client)
    assert cluster.run_until_done(database.scan(), client) == sorted(model.items())
