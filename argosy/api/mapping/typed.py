"""The conversion between values of a type and the plain data of a codec, by msgspec or by a model of pydantic."""

from collections.abc import Callable
from datetime import timedelta
from decimal import Decimal
from functools import lru_cache, partial
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network
from pathlib import PurePath
from typing import Any, NamedTuple, TypeAliasType, Union, get_args, get_origin
from uuid import UUID

import msgspec

from argosy.api.arguments import as_bytes
from argosy.api.mapping.equality import TYPES_MAX, is_model, require_equal
from argosy.api.mapping.shapes import (
    Recursion,
    ShapeBuilder,
    Shapes,
    has_unknown,
    merge,
    positions_of,
    quick_test,
    without_unknown,
)
from argosy.api.mapping.values import CborCodec, Codec, JsonCodec
from argosy.node.base.dates import date, datetime, hide_date_classes
from argosy.node.base.interrupts import is_from_handler
from argosy.txn.client.codec_records import Positions
from argosy.txn.protocol.errors import BadType

__dir__ = hide_date_classes(globals())

Upgrade = Callable[[Any], Any]
# msgspec would turn these into text, from which a datetime comes back without its zone.
_CBOR_SCALARS = (bytes, bytearray, date, datetime, timedelta, Decimal, UUID)
_STORED_AS_TEXT = (PurePath, IPv4Address, IPv6Address, IPv4Network, IPv6Network)


class Schema(NamedTuple):
    """A type in the form that msgspec takes, with the shapes of its plain data."""

    type: Any
    shapes: Shapes
    positions: Positions
    is_known: Callable[[Any], bool] | None  # the result of `quick_test`, if the type has fields


def schema_of(value_type: Any) -> Schema:
    """Analyze a type. Raises BadType."""
    if isinstance(value_type, str):
        raise BadType(f"the type of the values must not be a str; name a codec with codec={value_type[:40]!r}")
    try:
        hash(value_type)
    except TypeError:  # An annotation can hold anything.
        return _analyze.__wrapped__(value_type)
    return _analyze(value_type)


@lru_cache(TYPES_MAX)
def _analyze(value_type: Any) -> Schema:
    try:
        finite = _cut_recursion(value_type, {})
        shapes = ShapeBuilder().of_type(msgspec.inspect.type_info(finite))
    except RecursionError:
        reason = "a recursive alias must not be generic or the type of a field; use a recursive class or Any there"
        raise BadType(f"cannot store values of the type {value_type}: {reason}") from None
    except (TypeError, NameError) as error:
        raise BadType(f"cannot store values of the type {value_type}: {error}") from error
    return Schema(finite, shapes, positions_of(shapes), None if shapes is None else quick_test(shapes))


def _cut_recursion(hint: Any, enclosing: dict[TypeAliasType, Recursion]) -> Any:
    """Return a type in which a placeholder stands for each alias that occurs inside itself."""
    if isinstance(hint, TypeAliasType):
        if hint in enclosing:
            return enclosing[hint]
        placeholder = Recursion(hint.__name__, (), {})
        placeholder.target = _cut_recursion(hint.__value__, enclosing | {hint: placeholder})
        return placeholder.target
    arguments = tuple(_cut_recursion(each, enclosing) for each in get_args(hint))
    return hint if arguments == get_args(hint) else (get_origin(hint) or Union)[arguments]


class TypedCodec:
    """A codec for one type, whose values it converts to and from the plain data of another codec."""

    def __init__(self, schema: Schema, codec: Codec, upgrade: Upgrade | None) -> None:
        self._type, self._shapes, self._codec, self._upgrade = schema.type, schema.shapes, codec, upgrade
        self._is_cbor, self._is_known = isinstance(codec, CborCodec), schema.is_known
        self._hook = _HOOKS[self._is_cbor]
        # The type restores what these would check, such as tuples in JSON.
        self._dumps = codec.dumps_unchecked if isinstance(codec, (CborCodec, JsonCodec)) else codec.dumps

    def dumps(self, value: Any, /) -> bytes:
        """Encode a value, and check that it reads back. That also validates it."""
        kept = _CBOR_SCALARS if self._is_cbor else ()
        plain = msgspec.to_builtins(value, builtin_types=kept, str_keys=not self._is_cbor, enc_hook=_to_plain)
        data = as_bytes(self._dumps(plain))
        require_equal(self._convert(self._plain(data)), value)
        return data

    def loads(self, data: bytes, extended: set[bytes], collection: bytes) -> Any:
        """Decode and validate a value. If it has fields that the type lacks, add `collection` to `extended`."""
        plain = self._codec.loads(data) if self._upgrade is None else self._plain(data)
        try:
            is_known = self._is_known is None or self._is_known(plain)
        except TypeError, AttributeError:
            is_known = False
        if is_known or not has_unknown(self._shapes, plain):
            return msgspec.convert(plain, self._type, str_keys=not self._is_cbor, dec_hook=self._hook)
        extended.add(collection)
        return self._convert_extended(plain)

    def _convert_extended(self, plain: Any) -> Any:
        try:
            return self._convert(plain)  # The validator of a model may use the field.
        except msgspec.ValidationError:  # Some types refuse it.
            return self._convert(without_unknown(self._shapes, plain))

    def _plain(self, data: bytes) -> Any:
        return self._codec.loads(data) if self._upgrade is None else self._upgrade(self._codec.loads(data))

    def _convert(self, plain: Any) -> Any:
        return msgspec.convert(plain, self._type, str_keys=not self._is_cbor, dec_hook=self._hook)

    def merge(self, stored: bytes, data: bytes) -> bytes:
        """Return the result of `dumps` with the unknown fields of a stored value. Raises ValueError."""
        try:
            old = self._plain(stored)
        except Exception as error:  # A put is the remedy for an item that cannot be decoded.
            if is_from_handler(error):
                raise
            return data
        merged = as_bytes(self._dumps(merge(self._shapes, old, self._codec.loads(data))))
        if merged != data:  # An upgrade or a validator may let a kept field override a written one.
            require_equal(self._convert_extended(self._plain(merged)), self._convert(self._plain(data)))
        return merged


def _to_plain(value: Any) -> object:
    """Convert a value that msgspec does not know. That includes the subclasses of dates, such as freezegun's."""
    if is_model(type(value)):
        return value.model_dump(mode="json", by_alias=False, round_trip=True, warnings="error")
    if isinstance(value, _STORED_AS_TEXT):
        return str(value)
    if not isinstance(value, date):
        raise TypeError(f"msgspec cannot convert the type {type(value).__name__}")
    return datetime.combine(value, value.timetz()) if isinstance(value, datetime) else date(*value.timetuple()[:3])


def _from_plain(is_cbor: bool, kind: Any, plain: object) -> object:
    """Read a value whose type msgspec does not know. msgspec then checks the result against `kind`."""
    if isinstance(kind, Recursion):
        return msgspec.convert(plain, kind.target, str_keys=not is_cbor, dec_hook=_HOOKS[is_cbor])
    if is_model(kind):  # Only from JSON does a strict model accept what it has dumped.
        return kind.model_validate_json(msgspec.json.encode(plain), by_alias=False, by_name=True)
    if issubclass(kind, _STORED_AS_TEXT):
        return kind(msgspec.convert(plain, str))
    return msgspec.convert(plain, datetime if issubclass(kind, datetime) else date) if issubclass(kind, date) else plain


_HOOKS = partial(_from_plain, False), partial(_from_plain, True)
