"""Tests of programs that open a directory briefly and often. Their clock is moved on instead of waited for."""

import os
import random
import shutil
import signal
import subprocess
import sys
import time
from contextlib import closing, contextmanager
from types import SimpleNamespace

import pytest

import argosy
import argosy.dbapi
from argosy.node.base.coroutine import Wait
from argosy.node.storage.state import local_writers
from argosy.node.storage.state.writer_client import WriterClient
from argosy.ranges.placement.protocol.messages import ClusterSettings, SetSettings
from argosy.runtime import housekeeping, local_node
from argosy.txn.gc import collector

HOUR = 3_700
ROWS, VALUE_BYTES = 50, 10_000


@pytest.fixture
def next_run(tmp_path, monkeypatch):
    """Return a function that opens the directory some time after the last run, and after a boot."""
    passed = 0

    @contextmanager
    def run(seconds=HOUR, killed=False, **options):
        nonlocal passed
        passed += seconds
        monkeypatch.setattr(local_node, "wall_time", lambda: time.time() + passed)
        monkeypatch.setattr(local_node, "boot_name", lambda: b"%d" % passed)
        with argosy.open(tmp_path, **options) as db:
            yield db
            if killed:
                db.runner.loop.stop_reason = "killed"

    return run


def file_bytes(path, store):
    return (path / store / "data.mdb").stat().st_size


def rewrite_keys(db):
    db.run(lambda tx: [tx.put(f"page/{number}", os.urandom(VALUE_BYTES)) for number in range(ROWS)])


def add_expiring_keys(db):
    db.run(lambda tx: [tx.put(os.urandom(8), os.urandom(VALUE_BYTES), ttl=60) for _ in range(ROWS)])


def replace_table(db):
    with closing(argosy.dbapi.connect(db, autocommit=True)) as connection:
        connection.execute("DROP TABLE IF EXISTS pages")
        connection.execute("CREATE TABLE pages (id INTEGER PRIMARY KEY, body BLOB)")
        connection.executemany("INSERT INTO pages VALUES (?, ?)", [(n, os.urandom(VALUE_BYTES)) for n in range(ROWS)])


@pytest.mark.parametrize("runs", [30, pytest.param(1_000, marks=pytest.mark.long)])
@pytest.mark.parametrize("killed", [False, True])
@pytest.mark.parametrize("work", [rewrite_keys, add_expiring_keys, replace_table])
def test_the_files_level_off(tmp_path, next_run, work, killed, runs):
    for _ in range(runs):
        with next_run(killed=killed) as db:
            work(db)
    assert file_bytes(tmp_path, "state") < 12 * ROWS * VALUE_BYTES
    assert file_bytes(tmp_path, "journal") < 12 * ROWS * VALUE_BYTES


def test_each_run_removes_a_share_of_a_bloated_directory(tmp_path, next_run, monkeypatch):
    with monkeypatch.context() as without_housekeeping:
        without_housekeeping.setattr(local_node.LocalNode, "_catch_up", lambda node, is_shared: None)
        without_housekeeping.setattr(local_writers, "COMMIT_DUE_SECONDS", HOUR)
        for _ in range(20):
            with next_run(0) as db:
                rewrite_keys(db)
                expected = list(db.scan())
    assert file_bytes(tmp_path, "journal") > 10_000_000
    monkeypatch.setattr(local_node, "BLOATED_LOG_BYTES", 1 << 20)
    monkeypatch.setattr(collector, "CATCH_UP_ROWS", 200)
    monkeypatch.setattr(collector.NodeCollector, "run", lambda self: (yield from ()))
    sizes = []
    for _ in range(8):
        with next_run() as db:
            assert list(db.scan()) == expected
            store = db.runner.loop._store
        sizes.append(sum(each.size for each in collector.led_ranges(store)))
    assert sizes[0] > sizes[1] > sizes[2] > 2 * ROWS * VALUE_BYTES > sizes[-1]
    assert file_bytes(tmp_path, "journal") < 1 << 20


@pytest.mark.parametrize(("is_shared", "left"), [(False, 10), (True, 98)])
def test_a_close_waits_while_intents_are_resolved(monkeypatch, is_shared, left):
    store = SimpleNamespace(now=0.0, intents=100)
    monkeypatch.setattr(housekeeping, "_new_intent_count", lambda store: store.intents)
    for _ in housekeeping.finish_commits(store, is_shared):
        store.now += housekeeping.CLOSE_SECONDS_MAX / 2
        store.intents = max(10, store.intents - 1)
    assert store.intents == left


def test_a_run_splits_a_large_range(next_run):
    with next_run() as db:
        rewrite_keys(db)
        db.runner.run(db.router.call_pd(SetSettings(ClusterSettings(split_bytes=300_000)), 10.0))
    with next_run():
        pass
    with next_run(read_only=True) as db:
        assert len(list(collector.led_ranges(db.runner.loop._store))) == 2


@pytest.mark.parametrize("ending", ["closed", "killed", "abandoned"])
def test_an_open_collects_only_if_the_last_run_did_not_finish(next_run, monkeypatch, ending):
    monkeypatch.setattr(housekeeping, "POSTPONED_SECONDS", HOUR)
    for _ in range(2):
        with next_run(0) as db:
            rewrite_keys(db)
    with monkeypatch.context() as patch:
        if ending == "abandoned":
            patch.setattr(housekeeping.Housekeeping, "finish", lambda self: (yield from ()))
        with next_run(killed=ending == "killed") as db:
            db.runner.run(iter(Wait(db.runner.loop._store.hooks.housekeeping.tracker.has_passed)))
    with next_run() as db:
        node_collector = db.runner.loop._store.hooks.housekeeping.collector
        assert (node_collector.removed_rows == 0) == (ending == "closed")
    assert node_collector.removed_rows >= ROWS


@pytest.mark.parametrize("options", [{}, {"shared": True}, {"read_only": True}])
def test_an_open_serves_no_expired_key(next_run, options):
    with next_run(killed=True) as db:
        db.put("short", "", ttl=600)
        db.put("long", "", ttl=2 * HOUR)
        lease = db.lease(600)
        db.put("renewed", "", lease=lease)
        lease.keep_alive()
    with next_run(**options) as db:
        assert list(db.scan()) == [(b"long", b"")]
    with next_run(2 * HOUR, **options) as db:
        assert list(db.scan()) == []


@pytest.mark.parametrize("inline_bytes", [1 << 30, 700_000])
def test_a_writer_process_starts_only_for_much_work(next_run, monkeypatch, inline_bytes):
    starts, start = [], WriterClient._start
    monkeypatch.setattr(WriterClient, "_start", lambda self: starts.append(start(self)))
    monkeypatch.setattr(local_writers, "COMMIT_DUE_SECONDS", HOUR)
    monkeypatch.setattr(local_writers, "INLINE_BYTES_MAX", inline_bytes)
    expected = {b"%03d" % number: os.urandom(VALUE_BYTES) for number in range(300)}
    with next_run() as db:
        for key, value in expected.items():
            db.put(key, value)
    with next_run() as db:
        assert dict(db.scan()) == expected
    assert len(starts) == (inline_bytes < 1 << 30)


@pytest.mark.parametrize("executable", ["/nonexistent/python", shutil.which("false")])
def test_commits_stay_inline_if_the_process_cannot_start(next_run, monkeypatch, caplog, executable):
    monkeypatch.setattr(local_writers, "INLINE_BYTES_MAX", 100_000)
    with next_run() as db:
        monkeypatch.setattr(sys, "executable", executable)
        for _ in range(20):
            rewrite_keys(db)
        expected = list(db.scan())
    monkeypatch.undo()
    with next_run() as db:
        assert list(db.scan()) == expected
    assert "there is no writer process" in caplog.text


CRON_JOB = """
import os, signal, sys, time
import argosy
from argosy.runtime import embedded, local_node

directory, hours, calls_left = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
local_node.wall_time, local_node.boot_name = lambda: time.time() + 3700 * hours, lambda: b"%d" % hours

def count_call(frame, event, argument):
    global calls_left
    calls_left -= "/storage/" in frame.f_code.co_filename
    if not calls_left:
        os.kill(os.getpid(), signal.SIGKILL)

sys.setprofile(count_call)
with argosy.open(directory) as db:
    assert db.lock("nightly").try_acquire()
    assert db.get("cache") is None
    db.put("cache", "fresh", ttl=600)
    queue = db.queue("mail")
    with db.transaction() as tx:
        queue.put(str(hours), tx=tx)
        tx.put(f"queued/{hours}", "")
    for _ in range(queue.count()):
        item = queue.take(timeout=0)
        with db.transaction() as tx:
            assert tx.get(b"sent/" + item.value) is None
            tx.put(b"sent/" + item.value, "")
            item.ack(tx)
print(-calls_left)
"""


@pytest.mark.parametrize("kills", [8, pytest.param(200, marks=pytest.mark.long)])
def test_a_cron_job_survives_kills(tmp_path, kills):
    def run_job(hours, calls):
        command = [sys.executable, "-c", CRON_JOB, tmp_path, str(hours), str(calls)]
        result = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
        assert result.returncode in (0, -signal.SIGKILL), result.stderr
        return result.stdout

    run_job(0, -1)
    calls = int(run_job(1, -1))
    rng = random.Random(1)
    outputs = [run_job(hours, rng.randint(1, calls * 5 // 4)) for hours in range(2, kills + 2)]
    assert "" in outputs and run_job(kills + 2, -1)
    with argosy.open(tmp_path) as db:
        queued, sent = ([key.split(b"/")[1] for key, _ in db.scan(prefix=each)] for each in ("queued/", "sent/"))
        assert queued == sent and len(sent) >= 3
