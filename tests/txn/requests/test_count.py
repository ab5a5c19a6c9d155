"""The count query on one range: its covered span, the read rules, follower reads and malformed input."""

import pytest

from argosy.node.base.codec import decode, encode
from argosy.node.base.errors import Malformed
from argosy.node.protocol.state_machine import Request, Wait
from argosy.ranges.base.messages import Intent
from argosy.txn.evaluation import read as read_evaluation
from argosy.txn.protocol.config import COUNT_EXCLUDED_KEYS_MAX
from argosy.txn.protocol.replies import BelowSafePoint, CountResponse
from argosy.txn.requests.count import CountRequest
from argosy.txn.requests.follower_read import FollowerCount
from tests.txn.requests.read_support import NOW, key, leader, query
from tests.txn.support.range_leader import TXN_1

COUNT = CountRequest(key("a"), key("y"), (), NOW)


def test_count_skips_excluded_keys_and_stops_at_the_end_of_the_range():
    message = COUNT.replace(excluded=(key("c"), key("e")), read_ts=0)
    assert query(leader("bcd", end="m"), message) == CountResponse(NOW, 2, key("m"))


def test_only_the_covered_part_enters_the_timestamp_cache(monkeypatch):
    monkeypatch.setattr(read_evaluation, "SCAN_KEYS_VISITED_MAX", 2)
    machine = leader("bdf")
    assert query(machine, COUNT) == CountResponse(NOW, 2, key("f"))
    inside, outside = (machine.leader_state.choose_commit_ts(key(text), NOW - 9, NOW - 9, 0) for text in "cg")
    assert outside < NOW < inside


def test_intent_blocks_the_leader_and_a_follower():
    machine, follower_count = leader("b"), decode(encode(FollowerCount(COUNT, True)))
    request = Request(0, 1, 1, machine.range_version, b"", follower_count, 0.0)
    granted = follower_count.read_index_request(machine, [request])
    assert follower_count.try_answer(machine, request, granted) == CountResponse(NOW, 1, None)
    machine.mvcc.put_intent(Intent(key("c"), TXN_1, 5, 5, 5, key("c"), (key("c"),), False), b"")
    assert type(query(machine, COUNT)) is Wait and COUNT.read_applied(machine, request) is None


def test_count_below_the_safe_point_is_refused():
    machine = leader("b")
    machine.raise_safe_point(NOW + 1)
    assert query(machine, COUNT) == BelowSafePoint(NOW + 1)


@pytest.mark.parametrize(
    "change",
    [
        {"end": key("a")},
        {"end": key("z" * 9999)},
        {"read_ts": -1},
        {"excluded": (b"",)},
        {"excluded": (key("b"),) * (COUNT_EXCLUDED_KEYS_MAX + 1)},
    ],
)
def test_invalid_count_is_malformed(change):
    for message in (COUNT.replace(**change), FollowerCount(COUNT.replace(**change), False)):
        with pytest.raises(Malformed):
            decode(encode(message))
