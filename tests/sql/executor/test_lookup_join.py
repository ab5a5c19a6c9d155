"""Tests of lookup joins, and of adaptive joins, which choose between lookups and hashing at run time."""

import pytest

from argosy.sql.base.memory import estimate_row_bytes
from argosy.sql.executor import join, scan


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
    """Return a list that records the number of keys in each lookup."""
    counts = []
    monkeypatch.setattr(scan, "FIRST_LOOKUP_KEYS", scan.LOOKUP_KEYS)  # The left rows then come in equal batches.

    def counting(method):
        def count(self, execution, keys):
            counts.append(len(keys))
            return method(self, execution, keys)

        return count

    for name in ("fetch", "scan"):
        monkeypatch.setattr(join.KeyLookup, name, counting(getattr(join.KeyLookup, name)))
    return counts


ADAPTIVE_JOINS = {
    "SELECT p.id, f.miles FROM planes p JOIN flights f ON f.plane = p.id WHERE p.model = 'model 3'": (
        "hash join on p.id = f.plane; if few on the left, right by index by_plane",
        [3],
    ),
    "WITH far AS (SELECT plane FROM flights ORDER BY miles DESC LIMIT 30) "
    "SELECT p.model, far.plane FROM far LEFT JOIN planes p ON p.id = far.plane": (
        "hash left join on far.plane = p.id; if few on the left, right by key",
        [20],
    ),
    "SELECT f.id, p.model FROM flights f JOIN planes p ON p.id = f.plane AND p.id < f.miles": (
        "hash join on f.plane = p.id where (p.id < f.miles); if few on the left, right by key",
        [20, 0, 0],
    ),
}


@pytest.mark.parametrize("text", ADAPTIVE_JOINS)
def test_adaptive_join_uses_lookups_only_for_few_left_rows(tables, lookups, monkeypatch, text):
    line, counts = ADAPTIVE_JOINS[text]
    assert line in [each.strip() for each in tables.plan(text)]
    rows = tables(text)
    assert rows
    assert lookups == counts
    monkeypatch.setattr(join, "LOOKUP_ROWS", 1)
    assert sorted(tables(text), key=repr) == sorted(rows, key=repr)
    assert lookups == counts


def test_unfiltered_join_does_not_use_index_lookups(tables, lookups):
    text = "SELECT count(f.miles) FROM planes p JOIN flights f ON f.plane = p.id"
    assert "hash join on p.id = f.plane" in [each.strip() for each in tables.plan(text)]
    assert tables(text) == [(sum(0 < each % 21 < 20 for each in range(600)),)]
    assert not lookups


def test_lookup_cache_avoids_repeated_lookups(tables, lookups, monkeypatch):
    text = "SELECT f.id, p.id FROM flights f JOIN planes p ON p.id = f.plane WHERE f.id >= 0"
    expected = [(each, each % 21) for each in range(600) if 0 < each % 21 < 20]
    assert tables(text) == expected
    assert lookups == [20, 0, 0]
    lookups.clear()
    monkeypatch.setattr(join, "LOOKUP_CACHE_SIZE", 0)
    assert tables(text) == expected
    assert lookups == [20, 20, 20]


BY_MODEL = "SELECT f.miles, p.id FROM flights f JOIN planes p ON p.id = f.plane WHERE p.model = 'model 3'"


@pytest.mark.parametrize(
    ("text", "line", "keys"),
    [
        (
            BY_MODEL,
            "hash join on f.plane = p.id"
            "; if few on the left, right by key; if few on the right, left by index by_plane",
            3,
        ),
        (
            "SELECT f.id, g.id FROM flights f JOIN flights g ON f.id = g.miles + 1 WHERE g.miles > 590",
            "hash join on f.id = (g.miles + 1); if few on the right, left by key",
            9,
        ),
    ],
)
def test_few_right_rows_drive_lookups_on_the_left(tables, lookups, monkeypatch, text, line, keys):
    assert line in [each.strip() for each in tables.plan(text)]
    monkeypatch.setattr(join, "LOOKUP_ROWS", 20)
    rows = tables(text)
    assert rows
    assert lookups == [keys]
    lookups.clear()
    monkeypatch.setattr(join, "LOOKUP_ROWS", 1)
    assert sorted(tables(text)) == sorted(rows)
    assert not lookups


def test_few_right_keys_with_many_left_rows_skip_lookups(tables, lookups, monkeypatch):
    monkeypatch.setattr(join, "LOOKUP_ROWS", 20)
    rows = tables(BY_MODEL)
    lookups.clear()
    monkeypatch.setattr(join, "KEYS_MAX", len(rows) - 1)
    assert sorted(tables(BY_MODEL)) == sorted(rows)
    assert not lookups


def test_looked_up_left_rows_are_not_held_in_memory(tables, lookups, monkeypatch):
    monkeypatch.setattr(join, "LOOKUP_ROWS", 20)
    rows = tables(BY_MODEL)
    monkeypatch.setattr(tables.engine.workspace, "memory_limit", 10 * estimate_row_bytes(rows[0]))
    assert tables(BY_MODEL) == rows
    assert lookups == [3, 3]


def test_large_left_lookup_spans_several_replies(run, lookups, monkeypatch):
    run("CREATE TABLE files (id INTEGER PRIMARY KEY, name TEXT)")
    run("CREATE TABLE pieces (file INTEGER, part INTEGER, body TEXT, PRIMARY KEY (file, part))")
    run("INSERT INTO files VALUES (1, 'a'), (2, 'b'), (3, 'a')")
    for file in (1, 2, 3):
        run.execute_many("INSERT INTO pieces VALUES (?, ?, ?)", [(file, part, "x" * 400_000) for part in range(4)])
    text = "SELECT p.file, p.part, length(p.body) FROM pieces p JOIN files f ON f.id = p.file WHERE f.name = 'a'"
    monkeypatch.setattr(join, "LOOKUP_ROWS", 3)
    assert sorted(run(text)) == [(file, part, 400_000) for file in (1, 3) for part in range(4)]
    assert lookups == [2]


def test_few_left_keys_with_many_right_rows_skip_lookups(tables, lookups, monkeypatch):
    text = "SELECT p.id, f.miles FROM planes p JOIN flights f ON f.plane = p.id WHERE p.model = 'model 3'"
    rows = tables(text)
    assert lookups == [3]
    monkeypatch.setattr(join, "KEYS_MAX", len(rows) - 1)
    assert sorted(tables(text)) == sorted(rows)
    assert lookups == [3]
