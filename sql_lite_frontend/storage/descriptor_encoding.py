"""The stored form of descriptors.

Format 4 stores a descriptor as (field name, value) pairs, without the fields that have their default. Format 3 stores a
table as a tuple of fixed fields. It is written whenever it holds the whole descriptor, so that clients of earlier
releases can use every table that needs no newer feature. Format 5 is format 4 for a descriptor that has a type or a
text of PostgreSQL's dialect, which makes the clients that would misread it refuse it.
"""

import re
from dataclasses import fields, is_dataclass
from enum import Enum
from functools import cache
from types import UnionType
from typing import Any, TypeVar, get_args, get_origin, get_type_hints

from argosy.node.base.codec import decode_plain, encode_plain
from argosy.sql.base.enums import EnumType
from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import Type
from argosy.sql.storage.descriptors import Check, Column, Index, Sequence, Table, View
from argosy.sql.storage.versions import needs_postgres_version

T = TypeVar("T")
TUPLE_FORMAT, NAMED_FORMAT, POSTGRES_FORMAT = 3, 4, 5
TUPLE_FORMAT_TYPES = frozenset({"BOOLEAN", "INTEGER", "NUMERIC", "REAL", "TEXT", "BLOB", "DATE", "TIMESTAMP"})
# Format 3 does not tell a UNIQUE constraint from a unique index, except by the generated name.
GENERATED_UNIQUE_NAME = re.compile(r"_key\d*$")

_field_types = cache(get_type_hints)


def encode_table(table: Table) -> bytes:
    """Encode a table descriptor in the oldest format that holds it."""
    parts = _to_tuple(table)
    has_old_types = all(each.type.value in TUPLE_FORMAT_TYPES for each in table.columns)
    if has_old_types and _from_tuple(*parts) == table and not needs_postgres_version(table):
        return encode_plain((TUPLE_FORMAT, *parts))
    return encode_descriptor(table)


def decode_table(stored: bytes) -> Table:
    """Decode a table descriptor. Raises 0A000 if it needs a later release."""
    version, *parts = decode_plain(stored)
    return _from_tuple(*parts) if version == TUPLE_FORMAT else decode_descriptor(Table, stored)


def encode_descriptor(descriptor: Table | View | Sequence | EnumType) -> bytes:
    """Encode a descriptor in format 4 or 5."""
    version = POSTGRES_FORMAT if needs_postgres_version(descriptor) else NAMED_FORMAT
    return encode_plain((version, _to_plain(descriptor)))


def decode_descriptor(kind: type[T], stored: bytes) -> T:
    """Decode a descriptor of format 4 or 5. Raises 0A000 if it needs a later release."""
    version, *parts = decode_plain(stored)
    if version not in (NAMED_FORMAT, POSTGRES_FORMAT):
        raise _too_new(f"format {version}")
    descriptor: T = _from_plain(kind, parts[0])
    return descriptor


def _too_new(feature: str) -> SqlError:
    message = f"the catalog was written by a later release of Argosy: a descriptor has {feature}"
    return SqlError("0A000", message, hint="upgrade this program's argosy package")


def _to_plain(value: Any) -> Any:
    if is_dataclass(value):
        pairs = ((each, getattr(value, each.name)) for each in fields(value))
        return tuple((each.name, _to_plain(item)) for each, item in pairs if item != each.default)
    if isinstance(value, tuple):
        return tuple(map(_to_plain, value))
    return value.value if isinstance(value, Enum) else value


def _from_plain(kind: Any, value: Any) -> Any:
    if get_origin(kind) is UnionType:
        return None if value is None else _from_plain(get_args(kind)[0], value)
    if get_origin(kind) is tuple:
        return tuple(_from_plain(get_args(kind)[0], each) for each in value)
    if kind is Type:
        if value not in [each.value for each in Type]:
            raise _too_new(f"the type {value}")
        return Type(value)
    if not isinstance(kind, type) or not is_dataclass(kind):
        return value
    types = _field_types(kind)
    for name, _ in value:
        if name not in types:
            raise _too_new(f"the field {name}")
    return kind(**{name: _from_plain(types[name], each) for name, each in value})


def _to_tuple(table: Table) -> tuple[Any, ...]:
    columns = tuple(
        (each.name, each.type.value, each.not_null, each.default, each.digits, each.scale) for each in table.columns
    )
    indexes = tuple(
        (each.id, each.name, each.columns, each.suffix_columns, each.unique, each.building) for each in table.indexes
    )
    checks = tuple((each.name, each.text) for each in table.checks)
    return table.id, table.name, columns, table.primary_key, indexes, table.next_index_id, checks


def _from_tuple(*parts: Any) -> Table:
    table_id, name, stored_columns, primary_key, stored_indexes, next_index_id, checks = parts
    columns = tuple(Column(column_name, Type(type_name), *rest) for column_name, type_name, *rest in stored_columns)
    indexes = tuple(_index_from_tuple(*each) for each in stored_indexes)
    return Table(table_id, name, columns, primary_key, indexes, next_index_id, tuple(Check(*each) for each in checks))


def _index_from_tuple(*parts: Any) -> Index:
    index_id, name, columns, suffix, unique, building = parts
    return Index(index_id, name, columns, suffix, unique, building, unique and bool(GENERATED_UNIQUE_NAME.search(name)))
