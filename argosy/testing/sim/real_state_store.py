"""The real state of a simulated node, its writer process included, with a simulated one beside it that knows better.

Owns `RealState`. Simulated time decides when a generation of rows ends, when it is durable, and what a crash loses;
the writer gets no order to commit before, and the world waits for what it answers. So each read, each event, each
dump, and what is there after a crash, is known, and is compared. Does not own the real files (node/storage/state/store.py).
Read next: argosy/testing/sim/real_files.py.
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
from argosy.node.raftstore.scrub import DIGESTS_KEPT_MAX
from argosy.node.storage.state.store import StateStore
from argosy.node.storage.state.writer_client import WriterClient
from argosy.node.storage.state.writer_process import FRAME_HEADER_BYTES, WriterCommand, WriterResponse, decode_chunk
from argosy.testing.checkers.history import Violation
from argosy.testing.sim.disk import DiskLatency, DurableRow, ScheduleEvent, SimDisk
from argosy.testing.sim.raft_safety import CheckedStateStore, RaftSafetyChecker
from argosy.testing.sim.state_store import PREFIXES_END, SimWriteBatch

MEMTABLE_FLUSH_SECONDS = 0.5  # of a generation: each real commit takes its real time
WRITER_KILL_PROBABILITY = 0.05  # of the commits: the writer is killed within, and another one goes on


class GatedWriterClient(WriterClient):
    """A `Feed` where, once it is `shut`, rows pass, but an order to commit waits, and so does what follows it."""

    def __init__(self, path: Path) -> None:
        super().__init__(path)
        self.gate_closed = False
        self._gated_frames: deque[tuple[int, bytes]] = deque()

    def push(self, sequence: int, data: bytes) -> None:
        """Queue a frame, here or behind."""
        if not self.gate_closed:
            super().push(sequence, data)
            return
        self._gated_frames.append((sequence, data))
        if len(self._gated_frames) == 1:
            self._release_frames((WriterCommand.ROWS, WriterCommand.DIGEST))

    def release_commit(self) -> None:
        """Let one commit through, and the rows after it."""
        super().push(*self._gated_frames.popleft())
        self._release_frames((WriterCommand.CHUNK,))
        self._release_frames((WriterCommand.ROWS, WriterCommand.DIGEST))

    def _release_frames(self, commands: tuple[WriterCommand, ...]) -> None:
        # an array's head, then a small number
        while self._gated_frames and self._gated_frames[0][1][FRAME_HEADER_BYTES + 1] in commands:
            super().push(*self._gated_frames.popleft())


class GatedStateStore(StateStore):
    """A `State` that commits when it is told to, never by the real time that has passed."""

    def __init__(self, path: Path, initial_disk: SimDisk) -> None:
        """If the folder is new, it begins with what the disk `first` holds."""
        self._notified_events: list[Any] = []
        # the answers that the writer may give
        self.expected_digests: deque[DigestComputed] = deque(maxlen=DIGESTS_KEPT_MAX)
        fresh = not path.exists()
        super().__init__(path, self._notified_events.append, GatedWriterClient)
        if fresh and initial_disk.replica_states:
            self.bootstrap(_disk_rows(initial_disk), initial_disk.replica_states)
        assert isinstance(self._writer, GatedWriterClient), "as was asked for"
        self._gate = self._writer
        self._gate.gate_closed = True

    def _on_response(self, response: tuple[Any, ...], events: list[Any]) -> None:
        if response[0] == WriterResponse.DIGEST:
            actual = DigestComputed(response[1], response[2], tuple(response[3]))
            if actual not in self.expected_digests:
                raise Violation(f"the state {self._path} says {actual}, not one of {list(self.expected_digests)}")
        elif response[0] != WriterResponse.COMMIT_DUE:
            super()._on_response(response, events)

    def poll_expecting_no_events(self) -> None:
        """Nothing must come of it."""
        self._expect_no_events([*self.pump(), *self._notified_events])

    def run_next_commit(self, kill_writer: bool) -> Any:
        """Carry out the oldest commit that waits; what is told of it."""
        self._gate.release_commit()
        events = self.pump()
        if kill_writer and not events:
            self.kill_writer()
        while not events:
            events = self._poll_children(wait=True)
        self._expect_no_events(events[1:])
        return events[0]

    def wait_for_export(self) -> Any:
        """What is told of the dump that was asked for: at once, or when its child has ended."""
        events, self._notified_events[:] = self._notified_events[:], ()
        while not events:
            os.set_blocking(self._exports[0].fileno(), True)
            events = self.pump()
        self._expect_no_events(events[1:])
        return events[0]

    def kill_writer(self) -> None:
        """As memory that is short does."""
        os.kill(self._gate.pid, SIGKILL)

    def _expect_no_events(self, events: Sequence[Any]) -> None:
        if events:
            raise Violation(f"the state {self._path} says {events}, and nothing was asked of it")


@dataclass(slots=True)
class RealFileStats:
    """Of real files: comparisons after a start, commits and dumps of states, deaths of writers, torn writes."""

    recovered: int = 0
    commits: int = 0
    dumps: int = 0
    writers: int = 0
    torn: int = 0


class RealStateStore(CheckedStateStore):
    """A `WatchedState` beside a `State` in the folder `path`, from which the host reads.

    1. `_gathered` are the batches of the real one's newest generation; each of `_commits` is one order behind the gate.
    2. Whatever is read is read from both.
    """

    def __init__(
        self, node: int, safety: RaftSafetyChecker, disk: SimDisk, schedule: ScheduleEvent, latency: DiskLatency, path: Path, rng: Random,
        counts: RealFileStats,
    ) -> None:  # fmt: skip
        super().__init__(node, safety, disk, schedule, latency, MEMTABLE_FLUSH_SECONDS)
        self._is_shut_down = False
        self._rng = rng
        self._counts = counts
        self._real = GatedStateStore(path, disk)
        try:
            self._compare_with_disk()
        except BaseException:
            self.shut_down()
            raise

    def _compare_with_disk(self) -> None:
        """What the real one holds must be durable, and all that is. Raises `DiskError` if it is torn."""
        marks, rows = self._real.replica_states(), sorted(self._real.scan(b"", PREFIXES_END))
        if marks != self._disk.replica_states:
            raise Violation(f"the state of node {self._node} is at {marks}, not at {self._disk.replica_states}")
        if rows != sorted(_disk_rows(self._disk)):
            raise Violation(f"the state of node {self._node} holds other rows than it was told to make durable")
        self._counts.recovered += 1

    # -- View ------------------------------------------------------------------------------------------------------

    def get(self, prefix: bytes, suffix: bytes) -> bytes | None:
        """The value of one row, or None."""
        actual, expected = self._real.get(prefix, suffix), super().get(prefix, suffix)
        if actual != expected:
            raise Violation(
                f"the state of node {self._node} reads {actual!r} at {prefix!r} {suffix!r}, not {expected!r}"
            )
        return actual

    def rows(self, prefix: bytes, start: bytes = b"") -> Iterator[tuple[bytes, bytes]]:
        """The rows of one head from a tail on."""
        return self._compare_iterators(self._real.rows(prefix, start), super().rows(prefix, start))

    def first_row(self, prefix: bytes) -> tuple[bytes, bytes] | None:
        """The first row of one head, or None."""
        actual, expected = self._real.first_row(prefix), next(super().rows(prefix), None)
        if actual != expected:
            raise Violation(f"the state of node {self._node} reads {actual!r} first of {prefix!r}, not {expected!r}")
        return actual

    def scan(self, start: bytes, end: bytes, reverse: bool = False) -> Iterator[DurableRow]:
        """The rows of the heads first <= head < last; heads descend if `reverse`, tails always ascend."""
        return self._compare_iterators(self._real.scan(start, end, reverse), super().scan(start, end, reverse))

    def span_contents(self, first: bytes, last: bytes) -> Any:
        """All of them are read, from both."""
        return list(self.scan(first, last))

    def _compare_iterators(self, real: Iterator[Any], simulated: Iterator[Any]) -> Iterator[Any]:
        """One row after another, as long as both have the same ones."""
        for actual in real:
            expected = next(simulated, None)
            if actual != expected:
                raise Violation(f"the state of node {self._node} reads the row {actual}, not {expected}")
            yield actual
        expected = next(simulated, None)
        if expected is not None:
            raise Violation(f"the state of node {self._node} does not read the row {expected}")

    def put(self, prefix: bytes, suffix: bytes, value: bytes) -> None:
        """Write one row."""
        super().put(prefix, suffix, value)
        self._real.put(prefix, suffix, value)

    def delete(self, prefix: bytes, suffix: bytes) -> None:
        """Remove one row."""
        super().delete(prefix, suffix)
        self._real.delete(prefix, suffix)

    # -- StatePort -------------------------------------------------------------------------------------------------

    def commit_batch(self, group_id: int, index: int, replica_state: bytes | None) -> None:
        """One more batch of the newest generation; the writer gets its rows, and gathers them."""
        super().commit_batch(group_id, index, replica_state)
        self._real.commit_batch(group_id, index, replica_state)
        self._real.poll_expecting_no_events()

    def flush(self) -> None:
        """End the newest generation."""
        if self._memtable:
            self._real.flush()
            super().flush()

    def load(self) -> float:
        """By the real one's word."""
        return self._real.load()

    def export_snapshot(self, export_id: int, group_id: int, start: bytes, end: bytes) -> None:
        """The real one's copy, made at once, while nothing is committed; `Dumped` follows."""
        index, mark = self._disk.replica_states.get(group_id, (0, b""))
        expected = sorted(row for row in _disk_rows(self._disk) if start <= row[0] < end)
        self._real.export_snapshot(export_id, group_id, start, end)
        event = self._real.wait_for_export()
        if type(event) is not SnapshotExported or (event.export_id, event.index, event.replica_state) != (
            export_id,
            index,
            mark,
        ):
            raise Violation(f"the dump {export_id} of group {group_id} at node {self._node} is {event}, not at {index}")
        if sorted(_chunk_rows(event.chunks, start, end)) != expected:
            raise Violation(
                f"the dump {export_id} of group {group_id} at node {self._node} holds other rows than are durable"
            )
        self._safety.snapshot_exports.add((group_id, index, start, end))
        self._counts.dumps += 1
        self._schedule(self._latency(), lambda: event)

    def restore(
        self, group_id: int, index: int, replica_state: bytes, start: bytes, end: bytes, chunks: Sequence[bytes],
        tombstones: Sequence[tuple[int, bytes]] = (),
    ) -> None:  # fmt: skip
        """A commit of its own."""
        known = [encode(tuple(_chunk_rows(chunks, start, end)))]
        super().restore(group_id, index, replica_state, start, end, known, tombstones)
        self._real.restore(group_id, index, replica_state, start, end, chunks, tombstones)

    def destroy_group(self, group_id: int, tombstone: bytes, span: tuple[bytes, bytes] | None) -> None:
        """A commit of its own."""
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
        """The first of the commits that wait may still be made; then the writer is killed."""
        for batches in list(self._pending_commits)[: pick_survivors(len(self._pending_commits))]:
            self._commit(batches)
        self._pending_commits.clear()
        self.shut_down()

    def shut_down(self) -> None:
        """Kill the writer; what it gathered is lost."""
        if not self._is_shut_down:
            self._is_shut_down = True
            self._real.kill_writer()
            self._real.close(flush=False)

    # -- inside ----------------------------------------------------------------------------------------------------

    def _commit(self, batches: list[SimWriteBatch]) -> Any:
        """Have the real one make them durable, and wait for its word."""
        dies = self._rng.random() < WRITER_KILL_PROBABILITY
        event = self._real.run_next_commit(dies)
        self._counts.commits += 1
        self._counts.writers += dies
        expected = super()._commit(batches)
        if _normalize_event(event) != _normalize_event(expected):
            raise Violation(f"the state of node {self._node} says {event}, not {expected}")
        return event


def _normalize_event(event: Any) -> Any:
    return dict(event.applied_indexes) if type(event) is StateFlushed else event


def _disk_rows(disk: SimDisk) -> Iterator[DurableRow]:
    return chain.from_iterable(disk.rows.values())


def _chunk_rows(chunks: Sequence[bytes], first: bytes, last: bytes) -> Iterator[DurableRow]:
    """The rows of the chunks of a real dump."""
    for chunk in chunks:
        for length, key, value in zip(*decode_chunk(chunk, first, last), strict=True):
            size = len(key) - length
            yield key[:size], key[size:], value
