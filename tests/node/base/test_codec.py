"""Tests of the codec: registered messages round-trip, and other input raises `Malformed` without large allocations."""

import tracemalloc
from collections.abc import Iterator
from typing import Any, ClassVar

import cbor2
import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.msgpack import Decoder

from argosy.node.base import codec
from argosy.node.base.codec import (
    Message,
    UInt,
    decode,
    decode_plain,
    decode_trusted,
    encode,
    encode_plain,
    typed_decoder,
)
from argosy.node.base.errors import Malformed

FIRST_TAG = 60_000  # The first tag of this file's messages. All real tags are lower.


class Leaf(Message, frozen=True, tag=FIRST_TAG):
    number: int
    text: str


class Tree(Message, frozen=True, tag=FIRST_TAG + 1):
    kind: ClassVar[str] = "command"

    flag: bool
    maybe: bytes | None
    timeout: float
    leaf: "Leaf | None"
    rows: tuple[tuple[bytes, bytes | None, bool], ...]
    pair: tuple[int, Leaf]
    later: "tuple[Later, ...]"


class Later(Message, frozen=True, tag=FIRST_TAG + 2):
    """A class that `Tree` refers to before it is defined."""


class Validated(Message, frozen=True, tag=FIRST_TAG + 4):
    number: int

    def check(self) -> None:
        if self.number < 0:
            raise ValueError("negative")


LEAF = Leaf(7, "äx")
TREE = Tree(
    True,
    None,
    2,
    LEAF,
    ((b"k", None, True), (b"l", b"v", False)),
    (1, LEAF),
    (Later(), Later()),
)


@pytest.mark.parametrize(
    "value",
    [
        LEAF,
        TREE,
        Later(),
        Leaf(-(2**63), ""),
        Leaf(2**64 - 1, ""),
        Validated(1),
        Tree(False, b"", 0.25, None, (), (0, LEAF), ()),
    ],
)
def test_message_round_trip(value: Message) -> None:
    assert decode(encode(value)) == value
    assert decode(memoryview(encode(value))) == value


def encode_fields(cls: type[Message], *values: object) -> bytes:
    """Encode arbitrary field values under the tag of `cls`, as a faulty sender might."""
    return encode(nested(cls, *values))


def nested(cls: type[Message], *values: object) -> tuple[object, ...]:
    return (next(tag for tag, name in codec.message_tags().items() if name == cls.__qualname__), *values)


VALID_TREE_FIELDS = (True, None, 2.5, None, (), (1, nested(Leaf, 1, "")), ())


@pytest.mark.parametrize(
    ("position", "wrong"),
    [
        (0, 1), (0, None), (1, "text"), (1, 5), (2, "2"), (2, None), (3, nested(Later)), (3, (1, "")), (4, None),
        (4, [b"k"]), (4, [(b"k",)]), (4, [(b"k", b"v", 1)]), (4, [(b"k", b"v", True, True)]), (4, [(b"k", 1, True)]),
        (5, (1,)), (5, (1, nested(Later))), (5, (True, nested(Leaf, 1, ""))), (6, [nested(Leaf, 1, "")]), (6, [None]),
        (6, nested(Later)), (3, nested(Leaf, 1)), (3, nested(Leaf, 1, b"")), (4, {}), (3, {"number": 1, "text": ""}),
    ],
)  # fmt: skip
def test_field_of_wrong_type_is_rejected(position: int, wrong: object) -> None:
    assert isinstance(decode(encode_fields(Tree, *VALID_TREE_FIELDS)), Tree)
    values = list(VALID_TREE_FIELDS)
    values[position] = wrong
    with pytest.raises(Malformed):
        decode(encode_fields(Tree, *values))


def test_wrong_field_count_is_rejected() -> None:
    for values in ((1,), (1, "", 2), (1, "", None, 2)):
        with pytest.raises(Malformed):
            decode(encode_fields(Leaf, *values))


def test_check_method_rejects_only_untrusted_input() -> None:
    with pytest.raises(Malformed, match="invalid Validated message: negative"):
        decode(encode_fields(Validated, -1))
    assert decode_trusted(encode_fields(Validated, -1)) == Validated(-1)


def test_class_defined_after_first_decode_is_registered() -> None:
    decode(encode(LEAF))

    class Latest(Message, frozen=True, tag=FIRST_TAG + 5):
        number: int

    assert decode(encode(Latest(3))) == Latest(3)


def test_concurrent_first_decode_of_new_class(monkeypatch: pytest.MonkeyPatch) -> None:
    class Newest(Message, frozen=True, tag=FIRST_TAG + 6):
        number: int

    decoded: list[Any] = []

    def build_decoder(message_type: Any) -> Any:
        monkeypatch.undo()
        decoded.append(decode(encode(Newest(4))))  # Another thread decodes before this decoder is built.
        return Decoder(message_type)

    monkeypatch.setattr("msgspec.msgpack.Decoder", build_decoder)
    assert decode(encode(Newest(3))) == Newest(3)
    assert decoded == [Newest(4)]


def test_message_replace_and_as_dict() -> None:
    assert (LEAF.replace(text="y"), LEAF.text) == (Leaf(7, "y"), "äx")
    assert LEAF.as_dict() == {"number": 7, "text": "äx"}


@pytest.mark.parametrize("junk", [b"\x00", b"\xf6", b"\xff", encode(LEAF), b"\x00" * 20])
def test_trailing_bytes_are_rejected(junk: bytes) -> None:
    for decoder, body in ((decode, encode(LEAF)), (decode, encode(TREE)), (decode_plain, encode_plain((5, b"x")))):
        with pytest.raises(Malformed):
            decoder(body + junk)


def test_truncated_value_is_rejected() -> None:
    for decoder, body in ((decode, encode(TREE)), (decode_plain, encode_plain((5, b"x", ("y",))))):
        for length in range(len(body)):
            with pytest.raises(Malformed):
                decoder(body[:length])


def cbor_headers(major: int) -> Iterator[bytes]:
    for number in [*range(1200), 43_000, 55_799, 2**32, 2**63]:
        if number < 24:
            yield bytes([major << 5 | number])
        else:
            size, code = next((size, code) for size, code in ((1, 24), (2, 25), (4, 26), (8, 27)) if number < 256**size)
            yield bytes([major << 5 | code]) + number.to_bytes(size, "big")


TAG_CONTENTS = (b"\x01", b"\x80", b"\x82\x01\x02", b"\x61a", b"\x41\x02", b"\x8100", b"\xa0")


def test_cbor_tags_are_rejected() -> None:
    for header in cbor_headers(6):
        for body in TAG_CONTENTS:
            with pytest.raises(Malformed):
                decode_plain(header + body)


def test_builtin_tag_list_is_complete() -> None:
    """A tag that cbor2 knows never reaches `tag_hook`, so it would be decoded unless it is in the list."""
    seen: list[int] = []
    for tag in [*range(70_000)]:
        header = bytes([0xC0 | tag]) if tag < 24 else cbor2.dumps(cbor2.CBORTag(tag, 0))[:-1]
        try:
            cbor2.loads(header + b"\x00", tag_hook=lambda tagged, _: seen.append(tagged.tag))
        except cbor2.CBORDecodeError:
            pass
    assert set(range(70_000)) - set(seen) <= set(codec._BUILTIN_TAGS)


@pytest.mark.parametrize(
    "body",
    [
        b"", b"\xa0", b"\xa1\x01\x02", b"\x81\xa1\x61a\x01", b"\x9f\x01\xff", b"\x5f\x41a\xff", b"\xbf\xff", b"\x1c",
        b"\x81" * (codec.DEPTH_MAX + 1) + b"\x00", b"\xd8\x1c\x80\xd8\x1d\x00", b"\x62\xff\xff",
        b"\x82" + b"\x81" * 11 + b"\x80\x81" + b"\x81" * 11 + b"\x80",
    ],
)  # fmt: skip
def test_maps_indefinite_lengths_and_deep_nesting_are_rejected(body: bytes) -> None:
    with pytest.raises(Malformed):
        decode_plain(body)


def test_nesting_up_to_limit_is_accepted() -> None:
    body = b"\x81" * (codec.DEPTH_MAX - 1) + b"\x80"
    assert encode_plain(decode_plain(body)) == body


@pytest.mark.parametrize("header", [b"\x9b", b"\x5b", b"\x7b", b"\xbb", b"\x9a", b"\x5a", b"\xba"])
@pytest.mark.parametrize("length", [b"\xff" * 8, b"\x7f" + b"\xff" * 7, b"\x00\x00\x00\x01\x00\x00\x00\x00"])
def test_huge_declared_length_in_plain_value_is_not_allocated(header: bytes, length: bytes) -> None:
    body = header + (length if header[0] & 31 == 27 else length[-5:-1])
    tracemalloc.start()
    with pytest.raises(Malformed):
        decode_plain(body + b"\x01" * 64)
    peak = tracemalloc.get_traced_memory()[1]
    tracemalloc.stop()
    assert peak < 1 << 20


@pytest.mark.parametrize("header", [b"\xdd", b"\xc6", b"\xdb", b"\xdf", b"\xc9"])
def test_huge_declared_length_in_message_is_not_allocated(header: bytes) -> None:
    tracemalloc.start()
    for before in (b"", encode(TREE)[:-1], b"\x92" + encode(FIRST_TAG)):
        with pytest.raises(Malformed):
            decode(before + header + b"\xff" * 4 + b"\x01" * 64)
    peak = tracemalloc.get_traced_memory()[1]
    tracemalloc.stop()
    assert peak < 1 << 20


@pytest.mark.parametrize("body", [encode(each) for each in ((), 5, (b"x",), (True, 1))] + [b"\xff"])
def test_non_message_is_rejected_even_by_trusted_decode(body: bytes) -> None:
    for decoder in (decode, decode_trusted):
        with pytest.raises(Malformed, match="as a message of this version"):
            decoder(body)


def test_registered_tags_are_unique() -> None:
    tags = [each.__struct_config__.tag for each in codec._message_classes]
    assert len(set(tags)) == len(tags)


def test_encode_plain_rejects_other_objects() -> None:
    with pytest.raises(TypeError, match="object is not a plain value"):
        encode_plain((object(),))


def test_typed_decoder_accepts_only_its_type() -> None:
    decoder = typed_decoder(tuple[tuple[UInt, bytes], ...])
    assert decoder(encode(((1, b"x"), (2, b"")))) == ((1, b"x"), (2, b""))
    for other in ((1, b"x"), ((-1, b"x"),), ((1, "x"),), ((1, b"x", 2),)):
        with pytest.raises(Malformed, match="do not have the expected format"):
            decoder(encode(other))


@given(st.binary(max_size=200))
def test_arbitrary_bytes_decode_or_raise_malformed(body: bytes) -> None:
    for decoder in (decode, decode_trusted, decode_plain, typed_decoder(tuple[bytes, ...])):
        try:
            decoder(body)
        except Malformed:
            pass


PLAIN_VALUES = st.recursive(
    st.none() | st.booleans() | st.integers(-(2**64), 2**64 - 1) | st.binary() | st.text(),
    lambda inner: st.lists(inner, max_size=4).map(tuple),
    max_leaves=12,
).filter(lambda value: depth(value) <= codec.DEPTH_MAX)


def depth(value: object) -> int:
    return 1 + max(map(depth, value), default=0) if isinstance(value, tuple) else 0


@pytest.mark.long
@given(PLAIN_VALUES, st.data())
def test_plain_values_round_trip_and_corruption_raises_only_malformed(value: object, data: Any) -> None:
    body = encode_plain(value)
    assert decode_plain(body) == value
    position = data.draw(st.integers(0, len(body) - 1))
    damaged = body[:position] + bytes([data.draw(st.integers(0, 255))]) + body[position + 1 :]
    try:
        decode_plain(damaged)
    except Malformed:
        pass
