"""The real log store of a simulated node, driven and checked by a simulated one.

The simulated store decides when a record becomes durable and what a crash loses. The real store then writes exactly
that, while the simulation waits. Its contents after a crash are therefore known to the last entry. The WAL keeps a torn
part of the first lost record, which recovery must discard.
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
from tests.simulator.real_files.state_store import RealFileStats

GARBAGE_BYTES_MIN = 1 << 10  # far below a real node's, so that live entries are rewritten constantly
SMALL_WAL_BYTES = 4 << 12  # so small that the WAL is emptied every few records
SYNC_TIMEOUT_SECONDS = 60.0  # real seconds, after which the store counts as hung
GARBLED_PROBABILITY = 0.5  # fraction of torn writes that are garbled; the others are truncated


class RealLogStore(CheckedLogStore):
    """A `CheckedLogStore` paired with a real `LogStore` in the directory `path`.

    1. The real store receives records and compactions in the order in which they were requested, up to the last record
       that is durable in simulated time or survives a crash. It holds no other complete record.
    2. `compaction_limits` survives restarts. It holds the highest compaction index requested for each group.
    3. The real store must never plan to compact beyond that limit. Recovery would show a violation only if a replica is
       re-created below its old compaction index and the node then crashes, so this is checked directly.
    """

    def __init__(
        self, node: int, safety: RaftSafetyChecker, disk: SimDisk, schedule: ScheduleEvent, latency: DiskLatency,
        path: Path, compaction_limits: dict[int, int], rng: Random, counts: RealFileStats,
    ) -> None:  # fmt: skip
        super().__init__(node, safety, disk, schedule, latency)
        # Records and compactions that the real store has not received yet.
        self._pending_operations: deque[LogRecord | tuple[int, int]] = deque()
        self._compaction_limits = compaction_limits
        self._rng = rng
        self._counts = counts
        self._is_shut_down = False
        self._events: SimpleQueue[Any] = SimpleQueue()
        self._path = path
        self._real = LogStore(path, self._events.put, garbage_bytes_min=GARBAGE_BYTES_MIN, wal_bytes=SMALL_WAL_BYTES)

    def recover(self) -> dict[int, RecoveredLog]:
        """Return the real store's logs after comparing them with the simulated disk. Raises `DiskError` if corrupt."""
        actual = self._real.recover()
        expected = super().recover()
        if sorted(actual) != sorted(expected):
            raise Violation(
                f"the log store of node {self._node} holds groups {sorted(actual)}, expected {sorted(expected)}"
            )
        for group_id, log in actual.items():
            self._compare_log(group_id, log, expected[group_id])
        self._disk.logs = {group_id: replace(log, entries=list(log.entries)) for group_id, log in actual.items()}
        return actual

    def _compare_log(self, group_id: int, actual: RecoveredLog, expected: RecoveredLog) -> None:
        """Compare two logs. Compactions are persisted with the next record, so either may have a longer prefix."""
        subject = f"the recovered log of group {group_id} on node {self._node}"
        if actual.hard_state != expected.hard_state:
            raise Violation(f"{subject} has {actual.hard_state}, expected {expected.hard_state}")
        if actual.base[0] > max(expected.base[0], self._compaction_limits.get(group_id, 0)):
            raise Violation(f"{subject} is compacted up to {actual.base[0]}, which was never requested")
        base = max(actual.base[0], expected.base[0])
        if _log_suffix(actual, base) != _log_suffix(expected, base):
            raise Violation(
                f"{subject} continues after {base} with {_log_suffix(actual, base)}, expected "
                f"{_log_suffix(expected, base)}"
            )

    def submit(self, record: LogRecord) -> None:
        """Submit a record to the simulated store, and queue it for the real one."""
        super().submit(record)
        self._pending_operations.append(record)

    def compact(self, group_id: int, index: int) -> None:
        """Compact the simulated store, and queue the compaction for the real one."""
        super().compact(group_id, index)
        self._pending_operations.append((group_id, index))

    def crash(self, pick_survivors: Callable[[int], int]) -> None:
        """Write the surviving records and part of the next one, then abandon the real store."""
        count = pick_survivors(len(self._syncing))
        if count:
            self._write_through(self._syncing[count - 1].sequence)
        lost = self._syncing[count:]
        super().crash(lambda _: count)
        crash_copy = self._path.with_name("left")
        shutil.copytree(self._path, crash_copy)  # Copy the files as a kill leaves them, because closing cleans up.
        if lost:
            self._inject_torn_write(lost[0], crash_copy / "front")
        self.shut_down()
        shutil.rmtree(self._path)
        crash_copy.rename(self._path)

    def shut_down(self) -> None:
        """Stop the real store's thread, which has nothing left to write."""
        if not self._is_shut_down:
            self._is_shut_down = True
            self._real.close()

    def _inject_torn_write(self, record: LogRecord, wal_path: Path) -> None:
        """Write a record through the real store, and apply only part of that write to the WAL copy at `wal_path`.

        If the WAL is full, the record goes into an atomic LMDB commit instead, and nothing is torn.
        """
        self._real.submit(record)
        self._wait_synced(record.sequence)
        before, after = wal_path.read_bytes(), (self._path / wal_path.name).read_bytes()
        header_changed = before[:PAGE_BYTES] != after[:PAGE_BYTES]  # The checkpoint or the size has changed.
        if before != after and not header_changed:
            wal_path.write_bytes(_torn_contents(before, after, self._rng))
            self._counts.torn += 1

    def _finish_sync(self) -> Any:
        event = super()._finish_sync()
        if type(event) is LogSynced:
            self._write_through(event.sequence)
        return event

    def _write_through(self, last_sequence: int) -> None:
        """Pass all records up to `last_sequence` to the real store, and wait until they are durable."""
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
                raise Violation(
                    f"the log store of node {self._node} would compact a later log of group {group} up to {index}"
                )

    def _wait_synced(self, last_sequence: int) -> None:
        event: Any = None
        while event != LogSynced(last_sequence):
            try:
                event = self._events.get(timeout=SYNC_TIMEOUT_SECONDS)
            except Empty:
                raise Violation(f"the log store of node {self._node} does not respond") from None
            if type(event) is not LogSynced:
                raise Violation(f"the log store of node {self._node} reported the unexpected event {event}")


def _torn_contents(before: bytes, after: bytes, rng: Random) -> bytes:
    """Return the file after a torn write, which is complete up to a random byte, and missing or garbled after it."""
    changed = [offset for offset, (old, new) in enumerate(zip(before, after, strict=True)) if old != new]
    # This uses exactly one random number, whatever the file's id is.
    offset, end = changed[int(rng.random() * len(changed))], changed[-1] + 1
    rest = (
        bytes(each ^ 0xFF for each in after[offset:end]) if rng.random() < GARBLED_PROBABILITY else before[offset:end]
    )
    return after[:offset] + rest + after[end:]


def _log_suffix(log: RecoveredLog, base: int) -> Any:
    """Return the term at `base` and all entries after it, or () if the log ends before `base`."""
    offset = base - log.base[0]
    if offset > len(log.entries):
        return ()
    term = log.entries[offset - 1].term if offset else log.base[1]
    return term, log.entries[offset:]
