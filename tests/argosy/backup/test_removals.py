"""The list of recent drops, what a restore says that it left out, and the swap of a restored database."""

import json
import shlex

import pytest

import argosy
from argosy.backup.selection import timestamp_at
from argosy.sql.storage.login_settings import read_login_settings
from tests.compat.dataset8 import connect
from tests.live.gateway_support import cli

TABLES = ("dropped", "emptied", "converted", "narrowed", "renamed", 's."Odd; $name"')
CHANGES = (
    "DROP TABLE dropped",
    "TRUNCATE emptied",
    "TRUNCATE emptied",
    "ALTER TABLE converted ALTER v TYPE text USING 'lost'",
    "ALTER TABLE narrowed DROP v",
    "ALTER TABLE renamed RENAME TO other",
    "CREATE TEMP TABLE scratch AS SELECT 1",
    "DROP TABLE scratch",
    "DROP SCHEMA s CASCADE",
)


@pytest.fixture
def db(tmp_path):
    with argosy.open(tmp_path / "data", shared=True) as opened:
        yield opened


def test_each_listed_command_restores_the_rows(tmp_path):
    data = tmp_path / "data"
    with argosy.open(data) as db, connect(db, "argosy") as pg:
        pg("CREATE DATABASE draft")
        pg("CREATE DATABASE gone")
        with connect(db, "draft") as draft:
            draft("CREATE SCHEMA s")
            for each in TABLES:
                draft(f"CREATE TABLE {each} (id int PRIMARY KEY, v int); INSERT INTO {each} VALUES (1, 2)")
            for each in CHANGES:
                draft(each)
        pg("ALTER DATABASE draft RENAME TO shop")
        pg("DROP DATABASE gone")
    listed = json.loads(cli("restore", "--list", "--json", "--data", data))
    kinds = ["drop database", "drop table", "drop column", "rewrite", "truncate", "drop table"]
    assert [each["kind"] for each in listed] == kinds and all(each["time"] for each in listed)
    assert cli("restore", "--list", "--table", "dropped", "--data", data).count("argosy restore") == 1
    for each in listed:
        cli(*shlex.split(each["command"])[1:])
    with argosy.open(data) as db, connect(db, "gone"), connect(db, "shop") as shop:
        for each in ("dropped", "emptied_before", "converted_before", "narrowed_before", '"Odd; $name"'):
            assert shop(f"TABLE {each}") == [(1, 2)]


@pytest.mark.long
def test_no_two_listed_commands_have_the_same_target(tmp_path):
    data = tmp_path / "data"
    with argosy.open(data) as db, connect(db, "argosy") as pg:
        for number in range(3):
            for each in (f"CREATE TABLE t AS SELECT {number}", "DROP TABLE t", "CREATE DATABASE t", "DROP DATABASE t"):
                pg(each)
    for each in json.loads(cli("restore", "--list", "--json", "--data", data)):
        cli(*shlex.split(each["command"])[1:])
    with argosy.open(data) as db, connect(db, "argosy") as pg:
        for number, name in enumerate(("t_before1", "t_before", "t")):
            assert pg(f"TABLE {name}") == [(number,)]
            pg(f"DROP DATABASE {name}")


def test_a_restore_names_all_that_a_cascade_has_removed(db):
    with connect(db, "argosy") as pg:
        pg("""
            CREATE FUNCTION new_code() RETURNS text LANGUAGE sql AS 'SELECT 1::text';
            CREATE TABLE t (id serial PRIMARY KEY, code text DEFAULT new_code());
            CREATE FUNCTION label(t) RETURNS int LANGUAGE sql AS 'SELECT 1';
            CREATE TABLE child (id int CONSTRAINT placed_by REFERENCES t, drawn int DEFAULT nextval('t_id_seq'));
            CREATE VIEW codes AS SELECT code FROM t; CREATE VIEW above AS TABLE codes""")
        with db.snapshot() as snapshot:
            before = snapshot.timestamp
        assert db.restore_copy(table="t", to="beside", at=before, allow_empty=True).notes == ()
        pg("DROP TABLE t, beside CASCADE; DROP FUNCTION new_code")
        key, *others = db.restore_copy(table="t", to="t", at=before, allow_empty=True).notes
        for name, note in zip(("drawn", "codes", "above", "label", "new_code"), others, strict=True):
            assert name in note
        pg(key.partition("run: ")[2])
        assert pg.error("INSERT INTO child VALUES (5)").state == "23503"


def test_a_copy_from_a_backup_takes_the_place_of_its_database(db, tmp_path):
    with connect(db, "argosy") as pg:
        pg("CREATE DATABASE shop")
        pg("ALTER DATABASE shop SET argosy.size_limit = '1GB'; ALTER DATABASE shop SET argosy.max_lock_timeout = 5")
        db.backup(tmp_path / "backups")
        with connect(db, "shop") as shop:
            shop("CREATE TABLE mistake ()")
            assert shop.error("ALTER DATABASE shop RENAME TO other").state == "0A000"
        db.restore_copy(database="shop", to="copy", source=tmp_path / "backups", allow_empty=True)
        for names, state in (
            ("copy shop", "42P04"),
            ("copy postgres", "42P04"),
            ("argosy x", "42809"),
            ("x y", "3D000"),
        ):
            assert pg.error("ALTER DATABASE {} RENAME TO {}".format(*names.split())).state == state
        pg("BEGIN; ALTER DATABASE shop RENAME TO broken; ALTER DATABASE copy RENAME TO shop; COMMIT")
        pg("DROP DATABASE broken")
    with connect(db, "shop") as shop:
        assert shop.error("TABLE mistake").state == "42P01"
        login = shop.wait(read_login_settings(shop.engine.database.begin()))
        assert (login.size_limit, login.database_settings) == (1 << 30, (("argosy.max_lock_timeout", "5ms"),))


def test_a_backup_uses_the_first_of_two_equal_times_of_day():
    assert timestamp_at([(10, 11, 1), (12, 15, 2), (16, 17, 3), (9, 10, 4), (13, 15, 5)], 14) == (2, 0)
