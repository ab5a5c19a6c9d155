"""The codecs of plain data: CBOR, JSON or an object that the caller supplies."""

import json
from collections.abc import Collection, Mapping
from dataclasses import is_dataclass
from enum import Enum
from itertools import count
from typing import Any, Literal, Protocol

import msgspec

from argosy.api.mapping.equality import COMMON_SCALARS, is_model, require_equal
from argosy.node.base.codec import OBJECT_INTEGER_BYTES_MAX, decode_object, encode_object, tag_tuples
from argosy.node.base.nesting import shallow_json
from argosy.ranges.base.config import VALUE_BYTES_MAX
from argosy.txn.protocol.errors import BadInput, BadType

DEPTH_MAX = 100  # containers inside each other
SMALL_DEPTH, SMALL_ELEMENTS = 5, 10_000  # Such a value is far from the limits, even if it shares its parts.
# A set is a tag around an array, and the innermost value may be a tagged array of tagged integers.
CBOR_DEPTH_MAX = 2 * DEPTH_MAX + 4
# The modules whose `loads` can execute the stored bytes.
UNSAFE_MODULES = frozenset(("pickle", "_pickle", "cloudpickle", "dill", "jsonpickle", "marshal"))
JSON_MODULES = frozenset(("json", "orjson"))
_JSON_DECODER = json.JSONDecoder()
_JSON_ENCODER = json.JSONEncoder(allow_nan=False, ensure_ascii=False, check_circular=False, separators=(",", ":"))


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
            raise TypeError("it holds a dataclass, struct, model or enum; pass the type of the values after the name")
        data = _encode_cbor(value, classes)
        require_equal(self.loads(data), value)
        return data

    def dumps_unchecked(self, value: Any, /) -> bytes:
        """Encode a value that the caller reads back."""
        return _encode_cbor(value, _find_classes(value))

    def loads(self, data: bytes, /) -> Any:
        """Decode a value."""
        return decode_object(data, CBOR_DEPTH_MAX)


def _encode_cbor(value: object, classes: set[type]) -> bytes:
    return encode_object(tag_tuples(value) if tuple in classes else value, classes <= {dict, list, tuple, set})


class JsonCodec:
    """Compact, standard JSON, which has no NaN or infinity."""

    def dumps(self, value: Any, /) -> str:
        """Encode a value, and check that it reads back."""
        text = self.dumps_unchecked(value)
        require_equal(_JSON_DECODER.raw_decode(text)[0], value)
        return text

    def dumps_unchecked(self, value: Any, /) -> str:
        """Encode a value that the caller reads back."""
        _find_classes(value)
        return _JSON_ENCODER.encode(value)

    def loads(self, data: bytes, /) -> Any:
        """Decode a value. The interpreter limits the digits of an integer."""
        text = shallow_json(data.decode("utf-8"))
        if text[:1] == "{" and (found := _JSON_DECODER.raw_decode(text))[1] == len(text):
            return found[0]  # `json.loads` would also search for spaces at both ends.
        return json.loads(text)


_BUILT_IN: dict[str, Codec] = {"cbor": CborCodec(), "json": JsonCodec()}


def choose_codec(choice: CodecChoice) -> tuple[str, Codec]:
    """Return the name under which a `codec` argument is recorded, and the codec. Raises BadInput."""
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
    has_fields = is_dataclass(each) or is_model(each) or issubclass(each, (msgspec.Struct, Enum))
    return has_fields and not issubclass(each, (str, int, float))


def _find_few_classes(value: object) -> set[type] | None:
    """Return the result of `_find_classes` for a small value of dicts, lists and scalars, and otherwise None."""
    classes: set[type] = set()
    level: list[Any] = [] if type(value) in COMMON_SCALARS else [value]
    for _ in range(SMALL_DEPTH):
        below: list[object] = []
        for each in level:
            classes.add(kind := type(each))
            if kind is dict or kind is list:
                below += each
                if kind is dict:
                    below += each.values()
                if len(below) > SMALL_ELEMENTS:
                    return None
            elif isinstance(each, Collection):
                return None
        if not (level := [each for each in below if type(each) not in COMMON_SCALARS]):
            return classes
    return None


def _find_classes(value: object) -> set[type]:
    """Return the classes in a value, apart from those of common scalars. All kinds of tuple count as `tuple`.

    Raises ValueError if encoding would overflow the stack, or would visit more elements than a value can hold.
    """
    if (found := _find_few_classes(value)) is not None:
        return found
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
                if type(child) not in COMMON_SCALARS:
                    known = below.get(identity := id(child))
                    below[identity] = (child, times if known is None else times + known[1])
        if not (level := below):
            break
    return classes - COMMON_SCALARS
