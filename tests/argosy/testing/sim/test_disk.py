"""Tests of the simulated disk: durability, what a crash loses, and agreement with a dict model."""

from collections.abc import Callable
from typing import Any

import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, rule

from argosy.node.protocol.events import (
    GroupRecord,
    LogRecord,
    LogSynced,
    SnapshotExported,
    SnapshotRestored,
    StateFlushed,
)
from argosy.node.raft.messages import Entry
from argosy.testing.sim.disk import MemoryLogStore, SimDisk
from argosy.testing.sim.state_store import MemoryStateStore
from tests.node.support.state_helpers import first_of_each

SPAN = (b"a", b"z")


class CallbackQueue:
    """A FIFO queue of scheduled callbacks, which the test runs one at a time."""

    def __init__(self) -> None:
        self.callbacks: list[Callable[[], Any]] = []

    def later(self, seconds: float, callback: Callable[[], Any]) -> None:
        assert seconds == 0.5
        self.callbacks.append(callback)

    def run(self) -> Any:
        return self.callbacks.pop(0)()


def entries(*terms: int) -> list[Entry]:
    return [Entry(term, 0, b"e%d" % term) for term in terms]


def make_stores() -> tuple[SimDisk, CallbackQueue, MemoryLogStore, MemoryStateStore]:
    disk, queue = SimDisk(), CallbackQueue()
    return disk, queue, MemoryLogStore(disk, queue.later, lambda: 0.5), MemoryStateStore(disk, queue.later, lambda: 0.5)


def recovered(disk: SimDisk) -> Any:
    return MemoryLogStore(disk, CallbackQueue().later, lambda: 0.5).recover()


def test_record_is_durable_once_synced() -> None:
    disk, queue, log_store, _ = make_stores()
    log_store.submit(LogRecord(1, [GroupRecord(7, (1, 2, 0), 1, entries(1, 1))]))
    assert not recovered(disk)
    assert queue.run() == LogSynced(1)
    log = recovered(disk)[7]
    assert (log.hard_state, log.base, log.entries) == ((1, 2, 0), (0, 0), entries(1, 1))


def test_records_submitted_during_a_sync_join_the_next_one() -> None:
    disk, queue, log_store, _ = make_stores()
    for sequence in (1, 2, 3):
        log_store.submit(LogRecord(sequence, [GroupRecord(7, (sequence, 0, 0))]))
    assert len(queue.callbacks) == 1
    assert queue.run() == LogSynced(1)
    assert recovered(disk)[7].hard_state == (1, 0, 0)
    assert queue.run() == LogSynced(3)
    assert recovered(disk)[7].hard_state == (3, 0, 0)


@pytest.mark.parametrize(("survivors", "terms"), [(0, [1]), (1, [1, 2])])
def test_crash_loses_a_suffix_of_the_unsynced_records(survivors: int, terms: list[int]) -> None:
    disk, queue, log_store, _ = make_stores()
    log_store.submit(LogRecord(1, [GroupRecord(7, None, 1, entries(1))]))
    queue.run()
    log_store.submit(LogRecord(2, [GroupRecord(7, None, 2, entries(2))]))
    log_store.submit(LogRecord(3, [GroupRecord(7, None, 3, entries(3))]))
    log_store.crash(lambda count: min(count, survivors))
    assert recovered(disk)[7].entries == entries(*terms)


def test_entries_replace_the_tail_and_a_base_resets_the_log() -> None:
    disk, queue, log_store, _ = make_stores()
    log_store.submit(LogRecord(1, [GroupRecord(7, None, 1, entries(1, 1, 1))]))
    log_store.submit(LogRecord(2, [GroupRecord(7, None, 2, entries(2))]))
    queue.run(), queue.run()
    assert recovered(disk)[7].entries == entries(1, 2)
    log_store.submit(LogRecord(3, [GroupRecord(7, None, 11, entries(5), base=(10, 4))]))
    queue.run()
    log = recovered(disk)[7]
    assert (log.base, log.entries) == ((10, 4), entries(5))


def test_compaction_and_destruction_take_effect_with_the_next_sync() -> None:
    disk, queue, log_store, _ = make_stores()
    log_store.submit(LogRecord(1, [GroupRecord(7, None, 1, entries(1, 2, 3))]))
    queue.run()
    log_store.compact(7, 2)
    assert recovered(disk)[7].base == (0, 0)
    log_store.submit(LogRecord(2))
    queue.run()
    assert (recovered(disk)[7].base, recovered(disk)[7].entries) == ((2, 2), entries(3))
    log_store.submit(LogRecord(3, [GroupRecord(7, destroyed=True)]))
    queue.run()
    assert recovered(disk) == {}


def test_batch_becomes_durable_atomically_with_its_index() -> None:
    disk, queue, _, state = make_stores()
    state.put(b"k", b"1", b"x")
    state.put(b"k", b"2", b"y")
    state.commit_batch(7, 4, b"mark")
    state.put(b"k", b"3", b"z")
    state.commit_batch(7, 5, None)
    assert state.load() > 0
    assert (disk.rows, disk.replica_states) == ({}, {})
    assert queue.run() == StateFlushed(((7, 4),))
    assert (disk.rows, disk.replica_states) == ({b"k": ((b"k", b"1", b"x"), (b"k", b"2", b"y"))}, {7: (4, b"mark")})
    assert queue.run() == StateFlushed(((7, 5),))
    assert MemoryStateStore(disk, queue.later, lambda: 0.5).replica_states() == {7: (5, b"mark")}
    assert state.load() == 0


def test_a_deferred_state_that_changes_outside_a_batch_is_found() -> None:
    state = MemoryStateStore(SimDisk(), CallbackQueue().later, lambda: 0.5, memtable_flush_seconds=0.5)
    state.commit_batch(7, 1, iter([b"first", b"second"]).__next__)
    with pytest.raises(AssertionError, match="changed outside a batch"):
        state.flush()


def test_batches_share_a_commit_until_the_timer_or_a_flush() -> None:
    disk, queue = SimDisk(), CallbackQueue()
    state = MemoryStateStore(disk, queue.later, lambda: 0.5, memtable_flush_seconds=0.5)
    state.commit_batch(7, 1, b"m")
    state.commit_batch(8, 1, b"m")
    assert (queue.run(), disk.replica_states) == (None, {}), "the timer only starts the commit"
    state.commit_batch(7, 2, None)
    assert queue.run() == StateFlushed(((7, 1), (8, 1)))
    state.flush()
    state.commit_batch(7, 3, None)
    assert queue.run() is None
    assert queue.run() == StateFlushed(((7, 2),))
    assert len(queue.callbacks) == 1, "the timer of a flushed memtable does not flush a later one"
    state.crash(lambda count: count)
    assert disk.replica_states[7] == (2, b"m"), "the active memtable is lost"


def test_crash_keeps_a_prefix_of_whole_batches() -> None:
    disk, queue, _, state = make_stores()
    for index in range(1, 5):
        state.put(b"k%d" % index, b"", b"x")
        state.commit_batch(7, index, b"m")
        if index == 1:
            queue.run()
    queue.callbacks.clear()
    state.crash(lambda count: 1)
    assert (sorted(disk.rows), disk.replica_states) == ([b"k1", b"k2"], {7: (2, b"m")})


def test_snapshot_export_contains_the_rows_durable_at_its_start() -> None:
    _, queue, _, state = make_stores()
    state.put(b"b", b"", b"durable")
    state.put(b"zz", b"", b"outside")
    state.commit_batch(7, 1, b"m1")
    queue.run()
    state.put(b"c", b"", b"applied only")
    state.commit_batch(7, 2, b"m2")
    state.export_snapshot(3, 7, *SPAN)
    queue.run()
    export = queue.run()
    assert isinstance(export, SnapshotExported)
    assert (export.export_id, export.index, export.replica_state) == (3, 1, b"m1")
    target = MemoryStateStore(SimDisk(), queue.later, lambda: 0.5)
    target.restore(7, export.index, export.replica_state, *SPAN, export.chunks)
    assert list(target.scan(b"", b"zzz")) == [(b"b", b"", b"durable")]


def test_restore_replaces_the_span_in_one_separate_commit() -> None:
    disk, queue, _, state = make_stores()
    source = make_stores()
    source[3].put(b"n", b"", b"new")
    source[3].commit_batch(7, 9, b"m9")
    source[1].run()
    source[3].export_snapshot(1, 7, *SPAN)
    chunks = source[1].run().chunks
    state.put(b"o", b"", b"old")
    state.put(b"zz", b"", b"kept")
    state.commit_batch(8, 1, b"stale")
    state.restore(7, 9, b"m9", *SPAN, chunks, tombstones=[(8, b"tombstone")])
    assert queue.run() == StateFlushed(((8, 1),))
    assert queue.run() == SnapshotRestored(7)
    assert (sorted(disk.rows), disk.replica_states) == ([b"n", b"zz"], {7: (9, b"m9"), 8: (0, b"tombstone")})
    assert state.get(b"o", b"") is None
    assert state.load() == 0


def test_destroyed_group_leaves_a_tombstone() -> None:
    disk, queue, _, state = make_stores()
    state.put(b"k", b"", b"x")
    state.commit_batch(7, 1, b"m")
    state.destroy_group(7, b"tombstone", SPAN)
    assert state.get(b"k", b"") is None
    queue.run(), queue.run()
    assert (disk.rows, disk.replica_states) == ({}, {7: (0, b"tombstone")})


def test_rows_may_not_change_during_a_scan() -> None:
    state = make_stores()[3]
    state.put(b"a", b"", b"1")
    state.put(b"b", b"", b"2")
    scan = state.scan(b"", b"z")
    next(scan)
    state.put(b"c", b"", b"3")
    with pytest.raises(AssertionError, match="rows changed during a scan"):
        next(scan)


class StateStoreModel(RuleBasedStateMachine):
    """Compares the applied rows with a dict, and the rows after a crash with an older copy of that dict."""

    def __init__(self) -> None:
        super().__init__()
        self.disk, self.queue = SimDisk(), CallbackQueue()
        self.state = MemoryStateStore(self.disk, self.queue.later, lambda: 0.5)
        self.rows: dict[tuple[bytes, bytes], bytes] = {}
        self.batches: list[dict[tuple[bytes, bytes], bytes]] = [{}]

    names = st.sampled_from([b"a", b"b", b"c"])

    @rule(prefix=names, suffix=names, value=st.binary(max_size=2))
    def put(self, prefix: bytes, suffix: bytes, value: bytes) -> None:
        self.state.put(prefix, suffix, value)
        self.rows[prefix, suffix] = value

    @rule(prefix=names, suffix=names)
    def delete(self, prefix: bytes, suffix: bytes) -> None:
        self.state.delete(prefix, suffix)
        self.rows.pop((prefix, suffix), None)

    @rule()
    def commit_batch(self) -> None:
        self.batches.append(dict(self.rows))
        self.state.commit_batch(1, len(self.batches) - 1, None)

    @rule()
    def flush(self) -> None:
        if self.queue.callbacks:
            self.queue.run()

    @rule(survivors=st.integers(0, 3))
    def crash(self, survivors: int) -> None:
        self.queue.callbacks.clear()
        self.state.crash(lambda count: min(count, survivors))
        self.state = MemoryStateStore(self.disk, self.queue.later, lambda: 0.5)
        index = self.state.replica_states().get(1, (0, b""))[0]
        del self.batches[index + 1 :]
        self.rows = dict(self.batches[index])

    @rule(prefix=names, suffix=names)
    def read(self, prefix: bytes, suffix: bytes) -> None:
        assert self.state.get(prefix, suffix) == self.rows.get((prefix, suffix))
        assert list(self.state.rows(prefix, suffix)) == sorted(
            (row_suffix, value)
            for (row_prefix, row_suffix), value in self.rows.items()
            if row_prefix == prefix and row_suffix >= suffix
        )

    @invariant()
    def matches_model(self) -> None:
        expected = sorted((prefix, suffix, value) for (prefix, suffix), value in self.rows.items())
        assert list(self.state.scan(b"", b"z")) == expected
        assert list(self.state.first_rows(b"", b"z", reverse=True)) == first_of_each(expected)[::-1]


TestStateStoreModel = StateStoreModel.TestCase
TestStateStoreModel.settings = settings(max_examples=30, stateful_step_count=30, deadline=None)
