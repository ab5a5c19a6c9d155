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
from argosy.node.base.coroutine import Sleep, Wait
from argosy.node.drivers import event_loop
from argosy.node.protocol.messages import Refused
from argosy.node.protocol.state_machine import ApplyResult
from argosy.node.storage.state import local_writers
from argosy.node.storage.state.writer_client import WriterClient
from argosy.ranges.base.keys import ETCD_SPACE, USER_SPACE, decode_key
from argosy.ranges.placement.protocol.admin import AdminSplit
from argosy.ranges.placement.protocol.merge import AdminMerge
from argosy.ranges.placement.protocol.messages import ClusterSettings, SetSettings
from argosy.ranges.state.split import FindSizeSplitKey
from argosy.runtime import housekeeping, local_node
from argosy.txn.client.context import MemoryLimits
from argosy.txn.gc import collector, safe_point, survey
from argosy.txn.leases.checkpoints import LeaseClocks
from argosy.txn.leases.client import lease_client
from argosy.txn.leases.naming import ending
from argosy.txn.leases.records import CONVERSION_KEY
from argosy.txn.requests import read
from tests.work import lines_of

HOUR = 3_700
ROWS, VALUE_BYTES = 50, 10_000


@pytest.fixture
def next_run(tmp_path, monkeypatch):
    """Return a function that opens the directory some time after the last run, and by default after a boot."""
    passed = 0

    @contextmanager
    def run(seconds=HOUR, killed=False, boot=b"", **options):
        nonlocal passed
        passed += seconds
        monkeypatch.setattr(local_node, "wall_time", lambda: time.time() + passed)
        monkeypatch.setattr(local_node, "boot_name", lambda: boot or b"%d" % passed)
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


@pytest.mark.long
@pytest.mark.parametrize("runs", [30, pytest.param(1_000, marks=pytest.mark.longest)])
@pytest.mark.parametrize("killed", [False, True])
@pytest.mark.parametrize("work", [rewrite_keys, add_expiring_keys, replace_table])
def test_the_files_level_off(tmp_path, next_run, work, killed, runs):
    for _ in range(runs):
        with next_run(killed=killed) as db:
            work(db)
    assert file_bytes(tmp_path, "state") < 12 * ROWS * VALUE_BYTES
    assert file_bytes(tmp_path, "journal") < 12 * ROWS * VALUE_BYTES


@pytest.mark.long
def test_each_run_removes_a_share_of_a_bloated_directory(tmp_path, next_run, monkeypatch):
    with monkeypatch.context() as without_housekeeping:
        without_housekeeping.setattr(local_node.LocalNode, "_catch_up", lambda node, is_shared: None)
        without_housekeeping.setattr(local_writers, "COMMIT_DUE_SECONDS", HOUR)
        without_housekeeping.setattr(local_node, "shrink_at_close", lambda directory, usage: None)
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
    monkeypatch.setattr(housekeeping, "led_ranges", lambda store: ())
    for _ in housekeeping.finish_commits(store, is_shared):
        store.now += housekeeping.CLOSE_SECONDS_MAX / 2
        store.intents = max(10, store.intents - 1)
    assert store.intents == left


def test_a_close_does_not_wait_for_the_timer_of_a_held_resolution(next_run, monkeypatch):
    monkeypatch.setattr("argosy.txn.coordinator.ending.HOLD_SECONDS", HOUR)
    monkeypatch.setattr("argosy.txn.client.commit.plan.ONE_PHASE_KEYS_MAX", 0)
    monkeypatch.setattr(housekeeping, "CLOSE_SECONDS_MAX", 20.0)
    with next_run() as db, db.transaction() as tx:
        statistics = machines(db)[0].mvcc.statistics
        tx.put("a", "1")
    assert not statistics.new_intent_count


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


def machines(db):
    return list(collector.led_ranges(db.runner.loop._store))


def fill_cache(db, count):
    with db.transaction() as tx:
        for number in range(count):
            tx.put(f"cache/{number:04}", "7", ttl=600)
    return tx.timestamp


@pytest.fixture(params=["ending", "cleanup"])
def deletion(request, monkeypatch):
    """Choose how an open deletes expired keys. No caller may see a difference."""
    monkeypatch.setattr(ending, "DELETED_AT_OPEN_MAX", 0 if request.param == "ending" else 10_000)
    return request.param


@pytest.mark.sampled(every=5)
@pytest.mark.parametrize("commit", ["small", "killed", "large"])
def test_no_reader_sees_a_key_that_the_open_has_deleted(next_run, deletion, commit, tmp_path_factory):
    backups, restored = tmp_path_factory.mktemp("backups"), tmp_path_factory.mktemp("restored")
    with next_run(killed=commit != "small") as db:
        db.runner.run(db.router.call_pd(AdminSplit(USER_SPACE + b"cache/0200"), 10.0))
        db.batch((f"cache/{number:04}+", "live") for number in range(400))
        db.mapping("sessions").put("ada", 1, ttl=600)
        db.lock("nightly", lease=db.lease(600)).acquire()
        db.queue("jobs").put("job")
        db.queue("jobs").take(visibility=600)
        db.backup(backups)
        db._core.limits = MemoryLimits(keys=100 if commit == "large" else 10_000)
        written_at = fill_cache(db, 400)
    for options in {"read_only": True}, {}, {"read_only": True}:
        with next_run(700, **options) as db:
            assert all(bool(each.mvcc.endings) == (deletion == "ending") for each in machines(db))
            assert (db.get("cache/0000"), db.get_versioned("cache/0399"), db.ttl("cache/0001")) == (
                None,
                (None, 0),
                None,
            )
            assert db.count() == len(list(db.scan())) == len(list(db.scan(reverse=True))) == 400
            assert not db.mapping("sessions")
            assert not db.leases()
    with next_run(0, killed=True) as db:
        with db.snapshot(at=written_at) as past:
            assert (past.count(prefix="cache/"), past.get("cache/0000")) == (800, b"7")
        with pytest.raises(argosy.VersionMismatch):
            db.put("cache/0000", "new", if_version=written_at, keep_ttl=True)
        db.put("cache/0000", "new", if_version=0)
        assert (db.add("cache/0001"), db.add("cache/0002", ttl=600)) == (1, 1)
        assert db.lock("nightly").try_acquire()
        assert db.queue("jobs").take(timeout=0).deliveries == 2
        db.runner.run(db.router.call_pd(AdminSplit(USER_SPACE + b"cache/0300"), 10.0))
    with next_run(0) as db:
        assert (len(machines(db)), db.count(), db["cache/0000"]) == (3, 403, b"new")
        db.backup(backups)
    argosy.restore(backups, restored)
    with argosy.open(restored) as db:
        assert db.count() == 403


def test_a_watch_reports_each_deletion_of_an_open_once(next_run, deletion):
    with next_run() as db:
        fill_cache(db, 5)
        written_at = db.put("cache/0004", "7", keep_ttl=True)
    with next_run(700) as db, db.watch(prefix="cache/") as later:
        db.put("cache/0000", "new")
        with db.watch(prefix="cache/", after=written_at, previous=True) as earlier:
            deleted, rewritten = next(earlier), next(earlier)
        assert [(each.value, each.previous) for each in deleted.changes] == [(None, b"7")] * 5
        assert [(each.value, each.previous) for each in rewritten.changes] == [(b"new", None)]
        assert [each.value for each in next(later).changes] == [b"new"]


def test_later_runs_remove_the_rows_and_then_the_ending(next_run, deletion, monkeypatch):
    monkeypatch.setattr(collector, "REMOVED_ROWS_MAX", 1)
    with next_run() as db:
        db.put("cache/0000", "an older, permanent value")
        fill_cache(db, 20)
        db.put("cache/0001", "live")
    for _ in range(4):
        with next_run() as db:
            assert list(db.scan()) == [(b"cache/0001", b"live")]
    with next_run(0, read_only=True) as db:
        (machine,) = machines(db)
        stored = [decode_key(prefix) for prefix, _, _ in machine.mvcc.view.scan(USER_SPACE, ETCD_SPACE)]
        assert (stored, machine.mvcc.endings) == ([USER_SPACE + b"cache/0001", CONVERSION_KEY], ())


@pytest.mark.parametrize("retention_seconds", [0, 100 * HOUR])
def test_compaction_removes_expired_values_after_their_retention(tmp_path, next_run, deletion, retention_seconds):
    with next_run() as db:
        db.runner.run(db.router.call_pd(AdminSplit(USER_SPACE + b"cache/5"), 10.0))
        db.run(lambda tx: [tx.put(f"cache/{number}", "expired secret", ttl=600) for number in range(10)])
        db.put("cache/1", "live")
    with next_run(700) as db:
        assert db.count() == 1
    argosy.compact(tmp_path, retention_seconds=retention_seconds)
    content = b"".join(each.read_bytes() for each in tmp_path.rglob("*") if each.is_file())
    assert (b"expired secret" in content) == bool(retention_seconds)
    with next_run(0) as db:
        assert list(db.scan()) == [(b"cache/1", b"live")]


def test_a_run_that_is_out_of_time_removes_some_ended_keys(next_run, monkeypatch):
    monkeypatch.setattr(ending, "DELETED_AT_OPEN_MAX", 0)
    monkeypatch.setattr(collector, "ENDED_CATCH_UP_SECONDS", 0.0)
    monkeypatch.setattr(survey, "PAGE_BYTES", 20 * survey.ROW_COST_BYTES)
    with next_run() as db:
        fill_cache(db, 100)
    for _ in range(4):
        with next_run() as db:
            assert db.count() == 0
            node_collector = db.runner.loop._store.hooks.housekeeping.collector
    assert 0 < node_collector.removed_rows <= 20


def test_a_range_of_ended_keys_is_split_only_once_it_has_grown(next_run, monkeypatch):
    monkeypatch.setattr(ending, "DELETED_AT_OPEN_MAX", 0)
    with next_run() as db:
        fill_cache(db, 100)
    with next_run() as db:
        assert "have expired" in db.runner.run(db.router.call(USER_SPACE, FindSizeSplitKey(), 60.0)).reply.reason
        rewrite_keys(db)
        assert db.runner.run(db.router.call(USER_SPACE, FindSizeSplitKey(), 60.0)).reply.key


def test_a_range_of_ended_keys_is_split_when_its_history_grows(next_run, monkeypatch):
    monkeypatch.setattr(ending, "DELETED_AT_OPEN_MAX", 0)
    monkeypatch.setattr("argosy.ranges.state.split.UNSPLIT_GROWTH_BYTES_MAX", ROWS * VALUE_BYTES)
    with next_run() as db:
        fill_cache(db, 100)
    with next_run() as db:
        for _ in range(3):
            rewrite_keys(db)
        assert db.runner.run(db.router.call(USER_SPACE, FindSizeSplitKey(), 60.0)).reply.key


@pytest.mark.long
def test_an_open_after_a_kill_removes_few_ended_keys(next_run, monkeypatch):
    monkeypatch.setattr(ending, "DELETED_AT_OPEN_MAX", 0)
    monkeypatch.setattr(collector, "ENDED_ROWS_AT_OPEN", 10)
    monkeypatch.setattr(collector.NodeCollector, "run", lambda self: (yield from ()))
    monkeypatch.setattr(survey, "PAGE_BYTES", 20 * survey.ROW_COST_BYTES)
    with next_run(killed=True) as db:
        fill_cache(db, 100)
    for _ in range(4):
        with next_run(killed=True) as db:
            removed_rows = db.runner.loop._store.hooks.housekeeping.collector.removed_rows
            assert removed_rows <= 40
            db.put("unflushed", "")
    assert removed_rows >= 10
    with monkeypatch.context() as endless_pass:
        endless_pass.setattr(housekeeping, "COLLECTION_SECONDS_MAX", HOUR)
        endless_pass.setattr(housekeeping.SafePointTracker, "_run_pass", lambda self: (yield Sleep(HOUR)))
        with next_run(killed=True) as db:
            assert db.runner.loop._store.hooks.housekeeping.collector.removed_rows >= 10
    for _ in range(12):
        with next_run(killed=True) as db:
            add_expiring_keys(db)
            assert len(machines(db)[0].mvcc.endings) < 8


def test_opens_share_the_search_of_ended_keys_for_intents(next_run, monkeypatch):
    def store_and_stall(*arguments):
        yield from checkpoint(*arguments)
        yield Sleep(HOUR)

    checkpoint = safe_point.SafePointTracker._checkpoint
    monkeypatch.setattr(ending, "DELETED_AT_OPEN_MAX", 0)
    monkeypatch.setattr(collector.NodeCollector, "run", lambda self: (yield from ()))
    with next_run() as db:
        statistics = machines(db)[0].mvcc.statistics
        statistics._base = statistics._base._replace(oldest_intent=1)  # as after a split during a commit
        fill_cache(db, 100)
    with next_run(700, killed=True) as db:
        (ended,) = machines(db)[0].mvcc.endings
    monkeypatch.setattr(housekeeping, "COLLECTION_SECONDS_MAX", HOUR)
    monkeypatch.setattr(read, "INTENT_SCAN_KEYS_MAX", 80)
    monkeypatch.setattr(safe_point, "CHECKPOINT_SECONDS", 0.0)
    monkeypatch.setattr(safe_point.SafePointTracker, "_checkpoint", store_and_stall)
    surveys = []
    for _ in range(20):
        with next_run(killed=True) as db:
            db.put("unflushed", "")
            node_collector = db.runner.loop._store.hooks.housekeeping.collector
        if node_collector.safe_point >= ended.ts:
            break
        surveys.append(node_collector.surveys)
    assert len(surveys) > 2 and not any(surveys)
    assert node_collector.removed_rows >= 200


def test_an_ending_spares_a_later_lease_with_the_same_id(next_run, deletion):
    for key in b"a", b"b", b"a":
        with next_run(700) as db:
            db.put(key, "", lease=db.runner.run(lease_client(db._core).grant(600, False, 7)).id)
            assert list(db.scan()) == [(key, b"")]


def test_the_cleanup_takes_over_from_an_ending_that_has_stopped_halfway(next_run, monkeypatch):
    def apply(command, machine, *header):
        return original(command, machine, *header) if machine.end > CONVERSION_KEY else ApplyResult(Refused("full"))

    original = ending.AddEnding.apply
    monkeypatch.setattr(ending.AddEnding, "apply", apply)
    monkeypatch.setattr(ending, "DELETED_AT_OPEN_MAX", 0)
    monkeypatch.setattr(housekeeping, "led_ranges", lambda store: reversed(list(collector.led_ranges(store))))
    with next_run() as db:
        db.runner.run(db.router.call_pd(AdminSplit(USER_SPACE + b"cache/0005"), 10.0))
        fill_cache(db, 10)
    with next_run(700) as db:
        assert [len(each.mvcc.endings) for each in machines(db)] == [0, 1]
        refusal = db.runner.run(db.router.call_pd(AdminMerge(USER_SPACE + b"cache/0005"), 10.0))
        assert (type(refusal), len(machines(db))) == (Refused, 2)
        assert db.count() == 0


def test_ctrl_c_ends_an_open_that_waits_for_a_cleanup(next_run, monkeypatch):
    def interrupt_and_wait(*_):
        signal.raise_signal(signal.SIGINT)
        yield Sleep(5.0)
        finished.append(True)

    finished = []
    with next_run() as db:
        fill_cache(db, 1)
    handler = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        with monkeypatch.context() as patch:
            patch.setattr(event_loop, "UNINTERRUPTED_SECONDS", 0.0)
            patch.setattr("argosy.txn.leases.reaper.clean_up", interrupt_and_wait)
            with pytest.raises(KeyboardInterrupt), next_run():
                pass
    finally:
        signal.signal(signal.SIGINT, handler)
    assert not finished
    with next_run() as db:
        assert db.count() == 0


@pytest.mark.long
def test_the_work_of_an_open_does_not_grow_with_the_expired_keys(next_run):
    def open_and_get():
        with next_run(700, read_only=True) as db:
            assert db.get("cache/0000") is None

    work = []
    for count in 1_100, 5_000:
        with next_run(0) as db:
            fill_cache(db, count)
        work.append(lines_of(open_and_get))
    assert work[1] < work[0] + 10 * (5_000 - 1_100)


@pytest.mark.long
def test_the_work_of_an_open_does_not_grow_with_the_distant_leases(next_run):
    def open_and_get():
        with next_run(0, read_only=True) as db:
            assert db.get("100") == b""

    work = []
    for hours in range(100, 150), range(150, 450):
        with next_run(0) as db:
            for each in hours:
                db.put(str(each), "", ttl=each * HOUR)
        open_and_get()
        work.append(lines_of(open_and_get))
    assert work[1] < work[0] + 20 * 300
    with next_run(200 * HOUR + 600) as db:
        assert [int(key) for key, _ in db.scan()] == list(range(201, 450))


def test_setting_the_time_ends_no_distant_lease_from_an_earlier_boot(next_run):
    with next_run(0) as db:
        for hours in 10, 20:
            db.put(str(hours), "", ttl=hours * HOUR)
    for seconds in HOUR, 100 * HOUR:
        with next_run(seconds, boot=b"second") as db:
            assert db.count() == 2


def test_a_lease_that_has_lost_time_hides_no_later_date_from_an_open(next_run, monkeypatch):
    for closed, hours in (0, 30), (28, 3):
        with next_run(closed * HOUR, boot=b"first") as db:
            client = lease_client(db._core)
            client._are_dates_ordered = True  # The boot clock has not moved on with the wall clock.
            client._wall_offset = local_node.wall_time() - db.router.now()
            db.put(str(hours), "", ttl=hours * HOUR)
    with next_run(-100 * HOUR):
        pass
    monkeypatch.setattr(LeaseClocks, "seconds_since", lambda clocks, reading: 4 * HOUR)
    with next_run(0) as db:
        assert list(db.scan()) == [(b"30", b"")]


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("clock_error", [-100 * HOUR, 0, 100 * HOUR, 1e10])
def test_a_wrong_date_hides_no_lease_from_an_open(next_run, monkeypatch, clock_error):
    for hours, error in (10, 0), (5, clock_error), (50, clock_error), (60, 0):
        with next_run(0) as db:
            db._core.context.wall_clock = lambda error=error: time.time() + error
            db.put(str(hours), "", ttl=hours * HOUR)
    monkeypatch.setattr(LeaseClocks, "seconds_since", lambda clocks, reading: 20 * HOUR)
    with next_run(0) as db:
        assert [int(key) for key, _ in db.scan()] == [50, 60]


def test_deleting_expired_keys_costs_no_more_than_writing_them():
    with argosy.open(":memory:") as db:
        fill_cache(db, 1)
        db.revoke_lease(db.leases()[0].id)
        writing = lines_of(lambda: fill_cache(db, 1_000))
        deleting = lines_of(lambda: db.revoke_lease(db.leases()[0].id))
        assert db.count() == 0
    assert deleting <= writing


@pytest.mark.sampled(every=2)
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


@pytest.mark.long
@pytest.mark.parametrize("kills", [8, pytest.param(200, marks=pytest.mark.longest)])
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
