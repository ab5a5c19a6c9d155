"""`backupN` is a full and an incremental backup in format N. Every release must restore them, so never rewrite one."""

import time
from contextlib import closing
from datetime import datetime

import pytest

import argosy
from argosy import dbapi
from argosy.backup.export import call_pd
from argosy.ranges.placement.protocol.access import GetAccessRules
from argosy.ranges.placement.protocol.admin import GetClusterStatus
from tests.argosy.backup.expiring_keys_support import ttls_in_hours
from tests.compat import dataset8, dataset9, dataset10, dataset11, dataset12, dataset13, dataset14, dataset16
from tests.compat.backups_support import FIXTURE, PASSPHRASE

pytestmark = pytest.mark.quick


def test_format_1_restores(tmp_path):
    argosy.restore(FIXTURE, tmp_path)
    with argosy.open(tmp_path) as db:
        assert dict(db.scan()) == {b"kept": b"1", b"changed": b"2", b"\x00\xff": b""}
    with closing(dbapi.connect(str(tmp_path))) as connection:
        connection.execute("INSERT INTO fruit (name) VALUES ('plum')")
        assert connection.execute("SELECT id FROM fruit WHERE name = 'pear'").fetchall() == [(2,)]
        assert connection.execute("SELECT name FROM names ORDER BY name").fetchall() == [
            ("apple",),
            ("pear",),
            ("plum",),
        ]


def test_format_2_restores(tmp_path):
    argosy.restore(FIXTURE.with_name("backup2"), tmp_path, restart_ttls=True)
    with argosy.open(tmp_path) as db:
        assert dict(db.scan()) == {b"kept": b"1", b"day": b"2", b"year": b"3"}
        assert ttls_in_hours(db) == {b"day": 24, b"year": 365 * 24}


def test_format_2_refuses_the_times_after_a_clock_step_of_unknown_size(tmp_path):
    source = FIXTURE.with_name("backup2_clock_step")  # The clock was set back by 4 s while the database was closed.
    between_backups = datetime.fromisoformat("2026-12-31T18:43:24Z")
    with pytest.raises(argosy.BackupError, match="set back by an unknown amount"):
        argosy.restore(source, tmp_path / "refused", at=between_backups)
    for number, value in ((1, b"before"), (2, b"after")):
        argosy.restore(source, tmp_path / str(number), backup=number)
        with argosy.open(tmp_path / str(number)) as db:
            assert dict(db.scan()) == {b"key": value}


def test_format_3_restores(tmp_path):
    argosy.restore(FIXTURE.with_name("backup3"), tmp_path, passphrase=PASSPHRASE, restart_ttls=True)
    with argosy.open(tmp_path) as db:
        assert dict(db.scan()) == {b"kept": b"1", b"changed": b"2", b"year": b"3"}
        assert ttls_in_hours(db) == {b"year": 365 * 24}


@pytest.mark.parametrize(("name", "passphrase"), [("backup4", None), ("backup4_encrypted", PASSPHRASE)])
def test_format_4_restores(tmp_path, name, passphrase):
    argosy.restore(FIXTURE.with_name(name), tmp_path, passphrase=passphrase, restart_ttls=True)
    with argosy.open(tmp_path) as db:
        assert dict(db.scan()) == {b"permanent": b"1", b"day": b"2", b"week": b"1", b"year": b"3"}
        assert ttls_in_hours(db) == {b"day": 24, b"week": 7 * 24, b"year": 365 * 24}
        assert [(each.name, each.replicas) for each in db.placement_rules()] == [("prefix w", 1), ("table argosy.t", 1)]
        assert {each.rule for each in db.ranges()} == {"default", "prefix w", "table argosy.t"}
        assert db.runner.run(call_pd(db._core, GetClusterStatus())).fixed_pd_voters == 5
        assert db.runner.run(call_pd(db._core, GetAccessRules())).max_age == 60


def test_without_stored_deadlines_a_ttl_counts_from_the_time_of_the_backup(tmp_path, monkeypatch):
    source = FIXTURE.with_name("backup4")
    later = argosy.list_backups(source)[-1].time.timestamp() + 48 * 3_600
    monkeypatch.setattr(time, "time", lambda: later)
    assert argosy.restore(source, tmp_path).expired == 1
    with argosy.open(tmp_path) as db:
        assert ttls_in_hours(db) == {b"week": 5 * 24, b"year": 363 * 24}


def test_format_4_with_deadlines_restores(tmp_path, monkeypatch):
    source = FIXTURE.with_name("backup4_deadlines")  # Its keys were written 10 hours before it.
    later = argosy.list_backups(source)[-1].time.timestamp() + 20 * 3_600
    monkeypatch.setattr(time, "time", lambda: later)
    assert argosy.restore(source, tmp_path).expired == 1
    with argosy.open(tmp_path) as db:
        assert ttls_in_hours(db) == {b"week": 7 * 24 - 30}


def test_copies_come_from_every_format():
    with argosy.open(":memory:") as db:
        assert db.restore_copy(table="fruit", to="fruit", source=FIXTURE).rows == 2
        db.restore_copy(prefix="day", to="2", source=FIXTURE.with_name("backup2"), restart_ttls=True)
        db.restore_copy(prefix="changed", to="3", source=FIXTURE.with_name("backup3"), passphrase=PASSPHRASE)
        assert dict(db.scan()) == {b"2": b"2", b"3": b"2"}
        assert ttls_in_hours(db) == {b"2": 24}


@pytest.mark.extended
def test_etcd_keys_postgres_objects_and_long_keys_survive_a_restore(tmp_path):
    with argosy.open(tmp_path / "source") as db:
        dataset8.write(db)
        dataset9.write(db)
        dataset10.write(db)
        dataset11.write(db)
        dataset12.write(db)
        dataset13.write(db)
        dataset14.write(db)
        dataset16.write(db)
        db.backup(tmp_path / "backup", throttle=False)
    argosy.restore(tmp_path / "backup", tmp_path / "restored")
    with argosy.open(tmp_path / "restored") as db:
        (lease,) = db.leases()
        dataset8.verify(db, lease.id)
        dataset9.verify_and_remove_keys(db)
        dataset10.verify(db)
        dataset11.verify(db)
        dataset12.verify(db)
        dataset13.verify(db)
        dataset14.verify(db)
        dataset16.verify(db)


def test_a_chain_with_the_false_expiries_of_0_6_0_restores(tmp_path):
    """A large transaction replaced eight expiring keys. The odd ones got a TTL again, and pages had four rows."""
    source = FIXTURE.with_name("backup4_false_expiries")
    assert len(argosy.verify_backup(source)) == 2
    argosy.restore(source, tmp_path)
    with argosy.open(tmp_path) as db:
        assert dict(db.scan()) == {b"k%d" % number: b"new" for number in range(0, 8, 2)}
