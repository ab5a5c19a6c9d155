"""The external sort of a bulk load changes the order of the writes, and nothing else."""

import errno
import tempfile
from io import BytesIO
from itertools import count, islice, pairwise
from random import Random

import pytest

import argosy
from argosy.api import bulk_sort
from argosy.api.arguments import chunk_rows
from argosy.api.bulk_sort import sort_chunks


@pytest.fixture(autouse=True)
def small_chunks(monkeypatch):
    monkeypatch.setattr("argosy.api.arguments.CHUNK_ROWS", 100)
    monkeypatch.setattr(bulk_sort, "BLOCKS_PER_CHUNK", 8)


def random_rows(keys):
    rng = Random(1)
    return ((b"%09d" % rng.randrange(keys), b"%d" % number) for number in count())


def assert_same_result(rows):
    chunks = list(sort_chunks(chunk_rows(rows), lambda: 0.0))
    assert dict(row for chunk in chunks for row in chunk.rows) == dict(rows)
    assert sum(len(chunk.rows) + chunk.superseded for chunk in chunks) == sum(map(len, chunk_rows(rows)))
    return chunks


@pytest.mark.parametrize("keys", [150, 10**9])
def test_held_rows_come_out_in_key_order(keys):
    chunks = assert_same_result(list(islice(random_rows(keys), 2000)))
    assert all(left[0] < right[0] for left, right in pairwise(row for chunk in chunks[1:] for row in chunk.rows))


@pytest.mark.parametrize("limit", ["HELD_BYTES_MAX", "HELD_SECONDS_MAX", "HELD_CHUNKS_MAX"])
def test_endless_source_is_written_when_a_limit_is_reached(monkeypatch, limit):
    monkeypatch.setattr(bulk_sort, limit, 3)
    source = islice(random_rows(10**9), 2000)
    assert len(list(islice(sort_chunks(chunk_rows(source), count().__next__), 4))) == 4
    assert next(source, None) is not None


def test_sorted_rows_need_no_file(monkeypatch):
    monkeypatch.setattr(tempfile, "TemporaryFile", None)
    assert_same_result([(b"%04d" % number, b"") for number in range(1000)])


class SmallDisk(BytesIO):
    def write(self, data):
        if self.tell() == 5000:
            raise OSError(errno.ENOSPC, "No space left on device")
        return super().write(data[: 5000 - self.tell()])


def test_load_continues_without_temporary_space(monkeypatch):
    rows = list(islice(random_rows(500), 2000))
    with monkeypatch.context() as patched:
        patched.setattr(tempfile, "TemporaryFile", lambda **_: SmallDisk())
        assert_same_result(rows)
    monkeypatch.setattr(tempfile, "tempdir", "/nonexistent")
    assert_same_result(rows)


def test_batch_of_unsorted_rows_keeps_the_last_value(tmp_path):
    rows, progress = list(islice(random_rows(700), 2000)), []
    with argosy.open(tmp_path) as db:
        assert db.batch(rows, progress.append) == progress[-1] == sum(map(len, chunk_rows(rows)))
        assert dict(db.scan()) == dict(rows)
    assert progress == sorted(set(progress))
