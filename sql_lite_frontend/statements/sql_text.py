"""SQL text that recreates values and table definitions exactly, for SHOW CREATE TABLE and for dumps.

A literal contains only printable characters, so it is safe on a terminal and survives a conversion of line ends. Names
and CHECK conditions have no escape syntax and are written as they are stored.
"""

import re
from collections.abc import Sequence
from decimal import Decimal
from itertools import takewhile
from typing import Any

from argosy.sql.base.types import Type
from argosy.sql.base.values import NUMERIC_DIGITS_MAX, SQL_TYPES, to_text
from argosy.sql.planner.dml import column_default
from argosy.sql.storage.catalog import Column, Index, Table

_MAY_NEED_ESCAPE = re.compile(r"[^ -\[\]-~]")  # A backslash, or anything but printable ASCII.


def quote_identifier(name: str) -> str:
    """Quote a name. Every name is quoted, because it may be a keyword in this release or a later one."""
    return '"' + name.replace('"', '""') + '"'


def format_literal(value: Any) -> str:
    """Return a constant expression that stores exactly `value` in a column of its type."""
    if value is None:
        return "NULL"
    match sql_type := Type.TIMESTAMPTZ if getattr(value, "tzinfo", None) else SQL_TYPES[type(value)]:
        case Type.TEXT:
            return _text_literal(value)
        case Type.BLOB:
            return f"x'{value.hex()}'"
        case Type.BOOLEAN:
            return "TRUE" if value else "FALSE"
        case Type.NUMERIC:
            return _numeric_literal(value)
        case Type.DATE | Type.TIMESTAMP | Type.TIMESTAMPTZ | Type.TIME | Type.INTERVAL | Type.UUID:
            return f"{sql_type} '{to_text(value)}'"
    text = repr(value)
    return "CAST('-0.0' AS REAL)" if text == "-0.0" else text  # A zero literal has no sign.


def _text_literal(text: str) -> str:
    """Quote text. Unprintable characters are written with the octal escapes of BYTEA, as strings have no escapes."""
    quoted = text.replace("'", "''")
    if text.isprintable():
        return f"'{quoted}'"
    return f"CAST(CAST('{_MAY_NEED_ESCAPE.sub(_escape_for_bytea, quoted)}' AS BYTEA) AS TEXT)"


def _escape_for_bytea(match: re.Match[str]) -> str:
    char = match[0]
    if char == "\\":
        return "\\\\"
    return char if char.isprintable() else "".join(f"\\{byte:03o}" for byte in char.encode())


def _numeric_literal(value: Decimal) -> str:
    """Write a NUMERIC with its trailing zeros. A literal with an exponent would be limited to the range of REAL."""
    if abs(value.adjusted()) < NUMERIC_DIGITS_MAX:
        return to_text(value)
    return f"CAST('{value}' AS NUMERIC)"


def format_type(column: Column) -> str:
    """Return the column's type with its parameters."""
    return f"NUMERIC({column.digits}, {column.scale})" if column.digits else column.declared or str(column.type)


def create_statements(table: Table, multiline: bool = False) -> list[str]:
    """Return the CREATE TABLE statement and the CREATE INDEX statements of a table, without terminators.

    The catalog does not distinguish a UNIQUE constraint from a unique index. The leading unique indexes are written as
    constraints, so that the order of all indexes, by which the planner breaks ties, stays the same.
    """
    check_names = {each.name for each in table.checks}  # CREATE TABLE rejects two constraints with one name.
    constraints = list(takewhile(lambda each: each.unique and each.name not in check_names, table.indexes))
    parts = [
        *map(_column_definition, table.columns),
        f"PRIMARY KEY ({_column_list(table, table.primary_key)})",
        *(
            f"CONSTRAINT {quote_identifier(each.name)} UNIQUE ({_column_list(table, each.columns)})"
            for each in constraints
        ),
        *(f"CONSTRAINT {quote_identifier(each.name)} CHECK {each.text}" for each in table.checks),
    ]
    body = "\n  " + ",\n  ".join(parts) + "\n" if multiline else ", ".join(parts)
    indexes = [_create_index(table, each) for each in table.indexes[len(constraints) :]]
    return [f"CREATE TABLE {quote_identifier(table.name)} ({body})", *indexes]


def _column_definition(column: Column) -> str:
    not_null = " NOT NULL" if column.not_null else ""
    default = f" DEFAULT {format_literal(column_default(column).value)}" if column.default else ""
    return f"{quote_identifier(column.name)} {format_type(column)}{not_null}{default}"


def _create_index(table: Table, index: Index) -> str:
    kind = "UNIQUE INDEX" if index.unique else "INDEX"
    columns = _column_list(table, index.columns)
    return f"CREATE {kind} {quote_identifier(index.name)} ON {quote_identifier(table.name)} ({columns})"


def _column_list(table: Table, positions: Sequence[int]) -> str:
    return ", ".join(quote_identifier(table.columns[position].name) for position in positions)
