"""The WAL keeps every acknowledged record across a kill or a power failure, and reports damage."""

import errno
import os
import random
import shutil
from collections.abc import Callable
from pathlib import Path

import pytest

from argosy.node.base.errors import DiskError
from argosy.node.protocol.events import GroupRecord, LogSynced, RecoveredLog
from argosy.node.storage.log import wal as wal_module
from argosy.node.storage.log.store import LogStore
from argosy.node.storage.log.wal import PAGE_BYTES
from tests.node.storage.log.log_store_support import LogHarness, entries, record_numbers
from tests.node.storage.log.wal_support import SMALL_WAL_BYTES, crash_copy, open_wal, overwrite, write_three_batches
from tests.node.support.full_disk import disk_full


def recover_logs(path: Path) -> dict[int, RecoveredLog]:
    harness = LogHarness(path)
    harness.log_store.close()
    return harness.logs


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("seed", range(4))
def test_kill_at_any_moment_loses_no_acknowledged_record(tmp_path: Path, seed: int) -> None:
    rng = random.Random(seed)
    path = tmp_path / "journal"
    last, compacted = {1: 0, 2: 0}, {1: 0, 2: 0}
    harness = LogHarness(path, wal_bytes=SMALL_WAL_BYTES, garbage_bytes_min=2000)
    for step in range(80):
        group, count = rng.choice((1, 1, 1, 2)), rng.randint(1, 4)
        size = rng.choice((10, 300, 3000, 20_000))
        harness.write(GroupRecord(group, (1, 0, step), last[group] + 1, entries(last[group] + 1, count, size)))
        last[group] += count
        if rng.random() < 0.6:
            compacted[1] = max(compacted[1], last[1] - rng.randint(0, 3))
            harness.log_store.compact(1, compacted[1])
        if rng.random() < 0.2:
            logs = recover_logs(crash_copy(path, step))
            for each, log in logs.items():
                assert log.base[0] <= compacted[each]
                assert log.base[0] + len(log.entries) == last[each]
                assert [entry.body[:6] for entry in log.entries] == [
                    entry.body[:6] for entry in entries(log.base[0] + 1, len(log.entries))
                ]
        if rng.random() < 0.1:  # Continue from the state that a kill leaves.
            copy = crash_copy(path, 1000 + step)
            harness.log_store.close()
            shutil.rmtree(path)
            copy.rename(path)
            harness = LogHarness(path, garbage_bytes_min=2000)
    harness.log_store.close()
    assert sum(len(log.entries) for log in recover_logs(path).values()) >= sum(last.values()) - sum(compacted.values())


def test_entries_compacted_before_a_checkpoint_never_reach_lmdb(tmp_path: Path) -> None:
    harness = LogHarness(tmp_path / "journal")
    for step in range(50):
        harness.write(GroupRecord(1, (1, 0, 0), step + 1, entries(step + 1, 1)))
        harness.log_store.compact(1, step)
    assert record_numbers(crash_copy(tmp_path / "journal", 1)) == [], "all records must still be in the WAL"
    harness.log_store.close()
    assert len(record_numbers(tmp_path / "journal")) <= 3


class FailingDisk:
    """A model of the disk under a WAL. One sync fails and, as on Linux, no later sync writes the pages it lost."""

    def __init__(self, path: Path, monkeypatch: pytest.MonkeyPatch, failing: int) -> None:
        self.path = path
        self.durable = (path / "front").read_bytes()
        self.syncs_left = failing
        self._unsynced: list[tuple[int, bytes]] = []
        self._write, self._sync = wal_module._write_all, wal_module.sync_data
        monkeypatch.setattr(wal_module, "_write_all", self.write)
        monkeypatch.setattr(wal_module, "sync_data", self.sync)

    def write(self, file: int, content: bytes, offset: int) -> None:
        self._write(file, content, offset)
        self._unsynced.append((offset, content))

    def sync(self, file: int) -> None:
        unsynced, self._unsynced = self._unsynced, []
        self.syncs_left -= 1
        if not self.syncs_left:
            raise OSError(errno.EIO, "Input/output error")
        for offset, content in unsynced:
            self.durable = (
                self.durable[:offset].ljust(offset, b"\x00") + content + self.durable[offset + len(content) :]
            )

    def logs_after_power_loss(self, number: int) -> dict[int, RecoveredLog]:
        """Return the logs that a restart would recover if the power failed now."""
        copy = crash_copy(self.path, number)
        (copy / "front").write_bytes(self.durable)
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(wal_module, "_write_all", self._write)
            patch.setattr(wal_module, "sync_data", self._sync)
            return recover_logs(copy)


@pytest.mark.parametrize("failing", range(1, 9))
def test_recovered_records_survive_power_loss_after_a_failed_sync(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, failing: int
) -> None:
    path = tmp_path / "journal"
    harness = LogHarness(path, wal_bytes=SMALL_WAL_BYTES)
    disk = FailingDisk(path, monkeypatch, failing)
    last = 1
    while harness.write(GroupRecord(1, (1, 0, 0), last, entries(last, 1, PAGE_BYTES))) == LogSynced(last):
        last += 1
    harness.log_store.close()
    harness = LogHarness(path)
    assert disk.logs_after_power_loss(last) == harness.logs
    recovered = len(harness.logs[1].entries)
    assert recovered >= last - 1
    for index in range(recovered + 1, recovered + 9):
        assert harness.write(GroupRecord(1, None, index, entries(index, 1, PAGE_BYTES))) == LogSynced(index - recovered)
        assert disk.logs_after_power_loss(last + index)[1].entries == entries(1, index, PAGE_BYTES)
    harness.log_store.close()


def test_failed_resync_during_recovery_is_reported(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    path = tmp_path / "journal"
    LogHarness(path).log_store.close()
    FailingDisk(path, monkeypatch, 1)
    log_store = LogStore(path, print)
    with pytest.raises(DiskError, match=r"front: .* Input/output error"):
        log_store.recover()
    log_store.close()


def test_read_returns_only_records_after_the_checkpoint(tmp_path: Path) -> None:
    write_three_batches(tmp_path)
    records = [(2, b"two"), (4, b"four"), (6, b"6" * PAGE_BYTES), (8, b"eight")]
    for last in (0, 2, 4, 6, 8):
        wal = open_wal(tmp_path)
        assert list(wal.read(last)) == [each for each in records if each[0] > last]
        wal.close()


def test_torn_last_batch_is_skipped_and_overwritten(tmp_path: Path) -> None:
    file = write_three_batches(tmp_path)
    overwrite(file, 4 * PAGE_BYTES + 45, b"?")
    wal = open_wal(tmp_path)
    assert [number for number, _ in wal.read(0)] == [2, 4, 6]
    assert wal.append(8, [b"another"])
    wal.close()
    wal = open_wal(tmp_path)
    assert list(wal.read(6)) == [(8, b"another")]
    wal.close()


@pytest.mark.parametrize("offset", [0, 20, 45, PAGE_BYTES + 3, 2 * PAGE_BYTES + 9])
def test_damage_before_the_last_batch_is_reported(tmp_path: Path, offset: int) -> None:
    overwrite(write_three_batches(tmp_path), PAGE_BYTES + offset, b"?")
    wal = open_wal(tmp_path)
    with pytest.raises(DiskError, match=r"Raft log record \d is corrupt"):
        list(wal.read(0))
    wal.close()


def test_record_repeated_after_an_interrupt_is_read_once(tmp_path: Path) -> None:
    wal = open_wal(tmp_path, must_exist=False)
    assert not list(wal.read(0))
    wal.append(2, [b"two"])
    wal.append(2, [b"two", b"four"])
    wal.append(6, [b"six"])
    wal.close()
    wal = open_wal(tmp_path)
    assert list(wal.read(0)) == [(2, b"two"), (4, b"four"), (6, b"six")]
    wal.close()


def test_full_wal_rejects_appends_until_it_is_reset(tmp_path: Path) -> None:
    wal = open_wal(tmp_path, must_exist=False)
    assert not list(wal.read(0))
    assert not wal.append(2, [bytes(SMALL_WAL_BYTES)])
    assert all(wal.append(number, [b"x"]) for number in range(2, 18, 2))
    assert not wal.append(18, [b"x"])
    wal.reset()
    assert wal.append(18, [b"new"])
    wal.close()
    wal = open_wal(tmp_path)
    assert list(wal.read(16)) == [(18, b"new")], "older batches after it must be ignored"
    wal.close()


def test_wal_grows_and_survives_an_interrupted_growth(tmp_path: Path) -> None:
    file = write_three_batches(tmp_path)
    wal = open_wal(tmp_path)
    assert len(list(wal.read(0))) == 4
    wal.reset()
    wal.grow()
    assert wal.append(10, [bytes(SMALL_WAL_BYTES)])
    wal.close()
    os.truncate(file, file.stat().st_size + 5 * PAGE_BYTES)
    wal = open_wal(tmp_path)
    assert list(wal.read(8)) == [(10, bytes(SMALL_WAL_BYTES))]
    wal.close()


@pytest.mark.linux
def test_wal_keeps_its_size_on_a_full_disk(tmp_path: Path) -> None:
    file = write_three_batches(tmp_path)
    wal = open_wal(tmp_path)
    assert len(list(wal.read(0))) == 4
    wal.reset()
    with disk_full(file.stat().st_size):
        wal.grow()
        assert not wal.append(10, [bytes(SMALL_WAL_BYTES)])
        assert wal.append(10, [b"ten"])
    wal.close()
    wal = open_wal(tmp_path)
    assert list(wal.read(8)) == [(10, b"ten")]
    wal.close()


@pytest.mark.parametrize(
    ("damage", "message"),
    [
        (lambda file: file.unlink(), "front is missing"),
        (lambda file: file.write_bytes(b""), "front is corrupt"),
        (lambda file: os.truncate(file, file.stat().st_size - PAGE_BYTES), "front is corrupt"),
        (lambda file: overwrite(file, 0, b"?" * 16), "belongs to another data directory"),
    ],
)
def test_missing_truncated_or_foreign_wal_is_reported(
    tmp_path: Path, damage: Callable[[Path], None], message: str
) -> None:
    LogHarness(tmp_path / "journal").log_store.close()
    damage(tmp_path / "journal" / "front")
    with pytest.raises(DiskError, match=message):
        LogStore(tmp_path / "journal", print)
