"""The codec: what is registered comes back exactly; anything else from outside is `Malformed` and cheap."""

import tracemalloc
from collections.abc import Iterator
from typing import Any, ClassVar

import cbor2
import pytest
from hypothesis import given
from hypothesis import strategies as some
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

FIRST_TAG = 60_000  # of this file; none of the project's is so large


class Leaf(Message, frozen=True, tag=FIRST_TAG):
    number: int
    text: str


class Tree(Message, frozen=True, tag=FIRST_TAG + 1):
    kind: ClassVar[str] = "command"

    flag: bool
    maybe: bytes | None
    patience: float
    leaf: "Leaf | None"
    rows: tuple[tuple[bytes, bytes | None, bool], ...]
    pair: tuple[int, Leaf]
    later: "tuple[Later, ...]"


class Later(Message, frozen=True, tag=FIRST_TAG + 2):
    """Annotated above before it was there."""


class Picky(Message, frozen=True, tag=FIRST_TAG + 4):
    number: int

    def check(self) -> None:
        if self.number < 0:
            raise ValueError("negative")


LEAF = Leaf(7, "äx")
TREE = Tree(True, None, 2, LEAF, ((b"k", None, True), (b"l", b"v", False)), (1, LEAF), (Later(), Later()))


@pytest.mark.parametrize(
    "value",
    [
        LEAF,
        TREE,
        Later(),
        Leaf(-(2**63), ""),
        Leaf(2**64 - 1, ""),
        Picky(1),
        Tree(False, b"", 0.25, None, (), (0, LEAF), ()),
    ],
)
def test_a_message_comes_back(value: Message) -> None:
    assert decode(encode(value)) == value
    assert decode(memoryview(encode(value))) == value


def row(cls: type[Message], *values: object) -> bytes:
    """What a sender of another mind would write for a class."""
    return encode(nested(cls, *values))


def nested(cls: type[Message], *values: object) -> tuple[object, ...]:
    return (next(tag for tag, name in codec.message_tags().items() if name == cls.__qualname__), *values)


GOOD = (True, None, 2.5, None, (), (1, nested(Leaf, 1, "")), ())


@pytest.mark.parametrize(
    ("place", "wrong"),
    [
        (0, 1), (0, None), (1, "text"), (1, 5), (2, "2"), (2, None), (3, nested(Later)), (3, (1, "")), (4, None),
        (4, [b"k"]), (4, [(b"k",)]), (4, [(b"k", b"v", 1)]), (4, [(b"k", b"v", True, True)]), (4, [(b"k", 1, True)]),
        (5, (1,)), (5, (1, nested(Later))), (5, (True, nested(Leaf, 1, ""))), (6, [nested(Leaf, 1, "")]), (6, [None]),
        (6, nested(Later)), (3, nested(Leaf, 1)), (3, nested(Leaf, 1, b"")), (4, {}), (3, {"number": 1, "text": ""}),
    ],
)  # fmt: skip
def test_a_field_of_another_type_is_refused(place: int, wrong: object) -> None:
    assert isinstance(decode(row(Tree, *GOOD)), Tree)
    values = list(GOOD)
    values[place] = wrong
    with pytest.raises(Malformed):
        decode(row(Tree, *values))


def test_too_few_or_too_many_fields_are_refused() -> None:
    for values in ((1,), (1, "", 2), (1, "", None)):
        with pytest.raises(Malformed):
            decode(row(Leaf, *values))


def test_what_the_class_itself_refuses_is_malformed_but_for_a_log() -> None:
    with pytest.raises(Malformed, match="a Picky with wrong fields: negative"):
        decode(row(Picky, -1))
    assert decode_trusted(row(Picky, -1)) == Picky(-1)


def test_a_class_that_comes_later_is_known_too() -> None:
    decode(encode(LEAF))

    class Latest(Message, frozen=True, tag=FIRST_TAG + 5):
        number: int

    assert decode(encode(Latest(3))) == Latest(3)


def test_threads_may_read_the_first_message_of_a_class_at_the_same_time(monkeypatch: pytest.MonkeyPatch) -> None:
    class Newest(Message, frozen=True, tag=FIRST_TAG + 6):
        number: int

    found: list[Any] = []

    def prepare(form: Any) -> Any:
        monkeypatch.undo()
        found.append(decode(encode(Newest(4))))  # as another thread would, before this one is ready
        return Decoder(form)

    monkeypatch.setattr("msgspec.msgpack.Decoder", prepare)
    assert decode(encode(Newest(3))) == Newest(3)
    assert found == [Newest(4)]


def test_a_message_can_be_changed_and_shown() -> None:
    assert (LEAF.replace(text="y"), LEAF.text) == (Leaf(7, "y"), "äx")
    assert LEAF.as_dict() == {"number": 7, "text": "äx"}


@pytest.mark.parametrize("junk", [b"\x00", b"\xf6", b"\xff", encode(LEAF), b"\x00" * 20])
def test_bytes_behind_the_value_are_refused(junk: bytes) -> None:
    for read, body in ((decode, encode(LEAF)), (decode, encode(TREE)), (decode_plain, encode_plain((5, b"x")))):
        with pytest.raises(Malformed):
            read(body + junk)


def test_a_value_cut_short_is_refused() -> None:
    for read, body in ((decode, encode(TREE)), (decode_plain, encode_plain((5, b"x", ("y",))))):
        for length in range(len(body)):
            with pytest.raises(Malformed):
                read(body[:length])


def heads(major: int) -> Iterator[bytes]:
    for number in [*range(1200), 43_000, 55_799, 2**32, 2**63]:
        if number < 24:
            yield bytes([major << 5 | number])
        else:
            size, code = next((size, code) for size, code in ((1, 24), (2, 25), (4, 26), (8, 27)) if number < 256**size)
            yield bytes([major << 5 | code]) + number.to_bytes(size, "big")


TAGGED = (b"\x01", b"\x80", b"\x82\x01\x02", b"\x61a", b"\x41\x02", b"\x8100", b"\xa0")


def test_every_tag_but_ours_is_refused() -> None:
    for head in heads(6):
        for body in TAGGED:
            with pytest.raises(Malformed):
                decode_plain(head + body)


def test_the_list_of_built_in_tags_is_complete() -> None:
    """A tag that cbor2 knows never reaches `tag_hook`: it must stand in the list, or it would be decoded."""
    seen: list[int] = []
    for tag in [*range(70_000)]:
        head = bytes([0xC0 | tag]) if tag < 24 else cbor2.dumps(cbor2.CBORTag(tag, 0))[:-1]
        try:
            cbor2.loads(head + b"\x00", tag_hook=lambda it, _: seen.append(it.tag))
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
def test_maps_open_lengths_and_depth_are_refused(body: bytes) -> None:
    with pytest.raises(Malformed):
        decode_plain(body)


def test_depth_up_to_the_limit_is_taken() -> None:
    body = b"\x81" * (codec.DEPTH_MAX - 1) + b"\x80"
    assert encode_plain(decode_plain(body)) == body


@pytest.mark.parametrize("head", [b"\x9b", b"\x5b", b"\x7b", b"\xbb", b"\x9a", b"\x5a", b"\xba"])
@pytest.mark.parametrize("length", [b"\xff" * 8, b"\x7f" + b"\xff" * 7, b"\x00\x00\x00\x01\x00\x00\x00\x00"])
def test_a_promised_length_allocates_nothing(head: bytes, length: bytes) -> None:
    body = head + (length if head[0] & 31 == 27 else length[-5:-1])
    tracemalloc.start()
    with pytest.raises(Malformed):
        decode_plain(body + b"\x01" * 64)
    peak = tracemalloc.get_traced_memory()[1]
    tracemalloc.stop()
    assert peak < 1 << 20


@pytest.mark.parametrize("head", [b"\xdd", b"\xc6", b"\xdb", b"\xdf", b"\xc9"])
def test_nor_does_that_of_a_message(head: bytes) -> None:
    tracemalloc.start()
    for before in (b"", encode(TREE)[:-1], b"\x92" + encode(FIRST_TAG)):
        with pytest.raises(Malformed):
            decode(before + head + b"\xff" * 4 + b"\x01" * 64)
    peak = tracemalloc.get_traced_memory()[1]
    tracemalloc.stop()
    assert peak < 1 << 20


@pytest.mark.parametrize("body", [encode(each) for each in ((59_999, 1), (), 5, (b"x",), (True, 1))] + [b"\xff"])
def test_what_is_no_message_is_refused_in_a_log_too(body: bytes) -> None:
    for read in (decode, decode_trusted):
        with pytest.raises(Malformed, match="no message that this version knows"):
            read(body)


def test_a_tag_is_taken_once() -> None:
    tags = [each.__struct_config__.tag for each in codec._message_classes]
    assert len(set(tags)) == len(tags)


def test_what_is_not_plain_is_not_encoded() -> None:
    with pytest.raises(TypeError, match="object is not a plain value"):
        encode_plain((object(),))


def test_a_reader_takes_what_has_its_form() -> None:
    read = typed_decoder(tuple[tuple[UInt, bytes], ...])
    assert read(encode(((1, b"x"), (2, b"")))) == ((1, b"x"), (2, b""))
    for other in ((1, b"x"), ((-1, b"x"),), ((1, "x"),), ((1, b"x", 2),)):
        with pytest.raises(Malformed, match="do not have the promised form"):
            read(encode(other))


@given(some.binary(max_size=200))
def test_any_bytes_are_a_value_or_malformed(body: bytes) -> None:
    for read in (decode, decode_trusted, decode_plain, typed_decoder(tuple[bytes, ...])):
        try:
            read(body)
        except Malformed:
            pass


PLAIN = some.recursive(
    some.none() | some.booleans() | some.integers(-(2**64), 2**64 - 1) | some.binary() | some.text(),
    lambda inner: some.lists(inner, max_size=4).map(tuple),
    max_leaves=12,
).filter(lambda value: depth(value) <= codec.DEPTH_MAX)


def depth(value: object) -> int:
    return 1 + max(map(depth, value), default=0) if isinstance(value, tuple) else 0


@given(PLAIN, some.data())
def test_plain_values_come_back_and_damage_is_noticed_or_harmless(value: object, chance: Any) -> None:
    body = encode_plain(value)
    assert decode_plain(body) == value
    place = chance.draw(some.integers(0, len(body) - 1))
    damaged = body[:place] + bytes([chance.draw(some.integers(0, 255))]) + body[place + 1 :]
    try:
        decode_plain(damaged)
    except Malformed:
        pass
