"""Messages to bytes and back, and plain values: the only importer of msgspec and cbor2.

A `Message` class names its fields, their types and its tag; its bytes are the MessagePack array `[tag, field, …]`.
msgspec makes them and, on the way back, checks every type, all in C: nearly every request passes here four times.
`reader` does the same for what has no class. Plain values, which are made seldom and may lie on a disk for years, are
CBOR; maps, CBOR's tags, indefinite lengths and depth are refused there: they multiply memory.
Does not own frames (node/transport/frame.py) or what a message means. Read next: node/protocol/state_machine.py.
"""

import os
from collections.abc import Callable
from functools import lru_cache
from typing import Annotated, Any, ClassVar, Literal, Self, Union

import cbor2
import msgspec

from argosy.node.base.errors import Malformed

DEPTH_MAX = 12
UINT_MAX = (1 << 63) - 1
UInt = Annotated[int, msgspec.Meta(ge=0, le=UINT_MAX)]
RequestKind = Literal["command", "query", "nearby", "service"]
_message_classes: list[type["Message"]] = []


class Dispatchable:
    """The attributes that a node may read on any message, with their defaults.

    A peer can send any decodable message as a request, including a reply, so every `Message` has these attributes.
    The request base classes in node/protocol/requests.py derive from this class too, and add the attributes of each kind.
    """

    __slots__ = ()
    # The dispatch path, which the request base class sets. None for admin requests and for messages that are no
    # requests.
    kind: ClassVar[RequestKind | None] = None
    # Whether the node fetches a timestamp into `Request.tick` before it evaluates this command or query.
    needs_timestamp: ClassVar[bool] = False
    # Whether this request must not be proxied through a third node, where it could overtake earlier frames.
    keeps_order: ClassVar[bool] = False
    # Whether the sender of this command usually sends another to the same group as soon as it is answered. The next
    # proposal then waits briefly for it. The message of a batched entry sets this for all commands in the batch.
    expects_followup: ClassVar[bool] = False
    # Whether this reply only carries rows that were read. It may then be replaced by `OVERLOADED` if it is too large
    # for the reply budget.
    holds_rows: ClassVar[bool] = False


class Message(msgspec.Struct, Dispatchable, array_like=True, frozen=True, gc=False, forbid_unknown_fields=True):
    """What somebody says to somebody else: `class Ping(Message, frozen=True, tag=300)`.

    A tag is never used for anything else again. What an own program makes is right already; what comes from outside
    has fields of their types, and then has to pass `check`.
    """

    def __init_subclass__(cls, **settings: Any) -> None:
        super().__init_subclass__(**settings)
        _message_classes.append(cls)

    def check(self) -> None:
        """What must hold of the fields besides their types. Raises ValueError."""

    def replace(self, **changes: Any) -> Self:
        """The same with other values in these fields."""
        return msgspec.structs.replace(self, **changes)

    def as_dict(self) -> dict[str, Any]:
        """Its fields by their names."""
        return msgspec.structs.asdict(self)


class FastStruct(msgspec.Struct, array_like=True):
    """Like a dataclass with slots, but made in C: for what each request or step needs."""


class _Decoder:
    """Of every class that there is. `decode` is made at the first bytes, and again where more classes have come.

    Threads share it, each with a node or connections of its own: none may rely on what another has only begun.
    """

    def __init__(self) -> None:
        self.decode: Callable[[bytes | memoryview], Any] = self.rebuild_and_decode

    def rebuild_and_decode(self, body: bytes | memoryview) -> Any:
        """The message of these bytes, with whatever classes have come since. Raises `msgspec.DecodeError`."""
        self.decode = decode = _build_decoder(len(_message_classes))
        return decode(body)


@lru_cache(1)
def _build_decoder(count: int) -> Callable[[bytes | memoryview], Any]:
    """That of the first classes, so many."""
    return msgspec.msgpack.Decoder(Union[tuple(_message_classes[:count])]).decode  # noqa: UP007 - they are in a list


_decoder = _Decoder()
encode: Callable[[Any], bytes] = msgspec.msgpack.Encoder().encode


def message_tags() -> dict[int, str]:
    """The table of class tags, for the test that pins it."""
    return {each.__struct_config__.tag: each.__qualname__ for each in _message_classes}  # type: ignore[misc]


def decode(body: bytes | memoryview) -> Any:
    """The message of these bytes. Raises `Malformed` for anything that `encode` cannot have made, or should not."""
    try:
        message = _decoder.decode(body)
    except msgspec.DecodeError:
        message = _decode_with_new_classes(body)
    try:
        message.check()
    except ValueError as error:
        raise Malformed(f"a {type(message).__name__} with wrong fields: {error}") from error
    return message


def decode_trusted(body: bytes | memoryview) -> Any:
    """The message of an entry in a log: it was checked when the leader took it, and is not checked again.

    Raises `Malformed` for bytes that are none, or that only another version knows.
    """
    try:
        return _decoder.decode(body)
    except msgspec.DecodeError:
        return _decode_with_new_classes(body)


def _decode_with_new_classes(body: bytes | memoryview) -> Any:
    try:
        return _decoder.rebuild_and_decode(body)
    except msgspec.DecodeError as error:
        raise Malformed(f"{len(body)} bytes are no message that this version knows: {error}") from error


def typed_decoder(schema: Any) -> Callable[[bytes | memoryview], Any]:
    """What reads values of this type, and no others, from the bytes that `encode` made. It raises `Malformed`."""
    read = msgspec.msgpack.Decoder(schema).decode

    def checked(body: bytes | memoryview) -> Any:
        try:
            return read(body)
        except (msgspec.DecodeError, RecursionError) as error:  # a form that contains `Any` does not limit nesting
            raise Malformed(f"{len(body)} bytes do not have the promised form: {error}") from error

    return checked


def max_length(count: int) -> msgspec.Meta:
    """With `Annotated`, of a tuple that a `reader` takes: so many elements at most."""
    return msgspec.Meta(max_length=count)


def encode_plain(value: object) -> bytes:
    """The bytes of tuples, integers, bytes, text, booleans and None."""
    return cbor2.dumps(value, default=_reject_object)


# cbor2 does not say where a value ended. So the bytes are read as the first of two elements, and the second, eight
# bytes that no sender knows, must follow directly: what stands behind the value can never be passed over in silence.
_SENTINEL = os.urandom(8)
_PAIR_HEADER, _ENCODED_SENTINEL = b"\x82", b"\x48" + _SENTINEL
_DEPTH = DEPTH_MAX + 1  # the pair itself


def decode_plain(body: bytes | memoryview) -> Any:
    """What `encode_plain` encoded; arrays come back as tuples. Raises `Malformed`."""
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


# Every tag with a built-in meaning: dates, big numbers, fractions, shared references, regular expressions, sets …
_BUILTIN_TAGS = (0, 1, 2, 3, 4, 5, 25, 28, 29, 30, 35, 36, 37, 52, 54, 100, 256, 258, 260, 261, 1004, 43_000, 55_799)
_REJECTED_TAGS = dict.fromkeys(_BUILTIN_TAGS, _reject_tag)
