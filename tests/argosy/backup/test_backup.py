"""Backups and restores of embedded databases: chains, points in time, leases, users, and every kind of refusal."""

import os
import shutil
import stat
from contextlib import closing
from datetime import UTC, datetime, timedelta

import pytest
from click.testing import CliRunner

import argosy
from argosy import dbapi
from argosy.backup import merge, restore
from argosy.cli import main
from argosy.ranges.base.keys import SYSTEM_SPACE
from argosy.ranges.base.locality import Locality
from argosy.ranges.placement.protocol.access import ADMIN, AccessRules, GetAccessRules, Grant, SetAccessRules, User
from argosy.ranges.placement.protocol.admin import AdminSplit, GetClusterStatus
from argosy.ranges.placement.protocol.conditions import SetSnapshotRate
from argosy.ranges.placement.protocol.messages import ClusterSettings, SetLeaderPreferences, SetSettings
from argosy.txn.coordinator.intent_resolver import IntentResolver
from argosy.txn.evaluation import export
from argosy.txn.gc.holds import HoldMonitor
from argosy.txn.gc.worker import GcWorker
from tests.argosy.backup.backup_support import ask
from tests.argosy.runtime.remote_support import address_of

pytestmark = pytest.mark.quick


class Interrupt(BaseException):
    pass


def interrupt_at(wanted):
    def progress(stage, done, total):
        if stage == wanted:
            raise Interrupt

    return progress


def hold_limit(db):
    return db.runner.run(HoldMonitor(db._core.with_keyspace(SYSTEM_SPACE), lambda: 1e9).limit())


def restored(source, **options):
    with argosy.open(":memory:") as db:
        db.restore(source, **options)
        return dict(db.scan())


@pytest.fixture
def db():
    with argosy.open(":memory:") as database:
        yield database


@pytest.fixture
def backups(tmp_path):
    return tmp_path / "backups"


def test_a_long_chain_restores_every_backup_and_every_timestamp(db, backups, monkeypatch):
    monkeypatch.setattr(export, "SCAN_ROWS_MAX", 2)  # One key's history then spans several pages.
    monkeypatch.setattr(merge, "FAN_IN", 2)
    first = {b"": b"", b"\x00\xff": bytes(1 << 20), b"gone": b"1", b"z": b"z"}
    db.batch(first.items())
    ask(db, AdminSplit(b"\x10h"))
    full = db.backup(backups)
    versions = [db.put("hot", str(number)) for number in range(7)]
    deleted = db.delete("gone")
    for number in range(5):
        db.backup(backups)
        db.put(f"new{number}", "")
    last = db.backup(backups)
    assert (full.base, last.number, last.base, last.rows) == (None, 7, 6, 1)
    assert argosy.verify_backup(backups) == argosy.list_backups(backups)
    assert restored(backups) == dict(db.scan())
    assert restored(backups, backup=1) == first
    assert restored(backups, at=versions[0]) == first | {b"hot": b"0"}
    assert restored(backups, at=deleted - 1) == first | {b"hot": b"6"}
    for at in (full.timestamp - 1, last.timestamp + 1, full.time - timedelta(seconds=1), datetime.max):
        with pytest.raises(argosy.BackupError, match="covers"):
            argosy.restore(backups, backups.with_name("new"), at=at)
    assert not backups.with_name("new").exists()
    assert {stat.S_IMODE(each.stat().st_mode) for each in (backups, *backups.rglob("*"))} == {0o600, 0o700}


def test_a_restore_keeps_every_key_space_and_drops_locks(db, backups, tmp_path, monkeypatch):
    monkeypatch.setattr(merge, "SORT_BYTES", 1)
    lease, future_space = db.lease(600), db._core.with_keyspace(b"\x70")
    for key in ("attached", "rewritten"):
        db.put(key, "1", lease=lease)
    db.put("attached later", "1")
    db.runner.run(future_space.put(b"key", b"value"))
    db.queue("jobs").put(b"job")
    settings = ClusterSettings(replicas=5, split_bytes=1 << 30)
    ask(db, SetSettings(settings))
    ask(db, SetLeaderPreferences((Locality(zone="a"),)))
    ask(db, SetSnapshotRate(1 << 20))
    users = User("ann", 1, (ADMIN,)), User("bob", 2, (Grant("read", "prefix", b"\xff"),))
    ask(db, SetAccessRules(AccessRules(1, True, users, 2)))
    db.backup(backups)
    db.put("attached later", "2", ttl=600)
    db.put("rewritten", "2")
    with db.lock("lock"):
        last_id, newest = db.next_id(), db.backup(backups)
    argosy.restore(backups, tmp_path / "new", timestamp_gap=10**12)
    with argosy.open(tmp_path / "new") as new:
        assert dict(new.scan()) == {b"attached": b"1", b"attached later": b"2", b"rewritten": b"2"}
        assert len(new.leases()) == 2
        assert new.runner.run(new._core.with_keyspace(b"\x70").scan()) == [(b"key", b"value")]
        assert new.get_versioned("rewritten")[1] > newest.timestamp + (10**12 << 16)
        assert new.next_id() > last_id + 10**12
        assert new.queue("jobs").take(timeout=0).value == b"job"
        with new.lock("lock", timeout=0):
            pass
        status = ask(new, GetClusterStatus())
        assert (status.settings, status.leader_preferences) == (settings, (Locality(zone="a"),))
        assert status.snapshot_rate == 1 << 20
        assert ask(new, GetAccessRules()) == AccessRules(1, True, users, 2)
        with pytest.raises(argosy.BackupError, match="new id"):
            new.backup(backups)
        assert new.backup(backups, full=True).cluster_id != newest.cluster_id


def test_an_incremental_backup_is_refused_below_the_safe_point(db, backups):
    db["a"] = "1"
    full = db.backup(backups, keep_history=600)
    assert hold_limit(db) == full.timestamp
    db.backup(backups)
    assert hold_limit(db) > db.delete("a"), "the next backup ends the hold"
    db.runner.run(GcWorker(db.router, IntentResolver(db.router)).collect(db.put("b", "")))
    with pytest.raises(argosy.BackupError, match=r"would miss deletes.*--full.*--retention-seconds"):
        db.backup(backups)
    assert db.backup(backups, full=True).number == 3


def test_an_interrupted_backup_leaves_nothing_and_a_concurrent_one_is_refused(db, backups, tmp_path):
    def progress(*_):
        assert hold_limit(db) < db.put("a", "")
        with pytest.raises(argosy.BackupError, match="another backup"):
            db.backup(backups)
        shutil.copytree(backups, tmp_path / "killed")
        raise Interrupt

    with pytest.raises(Interrupt):
        db.backup(backups, progress=progress)
    assert os.listdir(backups) == ["backup.lock"] and hold_limit(db) > db.put("a", "")
    with pytest.raises(argosy.BackupError, match="interrupted"):
        argosy.verify_backup(tmp_path / "killed")
    assert db.backup(tmp_path / "killed").number == 1
    with pytest.raises(argosy.BackupError, match="no backup"):
        db.backup(tmp_path)


def test_an_interrupted_restore_is_visible_and_can_be_repeated(db, backups, tmp_path, monkeypatch):
    monkeypatch.setattr(restore, "CHUNK_BYTES", 1)
    db.batch([("a", "1"), ("b", "2")])
    db.backup(backups)
    db.backup(backups)
    with argosy.open(":memory:") as target:
        with pytest.raises(Interrupt):
            target.restore(backups, progress=interrupt_at("restoring"))
        assert target.count() == 1 and not ask(target, GetClusterStatus()).healthy
        with pytest.raises(argosy.BackupError, match="unfinished restore"):
            target.backup(tmp_path / "other")
        with pytest.raises(argosy.BackupError, match="unfinished restore"):
            target.restore(backups, backup=1)
        with pytest.raises(argosy.BackupError, match="taken over"):
            target.restore(backups, progress=lambda stage, *_: stage == "restoring" and target.restore(backups))
        assert target.count() == 2 and not ask(target, GetClusterStatus()).restore_marker
        with pytest.raises(argosy.BackupError, match="not empty"):
            target.restore(backups)
    with pytest.raises(Interrupt):
        argosy.restore(backups, tmp_path / "new", progress=interrupt_at("restoring"))
    with pytest.raises(argosy.DirectoryError, match="unfinished restore"):
        argosy.open(tmp_path / "new")
    assert argosy.restore(backups, tmp_path / "new").rows == 2
    with pytest.raises(argosy.BackupError, match="not empty"):
        argosy.restore(backups, tmp_path / "new")
    db.delete_range(prefix="")
    with pytest.raises(argosy.BackupError, match="cluster that was backed up"):
        db.restore(backups)


async def test_the_async_api(backups):
    async with argosy.open(":memory:") as source, argosy.open(":memory:") as target:
        await source.put("a", "1")
        assert (await source.backup(backups)).rows == (await target.restore(backups)).rows == 1
        assert await target.get("a") == b"1"


def test_the_commands(tmp_path, monkeypatch):
    def run(*arguments, status=0):
        result = CliRunner().invoke(main, arguments, catch_exceptions=False)
        assert result.exit_code == status, result.output
        return result.output

    monkeypatch.chdir(tmp_path)
    run("put", "a", "1", "--data", "old")
    assert "backup 1 (full)" in run("backup", "--data", "old", "backups")
    between = datetime.now(UTC) + timedelta(milliseconds=2)
    assert '"kind": "incremental"' in run("backup", "backups", "--data", "old", "--json")
    assert "incremental" in run("backup", "list", "backups")
    assert "intact: 2 backups" in run("backup", "verify", "backups")
    assert "s earlier" in run("restore", "backups", "--data", "new", "--time", between.isoformat())
    assert "not empty" in run("restore", "backups", "--data", "new", status=1)
    for option in ("--keep-settings", "--timestamp-gap=1"):
        assert "only to a full restore" in run(
            "restore", "backups", "--prefix=a", "--to=b", option, "--data=new", status=2
        )
    assert "neither" in run("restore", "backups", "--time", "noon", status=2)
    assert "cannot read" in run("backup", "verify", "missing", status=1)
    assert "compacted new" in run("compact", "--data", "new")
    assert run("get", "a", "--data", "new").strip() == "1"


def test_a_restored_sequence_is_never_behind_its_rows(backups, tmp_path):
    with (
        argosy.open(tmp_path / "old", listen="127.0.0.1:0") as db,
        closing(dbapi.connect(address_of(db))) as connection,
    ):
        connection.execute("CREATE TABLE t (id SERIAL PRIMARY KEY)")
        connection.commit()
        db.backup(backups)
        connection.execute("BEGIN")
        during = db.put("a", "")  # This lies between the start of the transaction and its reservation.
        connection.execute("INSERT INTO t DEFAULT VALUES")
        connection.commit()
        db.backup(backups)
    argosy.restore(backups, tmp_path / "new", at=during)
    with closing(dbapi.connect(str(tmp_path / "new"))) as connection:
        assert connection.execute("SELECT * FROM t").fetchall() == []
