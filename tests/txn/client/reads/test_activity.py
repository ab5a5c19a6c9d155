"""The holds of active work, from each kind of connection to `argosy status` (rule F7)."""

import os
from contextlib import closing, nullcontext

import pytest

import argosy
from argosy import dbapi
from argosy.bench.harness.cluster import wait_for
from argosy.bench.harness.processes import free_ports
from argosy.cli.status import print_status
from argosy.cli.support.admin_client import AdminSession
from argosy.txn.client.reads import activity
from argosy.txn.gc import hold_service
from argosy.txn.protocol.holds import ListHolds


@pytest.fixture
def address():
    return f"127.0.0.1:{free_ports(1)[0]}"


@pytest.fixture
def node(tmp_path, monkeypatch, address):
    """Yield a node whose holds are due at once, and last an hour."""
    monkeypatch.setattr(activity, "REPORT_SECONDS", 0.02)
    monkeypatch.setattr(hold_service, "RENEWALS_PER_RETENTION", 10**6)
    with argosy.open(tmp_path / "data", listen=address) as db:
        yield db


def held_timestamps(node):
    return [each.timestamp for each in node.runner.run(node.router.call_pd(ListHolds(), 10.0)).holds]


def repeat_until_held(node, action):
    def probe():
        action()
        return held_timestamps(node)

    return wait_for("a hold", probe, pause=0.005)


@pytest.mark.parametrize("is_remote", [False, True])
def test_buffered_writes_hold_the_snapshot_until_the_commit(node, address, is_remote, capsys):
    with argosy.connect(address) if is_remote else nullcontext(node) as db:
        with db.transaction() as tx:
            tx.get("a")
            assert repeat_until_held(node, lambda: tx.put("a", "1")) == [tx.timestamp]
            print_status(AdminSession(address, None, as_json=False))
            assert f"garbage collection is held back by process {os.getpid()} on " in capsys.readouterr().out
        wait_for("the release", lambda: not held_timestamps(node))


def test_a_load_into_a_new_table_holds_until_the_rollback(node):
    with closing(dbapi.connect(node)) as connection:
        connection.execute("BEGIN")
        connection.execute("CREATE TABLE t (n INTEGER)")
        repeat_until_held(node, lambda: connection.execute("INSERT INTO t VALUES (1)"))
        connection.rollback()
        wait_for("the release", lambda: not held_timestamps(node))


def test_a_join_that_reads_nothing_counts_as_activity(node, monkeypatch):
    notes = []
    monkeypatch.setattr(activity.Activity, "note", lambda self: notes.append(self))
    with closing(dbapi.connect(node)) as connection:
        connection.execute(
            "SELECT count(*) FROM generate_series(1, 300) a, generate_series(1, 300) b WHERE a < b"
        ).fetchall()
    assert len(notes) > 20


@pytest.mark.parametrize("seconds", [-1, float("nan"), "1 d"])
def test_a_bad_limit_is_refused(seconds):
    with pytest.raises((TypeError, ValueError), match="max_hold_seconds must be"):
        argosy.open(":memory:", max_hold_seconds=seconds)
