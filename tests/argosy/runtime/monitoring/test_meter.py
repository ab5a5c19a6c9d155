"""Counting and sampling of requests."""

import pytest

from argosy.node.protocol.messages import Busy
from argosy.node.protocol.state_machine import Request
from argosy.runtime.monitoring.meter import SAMPLE_STRIDE, RequestMeter
from argosy.txn.protocol.commit_request import CommitRequest, ExactCommitRequest
from argosy.txn.protocol.replies import Committed, ReadConflict, TxnAborted
from argosy.txn.requests.etcd import EtcdWrite
from argosy.txn.requests.put import Put
from argosy.txn.requests.write import ExactCommit, Prewrite


def request(message_class, arrived_at=0.0):
    return Request(1, 1, 1, 1, b"", message_class(**dict.fromkeys(message_class.__struct_fields__)), arrived_at)


def test_abort_is_counted_once_although_its_prewrite_fails_too():
    meter = RequestMeter(float)
    meter.on_reply(request(Prewrite), ReadConflict(b"k"))
    for reply in (ReadConflict(b"k"), TxnAborted(), Committed(1), Committed(2), Busy()):
        meter.on_reply(request(CommitRequest), reply)
    assert {row for row in meter.requests() if row[2]} == {
        ("internal", "aborted", 1), ("commit", "aborted", 2), ("commit", "ok", 2), ("commit", "retry", 1),
    }  # fmt: skip
    assert meter.aborts() == {"read_conflict": 1, "write_conflict": 1, "too_old": 0, "disk_full": 0}


def test_writes_of_etcd_clients_count_as_puts_and_commits():
    meter = RequestMeter(float)
    meter.on_reply(request(EtcdWrite), Committed(1))
    meter.on_reply(request(ExactCommit), ReadConflict(b"k"))
    meter.on_reply(request(ExactCommitRequest), ReadConflict(b"k"))
    assert {row for row in meter.requests() if row[2]} == {("put", "ok", 1), ("commit", "aborted", 2)}
    assert meter.aborts()["read_conflict"] == 2


@pytest.mark.parametrize(("per_second", "timed"), [(100, 1_000), (10_000, 2 + 998 // SAMPLE_STRIDE)])
def test_only_frequent_requests_are_sampled(per_second, timed):
    readings = []

    def clock():
        readings.append(now)
        return now

    meter = RequestMeter(clock)
    for number in range(1_000):
        now = number / per_second
        meter.on_reply(request(Put, now - 0.002), Committed(1))
    counts, seconds = meter.latencies()["put"]
    assert len(readings) == timed and ("put", "ok", 1_000) in meter.requests()
    assert 1_000 - SAMPLE_STRIDE < sum(counts) == counts[4] <= 1_000
    assert seconds == pytest.approx(0.002 * sum(counts))
