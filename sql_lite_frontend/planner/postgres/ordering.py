"""PostgreSQL's order of jsonb, inet and enum values, which the other dialect compares as text."""

from dataclasses import replace
from decimal import Decimal
from ipaddress import ip_interface
from typing import Any

from argosy.sql.base.arrays import elementwise
from argosy.sql.base.declared import INET
from argosy.sql.base.enums import is_enum, label_position, parse_enum
from argosy.sql.base.json_text import load
from argosy.sql.base.types import Type
from argosy.sql.expression.nodes import Constant, Expression
from argosy.sql.planner.binding.coercion import INET_ORDER, strict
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


def _address_key(text: str) -> str:
    """Return text that sorts by the family, the bits of the network and then the host. It ends with the address."""
    address = ip_interface(text)
    bits = f"{int(address.ip):0{address.max_prefixlen}b}"
    return f"{address.version}{bits[: address.network.prefixlen]} {int(address.ip):032x} {text}"


def in_sort_order(value: Expression) -> Expression:
    """Return an expression that compares as PostgreSQL compares `value`. It is `value` for most types."""
    if is_enum(value.declared):
        find = elementwise(label_position(value.declared), value.type)
        kind = Type.INTEGER_ARRAY if value.type.element else Type.INTEGER
        if isinstance(value, Constant):
            return Constant(None if value.value is None else find(value.value), kind)
        return strict("enum_order", (value,), kind, find)
    if value.declared == INET:
        key = elementwise(_address_key, value.type)
        if isinstance(value, Constant):
            return Constant(None if value.value is None else key(value.value), value.type)
        return strict(INET_ORDER, (value,), value.type, key)
    if value.type is not Type.JSONB:
        return value
    if isinstance(value, Constant):
        return Constant(None if value.value is None else _document_key(value.value), Type.BLOB)
    return strict("jsonb_order", (value,), Type.BLOB, _document_key)


def from_sort_order(position: Expression, declared: str) -> Expression:
    """Undo `in_sort_order` for a type with `has_own_order`, or its arrays."""
    if declared == INET:
        address = elementwise(lambda key: key.rpartition(" ")[2], position.type)
        return replace(strict("inet_value", (position,), position.type, address), declared=declared)
    enum, kind = parse_enum(declared), Type.TEXT_ARRAY if position.type.element else Type.TEXT
    label = elementwise((enum.labels or ()).__getitem__, kind)
    return replace(strict(f"label of {enum.name}", (position,), kind, label), declared=declared)
