"""The encoding of WAL records, and the merging of many of them for a checkpoint or for recovery."""

from collections.abc import Mapping, Sequence
from typing import Final

from argosy.node.base.codec import encode, typed_decoder
from argosy.node.base.errors import RECOVERY_ADVICE, DiskError, Malformed
from argosy.node.protocol.events import GroupRecord, RecoveredLog
from argosy.node.raft.messages import Entry

_EMPTY_HARD_STATE: Final = (0, 0, 0)
# The type lists the fields of `GroupRecord` in order.
_decode_group_records: Final = typed_decoder(
    list[tuple[int, tuple[int, int, int] | None, int, list[Entry], tuple[int, int] | None, bool]]
)


def encode_group_records(groups: Sequence[GroupRecord]) -> bytes:
    """Return the bytes of a WAL record."""
    return encode(groups)


class LogBatch:
    """The net effect of a sequence of WAL records.

    1. Each group has one item, which owns its list of entries.
    2. An item that has a base or is `destroyed` replaces all earlier entries of its group.
    3. A group in `compactions` needs no entry at or below the given index, and `items` omits those entries.
    """

    def __init__(self, compactions: Mapping[int, int]) -> None:
        self.compactions = compactions
        self._items: dict[int, GroupRecord] = {}

    def add_record(self, number: int, value: bytes) -> None:
        """Merge the next record into the batch. Raises `DiskError` if it cannot be decoded."""
        try:
            for fields in _decode_group_records(value):
                self._merge(GroupRecord(*fields))
        except Malformed as error:
            raise DiskError(f"Raft log record {number} is invalid: {error!r}; {RECOVERY_ADVICE}") from error

    def _merge(self, item: GroupRecord) -> None:
        previous = self._items.get(item.group_id)
        if previous is None or item.destroyed:
            self._items[item.group_id] = item
        elif previous.destroyed:  # The group has a new replica on this node, which starts with an empty log.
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
        """Return the merged item of each group, without the compacted entries."""
        for group_id, index in self.compactions.items():
            if group_id in self._items:
                _compact(self._items[group_id], index)
        return list(self._items.values())

    def apply_to(self, logs: Mapping[int, RecoveredLog]) -> dict[int, RecoveredLog]:
        """Return `logs` with this batch applied, reusing their objects. Raises `DiskError` if entries are missing."""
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
                    raise DiskError(
                        f"the Raft log of group {item.group_id} is missing entries before index {item.first_index}"
                    )
                log.entries[keep_count:] = item.entries
            result[item.group_id] = log
        return dict(sorted(result.items()))


def _append_entries(item: GroupRecord, later: GroupRecord) -> None:
    """Append the entries of `later`, replacing everything from their first index on (Raft paper, section 5.3)."""
    assert isinstance(item.entries, list), "each item must own its list of entries"
    keep_count = later.first_index - item.first_index
    if not item.entries or keep_count <= 0:
        item.first_index, item.entries = later.first_index, later.entries
        return
    if keep_count > len(item.entries):
        raise Malformed(f"the entries of group {item.group_id} at index {later.first_index} leave a gap in its log")
    item.entries[keep_count:] = later.entries


def _compact(item: GroupRecord, index: int) -> None:
    """Drop an item's entries up to `index`. The last dropped entry becomes the item's base."""
    count = min(index - item.first_index + 1, len(item.entries))
    if count > 0:
        item.base = item.first_index + count - 1, item.entries[count - 1].term
        item.first_index, item.entries = item.first_index + count, item.entries[count:]
