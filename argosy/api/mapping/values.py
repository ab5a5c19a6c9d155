"""The codecs of values: CBOR, JSON or an object that the caller supplies, with or without the values' type."""

import json
import reprlib
from collections.abc import Collection, Mapping
from dataclasses import fields, is_dataclass
from datetime import timedelta
from decimal import Decimal
from enum import Enum
from itertools import count
from typing import Any, Literal, Protocol
from uuid import UUID

import msgspec

from argosy.api.arguments import as_bytes
from argosy.node.base.codec import OBJECT_INTEGER_BYTES_MAX, decode_object, encode_object, tag_tuples
from argosy.node.base.dates import date, datetime, hide_date_classes
from argosy.node.base.nesting import shallow_json
from argosy.ranges.base.config import VALUE_BYTES_MAX
from argosy.txn.protocol.errors import BadInput, BadType

__dir__ = hide_date_classes(globals())

DEPTH_MAX = 100  # containers inside each other
# A set is a tag around an array, and the innermost value may be a tagged array of tagged integers.
CBOR_DEPTH_MAX = 2 * DEPTH_MAX + 4
# The modules whose `loads` can execute the stored bytes.
UNSAFE_MODULES = frozenset(("pickle", "_pickle", "cloudpickle", "dill", "jsonpickle", "marshal"))
JSON_MODULES = frozenset(("json", "orjson"))
# msgspec would turn these into text, from which a datetime comes back without its zone.
_CBOR_SCALARS = (bytes, bytearray, date, datetime, timedelta, Decimal, UUID)
_JSON_DECODER = json.JSONDecoder()
_JSON_ENCODER = json.JSONEncoder(allow_nan=False, ensure_ascii=False, check_circular=False, separators=(",", ":"))
_COMMON_SCALARS = frozenset((str, int, float, bool, bytes, type(None)))


class Codec(Protocol):
    """An encoding of values. The modules `json`, `orjson` and `msgpack` have this interface."""

    def dumps(self, value: Any, /) -> bytes | str:
        """Encode a value. A str is stored as UTF-8."""
        ...

    def loads(self, data: bytes, /) -> Any:
        """Decode the stored bytes."""
        ...


CodecChoice = Literal["cbor", "json"] | Codec


class CborCodec:
    """The default codec."""

    def dumps(self, value: Any, /) -> bytes:
        """Encode a value, and check that it reads back. cbor2 encodes some types that the decoder rejects."""
        classes = _find_classes(value)
        if classes <= {dict, list}:
            data = encode_object(value, True)
            if len(data) > OBJECT_INTEGER_BYTES_MAX:  # Only an integer that is too long would not read back.
                self.loads(data)
            return data
        if any(map(_needs_type, classes)):
            raise TypeError("it holds a dataclass, a struct or an enum; pass the type of the values after the name")
        data = encode_object(tag_tuples(value) if tuple in classes else value, classes <= {dict, list, tuple, set})
        _require_equal(self.loads(data), value)
        return data

    def loads(self, data: bytes, /) -> Any:
        """Decode a value."""
        return decode_object(data, CBOR_DEPTH_MAX)


class JsonCodec:
    """Compact, standard JSON, which has no NaN or infinity."""

    def dumps(self, value: Any, /) -> str:
        """Encode a value, and check that it reads back."""
        text = _json_text(value)
        _require_equal(_JSON_DECODER.raw_decode(text)[0], value)
        return text

    def loads(self, data: bytes, /) -> Any:
        """Decode a value. The interpreter limits the digits of an integer."""
        return json.loads(shallow_json(data.decode("utf-8")))


def _json_text(value: object) -> str:
    _find_classes(value)
    return _JSON_ENCODER.encode(value)


class TypedCodec:
    """A codec for one type, which msgspec converts to and from the plain values of another codec."""

    def __init__(self, value_type: Any, codec: Codec) -> None:
        self._type, self._codec = value_type, codec
        self._is_cbor = isinstance(codec, CborCodec)
        self._dumps = _json_text if isinstance(codec, JsonCodec) else codec.dumps  # The type restores any tuples.

    def dumps(self, value: Any, /) -> bytes:
        """Encode a value, and check that it reads back. That also validates it."""
        kept = _CBOR_SCALARS if self._is_cbor else ()
        plain = msgspec.to_builtins(value, builtin_types=kept, str_keys=not self._is_cbor, enc_hook=_to_base_date)
        data = as_bytes(self._dumps(plain))
        _require_equal(self.loads(data), value)
        return data

    def loads(self, data: bytes, /) -> Any:
        """Decode and validate a value."""
        return msgspec.convert(self._codec.loads(data), self._type, str_keys=not self._is_cbor, dec_hook=_read_date)


def _to_base_date(value: object) -> date:
    """Convert an instance of a subclass, such as freezegun's, which msgspec does not know."""
    if not isinstance(value, date):
        raise TypeError(f"msgspec cannot convert the type {type(value).__name__}")
    return datetime.combine(value, value.timetz()) if isinstance(value, datetime) else date(*value.timetuple()[:3])


def _read_date(kind: type, value: object) -> object:
    """Read a field whose annotation names such a subclass. msgspec then checks the result against `kind`."""
    return msgspec.convert(value, datetime if issubclass(kind, datetime) else date) if issubclass(kind, date) else value


_BUILT_IN: dict[str, Codec] = {"cbor": CborCodec(), "json": JsonCodec()}


def choose_codec(choice: CodecChoice, value_type: object) -> tuple[str, Codec]:
    """Return the name under which a `codec` argument is recorded, and the codec for `value_type`. Raises BadInput."""
    if isinstance(value_type, str):
        raise BadType(f"the type of the values must not be a str; name a codec with codec={value_type[:40]!r}")
    name, codec = _choose_plain_codec(choice)
    return name, codec if value_type is Any else TypedCodec(value_type, codec)


def _choose_plain_codec(choice: CodecChoice) -> tuple[str, Codec]:
    expected = 'codec must be "cbor", "json", or an object with dumps and loads'
    if isinstance(choice, str):
        if choice not in _BUILT_IN:
            raise BadInput(f"{expected}, not {choice[:40]!r}")
        return choice, _BUILT_IN[choice]
    if not (callable(getattr(choice, "dumps", None)) and callable(getattr(choice, "loads", None))):
        hint = "; pass the type of the values after the name" if isinstance(choice, type) else ""
        raise BadType(f"{expected}, not {type(choice).__name__}{hint}")
    if str(getattr(choice.loads, "__module__", "")).partition(".")[0] in UNSAFE_MODULES:
        raise BadInput(
            "pickle and similar codecs are refused, because anyone who can write to the database could then run code "
            'in this process; use "cbor" or "json", and pass the type of the values after the name'
        )
    module = getattr(choice, "__name__", "")
    if module == "cbor2":  # Direct calls into it would bypass the fork and signal handlers.
        return "cbor", _BUILT_IN["cbor"]
    return "json" if module in JSON_MODULES else "custom", choice


def _needs_type(each: type) -> bool:
    return not issubclass(each, (str, int, float)) and (is_dataclass(each) or issubclass(each, (msgspec.Struct, Enum)))


def _require_equal(read: object, written: object) -> None:
    if not _is_equal(read, written):
        raise ValueError(f"it would read back changed, as {reprlib.repr(read)}")


def _is_equal(read: Any, written: Any) -> bool:
    """Compare like `==`, but compare unequal objects by field, and unequal scalars such as NaN by their text."""
    try:
        if read == written:
            return True
    except ArithmeticError:  # A signalling NaN raises this.
        pass
    if isinstance(read, dict) and isinstance(written, Mapping):
        read, written = list(read.items()), list(written.items())
    if not isinstance(written, type(read)):
        return False
    if isinstance(read, (list, tuple)):
        return len(read) == len(written) and all(map(_is_equal, read, written))
    if is_dataclass(read) or hasattr(read, "__attrs_attrs__"):
        names = [each.name for each in (fields(read) if is_dataclass(read) else read.__attrs_attrs__)]
    elif isinstance(read, msgspec.Struct):
        names = list(read.__struct_fields__)
    else:
        return str(read) == str(written)
    return type(read) is type(written) and all(_is_equal(getattr(read, each), getattr(written, each)) for each in names)


def _find_classes(value: object) -> set[type]:
    """Return the classes in a value, apart from those of common scalars. All kinds of tuple count as `tuple`.

    Raises ValueError if encoding would overflow the stack, or would visit more elements than a value can hold.
    """
    # Each level has its containers by id, with how often they occur. A shared one is thus visited once per level.
    level: dict[int, tuple[Any, int]] = {id(value): (value, 1)}
    element_count = 0
    classes: set[type] = set()
    for depth in count(1):
        below: dict[int, tuple[object, int]] = {}
        for each, times in level.values():
            classes.add(kind := tuple if isinstance(each, tuple) else type(each))
            is_common = kind is dict or kind is list  # The abstract classes take ten times as long to test.
            if not is_common and (not isinstance(each, Collection) or isinstance(each, (str, bytes, bytearray))):
                continue
            if depth > DEPTH_MAX:
                raise ValueError(f"it contains itself, or is nested more than {DEPTH_MAX} deep")
            element_count += times * len(each)
            if element_count > VALUE_BYTES_MAX:
                raise ValueError(f"value too large (the limit is {VALUE_BYTES_MAX} bytes)")
            for child in [*each, *each.values()] if kind is not list and isinstance(each, (dict, Mapping)) else each:
                if type(child) not in _COMMON_SCALARS:
                    known = below.get(identity := id(child))
                    below[identity] = (child, times if known is None else times + known[1])
        if not (level := below):
            break
    return classes - _COMMON_SCALARS
