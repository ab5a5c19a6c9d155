"""The state store with its real writer process: reads, flushes, snapshots and errors."""

import os
import signal
from collections.abc import Iterator
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import Any

import lmdb
import pytest

from argosy.node.base.errors import DiskError
from argosy.node.protocol.events import TOMBSTONE_INDEX, DiskFailed, SnapshotExported, SnapshotRestored, StateFlushed
from argosy.node.protocol.state_machine import row_head
from argosy.node.storage.state import store as state_module
from argosy.node.storage.state.store import StateStore
from argosy.ranges.base.keys import encode_key
from argosy.ranges.state import split_finder
from tests.node.support.state_helpers import FULL_SPAN, apply_entry, expected_rows, no_inline_export, scan_all, wait_for
from tests.work import lines_of


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "state"


@pytest.fixture
def reported() -> list[Any]:
    """Collect the events that the store reports outside `pump`."""
    return []


@pytest.fixture
def state(path: Path, reported: list[Any]) -> Iterator[StateStore]:
    store = StateStore(path, reported.append)
    yield store
    store.close(flush=False)


def test_new_store_is_empty_and_private(state: StateStore, path: Path) -> None:
    assert state.replica_states() == {}
    assert scan_all(state) == []
    assert state.get(b"a", b"b") is None
    assert state.load() == 0
    assert path.stat().st_mode & 0o777 == 0o700
    assert {each.stat().st_mode & 0o777 for each in path.iterdir()} == {0o600}


def test_rows_are_readable_before_and_after_a_flush(state: StateStore) -> None:
    for index in range(1, 8):
        apply_entry(state, index, b"m%d" % index)
        assert scan_all(state) == expected_rows(index)
        if index % 2:
            assert state.wait_flushed() == [StateFlushed(((1, index),))]
            assert scan_all(state) == expected_rows(index)
            assert state.load() == 0


def test_many_rows_are_written_and_deleted_among_others(state: StateStore) -> None:
    prefixes = [b"k%02d" % number for number in range(60)]
    expected: dict[tuple[bytes, bytes], bytes | None] = {}
    writes = [(2, b"\3b", b"old"), (3, b"\1", b"intent"), (1, b"\3c", b""), (2, b"\1", None), (5, b"\3a", b"new")]
    for index, (step, suffix, value) in enumerate(writes * 2, 1):
        written = prefixes[::step]
        state.put_many(written, suffix, [value] * len(written))
        state.commit_batch(1, index, b"state")
        state.check_invariants()
        expected |= {(each, suffix): value for each in written}
        assert list(state.scan(b"k", b"l")) == sorted((*key, row) for key, row in expected.items() if row is not None)
        assert state.first_heads(prefixes) == [row_head(state.first_row(each)) for each in prefixes]
        if index == 7:
            state.wait_flushed()


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("step", [1, 2, 50])
def test_heads_are_those_of_the_first_rows(state: StateStore, step: int) -> None:
    prefixes = [b"k%04d" % number for number in range(1_000)]
    for index, suffix in enumerate((b"\3b", b"\3a", b"\3c"), 1):
        for number, prefix in list(enumerate(prefixes[:900]))[:: index + 1]:
            state.put(prefix, suffix, (b"", b"x", b"yz")[number % 3])
        state.delete(prefixes[100 * index], b"\3b")
        state.commit_batch(1, index, b"state")
        for _ in range(2):  # The second lookup is cached.
            wanted = prefixes[::step]
            assert state.first_heads(wanted) == [row_head(state.first_row(each)) for each in wanted]
            assert state.get_many(wanted, b"\3b") == [state.get(each, b"\3b") for each in wanted]
        state.wait_flushed()


def test_split_key_of_rows_on_disk_is_in_the_middle(state: StateStore, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(split_finder, "SPLIT_SCAN_ROWS_MAX", 7)
    keys = [b"\x10%04d" % number for number in range(1_000)]
    state.bootstrap([(encode_key(key), suffix, b"v") for key in keys for suffix in (b"a", b"b")], {1: (1, b"state")})
    state.put(encode_key(keys[300]), b"c", b"v")
    finder, is_done = split_finder.SplitKeyFinder(state, b"\x10", b"\x11"), False
    while not is_done:
        is_done, key = finder.step(18_000)
    assert keys[485] < key < keys[515]


@pytest.mark.parametrize("row_bytes", [100, 4_000])
def test_only_large_rows_are_flushed_early(state: StateStore, monkeypatch: pytest.MonkeyPatch, row_bytes: int) -> None:
    monkeypatch.setattr(state_module, "EARLY_FLUSH_BYTES", 30_000)
    monkeypatch.setattr(state_module, "FRAME_ROWS", 1)
    count = 40_000 // row_bytes
    state.put_many([b"k%04d" % number for number in range(count)], b"\1", [bytes(row_bytes)] * count)
    state.commit_batch(1, 1, b"state")
    state.pump()
    assert state.active_row_count() == (count if row_bytes == 100 else 0)


@pytest.mark.parametrize(("row_bytes", "memtables"), [(100, 1), (1_000, 20), (4_000, 2)])
def test_only_medium_rows_keep_small_commits_while_the_writer_is_behind(state, monkeypatch, row_bytes, memtables):
    monkeypatch.setattr(state_module, "EARLY_FLUSH_BYTES", 7_000)
    monkeypatch.setattr(state_module, "FRAME_ROWS", 1)
    expected = {}
    os.kill(state._writer.pid, signal.SIGSTOP)
    try:
        for index in range(1, 20):
            rows = {b"k%04d" % (index + number): bytes([index]) * row_bytes for number in range(8_000 // row_bytes)}
            state.put_many(list(rows), b"%02d" % index, list(rows.values()))
            state.commit_batch(1, index, b"state")
            state.pump()
            expected |= {(prefix, b"%02d" % index): value for prefix, value in rows.items()}
        assert state.memtable_count() == memtables
        buffered = scan_all(state)
    finally:
        os.kill(state._writer.pid, signal.SIGCONT)
    assert state.wait_flushed()[-1] == StateFlushed(((1, 19),))
    assert buffered == scan_all(state) == sorted((*key, value) for key, value in expected.items())


def test_no_read_keeps_freed_pages_while_the_store_waits_for_its_writer(state, monkeypatch):
    apply_entry(state, 1)
    assert scan_all(state) == expected_rows(1)
    poll = state._writer.poll
    open_reads = []

    def record(wait):
        open_reads.append(state._transaction is not None)
        return poll(wait)

    monkeypatch.setattr(state._writer, "poll", record)
    state.wait_flushed()
    assert set(open_reads) == {False}


def test_scan_merges_few_or_many_rows_of_a_prefix(state: StateStore) -> None:
    counts = {b"%d%d" % (stored, buffered): (stored, buffered) for stored in (0, 4, 5) for buffered in (0, 1, 4, 5)}
    rows = {(prefix, b"%d" % each): b"old" for prefix, (stored, _) in counts.items() for each in range(stored)}
    state.bootstrap([(*key, value) for key, value in rows.items()], {1: (1, b"state")})
    for prefix, (_, buffered) in counts.items():
        for each in range(buffered):
            state.put(prefix, b"%d" % (2 * each), b"new")
            rows[prefix, b"%d" % (2 * each)] = b"new"
        if buffered > 1:
            state.delete(prefix, b"2")
            del rows[prefix, b"2"]
    assert list(state.scan(b"0", b"9")) == sorted((*key, value) for key, value in rows.items())


def test_bootstrap_is_durable_immediately(path: Path) -> None:
    state = StateStore(path, print)
    state.bootstrap([(b"a", b"\1", b"x"), (b"b", b"\1", b"y")], {0: (0, b"control"), 1: (5, b"range")})
    assert state.replica_states() == {0: (0, b"control"), 1: (5, b"range")}
    os.kill(state._writer.pid, signal.SIGKILL)
    state.close(flush=False)
    reopened = StateStore(path, print)
    assert reopened.replica_states() == {0: (0, b"control"), 1: (5, b"range")}
    assert scan_all(reopened) == [(b"a", b"\1", b"x"), (b"b", b"\1", b"y")]
    reopened.close()


def test_replica_state_is_kept_until_it_is_replaced(path: Path) -> None:
    state = StateStore(path, print)
    apply_entry(state, 1, b"first")
    apply_entry(state, 2)
    state.wait_flushed()
    apply_entry(state, 3)
    state.close(flush=True)
    reopened = StateStore(path, print)
    assert reopened.replica_states() == {1: (3, b"first")}
    assert scan_all(reopened) == expected_rows(3)
    reopened.close()


def test_writer_requests_a_flush_after_rows_have_waited(state: StateStore) -> None:
    apply_entry(state, 1)
    state.pump()
    apply_entry(state, 2)
    assert wait_for(state, StateFlushed) == [StateFlushed(((1, 2),))]


def test_large_memtable_is_flushed_automatically(state: StateStore, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(state_module, "FLUSH_ROWS", 6)
    monkeypatch.setattr(state_module, "FRAME_ROWS", 4)
    for index in range(1, 4):
        apply_entry(state, index)
    assert state.memtable_count() == 1
    os.kill(state._writer.pid, signal.SIGSTOP)
    state.pump()
    assert state.memtable_count() == 2
    os.kill(state._writer.pid, signal.SIGCONT)
    apply_entry(state, 4)
    assert scan_all(state) == expected_rows(4)
    assert wait_for(state, StateFlushed) == [StateFlushed(((1, 3),))]
    assert scan_all(state) == expected_rows(4)


def test_stalled_writer_raises_the_load_without_blocking(state: StateStore) -> None:
    value = bytes(1 << 20)
    for index in range(1, 12):
        os.kill(state._writer.pid, signal.SIGSTOP)
        state.put(b"large", b"%3d" % index, value)
        state.commit_batch(1, index, None)
        state.flush()
        assert state.pump() == []
    assert state.wants_write()
    assert 0.03 < state.load() < 0.1
    os.kill(state._writer.pid, signal.SIGCONT)
    assert wait_for(state, StateFlushed, 11)[-1] == StateFlushed(((1, 11),))
    assert state.load() == 0
    assert len(list(state.rows(b"large", b"  9"))) == 3


def test_writer_error_stops_the_node(path: Path) -> None:
    state = StateStore(path, print)
    state.restore(1, 1, b"m", b"a", b"b", [b"not a chunk"])
    (failed,) = wait_for(state, DiskFailed)
    assert "wrong checksum" in failed.reason
    with pytest.raises(DiskError, match="wrong checksum"):
        state.wait_flushed()
    state.close()


@pytest.mark.parametrize(
    ("table", "key", "value", "message"),
    [(b"marks", b"f", b"argosy state 5", "argosy state 5"), (b"rows", b"key", b"value", "no format marker")],
)
def test_store_with_an_unknown_format_is_rejected(
    path: Path, table: bytes, key: bytes, value: bytes, message: str
) -> None:
    path.mkdir()
    with lmdb.open(str(path), max_dbs=2) as environment:
        database = environment.open_db(table)
        with environment.begin(write=True, db=database) as transaction:
            transaction.put(key, value)
    with pytest.raises(DiskError, match=message):
        StateStore(path, print)


def test_non_lmdb_file_is_rejected(path: Path) -> None:
    path.mkdir()
    (path / "data.mdb").write_bytes(b"foreign" * 4000)
    with pytest.raises(DiskError, match="this is not an LMDB file"):
        StateStore(path, print)


def test_read_transaction_is_released_at_each_commit(state: StateStore) -> None:
    for index in range(1, 80):
        state.put(b"page%d" % (index % 7), b"\1", bytes(3000))
        state.commit_batch(1, index, None)
        state.wait_flushed()
        assert len(list(state.scan(*FULL_SPAN))) == min(index, 7)
    assert (state._path / "data.mdb").stat().st_size < 1 << 20


# -- snapshots ---------------------------------------------------------------------------------------------------


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("large", [False, True])
def test_snapshot_holds_durable_rows_and_restores_into_another_store(
    state: StateStore, reported: list[Any], tmp_path: Path, monkeypatch: pytest.MonkeyPatch, large: bool
) -> None:
    if large:
        monkeypatch.setattr("argosy.node.storage.state.store.export_inline", no_inline_export)
    for index in range(1, 6):
        apply_entry(state, index, b"mark%d" % index)
    state.put(b"zzz", b"\1", b"outside")
    state.commit_batch(2, 1, b"other")
    state.wait_flushed()
    apply_entry(state, 6)
    state.export_snapshot(9, 1, b"a", b"z")
    state.export_snapshot(10, 1, b"b", b"c")
    events = wait_for(state, SnapshotExported, 2) if large else reported
    # The last write may have been flushed meanwhile, so ignore other events.
    exported, empty = [each for each in events if type(each) is SnapshotExported]
    assert (exported.export_id, exported.index, exported.replica_state) == (9, 5, b"mark5")
    assert (empty.export_id, len(empty.chunks)) == (10, 0)
    other = StateStore(tmp_path / "other", print)
    other.put(b"b", b"\1", b"of the span's old replica")
    other.put(b"~", b"\1", b"beside")
    other.commit_batch(7, 3, b"old")
    other.restore(
        1, exported.index, exported.replica_state, b"a", b"z", exported.chunks, tombstones=[(7, b"tombstone")]
    )
    assert other.wait_flushed() == [StateFlushed(((7, 3),)), SnapshotRestored(1)]
    assert scan_all(other) == [*expected_rows(5), (b"~", b"\1", b"beside")]
    other.close()
    reopened = StateStore(tmp_path / "other", print)
    assert reopened.replica_states() == {1: (5, b"mark5"), 7: (0, b"tombstone")}
    assert scan_all(reopened) == [*expected_rows(5), (b"~", b"\1", b"beside")]
    reopened.close()


def test_large_snapshot_is_split_into_chunks(state: StateStore) -> None:
    for number in range(40):
        state.put(b"%2d" % number, b"\1", bytes(100_000))
    state.commit_batch(1, 1, b"m")
    state.wait_flushed()
    state.export_snapshot(1, 1, *FULL_SPAN)
    (exported,) = (each for each in wait_for(state, SnapshotExported) if isinstance(each, SnapshotExported))
    assert len(exported.chunks) == 4
    assert all(len(chunk) < 1_200_000 for chunk in exported.chunks)
    before = scan_all(state)
    state.restore(1, 1, b"m", *FULL_SPAN, exported.chunks[:])
    assert state.wait_flushed() == [SnapshotRestored(1)]
    assert scan_all(state) == before


def test_destroyed_group_leaves_a_tombstone(path: Path) -> None:
    state = StateStore(path, print)
    apply_entry(state, 4, b"m")
    state.put(b"zzz", b"\1", b"another's")
    state.commit_batch(2, 1, b"other")
    state.destroy_group(1, b"tombstone", (b"a", b"m"))
    assert state.wait_flushed() == [StateFlushed(((1, 4), (2, 1))), StateFlushed(((1, TOMBSTONE_INDEX),))]
    assert scan_all(state) == [(b"zzz", b"\1", b"another's")]
    state.close()
    reopened = StateStore(path, print)
    assert reopened.replica_states() == {1: (0, b"tombstone"), 2: (1, b"other")}
    reopened.close()


def test_rows_written_after_a_read_merge_with_disk_rows(state: StateStore) -> None:
    for suffix in (b"\3d", b"\3b"):
        state.put(b"a", suffix, suffix)
    state.commit_batch(1, 1, b"m")
    state.wait_flushed()
    assert next(state.rows(b"a")) == (b"\3b", b"\3b")
    state.put(b"a", b"\3a", b"new")
    state.put(b"a", b"\1", b"first")
    assert [suffix for suffix, _ in state.rows(b"a")] == [b"\1", b"\3a", b"\3b", b"\3d"]
    assert state.first_row(b"a") == (b"\1", b"first")
    state.put(b"a", b"\3c", b"between")
    state.delete(b"a", b"\3b")
    state.delete(b"a", b"\1")
    assert state.first_row(b"a") == (b"\3a", b"new")
    assert [suffix for suffix, _ in state.rows(b"a")] == [b"\3a", b"\3c", b"\3d"]
    assert list(state.rows(b"b")) == []
    state.put(b"b", b"\3x", b"x")
    state.commit_batch(1, 2, None)
    assert list(state.rows(b"b")) == [(b"\3x", b"x")]


def test_first_row_comes_from_disk_despite_a_later_write(state: StateStore) -> None:
    state.put(b"a", b"\3b", b"below")
    state.commit_batch(1, 1, b"m")
    state.wait_flushed()
    assert (state.first_row(b"b"), state.first_row(b"a")) == (None, (b"\3b", b"below"))
    state.put(b"a", b"\3c", b"above")
    state.commit_batch(1, 2, None)
    assert state.first_row(b"a") == (b"\3b", b"below")


def test_first_row_is_found_in_an_immutable_memtable(state: StateStore) -> None:
    for prefix in (b"a", b"b"):
        assert state.first_row(prefix) is None
        state.put(prefix, b"\3b", prefix)
    state.delete(b"b", b"\3b")
    state.commit_batch(1, 1, b"m")
    state.flush()
    assert state.memtable_count() == 2
    assert (state.first_row(b"b"), state.first_row(b"a")) == (None, (b"\3b", b"a"))
    state.put(b"a", b"\3c", b"later")
    assert state.first_row(b"a") == (b"\3b", b"a")
    state.put(b"a", b"\3a", b"earlier")
    assert state.first_row(b"a") == (b"\3a", b"earlier")
    assert [suffix for suffix, _ in state.rows(b"a")] == [b"\3a", b"\3b", b"\3c"]
    state.commit_batch(1, 2, None)


def test_memtable_rows_before_disk_rows_need_no_disk_read(state: StateStore, monkeypatch: pytest.MonkeyPatch) -> None:
    """A hot key has its newest versions in the memtable, and every write reads them."""
    state.put(b"a", b"\3", b"old")
    state.commit_batch(1, 1, b"m")
    state.wait_flushed()
    assert state.first_row(b"a") == (b"\3", b"old")
    for suffix in (b"\2", b"\1"):
        state.put(b"a", suffix, b"new")
    state.commit_batch(1, 2, None)
    with monkeypatch.context() as patched:
        patched.setattr(StateStore, "_first_disk_row", None)
        assert [next(state.rows(b"a", start)) for start in (b"", b"\2")] == [(b"\1", b"new"), (b"\2", b"new")]
    for start, count in ((b"", 3), (b"\2", 2), (b"\3", 1), (b"\4", 0)):
        assert len(list(state.rows(b"a", start))) == count


def test_restore_invalidates_the_cached_first_row(state: StateStore, reported: list[Any]) -> None:
    state.put(b"a", b"\1", b"old")
    state.commit_batch(1, 1, b"m")
    state.wait_flushed()
    state.export_snapshot(1, 1, *FULL_SPAN)
    (exported,) = reported
    state.delete(b"a", b"\1")
    state.commit_batch(1, 2, None)
    state.wait_flushed()
    assert list(state.rows(b"a")) == []
    state.restore(1, 1, b"m", *FULL_SPAN, exported.chunks)
    assert state.wait_flushed() == [SnapshotRestored(1)]
    state.put(b"a", b"\2", b"new")
    state.commit_batch(1, 2, None)
    assert [suffix for suffix, _ in state.rows(b"a")] == [b"\1", b"\2"]


def test_reverse_scan_does_not_visit_all_rows_of_a_prefix(state: StateStore) -> None:
    """Otherwise, reading the last keys would get slower with every version of one of them."""

    def cost(prefix: bytes, count: int) -> int:
        for number in range(count):
            state.put(prefix, b"%4d" % number, b"")
        state.commit_batch(1, count, b"m")
        state.wait_flushed()
        state.verify(*FULL_SPAN, 1000)  # The first read after a start verifies whole segments, once.
        return lines_of(lambda: next(state.first_rows(prefix, prefix + b"\xff", reverse=True)))

    assert cost(b"b", 1000) < cost(b"a", 10) * 1.5
    assert [row[1] for row in scan_all(state)] == [b"%4d" % number for count in (10, 1000) for number in range(count)]


def test_flush_in_the_middle_of_a_batch_fails_an_assertion(state: StateStore) -> None:
    apply_entry(state, 1)
    state.put(b"uncommitted", b"\1", b"x")
    with pytest.raises(AssertionError, match="a batch must end"):
        state.flush()


def test_overlong_suffix_is_rejected_without_side_effects(state: StateStore) -> None:
    with pytest.raises(ValueError, match="range"):
        state.put(b"h", bytes(256), b"")
    apply_entry(state, 1)
    state.wait_flushed()
    assert scan_all(state) == expected_rows(1)


def test_committed_rows_are_freed_as_fast_as_new_ones_are_written(state: StateStore) -> None:
    rows = 5 * state_module.RELEASE_ROWS
    for index in range(1, 9):
        for number in range(rows):
            state.put(b"%d/%d" % (index, number), b"\1", b"value")
        state.commit_batch(1, index, b"state")
        state.wait_flushed()
        assert sum(map(len, state._retired)) <= state_module.CONTAINERS_PER_ROW * rows


def test_first_row_of_a_bulk_write_is_merged_with_the_disk_only_once(state: StateStore, monkeypatch) -> None:
    state.bootstrap([(b"a", b"2", b"old"), (b"a", b"3", b"older"), (b"b", b"1", b"first")], {1: (1, b"state")})
    state.put_many([b"a", b"b"], b"2", [b"new", b"second"])
    for _ in range(2):
        assert [state.first_row(b"a"), state.first_row(b"b")] == [(b"2", b"new"), (b"1", b"first")]
    assert list(state.rows(b"a")) == [(b"2", b"new"), (b"3", b"older")]
    with monkeypatch.context() as patch:
        patch.setattr(state, "_cursor", "unusable")
        assert state.first_row(b"a") == (b"2", b"new")
    state.delete(b"a", b"2")
    assert state.first_row(b"a") == (b"3", b"older")


def test_deferred_replica_state_is_encoded_once_for_each_frame(path: Path) -> None:
    encoded = []

    def encode(index: int) -> bytes:
        encoded.append(index)
        return b"state %d" % index

    with closing(StateStore(path, [].append)) as state:
        for index in (1, 2, 3):
            state.commit_batch(1, index, partial(encode, index))
        state.commit_batch(1, 4, None)
    with closing(StateStore(path, [].append)) as state:
        assert (state.replica_states(), encoded) == ({1: (4, b"state 3")}, [3])
