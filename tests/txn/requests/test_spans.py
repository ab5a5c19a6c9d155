"""The scan of many spans on one range: the end of its reply, follower reads and malformed input."""

import pytest

from argosy.node.base.codec import decode, encode
from argosy.node.base.errors import Malformed
from argosy.node.protocol.state_machine import Request, Wait
from argosy.ranges.base.messages import Intent
from argosy.txn.protocol.replies import BelowSafePoint
from argosy.txn.requests import spans
from argosy.txn.requests.follower_read import FollowerScanSpans
from tests.txn.requests.read_support import NOW, key, leader, query
from tests.txn.support.range_leader import TXN_1

SPANS = tuple((key(start), key(end)) for start, end in ("ac", "eg", "kp", "rt"))
SCAN = spans.ScanSpans(SPANS, limit=0, reverse=False, read_ts=NOW)


@pytest.mark.parametrize("limit", ["SCAN_ROWS_MAX", "SCAN_BYTES_MAX"])
def test_reply_ends_with_the_range_or_at_a_limit(monkeypatch, limit):
    machine = leader("bfl", end="m")
    assert [each.resume_key for each in query(machine, SCAN).pages] == [None, None, key("m")]
    assert len(query(machine, SCAN.replace(reverse=True)).pages) == 2
    monkeypatch.setattr(spans, limit, 1)
    assert len(query(machine, SCAN).pages) == 1
    machine.raise_safe_point(NOW + 1)
    assert query(machine, SCAN) == BelowSafePoint(NOW + 1)


def test_intent_ends_the_reply_of_the_leader_and_of_a_follower():
    machine = leader("bf", end="m")
    machine.mvcc.put_intent(Intent(key("l"), TXN_1, 5, 5, 5, key("l"), (key("l"),), False), b"")
    message = decode(encode(FollowerScanSpans(SCAN, False)))
    request = Request(0, 1, 1, machine.range_version, b"", message, 0.0)
    granted = message.read_index_request(machine, [request])
    assert granted.spans == ((key("a"), key("m"), NOW),)
    assert message.try_answer(machine, request, granted) == query(machine, SCAN)
    assert request.keys_scanned == 3 + 2 * spans.SPAN_WORK
    rest = SCAN.replace(spans=SPANS[2:])
    assert type(query(machine, rest)) is Wait and rest.read_applied(machine, request) is None


@pytest.mark.parametrize(
    "change", [{"spans": ()}, {"spans": SPANS * 65}, {"spans": (SPANS[0][::-1],)}, {"limit": -1}, {"read_ts": -1}]
)
def test_invalid_scan_is_malformed(change):
    with pytest.raises(Malformed):
        decode(encode(SCAN.replace(**change)))
