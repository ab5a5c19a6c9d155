"""The in-memory index of the log store, which tracks the LMDB records that hold each group's log.

The index performs no I/O. It plans which records a checkpoint writes, copies and deletes, and rebuilds the logs from
the records at a start. It changes only at checkpoints; persisting each group's position with every write would add to
the CPU time of writes to many ranges.

An entry run that is copied to a newer record keeps its sequence number. Runs are replayed in sequence order, so their
position in the file does not matter. A header's `min_sequence` is the oldest sequence that is still live for its group.
Dead runs that remain in records which other groups need are therefore never mistaken for part of the log.

The classes use slots and plain integers, because a node may hold 10,000 idle groups with a log and a record each.
"""

from collections import deque
from collections.abc import Sequence
from typing import NamedTuple

from argosy.node.base.errors import DiskError
from argosy.node.protocol.events import GroupRecord, RecoveredLog
from argosy.node.raft.messages import Entry
from argosy.node.storage.log.batch import LogBatch
from argosy.node.storage.log.record import EntryRun, GroupHeader, Terms, encode_record, make_entry_run


class LogSegment:
    """The live part of an entry run: a group's entries `first` to `last`. `record_number` is 0 once it is dead."""

    __slots__ = ("first", "group_id", "last", "record_number", "run_first", "sequence", "terms")

    def __init__(self, group_id: int, sequence: int, record_number: int, first: int, last: int, terms: Terms) -> None:
        self.group_id = group_id
        self.sequence = sequence
        self.record_number = record_number
        self.run_first = first
        self.first = first
        self.last = last
        self.terms = terms

    def term(self, index: int) -> int:
        """Return the term of the entry at `index`."""
        return self.terms if isinstance(self.terms, int) else self.terms[index - self.run_first]


class RecordInfo:
    """The index data of one record: its groups, its segments, and how much of it is live.

    The record holds `entry_count` entries of about `bytes_per_entry` bytes each, of which `live_entries` are still
    needed. `live_headers` is the number of groups whose latest header is in this record. `segments` is cleared when no
    entry is live, because an idle group keeps its last record indefinitely.
    """

    __slots__ = ("bytes_per_entry", "entry_count", "groups", "live_entries", "live_headers", "segments", "size")

    def __init__(self) -> None:
        self.size = 0
        self.bytes_per_entry = 0
        self.entry_count = 0
        self.live_entries = 0
        self.live_headers = 0
        self.groups: dict[int, None] | tuple[int, ...] = {}  # An ordered set, and a tuple after `freeze`.
        self.segments: list[LogSegment] = []

    def freeze(self) -> None:
        """Convert `groups` to a tuple, which is smaller, once the record is complete."""
        self.groups = tuple(self.groups)


class GroupLog:
    """The index data of one group's log.

    `header_record` is the number of the record with the group's latest header, or 0 if no header is needed.
    `record_count` is the number of records that hold a header or entries of the group.
    """

    __slots__ = (
        "base_index",
        "base_term",
        "commit",
        "destroyed",
        "group_id",
        "header_base_index",
        "header_record",
        "record_count",
        "segments",
        "term",
        "vote",
    )  # fmt: skip

    def __init__(self, group_id: int) -> None:
        self.group_id = group_id
        self.term = self.vote = self.commit = 0
        self.base_index = self.base_term = 0
        self.destroyed = False
        # None instead of an empty list. There are few segments, so removing the first one is cheap.
        self.segments: list[LogSegment] | None = None
        self.header_base_index = 0  # The `base_index` in the latest header.
        self.header_record = 0
        self.record_count = 0

    @property
    def last_index(self) -> int:
        """The index of the last entry."""
        return self.segments[-1].last if self.segments else self.base_index

    def header(self, sequence: int) -> GroupHeader:
        """Return the group's current header. If the log has no segments, only runs newer than the header are live."""
        min_sequence = self.segments[0].sequence if self.segments else sequence
        return GroupHeader(
            self.group_id,
            sequence,
            min_sequence,
            self.term,
            self.vote,
            self.commit,
            self.base_index,
            self.base_term,
            self.destroyed,
        )

    def has_stale_header(self) -> bool:
        """Return whether the log was compacted since its latest header was written.

        Compaction is the only operation that changes the base and `min_sequence` without writing a header.
        """
        return self.header_base_index != self.base_index

    def add_to_record(self, info: RecordInfo) -> None:
        """Note that a record holds a header or entries of this group."""
        assert isinstance(info.groups, dict), "a group cannot be added to a frozen record"
        if self.group_id not in info.groups:
            info.groups[self.group_id] = None
            self.record_count += 1


GARBAGE_BYTES_MIN = 16 << 20  # With less garbage than this, copying is not worthwhile.
# Each new record may copy this many bytes, or twice the size of the previous record if that is more.
COPY_BYTES_MIN = 64 << 10
DELETIONS_PER_RECORD = 64
RECORD_TARGET_BYTES = 1 << 20  # The approximate size of a record.
ITEM_OVERHEAD_BYTES = 100  # The size of a group's item without its entries.


class RunCopy(NamedTuple):
    """A copy of the live entries `first` to `last` of one run in the record `source`."""

    source: int
    group_id: int
    sequence: int
    first: int
    last: int


class RecordWrite(NamedTuple):
    """An encoded record to write, the runs to copy into record `number + 1`, and the records to delete."""

    number: int
    value: bytes
    copies: list[RunCopy]
    deletions: list[int]


class RecordPlan(NamedTuple):
    """The contents of a `RecordWrite` before they are encoded."""

    headers: list[GroupHeader]
    runs: list[EntryRun]
    copies: list[RunCopy]
    deletions: list[int]


class LogIndex:
    """The logs of all groups, and all LMDB records by number.

    Regular records have even numbers. The runs that are copied along with record n go into record n + 1.

    1. A record is deleted only in a transaction after which all its segments are dead or copied, and each of its groups
       has an up-to-date header in another record.
    2. When the total size exceeds twice the live size plus `garbage_bytes_min`, live data is copied out of the oldest
       records so that they can be deleted.
    """

    def __init__(self, garbage_bytes_min: int = GARBAGE_BYTES_MIN) -> None:
        self.logs: dict[int, GroupLog] = {}
        self.records: dict[int, RecordInfo] = {}  # In the order of the file.
        self.total_bytes = 0
        self.live_bytes = 0
        self._garbage_bytes_min = garbage_bytes_min
        self._dead_records: deque[int] = deque()
        self._sequence = 0
        self._last_record_bytes = 0
        # The latest header and all runs of each group. These are used only between `load_record` and `finish_load`.
        self._headers: dict[int, GroupHeader] = {}
        self._runs: dict[int, list[tuple[int, int, EntryRun]]] = {}

    # -- changes to logs ---------------------------------------------------------------------------------------------

    def plan_checkpoint(self, batch: LogBatch, checkpointed: int, last: int) -> list[RecordWrite]:
        """Apply a batch to the index, and return the LMDB records that store it.

        The batch covers the WAL records after `checkpointed` up to `last`. The new records are numbered within that
        interval, and the final one has the number `last`.
        """
        for group_id, index in batch.compactions.items():
            self.compact(group_id, index)
        writes: list[RecordWrite] = []
        items = batch.items()
        while items:
            number = checkpointed + 2 * len(writes) + 2
            count = len(items) if number == last else _items_per_record(items)
            chunk, items = items[:count], items[count:]
            writes.append(self._build_write(number if items else last, chunk))
        return writes

    def _build_write(self, number: int, records: Sequence[GroupRecord]) -> RecordWrite:
        plan = self._plan_record(number, records)
        value = encode_record(number, plan.headers, plan.runs)
        self._last_record_bytes = len(value)
        self._set_size(self.records[number], len(value))
        return RecordWrite(number, value, plan.copies, plan.deletions)

    def _plan_record(self, number: int, records: Sequence[GroupRecord]) -> RecordPlan:
        plan = RecordPlan([], [], [], [])
        current = self.records[number] = RecordInfo()
        for record in records:
            log = self.logs.get(record.group_id)
            if log is None:
                log = self.logs[record.group_id] = GroupLog(record.group_id)
            if record.destroyed or log.destroyed or record.base is not None:
                self._reset_log(log, record)
            if record.hard_state is not None:
                log.term, log.vote, log.commit = record.hard_state
            self._sequence += 1
            if record.entries:
                run = make_entry_run(record.group_id, self._sequence, record.first_index, record.entries)
                self._append_run(log, run, number)
                current.entry_count += len(run.bodies)
                plan.runs.append(run)
            self._write_header(log, number, plan)
        self._delete_dead(number, plan)
        if self.total_bytes > 2 * self.live_bytes + self._garbage_bytes_min:
            self._copy_oldest(number, plan)
        for record in records:
            if record.destroyed:
                self._collect_destroyed_log(self.logs[record.group_id])
        current.freeze()
        self._queue_if_dead(number, current)
        return plan

    def _reset_log(self, log: GroupLog, record: GroupRecord) -> None:
        self._drop_all_segments(log)
        if record.destroyed:
            log.term = log.vote = log.commit = 0
        log.destroyed = record.destroyed
        log.base_index, log.base_term = record.base or (0, 0)

    def _append_run(self, log: GroupLog, run: EntryRun, number: int) -> None:
        """Append a run, replacing everything from its first index on (Raft paper, section 5.3)."""
        first, count = run.first, len(run.bodies)
        assert log.base_index < first <= log.last_index + 1, (
            f"the entries of group {log.group_id} at index {first} do not follow its log"
        )
        segments = log.segments = log.segments or []
        while segments and segments[-1].first >= first:
            self._drop_segment(segments.pop())
        if segments and segments[-1].last >= first:
            tail = segments[-1]
            self._release_entries(tail.record_number, tail.last - first + 1)
            tail.last = first - 1
        segment = LogSegment(log.group_id, run.sequence, number, first, first + count - 1, run.terms)
        segments.append(segment)
        current = self.records[number]
        current.segments.append(segment)
        current.live_entries += count

    def compact(self, group_id: int, index: int) -> None:
        """Discard a group's entries at or below `index`."""
        log = self.logs.get(group_id)
        index = min(index, log.last_index) if log is not None else 0
        if log is None or index <= log.base_index:
            return
        segments = log.segments
        assert segments, "entries after the base must be in a segment"
        while segments[0].last < index:
            self._drop_segment(segments.pop(0))
        segment = segments[0]
        log.base_index, log.base_term = index, segment.term(index)
        if segment.last == index:
            self._drop_segment(segments.pop(0))
            log.segments = segments or None
        else:
            self._release_entries(segment.record_number, index - segment.first + 1)
            segment.first = index + 1

    def _drop_all_segments(self, log: GroupLog) -> None:
        for segment in log.segments or ():
            self._drop_segment(segment)
        log.segments = None

    def _drop_segment(self, segment: LogSegment) -> None:
        number, segment.record_number = segment.record_number, 0
        self._release_entries(number, segment.last - segment.first + 1)

    def _release_entries(self, number: int, entries: int) -> None:
        info = self.records[number]
        info.live_entries -= entries
        self.live_bytes -= entries * info.bytes_per_entry
        if not info.live_entries:
            info.segments = []
        self._queue_if_dead(number, info)

    def _queue_if_dead(self, number: int, info: RecordInfo) -> None:
        if not info.live_entries and not info.live_headers:
            self._dead_records.append(number)

    # -- headers ------------------------------------------------------------------------------------------------

    def _write_header(self, log: GroupLog, number: int, plan: RecordPlan) -> None:
        self._sequence += 1
        plan.headers.append(log.header(self._sequence))
        log.header_base_index = log.base_index
        if log.header_record == number:
            return
        self._release_header(log)
        log.header_record = number
        current = self.records[number]
        current.live_headers += 1
        log.add_to_record(current)

    def _release_header(self, log: GroupLog) -> None:
        if log.header_record:
            old = self.records[log.header_record]
            old.live_headers -= 1
            self._queue_if_dead(log.header_record, old)
            log.header_record = 0

    def _collect_destroyed_log(self, log: GroupLog) -> None:
        """Release a destroyed group's header once no other record holds data that could be mistaken for its log."""
        if log.destroyed and log.record_count == 1:
            self._release_header(log)
        elif log.destroyed and log.record_count == 0:
            del self.logs[log.group_id]

    # -- deleting and copying records --------------------------------------------------------------------------------

    def _set_size(self, info: RecordInfo, size: int) -> None:
        info.size = size
        info.bytes_per_entry = size // max(info.entry_count, 1)
        self.total_bytes += size
        self.live_bytes += info.bytes_per_entry * info.live_entries

    def _delete_dead(self, number: int, plan: RecordPlan) -> None:
        while self._dead_records and len(plan.deletions) < DELETIONS_PER_RECORD:
            dead = self._dead_records.popleft()
            info = self.records.get(dead)
            # A record may be queued twice, and the record that is being built is not dead.
            if info is not None and dead != number and not info.live_entries and not info.live_headers:
                self._delete_record(dead, info, number, plan)

    def _delete_record(self, dead: int, info: RecordInfo, number: int, plan: RecordPlan) -> None:
        """Delete a record, and rewrite any stale header that would otherwise still refer to its entries."""
        for group_id in info.groups:
            log = self.logs[group_id]
            log.record_count -= 1
            if log.has_stale_header():
                self._write_header(log, number, plan)
            self._collect_destroyed_log(log)
        self.total_bytes -= info.size
        del self.records[dead]
        plan.deletions.append(dead)

    def _copy_oldest(self, number: int, plan: RecordPlan) -> None:
        """Copy the live data of the oldest records into a new record, and delete them."""
        copies = RecordInfo()
        self.records[number + 1] = copies
        remaining = max(COPY_BYTES_MIN, 2 * self._last_record_bytes)
        size = 0
        while remaining > 0 and len(plan.deletions) < DELETIONS_PER_RECORD:
            oldest = next(iter(self.records))
            if oldest == number:
                break
            copied_bytes = self._copy_record(oldest, number, plan)
            size += copied_bytes
            remaining -= copied_bytes + 1
        if plan.copies:
            copies.freeze()
            self._set_size(copies, size)
        else:
            del self.records[number + 1]

    def _copy_record(self, source: int, number: int, plan: RecordPlan) -> int:
        info, copies = self.records[source], self.records[number + 1]
        copied_bytes = 0
        for segment in info.segments:
            if segment.record_number != source:
                continue
            plan.copies.append(RunCopy(source, segment.group_id, segment.sequence, segment.first, segment.last))
            count = segment.last - segment.first + 1
            self._release_entries(source, count)
            segment.record_number = number + 1
            copies.segments.append(segment)
            copies.entry_count += count
            copies.live_entries += count
            self.logs[segment.group_id].add_to_record(copies)
            copied_bytes += count * info.bytes_per_entry
        for group_id in info.groups:
            if self.logs[group_id].header_record == source:
                self._write_header(self.logs[group_id], number, plan)
        self._delete_record(source, info, number, plan)
        return copied_bytes

    # -- recovery ----------------------------------------------------------------------------------------------------

    def load_record(self, number: int, size: int, headers: Sequence[GroupHeader], runs: Sequence[EntryRun]) -> None:
        """Add a stored record to the index. Call this for all records in order, and then call `finish_load`."""
        info = self.records[number] = RecordInfo()
        info.size = size
        for header in headers:
            log = self._register_group(header.group_id, info)
            # A run's sequence is lower than that of the header written after it, so headers suffice.
            self._sequence = max(self._sequence, header.sequence)
            latest = self._headers.get(log.group_id)
            if latest is None or header.sequence > latest.sequence:
                self._headers[log.group_id] = header
                log.header_record, log.header_base_index, log.destroyed = number, header.base_index, header.destroyed
        for run in runs:
            log = self._register_group(run.group_id, info)
            info.entry_count += len(run.bodies)
            self._runs.setdefault(run.group_id, []).append((run.sequence, number, run))
        info.freeze()

    def _register_group(self, group_id: int, info: RecordInfo) -> GroupLog:
        log = self.logs.get(group_id)
        if log is None:
            log = self.logs[group_id] = GroupLog(group_id)
        log.add_to_record(info)
        return log

    def finish_load(self) -> dict[int, RecoveredLog]:
        """Return each group's log after all records have been loaded. Raises `DiskError` if a part is missing."""
        recovered = {group_id: self._replay(log) for group_id, log in sorted(self.logs.items()) if not log.destroyed}
        for log in self.logs.values():
            self.records[log.header_record].live_headers += 1
        self._headers, self._runs = {}, {}
        for info in self.records.values():
            self._set_size(info, info.size)
        for log in list(self.logs.values()):
            self._collect_destroyed_log(log)
        for number, info in self.records.items():
            self._queue_if_dead(number, info)
        return recovered

    def _replay(self, log: GroupLog) -> RecoveredLog:
        header = self._headers.get(log.group_id)
        if header is None:
            raise DiskError(f"the Raft log of group {log.group_id} has entries but no header, so records are missing")
        log.term, log.vote, log.commit = header.term, header.vote, header.commit
        log.base_index, log.base_term = header.base_index, header.base_term
        # Go from the newest run to the oldest. A run is live up to the index at which a newer one begins. Replaying
        # forward could meet gaps, because a dead run may outlive the end of an older run that was copied without that
        # end.
        live: list[tuple[int, EntryRun]] = []
        bound: int | None = None
        for sequence, number, run in sorted(self._runs.get(log.group_id, ()), key=_by_sequence, reverse=True):
            if sequence < header.min_sequence:
                break
            last = run.first + len(run.bodies) - 1
            last = last if bound is None else min(last, bound - 1)
            first = max(run.first, log.base_index + 1)
            bound = run.first if bound is None else min(bound, run.first)
            if first <= last:
                live.append((number, run.subrange(first, last)))
        entries: list[Entry] = []
        for number, run in reversed(live):
            if run.first != log.last_index + 1:
                raise DiskError(
                    f"the Raft log of group {log.group_id} is missing entries {log.last_index + 1} to {run.first - 1}"
                )
            self._append_run(log, run, number)
            entries += run.entries()
        return RecoveredLog((log.term, log.vote, log.commit), (log.base_index, log.base_term), entries)


def _items_per_record(items: Sequence[GroupRecord]) -> int:
    """Return how many of the leading items make up a record of about RECORD_TARGET_BYTES."""
    size = 0
    for count, item in enumerate(items, 1):
        size += ITEM_OVERHEAD_BYTES + sum([len(entry.body) for entry in item.entries])
        if size >= RECORD_TARGET_BYTES:
            return count
    return len(items)


def _by_sequence(loaded: tuple[int, int, EntryRun]) -> int:
    return loaded[0]
