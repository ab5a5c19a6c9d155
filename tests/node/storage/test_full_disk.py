"""On a temporarily full disk, the log store, the writer and snapshot exports report it, wait and lose nothing."""

import errno
import os
import select
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from argosy.node.base.errors import DiskError
from argosy.node.protocol.events import (
    DiskFailed,
    GroupRecord,
    LogSynced,
    SnapshotExported,
    SnapshotRestored,
    StateFlushed,
)
from argosy.node.storage.log import store as log_store_module
from argosy.node.storage.state import store as state_module
from argosy.node.storage.state import writer_client
from argosy.node.storage.state.snapshot_export import SHORTAGE_STATUS, SnapshotExport
from argosy.node.storage.state.store import StateStore
from argosy.node.storage.state.writer_process import StateCommitter, WriterCommand, WriterResponse, encode_chunk
from tests.node.storage.log.log_store_support import LogHarness, entries, record_numbers
from tests.node.storage.state.writer_process_support import rows_command, stored_rows
from tests.node.support.full_disk import disk_full, limit_file_size
from tests.node.support.state_helpers import FULL_SPAN, apply_entry, expected_rows, no_inline_export, scan_all, wait_for

LARGE = 300_000


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "part"


# -- the log store ---------------------------------------------------------------------------------------------------


class ScriptedWait:
    """Replaces the event that the log store waits on between retries. Each wait runs the next action of the test."""

    def __init__(self, *actions: Any) -> None:
        self.actions = list(actions)
        self.closing = False

    def wait(self, seconds: float) -> bool:
        if self.actions:
            self.actions.pop(0)()
        return self.closing

    def set(self) -> None:
        self.closing = True


def size_of(path: Path) -> int:
    return (path / "data.mdb").stat().st_size


@pytest.mark.parametrize("size", [LARGE, 2000])
def test_log_store_waits_for_space_and_loses_nothing(path: Path, size: int) -> None:
    harness = LogHarness(path, wal_bytes=0)
    assert harness.write(GroupRecord(1, (1, 0, 0), 1, entries(1, 1))) == LogSynced(1)
    reasons: list[str] = []

    def check_stalled() -> None:
        reasons.append(harness.log_store.space.write_stall_reason())
        assert harness.events.empty(), "nothing may be reported before it is durable"

    def free_space() -> None:
        harness.submit(GroupRecord(1, None, 3, entries(3, 1)))  # Another record arrives during the wait.
        limit_file_size(0, -1)

    harness.log_store._closing = ScriptedWait(check_stalled, check_stalled, free_space)  # type: ignore[assignment]
    with disk_full(size_of(path)):
        harness.submit(GroupRecord(1, None, 2, entries(2, 1, size)))
        assert harness.events.get() == LogSynced(2)
    assert harness.events.get() == LogSynced(3)
    assert harness.log_store.space.write_stall_reason() == ""
    assert len(reasons) == 2
    assert all(str(path) in text and "is full" in text and "free space on that disk" in text for text in reasons)
    harness.log_store.close()
    reopened = LogHarness(path)
    reopened.log_store.close()
    assert [entry.body for entry in reopened.logs[1].entries] == [
        each.body for each in (*entries(1, 1), *entries(2, 1, size), *entries(3, 1))
    ]


def test_retried_checkpoint_still_deletes_compacted_records(path: Path) -> None:
    harness = LogHarness(path, wal_bytes=0)
    harness.write(GroupRecord(1, (1, 0, 0), 1, entries(1, 1)))
    harness.log_store.compact(1, 1)
    harness.log_store._closing = ScriptedWait(lambda: limit_file_size(0, -1))  # type: ignore[assignment]
    with disk_full(size_of(path)):
        harness.submit(GroupRecord(1, None, 2, entries(2, 1, LARGE)))
        assert harness.events.get() == LogSynced(2)
    harness.log_store.close()
    assert record_numbers(path) == [4]


def test_log_store_can_be_closed_on_a_full_disk(path: Path) -> None:
    harness = LogHarness(path, wal_bytes=0)
    harness.write(GroupRecord(1, (1, 0, 0), 1, entries(1, 1)))
    with disk_full(size_of(path)):
        harness.submit(GroupRecord(1, None, 2, entries(2, 1, LARGE)))
        harness.log_store.close()
    assert harness.events.empty()
    assert record_numbers(path) == [2]
    reopened = LogHarness(path)
    assert reopened.write(GroupRecord(1, None, 2, entries(2, 1, LARGE))) == LogSynced(1)
    reopened.log_store.close()


def test_failed_sync_on_a_full_disk_is_fatal(path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    harness = LogHarness(path, wal_bytes=0)
    harness.write(GroupRecord(1, (1, 0, 0), 1, entries(1, 1)))

    def failing_sync(descriptor: int) -> None:
        raise OSError(errno.EIO, "lost")

    monkeypatch.setattr(os, "fdatasync", failing_sync)
    with disk_full(size_of(path)):
        harness.submit(GroupRecord(1, None, 2, entries(2, 1, LARGE)))
        event = harness.events.get()
    assert isinstance(event, DiskFailed)
    assert "the node stops" in event.reason
    harness.log_store.close()


def test_retry_delay_is_short_and_bounded() -> None:
    assert 0.1 <= log_store_module.DISK_FULL_RETRY_SECONDS <= 10


# -- the writer --------------------------------------------------------------------------------------------------


@pytest.fixture
def committer(tmp_path: Path) -> Iterator[StateCommitter]:
    (tmp_path / "state").mkdir()
    committer = StateCommitter(tmp_path / "state")
    yield committer
    committer.close()


def is_disk_full(responses: list[tuple[Any, ...]]) -> bool:
    return [each[0] for each in responses] == [WriterResponse.DISK_FULL]


def test_writer_commits_in_order_once_space_is_free(committer: StateCommitter, tmp_path: Path) -> None:
    limit = size_of(tmp_path / "state")
    committer.handle(rows_command(1, {b"at": bytes(LARGE)}, {1: (1, b"m")}))
    with disk_full(limit):
        responses = committer.handle((WriterCommand.COMMIT, 2))
        assert is_disk_full(responses)
        assert "full" in responses[0][1]
        assert committer.has_uncommitted
        assert committer.handle(rows_command(3, {b"bt": b"y"}, {1: (2, None)})) == []
        assert committer.handle((WriterCommand.COMMIT, 4)) == []
        assert is_disk_full(committer.handle((WriterCommand.RETRY,)))
        assert stored_rows(committer) == {}
    assert committer.handle((WriterCommand.RETRY,)) == [(WriterResponse.COMMITTED, 2), (WriterResponse.COMMITTED, 4)]
    assert stored_rows(committer) == {b"at": b"\1" + bytes(LARGE), b"bt": b"\1y"}
    assert committer.trees.read_replica_states() == {1: (2, b"m")}
    assert committer.handle((WriterCommand.RETRY,)) == []


def test_restore_completes_once_space_is_free(committer: StateCommitter, tmp_path: Path) -> None:
    committer.handle(rows_command(1, {b"bt": b"old"}, {1: (1, b"m")}))
    committer.handle((WriterCommand.COMMIT, 2))
    with disk_full(size_of(tmp_path / "state")):
        committer.handle((WriterCommand.RESTORE, 3, 1, 9, b"new", b"b", b"e", (), 1))
        assert is_disk_full(committer.handle((WriterCommand.CHUNK, encode_chunk(b"\1", (b"ct",), (bytes(LARGE),)))))
        assert committer.handle((WriterCommand.DESTROY, 4, 2, b"tombstone", None)) == []
        assert stored_rows(committer) == {b"bt": b"\1old"}
    assert committer.handle((WriterCommand.RETRY,)) == [(WriterResponse.COMMITTED, 3), (WriterResponse.COMMITTED, 4)]
    assert stored_rows(committer) == {b"ct": b"\1" + bytes(LARGE)}
    assert committer.trees.read_replica_states() == {1: (9, b"new"), 2: (0, b"tombstone")}
    assert committer.handle((WriterCommand.RESTORE, 5, 1, 10, b"newer", b"b", b"e", (), 0)) == [
        (WriterResponse.COMMITTED, 5)
    ]
    assert stored_rows(committer) == {}


# -- the state store -------------------------------------------------------------------------------------------------


class FakeClock:
    """A clock that the test advances."""

    time = 0.0

    def now(self) -> float:
        return self.time


@pytest.fixture
def state(path: Path) -> Iterator[StateStore]:
    store = StateStore(path, print)
    yield store
    store.close(flush=False)


def write_large_row(state: StateStore, index: int) -> None:
    state.put(b"large", b"%d" % index, bytes(LARGE))
    state.commit_batch(1, index, b"m%d" % index)


def pump_until_disk_full(state: StateStore) -> None:
    while not state.space.write_error:
        writable = [state.write_fileno()] if state.wants_write() else []
        select.select(state.filenos(), writable, [])
        assert state.pump() == []


def test_state_store_keeps_memtables_and_resumes_automatically(state: StateStore, path: Path) -> None:
    clock = FakeClock()
    state.space._clock = clock
    apply_entry(state, 1)
    state.wait_flushed()
    with disk_full(size_of(path), state._writer.pid):
        write_large_row(state, 2)
        state.flush()
        pump_until_disk_full(state)
        assert "free space on that disk" in state.space.write_stall_reason()
        write_large_row(state, 3)
        state.flush()
        retries: list[int] = []
        request_retry = state._writer.request_retry
        state._writer.request_retry = lambda: retries.append(1)  # type: ignore[method-assign]
        for _ in range(20):
            assert state.pump() == []
        assert not retries, "the store must not retry before the delay has passed"
        state._writer.request_retry = request_retry  # type: ignore[method-assign]
        assert [suffix for suffix, _ in state.rows(b"large")] == [b"2", b"3"]
    clock.time += state_module.DISK_FULL_RETRY_SECONDS
    assert wait_for(state, StateFlushed, 2) == [StateFlushed(((1, 2),)), StateFlushed(((1, 3),))]
    assert state.space.write_stall_reason() == ""
    assert [suffix for suffix, _ in state.rows(b"large")] == [b"2", b"3"]


def test_state_store_closes_on_full_disk_and_keeps_durable_rows(path: Path) -> None:
    state = StateStore(path, print)
    apply_entry(state, 1, b"m")
    state.wait_flushed()
    with disk_full(size_of(path), state._writer.pid):
        write_large_row(state, 2)
        with pytest.raises(DiskError, match="full"):
            state.wait_flushed()
        state.close(flush=True)
    reopened = StateStore(path, print)
    assert reopened.replica_states() == {1: (1, b"m")}
    assert scan_all(reopened) == expected_rows(1)
    reopened.close()


def test_frames_are_resent_after_writer_dies_on_full_disk(state: StateStore, path: Path) -> None:
    with disk_full(size_of(path), state._writer.pid):
        write_large_row(state, 1)
        state.flush()
        pump_until_disk_full(state)
        os.kill(state._writer.pid, 9)
        assert wait_for(state, StateFlushed) == [StateFlushed(((1, 1),))]
    assert state.space.write_stall_reason() == ""


def test_writer_crashes_on_a_full_disk_do_not_stop_the_node(state: StateStore, path: Path) -> None:
    """No commit succeeds while the disk is full, but each writer received all frames, so this is not a crash loop."""
    apply_entry(state, 1)
    state.wait_flushed()
    with disk_full(size_of(path), state._writer.pid), disk_full(size_of(path)):
        write_large_row(state, 2)
        state.flush()
        for _ in range(writer_client.RESTARTS_MAX + 1):
            pump_until_disk_full(state)
            os.kill(state._writer.pid, 9)
            state.space.write_error = ""
        pump_until_disk_full(state)
    os.kill(state._writer.pid, 9)
    assert wait_for(state, StateFlushed) == [StateFlushed(((1, 2),))]


# -- snapshot exports ------------------------------------------------------------------------------------------------


def test_export_on_full_disk_is_empty_and_the_next_runs(state: StateStore, monkeypatch: pytest.MonkeyPatch) -> None:
    write_large_row(state, 1)
    state.wait_flushed()
    start = SnapshotExport.start
    monkeypatch.setattr("argosy.node.storage.state.store.export_inline", no_inline_export)

    def start_on_full_disk(export: SnapshotExport) -> None:
        with disk_full(LARGE // 2):  # The child process inherits the limit.
            start(export)

    monkeypatch.setattr(SnapshotExport, "start", start_on_full_disk)
    state.export_snapshot(1, 1, *FULL_SPAN)
    monkeypatch.setattr(SnapshotExport, "start", start)
    state.export_snapshot(2, 1, *FULL_SPAN)
    failed, done = (each for each in wait_for(state, SnapshotExported, 2) if isinstance(each, SnapshotExported))
    assert (failed.export_id, failed.replica_state, len(failed.chunks)) == (1, b"", 0)
    assert (done.export_id, done.replica_state, len(done.chunks)) == (2, b"m1", 1)
    state.restore(1, 5, b"new", *FULL_SPAN, done.chunks)
    assert state.wait_flushed() == [SnapshotRestored(1)]


def test_export_that_cannot_start_is_reported_as_empty(path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    events: list[Any] = []
    state = StateStore(path, events.append)

    def start(export: SnapshotExport) -> None:
        raise OSError(errno.ENOSPC, "no space left")

    monkeypatch.setattr("argosy.node.storage.state.store.export_inline", no_inline_export)
    monkeypatch.setattr(SnapshotExport, "start", start)
    state.export_snapshot(7, 1, *FULL_SPAN)
    assert events == [SnapshotExported(7, 0, b"", ())]
    assert state.pump() == []
    state.close()


def test_other_export_failure_stops_the_node(state: StateStore, monkeypatch: pytest.MonkeyPatch) -> None:
    apply_entry(state, 1)
    state.wait_flushed()
    start = SnapshotExport.start
    monkeypatch.setattr("argosy.node.storage.state.store.export_inline", no_inline_export)

    def start_with_wrong_path(export: SnapshotExport) -> None:
        export._client._path = Path("/nowhere")
        start(export)

    monkeypatch.setattr(SnapshotExport, "start", start_with_wrong_path)
    state.export_snapshot(1, 1, *FULL_SPAN)
    (failed,) = wait_for(state, DiskFailed)
    assert "status 1" in failed.reason
    assert SHORTAGE_STATUS != 1
