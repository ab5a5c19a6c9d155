"""Journal, writer and dumps on a disk that is full for a while: they wait, lose nothing, and say so."""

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
from argosy.node.storage.log import store as journal_module
from argosy.node.storage.state import store as state_module
from argosy.node.storage.state import writer_client
from argosy.node.storage.state.snapshot_export import DISK_FULL_STATUS, SnapshotExport
from argosy.node.storage.state.store import StateStore
from argosy.node.storage.state.writer_process import StateCommitter, WriterCommand, WriterResponse, encode_chunk
from tests.node.storage.log.test_log_store import Opened, entries, keys
from tests.node.storage.state.test_writer_process import held, order
from tests.node.support.full_disk import disk_full, limit_file_size
from tests.node.support.state_helpers import FULL_SPAN, apply_entry, expected_rows, no_inline_export, scan_all, wait_for

LARGE = 300_000


@pytest.fixture
def place(tmp_path: Path) -> Path:
    return tmp_path / "part"


# -- the journal -------------------------------------------------------------------------------------------------


class Wait:
    """In place of the pause between two tries: the test says what happens in it."""

    def __init__(self, *acts: Any) -> None:
        self.acts = list(acts)
        self.closing = False

    def wait(self, seconds: float) -> bool:
        if self.acts:
            self.acts.pop(0)()
        return self.closing

    def set(self) -> None:
        self.closing = True


def size_of(path: Path) -> int:
    return (path / "data.mdb").stat().st_size


@pytest.mark.parametrize("size", [LARGE, 2000])
def test_a_journal_waits_for_room_and_loses_nothing(place: Path, size: int) -> None:
    opened = Opened(place, wal_bytes=0)
    assert opened.write(GroupRecord(1, (1, 0, 0), 1, entries(1, 1))) == LogSynced(1)
    told: list[str] = []

    def look() -> None:
        told.append(opened.journal.space.write_stall_reason())
        assert opened.told.empty(), "nothing is told while nothing is durable"

    def lift() -> None:
        opened.submit(GroupRecord(1, None, 3, entries(3, 1)))  # more comes meanwhile
        limit_file_size(0, -1)

    opened.journal._closing = Wait(look, look, lift)  # type: ignore[assignment]
    with disk_full(size_of(place)):
        opened.submit(GroupRecord(1, None, 2, entries(2, 1, size)))
        assert opened.told.get() == LogSynced(2)
    assert opened.told.get() == LogSynced(3)
    assert opened.journal.space.write_stall_reason() == ""
    assert len(told) == 2
    assert all(str(place) in text and "full" in text and "make room" in text for text in told)
    opened.journal.close()
    again = Opened(place)
    again.journal.close()
    assert [entry.body for entry in again.logs[1].entries] == [
        each.body for each in (*entries(1, 1), *entries(2, 1, size), *entries(3, 1))
    ]


def test_a_move_that_is_tried_again_deletes_what_it_was_to(place: Path) -> None:
    opened = Opened(place, wal_bytes=0)
    opened.write(GroupRecord(1, (1, 0, 0), 1, entries(1, 1)))
    opened.journal.compact(1, 1)
    opened.journal._closing = Wait(lambda: limit_file_size(0, -1))  # type: ignore[assignment]
    with disk_full(size_of(place)):
        opened.submit(GroupRecord(1, None, 2, entries(2, 1, LARGE)))
        assert opened.told.get() == LogSynced(2)
    opened.journal.close()
    assert keys(place) == [4]


def test_a_journal_without_room_can_be_closed(place: Path) -> None:
    opened = Opened(place, wal_bytes=0)
    opened.write(GroupRecord(1, (1, 0, 0), 1, entries(1, 1)))
    with disk_full(size_of(place)):
        opened.submit(GroupRecord(1, None, 2, entries(2, 1, LARGE)))
        opened.journal.close()
    assert opened.told.empty()
    assert keys(place) == [2]
    again = Opened(place)
    assert again.write(GroupRecord(1, None, 2, entries(2, 1, LARGE))) == LogSynced(1)
    again.journal.close()


def test_a_sync_that_failed_while_the_disk_was_full_is_final(place: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    opened = Opened(place, wal_bytes=0)
    opened.write(GroupRecord(1, (1, 0, 0), 1, entries(1, 1)))

    def lost(descriptor: int) -> None:
        raise OSError(errno.EIO, "lost")

    monkeypatch.setattr(os, "fdatasync", lost)
    with disk_full(size_of(place)):
        opened.submit(GroupRecord(1, None, 2, entries(2, 1, LARGE)))
        told = opened.told.get()
    assert isinstance(told, DiskFailed)
    assert "the node stops" in told.reason
    opened.journal.close()


def test_the_pause_between_two_tries_is_short_and_bounded() -> None:
    assert 0.1 <= journal_module.DISK_FULL_RETRY_SECONDS <= 10


# -- the writer --------------------------------------------------------------------------------------------------


@pytest.fixture
def committer(tmp_path: Path) -> Iterator[StateCommitter]:
    (tmp_path / "state").mkdir()
    opened = StateCommitter(tmp_path / "state")
    yield opened
    opened.close()


def full(answers: list[tuple[Any, ...]]) -> bool:
    return [each[0] for each in answers] == [WriterResponse.DISK_FULL]


def test_what_found_no_room_is_committed_later_in_order(committer: StateCommitter, tmp_path: Path) -> None:
    limit = size_of(tmp_path / "state")
    committer.handle(order(1, {b"at": bytes(LARGE)}, {1: (1, b"m")}))
    with disk_full(limit):
        answers = committer.handle((WriterCommand.COMMIT, 2))
        assert full(answers)
        assert "full" in answers[0][1]
        assert committer.has_uncommitted
        assert committer.handle(order(3, {b"bt": b"y"}, {1: (2, None)})) == []
        assert committer.handle((WriterCommand.COMMIT, 4)) == []
        assert full(committer.handle((WriterCommand.RETRY,)))
        assert held(committer) == {}
    assert committer.handle((WriterCommand.RETRY,)) == [(WriterResponse.COMMITTED, 2), (WriterResponse.COMMITTED, 4)]
    assert held(committer) == {b"at": b"\1" + bytes(LARGE), b"bt": b"\1y"}
    assert committer._trees.read_replica_states() == {1: (2, b"m")}
    assert committer.handle((WriterCommand.RETRY,)) == []


def test_a_restore_that_found_no_room_is_done_once_there_is(committer: StateCommitter, tmp_path: Path) -> None:
    committer.handle(order(1, {b"bt": b"old"}, {1: (1, b"m")}))
    committer.handle((WriterCommand.COMMIT, 2))
    with disk_full(size_of(tmp_path / "state")):
        committer.handle((WriterCommand.RESTORE, 3, 1, 9, b"new", b"b", b"e", (), 1))
        assert full(committer.handle((WriterCommand.CHUNK, encode_chunk(b"\1", (b"ct",), (bytes(LARGE),)))))
        assert committer.handle((WriterCommand.DESTROY, 4, 2, b"tombstone", None)) == []
        assert held(committer) == {b"bt": b"\1old"}
    assert committer.handle((WriterCommand.RETRY,)) == [(WriterResponse.COMMITTED, 3), (WriterResponse.COMMITTED, 4)]
    assert held(committer) == {b"ct": b"\1" + bytes(LARGE)}
    assert committer._trees.read_replica_states() == {1: (9, b"new"), 2: (0, b"tombstone")}
    assert committer.handle((WriterCommand.RESTORE, 5, 1, 10, b"newer", b"b", b"e", (), 0)) == [
        (WriterResponse.COMMITTED, 5)
    ]
    assert held(committer) == {}


# -- the state ---------------------------------------------------------------------------------------------------


class Watch:
    """A clock that the test moves."""

    time = 0.0

    def now(self) -> float:
        return self.time


@pytest.fixture
def state(place: Path) -> Iterator[StateStore]:
    opened = StateStore(place, print)
    yield opened
    opened.close(flush=False)


def fill(state: StateStore, index: int) -> None:
    state.put(b"large", b"%d" % index, bytes(LARGE))
    state.commit_batch(1, index, b"m%d" % index)


def pump_until_refused(state: StateStore) -> None:
    while not state.space.write_error:
        writable = [state.write_fileno()] if state.wants_write() else []
        select.select(state.filenos(), writable, [])
        assert state.pump() == []


def test_a_full_disk_keeps_the_overlay_and_goes_on_by_itself(state: StateStore, place: Path) -> None:
    clock = Watch()
    state.space._clock = clock
    apply_entry(state, 1)
    state.wait_flushed()
    with disk_full(size_of(place), state._writer.pid):
        fill(state, 2)
        state.flush()
        pump_until_refused(state)
        assert "make room" in state.space.write_stall_reason()
        fill(state, 3)
        state.flush()
        reminded: list[int] = []
        remind = state._writer.request_retry
        state._writer.request_retry = lambda: reminded.append(1)  # type: ignore[method-assign]
        for _ in range(20):
            assert state.pump() == []
        assert not reminded, "the time to try again has not come"
        state._writer.request_retry = remind  # type: ignore[method-assign]
        assert [tail for tail, _ in state.rows(b"large")] == [b"2", b"3"]
    clock.time += state_module.DISK_FULL_RETRY_SECONDS
    assert wait_for(state, StateFlushed, 2) == [StateFlushed(((1, 2),)), StateFlushed(((1, 3),))]
    assert state.space.write_stall_reason() == ""
    assert [tail for tail, _ in state.rows(b"large")] == [b"2", b"3"]


def test_a_state_without_room_is_closed_and_keeps_what_was_durable(place: Path) -> None:
    state = StateStore(place, print)
    apply_entry(state, 1, b"m")
    state.wait_flushed()
    with disk_full(size_of(place), state._writer.pid):
        fill(state, 2)
        with pytest.raises(DiskError, match="full"):
            state.wait_flushed()
        state.close(flush=True)
    again = StateStore(place, print)
    assert again.replica_states() == {1: (1, b"m")}
    assert scan_all(again) == expected_rows(1)
    again.close()


def test_a_writer_that_dies_without_room_is_fed_again(state: StateStore, place: Path) -> None:
    with disk_full(size_of(place), state._writer.pid):
        fill(state, 1)
        state.flush()
        pump_until_refused(state)
        os.kill(state._writer.pid, 9)
        assert wait_for(state, StateFlushed) == [StateFlushed(((1, 1),))]
    assert state.space.write_stall_reason() == ""


def test_writers_that_die_now_and_then_while_there_is_no_room_do_not_stop_the_node(
    state: StateStore, place: Path
) -> None:
    """No commit is made for as long as that, and each has taken all that was sent."""
    apply_entry(state, 1)
    state.wait_flushed()
    with disk_full(size_of(place), state._writer.pid), disk_full(size_of(place)):
        fill(state, 2)
        state.flush()
        for _ in range(writer_client.RESTARTS_MAX + 1):
            pump_until_refused(state)
            os.kill(state._writer.pid, 9)
            state.space.write_error = ""
        pump_until_refused(state)
    os.kill(state._writer.pid, 9)
    assert wait_for(state, StateFlushed) == [StateFlushed(((1, 2),))]


# -- dumps -------------------------------------------------------------------------------------------------------


def test_a_dump_without_room_is_told_as_nothing_and_the_next_one_runs(
    state: StateStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    fill(state, 1)
    state.wait_flushed()
    start = SnapshotExport.start
    monkeypatch.setattr(state_module, "export_inline", no_inline_export)

    def start_small(dump: SnapshotExport) -> None:
        with disk_full(LARGE // 2):  # inherited by the child
            start(dump)

    monkeypatch.setattr(SnapshotExport, "start", start_small)
    state.export_snapshot(1, 1, *FULL_SPAN)
    monkeypatch.setattr(SnapshotExport, "start", start)
    state.export_snapshot(2, 1, *FULL_SPAN)
    failed, done = (each for each in wait_for(state, SnapshotExported, 2) if isinstance(each, SnapshotExported))
    assert (failed.export_id, failed.replica_state, len(failed.chunks)) == (1, b"", 0)
    assert (done.export_id, done.replica_state, len(done.chunks)) == (2, b"m1", 1)
    state.restore(1, 5, b"new", *FULL_SPAN, done.chunks)
    assert state.wait_flushed() == [SnapshotRestored(1)]


def test_a_dump_that_cannot_be_started_is_told_as_nothing(place: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    told: list[Any] = []
    state = StateStore(place, told.append)

    def start(dump: SnapshotExport) -> None:
        raise OSError(errno.ENOSPC, "no room")

    monkeypatch.setattr(state_module, "export_inline", no_inline_export)
    monkeypatch.setattr(SnapshotExport, "start", start)
    state.export_snapshot(7, 1, *FULL_SPAN)
    assert told == [SnapshotExported(7, 0, b"", ())]
    assert state.pump() == []
    state.close()


def test_a_dump_that_fails_for_another_reason_stops_the_node(
    state: StateStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    apply_entry(state, 1)
    state.wait_flushed()
    start = SnapshotExport.start
    monkeypatch.setattr(state_module, "export_inline", no_inline_export)

    def start_elsewhere(dump: SnapshotExport) -> None:
        dump._arguments[0] = "/nowhere"
        start(dump)

    monkeypatch.setattr(SnapshotExport, "start", start_elsewhere)
    state.export_snapshot(1, 1, *FULL_SPAN)
    (failed,) = wait_for(state, DiskFailed)
    assert "status 1" in failed.reason
    assert DISK_FULL_STATUS != 1
