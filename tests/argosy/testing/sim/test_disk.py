"""The simulated disk: what is durable, what a crash loses, and that it agrees with a dict."""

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

SPAN = (b"a", b"z")


class Queue:
    """Acts in the order in which they were asked for, run one at a time by the test."""

    def __init__(self) -> None:
        self.acts: list[Callable[[], Any]] = []

    def later(self, seconds: float, act: Callable[[], Any]) -> None:
        assert seconds == 0.5
        self.acts.append(act)

    def run(self) -> Any:
        return self.acts.pop(0)()


def entries(*terms: int) -> list[Entry]:
    return [Entry(term, 0, b"e%d" % term) for term in terms]


def make() -> tuple[SimDisk, Queue, MemoryLogStore, MemoryStateStore]:
    disk, queue = SimDisk(), Queue()
    return disk, queue, MemoryLogStore(disk, queue.later, lambda: 0.5), MemoryStateStore(disk, queue.later, lambda: 0.5)


def recovered(disk: SimDisk) -> Any:
    return MemoryLogStore(disk, Queue().later, lambda: 0.5).recover()


def nothing(count: int) -> int:
    return 0


def test_a_record_is_durable_once_it_is_synced() -> None:
    disk, queue, journal, _ = make()
    journal.submit(LogRecord(1, [GroupRecord(7, (1, 2, 0), 1, entries(1, 1))]))
    assert not recovered(disk)
    assert queue.run() == LogSynced(1)
    log = recovered(disk)[7]
    assert (log.hard_state, log.base, log.entries) == ((1, 2, 0), (0, 0), entries(1, 1))


def test_records_submitted_during_a_sync_gather_for_the_next_one() -> None:
    disk, queue, journal, _ = make()
    for sequence in (1, 2, 3):
        journal.submit(LogRecord(sequence, [GroupRecord(7, (sequence, 0, 0))]))
    assert len(queue.acts) == 1
    assert queue.run() == LogSynced(1)
    assert recovered(disk)[7].hard_state == (1, 0, 0)
    assert queue.run() == LogSynced(3)
    assert recovered(disk)[7].hard_state == (3, 0, 0)


@pytest.mark.parametrize(("survivors", "terms"), [(0, [1]), (1, [1, 2])])
def test_a_crash_loses_a_suffix_of_what_was_on_its_way(survivors: int, terms: list[int]) -> None:
    disk, queue, journal, _ = make()
    journal.submit(LogRecord(1, [GroupRecord(7, None, 1, entries(1))]))
    queue.run()
    journal.submit(LogRecord(2, [GroupRecord(7, None, 2, entries(2))]))
    journal.submit(LogRecord(3, [GroupRecord(7, None, 3, entries(3))]))
    journal.crash(lambda count: min(count, survivors))
    assert recovered(disk)[7].entries == entries(*terms)


def test_entries_replace_the_tail_and_a_base_begins_the_log_anew() -> None:
    disk, queue, journal, _ = make()
    journal.submit(LogRecord(1, [GroupRecord(7, None, 1, entries(1, 1, 1))]))
    journal.submit(LogRecord(2, [GroupRecord(7, None, 2, entries(2))]))
    queue.run(), queue.run()
    assert recovered(disk)[7].entries == entries(1, 2)
    journal.submit(LogRecord(3, [GroupRecord(7, None, 11, entries(5), base=(10, 4))]))
    queue.run()
    log = recovered(disk)[7]
    assert (log.base, log.entries) == ((10, 4), entries(5))


def test_a_cut_goes_with_the_next_sync_and_a_group_that_is_gone_leaves_nothing() -> None:
    disk, queue, journal, _ = make()
    journal.submit(LogRecord(1, [GroupRecord(7, None, 1, entries(1, 2, 3))]))
    queue.run()
    journal.compact(7, 2)
    assert recovered(disk)[7].base == (0, 0)
    journal.submit(LogRecord(2))
    queue.run()
    assert (recovered(disk)[7].base, recovered(disk)[7].entries) == ((2, 2), entries(3))
    journal.submit(LogRecord(3, [GroupRecord(7, destroyed=True)]))
    queue.run()
    assert recovered(disk) == {}


def test_a_sealed_batch_becomes_durable_whole_and_with_its_index() -> None:
    disk, queue, _, state = make()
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


def test_batches_gather_for_one_commit_until_their_time_has_come_or_somebody_flushes() -> None:
    disk, queue = SimDisk(), Queue()
    state = MemoryStateStore(disk, queue.later, lambda: 0.5, memtable_flush_seconds=0.5)
    state.commit_batch(7, 1, b"m")
    state.commit_batch(8, 1, b"m")
    assert (queue.run(), disk.replica_states) == (None, {}), "the commit only begins"
    state.commit_batch(7, 2, None)
    assert queue.run() == StateFlushed(((7, 1), (8, 1)))
    state.flush()
    state.commit_batch(7, 3, None)
    assert queue.run() is None
    assert queue.run() == StateFlushed(((7, 2),))
    assert len(queue.acts) == 1, "the time of what was flushed ends no later generation"
    state.crash(lambda count: count)
    assert disk.replica_states[7] == (2, b"m"), "what is only gathered is lost"


def test_a_crash_leaves_whole_batches_in_order() -> None:
    disk, queue, _, state = make()
    for index in range(1, 5):
        state.put(b"k%d" % index, b"", b"x")
        state.commit_batch(7, index, b"m")
        if index == 1:
            queue.run()
    queue.acts.clear()
    state.crash(lambda count: 1)
    assert (sorted(disk.rows), disk.replica_states) == ([b"k1", b"k2"], {7: (2, b"m")})


def test_a_dump_is_what_was_durable_when_it_was_asked_for() -> None:
    _, queue, _, state = make()
    state.put(b"b", b"", b"durable")
    state.put(b"zz", b"", b"outside")
    state.commit_batch(7, 1, b"m1")
    queue.run()
    state.put(b"c", b"", b"applied only")
    state.commit_batch(7, 2, b"m2")
    state.export_snapshot(3, 7, *SPAN)
    queue.run()
    dumped = queue.run()
    assert isinstance(dumped, SnapshotExported)
    assert (dumped.export_id, dumped.index, dumped.replica_state) == (3, 1, b"m1")
    target = MemoryStateStore(SimDisk(), queue.later, lambda: 0.5)
    target.restore(7, dumped.index, dumped.replica_state, *SPAN, dumped.chunks)
    assert list(target.scan(b"", b"zzz")) == [(b"b", b"", b"durable")]


def test_a_restore_replaces_the_span_in_one_commit_and_answers_alone() -> None:
    disk, queue, _, state = make()
    source = make()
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


def test_what_is_forgotten_leaves_a_tombstone() -> None:
    disk, queue, _, state = make()
    state.put(b"k", b"", b"x")
    state.commit_batch(7, 1, b"m")
    state.destroy_group(7, b"tombstone", SPAN)
    assert state.get(b"k", b"") is None
    queue.run(), queue.run()
    assert (disk.rows, disk.replica_states) == ({}, {7: (0, b"tombstone")})


def test_rows_may_not_change_under_a_scan() -> None:
    state = make()[3]
    state.put(b"a", b"", b"1")
    state.put(b"b", b"", b"2")
    walk = state.scan(b"", b"z")
    next(walk)
    state.put(b"c", b"", b"3")
    with pytest.raises(AssertionError, match="rows changed while a scan"):
        next(walk)


class AgreesWithADict(RuleBasedStateMachine):
    """Applied rows against a dict, and after each crash the durable rows against an older copy of it."""

    def __init__(self) -> None:
        super().__init__()
        self.disk, self.queue = SimDisk(), Queue()
        self.state = MemoryStateStore(self.disk, self.queue.later, lambda: 0.5)
        self.rows: dict[tuple[bytes, bytes], bytes] = {}
        self.sealed: list[dict[tuple[bytes, bytes], bytes]] = [{}]

    names = st.sampled_from([b"a", b"b", b"c"])

    @rule(head=names, tail=names, value=st.binary(max_size=2))
    def put(self, head: bytes, tail: bytes, value: bytes) -> None:
        self.state.put(head, tail, value)
        self.rows[head, tail] = value

    @rule(head=names, tail=names)
    def delete(self, head: bytes, tail: bytes) -> None:
        self.state.delete(head, tail)
        self.rows.pop((head, tail), None)

    @rule()
    def seal(self) -> None:
        self.sealed.append(dict(self.rows))
        self.state.commit_batch(1, len(self.sealed) - 1, None)

    @rule()
    def flush(self) -> None:
        if self.queue.acts:
            self.queue.run()

    @rule(survivors=st.integers(0, 3))
    def crash(self, survivors: int) -> None:
        self.queue.acts.clear()
        self.state.crash(lambda count: min(count, survivors))
        self.state = MemoryStateStore(self.disk, self.queue.later, lambda: 0.5)
        index = self.state.replica_states().get(1, (0, b""))[0]
        del self.sealed[index + 1 :]
        self.rows = dict(self.sealed[index])

    @rule(head=names, tail=names)
    def read(self, head: bytes, tail: bytes) -> None:
        assert self.state.get(head, tail) == self.rows.get((head, tail))
        assert list(self.state.rows(head, tail)) == sorted(
            (at, value) for (of, at), value in self.rows.items() if of == head and at >= tail
        )

    @invariant()
    def agrees(self) -> None:
        expected = sorted((head, tail, value) for (head, tail), value in self.rows.items())
        assert list(self.state.scan(b"", b"z")) == expected
        assert list(self.state.scan(b"", b"z", reverse=True)) == sorted(expected, key=lambda row: (-row[0][0], row[1]))


TestAgreesWithADict = AgreesWithADict.TestCase
TestAgreesWithADict.settings = settings(max_examples=30, stateful_step_count=30, deadline=None)
