"""A drop marker removes nothing that has an owner (rule DR6)."""

from dataclasses import replace

import pytest

import argosy
from argosy.ranges.base.sql_layout import database_prefix, encode_ids
from argosy.sql.integrity.check import check_databases
from argosy.sql.session.session import SqlEngine
from argosy.sql.storage import key_encoding as keys
from argosy.sql.storage.catalog import all_tables
from argosy.sql.storage.descriptor_encoding import encode_table
from argosy.txn.gc.dropped_tables import DroppedTableCleaner
from tests.compat.dataset8 import connect
from tests.sql.support.sync_session import SyncSession


def session_of(db):
    return SyncSession(SqlEngine(db.router), db.runner.run)


@pytest.fixture
def db():
    """Yield a cluster with descriptors of the oldest and the newest format, in two databases."""
    with argosy.open(":memory:") as database, connect(database, "argosy") as pg:
        session_of(database)("CREATE TABLE old (k INTEGER PRIMARY KEY, a INTEGER UNIQUE)")
        pg("INSERT INTO old VALUES (1, 1)")
        pg("CREATE DATABASE shop")
        with connect(database, "shop") as shop:
            shop("CREATE SCHEMA s; CREATE TABLE s.t (k serial PRIMARY KEY, a int UNIQUE); TRUNCATE s.t")
            shop("INSERT INTO s.t (a) VALUES (1), (2)")
        session_of(database).collect()
        yield database


def stored(db, prefix=b""):
    return dict(db.runner.run(session_of(db).engine.database.scan(prefix, keys.prefix_end(prefix))))


def put(db, key, value):
    db.runner.run(session_of(db).engine.database.put(key, value))


def mark_everything(db):
    """Write a false marker for each table, index, counter and created database, and return their number."""
    prefixes = set(stored(db, keys.COUNTERS_PREFIX))
    for name in ("argosy", "shop"):
        with connect(db, name) as pg:
            (table,) = pg.wait(pg.engine.database.run(all_tables))
            prefixes |= {keys.table_prefix(table.storage_id), *map(table.index_prefix, table.indexes)}
    prefixes.add(database_prefix(pg.engine.database_id))
    for prefix in prefixes:
        put(db, keys.dropped_key(prefix), prefix)
    return len(prefixes)


def check(db):
    engine = session_of(db).engine
    return db.runner.run(check_databases(engine.database, engine.workspace))


@pytest.mark.parametrize("number", [0, 1, 255, 256, 1 << 23, (1 << 63) - 1])
def test_nodes_encode_ids_as_sql_does(number):
    assert encode_ids(number) == keys.encode_value(number)


def test_collection_withdraws_expired_markers(db, caplog):
    before = stored(db)
    markers = mark_everything(db)
    assert [each.kind for each in check(db).damaged] == ["marked_storage"] * 4
    session_of(db).collect()
    assert stored(db) == before
    assert caplog.text.count("marked as dropped but is in use") == markers == 6
    assert "index 't_a_key' of table 's.t' of database 'shop'" in caplog.text


def test_markers_are_withdrawn_and_counted_before_they_expire(db):
    markers = mark_everything(db)
    cleaner = DroppedTableCleaner(session_of(db).engine.database)
    db.runner.run(cleaner.resume())
    assert cleaner.refused_deletions == markers
    assert not stored(db, keys.DROPPED_PREFIX)


def test_purge_of_a_session_keeps_tables_and_databases(db):
    mark_everything(db)
    with connect(db, "argosy") as pg:
        pg("CREATE TABLE other (a int); DROP TABLE other")
    assert check(db).rows == 3


def test_unreadable_descriptor_stops_all_clearing(db, caplog):
    mark_everything(db)
    put(db, keys.table_key("old"), b"damaged")
    before = stored(db)
    session_of(db).collect()
    assert stored(db) == before
    assert "cannot read the SQL catalog" in caplog.text


@pytest.mark.parametrize("is_withdrawn", [False, True])
def test_backup_and_restore_keep_the_rows(db, tmp_path, is_withdrawn):
    before = stored(db)
    mark_everything(db)
    timestamp = db.backup(tmp_path).timestamp
    if is_withdrawn:
        session_of(db).collect(timestamp)
        db.backup(tmp_path)
    with argosy.open(":memory:") as restored:
        restored.restore(tmp_path)
        assert stored(restored) == before


def test_check_finds_tables_of_two_databases_in_one_storage(db):
    with connect(db, "shop") as pg:
        (table,) = pg.wait(pg.engine.database.run(all_tables))
    put(db, keys.table_key("twin"), encode_table(replace(table, name="twin", indexes=())))
    (finding,) = check(db).damaged
    assert (finding.kind, finding.examples) == ("shared_rows", ["table twin of database argosy"])
