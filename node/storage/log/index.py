"""Where in the journal each group's log lies, in memory: what may be deleted and what must be copied.

Owns the bookkeeping of records and pieces; pure, no disk. Does not own bytes, threads, or LMDB (node/storage/log/store.py).

A piece that is copied to the tail keeps its origin: pieces are replayed by origin, so that their place in the file
does not matter. A header's `since` is the oldest origin that still counts for the group; so garbage that is left
behind in records which others need is never taken for its log again. Read next: node/storage/log/index.py.

What is known of one group's log in the journal, and of one record of it.

Owns `Segment`, `Place` and `Log`, and how little of them a sleeping group takes: ten thousand have one each. Does not
own when any of it changes (node/storage/log/index.py). Read next: node/storage/log/store.py.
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
    """The part of a piece that counts: entries first..last of a group, in the record `place` (0: nowhere, dead)."""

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
        """The term of the entry at `index`."""
        return self.terms if isinstance(self.terms, int) else self.terms[index - self.run_first]


class RecordInfo:
    """What is known of one record: the groups with a row in it, its pieces' segments, and how much of it counts.

    `entries` were written, `live` of them count, each of about `weight` bytes; `headers` is how many groups have
    their latest header here. Segments are kept while any of them counts. A sleeping group holds its last record for
    ever, so what it holds is small.
    """

    __slots__ = ("bytes_per_entry", "entry_count", "groups", "live_entries", "live_headers", "segments", "size")

    def __init__(self) -> None:
        self.size = 0
        self.bytes_per_entry = 0
        self.entry_count = 0
        self.live_entries = 0
        self.live_headers = 0
        self.groups: dict[int, None] | tuple[int, ...] = {}  # in order, each once; a tuple when all are known
        self.segments: list[LogSegment] = []

    def freeze(self) -> None:
        """No more groups come."""
        self.groups = tuple(self.groups)


class GroupLog:
    """One group's log. Its latest header is in the record `header_place` (0: none is needed), and says `told_index`.

    `rows` is how many records hold something of this group. Numbers, and no tuples of them: there are ten thousand.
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
        self.segments: list[LogSegment] | None = None  # None for none; few, so that shifting them costs nothing
        self.header_base_index = 0  # the `base_index` of the latest header
        self.header_record = 0
        self.record_count = 0

    @property
    def last_index(self) -> int:
        """The index of the last entry."""
        return self.segments[-1].last if self.segments else self.base_index

    def header(self, sequence: int) -> GroupHeader:
        """The header as it should be now; without segments, only pieces that are newer than it count."""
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
        """Whether entries were cut since the latest header was written (only a cut moves base and `since` alone)."""
        return self.header_base_index != self.base_index

    def add_to_record(self, info: RecordInfo) -> None:
        """A record has a row of this group."""
        assert isinstance(info.groups, dict), "groups come only until the record is whole"
        if self.group_id not in info.groups:
            info.groups[self.group_id] = None
            self.record_count += 1


GARBAGE_BYTES_MIN = 16 << 20  # below this, copying is not worth it
COPY_BYTES_MIN = 64 << 10  # copied per record at most, or twice what the record itself brings
DELETIONS_PER_RECORD = 64
RECORD_TARGET_BYTES = 1 << 20  # of a record, about
ITEM_OVERHEAD_BYTES = 100  # of a group's row, without entries


class RunCopy(NamedTuple):
    """Of the piece with this group and origin in record `source`, entries first..last are still needed."""

    source: int
    group_id: int
    sequence: int
    first: int
    last: int


class RecordWrite(NamedTuple):
    """A record to write, copies into a record beside it, and records to delete."""

    number: int
    value: bytes
    copies: list[RunCopy]
    deletions: list[int]


class RecordPlan(NamedTuple):
    """What is done for a record: its headers and pieces, copies into a record beside it, deletions."""

    headers: list[GroupHeader]
    runs: list[EntryRun]
    copies: list[RunCopy]
    deletions: list[int]


class LogIndex:
    """All logs, and all records by their number (even; the copies that go with record n are record n + 1).

    1. A record is deleted only in a transaction after which, for every group with a row in it, the latest header is
       elsewhere and not stale, and all segments here are dead or copied.
    2. What is beyond twice the live bytes, and `garbage_bytes_min`, is got rid of by copying, the oldest record first.
    """

    def __init__(self, garbage_bytes_min: int = GARBAGE_BYTES_MIN) -> None:
        self.logs: dict[int, GroupLog] = {}
        self.records: dict[int, RecordInfo] = {}  # in order of the file
        self.total_bytes = 0
        self.live_bytes = 0
        self._garbage_bytes_min = garbage_bytes_min
        self._dead_records: deque[int] = deque()
        self._sequence = 0
        self._last_record_bytes = 0
        self._headers: dict[int, GroupHeader] = {}  # the latest of each group, only between `load` and `finish`
        self._runs: dict[int, list[tuple[int, int, EntryRun]]] = {}  # likewise

    # -- what happens to logs -----------------------------------------------------------------------------------

    def plan_checkpoint(self, batch: LogBatch, checkpointed: int, last: int) -> list[RecordWrite]:
        """Take into account what came after record `moved`, up to record `last`: the records that it becomes.

        They are numbered from `moved` on, and the last of them has the number `last`.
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
        """Entries replace everything from their first index on (paper 5.3)."""
        first, count = run.first, len(run.bodies)
        assert log.base_index < first <= log.last_index + 1, (
            f"entries of group {log.group_id} do not follow its log at {first}"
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
        """The group needs no entry at or below `index` any more."""
        log = self.logs.get(group_id)
        index = min(index, log.last_index) if log is not None else 0
        if log is None or index <= log.base_index:
            return
        segments = log.segments
        assert segments, "what is beyond the base is in a segment"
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
        """The last record that knows of a group that is gone may go too: nothing is left to be mistaken for its log."""
        if log.destroyed and log.record_count == 1:
            self._release_header(log)
        elif log.destroyed and log.record_count == 0:
            del self.logs[log.group_id]

    # -- what happens to records --------------------------------------------------------------------------------

    def _set_size(self, info: RecordInfo, size: int) -> None:
        info.size = size
        info.bytes_per_entry = size // max(info.entry_count, 1)
        self.total_bytes += size
        self.live_bytes += info.bytes_per_entry * info.live_entries

    def _delete_dead(self, number: int, plan: RecordPlan) -> None:
        while self._dead_records and len(plan.deletions) < DELETIONS_PER_RECORD:
            dead = self._dead_records.popleft()
            info = self.records.get(dead)
            # A record may be named twice, and one that gets its first rows just now is not dead.
            if info is not None and dead != number and not info.live_entries and not info.live_headers:
                self._delete_record(dead, info, number, plan)

    def _delete_record(self, dead: int, info: RecordInfo, number: int, plan: RecordPlan) -> None:
        """Delete a record, having refreshed the headers on which its being dead depends."""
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
        """Copy what is live in the oldest records to the tail, and delete them."""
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

    # -- at start -----------------------------------------------------------------------------------------------

    def load_record(self, number: int, size: int, headers: Sequence[GroupHeader], runs: Sequence[EntryRun]) -> None:
        """A record as the file holds it, in order of the file; then `finish`."""
        info = self.records[number] = RecordInfo()
        info.size = size
        for header in headers:
            log = self._register_group(header.group_id, info)
            # a piece's is smaller than that of the header after it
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
        """All records are loaded: each group's log. Raises `DiskError` if a part is missing."""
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
            raise DiskError(f"the journal has entries of group {log.group_id} and no header: records are missing")
        log.term, log.vote, log.commit = header.term, header.vote, header.commit
        log.base_index, log.base_term = header.base_index, header.base_term
        # From the newest back: a piece counts up to where a newer one begins. (In order of origin there may be gaps
        # on the way: a dead piece may outlive the tail of an older one that was copied without it.)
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
                    f"the journal misses entries {log.last_index + 1} to {run.first - 1} of group {log.group_id}"
                )
            self._append_run(log, run, number)
            entries += run.entries()
        return RecoveredLog((log.term, log.vote, log.commit), (log.base_index, log.base_term), entries)


def _items_per_record(items: Sequence[GroupRecord]) -> int:
    """How many of these are about `PART_BYTES` together."""
    size = 0
    for count, item in enumerate(items, 1):
        size += ITEM_OVERHEAD_BYTES + sum([len(entry.body) for entry in item.entries])
        if size >= RECORD_TARGET_BYTES:
            return count
    return len(items)


def _by_sequence(loaded: tuple[int, int, EntryRun]) -> int:
    return loaded[0]
