"""The catalog's in-memory index of range descriptors.

Successive owners of a key have increasing range versions, even across groups. Of two overlapping descriptors, the one
with the larger range version is therefore newer for every shared key. The index does not write to storage; `update`
returns the rows that the caller must change.
"""

from collections.abc import Iterator
from dataclasses import replace

from sortedcontainers import SortedDict

from argosy.node.base.intern import Interner
from argosy.node.base.records import Record
from argosy.ranges.base.descriptor import RangeDescriptor, ReplicaDescriptor


class RangeEntry(Record):
    """A descriptor, with its group's next free replica id at that time."""

    descriptor: RangeDescriptor
    next_replica_id: int


class IndexUpdate(Record):
    """The entries that an update removed and wrote."""

    removed: tuple[RangeEntry, ...]
    written: tuple[RangeEntry, ...]


class RangeIndex:
    """Range descriptors, indexed by start key and by group id.

    Invariants:

    - Descriptors never overlap.
    - A group has at most one descriptor, whose epoch only increases.
    - A group's next replica id never decreases, although the report of a split or merge derives it from the remaining
      replicas alone.
    """

    def __init__(self) -> None:
        self._by_start: SortedDict[bytes, RangeEntry] = SortedDict()
        self._by_group: dict[int, RangeEntry] = {}
        self._interner = Interner[tuple[ReplicaDescriptor, ...]]()

    def __len__(self) -> int:
        return len(self._by_group)

    def load(self, entry: RangeEntry) -> None:
        """Insert an entry without checking for overlaps."""
        replicas = self._interner.intern(entry.descriptor.replicas)
        start, end = self._intern_bounds(entry.descriptor)
        entry = replace(entry, descriptor=entry.descriptor.replace(start=start, end=end, replicas=replicas))
        self._by_start[start] = entry
        self._by_group[entry.descriptor.group_id] = entry

    def group_ids(self) -> list[int]:
        """Return all group ids in ascending order."""
        return sorted(self._by_group)

    def get(self, group_id: int) -> RangeEntry | None:
        """Return the group's entry, if there is one."""
        return self._by_group.get(group_id)

    def iter_from(self, key: bytes) -> Iterator[RangeEntry]:
        """Yield entries in key order, starting with the range that contains `key` or the first one after it."""
        for start in self._by_start.irange(self._first_start(key)):
            yield self._by_start[start]

    def overlapping(self, start: bytes, end: bytes) -> list[RangeDescriptor]:
        """Return the descriptors that have keys in [start, end)."""
        starts = self._by_start.irange(self._first_start(start), end, inclusive=(True, False))
        return [self._by_start[each].descriptor for each in starts]

    def has_replica_on(self, node: int) -> bool:
        """Return whether any range has a replica on the node."""
        return any(node == each.node for entry in self._by_group.values() for each in entry.descriptor.replicas)

    def left_neighbor(self, entry: RangeEntry) -> RangeEntry | None:
        """Return the range that ends where this one starts, if it is known."""
        start = entry.descriptor.start
        index = self._by_start.bisect_left(start)
        previous: RangeEntry | None = self._by_start.peekitem(index - 1)[1] if index else None
        return previous if previous is not None and previous.descriptor.end == start else None

    def is_newer(self, descriptor: RangeDescriptor) -> bool:
        """Return whether `update` would accept the descriptor."""
        return self._superseded_by(descriptor) is not None

    def update(self, entry: RangeEntry) -> IndexUpdate | None:
        """Insert the entry if it is newer than everything that it overlaps, and otherwise return None.

        An overlapped entry is truncated if it starts earlier, and removed if not.
        """
        descriptor = entry.descriptor
        superseded = self._superseded_by(descriptor)
        if superseded is None:
            return None
        existing = self._by_group.get(descriptor.group_id)
        removed = superseded
        if existing is not None:
            removed = [existing, *superseded]
            entry = replace(entry, next_replica_id=max(existing.next_replica_id, entry.next_replica_id))
        written = [
            replace(older, descriptor=older.descriptor.replace(end=descriptor.start))
            for older in superseded
            if older.descriptor.start < descriptor.start  # the left side of a split keeps its start key
        ]
        written.append(entry)
        overwritten = {(each.descriptor.start, each.descriptor.group_id) for each in written}
        for each in removed:
            if (
                each.descriptor.start,
                each.descriptor.group_id,
            ) not in overwritten:  # otherwise it is replaced in place
                self._remove(each)
        for each in written:
            self.load(each)
        return IndexUpdate(tuple(removed), tuple(written))

    def check(self) -> None:
        """Assert the invariants."""
        end = b""
        for start, entry in self._by_start.items():
            assert start == entry.descriptor.start, "an entry must be indexed under its start key"
            assert end <= start < entry.descriptor.end, "descriptors must not overlap"
            assert self._by_group[entry.descriptor.group_id] is entry, "a group must have exactly one descriptor"
            end = entry.descriptor.end
        assert len(self._by_start) == len(self._by_group), "both indexes must hold the same descriptors"

    def _first_start(self, key: bytes) -> bytes:
        index = self._by_start.bisect_right(key)
        if index:
            start, entry = self._by_start.peekitem(index - 1)
            if entry.descriptor.end > key:
                return bytes(start)
        return key

    def _superseded_by(self, descriptor: RangeDescriptor) -> list[RangeEntry] | None:
        """Return the entries of other groups that the descriptor overlaps, or None unless it is newer than all.

        The descriptor must also be newer than its own group's entry.
        """
        existing = self._by_group.get(descriptor.group_id)
        if existing is not None and descriptor.epoch <= existing.descriptor.epoch:
            return None
        first = self._first_start(descriptor.start)
        starts = self._by_start.irange(first, descriptor.end, inclusive=(True, False))
        superseded = [self._by_start[start] for start in starts if self._by_start[start] is not existing]
        if any(each.descriptor.range_version >= descriptor.range_version for each in superseded):
            return None
        return superseded

    def _intern_bounds(self, descriptor: RangeDescriptor) -> tuple[bytes, bytes]:
        """Return the descriptor's bounds as the objects that its neighbors hold, so that each key is in memory once."""
        start, end = descriptor.start, descriptor.end
        index = self._by_start.bisect_left(start)
        if index:
            before = self._by_start.peekitem(index - 1)[1].descriptor.end
            start = before if before == start else start
        for after in self._by_start.keys()[index : index + 2]:  # the first may be this range's previous entry
            end = after if after == end else end
        return start, end

    def _remove(self, entry: RangeEntry) -> None:
        del self._by_start[entry.descriptor.start]
        del self._by_group[entry.descriptor.group_id]


def min_next_replica_id(descriptor: RangeDescriptor) -> int:
    """Return the lowest next replica id that is consistent with the descriptor."""
    return max((each.replica_id for each in descriptor.replicas), default=0) + 1
