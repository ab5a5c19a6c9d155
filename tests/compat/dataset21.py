"""The additional data in archives of format 21 and later: an index whose entries are rounded once."""

from contextlib import closing

import argosy
from argosy import dbapi

FIRST_FORMAT = 21


def write(db: argosy.Database) -> None:
    with closing(dbapi.connect(db, autocommit=True)) as sql:
        sql.execute("CREATE TABLE shares (id INTEGER PRIMARY KEY, amount NUMERIC)")
        sql.execute("CREATE UNIQUE INDEX whole_shares ON shares ((amount / 3 * 3))")
        sql.execute("INSERT INTO shares VALUES (1, 1), (2, 2)")


def verify_and_remove_table(db: argosy.Database) -> None:
    query = "SELECT id FROM shares WHERE amount / 3 * 3 = 1"
    with closing(dbapi.connect(db, autocommit=True)) as sql:
        assert "by index whole_shares" in str(sql.execute(f"EXPLAIN {query}").fetchall())
        assert sql.execute(query).fetchall() == [(1,)]
        sql.execute("DROP TABLE shares")
