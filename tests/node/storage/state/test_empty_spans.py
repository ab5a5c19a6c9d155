"""Scans skip the unflushed deletions of a cleared span, but never a row that has come since."""

from contextlib import closing

import pytest

from argosy.node.storage.state.store import StateStore
from argosy.node.storage.state.writer_process import encode_chunk

PREFIXES = [b"%d" % number for number in range(10)]


@pytest.fixture
def store(tmp_path):
    with closing(StateStore(tmp_path / "state", lambda _: None)) as store:
        store.bootstrap([(each, b"s", b"value") for each in PREFIXES], {1: (1, b"state")})
        yield store


def scanned(store):
    rows = list(store.scan(b"0", b"z"))
    assert list(store.first_rows(b"0", b"z")) == rows
    assert list(store.first_rows(b"0", b"z", True)) == rows[::-1]
    return b"".join(prefix for prefix, _, _ in rows)


def test_scans_do_not_visit_an_empty_span(store):
    store.note_empty(b"2", b"4")  # The rows are left in place, so that a visit would show.
    store.note_empty(b"7", b"9")
    assert scanned(store) == b"014569"


@pytest.mark.parametrize("way", ["put", "put_many", "restore"])
def test_a_new_row_ends_the_skipping(store, way):
    store.delete(b"2", b"s")
    store.note_empty(b"2", b"3")
    store.commit_batch(1, 2, None)
    if way == "put":
        store.put(b"2x", b"s", b"new")
    elif way == "put_many":
        store.put_many([b"2x"], b"s", [b"new"])
    else:
        store.restore(1, 3, b"state", b"2", b"3", [encode_chunk(b"\x01", [b"2xs"], [b"new"])])
        store.note_empty(b"x", b"y")  # This note outlasts the first memtable.
        store.wait_flushed()
    store.commit_batch(1, 4, None)
    assert scanned(store) == b"012x3456789"
