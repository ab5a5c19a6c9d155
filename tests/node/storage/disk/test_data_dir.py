"""A node's directory: one process, one cluster, one version; its identity is whole at any moment."""

import os
import subprocess
import sys
import warnings
from dataclasses import replace
from pathlib import Path

import pytest

from argosy.node.base.errors import DirectoryError
from argosy.node.storage.disk import data_dir as directory_module
from argosy.node.storage.disk import space
from argosy.node.storage.disk.data_dir import StoredIdentity, open_data_dir, open_stopped_data_dir
from tests.node.support.failing_fsync import run, supported

IDENTITY = StoredIdentity(b"c" * 16, 3, 1, b"token", "127.0.0.1:4000", ((1, "127.0.0.1:4001"),))


@pytest.fixture
def place(tmp_path: Path) -> Path:
    return tmp_path / "deep" / "node"


def made(place: Path, identity: StoredIdentity = IDENTITY) -> None:
    directory = open_data_dir(place)
    directory.write_identity(identity)
    directory.close()


def test_a_fresh_directory_has_no_identity(place: Path) -> None:
    directory = open_data_dir(place)
    assert directory.identity is None
    assert place.stat().st_mode & 0o777 == 0o700
    directory.close()


@pytest.mark.parametrize("name", [os.fsdecode(b"caf\xe9"), "a\0b"])
def test_a_name_that_no_environment_can_have_is_refused(tmp_path: Path, name: str) -> None:
    with pytest.raises(DirectoryError, match="cannot be opened as a node's directory"):
        open_data_dir(tmp_path / name)
    assert not list(tmp_path.iterdir())


def test_no_node_is_made_on_a_full_disk_and_one_that_is_there_starts(
    place: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    made(place)
    monkeypatch.setattr(space, "_measure_disk", lambda _: (1 << 20, 1 << 40))
    open_data_dir(place).close()
    with pytest.raises(
        DirectoryError, match=r"the disk of .*other is almost full \(1\.0 MiB left.*; make room there and start"
    ):
        open_data_dir(place.with_name("other"))


def test_each_opening_is_a_new_life_and_durable_before_it_is_used(place: Path) -> None:
    made(place)
    for life in (2, 3):
        directory = open_data_dir(place)
        assert directory.identity == replace(IDENTITY, incarnation=life)
        directory.close()
    assert {each.stat().st_mode & 0o777 for each in place.iterdir()} == {0o600}


def test_two_openings_in_one_process(place: Path) -> None:
    directory = open_data_dir(place)
    with pytest.raises(DirectoryError, match=f"in use by process {os.getpid()}"):
        open_data_dir(place)
    directory.close()
    open_data_dir(place).close()


def test_two_processes(place: Path) -> None:
    script = (
        "import sys; from argosy.node.storage.disk.data_dir import open_directory; open_directory(sys.argv[1]); "
        "print(1, flush=True); sys.stdin.read()"
    )
    command = [sys.executable, "-c", script, str(place)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as child:
        assert child.stdout is not None
        child.stdout.readline()
        with pytest.raises(DirectoryError, match=f"in use by process {child.pid}"):
            open_data_dir(place)
        child.kill()
        child.wait()
        open_data_dir(place).close()


def test_a_forked_child_does_not_hold_the_lock(place: Path) -> None:
    directory = open_data_dir(place)
    (wait, go), (hears, says) = os.pipe(), os.pipe()
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)  # of forking with threads
        child = os.fork()
    if child == 0:
        os.write(says, b"!")
        os.close(go)
        os.read(wait, 1)
        os._exit(0)
    os.read(hears, 1)
    directory.close()
    open_data_dir(place).close()
    for descriptor in (go, wait, hears, says):
        os.close(descriptor)
    os.waitpid(child, 0)


def test_a_forked_child_keeps_the_file_that_has_the_number_of_a_refused_folders_lock(place: Path) -> None:
    open_data_dir(place).close()
    with pytest.raises(DirectoryError, match="holds no node") as refused:
        open_stopped_data_dir(place)
    with open(place / "lock") as file:
        with warnings.catch_warnings():
            warnings.simplefilter("ignore", DeprecationWarning)  # of forking with threads
            child = os.fork()
        if child == 0:
            try:
                os._exit(7 if os.fstat(file.fileno()) else 0)
            except OSError:
                os._exit(1)
        assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 7
    assert refused.tb, "whoever keeps the error keeps all that was there"


def test_another_cluster(place: Path) -> None:
    made(place)
    directory = open_data_dir(place)
    directory.check_cluster(b"c" * 16)
    with pytest.raises(DirectoryError, match="belongs to cluster 6363"):
        directory.check_cluster(b"d" * 16)
    with pytest.raises(DirectoryError, match="belongs to cluster 6363"):
        directory.write_identity(replace(IDENTITY, incarnation=2, cluster=b"d" * 16))
    with pytest.raises(DirectoryError, match="belongs to node 3"):
        directory.write_identity(replace(IDENTITY, incarnation=2, node=4))
    directory.close()


def test_a_node_that_joins_gets_its_cluster_and_number_later(place: Path) -> None:
    made(place, replace(IDENTITY, cluster=b"", node=0))
    directory = open_data_dir(place)
    directory.write_identity(replace(IDENTITY, incarnation=2))
    directory.close()
    directory = open_data_dir(place)
    assert directory.identity == replace(IDENTITY, incarnation=3)
    directory.close()


@pytest.mark.parametrize(("version", "use"), [(1, "the one that made it"), (7, "a newer one")])
def test_another_version(place: Path, monkeypatch: pytest.MonkeyPatch, version: int, use: str) -> None:
    with monkeypatch.context() as other:
        other.setattr(directory_module, "FORMAT_VERSION", version)
        made(place, IDENTITY)
    with pytest.raises(DirectoryError, match=f"format version {version}; this version of Argosy knows 6: use {use}"):
        open_data_dir(place)
    monkeypatch.setattr(directory_module, "FORMAT_VERSION", version)
    monkeypatch.setattr(directory_module, "FORMAT_VERSION_MIN", version)
    open_data_dir(place).close()


@pytest.mark.parametrize(
    ("spoil", "message"),
    [
        (lambda whole: whole[:-1], "torn"),
        (lambda whole: whole[:-1] + b"?", "torn"),
        (lambda whole: b"", "foreign"),
        (lambda whole: b"#!/bin/sh\n", "foreign"),
        (lambda whole: whole[:16] + b"\x4b\x9b\x7d\xe3" + b"?" * 4, "torn"),
        (lambda whole: whole[:16] + b"\0\0\0\0", "foreign"),
    ],
)
def test_a_torn_or_foreign_identity(place: Path, spoil: object, message: str) -> None:
    made(place)
    assert callable(spoil)
    (place / "identity").write_bytes(spoil((place / "identity").read_bytes()))
    with pytest.raises(DirectoryError, match=message):
        open_data_dir(place)
    with pytest.raises(DirectoryError, match=message):  # and the lock was given back
        open_data_dir(place)


def test_a_folder_that_is_not_a_node_s(place: Path) -> None:
    place.mkdir(parents=True)
    (place / "thesis.tex").write_text("years of work")
    with pytest.raises(DirectoryError, match=r"holds 'thesis.tex'"):
        open_data_dir(place)
    with pytest.raises(DirectoryError, match="cannot be opened"):
        open_data_dir(place / "thesis.tex")


@pytest.mark.parametrize("linked", ["", "deep"])
def test_a_link_whose_disk_is_not_mounted_is_named(tmp_path: Path, linked: str) -> None:
    (tmp_path / "link").symlink_to(tmp_path / "disk")
    with pytest.raises(DirectoryError, match=r"link is a link to .*disk, which is not there: is its disk mounted\?"):
        open_data_dir(tmp_path / "link" / linked)


def test_an_empty_disk_has_a_folder_of_its_own(place: Path) -> None:
    (place / "lost+found").mkdir(parents=True)
    open_data_dir(place).close()


def test_what_else_lies_in_a_node_s_folder_does_no_harm(place: Path) -> None:
    made(place)
    (place / "reserve").write_bytes(bytes(100))
    open_data_dir(place).close()


def test_what_a_kill_left_aside_does_no_harm(place: Path) -> None:
    made(place)
    (place / "identity.new").write_bytes(b"half of an ident")
    directory = open_data_dir(place)
    assert directory.identity == replace(IDENTITY, incarnation=2)
    directory.close()


def test_the_identity_is_written_aside_and_synced_before_it_is_renamed(
    place: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    directory = open_data_dir(place)
    done: list[str] = []
    sync, rename = os.fsync, os.replace

    def fsync(descriptor: int) -> None:
        done.append("sync " + os.readlink(f"/proc/self/fd/{descriptor}").removeprefix(str(place)))
        sync(descriptor)

    def replace_file(source: Path, target: Path) -> None:
        done.append(f"rename {source.name} {target.name}")
        rename(source, target)

    monkeypatch.setattr(os, "fsync", fsync)
    monkeypatch.setattr(os, "replace", replace_file)
    directory.write_identity(IDENTITY)
    directory.close()
    assert done == ["sync /identity.new", "rename identity.new identity", "sync "]


@pytest.mark.skipif(not supported, reason="needs seccomp")
def test_a_disk_that_refuses_is_told(place: Path) -> None:
    refused, identity = run("identity", place)
    assert "Input/output error" in refused
    assert identity == "None"
