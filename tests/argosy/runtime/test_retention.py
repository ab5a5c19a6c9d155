"""Tests of the stored retention period."""

import subprocess
import sys
import time

import pytest

import argosy
from argosy.runtime import local_node
from argosy.runtime.offline import compact
from argosy.txn.gc import safe_point
from tests.compat.cluster import cli

HOUR, DAY = 3_600, 86_400


class Site:
    """A directory whose clock the test moves on."""

    def __init__(self, path, monkeypatch):
        self.path, self.passed = path, 0
        for module in (local_node, compact):
            monkeypatch.setattr(module, "wall_time", lambda: time.time() + self.passed)

    def overwrite(self, **options):
        """Leave an old version, and a sample above it that is a day old."""
        with argosy.open(self.path, **options) as db:
            self.version = db.put("key", "old")
            db.put("key", "new")
        self.passed += DAY
        cli("put", "other", "1", "--data", self.path)
        self.passed += DAY

    def has_history(self):
        with argosy.open(self.path, read_only=True) as db:
            try:
                with db.snapshot(self.version) as past:
                    return past.get("key") == b"old"
            except argosy.HistoryCollected, argosy.Aborted:
                return False


@pytest.fixture
def site(tmp_path, monkeypatch):
    return Site(tmp_path, monkeypatch)


RUNS = {
    "program": lambda path: argosy.open(path).close(),
    "put": lambda path: cli("put", "a", "b", "--data", path),
    "compact": argosy.compact,
}


@pytest.mark.parametrize("run", RUNS)
def test_a_run_without_the_option_applies_the_stored_period(site, run):
    site.overwrite(retention_seconds=7 * DAY)
    RUNS[run](site.path)
    assert site.has_history()
    site.passed += 7 * DAY
    RUNS[run](site.path)
    assert not site.has_history()


@pytest.mark.parametrize("run", ["put", "compact"])
def test_without_a_stored_period_only_programs_collect(site, run):
    site.overwrite()
    RUNS[run](site.path)
    assert site.has_history()
    RUNS["program"](site.path)
    assert not site.has_history()
    assert argosy.compact(site.path).retention_seconds is None


def test_an_option_replaces_the_period_but_that_of_compact_does_not(site):
    site.overwrite(retention_seconds=7 * DAY)
    argosy.compact(site.path, retention_seconds=HOUR)
    assert not site.has_history()
    assert argosy.compact(site.path).retention_seconds == 7 * DAY
    argosy.open(site.path, retention_seconds=HOUR).close()
    assert argosy.compact(site.path).retention_seconds == HOUR


def test_a_shared_open_stores_the_period_although_another_runs_the_node(tmp_path):
    with argosy.open(tmp_path, shared=True):
        argosy.open(tmp_path, shared=True, retention_seconds=7 * DAY).close()
        argosy.open(tmp_path, shared=True).close()
    assert argosy.compact(tmp_path).retention_seconds == 7 * DAY


@pytest.mark.parametrize("seconds", [None, 7 * DAY])
def test_a_restore_brings_back_the_stored_period(tmp_path, seconds):
    with argosy.open(tmp_path / "old", retention_seconds=seconds) as db:
        db.put("key", "value")
    cli("backup", tmp_path / "backups", "--data", tmp_path / "old")
    argosy.restore(tmp_path / "backups", tmp_path / "new")
    assert argosy.compact(tmp_path / "new").retention_seconds == seconds


def test_a_restore_keeps_the_period_that_its_target_was_given(tmp_path):
    with argosy.open(tmp_path / "old", retention_seconds=2 * HOUR) as db:
        db.backup(tmp_path / "backups")
    with argosy.open(tmp_path / "new", retention_seconds=7 * DAY) as db:
        db.restore(tmp_path / "backups")
    assert argosy.compact(tmp_path / "new").retention_seconds == 7 * DAY


@pytest.mark.long
def test_compact_applies_a_period_that_was_stored_just_before_a_crash(tmp_path):
    argosy.open(tmp_path, retention_seconds=HOUR).close()
    program = f"import argosy, os\nwith argosy.open({str(tmp_path)!r}, retention_seconds={DAY}): os._exit(0)"
    subprocess.run([sys.executable, "-c", program], check=True)
    assert argosy.compact(tmp_path).retention_seconds == DAY


def test_commands_that_collect_nothing_keep_few_samples(site, monkeypatch):
    monkeypatch.setattr(safe_point, "SAMPLES_MAX", 4)
    for _ in range(7):
        site.passed += DAY
        cli("put", "a", "b", "--data", site.path)
    with argosy.open(site.path, read_only=True) as db:
        samples = db.runner.run(safe_point.read_samples(db._core.with_keyspace(safe_point.SYSTEM_SPACE)))
    assert 2 < len(samples) <= 4


def test_commands_that_only_read_keep_the_history_beyond_the_stored_period(site):
    site.overwrite(retention_seconds=7 * DAY)
    site.passed += 7 * DAY
    for command in (["get", "key"], ["scan"], ["leases"], ["services"]):
        cli(*command, "--data", site.path)
    assert site.has_history()
