"""Tests of disk space monitoring, the write stall message, and the write errors that may be retried."""

import errno
import os
from pathlib import Path

import pytest

from argosy.node.base.config import DISK_SPACE_POLL_SECONDS, FREE_BYTES_MIN
from argosy.node.protocol.requests import CommandRequest
from argosy.node.storage.disk.space import DiskFullGuard, DiskSpaceMonitor, LmdbUsage, command_rejection_reason
from tests.node.raftstore.store_support import Node
from tests.node.support.full_disk import disk_full


class FakeDisk:
    """A fake clock and a fake measurement of disk space."""

    def __init__(self) -> None:
        self.time = 0.0
        self.free, self.total = 1 << 40, 1 << 41
        self.measurements = 0

    def now(self) -> float:
        return self.time

    def measure(self) -> tuple[int, int]:
        self.measurements += 1
        return self.free, self.total


@pytest.fixture
def disk() -> FakeDisk:
    return FakeDisk()


@pytest.fixture
def space(disk: FakeDisk) -> DiskSpaceMonitor:
    monitor = DiskSpaceMonitor(Path("/data/state"), disk, disk.measure)
    monitor.node = 3
    return monitor


def test_free_space_is_polled_periodically_not_per_request(disk: FakeDisk, space: DiskSpaceMonitor) -> None:
    for _ in range(50):
        assert space.write_stall_reason() == ""
    disk.free = 0
    assert space.write_stall_reason() == ""
    assert disk.measurements == 1
    disk.time += DISK_SPACE_POLL_SECONDS
    assert space.write_stall_reason()
    disk.free = 1 << 40
    disk.time += DISK_SPACE_POLL_SECONDS
    assert space.write_stall_reason() == ""
    assert disk.measurements == 3


def test_stall_reason_has_node_path_free_space_and_advice(disk: FakeDisk, space: DiskSpaceMonitor) -> None:
    disk.free = 5 << 20
    text = space.write_stall_reason()
    for part in ("node 3", "/data/state", "5.0 MiB", "64.0 MiB", "free space on that disk"):
        assert part in text


@pytest.mark.parametrize(
    ("total", "min_free"), [(1 << 40, FREE_BYTES_MIN), (512 << 20, FREE_BYTES_MIN), (80 << 20, 10 << 20)]
)
def test_small_disk_needs_less_free_space(disk: FakeDisk, space: DiskSpaceMonitor, total: int, min_free: int) -> None:
    disk.total, disk.free = total, min_free
    assert space.write_stall_reason() == ""
    disk.free, disk.time = min_free - 1, DISK_SPACE_POLL_SECONDS
    assert space.write_stall_reason()


def test_write_error_stalls_writes_despite_free_space(space: DiskSpaceMonitor) -> None:
    space.write_error = "the Raft log is out of space"
    assert "the Raft log is out of space" in space.write_stall_reason()
    space.write_error = ""
    assert space.write_stall_reason() == ""


def test_failed_measurement_does_not_stall_writes(disk: FakeDisk) -> None:
    def failing_measure() -> tuple[int, int]:
        raise OSError("stale")

    assert DiskSpaceMonitor(Path("/data"), disk, failing_measure).write_stall_reason() == ""


def test_real_disk_can_be_measured(tmp_path: Path) -> None:
    assert isinstance(DiskSpaceMonitor(tmp_path).write_stall_reason(), str)


class FakeStateStore:
    def __init__(self, space: DiskSpaceMonitor) -> None:
        self.space = space


class ExemptCommand(CommandRequest):
    allowed_when_disk_full = True


def test_full_disk_admits_only_pd_and_exempt_commands(disk: FakeDisk, space: DiskSpaceMonitor) -> None:
    disk.free = 0
    assert "node 3" in command_rejection_reason(FakeStateStore(space), 1, CommandRequest())
    assert command_rejection_reason(FakeStateStore(space), 0, CommandRequest()) == ""
    assert command_rejection_reason(FakeStateStore(space), 1, ExemptCommand()) == ""
    assert command_rejection_reason(object(), 1, CommandRequest()) == "", "a store without a disk never stalls"


class FakeLmdbOwner:
    def __init__(self) -> None:
        self.now = LmdbUsage()

    def usage(self) -> LmdbUsage:
        return self.now


def test_reusable_pages_count_as_free_until_the_file_grows(disk: FakeDisk, tmp_path: Path) -> None:
    store, reusable = FakeLmdbOwner(), 2 * FREE_BYTES_MIN
    space = DiskSpaceMonitor(tmp_path, disk, disk.measure, store)
    disk.free = 1 << 20

    def accepts_writes(high_water: int, reusable: int) -> bool:
        store.now = LmdbUsage(store.now.transaction_id + 1, high_water, reusable)
        space.refresh()
        return not space.write_stall_reason()

    assert not accepts_writes(1000, 0)
    assert accepts_writes(1000, reusable)
    assert accepts_writes(2000, reusable), "pages that were just freed cannot be reused yet"
    assert all(accepts_writes(2000, reusable) for _ in range(5))
    assert not accepts_writes(3000, reusable)
    assert accepts_writes(3000, 2 * reusable)


def test_ballast_is_kept_until_a_commit_needs_the_space(disk: FakeDisk, tmp_path: Path) -> None:
    store = FakeLmdbOwner()
    space = DiskSpaceMonitor(tmp_path, disk, disk.measure, store)
    sizes = []
    for disk.free, uncommitted in ((1 << 30, 0), (0, 0), (0, 4096), (1 << 20, 0)):
        store.now = LmdbUsage(uncommitted=uncommitted)
        space.refresh()
        space.adjust_ballast(0)
        sizes.append((tmp_path / "ballast").stat().st_size)
    assert sizes == [1 << 20, 1 << 20, 0, 0]


@pytest.mark.parametrize(
    ("total", "state_bytes"), [(64 << 20, 9 << 20), (64 << 20, 50 << 20), (1 << 40, 72 << 20), (1 << 40, 1 << 35)]
)
def test_log_has_room_when_deletes_have_emptied_the_state_store(disk, tmp_path, total, state_bytes):
    state_file = FakeLmdbOwner()
    state_file.now = LmdbUsage(high_water=state_bytes)
    for name in ("state", "journal"):
        (tmp_path / name).mkdir()
    state = DiskSpaceMonitor(tmp_path / "state", disk, disk.measure, state_file)
    log = DiskSpaceMonitor(tmp_path / "journal", disk, disk.measure, FakeLmdbOwner(), is_log=True)

    def stalled() -> list[bool]:
        for monitor in (state, log):
            monitor.refresh()
            monitor.adjust_ballast(state.high_water)
        return [bool(monitor.write_stall_reason()) for monitor in (state, log)]

    disk.free, disk.total = 0, total
    assert stalled() == [True, True]
    disk.free = total
    assert [stalled() for _ in range(8)] == [[False, False]] * 8
    disk.free = 0
    assert stalled() == [True, False]
    state_file.now = LmdbUsage(high_water=state_bytes, reusable=state_bytes)
    assert stalled() == [False, False]


def test_ballast_can_be_released_in_parts(disk, tmp_path):
    log = DiskSpaceMonitor(tmp_path, disk, disk.measure, FakeLmdbOwner(), is_log=True)
    log.refresh()
    log.adjust_ballast(0)
    steps = [(log.release_ballast(600 << 10), (tmp_path / "ballast").stat().st_size) for _ in range(3)]
    assert steps == [(True, 424 << 10), (True, 0), (False, 0)]


# -- write errors ----------------------------------------------------------------------------------------------------


@pytest.fixture
def guard(tmp_path: Path) -> DiskFullGuard:
    (tmp_path / "data.mdb").write_bytes(bytes(8192))
    return DiskFullGuard(tmp_path / "data.mdb")


@pytest.mark.parametrize("code", [errno.ENOSPC, errno.EDQUOT, errno.EFBIG])
@pytest.mark.linux
def test_disk_full_errors_are_retryable(guard: DiskFullGuard, code: int) -> None:
    assert guard.is_retryable(OSError(code, "full"))


@pytest.mark.parametrize("error", [OSError(errno.EROFS, ""), OSError(errno.EIO, ""), ValueError("bug")])
def test_other_errors_are_not_retryable(guard: DiskFullGuard, error: Exception) -> None:
    assert not guard.is_retryable(error)


@pytest.mark.linux
def test_short_write_is_retryable_only_if_file_cannot_grow(guard: DiskFullGuard) -> None:
    with disk_full(8192):
        assert guard.is_retryable(OSError(errno.EIO, "short"))
    assert not guard.is_retryable(OSError(errno.EIO, "short"))


@pytest.mark.linux
def test_disk_full_is_not_retryable_after_a_writeback_error(
    guard: DiskFullGuard, monkeypatch: pytest.MonkeyPatch
) -> None:
    def failing_sync(descriptor: int) -> None:
        raise OSError(errno.EIO, "lost")

    monkeypatch.setattr(os, "fdatasync", failing_sync)
    assert not guard.is_retryable(OSError(errno.ENOSPC, "full"))


def test_process_pause_is_not_reported_as_a_disk_stall() -> None:
    node = Node()
    assert node.first.record is not None, "a log write must be pending"
    for now, stalled in ((3_600.0, False), (3_602.0, False), (3_604.0, True)):
        node.store.step(now, ())
        assert bool(node.store.write_stall_reason()) == stalled


def test_rejected_snapshot_is_reported_until_it_fits(disk: FakeDisk, space: DiskSpaceMonitor) -> None:
    assert not space.has_room_for_snapshot(disk.free)
    assert "node 3 cannot catch up: the disk of /data/state" in space.snapshot_shortage()
    assert not space.write_stall_reason()
    disk.free *= 3
    space.refresh()
    assert not space.snapshot_shortage()
