"""The reader of descriptor format 3, which stores a table as a tuple of fixed fields."""

import re

from argosy.sql.base.datatypes.builtin.fractions import Numeric
from argosy.sql.base.rows import Value
from argosy.sql.base.types import STORAGE_TYPES
from argosy.sql.storage.descriptors import Check, Column, Index, Table

TUPLE_FORMAT = 3
# The format does not tell a UNIQUE constraint from a unique index, except by the generated name.
GENERATED_UNIQUE_NAME = re.compile(r"_key\d*$")


def read_table(parts: list[Value]) -> Table:
    """Return the table whose descriptor has these fields after the number of its format."""
    table_id, name, stored_columns, primary_key, stored_indexes, next_index_id, checks = parts
    columns = tuple(
        Column(column_name, STORAGE_TYPES[kind], not_null, default, declared=Numeric(digits, scale) if digits else None)
        for column_name, kind, not_null, default, digits, scale in stored_columns
    )
    indexes = tuple(_from_tuple(*each) for each in stored_indexes)
    return Table(table_id, name, columns, primary_key, indexes, next_index_id, tuple(Check(*each) for each in checks))


def _from_tuple(*parts: Value) -> Index:
    index_id, name, columns, suffix, unique, building = parts
    return Index(index_id, name, columns, suffix, unique, building, unique and bool(GENERATED_UNIQUE_NAME.search(name)))
