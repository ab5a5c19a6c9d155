"""The log store on a real disk: synced records are recovered, damage is reported, and write errors are fatal."""

import os
import signal
import threading
import warnings
from collections.abc import Iterator
from pathlib import Path

import lmdb
import pytest

from argosy.node.base.errors import DiskError
from argosy.node.protocol.events import DiskFailed, GroupRecord, LogRecord, LogSynced, RecoveredLog
from argosy.node.raft.messages import Entry
from argosy.node.storage.log import index as index_module
from argosy.node.storage.log import store as store_module
from argosy.node.storage.log.record import record_key
from argosy.node.storage.log.store import LogStore
from tests.node.storage.log.log_store_support import LogHarness, entries, record_numbers
from tests.node.support.failing_fsync import run_with_failing_fsync, supported

ALARM_SECONDS = 30  # A forked child that hangs is killed after this time.


@pytest.fixture
def path(tmp_path: Path) -> Iterator[Path]:
    yield tmp_path / "journal"


def replace_record(path: Path, number: int, value: bytes | None) -> bytes:
    """Return the stored value of a record, and replace it unless `value` is None."""
    with lmdb.open(str(path), map_size=1 << 30) as environment, environment.begin(write=True) as transaction:
        old = transaction.get(record_key(number), b"")
        if value is not None:
            transaction.put(record_key(number), value)
        return old


def test_synced_records_are_recovered(path: Path) -> None:
    harness = LogHarness(path)
    assert harness.logs == {}
    assert harness.write(GroupRecord(1, (1, 2, 0), 1, entries(1, 3)), GroupRecord(7, (4, 0, 0))) == LogSynced(1)
    assert harness.write(GroupRecord(1, None, 3, [Entry(2, 1, b"other")])) == LogSynced(2)
    harness.log_store.close()
    reopened = LogHarness(path)
    reopened.log_store.close()
    log = RecoveredLog((1, 2, 0), (0, 0), [*entries(1, 2), Entry(2, 1, b"other")])
    assert reopened.logs == {1: log, 7: RecoveredLog((4, 0, 0))}


def test_sequences_restart_but_record_numbers_continue_after_reopen(path: Path) -> None:
    for start in range(3):
        harness = LogHarness(path)
        assert harness.write(GroupRecord(1, (start + 1, 0, 0), start + 1, entries(start + 1, 1))) == LogSynced(1)
        harness.log_store.close()
    assert record_numbers(path) == [2, 4, 6]


def test_records_submitted_at_once_are_synced_in_order(path: Path) -> None:
    harness = LogHarness(path)
    for index in range(1, 50):
        harness.submit(GroupRecord(1, None, index, entries(index, 1)))
    event = harness.write(GroupRecord(1, (1, 0, 0)))
    assert event == LogSynced(50)
    harness.log_store.close()
    reopened = LogHarness(path)
    reopened.log_store.close()
    assert reopened.logs[1].entries == entries(1, 49)


def test_close_writes_the_submitted_records(path: Path) -> None:
    harness = LogHarness(path)
    harness.submit(GroupRecord(1, (5, 0, 0)))
    harness.log_store.close()
    assert harness.events.get() == LogSynced(1)
    assert record_numbers(path) == [2]


def test_record_sequences_must_be_consecutive(path: Path) -> None:
    harness = LogHarness(path)
    harness.log_store.submit(LogRecord(5))
    with pytest.raises(AssertionError, match="must be consecutive"):
        harness.log_store.submit(LogRecord(7))
    harness.log_store.close()


def test_compacted_records_are_deleted_and_the_file_stays_small(path: Path) -> None:
    harness = LogHarness(path, wal_bytes=0)
    for step in range(60):
        assert harness.write(GroupRecord(1, (1, 0, 4 * step), 4 * step + 1, entries(4 * step + 1, 4, 2000)))
        harness.log_store.compact(1, 4 * step)
    assert harness.log_store._index.total_bytes < 5 * 8200
    harness.log_store.close()
    assert len(record_numbers(path)) <= 4
    assert (path / "data.mdb").stat().st_size < 200_000
    reopened = LogHarness(path)
    reopened.log_store.close()
    assert reopened.logs[1].entries == entries(reopened.logs[1].base[0] + 1, 240 - reopened.logs[1].base[0], 2000)


def test_entries_of_slow_group_are_copied_to_newer_records(path: Path) -> None:
    harness = LogHarness(path, garbage_bytes_min=1000, wal_bytes=0)
    for step in range(30):
        slow = [GroupRecord(2, (1, 0, 0), step + 1, entries(step + 1, 1))] if step < 5 else []
        harness.write(GroupRecord(1, None, 4 * step + 1, entries(4 * step + 1, 4, 200)), *slow)
        harness.log_store.compact(1, 4 * step)
    harness.log_store.close()
    assert any(number % 2 for number in record_numbers(path)), "a copy, which has an odd number, must exist"
    assert min(record_numbers(path)) > 2
    reopened = LogHarness(path)
    reopened.log_store.close()
    assert reopened.logs[2].entries == entries(1, 5)


@pytest.mark.parametrize("damage", [lambda old: old[:-1] + bytes([old[-1] ^ 1]), lambda old: old[:-1], lambda _: b""])
def test_corrupt_record_is_reported(path: Path, damage: object) -> None:
    harness = LogHarness(path)
    harness.write(GroupRecord(1, (1, 0, 0), 1, entries(1, 2)))
    harness.write(GroupRecord(1, None, 3, entries(3, 2)))
    harness.log_store.close()
    assert callable(damage)
    replace_record(path, 4, damage(replace_record(path, 4, None)))
    log_store = LogStore(path, harness.events.put)
    with pytest.raises(DiskError, match="Raft log record 4 is corrupt"):
        log_store.recover()
    log_store.close()


def test_record_stored_under_another_number_is_reported(path: Path) -> None:
    harness = LogHarness(path, wal_bytes=0)
    harness.write(GroupRecord(1, (1, 0, 0)))
    harness.write(GroupRecord(2, (2, 0, 0)))
    harness.log_store.close()
    replace_record(path, 4, replace_record(path, 2, None))
    log_store = LogStore(path, harness.events.put)
    with pytest.raises(DiskError, match="Raft log record 4 is invalid"):
        log_store.recover()
    log_store.close()


def test_non_lmdb_file_is_rejected(path: Path) -> None:
    path.mkdir()
    (path / "data.mdb").write_bytes(b"not a Raft log" * 1000)
    with pytest.raises(DiskError, match="this is not an LMDB file"):
        LogStore(path, print)


def test_checkpoint_that_fails_halfway_writes_nothing(path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(index_module, "RECORD_TARGET_BYTES", 1)
    harness = LogHarness(path)
    for group in range(1, 4):
        harness.write(GroupRecord(group, (1, 0, 0), 1, entries(1, 2)))
    append, written = store_module._append_record, []

    def failing(transaction: object, number: int, value: bytes) -> None:
        if written:
            raise OSError(5, "broken")
        append(transaction, number, value)
        written.append(number)

    with monkeypatch.context() as patch:
        patch.setattr(store_module, "_append_record", failing)
        harness.log_store.close()
    assert written == [2]
    assert record_numbers(path) == []
    reopened = LogHarness(path)
    reopened.log_store.close()
    assert reopened.logs == {group: RecoveredLog((1, 0, 0), (0, 0), entries(1, 2)) for group in range(1, 4)}
    assert record_numbers(path) == [2, 4, 6]


def test_compaction_does_not_apply_to_a_recreated_group(path: Path) -> None:
    harness = LogHarness(path)
    harness.write(GroupRecord(1, (1, 0, 9), 1, entries(1, 9)))
    harness.log_store.compact(1, 9)
    harness.write(GroupRecord(1, destroyed=True))
    harness.write(GroupRecord(1, (1, 0, 0), 1, entries(1, 9)))
    harness.log_store.close()
    reopened = LogHarness(path)
    reopened.log_store.close()
    assert reopened.logs[1] == RecoveredLog((1, 0, 0), (0, 0), entries(1, 9))


def test_full_map_is_reported_once_and_stops_all_writes(path: Path) -> None:
    harness = LogHarness(path, map_bytes=100_000, wal_bytes=0)
    event: object = None
    for step in range(40):
        event = harness.write(GroupRecord(1, (step, 0, 0), step + 1, entries(step + 1, 1, 8000)))
        if isinstance(event, DiskFailed):
            break
    assert isinstance(event, DiskFailed)
    assert "MDB_MAP_FULL" in event.reason
    written = harness.sequence - 1
    harness.submit(GroupRecord(9, (1, 0, 0)))
    harness.log_store.close()
    assert harness.events.empty()
    reopened = LogHarness(path)
    reopened.log_store.close()
    assert len(reopened.logs[1].entries) == written
    assert 9 not in reopened.logs


def test_files_are_readable_only_by_their_owner(path: Path) -> None:
    LogHarness(path).log_store.close()
    assert path.stat().st_mode & 0o777 == 0o700
    assert {each.stat().st_mode & 0o777 for each in path.iterdir()} == {0o600}


def test_forked_child_cannot_write(path: Path) -> None:
    harness = LogHarness(path)
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)  # Python warns about forking with threads.
        child = os.fork()
    if child == 0:
        try:
            harness.submit(GroupRecord(1, (1, 0, 0)))
        except DiskError:
            os._exit(7)
        os._exit(0)
    assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 7
    assert harness.write(GroupRecord(1, (1, 0, 0))) == LogSynced(1)
    harness.log_store.close()


def test_forked_child_can_close_while_the_parent_writes(path: Path) -> None:
    harness = LogHarness(path)
    writing, finish = threading.Event(), threading.Event()

    def write() -> None:
        with harness.log_store._environment.begin(write=True):
            writing.set()
            finish.wait()

    thread = threading.Thread(target=write)
    thread.start()
    writing.wait()
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)  # Python warns about forking with threads.
        child = os.fork()
    if child == 0:
        signal.alarm(ALARM_SECONDS)
        harness.log_store.close()
        os._exit(7)
    assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 7
    finish.set()
    thread.join()
    harness.log_store.close()


@pytest.mark.skipif(not supported, reason="needs seccomp")
def test_every_commit_syncs_and_a_failed_sync_is_fatal(path: Path) -> None:
    first, second, no_more_events = run_with_failing_fsync("log_store", path)
    assert first == "LogSynced(sequence=1)"
    assert "DiskFailed" in second
    assert "Input/output error" in second
    assert no_more_events == "True"
