"""Tests of leases in real time: keep-alives between calls, forks, and a database that is reopened."""

import os
import time

import pytest

import argosy
from tests.argosy.runtime.fork_support import exit_code, fork_child
from tests.argosy.runtime.remote_support import address_of

TTL = 3.0  # long enough for a keep-alive to arrive on a busy machine


def wait_until(condition):
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.05)


@pytest.fixture
def node(tmp_path):
    with argosy.open(tmp_path / "node", listen="127.0.0.1:0") as db:
        yield db


def test_keep_alives_go_on_while_the_program_makes_no_call(node, tmp_path):
    with argosy.connect(address_of(node)) as remote, argosy.open(tmp_path / "shared", shared=True) as shared:
        leases = [db.lease(TTL) for db in (node, remote, shared)]
        granted_at = [lease.core.confirmed_at for lease in leases]
        wait_until(lambda: all(each.core.confirmed_at > at + TTL for each, at in zip(leases, granted_at, strict=True)))
        for lease in leases:
            lease.keep_alive()


def test_remaining_falls_while_the_event_loop_stands_still(node):
    with argosy.connect(address_of(node)) as db:
        lease = db.lease(1, keep_alive=False)
        wait_until(lambda: lease.remaining == 0)


def test_a_forked_child_neither_renews_nor_revokes(node):
    reader, writer = os.pipe()
    with argosy.connect(address_of(node)) as db:
        lease = db.lease(TTL)
        db.put("parent", "", lease=lease)

        def child():
            os.close(writer)
            with lease:
                pass
            with db.lease(TTL) as own:
                db.put("child", "", lease=own)
                os.read(reader, 1)

        pid = fork_child(child, status=0)
        try:
            wait_until(lambda: "child" in node)
            assert "parent" in node
            db.close()
            wait_until(lambda: "parent" not in node)
            assert "child" in node
        finally:
            os.close(writer)
            os.close(reader)
            assert exit_code(pid) == 0


def test_a_ttl_runs_while_the_database_is_closed(tmp_path):
    with argosy.open(tmp_path) as db:
        db.put("a", "", ttl=TTL)
    time.sleep(TTL + 0.5)
    with argosy.open(tmp_path) as db:
        assert "a" not in db
