"""What records of a journal's front come to: what one record would have said in their place."""

from collections.abc import Mapping

import pytest

from argosy.node.base.errors import DiskError
from argosy.node.protocol.events import GroupRecord, RecoveredLog
from argosy.node.raft.messages import Entry
from argosy.node.storage.log.batch import LogBatch, encode_group_records


def entries(first: int, count: int, term: int = 1) -> list[Entry]:
    return [Entry(term, 0, b"%d" % index) for index in range(first, first + count)]


def gathered(*records: GroupRecord, cuts: Mapping[int, int] | None = None) -> LogBatch:
    changes = LogBatch(cuts or {})
    for number, record in enumerate(records):
        changes.add_record(2 * number + 2, encode_group_records([record]))
    return changes


def test_all_of_a_row_comes_back() -> None:
    rows = [
        GroupRecord(1, (2, 3, 4), 7, [Entry(1, 0, b""), Entry(2, 2, b"two")], (6, 1)),
        GroupRecord(2, None, 0, [], None, True),
        GroupRecord(3, (1, 0, 0), 0, []),
    ]
    changes = LogBatch({})
    changes.add_record(2, encode_group_records(rows))
    assert changes.items() == rows


def test_entries_replace_those_from_their_first_index_on() -> None:
    changes = gathered(GroupRecord(1, (1, 0, 0), 5, entries(5, 4)), GroupRecord(1, (2, 0, 0), 7, entries(7, 1, 2)))
    assert changes.items() == [GroupRecord(1, (2, 0, 0), 5, [*entries(5, 2), *entries(7, 1, 2)])]
    changes = gathered(GroupRecord(1, (1, 0, 0), 5, entries(5, 4)), GroupRecord(1, None, 4, entries(4, 1, 2)))
    assert changes.items() == [GroupRecord(1, (1, 0, 0), 4, entries(4, 1, 2))]


def test_a_log_that_begins_anew_keeps_its_term_and_vote() -> None:
    changes = gathered(GroupRecord(1, (3, 1, 0), 5, entries(5, 1)), GroupRecord(1, None, 0, [], (9, 2)))
    assert changes.items() == [GroupRecord(1, (3, 1, 0), 0, [], (9, 2))]


def test_a_group_that_comes_back_has_nothing_of_its_former_life() -> None:
    changes = gathered(GroupRecord(1, destroyed=True), GroupRecord(1, None, 1, entries(1, 1)))
    assert changes.items() == [GroupRecord(1, (0, 0, 0), 1, entries(1, 1), (0, 0))]
    former = {1: RecoveredLog((5, 5, 5), (8, 5), entries(9, 2))}
    assert changes.apply_to(former) == {1: RecoveredLog((0, 0, 0), (0, 0), entries(1, 1))}


def test_what_is_cut_is_left_out_and_its_last_term_kept() -> None:
    said = GroupRecord(1, None, 5, entries(5, 3))
    assert gathered(said, cuts={1: 4, 2: 9}).items() == [said]
    assert gathered(said, cuts={1: 5}).items() == [GroupRecord(1, None, 6, entries(6, 2), (5, 1))]
    assert gathered(said, cuts={1: 7}).items() == [GroupRecord(1, None, 8, [], (7, 1))]
    more = GroupRecord(1, None, 8, entries(8, 2))
    assert gathered(said, more, cuts={1: 8}).items() == [GroupRecord(1, None, 9, entries(9, 1), (8, 1))]


def test_missing_entries_are_named() -> None:
    with pytest.raises(DiskError, match="misses entries before 5 of group 1"):
        gathered(GroupRecord(1, None, 5, entries(5, 1))).apply_to({})


@pytest.mark.parametrize(
    "value", [b"", b"?", bytes(3), encode_group_records([GroupRecord(1, None, 1, entries(1, 1))])[:-1]]
)
def test_what_is_no_record_is_named(value: bytes) -> None:
    with pytest.raises(DiskError, match="journal record 6 is foreign"):
        LogBatch({}).add_record(6, value)
