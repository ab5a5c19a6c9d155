"""Dropped storage stays for old snapshots, and is then cleared without tombstones (rules DR1 to DR5)."""

import pytest

import argosy
from argosy.sql.session.session import SqlEngine
from argosy.sql.storage.key_encoding import DROPPED_PREFIX, index_prefix, prefix_end, row_counter_key, table_prefix
from argosy.sql.storage.unpublished.storage import LoadLimits
from argosy.txn.protocol.drop_markers import counter_key
from tests.sql.support.sync_session import SyncSession, expect_error, open_session

ROWS = 1_100  # A count of this many keys is cached.
KEYS = 2 * ROWS + 1  # the rows, the index entries and the counter


def fill(run, name="t"):
    run(f"CREATE TABLE {name} (k INTEGER PRIMARY KEY, a INTEGER)")
    run(f"CREATE INDEX {name}_a ON {name} (a)")
    run.execute_many(f"INSERT INTO {name} (a) VALUES (?)", [(each - 5 or None,) for each in range(ROWS)])


def stored_keys(run):
    return run.wait(run.engine.database.count(table_prefix(1)))


def markers(run):
    return run.wait(run.engine.database.count(DROPPED_PREFIX, prefix_end(DROPPED_PREFIX)))


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize(
    ("statements", "left"),
    [("DROP TABLE t", 0), ("TRUNCATE t", 0), ("DROP INDEX t_a", ROWS + 2), ("DROP INDEX t_a; DROP TABLE t", 0)],
)
def test_rows_stay_until_the_safe_point_reaches_the_drop(run, statements, left):
    """A table that stays keeps its rows, its counter, and the statistics that the count has sampled."""
    run.collect()
    fill(run)
    run.split_table("t", 2)
    reader = run.new_session()
    reader("BEGIN")
    reader("SELECT * FROM t LIMIT 1")
    for each in statements.split(";"):
        run(each)
    run.collect(reader.session.transaction.start_ts - 1)
    assert stored_keys(run) == KEYS
    assert reader("SELECT count(*) FROM t WHERE a > -9") == [(ROWS - 1,)]
    reader("ROLLBACK")
    run.collect()
    assert (stored_keys(run), markers(run)) == (left, 0)


def test_truncate_aborts_an_open_writer_in_the_last_range(run):
    run("CREATE TABLE t (k INTEGER PRIMARY KEY)")
    run("INSERT INTO t VALUES (1), (2), (3)")
    run.split_table("t", 3)
    run("INSERT INTO t VALUES (4)")
    run("BEGIN")
    run("INSERT INTO t VALUES (5)")
    run.new_session()("TRUNCATE t")
    assert expect_error(run, "COMMIT").state == "40001"


def test_one_pass_clears_several_pages_of_markers(run, monkeypatch):
    monkeypatch.setattr("argosy.txn.gc.dropped_tables.MARKERS_PER_PAGE", 2)
    run("CREATE TABLE t (a INTEGER)")
    for _ in range(5):
        run("INSERT INTO t VALUES (1)")
        run("TRUNCATE t")
    run.collect()
    assert (stored_keys(run), markers(run)) == (0, 0)


def test_an_abandoned_load_is_revoked_and_then_cleared(run, monkeypatch):
    monkeypatch.setattr(run.engine, "load_limits", LoadLimits(spill_bytes=1, inline_bytes=0))
    run("BEGIN")
    run("CREATE TABLE t AS SELECT 1 AS a")
    run.collect()
    assert stored_keys(run) > 0
    run.collect()
    assert (stored_keys(run), markers(run)) == (0, 0)


@pytest.mark.parametrize("storage_id", [16, 255, 256, 1 << 24])
def test_collection_knows_the_key_of_a_counter(storage_id):
    assert counter_key(table_prefix(storage_id)) == row_counter_key(storage_id)
    assert counter_key(index_prefix(storage_id, 2)) is None


def test_backups_restores_and_compaction_leave_dropped_rows_out(tmp_path, monkeypatch):
    monkeypatch.setattr("argosy.txn.evaluation.export.SCAN_ROWS_MAX", 500)
    with argosy.open(tmp_path / "source") as db:
        run = SyncSession(SqlEngine(db.router), db.runner.run)
        fill(run)
        fill(run, "kept")
        first = db.backup(tmp_path / "chain")
        before_drop = db.put("key", "value")
        run("DROP TABLE t")
        assert db.backup(tmp_path / "full").rows == pytest.approx(first.rows - KEYS, abs=5)
        run.collect(db.backup(tmp_path / "chain").timestamp)
        assert markers(run) == 0
        assert db.backup(tmp_path / "chain").rows < 5
        run("DROP TABLE kept")
    for at, tables in ((before_drop, 2), (None, 1)):
        with argosy.open(tmp_path / f"restored-{tables}") as db:
            db.restore(tmp_path / "chain", at=at)
            assert stored_keys(SyncSession(SqlEngine(db.router), db.runner.run)) == tables * KEYS
    argosy.compact(tmp_path / "source", retention_seconds=0)
    with open_session(tmp_path / "source") as run:
        assert stored_keys(run) == 0
