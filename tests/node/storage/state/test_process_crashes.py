"""Deaths: of the writer, of a dump's child, of the node; none of them loses or doubles anything."""

import ctypes
import fcntl
import os
import select
import signal
import subprocess
import sys
import warnings
from collections.abc import Iterator
from pathlib import Path

import pytest

from argosy.node.base.errors import DiskError
from argosy.node.protocol.events import DiskFailed, SnapshotExported, SnapshotRestored, StateFlushed
from argosy.node.storage.state import store as state_module
from argosy.node.storage.state import writer_client
from argosy.node.storage.state.store import StateStore
from argosy.node.storage.state.writer_process import encode_chunk
from tests.node.support.state_helpers import FULL_SPAN, apply_entry, expected_rows, no_inline_export, scan_all, wait_for

ROOT = Path(__file__).resolve().parents[4]
PR_SET_CHILD_SUBREAPER = 36


@pytest.fixture
def place(tmp_path: Path) -> Path:
    return tmp_path / "state"


@pytest.fixture
def state(place: Path) -> Iterator[StateStore]:
    opened = StateStore(place, print)
    yield opened
    opened.close(flush=False)


def test_a_writer_that_is_killed_is_started_and_fed_again(state: StateStore) -> None:
    apply_entry(state, 1)
    state.wait_flushed()
    for index in range(2, 6):
        apply_entry(state, index)
        state.flush()
        old = state._writer.pid
        os.kill(old, signal.SIGKILL)
        assert wait_for(state, StateFlushed)[-1] == StateFlushed(((1, index),))
        assert state._writer.pid != old
        assert scan_all(state) == expected_rows(index)


def test_a_writer_hears_signals_that_its_nodes_program_blocks(place: Path) -> None:
    """Its timer's, too, without which it would gather rows for ever."""
    before = signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
    try:
        state = StateStore(place, print)
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)
    status = Path(f"/proc/{state._writer.pid}/status").read_text()
    state.close(flush=False)
    assert "SigBlk:\t0000000000000000\n" in status


def test_what_a_killed_writer_had_committed_is_not_committed_again(place: Path) -> None:
    state = StateStore(place, print)
    apply_entry(state, 1)
    state.flush()
    state._writer._write()  # and no read: a quick writer's answer would be taken, and then waited for
    select.select(state.filenos(), [], [])  # the first generation is committed; nobody has heard of it yet
    apply_entry(state, 2)
    state.flush()
    os.kill(state._writer.pid, signal.SIGKILL)
    assert wait_for(state, StateFlushed, 2) == [StateFlushed(((1, 1),)), StateFlushed(((1, 2),))]
    assert state._writer._crash_count == 0
    assert scan_all(state) == expected_rows(2)
    state.close()


def test_writers_that_die_again_and_again_stop_the_node(state: StateStore, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(writer_client, "RESTARTS_MAX", 1)
    monkeypatch.setattr(sys, "executable", "/bin/false")
    os.kill(state._writer.pid, signal.SIGKILL)
    (failed,) = wait_for(state, DiskFailed)
    assert "died 2 times in a row" in failed.reason
    assert state.pump() == []


def test_deaths_of_writers_that_had_nothing_to_do_are_not_added_up(state: StateStore) -> None:
    apply_entry(state, 1)
    state.wait_flushed()
    for _ in range(writer_client.RESTARTS_MAX + 1):
        os.kill(state._writer.pid, signal.SIGKILL)
        assert state._writer.poll(wait=True) == []
        assert state._writer.poll(wait=True) != [], "the next one greets"
    apply_entry(state, 2)
    assert state.wait_flushed() == [StateFlushed(((1, 2),))]


def test_a_dump_whose_child_is_killed_is_begun_again(state: StateStore, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(state_module, "export_inline", no_inline_export)
    apply_entry(state, 1, b"m")
    state.wait_flushed()
    state.export_snapshot(1, 1, *FULL_SPAN)
    state._exports[0]._child.kill()
    (dumped,) = (each for each in wait_for(state, SnapshotExported) if isinstance(each, SnapshotExported))
    assert dumped.index == 1
    assert len(dumped.chunks) == 1


def test_a_restore_is_sent_again_to_a_new_writer(state: StateStore) -> None:
    apply_entry(state, 1)
    state.wait_flushed()
    os.kill(state._writer.pid, signal.SIGSTOP)
    state.restore(1, 9, b"new", *FULL_SPAN, [encode_chunk(b"\1", (b"k\1",), (b"v",))])
    state.pump()
    os.kill(state._writer.pid, signal.SIGKILL)
    assert wait_for(state, SnapshotRestored) == [SnapshotRestored(1)]
    assert scan_all(state) == [(b"k", b"\1", b"v")]


NODE = """
import sys
sys.path.insert(0, sys.argv[2])
from argosy.node.storage.state.store import State
from tests.node.support.state_helpers import write
state = State(sys.argv[1], print)
print(state._feed.process, flush=True)
index = max((index for index, _ in state.marks().values()), default=0)
while True:
    index += 1
    write(state, index, b"m%d" % index)
    if index % 5 == 0:
        state.flush()
    for event in state.pump():
        print(event.marks[0][1], flush=True)
"""


def running(process: int) -> bool:
    """False for a process that has ended, even if nobody has waited for it."""
    try:
        return Path(f"/proc/{process}/cmdline").read_bytes() != b""
    except FileNotFoundError:
        return False


def test_a_killed_node_leaves_rows_that_match_its_mark(place: Path) -> None:
    done = 0
    for _ in range(2):
        child = subprocess.Popen([sys.executable, "-c", NODE, str(place), str(ROOT)], stdout=subprocess.PIPE, text=True)
        assert child.stdout is not None
        lines = [child.stdout.readline() for _ in range(4)]
        child.kill()
        child.wait()
        child.stdout.close()
        told = int(lines[-1])
        assert told > done
        again = StateStore(place, print)  # waits for the old writer, which ends by itself
        assert not running(int(lines[0]))
        index, mark = again.replica_states()[1]
        assert index >= told
        assert mark == b"m%d" % index
        assert scan_all(again) == expected_rows(index)
        again.close()
        done = index


@pytest.fixture
def orphans() -> Iterator[None]:
    """Processes whose parents die become ours: else the system would end those that are stopped, by SIGHUP."""
    control = ctypes.CDLL(None).prctl
    control(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    yield
    control(PR_SET_CHILD_SUBREAPER, 0, 0, 0, 0)


def test_a_state_waits_until_the_old_writer_has_ended(
    place: Path, monkeypatch: pytest.MonkeyPatch, orphans: None
) -> None:
    child = subprocess.Popen([sys.executable, "-c", NODE, str(place), str(ROOT)], stdout=subprocess.PIPE, text=True)
    assert child.stdout is not None
    old = int(child.stdout.readline())
    os.kill(old, signal.SIGSTOP)
    child.kill()
    child.wait()
    child.stdout.close()
    os.waitpid(old, os.WUNTRACED)  # it has stopped
    waited: list[bool] = []

    def flock(descriptor: int, operation: int) -> None:
        with pytest.raises(BlockingIOError):
            take(descriptor, operation | fcntl.LOCK_NB)
        os.kill(old, signal.SIGCONT)
        take(descriptor, operation)
        waited.append(running(old))

    take = fcntl.flock
    monkeypatch.setattr(fcntl, "flock", flock)
    try:
        StateStore(place, print).close()
    finally:
        os.kill(old, signal.SIGKILL)
        os.waitpid(old, 0)
    assert waited == [False]


def test_the_writer_ignores_the_interrupt_of_the_terminal(state: StateStore) -> None:
    old = state._writer.pid
    assert os.getpgid(old) == old, "it would end of one that came while it starts"
    os.kill(old, signal.SIGINT)
    apply_entry(state, 1)
    assert state.wait_flushed() == [StateFlushed(((1, 1),))]
    assert state._writer.pid == old


def test_a_forked_child_cannot_touch_the_state(state: StateStore) -> None:
    apply_entry(state, 1)
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)  # of forking with threads
        child = os.fork()
    if child == 0:
        try:
            state.get(b"last", b"\1")
        except DiskError:
            os._exit(7 if state.pump() == [] else 1)
        os._exit(0)
    assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 7
    assert state.wait_flushed() == [StateFlushed(((1, 1),))]


def test_a_forked_child_that_closes_the_state_leaves_the_parents_reads_alone(state: StateStore) -> None:
    for index in (1, 2):
        apply_entry(state, index)
        state.wait_flushed()  # ends the read that was begun before
        if index == 1:
            assert scan_all(state) == expected_rows(1)
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)  # of forking with threads
        child = os.fork()
    if child == 0:
        state.close(flush=False)
        os._exit(0)
    assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 0
    assert scan_all(state) == expected_rows(2)
