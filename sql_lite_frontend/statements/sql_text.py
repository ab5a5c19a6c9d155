"""SQL text that recreates values and types exactly, for SHOW CREATE TABLE and for dumps.

A literal contains only printable characters, so it is safe on a terminal and survives a conversion of line ends. Names
and CHECK conditions have no escape syntax and are written as they are stored.
"""

import re
from decimal import Decimal
from math import isfinite

from argosy.sql.base.arrays import Array
from argosy.sql.base.datatypes.builtin.arrays import element_declared
from argosy.sql.base.datatypes.builtin.enums import ENUM_SPELLING, enum_of
from argosy.sql.base.datatypes.builtin.text import with_padding
from argosy.sql.base.datatypes.registry import PLAIN_TYPES, SQL_TYPES, TEXT_FORM_TYPES, to_text
from argosy.sql.base.errors import SEPARATOR
from argosy.sql.base.infinity import Infinity
from argosy.sql.base.rows import Value
from argosy.sql.base.types import Type
from argosy.sql.base.values import NUMERIC_PLACES_MAX, SHORT_DIGITS, scale_of
from argosy.sql.storage.catalog import Column

_MAY_NEED_ESCAPE = re.compile(r"[^ -\[\]-~]")  # A backslash, or anything but printable ASCII.


def format_literal(value: Value) -> str:
    """Return a constant expression that stores exactly `value` in a column of its type."""
    if value is None:
        return "NULL"
    if isinstance(value, tuple):  # A value of type ANY.
        return format_literal(value[1])
    if isinstance(value, float) and not isfinite(value):
        return f"non_finite('{value}')"
    if isinstance(value, str):
        return _text_literal(with_padding(value))
    if isinstance(value, (Array, Infinity)):
        return _text_literal(to_text(value))
    match sql_type := Type.TIMESTAMPTZ if getattr(value, "tzinfo", None) else SQL_TYPES[type(value)]:
        case Type.BLOB:
            return f"x'{value.hex()}'"
        case Type.BOOLEAN:
            return "TRUE" if value else "FALSE"
        case Type.NUMERIC:
            return _numeric_literal(value)
        case _ if sql_type in TEXT_FORM_TYPES:
            return PLAIN_TYPES[sql_type].literal.format(type=sql_type, text=to_text(value).replace("'", "''"))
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
    if abs(value.adjusted()) < SHORT_DIGITS and scale_of(value) <= NUMERIC_PLACES_MAX:
        return to_text(value)
    return f"CAST('{value}' AS NUMERIC)"


def format_type(column: Column) -> str:
    """Return the column's type with its parameters."""
    storage, declared = column.type.element or column.type, element_declared(column.declared)
    name = str(declared or storage)
    if enum := enum_of(column):
        name = f"{ENUM_SPELLING}({', '.join(map(format_literal, enum.name.split(SEPARATOR)))})"
    return name + "[]" * bool(column.type.element)
