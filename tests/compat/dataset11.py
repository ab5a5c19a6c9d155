"""The additional data in archives of format 11 and later: schemas, functions and triggers."""

import pytest

import argosy
from argosy.sql.base.errors import SqlError
from tests.compat.dataset8 import connect

FIRST_FORMAT = 11
SCHEMA = """
CREATE SCHEMA sales;
CREATE SCHEMA "Stock";
COMMENT ON SCHEMA sales IS 'what was sold';
CREATE TYPE sales.stage AS ENUM ('open', 'paid');
CREATE DOMAIN "Stock".amount AS int CHECK (VALUE > 0);
CREATE TABLE "Stock".items (id int PRIMARY KEY, name text);
CREATE TABLE sales.items (
    id serial PRIMARY KEY, item int REFERENCES "Stock".items, n "Stock".amount, stage sales.stage DEFAULT 'open'
);
CREATE UNIQUE INDEX by_item ON sales.items (item);
CREATE VIEW public.sold AS SELECT name, n, stage FROM sales.items AS s JOIN "Stock".items AS i ON i.id = s.item;
CREATE FUNCTION "Stock".label(item "Stock".items, mark text DEFAULT '#') RETURNS text STABLE RETURN mark || item.name;
CREATE FUNCTION "Stock".lower_name() RETURNS trigger LANGUAGE plpgsql SET search_path = ''
    AS 'BEGIN NEW.name := lower(NEW.name) || TG_ARGV[0]; RETURN NEW; END';
CREATE TRIGGER lower_name BEFORE UPDATE OF name ON "Stock".items
    FOR EACH ROW WHEN (NEW.id > 1) EXECUTE FUNCTION "Stock".lower_name('s');
INSERT INTO "Stock".items VALUES (1, 'bolt'), (2, 'nut');
INSERT INTO sales.items (item, n) VALUES (1, 5);
"""


def write(db: argosy.Database) -> None:
    with connect(db, "argosy") as pg:
        pg("CREATE DATABASE store")
    with connect(db, "store") as pg:
        pg(SCHEMA)


def verify(db: argosy.Database) -> None:
    with connect(db, "store") as pg:
        pg("SET search_path = sales, public")
        assert pg("SELECT obj_description('sales'::regnamespace, 'pg_namespace')") == [("what was sold",)]
        assert pg("INSERT INTO items (item, n) VALUES (2, 1) RETURNING id > 1") == [(True,)]
        assert pg("SELECT * FROM sold ORDER BY name") == [("bolt", 5, "open"), ("nut", 1, "open")]
        renamed = pg('UPDATE "Stock".items AS i SET name = upper(name) RETURNING "Stock".label(i)')
        assert renamed == [("#BOLT",), ("#nuts",)]
        for row, state in (("NULL, 0", "23514"), ("1, 1", "23505"), ("3, 1", "23503")):
            with pytest.raises(SqlError, match=state):
                pg(f"INSERT INTO items (item, n) VALUES ({row})")
