"""The codecs of a mapping's values: CBOR, JSON, or an object that the caller supplies."""

import json
from collections.abc import Collection, Mapping
from itertools import count
from typing import Any, Literal, Protocol

from argosy.node.base.codec import decode_object, encode_object
from argosy.node.base.nesting import shallow_json
from argosy.ranges.base.config import VALUE_BYTES_MAX
from argosy.txn.protocol.errors import BadInput, BadType

DEPTH_MAX = 100  # containers inside each other
# A set is a tag around an array, and the innermost value may be a tagged array of tagged integers.
CBOR_DEPTH_MAX = 2 * DEPTH_MAX + 4
# The modules whose `loads` can execute the stored bytes.
UNSAFE_MODULES = frozenset(("pickle", "_pickle", "cloudpickle", "dill", "jsonpickle", "marshal"))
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
        """Encode a value, and check that it can be read back. cbor2 encodes some types that the decoder rejects."""
        is_ordinary = _check_nesting(value)
        data = encode_object(value, is_ordinary)
        self.loads(data)
        return data

    def loads(self, data: bytes, /) -> Any:
        """Decode a value."""
        return decode_object(data, CBOR_DEPTH_MAX)


class JsonCodec:
    """Compact, standard JSON, which has no NaN or infinity."""

    def dumps(self, value: Any, /) -> str:
        """Encode a value."""
        _check_nesting(value)
        return json.dumps(value, allow_nan=False, ensure_ascii=False, separators=(",", ":"))

    def loads(self, data: bytes, /) -> Any:
        """Decode a value. The interpreter limits the digits of an integer."""
        return json.loads(shallow_json(data.decode("utf-8")))


_BUILT_IN: dict[str, Codec] = {"cbor": CborCodec(), "json": JsonCodec()}


def choose_codec(choice: CodecChoice) -> Codec:
    """Return the codec for the `codec` argument of `mapping`. Raises BadInput."""
    expected = 'codec must be "cbor", "json", or an object with dumps and loads'
    if isinstance(choice, str):
        if choice not in _BUILT_IN:
            raise BadInput(f"{expected}, not {choice[:40]!r}")
        return _BUILT_IN[choice]
    if not (callable(getattr(choice, "dumps", None)) and callable(getattr(choice, "loads", None))):
        raise BadType(f"{expected}, not {type(choice).__name__}")
    if str(getattr(choice.loads, "__module__", "")).partition(".")[0] in UNSAFE_MODULES:
        raise BadInput(
            "pickle and similar codecs are refused, because anyone who can write to the database could then run code "
            'in this process; use "cbor" or "json", and convert objects to dicts'
        )
    # Direct calls into cbor2 would bypass the fork and signal handlers.
    return _BUILT_IN["cbor"] if getattr(choice, "__name__", "") == "cbor2" else choice


def _check_nesting(value: object) -> bool:
    """Raise ValueError if encoding would overflow the stack, or would visit more elements than a value can hold.

    Returns whether the value consists only of containers and common scalars.
    """
    # Each level has its containers by id, with how often they occur. A shared one is thus visited once per level.
    level, element_count = {id(value): (value, 1)}, 0
    is_ordinary = True
    for depth in count(1):
        below: dict[int, tuple[object, int]] = {}
        for each, times in level.values():
            if not isinstance(each, Collection) or isinstance(each, str | bytes | bytearray):
                is_ordinary = is_ordinary and type(each) in _COMMON_SCALARS
                continue
            if depth > DEPTH_MAX:
                raise ValueError(f"it contains itself, or is nested more than {DEPTH_MAX} deep")
            element_count += times * len(each)
            if element_count > VALUE_BYTES_MAX:
                raise ValueError(f"value too large (the limit is {VALUE_BYTES_MAX} bytes)")
            for child in [*each, *each.values()] if isinstance(each, Mapping) else each:
                if type(child) not in _COMMON_SCALARS:
                    below[id(child)] = (child, times + below.get(id(child), (child, 0))[1])
        if not (level := below):
            break
    return is_ordinary
