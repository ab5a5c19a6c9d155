"""`argosy placement`, its Python API and the rules in backups, on one node."""

import asyncio
import json
from contextlib import closing

import pytest
from click.testing import CliRunner

import argosy
from argosy import dbapi
from argosy.cli import main


def run(directory, *command, status=0):
    result = CliRunner().invoke(main, [*map(str, command), "--data", str(directory)])
    assert result.exit_code == status, (result.output, result.exception)
    return result.output


def names(db):
    return {each.name for each in db.placement_rules()}


def test_rule_is_planned_confirmed_shown_and_removed(tmp_path):
    change = ("placement", "set", "--prefix=eu/", "--replicas=1")
    with argosy.open(tmp_path, shared=True, locality="region=eu") as db:
        assert "region=us" in run(tmp_path, *change, "--require=region=us", "--yes", status=1)
        assert json.loads(run(tmp_path, *change, "--plan", "--json"))["bytes"] == 0
        assert "nothing was changed" in run(tmp_path, *change, status=3)
        assert not names(db)
        assert "in place" in run(tmp_path, *change, "--require=region=eu", "--yes")
        assert [(each.keys, each.rule_met) for each in db.ranges() if each.rule != "default"] == [
            ((b"eu/", b"eu0"), True)
        ]
        assert "prefix eu/" in run(tmp_path, "ranges")
        assert "region=eu" in run(tmp_path, "placement", "list")
        assert "placement driver" in run(tmp_path, "move", 0, 1)
        run(tmp_path, "placement", "remove", "--prefix=eu/", "--yes")
        assert "no rule" in run(tmp_path, "placement", "remove", "--prefix=eu/", "--yes", status=1)


@pytest.mark.parametrize(
    ("arguments", "error"),
    [
        ({"replicas": 1}, "name one"),
        ({"prefix": "a", "table": "t", "replicas": 1}, "name one"),
        ({"prefix": "a"}, "at least one"),
        ({"prefix": "a", "replicas": 2}, "1, 3"),
        ({"prefix": "a", "replicas": "3"}, "1, 3"),
        ({"prefix": "a", "require": "eu"}, "label"),
        ({"prefix": "a", "require": "zone=a,zone=b"}, "one value"),
        ({"prefix": "a", "prefer_leaders": "eu"}, "not a locality"),
        ({"prefix": "a" * 9_000, "replicas": 1}, "bytes"),
        ({"table": "t", "replicas": 1}, "does not exist"),
        ({"database": "shop", "replicas": 1}, "does not exist"),
    ],
)
def test_bad_rule_is_refused(arguments, error):
    with argosy.open(":memory:") as db, pytest.raises(argosy.BadInput, match=error):
        db.set_placement(**arguments)


def test_async_api():
    async def use():
        async with argosy.open(":memory:") as db:
            plan = await db.set_placement(etcd_prefix="/registry/", replicas=1)
            await db.wait_for_placement(plan.name)
            assert {each.name: each.met for each in await db.placement_rules()}["etcd prefix /registry/"]
            assert (await db.remove_placement(etcd_prefix="/registry/")).name == plan.name

    asyncio.run(use())


@pytest.mark.long
def test_restore_refuses_a_rule_that_it_cannot_meet(tmp_path):
    backups = tmp_path / "backups"
    with argosy.open(tmp_path / "old", locality="region=eu") as db, closing(dbapi.connect(db, autocommit=True)) as sql:
        sql.execute("CREATE TABLE patients (k INTEGER PRIMARY KEY)")
        sql.execute("INSERT INTO patients VALUES (1)")
        db["key"] = "value"
        db.set_placement(table="patients", replicas=1, require="region=eu")
        db.backup(backups, passphrase="a long passphrase")
    assert not any(b"patients" in each.read_bytes() for each in backups.glob("*/*"))
    source = {"source": backups, "passphrase": "a long passphrase"}
    with argosy.open(":memory:") as db:
        with pytest.raises(argosy.BackupError, match=r"argosy\.patients.*region=eu.*--ignore-placement"):
            db.restore(**source)
        assert not list(db.scan()) and db.status().healthy
        db.restore(**source, ignore_placement=True)
        with pytest.raises(argosy.BackupError, match="region=eu"):
            db.restore_copy(table="patients", to="copy", **source)
        db.restore_copy(table="patients", to="copy", **source, ignore_placement=True)
        assert db["key"] == b"value" and not names(db)
