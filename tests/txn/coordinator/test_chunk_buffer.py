"""Commits too large for one message: their parts come ahead, and are kept for so long and no longer."""

from sys import getrefcount

import pytest

from argosy.node.base.codec import encode
from argosy.node.base.config import ENTRY_BYTES_MAX
from argosy.node.protocol.events import FrameKind
from argosy.node.protocol.messages import Busy, Done, Refused
from argosy.node.transport.frame import encode_frame
from argosy.ranges.base.config import VALUE_BYTES_MAX
from argosy.ranges.routing.batching import BATCH_BYTES_MAX
from argosy.txn.coordinator import chunk_buffer as module
from argosy.txn.protocol.commit_request import CommitChunk, CommitRequest
from argosy.txn.protocol.config import TRANSACTION_KEYS_MAX, WRITE_SET_KEY_BYTES_MAX
from argosy.txn.protocol.replies import Committed, PrewriteResponse
from argosy.txn.requests.write import Prewrite
from tests.txn.coordinator.test_coordinator import NAME, A, B, C, Ranges, S, Z


def part(number: int, *keys: bytes) -> CommitChunk:
    return CommitChunk(NAME, number, (B,), (), tuple((key, b"v") for key in keys))


def whole_commit(parts: int, *keys: bytes) -> CommitRequest:
    return CommitRequest(NAME, S, S, 8.0, parts, (), (), tuple((key, b"v") for key in keys))


def test_parts_come_before_the_commit_and_are_joined():
    ranges = Ranges(PrewriteA=PrewriteResponse((C, C)), PrewriteZ=PrewriteResponse((C,)))
    assert ranges.serve(part(0, A)) == ranges.serve(part(1, B)) == ranges.serve(part(0, A)) == Done()
    assert ranges.serve(whole_commit(2, Z)) == Committed(C)
    assert ranges.sent(Prewrite)[0].write_keys == (A, B, Z)


def test_a_commit_whose_parts_are_missing_or_out_of_order_is_not_begun():
    ranges = Ranges()
    ranges.serve(part(1, A))
    assert type(ranges.serve(whole_commit(2, Z))) is Refused
    ranges.serve(part(0, Z))
    assert type(ranges.serve(whole_commit(1, A))) is Refused
    assert not ranges.stage.sent


def test_parts_that_together_write_too_many_keys_are_refused():
    """Each of them is within the limit, so that it could be made."""
    keys = [b"\x10%06d" % number for number in range(TRANSACTION_KEYS_MAX + 1)]
    ranges = Ranges()
    ranges.serve(part(0, *keys[:-1]))
    assert type(ranges.serve(whole_commit(1, keys[-1]))) is Refused
    assert not ranges.stage.sent


def test_parts_whose_keys_no_entry_holds_are_refused(monkeypatch):
    monkeypatch.setattr(module, "WRITE_SET_KEY_BYTES_MAX", len(A + Z) - 1)
    ranges = Ranges()
    ranges.serve(part(0, A))
    assert type(ranges.serve(whole_commit(1, Z))) is Refused
    assert not ranges.stage.sent


@pytest.mark.parametrize("values", [(bytes(VALUE_BYTES_MAX),), (b"v" * 8,) * (BATCH_BYTES_MAX // 60)])
def test_the_largest_prewrite_fits_into_an_entry_and_a_frame(values):
    """That of the primary names all keys of the attempt."""
    keys = tuple(b"\x10" + b"%d" % number for number in range(100_000, 100_000 + TRANSACTION_KEYS_MAX))
    keys = tuple(key.ljust(WRITE_SET_KEY_BYTES_MAX // TRANSACTION_KEYS_MAX, b".") for key in keys)
    writes = tuple((key, value, True) for key, value in zip(keys, values, strict=False))
    body = encode(Prewrite(NAME, S, S, S, writes, keys[0], keys, False))
    assert len(body) < ENTRY_BYTES_MAX
    encode_frame(FrameKind.REQUESTS, ((1, 2, 3, body),))


def test_parts_are_kept_within_a_limit_and_for_a_while(monkeypatch):
    monkeypatch.setattr(module, "BUFFER_BYTES_MAX", len(encode(part(0, A))))
    ranges = Ranges()
    assert (ranges.serve(part(0, A)), ranges.serve(part(1, B))) == (Done(), Busy())
    ranges.stage.run_until_idle()
    assert ranges.serve(part(1, B)) == Done()
    assert type(ranges.serve(whole_commit(1, Z))) is Refused


def test_parts_are_kept_as_long_as_more_of_them_come():
    """The largest commits take a minute by a slow link."""
    ranges = Ranges(PrewriteA=PrewriteResponse((C, C)), PrewriteZ=PrewriteResponse((C,)))
    for number, key in enumerate((A, B)):
        assert ranges.serve(part(number, key)) == Done()
        ranges.stage.coroutines.step(ranges.stage.coroutines.now + module.CHUNK_EXPIRY_SECONDS * 0.9)
    assert ranges.serve(whole_commit(2, Z)) == Committed(C)


def test_nothing_holds_the_parts_of_what_was_committed():
    """Those of 64 MB, one after another, would soon be all of the memory."""
    ranges = Ranges(PrewriteA=PrewriteResponse((C,)), PrewriteZ=PrewriteResponse((C,)))
    first = part(0, A).replace(txn_id=b"p" * 16)
    alone = getrefcount(first)
    ranges.serve(first)
    assert getrefcount(first) > alone
    assert ranges.serve(whole_commit(1, Z).replace(txn_id=b"p" * 16)) == Committed(C)
    assert getrefcount(first) == alone


def test_what_was_committed_makes_room_for_parts_of_others(monkeypatch):
    monkeypatch.setattr(module, "BUFFER_BYTES_MAX", len(encode(part(0, A))))
    ranges = Ranges(PrewriteA=PrewriteResponse((C,)), PrewriteZ=PrewriteResponse((C,)))
    for _ in range(2):
        assert ranges.serve(part(0, A)) == Done()
        assert ranges.serve(whole_commit(1, Z)) == Committed(C)
