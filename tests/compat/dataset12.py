"""The additional data in archives of format 12 and later: keys in which the jsonb values 1 and 1.0 are equal."""

import pytest

import argosy
from argosy.sql.base.errors import SqlError
from tests.compat.dataset8 import connect

FIRST_FORMAT = 12
SCHEMA = """
CREATE TYPE tagged AS (tag text, body jsonb);
CREATE TABLE documents (id jsonb PRIMARY KEY, parts tagged[] UNIQUE);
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
        for row in ("""'{"n": 1.500}', NULL""", "'0', ARRAY[('1.0', '2')::tagged]"):
            with pytest.raises(SqlError, match="23505"):
                pg(f"INSERT INTO documents VALUES ({row})")
