"""A crash of the writer, of a snapshot export or of the node neither loses nor duplicates data."""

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
from argosy.node.storage.state import writer_client
from argosy.node.storage.state.store import StateStore
from argosy.node.storage.state.writer_process import encode_chunk
from tests.node.support.state_helpers import FULL_SPAN, apply_entry, expected_rows, no_inline_export, scan_all, wait_for

ROOT = Path(__file__).resolve().parents[4]
PR_SET_CHILD_SUBREAPER = 36


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "state"


@pytest.fixture
def state(path: Path) -> Iterator[StateStore]:
    store = StateStore(path, print)
    yield store
    store.close(flush=False)


def test_killed_writer_is_restarted_and_frames_are_resent(state: StateStore) -> None:
    apply_entry(state, 1)
    state.wait_flushed()
    for index in range(2, 6):
        apply_entry(state, index)
        state.flush()
        old_pid = state._writer.pid
        os.kill(old_pid, signal.SIGKILL)
        assert wait_for(state, StateFlushed)[-1] == StateFlushed(((1, index),))
        assert state._writer.pid != old_pid
        assert scan_all(state) == expected_rows(index)


@pytest.mark.linux
def test_writer_does_not_inherit_blocked_signals(path: Path) -> None:
    """The writer needs its timer signal. Without it, the writer would buffer rows indefinitely."""
    before = signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
    try:
        state = StateStore(path, print)
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)
    status = Path(f"/proc/{state._writer.pid}/status").read_text()
    state.close(flush=False)
    assert "SigBlk:\t0000000000000000\n" in status


def test_commit_of_a_killed_writer_is_not_repeated(path: Path) -> None:
    state = StateStore(path, print)
    apply_entry(state, 1)
    state.flush()
    # Write without reading. A read could consume a fast writer's response, and `select` would then block.
    state._writer._write()
    select.select(state.filenos(), [], [])  # The first memtable is committed, but the response is unread.
    apply_entry(state, 2)
    state.flush()
    os.kill(state._writer.pid, signal.SIGKILL)
    assert wait_for(state, StateFlushed, 2) == [StateFlushed(((1, 1),)), StateFlushed(((1, 2),))]
    assert state._writer._crash_count == 0
    assert scan_all(state) == expected_rows(2)
    state.close()


def test_repeated_writer_crashes_stop_the_node(state: StateStore, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(writer_client, "RESTARTS_MAX", 1)
    monkeypatch.setattr(sys, "executable", "/bin/false")
    os.kill(state._writer.pid, signal.SIGKILL)
    (failed,) = wait_for(state, DiskFailed)
    assert "died 2 times in a row" in failed.reason
    assert state.pump() == []


@pytest.mark.long
def test_crashes_of_idle_writers_do_not_count_toward_the_limit(state: StateStore) -> None:
    apply_entry(state, 1)
    state.wait_flushed()
    for _ in range(writer_client.RESTARTS_MAX + 1):
        os.kill(state._writer.pid, signal.SIGKILL)
        assert state._writer.poll(wait=True) == []
        assert state._writer.poll(wait=True) != [], "the new writer must announce itself"
    apply_entry(state, 2)
    assert state.wait_flushed() == [StateFlushed(((1, 2),))]


def test_export_process_is_reused_until_it_is_idle(state: StateStore, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("argosy.node.storage.state.store.export_inline", no_inline_export)
    client, children = state._export_client, []
    for index in (1, 2, 3):
        state.put(b"k", b"%d" % index, b"v")
        state.commit_batch(1, index, b"state")
        state.wait_flushed()
        state.export_snapshot(index, 1, *FULL_SPAN)
        (exported,) = (each for each in wait_for(state, SnapshotExported) if isinstance(each, SnapshotExported))
        assert exported.index == index
        children.append(client._child)
        if index == 2:
            client._child.kill()
            client._child.wait()
    assert children[0] is children[1] is not children[2]
    client.stop_if_idle(state.space.now())
    client.stop_if_idle(state.space.now() + 3600)
    assert children[2].returncode is not None


def test_killed_snapshot_export_is_restarted(state: StateStore, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("argosy.node.storage.state.store.export_inline", no_inline_export)
    apply_entry(state, 1, b"m")
    state.wait_flushed()
    state.export_snapshot(1, 1, *FULL_SPAN)
    state._export_client._child.kill()
    (exported,) = (each for each in wait_for(state, SnapshotExported) if isinstance(each, SnapshotExported))
    assert exported.index == 1
    assert len(exported.chunks) == 1


def test_restore_is_resent_to_a_new_writer(state: StateStore) -> None:
    apply_entry(state, 1)
    state.wait_flushed()
    os.kill(state._writer.pid, signal.SIGSTOP)
    state.restore(1, 9, b"new", *FULL_SPAN, [encode_chunk(b"\1", (b"k\1",), (b"v",))])
    state.pump()
    os.kill(state._writer.pid, signal.SIGKILL)
    assert wait_for(state, SnapshotRestored) == [SnapshotRestored(1)]
    assert scan_all(state) == [(b"k", b"\1", b"v")]


NODE_SCRIPT = """
import sys
sys.path.insert(0, sys.argv[2])
from argosy.node.storage.state.store import StateStore
from tests.node.support.state_helpers import apply_entry
state = StateStore(sys.argv[1], print)
print(state._writer.pid, flush=True)
index = max((index for index, _ in state.replica_states().values()), default=0)
while True:
    index += 1
    apply_entry(state, index, b"m%d" % index)
    if index % 5 == 0:
        state.flush()
    for event in state.pump():
        print(event.applied_indexes[0][1], flush=True)
"""


def is_running(pid: int) -> bool:
    """Return whether a process is running. A zombie does not count."""
    try:
        return Path(f"/proc/{pid}/cmdline").read_bytes() != b""
    except FileNotFoundError:
        return False


def test_rows_match_the_applied_index_after_a_node_kill(path: Path) -> None:
    last_index = 0
    for _ in range(2):
        child = subprocess.Popen(
            [sys.executable, "-c", NODE_SCRIPT, str(path), str(ROOT)], stdout=subprocess.PIPE, text=True
        )
        assert child.stdout is not None
        lines = [child.stdout.readline() for _ in range(4)]
        child.kill()
        child.wait()
        child.stdout.close()
        flushed_index = int(lines[-1])
        assert flushed_index > last_index
        reopened = StateStore(path, print)  # This waits for the old writer, which exits by itself.
        assert not is_running(int(lines[0]))
        index, replica_state = reopened.replica_states()[1]
        assert index >= flushed_index
        assert replica_state == b"m%d" % index
        assert scan_all(reopened) == expected_rows(index)
        reopened.close()
        last_index = index


@pytest.fixture
def adopt_orphans() -> Iterator[None]:
    """Make this process adopt orphans. Otherwise the kernel would end a stopped orphan with SIGHUP."""
    prctl = ctypes.CDLL(None).prctl
    prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    yield
    prctl(PR_SET_CHILD_SUBREAPER, 0, 0, 0, 0)


@pytest.mark.linux
def test_open_waits_until_the_old_writer_has_exited(
    path: Path, monkeypatch: pytest.MonkeyPatch, adopt_orphans: None
) -> None:
    child = subprocess.Popen(
        [sys.executable, "-c", NODE_SCRIPT, str(path), str(ROOT)], stdout=subprocess.PIPE, text=True
    )
    assert child.stdout is not None
    old_pid = int(child.stdout.readline())
    os.kill(old_pid, signal.SIGSTOP)
    child.kill()
    child.wait()
    child.stdout.close()
    os.waitpid(old_pid, os.WUNTRACED)  # Wait until the writer has stopped.
    waited: list[bool] = []

    def flock(descriptor: int, operation: int) -> None:
        with pytest.raises(BlockingIOError):
            real_flock(descriptor, operation | fcntl.LOCK_NB)
        os.kill(old_pid, signal.SIGCONT)
        real_flock(descriptor, operation)
        waited.append(is_running(old_pid))

    real_flock = fcntl.flock
    monkeypatch.setattr(fcntl, "flock", flock)
    try:
        reopened = StateStore(path, print)
        monkeypatch.undo()
        reopened.close()
    finally:
        os.kill(old_pid, signal.SIGKILL)
        os.waitpid(old_pid, 0)
    assert waited == [False]


def test_writer_ignores_sigint_from_the_terminal(state: StateStore) -> None:
    old_pid = state._writer.pid
    assert os.getpgid(old_pid) == old_pid, (
        "the writer needs its own process group, or a SIGINT during its startup would kill it"
    )
    os.kill(old_pid, signal.SIGINT)
    apply_entry(state, 1)
    assert state.wait_flushed() == [StateFlushed(((1, 1),))]
    assert state._writer.pid == old_pid


def test_forked_child_cannot_access_the_state_store(state: StateStore) -> None:
    apply_entry(state, 1)
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)  # Python warns about forking with threads.
        child = os.fork()
    if child == 0:
        try:
            state.get(b"last", b"\1")
        except DiskError:
            os._exit(7 if state.pump() == [] else 1)
        os._exit(0)
    assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 7
    assert state.wait_flushed() == [StateFlushed(((1, 1),))]


def test_close_in_forked_child_does_not_affect_parent_reads(state: StateStore) -> None:
    for index in (1, 2):
        apply_entry(state, index)
        state.wait_flushed()  # This ends the previous read transaction.
        if index == 1:
            assert scan_all(state) == expected_rows(1)
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)  # Python warns about forking with threads.
        child = os.fork()
    if child == 0:
        state.close(flush=False)
        os._exit(0)
    assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 0
    assert scan_all(state) == expected_rows(2)
