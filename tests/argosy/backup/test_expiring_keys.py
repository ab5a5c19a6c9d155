"""The restore of keys with a TTL or a lease."""

import time
from types import SimpleNamespace

import msgspec
import pytest

import argosy
from argosy.backup import leases, manifest, merge
from argosy.backup.repository import Repository
from argosy.bench.harness.cluster import wait_for
from argosy.runtime import local_node
from argosy.txn.leases.records import LeaseRecord, record_range_key
from tests.argosy.backup.expiring_keys_support import HOUR, ttls_in_hours


def restored_ttls(source, **options):
    """Return the TTL of each restored key, or None for a permanent one."""
    with argosy.open(":memory:") as db:
        db.restore(source, **options)
        return dict.fromkeys(dict(db.scan())) | ttls_in_hours(db)


@pytest.fixture
def db():
    with argosy.open(":memory:") as database:
        yield database


def test_every_point_of_a_chain_has_the_ttls_of_that_time(db, tmp_path):
    lease = db.lease(2 * HOUR)
    db.put("year", "", ttl=365 * 24 * HOUR)
    db.put("changed", "", ttl=HOUR)
    db.put("leased", "", lease=lease)
    db.backup(tmp_path)
    db.backup(tmp_path)
    extended = db.put("changed", "", ttl=5 * HOUR)
    lease.revoke()
    permanent = db.put("changed", "")
    db.backup(tmp_path)
    first = {b"year": 365 * 24, b"changed": 1, b"leased": 2}
    assert restored_ttls(tmp_path, backup=1) == restored_ttls(tmp_path, at=extended - 1, restart_ttls=True) == first
    assert restored_ttls(tmp_path, at=extended, restart_ttls=True) == first | {b"changed": 5}
    assert restored_ttls(tmp_path, at=extended) == {b"year": 365 * 24, b"changed": 5}  # The lease has ended since.
    assert restored_ttls(tmp_path, at=permanent - 1) == {b"year": 365 * 24, b"changed": 5}
    assert restored_ttls(tmp_path) == {b"year": 365 * 24, b"changed": None}


def test_restored_key_expires(db, tmp_path):
    db.backup(tmp_path / "backups")
    version = db.put("brief", "", ttl=1)
    db.backup(tmp_path / "backups")
    argosy.restore(tmp_path / "backups", tmp_path / "new", at=version)
    with argosy.open(tmp_path / "new") as new:
        wait_for("the key to expire", lambda: not new.count() and not new.leases())


def test_keys_of_a_lease_stay_together_across_transactions_and_sort_runs(db, tmp_path, monkeypatch):
    monkeypatch.setattr(leases, "TRANSACTION_KEYS", 2)
    monkeypatch.setattr(leases, "CONCURRENCY", 2)
    monkeypatch.setattr(merge, "SORT_BYTES", 500)
    granted = [db.lease(hours * HOUR) for hours in (1, 2, 3)]
    with db.transaction() as tx:
        for number in range(30):
            tx.put(f"key{number}", str(number), lease=granted[number % 3])
    db.backup(tmp_path)
    with argosy.open(":memory:") as new:
        assert new.restore(tmp_path).rows == 30
        assert (list(new.scan()), ttls_in_hours(new), len(new.leases())) == (list(db.scan()), ttls_in_hours(db), 3)


def test_incremental_backup_supplies_the_ttls_that_a_chain_of_format_1_lacks(db, tmp_path, monkeypatch):
    db.put("old", "", ttl=HOUR)
    db.backup(tmp_path)
    old = msgspec.structs.replace(Repository(tmp_path).manifest(1), leases=None)
    with monkeypatch.context() as patch:
        patch.setattr(manifest, "FORMAT_VERSION", 1)
        (tmp_path / "000001" / "manifest").write_bytes(old.encode())
    (tmp_path / "000001" / "leases").unlink()
    assert restored_ttls(tmp_path) == {}
    assert db.backup(tmp_path).base == 1
    assert restored_ttls(tmp_path) == {b"old": 1}


def test_lease_that_awaits_its_cleanup_is_not_live():
    live, expired = LeaseRecord(False, 2_000).pack(), LeaseRecord(True, 2_000).pack()
    key = record_range_key(7)
    records = [(key, 5, live), (key, 40, live), (key, 30, None), (key, 20, expired)]
    term = {7: (2.0, 102.0)}
    assert [leases.live_terms(records, 10, ts, 100.0) for ts in (10, 20, 30, 40)] == [term, {}, {}, term]


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("passphrase", [None, "a long passphrase"])
def test_a_kept_ttl_is_restored_from_any_backup_of_a_chain(tmp_path, passphrase):
    for key, hours in ("full", 2), ("incremental", 5):
        with argosy.open(tmp_path / "source") as db:
            db.add(key, ttl=hours * HOUR)
            db.add(key, ttl=1)
        with argosy.open(tmp_path / "source") as db:  # The rows are on the disk now.
            db.backup(tmp_path / "backups", passphrase=passphrase)
    argosy.restore(tmp_path / "backups", tmp_path / "restored", passphrase=passphrase)
    with argosy.open(tmp_path / "restored") as db:
        assert dict(db.scan()) == {b"full": b"2", b"incremental": b"2"}
        assert ttls_in_hours(db) == {b"full": 2, b"incremental": 5}


def test_a_backup_counts_the_rows_that_its_restore_writes(db, tmp_path):
    db.put("plain", "")
    db.put("brief", "", ttl=HOUR)
    db.put("detached", "", lease=db.lease(HOUR))
    db.put("detached", "")
    db.queue("jobs").put(b"job")
    with db.lock("released"):
        pass
    with db.lock("held"):
        info = db.backup(tmp_path)
    with argosy.open(":memory:") as new:
        assert new.restore(tmp_path).rows == info.rows == argosy.verify_backup(tmp_path)[0].rows


@pytest.fixture
def aged_backup(tmp_path, monkeypatch):
    """Return a backup that is 3 hours old. Its keys were written 10 hours before it."""
    now, real_time = SimpleNamespace(hours=-13), time.time
    monkeypatch.setattr(time, "time", lambda: real_time() + now.hours * 3_600)
    monkeypatch.setattr(local_node, "boot_name", lambda: b"%d" % now.hours)
    with argosy.open(tmp_path / "source") as db:
        db.put("s/ended", "1", ttl=12 * 3_600)
        db.put("s/live", "2", ttl=20 * 3_600)
        db.put("s/leased", "3", lease=db.lease(11 * 3_600, keep_alive=False))
        db.put("s/permanent", "4")
    now.hours = -3
    with argosy.open(tmp_path / "source") as db:
        db.backup(tmp_path / "backup")
    now.hours = 0
    return tmp_path / "backup"


@pytest.mark.parametrize("is_copy", [False, True])
@pytest.mark.parametrize(
    ("restart", "hours"), [(False, {b"s/live": 7}), (True, {b"s/ended": 12, b"s/live": 20, b"s/leased": 11})]
)
def test_restored_keys_keep_their_deadlines(aged_backup, is_copy, restart, hours):
    with argosy.open(":memory:") as db:
        if is_copy:
            info = db.restore_copy(prefix="s/", to="s/", source=aged_backup, restart_ttls=restart)
        else:
            info = db.restore(aged_backup, restart_ttls=restart)
        assert (info.rows, info.expired) == (len(hours) + 1, 3 - len(hours))
        assert dict(db.scan()).keys() == {*hours, b"s/permanent"}
        assert ttls_in_hours(db) == hours


def test_a_copy_of_only_expired_keys_names_the_option(aged_backup):
    with argosy.open(":memory:") as db, pytest.raises(argosy.BadInput, match="--restart-ttls"):
        db.restore_copy(prefix="s/ended", to="s/", source=aged_backup)


def test_a_copy_from_the_history_keeps_deadlines():
    with argosy.open(":memory:") as db:
        lease = db.lease(3_600)
        db.put("s/leased", "1", lease=lease)
        db.put("s/live", "2", ttl=7_200)
        version = db.put("s/permanent", "3")
        lease.revoke()
        db.delete("s/live")
        assert db.restore_copy(prefix="s/", to="a/", at=version).expired == 1
        assert db.restore_copy(prefix="s/", to="b/", at=version, restart_ttls=True).expired == 0
        assert ttls_in_hours(db) == {b"a/live": 2, b"b/live": 2, b"b/leased": 1}
        assert db.count(prefix="a/") == 2


def test_a_large_copy_does_not_lengthen_ttls(monkeypatch):
    monkeypatch.setattr("argosy.backup.copies.keys.COMMIT_SECONDS_PER_KEY", 3_600)
    with argosy.open(":memory:") as db:
        db.put("s/live", "1", ttl=3_600)
        db.put("s/long", "2", ttl=36_000)
        db.restore_copy(prefix="s/", to="a/", at=db.put("s/permanent", "3"))
        assert ttls_in_hours(db) == {b"s/live": 1, b"a/live": 1, b"s/long": 10, b"a/long": 10}
        assert db["a/live"] == b"1"
