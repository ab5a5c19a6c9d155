"""Tests of the check of indexes and constraints whose results an earlier release has computed."""

from contextlib import contextmanager
from decimal import Decimal

import pytest

from argosy.sql.base.values import DECIMAL_CONTEXT, SHORT_DIGITS
from argosy.sql.executor.validity import comparison, schedule
from argosy.sql.executor.validity.schedule import CheckSchedule
from argosy.sql.integrity.check import check_databases
from argosy.sql.shell.describe import _index_state
from argosy.sql.statements.schema import key_forms
from argosy.sql.storage.catalog import all_tables
from tests.sql.support.stepwise import stepwise_arithmetic

LONG = "1." + "1" * 25  # Its square has 51 digits.
LISTED = "SELECT indexrelid::regclass::text FROM pg_index WHERE indcheckxmin"


@pytest.fixture(autouse=True)
def patience(monkeypatch):
    monkeypatch.setattr("argosy.sql.executor.validity.schedule.PATIENCE_SECONDS", 60.0)


def restart(pg):
    pg.engine.checks = CheckSchedule(pg.engine.database, pg.engine.now)
    pg.engine.schemas.forget()


@contextmanager
def earlier_release(pg):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(DECIMAL_CONTEXT, "prec", SHORT_DIGITS)
        patch.setattr(key_forms, "host_data", lambda table, index: ())
        patch.setattr(schedule, "needs_check", lambda *_: False)
        pg("CREATE TABLE t (id int PRIMARY KEY, n numeric, price numeric(12, 2), name text)")
        pg("INSERT INTO t SELECT g, g, g, 'N' || g FROM generate_series(1, 200) g")
        yield
    restart(pg)


@pytest.fixture
def state(pg, run):
    def state_of_index():
        (table,) = run.wait(run.engine.database.run(all_tables))
        shown = _index_state(table, *table.indexes)
        report = run.wait(check_databases(run.engine.database, run.engine.workspace))
        assert [each.state for each in report.outdated] == [shown] * (shown != "ready")
        assert pg(LISTED) == [("i",)] * (shown != "ready")
        return shown

    return state_of_index


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize(
    ("definition", "clauses"),
    [
        ("(lower(name))", "ORDER BY lower(name) LIMIT 1"),
        ("(trim(lower(name))) WITH (bucket_count = 2)", "WHERE trim(lower(name)) = 'n1'"),
        ("((n * n))", "WHERE n * n = 1"),
        ("(n) WHERE name ~ '^N1$'", "WHERE name ~ '^N1$' AND n = 1"),
        ("USING gin ((ARRAY[upper(name), 'x']))", "WHERE ARRAY[upper(name), 'x'] @> '{N1}'"),
    ],
)
def test_first_statement_checks_a_small_index_and_uses_it(pg, state, definition, clauses):
    with earlier_release(pg):
        pg(f"CREATE INDEX i ON t {definition}")
    assert state() == "unchecked"
    pg("BEGIN ISOLATION LEVEL SERIALIZABLE")
    assert "outdated" not in str(pg(f"EXPLAIN SELECT id FROM t {clauses}"))
    assert pg(f"SELECT id FROM t {clauses}") == [(1,)]
    pg("ALTER TABLE t ADD note text; COMMIT")
    assert state() == "ready"


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize(
    ("key", "expected"),
    [
        *((each, "ready") for each in ("price * id", "round(price / 12, 2) + 1", "abs(n)", "n > 0.5", "-price")),
        *((each, "unchecked") for each in ("price / 12 * 6", "n + 1", "price * id * id", "n > '1e50'")),
        ("to_jsonb(n) @@ '$[*] > -1'", "ready"),
        ("extract(year FROM DATE '2020-01-01' + id) * 100", "ready"),
        ("floor(extract(epoch FROM id * INTERVAL '1 day') / 3600)", "ready"),
        ("extract(julian FROM TIMESTAMP '2020-01-01' + id * INTERVAL '1 second') * price", "unchecked"),
    ],
)
def test_index_whose_numbers_are_always_short_needs_no_check(pg, state, key, expected):
    with earlier_release(pg):
        pg(f"CREATE INDEX i ON t (({key}))")
    assert state() == expected


@pytest.mark.parametrize("definition", ["((n * n))", "(id) WHERE scale(n * n) < 50"], ids=["missing", "surplus"])
def test_index_with_rounded_entries_needs_reindex(pg, state, definition):
    with earlier_release(pg):
        pg(f"INSERT INTO t VALUES (0, {LONG}); CREATE INDEX i ON t {definition}")
    query = f"SELECT id FROM t WHERE n * n = {LONG} * {LONG} ORDER BY id"
    assert pg(query) == [(0,)]
    assert state() == "needs REINDEX"
    pg(f"INSERT INTO t VALUES (-1, {LONG})")
    pg("REINDEX INDEX i")
    assert state() == "ready"
    assert pg(query) == [(-1,), (0,)]


@pytest.mark.parametrize("test", ["to_jsonb(n) @@ '$ + 1 > $'", "jsonb_path_exists(to_jsonb(n), '$ ? (@ + 1 > @)')"])
def test_arithmetic_in_a_json_path_is_checked(pg, state, test):
    with earlier_release(pg):
        pg(f"INSERT INTO t VALUES (0, 1e50, 0); CREATE INDEX i ON t (price) WHERE {test}")
    restart(pg)
    assert pg(f"SELECT id FROM t WHERE price = 0 AND {test}") == [(0,)]
    assert state() == "needs REINDEX"


def test_short_runs_share_a_check_and_repeat_no_page(pg, state, monkeypatch):
    starts, compare = [], comparison.EntryComparison.compare_page
    monkeypatch.setattr(comparison.EntryComparison, "compare_page", lambda *at: starts.append(at[2]) or compare(*at))
    monkeypatch.setattr(comparison, "LOOKUP_KEYS", 60)
    monkeypatch.setattr(schedule, "FIRST_STEPS", 3)
    with earlier_release(pg):
        pg("CREATE INDEX i ON t ((n * n))")
    for pages in (2, 5, 8, 8):
        restart(pg)
        assert pg("SELECT id FROM t WHERE n * n = 4") == [(2,)]
        assert len(set(starts)) == len(starts) == pages
    assert state() == "ready"


@pytest.fixture
def compared_pages(pg, monkeypatch):
    """The starts of the pages that are compared of a unique index, which has more of them than a round has steps."""
    starts, compare = [], comparison.EntryComparison.compare_page
    monkeypatch.setattr(comparison.EntryComparison, "compare_page", lambda *at: starts.append(at[2]) or compare(*at))
    monkeypatch.setattr(comparison, "LOOKUP_KEYS", 60)
    monkeypatch.setattr(schedule, "FIRST_STEPS", 3)
    with earlier_release(pg):
        pg("CREATE UNIQUE INDEX i ON t ((n * n))")
    return starts


def test_write_that_compares_a_unique_index_makes_it_ready(pg, state, compared_pages):
    pg("INSERT INTO t VALUES (201, 201)")
    assert len(set(compared_pages)) == len(compared_pages) == 8
    assert state() == "ready"


def test_comparison_of_a_failed_write_counts_for_the_next_run(pg, state, compared_pages):
    assert pg.error("INSERT INTO t VALUES (201, -1)").state == "23505"
    restart(pg)
    pg("INSERT INTO t VALUES (201, 201)")
    assert len(compared_pages) == 8
    assert state() == "ready"


def test_runs_that_write_late_in_their_transaction_complete_the_check(pg, state, compared_pages):
    for key in (201, 202):
        restart(pg)
        pg("BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT FROM pg_am")
        pg(f"INSERT INTO t VALUES ({key}, {key}); ALTER TABLE t ADD note{key} text; COMMIT")
    assert state() == "ready"


@pytest.mark.parametrize("change", ["REINDEX INDEX i", "ANALYZE t", "TRUNCATE t", "DROP TABLE t"])
def test_comparison_does_not_conflict_with_its_own_transaction(pg, compared_pages, change):
    pg("BEGIN ISOLATION LEVEL SERIALIZABLE")
    pg(f"INSERT INTO t VALUES (201, 201); {change}; COMMIT")
    assert len(compared_pages) == 8


def test_check_leaves_a_statement_most_of_its_timeout(pg, state, monkeypatch):
    pages, compare = [], comparison.EntryComparison.compare_page
    monkeypatch.setattr(comparison.EntryComparison, "compare_page", lambda *at: pages.append(at) or compare(*at))
    monkeypatch.setattr(comparison, "LOOKUP_KEYS", 10)
    with earlier_release(pg):
        pg("CREATE INDEX i ON t ((n * n))")
    pg.engine.checks = CheckSchedule(pg.engine.database, lambda: 60.0 * len(pages))
    pg("SET statement_timeout = '20min'")
    assert pg("SELECT id FROM t WHERE id = 2") == [(2,)]
    assert len(pages) == 5
    assert state() == "unchecked"


def test_index_with_long_entries_is_checked_and_stays_writable(pg, state):
    with earlier_release(pg):
        pg(f"INSERT INTO t VALUES (0, {LONG}); CREATE INDEX i ON t ((n * n))")
    writes = f"UPDATE t SET n = {LONG} WHERE id = 1", "DELETE FROM t WHERE id = 0"
    pg("BEGIN; ANALYZE t; ALTER TABLE t ADD note text; COMMIT")
    assert state() == "needs REINDEX"
    for each in writes:
        pg(each)


@pytest.mark.parametrize(
    ("change", "subject"),
    [
        ("ADD CONSTRAINT c CHECK (scale(n * n) < 50)", "check constraint c"),
        ("ADD c numeric GENERATED ALWAYS AS (n * n) STORED", "generated column c"),
    ],
)
def test_rows_with_other_results_are_reported_until_they_are_repaired(pg, change, subject):
    with earlier_release(pg):
        pg(f"INSERT INTO t VALUES (0, {LONG}); ALTER TABLE t {change}")
    assert pg("SELECT n FROM t WHERE id = 0") == [(Decimal(LONG),)]
    restart(pg)
    pg("DELETE FROM t WHERE id = 0")
    pg("ANALYZE t")
    restart(pg)
    pg("TABLE t")
    assert [each.partition(" has")[0] for each in pg.notices()] == [subject] * 2


@pytest.mark.parametrize(
    ("definition", "expected"),
    [
        *((each, "ready") for each in ("(w)", "(w) WHERE w > 0", "(id) WHERE w IS NOT NULL")),
        *((each, "needs REINDEX") for each in ("((w::text))", "((w::numeric), abs(id))", "(id) WHERE scale(w) = 30")),
    ],
)
def test_index_that_shows_the_zeros_of_a_wide_column_is_checked(pg, state, definition, expected):
    with earlier_release(pg):
        pg("ALTER TABLE t ADD w numeric(65, 30); UPDATE t SET w = 1e10 WHERE id = 1")
        pg(f"CREATE INDEX i ON t {definition}")
    restart(pg)
    assert pg(f"SELECT id FROM t WHERE w::text = '{10**10:.30f}' AND scale(w) = 30") == [(1,)]
    assert state() == expected


@pytest.mark.parametrize(("change", "due"), [("NEW.price := OLD.price", "1.29"), ("NEW.price := 2.79", "1.40")])
def test_generated_formula_follows_the_inputs_that_a_trigger_leaves(pg, run, change, due):
    with stepwise_arithmetic(run.engine):
        run("CREATE TABLE t (id INTEGER PRIMARY KEY, price NUMERIC, due NUMERIC(10, 2) AS (price / 12 * 6))")
        run("INSERT INTO t (id, price) VALUES (1, 2.59)")
    pg(f"CREATE OR REPLACE FUNCTION fix() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN {change}; RETURN NEW; END'")
    pg("CREATE TRIGGER fix BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION fix()")
    assert pg("UPDATE t SET price = 100 RETURNING due") == [(Decimal(due),)]
    pg("DROP FUNCTION fix CASCADE")
