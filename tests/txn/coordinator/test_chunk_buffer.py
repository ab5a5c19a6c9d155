"""Buffering of commits that are too large for one message: assembly of the chunks, limits and expiry."""

from sys import getrefcount

import pytest

from argosy.node.base.codec import encode
from argosy.node.base.config import ENTRY_BYTES_MAX, MESSAGE_BYTES_MAX
from argosy.node.protocol.events import FrameKind
from argosy.node.protocol.messages import Busy, Done, Refused
from argosy.node.transport.frame import encode_payload
from argosy.ranges.base.config import VALUE_BYTES_MAX
from argosy.ranges.routing.fanout import BATCH_BYTES_MAX
from argosy.txn.coordinator import chunk_buffer
from argosy.txn.coordinator.coordinator import TxnCoordinator
from argosy.txn.coordinator.intent_resolver import IntentResolver
from argosy.txn.protocol.commit_request import CommitChunk, CommitRequest
from argosy.txn.protocol.config import TRANSACTION_KEYS_MAX, WRITE_SET_KEY_BYTES_MAX
from argosy.txn.protocol.replies import Committed, PrewriteResponse
from argosy.txn.requests.write import Prewrite
from tests.txn.coordinator.coordinator_support import COMMIT_TS, START_TS, TXN_ID, A, B, CoordinatorHarness, Z


def chunk(index: int, *keys: bytes) -> CommitChunk:
    return CommitChunk(TXN_ID, index, (B,), (), tuple((key, b"v") for key in keys))


def commit_request(chunk_count: int, *keys: bytes) -> CommitRequest:
    return CommitRequest(TXN_ID, START_TS, START_TS, 8.0, chunk_count, (), (), tuple((key, b"v") for key in keys))


def test_chunks_are_joined_with_the_commit_request():
    harness = CoordinatorHarness(
        PrewriteA=PrewriteResponse((COMMIT_TS, COMMIT_TS)), PrewriteZ=PrewriteResponse((COMMIT_TS,))
    )
    assert harness.serve(chunk(0, A)) == harness.serve(chunk(1, B)) == harness.serve(chunk(0, A)) == Done()
    assert harness.serve(commit_request(2, Z)) == Committed(COMMIT_TS)
    assert harness.sent(Prewrite)[0].write_keys == (A, B, Z)


def test_commit_with_missing_or_unordered_chunks_is_refused():
    harness = CoordinatorHarness()
    harness.serve(chunk(1, A))
    assert type(harness.serve(commit_request(2, Z))) is Refused
    harness.serve(chunk(0, Z))
    assert type(harness.serve(commit_request(1, A))) is Refused
    assert not harness.network.sent


@pytest.mark.long
def test_chunks_exceeding_the_key_count_limit_are_refused():
    """Each message is within the limit on its own, so only the total can be rejected."""
    keys = [b"\x10%06d" % index for index in range(TRANSACTION_KEYS_MAX + 1)]
    harness = CoordinatorHarness()
    harness.serve(chunk(0, *keys[:-1]))
    assert type(harness.serve(commit_request(1, keys[-1]))) is Refused
    assert not harness.network.sent


def test_chunks_exceeding_the_key_bytes_limit_are_refused(monkeypatch):
    monkeypatch.setattr(chunk_buffer, "WRITE_SET_KEY_BYTES_MAX", len(A + Z) - 1)
    harness = CoordinatorHarness()
    harness.serve(chunk(0, A))
    assert type(harness.serve(commit_request(1, Z))) is Refused
    assert not harness.network.sent


@pytest.mark.parametrize("values", [(bytes(VALUE_BYTES_MAX),), (b"v" * 8,) * (BATCH_BYTES_MAX // 60)])
def test_largest_prewrite_fits_in_an_entry_and_a_message(values):
    """The primary's prewrite lists the whole write set."""
    keys = tuple(b"\x10" + b"%d" % index for index in range(100_000, 100_000 + TRANSACTION_KEYS_MAX))
    keys = tuple(key.ljust(WRITE_SET_KEY_BYTES_MAX // TRANSACTION_KEYS_MAX, b".") for key in keys)
    writes = tuple((key, value, True) for key, value in zip(keys, values, strict=False))
    body = encode(Prewrite(TXN_ID, START_TS, START_TS, START_TS, writes, keys[0], keys, False))
    assert len(body) < ENTRY_BYTES_MAX
    assert len(encode_payload(FrameKind.REQUESTS, ((1, 2, 3, body),))) <= MESSAGE_BYTES_MAX


def test_buffer_is_bounded_and_chunks_expire(monkeypatch):
    monkeypatch.setattr(chunk_buffer, "BUFFER_BYTES_MAX", len(encode(chunk(0, A))))
    harness = CoordinatorHarness()
    assert (harness.serve(chunk(0, A)), harness.serve(chunk(1, B))) == (Done(), Busy())
    harness.network.run_until_idle()
    assert harness.serve(chunk(1, B)) == Done()
    assert type(harness.serve(commit_request(1, Z))) is Refused


def test_only_the_oldest_commit_may_exceed_a_memory_budget():
    harness = CoordinatorHarness(
        PrewriteA=PrewriteResponse((COMMIT_TS, COMMIT_TS)), PrewriteZ=PrewriteResponse((COMMIT_TS,))
    )
    harness.coordinator = TxnCoordinator(harness.network.router, IntentResolver(harness.network.router), 1e-9)
    later = chunk(0, A).replace(txn_id=b"p" * 16)
    assert [harness.serve(each) for each in (chunk(0, A), later, chunk(1, B))] == [Done(), Busy(), Done()]
    assert harness.serve(commit_request(2, Z)) == Committed(COMMIT_TS)
    assert harness.serve(later) == Done()


def test_each_new_chunk_extends_the_expiry():
    """The largest commits take a minute to arrive over a slow connection."""
    harness = CoordinatorHarness(
        PrewriteA=PrewriteResponse((COMMIT_TS, COMMIT_TS)), PrewriteZ=PrewriteResponse((COMMIT_TS,))
    )
    for index, key in enumerate((A, B)):
        assert harness.serve(chunk(index, key)) == Done()
        harness.network.coroutines.step(harness.network.coroutines.now + chunk_buffer.CHUNK_EXPIRY_SECONDS * 0.9)
    assert harness.serve(commit_request(2, Z)) == Committed(COMMIT_TS)


def test_chunks_are_released_after_the_commit():
    """Otherwise a series of 64 MB commits would soon exhaust the memory."""
    harness = CoordinatorHarness(PrewriteA=PrewriteResponse((COMMIT_TS,)), PrewriteZ=PrewriteResponse((COMMIT_TS,)))
    first = chunk(0, A).replace(txn_id=b"p" * 16)
    baseline = getrefcount(first)
    harness.serve(first)
    assert getrefcount(first) > baseline
    assert harness.serve(commit_request(1, Z).replace(txn_id=b"p" * 16)) == Committed(COMMIT_TS)
    assert getrefcount(first) == baseline


def test_commit_frees_buffer_space_for_other_chunks(monkeypatch):
    monkeypatch.setattr(chunk_buffer, "BUFFER_BYTES_MAX", len(encode(chunk(0, A))))
    harness = CoordinatorHarness(PrewriteA=PrewriteResponse((COMMIT_TS,)), PrewriteZ=PrewriteResponse((COMMIT_TS,)))
    for _ in range(2):
        assert harness.serve(chunk(0, A)) == Done()
        assert harness.serve(commit_request(1, Z)) == Committed(COMMIT_TS)
