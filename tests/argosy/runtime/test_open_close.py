"""Tests of opening and closing an embedded node: restarts, invalid arguments and Ctrl-C."""

import os
import signal
import threading

import pytest

import argosy
from argosy.node.base.errors import AddressError, DirectoryError, NodeError
from argosy.node.base.interrupts import DEFAULT_INT_HANDLER
from argosy.runtime.local_node import LocalNode


def test_writes_survive_a_restart(tmp_path):
    for number in range(3):
        with argosy.open(tmp_path / "data") as db:
            assert dict(db.scan()) == {b"%d" % each: b"v" for each in range(number)}
            db[b"%d" % number] = b"v"


def test_data_directory_cannot_be_opened_twice(tmp_path):
    with argosy.open(tmp_path / "data"), pytest.raises(DirectoryError, match="in use"), argosy.open(tmp_path / "data"):
        pass
    with argosy.open(tmp_path / "data") as db:
        assert db.get("a") is None


def test_regular_file_as_data_directory_is_rejected(tmp_path):
    (tmp_path / "data").write_text("")
    with pytest.raises(DirectoryError, match="data"), argosy.open(tmp_path / "data"):
        pass


@pytest.mark.parametrize("invalid", [7, b"a:1", ["a:1"]])
def test_address_of_the_wrong_type_is_rejected(tmp_path, invalid):
    for options in ({"listen": invalid}, {"listen": "127.0.0.1:0", "advertise": invalid}, {"join": invalid}):
        with pytest.raises(AddressError, match="is not a valid address"), argosy.open(tmp_path / "data", **options):
            pass
    with pytest.raises(AddressError, match="is not a valid address"), argosy.connect([invalid]):
        pass
    with pytest.raises(AddressError, match="is not a valid address"), argosy.connect(b"a:1"):
        pass


def test_non_numeric_retention_is_rejected(tmp_path):
    with pytest.raises(TypeError, match="retention_seconds must be a number, not '1 h'"):
        argosy.open(tmp_path / "data", retention_seconds="1 h")


def test_closed_database_rejects_reads(tmp_path):
    with argosy.open(tmp_path / "data") as db:
        pass
    with pytest.raises(NodeError, match="closed"):
        db.get("a")


@pytest.mark.parametrize("method", ["_open", "close"])
def test_ctrl_c_is_deferred_during_open_and_close(tmp_path, monkeypatch, method):
    original = getattr(LocalNode, method)

    def interrupted(*arguments):
        signal.raise_signal(signal.SIGINT)
        original(*arguments)

    with monkeypatch.context() as patched, pytest.raises(KeyboardInterrupt):
        patched.setattr(LocalNode, method, interrupted)
        with argosy.open(tmp_path / "data"):
            pass
        threading.Event().wait(60)
    with argosy.open(tmp_path / "data") as db:
        assert db.get("a") is None
    assert signal.getsignal(signal.SIGINT) is DEFAULT_INT_HANDLER


def test_context_manager_can_be_entered_only_once(tmp_path):
    context = argosy.open(tmp_path / "data")
    with context:
        pass
    with pytest.raises(RuntimeError, match="entered only once"), context:
        pass


def test_connect_rejects_an_address_without_a_port():
    with pytest.raises(AddressError, match="host:port"), argosy.connect("nowhere"):
        pass


def test_embedded_node_can_serve_clients(tmp_path):
    with argosy.open(tmp_path / "data", listen="127.0.0.1:0") as db:
        db["a"] = b"1"
        address = db._runner.loop.transport._listener.address  # The operating system chose the port.
        with argosy.connect(address) as client:
            assert client["a"] == b"1"
            client["b"] = b"2"
        assert db["b"] == b"2"


def test_reads_option_accepts_only_leader_or_nearest(tmp_path):
    with pytest.raises(ValueError, match="reads must be 'leader' or 'nearest'"):
        argosy.open(tmp_path / "data", reads="follower")
    with argosy.open(tmp_path / "data", reads="nearest") as db:
        db["a"] = b"1"
        assert db["a"] == b"1"
        assert db.run(lambda tx: tx["a"]) == b"1"


@pytest.mark.parametrize("path", ["", "10.0.0.1:4480", "argosy://somewhere"])
def test_open_rejects_a_network_address(path):
    with pytest.raises(DirectoryError, match=r"use argosy.connect\(...\) for a network address"):
        argosy.open(path)


def test_second_open_in_one_process_suggests_sharing(tmp_path):
    with (
        argosy.open(tmp_path / "data"),
        pytest.raises(DirectoryError, match="this process; share the open database between threads"),
    ):
        argosy.open(tmp_path / "data").__enter__()


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can open the directory of another user")
def test_new_files_belong_to_the_owner_of_the_directory(tmp_path):
    data, restored = tmp_path / "data", tmp_path / "restored"

    def owners(path):
        return {(each.stat().st_uid, each.stat().st_gid) for each in path.rglob("*")}

    for path in data, restored:
        path.mkdir()
        os.chown(path, 1234, 5678)
    with argosy.open(data, shared=True, listen="127.0.0.1:0") as db:
        db["a"] = "1"
        db.backup(tmp_path / "backups")
        assert (data / "node.sock").exists() and owners(data) == {(1234, 5678)}
    argosy.compact(data)
    argosy.restore(tmp_path / "backups", restored)
    assert owners(data) == owners(restored) == {(1234, 5678)}


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can open the directory of another user")
@pytest.mark.parametrize("name", ["lock", "identity.new", "state/lock.mdb", "state"])
def test_root_gives_away_nothing_behind_a_link(tmp_path, name):
    data, outside = tmp_path / "data", tmp_path / "outside"
    for path in data, outside:
        path.mkdir()
    (outside / "file").write_bytes(b"kept")
    os.chown(data, 1234, 5678)
    if name != "state":
        argosy.open(data).close()
    (data / name).unlink(missing_ok=True)
    (data / name).symlink_to(outside if name == "state" else outside / "file")
    os.lchown(data / name, 1234, 5678)
    with pytest.raises(DirectoryError, match=f"{name} is a link"):
        argosy.open(data).close()
    assert (outside / "file").read_bytes() == b"kept"
    assert {each.stat().st_uid for each in outside.iterdir()} == {0}
    for path in outside, outside / "file":
        os.chown(path, 1234, 5678)
    argosy.open(data).close()
