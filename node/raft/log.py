"""The in-memory log of one replica: log matching (paper 5.3), truncation, compaction and the durable prefix."""

from bisect import bisect_right
from collections.abc import Sequence

from argosy.node.raft.messages import Entry, EntryId

# All empty logs share this list, since a node may hold 10,000 idle groups. It must never be modified.
_NO_ENTRIES: list[Entry] = []


class RaftLog:
    """The entries with an index in (offset, last_index].

    1. Terms never decrease along the log, starting with `base_term`.
    2. offset <= stable <= submitted <= last_index. Entries up to `stable` are durable, and entries up to `submitted`
       have been given to the log store.
    3. `last_index` and `last_term` describe the last entry, or the base if the log is empty.
    """

    __slots__ = (
        "base_term",
        "entries",
        "last_index",
        "last_term",
        "offset",
        "stable",
        "submitted",
        "truncated_in_flight",
    )

    def __init__(self, base: EntryId, entries: Sequence[Entry]) -> None:
        self.offset, self.base_term = base
        self.entries = list(entries) or _NO_ENTRIES
        self._update_last()
        self.stable = self.submitted = self.last_index
        self.truncated_in_flight: list[EntryId] | None = None

    def _update_last(self) -> None:
        entries = self.entries
        self.last_index = self.offset + len(entries)
        self.last_term = entries[-1][0] if entries else self.base_term

    @property
    def base(self) -> EntryId:
        """The compaction point: the index and term just before the first entry."""
        return EntryId(self.offset, self.base_term)

    @property
    def last(self) -> EntryId:
        """The index and term of the last entry, or the base if the log is empty."""
        return EntryId(self.last_index, self.last_term)

    def term(self, index: int) -> int | None:
        """Return the term at `index`, or None if the index is neither in the log nor its base."""
        if index == self.last_index:
            return self.last_term
        position = index - self.offset
        if 0 < position <= len(self.entries):
            return self.entries[position - 1][0]
        return self.base_term if position == 0 else None

    def slice(self, first: int, last: int) -> list[Entry]:
        """Return the entries from `first` to `last`, inclusive."""
        return self.entries[first - self.offset - 1 : last - self.offset]

    def limited_slice(self, first: int, entries_max: int, bytes_max: int) -> tuple[Entry, ...]:
        """Return the entries from `first` on that fit into one Append. The first is included whatever its size."""
        if first == self.last_index:
            return (self.entries[-1],)
        entries = self.entries[first - self.offset - 1 : first - self.offset - 1 + entries_max]
        total = 0
        for count, entry in enumerate(entries):
            total += len(entry[2])
            if total > bytes_max and count:
                return tuple(entries[:count])
        return tuple(entries)

    def extend(self, entries: Sequence[Entry]) -> None:
        """Append entries at the end of the log."""
        if entries:
            if self.entries:
                self.entries += entries
            else:
                self.entries = list(entries)
            self.last_index += len(entries)
            self.last_term = entries[-1][0]

    def maybe_append(self, prev: tuple[int, int], entries: Sequence[Entry]) -> int | None:
        """Append the leader's entries after `prev` (paper 5.3, receiver steps 2 to 4).

        Returns None if the log does not contain `prev`. Otherwise returns the index of the first new entry, or 0 if
        none is new. Matching entries are kept, so a delayed short Append never removes what a newer one added.
        """
        index, existing = prev[0], self.entries
        position = index - self.offset
        if index == self.last_index and prev[1] == self.last_term:
            self.extend(entries)
            return index + 1 if entries else 0
        if self.term(index) != prev[1]:
            return None
        for entry in entries:
            if position == len(existing):
                break
            if existing[position][0] != entry[0]:
                self._truncate(self.offset + position + 1)
                break
            position += 1
        new_entries = entries[self.offset + position - index :]
        self.extend(new_entries)
        return self.offset + position + 1 if new_entries else 0

    def _truncate(self, first: int) -> None:
        """Drop the entries from `first` on.

        Dropped entries whose write is still in flight are remembered. A later leader may send the same entry again, and
        the completion of the old write must not count for the new one.
        """
        if self.submitted > self.stable:
            start = max(first, self.stable + 1)
            truncated = [
                EntryId(start + position, each[0]) for position, each in enumerate(self.slice(start, self.submitted))
            ]
            self.truncated_in_flight = (self.truncated_in_flight or []) + truncated
        del self.entries[first - self.offset - 1 :]
        self._update_last()
        self.submitted = min(self.submitted, first - 1)
        self.stable = min(self.stable, first - 1)

    def take_unsubmitted(self) -> tuple[int, list[Entry]]:
        """Return the first index and the entries not yet given to the log store, and mark them as submitted."""
        first = self.submitted + 1
        new_entries = self.entries[self.submitted - self.offset :]
        self.submitted = self.last_index
        return first, new_entries

    def stable_to(self, term: int, index: int) -> None:
        """Mark the log as durable up to this entry, unless the entry was truncated after its write was submitted."""
        if not self.stable < index <= self.last_index:
            return
        # A log that ends in the entry's term is a prefix of that leader's log, so it holds the entry (paper 5.3).
        if term != self.last_term and self.term(index) != term:
            return
        if self.truncated_in_flight is not None:
            if (index, term) in self.truncated_in_flight:
                self.truncated_in_flight.remove(EntryId(index, term))
                return
            if not self.truncated_in_flight or index >= self.truncated_in_flight[0].index:
                self.truncated_in_flight = None
        assert index <= self.submitted, "log store synced an entry that was not submitted"
        self.stable = index

    def find_conflict_by_term(self, index: int, term: int) -> EntryId:
        """Return the last entry at or before `index` whose term is at most `term`. This skips whole terms at once."""
        position = min(index - self.offset, len(self.entries))
        position = bisect_right(self.entries, term, 0, max(position, 0), key=_entry_term)
        return EntryId(self.offset + position, self.entries[position - 1][0] if position else self.base_term)

    def count_within_bytes(self, index: int, bytes_max: int) -> int:
        """Return how many entries, counting back from `index`, fit into `bytes_max`."""
        count = 0
        for entry in reversed(self.entries[: index - self.offset]):
            bytes_max -= len(entry[2])
            if bytes_max < 0:
                break
            count += 1
        return count

    def compact(self, index: int) -> None:
        """Drop the entries up to and including `index`."""
        term = self.term(index)
        assert term is not None, "compaction index is outside the log"
        del self.entries[: index - self.offset]
        self.entries = self.entries or _NO_ENTRIES
        self.offset, self.base_term = index, term

    def restore(self, base: EntryId) -> None:
        """Replace the log with an empty one that starts after the snapshot at `base`."""
        self.offset, self.base_term = base
        self.entries = _NO_ENTRIES
        self._update_last()
        self.stable = self.submitted = self.offset
        self.truncated_in_flight = None


def _entry_term(entry: Entry) -> int:
    return entry[0]
