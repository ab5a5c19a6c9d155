"""The journal on a real disk: what is synced comes back, what is torn or foreign is named, errors are final."""

import os
import signal
import threading
import warnings
from collections.abc import Iterator
from pathlib import Path
from queue import SimpleQueue

import lmdb
import pytest

from argosy.node.base.errors import DiskError
from argosy.node.protocol.events import DiskFailed, GroupRecord, LogRecord, LogSynced, RecoveredLog
from argosy.node.raft.messages import Entry
from argosy.node.storage.disk.integrity import ID_KEY
from argosy.node.storage.log import index as journal_index
from argosy.node.storage.log import store as journal_module
from argosy.node.storage.log.record import record_key
from argosy.node.storage.log.store import LogStore
from tests.node.support.failing_fsync import run, supported

ALARM_SECONDS = 30  # at the latest then a forked child ends


class Opened:
    """A journal and what it told."""

    def __init__(self, path: Path, map_bytes: int = 1 << 30, **named: int) -> None:
        self.told: SimpleQueue[object] = SimpleQueue()
        self.journal = LogStore(path, self.told.put, map_bytes, **named)
        self.logs = self.journal.recover()
        self.sequence = 0

    def submit(self, *groups: GroupRecord) -> None:
        self.sequence += 1
        self.journal.submit(LogRecord(self.sequence, list(groups)))

    def write(self, *groups: GroupRecord) -> object:
        """Submit, and wait for what it tells of it."""
        self.submit(*groups)
        told = self.told.get()
        while isinstance(told, LogSynced) and told.sequence < self.sequence:
            told = self.told.get()
        return told


@pytest.fixture
def place(tmp_path: Path) -> Iterator[Path]:
    yield tmp_path / "journal"


def entries(first: int, count: int, size: int = 10) -> list[Entry]:
    return [Entry(1, 0, b"%d" % (first + each) + bytes(size)) for each in range(count)]


def keys(path: Path) -> list[int]:
    with lmdb.open(str(path), readonly=True) as environment, environment.begin() as transaction:
        return [int.from_bytes(key, "big") for key, _ in transaction.cursor() if key != ID_KEY]


def change(path: Path, number: int, value: bytes | None) -> bytes:
    """Put another value into a record; returns the old one."""
    with lmdb.open(str(path), map_size=1 << 30) as environment, environment.begin(write=True) as transaction:
        old = transaction.get(record_key(number), b"")
        if value is not None:
            transaction.put(record_key(number), value)
        return old


def test_what_is_synced_comes_back(place: Path) -> None:
    opened = Opened(place)
    assert opened.logs == {}
    assert opened.write(GroupRecord(1, (1, 2, 0), 1, entries(1, 3)), GroupRecord(7, (4, 0, 0))) == LogSynced(1)
    assert opened.write(GroupRecord(1, None, 3, [Entry(2, 1, b"other")])) == LogSynced(2)
    opened.journal.close()
    again = Opened(place)
    again.journal.close()
    log = RecoveredLog((1, 2, 0), (0, 0), [*entries(1, 2), Entry(2, 1, b"other")])
    assert again.logs == {1: log, 7: RecoveredLog((4, 0, 0))}


def test_a_host_counts_its_records_anew_after_each_start(place: Path) -> None:
    for start in range(3):
        opened = Opened(place)
        assert opened.write(GroupRecord(1, (start + 1, 0, 0), start + 1, entries(start + 1, 1))) == LogSynced(1)
        opened.journal.close()
    assert keys(place) == [2, 4, 6]


def test_records_submitted_at_once_are_synced_in_order(place: Path) -> None:
    opened = Opened(place)
    for index in range(1, 50):
        opened.submit(GroupRecord(1, None, index, entries(index, 1)))
    told = opened.write(GroupRecord(1, (1, 0, 0)))
    assert told == LogSynced(50)
    opened.journal.close()
    again = Opened(place)
    again.journal.close()
    assert again.logs[1].entries == entries(1, 49)


def test_closing_writes_what_was_submitted(place: Path) -> None:
    opened = Opened(place)
    opened.submit(GroupRecord(1, (5, 0, 0)))
    opened.journal.close()
    assert opened.told.get() == LogSynced(1)
    assert keys(place) == [2]


def test_sequences_rise_by_one(place: Path) -> None:
    opened = Opened(place)
    opened.journal.submit(LogRecord(5))
    with pytest.raises(AssertionError, match="rise by one"):
        opened.journal.submit(LogRecord(7))
    opened.journal.close()


def test_cut_records_are_deleted_while_appending_and_the_file_does_not_grow(place: Path) -> None:
    opened = Opened(place, wal_bytes=0)
    for turn in range(60):
        assert opened.write(GroupRecord(1, (1, 0, 4 * turn), 4 * turn + 1, entries(4 * turn + 1, 4, 2000)))
        opened.journal.compact(1, 4 * turn)
    assert opened.journal._index.total_bytes < 5 * 8200
    opened.journal.close()
    assert len(keys(place)) <= 4
    assert (place / "data.mdb").stat().st_size < 200_000
    again = Opened(place)
    again.journal.close()
    assert again.logs[1].entries == entries(again.logs[1].base[0] + 1, 240 - again.logs[1].base[0], 2000)


def test_what_a_slow_group_needs_is_copied_to_the_tail(place: Path) -> None:
    opened = Opened(place, garbage_bytes_min=1000, wal_bytes=0)
    for turn in range(30):
        slow = [GroupRecord(2, (1, 0, 0), turn + 1, entries(turn + 1, 1))] if turn < 5 else []
        opened.write(GroupRecord(1, None, 4 * turn + 1, entries(4 * turn + 1, 4, 200)), *slow)
        opened.journal.compact(1, 4 * turn)
    opened.journal.close()
    assert any(number % 2 for number in keys(place)), "copies have odd numbers"
    assert min(keys(place)) > 2
    again = Opened(place)
    again.journal.close()
    assert again.logs[2].entries == entries(1, 5)


@pytest.mark.parametrize("spoil", [lambda old: old[:-1] + bytes([old[-1] ^ 1]), lambda old: old[:-1], lambda _: b""])
def test_a_torn_record_is_named(place: Path, spoil: object) -> None:
    opened = Opened(place)
    opened.write(GroupRecord(1, (1, 0, 0), 1, entries(1, 2)))
    opened.write(GroupRecord(1, None, 3, entries(3, 2)))
    opened.journal.close()
    assert callable(spoil)
    change(place, 4, spoil(change(place, 4, None)))
    journal = LogStore(place, opened.told.put)
    with pytest.raises(DiskError, match="journal record 4 is torn"):
        journal.recover()
    journal.close()


def test_a_foreign_record_is_named(place: Path) -> None:
    opened = Opened(place, wal_bytes=0)
    opened.write(GroupRecord(1, (1, 0, 0)))
    opened.write(GroupRecord(2, (2, 0, 0)))
    opened.journal.close()
    change(place, 4, change(place, 2, None))
    journal = LogStore(place, opened.told.put)
    with pytest.raises(DiskError, match="journal record 4 is foreign"):
        journal.recover()
    journal.close()


def test_a_foreign_file_is_not_opened(place: Path) -> None:
    place.mkdir()
    (place / "data.mdb").write_bytes(b"not a journal" * 1000)
    with pytest.raises(DiskError, match="it is no LMDB file"):
        LogStore(place, print)


def test_a_move_that_fails_halfway_has_moved_nothing(place: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(journal_index, "RECORD_TARGET_BYTES", 1)
    opened = Opened(place)
    for group in range(1, 4):
        opened.write(GroupRecord(group, (1, 0, 0), 1, entries(1, 2)))
    append, written = journal_module._append_record, []

    def failing(transaction: object, number: int, value: bytes) -> None:
        if written:
            raise OSError(5, "broken")
        append(transaction, number, value)
        written.append(number)

    with monkeypatch.context() as broken:
        broken.setattr(journal_module, "_append_record", failing)
        opened.journal.close()
    assert written == [2]
    assert keys(place) == []
    again = Opened(place)
    again.journal.close()
    assert again.logs == {group: RecoveredLog((1, 0, 0), (0, 0), entries(1, 2)) for group in range(1, 4)}
    assert keys(place) == [2, 4, 6]


def test_a_cut_counts_for_no_later_life_of_its_group(place: Path) -> None:
    opened = Opened(place)
    opened.write(GroupRecord(1, (1, 0, 9), 1, entries(1, 9)))
    opened.journal.compact(1, 9)
    opened.write(GroupRecord(1, destroyed=True))
    opened.write(GroupRecord(1, (1, 0, 0), 1, entries(1, 9)))
    opened.journal.close()
    again = Opened(place)
    again.journal.close()
    assert again.logs[1] == RecoveredLog((1, 0, 0), (0, 0), entries(1, 9))


def test_a_full_disk_is_told_once_and_nothing_is_written_afterwards(place: Path) -> None:
    opened = Opened(place, map_bytes=100_000, wal_bytes=0)
    told: object = None
    for turn in range(40):
        told = opened.write(GroupRecord(1, (turn, 0, 0), turn + 1, entries(turn + 1, 1, 8000)))
        if isinstance(told, DiskFailed):
            break
    assert isinstance(told, DiskFailed)
    assert "MDB_MAP_FULL" in told.reason
    written = opened.sequence - 1
    opened.submit(GroupRecord(9, (1, 0, 0)))
    opened.journal.close()
    assert opened.told.empty()
    again = Opened(place)
    again.journal.close()
    assert len(again.logs[1].entries) == written
    assert 9 not in again.logs


def test_only_its_owner_may_read_it(place: Path) -> None:
    Opened(place).journal.close()
    assert place.stat().st_mode & 0o777 == 0o700
    assert {each.stat().st_mode & 0o777 for each in place.iterdir()} == {0o600}


def test_a_forked_child_cannot_write(place: Path) -> None:
    opened = Opened(place)
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)  # of forking with threads, which is the point here
        child = os.fork()
    if child == 0:
        try:
            opened.submit(GroupRecord(1, (1, 0, 0)))
        except DiskError:
            os._exit(7)
        os._exit(0)
    assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 7
    assert opened.write(GroupRecord(1, (1, 0, 0))) == LogSynced(1)
    opened.journal.close()


def test_a_forked_child_closes_it_while_the_parent_writes(place: Path) -> None:
    opened = Opened(place)
    writes, ends = threading.Event(), threading.Event()

    def write() -> None:
        with opened.journal._environment.begin(write=True):
            writes.set()
            ends.wait()

    thread = threading.Thread(target=write)
    thread.start()
    writes.wait()
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)  # of forking with threads, which is the point here
        child = os.fork()
    if child == 0:
        signal.alarm(ALARM_SECONDS)
        opened.journal.close()
        os._exit(7)
    assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 7
    ends.set()
    thread.join()
    opened.journal.close()


@pytest.mark.skipif(not supported, reason="needs seccomp")
def test_every_commit_asks_the_disk_and_its_first_refusal_is_final(place: Path) -> None:
    first, second, silent = run("journal", place)
    assert first == "Synced(sequence=1)"
    assert "Failed" in second
    assert "Input/output error" in second
    assert silent == "True"
