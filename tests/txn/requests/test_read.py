"""What scripts cannot show of queries: limits of scans, clipping to a range, patience, bytes from outside."""

from typing import Any

import pytest

from argosy.node.base.codec import decode, encode
from argosy.node.base.errors import Malformed
from argosy.node.protocol.messages import Done
from argosy.node.protocol.state_machine import Answer, Request, Wait
from argosy.ranges.base import config
from argosy.ranges.base.keys import USER_SPACE, encode_key
from argosy.ranges.base.messages import EpochNotMatch, Intent
from argosy.ranges.base.timestamp import TIMESTAMP_STEP
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.evaluation import read as sights
from argosy.txn.protocol import replies
from argosy.txn.protocol.replies import RefreshResume
from argosy.txn.requests import read
from argosy.txn.requests.follower_read import FollowerQuery
from argosy.txn.requests.read import (
    SHORT_READ_KEYS_MAX,
    CheckTxnStatus,
    QueryIntent,
    ReadRequest,
    Refresh,
    ScanIntents,
    ScanRequest,
)
from tests.ranges.support.fakes import FakeView, standalone_range
from tests.txn.support.range_leader import TXN_1, TXN_2, class_tag, make_request

NOW = 9 * TIMESTAMP_STEP


def key(text: str) -> bytes:
    return USER_SPACE + text.encode()


def leader(texts: str = "", start: str = "a", end: str = "z") -> RangeStateMachine:
    """A range with a version of each letter, whose value is the letter."""
    machine = standalone_range(key(start), key(end))
    machine.on_become_leader(1)
    for text in texts:
        machine.mvcc.put_version(encode_key(key(text)), TIMESTAMP_STEP, TXN_2, text.encode())
    return machine


def ask(machine: RangeStateMachine, message: Any, now: float = 0.0, tick: int = NOW) -> Any:
    outcome = machine.read(Request(0, 1, 1, machine.range_version, encode(message), message, 0.0, tick), now)
    return outcome.reply if type(outcome) is Answer else outcome


def scan(machine: RangeStateMachine, start: str, end: str, limit: int = 0, size: int = 0, reverse: bool = False) -> Any:
    reply = ask(machine, ScanRequest(key(start), key(end), NOW, limit, size, reverse))
    if type(reply) is not replies.ScanResponse:
        return reply
    more = None if reply.resume_key is None else reply.resume_key[1:].decode()
    return "".join(value.decode() for _, value in reply.rows), more


# -- reads ---------------------------------------------------------------------------------------------------------


def test_a_one_shot_get_reads_at_the_tick_of_its_copy() -> None:
    machine = leader("b")
    message = ReadRequest((key("b"), key("c")), 0)
    assert message.needs_timestamp and not ReadRequest((key("b"),), 5).needs_timestamp
    assert ask(machine, message) == replies.ReadResponse(NOW, (b"b", None))
    assert machine.active_leader_state.max_read_ts(key("b")) == machine.active_leader_state.max_read_ts(key("c")) == NOW


def test_values_too_large_for_one_reply_end_a_read(monkeypatch: pytest.MonkeyPatch) -> None:
    machine = leader("bcd")
    monkeypatch.setattr(sights, "READ_BYTES_MAX", 2)
    message = ReadRequest((key("a"), key("b"), key("c"), key("d")), NOW)
    nearby = message.read_applied(machine, Request(0, 1, 1, 1, b"", message, 0.0))
    assert ask(machine, message) == nearby == replies.ReadResponse(NOW, (None, b"b", b"c"))
    assert machine.active_leader_state.max_read_ts(key("d")) < NOW, "nobody was told what it holds"


def test_a_read_of_keys_elsewhere_is_answered_with_the_descriptor() -> None:
    assert type(ask(leader("b"), ReadRequest((key("b"), key("zz")), NOW))) is EpochNotMatch


# -- scans ---------------------------------------------------------------------------------------------------------


def test_limits_end_a_scan_at_a_key() -> None:
    machine = leader("bcdef")
    assert scan(machine, "a", "z") == ("bcdef", None)
    assert scan(machine, "c", "f") == ("cde", None)
    assert scan(machine, "a", "z", limit=2) == ("bc", "d")
    assert scan(machine, "d", "z", limit=3) == ("def", None)
    assert scan(machine, "a", "z", size=1) == ("b", "c")
    assert scan(machine, "a", "z", limit=2, reverse=True) == ("fe", "e")
    assert scan(machine, "a", "e", limit=5, reverse=True) == ("dcb", None)


def test_only_the_covered_part_is_read() -> None:
    machine = leader("bcdef")
    scan(machine, "a", "z", limit=2)
    assert [machine.active_leader_state.max_read_ts(key(text)) for text in "abcd"] == [NOW, NOW, NOW, 0]
    scan(machine, "a", "z", limit=1, reverse=True)
    assert [machine.active_leader_state.max_read_ts(key(text)) for text in "defgz"] == [0, 0, NOW, NOW, 0]


def test_a_scan_sees_deletions_and_skips_what_is_newer() -> None:
    machine = leader("bcd")
    machine.mvcc.put_version(encode_key(key("c")), 2 * TIMESTAMP_STEP, TXN_2, None)
    machine.mvcc.put_version(encode_key(key("d")), NOW + 1, TXN_2, b"D")
    machine.mvcc.put_version(encode_key(key("e")), NOW + 1, TXN_2, b"E")
    assert scan(machine, "a", "z") == ("bd", None)
    assert scan(machine, "a", "z", reverse=True) == ("db", None)


@pytest.mark.parametrize("reverse", [False, True])
def test_a_key_of_many_versions_does_not_hold_up_a_scan(reverse: bool) -> None:
    machine = leader("bd")
    view = machine.mvcc.view
    assert type(view) is FakeView
    for at in range(1000):
        machine.mvcc.put_version(encode_key(key("c")), 2 * TIMESTAMP_STEP + at, TXN_2, b"c")
    assert scan(machine, "a", "z", reverse=reverse) == ("dcb" if reverse else "bcd", None)
    assert view.rows_scanned < 20
    old = ask(machine, ScanRequest(key("a"), key("z"), 2 * TIMESTAMP_STEP + 5, 0, 0, reverse))
    assert len(old.rows) == 3 and view.rows_scanned < 40


def test_rows_that_show_nothing_are_work_too(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sights, "SCAN_KEYS_VISITED_MAX", 3)
    machine = leader()
    for text in "bcdefg":
        machine.mvcc.put_version(encode_key(key(text)), TIMESTAMP_STEP, TXN_2, None)
    assert scan(machine, "a", "z") == ("", "e")
    assert scan(machine, "e", "z") == ("", None)
    assert scan(machine, "a", "z", reverse=True) == ("", "e")


def test_a_scan_is_clipped_to_its_range_and_says_where_the_next_one_begins() -> None:
    machine = leader("def", start="d", end="m")
    assert scan(machine, "d", "z") == ("def", "m")
    assert scan(machine, "d", "m") == ("def", None)
    assert scan(machine, "a", "m", reverse=True) == ("fed", "d")
    assert scan(machine, "d", "m", reverse=True) == ("fed", None)
    assert type(scan(machine, "a", "m")) is type(scan(machine, "d", "z", reverse=True)) is EpochNotMatch
    assert type(scan(machine, "a", "d", reverse=True)) is EpochNotMatch


@pytest.mark.parametrize("reverse", [False, True])
def test_a_pending_write_beyond_the_covered_part_does_not_hold_a_scan(reverse: bool) -> None:
    machine = leader("bcd")
    machine.active_leader_state.register_write(key("bb" if reverse else "cc"), NOW)
    assert scan(machine, "a", "z", limit=1, reverse=reverse) == (("d", "d") if reverse else ("b", "c"))
    assert type(scan(machine, "a", "z", limit=3, reverse=reverse)) is Wait


@pytest.mark.parametrize("reverse", [False, True])
def test_an_intent_holds_a_scan_which_has_read_up_to_it(reverse: bool) -> None:
    machine = leader("bd")
    machine.mvcc.put_intent(Intent(key("c"), TXN_1, 5, 5, NOW, key("c"), (), True), b"")
    wait = scan(machine, "a", "z", reverse=reverse)
    assert type(wait) is Wait and wait.token == ("intent", key("c"), TXN_1)
    covered = "cd" if reverse else "bc"
    assert [text for text in "bcd" if machine.active_leader_state.max_read_ts(key(text)) == NOW] == list(covered)


def test_an_intent_above_the_time_does_not_hold_a_scan() -> None:
    machine = leader("bcd")
    machine.mvcc.put_intent(Intent(key("c"), TXN_1, 5, 5, NOW + 1, key("c"), (), True), b"")
    assert scan(machine, "a", "z") == ("bcd", None)


def test_a_scan_below_the_safe_point_is_refused() -> None:
    machine = leader("b")
    machine.raise_safe_point(NOW + 1)
    assert scan(machine, "a", "z") == replies.BelowSafePoint(NOW + 1)


# -- attempts ------------------------------------------------------------------------------------------------------


def test_a_check_waits_for_pending_writes_and_raises_floors() -> None:
    machine = leader()
    message = Refresh(TXN_1, 5, 5, NOW, (key("b"),), ((key("d"), key("f")),))
    machine.active_leader_state.register_write(key("b"), NOW)
    assert ask(machine, message).token == ("key", key("b"))
    machine.active_leader_state.release_write(key("b"), NOW)
    machine.active_leader_state.register_write(key("e"), NOW)
    assert ask(machine, message).token == ("key", key("e"))
    machine.active_leader_state.release_write(key("e"), NOW)
    assert ask(machine, message) == Done()
    assert [machine.active_leader_state.max_read_ts(key(text)) for text in "bcde"] == [NOW, 0, NOW, NOW]


def test_a_check_of_a_long_span_says_how_far_it_holds(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(read, "REFRESH_SPAN_KEYS_MAX", 2)
    machine = leader("bcdef")
    starts = ["a"]
    while (
        type(
            reply := ask(
                machine, Refresh(TXN_1, TIMESTAMP_STEP, TIMESTAMP_STEP, NOW, (), ((key(starts[-1]), key("z")),))
            )
        )
        is RefreshResume
    ):
        starts.append(reply.resume_key[1:].decode())
    assert (starts, reply) == (["a", "d", "f"], Done())
    for start, looks in (("a", 2), ("f", 1)):
        request = make_request(
            machine, Refresh(TXN_1, TIMESTAMP_STEP, TIMESTAMP_STEP, NOW, (), ((key(start), key("z")),))
        )
        machine.read(request, 0.0)
        assert request.keys_scanned == looks, "a step does not do many of them"
    machine.mvcc.put_version(encode_key(key("e")), NOW, TXN_2, b"")
    assert ask(
        machine, Refresh(TXN_1, TIMESTAMP_STEP, TIMESTAMP_STEP, NOW, (), ((key("d"), key("z")),))
    ) == replies.ReadConflict(key("e"))


def test_a_check_skips_its_own_intents() -> None:
    machine = leader()
    machine.mvcc.put_intent(Intent(key("e"), TXN_1, 5, 5, 6, key("e"), (), True), b"")
    assert ask(machine, Refresh(TXN_1, 5, 5, NOW, (), ((key("d"), key("f")),))) == Done()
    assert type(ask(machine, Refresh(TXN_2, 5, 5, NOW, (), ((key("d"), key("f")),)))) is Wait


def test_a_check_of_a_span_that_is_not_whole_here_is_refused() -> None:
    assert type(ask(leader(), Refresh(TXN_1, 5, 5, NOW, (), ((key("d"), key("zz")),)))) is EpochNotMatch


def test_a_fate_waits_for_a_verdict_as_long_as_it_has_patience() -> None:
    machine = leader()
    intent = Intent(key("e"), TXN_1, 5, 5, 6, key("e"), (key("e"),), True)
    machine.mvcc.put_intent(intent, b"")
    message = CheckTxnStatus(key("e"), TXN_1, 5, 3.0)
    wait = ask(machine, message, now=1.0)
    assert type(wait) is Wait and (wait.token, wait.timeout, wait.coroutine) == (("verdict", TXN_1), 2.0, None)
    assert ask(machine, message, now=3.0) == replies.TxnStatusResponse(None, intent)
    machine.mvcc.put_txn_record(key("e"), TXN_1, 5, 7)
    assert ask(machine, message) == replies.TxnStatusResponse(7, intent)
    assert ask(machine, CheckTxnStatus(key("e"), TXN_2, 5, 0)) == replies.TxnStatusResponse(None, None)


def test_an_attempt_is_known_by_its_intent_or_its_version() -> None:
    machine = leader("b")
    assert ask(machine, QueryIntent(key("b"), TXN_2, 5)) == replies.QueryIntentResponse(TIMESTAMP_STEP, False)
    assert ask(machine, QueryIntent(key("b"), TXN_1, 5)) == replies.QueryIntentResponse(0, False)
    machine.mvcc.put_intent(Intent(key("b"), TXN_1, 5, 5, 6, key("b"), (), True), b"")
    assert ask(machine, QueryIntent(key("b"), TXN_1, 5)) == replies.QueryIntentResponse(6, True)


def test_intents_are_listed_in_steps(monkeypatch: pytest.MonkeyPatch) -> None:
    machine = leader("bcdef")
    stand = [
        Intent(key(text), TXN_1, start, 5, 6, key("b"), (), False) for text, start in (("c", 5), ("e", 5), ("f", 9))
    ]
    for intent in stand:
        machine.mvcc.put_intent(intent, b"")
    assert ask(machine, ScanIntents(b"", 100, 8)) == replies.ScanIntentsResponse(tuple(stand[:2]), None)
    assert ask(machine, ScanIntents(b"", 1, 8)) == replies.ScanIntentsResponse(tuple(stand[:1]), key("d"))
    assert ask(machine, ScanIntents(key("d"), 1, 9)) == replies.ScanIntentsResponse(tuple(stand[1:2]), key("f"))
    with monkeypatch.context() as fewer:
        fewer.setattr(read, "SCAN_BYTES_MAX", 1)
        assert ask(machine, ScanIntents(b"", 100, 8)) == replies.ScanIntentsResponse(tuple(stand[:1]), key("d"))
    monkeypatch.setattr(read, "INTENT_SCAN_KEYS_MAX", 3)
    assert ask(machine, ScanIntents(b"", 100, 9)) == replies.ScanIntentsResponse(tuple(stand[:1]), key("e"))


# -- bytes from outside --------------------------------------------------------------------------------------------

GOOD: list[Any] = [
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


@pytest.mark.parametrize("message", GOOD, ids=lambda message: type(message).__name__)
def test_messages_survive_the_wire(message: Any) -> None:
    assert decode(encode(message)) == message


@pytest.mark.parametrize(
    ("make", "fields"),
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
def test_what_nobody_should_send_is_malformed(make: Any, fields: tuple[Any, ...]) -> None:
    with pytest.raises(Malformed):
        decode(encode((class_tag(make), *fields)))


# -- long ones -----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("message", "looks"),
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
def test_a_long_query_says_at_how_many_keys_it_has_looked(message: Any, looks: int) -> None:
    machine = leader("bcde")
    request = Request(0, 1, 1, machine.range_version, b"", message, 0.0)
    machine.read(request, 0.0)
    assert message.is_long and FollowerQuery(ScanRequest(key("a"), key("z"), NOW, 0, 0, False), False).is_long
    assert request.keys_scanned == looks


def test_what_looks_at_few_keys_is_not_long() -> None:
    assert not ReadRequest((key("b"),), NOW).is_long
    assert not Refresh(TXN_1, TIMESTAMP_STEP, TIMESTAMP_STEP, NOW, (key("b"),), ()).is_long
    assert Refresh(TXN_1, TIMESTAMP_STEP, TIMESTAMP_STEP, NOW, (), ((key("b"), key("x")),)).is_long
