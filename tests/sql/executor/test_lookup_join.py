"""In which way a join gets its right rows, where that turns out only when the left ones are there."""

import pytest

from argosy.sql.executor import join, operators


@pytest.fixture
def tables(run):
    """600 flights of 20 planes."""
    run("CREATE TABLE planes (id INTEGER PRIMARY KEY, model TEXT)")
    run("CREATE TABLE flights (id INTEGER PRIMARY KEY, plane INTEGER, miles INTEGER)")
    run("CREATE INDEX by_plane ON flights (plane)")
    run.execute_many("INSERT INTO planes VALUES (?, ?)", [(each, f"model {each % 7}") for each in range(20)])
    run.execute_many("INSERT INTO flights VALUES (?, ?, ?)", [(each, each % 21 or None, each) for each in range(600)])
    return run


@pytest.fixture
def asked(monkeypatch):
    """How many keys each lookup asked for."""
    counts = []

    def counted(method):
        def count(self, execution, keys):
            counts.append(len(keys))
            return method(self, execution, keys)

        return count

    for name in ("fetch", "scan"):
        monkeypatch.setattr(join.KeyLookup, name, counted(getattr(join.KeyLookup, name)))
    return counts


EITHER = {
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


@pytest.mark.parametrize("text", EITHER)
def test_few_left_rows_are_looked_up_and_many_are_not(tables, asked, monkeypatch, text):
    line, counts = EITHER[text]
    assert line in [each.strip() for each in tables.plan(text)]
    found = tables(text)
    assert found
    assert asked == counts
    monkeypatch.setattr(join, "LOOKUP_ROWS", 1)
    assert sorted(tables(text), key=repr) == sorted(found, key=repr)
    assert asked == counts


def test_a_table_of_which_all_is_wanted_is_not_fetched_through_an_index(tables, asked):
    text = "SELECT count(f.miles) FROM planes p JOIN flights f ON f.plane = p.id"
    assert "hash join on p.id = f.plane" in [each.strip() for each in tables.plan(text)]
    assert tables(text) == [(sum(0 < each % 21 < 20 for each in range(600)),)]
    assert not asked


def test_a_key_is_looked_up_once_as_long_as_there_is_room(tables, asked, monkeypatch):
    text = "SELECT f.id, p.id FROM flights f JOIN planes p ON p.id = f.plane WHERE f.id >= 0"
    wanted = [(each, each % 21) for each in range(600) if 0 < each % 21 < 20]
    assert tables(text) == wanted
    assert asked == [20, 0, 0]
    asked.clear()
    monkeypatch.setattr(join, "LOOKUP_CACHE_SIZE", 0)
    assert tables(text) == wanted
    assert asked == [20, 20, 20]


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
def test_few_right_rows_say_what_is_read_on_the_left(tables, asked, monkeypatch, text, line, keys):
    assert line in [each.strip() for each in tables.plan(text)]
    monkeypatch.setattr(join, "LOOKUP_ROWS", 20)
    found = tables(text)
    assert found
    assert asked == [keys]
    asked.clear()
    monkeypatch.setattr(join, "LOOKUP_ROWS", 1)
    assert sorted(tables(text)) == sorted(found)
    assert not asked


def test_few_right_keys_with_many_left_rows_are_not_looked_up(tables, asked, monkeypatch):
    monkeypatch.setattr(join, "LOOKUP_ROWS", 20)
    found = tables(BY_MODEL)
    asked.clear()
    monkeypatch.setattr(join, "KEYS_MAX", len(found) - 1)
    assert sorted(tables(BY_MODEL)) == sorted(found)
    assert not asked


def test_left_rows_are_not_held_wherever_they_are_read(tables, asked, monkeypatch):
    monkeypatch.setattr(join, "LOOKUP_ROWS", 20)
    found = tables(BY_MODEL)
    monkeypatch.setattr(operators, "OPERATOR_MEMORY_MAX", 10 * operators.estimate_row_bytes(found[0]))
    assert tables(BY_MODEL) == found
    assert asked == [3, 3]


def test_left_rows_of_few_keys_come_in_several_messages(run, asked, monkeypatch):
    run("CREATE TABLE files (id INTEGER PRIMARY KEY, name TEXT)")
    run("CREATE TABLE pieces (file INTEGER, part INTEGER, body TEXT, PRIMARY KEY (file, part))")
    run("INSERT INTO files VALUES (1, 'a'), (2, 'b'), (3, 'a')")
    for file in (1, 2, 3):
        run.execute_many("INSERT INTO pieces VALUES (?, ?, ?)", [(file, part, "x" * 400_000) for part in range(4)])
    text = "SELECT p.file, p.part, length(p.body) FROM pieces p JOIN files f ON f.id = p.file WHERE f.name = 'a'"
    monkeypatch.setattr(join, "LOOKUP_ROWS", 3)
    assert sorted(run(text)) == [(file, part, 400_000) for file in (1, 3) for part in range(4)]
    assert asked == [2]


def test_few_keys_with_many_rows_are_not_looked_up(tables, asked, monkeypatch):
    text = "SELECT p.id, f.miles FROM planes p JOIN flights f ON f.plane = p.id WHERE p.model = 'model 3'"
    found = tables(text)
    assert asked == [3]
    monkeypatch.setattr(join, "KEYS_MAX", len(found) - 1)
    assert sorted(tables(text)) == sorted(found)
    assert asked == [3]
