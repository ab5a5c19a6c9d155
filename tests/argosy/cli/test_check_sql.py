"""Tests of `argosy check --sql`."""

import json

from click.testing import CliRunner

import argosy
from argosy.cli import main
from argosy.sql.postgres.engine import PostgresEngine
from argosy.sql.storage.databases import resolve_database
from tests.sql.support.damage import store_rows
from tests.sql.support.postgres_client import PostgresClient


def check(data, *options):
    return CliRunner().invoke(main, ["check", "--sql", "--data", str(data), *options])


def test_all_databases_are_checked_while_their_node_runs_or_not(tmp_path):
    with argosy.open(tmp_path, shared=True) as database:
        default = PostgresClient(PostgresEngine(database.router), database.runner.run)
        default("CREATE DATABASE shop")
        shop_id = default.wait(resolve_database(default.engine.database, "shop"))
        shop = PostgresClient(PostgresEngine(database.router, shop_id), default.wait)
        shop("CREATE TABLE t (id int PRIMARY KEY, c int UNIQUE); INSERT INTO t VALUES (1, 1)")
        result = check(tmp_path)
        assert (result.exit_code, result.stdout) == (0, "no damage: checked 1 row in 1 table of 3 databases\n")
        store_rows(shop, "t", [(2, 2)], in_indexes=False)
    result = check(tmp_path)
    assert result.exit_code == 1 and "DAMAGED: table t of database shop: index t_c_key lacks" in result.stdout
    finding = {
        "database": "shop",
        "table": "t",
        "kind": "missing_entry",
        "name": "t_c_key",
        "problem": "index t_c_key lacks the entries of rows",
        "advice": 'Run REINDEX TABLE "t".',
        "count": 1,
        "examples": ["(id) = (2)"],
    }
    counts = {"databases": 3, "tables": 1, "indexes": 1, "rows": 2}
    report = json.loads(check(tmp_path, "--json").stdout)
    assert report == {"sound": False, **counts, "damaged": [finding], "unchecked": [], "outdated": []}


def test_wrong_usage_creates_nothing(tmp_path):
    assert "there is no database" in check(tmp_path).output
    assert check(tmp_path, "--salvage-to", str(tmp_path / "new")).exit_code == 2
    assert not list(tmp_path.iterdir())
