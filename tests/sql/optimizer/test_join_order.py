"""Tests of the join order, of the size estimates behind it, and of the conditions that are taken out of an OR."""

import re

import pytest

from argosy.sql.executor.statistics import cache
from tests.sql.support.sync_session import expect_error

STAR = "SELECT count(*) FROM small s JOIN large l ON l.a = s.a"


@pytest.fixture
def tables(run):
    for name in ("small", "large", "third"):
        run(f"CREATE TABLE {name} (k INTEGER PRIMARY KEY, a INTEGER, b INTEGER)")
        run(f"INSERT INTO {name} VALUES (1, 1, 7), (2, 0, 50), (3, 3, 0)")
    return run


def scanned(run, text):
    """Return the tables of a plan in the order in which they are joined."""
    return re.findall(r"(?:scan|get) (\w+)", "\n".join(run.plan(text)))


def grow(run, name, rows=8_000):
    run(f"INSERT INTO {name} SELECT n, n, n FROM generate_series(4, {rows}) n")


def test_condition_that_can_fail_stays_behind_its_guard(tables):
    assert tables("SELECT k FROM small WHERE (a > 0 AND 6 / a > 2) OR (a < 0 AND 6 / a > 2)") == [(1,)]


def test_cached_plan_is_replaced_when_a_table_has_grown(tables):
    def plans():
        return [each for (text, _), each in tables.engine.schemas.latest.plans.items() if text == STAR]

    assert scanned(tables, STAR) == ["small", "large"]
    assert tables(STAR) == [(3,)]
    before = plans()
    assert tables(STAR) == [(3,)]
    assert plans()[0] is before[0]
    grow(tables, "large")
    assert tables(STAR) == [(3,)]
    assert plans()[0] is not before[0]
    assert scanned(tables, STAR) == ["large", "small"], "the hash table must hold the small side"


def test_growth_through_another_client_is_noticed_when_the_estimate_expires(tables, monkeypatch):
    sizes, now = tables.engine.statistics, [0.0]
    monkeypatch.setattr(sizes, "_now", lambda: now[0])
    monkeypatch.setattr(sizes, "note_write", lambda table, count: None)
    assert scanned(tables, STAR) == ["small", "large"]
    grow(tables, "large")
    assert scanned(tables, STAR) == ["small", "large"]
    now[0] += 2 * cache.CHECK_SECONDS_MIN
    assert scanned(tables, STAR) == ["large", "small"]


def test_estimate_sees_uncommitted_rows_and_causes_no_conflict(tables):
    tables("BEGIN")
    grow(tables, "large")
    assert scanned(tables, STAR) == ["large", "small"]
    tables.new_session()("INSERT INTO small VALUES (9, 9, 9)")
    tables.new_session()("SELECT count(*) FROM large")  # This makes the commit validate its reads.
    tables("COMMIT")


def test_lookups_from_one_row_need_no_estimate(tables, monkeypatch):
    monkeypatch.setattr(cache, "TableSampler", None)
    assert tables("SELECT l.b FROM small s JOIN large l ON l.k = s.a WHERE s.k = 1") == [(7,)]


def test_64_tables_are_joined_in_a_connected_order(tables):
    def chain(count):
        conditions = " AND ".join(f"t{7 * each % count}.k = t{7 * (each + 1) % count}.a" for each in range(count - 1))
        return f"SELECT count(*) FROM {', '.join(f'small t{each}' for each in range(count))} WHERE {conditions}"

    assert tables(chain(64)) == [(2,)]
    assert expect_error(tables, chain(65)).state == "54000"


@pytest.mark.parametrize(("operator", "direction", "keys"), [(">", "", [502, 504]), ("<", " DESC", [498, 496])])
def test_paging_by_key_starts_at_the_key(run, operator, direction, keys):
    run("CREATE TABLE t (k INTEGER PRIMARY KEY, a INTEGER)")
    run("CREATE INDEX by_a ON t (a)")
    run("INSERT INTO t SELECT n, n % 2 FROM generate_series(1, 1000) n")
    text = f"SELECT k FROM t WHERE (a, k) {operator} (?, ?) ORDER BY a{direction}, k{direction} LIMIT 2"
    assert run(text, (0, 500)) == [(each,) for each in keys]
    (scan,) = [line for (line,) in run(f"EXPLAIN ANALYZE {text}", (0, 500)) if "scan" in line]
    assert f"[(a, k) {operator}= (?1, ?2)]" in scan
    assert re.search(" [345] keys read in 1 round trip", scan), "one page has the key's own row and the next two"


def test_correlated_lookups_give_way_to_one_scan(run):
    run("CREATE TABLE items (owner INTEGER, line INTEGER, PRIMARY KEY (owner, line))")
    run("INSERT INTO items SELECT n / 2, n % 2 FROM generate_series(0, 199) n")
    text = "SELECT sum((SELECT sum(line) + count(*) FROM items WHERE owner = n)) FROM generate_series(0, 120) n"
    assert run(text) == [(300,)]
    assert any("scan items [owner" in line and "32 times" in line for (line,) in run(f"EXPLAIN ANALYZE {text}"))
