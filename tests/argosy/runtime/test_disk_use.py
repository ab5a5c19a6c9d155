"""The space that an embedded database takes, returns at its close, and warns of."""

import asyncio
import errno
import fcntl
import os
import shutil
import signal
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from random import Random

import anyio
import anyio.lowlevel
import pytest

import argosy
from argosy.node.base.files import create_file
from argosy.node.storage import compaction
from argosy.node.storage.compaction import directory_bytes
from argosy.node.storage.integrity import repair
from argosy.node.storage.integrity.inspection import inspect_state
from argosy.ranges.base.keys import SYSTEM_SPACE
from argosy.runtime import local_node
from argosy.txn.gc import history
from argosy.txn.gc.safe_point import read_samples
from tests.compat import archives

MIB = 1 << 20
FILES = ("state/data.mdb", "journal/data.mdb", "journal/front")


def fill_and_delete(path, count, size):
    rng = Random(count)
    with argosy.open(path, timeout=600) as db:
        db.batch((f"k/{rng.randbytes(16).hex()}", rng.randbytes(size)) for _ in range(count))
        assert db.delete_range(prefix="k/") == count


def pass_retention(monkeypatch):
    monkeypatch.setattr(local_node, "wall_time", lambda: time.time() + 3700)


def short_run(path, **options):
    with argosy.open(path, **options) as db:
        return dict(db.scan())


def inodes(path):
    return [(path / name).stat().st_ino for name in FILES]


@pytest.fixture(scope="module")
def template(tmp_path_factory):
    path = tmp_path_factory.mktemp("template")
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(compaction, "CLOSE_LIVE_BYTES_MAX", 0)
        fill_and_delete(path, 60, 100_000)
        pass_retention(patch)
        short_run(path)
    return path


@pytest.fixture
def bloated(template, tmp_path, monkeypatch):
    """Return a directory whose next close is due to replace all its files."""
    pass_retention(monkeypatch)
    monkeypatch.setattr(compaction, "IDLE_LOG_BYTES_MAX", 0)
    return shutil.copytree(template, tmp_path / "data")


@pytest.mark.parametrize(("count", "size"), [(2000, 4000), pytest.param(100_000, 100, marks=pytest.mark.long)])
def test_short_runs_return_the_space_after_one_retention_period(tmp_path, monkeypatch, count, size):
    fill_and_delete(tmp_path, count, size)
    assert directory_bytes(tmp_path) > 8 * MIB
    pass_retention(monkeypatch)
    for _ in range(2 + count // 10_000):
        assert short_run(tmp_path) == {}
    assert directory_bytes(tmp_path) < 5 * MIB
    before = inodes(tmp_path)
    short_run(tmp_path)
    assert inodes(tmp_path) == before


def test_frequent_closes_add_no_samples(tmp_path):
    fill_and_delete(tmp_path, 5, 100_000)
    for _ in range(4):
        with argosy.open(tmp_path) as db:
            assert len(db.runner.run(read_samples(db._core.with_keyspace(SYSTEM_SPACE)))) == 2
            db["key"] = "value"


def test_a_close_keeps_history_permissions_ballast_and_linked_stores(bloated, tmp_path):
    (bloated / "state").rename(tmp_path / "elsewhere")
    (bloated / "state").symlink_to(tmp_path / "elsewhere")
    for name in FILES:
        (bloated / name).chmod(0o640)
    with argosy.open(bloated) as db:
        db["key"] = "old"
        with db.snapshot() as past:
            assert past["key"] == b"old"
            timestamp = past.timestamp
        db["key"] = "new"
    assert directory_bytes(bloated) < 3 * MIB
    assert (bloated / "state").is_symlink() and (bloated / "state/ballast").stat().st_size == MIB
    assert {(bloated / name).stat().st_mode & 0o777 for name in FILES} == {0o640}
    with argosy.open(bloated) as db, db.snapshot(timestamp) as past:
        assert (past["key"], db["key"]) == (b"old", b"new")


def test_a_kill_at_any_step_of_a_close_loses_nothing(bloated, tmp_path, monkeypatch):
    copies = []

    def copying(function):
        def step(*arguments):
            with pytest.raises(argosy.DirectoryInUse):
                compaction.open_stopped_data_dir(bloated)
            copies.append(shutil.copytree(bloated, tmp_path / f"copy{len(copies)}"))
            return function(*arguments)

        return step

    with monkeypatch.context() as patch, argosy.open(bloated) as db:
        db["key"] = "value" * 200
        for name in "_copy_tree", "_use_log_store", "_install", "sync_directory":
            patch.setattr(compaction, name, copying(getattr(compaction, name)))
    assert len(copies) == 14
    for each in copies:
        assert not inspect_state(each / "state").problem
        assert short_run(each) == {b"key": b"value" * 200}
        assert directory_bytes(each) < 5 * MIB and not list(each.glob("*/compacting"))


@pytest.mark.parametrize("step", ["_copy_tree", "WriteAheadLog", "sync_directory"])
def test_a_failure_does_not_fail_the_close(bloated, monkeypatch, caplog, step):
    def fail(*_):
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    with monkeypatch.context() as patch, argosy.open(bloated) as db:
        db["key"] = "value"
        patch.setattr(compaction, step, fail)
    assert "cannot shrink" in caplog.text and not list(bloated.glob("*/compacting"))
    assert short_run(bloated) == {b"key": b"value"}


def test_a_close_without_room_for_the_rows_shrinks_the_log_and_starts_no_copy(bloated, monkeypatch, caplog):
    before = inodes(bloated)
    with monkeypatch.context() as patch, argosy.open(bloated):
        patch.setattr(compaction, "no_room_reason", lambda path, needed: "the disk is tight")
        patch.setattr(compaction, "_copy_tree", None)
        installed, install = [], compaction._install
        patch.setattr(compaction, "_install", lambda file, store: (installed.append(store.name), install(file, store)))
    assert "the disk is tight" in caplog.text and installed == ["journal"] * 3 and inodes(bloated)[0] == before[0]


def test_an_open_makes_the_renames_of_a_killed_close_durable(bloated, monkeypatch):
    synced, fsync = set(), os.fsync
    monkeypatch.setattr(os, "fsync", lambda fd: (synced.add(os.fstat(fd).st_ino), fsync(fd))[1])
    with argosy.open(bloated):
        assert {(bloated / name).stat().st_ino for name in ("state", "journal")} <= synced


@pytest.mark.sampled(every=5)
@pytest.mark.parametrize("backend", ["asyncio", "trio"])
@pytest.mark.parametrize("cancelled", ["never", "before", "during"])
def test_other_tasks_run_during_a_shrinking_close(bloated, monkeypatch, backend, cancelled):
    is_copying, has_run, copy_tree = threading.Event(), threading.Event(), compaction._copy_tree

    def copy_when_others_have_run(*arguments):
        is_copying.set()
        assert has_run.wait(30), "the close blocks the event loop"
        return copy_tree(*arguments)

    async def other_task(scope):
        while not is_copying.is_set():  # noqa: ASYNC110 (a thread sets the event)
            await anyio.sleep(0.001)
        if cancelled == "during":
            scope.cancel()
            await anyio.lowlevel.checkpoint()
        has_run.set()

    async def main():
        async with anyio.create_task_group() as tasks:
            with anyio.CancelScope() as scope:
                tasks.start_soon(other_task, scope)
                async with argosy.open(bloated) as db:
                    await db.put("key", "value")
                    if cancelled == "before":
                        await db._runner.run(db._core.context.close())  # Only then does a close shrink.
                        scope.cancel()
                        await anyio.sleep_forever()
            assert directory_bytes(bloated) < 3 * MIB and short_run(bloated) == {b"key": b"value"}

    monkeypatch.setattr(compaction, "_copy_tree", copy_when_others_have_run)
    anyio.run(main, backend=backend)


def test_a_close_does_not_wait_for_the_worker_threads_of_an_asyncio_program(tmp_path):
    is_closed = threading.Event()

    async def main():
        loop = asyncio.get_running_loop()
        loop.set_default_executor(ThreadPoolExecutor(max_workers=1))
        async with argosy.open(tmp_path / "db"):
            worker = loop.run_in_executor(None, is_closed.wait, 30)
        is_closed.set()
        assert await worker, "the close has queued behind the worker"

    asyncio.run(main())


@pytest.mark.parametrize("case", ["read_only", "shared", "listen", "full", "large", "link"])
def test_some_directories_are_left_alone(bloated, tmp_path, monkeypatch, case):
    options = {"read_only": True, "shared": True, "listen": "127.0.0.1:0"}
    if case == "full":
        monkeypatch.setattr(compaction, "low_space_reason", lambda path: "full")
    elif case == "large":
        monkeypatch.setattr(compaction, "CLOSE_LIVE_BYTES_MAX", 4096)
    elif case == "link":
        (bloated / FILES[0]).rename(tmp_path / "elsewhere")
        (bloated / FILES[0]).symlink_to(tmp_path / "elsewhere")
    before = inodes(bloated)
    short_run(bloated, **{name: value for name, value in options.items() if name == case})
    assert inodes(bloated) == before


def test_a_file_that_another_process_reads_is_left_alone(bloated):
    code = "import lmdb, sys; held = lmdb.open(sys.argv[1], readonly=True); print(flush=True); sys.stdin.read()"
    command = [sys.executable, "-c", code, bloated / "state"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as reader:
        assert reader.stdout.readline()
        before = inodes(bloated)
        short_run(bloated)
        assert inodes(bloated) == before


def test_an_old_directory_gets_compressed_rows(tmp_path):
    archives.extract(18, "embedded-stopped", tmp_path)
    with argosy.open(tmp_path) as db:
        db["key"] = b"needle" * 200
    assert b"needle" * 200 not in (tmp_path / FILES[0]).read_bytes()


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize(("others", "overwrites", "warnings"), [(5, 80, 1), (40, 80, 0), (0, 20, 0)])
def test_one_warning_names_the_range_with_much_history(tmp_path, monkeypatch, caplog, others, overwrites, warnings):
    monkeypatch.setattr(history, "WARNED_BYTES_MIN", 4 * MIB)
    for count in overwrites - 1, 1, 0:
        with argosy.open(tmp_path) as db:
            db.batch((f"cold/{number}", bytes(100_000)) for number in range(others if count > 1 else 0))
            for _ in range(count):
                db["hot"] = bytes(100_000)
        if count > 1:
            caplog.clear()
    assert ["in range 1," in text and "retention_seconds" in text for text in caplog.messages] == [True] * warnings


def test_a_child_that_is_forked_during_a_close_keeps_no_lock(bloated, monkeypatch):
    inherited = []

    def create_shared(*arguments):
        inherited.append(create_file(*arguments))
        return os.dup(inherited[-1])  # A fork shares the lock in the same way.

    with argosy.open(bloated):
        monkeypatch.setattr(repair, "create_file", create_shared)
    with open(inherited.pop()), open(bloated / "state/writer.lock") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)


@pytest.mark.parametrize("step", ["_copy_tree", "_use_log_store", "sync_directory"])
def test_ctrl_c_during_a_close_arrives_after_it(bloated, monkeypatch, step):
    original = getattr(compaction, step)

    def interrupted(*arguments):
        monkeypatch.setattr(compaction, step, original)
        signal.raise_signal(signal.SIGINT)
        return original(*arguments)

    handler = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        with pytest.raises(KeyboardInterrupt), argosy.open(bloated) as db:
            db["key"] = "value"
            monkeypatch.setattr(compaction, step, interrupted)
    finally:
        signal.signal(signal.SIGINT, handler)
    assert directory_bytes(bloated) < 3 * MIB
    assert short_run(bloated) == {b"key": b"value"}


def test_other_files_in_the_directory_cause_no_rewrite(tmp_path, monkeypatch):
    short_run(tmp_path)
    (tmp_path / "export.csv").write_bytes(bytes(5 * MIB))
    rewrites = []
    monkeypatch.setattr(compaction, "_install", lambda file, store: rewrites.append(file))
    for number in range(6):
        with argosy.open(tmp_path) as db:
            db["key"] = str(number)
    assert not rewrites


def test_a_close_does_not_expand_many_compressed_rows(bloated, monkeypatch):
    monkeypatch.setattr(compaction, "CLOSE_PLAIN_BYTES_MAX", MIB)
    before = inodes(bloated)
    with argosy.open(bloated) as db:
        db.batch((str(number), bytes(100_000)) for number in range(20))
    assert inodes(bloated) == before


def test_a_large_database_returns_the_log_of_a_bulk_load(tmp_path, monkeypatch):
    monkeypatch.setattr(compaction, "CLOSE_LIVE_BYTES_MAX", 0)
    monkeypatch.setattr(compaction, "BLOATED_LOG_BYTES", 2 * MIB)
    rows = {bytes([number]): Random(number).randbytes(100_000) for number in range(40)}
    with argosy.open(tmp_path) as db:
        db.batch(rows.items())
        before = inodes(tmp_path)
    assert inodes(tmp_path)[0] == before[0]
    assert sum((tmp_path / name).stat().st_size for name in FILES[1:]) < MIB
    assert short_run(tmp_path) == rows


def test_the_warning_names_a_mapping_but_not_its_key(tmp_path, monkeypatch, caplog):
    monkeypatch.setattr(history, "WARNED_BYTES_MIN", MIB)
    for _ in range(2):  # The key is sought among the flushed rows.
        with argosy.open(tmp_path) as db:
            for _ in range(20):
                db.mapping("stock")["pear"] = "x" * 100_000
    assert "in mapping:stock," in caplog.text and "pear" not in caplog.text
