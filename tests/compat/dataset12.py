"""The additional data in archives of format 12 and later: normalized keys, and the collation of a column."""

import pytest

import argosy
from argosy.sql.base.errors import SqlError
from tests.compat.dataset8 import connect

FIRST_FORMAT = 12
SCHEMA = """
CREATE TYPE tagged AS (tag text, body jsonb);
CREATE TABLE documents (id jsonb PRIMARY KEY, parts tagged[] UNIQUE, title text COLLATE "C");
INSERT INTO documents VALUES ('{"n": 1.50}', ARRAY[('1.0', '2.0')::tagged]);
"""


def write(db: argosy.Database) -> None:
    with connect(db, "argosy") as pg:
        pg("CREATE DATABASE library")
    with connect(db, "library") as pg:
        pg(SCHEMA)


def verify(db: argosy.Database) -> None:
    with connect(db, "library") as pg:
        assert pg("""SELECT id FROM documents WHERE id = '{"n": 1.5}'""") == [('{"n": 1.50}',)]
        assert pg("SELECT collation_name FROM information_schema.columns WHERE column_name = 'title'") == [("C",)]
        for row in ("""'{"n": 1.500}', NULL""", "'0', ARRAY[('1.0', '2')::tagged]"):
            with pytest.raises(SqlError, match="23505"):
                pg(f"INSERT INTO documents VALUES ({row})")
