"""Tests of the collection, storage and refresh of statistics."""

import pytest

from argosy.node.base.coroutine import Gather
from argosy.ranges.state.mvcc import MvccStorage
from argosy.sql.executor.statistics import cache
from argosy.sql.session.session import SqlEngine
from argosy.sql.storage.catalog import all_tables
from argosy.sql.storage.key_encoding import statistics_key
from argosy.sql.storage.statistics import sampling
from argosy.txn.client.sampling import SpanSampler
from argosy.txn.protocol.errors import Unavailable
from tests.sql.support.sync_session import SyncSession, expect_error, open_session

CREATE = "CREATE TABLE t (k INTEGER PRIMARY KEY, a INTEGER)"
QUERY = "SELECT 1 FROM t x JOIN t y ON x.a = y.a WHERE x.k < 0"
A = 2  # the id of the column


def load(run, rows=3_000):
    run(f"INSERT INTO t SELECT n, n % 3 FROM generate_series(1, {rows}) n")


def used(run):
    """Return the statistics with which a query of the table is planned."""
    run(f"EXPLAIN {QUERY}")
    record = list(run.engine.statistics._entries.values())[-1].record
    return record and record.statistics


def other_client(run):
    return SyncSession(SqlEngine(run.engine.database.router), run.wait)


def expire(run):
    for entry in run.engine.statistics._entries.values():
        entry.check_at = 0.0


@pytest.fixture
def summaries(monkeypatch):
    calls = []
    summarize = cache.summarize
    monkeypatch.setattr(cache, "summarize", lambda *arguments: calls.append(arguments) or summarize(*arguments))
    return calls


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("is_on_disk", [False, True])
def test_sample_is_unbiased_with_uneven_keys_old_versions_and_deleted_rows(tmp_path, monkeypatch, is_on_disk):
    def check(run):
        statistics = used(other_client(run))
        assert statistics.rows == pytest.approx(9_000, rel=0.15)
        assert statistics.columns[A].common == pytest.approx({0: 2 / 3, 2: 1 / 3}, abs=0.08)

    monkeypatch.setattr(cache, "QUICK", sampling.QUICK._replace(blocks=48))
    with open_session(tmp_path / "node") as run:
        run(CREATE)
        run("INSERT INTO t SELECT n * n * n, 0 FROM generate_series(1, 12000) n")
        run("DELETE FROM t WHERE k > 729000000000")
        for _ in range(2):
            run("UPDATE t SET a = a + 1 WHERE k <= 27000000000")
        run.split_table("t", 3)
        (table,) = run.wait(run.engine.database.run(all_tables))
        run.wait(run.engine.database.delete(statistics_key(table.storage_id)))
        if not is_on_disk:
            return check(run)
    with open_session(tmp_path / "node") as run:
        return check(run)


def test_one_client_samples_after_many_changes_and_others_adopt_its_record(run, summaries):
    run(CREATE)
    load(run)
    reader = other_client(run)
    first = used(run)
    assert used(reader).columns == first.columns
    other_client(run)("UPDATE t SET a = 7 WHERE k <= 300")
    expire(run)
    assert used(run) is first
    other_client(run)("UPDATE t SET a = 7")
    for each in (run, reader):
        expire(each)
        assert used(each).columns[A].common == {7: 1.0}
    assert len(summaries) == 2


def test_concurrent_statements_share_one_sample(run, summaries):
    def together():
        yield from Gather(tuple(run.engine.session().execute(QUERY) for _ in range(8)))

    run(CREATE)
    load(run)
    run.wait(together())
    assert len(summaries) == 1


@pytest.mark.parametrize("script", [(CREATE, "BEGIN"), ("BEGIN", CREATE)])
@pytest.mark.parametrize("spills", [False, True])
def test_loading_transaction_samples_its_rows_and_does_not_store_them(run, script, spills):
    loader = other_client(run)
    if spills:
        loader.engine.load_limits = loader.engine.load_limits._replace(spill_bytes=200_000)
        loader.engine.database.limits = loader.engine.database.limits._replace(keys=1_000)
    for text in script:
        loader(text)
    assert used(loader).rows == 0
    load(loader)
    assert (used(loader).rows, used(loader).columns[A].distinct) == (3_000, 3)
    loader("ROLLBACK")
    if script[0] == CREATE:
        assert used(run).rows == 0


def test_schema_changes_replace_statistics(pg):
    pg(CREATE.replace("TABLE", "TEMPORARY TABLE"))
    load(pg, 100)
    assert set(used(pg).columns[A].common) == {0, 1, 2}
    pg("CREATE INDEX ON t ((a + 5))")
    assert set(used(pg).expressions[2, 0].common) == {5, 6, 7}
    for kind, value in (("integer", 1), ("text", "1")):
        pg(f"BEGIN; ALTER TABLE t ADD b {kind} DEFAULT '1'")
        assert used(pg).columns[3].common == {value: 1.0}
        pg("ROLLBACK")
    pg("ALTER TABLE t ALTER a TYPE float8 USING a + 0.5")
    assert set(used(pg).columns[A].common) == {0.5, 1.5, 2.5}
    pg("TRUNCATE t")
    assert used(pg).rows == 0


def test_old_snapshot_passes_over_rows_of_a_later_layout(run):
    run(CREATE)
    load(run, 10)
    run("BEGIN")
    run("SELECT a FROM t WHERE k = 1")
    other = other_client(run)
    other("ALTER TABLE t ADD b TEXT")
    other("INSERT INTO t VALUES (11, 1, 'b')")
    assert used(run).columns[A].distinct == 3


def test_expression_that_fails_for_a_sampled_row_has_no_statistics(run):
    run(CREATE)
    run("CREATE INDEX inverse ON t ((6 / a))")
    run("BEGIN")
    run("SELECT a FROM t WHERE k = 1")
    other = other_client(run)
    other("DROP INDEX inverse")
    load(other, 10)
    assert (used(run).rows, used(run).expressions) == (10, {})


def test_wide_rows_give_a_small_sample(run, summaries):
    run("CREATE TABLE t (k INTEGER PRIMARY KEY, a TEXT, b INTEGER)")
    run("INSERT INTO t SELECT n, n || repeat('x', 30000), 1 FROM generate_series(1, 200) n")
    statistics = used(run)
    assert (statistics.rows, statistics.columns[3].common) == (200, {1: 1.0})
    assert len(summaries[0][1].values) < 40
    assert len(repr(statistics)) < 5_000


def test_failed_sample_does_not_fail_the_query_and_is_not_repeated(run, monkeypatch):
    calls = []

    def fail(*arguments):
        calls.append(arguments)
        raise Unavailable("no leader")

    run(CREATE)
    monkeypatch.setattr(SpanSampler, "_call", fail)
    assert run(QUERY) == run(QUERY) == []
    assert len(calls) == 1


@pytest.mark.parametrize("text", ["ANALYZE", 'ANALYZE "T" (a, k), t', "VACUUM ANALYZE t"])
def test_analyze_passes_locks_and_its_record_goes_with_the_table(run, pg, text):
    run(CREATE)
    database = run.engine.database
    (table,) = run.wait(database.run(all_tables))
    pg("BEGIN; LOCK TABLE t; SELECT * FROM t; INSERT INTO t VALUES (0, 0)")
    run(text)
    pg("COMMIT")
    assert run.wait(database.get(statistics_key(table.storage_id)))
    run("DROP TABLE t")
    run.collect()
    assert run.wait(database.get(statistics_key(table.storage_id))) is None
    assert expect_error(run, "ANALYZE t").state == "42P01"


def test_catalog_shows_stored_statistics_but_no_uncommitted_values(pg):
    counts = "SELECT b.reltuples FROM pg_class a JOIN pg_class b USING (oid) WHERE a.relname = 't'"
    shown = "SELECT attname, n_distinct, most_common_vals::text, histogram_bounds::text FROM pg_stats"
    pg(CREATE)
    assert pg(counts) == [(-1,)]
    pg("BEGIN; INSERT INTO t VALUES (1, 7), (2, 7); ANALYZE t")
    assert (pg(counts), pg(shown)) == ([(2,)], [])
    pg("COMMIT")
    pg("VACUUM (ANALYZE) t")
    assert pg(shown) == [("k", -1, None, "{1,2}"), ("a", -0.5, "{7}", None)]
    assert pg("SELECT n FROM pg_class c (o, n) WHERE reltuples = 2 ORDER BY 1") == [("t",), ("t_pkey",)]
    pg("BEGIN; TRUNCATE t; INSERT INTO t VALUES (1, 7); ANALYZE")
    assert pg(counts) == [(1,)]


@pytest.mark.parametrize("text", ["ANALYZE t", QUERY])
def test_values_of_a_failed_commit_are_not_stored(run, pg, monkeypatch, text):
    run(CREATE)
    load(run, 1_100)
    (table,) = run.wait(run.engine.database.run(all_tables))
    failed = table.layout.encode((1, 666))
    writes = MvccStorage.newest_writes
    monkeypatch.setattr(
        MvccStorage, "newest_writes", lambda *span: [(*each[:2], failed, True) for each in writes(*span)]
    )
    run(text)
    assert pg("SELECT unnest(most_common_vals) FROM pg_stats ORDER BY 1") == [("0",), ("1",), ("2",)]


def test_equally_common_values_are_shown_in_order(pg):
    pg("CREATE TABLE t (a int); INSERT INTO t VALUES (2), (2), (3), (3), (1), (1), (4), (4), (4)")
    pg("ANALYZE t")
    assert pg("SELECT most_common_vals::text FROM pg_stats") == [("{4,1,2,3}",)]


def test_analyze_warns_of_an_unknown_column(run, pg):
    run(CREATE)
    pg("ANALYZE t (a, b)")
    assert pg.notices() == ["column b does not exist in table t"]


VALUES_BY_TYPE = {
    "float8": ("NaN", "-Infinity", "1.5"),
    "real": ("0.1", "NaN", "2"),
    "numeric": ("1.50", "1e300", "-2"),
    "date": ("infinity", "-infinity", "2024-01-01"),
    "timestamptz": ("2024-01-01 00:00:00+00", "infinity", "2020-01-01"),
    "time": ("12:00:00", "0:00", "1:00"),
    "interval": ("1 mon", "1 day", "-1 hour"),
    "bytea": ("\\x00", "", "a"),
    "uuid": ("00000000-0000-0000-0000-000000000000", "1" * 32, "2" * 32),
    "inet": ("::1", "10.0.0.1", "10.0.0.0/8"),
    "json": ("{}", "1", "null"),
    "jsonb": ('{"a": 1}', "1", "null"),
    "int[]": ("{1,NULL}", "{}", "{{1},{2}}"),
    "mood": ("sad", "fine", "glad"),
    "pair": ("(1,)", "(,a)", "(2,b)"),
    "pair[]": ('{"(1,a)"}', "{}", "{NULL}"),
}


def test_values_of_each_type_are_stored_and_shown(pg):
    pg("BEGIN; CREATE TYPE mood AS ENUM ('sad', 'fine', 'glad'); CREATE TYPE pair AS (a int, b text)")
    for kind, (common, *others) in VALUES_BY_TYPE.items():
        rows = ", ".join(f"('{each}')" for each in (common, common, *others))
        pg(f"CREATE TABLE t (a {kind}); INSERT INTO t VALUES {rows}, (NULL)")
        if kind != "json":
            pg("CREATE INDEX ON t (coalesce(a, a))")
        pg("ANALYZE t")
        shown = pg("SELECT most_common_vals[1], null_frac::text, n_distinct = -0.6::real FROM pg_stats")
        assert shown[0] == (common, "0.2", True), kind
        pg("DROP TABLE t")


def test_column_without_a_type_mixes_numbers_and_text(run, pg):
    run("CREATE TABLE t (k INTEGER PRIMARY KEY, a)")
    run("INSERT INTO t VALUES (1, 'x'), (2, 1.5), (3, 1)")
    run("ANALYZE")
    assert pg("SELECT histogram_bounds::text FROM pg_stats WHERE attname = 'a'") == [("{1,1.5,x}",)]


@pytest.mark.long
def test_long_keys_on_disk_are_counted(tmp_path):
    with open_session(tmp_path / "node") as run:
        run("CREATE TABLE t (k INTEGER, a TEXT, PRIMARY KEY (a, k))")
        run("INSERT INTO t SELECT n, (n % 3) || repeat('x', 900) FROM generate_series(1, 1200) n")
    with open_session(tmp_path / "node") as run:
        assert used(run).rows == 1_200
