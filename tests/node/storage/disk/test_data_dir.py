"""A data directory belongs to one process, cluster and format version, and its identity is written atomically."""

import os
import subprocess
import sys
import warnings
from dataclasses import replace
from pathlib import Path

import pytest

from argosy.node.base.errors import DirectoryError
from argosy.node.storage.disk import data_dir as data_dir
from argosy.node.storage.disk import space
from argosy.node.storage.disk.data_dir import StoredIdentity, open_data_dir, open_stopped_data_dir
from tests.compat import archives
from tests.node.support.failing_fsync import run_with_failing_fsync, supported

IDENTITY = StoredIdentity(b"c" * 16, 3, 1, b"token", "127.0.0.1:4000", ((1, "127.0.0.1:4001"),))


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "deep" / "node"


def create_data_dir(path: Path, identity: StoredIdentity = IDENTITY) -> None:
    directory = open_data_dir(path)
    directory.write_identity(identity)
    directory.close()


def test_new_directory_is_private_and_has_no_identity(path: Path) -> None:
    directory = open_data_dir(path)
    assert directory.identity is None
    assert path.stat().st_mode & 0o777 == 0o700
    directory.close()


@pytest.mark.parametrize("name", [os.fsdecode(b"caf\xe9"), "a\0b"])
def test_path_that_lmdb_cannot_open_is_rejected(tmp_path: Path, name: str) -> None:
    with pytest.raises(DirectoryError, match="cannot be opened as a data directory"):
        open_data_dir(tmp_path / name)
    assert not list(tmp_path.iterdir())


def test_full_disk_rejects_new_node_but_starts_existing_one(path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    create_data_dir(path)
    monkeypatch.setattr(space, "_measure_disk", lambda _: (1 << 20, 1 << 40))
    open_data_dir(path).close()
    with pytest.raises(
        DirectoryError, match=r"the disk of .*other is almost full \(1\.0 MiB left.*; free space on that disk and start"
    ):
        open_data_dir(path.with_name("other"))


def test_each_open_durably_increments_the_incarnation(path: Path) -> None:
    create_data_dir(path)
    for incarnation in (2, 3):
        directory = open_data_dir(path)
        assert directory.identity == replace(IDENTITY, incarnation=incarnation)
        directory.close()
    assert {each.stat().st_mode & 0o777 for each in path.iterdir()} == {0o600}


def test_second_open_in_the_same_process_is_rejected(path: Path) -> None:
    directory = open_data_dir(path)
    with pytest.raises(DirectoryError, match=f"in use by process {os.getpid()}"):
        open_data_dir(path)
    directory.close()
    open_data_dir(path).close()


def test_lock_excludes_other_processes_until_its_owner_dies(path: Path) -> None:
    script = (
        "import sys; from argosy.node.storage.disk.data_dir import open_data_dir; open_data_dir(sys.argv[1]); "
        "print(1, flush=True); sys.stdin.read()"
    )
    command = [sys.executable, "-c", script, str(path)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as child:
        assert child.stdout is not None
        child.stdout.readline()
        with pytest.raises(DirectoryError, match=f"in use by process {child.pid}"):
            open_data_dir(path)
        child.kill()
        child.wait()
        open_data_dir(path).close()


def test_forked_child_does_not_hold_the_lock(path: Path) -> None:
    directory = open_data_dir(path)
    (exit_read, exit_write), (ready_read, ready_write) = os.pipe(), os.pipe()
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)  # Python warns about forking with threads.
        child = os.fork()
    if child == 0:
        os.write(ready_write, b"!")
        os.close(exit_write)
        os.read(exit_read, 1)
        os._exit(0)
    os.read(ready_read, 1)
    directory.close()
    open_data_dir(path).close()
    for descriptor in (exit_write, exit_read, ready_read, ready_write):
        os.close(descriptor)
    os.waitpid(child, 0)


def test_fork_keeps_file_that_reuses_a_released_lock_descriptor(path: Path) -> None:
    open_data_dir(path).close()
    with pytest.raises(DirectoryError, match="does not belong to a node that has joined") as error:
        open_stopped_data_dir(path)
    with open(path / "lock") as file:
        with warnings.catch_warnings():
            warnings.simplefilter("ignore", DeprecationWarning)  # Python warns about forking with threads.
            child = os.fork()
        if child == 0:
            try:
                os._exit(7 if os.fstat(file.fileno()) else 0)
            except OSError:
                os._exit(1)
        assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 7
    assert error.tb, "the traceback must keep the objects of the failed open alive"


def test_different_cluster_or_node_id_is_rejected(path: Path) -> None:
    create_data_dir(path)
    directory = open_data_dir(path)
    directory.check_cluster(b"c" * 16)
    with pytest.raises(DirectoryError, match="belongs to cluster 6363"):
        directory.check_cluster(b"d" * 16)
    with pytest.raises(DirectoryError, match="belongs to cluster 6363"):
        directory.write_identity(replace(IDENTITY, incarnation=2, cluster=b"d" * 16))
    with pytest.raises(DirectoryError, match="belongs to node 3"):
        directory.write_identity(replace(IDENTITY, incarnation=2, node=4))
    directory.close()


def test_joining_node_stores_cluster_and_node_id_later(path: Path) -> None:
    create_data_dir(path, replace(IDENTITY, cluster=b"", node=0))
    directory = open_data_dir(path)
    directory.write_identity(replace(IDENTITY, incarnation=2))
    directory.close()
    directory = open_data_dir(path)
    assert directory.identity == replace(IDENTITY, incarnation=3)
    directory.close()


@pytest.mark.parametrize(("version", "advice"), [(1, "the version that created it"), (24, "a newer version")])
def test_unsupported_format_version_is_rejected(
    path: Path, monkeypatch: pytest.MonkeyPatch, version: int, advice: str
) -> None:
    with monkeypatch.context() as other:
        other.setattr(data_dir, "FORMAT_VERSION", version)
        other.setattr(data_dir, "EARLIER_FORMATS", {})
        create_data_dir(path, IDENTITY)
    supported_versions = f"{data_dir.FORMAT_VERSION_MIN} to 23"
    message = f"format version {version}, but this version of Argosy supports {supported_versions}: use {advice}"
    with pytest.raises(DirectoryError, match=message):
        open_data_dir(path)
    monkeypatch.setattr(data_dir, "FORMAT_VERSION", version)
    monkeypatch.setattr(data_dir, "FORMAT_VERSION_MIN", version)
    open_data_dir(path).close()


@pytest.mark.parametrize("read_only", [False, True])
def test_old_directory_rises_to_the_floor_only_when_its_upgrade_finishes(tmp_path: Path, read_only: bool) -> None:
    archives.extract(12, "embedded-stopped", tmp_path)
    old, floor = data_dir.stored_identity(tmp_path), data_dir.CLUSTER_VERSIONS.lowest
    directory = open_data_dir(tmp_path, data_dir.open_stopped_data_dir(tmp_path, True) if read_only else None)
    assert data_dir._read_identity(tmp_path)[0] == 12 and directory.identity.cluster_version < floor
    directory.finish_upgrade()
    directory.close()
    assert (directory.identity.cluster_version, directory.identity.promised_version) == (floor, floor)
    assert data_dir._read_identity(tmp_path) == ((12, old) if read_only else (22, directory.identity))


def test_promise_keeps_an_older_release_out_even_if_the_format_is_the_same(path: Path) -> None:
    create_data_dir(path, IDENTITY)
    directory = open_data_dir(path)
    assert directory.save_versions(1, data_dir.CLUSTER_VERSIONS.highest + 1)
    directory.close()
    before = (path / "identity").read_bytes()
    with pytest.raises(DirectoryError, match="can no longer be rolled back"):
        open_data_dir(path)
    assert (path / "identity").read_bytes() == before


@pytest.mark.parametrize(
    ("damage", "message"),
    [
        (lambda original: original[:-1], "is corrupt"),
        (lambda original: original[:-1] + b"?", "is corrupt"),
        (lambda original: b"", "is not an Argosy identity file"),
        (lambda original: b"#!/bin/sh\n", "is not an Argosy identity file"),
        (lambda original: original[:16] + b"\x4b\x9b\x7d\xe3" + b"?" * 4, "is corrupt"),
        (lambda original: original[:16] + b"\0\0\0\0", "is not a valid identity file"),
    ],
)
def test_corrupt_or_invalid_identity_file_is_rejected(path: Path, damage: object, message: str) -> None:
    create_data_dir(path)
    assert callable(damage)
    (path / "identity").write_bytes(damage((path / "identity").read_bytes()))
    with pytest.raises(DirectoryError, match=message):
        open_data_dir(path)
    with pytest.raises(DirectoryError, match=message):  # The first failure released the lock.
        open_data_dir(path)


def test_unrelated_directory_or_file_is_rejected(path: Path) -> None:
    path.mkdir(parents=True)
    (path / "thesis.tex").write_text("years of work")
    with pytest.raises(DirectoryError, match=r"contains 'thesis.tex'"):
        open_data_dir(path)
    with pytest.raises(DirectoryError, match="cannot be opened"):
        open_data_dir(path / "thesis.tex")


@pytest.mark.parametrize("subpath", ["", "deep"])
def test_dangling_symlink_suggests_an_unmounted_disk(tmp_path: Path, subpath: str) -> None:
    (tmp_path / "link").symlink_to(tmp_path / "disk")
    with pytest.raises(
        DirectoryError, match=r"link is a link to .*disk, which does not exist; check that its disk is mounted"
    ):
        open_data_dir(tmp_path / "link" / subpath)


def test_directory_with_only_lost_and_found_is_accepted(path: Path) -> None:
    (path / "lost+found").mkdir(parents=True)
    open_data_dir(path).close()


def test_extra_file_in_existing_directory_is_ignored(path: Path) -> None:
    create_data_dir(path)
    (path / "reserve").write_bytes(bytes(100))
    open_data_dir(path).close()


def test_partial_temporary_identity_file_is_ignored(path: Path) -> None:
    create_data_dir(path)
    (path / "identity.new").write_bytes(b"half of an ident")
    directory = open_data_dir(path)
    assert directory.identity == replace(IDENTITY, incarnation=2)
    directory.close()


@pytest.mark.linux
def test_identity_is_synced_before_and_after_its_rename(path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    directory = open_data_dir(path)
    calls: list[str] = []
    sync, rename = os.fsync, os.replace

    def fsync(descriptor: int) -> None:
        calls.append("sync " + os.readlink(f"/proc/self/fd/{descriptor}").removeprefix(str(path)))
        sync(descriptor)

    def replace_file(source: Path, target: Path) -> None:
        calls.append(f"rename {source.name} {target.name}")
        rename(source, target)

    monkeypatch.setattr(os, "fsync", fsync)
    monkeypatch.setattr(os, "replace", replace_file)
    directory.write_identity(IDENTITY)
    directory.close()
    assert calls == ["sync /identity.new", "rename identity.new identity", "sync "]


@pytest.mark.skipif(not supported, reason="needs seccomp")
def test_failed_identity_sync_is_reported(path: Path) -> None:
    error, identity = run_with_failing_fsync("identity", path)
    assert "Input/output error" in error
    assert identity == "None"
