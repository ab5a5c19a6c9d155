"""What records say of groups: as bytes, and what many of them come to.

Owns the form in which the journal's front holds a record, and `Changes`, into which such records are gathered before
they go on into the journal's environment. Does not own files (node/storage/log/wal.py) nor what becomes of the sum
(node/storage/log/index.py). Read next: node/storage/log/store.py.
"""

from collections.abc import Mapping, Sequence
from typing import Final

from argosy.node.base.codec import encode, typed_decoder
from argosy.node.base.errors import RECOVERY_ADVICE, DiskError, Malformed
from argosy.node.protocol.events import GroupRecord, RecoveredLog
from argosy.node.raft.messages import Entry

_EMPTY_HARD_STATE: Final = (0, 0, 0)
# The fields of a GroupRecord, in their order.
_decode_group_records: Final = typed_decoder(
    list[tuple[int, tuple[int, int, int] | None, int, list[Entry], tuple[int, int] | None, bool]]
)


def encode_group_records(groups: Sequence[GroupRecord]) -> bytes:
    """The bytes of a record."""
    return encode(groups)


class LogBatch:
    """What records said of each group, one after the other, as one record would say it.

    1. Of each group there is one row, whose entries are its own list.
    2. A row that has a base or an end leaves nothing of what was said of the group before.
    3. A group in `cuts` needs no entry at or below that index, and of what it needs not nothing stays.
    """

    def __init__(self, compactions: Mapping[int, int]) -> None:
        self.compactions = compactions
        self._items: dict[int, GroupRecord] = {}

    def add_record(self, number: int, value: bytes) -> None:
        """The next record. Raises `DiskError` if it is none."""
        try:
            for fields in _decode_group_records(value):
                self._merge(GroupRecord(*fields))
        except Malformed as error:
            raise DiskError(f"journal record {number} is foreign: {error!r}; {RECOVERY_ADVICE}") from error

    def _merge(self, item: GroupRecord) -> None:
        previous = self._items.get(item.group_id)
        if previous is None or item.destroyed:
            self._items[item.group_id] = item
        elif previous.destroyed:  # the group has come back, and begins anew
            item.hard_state, item.base = item.hard_state or _EMPTY_HARD_STATE, item.base or (0, 0)
            self._items[item.group_id] = item
        elif item.base is not None:
            item.hard_state = item.hard_state or previous.hard_state
            self._items[item.group_id] = item
        else:
            previous.hard_state = item.hard_state or previous.hard_state
            if item.entries:
                _append_entries(previous, item)

    def items(self) -> list[GroupRecord]:
        """All of it."""
        for group_id, index in self.compactions.items():
            if group_id in self._items:
                _compact(self._items[group_id], index)
        return list(self._items.values())

    def apply_to(self, logs: Mapping[int, RecoveredLog]) -> dict[int, RecoveredLog]:
        """Logs as they were before, and then as they are with it. Raises `DiskError` if entries are missing."""
        result = dict(logs)
        for item in self.items():
            log = result.pop(item.group_id, None) or RecoveredLog()
            if item.destroyed:
                continue
            if item.base is not None:
                log = RecoveredLog(log.hard_state, item.base)
            if item.hard_state is not None:
                log.hard_state = item.hard_state
            if item.entries:
                keep_count = item.first_index - log.base[0] - 1
                if not 0 <= keep_count <= len(log.entries):
                    raise DiskError(f"the journal misses entries before {item.first_index} of group {item.group_id}")
                log.entries[keep_count:] = item.entries
            result[item.group_id] = log
        return dict(sorted(result.items()))


def _append_entries(item: GroupRecord, later: GroupRecord) -> None:
    """Entries replace everything from their first index on (paper 5.3)."""
    assert isinstance(item.entries, list), "each row has a list of its own"
    keep_count = later.first_index - item.first_index
    if not item.entries or keep_count <= 0:
        item.first_index, item.entries = later.first_index, later.entries
        return
    if keep_count > len(item.entries):
        raise Malformed(f"entries of group {item.group_id} do not follow its log at {later.first_index}")
    item.entries[keep_count:] = later.entries


def _compact(item: GroupRecord, index: int) -> None:
    """Of what is cut off, the last position stays, as the base of the rest."""
    count = min(index - item.first_index + 1, len(item.entries))
    if count > 0:
        item.base = item.first_index + count - 1, item.entries[count - 1].term
        item.first_index, item.entries = item.first_index + count, item.entries[count:]
