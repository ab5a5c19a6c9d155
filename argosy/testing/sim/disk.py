"""The disk of a simulated node, and an in-memory log store whose syncs take simulated time.

`MemoryLogStore` behaves like node/storage/log/store.py. A crash may or may not lose records that are submitted but not
yet synced. Writes wait while the disk is full, and the first I/O error is final.
"""

from bisect import bisect_left
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import Any

from argosy.node.base.config import DISK_FULL_RETRY_SECONDS
from argosy.node.base.errors import CorruptionError, DiskError
from argosy.node.base.spans import SpanSet
from argosy.node.protocol.events import DiskFailed, GroupRecord, LogRecord, LogSynced, RecoveredLog
from argosy.node.raft.messages import Entry
from argosy.node.storage.disk.space import LmdbUsage

DISK_CAPACITY_BYTES = 1 << 40

DurableRow = tuple[bytes, bytes, bytes]  # key prefix, key suffix, value
# All rows with one prefix, in order. It is immutable, so copying a dict of chains copies all rows.
RowChain = tuple[DurableRow, ...]
RowsByPrefix = dict[bytes, RowChain]

ScheduleEvent = Callable[[float, Callable[[], Any]], None]
"""A function `schedule(seconds, action)` that runs `action` later and delivers the returned event to the store.

Nothing is delivered if `action` returns None. The action is dropped if the node crashes first.
"""

DiskLatency = Callable[[], float]
"""A function that returns the duration of the next disk commit in seconds."""


class CorruptBytes(bytes):
    """Stored bytes with a flipped bit. The type stands in for a failing checksum, so every reader detects it."""

    __slots__ = ()


@dataclass(slots=True)
class SimDisk:
    """The part of a node that survives a crash.

    1. `logs` holds each group's log and hard state as of the last durable record.
    2. `rows` has no empty chain, and `replica_states` maps a group to (applied index, replica state). Both change only
       by whole batches and in order, so rows always match their applied index.
    3. While `free_bytes` is 0, writes wait.
    4. `failing_operation` names the next operation to fail: "write" (none of the log record is stored), "sync" (some
       records may be) or "commit" (part of the state commit may be).
    5. A corrupted value stays `CorruptBytes` until it is overwritten. Only `_corrupt_prefixes` can have such rows.
    6. `used_bytes` counts the rows. They can exceed `capacity`, which only lowers the space that `measure` reports.
    """

    free_bytes: int = DISK_CAPACITY_BYTES
    capacity: int = DISK_CAPACITY_BYTES
    used_bytes: int = 0
    failing_operation: str = ""
    logs: dict[int, RecoveredLog] = field(default_factory=dict)
    rows: RowsByPrefix = field(default_factory=dict)
    replica_states: dict[int, tuple[int, bytes]] = field(default_factory=dict)
    # Pairs of group id and replica id, as in node/storage/disk/suspect_marker.py.
    diverged: set[tuple[int, int]] = field(default_factory=set)
    _corrupt_prefixes: list[bytes] = field(default_factory=list)

    def measure(self) -> tuple[int, int]:
        """Return the free and the total bytes."""
        return max(0, min(self.free_bytes, self.capacity - self.used_bytes)), self.capacity

    def usage(self) -> LmdbUsage:
        """Return the use of a file that has no free pages."""
        return LmdbUsage(high_water=max(0, self.used_bytes))

    def commit_soon(self) -> None:
        """Do nothing, because `usage` reports nothing as uncommitted."""

    def apply_record(self, record: LogRecord) -> None:
        """Make a log record durable."""
        for each in record.groups:
            self._apply_group_record(each)

    def _apply_group_record(self, record: GroupRecord) -> None:
        if record.destroyed:
            self.logs.pop(record.group_id, None)
            return
        log = self.logs.get(record.group_id)
        if log is None:
            log = self.logs[record.group_id] = RecoveredLog()
        if record.hard_state is not None:
            log.hard_state = record.hard_state
        if record.base is not None:
            log.base = record.base
            log.entries.clear()
        if record.entries:
            position = record.first_index - log.base[0] - 1
            assert 0 <= position <= len(log.entries), (
                f"group {record.group_id}: gap in the log before index {record.first_index}"
            )
            log.entries[position:] = record.entries

    def apply_compaction(self, group_id: int, index: int) -> None:
        """Delete the entries at or below `index`."""
        log = self.logs.get(group_id)
        count = index - log.base[0] if log is not None else 0
        if log is not None and 0 < count <= len(log.entries):
            log.base = (index, log.entries[count - 1].term)
            del log.entries[:count]

    def put(self, prefix: bytes, suffix: bytes, value: bytes | None) -> None:
        """Write or delete one row durably."""
        if chain := self.rows.get(prefix):
            first, end = find_row_slice(chain, prefix, suffix)
            if first < end:
                self.used_bytes -= sum(map(len, chain[first]))
        if value is None:
            delete_row(self.rows, prefix, suffix)
        else:
            self.used_bytes += len(prefix) + len(suffix) + len(value)
            put_row(self.rows, (prefix, suffix, value))

    def clear(self, first: bytes, last: bytes) -> None:
        """Durably remove the rows with first <= prefix < last."""
        for prefix in [prefix for prefix in self.rows if first <= prefix < last]:
            self.used_bytes -= sum([len(part) for row in self.rows.pop(prefix) for part in row])

    def flip_random_bit(self, pick: Callable[[int], int]) -> str:
        """Flip a bit in one entry's body or one row's value. Returns the location, or "" if nothing is stored.

        `pick(count)` returns an index below `count`.
        """
        bodies = [
            (group_id, position)
            for group_id, log in self.logs.items()
            for position, entry in enumerate(log.entries)
            if entry.body
        ]
        values = [row for chain in self.rows.values() for row in chain if row[2]]
        if not bodies and not values:
            return ""
        chosen = pick(len(bodies) + len(values))
        if chosen < len(bodies):
            group_id, position = bodies[chosen]
            entries = self.logs[group_id].entries
            entries[position] = entries[position]._replace(body=_flip_bit(entries[position].body, pick))
            return f"an entry of group {group_id}"
        return self.flip_row_bit(values[chosen - len(bodies)], pick)

    def flip_row_bit(self, row: DurableRow, pick: Callable[[int], int]) -> str:
        """Flip a bit in this row's value, and describe the location."""
        prefix, suffix, value = row
        self.put(prefix, suffix, _flip_bit(value, pick))
        self._corrupt_prefixes.append(prefix)
        return f"a row of {prefix!r}"

    def read_logs(self) -> dict[int, RecoveredLog]:
        """Return a copy of each group's log. Raises `DiskError` if one is corrupt."""
        for group, log in self.logs.items():
            if any(map(_is_corrupt, log.entries)):
                raise DiskError(f"the log of group {group} is corrupt: checksum mismatch")
        return {group: replace(log, entries=list(log.entries)) for group, log in sorted(self.logs.items())}

    def corrupt_keys(self) -> SpanSet:
        """Return the keys of the corrupt rows."""
        lost = SpanSet()
        for prefix, suffix, value in (row for each in self._corrupt_prefixes for row in self.rows.get(each, ())):
            if type(value) is CorruptBytes:
                lost.add(prefix + suffix, prefix + suffix + b"\x00")
        return lost

    def check_rows(self, first: bytes, last: bytes) -> None:
        """Raise `CorruptionError` if a row with first <= prefix < last is corrupt."""
        for prefix, suffix, value in sorted(row for each in self._corrupt_prefixes for row in self.rows.get(each, ())):
            if first <= prefix < last and type(value) is CorruptBytes:
                raise CorruptionError(f"the row {prefix!r}, {suffix!r} is corrupt: checksum mismatch")


def _is_corrupt(entry: Entry) -> bool:
    return type(entry.body) is CorruptBytes


def _flip_bit(old: bytes, pick: Callable[[int], int]) -> CorruptBytes:
    position = pick(len(old))
    return CorruptBytes(old[:position] + bytes([old[position] ^ 1 << pick(8)]) + old[position + 1 :])


class MemoryLogStore:
    """A log store on a `SimDisk`. One sync runs at a time, and records submitted meanwhile form the next."""

    def __init__(self, disk: SimDisk, schedule: ScheduleEvent, latency: DiskLatency) -> None:
        self._disk = disk
        self._schedule = schedule
        self._latency = latency
        self._queued: list[LogRecord] = []
        self._syncing: list[LogRecord] = []
        self._pending_compactions: dict[int, int] = {}
        self._next_sequence = 0
        self.sync_count = 0
        self.failed = False

    def recover(self) -> dict[int, RecoveredLog]:
        """Return a copy of each group's log, which the store may modify."""
        assert self._next_sequence == 0, "the log store must be recovered before the first submit"
        return self._disk.read_logs()

    def submit(self, record: LogRecord) -> None:
        """Queue a record. A `LogSynced` event follows when it is durable."""
        assert self._next_sequence in (0, record.sequence), f"record {record.sequence} was submitted out of order"
        self._next_sequence = record.sequence + 1
        self._queued.append(record)
        if not self._syncing and not self.failed:
            self._start_sync()

    def compact(self, group_id: int, index: int) -> None:
        """Compact a log with the next sync, because the real log store also deletes as it appends."""
        self._pending_compactions[group_id] = max(index, self._pending_compactions.get(group_id, 0))

    def crash(self, pick_survivors: Callable[[int], int]) -> None:
        """Lose all unsynced records, except the first `pick_survivors(count)` of the `count` being synced.

        An interrupted sync may have reached the disk although it was never acknowledged.
        """
        for record in self._syncing[: pick_survivors(len(self._syncing))]:
            self._disk.apply_record(record)
        self._syncing = []
        self._queued.clear()

    def _start_sync(self) -> None:
        self.sync_count += 1
        self._syncing, self._queued = self._queued, []
        self._schedule(self._latency(), self._finish_sync)

    def _finish_sync(self) -> Any:
        if self._disk.failing_operation in ("write", "sync"):
            self.failed = True  # After a failed sync, no later write can be trusted.
            if self._disk.failing_operation == "write":
                self._syncing = []
            return DiskFailed(f"cannot write the Raft log: simulated {self._disk.failing_operation} error")
        if not self._disk.free_bytes:
            self._schedule(DISK_FULL_RETRY_SECONDS, self._finish_sync)
            return None
        while self._pending_compactions:
            self._disk.apply_compaction(*self._pending_compactions.popitem())
        for record in self._syncing:
            self._disk.apply_record(record)
        last = self._syncing[-1].sequence
        self._syncing = []
        if self._queued:
            self._start_sync()
        return LogSynced(last)


def put_row(rows: RowsByPrefix, row: DurableRow) -> bool:
    """Write one row into a dict of chains. Returns True if its prefix is new."""
    prefix, suffix, _ = row
    chain = rows.get(prefix)
    if chain is None:
        rows[prefix] = (row,)
    elif suffix < chain[0][1]:  # the common case, because a newer version sorts first
        rows[prefix] = (row,) + chain  # noqa: RUF005 - twice as fast
    else:
        first, end = find_row_slice(chain, prefix, suffix)
        rows[prefix] = (*chain[:first], row, *chain[end:])
    return chain is None


def delete_row(rows: RowsByPrefix, prefix: bytes, suffix: bytes) -> bool:
    """Remove one row if it exists. Returns True if it was the last row of its prefix."""
    chain = rows.get(prefix)
    if chain is None:
        return False
    first, end = find_row_slice(chain, prefix, suffix)
    rows[prefix] = remaining = chain[:first] + chain[end:]
    if not remaining:
        del rows[prefix]
    return not remaining


def find_row_slice(chain: RowChain, prefix: bytes, suffix: bytes) -> tuple[int, int]:
    """Return the slice bounds of a row in its chain. If the row is absent, the slice is empty at its position."""
    position = bisect_left(chain, (prefix, suffix))
    return position, position + (position < len(chain) and chain[position][1] == suffix)
