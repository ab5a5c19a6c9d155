"""Tests of the MVCC model, with responses that are known to agree or disagree with the applied versions."""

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

A, B, C = b"a" * 16, b"b" * 16, b"c" * 16  # transaction ids
K, L, M = b"\x10k", b"\x10l", b"\x10m"


class RowRecorder:
    """A fake state store that records the rows that a range writes."""

    def __init__(self):
        self.written = []

    def first_row(self, prefix, cut=False):
        return None

    def put(self, prefix, suffix, value):
        self.written.append((prefix, suffix, value))


def model_with(*versions, write_sets=()):
    """Return a model with these (key, commit_ts, txn_id, value) versions, and intents for (txn_id, keys) write sets."""
    recorder, model = RowRecorder(), MvccModel()
    rows = MvccStorage(recorder)
    for name, keys in write_sets:
        for key in keys:
            rows.put_intent(Intent(key, name, 1, 1, 1, keys[0], keys if key == keys[0] else (), True), b"v")
    for key, commit_ts, name, value in versions:
        rows.put_version(encode_key(key), commit_ts, name, value)
    model.record_rows(7, 4, [*recorder.written, (encode_key(K), b"\x01", None)])
    return model


def respond(model, *exchanges, range_version=1):
    """Send the (request, response) pairs through a store that the model observes, and return what the store sent."""
    sent = []
    store = SimpleNamespace(reply=lambda request, response: sent.append(response), handle_requests=None)
    model.attach(store)
    for message, response in exchanges:
        store.reply(Request(1, 1, 7, range_version, b"", message, 0.0), response)
    return sent


OLD, NEW = (K, 10, A, b"1"), (K, 20, B, b"2")
GOOD = {
    "a proxied response is ignored": ([OLD], (ProxyRequest(2, 7, 1, b""), Committed(99))),
    "a read of the latest older version": ([OLD, NEW], (ReadRequest((K, L), 15), ReadResponse(15, (b"1", None)))),
    "a read at the commit_ts of its own write": ([OLD, NEW], (ReadRequest((K,), 20), ReadResponse(20, (b"1",)))),
    "a read of a deleted key": ([OLD, (K, 20, B, None)], (ReadRequest((K,), 30), ReadResponse(30, (None,)))),
    "a scan": (
        [OLD, (M, 10, A, b"3")],
        (ScanRequest(K, b"\x11", 15, 0, 0, False), ScanResponse(15, ((K, b"1"), (M, b"3")), None)),
    ),
    "a partial scan": (
        [OLD, (M, 10, A, b"3")], (ScanRequest(K, b"\x11", 15, 1, 0, False), ScanResponse(15, ((K, b"1"),), M)),
    ),
    "a partial reverse scan": (
        [OLD, (M, 10, A, b"3")], (ScanRequest(K, b"\x11", 15, 1, 0, True), ScanResponse(15, ((M, b"3"),), L)),
    ),
    "a commit whose reads are unchanged": (
        [OLD, NEW], (OnePhaseCommit(B, 10, 1, 1, (K,), ((K, M),), ((K, b"2"),)), Committed(20)),
    ),
    "a commit at its start_ts": (
        [OLD, NEW, (L, 5, C, b"")], (OnePhaseCommit(C, 5, 1, 1, (K,), (), ((L, b""),)), Committed(5)),
    ),
    "a put": ([OLD], (Put(A, 0, K, b"1"), Committed(10))),
    "no transaction record yet": (
        [OLD],
        (CheckTxnStatus(K, A, 1, 0.0), TxnStatusResponse(None, None)),
        (PutTxnRecord(K, A, 1, 9, True), IntentMissing()),
    ),
    "a rollback refused by an intent": ([OLD], (RollbackKey(K, A, 1, False), RollbackRefused(0))),
}  # fmt: skip

BAD = {
    "a write below a read": (
        [OLD, NEW], (ReadRequest((K,), 25), ReadResponse(25, (b"1",))), "the committed value is b'2'",
    ),
    "a write below a follower read": (
        [OLD, NEW], (FollowerQuery(ReadRequest((K,), 25), False), ReadResponse(25, (b"1",))), "returned b'1'",
    ),
    "a row missing from a scan": (
        [OLD], (ScanRequest(K, M, 15, 0, 0, False), ScanResponse(15, (), None)), "returned None",
    ),
    "a read key changed before the commit": (
        [OLD, NEW, (L, 30, C, b"")], (OnePhaseCommit(C, 15, 1, 1, (K,), (), ((L, b""),)), Committed(30)),
        "another transaction wrote",
    ),
    "a read span changed before the commit": (
        [OLD, NEW, (L, 30, C, b"")], (CommitRequest(C, 15, 1, 1.0, 0, (), ((K, L),), ((L, b""),)), Committed(30)),
        "another transaction wrote",
    ),
    "a commit without its write": ([], (Put(A, 0, K, b"1"), Committed(10)), "never wrote"),
    "a commit at another timestamp": ([OLD], (Put(A, 0, K, b"1"), Committed(11)), "committed at 11, but wrote"),
    "a write despite an abort": ([OLD], (Put(A, 0, K, b"1"), TxnAborted()), "aborted, but wrote"),
    "a write despite a conflict": (
        [OLD], (OnePhaseCommit(A, 1, 1, 1, (), (), ((K, b"1"),)), ReadConflict(K)), "aborted, but wrote",
    ),
}  # fmt: skip


@pytest.mark.parametrize("name", GOOD)
def test_correct_response_passes(name):
    versions, *exchanges = GOOD[name]
    model = model_with(*versions)
    assert respond(model, *exchanges) == [response for _, response in exchanges]
    model.check()


@pytest.mark.parametrize("name", BAD)
def test_incorrect_response_is_detected(name):
    versions, response, error = BAD[name]
    model = model_with(*versions)
    respond(model, response)
    with pytest.raises(Violation, match=error):
        model.check()


def test_transaction_has_only_one_outcome():
    model = model_with()
    respond(
        model,
        (CheckTxnStatus(K, A, 1, 0.0), TxnStatusResponse(5, None)),
        (RollbackKey(K, A, 1, False), RollbackRefused(5)),
    )
    with pytest.raises(Violation, match="was committed at 5, and later was aborted"):
        respond(model, (RollbackKey(K, A, 1, False), RolledBack()))
    with pytest.raises(Violation, match="was committed at 5, and later was committed at 6"):
        respond(model, (PutTxnRecord(K, A, 1, 6, False), TxnRecordResponse(6)))


def test_transaction_writes_all_of_its_keys_once_or_none():
    model_with((K, 5, A, b""), (L, 5, A, b""), write_sets=[(A, (K, L)), (B, (M, M + b"2"))]).check()
    with pytest.raises(Violation, match="but never wrote"):
        model_with((K, 5, A, b""), write_sets=[(A, (K, L))]).check()
    with pytest.raises(Violation, match=r"committed at 5, but wrote .* at 6"):
        model_with((K, 5, A, b""), (K, 6, A, b"")).check()


def test_reapplied_rows_and_placement_driver_rows_are_ignored():
    model = model_with(OLD)
    recorder = RowRecorder()
    MvccStorage(recorder).put_version(encode_key(K), 12, B, b"2")
    model.record_rows(7, 4, recorder.written)
    model.record_rows(0, 9, recorder.written)
    respond(model, (ReadRequest((K,), 15), ReadResponse(15, (b"1",))))
    model.check()


def apply_intent(model, group, index, start_ts, key=K):
    recorder = RowRecorder()
    MvccStorage(recorder).put_intent(Intent(key, A, start_ts, 1, start_ts, key, (), True), b"v")
    model.record_rows(group, index, recorder.written)


def test_intent_at_or_below_min_start_ts_is_detected():
    model = model_with()
    respond(model, (RaiseMinStartTs(10), Done()))
    apply_intent(model, 7, 5, 9)  # This entry precedes the one that raised min_start_ts.
    apply_intent(model, 7, 6, 11)
    apply_intent(model, 8, 1, 10)
    with pytest.raises(
        Violation, match=r"group 7 accepted an intent on .* whose start_ts 10 is at or below its min_start_ts"
    ):
        apply_intent(model, 7, 7, 10)


def test_only_new_rows_of_an_overlapping_batch_are_checked():
    """A leader raises min_start_ts and dies. Its successor applies the same entries in one batch with a new entry."""
    model, recorder = model_with(), RowRecorder()
    rows = MvccStorage(recorder)
    rows.put_intent(Intent(K, A, 9, 1, 9, K, (), True), b"v")
    model.record_rows(7, 5, recorder.written, 4)
    respond(model, (RaiseMinStartTs(10), Done()))
    model.record_rows(7, 6, [], 5)
    model.record_rows(7, 7, recorder.written, 4)
    rows.put_intent(Intent(L, A, 9, 1, 9, K, (), True), b"v")
    with pytest.raises(Violation, match=r"accepted an intent on .*l' whose start_ts 9 is at or below its min_start_ts"):
        model.record_rows(7, 8, recorder.written, 4)


def test_intent_at_or_below_the_safe_point_is_detected():
    model = model_with()
    apply_intent(model, 8, 1, 10)
    respond(model, (RaiseSafePoint(9), Done()))
    with pytest.raises(Violation, match="the safe point was raised to 10, but an older intent remains"):
        respond(model, (RaiseSafePoint(10), Done()))
    model.record_rows(8, 2, [(encode_key(K), b"\x01", None)])
    respond(model, (RaiseSafePoint(10), Done()))
    with pytest.raises(Violation, match="group 9 accepted an intent"):
        apply_intent(model, 9, 1, 10)


def test_write_under_another_transactions_intent_is_detected():
    model_with((K, 10, A, b"1"), (M, 10, B, b"1"), write_sets=[(A, (K, L))])
    with pytest.raises(Violation, match=f"{B.hex()} wrote .* under the intent of {A.hex()}"):
        model_with((L, 10, B, None), write_sets=[(A, (K, L))])


def test_intent_after_a_rollback_record_is_detected():
    model = model_with()
    respond(model, (RollbackKey(K, A, 1, False), RolledBack()))
    apply_intent(
        model, 7, 5, 9
    )  # This intent was resolved before the rollback record, and is applied in the same batch.
    apply_intent(model, 7, 6, 9, key=L)
    with pytest.raises(Violation, match="despite its rollback record"):
        apply_intent(model, 7, 7, 9)


def test_m4_committed_write_is_not_resent_after_a_range_change():
    model, write = model_with(), OnePhaseCommit(A, 5, 5, 5, (), (), ((K, b"v"),))
    respond(model, (write, Committed(5)), (write, Committed(5)))
    with pytest.raises(Violation, match="sent again after its range changed"):
        respond(model, (write, Committed(5)), range_version=2)


@pytest.mark.parametrize(
    ("prewrites", "read", "records", "valid"), [(2, L, 0, 0), (1, L, 0, 1), (2, K, 0, 1), (2, L, 1, 1)]
)
def test_c4_lost_prewrite_response_requires_a_transaction_record(prewrites, read, records, valid):
    """The record is required only if the read set contains a key outside the write set."""
    model = model_with((K, 5, A, b"v"))
    respond(model, *prewrites * [(SimpleNamespace(txn_id=A, writes=((K, b"v", False),)), PrewriteResponse((5,)))])
    respond(model, *records * [(PutTxnRecord(K, A, 5, 5, True), TxnRecordResponse(5))])
    respond(model, (CommitRequest(A, 5, 5, 1.0, 0, (read,), (), ((K, b"v"),)), Committed(5)))
    with nullcontext() if valid else pytest.raises(Violation, match="without a transaction record"):
        model.check()
