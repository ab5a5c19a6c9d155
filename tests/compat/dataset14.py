"""The additional data in archives of format 14 and later: hash-sharded keys, roles and grants."""

import argosy
from argosy.sql.integrity.check import SqlCheck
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


def write(db: argosy.Database) -> None:
    with connect(db, "argosy") as pg:
        pg("CREATE DATABASE sharded")
    with connect(db, "sharded") as pg:
        pg(SCHEMA)


def verify(db: argosy.Database) -> None:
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
