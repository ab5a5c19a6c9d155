"""Loads, rewrites and deletes that are larger than a transaction, with the limits lowered."""

from random import Random

import pytest

from argosy.node.base.codec import encode_plain
from argosy.ranges.base.timestamp import TIMESTAMP_MAX
from argosy.sql.storage.key_encoding import LEASES_PREFIX, VERSION_BYTES, VERSION_KEY, prefix_end
from argosy.sql.storage.unpublished.storage import LoadLimits, UnpublishedStorage
from argosy.txn.gc.dropped_tables import LEASE_PREFIX, DroppedTableCleaner
from tests.simulator.checkers.sql_indexes import find_keyspace_error
from tests.sql.support.sync_session import expect_error

ROWS = 300
CREATE = "CREATE TABLE t (k INTEGER PRIMARY KEY, a INTEGER UNIQUE)"


@pytest.fixture(autouse=True)
def small_limits(run, monkeypatch):
    monkeypatch.setattr(run.engine, "load_limits", LoadLimits(5_000, 1_000, 10, 20))
    monkeypatch.setattr("argosy.sql.executor.writes.store.protect_large_write", None)  # None may outgrow the memory.
    monkeypatch.setattr(run.engine.database, "limits", run.engine.database.limits._replace(keys=100))
    monkeypatch.setattr("argosy.sql.session.executemany.LOAD_BATCH_ROWS", 20)
    yield
    assert run.wait(find_keyspace_error(run.engine.database.begin())) == ""


def load(run, rows=ROWS):
    run("BEGIN")
    run(CREATE)
    assert run.execute_many("INSERT INTO t VALUES (?, ?)", ((k, -k) for k in range(rows))) == rows


def leases(run):
    return run.wait(run.engine.database.scan(LEASES_PREFIX, prefix_end(LEASES_PREFIX)))


def stored_keys(run):
    return run.wait(run.engine.database.count(b"\x21"))


def test_load_is_invisible_until_its_commit(run):
    load(run)
    run("CREATE INDEX i ON t (a, k)")
    assert leases(run)
    assert expect_error(run, "INSERT INTO t VALUES (-1, -5)").state == "23505"
    assert run("SELECT count(*), min(a) FROM t") == [(ROWS, 1 - ROWS)]
    assert run.new_session()("SHOW TABLES") == []
    run("COMMIT")
    assert run.verify_indexes("t") == {"t_a_key": ROWS, "i": ROWS}
    assert not leases(run)


def test_rollback_reclaims_the_load(run):
    load(run)
    run("ROLLBACK")
    assert not leases(run)
    run.collect()
    assert stored_keys(run) == 0


def test_garbage_collection_reclaims_a_load_only_when_it_is_too_old_to_commit(run):
    run.collect()
    load(run)
    cleaner = DroppedTableCleaner(run.engine.database)
    for _ in range(2):
        run.wait(cleaner.resume(run.session.transaction.start_ts))
    assert stored_keys(run) > ROWS
    run.wait(cleaner.resume(TIMESTAMP_MAX))
    assert not leases(run)
    assert expect_error(run, "COMMIT").state == "40001"
    run.collect()
    assert stored_keys(run) == 0
    assert LEASE_PREFIX == LEASES_PREFIX


def test_failed_statement_undoes_its_spilled_rows(run):
    load(run)
    assert expect_error(run, "INSERT INTO t SELECT k + 1000, 1 / (290 - k) + 2 * k + 1 FROM t").state == "22012"
    assert run("INSERT INTO t SELECT k + 2000, k + 1 FROM t") == ROWS, "the statement does not see its own rows"
    run("COMMIT")
    assert run("SELECT count(*), count(*) FILTER (WHERE k BETWEEN 1000 AND 1999) FROM t") == [(2 * ROWS, 0)]


@pytest.mark.sampled(every=4)
@pytest.mark.parametrize("seed", range(3))
def test_savepoints_agree_with_a_model(run, seed):
    rng, model, saved = Random(seed), {}, []
    load(run, 0)
    for step in range(120):
        roll, start = rng.random(), rng.randrange(100)
        if roll < 0.5:
            rows = {k: 1_000 * step + k for k in range(start, start + rng.randrange(1, 20))}
            run.execute_many("INSERT INTO t VALUES (?, ?) ON CONFLICT (k) DO UPDATE SET a = excluded.a", rows.items())
            model |= rows
        elif roll < 0.7:
            run("DELETE FROM t WHERE k BETWEEN ? AND ?", (start, start + 15))
            model = {k: a for k, a in model.items() if not start <= k <= start + 15}
        elif roll < 0.85 or not saved:
            run(f"SAVEPOINT s{len(saved)}")
            saved.append(dict(model))
        else:
            del saved[rng.randrange(len(saved)) + 1 :]
            run(f"ROLLBACK TO s{len(saved) - 1}")
            model = dict(saved[-1])
        assert (
            run("SELECT * FROM t WHERE k <= ? ORDER BY k DESC LIMIT 9", (start,))
            == sorted((each for each in model.items() if each[0] <= start), reverse=True)[:9]
        )
    run("COMMIT")
    assert run("SELECT * FROM t") == sorted(model.items())


def test_whole_table_statements_work_at_any_size(run):
    load(run)
    run("COMMIT")
    assert run("CREATE TABLE u AS SELECT * FROM t") == ROWS
    run("ALTER TABLE u ADD PRIMARY KEY (a), ALTER k TYPE TEXT, ADD UNIQUE (k)")
    assert run("SELECT a FROM u WHERE k = '7'") == [(-7,)]
    run("BEGIN")
    assert run("DELETE FROM t") == ROWS
    run("ROLLBACK")
    assert run("DELETE FROM t") == ROWS
    run("TRUNCATE u")
    run.collect()
    assert stored_keys(run) <= 1, "only a counter may be left"


def test_abandoned_index_build_leaves_nothing_for_the_next_one(run):
    load(run)
    run("COMMIT")
    run("BEGIN")
    run("CREATE INDEX i ON t (k, a)")
    run.session.rollback()
    run("CREATE INDEX i ON t (a, k)")
    assert run.verify_indexes("t")["i"] == ROWS


@pytest.mark.parametrize("is_disturbed", [False, True])
def test_new_foreign_key_depends_on_many_parents_through_one_span(run, monkeypatch, is_disturbed):
    monkeypatch.setattr("argosy.sql.statements.alter.constraints.PARENT_READS_MAX", 50)
    load(run)
    run("CREATE TABLE child (k INTEGER PRIMARY KEY)")
    run("INSERT INTO child SELECT k FROM t")
    run("COMMIT")
    run("BEGIN")
    run("ALTER TABLE child ADD FOREIGN KEY (k) REFERENCES t")
    assert len(run.session.state.transaction.state.reads.keys) < 50
    if is_disturbed:
        run.new_session()("DELETE FROM t WHERE k = 7")
        assert expect_error(run, "COMMIT").state == "40001"
    else:
        run("COMMIT")


def test_retried_change_locks_the_table(run, monkeypatch):
    load(run)
    run("COMMIT")
    writer, locked = run.new_session(), []

    def write_during_the_scan(self):
        locked.append(self._inner.has_locks)
        if len(locked) == 1:
            yield from writer.session.execute("INSERT INTO t VALUES (-1, 1)")

    monkeypatch.setattr(UnpublishedStorage, "checkpoint", write_during_the_scan)
    run("ALTER TABLE t ADD CHECK (k < 1000)")
    assert locked == [False, True] and not run.session.session_state.locker.attempts


def test_fence_that_a_dead_session_has_left_in_the_catalog_version_holds_up_nothing(run):
    run(CREATE)
    run.wait(run.engine.database.put(VERSION_KEY, bytes(VERSION_BYTES) + encode_plain(("t",))))
    assert run("INSERT INTO t VALUES (1, 1)") == 1
    run("ALTER TABLE t ADD b INTEGER")
    assert run.new_session()("SELECT * FROM t") == [(1, 1, None)]


@pytest.mark.parametrize("disturbed", [False, True])
def test_large_index_is_built_online_only_after_a_conflict(run, monkeypatch, disturbed):
    load(run)
    run("COMMIT")
    monkeypatch.setattr(run.engine, "load_limits", run.engine.load_limits._replace(online_index_rows=100))
    writer, attempts = run.new_session(), []

    def write_during_the_scan(self):
        attempts.append(self._inner.has_locks)
        if disturbed:
            yield from writer.session.execute("INSERT INTO t VALUES (-1, 1)")

    monkeypatch.setattr(UnpublishedStorage, "checkpoint", write_during_the_scan)
    run("CREATE INDEX i ON t (a, k)")
    assert attempts == [False]
    assert run.verify_indexes("t")["i"] == ROWS + disturbed
