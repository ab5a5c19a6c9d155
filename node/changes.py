"""What records say of groups: as bytes, and what many of them come to.

Owns the form in which the journal's front holds a record, and `Changes`, into which such records are gathered before
they go on into the journal's environment. Does not own files (node/front.py) nor what becomes of the sum
(node/journal_index.py). Read next: node/journal.py.
"""

from collections.abc import Mapping, Sequence
from typing import Final

from node.codec import encode, reader
from node.errors import RECOVER, DiskError, Malformed
from node.ports import GroupRecord, Recovered
from node.raft.messages import Entry

_NOTHING: Final = (0, 0, 0)
# The fields of a GroupRecord, in their order.
_read: Final = reader(list[tuple[int, tuple[int, int, int] | None, int, list[Entry], tuple[int, int] | None, bool]])


def encode_changes(groups: Sequence[GroupRecord]) -> bytes:
    """The bytes of a record."""
    return encode(groups)


class Changes:
    """What records said of each group, one after the other, as one record would say it.

    1. Of each group there is one row, whose entries are its own list.
    2. A row that has a base or an end leaves nothing of what was said of the group before.
    3. A group in `cuts` needs no entry at or below that index, and of what it needs not nothing stays.
    """

    def __init__(self, cuts: Mapping[int, int]) -> None:
        self.cuts = cuts
        self._rows: dict[int, GroupRecord] = {}

    def take(self, number: int, value: bytes) -> None:
        """The next record. Raises `DiskError` if it is none."""
        try:
            for fields in _read(value):
                self._take(GroupRecord(*fields))
        except Malformed as error:
            raise DiskError(f"journal record {number} is foreign: {error!r}; {RECOVER}") from error

    def _take(self, row: GroupRecord) -> None:
        before = self._rows.get(row.group)
        if before is None or row.gone:
            self._rows[row.group] = row
        elif before.gone:  # the group has come back, and begins anew
            row.hard, row.base = row.hard or _NOTHING, row.base or (0, 0)
            self._rows[row.group] = row
        elif row.base is not None:
            row.hard = row.hard or before.hard
            self._rows[row.group] = row
        else:
            before.hard = row.hard or before.hard
            if row.entries:
                _append(before, row)

    def rows(self) -> list[GroupRecord]:
        """All of it."""
        for group, index in self.cuts.items():
            if group in self._rows:
                _cut(self._rows[group], index)
        return list(self._rows.values())

    def upon(self, logs: Mapping[int, Recovered]) -> dict[int, Recovered]:
        """Logs as they were before, and then as they are with it. Raises `DiskError` if entries are missing."""
        found = dict(logs)
        for row in self.rows():
            log = found.pop(row.group, None) or Recovered()
            if row.gone:
                continue
            if row.base is not None:
                log = Recovered(log.hard, row.base)
            if row.hard is not None:
                log.hard = row.hard
            if row.entries:
                kept = row.first - log.base[0] - 1
                if not 0 <= kept <= len(log.entries):
                    raise DiskError(f"the journal misses entries before {row.first} of group {row.group}")
                log.entries[kept:] = row.entries
            found[row.group] = log
        return dict(sorted(found.items()))


def _append(row: GroupRecord, more: GroupRecord) -> None:
    """Entries replace everything from their first index on (paper 5.3)."""
    assert isinstance(row.entries, list), "each row has a list of its own"
    kept = more.first - row.first
    if not row.entries or kept <= 0:
        row.first, row.entries = more.first, more.entries
        return
    if kept > len(row.entries):
        raise Malformed(f"entries of group {row.group} do not follow its log at {more.first}")
    row.entries[kept:] = more.entries


def _cut(row: GroupRecord, index: int) -> None:
    """Of what is cut off, the last position stays, as the base of the rest."""
    count = min(index - row.first + 1, len(row.entries))
    if count > 0:
        row.base = row.first + count - 1, row.entries[count - 1].term
        row.first, row.entries = row.first + count, row.entries[count:]
