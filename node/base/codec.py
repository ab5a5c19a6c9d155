"""Encoding of messages and plain values. Other modules use this one instead of msgspec and cbor2.

A `Message` class declares its fields, their types and its tag, and is encoded as the MessagePack array `[tag, field,
...]`. msgspec encodes, decodes and checks the types in C, which matters because nearly every request passes through
here four times. `typed_decoder` does the same for values without a class. The decoder loads each class from the
module that node/protocol/tags.py names for its tag.

A later release may append fields to a message. Such a field is ignored if it is empty, and in a reply. Otherwise the
message is an `UnknownMessage`, like one with an unknown tag (docs/internals/formats.md#wire-and-cluster-versions).

Plain values are written rarely and may stay on disk for years. They are encoded as CBOR. The decoder rejects maps, CBOR
tags, indefinite lengths and deep nesting, with which a small input could take a lot of memory.

Objects are the values of a user's mapping. They are CBOR too, and may hold maps and most tags. Every call into cbor2 is
in this module, where the fork and signal handlers recognize it (node/base/interrupts.py).
"""

import os
from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, timedelta
from decimal import Decimal
from functools import cache, lru_cache
from importlib import import_module
from math import isfinite
from types import UnionType
from typing import Annotated, Any, ClassVar, Literal, Self, Union, get_args, get_origin
lazy from zoneinfo import ZoneInfo

from argosy.node.base.dates import date, datetime, hide_date_classes
from argosy.node.base.decimals import OWN_CONTEXT
from argosy.node.base.errors import InvalidMessage, Malformed, UnknownMessage
from argosy.node.base.footprint import NO_FOOTPRINT, Footprint, ScanWindow
from argosy.node.base.permissions import KeyAccess, Permission

try:
    import cbor2
    import msgspec
except ImportError as error:
    if "subinterpreter" in str(error):
        raise ImportError(f"Argosy cannot run in a subinterpreter ({error}); use threads or processes") from None
    raise

__dir__ = hide_date_classes(globals())

DEPTH_MAX = 12
LATER_FIELDS_MAX = 16  # The most fields that a request may have beyond those that this release knows.
UINT_MAX = (1 << 63) - 1
UInt = Annotated[int, msgspec.Meta(ge=0, le=UINT_MAX)]
RequestKind = Literal["command", "query", "nearby", "service"]
_BYTE_STRING, _ARRAY = 0x40, 0x80  # CBOR's major types
_UNCOPIED_BYTES_MIN = 1 << 20
_message_classes: list[type["Message"]] = []


class Dispatchable:
    """The attributes that a node may read on any message, with their defaults.

    A peer can send any decodable message as a request, including a reply, so every `Message` has these attributes. The
    request base classes in node/protocol/requests.py derive from this class too, and add the attributes of each kind.
    """

    __slots__ = ()
    # The dispatch path, which the request base class sets. None for admin requests and for messages that are not
    # requests.
    kind: ClassVar[RequestKind | None] = None
    # Whether the node fetches a timestamp into `Request.ts` before it evaluates this command or query.
    needs_timestamp: ClassVar[bool] = False
    # Whether this request must not be proxied through a third node, where it could overtake earlier frames.
    keeps_order: ClassVar[bool] = False
    # Whether the sender of this command usually sends another to the same group as soon as it is answered. The next
    # proposal then waits briefly for it. The message of a batched entry sets this for all commands in the batch.
    expects_followup: ClassVar[bool] = False
    # Whether this reply only carries rows that were read. It may then be replaced by `OVERLOADED` if it is too large
    # for the reply budget.
    holds_rows: ClassVar[bool] = False
    # Who may send this request (node/base/permissions.py). A subclass inherits the declaration of its base.
    permission: ClassVar[Permission] = "node"
    # The cluster version that introduced this message. Nodes refuse a request until the cluster has reached it. A
    # request that has gained a field overrides this with a property, which is higher if the field is set.
    since: ClassVar[int] = 1

    def known_since(self) -> int:
        """Return the cluster version that a node must support to decode this request with the fields that are set.

        A request overrides this if it may be served before the whole cluster has that version (rule UP7).
        """
        return self.since

    def key_access(self) -> KeyAccess | None:
        """Return all that a request with the permission "keys" reads and writes. With None, it needs an admin."""
        return None

    def footprint(self) -> Footprint:
        """Return the keys whose rows the evaluation is expected to read. By default, these are all of `key_access`."""
        access = self.key_access()
        if access is None:
            return NO_FOOTPRINT
        return Footprint(
            [*access.reads, *[key for key, _ in access.writes]], [ScanWindow(*each) for each in access.spans]
        )


class Message(msgspec.Struct, Dispatchable, array_like=True, frozen=True, gc=False, forbid_unknown_fields=True):
    """The base class of messages, declared as `class Ping(Message, frozen=True, tag=Tag.PING)`.

    A tag is never reused. Messages built in this process are trusted. For a message from outside, `decode` checks the
    field types and then calls `check`.
    """

    has_check: ClassVar[bool] = False  # Most replies have no constraints beyond their types.

    def __init_subclass__(cls, **settings: Any) -> None:
        super().__init_subclass__(**settings)
        cls.has_check = cls.check is not Message.check
        _message_classes.append(cls)

    def check(self) -> None:
        """Validate the constraints that the field types do not express. Raises `ValueError`."""

    def replace(self, **changes: Any) -> Self:
        """Return a copy with the given fields changed."""
        return msgspec.structs.replace(self, **changes)

    def as_dict(self) -> dict[str, Any]:
        """Return the fields by name."""
        return msgspec.structs.asdict(self)


class AppendedFields(msgspec.Struct, Dispatchable, frozen=True, gc=False):
    """The base of a mixin that adds fields to a released message whose subclasses have fields of their own.

    The mixin declares `kw_only=True`, which puts its fields last in every subclass. It must come first in the bases.
    """


class FastStruct(msgspec.Struct, array_like=True):
    """A slotted record whose constructor runs in C, for objects that every request or step creates."""


field = msgspec.field  # declares a field of a `FastStruct` with a `default_factory`
replace_fields = msgspec.structs.replace  # returns a copy of a `FastStruct` with some fields changed


class _Head(msgspec.Struct, array_like=True):
    """The tag of any message."""

    tag: UInt


_decode_head = msgspec.msgpack.Decoder(_Head).decode


class _Decoder:
    """The decoder for the message classes that have arrived so far. One for all classes takes long to build.

    Threads with their own nodes or connections share it, so none may see a half-finished rebuild.
    """

    def __init__(self) -> None:
        self._classes: frozenset[type[Message]] = frozenset()
        self.decode: Callable[[bytes | memoryview], Any] = self.rebuild_and_decode

    def rebuild_and_decode(self, body: bytes | memoryview) -> Any:
        """Add the class of a message, and decode it. Raises `msgspec.DecodeError`."""
        try:
            tag = _decode_head(body).tag
        except RecursionError as error:
            raise msgspec.DecodeError("the message is nested too deeply") from error
        if (cls := _find_class(tag)) is None:
            raise msgspec.DecodeError(f"unknown tag {tag}")
        self._classes = classes = self._classes | {cls}
        self.decode = decode = _build_decoder(classes)
        return decode(body)


@lru_cache(1)
def _build_decoder(classes: frozenset[type[Message]]) -> Callable[[bytes | memoryview], Any]:
    return msgspec.msgpack.Decoder(Union[tuple(classes)]).decode  # noqa: UP007 - built at run time


_decoder = _Decoder()
encode: Callable[[Any], bytes] = msgspec.msgpack.Encoder().encode


def message_tags() -> dict[int, str]:
    """Return the class name for each tag. A test pins this table."""
    return {each.__struct_config__.tag: each.__qualname__ for each in _message_classes}  # type: ignore[misc]


def decode(body: bytes | memoryview, is_reply: bool = False) -> Any:
    """Decode and validate an untrusted message. Raises `Malformed`, which may be an `UnknownMessage`."""
    try:
        message = _decoder.decode(body)
    except msgspec.DecodeError:
        try:
            message = _decode_with_new_classes(body, is_reply)
        except (ImportError, OSError) as error:  # A peer must not stop a node whose files are out of reach.
            raise Malformed(f"cannot load the class of a message: {error}") from error
    try:
        if message.has_check:
            message.check()
    except ValueError as error:
        raise InvalidMessage(f"invalid {type(message).__name__} message: {error}") from error
    return message


def decode_trusted(body: bytes | memoryview) -> Any:
    """Decode the message of a log entry without `check`, which ran when the leader accepted it.

    Raises `Malformed` if the bytes are not a message of this version. The node must then stop, because a replica that
    skipped the entry or a part of it would diverge from the others.
    """
    try:
        return _decoder.decode(body)
    except msgspec.DecodeError:
        pass
    try:
        return _decode_with_new_classes(body, False)
    except UnknownMessage as error:
        raise UnknownMessage(
            f"a Raft log holds a command of a later release of Argosy ({error.problem}); start this node with the "
            "release that the other nodes run. Its data is intact"
        ) from error


def _decode_with_new_classes(body: bytes | memoryview, is_reply: bool) -> Any:
    try:
        return _decoder.rebuild_and_decode(body)
    except msgspec.DecodeError as error:
        problem = f"cannot decode {len(body)} bytes as a message of this version: {error}"
    try:
        return _decoder.rebuild_and_decode(_without_later_fields(body, is_reply, problem))
    except (msgspec.DecodeError, RecursionError) as error:  # Skipping an unknown field does not limit its nesting.
        raise Malformed(problem) from error


_EMPTY_VALUES = frozenset(map(encode, (None, False, 0, "", b"", ())))
_ABSENT = msgspec.Raw(encode(None))
_LATER_FIELDS = tuple(f"later_field_{index}" for index in range(LATER_FIELDS_MAX))


def _without_later_fields(body: bytes | memoryview, is_reply: bool, problem: str) -> bytes:
    """Encode a message again, without the fields that a later release has appended to it or to messages inside it.

    Raises `UnknownMessage` or `msgspec.DecodeError`. Only typed decoders see the input, as on the usual path.
    """
    tag = _decode_head(body).tag
    if (cls := _find_class(tag)) is None:
        raise UnknownMessage(problem, f"unknown tag {tag}")
    known_part = _lenient_decoder(cls, False)(body)
    if not is_reply:
        try:
            _lenient_decoder(cls, True)(body)
        except msgspec.DecodeError as error:
            raise UnknownMessage(problem, f"{cls.__name__} with an unknown field") from error
    return encode(known_part)


def _find_class(tag: int) -> type[Message] | None:
    """Return the class of a tag, after loading the module that the table names. Raises `ImportError` or `OSError`."""
    if module := import_module("argosy.node.protocol.tags").MODULE_BY_TAG.get(tag):
        import_module(module)
    return _classes_by_tag(len(_message_classes)).get(tag)


@lru_cache(1)
def _classes_by_tag(count: int) -> dict[Any, type[Message]]:
    return {each.__struct_config__.tag: each for each in _message_classes[:count]}


@cache
def _lenient_decoder(cls: type[Message], only_empty: bool) -> Callable[[bytes | memoryview], Any]:
    return msgspec.msgpack.Decoder(_lenient_type(cls, only_empty)).decode


def _lenient_type(hint: Any, only_empty: bool) -> Any:
    """Return a copy of a type in which every message accepts further fields: any, or only empty ones."""
    origin, arguments = get_origin(hint), get_args(hint)
    if origin in (tuple, list, dict, Annotated, Union, UnionType):
        generic: Any = Union if origin is UnionType else origin
        return generic[tuple(_lenient_type(each, only_empty) for each in arguments)]
    if not isinstance(hint, type) or not issubclass(hint, Message):
        return hint
    fields: list[Any] = [
        (each.name, _lenient_type(each.type, only_empty), each.default) for each in msgspec.structs.fields(hint)
    ]
    return msgspec.defstruct(
        hint.__name__,
        fields + [(name, msgspec.Raw, _ABSENT) for name in _LATER_FIELDS if only_empty],
        namespace={"__post_init__": _require_empty_later_fields} if only_empty else None,
        tag=hint.__struct_config__.tag,
        array_like=True,
        forbid_unknown_fields=only_empty,
    )


def _require_empty_later_fields(message: Any) -> None:
    for name in _LATER_FIELDS:
        value = getattr(message, name)
        if value is _ABSENT:
            return
        if bytes(value) not in _EMPTY_VALUES:
            raise ValueError("a later field is set")


def typed_decoder(schema: Any) -> Callable[[bytes | memoryview], Any]:
    """Return a function that decodes values of type `schema` and raises `Malformed` for anything else."""
    read = msgspec.msgpack.Decoder(schema).decode

    def checked(body: bytes | memoryview) -> Any:
        try:
            return read(body)
        except (msgspec.DecodeError, RecursionError) as error:  # A schema with `Any` does not limit nesting.
            raise Malformed(f"{len(body)} bytes do not have the expected format: {error}") from error

    return checked


def decode_plain_as[V](body: bytes, schema: type[V]) -> V:
    """Like `decode_plain`, but also raise `Malformed` unless the value has the type `schema`."""
    try:
        return msgspec.convert(decode_plain(body), schema)
    except msgspec.ValidationError as error:
        raise Malformed(f"{len(body)} bytes do not have the expected format: {error}") from error


def max_length(count: int) -> msgspec.Meta:
    """Return an `Annotated` constraint that limits a tuple in a `typed_decoder` schema to `count` elements."""
    return msgspec.Meta(max_length=count)


def encode_plain(value: object) -> bytes:
    """Encode tuples, integers, bytes, strings, booleans and None as CBOR."""
    return cbor2.dumps(value, default=_reject_object)


def encode_plain_parts(fields: tuple[object, ...], blobs: Sequence[bytes]) -> list[bytes]:
    """Return `encode_plain((*fields, blobs))` in parts. Large blobs are parts themselves, so that none is copied."""
    if max(map(len, blobs), default=0) < _UNCOPIED_BYTES_MIN:
        return [encode_plain((*fields, blobs))]
    parts = [_plain_head(_ARRAY, len(fields) + 1), *map(encode_plain, fields), _plain_head(_ARRAY, len(blobs))]
    for blob in blobs:
        parts += _plain_head(_BYTE_STRING, len(blob)), blob
    return parts


def _plain_head(major_type: int, length: int) -> bytes:
    """Return the head of a CBOR item, which is its length as an integer, with the major type in the first byte."""
    head = encode_plain(length)
    return bytes((head[0] | major_type,)) + head[1:]


# cbor2 does not report where a value ends. The input is therefore decoded as the first element of a pair whose second
# element is this secret sentinel, so trailing bytes cannot go unnoticed.
_SENTINEL = os.urandom(8)
_PAIR_HEADER, _ENCODED_SENTINEL = b"\x82", b"\x48" + _SENTINEL
_DEPTH = DEPTH_MAX + 1  # The pair adds one level.


def decode_plain(body: bytes | memoryview) -> Any:
    """Decode the output of `encode_plain`, with arrays as tuples. Raises `Malformed`."""
    try:
        value, sentinel = cbor2.loads(
            b"".join((_PAIR_HEADER, body, _ENCODED_SENTINEL)),
            tag_hook=_reject_tag,
            object_hook=_reject_map,
            semantic_decoders=_REJECTED_TAGS,
            max_depth=_DEPTH,
            allow_indefinite=False,
            allow_duplicate_keys=False,
            strict_hashable_types=True,
            immutable=True,
        )
    except cbor2.CBORDecodeError as error:
        raise Malformed(f"{len(body)} bytes are not valid CBOR: {error.__cause__ or error}") from error
    if sentinel != _SENTINEL:
        raise Malformed(f"{len(body)} bytes hold more than one value")
    return value


def _reject_object(_: Any, value: object) -> None:
    raise TypeError(f"{type(value).__name__} is not a plain value")


def _reject_tag(*_: Any) -> Any:
    raise Malformed("a CBOR tag is not allowed here")


def _reject_map(*_: Any) -> Any:
    raise Malformed("a map is not allowed here")


# The tags that cbor2 decodes by default: dates, big numbers, shared references, regular expressions and others.
_BUILTIN_TAGS = (0, 1, 2, 3, 4, 5, 25, 28, 29, 30, 35, 36, 37, 52, 54, 100, 256, 258, 260, 261, 1004, 43_000, 55_799)
_REJECTED_TAGS = dict.fromkeys(_BUILTIN_TAGS, _reject_tag)


# Decimals and fractions are built from integers in quadratic time.
OBJECT_INTEGER_BYTES_MAX = 4_096
# CBOR's tag for an object of a programming language. It holds the name of a class, and the constructor's arguments.
OBJECT_TAG = 27
# Other decoders, and releases up to 0.5.0, skip this tag. Here it marks a Decimal that cbor2's encoding changes.
SELF_DESCRIBED_TAG = 55_799
_CONSTRUCTORS: dict[str, Callable[..., object]] = {
    "datetime": lambda text, fold: datetime.fromisoformat(text).replace(fold=fold),
    "zoned": lambda text, fold, zone: datetime.fromisoformat(text).replace(fold=fold, tzinfo=ZoneInfo(zone)),
    "tuple": lambda *elements: elements,
    "timedelta": timedelta,
    "Decimal": lambda text: Decimal(str.strip(text), OWN_CONTEXT),
}


def _encode_datetime(encoder: cbor2.CBOREncoder, value: datetime) -> None:
    if value.utcoffset() is None:
        encoder.encode_semantic(OBJECT_TAG, ("datetime", value.isoformat(), value.fold))
    elif isinstance(value.tzinfo, ZoneInfo) and value.tzinfo.key:
        local_time = datetime.isoformat(value.replace(tzinfo=None))
        encoder.encode_semantic(OBJECT_TAG, ("zoned", local_time, value.fold, value.tzinfo.key))
    else:
        encoder.encode_datetime(value)


def _encode_timedelta(encoder: cbor2.CBOREncoder, value: timedelta) -> None:
    encoder.encode_semantic(OBJECT_TAG, ("timedelta", value.days, value.seconds, value.microseconds))


def _encode_decimal(encoder: cbor2.CBOREncoder, value: Decimal) -> None:
    """Encode a Decimal. cbor2 would turn NaN and the infinities into floats, and drop the sign of a zero."""
    if value.is_finite() and (value or not value.is_signed()):
        encoder.encode_decimal(value)
    elif value.is_zero():
        encoder.encode_semantic(SELF_DESCRIBED_TAG, value.copy_abs())
    elif value.is_infinite() or str(value) == "NaN":
        encoder.encode_semantic(SELF_DESCRIBED_TAG, float(value))
    else:
        encoder.encode_semantic(OBJECT_TAG, ("Decimal", OWN_CONTEXT.to_sci_string(value)))


def _restore_decimal(value: object, _: bool) -> object:
    if isinstance(value, float) and not isfinite(value):
        return Decimal(str(value))
    return value.copy_negate() if isinstance(value, Decimal) and value.is_zero() else value


def _construct(parts: object, _: bool) -> object:
    match parts:
        case [str(name), *arguments] if name in _CONSTRUCTORS:
            return _CONSTRUCTORS[name](*arguments)
    return cbor2.CBORTag(OBJECT_TAG, parts)


_ENCODERS: dict[type, Callable[..., None]] = {
    date: cbor2.CBOREncoder.encode_date,  # cbor2 may have taken freezegun's class for the real one.
    datetime: _encode_datetime,
    timedelta: _encode_timedelta,
    Decimal: _encode_decimal,
}


def tag_tuples(value: object) -> object:
    """Return a value in which the tuples will read back as such. Those in sets and in the keys of dicts do anyway."""
    if isinstance(value, tuple):
        return cbor2.CBORTag(OBJECT_TAG, ["tuple", *map(tag_tuples, value)])
    if isinstance(value, list):
        return list(map(tag_tuples, value))
    return {key: tag_tuples(each) for key, each in value.items()} if isinstance(value, Mapping) else value


def encode_object(value: object, is_ordinary: bool = False) -> bytes:
    """Encode any value that cbor2 or `_ENCODERS` supports. The caller must have limited its depth.

    A value that `is_ordinary` holds none of the types in `_ENCODERS`, whose lookup makes cbor2 up to five times slower.
    """
    if is_ordinary:
        return cbor2.dumps(value)
    # cbor2 looks up the exact class.
    subclasses = {each: _ENCODERS[base] for base in (date, datetime) for each in base.__subclasses__()}
    return cbor2.dumps(value, encoders=subclasses | _ENCODERS)


def decode_object(body: bytes, depth_max: int) -> Any:
    """Decode the output of `encode_object`. Raises `ValueError`."""
    try:
        value, sentinel = cbor2.loads(
            b"".join((_PAIR_HEADER, body, _ENCODED_SENTINEL)), semantic_decoders=_OBJECT_TAGS, max_depth=depth_max + 1
        )
    except cbor2.CBORDecodeError as error:
        if error.__cause__ is not None and not isinstance(error.__cause__, Exception):
            raise error.__cause__ from None  # cbor2 wraps even a KeyboardInterrupt.
        raise ValueError(str(error.__cause__ or error)) from error
    if sentinel != _SENTINEL:
        raise ValueError("the bytes are not exactly one CBOR value")
    return value


def _decode_magnitude(digits: bytes, _: bool) -> int:
    if type(digits) is not bytes or len(digits) > OBJECT_INTEGER_BYTES_MAX:
        raise ValueError(f"an integer can have at most {OBJECT_INTEGER_BYTES_MAX} bytes")
    return int.from_bytes(digits, "big")


def _decode_zoned_time(text: str, _: bool) -> datetime:
    value = datetime.fromisoformat(text)
    if value.tzinfo is None:
        raise ValueError("a date and time in CBOR must have a UTC offset")
    return value


def _reject_costly_tag(*_: Any) -> Any:
    raise ValueError("shared references, regular expressions and MIME messages are not supported")


# References let a small input stand for a huge or cyclic value. Tags 35 and 36 would run a parser on the input.
_OBJECT_TAGS: dict[int, Callable[[Any, bool], Any]] = {
    OBJECT_TAG: _construct,
    SELF_DESCRIBED_TAG: _restore_decimal,
    # cbor2 keeps the classes of dates that it finds at their first use, which may be freezegun's.
    0: _decode_zoned_time,
    1: lambda seconds, _: datetime.fromtimestamp(seconds, UTC),
    100: lambda days, _: date(1970, 1, 1) + timedelta(days),
    1004: lambda text, _: date.fromisoformat(text),
    2: _decode_magnitude,
    3: lambda digits, immutable: -1 - _decode_magnitude(digits, immutable),
    **dict.fromkeys((25, 28, 29, 35, 36, 256), _reject_costly_tag),
}
