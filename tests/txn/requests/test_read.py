"""Query behavior that golden scripts cannot show: scan limits, clipping to a range, timeouts and malformed input."""

from typing import Any

import pytest

from argosy.node.base.codec import decode, encode
from argosy.node.base.errors import Malformed
from argosy.node.protocol.messages import Done
from argosy.node.protocol.state_machine import Request, Wait
from argosy.ranges.base import config
from argosy.ranges.base.keys import encode_key
from argosy.ranges.base.messages import EpochNotMatch, Intent
from argosy.ranges.base.timestamp import TIMESTAMP_STEP
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.ranges.state.statistics import RangeStatistics
from argosy.txn.evaluation import read as read_evaluation
from argosy.txn.protocol import replies
from argosy.txn.protocol.replies import RefreshResume
from argosy.txn.requests import read
from argosy.txn.requests.follower_read import FollowerQuery
from argosy.txn.requests.gc import RaiseWriteFloor
from argosy.txn.requests.read import (
    CheckTxnStatus,
    QueryIntent,
    ReadRequest,
    Refresh,
    ScanIntents,
    ScanRequest,
)
from argosy.txn.requests.shapes import SHORT_READ_KEYS_MAX
from tests.ranges.support.fakes import FakeView
from tests.txn.requests.read_support import NOW, key, leader, query
from tests.txn.support.range_leader import TXN_1, TXN_2, class_tag, make_request


def scan(machine: RangeStateMachine, start: str, end: str, limit: int = 0, size: int = 0, reverse: bool = False) -> Any:
    reply = query(machine, ScanRequest(key(start), key(end), NOW, limit, size, reverse))
    if type(reply) is not replies.ScanResponse:
        return reply
    resume_key = None if reply.resume_key is None else reply.resume_key[1:].decode()
    return "".join(value.decode() for _, value in reply.rows), resume_key


# -- Point reads -----------------------------------------------------------------------------------------------------


def test_autocommit_get_reads_at_the_request_timestamp() -> None:
    machine = leader("b")
    message = ReadRequest((key("b"), key("c")), 0)
    assert message.needs_timestamp and not ReadRequest((key("b"),), 5).needs_timestamp
    assert query(machine, message) == replies.ReadResponse(NOW, (b"b", None))
    assert machine.active_leader_state.max_read_ts(key("b")) == machine.active_leader_state.max_read_ts(key("c")) == NOW


def test_read_stops_at_the_reply_size_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    machine = leader("bcd")
    monkeypatch.setattr(read_evaluation, "READ_BYTES_MAX", 2)
    message = ReadRequest((key("a"), key("b"), key("c"), key("d")), NOW)
    follower_reply = message.read_applied(machine, Request(0, 1, 1, 1, b"", message, 0.0))
    assert query(machine, message) == follower_reply == replies.ReadResponse(NOW, (None, b"b", b"c"))
    assert machine.active_leader_state.max_read_ts(key("d")) < NOW, (
        "a key that was not returned must not enter the timestamp cache"
    )


def test_read_outside_the_range_gets_epoch_not_match() -> None:
    assert type(query(leader("b"), ReadRequest((key("b"), key("zz")), NOW))) is EpochNotMatch


# -- Scans -----------------------------------------------------------------------------------------------------------


def test_scan_limits_return_a_resume_key() -> None:
    machine = leader("bcdef")
    assert scan(machine, "a", "z") == ("bcdef", None)
    assert scan(machine, "c", "f") == ("cde", None)
    assert scan(machine, "a", "z", limit=2) == ("bc", "d")
    assert scan(machine, "d", "z", limit=3) == ("def", None)
    assert scan(machine, "a", "z", size=1) == ("b", "c")
    assert scan(machine, "a", "z", limit=2, reverse=True) == ("fe", "e")
    assert scan(machine, "a", "e", limit=5, reverse=True) == ("dcb", None)


def test_scan_records_only_the_covered_span() -> None:
    machine = leader("bcdef")
    scan(machine, "a", "z", limit=2)
    assert [machine.active_leader_state.max_read_ts(key(text)) for text in "abcd"] == [NOW, NOW, NOW, 0]
    scan(machine, "a", "z", limit=1, reverse=True)
    assert [machine.active_leader_state.max_read_ts(key(text)) for text in "defgz"] == [0, 0, NOW, NOW, 0]


def test_scan_honors_tombstones_and_skips_newer_versions() -> None:
    machine = leader("bcd")
    machine.mvcc.put_version(encode_key(key("c")), 2 * TIMESTAMP_STEP, TXN_2, None)
    machine.mvcc.put_version(encode_key(key("d")), NOW + 1, TXN_2, b"D")
    machine.mvcc.put_version(encode_key(key("e")), NOW + 1, TXN_2, b"E")
    assert scan(machine, "a", "z") == ("bd", None)
    assert scan(machine, "a", "z", reverse=True) == ("db", None)


@pytest.mark.parametrize("reverse", [False, True])
def test_scan_seeks_past_a_key_with_many_versions(reverse: bool) -> None:
    machine = leader("bd")
    view = machine.mvcc.view
    assert type(view) is FakeView
    for offset in range(1000):
        machine.mvcc.put_version(encode_key(key("c")), 2 * TIMESTAMP_STEP + offset, TXN_2, b"c")
    assert scan(machine, "a", "z", reverse=reverse) == ("dcb" if reverse else "bcd", None)
    assert view.rows_scanned < 20
    old = query(machine, ScanRequest(key("a"), key("z"), 2 * TIMESTAMP_STEP + 5, 0, 0, reverse))
    assert len(old.rows) == 3 and view.rows_scanned < 40


def test_deleted_keys_count_toward_the_scan_budget(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(read_evaluation, "SCAN_KEYS_VISITED_MAX", 3)
    machine = leader()
    for text in "bcdefg":
        machine.mvcc.put_version(encode_key(key(text)), TIMESTAMP_STEP, TXN_2, None)
    assert scan(machine, "a", "z") == ("", "e")
    assert scan(machine, "e", "z") == ("", None)
    assert scan(machine, "a", "z", reverse=True) == ("", "e")


def test_scan_is_clipped_to_its_range_and_returns_resume_key() -> None:
    machine = leader("def", start="d", end="m")
    assert scan(machine, "d", "z") == ("def", "m")
    assert scan(machine, "d", "m") == ("def", None)
    assert scan(machine, "a", "m", reverse=True) == ("fed", "d")
    assert scan(machine, "d", "m", reverse=True) == ("fed", None)
    assert type(scan(machine, "a", "m")) is type(scan(machine, "d", "z", reverse=True)) is EpochNotMatch
    assert type(scan(machine, "a", "d", reverse=True)) is EpochNotMatch


@pytest.mark.parametrize("reverse", [False, True])
def test_in_flight_write_beyond_the_covered_span_does_not_block(reverse: bool) -> None:
    machine = leader("bcd")
    machine.active_leader_state.register_write(key("bb" if reverse else "cc"), NOW)
    assert scan(machine, "a", "z", limit=1, reverse=reverse) == (("d", "d") if reverse else ("b", "c"))
    assert type(scan(machine, "a", "z", limit=3, reverse=reverse)) is Wait


@pytest.mark.parametrize("reverse", [False, True])
def test_intent_blocks_a_scan_that_records_reads_up_to_it(reverse: bool) -> None:
    machine = leader("bd")
    machine.mvcc.put_intent(Intent(key("c"), TXN_1, 5, 5, NOW, key("c"), (), True), b"")
    wait = scan(machine, "a", "z", reverse=reverse)
    assert type(wait) is Wait and wait.token == ("intent", key("c"), TXN_1)
    covered = "cd" if reverse else "bc"
    assert [text for text in "bcd" if machine.active_leader_state.max_read_ts(key(text)) == NOW] == list(covered)


def test_intent_above_read_ts_does_not_block_a_scan() -> None:
    machine = leader("bcd")
    machine.mvcc.put_intent(Intent(key("c"), TXN_1, 5, 5, NOW + 1, key("c"), (), True), b"")
    assert scan(machine, "a", "z") == ("bcd", None)


def test_scan_below_the_safe_point_is_rejected() -> None:
    machine = leader("b")
    machine.raise_safe_point(NOW + 1)
    assert scan(machine, "a", "z") == replies.BelowSafePoint(NOW + 1)


# -- Refreshes and transaction status --------------------------------------------------------------------------------


def test_refresh_waits_for_in_flight_writes_and_records_reads() -> None:
    machine = leader()
    message = Refresh(TXN_1, 5, 5, NOW, (key("b"),), ((key("d"), key("f")),))
    machine.active_leader_state.register_write(key("b"), NOW)
    assert query(machine, message).token == ("key", key("b"))
    machine.active_leader_state.release_write(key("b"), NOW)
    machine.active_leader_state.register_write(key("e"), NOW)
    assert query(machine, message).token == ("key", key("e"))
    machine.active_leader_state.release_write(key("e"), NOW)
    assert query(machine, message) == Done()
    assert [machine.active_leader_state.max_read_ts(key(text)) for text in "bcde"] == [NOW, 0, NOW, NOW]


def test_refresh_of_a_long_span_returns_a_resume_key(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(read, "REFRESH_SPAN_KEYS_MAX", 2)
    machine = leader("bcdef")
    starts = ["a"]
    while (
        type(
            reply := query(
                machine, Refresh(TXN_1, TIMESTAMP_STEP, TIMESTAMP_STEP, NOW, (), ((key(starts[-1]), key("z")),))
            )
        )
        is RefreshResume
    ):
        starts.append(reply.resume_key[1:].decode())
    assert (starts, reply) == (["a", "d", "f"], Done())
    for start, keys_scanned in (("a", 2), ("f", 1)):
        request = make_request(
            machine, Refresh(TXN_1, TIMESTAMP_STEP, TIMESTAMP_STEP, NOW, (), ((key(start), key("z")),))
        )
        machine.read(request, 0.0)
        assert request.keys_scanned == keys_scanned, "the keys must count toward the step's scan budget"
    machine.mvcc.put_version(encode_key(key("e")), NOW, TXN_2, b"")
    assert query(
        machine, Refresh(TXN_1, TIMESTAMP_STEP, TIMESTAMP_STEP, NOW, (), ((key("d"), key("z")),))
    ) == replies.ReadConflict(key("e"))


def test_refresh_ignores_its_own_intents() -> None:
    machine = leader()
    machine.mvcc.put_intent(Intent(key("e"), TXN_1, 5, 5, 6, key("e"), (), True), b"")
    assert query(machine, Refresh(TXN_1, 5, 5, NOW, (), ((key("d"), key("f")),))) == Done()
    assert type(query(machine, Refresh(TXN_2, 5, 5, NOW, (), ((key("d"), key("f")),)))) is Wait


def test_refresh_beyond_the_range_gets_epoch_not_match() -> None:
    assert type(query(leader(), Refresh(TXN_1, 5, 5, NOW, (), ((key("d"), key("zz")),)))) is EpochNotMatch


def test_check_txn_status_waits_for_a_record_until_its_timeout() -> None:
    machine = leader()
    intent = Intent(key("e"), TXN_1, 5, 5, 6, key("e"), (key("e"),), True)
    machine.mvcc.put_intent(intent, b"")
    message = CheckTxnStatus(key("e"), TXN_1, 5, 3.0)
    wait = query(machine, message, now=1.0)
    assert type(wait) is Wait and (wait.token, wait.timeout, wait.coroutine) == (("txn_record", TXN_1), 2.0, None)
    assert query(machine, message, now=3.0) == replies.TxnStatusResponse(None, intent)
    machine.mvcc.put_txn_record(key("e"), TXN_1, 5, 7)
    assert query(machine, message) == replies.TxnStatusResponse(7, intent)
    assert query(machine, CheckTxnStatus(key("e"), TXN_2, 5, 0)) == replies.TxnStatusResponse(None, None)


def test_query_intent_finds_an_intent_or_a_version() -> None:
    machine = leader("b")
    assert query(machine, QueryIntent(key("b"), TXN_2, 5)) == replies.QueryIntentResponse(TIMESTAMP_STEP, False)
    assert query(machine, QueryIntent(key("b"), TXN_1, 5)) == replies.QueryIntentResponse(0, False)
    machine.mvcc.put_intent(Intent(key("b"), TXN_1, 5, 5, 6, key("b"), (), True), b"")
    assert query(machine, QueryIntent(key("b"), TXN_1, 5)) == replies.QueryIntentResponse(6, True)


def test_scan_intents_fetches_no_pages_of_a_range_that_it_skips() -> None:
    machine = leader("bc")
    machine.mvcc.statistics = RangeStatistics()
    machine.mvcc.put_intent(Intent(key("b"), TXN_1, 5, 5, 6, key("b"), (), False), b"")
    assert not machine.request_footprint(make_request(machine, ScanIntents(b"", 100, 4))).windows
    assert machine.request_footprint(make_request(machine, ScanIntents(b"", 100, 5))).windows


def test_scan_intents_is_paginated(monkeypatch: pytest.MonkeyPatch) -> None:
    machine = leader("bcdef")
    intents = [
        Intent(key(text), TXN_1, start, 5, 6, key("b"), (), False) for text, start in (("c", 5), ("e", 5), ("f", 9))
    ]
    for intent in intents:
        machine.mvcc.put_intent(intent, b"")
    assert query(machine, ScanIntents(b"", 100, 8)) == replies.ScanIntentsResponse(tuple(intents[:2]), None)
    assert query(machine, ScanIntents(b"", 1, 8)) == replies.ScanIntentsResponse(tuple(intents[:1]), key("d"))
    assert query(machine, ScanIntents(key("d"), 1, 9)) == replies.ScanIntentsResponse(tuple(intents[1:2]), key("f"))
    with monkeypatch.context() as patch:
        patch.setattr(read, "SCAN_BYTES_MAX", 1)
        assert query(machine, ScanIntents(b"", 100, 8)) == replies.ScanIntentsResponse(tuple(intents[:1]), key("d"))
    monkeypatch.setattr(read, "INTENT_SCAN_KEYS_MAX", 3)
    assert query(machine, ScanIntents(b"", 100, 9)) == replies.ScanIntentsResponse(tuple(intents[:1]), key("e"))


# -- Encoding and validation -----------------------------------------------------------------------------------------

VALID: list[Any] = [
    ReadRequest((key("a"), key("b")), 5),
    ScanRequest(key("a"), key("b"), 0, 5, 6, True),
    Refresh(TXN_1, 1, 2, 3, (key("a"),), ((key("b"), key("c")),)),
    CheckTxnStatus(key("a"), TXN_1, 5, 0.5),
    QueryIntent(key("a"), TXN_1, 5),
    ScanIntents(b"", 5, 6),
    replies.ReadResponse(5, (b"v", None)),
    replies.ScanResponse(5, ((key("a"), b"v"),), None),
    replies.BelowSafePoint(5),
    replies.TxnStatusResponse(None, Intent(key("a"), TXN_1, 1, 2, 3, key("a"), (key("a"),), True)),
    replies.QueryIntentResponse(5, True),
    replies.ScanIntentsResponse((Intent(key("a"), TXN_1, 1, 2, 3, key("a"), (), False),), key("b")),
]


@pytest.mark.parametrize("message", VALID, ids=lambda message: type(message).__name__)
def test_messages_round_trip_through_the_codec(message: Any) -> None:
    assert decode(encode(message)) == message


@pytest.mark.parametrize(
    ("message_class", "fields"),
    [
        (ReadRequest, ((), -1)),
        (ReadRequest, ((), 1)),
        (ReadRequest, ((b"",), 1)),
        (ReadRequest, ((key("a"),) * (config.READ_KEYS_MAX + 1), 1)),
        (ReadRequest, ({key("a"): 1}, 1)),
        (ScanRequest, (key("b"), key("a"), 0, 0, 0, False)),
        (ScanRequest, (key("a"), key("a"), 0, 0, 0, False)),
        (ScanRequest, (key("a"), None, 0, 0, 0, False)),
        (ScanRequest, (key("a"), key("b"), 0, -1, 0, False)),
        (ScanRequest, (key("a"), key("b"), 0, 0, 0, 1)),
        (Refresh, (TXN_1, 1, 2, "3", (), ())),
        (Refresh, (TXN_1, 1, 2, 3, (5,), ())),
        (Refresh, (TXN_1, 1, 2, 3, (), ((key("a"),),))),
        (CheckTxnStatus, (key("a"), TXN_1, 5, 1e9)),
        (CheckTxnStatus, (key("a"), TXN_1, 5, float("nan"))),
        (CheckTxnStatus, (key("a"), TXN_1, 5, "1")),
        (QueryIntent, (key("a"), b"", 5)),
        (ScanIntents, (b"", 0, 5)),
        (ScanIntents, (5, 1, 5)),
    ],
)
def test_invalid_queries_are_malformed(message_class: Any, fields: tuple[Any, ...]) -> None:
    with pytest.raises(Malformed):
        decode(encode((class_tag(message_class), *fields)))


# -- Long queries ----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("message", "keys_scanned"),
    [
        (ScanRequest(key("a"), key("z"), NOW, 0, 0, False), 4),
        (ScanRequest(key("a"), key("z"), NOW, 2, 0, True), 3),
        (ScanRequest(key("x"), key("z"), NOW, 0, 0, False), 1),
        (
            ReadRequest(tuple(key(f"b{number}") for number in range(SHORT_READ_KEYS_MAX + 1)), NOW),
            SHORT_READ_KEYS_MAX + 1,
        ),
        (
            Refresh(
                TXN_1,
                TIMESTAMP_STEP,
                TIMESTAMP_STEP,
                NOW,
                tuple(key(f"b{number}") for number in range(SHORT_READ_KEYS_MAX + 1)),
                (),
            ),
            SHORT_READ_KEYS_MAX + 1,
        ),
    ],
)
def test_long_query_reports_keys_scanned(message: Any, keys_scanned: int) -> None:
    machine = leader("bcde")
    request = Request(0, 1, 1, machine.range_version, b"", message, 0.0)
    machine.read(request, 0.0)
    assert message.is_long and FollowerQuery(ScanRequest(key("a"), key("z"), NOW, 0, 0, False), False).is_long
    assert request.keys_scanned == keys_scanned


def test_query_of_few_keys_is_not_long() -> None:
    assert not ReadRequest((key("b"),), NOW).is_long
    assert not Refresh(TXN_1, TIMESTAMP_STEP, TIMESTAMP_STEP, NOW, (key("b"),), ()).is_long
    assert Refresh(TXN_1, TIMESTAMP_STEP, TIMESTAMP_STEP, NOW, (), ((key("b"), key("x")),)).is_long


def test_a_read_leaves_the_timestamp_cache_once_collection_has_passed_it():
    machine = leader("b")
    machine.leader_state.record_read(key("b"), NOW)
    for floor, cached in ((NOW - 2, 1), (NOW - 1, 1), (NOW, 0)):
        query(machine, RaiseWriteFloor(floor))
        assert (machine.leader_state.cached_keys(), machine.leader_state.max_read_ts(key("b"))) == (cached, NOW)
