"""Opening and closing an embedded node: restarts, what is in the way, and Ctrl-C meanwhile."""

import signal
import threading

import pytest

import argosy
from argosy.node.base.errors import AddressError, DirectoryError, NodeError
from argosy.node.base.interrupts import DEFAULT_INT_HANDLER
from argosy.runtime.local_node import LocalNode


def test_what_was_written_is_there_after_a_restart(tmp_path):
    for number in range(3):
        with argosy.open(tmp_path / "data") as db:
            assert dict(db.scan()) == {b"%d" % each: b"v" for each in range(number)}
            db[b"%d" % number] = b"v"


def test_a_directory_is_opened_once(tmp_path):
    with argosy.open(tmp_path / "data"), pytest.raises(DirectoryError, match="in use"), argosy.open(tmp_path / "data"):
        pass
    with argosy.open(tmp_path / "data") as db:
        assert db.get("a") is None


def test_a_file_in_the_way_is_told(tmp_path):
    (tmp_path / "data").write_text("")
    with pytest.raises(DirectoryError, match="data"), argosy.open(tmp_path / "data"):
        pass


@pytest.mark.parametrize("wrong", [7, b"a:1", ["a:1"]])
def test_what_is_no_address_is_told(tmp_path, wrong):
    for place in ({"listen": wrong}, {"listen": "127.0.0.1:0", "advertise": wrong}, {"join": wrong}):
        with pytest.raises(AddressError, match="is not an address"), argosy.open(tmp_path / "data", **place):
            pass
    with pytest.raises(AddressError, match="is not an address"), argosy.connect(wrong):
        pass


def test_a_retention_that_is_no_number_is_told(tmp_path):
    with pytest.raises(TypeError, match="a number of seconds, not for '1 h'"):
        argosy.open(tmp_path / "data", retention_seconds="1 h")


def test_a_closed_database_says_so(tmp_path):
    with argosy.open(tmp_path / "data") as db:
        pass
    with pytest.raises(NodeError, match="closed"):
        db.get("a")


@pytest.mark.parametrize("middle", ["_open", "close"])
def test_ctrl_c_waits_until_it_is_open_or_closed(tmp_path, monkeypatch, middle):
    whole = getattr(LocalNode, middle)

    def interrupted(*arguments):
        signal.raise_signal(signal.SIGINT)
        whole(*arguments)

    with monkeypatch.context() as patched, pytest.raises(KeyboardInterrupt):
        patched.setattr(LocalNode, middle, interrupted)
        with argosy.open(tmp_path / "data"):
            pass
        threading.Event().wait(60)
    with argosy.open(tmp_path / "data") as db:
        assert db.get("a") is None
    assert signal.getsignal(signal.SIGINT) is DEFAULT_INT_HANDLER


def test_an_opening_is_entered_once(tmp_path):
    opening = argosy.open(tmp_path / "data")
    with opening:
        pass
    with pytest.raises(RuntimeError, match="entered before"), opening:
        pass


def test_an_address_that_is_none_is_told():
    with pytest.raises(AddressError, match="host:port"), argosy.connect("nowhere"):
        pass


def test_an_embedded_node_may_listen(tmp_path):
    with argosy.open(tmp_path / "data", listen="127.0.0.1:0") as db:
        db["a"] = b"1"
        address = db._runner.engine.transport._listener.address  # the port was chosen by the system
        with argosy.connect(address) as client:
            assert client["a"] == b"1"
            client["b"] = b"2"
        assert db["b"] == b"2"


def test_reads_come_from_the_leader_or_the_nearest(tmp_path):
    with pytest.raises(ValueError, match="'leader' or by the 'nearest'"):
        argosy.open(tmp_path / "data", reads="follower")
    with argosy.open(tmp_path / "data", reads="nearest") as db:
        db["a"] = b"1"
        assert db["a"] == b"1"
        assert db.run(lambda tx: tx["a"]) == b"1"


@pytest.mark.parametrize("place", ["", "10.0.0.1:4480", "argosy://somewhere"])
def test_an_address_is_no_directory(place):
    with pytest.raises(DirectoryError, match=r"argosy.connect takes addresses"):
        argosy.open(place)


def test_who_opens_a_directory_again_is_told_that_it_is_open_here(tmp_path):
    with argosy.open(tmp_path / "data"), pytest.raises(DirectoryError, match="this one; any of its threads"):
        argosy.open(tmp_path / "data").__enter__()
