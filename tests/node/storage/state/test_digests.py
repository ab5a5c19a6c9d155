"""The writer keeps the digests equal to the rows, and never hides damage."""

from random import Random

import pytest

from argosy.node.base.errors import CorruptionError
from argosy.node.storage.disk.lmdb_btree import KEYS_END
from argosy.node.storage.state import digests
from argosy.node.storage.state.digests import EMPTY_DIGEST, compute_digest
from tests.node.storage.state.digests_support import Store
from tests.node.support import corruption


def key(number: int) -> bytes:
    return b"k%04d" % number


@pytest.mark.sampled(every=4)
@pytest.mark.extended
@pytest.mark.parametrize("seed", range(4))
def test_digests_follow_any_history_of_writes(tmp_path, monkeypatch, seed):
    monkeypatch.setattr(digests, "SEGMENT_ROWS_MAX", 8)
    monkeypatch.setattr(digests, "SEGMENT_BYTES_MAX", 16_000)
    monkeypatch.setattr(digests, "CLEAR_BATCH_ROWS", 5)
    rng, store = Random(seed), Store(tmp_path)
    for _ in range(25):
        first, last = sorted(key(rng.randrange(900)) for _ in range(2))
        if rng.random() < 0.2:
            store.clear(first, last)
        sizes = [rng.choice((None, None, 0, 30, 30, 30, 5000, 20_000)) for _ in range(rng.choice((1, 20, 300)))]
        store.write({key(rng.randrange(900)): None if size is None else rng.randbytes(size) for size in sizes})
        rows, segments = store.verified()
        assert rows == sorted(store.rows.items())
        assert all(each.digest.rows <= 8 for each in segments)
        assert all(each.digest.rows for each in segments[1:])
        expected = compute_digest([row for row in rows if first <= row[0] < last], "")
        assert store.with_writer(lambda writer, span=(first, last): writer.span_digest(*span)) == expected
    store.clear(b"", KEYS_END)
    assert store.verified() == ([], [(b"", KEYS_END, EMPTY_DIGEST)])


def test_keys_of_maximum_length_are_stored(tmp_path):
    store = Store(tmp_path)
    store.write({key(number).ljust(511, b"x"): b"" for number in range(600)})
    store.write({key(300).ljust(511, b"x"): None})
    assert store.verified()[0] == sorted(store.rows.items())


@pytest.fixture
def store(tmp_path):
    store = Store(tmp_path)
    store.write({key(number): b"value" for number in range(0, 400, 2)})
    return store


def test_a_lost_row_stays_detectable_after_more_writes(store):
    corruption.lose_row(store.path, key(100))
    store.write({key(101): b"new", key(102): None, key(104): b"changed"})
    with pytest.raises(CorruptionError, match=r"do not match their digest \(199 found, 200 written\)"):
        store.verified()


def test_a_segment_with_a_lost_row_is_not_split(store):
    corruption.lose_row(store.path, key(100))
    with pytest.raises(CorruptionError, match="do not match their digest"):
        store.write({key(number): b"more" for number in range(1, 400, 2)})


def test_a_row_that_moved_into_a_span_is_not_cleared_with_it(store):
    corruption.flip_key(store.path, key(100))
    with pytest.raises(CorruptionError, match="k0101' has a wrong checksum"):
        store.clear(key(101), key(102))


@pytest.mark.parametrize("value_bytes", [10, 3000])
def test_long_runs_rebuild_their_segments(tmp_path, value_bytes):
    store, value = Store(tmp_path), b"v" * value_bytes
    longest = key(700).ljust(511, b"x")  # It is the shortest key that LMDB cannot hold as it is.
    for changes in (
        {key(number): b"old" for number in range(0, 2000, 50)},
        {key(number): value for number in range(573, 1500)} | {longest: value},
        {key(number): None if number == 100 else value for number in range(2000)},
    ):
        store.write(changes, as_columns=True)
        rows, segments = store.verified()
        assert rows == sorted(store.rows.items())
        assert all(each.digest.rows <= digests.SEGMENT_ROWS_MAX for each in segments)
        assert all(each.digest.size <= digests.SEGMENT_BYTES_MAX for each in segments)
    exported = store.with_writer(lambda writer: list(writer.verified_columns(key(7), key(1234))))
    assert [row for columns in exported for row in zip(*columns, strict=True)] == [
        row for row in rows if key(7) <= row[0] < key(1234)
    ]


def test_long_run_and_export_notice_a_lost_row(tmp_path):
    store = Store(tmp_path)
    store.write({key(1): b"a", key(2): b"b"})
    store.with_writer(lambda writer: writer._rows.pop(key(2)))
    with pytest.raises(CorruptionError, match="do not match their digest"):
        store.write({key(number): b"v" for number in range(10, 500)}, as_columns=True)
    with pytest.raises(CorruptionError, match="do not match their digest"):
        store.with_writer(lambda writer: list(writer.verified_columns(b"", KEYS_END)))


@pytest.mark.parametrize("has_deletions", [False, True])
@pytest.mark.parametrize(("other", "bytes_max"), [(b"a", 145), (b"z", 170)])
def test_rows_that_arrive_in_order_fill_their_pages(tmp_path, monkeypatch, other, bytes_max, has_deletions):
    monkeypatch.undo()
    store = Store(tmp_path)
    store.write({other: b""})
    changes = {b"m%05d version" % number: bytes(100) for number in range(10_000)}
    if has_deletions:
        changes |= {b"m%05d intent" % number: None for number in range(10_000)}
    store.write(changes, as_columns=True)
    assert store.verified()[0] == sorted(store.rows.items())
    assert (tmp_path / "data.mdb").stat().st_size < 10_000 * bytes_max
