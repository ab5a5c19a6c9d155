"""The names, OIDs and columns of the tables and views in `pg_catalog` and `information_schema`.

A definition is `name=oid` followed by the columns. Consecutive columns of one type share it, as in `a b:int4 c:text[]`,
and `!` after a type means NOT NULL. Types have their names from pg_type.
"""

import re
from functools import cache
from typing import NamedTuple

lazy from argosy.sql.base.system.catalog_tables import CATALOG_TABLES
lazy from argosy.sql.base.system.catalog_views import CATALOG_VIEWS
lazy from argosy.sql.base.system.standard_views import STANDARD_VIEWS

PG_CATALOG, INFORMATION_SCHEMA, PUBLIC = "pg_catalog", "information_schema", "public"
PUBLIC_COMMENT = "standard public schema"
# The domains of information_schema, and the types that take their place.
STANDARD_DOMAINS = dict(
    sql_identifier="name",
    character_data="varchar",
    yes_or_no="varchar",
    cardinal_number="int4",
    time_stamp="timestamptz",
)


class SystemColumn(NamedTuple):
    """A column of a system table. `type_name` ends in `[]` for an array."""

    name: str
    type_name: str
    not_null: bool


class SystemRelation(NamedTuple):
    """A system table or view. Argosy computes the rows of both, and `is_view` only says how PostgreSQL lists it."""

    schema: str
    name: str
    oid: int
    is_view: bool
    columns: tuple[SystemColumn, ...]

    def __str__(self) -> str:
        return f"{self.schema}.{self.name}"


@cache
def system_relations() -> dict[tuple[str, str], SystemRelation]:
    """Return all system relations by schema and name."""
    sources = (PG_CATALOG, False, CATALOG_TABLES), (PG_CATALOG, True, CATALOG_VIEWS)
    return {
        (schema, name): SystemRelation(schema, name, int(oid), is_view, _columns(columns))
        for schema, is_view, text in (*sources, (INFORMATION_SCHEMA, True, STANDARD_VIEWS))
        for name, oid, columns in re.findall(r"^(\w+)=(\d+)(.*(?:\n .*)*)", text, re.MULTILINE)
    }


def _columns(text: str) -> tuple[SystemColumn, ...]:
    return tuple(
        SystemColumn(name, type_name, bool(not_null))
        for names, type_name, not_null in re.findall(r"([\w\s]+):([\w\[\]]+)(!?)", text)
        for name in names.split()
    )


def find_system_relation(schema: str, name: str) -> SystemRelation | None:
    """Return the system relation with this name, or None. A name without a schema is sought in pg_catalog."""
    if not schema and not name.startswith("pg_"):
        return None
    return system_relations().get((schema or PG_CATALOG, name))
