"""A data directory that is renamed, replaced or deleted while it is open."""

import os
import shutil

import pytest
from click.testing import CliRunner

import argosy
from argosy.cli import main
from argosy.node.base import pinned_path
from argosy.node.storage.state import local_writers
from tests.argosy.runtime.fork_support import exit_code, fork_child

GONE = "data were deleted or replaced while it was open"


def fingerprint(path):
    return {each.relative_to(path): each.is_file() and each.read_bytes() for each in path.rglob("*")}


def keys_in(path):
    with argosy.open(path) as db:
        return b"".join(key for key, _ in db.scan())


@pytest.fixture
def data(tmp_path):
    with argosy.open(tmp_path / "data") as db:
        db["a"] = "1"
    return tmp_path / "data"


@pytest.fixture
def swap(data, tmp_path):
    """Yield a function that moves `data` to `old`, and puts a copy in its place. That copy must stay untouched."""
    new, old = shutil.copytree(data, tmp_path / "new"), tmp_path / "old"
    before = fingerprint(new)

    def exchange(*_progress, content_only=False):
        if content_only:
            old.mkdir()
            for source, target in (data, old), (new, data):
                for name in os.listdir(source):
                    (source / name).rename(target / name)
        elif not old.exists():
            data.rename(old)
            new.rename(data)
        return old

    yield exchange
    assert old.exists() and fingerprint(data) == before


def test_late_writer_process_follows_a_rename(data, swap, monkeypatch, caplog):
    monkeypatch.chdir(data.parent)
    with argosy.open("data") as db:
        monkeypatch.chdir("/")
        old = swap()
        monkeypatch.setattr(local_writers, "INLINE_BYTES_MAX", 0)
        writer = db.runner.loop._state_store._writer
        while writer._committer is not None and not caplog.records:
            db["b"] = bytes(100_000)
    assert not caplog.records
    assert keys_in(old) == b"ab"


def test_exchanged_content_gets_no_rows(data, swap):
    with argosy.open(data) as db:
        db["b"] = "2"
        old = swap(content_only=True)
        with pytest.raises(argosy.NodeError, match=GONE):
            db["b"] = "3"
        with pytest.raises(argosy.DiskError, match=GONE):
            db.runner.loop._state_store._writer._start()
    assert keys_in(old) == b"ab"


def test_takeover_and_forked_child_follow_a_rename(data, swap):
    with argosy.open(data, shared=True) as owner, argosy.open(data, shared=True) as standby:
        old = swap()
        assert exit_code(fork_child(lambda: standby.put("b", "2"), 0)) == 0
        owner.close()
        standby["c"] = "3"
        with argosy.open(old, shared=True) as newcomer:
            newcomer["d"] = "4"
    assert keys_in(old) == b"abcd"


def test_read_only_database_follows_a_rename(data, swap):
    with argosy.open(data) as db:
        db["a"] = "2"
    with argosy.open(data, read_only=True) as db:
        swap()
        assert db["a"] == b"2"


def test_compaction_follows_a_rename(data, swap):
    info = argosy.compact(data, progress=swap)
    assert info.size_after < info.size_before
    assert keys_in(swap()) == b"a"


def test_restore_follows_a_rename(data, tmp_path):
    target, moved = tmp_path / "target", tmp_path / "moved"
    with argosy.open(data) as db:
        db.backup(tmp_path / "backups")
    argosy.restore(tmp_path / "backups", target, progress=lambda *_: target.exists() and target.rename(moved))
    assert not target.exists() and keys_in(moved) == b"a"


def test_rename_damages_nothing_without_proc(data, swap, monkeypatch):
    monkeypatch.setattr(pinned_path, "DESCRIPTOR_LINKS", "/missing")
    with argosy.open(data) as db:
        old = swap()
        db["b"] = "2"
    assert keys_in(old) == b"ab"


@pytest.mark.sampled(every=5)
@pytest.mark.parametrize("writes", [False, True])
@pytest.mark.parametrize("options", [{}, {"shared": True}, {"listen": "127.0.0.1:0"}], ids=str)
def test_deleted_directory_refuses_writes_and_closes(data, options, writes):
    with argosy.open(data, **options) as db:
        db.put("b", "2", ttl=60)
        shutil.rmtree(data)
        for _ in range(2 * writes):
            with pytest.raises(argosy.NodeError, match=GONE):
                db["c"] = "3"
    assert not data.exists()


@pytest.mark.parametrize("shared", [False, True])
async def test_async_database_closes_in_a_deleted_directory(data, shared):
    async with argosy.open(data, shared=shared) as db:
        await db.lock("job").acquire()  # Closing then has something to write.
        shutil.rmtree(data)
    assert not data.exists()


@pytest.mark.parametrize("shared", [False, True])
async def test_async_write_fails_in_a_deleted_directory(data, shared):
    with pytest.raises(argosy.NodeError, match=GONE):
        async with argosy.open(data, shared=shared) as db:
            shutil.rmtree(data)
            await db.put("b", "2")


@pytest.mark.parametrize("name", ["lock", "identity", "state/lock.mdb", "state/writer.lock", "journal/front"])
def test_errors_show_the_path_of_the_user(data, name):
    (data / name).unlink()
    (data / name).mkdir()
    with pytest.raises(argosy.NodeError) as failure:
        argosy.open(data, listen="127.0.0.1:0")
    assert str(data) in str(failure.value) and "/proc" not in str(failure.value)


@pytest.mark.parametrize("options", [{}, {"shared": True}, {"read_only": True}], ids=str)
@pytest.mark.linux
def test_closing_releases_the_directory(data, options):
    def is_held():
        return any(os.path.realpath(f"/proc/self/fd/{each}") == str(data) for each in os.listdir("/proc/self/fd"))

    with argosy.open(data, **options):
        assert is_held()
    assert not is_held()


def test_directories_with_exchanged_state_stores_can_be_salvaged(data, tmp_path):
    """Release 0.5.0 left one state store behind its log, and the other ahead of it."""
    other = shutil.copytree(data, tmp_path / "other")
    for _ in range(3):
        with argosy.open(data) as db:
            db["b"] = "2"
            last_id = db.next_id()
    spare = (data / "state").rename(tmp_path / "spare")
    (other / "state").rename(data / "state")
    spare.rename(other / "state")
    for damaged, keys in (data, b"ac"), (other, b"abc"):
        saved = damaged.with_suffix(".saved")
        result = CliRunner().invoke(main, ["check", f"--data={damaged}", f"--salvage-to={saved}"])
        assert result.exit_code == 1 and "keys may be missing" in result.output
        with argosy.open(saved) as db:
            db["c"] = "3"
            assert db.next_id() > last_id
        assert keys_in(saved) == keys
        with pytest.raises(argosy.DiskError, match="do not match"):
            argosy.open(damaged)
