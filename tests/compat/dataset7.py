"""The additional data in archives of format 7 and later: leases, queues, counters and newer SQL objects."""

from contextlib import closing
from datetime import UTC, datetime, time, timedelta
from uuid import UUID

import pytest

import argosy
from argosy import dbapi

FIRST_FORMAT = 7
YEAR_SECONDS = 365 * 86_400
USER_ARGUMENTS = ("shop", "--role", "write", "--prefix", "shop/")  # only in the archives of clusters
USERS = [{"name": "shop", "has_password": False, "roles": [{"role": "write", "scope": "prefix", "prefix": "shop/"}]}]
LONG_TEXT = "long " * 200
TYPED_ROW = (
    UUID(int=7),
    -3,
    "ab ",
    datetime(2024, 2, 29, 12, tzinfo=UTC),
    time(1, 2, 3),
    timedelta(days=1, seconds=5),
    '{"a": [1, null]}',
)
SCHEMA = (
    "CREATE TABLE parents (id SERIAL PRIMARY KEY, name TEXT UNIQUE, gone INTEGER)",
    "CREATE TABLE children (parent INTEGER REFERENCES parents ON DELETE CASCADE, n INTEGER DEFAULT (2 + 3))",
    "CREATE INDEX children_partial ON children (abs(n) DESC) WHERE n > 0",
    "INSERT INTO parents (name, gone) VALUES ('first', 1)",
    "ALTER TABLE parents DROP COLUMN gone",
    "ALTER TABLE parents ADD COLUMN added TEXT DEFAULT 'old'",
    f"INSERT INTO parents (name, added) VALUES ('{LONG_TEXT}', 'new')",
    "INSERT INTO children VALUES (1, 99)",
    "TRUNCATE children",
    "INSERT INTO children (parent) VALUES (1), (2), (2)",
    "CREATE VIEW families AS SELECT parent, sum(n) AS total FROM children GROUP BY parent",
    "CREATE SEQUENCE tickets START 100",
    "SELECT nextval('tickets')",
    "CREATE TABLE typed (id UUID PRIMARY KEY, s SMALLINT, c CHAR(3), z TIMESTAMPTZ, t TIME, i INTERVAL, j JSONB)",
)


def write(db: argosy.Database) -> None:
    with closing(dbapi.connect(db, autocommit=True)) as sql:
        for statement in SCHEMA:
            cursor = sql.execute(statement)
            if cursor.description:
                cursor.fetchall()
        sql.execute("INSERT INTO typed VALUES (?, ?, ?, ?, ?, ?, ?)", TYPED_ROW)
    db.put("seven/leased", "up", lease=db.lease(YEAR_SECONDS))
    db.put("seven/swapped", "b", if_version=db.put("seven/swapped", "a", if_version=0))
    db.add("seven/count", 40)
    db.add("seven/count", 2)
    db.batch((f"seven/bulk/{number:04}", "row") for number in range(1500))
    for item in (b"one", b"two"):
        db.queue("jobs").put(item)


def verify_and_remove_keys(db: argosy.Database) -> None:
    """Check and use everything that `write` stored. Afterwards only the keys of `dataset` are left."""
    assert db.get_many(["seven/leased", "seven/swapped", "seven/count"]) == [b"up", b"b", b"42"]
    (lease,) = db.leases()
    db.revoke_lease(lease.id)
    assert db.get("seven/leased") is None
    assert db.delete_range(prefix="seven/") == 1502
    assert [db.run(db.queue("jobs").pop).value for _ in range(2)] == [b"one", b"two"]
    with closing(dbapi.connect(db, autocommit=True)) as sql:
        assert sql.execute("SELECT * FROM parents ORDER BY id").fetchall() == [
            (1, "first", "old"),
            (2, LONG_TEXT, "new"),
        ]
        assert sql.execute("SELECT * FROM typed WHERE id = ?", TYPED_ROW[:1]).fetchall() == [TYPED_ROW]
        assert sql.execute("SELECT count(*) FROM children WHERE abs(n) = 5 AND n > 0").fetchall() == [(3,)]
        assert sql.execute("SELECT nextval('tickets')").fetchone()[0] > 100
        assert sql.execute("INSERT INTO parents (name) VALUES ('third')").lastrowid > 2
        for statement in (f"INSERT INTO parents (name) VALUES ('{LONG_TEXT}')", "INSERT INTO children VALUES (-1, 0)"):
            with pytest.raises(dbapi.IntegrityError):
                sql.execute(statement)
        sql.execute("DELETE FROM parents WHERE id = 1")
        assert sql.execute("SELECT * FROM families").fetchall() == [(2, 10)]
