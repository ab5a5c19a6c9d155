"""The commands that recovery prints, run as printed against real processes with scheduled backups."""

import json
import re
import shlex

import pytest
from click.testing import CliRunner

import argosy
from argosy.bench.harness.cluster import ProcessCluster, wait_for
from argosy.cli import main
from tests.argosy.cli.recover_support import printed_commands


def cli(*words, status=0, typed=None):
    result = CliRunner().invoke(main, list(map(str, words)), input=typed)
    assert status in (None, result.exit_code), result.output
    return result


def wait_for_backup(db, backups):
    """Wait until the schedule has saved all that is written."""
    written = db.put("marker", "")

    def is_saved():
        try:
            return argosy.list_backups(backups)[-1].timestamp >= written
        except argosy.BackupError:
            return False

    wait_for("a scheduled backup", is_saved)


def schedule(backups):
    return "--backup-to", str(backups), "--backup-every", "1s"


@pytest.fixture
def backups(tmp_path):
    return tmp_path / "our backups"


@pytest.fixture
def cluster(tmp_path, backups):
    """Three nodes, of which the first takes the backups and the last has a label."""
    with ProcessCluster(str(tmp_path)) as cluster:
        cluster.add_node(*schedule(backups))
        cluster.wait_healthy(1)
        cluster.add_node()
        cluster.wait_healthy(2)
        cluster.add_node("--label", "disk=cheap")
        cluster.wait_healthy(3)
        yield cluster


@pytest.mark.long
def test_the_advice_of_give_up_brings_back_tables_mappings_and_keys(cluster, backups):
    target = ("--connect", cluster.addresses[0])
    cli("sql", "--dialect", "postgres", "-c", "CREATE DATABASE shop", *target)
    shop = ("sql", "--dialect", "postgres", "--database", "shop", *target, "-c")
    cli(*shop, "CREATE SCHEMA eu")
    cli(*shop, 'CREATE TABLE eu."Order" (k int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, n int UNIQUE)')
    cli(*shop, 'INSERT INTO eu."Order" (n) VALUES (7)')
    selections = [("--prefix", "cold/"), ("--mapping", "people"), ("--database", "shop", "--table", 'eu."Order"')]
    with argosy.connect(cluster.addresses[0], timeout=30) as db:
        db.put("cold/1", "kept")
        db.mapping("people")[1] = "Ada"
        for each in selections:
            cli("placement", "set", *each, "--replicas", 1, "--require", "disk=cheap", "--yes", "--no-wait", *target)
        db.wait_for_placement()
        wait_for_backup(db, backups)
        cluster.kill(3)
        for each in selections:
            cli("placement", "remove", *each, "--yes", *target)
        give_up = ("recover", "give-up", "--lost", 3, *target)
        wait_for("the node to fall silent", lambda: cli(*give_up, "--plan", status=None).exit_code == 0)
        advice = cli(*give_up, "--yes").output
        wait_for_backup(db, backups)
        assert db.get("cold/1") is None

        for words in printed_commands(advice, BACKUPS=backups):
            assert "WARNING" not in cli(*words).output
        assert (db.get("cold/1"), dict(db.mapping("people"))) == (b"kept", {1: "Ada"})
    assert cli(*shop, 'SELECT k FROM eu."Order" WHERE n = 7').output.split()[-1] == "1"

    cluster.restart(3)
    log = wait_for("the node to stop", lambda: re.search("permanently removed.*", cluster.processes[2].output()))[0]
    assert "only copy" in log and "delete" not in log


@pytest.mark.long
def test_the_advice_of_offline_recovery_resumes_the_schedule_and_no_old_backup_holds_garbage(
    cluster, backups, tmp_path
):
    target = ("--connect", cluster.addresses[0])
    with argosy.connect(cluster.addresses[0], timeout=30) as db:
        db.put("key", "kept")
        wait_for_backup(db, backups)
    for slot in (1, 2, 3):
        cluster.kill(slot)
    data = cluster.directory / "n1"
    plan = cli("recover", "plan", "--data", data, "--lost", "2,3", "--output", tmp_path / "our plan.json").output
    (apply,) = printed_commands(plan, DIR=data)
    advice = cli(*apply, typed="2\n").output
    last = argosy.list_backups(backups)[-1]
    cluster.restart(1, *schedule(backups))

    logged = wait_for("the schedule to fail", lambda: re.search("`(argosy backup .*)`", cluster.processes[0].output()))
    holds = json.loads(cli("status", "--json", *target, status=None).stdout)["holds"]
    assert all(each["timestamp"] > last.timestamp for each in holds)
    commands = printed_commands(advice, BACKUPS=backups)
    assert shlex.split(logged[1])[1:] in commands
    for words in commands:
        cli(*words, *target)
    with argosy.connect(cluster.addresses[0], timeout=30) as db:
        assert db.get("key") == b"kept"
        wait_for_backup(db, backups)
