"""The additional data in archives of format 13 and later: the statistics of a table, and a GIN index with entries."""

import argosy
from argosy.sql.integrity.check import SqlCheck
from tests.compat.dataset8 import connect

FIRST_FORMAT = 13
SCHEMA = """
CREATE TABLE tickets (id integer PRIMARY KEY, state text, tags text[], extra jsonb);
CREATE INDEX by_state ON tickets (upper(state));
CREATE INDEX ON tickets USING gin (tags);
CREATE INDEX ON tickets USING gin (extra);
INSERT INTO tickets SELECT n, 'done', ARRAY['tag' || n], jsonb_build_object('n', n) FROM generate_series(1, 40) n;
"""


def write(db: argosy.Database) -> None:
    with connect(db, "argosy") as pg:
        pg("CREATE DATABASE tracker")
    with connect(db, "tracker") as pg:
        pg(SCHEMA)
        pg("ANALYZE")


def verify(db: argosy.Database) -> None:
    with connect(db, "tracker") as pg:
        assert pg("SELECT reltuples FROM pg_class WHERE relname = 'tickets'") == [(40,)]
        common = pg("SELECT tablename, most_common_vals::text FROM pg_stats WHERE n_distinct = 1 ORDER BY 1")
        assert common == [("by_state", "{DONE}"), ("tickets", "{done}")]
        pg("ANALYZE tickets")
        unusable = pg("SELECT indexrelid::regclass::text FROM pg_index WHERE indcheckxmin")
        assert unusable == []
        assert pg("SELECT id FROM tickets WHERE tags @> '{tag7}'") == [(7,)]
        assert pg("""SELECT id FROM tickets WHERE extra @> '{"n": 8}'""") == [(8,)]
        check = SqlCheck(pg.engine.workspace)  # A query may prefer to scan so small a table.
        pg.wait(pg.engine.database.run(check.check_database))
        assert (check.report.indexes, check.report.damaged, check.report.unchecked) == (3, [], [])
