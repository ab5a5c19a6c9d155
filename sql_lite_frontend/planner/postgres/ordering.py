"""PostgreSQL's order of jsonb and enum values, which the other dialect compares as text."""

from dataclasses import replace
from decimal import Decimal
from typing import Any

from argosy.sql.base.arrays import elementwise
from argosy.sql.base.enums import is_enum, label_position, parse_enum
from argosy.sql.base.json_text import load
from argosy.sql.base.types import Type
from argosy.sql.expression.nodes import Constant, Expression
from argosy.sql.planner.binding.coercion import strict
from argosy.sql.storage.key_encoding import encode_tuple

_NULL, _STRING, _NUMBER, _BOOLEAN, _ARRAY, _OBJECT = range(6)


def _key(value: Any) -> bytes:
    match value:
        case None:
            return encode_tuple((_NULL,))
        case str():
            return encode_tuple((_STRING, value))
        case bool():
            return encode_tuple((_BOOLEAN, value))
        case list():
            return encode_tuple((_ARRAY, len(value))) + b"".join(map(_key, value))
        case dict():
            return encode_tuple((_OBJECT, len(value))) + b"".join(_key(each) + _key(value[each]) for each in value)
    return encode_tuple((_NUMBER, Decimal(value)))


def _document_key(text: str) -> bytes:
    return b"" if text == "[]" else _key(load(text))  # At the top level, an empty array precedes even null.


def in_sort_order(value: Expression) -> Expression:
    """Return an expression that compares as PostgreSQL compares `value`. It is `value` unless that is jsonb or enum."""
    if is_enum(value.declared):
        find = elementwise(label_position(value.declared), value.type)
        kind = Type.INTEGER_ARRAY if value.type.element else Type.INTEGER
        if isinstance(value, Constant):
            return Constant(None if value.value is None else find(value.value), kind)
        return strict("enum_order", (value,), kind, find)
    if value.type is not Type.JSONB:
        return value
    if isinstance(value, Constant):
        return Constant(None if value.value is None else _document_key(value.value), Type.BLOB)
    return strict("jsonb_order", (value,), Type.BLOB, _document_key)


def label_at(position: Expression, declared: str) -> Expression:
    """Undo `in_sort_order` for an enum type or its arrays."""
    enum, kind = parse_enum(declared), Type.TEXT_ARRAY if position.type.element else Type.TEXT
    label = elementwise((enum.labels or ()).__getitem__, kind)
    return replace(strict(f"label of {enum.name}", (position,), kind, label), declared=declared)
