"""Every writer maintains a GIN index, and an index without entries is never read."""

import pytest

from argosy.sql.base.arrays import Array
from argosy.sql.executor.writes.store import RowStore
from argosy.sql.integrity.check import check_databases
from argosy.sql.statements import index
from argosy.sql.storage import index_entries
from argosy.txn.protocol.errors import Unavailable
from tests.sql.support.damage import store_rows

WRITES = """
INSERT INTO t SELECT n, n % 2, ARRAY[n % 3, 7], jsonb_build_object('n', n) FROM generate_series(1, 20) n
UPDATE t SET a = a || 8 WHERE a @> '{1}'
UPDATE t SET id = 21 - id
UPDATE t SET id = id + 1 WHERE a && '{7}'
INSERT INTO t VALUES (2, 0, '{7,9}'), (50, 1, '{}') ON CONFLICT (id) DO UPDATE SET a = excluded.a, doc = NULL
BEGIN; SAVEPOINT s; UPDATE t SET a = '{5}'; ROLLBACK TO s; DELETE FROM t WHERE a @> '{2}'; COMMIT
UPDATE parent SET id = 2 WHERE id = 0
DELETE FROM parent WHERE id = 1
CREATE INDEX CONCURRENTLY ON t USING gin ((a || id))
BEGIN; CREATE INDEX ON t USING gin (doc jsonb_path_ops); UPDATE t SET doc = '[1]' WHERE id < 9; COMMIT
ALTER TABLE t DROP p
ALTER TABLE t ALTER a TYPE numeric[]
ALTER TABLE t DROP CONSTRAINT t_pkey
REINDEX TABLE t
CREATE TABLE u (LIKE t INCLUDING ALL); INSERT INTO u TABLE t; DROP TABLE t; ALTER TABLE u RENAME TO t
TRUNCATE t; INSERT INTO t VALUES (1, '{7}', '1')
"""


def damage(pg):
    report = pg.wait(check_databases(pg.engine.database, pg.engine.workspace))
    assert not report.unchecked
    return {each.kind: each.count for each in report.damaged}


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("batch_size", [None, 2], indirect=True)
def test_every_writer_keeps_the_entries_right(pg, run, lookups, batch_size, monkeypatch):
    monkeypatch.setattr(index, "BACKFILL_BATCH_ROWS", 3)
    pg("CREATE TABLE parent (id int PRIMARY KEY); INSERT INTO parent VALUES (0), (1)")
    pg("CREATE TABLE t (id int PRIMARY KEY, p int, a int[], doc jsonb)")
    pg("ALTER TABLE t ADD FOREIGN KEY (p) REFERENCES parent ON UPDATE CASCADE ON DELETE CASCADE")
    pg("CREATE INDEX ON t USING gin (a, doc); CREATE INDEX ON t USING gin (a) WHERE p > 0")
    pg.answers("COPY t FROM STDIN", [b"-9\t0\t{7,7}\t[1]\n"])
    for statement in WRITES.strip().splitlines():
        pg(statement)
        assert all(run.verify_indexes("t").values()), statement
        assert pg("SELECT id FROM t WHERE a @> '{7}'") == pg("SELECT id FROM t WHERE 7 = ANY (a)"), statement
    assert not damage(pg)


def test_every_writer_expands_the_terms_of_few_rows_at_a_time(pg, run, monkeypatch):
    sizes = set()
    keys = index_entries.TermEncoder.keys
    monkeypatch.setattr(index_entries.TermEncoder, "keys", lambda own, rows: sizes.add(len(rows)) or keys(own, rows))
    monkeypatch.setattr(index_entries, "TERM_BATCH_BYTES", 1)
    monkeypatch.setattr(pg.engine.database, "limits", pg.engine.database.limits._replace(keys=8))
    pg("CREATE TABLE parent (id int PRIMARY KEY); INSERT INTO parent VALUES (0)")
    pg("CREATE TABLE t (id int PRIMARY KEY, p int REFERENCES parent ON DELETE CASCADE, a int[])")
    pg("CREATE INDEX ON t USING gin (a)")
    for statement in (
        "INSERT INTO t SELECT n, 0, ARRAY[0, n, n + 1] FROM generate_series(1, 9) n",
        "UPDATE t SET id = id + 1",
        "UPDATE t SET id = id - 1",
        "UPDATE t SET id = 10 - id",
        "INSERT INTO t TABLE t ON CONFLICT (id) DO UPDATE SET a = '{1,2,3}'",
        "ALTER TABLE t ALTER a TYPE numeric[]",
        "REINDEX TABLE t",
        "DELETE FROM parent",
    ):
        pg(statement)
        assert max(sizes) == 3, statement
        run.verify_indexes("t")
        sizes.clear()


def test_an_interrupted_build_is_written_but_not_read(pg, run, lookups, monkeypatch):
    def interrupt(*_):
        raise Unavailable("the test ends the build")

    monkeypatch.setattr(index, "BACKFILL_BATCH_TERMS", 4)
    pg("CREATE TABLE t (id int PRIMARY KEY, a int[]); INSERT INTO t SELECT n, '{1,2}' FROM generate_series(1, 9) n")
    with monkeypatch.context() as patch:
        patch.setattr(index, "_backfill_batches", interrupt)
        assert pg.error("CREATE INDEX CONCURRENTLY i ON t USING gin (a)").state == "55000"
    pg("UPDATE t SET a = '{2,3}', id = 10 - id")
    assert (pg.value("SELECT count(*) FROM t WHERE a @> '{2}'"), lookups) == (9, [])
    pg("CREATE INDEX CONCURRENTLY i ON t USING gin (a)")
    assert run.verify_indexes("t") == {"i": 18}


def test_an_update_writes_only_the_changed_terms(pg, monkeypatch):
    pg("CREATE TABLE t (a int[]); CREATE INDEX ON t USING gin (a); INSERT INTO t VALUES ('{1,2,3,4}')")
    written = {}
    write = RowStore._write
    monkeypatch.setattr(RowStore, "_write", lambda store, changes: written.update(changes) or write(store, changes))
    pg("UPDATE t SET a = '{5,3,2,1}'")
    assert sorted(value is None for value in written.values()) == [False, False, True]


def test_the_check_finds_missing_and_stray_terms(pg):
    pg("CREATE TABLE t (id int PRIMARY KEY, a int[]); CREATE INDEX ON t USING gin (a)")
    pg("INSERT INTO t VALUES (1, '{1,2}')")
    store_rows(pg, "t", [(1, Array([2, 3, 4]))], in_indexes=False)
    assert damage(pg) == {"missing_entry": 1, "stray_entry": 1}
    pg("REINDEX TABLE t")
    assert not damage(pg)


def test_an_index_from_an_earlier_version_waits_for_reindex(recorded, lookups):
    pg, run = recorded("unbuilt_gin")
    query = "SELECT count(*) FROM t WHERE a @> '{1}'"
    unbuilt = "SELECT indexrelid::regclass::text FROM pg_index WHERE indcheckxmin"
    pg("TRUNCATE t; INSERT INTO t VALUES ('{1}')")
    assert (pg.value(query), lookups, pg(unbuilt), run.verify_indexes("t")) == (1, [], [("i",)], {"i": 0})
    assert "index i is unbuilt" in str(pg(f"EXPLAIN {query}"))
    pg("REINDEX INDEX i")
    assert (pg.value(query), lookups, pg(unbuilt), run.verify_indexes("t")) == (1, ["i"], [], {"i": 1})


def test_another_operator_class_is_only_recorded(pg, run):
    pg("CREATE TABLE t (s text); CREATE INDEX i ON t USING gin (s); INSERT INTO t VALUES ('a')")
    pg("REINDEX TABLE t")
    assert ["only recorded" in each for each in pg.notices()] == [True]
    assert run.verify_indexes("t") == {"i": 0}


def test_a_change_of_type_warns_if_the_index_loses_its_entries(pg):
    pg("CREATE TABLE t (doc jsonb); CREATE INDEX ON t USING gin (doc)")
    pg("ALTER TABLE t ALTER doc TYPE json")
    assert ["only recorded" in each for each in pg.notices()] == [True]


def test_the_shown_definition_creates_the_same_index(pg, run):
    pg("CREATE TABLE t (s text, a int[], doc jsonb)")
    pg("CREATE INDEX i ON t USING gin (s gin_trgm_ops, a, (doc -> 'a') jsonb_path_ops) WHERE s > ''")
    definition = pg("SELECT indexdef FROM pg_indexes WHERE indexname = 'i'")
    script = run("SHOW CREATE TABLE t")
    run("DROP TABLE t")
    for *_, statement in script:
        run(statement)
    assert pg("SELECT indexdef FROM pg_indexes WHERE indexname = 'i'") == definition
