"""The log of one replica, in memory: what is after `base`, and how much of it the own journal durably holds.

Owns log matching (paper 5.3), truncation, the search for where two logs agree, compaction.
Does not own commitment or configurations. Read next: node/raft/follower.py.
"""

from bisect import bisect_right
from collections.abc import Sequence

from argosy.node.raft.messages import Entry, EntryId

# of every log that holds none: ten thousand groups sleep, and nothing is ever put in here
_NO_ENTRIES: list[Entry] = []


class RaftLog:
    """Entries with index in (offset, last_index].

    1. Terms never fall from one entry to the next; the base's term is not above the first entry's.
    2. offset <= stable <= submitted <= last_index: durable, handed to the journal, held.
    3. `last_index` and `last_term` are those of the last entry, or of the base.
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
        """The position before the first entry that is held."""
        return EntryId(self.offset, self.base_term)

    @property
    def last(self) -> EntryId:
        """The last entry's position, or the base."""
        return EntryId(self.last_index, self.last_term)

    def term(self, index: int) -> int | None:
        """The term of the entry at an index; None if neither held nor the base."""
        if index == self.last_index:
            return self.last_term
        position = index - self.offset
        if 0 < position <= len(self.entries):
            return self.entries[position - 1][0]
        return self.base_term if position == 0 else None

    def slice(self, first: int, last: int) -> list[Entry]:
        """The entries from `first` to `final`, both included."""
        return self.entries[first - self.offset - 1 : last - self.offset]

    def limited_slice(self, first: int, entries_max: int, bytes_max: int) -> list[Entry]:
        """The entries from `first` on that one Append may carry; at least one, if there is one."""
        if first == self.last_index:
            return [self.entries[-1]]
        entries = self.entries[first - self.offset - 1 : first - self.offset - 1 + entries_max]
        total = 0
        for count, entry in enumerate(entries):
            total += len(entry[2])
            if total > bytes_max and count:
                return entries[:count]
        return entries

    def extend(self, entries: Sequence[Entry]) -> None:
        """Hold these too, behind the last one."""
        if entries:
            if self.entries:
                self.entries += entries
            else:
                self.entries = list(entries)
            self.last_index += len(entries)
            self.last_term = entries[-1][0]

    def maybe_append(self, prev: EntryId, entries: Sequence[Entry]) -> int | None:
        """Follow the leader's log after `base`, if both agree there (paper 5.3, receiver steps 2 to 4); else None.

        Returns the index of the first entry that was not there before; 0 if all were. Entries that are equal stay,
        so a late short Append never takes away what a newer one brought.
        """
        index, existing = prev[0], self.entries
        position = index - self.offset
        if self.term(index) != prev[1]:
            return None
        if position == len(existing):
            self.extend(entries)
            return index + 1 if entries else 0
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
        """Drop the entries from `first` on. Those on their way to the disk are remembered as ghosts, since a later
        leader may bring back the same position before the journal has told of its first writing."""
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
        """What the journal has not been given yet: first index and entries; they count as given now."""
        first = self.submitted + 1
        new_entries = self.entries[self.submitted - self.offset :]
        self.submitted = self.last_index
        return first, new_entries

    def stable_to(self, term: int, index: int) -> None:
        """The journal durably holds the log up to this position; ignored if the log has changed there since."""
        if index <= self.stable or self.term(index) != term:
            return
        if self.truncated_in_flight is not None:
            if (index, term) in self.truncated_in_flight:
                self.truncated_in_flight.remove(EntryId(index, term))
                return
            if not self.truncated_in_flight or index >= self.truncated_in_flight[0].index:
                self.truncated_in_flight = None
        assert index <= self.submitted, "the journal holds only what it was given"
        self.stable = index

    def find_conflict_by_term(self, index: int, term: int) -> EntryId:
        """The last position at or before `index` whose term is not above `term` (thesis 10.2.1 by whole terms)."""
        position = min(index - self.offset, len(self.entries))
        position = bisect_right(self.entries, term, 0, max(position, 0), key=_entry_term)
        return EntryId(self.offset + position, self.entries[position - 1][0] if position else self.base_term)

    def count_within_bytes(self, index: int, bytes_max: int) -> int:
        """How many entries, the last of them at `index`, have together at most so many bytes."""
        count = 0
        for entry in reversed(self.entries[: index - self.offset]):
            bytes_max -= len(entry[2])
            if bytes_max < 0:
                break
            count += 1
        return count

    def compact(self, index: int) -> None:
        """Forget the entries up to `index`."""
        term = self.term(index)
        assert term is not None, "compaction stays within the log"
        del self.entries[: index - self.offset]
        self.entries = self.entries or _NO_ENTRIES
        self.offset, self.base_term = index, term

    def restore(self, base: EntryId) -> None:
        """A snapshot stands in for everything: the log begins anew, empty, after `base`; all of it is durable."""
        self.offset, self.base_term = base
        self.entries = _NO_ENTRIES
        self._update_last()
        self.stable = self.submitted = self.offset
        self.truncated_in_flight = None


def _entry_term(entry: Entry) -> int:
    return entry[0]
