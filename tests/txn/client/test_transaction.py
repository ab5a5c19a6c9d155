"""Reads from one snapshot with the attempt's own writes over them, V as it is kept, and the limits of W."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from argosy.node.base.coroutine import Gather
from argosy.node.protocol.messages import GroupNotFound, NotLeader
from argosy.ranges.base.config import SCAN_ROWS_MAX
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.base.messages import EpochNotMatch
from argosy.txn.client import committer
from argosy.txn.client import transaction as module
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.commit_request import CommitRequest
from argosy.txn.protocol.errors import Aborted, BadInput, Unavailable
from argosy.txn.protocol.replies import BelowSafePoint, Committed, ReadResponse, ScanResponse
from argosy.txn.requests.read import ReadRequest, ScanRequest
from argosy.txn.requests.write import OnePhaseCommit
from tests.ranges.support.router_harness import RouterHarness, make_range, scripted_responder
from tests.txn.support.in_memory_cluster import InMemoryCluster

S = 30 << 16


def begun(*replies) -> tuple[RouterHarness, module.KvTransaction]:
    stage = RouterHarness(scripted_responder(*replies))
    return stage, KvDatabase(stage.router).begin()


def written(stage: RouterHarness) -> OnePhaseCommit:
    (write,) = stage.messages(OnePhaseCommit)
    return write


def test_the_first_read_makes_the_snapshot_and_the_next_ones_stand_in_it():
    stage, transaction = begun(ReadResponse(S, (b"1",)), ReadResponse(S, (b"2",)), ScanResponse(S, (), None))
    assert stage.run(transaction.get(b"a")) == b"1"
    assert stage.run(transaction.get(b"b")) == b"2"
    stage.run(transaction.scan())
    assert [each.read_ts for each in stage.messages()] == [0, S, S]
    assert (transaction.start_ts, transaction.priority) == (S, S)


@pytest.mark.parametrize("leader", [0, 2])
def test_two_first_reads_at_once_see_one_snapshot(leader):
    stage, transaction = begun(
        ReadResponse(S, (b"1",)), ReadResponse(S + (1 << 16), (b"later",)), ReadResponse(S, (b"2",))
    )
    stage.range_cache.set_leader(1, leader)

    def both():
        return (yield from Gather((transaction.get(b"a"), transaction.get(b"b"))))

    assert stage.run(both()) == (b"1", b"2")
    assert [each.read_ts for each in stage.messages(ReadRequest)] == [0, 0, S]


def test_own_writes_are_read_and_do_not_enter_v():
    stage, transaction = begun(Committed(S))
    transaction.put(b"a", b"mine")
    transaction.delete(b"b")
    assert stage.run(transaction.get(b"a")) == b"mine"
    assert stage.run(transaction.get(b"b")) is None
    stage.run(transaction.commit())
    assert (written(stage).reads, written(stage).spans) == ((), ())
    assert written(stage).writes == ((b"\x10a", b"mine"), (b"\x10b", None))


def test_absent_keys_enter_v_too():
    stage, transaction = begun(ReadResponse(S, (None,)), Committed(S))
    stage.run(transaction.get(b"nothing"))
    transaction.put(b"w", b"")
    stage.run(transaction.commit())
    assert written(stage).reads == (b"\x10nothing",)


def test_a_limited_scan_covers_only_what_it_gave():
    rows = tuple((b"\x10" + name.encode(), b"v") for name in "abc")
    stage, transaction = begun(ScanResponse(S, rows, b"\x10d"), Committed(S))
    transaction.put(b"aa", b"mine")
    found = stage.run(transaction.scan(limit=3))
    assert found == [(b"a", b"v"), (b"aa", b"mine"), (b"b", b"v")]
    stage.run(transaction.commit())
    assert written(stage).spans == ((b"\x10", b"\x10b\0"),)


def test_a_limited_reverse_scan_covers_only_what_it_gave():
    rows = tuple((b"\x10" + name.encode(), b"v") for name in "zyx")
    stage, transaction = begun(ScanResponse(S, rows, b"\x10x"), Committed(S))
    transaction.delete(b"z")
    transaction.put(b"yy", b"mine")
    assert stage.run(transaction.scan(limit=2, reverse=True)) == [(b"yy", b"mine"), (b"y", b"v")]
    stage.run(transaction.commit())
    assert written(stage).spans == ((b"\x10y", b"\x11"),)


def test_a_limit_that_own_deletes_eat_up_is_filled_from_the_next_page():
    stage, transaction = begun(
        ScanResponse(S, ((b"\x10a", b"v"),), b"\x10a\0"), ScanResponse(S, ((b"\x10b", b"v"),), b"\x10b\0")
    )
    transaction.delete(b"a")
    assert stage.run(transaction.scan(limit=1)) == [(b"b", b"v")]
    assert [each.start for each in stage.messages(ScanRequest)] == [b"\x10", b"\x10a\0"]


def test_nothing_written_is_no_message():
    stage, transaction = begun(ReadResponse(S, (b"1",)))
    stage.run(transaction.get(b"a"))
    assert stage.run(transaction.commit()) == S
    assert len(stage.messages()) == 1
    stage, transaction = begun()
    assert stage.run(transaction.commit()) == 0


def test_a_blind_transaction_fetches_its_start_at_the_commit():
    stage, transaction = begun(Committed(S))
    transaction.put(b"a", b"v")
    stage.run(transaction.commit())
    assert written(stage).start_ts == written(stage).priority == written(stage).min_commit_ts == 10 << 16


@pytest.mark.parametrize("forgets", [False, True])
def test_a_snapshot_that_is_gone_aborts(forgets):
    stage, transaction = begun(ReadResponse(S, (b"1",)), BelowSafePoint(S + 1))
    stage.run(transaction.get(b"a"))
    if forgets:
        stage.range_cache.set_leader(1, 0)
    with pytest.raises(Aborted, match="older"):
        stage.run(transaction.get(b"b"))


def test_a_read_that_nobody_answers_is_unavailable():
    stage, transaction = begun(*[None] * 30)
    with pytest.raises(Unavailable):
        stage.run(transaction.get(b"a"))


@pytest.mark.parametrize(
    "refusal", [None, NotLeader(1, 3), GroupNotFound(1), EpochNotMatch((make_range(range_version=2),))]
)
def test_a_get_whose_known_leader_does_not_answer_goes_elsewhere(refusal):
    stage, transaction = begun(refusal, ReadResponse(S, (b"1",)), Committed(S))
    stage.range_cache.set_leader(1, 2)
    assert stage.run(transaction.get(b"a")) == b"1"
    first, second = (each for each in stage.sent if type(each.message) is ReadRequest)
    assert (first.node, second.message) == (2, ReadRequest((b"\x10a",), 0))
    assert second.range_version == 2 if type(refusal) is EpochNotMatch else second.node != 2
    transaction.put(b"a", b"2")
    stage.run(transaction.commit())
    assert written(stage).reads == (b"\x10a",)


@pytest.mark.parametrize(
    "refusal",
    [None, NotLeader(1, 3), GroupNotFound(1), EpochNotMatch((make_range(range_version=2),)), BelowSafePoint(5)],
)
def test_a_page_whose_known_leader_does_not_answer_is_asked_for_again(refusal):
    stage, transaction = begun(refusal, ScanResponse(S, ((b"\x10a", b"1"),), None))
    stage.range_cache.set_leader(1, 2)
    assert stage.run(transaction.scan()) == [(b"a", b"1")]
    first, second = (each for each in stage.sent if type(each.message) is ScanRequest)
    assert (first.node, second.message) == (2, first.message)
    assert (
        second.range_version == 2
        if type(refusal) is EpochNotMatch
        else (second.node == 2) is (type(refusal) is BelowSafePoint)
    )


def test_a_key_that_is_likely_next_comes_along():
    stage, transaction = begun(ReadResponse(S, (b"1", None)), ReadResponse(S, (b"again",)), Committed(S))
    stage.range_cache.set_leader(1, 2)
    assert stage.run(transaction.get(b"b", prefetch=b"a")) == b"1"
    assert stage.run(transaction.get(b"a")) is None
    assert [(each.write_keys, each.read_ts) for each in stage.messages()] == [((b"\x10b", b"\x10a"), 0)]
    assert stage.run(transaction.get(b"a")) == b"again", "it came once"
    transaction.put(b"w", b"")
    stage.run(transaction.commit())
    assert written(stage).reads == (b"\x10a", b"\x10b")


def test_own_writes_stand_over_what_came_along():
    stage, transaction = begun(ReadResponse(S, (b"1", b"old")), Committed(S))
    stage.range_cache.set_leader(1, 2)
    stage.run(transaction.get(b"b", prefetch=b"a"))
    transaction.put(b"a", b"mine")
    assert stage.run(transaction.get(b"a")) == b"mine"
    transaction.delete(b"a")
    assert stage.run(transaction.get(b"a")) is None
    stage.run(transaction.commit())
    assert written(stage).reads == (b"\x10a", b"\x10b"), "what came along was read"


def test_a_key_of_another_range_does_not_come_along():
    stage = RouterHarness(
        scripted_responder(*[ReadResponse(S, (b"1",))] * 2), make_range(1, end=b"\x10c"), make_range(2, b"\x10c")
    )
    transaction = KvDatabase(stage.router).begin()
    for group in (1, 2):
        stage.range_cache.set_leader(group, 2)
    stage.run(transaction.get(b"b", prefetch=b"c"))
    stage.run(transaction.get(b"c", prefetch=b"b"))
    assert [each.write_keys for each in stage.messages()] == [(b"\x10b",), (b"\x10c",)]


@pytest.mark.parametrize("leader", [0, 2])
def test_keys_that_a_split_has_parted_are_read_from_both_sides(leader):
    sides = (make_range(1, end=b"\x10c", range_version=2), make_range(2, b"\x10c", range_version=2))
    stage, transaction = begun(EpochNotMatch(sides), ReadResponse(10 << 16, (b"1",)), ReadResponse(10 << 16, (b"2",)))
    stage.range_cache.set_leader(1, leader)
    assert stage.run(transaction.get_many([b"d", b"b"])) == [b"2", b"1"]
    assert [(each.write_keys, each.read_ts) for each in stage.messages(ReadRequest)][1:] == [
        ((b"\x10b",), 10 << 16),
        ((b"\x10d",), 10 << 16),
    ]


@pytest.mark.parametrize(
    "first", [NotLeader(2, 3), None, ReadResponse(10 << 16, (b"2",))], ids=("refusal", "silence", "part")
)
def test_ranges_whose_leaders_are_known_are_read_at_once_and_again_where_that_fails(first):
    sides = (make_range(1, end=b"\x10c"), make_range(2, b"\x10c"))
    at = 10 << 16
    stage, transaction = begun(ReadResponse(at, (b"1",)), first, ReadResponse(at, (b"2", None)), Committed(at))
    stage.range_cache.update(sides)
    stage.range_cache.set_leader(1, 2)
    stage.range_cache.set_leader(2, 2)
    assert stage.run(transaction.get_many([b"d", b"e", b"b"])) == [b"2", None, b"1"]
    keys = [each.write_keys for each in stage.messages(ReadRequest)]
    assert keys == [(b"\x10b",), (b"\x10d", b"\x10e"), (b"\x10d", b"\x10e")]
    transaction.put(b"a", b"")
    stage.run(transaction.commit())
    assert written(stage).reads == (b"\x10b", b"\x10d", b"\x10e")


def test_what_is_over_is_over():
    stage, transaction = begun()
    transaction.rollback()
    for operation in (lambda: transaction.put(b"a", b""), lambda: stage.run(transaction.get(b"a"))):
        with pytest.raises(BadInput, match="over"):
            operation()
    with pytest.raises(BadInput, match="over"):
        stage.run(transaction.commit())


def test_limits_name_themselves(monkeypatch):
    monkeypatch.setattr(module, "TRANSACTION_KEYS_MAX", 2)
    monkeypatch.setattr(module, "TRANSACTION_BYTES_MAX", 10)
    _, transaction = begun()
    transaction.put(b"a", b"1")
    transaction.put(b"b", b"1")
    transaction.put(b"b", b"22")
    with pytest.raises(BadInput, match="at most 2 keys"):
        transaction.put(b"c", b"")
    with pytest.raises(BadInput, match="at most 10 bytes"):
        transaction.put(b"a", b"123456")
    transaction.put(b"a", b"1234")
    transaction.delete(b"a")
    transaction.put(b"a", b"1234")
    for limit in (0, -1, 1.5, "1"):
        with pytest.raises(BadInput, match="limit"):
            RouterHarness(scripted_responder()).run(transaction.scan_page(limit=limit))
    monkeypatch.setattr(module, "WRITE_SET_KEY_BYTES_MAX", 3)
    with pytest.raises(BadInput, match=r"keys .* at most 3 bytes"):
        RouterHarness(scripted_responder()).run(transaction.commit())


class Whole(int):
    """A whole number of another kind, as NumPy's are."""


@pytest.mark.parametrize(("limit", "sent"), [(Whole(5), 5), (True, 1), (1 << 70, SCAN_ROWS_MAX)])
def test_what_stands_for_a_number_is_sent_as_one(limit, sent):
    stage, transaction = begun(ScanResponse(S, (), None))
    stage.run(transaction.scan(limit=limit, reverse=1))
    (scan,) = stage.messages(ScanRequest)
    assert (type(scan.limit), scan.limit, scan.reverse) == (int, sent, True)


def test_what_does_not_come_in_one_reply_is_asked_for_again():
    stage, transaction = begun(ReadResponse(S, (b"1",)), ReadResponse(S, (None, b"3")))
    assert stage.run(transaction.get_many([b"c", b"b", b"a"])) == [b"3", None, b"1"]
    assert [each.write_keys for each in stage.messages(ReadRequest)] == [
        (b"\x10a", b"\x10b", b"\x10c"),
        (b"\x10b", b"\x10c"),
    ]


def test_more_reads_than_a_message_holds_become_spans(monkeypatch):
    monkeypatch.setattr(module, "TRANSACTION_KEYS_MAX", 3)
    stage, transaction = begun(ReadResponse(S, (None,) * 4), Committed(S))
    stage.run(transaction.get_many([b"a", b"b", b"c", b"d"]))
    transaction.put(b"w", b"")
    stage.run(transaction.commit())
    write = written(stage)
    assert write.reads == () and all(
        any(a <= b"\x10" + key < b for a, b in write.spans) for key in (b"a", b"b", b"c", b"d")
    )


@pytest.mark.parametrize(("most", "order"), [(3, OnePhaseCommit), (2, CommitRequest)])
def test_what_read_more_keys_than_one_step_looks_through_is_checked_in_steps(monkeypatch, most, order):
    """A Write is one step of all replicas: they would stand still together, and lose what they lead."""
    monkeypatch.setattr(committer, "REFRESH_SPAN_KEYS_MAX", most)
    rows = tuple((b"\x10" + name.encode(), b"v") for name in "ab")
    stage, transaction = begun(ScanResponse(S, rows, None), ReadResponse(S, (None,)), Committed(S))
    stage.run(transaction.scan())
    stage.run(transaction.get(b"c"))
    transaction.put(b"w", b"")
    stage.run(transaction.commit())
    assert type(stage.messages()[-1]) is order


def test_reads_that_became_spans_count_for_that_too(monkeypatch):
    monkeypatch.setattr(module, "TRANSACTION_KEYS_MAX", 3)
    monkeypatch.setattr(committer, "REFRESH_SPAN_KEYS_MAX", 3)
    stage, transaction = begun(ReadResponse(S, (None,) * 4), Committed(S))
    stage.run(transaction.get_many([b"a", b"b", b"c", b"d"]))
    transaction.put(b"w", b"")
    stage.run(transaction.commit())
    assert type(stage.messages()[-1]) is CommitRequest


KEYS = st.sampled_from([bytes([97 + number]) for number in range(8)])
STEP = st.one_of(
    st.tuples(st.just("put"), KEYS, st.binary(max_size=2)),
    st.tuples(st.just("delete"), KEYS),
    st.tuples(st.just("get"), KEYS),
    st.tuples(st.just("scan"), KEYS, KEYS, st.sampled_from([None, 1, 2, 5]), st.booleans()),
)
PART = st.tuples(st.just("part"), st.lists(STEP, max_size=6), st.booleans())
STEPS = st.lists(st.one_of(STEP, PART), max_size=12)


def carried_out(transaction, model, steps, fails=False):
    """Does the steps to both, and looks whether they agree; raises at the end if it `fails`."""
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
            found = sorted((row for row in model.items() if start <= row[0] < end), reverse=reverse)
            assert (yield from transaction.scan(start, end, limit, reverse)) == found[:limit]
        else:
            tried = dict(model)
            try:
                yield from transaction.with_savepoint(carried_out(transaction, tried, *arguments))
                model.clear()
                model.update(tried)
            except InterruptedError:
                pass
    if fails:
        raise InterruptedError


@settings(max_examples=60, deadline=None)
@given(st.dictionaries(KEYS, st.binary(max_size=2), max_size=6), STEPS)
def test_a_transaction_reads_like_a_dict(rows, steps):
    world = InMemoryCluster(1, (USER_SPACE + b"c", USER_SPACE + b"f"))
    person = world.add_client()
    database = KvDatabase(person.client.router)
    world.run_until_done(database.bulk_load(sorted(rows.items())), person)
    transaction, model = database.begin(), dict(rows)
    world.run_until_done(carried_out(transaction, model, steps), person)
    world.run_until_done(transaction.commit(), person)
    assert world.run_until_done(database.scan(), person) == sorted(model.items())
