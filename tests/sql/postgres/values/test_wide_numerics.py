"""Values of wide NUMERIC columns, which every release stores without the zeros after 38 digits."""

from decimal import Decimal

import pytest

from argosy.sql.pushdown import evaluation
from argosy.sql.storage.catalog import all_tables
from argosy.sql.storage.index_entries import entry_layout
from argosy.sql.storage.row_decoder import encode_constant

FULL = "12345678901.5" + "0" * 29
QUOTIENT = "1763416.497857448935866304813598057420"


@pytest.fixture
def wide(pg):
    pg(f"CREATE TABLE t (id int PRIMARY KEY, note text, w numeric(65, 30) DEFAULT {FULL})")
    pg("INSERT INTO t VALUES (1, 'a', DEFAULT), (2, 'b', NULL)")
    return pg


def test_rows_entries_and_defaults_have_the_bytes_of_earlier_releases(wide, run):
    wide("CREATE INDEX ON t (w)")
    (table,) = run.wait(run.engine.database.run(all_tables))
    short = FULL[:39]
    for layout, row in (
        (table.layout, (1, "", Decimal(FULL))),
        (entry_layout(table, *table.indexes), (Decimal(FULL), 1)),
    ):
        assert layout.encode(row).endswith(short.encode())
        assert set(layout.encode_rows([row] * 100)) == {layout.encode(row)}
    assert table.columns[2].default == encode_constant(table.columns[2].type, Decimal(short))


@pytest.mark.parametrize(
    ("query", "expected"),
    [
        ("SELECT w FROM t WHERE w > 0", FULL),
        ("SELECT w FROM t ORDER BY w LIMIT 1", FULL),
        ("SELECT w FROM t WHERE w > 0 GROUP BY w", FULL),
        ("SELECT avg(w) FROM t", FULL),
        ("SELECT max(coalesce(w, 0)) FROM t", FULL),
        ("SELECT sum(w / 7001) FROM t", QUOTIENT),
        (f"SELECT id FROM t WHERE w / 7001 = {QUOTIENT}", "1"),
        (f"SELECT id FROM t WHERE w > 0 AND w::text = '{FULL}'", "1"),
    ],
)
def test_ranges_and_indexes_give_all_places(wide, monkeypatch, query, expected):
    replies, encode = [], evaluation.encode_rows
    monkeypatch.setattr(evaluation, "encode_rows", lambda *reply: replies.append(reply) or encode(*reply))
    assert wide.text(query) == [(expected,)]
    assert replies
    wide("CREATE INDEX ON t (w)")
    assert wide.text(query) == [(expected,)]


def test_an_unrelated_update_keeps_a_generated_quotient(wide):
    wide("ALTER TABLE t ADD q numeric GENERATED ALWAYS AS (w / 7001) STORED")
    assert wide.text("UPDATE t SET note = '' WHERE id = 1 RETURNING q") == [(QUOTIENT,)]


def test_the_places_outlast_the_precision_of_their_column(wide):
    wide("ALTER TABLE t ALTER w TYPE numeric")
    assert wide.text("SELECT w FROM t WHERE id = 1") == [(FULL,)]
