"""Compression changes no answer, digest or limit, and hides no damage."""

import tracemalloc
from contextlib import closing
from random import Random
from zlib import crc32

import pytest

from argosy.node.base.compression import PLAIN_BYTES_MAX, Compressor
from argosy.node.base.errors import CorruptionError, Malformed
from argosy.node.protocol.events import DigestComputed, SnapshotExported
from argosy.node.storage.integrity.inspection import inspect_state
from argosy.node.storage.state import compressed_rows, reader
from argosy.node.storage.state.compressed_chunks import compress_chunk, is_compressed_chunk, plain_chunk_size
from argosy.node.storage.state.compressed_rows import compress_row, has_compressed
from argosy.node.storage.state.format import decode_row, encode_row
from argosy.node.storage.state.local_writers import InlineWriter
from argosy.node.storage.state.store import StateStore
from argosy.node.storage.state.writer_process import decode_chunk, encode_chunk
from tests.node.storage.state.digests_support import Store
from tests.node.support.state_helpers import FULL_SPAN, scan_all, wait_for


def compressed(value, key=b"key"):
    return compress_row(key, encode_row(key, 1, value), Compressor())


def with_size(stored, size):
    """Return a compressed row with another recorded size, and a valid checksum."""
    row = stored[:1] + size.to_bytes(4, "big") + stored[5:-4]
    return row + (crc32(b"key" + row) ^ compressed_rows._MASK).to_bytes(4, "little")


@pytest.fixture
def stores(tmp_path):
    """Yield a store that does not compress, and one that does."""
    with (
        closing(StateStore(tmp_path / "plain", print, InlineWriter)) as plain,
        closing(StateStore(tmp_path / "packed", print, InlineWriter)) as packed,
    ):
        packed.may_compress = True
        packed.header_check = lambda prefix, suffix, value: True
        yield plain, packed


def raw_rows(state):
    with state._trees.environment.begin(db=state._trees.rows) as transaction:
        return [stored for key, stored in transaction.cursor() if len(key) < 511]


def write(state, values):
    for prefix, value in values.items():
        state.put_many([prefix], b"\1", [value])
    state.commit_batch(1, 1, b"state")
    state.wait_flushed()


def test_every_flipped_bit_is_reported():
    stored = compressed(b"value" * 200)
    assert len(stored) < 100 and decode_row(b"key", stored, "") == b"value" * 200
    for bit in range(8 * len(stored)):
        with pytest.raises(CorruptionError):
            decode_row(b"key", (int.from_bytes(stored) ^ 1 << bit).to_bytes(len(stored)), "")


@pytest.mark.parametrize("size", [0, 1000, 200_000, PLAIN_BYTES_MAX * 2])
def test_a_wrong_size_is_damage_and_bounds_the_memory(size):
    stored = compressed(bytes(8 << 20))
    assert with_size(stored, (8 << 20) + 5) == stored
    tracemalloc.start()
    try:
        with pytest.raises(CorruptionError):
            decode_row(b"key", with_size(stored, size), "")
        assert tracemalloc.get_traced_memory()[1] < 1 << 20
    finally:
        tracemalloc.stop()


def test_an_inspection_finds_a_row_that_cannot_be_decompressed(tmp_path):
    Store(tmp_path).with_writer(lambda writer: writer.write([(b"key", with_size(compressed(bytes(900)), 800))]))
    assert inspect_state(tmp_path).lost.spans() == [(b"key", b"key\0")]


def test_small_and_random_values_stay_plain_even_if_they_look_compressed(stores):
    values = {b"a": bytes(400), b"b": Random(1).randbytes(5000), b"c": compressed(bytes(900), b"c\1")}
    write(stores[1], values)
    assert not has_compressed(raw_rows(stores[1]))
    assert stores[1].get_many(list(values), b"\1") == list(values.values())


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("padding", [0, 600])
def test_replicas_agree_on_rows_sizes_limits_and_digests(stores, padding):
    rng = Random(padding)
    prefixes = [b"k" * padding + b"%03d" % number for number in range(400)]
    choices = [None, b"small", b"text" * 200, bytes(9000), rng.randbytes(700), rng.randbytes(3000) * 2]
    for count in 400, 50, 300:
        values = {prefix: rng.choice(choices) for prefix in rng.sample(prefixes, count)}
        values[rng.choice(prefixes)] = bytes(200_000)
        answers = []
        for state in stores:
            write(state, values)
            state.digest(1, 1, prefixes[7], prefixes[390])
            answers.append(
                [
                    wait_for(state, DigestComputed),
                    scan_all(state),
                    state.first_heads(prefixes),
                    state.get_many(prefixes, b"\1"),
                    [state.value_size(prefix, b"\1") for prefix in prefixes],
                    state.segment_sizes(*FULL_SPAN, 1000),
                    state.stored_rows(prefixes[3], prefixes[300], 10_000, 1 << 30),
                    state.verify(*FULL_SPAN, 1000),
                ]
            )
        assert answers[0] == answers[1]
    assert [has_compressed(raw_rows(state)) for state in stores] == [False, True]


def test_a_bulk_read_goes_on_past_recent_writes_up_to_its_bytes(stores):
    write(stores[0], {b"%03d" % number: bytes(10_000) for number in range(0, 100, 2)})
    stores[0].put_many([b"%03d" % number for number in range(1, 100, 2)], b"\1", [bytes(10_000)] * 50)
    keys, _, resume, is_full = stores[0].stored_rows(*FULL_SPAN, 1000, 125_000)
    assert (len(keys), resume, is_full) == (13, b"013", True)


def test_neighbours_are_looked_up_together_on_both_sides_of_a_gap(stores, monkeypatch):
    state, prefixes, sought = stores[0], [b"%04d" % number for number in range(3_000)], []
    write(state, {prefix: prefix for prefix in prefixes[::2]})
    wanted = prefixes[:100] + prefixes[2_700:]
    heads = [state._disk_head(each) for each in wanted]
    assert state.get_many(wanted, b"\1") == [state.get(each, b"\1") for each in wanted]
    monkeypatch.setattr(
        state, "_disk_head", lambda prefix, seek=state._disk_head: sought.append(prefix) or seek(prefix)
    )
    assert state.first_heads(wanted) == heads and 0 < len(sought) <= reader.DENSE_PREFIXES_INITIAL


def test_a_bulk_read_counts_plain_bytes(stores):
    write(stores[1], {b"%03d" % number: bytes(10_000) for number in range(100)})
    keys, _, resume, is_full = stores[1].stored_rows(*FULL_SPAN, 1000, 125_000)
    assert (len(keys), resume, is_full) == (12, b"012", True)


@pytest.mark.parametrize("padding", [0, 300])
def test_a_scan_does_not_decompress_the_neighbours_of_its_span(stores, monkeypatch, padding):
    state = stores[1]
    before, inside, after = [b"k" * padding + each for each in (b"a", b"b", b"c")]
    write(state, {before: bytes(9000), inside: b"small", after: bytes(9000)})
    state.verify(*FULL_SPAN, 1000)
    monkeypatch.delattr(compressed_rows, "decompress")
    for rows in state.scan(inside, after), state.first_rows(inside, after), state.first_rows(inside, after, True):
        assert list(rows) == [(inside, b"\1", b"small")]


def test_a_store_cuts_rows_while_their_plain_bytes_are_many(stores, monkeypatch):
    monkeypatch.setattr(reader, "OVERFLOW_BYTES_MIN", 1 << 20)
    state = stores[1]
    for value, is_cut in (bytes(1 << 20), True), (None, False):
        write(state, {b"a": bytes(200_000), b"b": bytes(200_000), b"c": value})
        assert (len(list(state.scan(*FULL_SPAN, cut=True))[1][2]) < 200_000) == is_cut


@pytest.mark.parametrize("count", [20, 300])
@pytest.mark.parametrize("may_compress", [False, True])
def test_a_snapshot_is_compressed_only_if_that_is_allowed(stores, count, may_compress):
    target, source = stores
    write(source, {b"%03d" % number: b"text" * 250 for number in range(count)})
    source.may_compress = may_compress
    events = []
    source._notify = events.append
    source.export_snapshot(1, 1, *FULL_SPAN)
    (chunk,) = (events or wait_for(source, SnapshotExported))[0].chunks
    assert is_compressed_chunk(chunk) == (len(chunk) < count * 100) == may_compress
    assert plain_chunk_size(chunk) > count * 1000
    target.restore(1, 1, b"state", *FULL_SPAN, [chunk])
    target.wait_flushed()
    assert scan_all(target) == scan_all(source)
    assert has_compressed(raw_rows(target)) == may_compress


def test_a_chunk_must_be_one_frame_of_its_recorded_size():
    body = compress_chunk(encode_chunk(b"\1", [b"k\1"], [bytes(900)]))[4:]
    for wrong in body[:-1], body + b"x", body[:6], body[:4] + bytes(4) + body[8:], body[:4] + b"\xff" + body[5:]:
        with pytest.raises(Malformed):
            decode_chunk(crc32(wrong).to_bytes(4, "big") + wrong, *FULL_SPAN)
