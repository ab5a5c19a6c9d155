"""Keys beyond LMDB's limit: their order against a sorted dictionary, their digests, and damage to their chunks."""

from bisect import bisect_left
from itertools import count
from random import Random
from tempfile import TemporaryDirectory

import lmdb
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from argosy.node.base.errors import CorruptionError
from argosy.node.base.spans import shortest_separator
from argosy.node.protocol.replica_state import encode_tombstone
from argosy.node.storage.compaction import _compact_state
from argosy.node.storage.disk.lmdb_btree import KEYS_END, TreeCursor, TreeReader
from argosy.node.storage.integrity.inspection import inspect_state, open_data_file
from argosy.node.storage.integrity.repair import repair_or_upgrade
from argosy.node.storage.state import digests
from argosy.node.storage.state.digests import compute_digest
from argosy.node.storage.state.format import ROWS_TREE, encode_row
from argosy.node.storage.state.long_keys import LongKeyCursor, entry_keys
from argosy.node.storage.state.store import StateStore
from tests.node.storage.state.digests_support import Store
from tests.node.support import corruption

# The lengths lie around the ends of the first chunks, and the keys share all but their last bytes.
LENGTHS = (1, 509, 510, 511, 984, 985, 986, 1460, 1461, 8200)
KEYS = st.builds(
    lambda fill, length, tail: fill * length + tail,
    st.sampled_from([b"\x00", b"k"]),
    st.sampled_from(LENGTHS),
    st.sampled_from([b"", b"\x00", b"a", b"k", b"\xff", b"z" * 600]),
)


def assert_reads(cursor, model, targets):
    keys = sorted(model)
    assert (list(cursor.iternext()) if cursor.first() else []) == sorted(model.items())
    assert (list(cursor.iterprev()) if cursor.last() else []) == sorted(model.items(), reverse=True)
    for target in targets:
        position = bisect_left(keys, target)
        assert cursor.set_key(target) == (target in model)
        assert cursor.set_range(target) == (position < len(keys))
        if position < len(keys):
            assert cursor.key() == keys[position]
            assert cursor.prev() == (position > 0)
            assert not position or cursor.key() == keys[position - 1]


@settings(deadline=None, max_examples=60)
@given(st.lists(st.tuples(KEYS, st.sampled_from([None, b"", b"a", b"b" * 5000])), max_size=40), st.lists(KEYS))
def test_the_cursor_behaves_like_a_sorted_dictionary(changes, targets):
    model = {}
    with TemporaryDirectory() as path, lmdb.open(path, max_dbs=1, sync=False, lib_version=0) as environment:
        tree = environment.open_db(ROWS_TREE)
        for key, value in changes:
            with environment.begin(write=True, db=tree) as transaction:
                cursor, old = LongKeyCursor(transaction.cursor(), path), model.pop(key, None)
                if value is not None:
                    model[key] = encode_row(key, 0, value)
                assert (cursor.pop(key) if value is None else cursor.replace(key, model[key])) == old
        with environment.begin(db=tree) as transaction, open(f"{path}/data.mdb", "rb") as file:
            assert_reads(LongKeyCursor(transaction.cursor(), path), model, targets)
            reader = TreeReader(file.fileno())
            assert_reads(LongKeyCursor(TreeCursor(reader, reader.tree(ROWS_TREE)), path), model, targets)
            assert {key for key, _ in transaction.cursor()} == {each for key in model for each in entry_keys(key)}


@given(st.binary(max_size=4), st.binary(max_size=4))
def test_a_separator_is_the_shortest_prefix_above_the_lower_key(one, other):
    low, high = sorted((one, other))
    if low < high:
        assert shortest_separator(low, high) == next(high[:size] for size in count() if high[:size] > low)


@pytest.mark.parametrize("seed", range(2))
def test_digests_follow_any_history_of_long_keys(tmp_path, monkeypatch, seed):
    monkeypatch.setattr(digests, "SEGMENT_ROWS_MAX", 8)
    monkeypatch.setattr(digests, "RUN_ROWS_MIN", 6)
    monkeypatch.setattr(digests, "CLEAR_BATCH_ROWS", 5)
    rng, store = Random(seed), Store(tmp_path)

    def key():
        return b"k" * rng.choice(LENGTHS[:-1]) + b"%d" % rng.randrange(20)

    for _ in range(15):
        first, last = sorted((key(), key()))
        if rng.random() < 0.2:
            store.clear(first, last)
        values = rng.choice(([b"value"], [None, b"value"]))
        store.write({key(): rng.choice(values) for _ in range(rng.choice((1, 80)))}, as_columns=rng.random() < 0.5)
        rows, segments = store.verified()
        assert rows == sorted(store.rows.items())
        assert all(each.digest.rows <= 8 for each in segments)
        expected = compute_digest([row for row in rows if first <= row[0] < last], "")
        assert store.with_writer(lambda writer, span=(first, last): writer.span_digest(*span)) == expected
    store.clear(b"", KEYS_END)
    store.write({b"short": b""})
    assert not store.with_writer(lambda writer: isinstance(writer._rows, LongKeyCursor))


def prefix(number: int) -> bytes:
    return b"p" * 3000 + b"%04d" % number + b"x" * 600 + b"\0\1"


ROWS = [(b"a\0\1", b"\3", b"first"), *((prefix(number), b"\3", b"%d" % number) for number in range(200))]


@pytest.fixture
def path(tmp_path):
    store = StateStore(tmp_path / "state", print)
    store.bootstrap(ROWS, {1: (0, encode_tombstone(1))})
    store.close()
    return tmp_path / "state"


def read_all(path):
    store = StateStore(path, print)
    try:
        return list(store.scan(b"", b"\xff"))
    finally:
        store.close(flush=False)


def test_a_seek_takes_the_same_steps_however_many_keys_share_its_prefix(path):
    class Counting(TreeCursor):
        moves = 0

        def key(self):
            Counting.moves += 1
            return super().key()

    with open_data_file(path) as fd:
        reader = TreeReader(fd)
        cursor = LongKeyCursor(Counting(reader, reader.tree(ROWS_TREE)), path)
        assert cursor.set_range(prefix(150)) and cursor.next() and cursor.key() == prefix(151) + b"\3"
    assert Counting.moves < 60


def test_a_compaction_keeps_long_keys(path):
    _compact_state(path, inspect_state(path), lambda *_: None)
    inspection = inspect_state(path)
    assert (inspection.problem, inspection.rows) == ("", len(ROWS))
    assert read_all(path) == ROWS


DAMAGE = {
    "value": lambda path, entries: corruption.flip_value(path, entries[-1]),
    "chunk": lambda path, entries: corruption.flip_key(path, entries[-1][:50]),
    "node id": lambda path, entries: corruption.flip_key(path, entries[-1][:30]),
    "marker": lambda path, entries: corruption.flip_key(path, entries[-2][:400]),
    "lost row": lambda path, entries: corruption.lose_row(path, entries[-1]),
    "lost marker": lambda path, entries: corruption.lose_row(path, entries[-2]),
    "page": lambda path, entries: corruption.zero_page(path, entries[-1]),
}


@pytest.mark.sampled(every=7)
@pytest.mark.extended
@pytest.mark.parametrize("kind", DAMAGE)
def test_damage_is_never_served_and_is_located_and_repaired(path, kind):
    DAMAGE[kind](path, entry_keys(prefix(100) + b"\3"))
    with pytest.raises(CorruptionError):
        read_all(path)
    lost = inspect_state(path).lost
    assert (lost.containing(prefix(100) + b"\3") and not lost.containing(ROWS[0][0] + b"\3")) or kind == "page"
    repair_or_upgrade(path, lambda *_: {})
    assert not inspect_state(path).problem
    missing = set(ROWS).difference(read_all(path))
    assert ROWS[101] in missing and len(missing) <= (8 if kind == "page" else 1)
    assert all(lost.containing(row[0] + row[1]) for row in missing)


@pytest.mark.sampled(every=22)
@pytest.mark.extended
@pytest.mark.parametrize("kind", ["value", "chunk", "node id", "marker"])
@pytest.mark.parametrize("read", ["get", "forward", "reverse"])
def test_damage_after_the_verification_does_not_hide_a_row(path, kind, read):
    store = StateStore(path, print)
    try:
        store.put(prefix(100), b"\4", b"a second row of the same node")
        store.commit_batch(1, 1, None)
        store.wait_flushed()
        store.verify(b"", KEYS_END, 1000)
        DAMAGE[kind](path, entry_keys(prefix(100) + b"\3"))
        with pytest.raises(CorruptionError):
            store.get(prefix(100), b"\3") if read == "get" else list(store.first_rows(b"", b"\xff", read == "reverse"))
    finally:
        store.close(flush=False)
