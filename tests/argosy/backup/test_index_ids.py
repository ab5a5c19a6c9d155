"""The indexes of a table from another cluster never share their storage with later ones."""

from dataclasses import replace

import pytest

import argosy
from argosy.sql.integrity.check import check_databases
from argosy.sql.statements.schema.storage import UNPUBLISHED_INDEX_IDS
from argosy.sql.storage.catalog import all_tables
from argosy.sql.storage.catalog_writes import ID_BYTES, put_table
from argosy.sql.storage.key_encoding import DROPPED_PREFIX, NEXT_ID_KEY, prefix_end
from argosy.sql.storage.unpublished.storage import LoadLimits
from argosy.txn.coordinator.intent_resolver import IntentResolver
from argosy.txn.gc.dropped_tables import DroppedTableCleaner
from argosy.txn.gc.worker import GcWorker
from tests.compat.dataset8 import connect

LIMITS = LoadLimits(inline_index_rows=5)
BUILD = "BEGIN; CREATE INDEX by_b ON t (b); COMMIT"


@pytest.fixture(scope="module")
def backups(tmp_path_factory):
    directory = tmp_path_factory.mktemp("backups")
    with argosy.open(":memory:") as db, connect(db, "argosy") as pg:
        pg.engine.load_limits = LIMITS
        pg("CREATE TABLE t AS SELECT n % 10 AS a, n % 7 AS b FROM generate_series(1, 30) n")
        pg("BEGIN; CREATE INDEX by_a ON t (a); COMMIT")
        db.backup(directory)
    return directory


@pytest.fixture
def db(backups):
    with argosy.open(":memory:") as database:
        database.restore_copy(table="t", to="t", source=backups)
        yield database


@pytest.fixture
def pg(db):
    with connect(db, "argosy") as client:
        client.engine.load_limits = LIMITS
        yield client


def index_ids(pg):
    (table,) = pg.wait(pg.engine.database.run(all_tables))
    return {each.name: each.id for each in table.indexes}


def damage(pg):
    report = pg.wait(check_databases(pg.engine.database, pg.engine.workspace))
    assert not report.unchecked
    return {each.kind for each in report.damaged}


def share_storage(pg):
    """Give two indexes one id, as release 0.4.0 did."""

    def share(transaction):
        (table,) = yield from all_tables(transaction)
        by_a, by_b = table.indexes
        put_table(replace(table, indexes=(by_a, replace(by_b, id=by_a.id))), transaction, pg.engine.rng)

    pg(BUILD)
    pg.wait(pg.engine.database.run(share))
    pg("INSERT INTO t VALUES (1, 2)")


def test_restore_reserves_the_ids_of_its_indexes(pg):
    next_id = int.from_bytes(pg.wait(pg.engine.database.get(NEXT_ID_KEY)))
    assert UNPUBLISHED_INDEX_IDS + next_id > index_ids(pg)["by_a"]


@pytest.mark.parametrize("before", ["SELECT 1", "DROP INDEX by_a", "BEGIN; DROP INDEX by_a"])
def test_new_index_avoids_an_id_that_was_not_reserved(pg, before):
    restored_id = index_ids(pg)["by_a"]
    pg.wait(pg.engine.database.put(NEXT_ID_KEY, (restored_id - UNPUBLISHED_INDEX_IDS).to_bytes(ID_BYTES)))
    pg(before)
    pg(BUILD)
    assert index_ids(pg)["by_b"] > restored_id
    assert not damage(pg)


@pytest.mark.parametrize(
    ("repair", "names"),
    [("REINDEX TABLE t", ["by_a", "by_b"]), ("REINDEX INDEX by_b", ["by_a", "by_b"]), ("DROP INDEX by_b", ["by_a"])],
)
def test_indexes_with_shared_storage_can_be_separated(pg, repair, names):
    share_storage(pg)
    assert "shared_index" in damage(pg)
    pg(repair)
    assert list(index_ids(pg)) == names
    assert not damage(pg)


def test_table_with_shared_storage_can_be_restored(db, pg, tmp_path):
    share_storage(pg)
    db.backup(tmp_path)
    (note,) = db.restore_copy(table="t", to="u", source=tmp_path).notes
    assert "run REINDEX TABLE" in note


def test_chain_of_backups_does_not_mix_a_cleared_index_with_a_later_one(db, pg, tmp_path):
    database = pg.engine.database
    pg.wait(database.put(NEXT_ID_KEY, (index_ids(pg)["by_a"] - UNPUBLISHED_INDEX_IDS).to_bytes(ID_BYTES)))
    db.backup(tmp_path)
    pg("DROP INDEX by_a")
    safe_point = db.backup(tmp_path).timestamp
    assert pg.wait(GcWorker(database.router, IntentResolver(database.router)).advance(safe_point))
    pg.wait(DroppedTableCleaner(database).resume(safe_point))
    assert not pg.wait(database.scan(DROPPED_PREFIX, prefix_end(DROPPED_PREFIX)))
    pg(BUILD)
    db.backup(tmp_path)
    with argosy.open(":memory:") as other, connect(other, "argosy") as restored:
        other.restore_copy(table="t", to="t", source=tmp_path)
        assert not damage(restored)
