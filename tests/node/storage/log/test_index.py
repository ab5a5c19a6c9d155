"""Model-based tests of the log index: recovery returns the same logs, whichever records were deleted or copied."""

import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, precondition, rule

from argosy.node.base.errors import DiskError
from argosy.node.protocol.events import GroupRecord, RecoveredLog
from argosy.node.raft.messages import Entry
from argosy.node.storage.log import index as index_module
from argosy.node.storage.log.batch import LogBatch, encode_group_records
from argosy.node.storage.log.index import GARBAGE_BYTES_MIN, LogIndex
from argosy.node.storage.log.record import EntryRun, GroupHeader, decode_record, encode_record, record_key

GROUPS = 3
CHECKPOINTS = st.sampled_from([False, False, True])


class FakeLogStore:
    """An in-memory log store. Records stay in a WAL until a checkpoint, which works as in node/storage/log/store.py."""

    def __init__(self, garbage: int = GARBAGE_BYTES_MIN) -> None:
        self.records: dict[int, bytes] = {}
        self.wal: list[tuple[int, bytes]] = []
        self.compactions: dict[int, int] = {}
        self.index = LogIndex(garbage)
        self.number = self.checkpointed = 0

    def submit(self, *groups: GroupRecord, checkpoints: bool = True) -> None:
        self.number += 2
        self.wal.append((self.number, encode_group_records(groups)))
        for each in groups:
            if each.destroyed or each.base is not None:
                self.compactions.pop(each.group_id, None)
        if checkpoints:
            self.checkpoint()

    def checkpoint(self) -> None:
        batch = self.batch()
        self.wal = []
        parts = self.index.plan_checkpoint(batch, self.checkpointed, self.number)
        self.compactions = {}
        for part in parts:
            assert part.number > self.checkpointed
            self.checkpointed = part.number
            self.records[part.number] = part.value
            if part.copies:
                copied = []
                for copy in part.copies:
                    _, runs = decode_record(record_key(copy.source), self.records[copy.source])
                    (run,) = [each for each in runs if (each.group_id, each.sequence) == (copy.group_id, copy.sequence)]
                    copied.append(run.subrange(copy.first, copy.last))
                self.records[part.number + 1] = encode_record(part.number + 1, (), copied)
            for number in part.deletions:
                del self.records[number]
        assert self.checkpointed == self.number

    def batch(self) -> LogBatch:
        batch = LogBatch(self.compactions)
        for number, value in self.wal:
            batch.add_record(number, value)
        return batch

    def recover(self) -> dict[int, RecoveredLog]:
        self.index, self.compactions = LogIndex(), {}
        for number, value in sorted(self.records.items()):
            self.index.load_record(number, len(value), *decode_record(record_key(number), value))
        return self.batch().apply_to(self.index.finish_load())

    def check(self) -> None:
        index = self.index
        assert sorted(index.records) == sorted(self.records)
        assert index.total_bytes == sum(info.size for info in index.records.values())
        assert index.live_bytes == sum(info.bytes_per_entry * info.live_entries for info in index.records.values())
        live = dict.fromkeys(index.records, 0)
        for log in index.logs.values():
            ends = [log.base_index]
            for segment in log.segments or ():
                assert segment.first == ends[-1] + 1, "segments must be contiguous"
                ends.append(segment.last)
                live[segment.record_number] += segment.last - segment.first + 1
            assert log.record_count == sum(log.group_id in info.groups for info in index.records.values())
        assert live == {number: info.live_entries for number, info in index.records.items()}


class LogIndexMachine(RuleBasedStateMachine):
    @initialize(
        garbage=st.sampled_from([0, 200, 1 << 20]),
        deletions=st.sampled_from([1, 2, 64]),
        part=st.sampled_from([1, 300]),
    )
    def set_up(self, garbage: int, deletions: int, part: int) -> None:
        self.patch = pytest.MonkeyPatch()
        self.patch.setattr(index_module, "COPY_BYTES_MIN", 50)
        self.patch.setattr(index_module, "DELETIONS_PER_RECORD", deletions)
        self.patch.setattr(index_module, "RECORD_TARGET_BYTES", part)
        self.store = FakeLogStore(garbage)
        self.model: dict[int, RecoveredLog] = {}
        self.compactions: dict[int, int] = {}
        self.term = 1

    def teardown(self) -> None:
        if hasattr(self, "patch"):
            self.patch.undo()

    def append(self, group: int, back: int, count: int, kind: int) -> GroupRecord:
        log = self.model.setdefault(group, RecoveredLog())
        compact_to = max(self.compactions.get(group, 0), log.base[0])
        last = log.base[0] + len(log.entries)
        first = max(compact_to + 1, last + 1 - back)
        if first <= last:
            self.term += 1  # Only the entries of a newer leader replace existing ones (Raft paper, section 5.3).
        entries = [Entry(self.term, kind, b"%d@%d" % (first + each, self.term)) for each in range(count)]
        del log.entries[first - log.base[0] - 1 :]
        log.entries += entries
        log.hard_state = (self.term, group, compact_to)
        return GroupRecord(group, log.hard_state, first, entries)

    @rule(
        groups=st.lists(st.integers(1, GROUPS), min_size=1, unique=True),
        back=st.sampled_from([0, 0, 0, 1, 2, 5]),
        count=st.integers(1, 5),
        kind=st.integers(0, 2),
        checkpoints=CHECKPOINTS,
    )
    def write(self, groups: list[int], back: int, count: int, kind: int, checkpoints: bool) -> None:
        self.store.submit(*[self.append(group, back, count, kind) for group in groups], checkpoints=checkpoints)

    @rule(group=st.integers(1, GROUPS), checkpoints=CHECKPOINTS)
    def raise_term(self, group: int, checkpoints: bool) -> None:
        self.term += 1
        log = self.model.setdefault(group, RecoveredLog())
        log.hard_state = (self.term, 0, 0)
        self.store.submit(GroupRecord(group, log.hard_state), checkpoints=checkpoints)

    @rule(group=st.integers(1, GROUPS), jump=st.integers(0, 4), count=st.integers(0, 2), checkpoints=CHECKPOINTS)
    def reset_log(self, group: int, jump: int, count: int, checkpoints: bool) -> None:
        log = self.model.setdefault(group, RecoveredLog())
        self.term += 1
        log.base = (log.base[0] + len(log.entries) + jump, self.term)
        log.entries = [Entry(self.term, 0, b"after base")] * count
        log.hard_state = (self.term, 0, log.base[0])
        record = GroupRecord(group, log.hard_state, log.base[0] + 1, list(log.entries), log.base)
        self.store.submit(record, checkpoints=checkpoints)

    @rule(group=st.integers(1, GROUPS), back=st.integers(0, 9))
    def compact_to(self, group: int, back: int) -> None:
        log = self.model.get(group, RecoveredLog())
        index = log.base[0] + len(log.entries) - back
        self.store.compactions[group] = index
        self.compactions[group] = max(self.compactions.get(group, 0), index)

    @rule(group=st.integers(1, GROUPS), checkpoints=CHECKPOINTS)
    def destroy(self, group: int, checkpoints: bool) -> None:
        self.model.pop(group, None)
        self.compactions.pop(group, None)
        self.store.submit(GroupRecord(group, destroyed=True), checkpoints=checkpoints)

    @precondition(lambda self: hasattr(self, "store"))
    @invariant()
    def recovery_matches_model(self) -> None:
        self.store.check()
        reopened = FakeLogStore()
        reopened.records, reopened.wal = self.store.records, self.store.wal
        self.compare(reopened.recover())
        reopened.check()

    @rule()
    def restart(self) -> None:
        for group, log in self.store.recover().items():
            self.model[group] = log
            self.compactions.pop(group, None)

    def compare(self, recovered: dict[int, RecoveredLog]) -> None:
        assert sorted(recovered) == sorted(self.model)
        for group, log in recovered.items():
            expected = self.model[group]
            end = expected.base[0] + len(expected.entries)
            assert log.hard_state == expected.hard_state
            assert expected.base[0] <= log.base[0] <= max(self.compactions.get(group, 0), expected.base[0])
            assert log.base[0] + len(log.entries) == end
            skipped = log.base[0] - expected.base[0]
            assert log.entries == expected.entries[skipped:]
            if skipped:
                assert log.base[1] == expected.entries[skipped - 1].term


LogIndexMachine.TestCase.settings = settings(max_examples=60, stateful_step_count=30, deadline=None)
TestIndex = LogIndexMachine.TestCase


def entries(first: int, count: int) -> list[Entry]:
    return [Entry(1, 0, b"x" * 100 + b"%d" % (first + each)) for each in range(count)]


def test_record_without_live_data_is_deleted() -> None:
    store = FakeLogStore()
    store.submit(GroupRecord(1, (1, 0, 0), 1, entries(1, 4)))
    store.submit(GroupRecord(1, (1, 0, 4), 5, entries(5, 4)))
    store.index.compact(1, 4)
    store.submit(GroupRecord(1, None, 9, entries(9, 1)))
    assert sorted(store.records) == [4, 6]
    assert store.recover()[1] == RecoveredLog((1, 0, 4), (4, 1), entries(5, 5))


def test_dead_record_of_idle_group_is_deleted_by_another_write() -> None:
    store = FakeLogStore()
    store.submit(GroupRecord(1, (1, 0, 0), 1, entries(1, 4)))
    store.submit(GroupRecord(1, (1, 0, 4)))
    store.index.compact(1, 4)
    store.submit(GroupRecord(2, (1, 0, 0), 1, entries(1, 1)))
    assert sorted(store.records) == [4, 6] or sorted(store.records) == [6]
    assert store.recover()[1] == RecoveredLog((1, 0, 4), (4, 1), [])


def test_fully_compacted_group_keeps_no_segments() -> None:
    store = FakeLogStore()
    store.submit(GroupRecord(1, (1, 0, 0), 1, entries(1, 4)))
    store.index.compact(1, 4)
    assert store.index.logs[1].segments is None
    assert (store.index.records[2].groups, store.index.records[2].segments) == ((1,), [])


def test_truncated_entries_stay_gone_after_their_replacement_is_deleted() -> None:
    store = FakeLogStore()
    # Group 2 keeps the first record alive. Group 1's entries in it are replaced by a record that is then compacted and
    # deleted.
    store.submit(GroupRecord(1, (1, 0, 0), 1, entries(1, 9)), GroupRecord(2, (1, 0, 0), 1, entries(1, 1)))
    store.submit(GroupRecord(1, (2, 0, 0), 3, [Entry(2, 0, b"new")]))
    store.submit(GroupRecord(1, (2, 0, 0)))
    store.index.compact(1, 3)
    store.submit(GroupRecord(2, (1, 0, 1)))
    assert 2 in store.records
    assert 4 not in store.records
    assert store.recover()[1] == RecoveredLog((2, 0, 0), (3, 2), [])


def test_live_entries_of_slow_group_are_copied_to_free_records() -> None:
    store = FakeLogStore(10_000)
    for step in range(200):
        groups = [GroupRecord(1, None, 10 * step + 1, entries(10 * step + 1, 10))]
        if step < 20:
            groups.append(GroupRecord(2, (1, 0, 0), step + 1, entries(step + 1, 1)))
        store.submit(*groups)
        store.compactions[1] = 10 * step
    size = sum(map(len, store.records.values()))
    assert size <= 2 * store.index.live_bytes + 10_000 + 3000
    assert store.recover()[2].entries == entries(1, 20)
    store.check()


def test_destroyed_group_leaves_nothing_behind() -> None:
    store = FakeLogStore()
    store.submit(GroupRecord(1, (1, 0, 0), 1, entries(1, 3)), GroupRecord(2, (1, 0, 0)))
    store.submit(GroupRecord(1, destroyed=True))
    assert 1 not in store.recover()
    for _ in range(3):
        store.submit(GroupRecord(2, (1, 0, 0)))
    assert 1 not in store.index.logs
    store.submit(GroupRecord(1, (7, 0, 0), 1, entries(1, 1)))
    assert store.recover()[1] == RecoveredLog((7, 0, 0), (0, 0), entries(1, 1))


def test_submitting_entries_after_a_gap_fails_an_assertion() -> None:
    store = FakeLogStore()
    store.submit(GroupRecord(1, None, 1, entries(1, 1)))
    with pytest.raises(AssertionError, match="do not follow"):
        store.submit(GroupRecord(1, None, 3, entries(3, 1)))


def test_missing_record_is_detected_at_load() -> None:
    index = LogIndex()
    index.load_record(2, 1, [GroupHeader(1, 5, 1, 1, 0, 0, 0, 0, False)], [EntryRun(1, 4, 3, 1, b"\0", (b"x",))])
    with pytest.raises(DiskError, match="group 1 is missing entries 1 to 2"):
        index.finish_load()


def test_entries_without_a_header_are_detected_at_load() -> None:
    index = LogIndex()
    index.load_record(2, 1, [], [EntryRun(1, 4, 1, 1, b"\0", (b"x",))])
    with pytest.raises(DiskError, match="group 1"):
        index.finish_load()


def test_entry_terms_and_kinds_round_trip() -> None:
    mixed = [Entry(1, 1, b""), Entry(1, 0, b"a"), Entry(3, 2, b"b")]
    store = FakeLogStore()
    store.submit(GroupRecord(1, (3, 0, 0), 1, mixed))
    store.index.compact(1, 1)
    assert store.recover()[1].entries == mixed
    store.index.compact(1, 2)
    log = store.index.logs[1]
    assert (log.base_index, log.base_term) == (2, 1)
