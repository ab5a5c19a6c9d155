"""Tests of lookup joins."""

import pytest

from argosy.sql.base.memory import estimate_row_bytes
from argosy.sql.executor import scan
from argosy.sql.executor.query import lookup_join
from tests.sql.support.distortion import distort_plans


@pytest.fixture
def tables(run):
    """Create 600 flights of 20 planes."""
    run("CREATE TABLE planes (id INTEGER PRIMARY KEY, model TEXT)")
    run("CREATE TABLE flights (id INTEGER PRIMARY KEY, plane INTEGER, miles INTEGER)")
    run("CREATE INDEX by_plane ON flights (plane)")
    run.execute_many("INSERT INTO planes VALUES (?, ?)", [(each, f"model {each % 7}") for each in range(20)])
    run.execute_many("INSERT INTO flights VALUES (?, ?, ?)", [(each, each % 21 or None, each) for each in range(600)])
    return run


@pytest.fixture
def lookups(monkeypatch):
    """Force lookup joins, and return a list of the number of keys in each batch, with None for each streamed key."""
    counts = []
    distort_plans(monkeypatch, "lookup joins")
    monkeypatch.setattr(scan, "FIRST_LOOKUP_KEYS", scan.LOOKUP_KEYS)
    fetch, stream = lookup_join.KeyLookup.fetch, lookup_join.KeyLookup.scan
    monkeypatch.setattr(lookup_join.KeyLookup, "fetch", lambda *args: counts.append(len(args[2])) or fetch(*args))
    monkeypatch.setattr(lookup_join.KeyLookup, "scan", lambda *args: counts.append(None) or stream(*args))
    return counts


def test_lookup_cache_avoids_repeated_lookups(tables, lookups, monkeypatch):
    text = "SELECT f.id, p.id FROM flights f LEFT JOIN planes p ON p.id = f.plane"
    expected = [(each, each % 21 if 0 < each % 21 < 20 else None) for each in range(600)]
    assert tables(text) == expected
    assert lookups == [20, 0, 0, 0]
    lookups.clear()
    monkeypatch.setattr(lookup_join, "LOOKUP_CACHE_SIZE", 0)
    assert tables(text) == expected
    assert lookups == [20, 20, 20, 20]


def test_rows_that_do_not_fit_in_memory_are_streamed_in_order(tables, lookups, monkeypatch):
    text = "SELECT p.id, f.miles FROM planes p LEFT JOIN flights f ON f.plane = p.id WHERE p.model = 'model 0'"
    expected = [(0, None), *((plane, each) for plane in (7, 14) for each in range(plane, 600, 21))]
    assert tables(text) == expected
    monkeypatch.setattr(tables.engine.workspace, "memory_limit", 10 * estimate_row_bytes(expected[0]))
    assert tables(text) == expected
    assert lookups == [3, 3, None, None]


def test_large_lookup_spans_several_replies(run, lookups):
    run("CREATE TABLE files (id INTEGER PRIMARY KEY, name TEXT)")
    run("CREATE TABLE pieces (file INTEGER, part INTEGER, body TEXT, PRIMARY KEY (file, part))")
    run("INSERT INTO files VALUES (1, 'a'), (2, 'b'), (3, 'a')")
    for file in (1, 2, 3):
        run.execute_many("INSERT INTO pieces VALUES (?, ?, ?)", [(file, part, "x" * 400_000) for part in range(4)])
    text = "SELECT p.file, p.part, length(p.body) FROM files f LEFT JOIN pieces p ON f.id = p.file WHERE f.name = 'a'"
    assert sorted(run(text)) == [(file, part, 400_000) for file in (1, 3) for part in range(4)]
    assert lookups == [2, None, None]
