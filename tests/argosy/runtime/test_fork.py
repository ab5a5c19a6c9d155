"""Tests of processes that are forked from a program with an open database."""

import os
import signal
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import lmdb
import pytest

import argosy
from argosy.node.base.scratch import ScratchFile
from argosy.node.storage.state.store import StateStore
from tests.argosy.runtime.fork_support import exit_code, fork_child, fork_from_c, with_each_fork


def kill_if_running(child):
    """Kill the child, and return whether it was still running."""
    running = os.waitpid(child, os.WNOHANG) == (0, 0)
    if running:
        os.kill(child, signal.SIGKILL)
        os.waitpid(child, 0)
    return running


@pytest.mark.sampled(every=2)
@with_each_fork
def test_forked_child_does_not_keep_the_listening_port(tmp_path, fork):
    with argosy.open(tmp_path, listen="127.0.0.1:0") as db:
        address = db.runner.loop.transport._listener.address
        child = fork_child(signal.pause, fork=fork)
    with argosy.open(tmp_path, listen=address) as db:
        db["a"] = b"1"
    assert kill_if_running(child)


def test_close_does_not_wait_for_a_child_forked_during_open(tmp_path, monkeypatch):
    children, await_hello = [], StateStore._await_writer_hello

    def fork_then_await_hello(state):
        children.append(fork_child(signal.pause))
        return await_hello(state)

    monkeypatch.setattr(StateStore, "_await_writer_hello", fork_then_await_hello)
    with argosy.open(tmp_path) as db:
        db["a"] = b"1"
    assert kill_if_running(*children), "closing the database waited for the child to exit"


def test_child_can_open_the_directory_after_its_parent_closes(tmp_path):
    read_end, write_end = os.pipe()

    def open_after_parent_closes():
        os.close(write_end)
        os.read(read_end, 1)
        with argosy.open(tmp_path) as db:
            os._exit(int(db["a"]))

    with argosy.open(tmp_path) as db:
        db["a"] = b"7"
        child = fork_child(open_after_parent_closes)
    os.close(write_end)
    assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 7
    os.close(read_end)


def test_grandchild_does_not_release_resources_a_second_time(tmp_path):
    def fork_grandchild():
        sys.unraisablehook = lambda _: os._exit(1)
        child = fork_child(lambda: os._exit(7))
        os._exit(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))

    with argosy.open(tmp_path):
        child = fork_child(fork_grandchild)
    assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 7


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("shared", [False, True])
@with_each_fork
def test_inherited_client_reconnects_but_its_transactions_fail(tmp_path, shared, fork):
    def use_in_child():
        for inherited in (lambda: tx["other"], lambda: list(rows), lambda: block.__exit__(None, None, None)):
            with pytest.raises(argosy.NodeError, match="belongs to the process from which this one was forked"):
                inherited()
        assert db.runner is not runner and db.router is not router
        db["child"] = repr(db.router.rng())
        assert exit_code(fork_child(lambda: db.put("grandchild", "1"), status=0)) == 0
        db.close()

    with argosy.open(tmp_path, shared=shared, listen="127.0.0.1:0") as node:
        db = node if shared else argosy.connect(node.runner.loop.transport._listener.address)
        db.batch((b"%04d" % number, bytes(1000)) for number in range(3000))
        runner, router, rows = db.runner, db.router, db.scan()
        next(rows)
        with (block := db.transaction()) as tx:
            tx["parent"] = tx.get("missing", "1")
            assert exit_code(fork_child(use_in_child, status=0, fork=fork)) == 0
            draws = {repr(router.rng()).encode() for _ in range(100)}
        assert db["child"] not in draws and db.get_many(["parent", "grandchild"]) == [b"1", b"1"]
        assert len(list(rows)) == 2999 and db.runner is runner
        db.close()


@pytest.mark.long
def test_child_forked_from_a_busy_owner_can_open_the_stores_again(tmp_path):
    def write():
        while not stop.is_set():
            db.batch((b"%04d" % number, bytes(3000)) for number in range(300))
            assert len(list(db.scan())) == 300

    def open_stores():
        """Raise `lmdb.Error` if an inherited environment is still open, which would prevent a takeover."""
        for name in ("state", "journal"):
            lmdb.open(str(tmp_path / name), readonly=True, lock=False)

    stop = threading.Event()
    with argosy.open(tmp_path, shared=True, timeout=60) as db:
        writer = threading.Thread(target=write)
        writer.start()
        statuses = {exit_code(fork_child(open_stores, status=0)) for _ in range(20)}
        stop.set()
        writer.join()
    assert statuses == {0}


def test_any_first_call_notices_a_fork_from_c(tmp_path):
    def expect_refusal(call):
        with pytest.raises(argosy.NodeError, match="forked"):
            call()

    with argosy.open(tmp_path) as db, db.watch("w") as watch, db.lease(600) as lease, db.transaction() as tx:
        mapping, rows, lock = db.mapping("m"), db.scan(), db.lock("l")
        db.put("a", "1", lease=lease)
        reads = lambda: db["a"], lambda: tx["a"], lambda: mapping.get(1), lambda: next(rows), watch.next_batch
        for call in (*reads, lambda: db.put("a", "2"), lease.revoke, lock.acquire):
            assert exit_code(fork_child(partial(expect_refusal, call), 0, fork_from_c)) == 0
        for close in (db.close, watch.close):
            assert exit_code(fork_child(close, 0, fork_from_c)) == 0
        assert db["a"] == b"1"


def test_threads_of_a_child_forked_from_c_share_one_new_connection(tmp_path):
    def add(_):
        barrier.wait()
        db.add("calls")
        return db.runner

    def use_in_threads():
        with ThreadPoolExecutor(barrier.parties) as pool:
            (runner,) = set(pool.map(add, range(barrier.parties)))
        assert runner is not inherited

    barrier = threading.Barrier(4)
    with argosy.open(tmp_path, shared=True) as db:
        inherited = db.runner
        assert exit_code(fork_child(use_in_threads, 0, fork_from_c)) == 0
        assert db["calls"] == b"4"


def test_child_forked_from_c_keeps_the_database_that_it_opens_first(tmp_path):
    def open_another():
        with argosy.open(tmp_path / "child") as db:
            db["a"] = "1"

    with argosy.open(tmp_path / "parent"):
        assert exit_code(fork_child(open_another, 0, fork_from_c)) == 0


def test_child_cannot_touch_the_spilled_writes_of_its_parent():
    def use_file():
        for call in (lambda: file.append(b"child"), lambda: file.read(0, 1)):
            with pytest.raises(argosy.NodeError, match="forked"):
                call()

    file = ScratchFile()
    file.append(b"parent")
    assert exit_code(fork_child(use_file, 0)) == 0
