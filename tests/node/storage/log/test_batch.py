"""A `LogBatch` merges WAL records into the one record that has the same effect."""

from collections.abc import Mapping

import pytest

from argosy.node.base.errors import DiskError
from argosy.node.protocol.events import GroupRecord, RecoveredLog
from argosy.node.raft.messages import Entry
from argosy.node.storage.log.batch import LogBatch, encode_group_records


def entries(first: int, count: int, term: int = 1) -> list[Entry]:
    return [Entry(term, 0, b"%d" % index) for index in range(first, first + count)]


def batch_of(*records: GroupRecord, compactions: Mapping[int, int] | None = None) -> LogBatch:
    batch = LogBatch(compactions or {})
    for number, record in enumerate(records):
        batch.add_record(2 * number + 2, encode_group_records([record]))
    return batch


def test_every_field_of_a_group_record_round_trips() -> None:
    items = [
        GroupRecord(1, (2, 3, 4), 7, [Entry(1, 0, b""), Entry(2, 2, b"two")], (6, 1)),
        GroupRecord(2, None, 0, [], None, True),
        GroupRecord(3, (1, 0, 0), 0, []),
    ]
    batch = LogBatch({})
    batch.add_record(2, encode_group_records(items))
    assert batch.items() == items


def test_later_entries_replace_the_log_from_their_first_index() -> None:
    batch = batch_of(GroupRecord(1, (1, 0, 0), 5, entries(5, 4)), GroupRecord(1, (2, 0, 0), 7, entries(7, 1, 2)))
    assert batch.items() == [GroupRecord(1, (2, 0, 0), 5, [*entries(5, 2), *entries(7, 1, 2)])]
    batch = batch_of(GroupRecord(1, (1, 0, 0), 5, entries(5, 4)), GroupRecord(1, None, 4, entries(4, 1, 2)))
    assert batch.items() == [GroupRecord(1, (1, 0, 0), 4, entries(4, 1, 2))]


def test_log_reset_keeps_the_term_and_vote() -> None:
    batch = batch_of(GroupRecord(1, (3, 1, 0), 5, entries(5, 1)), GroupRecord(1, None, 0, [], (9, 2)))
    assert batch.items() == [GroupRecord(1, (3, 1, 0), 0, [], (9, 2))]


def test_recreated_group_keeps_nothing_of_the_destroyed_one() -> None:
    batch = batch_of(GroupRecord(1, destroyed=True), GroupRecord(1, None, 1, entries(1, 1)))
    assert batch.items() == [GroupRecord(1, (0, 0, 0), 1, entries(1, 1), (0, 0))]
    old_logs = {1: RecoveredLog((5, 5, 5), (8, 5), entries(9, 2))}
    assert batch.apply_to(old_logs) == {1: RecoveredLog((0, 0, 0), (0, 0), entries(1, 1))}


def test_compaction_drops_entries_and_keeps_their_last_term() -> None:
    record = GroupRecord(1, None, 5, entries(5, 3))
    assert batch_of(record, compactions={1: 4, 2: 9}).items() == [record]
    assert batch_of(record, compactions={1: 5}).items() == [GroupRecord(1, None, 6, entries(6, 2), (5, 1))]
    assert batch_of(record, compactions={1: 7}).items() == [GroupRecord(1, None, 8, [], (7, 1))]
    more = GroupRecord(1, None, 8, entries(8, 2))
    assert batch_of(record, more, compactions={1: 8}).items() == [GroupRecord(1, None, 9, entries(9, 1), (8, 1))]


def test_missing_entries_are_reported() -> None:
    with pytest.raises(DiskError, match="group 1 is missing entries before index 5"):
        batch_of(GroupRecord(1, None, 5, entries(5, 1))).apply_to({})


@pytest.mark.parametrize(
    "value", [b"", b"?", bytes(3), encode_group_records([GroupRecord(1, None, 1, entries(1, 1))])[:-1]]
)
def test_invalid_record_is_reported(value: bytes) -> None:
    with pytest.raises(DiskError, match="Raft log record 6 is invalid"):
        LogBatch({}).add_record(6, value)
