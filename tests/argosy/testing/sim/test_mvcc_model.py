"""What nodes said of a time, and what then stood there: answers that are known to be right or wrong."""

from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from argosy.node.protocol.messages import Done
from argosy.node.protocol.state_machine import Request
from argosy.node.raftstore.proxy import ProxyRequest
from argosy.ranges.base.messages import Intent
from argosy.ranges.state.mvcc import MvccStorage, encode_key
from argosy.testing.checkers.history import Violation
from argosy.testing.sim.mvcc_model import MvccModel
from argosy.txn.protocol.commit_request import CommitRequest
from argosy.txn.protocol.replies import (
    Committed,
    IntentMissing,
    PrewriteResponse,
    ReadConflict,
    ReadResponse,
    RollbackRefused,
    RolledBack,
    ScanResponse,
    TxnAborted,
    TxnRecordResponse,
    TxnStatusResponse,
)
from argosy.txn.requests.follower_read import FollowerQuery
from argosy.txn.requests.gc import RaiseMinStartTs, RaiseSafePoint
from argosy.txn.requests.put import Put
from argosy.txn.requests.read import CheckTxnStatus, ReadRequest, ScanRequest
from argosy.txn.requests.resolve import PutTxnRecord, RollbackKey
from argosy.txn.requests.write import OnePhaseCommit

A, B, C = b"a" * 16, b"b" * 16, b"c" * 16  # attempts
K, L, M = b"\x10k", b"\x10l", b"\x10m"


class Rowed:
    """What a range writes, gathered for a timeline."""

    def __init__(self):
        self.made = []

    def put(self, prefix, suffix, value):
        self.made.append((prefix, suffix, value))


def timeline(*versions, wholes=()):
    """One that knows of (key, commit, attempt, value), and of attempts and their keys."""
    view, found = Rowed(), MvccModel()
    rows = MvccStorage(view)
    for name, keys in wholes:
        for key in keys:
            rows.put_intent(Intent(key, name, 1, 1, 1, keys[0], keys if key == keys[0] else (), True), b"v")
    for key, commit, name, value in versions:
        rows.put_version(encode_key(key), commit, name, value)
    found.record_rows(7, 4, [*view.made, (encode_key(K), b"\x01", None)])
    return found


def told(found, *answers, span=1):
    """Everything was said by a host that it listens to; what the host itself was given to send."""
    sent = []
    host = SimpleNamespace(reply=lambda request, answer: sent.append(answer))
    found.attach(host)
    for asked, answer in answers:
        host.reply(Request(1, 1, 7, span, b"", asked, 0.0), answer)
    return sent


OLD, NEW = (K, 10, A, b"1"), (K, 20, B, b"2")
GOOD = {
    "what is passed on from another node": ([OLD], (ProxyRequest(2, 7, 1, b""), Committed(99))),
    "a read sees the newest below its time": ([OLD, NEW], (ReadRequest((K, L), 15), ReadResponse(15, (b"1", None)))),
    "a read at the time of its own write, before it": ([OLD, NEW], (ReadRequest((K,), 20), ReadResponse(20, (b"1",)))),
    "a deletion is nothing": ([OLD, (K, 20, B, None)], (ReadRequest((K,), 30), ReadResponse(30, (None,)))),
    "a scan": ([OLD, (M, 10, A, b"3")], (ScanRequest(K, b"\x11", 15, 0, 0, False), ScanResponse(15, ((K, b"1"), (M, b"3")), None))),
    "a part of a scan": ([OLD, (M, 10, A, b"3")], (ScanRequest(K, b"\x11", 15, 1, 0, False), ScanResponse(15, ((K, b"1"),), M))),
    "a part in reverse": ([OLD, (M, 10, A, b"3")], (ScanRequest(K, b"\x11", 15, 1, 0, True), ScanResponse(15, ((M, b"3"),), L))),
    "a commit whose reads stand": ([OLD, NEW], (OnePhaseCommit(B, 10, 1, 1, (K,), ((K, M),), ((K, b"2"),)), Committed(20))),
    "a commit at its S": ([OLD, NEW, (L, 5, C, b"")], (OnePhaseCommit(C, 5, 1, 1, (K,), (), ((L, b""),)), Committed(5))),
    "a put": ([OLD], (Put(A, 0, K, b"1"), Committed(10))),
    "no verdict yet": ([OLD], (CheckTxnStatus(K, A, 1, 0.0), TxnStatusResponse(None, None)), (PutTxnRecord(K, A, 1, 9, True), IntentMissing())),
    "its intent stands": ([OLD], (RollbackKey(K, A, 1, False), RollbackRefused(0))),
}  # fmt: skip

BAD = {
    "a write below what was read": ([OLD, NEW], (ReadRequest((K,), 25), ReadResponse(25, (b"1",))), "there stands b'2'"),
    "a read nearby, too": ([OLD, NEW], (FollowerQuery(ReadRequest((K,), 25), False), ReadResponse(25, (b"1",))), "found b'1'"),
    "a row that a scan missed": ([OLD], (ScanRequest(K, M, 15, 0, 0, False), ScanResponse(15, (), None)), "found None"),
    "a read that changed": (
        [OLD, NEW, (L, 30, C, b"")], (OnePhaseCommit(C, 15, 1, 1, (K,), (), ((L, b""),)), Committed(30)), "somebody else wrote",
    ),
    "a span that changed": (
        [OLD, NEW, (L, 30, C, b"")], (CommitRequest(C, 15, 1, 1.0, 0, (), ((K, L),), ((L, b""),)), Committed(30)),
        "somebody else wrote",
    ),
    "a commit that is nowhere": ([], (Put(A, 0, K, b"1"), Committed(10)), "never wrote"),
    "a commit at another time": ([OLD], (Put(A, 0, K, b"1"), Committed(11)), "is committed at 11, and wrote"),
    "an abort that happened": ([OLD], (Put(A, 0, K, b"1"), TxnAborted()), "is aborted, and wrote"),
    "a conflict that happened": ([OLD], (OnePhaseCommit(A, 1, 1, 1, (), (), ((K, b"1"),)), ReadConflict(K)), "is aborted"),
}  # fmt: skip


@pytest.mark.parametrize("name", GOOD)
def test_what_is_so_passes(name):
    versions, *answers = GOOD[name]
    found = timeline(*versions)
    assert told(found, *answers) == [answer for _, answer in answers]
    found.check()


@pytest.mark.parametrize("name", BAD)
def test_what_is_not_so_is_found(name):
    versions, answer, why = BAD[name]
    found = timeline(*versions)
    told(found, answer)
    with pytest.raises(Violation, match=why):
        found.check()


def test_an_attempt_has_one_fate():
    found = timeline()
    told(
        found,
        (CheckTxnStatus(K, A, 1, 0.0), TxnStatusResponse(5, None)),
        (RollbackKey(K, A, 1, False), RollbackRefused(5)),
    )
    with pytest.raises(Violation, match="is committed at 5, and later is aborted"):
        told(found, (RollbackKey(K, A, 1, False), RolledBack()))
    with pytest.raises(Violation, match="is committed at 5, and later is committed at 6"):
        told(found, (PutTxnRecord(K, A, 1, 6, False), TxnRecordResponse(6)))


def test_an_attempt_writes_all_or_nothing_and_once():
    timeline((K, 5, A, b""), (L, 5, A, b""), wholes=[(A, (K, L)), (B, (M, M + b"2"))]).check()
    with pytest.raises(Violation, match="but never wrote"):
        timeline((K, 5, A, b""), wholes=[(A, (K, L))]).check()
    with pytest.raises(Violation, match=r"is committed at 5, and wrote .* at 6"):
        timeline((K, 5, A, b""), (K, 6, A, b"")).check()


def test_rows_count_once_and_those_of_group_0_do_not():
    found = timeline(OLD)
    view = Rowed()
    MvccStorage(view).put_version(encode_key(K), 12, B, b"2")
    found.record_rows(7, 4, view.made)
    found.record_rows(0, 9, view.made)
    told(found, (ReadRequest((K,), 15), ReadResponse(15, (b"1",))))
    found.check()


def intent(found, group, index, start, key=K):
    view = Rowed()
    MvccStorage(view).put_intent(Intent(key, A, start, 1, start, key, (), True), b"v")
    found.record_rows(group, index, view.made)


def test_what_is_closed_takes_no_intent():
    found = timeline()
    told(found, (RaiseMinStartTs(10), Done()))
    intent(found, 7, 5, 9)  # in the entry before
    intent(found, 7, 6, 11)
    intent(found, 8, 1, 10)
    with pytest.raises(Violation, match="group 7 is closed, and takes an intent of 10"):
        intent(found, 7, 7, 10)


def test_who_applies_more_at_once_than_was_applied_before_makes_only_the_last_rows_anew():
    """A leader closed its range and died; the next one applies the same entries together with one of its own."""
    found, view = timeline(), Rowed()
    rows = MvccStorage(view)
    rows.put_intent(Intent(K, A, 9, 1, 9, K, (), True), b"v")
    found.record_rows(7, 5, view.made, 4)
    told(found, (RaiseMinStartTs(10), Done()))
    found.record_rows(7, 6, [], 5)
    found.record_rows(7, 7, view.made, 4)
    rows.put_intent(Intent(L, A, 9, 1, 9, K, (), True), b"v")
    with pytest.raises(Violation, match=r"is closed, and takes an intent of 9 on .*l"):
        found.record_rows(7, 8, view.made, 4)


def test_what_is_safe_holds_no_intent():
    found = timeline()
    intent(found, 8, 1, 10)
    told(found, (RaiseSafePoint(9), Done()))
    with pytest.raises(Violation, match="all up to 10 is called safe, but an intent of then stands"):
        told(found, (RaiseSafePoint(10), Done()))
    found.record_rows(8, 2, [(encode_key(K), b"\x01", None)])
    told(found, (RaiseSafePoint(10), Done()))
    with pytest.raises(Violation, match="group 9 is closed"):
        intent(found, 9, 1, 10)


def test_nobody_writes_under_the_intent_of_another():
    timeline((K, 10, A, b"1"), (M, 10, B, b"1"), wholes=[(A, (K, L))])
    with pytest.raises(Violation, match=f"{B.hex()} writes .* under the intent of {A.hex()}"):
        timeline((L, 10, B, None), wholes=[(A, (K, L))])


def test_who_is_barred_from_a_key_puts_no_intent_there():
    found = timeline()
    told(found, (RollbackKey(K, A, 1, False), RolledBack()))
    intent(found, 7, 5, 9)  # applied together with the bar, which came after it had been settled
    intent(found, 7, 6, 9, key=L)
    with pytest.raises(Violation, match="is barred from"):
        intent(found, 7, 7, 9)


def test_m4_a_write_that_stands_is_not_sent_anew_to_a_changed_range():
    found, write = timeline(), OnePhaseCommit(A, 5, 5, 5, (), (), ((K, b"v"),))
    told(found, (write, Committed(5)), (write, Committed(5)))
    with pytest.raises(Violation, match="sent again after its range has changed"):
        told(found, (write, Committed(5)), span=2)


@pytest.mark.parametrize(
    ("copies", "read", "verdicts", "right"), [(2, L, 0, 0), (1, L, 0, 1), (2, K, 0, 1), (2, L, 1, 1)]
)
def test_c4_who_has_missed_an_answer_and_read_more_than_he_wrote_takes_a_verdict(copies, read, verdicts, right):
    found = timeline((K, 5, A, b"v"))
    told(found, *copies * [(SimpleNamespace(id=A, writes=((K, b"v", False),)), PrewriteResponse((5,)))])
    told(found, *verdicts * [(PutTxnRecord(K, A, 5, 5, True), TxnRecordResponse(5))])
    told(found, (CommitRequest(A, 5, 5, 1.0, 0, (read,), (), ((K, b"v"),)), Committed(5)))
    with nullcontext() if right else pytest.raises(Violation, match="without a verdict"):
        found.check()
