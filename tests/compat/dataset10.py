"""The additional data in archives of format 10 and later: composite types, domains and a sent notification."""

import pytest

import argosy
from argosy.sql.base.errors import SqlError
from tests.compat.dataset8 import connect

FIRST_FORMAT = 10
SCHEMA = """
CREATE EXTENSION pg_trgm;
CREATE DOMAIN positive AS int NOT NULL DEFAULT 1 CHECK (VALUE > 0);
CREATE TYPE part AS (name text, price numeric(6, 2));
CREATE TABLE kits (id positive PRIMARY KEY, main part UNIQUE, spare part[], open boolean);
CREATE UNIQUE INDEX one_open_kit ON kits ((1)) WHERE open;
CREATE TABLE old_kits (kit kits);
INSERT INTO kits (main, spare, open) VALUES ('(bolt,1.5)', ARRAY[ROW('a nut', NULL)::part], true);
INSERT INTO old_kits SELECT kits FROM kits;
NOTIFY kits, 'created';
"""


def write(db: argosy.Database) -> None:
    with connect(db, "argosy") as pg:
        pg("CREATE DATABASE workshop")
    with connect(db, "workshop") as pg:
        pg(SCHEMA)


def verify(db: argosy.Database) -> None:
    with connect(db, "workshop") as pg:
        assert pg.text("SELECT * FROM kits WHERE main = '(bolt,1.5)'::part") == [
            ("1", "(bolt,1.50)", '{"(\\"a nut\\",)"}', "t")
        ]
        assert pg.text("SELECT similarity(((kit).main).name, 'bolt') FROM old_kits") == [("1",)]
        for row, state in (("0, NULL, NULL", "23514"), ("2, '(bolt,1.5)', NULL", "23505"), ("2, NULL, true", "23505")):
            with pytest.raises(SqlError, match=state):
                pg(f"INSERT INTO kits (id, main, open) VALUES ({row})")
