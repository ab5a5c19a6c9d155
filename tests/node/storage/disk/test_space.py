"""The room on a disk: asked for now and then, told in words; which refusals may be tried again."""

import errno
import os
from pathlib import Path

import pytest

from argosy.node.base.config import DISK_SPACE_POLL_SECONDS, FREE_BYTES_MIN
from argosy.node.protocol.requests import CommandRequest
from argosy.node.storage.disk.space import DiskFullGuard, DiskSpaceMonitor, LmdbUsage, command_rejection_reason
from tests.node.raftstore.test_store import Node
from tests.node.support.full_disk import disk_full


class Disk:
    """A clock and a measure in one."""

    def __init__(self) -> None:
        self.time = 0.0
        self.free, self.total = 1 << 40, 1 << 41
        self.asked = 0

    def now(self) -> float:
        return self.time

    def measure(self) -> tuple[int, int]:
        self.asked += 1
        return self.free, self.total


@pytest.fixture
def disk() -> Disk:
    return Disk()


@pytest.fixture
def space(disk: Disk) -> DiskSpaceMonitor:
    made = DiskSpaceMonitor(Path("/data/state"), disk, disk.measure)
    made.node = 3
    return made


def test_the_disk_is_asked_now_and_then_and_not_for_each_request(disk: Disk, space: DiskSpaceMonitor) -> None:
    for _ in range(50):
        assert space.write_stall_reason() == ""
    disk.free = 0
    assert space.write_stall_reason() == ""
    assert disk.asked == 1
    disk.time += DISK_SPACE_POLL_SECONDS
    assert space.write_stall_reason()
    disk.free = 1 << 40
    disk.time += DISK_SPACE_POLL_SECONDS
    assert space.write_stall_reason() == ""
    assert disk.asked == 3


def test_a_shortage_names_node_directory_what_is_left_and_what_to_do(disk: Disk, space: DiskSpaceMonitor) -> None:
    disk.free = 5 << 20
    text = space.write_stall_reason()
    for part in ("node 3", "/data/state", "5.0 MiB", "64.0 MiB", "make room"):
        assert part in text


@pytest.mark.parametrize(
    ("total", "least"), [(1 << 40, FREE_BYTES_MIN), (512 << 20, FREE_BYTES_MIN), (80 << 20, 10 << 20)]
)
def test_a_small_disk_needs_less(disk: Disk, space: DiskSpaceMonitor, total: int, least: int) -> None:
    disk.total, disk.free = total, least
    assert space.write_stall_reason() == ""
    disk.free, disk.time = least - 1, DISK_SPACE_POLL_SECONDS
    assert space.write_stall_reason()


def test_a_refused_write_counts_whatever_the_disk_says(space: DiskSpaceMonitor) -> None:
    space.write_error = "the journal found no room"
    assert "the journal found no room" in space.write_stall_reason()
    space.write_error = ""
    assert space.write_stall_reason() == ""


def test_a_disk_that_does_not_say_is_not_full(disk: Disk) -> None:
    def unable() -> tuple[int, int]:
        raise OSError("stale")

    assert DiskSpaceMonitor(Path("/data"), disk, unable).write_stall_reason() == ""


def test_the_real_disk_says_something(tmp_path: Path) -> None:
    assert isinstance(DiskSpaceMonitor(tmp_path).write_stall_reason(), str)


class State:
    def __init__(self, space: DiskSpaceMonitor) -> None:
        self.space = space


class Ending(CommandRequest):
    allowed_when_disk_full = True


def test_a_leader_short_of_room_takes_group_0_s_commands_and_what_ends_something(
    disk: Disk, space: DiskSpaceMonitor
) -> None:
    disk.free = 0
    assert "node 3" in command_rejection_reason(State(space), 1, CommandRequest())
    assert command_rejection_reason(State(space), 0, CommandRequest()) == ""
    assert command_rejection_reason(State(space), 1, Ending()) == ""
    assert command_rejection_reason(object(), 1, CommandRequest()) == "", "no disk, no shortage"


class Store:
    def __init__(self) -> None:
        self.now = LmdbUsage()

    def usage(self) -> LmdbUsage:
        return self.now


def test_reusable_pages_count_until_the_file_grows_in_spite_of_them(disk: Disk, tmp_path: Path) -> None:
    store, reusable = Store(), 2 * FREE_BYTES_MIN
    space = DiskSpaceMonitor(tmp_path, disk, disk.measure, store)
    disk.free = 1 << 20

    def takes_writes(high_water: int, reusable: int) -> bool:
        store.now = LmdbUsage(store.now.transaction_id + 1, high_water, reusable)
        space.refresh()
        return not space.write_stall_reason()

    assert not takes_writes(1000, 0)
    assert takes_writes(1000, reusable)
    assert takes_writes(2000, reusable), "pages that were just freed cannot be reused yet"
    assert all(takes_writes(2000, reusable) for _ in range(5))
    assert not takes_writes(3000, reusable)
    assert takes_writes(3000, 2 * reusable)


def test_the_ballast_is_kept_on_a_full_disk_until_a_commit_needs_it(disk: Disk, tmp_path: Path) -> None:
    store = Store()
    space = DiskSpaceMonitor(tmp_path, disk, disk.measure, store)
    sizes = []
    for disk.free, uncommitted in ((1 << 30, 0), (0, 0), (0, 4096), (1 << 20, 0)):
        store.now = LmdbUsage(uncommitted=uncommitted)
        space.refresh()
        space.adjust_ballast()
        sizes.append((tmp_path / "ballast").stat().st_size)
    assert sizes == [1 << 20, 1 << 20, 0, 0]


# -- refusals ----------------------------------------------------------------------------------------------------


@pytest.fixture
def guard(tmp_path: Path) -> DiskFullGuard:
    (tmp_path / "data.mdb").write_bytes(bytes(8192))
    return DiskFullGuard(tmp_path / "data.mdb")


@pytest.mark.parametrize("code", [errno.ENOSPC, errno.EDQUOT, errno.EFBIG])
def test_a_full_disk_is_harmless(guard: DiskFullGuard, code: int) -> None:
    assert guard.is_retryable(OSError(code, "full"))


@pytest.mark.parametrize("error", [OSError(errno.EROFS, ""), OSError(errno.EIO, ""), ValueError("bug")])
def test_other_errors_are_not(guard: DiskFullGuard, error: Exception) -> None:
    assert not guard.is_retryable(error)


def test_a_write_that_ended_half_way_is_harmless_only_where_the_file_cannot_grow(guard: DiskFullGuard) -> None:
    with disk_full(8192):
        assert guard.is_retryable(OSError(errno.EIO, "short"))
    assert not guard.is_retryable(OSError(errno.EIO, "short"))


def test_an_error_that_the_kernel_tells_of_written_pages_is_final(
    guard: DiskFullGuard, monkeypatch: pytest.MonkeyPatch
) -> None:
    def lost(descriptor: int) -> None:
        raise OSError(errno.EIO, "lost")

    monkeypatch.setattr(os, "fdatasync", lost)
    assert not guard.is_retryable(OSError(errno.ENOSPC, "full"))


def test_a_node_that_stood_still_does_not_blame_its_disk() -> None:
    node = Node()
    assert node.first.record is not None, "there is something to answer for"
    for now, told in ((3_600.0, False), (3_602.0, False), (3_604.0, True)):
        node.host.step(now, ())
        assert bool(node.host.write_stall_reason()) == told
