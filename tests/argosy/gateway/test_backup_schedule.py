"""The schedule of backups and their retention, on a clock of the test."""

import shutil
from datetime import timedelta
from unittest.mock import Mock

import pytest

import argosy
from argosy.backup import create
from argosy.gateway.backups import child
from argosy.gateway.backups.scheduler import RETRY_SECONDS, Scheduler
from argosy.gateway.base.config import BackupSchedule
from argosy.ranges.base.keys import SYSTEM_SPACE
from argosy.txn.gc.holds import list_holds

HOUR = 3_600.0


class Site:
    """A database with hourly backups, a new chain every three hours, and four hours of retention."""

    def __init__(self, db, path):
        self.db, self.path, self.log, self.now = db, path, Mock(), 1e9

    def scheduler(self, retain=4 * HOUR):
        return Scheduler(BackupSchedule(str(self.path), HOUR, 3 * HOUR, retain, None), self.log, lambda: self.now)

    def backups(self):
        return [(each.number, each.base is None) for each in argosy.list_backups(self.path)]


@pytest.fixture
def site(tmp_path, monkeypatch):
    with argosy.open(":memory:") as db:
        site = Site(db, tmp_path / "backups")
        monkeypatch.setattr(create, "wall_time", lambda: site.now)
        yield site


def test_one_node_takes_each_backup_and_old_chains_expire_whole(site):
    nodes, oldest = [site.scheduler(), site.scheduler()], []
    for _ in range(11):
        assert [each.step(site.db) for each in nodes] == [HOUR, HOUR]
        assert [each.last_time for each in nodes] == [site.now, site.now]
        oldest.append(site.backups()[0][0])
        site.now += HOUR
        nodes.reverse()
    assert oldest == [1] * 7 + [4] * 3 + [7]
    assert site.backups() == [(7, True), (8, False), (9, False), (10, True), (11, False)]


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("error", [1_000 * HOUR, -1_000 * HOUR])
def test_a_wrong_clock_stops_neither_the_schedule_nor_retention_and_expires_nothing(site, error):
    node = site.scheduler(retain=8 * HOUR)
    start = site.now
    for hour in range(18):
        site.now = start + hour * HOUR + (error if hour in (4, 5) else 0)
        assert node.step(site.db) == HOUR
        numbers = [number for number, _ in site.backups()]
        assert numbers[-1] == hour + 1 and numbers[0] <= max(1, hour - 7)
    assert numbers[0] > 6
    assert node.failures == 1 and "check the clocks" in site.log.error.call_args.args[0]


def test_a_chain_with_a_missing_file_is_replaced(site):
    site.scheduler().step(site.db)
    (site.path / "000001" / "data-1").unlink()
    site.scheduler().step(site.db)
    assert site.backups() == [(1, True), (2, True)]


def test_an_incomplete_backup_does_not_replace_older_ones(site):
    site.db.backup(site.path)
    site.db.backup(site.path, full=True)
    (site.path / "000002" / "data-1").unlink()
    for expected in ([1, 2, 3], [3, 4]):
        site.now += 2 * HOUR
        site.db.backup(site.path, full=True, retain=HOUR)
        assert [number for number, _ in site.backups()] == expected


def test_a_backup_from_before_a_recovery_stops_holding_garbage(site, monkeypatch, tmp_path):
    def holds():
        return site.db.runner.run(list_holds(site.db._core.with_keyspace(SYSTEM_SPACE), 0.0))

    site.scheduler().step(site.db)
    monkeypatch.setattr(site.db._core.router, "cluster", b"recovered" + bytes(7))
    current = site.db.backup(tmp_path / "elsewhere", keep_history=HOUR)
    assert len(holds()) == 2
    site.scheduler().step(site.db)
    assert [each.timestamp for each in holds()] == [current.timestamp]


def test_the_backups_of_another_cluster_are_neither_buried_nor_removed(site):
    with argosy.open(":memory:") as lost:
        lost.backup(site.path)
    site.now += 100 * HOUR
    node = site.scheduler()
    assert [node.step(site.db), node.step(site.db)] == [RETRY_SECONDS, 2 * RETRY_SECONDS]
    assert (node.failures, node.last_time, site.backups()) == (2, 0, [(1, True)])
    assert "is of cluster" in site.log.error.call_args.kwargs["why"]
    site.db.backup(site.path, full=True)
    site.db.backup(site.path, full=True, retain=timedelta(0))
    assert site.backups() == [(1, True), (3, True)]
    assert node.step(site.db) == HOUR


def test_a_cluster_with_a_schedule_can_still_be_restored_into(site, tmp_path):
    with argosy.open(":memory:") as lost:
        lost["key"] = "value"
        lost.backup(tmp_path / "old")
    site.scheduler().step(site.db)
    site.db.restore(tmp_path / "old")
    shutil.rmtree(tmp_path / "old")
    site.now += HOUR
    site.scheduler().step(site.db)
    with argosy.open(":memory:") as db:
        db.restore(site.path)
        assert db["key"] == b"value"


def test_the_backup_process_connects_again_after_each_failure(monkeypatch):
    failures = [argosy.AddressError(""), argosy.Unavailable(""), argosy.InternalError(""), KeyboardInterrupt()]
    connect = Mock(side_effect=failures)
    monkeypatch.setattr(child, "connect_blocking", connect)
    for name in ("os", "signal", "threading", "time", "exit_with_parent"):
        monkeypatch.setattr(child, name, Mock())
    child.main(Mock(log_json=False, store=0), heartbeats=-1)
    assert connect.call_count == len(failures)


def test_a_schedule_without_a_passphrase_does_not_follow_an_encrypted_backup(site):
    site.db.backup(site.path, passphrase="a long passphrase")
    site.scheduler().step(site.db)
    assert site.backups() == [(1, True)]
    assert "--backup-passphrase-file" in site.log.error.call_args.kwargs["why"]


def test_the_advice_for_another_clusters_backups_has_the_passphrase(site, tmp_path):
    (file := tmp_path / "passphrase").write_text("a long passphrase")
    with argosy.open(":memory:") as other:
        other.backup(site.path, passphrase=file.read_text())
    Scheduler(BackupSchedule(str(site.path), HOUR, HOUR, HOUR, str(file)), site.log, lambda: site.now).step(site.db)
    assert f"--full --passphrase-file {file}`" in site.log.error.call_args.kwargs["why"]
