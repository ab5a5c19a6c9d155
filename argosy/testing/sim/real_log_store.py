"""The real journal of a simulated node, with a simulated one beside it that says when, and what must be there.

Owns `RealJournal`. The simulated journal decides at which moment of simulated time a record is durable, and what a
crash loses; then the real one writes exactly that, and the world waits for it. So what it gives back after a crash
is known to the last entry. Of the first record that a crash loses on its way, the front keeps a torn part, which a
start must drop. Does not own the real files (node/storage/log/store.py). Read next: argosy/testing/sim/real_state_store.py.
"""

import shutil
from collections import deque
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from queue import Empty, SimpleQueue
from random import Random
from typing import Any

from argosy.node.protocol.events import LogRecord, LogSynced, RecoveredLog
from argosy.node.storage.log.store import LogStore
from argosy.node.storage.log.wal import PAGE_BYTES
from argosy.testing.checkers.history import Violation
from argosy.testing.sim.disk import DiskLatency, ScheduleEvent, SimDisk
from argosy.testing.sim.raft_safety import CheckedLogStore, RaftSafetyChecker
from argosy.testing.sim.real_state_store import RealFileStats

GARBAGE_BYTES_MIN = 1 << 10  # far less than a node has: what is needed is copied all the time
SMALL_WAL_BYTES = 4 << 12  # likewise: it is emptied every few records
SYNC_TIMEOUT_SECONDS = 60.0  # of real time; whoever takes longer hangs
GARBLED_PROBABILITY = 0.5  # of the torn writes; the others are cut short


class RealLogStore(CheckedLogStore):
    """A `WatchedJournal` beside a `Journal` in the folder `path`.

    1. The real one gets records and cuts in the order in which the host asked for them, up to the record that has
       just become durable in simulated time, or that a crash leaves. It has nothing else that is whole.
    2. `cuts` outlives this start: how far each group's log was to be cut at most.
    3. The real one means to cut no more than that (its invariant 5). What it gives back shows a breach only if a
       replica comes back behind its old cut before the next move, and a crash follows: so the rule is looked at.
    """

    def __init__(
        self, node: int, safety: RaftSafetyChecker, disk: SimDisk, schedule: ScheduleEvent, latency: DiskLatency, path: Path, compaction_limits: dict[int, int],
        rng: Random, counts: RealFileStats,
    ) -> None:  # fmt: skip
        super().__init__(node, safety, disk, schedule, latency)
        # and not yet carried out by the real one
        self._pending_operations: deque[LogRecord | tuple[int, int]] = deque()
        self._compaction_limits = compaction_limits
        self._rng = rng
        self._counts = counts
        self._is_shut_down = False
        self._events: SimpleQueue[Any] = SimpleQueue()
        self._path = path
        self._real = LogStore(path, self._events.put, garbage_bytes_min=GARBAGE_BYTES_MIN, wal_bytes=SMALL_WAL_BYTES)

    def recover(self) -> dict[int, RecoveredLog]:
        """What the real one holds; it is what must be durable. Raises `DiskError` if it is torn."""
        found = self._real.recover()
        expected = super().recover()
        if sorted(found) != sorted(expected):
            raise Violation(f"the journal of node {self._node} holds groups {sorted(found)}, not {sorted(expected)}")
        for group, log in found.items():
            self._compare_log(group, log, expected[group])
        self._disk.logs = {group: replace(log, entries=list(log.entries)) for group, log in found.items()}
        return found

    def _compare_log(self, group_id: int, actual: RecoveredLog, expected: RecoveredLog) -> None:
        """Cuts are noted with the record after them, so either may have more at the beginning; nothing else differs."""
        what = f"the journal of node {self._node} gives back of group {group_id}"
        if actual.hard_state != expected.hard_state:
            raise Violation(f"{what} {actual.hard_state}, not {expected.hard_state}")
        if actual.base[0] > max(expected.base[0], self._compaction_limits.get(group_id, 0)):
            raise Violation(f"{what} nothing up to {actual.base[0]}, which nobody cut off")
        base = max(actual.base[0], expected.base[0])
        if _log_suffix(actual, base) != _log_suffix(expected, base):
            raise Violation(f"{what} after {base}: {_log_suffix(actual, base)}, not {_log_suffix(expected, base)}")

    def submit(self, record: LogRecord) -> None:
        """As far as the host can see, on its way to the disk."""
        super().submit(record)
        self._pending_operations.append(record)

    def compact(self, group_id: int, index: int) -> None:
        """For both."""
        super().compact(group_id, index)
        self._pending_operations.append((group_id, index))

    def crash(self, pick_survivors: Callable[[int], int]) -> None:
        """What survives is written, and a part of the record after it; then the real one is left."""
        count = pick_survivors(len(self._syncing))
        if count:
            self._write_through(self._syncing[count - 1].sequence)
        lost = self._syncing[count:]
        super().crash(lambda _: count)
        crash_copy = self._path.with_name("left")
        shutil.copytree(self._path, crash_copy)  # as a kill leaves it: closing tidies up
        if lost:
            self._inject_torn_write(lost[0], crash_copy / "front")
        self.shut_down()
        shutil.rmtree(self._path)
        crash_copy.rename(self._path)

    def shut_down(self) -> None:
        """End the real one's thread; it has nothing to write."""
        if not self._is_shut_down:
            self._is_shut_down = True
            self._real.close()

    def _inject_torn_write(self, record: LogRecord, wal_path: Path) -> None:
        """Have the real one write a record, and give this copy of its front only a part of that write.

        A front that is full is not written: the record goes into a commit of LMDB, which is whole or not there.
        """
        self._real.submit(record)
        self._wait_synced(record.sequence)
        before, after = wal_path.read_bytes(), (self._path / wal_path.name).read_bytes()
        moved = before[:PAGE_BYTES] != after[:PAGE_BYTES]  # The checkpoint or the size has changed.
        if before != after and not moved:
            wal_path.write_bytes(_torn_contents(before, after, self._rng))
            self._counts.torn += 1

    def _finish_sync(self) -> Any:
        event = super()._finish_sync()
        if type(event) is LogSynced:
            self._write_through(event.sequence)
        return event

    def _write_through(self, last_sequence: int) -> None:
        """Have the real one write all records up to this one, and wait until they are durable."""
        sequence = 0
        while sequence < last_sequence:
            operation = self._pending_operations.popleft()
            if isinstance(operation, LogRecord):
                sequence = operation.sequence
                for each in operation.groups:
                    if each.destroyed:
                        self._compaction_limits.pop(each.group_id, None)
                self._real.submit(operation)
            else:
                group, index = operation
                self._compaction_limits[group] = max(index, self._compaction_limits.get(group, 0))
                self._real.compact(group, index)
        self._wait_synced(last_sequence)
        for group, index in self._real._compactions.items():
            if index > self._compaction_limits.get(group, 0):
                raise Violation(f"the journal of node {self._node} would cut a later log of group {group} at {index}")

    def _wait_synced(self, last_sequence: int) -> None:
        event: Any = None
        while event != LogSynced(last_sequence):
            try:
                event = self._events.get(timeout=SYNC_TIMEOUT_SECONDS)
            except Empty:
                raise Violation(f"the journal of node {self._node} does not answer") from None
            if type(event) is not LogSynced:
                raise Violation(f"the journal of node {self._node} says {event}")


def _torn_contents(before: bytes, after: bytes, rng: Random) -> bytes:
    """A file between the two: the write has arrived up to some byte, and the rest of it not at all, or garbled."""
    changed = [offset for offset, (old, new) in enumerate(zip(before, after, strict=True)) if old != new]
    offset, end = changed[int(rng.random() * len(changed))], changed[-1] + 1  # one draw, whatever the file's id is
    rest = (
        bytes(each ^ 0xFF for each in after[offset:end]) if rng.random() < GARBLED_PROBABILITY else before[offset:end]
    )
    return after[:offset] + rest + after[end:]


def _log_suffix(log: RecoveredLog, base: int) -> Any:
    """The term at `base`, and all entries after it; nothing if the log ends before."""
    offset = base - log.base[0]
    if offset > len(log.entries):
        return ()
    term = log.entries[offset - 1].term if offset else log.base[1]
    return term, log.entries[offset:]
