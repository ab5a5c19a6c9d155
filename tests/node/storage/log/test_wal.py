"""The journal's front: what a kill leaves is all that was told, what a power cut tears was not, and damage is named."""

import errno
import os
import random
import shutil
from collections.abc import Callable
from pathlib import Path

import pytest

from argosy.node.base.errors import DiskError
from argosy.node.protocol.events import GroupRecord, LogSynced, RecoveredLog
from argosy.node.storage.log import wal as front_module
from argosy.node.storage.log.store import LogStore
from argosy.node.storage.log.wal import PAGE_BYTES, WriteAheadLog
from tests.node.storage.log.test_log_store import Opened, entries, keys
from tests.node.support.full_disk import disk_full

ID = b"i" * 16
FRONT_BYTES = 8 * PAGE_BYTES


def logs_of(path: Path) -> dict[int, RecoveredLog]:
    opened = Opened(path)
    opened.journal.close()
    return opened.logs


def killed(path: Path, number: int) -> Path:
    """What lies in the folder at this moment, as a start after a kill finds it."""
    copy = path.with_name(f"killed-{number}")
    shutil.copytree(path, copy)
    shutil.copy(path.with_name("journal.id"), copy.with_name(f"{copy.name}.id"))
    return copy


@pytest.mark.parametrize("seed", range(4))
def test_a_kill_at_any_moment_loses_nothing_that_was_told(tmp_path: Path, seed: int) -> None:
    chance = random.Random(seed)
    path = tmp_path / "journal"
    last, cut = {1: 0, 2: 0}, {1: 0, 2: 0}
    opened = Opened(path, wal_bytes=FRONT_BYTES, garbage_bytes_min=2000)
    for turn in range(80):
        group, count = chance.choice((1, 1, 1, 2)), chance.randint(1, 4)
        size = chance.choice((10, 300, 3000, 20_000))
        opened.write(GroupRecord(group, (1, 0, turn), last[group] + 1, entries(last[group] + 1, count, size)))
        last[group] += count
        if chance.random() < 0.6:
            cut[1] = max(cut[1], last[1] - chance.randint(0, 3))
            opened.journal.compact(1, cut[1])
        if chance.random() < 0.2:
            found = logs_of(killed(path, turn))
            for each, log in found.items():
                assert log.base[0] <= cut[each]
                assert log.base[0] + len(log.entries) == last[each]
                assert [entry.body[:6] for entry in log.entries] == [
                    entry.body[:6] for entry in entries(log.base[0] + 1, len(log.entries))
                ]
        if chance.random() < 0.1:  # goes on from there
            left = killed(path, 1000 + turn)
            opened.journal.close()
            shutil.rmtree(path)
            left.rename(path)
            opened = Opened(path, garbage_bytes_min=2000)
    opened.journal.close()
    assert sum(len(log.entries) for log in logs_of(path).values()) >= sum(last.values()) - sum(cut.values())


def test_what_is_deleted_before_it_moves_is_never_written_twice(tmp_path: Path) -> None:
    opened = Opened(tmp_path / "journal")
    for turn in range(50):
        opened.write(GroupRecord(1, (1, 0, 0), turn + 1, entries(turn + 1, 1)))
        opened.journal.compact(1, turn)
    assert keys(killed(tmp_path / "journal", 1)) == [], "all of it is in the front"
    opened.journal.close()
    assert len(keys(tmp_path / "journal")) <= 3


class Disk:
    """What lies under a journal's front. One sync fails, and by Linux' rules no later one writes what it had to."""

    def __init__(self, journal: Path, monkeypatch: pytest.MonkeyPatch, failing: int) -> None:
        self.journal = journal
        self.held = (journal / "front").read_bytes()
        self.syncs_left = failing
        self._waiting: list[tuple[int, bytes]] = []
        self._write, self._sync = front_module._write_all, front_module._sync
        monkeypatch.setattr(front_module, "_write_all", self.write)
        monkeypatch.setattr(front_module, "_sync", self.sync)

    def write(self, file: int, what: bytes, place: int) -> None:
        self._write(file, what, place)
        self._waiting.append((place, what))

    def sync(self, file: int) -> None:
        waiting, self._waiting = self._waiting, []
        self.syncs_left -= 1
        if not self.syncs_left:
            raise OSError(errno.EIO, "Input/output error")
        for place, what in waiting:
            self.held = self.held[:place].ljust(place, b"\x00") + what + self.held[place + len(what) :]

    def after_power_cut(self, number: int) -> dict[int, RecoveredLog]:
        """The logs that a start finds if the power fails now."""
        left = killed(self.journal, number)
        (left / "front").write_bytes(self.held)
        with pytest.MonkeyPatch.context() as plain:
            plain.setattr(front_module, "_write_all", self._write)
            plain.setattr(front_module, "_sync", self._sync)
            return logs_of(left)


@pytest.mark.parametrize("failing", range(1, 9))
def test_what_a_start_finds_outlives_a_power_cut_also_after_a_failed_sync(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, failing: int
) -> None:
    path = tmp_path / "journal"
    opened = Opened(path, wal_bytes=FRONT_BYTES)
    disk = Disk(path, monkeypatch, failing)
    last = 1
    while opened.write(GroupRecord(1, (1, 0, 0), last, entries(last, 1, PAGE_BYTES))) == LogSynced(last):
        last += 1
    opened.journal.close()
    opened = Opened(path)
    assert disk.after_power_cut(last) == opened.logs
    told = len(opened.logs[1].entries)
    assert told >= last - 1
    for index in range(told + 1, told + 9):
        assert opened.write(GroupRecord(1, None, index, entries(index, 1, PAGE_BYTES))) == LogSynced(index - told)
        assert disk.after_power_cut(last + index)[1].entries == entries(1, index, PAGE_BYTES)
    opened.journal.close()


def test_a_disk_that_does_not_take_again_what_was_read_is_named(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    path = tmp_path / "journal"
    Opened(path).journal.close()
    Disk(path, monkeypatch, 1)
    journal = LogStore(path, print)
    with pytest.raises(DiskError, match=r"front: .* Input/output error"):
        journal.recover()
    journal.close()


def front(path: Path, known: bool = True) -> WriteAheadLog:
    return WriteAheadLog(path, ID, FRONT_BYTES, known)


def filled(path: Path) -> Path:
    """Three batches, one of them over two pages; the file's path."""
    opened = front(path, known=False)
    assert not list(opened.read(0))
    assert opened.append(2, [b"two", b"four"])
    assert opened.append(6, [b"6" * PAGE_BYTES])
    assert opened.append(8, [b"eight"])
    opened.close()
    return path / "front"


def change(file: Path, place: int, what: bytes) -> None:
    with file.open("r+b") as opened:
        os.pwrite(opened.fileno(), what, place)


def test_what_was_put_is_read_once_it_is_not_elsewhere(tmp_path: Path) -> None:
    filled(tmp_path)
    held = [(2, b"two"), (4, b"four"), (6, b"6" * PAGE_BYTES), (8, b"eight")]
    for last in (0, 2, 4, 6, 8):
        opened = front(tmp_path)
        assert list(opened.read(last)) == [each for each in held if each[0] > last]
        opened.close()


def test_a_torn_end_is_left_out_and_written_over(tmp_path: Path) -> None:
    file = filled(tmp_path)
    change(file, 4 * PAGE_BYTES + 45, b"?")
    opened = front(tmp_path)
    assert [number for number, _ in opened.read(0)] == [2, 4, 6]
    assert opened.append(8, [b"another"])
    opened.close()
    opened = front(tmp_path)
    assert list(opened.read(6)) == [(8, b"another")]
    opened.close()


@pytest.mark.parametrize("place", [0, 20, 45, PAGE_BYTES + 3, 2 * PAGE_BYTES + 9])
def test_damage_before_the_end_is_named(tmp_path: Path, place: int) -> None:
    change(filled(tmp_path), PAGE_BYTES + place, b"?")
    opened = front(tmp_path)
    with pytest.raises(DiskError, match=r"journal record \d is torn"):
        list(opened.read(0))
    opened.close()


def test_what_an_interrupt_made_come_twice_counts_once(tmp_path: Path) -> None:
    opened = front(tmp_path, known=False)
    assert not list(opened.read(0))
    opened.append(2, [b"two"])
    opened.append(2, [b"two", b"four"])
    opened.append(6, [b"six"])
    opened.close()
    opened = front(tmp_path)
    assert list(opened.read(0)) == [(2, b"two"), (4, b"four"), (6, b"six")]
    opened.close()


def test_there_is_an_end_to_its_room(tmp_path: Path) -> None:
    opened = front(tmp_path, known=False)
    assert not list(opened.read(0))
    assert not opened.append(2, [bytes(FRONT_BYTES)])
    assert all(opened.append(number, [b"x"]) for number in range(2, 18, 2))
    assert not opened.append(18, [b"x"])
    opened.reset()
    assert opened.append(18, [b"new"])
    opened.close()
    opened = front(tmp_path)
    assert list(opened.read(16)) == [(18, b"new")], "older batches behind it count for nothing"
    opened.close()


def test_it_grows_where_much_is_moved_and_outlives_a_growth_that_was_cut_short(tmp_path: Path) -> None:
    file = filled(tmp_path)
    opened = front(tmp_path)
    assert len(list(opened.read(0))) == 4
    opened.reset()
    opened.grow()
    assert opened.append(10, [bytes(FRONT_BYTES)])
    opened.close()
    os.truncate(file, file.stat().st_size + 5 * PAGE_BYTES)
    opened = front(tmp_path)
    assert list(opened.read(8)) == [(10, bytes(FRONT_BYTES))]
    opened.close()


def test_on_a_full_disk_it_stays_as_large_as_it_is(tmp_path: Path) -> None:
    file = filled(tmp_path)
    opened = front(tmp_path)
    assert len(list(opened.read(0))) == 4
    opened.reset()
    with disk_full(file.stat().st_size):
        opened.grow()
        assert not opened.append(10, [bytes(FRONT_BYTES)])
        assert opened.append(10, [b"ten"])
    opened.close()
    opened = front(tmp_path)
    assert list(opened.read(8)) == [(10, b"ten")]
    opened.close()


@pytest.mark.parametrize(
    ("spoil", "said"),
    [
        (lambda file: file.unlink(), "front is missing"),
        (lambda file: file.write_bytes(b""), "front is torn"),
        (lambda file: os.truncate(file, file.stat().st_size - PAGE_BYTES), "front is torn"),
        (lambda file: change(file, 0, b"?" * 16), "belongs to another journal"),
    ],
)
def test_another_file_in_its_place_is_named(tmp_path: Path, spoil: Callable[[Path], None], said: str) -> None:
    Opened(tmp_path / "journal").journal.close()
    spoil(tmp_path / "journal" / "front")
    with pytest.raises(DiskError, match=said):
        LogStore(tmp_path / "journal", print)
