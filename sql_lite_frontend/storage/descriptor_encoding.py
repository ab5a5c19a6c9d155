"""The stored form of descriptors.

Format 6 stores a descriptor as (field name, value) pairs, without the fields that have their default. Stored data also
has formats 4 and 5, which differ only in their number, and format 3 (see `read_table`).

Only this module knows how a declared type is stored.
"""

import json
import re
from collections.abc import Iterator
from dataclasses import fields, is_dataclass
from functools import cache, lru_cache
from types import UnionType
from typing import get_args, get_origin, get_type_hints

from argosy.node.base.codec import decode_plain, encode_plain
from argosy.sql.base.datatypes.builtin.enums import Enumeration, EnumType
from argosy.sql.base.datatypes.builtin.fractions import Numeric, precision_of
from argosy.sql.base.datatypes.builtin.integers import SEQUENCE_TYPES
from argosy.sql.base.datatypes.builtin.text import Record
from argosy.sql.base.datatypes.definition import DataType
from argosy.sql.base.datatypes.registry import REGISTERED_TYPES, TYPE_NAMES, resolve_type, type_info
from argosy.sql.base.datatypes.user_types import Composite, Domain, Member, TypeDescriptor
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Value
from argosy.sql.base.types import STORAGE_TYPES, Type, TypeInfo
from argosy.sql.storage.descriptors import Column, Namespace, Sequence, Table, View
from argosy.sql.storage.legacy.tuple_format import TUPLE_FORMAT, read_table
from argosy.sql.storage.routines import Overloads

FORMAT = 6
NAMED_FORMATS = (4, 5, FORMAT)

_ENUM, _USER_TYPE = "ENUM ", "USER_TYPE "
_SPELLINGS = {str(each): each for each in REGISTERED_TYPES if type_info(each).declared}
_field_types = cache(get_type_hints)


def encode_table(table: Table) -> bytes:
    """Encode a table descriptor."""
    return encode_descriptor(table)


def decode_table(stored: bytes) -> Table:
    """Decode a table descriptor. Raises 0A000 if it needs a later release."""
    version, *parts = decode_plain(stored)
    return read_table(parts) if version == TUPLE_FORMAT else decode_descriptor(Table, stored)


def encode_descriptor(descriptor: Table | View | Sequence | Namespace | EnumType | TypeDescriptor | Overloads) -> bytes:
    """Encode a descriptor."""
    return encode_plain((FORMAT, _to_plain(descriptor)))


def decode_descriptor[T](kind: type[T], stored: bytes) -> T:
    """Decode a descriptor of format 4, 5 or 6. Raises 0A000 if it needs a later release."""
    version, *parts = decode_plain(stored)
    if version not in NAMED_FORMATS:
        raise _too_new(f"format {version}")
    descriptor: T = _from_plain(kind, parts[0])
    return descriptor


def _too_new(feature: str) -> SqlError:
    message = f"the catalog was written by a later release of Argosy: a descriptor has {feature}"
    return SqlError("0A000", message, hint="upgrade this program's argosy package")


def spell_declared(declared: DataType | None) -> str:
    """Return the stored spelling of a declared type. For a built-in type, that is its SQL."""
    if isinstance(declared, (Composite, Domain)):
        return _USER_TYPE + _to_json(_type_parts(declared))
    if not isinstance(declared, Enumeration):
        return str(declared or "")
    return _ENUM + _to_json((declared.id, declared.name, declared.labels))


def _to_json(parts: object) -> str:
    # A spelling has no parenthesis except that of a modifier, so it equals the one in stored data.
    return json.dumps(parts, ensure_ascii=False, separators=(",", ":")).replace("(", "\\u0028")


def _type_parts(declared: DataType | None) -> object:
    """Return a list for a composite type or a domain, and the spelling of any other type."""
    if isinstance(declared, Composite):
        members = [(each.name, each.type.value, _type_parts(each.declared)) for each in declared.members]
        return declared.id, declared.name, members
    if isinstance(declared, Domain):
        base = declared.base.type.value, _type_parts(declared.base.declared)
        return declared.id, declared.name, *base, declared.not_null, declared.default, declared.checks
    return (declared.digits, declared.scale) if isinstance(declared, Numeric) else spell_declared(declared)


def _from_parts(parts: Value) -> DataType | None:
    match parts:
        case [digits, scale]:
            return Numeric(digits, scale)
        case [type_id, name, members]:
            return Composite(
                type_id,
                name,
                tuple(Member(field, _from_plain(Type, kind), _from_parts(inner)) for field, kind, inner in members),
            )
        case [type_id, name, kind, inner, not_null, default, checks]:
            base = TypeInfo(_from_plain(Type, kind), True, _from_parts(inner))
            return Domain(type_id, name, base, not_null, default, tuple(map(tuple, checks)))
    return _read_declared(parts)


@lru_cache(512)
def _read_declared(text: str) -> DataType | None:
    if not text or text in _SPELLINGS:
        return _SPELLINGS.get(text)
    if text.startswith(_USER_TYPE):
        return _from_parts(json.loads(text.removeprefix(_USER_TYPE)))
    if text.startswith(_ENUM):
        type_id, name, labels = json.loads(text.removeprefix(_ENUM))
        return Enumeration(type_id, name, tuple(labels))
    if text.startswith("RECORD "):
        return Record(tuple(re.findall(r" (.*?):(\w+)", text)))
    name, *sizes = text.removesuffix(")").split("(")
    if name not in TYPE_NAMES:
        raise _too_new(f"the type {name}")
    return resolve_type(name, list(map(int, sizes)), -1).declared


def _precision(column: Column) -> tuple[int, int]:
    numeric = precision_of(column)
    return (numeric.digits, numeric.scale) if numeric else (0, 0)


def _stored_fields(descriptor: object) -> Iterator[tuple[str, object]]:
    """Yield the fields that differ from their defaults. The precision of a NUMERIC is two fields after `default`."""
    assert is_dataclass(descriptor), "every part of a descriptor is a dataclass"
    for each in fields(descriptor):
        value = getattr(descriptor, each.name)
        if isinstance(descriptor, Sequence) and each.name == "declared":
            value = SEQUENCE_TYPES[value] or None
        if value != each.default and not isinstance(value, Numeric):
            yield each.name, value
        if isinstance(descriptor, Column) and each.name == "default":
            yield from (pair for pair in zip(("digits", "scale"), _precision(descriptor), strict=True) if pair[1])


def _to_plain(value: object) -> object:
    if isinstance(value, DataType):
        return spell_declared(value)
    if is_dataclass(value):
        return tuple([(name, _to_plain(item)) for name, item in _stored_fields(value)])
    if isinstance(value, tuple):
        return tuple(map(_to_plain, value))
    return value.value if isinstance(value, Type) else value


def _from_plain(kind: object, value: Value) -> Value:
    if kind in (str, int, bool):
        return value
    if get_origin(kind) is UnionType:
        return None if value is None else _from_plain(get_args(kind)[0], value)
    if get_origin(kind) is tuple:
        return tuple(_from_plain(get_args(kind)[0], each) for each in value)
    if kind is Type:
        if value not in STORAGE_TYPES:
            raise _too_new(f"the type {value}")
        return STORAGE_TYPES[value]
    if kind is DataType:
        return _read_declared(value)
    if not isinstance(kind, type) or not is_dataclass(kind):
        return value
    types, stored, values = _field_types(kind), dict(value), dict[str, object]()
    if kind is Column and "digits" in stored:
        values["declared"] = Numeric(stored.pop("digits"), stored.pop("scale", 0))
    if kind is Sequence and "declared" in stored:
        values["declared"] = {name: each for each, name in SEQUENCE_TYPES.items()}[stored.pop("declared")]
    for name, each in stored.items():
        if name not in types:
            raise _too_new(f"the field {name}")
        values[name] = _from_plain(types[name], each)
    return kind(**values)
