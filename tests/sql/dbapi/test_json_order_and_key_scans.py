"""The order of JSONB in Argosy's dialect, and the conditions that narrow `argosy_keys` and `argosy_mapping`."""

from datetime import UTC, date, datetime
from itertools import product
from uuid import UUID

import pytest

import argosy
from argosy import dbapi
from argosy.sql.storage.user_keys import KeyScan

ASCENDING = ["[]", "null", '"10"', '"9"', "-1", "9", "9.0", "9.00", "25", "100", "false", "[2]", "[1, 1]", '{"a": 1}']
SCALARS = [None, "", "7", "77", "a", "ab", "a\x00", "é", b"a", b"", 7, -7, 70, UUID(int=7), date(2027, 3, 1)]
SCALARS += [datetime(2027, 3, 1, 7, tzinfo=UTC), "2027-03-01", "\\x61", '["a", 7]', "[", 'a", "b']
KEYS = [
    *SCALARS,
    (),
    *((each,) for each in SCALARS),
    *product(("a", 7, "2027-03-01", date(2027, 3, 1)), (7, "b", (1,))),
]
KEYS += [((1, 2), 3), (date(2027, 3, 1),) * 7, ("2027-03-01",) * 7]


@pytest.fixture
def db():
    with argosy.open(":memory:") as opened:
        yield opened


@pytest.fixture
def column(db):
    connection = dbapi.connect(db, autocommit=True)

    def first_column(sql, *values):
        cursor = connection.execute(sql, values)
        return cursor.description and [row[0] for row in cursor.fetchall()]

    yield first_column
    connection.close()


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("definition", ["JSONB", "JSONB PRIMARY KEY", "JSONB UNIQUE"])
def test_jsonb_sorts_as_in_postgres_and_then_by_text(column, definition):
    column(f"CREATE TABLE t (v {definition})")
    for each in sorted(ASCENDING):
        column("INSERT INTO t VALUES (?)", each)
    assert column("SELECT v FROM t ORDER BY v") == column("SELECT DISTINCT v FROM t ORDER BY 1") == ASCENDING
    assert column("SELECT v FROM t UNION SELECT v FROM t ORDER BY v DESC LIMIT 3") == ASCENDING[:-4:-1]
    assert column("SELECT v FROM (SELECT v, rank() OVER (ORDER BY v) r FROM t) ORDER BY r") == ASCENDING
    assert column("SELECT min(v) FROM t") + column("SELECT max(v) FROM t WHERE v < 'false'") == ["[]", "100"]
    assert column("SELECT greatest(v, '25') FROM t WHERE v = '100' OR v = '9' ORDER BY v") == ["25", "100"]
    assert column("SELECT v FROM t WHERE v BETWEEN '9.0' AND ? ORDER BY v", "100") == ASCENDING[6:10]
    for place, each in enumerate(ASCENDING):
        assert column("SELECT count(*) FROM t WHERE v < ?", each) == [place]
        assert column("SELECT count(*) FROM t WHERE v > (SELECT v FROM t WHERE v = ?)", each) == [13 - place]


def test_the_definition_of_a_table_compares_jsonb_as_text(column):
    column("CREATE TABLE t (v JSONB CHECK (v > '10'), low BOOLEAN GENERATED ALWAYS AS (v < '50') STORED)")
    column("CREATE INDEX high ON t (v) WHERE v > '50'")
    column("INSERT INTO t (v) VALUES ('9'), ('100')")
    assert column("SELECT v FROM t WHERE low") == column("SELECT v FROM t WHERE v > '50'") == ["100"]


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("source", ["argosy_mapping('m')", "argosy_keys()", "argosy_keys('a', 'b')"])
def test_a_narrowed_scan_finds_what_a_whole_one_finds(db, column, source):
    db.mapping("m").update(dict.fromkeys(KEYS))
    db.batch((key, "") for key in ("", "a", "ab", "b", b"\xff", "0xff", b"a\x00", "mapping:m[7]"))
    rows = list(zip(column(f"SELECT key FROM {source}"), column(f"SELECT key_bytes FROM {source}"), strict=True))
    texts = {text for text, _ in rows if text is not None}
    for text in sorted(texts | {"x" * 5000, "0xzz", "mapping:m[", "[NaN]", "[true, 1.5]", "07"}):
        assert column(f"SELECT key_bytes FROM {source} WHERE key = ?", text) == [
            key for each, key in rows if each == text
        ]
    for start in sorted({text[:end] for text in texts for end in range(15 if "mapping" in source else 3)}):
        found = column(f"SELECT key_bytes FROM {source} WHERE key LIKE ? ESCAPE '!'", f"{start}%")
        assert found == [key for each, key in rows if each is not None and each.startswith(start)]
    assert column(f"SELECT key FROM {source} WHERE key = ?", None) == []


@pytest.mark.parametrize(
    ("query", "count"),
    [
        ("argosy_keys() WHERE key = 'k15'", 1),
        ("argosy_keys() k WHERE k.key LIKE 'k15%'", 1),
        ("argosy_mapping('m') WHERE key = '15'", 1),
        ("argosy_mapping('m') WHERE starts_with(key, 'k1')", 11),
        ("""argosy_mapping('m') WHERE key = '["t3", 15]'""", 1),
        ("""argosy_mapping('m') WHERE key LIKE '["t3", %'""", 5),
        ("(SELECT key AS k FROM argosy_mapping('m')) WHERE k = 'k15'", 1),
    ],
)
def test_one_key_or_a_prefix_is_read_without_the_rest(db, column, monkeypatch, query, count):
    db.mapping("m").update({key: 0 for n in range(60) for key in (n, f"k{n}", (f"t{n % 12}", n))})
    db.batch((f"k{n}", "") for n in range(60))
    read, next_page = [], KeyScan.next_page

    def counted(*arguments):
        read.extend(rows := (yield from next_page(*arguments)))
        return rows

    monkeypatch.setattr(KeyScan, "next_page", counted)
    assert column(f"SELECT count(*) FROM {query}") == [len(read)] == [count]
