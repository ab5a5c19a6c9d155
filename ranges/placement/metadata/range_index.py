"""The catalog's map from keys to ranges: the descriptors in memory, and the rule by which a newer one is taken.

Owns the order of descriptors and that they never overlap. Does not own rows on disk: `take` says which to change.
Every key's owners follow each other by span version, whichever groups they are: so of two descriptors that
overlap, the one with the larger span version is newer for each shared key. Read next: ranges/placement/catalog/state_machine.py.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace

from sortedcontainers import SortedDict

from argosy.node.base.intern import Interner
from argosy.ranges.base.descriptor import RangeDescriptor, ReplicaDescriptor


@dataclass(frozen=True, slots=True)
class RangeEntry:
    """A descriptor and the next free replica id of its group when it was current."""

    descriptor: RangeDescriptor
    next_replica_id: int


@dataclass(frozen=True, slots=True)
class IndexUpdate:
    """What taking a descriptor did: rows by start key to remove, and rows to write."""

    removed: tuple[RangeEntry, ...]
    written: tuple[RangeEntry, ...]


class RangeIndex:
    """Descriptors by start key and by group.

    1. They never overlap.
    2. A group has at most one; its epoch only grows while it is known, and its next replica id never falls, though who
       tells of a split or a merge knows only the ids of those who are left.
    """

    def __init__(self) -> None:
        self._by_start: SortedDict[bytes, RangeEntry] = SortedDict()
        self._by_group: dict[int, RangeEntry] = {}
        self._interner = Interner[tuple[ReplicaDescriptor, ...]]()

    def __len__(self) -> int:
        return len(self._by_group)

    def load(self, entry: RangeEntry) -> None:
        """Take a row in as it is."""
        replicas = self._interner.intern(entry.descriptor.replicas)
        start, end = self._intern_bounds(entry.descriptor)
        entry = replace(entry, descriptor=entry.descriptor.replace(start=start, end=end, replicas=replicas))
        self._by_start[start] = entry
        self._by_group[entry.descriptor.group_id] = entry

    def group_ids(self) -> list[int]:
        """Every group, by id."""
        return sorted(self._by_group)

    def get(self, group_id: int) -> RangeEntry | None:
        """The group's descriptor, if there is one."""
        return self._by_group.get(group_id)

    def iter_from(self, key: bytes) -> Iterator[RangeEntry]:
        """The range that holds `key`, or the first one after it, and all that follow."""
        for start in self._by_start.irange(self._first_start(key)):
            yield self._by_start[start]

    def has_replica_on(self, node: int) -> bool:
        """Whether a range has a replica on this node."""
        return any(node == each.node for entry in self._by_group.values() for each in entry.descriptor.replicas)

    def left_neighbor(self, entry: RangeEntry) -> RangeEntry | None:
        """The range that ends where this one begins, if it is known."""
        start = entry.descriptor.start
        index = self._by_start.bisect_left(start)
        found: RangeEntry | None = self._by_start.peekitem(index - 1)[1] if index else None
        return found if found is not None and found.descriptor.end == start else None

    def is_newer(self, descriptor: RangeDescriptor) -> bool:
        """Whether `take` would take it."""
        return self._superseded_by(descriptor) is not None

    def update(self, entry: RangeEntry) -> IndexUpdate | None:
        """Take a descriptor if it is news. What it overlaps is older: clipped if it begins before, else dropped."""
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
            if older.descriptor.start < descriptor.start  # a split leaves the left side where it was
        ]
        written.append(entry)
        stay = {(each.descriptor.start, each.descriptor.group_id) for each in written}
        for each in removed:
            if (each.descriptor.start, each.descriptor.group_id) not in stay:  # else it is replaced where it is
                self._remove(each)
        for each in written:
            self.load(each)
        return IndexUpdate(tuple(removed), tuple(written))

    def check(self) -> None:
        """Assert the invariants."""
        end = b""
        for start, entry in self._by_start.items():
            assert start == entry.descriptor.start, "rows lie at their start key"
            assert end <= start < entry.descriptor.end, "descriptors never overlap"
            assert self._by_group[entry.descriptor.group_id] is entry, "a group has one descriptor"
            end = entry.descriptor.end
        assert len(self._by_start) == len(self._by_group), "both maps hold the same descriptors"

    def _first_start(self, key: bytes) -> bytes:
        index = self._by_start.bisect_right(key)
        if index:
            start, entry = self._by_start.peekitem(index - 1)
            if entry.descriptor.end > key:
                return bytes(start)
        return key

    def _superseded_by(self, descriptor: RangeDescriptor) -> list[RangeEntry] | None:
        """Those of other groups that share a key with a newer descriptor; None if it is not newer than all it meets."""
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
        """Start and end, as the same objects that the neighbours hold: each key is in memory once."""
        start, end = descriptor.start, descriptor.end
        index = self._by_start.bisect_left(start)
        if index:
            before = self._by_start.peekitem(index - 1)[1].descriptor.end
            start = before if before == start else start
        for after in self._by_start.keys()[index : index + 2]:  # the first may be this one, as it was
            end = after if after == end else end
        return start, end

    def _remove(self, entry: RangeEntry) -> None:
        del self._by_start[entry.descriptor.start]
        del self._by_group[entry.descriptor.group_id]


def min_next_replica_id(descriptor: RangeDescriptor) -> int:
    """The next free replica id, as far as a descriptor shows it."""
    return max((each.replica_id for each in descriptor.replicas), default=0) + 1
