"""The real state store of a simulated node, with its writer process, driven and checked by a simulated one.

Simulated time decides when a memtable is flushed, when it becomes durable and what a crash loses. The writer receives a
commit command only then, and the simulation waits for its response. Every read, event and snapshot export, and the
contents after a crash, are therefore known and compared.
"""

import os
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from itertools import chain
from pathlib import Path
from random import Random
from signal import SIGKILL
from typing import Any

from argosy.node.base.codec import encode
from argosy.node.protocol.events import DigestComputed, SnapshotExported, StateFlushed
from argosy.node.protocol.state_machine import CUT_BYTES
from argosy.node.raftstore.scrub import DIGESTS_KEPT_MAX
from argosy.node.storage.state.store import StateStore
from argosy.node.storage.state.writer_client import WriterClient
from argosy.node.storage.state.writer_process import FRAME_HEADER_BYTES, WriterCommand, WriterResponse, decode_chunk
from argosy.ranges.state.mvcc import is_possible_header
from argosy.testing.checkers.history import Violation
from argosy.testing.sim.disk import DiskLatency, DurableRow, ScheduleEvent, SimDisk
from argosy.testing.sim.raft_safety import CheckedStateStore, RaftSafetyChecker
from argosy.testing.sim.state_store import PREFIXES_END, SimWriteBatch

MEMTABLE_FLUSH_SECONDS = 0.5  # not less, because each real commit takes real time
WRITER_KILL_PROBABILITY = 0.05  # fraction of commits during which the writer is killed and replaced


class GatedWriterClient(WriterClient):
    """A `WriterClient` that holds back commit commands, and all that follows them, once `gate_closed` is set."""

    def __init__(self, path: Path, memory_scale: float) -> None:
        super().__init__(path, memory_scale)
        self.gate_closed = False
        self._gated_frames: deque[tuple[int, bytes | memoryview]] = deque()

    def push(self, sequence: int, data: bytes | memoryview) -> None:
        """Pass a frame to the writer, or hold it behind the gate."""
        if not self.gate_closed:
            super().push(sequence, data)
            return
        self._gated_frames.append((sequence, data))
        if len(self._gated_frames) == 1:
            self._release_frames((WriterCommand.ROWS, WriterCommand.DIGEST))

    def release_commit(self) -> None:
        """Let one commit through, with the rows that follow it."""
        super().push(*self._gated_frames.popleft())
        self._release_frames((WriterCommand.CHUNK,))
        self._release_frames((WriterCommand.ROWS, WriterCommand.DIGEST))

    def _release_frames(self, commands: tuple[WriterCommand, ...]) -> None:
        # The command is the byte after the array header.
        while self._gated_frames and self._gated_frames[0][1][FRAME_HEADER_BYTES + 1] in commands:
            super().push(*self._gated_frames.popleft())


class GatedStateStore(StateStore):
    """A `StateStore` that commits only on request, never because of real time or of its size."""

    def __init__(self, path: Path, initial_disk: SimDisk) -> None:
        """Open the store. A new directory is initialized with the contents of `initial_disk`."""
        self._notified_events: list[Any] = []
        # The digests that the writer may report.
        self.expected_digests: deque[DigestComputed] = deque(maxlen=DIGESTS_KEPT_MAX)
        fresh = not path.exists()
        super().__init__(path, self._notified_events.append, GatedWriterClient)
        self.header_check = is_possible_header
        if fresh and initial_disk.replica_states:
            self.bootstrap(_disk_rows(initial_disk), initial_disk.replica_states)
        assert isinstance(self._writer, GatedWriterClient), "the store must use the given writer class"
        self._gate = self._writer
        self._gate.gate_closed = True

    def _is_worth_flushing(self) -> bool:
        return False  # The simulated store would not know of a flush that the size of the memtable has caused.

    def _on_response(self, response: tuple[Any, ...], events: list[Any]) -> None:
        if response[0] == WriterResponse.DIGEST:
            actual = DigestComputed(response[1], response[2], tuple(response[3]))
            if actual not in self.expected_digests:
                raise Violation(
                    f"the state store {self._path} reported {actual}, expected one of {list(self.expected_digests)}"
                )
        elif response[0] != WriterResponse.COMMIT_DUE:
            super()._on_response(response, events)

    def poll_expecting_no_events(self) -> None:
        """Poll the writer, and check that it has reported nothing."""
        self._expect_no_events([*self.pump(), *self._notified_events])

    def run_next_commit(self, kill_writer: bool) -> Any:
        """Run the oldest held commit, and return its event."""
        self._gate.release_commit()
        events = self.pump()
        if kill_writer and not events:
            self.kill_writer()
        while not events:
            events = self._poll_children(wait=True)
        self._expect_no_events(events[1:])
        return events[0]

    def wait_for_export(self) -> Any:
        """Return the event of the requested snapshot export, waiting for its child process if there is one."""
        events, self._notified_events[:] = self._notified_events[:], ()
        while not events:
            os.set_blocking(self._exports[0].fileno(), True)
            events = self.pump()
        self._expect_no_events(events[1:])
        return events[0]

    def kill_writer(self) -> None:
        """Kill the writer process, as the out-of-memory killer would."""
        os.kill(self._gate.pid, SIGKILL)

    def _expect_no_events(self, events: Sequence[Any]) -> None:
        if events:
            raise Violation(f"the state store {self._path} reported the unexpected events {events}")


@dataclass(slots=True)
class RealFileStats:
    """Counts of recoveries, state commits, snapshot exports, killed writers and torn writes on real files."""

    recovered: int = 0
    commits: int = 0
    dumps: int = 0
    writers: int = 0
    torn: int = 0


class RealStateStore(CheckedStateStore):
    """A `CheckedStateStore` paired with a real `StateStore` in the directory `path`.

    1. `_memtable` mirrors the real store's active memtable. Each item of `_pending_commits` is one commit command held
       behind the gate.
    2. Every read goes to both stores, and the results must be equal.
    """

    def __init__(
        self, node: int, safety: RaftSafetyChecker, disk: SimDisk, schedule: ScheduleEvent, latency: DiskLatency,
        path: Path, rng: Random, counts: RealFileStats,
    ) -> None:  # fmt: skip
        super().__init__(node, safety, disk, schedule, latency, MEMTABLE_FLUSH_SECONDS)
        self._is_shut_down = False
        self._rng = rng
        self._counts = counts
        self._real = GatedStateStore(path, disk)
        self._real.may_compress = node % 2 == 1  # Replicas must agree whichever rows they have compressed.
        try:
            self._compare_with_disk()
        except BaseException:
            self.shut_down()
            raise

    def _compare_with_disk(self) -> None:
        """Check that the real store holds exactly the durable data. Raises `DiskError` if it is corrupt."""
        replica_states, rows = self._real.replica_states(), sorted(self._real.scan(b"", PREFIXES_END))
        if replica_states != self._disk.replica_states:
            raise Violation(
                f"the state store of node {self._node} has replica states {replica_states}, expected "
                f"{self._disk.replica_states}"
            )
        if rows != sorted(_disk_rows(self._disk)):
            raise Violation(
                f"the rows in the state store of node {self._node} differ from those that were made durable"
            )
        self._counts.recovered += 1

    # -- Rows --------------------------------------------------------------------------------------------------------

    def get(self, prefix: bytes, suffix: bytes, cut: bool = False) -> bytes | None:
        """Return the value of one row, or None."""
        actual, expected = self._real.get(prefix, suffix, cut), super().get(prefix, suffix, cut)
        if cut and actual is not None:
            actual = actual[:CUT_BYTES]
        if actual != expected:
            raise Violation(
                f"the state store of node {self._node} read {actual!r} at {prefix!r} {suffix!r}, expected {expected!r}"
            )
        return actual

    def rows(self, prefix: bytes, start: bytes = b"", cut: bool = False) -> Iterator[tuple[bytes, bytes]]:
        """Return the rows of one prefix, from the suffix `start` on."""
        return self._compare_iterators(self._real.rows(prefix, start, cut), super().rows(prefix, start, cut), cut)

    def first_row(self, prefix: bytes, cut: bool = False) -> tuple[bytes, bytes] | None:
        """Return the first row of one prefix, or None."""
        actual, expected = self._real.first_row(prefix, cut), super().first_row(prefix, cut)
        if cut and actual is not None:
            actual = actual[0], actual[1][:CUT_BYTES]
        if actual != expected:
            raise Violation(
                f"the state store of node {self._node} read {actual!r} as the first row of {prefix!r}, expected "
                f"{expected!r}"
            )
        return actual

    def value_size(self, prefix: bytes, suffix: bytes) -> int:
        """Return the size of a row's value, or 0."""
        size = self._real.value_size(prefix, suffix)
        if size != super().value_size(prefix, suffix):
            raise Violation(f"the state store of node {self._node} has another size at {prefix!r} {suffix!r}")
        return size

    def get_many(self, prefixes: list[bytes], suffix: bytes) -> list[bytes | None]:
        """Return the value of the row with this suffix for each prefix."""
        values = self._real.get_many(prefixes, suffix)
        if values != super().get_many(prefixes, suffix):
            raise Violation(f"the state store of node {self._node} has other rows for {prefixes}")
        return values

    def first_heads(self, prefixes: list[bytes]) -> list[bytes]:
        """Return the head of each prefix's first row."""
        actual, expected = self._real.first_heads(prefixes), super().first_heads(prefixes)
        if actual != expected:
            raise Violation(f"the state store of node {self._node} read the heads {actual}, expected {expected}")
        return actual

    def first_rows(self, start: bytes, end: bytes, reverse: bool = False, cut: bool = False) -> Iterator[DurableRow]:
        """Return the first row of each prefix in [start, end), descending if `reverse`."""
        expected = super().first_rows(start, end, reverse, cut)
        return self._compare_iterators(self._real.first_rows(start, end, reverse, cut), expected, cut)

    def scan(self, start: bytes, end: bytes, cut: bool = False) -> Iterator[DurableRow]:
        """Return the rows with start <= prefix < end."""
        return self._compare_iterators(self._real.scan(start, end, cut), super().scan(start, end, cut), cut)

    def span_contents(self, first: bytes, last: bytes) -> Any:
        """Return all rows of a span, read from both stores."""
        return list(self.scan(first, last))

    def _compare_iterators(self, real: Iterator[Any], simulated: Iterator[Any], cut: bool) -> Iterator[Any]:
        """Yield the real rows, checking each against the simulated one."""
        for row in real:
            actual = (*row[:-1], row[-1][:CUT_BYTES]) if cut else row
            expected = next(simulated, None)
            if actual != expected:
                raise Violation(f"the state store of node {self._node} read the row {actual}, expected {expected}")
            yield actual
        expected = next(simulated, None)
        if expected is not None:
            raise Violation(f"the state store of node {self._node} is missing the row {expected}")

    def put(self, prefix: bytes, suffix: bytes, value: bytes) -> None:
        """Write one row."""
        super().put(prefix, suffix, value)
        self._real.put(prefix, suffix, value)

    def put_many(self, prefixes: list[bytes], suffix: bytes, values: Sequence[bytes | None]) -> None:
        """Write one row with the same suffix for each prefix."""
        super().put_many(prefixes, suffix, values)
        self._real.put_many(prefixes, suffix, values)

    def delete(self, prefix: bytes, suffix: bytes) -> None:
        """Remove one row."""
        super().delete(prefix, suffix)
        self._real.delete(prefix, suffix)

    def note_empty(self, start: bytes, end: bytes) -> None:
        """Let the real store's scans skip a span."""
        super().note_empty(start, end)
        self._real.note_empty(start, end)

    # -- Batches, snapshots and crashes ------------------------------------------------------------------------------

    def _seal_batch(self, group_id: int, index: int, replica_state: bytes | None) -> None:
        """Add a batch to both memtables. The writer receives its rows, but does not commit them yet."""
        super()._seal_batch(group_id, index, replica_state)
        self._real.commit_batch(group_id, index, replica_state)
        self._real.poll_expecting_no_events()

    def flush(self) -> None:
        """Flush both memtables."""
        if self._memtable:
            self._real.flush()
            super().flush()

    def load(self) -> float:
        """Return the real store's load."""
        return self._real.load()

    def export_snapshot(self, export_id: int, group_id: int, start: bytes, end: bytes) -> None:
        """Export a span from the real store at once, while no commit runs. `SnapshotExported` follows."""
        index, replica_state = self._disk.replica_states.get(group_id, (0, b""))
        expected = sorted(row for row in _disk_rows(self._disk) if start <= row[0] < end)
        self._real.export_snapshot(export_id, group_id, start, end)
        event = self._real.wait_for_export()
        if type(event) is not SnapshotExported or (event.export_id, event.index, event.replica_state) != (
            export_id,
            index,
            replica_state,
        ):
            raise Violation(
                f"snapshot export {export_id} of group {group_id} on node {self._node} returned {event}, "
                f"expected index {index}"
            )
        if sorted(_chunk_rows(event.chunks, start, end)) != expected:
            raise Violation(
                f"snapshot export {export_id} of group {group_id} on node {self._node} differs from the durable rows"
            )
        self._safety.snapshot_exports.add((group_id, index, start, end))
        self._counts.dumps += 1
        self._schedule(self._latency(), lambda: event)

    def restore(
        self, group_id: int, index: int, replica_state: bytes, start: bytes, end: bytes, chunks: Sequence[bytes],
        tombstones: Sequence[tuple[int, bytes]] = (),
    ) -> None:  # fmt: skip
        """Restore a snapshot in both stores, as a separate commit."""
        simulated_chunks = [encode(tuple(_chunk_rows(chunks, start, end)))]
        super().restore(group_id, index, replica_state, start, end, simulated_chunks, tombstones)
        self._real.restore(group_id, index, replica_state, start, end, chunks, tombstones)

    def destroy_group(self, group_id: int, tombstone: bytes, span: tuple[bytes, bytes] | None) -> None:
        """Remove a replica from both stores, as a separate commit."""
        super().destroy_group(group_id, tombstone, span)
        self._real.destroy_group(group_id, tombstone, span)

    def digest(self, group_id: int, index: int, start: bytes, end: bytes) -> None:
        """Have the real writer compute the digest too, which must be the same."""
        self.flush()
        self._real.expected_digests.append(self._compute_digest(group_id, index, start, end))
        self._real.digest(group_id, index, start, end)
        super().digest(group_id, index, start, end)

    def verify(self, start: bytes, end: bytes, segments: int) -> tuple[bytes, int]:
        """Verify the real file."""
        return self._real.verify(start, end, segments)

    def crash(self, pick_survivors: Callable[[int], int]) -> None:
        """Complete some of the oldest pending commits, then kill the writer."""
        for batches in list(self._pending_commits)[: pick_survivors(len(self._pending_commits))]:
            self._commit(batches)
        self._pending_commits.clear()
        self.shut_down()

    def shut_down(self) -> None:
        """Kill the writer, which loses its uncommitted rows."""
        if not self._is_shut_down:
            self._is_shut_down = True
            self._real.kill_writer()
            self._real.close(flush=False)

    # -- Internals ---------------------------------------------------------------------------------------------------

    def _commit(self, batches: list[SimWriteBatch]) -> Any:
        """Commit the batches in both stores, and check that they report the same event."""
        kill_writer = self._rng.random() < WRITER_KILL_PROBABILITY
        event = self._real.run_next_commit(kill_writer)
        self._counts.commits += 1
        self._counts.writers += kill_writer
        expected = super()._commit(batches)
        if _normalize_event(event) != _normalize_event(expected):
            raise Violation(f"the state store of node {self._node} reported {event}, expected {expected}")
        return event


def _normalize_event(event: Any) -> Any:
    return dict(event.applied_indexes) if type(event) is StateFlushed else event


def _disk_rows(disk: SimDisk) -> Iterator[DurableRow]:
    return chain.from_iterable(disk.rows.values())


def _chunk_rows(chunks: Sequence[bytes], first: bytes, last: bytes) -> Iterator[DurableRow]:
    """Yield the rows in the chunks of a real snapshot export."""
    for chunk in chunks:
        for length, key, value in zip(*decode_chunk(chunk, first, last), strict=True):
            size = len(key) - length
            yield key[:size], key[size:], value
