"""The disk of a simulated node: what survives a crash, and a journal on it whose syncs take simulated time.

Owns `Disk` (the durable part of journal and state, and what may go wrong with it) and `MemoryJournal`, which behaves
as node/storage/log/store.py does: what was submitted and not yet synced is lost, or not, when the node crashes; what finds no
room waits for it; an error is final. Does not own rows (rows.py) nor time: whoever runs a node passes `later`.
Read next: argosy/testing/sim/state_store.py.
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

DISK_CAPACITY_BYTES = 1 << 40

DurableRow = tuple[bytes, bytes, bytes]  # a row: head, tail, value
# all rows of a head, in order; never changed, so that a copy of all rows is one of a dict
RowChain = tuple[DurableRow, ...]
RowsByPrefix = dict[bytes, RowChain]

ScheduleEvent = Callable[[float, Callable[[], Any]], None]
"""`later(seconds, act)`: after so many seconds run `act` and hand the event that it returns to the host.

Nothing is handed over for None. It is dropped when the node crashes before.
"""

DiskLatency = Callable[[], float]
"""How many seconds the next disk commit takes; a world draws it from its seed."""


class CorruptBytes(bytes):
    """Stored bytes of which a bit has changed. Their checksum would tell it, so whoever reads them knows."""

    __slots__ = ()


@dataclass(slots=True)
class SimDisk:
    """What of one node outlives a crash.

    1. `logs` is what `recover` gives: each group's log and hard state as of the last durable record.
    2. `rows` has no head without a row; `marks` is group -> (applied index, mark). Both change only by whole sealed
       batches, in order (traps 4).
    3. `room` is how many bytes are left: with none, nothing is written until there is some. `broken` is where the
       next write of the journal fails: "write" (nothing of it arrives) or "sync" (some of it may); or it is "commit",
       and the next one of the state fails (some of it may arrive).
    4. What `flip` has changed is `Torn` until something else is written there; only `_flipped` heads may have such.
    """

    free_bytes: int = DISK_CAPACITY_BYTES
    failing_operation: str = ""
    logs: dict[int, RecoveredLog] = field(default_factory=dict)
    rows: RowsByPrefix = field(default_factory=dict)
    replica_states: dict[int, tuple[int, bytes]] = field(default_factory=dict)
    # group and replica id, as in node/storage/disk/suspect_marker.py
    diverged: set[tuple[int, int]] = field(default_factory=set)
    _corrupt_prefixes: list[bytes] = field(default_factory=list)

    def apply_record(self, record: LogRecord) -> None:
        """A record has become durable."""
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
                f"group {record.group_id}: a hole in the log before {record.first_index}"
            )
            log.entries[position:] = record.entries

    def apply_compaction(self, group_id: int, index: int) -> None:
        """The entries at or below `index` have been deleted."""
        log = self.logs.get(group_id)
        count = index - log.base[0] if log is not None else 0
        if log is not None and 0 < count <= len(log.entries):
            log.base = (index, log.entries[count - 1].term)
            del log.entries[:count]

    def put(self, prefix: bytes, suffix: bytes, value: bytes) -> None:
        """Write one row durably."""
        put_row(self.rows, (prefix, suffix, value))

    def clear(self, first: bytes, last: bytes) -> None:
        """Remove the rows of the heads first <= head < last durably."""
        for prefix in [prefix for prefix in self.rows if first <= prefix < last]:
            del self.rows[prefix]

    def flip_random_bit(self, pick: Callable[[int], int]) -> str:
        """Flip a bit of one stored entry's body, or of one row's value; what was hit, empty if nothing is there.

        `pick(count)` chooses one of so many.
        """
        bodies = [
            (group, position) for group, log in self.logs.items() for position, e in enumerate(log.entries) if e.body
        ]
        values = [row for chain in self.rows.values() for row in chain if row[2]]
        if not bodies and not values:
            return ""
        chosen = pick(len(bodies) + len(values))
        if chosen < len(bodies):
            group, position = bodies[chosen]
            entries = self.logs[group].entries
            entries[position] = entries[position]._replace(body=_flip_bit(entries[position].body, pick))
            return f"an entry of group {group}"
        return self.flip_row_bit(values[chosen - len(bodies)], pick)

    def flip_row_bit(self, row: DurableRow, pick: Callable[[int], int]) -> str:
        """`flip` of this one."""
        prefix, suffix, value = row
        self.put(prefix, suffix, _flip_bit(value, pick))
        self._corrupt_prefixes.append(prefix)
        return f"a row of {prefix!r}"

    def read_logs(self) -> dict[int, RecoveredLog]:
        """Each group's log. Raises `DiskError` for a torn one."""
        for group, log in self.logs.items():
            if any(map(_is_corrupt, log.entries)):
                raise DiskError(f"the log of group {group} is torn: a checksum is wrong")
        return {group: replace(log, entries=list(log.entries)) for group, log in sorted(self.logs.items())}

    def corrupt_keys(self) -> SpanSet:
        """Return the keys of the corrupt rows."""
        lost = SpanSet()
        for prefix, suffix, value in (row for each in self._corrupt_prefixes for row in self.rows.get(each, ())):
            if type(value) is CorruptBytes:
                lost.add(prefix + suffix, prefix + suffix + b"\x00")
        return lost

    def check_rows(self, first: bytes, last: bytes) -> None:
        """For who reads the rows of the heads first <= head < last. Raises `DiskError` for a torn one."""
        for prefix, suffix, value in sorted(row for each in self._corrupt_prefixes for row in self.rows.get(each, ())):
            if first <= prefix < last and type(value) is CorruptBytes:
                raise CorruptionError(f"the row {prefix!r}, {suffix!r} is torn: its checksum is wrong")


def _is_corrupt(entry: Entry) -> bool:
    return type(entry.body) is CorruptBytes


def _flip_bit(old: bytes, pick: Callable[[int], int]) -> CorruptBytes:
    position = pick(len(old))
    return CorruptBytes(old[:position] + bytes([old[position] ^ 1 << pick(8)]) + old[position + 1 :])


class MemoryLogStore:
    """`JournalPort` on a `Disk`: one sync at a time; what is submitted meanwhile gathers for the next one."""

    def __init__(self, disk: SimDisk, schedule: ScheduleEvent, latency: DiskLatency) -> None:
        self._disk = disk
        self._schedule = schedule
        self._latency = latency
        self._queued: list[LogRecord] = []
        self._syncing: list[LogRecord] = []
        self._pending_compactions: dict[int, int] = {}
        self._next_sequence = 0
        self.failed = False

    def recover(self) -> dict[int, RecoveredLog]:
        """Each group's log, copied: the host may change what it gets."""
        assert self._next_sequence == 0, "the journal is read once, before the first submit"
        return self._disk.read_logs()

    def submit(self, record: LogRecord) -> None:
        """Take a record; `Synced` follows through `later`."""
        assert self._next_sequence in (0, record.sequence), f"record {record.sequence} comes out of order"
        self._next_sequence = record.sequence + 1
        self._queued.append(record)
        if not self._syncing and not self.failed:
            self._start_sync()

    def compact(self, group_id: int, index: int) -> None:
        """Note what may go; it goes with the next sync, as the real journal deletes while it appends."""
        self._pending_compactions[group_id] = max(index, self._pending_compactions.get(group_id, 0))

    def crash(self, pick_survivors: Callable[[int], int]) -> None:
        """Lose what is not durable, except the first `survive(count)` of the `count` records on their way to the disk.

        A sync that was cut off may have reached the disk although nobody was told.
        """
        for record in self._syncing[: pick_survivors(len(self._syncing))]:
            self._disk.apply_record(record)
        self._syncing = []
        self._queued.clear()

    def _start_sync(self) -> None:
        self._syncing, self._queued = self._queued, []
        self._schedule(self._latency(), self._finish_sync)

    def _finish_sync(self) -> Any:
        if self._disk.failing_operation in ("write", "sync"):
            self.failed = True  # the first error is final (traps 23)
            if self._disk.failing_operation == "write":
                self._syncing = []
            return DiskFailed(f"the journal cannot be written: an error on {self._disk.failing_operation}")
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
    """Write one row into a dict of chains; True if its head is new."""
    prefix, suffix, _ = row
    chain = rows.get(prefix)
    if chain is None:
        rows[prefix] = (row,)
    elif suffix < chain[0][1]:  # as a newer version's is
        rows[prefix] = (row,) + chain  # noqa: RUF005 - twice as fast
    else:
        first, end = find_row_slice(chain, prefix, suffix)
        rows[prefix] = (*chain[:first], row, *chain[end:])
    return chain is None


def delete_row(rows: RowsByPrefix, prefix: bytes, suffix: bytes) -> bool:
    """Remove one row, if it is there; True if its head went with it."""
    chain = rows.get(prefix)
    if chain is None:
        return False
    first, end = find_row_slice(chain, prefix, suffix)
    rows[prefix] = left = chain[:first] + chain[end:]
    if not left:
        del rows[prefix]
    return not left


def find_row_slice(chain: RowChain, prefix: bytes, suffix: bytes) -> tuple[int, int]:
    """The bounds of the slice of a chain that is this row: empty where it is not there, and would belong."""
    position = bisect_left(chain, (prefix, suffix))
    return position, position + (position < len(chain) and chain[position][1] == suffix)
