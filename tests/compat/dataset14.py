"""The additional data in archives of format 14 and later: hash-sharded keys, roles, grants and text search."""

import argosy
from argosy.sql.integrity.check import SqlCheck
from tests.compat import table_features
from tests.compat.dataset8 import connect

FIRST_FORMAT = 14
USERS = [{"name": "auditor", "roles": [], "has_password": False}]
SCHEMA = """
CREATE TABLE events (id serial PRIMARY KEY WITH (bucket_count = 16), name text UNIQUE WITH (bucket_count = 3), n int);
CREATE INDEX ON events (n) WITH (bucket_count = 256);
INSERT INTO events (name, n) SELECT repeat('x', 15 * n), n / 2 FROM generate_series(1, 40) n;
CREATE ROLE auditor CONNECTION LIMIT 3;
GRANT SELECT ON events TO auditor;
"""
SEARCH_SCHEMA = """
CREATE TABLE articles (
    id int PRIMARY KEY, language regconfig, body text, wanted tsquery,
    words tsvector GENERATED ALWAYS AS (setweight(to_tsvector(language, body), 'B')) STORED
);
CREATE INDEX ON articles USING gin (words, to_tsvector('english', body));
INSERT INTO articles VALUES
    (1, 'english', 'The university added well-known ΟΔΟΣ maps at example.org/a?b=1', 'univers <-> ad:B'),
    (2, 'simple', 'Evenings: ann@example.org, -1.5e3 ' || repeat('x', 80), 'even:* & !even');
"""


def write(db: argosy.Database) -> None:
    with connect(db, "argosy") as pg:
        pg("CREATE DATABASE sharded")
        pg("CREATE DATABASE migrated")
    with connect(db, "migrated") as pg:
        pg(table_features.SCHEMA)
    with connect(db, "sharded") as pg:
        pg(SCHEMA)
        pg("CREATE DATABASE searched")
    with connect(db, "searched") as pg:
        pg(SEARCH_SCHEMA)


def verify(db: argosy.Database) -> None:
    with connect(db, "searched") as pg:
        assert pg("SELECT language::text FROM articles WHERE words @@ wanted") == [("english",), ("simple",)]
        check = SqlCheck(pg.engine.workspace)  # It computes the lexemes again.
        pg.wait(pg.engine.database.run(check.check_database))
        assert (check.report.indexes, check.report.damaged, check.report.unchecked) == (1, [], [])
    with connect(db, "migrated") as pg:
        table_features.verify(pg)
    with connect(db, "sharded") as pg:
        assert pg("SELECT id FROM events ORDER BY id DESC LIMIT 3") == [(40,), (39,), (38,)]
        assert pg("SELECT n FROM events WHERE name = repeat('x', 600)") == [(20,)]
        pg(
            "BEGIN; ALTER ROLE auditor NOLOGIN; ROLLBACK"
        )  # Without a gateway, only this makes a session read the users.
        granted = (
            "SELECT rolconnlimit, has_table_privilege(oid, 'events', 'select') FROM pg_roles WHERE rolname = 'auditor'"
        )
        assert pg(granted) == [(3, True)]
        check = SqlCheck(pg.engine.workspace)
        pg.wait(pg.engine.database.run(check.check_database))
        assert (check.report.indexes, check.report.damaged, check.report.unchecked) == (2, [], [])
