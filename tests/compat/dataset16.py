"""The additional data in archives of format 16 and later: a trigram index and a size limit."""

import argosy
from argosy.sql.integrity.check import SqlCheck
from argosy.sql.storage.login_settings import read_login_settings
from tests.compat.dataset8 import connect

FIRST_FORMAT = 16
SCHEMA = """
CREATE EXTENSION pg_trgm;
CREATE TABLE streets (id int PRIMARY KEY, name text);
CREATE INDEX ON streets USING gin (name gin_trgm_ops);
INSERT INTO streets VALUES (1, 'Große Straße'), (2, 'ΟΔΟΣ 100%'), (3, 'a'), (4, ''), (5, NULL);
"""


def write(db: argosy.Database) -> None:
    with connect(db, "argosy") as pg:
        pg("CREATE DATABASE limited")
        pg("ALTER DATABASE limited SET argosy.size_limit = '10GB'")
    with connect(db, "limited") as pg:
        pg(SCHEMA)


def verify(db: argosy.Database) -> None:
    with connect(db, "limited") as pg:
        assert pg("SELECT id FROM streets WHERE name ILIKE '%E STRA%'") == [(1,)]
        assert pg("SELECT count(*) FROM pg_index WHERE indcheckxmin") == [(0,)]
        assert pg.wait(read_login_settings(pg.engine.database.begin())).size_limit == 10 << 30
        check = SqlCheck(pg.engine.workspace)  # It computes the trigrams again.
        pg.wait(pg.engine.database.run(check.check_database))
        assert (check.report.indexes, check.report.damaged, check.report.unchecked) == (1, [], [])
