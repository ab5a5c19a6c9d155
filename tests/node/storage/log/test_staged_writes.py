"""Staged records, which the caller writes in its own thread, stay ordered and durable and survive an interrupt."""

import threading
from collections.abc import Iterator, Sequence
from pathlib import Path
from queue import SimpleQueue

import pytest

from argosy.node.protocol.events import DiskFailed, GroupRecord, LogRecord, LogSynced, PendingWrite
from argosy.node.raft.messages import Entry
from argosy.node.storage.log import wal
from argosy.node.storage.log.store import LogStore


class StagingHarness:
    """A log store that records which thread appends which records, and can fail before or after the caller's append."""

    def __init__(self, path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.path = path
        self.closed = False
        self.events: SimpleQueue[object] = SimpleQueue()
        self.log_store = LogStore(path, self.events.put, 1 << 30)
        self.log_store.recover()
        self.commits: list[tuple[bool, list[int]]] = []  # (by the caller's thread, sequences)
        self.error_before: BaseException | None = None
        self.error_after: BaseException | None = None
        append, caller_thread = self.log_store._append_to_wal, threading.get_ident()

        def recording_append(writes: Sequence[PendingWrite]) -> bool:
            in_caller = threading.get_ident() == caller_thread
            if in_caller and self.error_before is not None:
                raise self.error_before
            appended = append(writes)
            self.commits.append((in_caller, [each.sequence for each in writes]))
            if in_caller and self.error_after is not None:
                raise self.error_after
            return appended

        monkeypatch.setattr(self.log_store, "_append_to_wal", recording_append)

    def close(self) -> None:
        if not self.closed:
            self.closed = True
            self.log_store.close()

    def recovered_bodies(self) -> list[bytes]:
        """Reopen the log store and return the bodies of the recovered entries."""
        self.close()
        reopened = LogStore(self.path, self.events.put, 1 << 30)
        logs = reopened.recover()
        reopened.close()
        return [entry.body for entry in logs[1].entries]


def record(number: int) -> LogRecord:
    return LogRecord(number, [GroupRecord(1, (1, 1, 0), number, [Entry(1, 0, b"%d" % number)])])


@pytest.fixture
def harness(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[StagingHarness]:
    harness = StagingHarness(tmp_path / "journal", monkeypatch)
    yield harness
    harness.close()


def test_staged_record_is_written_by_the_caller(harness: StagingHarness) -> None:
    assert harness.log_store.write_staged() is None
    assert harness.log_store.stage(record(1))
    assert not harness.commits
    assert harness.log_store.write_staged() == LogSynced(1)
    assert harness.log_store.write_staged() is None
    assert harness.commits == [(True, [1])]
    assert harness.recovered_bodies() == [b"1"]


def test_staged_record_is_written_before_later_submissions(harness: StagingHarness) -> None:
    assert harness.log_store.stage(record(1))
    harness.log_store.submit(record(2))
    assert harness.log_store.write_staged() is None
    while harness.events.get() != LogSynced(2):
        pass
    assert harness.log_store.stage(record(3)), "the background thread must be idle again"
    assert harness.log_store.write_staged() == LogSynced(3)
    assert harness.recovered_bodies() == [b"1", b"2", b"3"]


def test_nothing_is_staged_while_the_background_thread_is_busy(harness: StagingHarness) -> None:
    busy, release = threading.Event(), threading.Event()
    append = harness.log_store._append_to_wal

    def slow_append(writes: Sequence[PendingWrite]) -> bool:
        busy.set()
        assert release.wait(60)
        return append(writes)

    harness.log_store._append_to_wal = slow_append  # type: ignore[method-assign]
    harness.log_store.submit(record(1))
    assert busy.wait(60)
    is_staged = harness.log_store.stage(record(2))
    release.set()
    assert not is_staged
    assert harness.recovered_bodies() == [b"1", b"2"]
    assert all(not in_caller for in_caller, _ in harness.commits)


def test_close_writes_the_staged_record(harness: StagingHarness) -> None:
    assert harness.log_store.stage(record(1))
    assert harness.recovered_bodies() == [b"1"]


def test_interrupt_before_commit_hands_record_to_background_thread(harness: StagingHarness) -> None:
    harness.error_before = KeyboardInterrupt()
    assert harness.log_store.stage(record(1))
    with pytest.raises(KeyboardInterrupt):
        harness.log_store.write_staged()
    assert harness.events.get() == LogSynced(1)
    assert harness.commits == [(False, [1])]


def test_interrupt_after_commit_does_not_repeat_the_write(harness: StagingHarness) -> None:
    harness.error_after = KeyboardInterrupt()
    assert harness.log_store.stage(record(1))
    with pytest.raises(KeyboardInterrupt):
        harness.log_store.write_staged()
    assert harness.events.get() == LogSynced(1)
    assert harness.commits == [(True, [1])]
    assert harness.recovered_bodies() == [b"1"]


def test_interrupt_right_after_sync_does_not_duplicate_the_record(
    harness: StagingHarness, monkeypatch: pytest.MonkeyPatch
) -> None:
    sync = wal.sync_data

    def interrupted(file: int) -> None:
        sync(file)
        monkeypatch.setattr(wal, "sync_data", sync)
        raise KeyboardInterrupt

    monkeypatch.setattr(wal, "sync_data", interrupted)
    assert harness.log_store.stage(record(1))
    with pytest.raises(KeyboardInterrupt):
        harness.log_store.write_staged()
    assert harness.events.get() == LogSynced(1)
    assert harness.log_store.stage(record(2))
    assert harness.log_store.write_staged() == LogSynced(2)
    assert harness.recovered_bodies() == [b"1", b"2"]


def test_full_wal_hands_record_to_background_thread(harness: StagingHarness, monkeypatch: pytest.MonkeyPatch) -> None:
    assert harness.log_store.stage(record(1))
    assert harness.log_store.write_staged() == LogSynced(1)
    with monkeypatch.context() as patch:
        patch.setattr(harness.log_store._wal, "append", lambda first, records: False)
        assert harness.log_store.stage(record(2))
        assert harness.log_store.write_staged() is None
        assert harness.events.get() == LogSynced(2)
    assert harness.log_store.stage(record(3))
    assert harness.log_store.write_staged() == LogSynced(3)
    assert harness.recovered_bodies() == [b"1", b"2", b"3"]


@pytest.mark.linux
def test_full_disk_is_retried_by_the_background_thread(harness: StagingHarness) -> None:
    harness.error_before = OSError(28, "full")
    assert harness.log_store.stage(record(1))
    assert harness.log_store.write_staged() is None
    assert harness.events.get() == LogSynced(1)


def test_first_write_error_is_fatal(harness: StagingHarness) -> None:
    harness.error_before = OSError(5, "broken")
    assert harness.log_store.stage(record(1))
    failed = harness.log_store.write_staged()
    assert isinstance(failed, DiskFailed)
    assert "cannot be written" in failed.reason
    harness.error_before = None
    harness.log_store.submit(record(2))
    harness.close()
    assert not harness.commits, "nothing may be written after an error"
