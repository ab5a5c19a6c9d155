"""Tests of `pack` and `unpack`: the stored format, its order, and invalid input."""

from enum import IntEnum, StrEnum
from uuid import UUID

import pytest
from hypothesis import given
from hypothesis import strategies as st

from argosy import BadInput, BadType, DecodeError, pack, unpack

# Users have these bytes on disk, so none of them may ever change.
PINNED = [
    (b"", "10 00"),
    (b"\x00\x01\x02\xff", "10 0101 0102 02 ff 00"),
    ("", "20 00"),
    ("a\0é", "20 61 0101 c3a9 00"),
    ("\udc80", "20 edb280 00"),
    (-(2**64), "30 f6 feffffffffffffffff"),
    (-256, "30 fd feff"),
    (-1, "30 fe fe"),
    (0, "31 00"),
    (255, "31 01 ff"),
    (256, "31 02 0100"),
    (2**2040 - 1, "31 ff" + "ff" * 255),
    (UUID(int=1), "40" + "00" * 15 + "01"),
    ((), "50"),
    (("a",), "50 206100"),
    (("a", (1, ()), b"b"), "50 206100 50 310101 5000 00 106200"),
]
AWKWARD_BYTES = st.lists(st.sampled_from(b"\x00\x01\x02\x10\x20\x30\x31\x50\xfe\xff"), max_size=8).map(bytes)
SCALARS = st.one_of(
    AWKWARD_BYTES,
    st.text("\0\1\2a\ud800\udc00\uffff\U00010000", max_size=4),
    st.text(),
    st.integers(-300, 300),
    st.integers(1 - 2**2040, 2**2040 - 1),
    st.uuids(),
)
KEYS = st.recursive(SCALARS, lambda inner: st.lists(inner, max_size=3).map(tuple), max_leaves=6)
TUPLES = st.lists(KEYS, max_size=2).map(tuple)


def natural_order(key):
    return (bytes, str, int, UUID, tuple).index(type(key)), list(map(natural_order, key)) if type(key) is tuple else key


def nested(depth):
    return (nested(depth - 1),) if depth else 0


@pytest.mark.parametrize(("key", "digits"), PINNED, ids=range(len(PINNED)))
def test_format_is_pinned(key, digits):
    assert pack(key) == bytes.fromhex(digits)
    assert unpack(bytes.fromhex(digits)) == key


@pytest.mark.extended
@given(st.lists(KEYS, max_size=6))
def test_packed_keys_round_trip_in_natural_order(keys):
    assert [unpack(each) for each in sorted(map(pack, keys))] == sorted(keys, key=natural_order)


@given(TUPLES, TUPLES)
def test_packed_tuple_is_a_prefix_of_exactly_its_extensions(first, second):
    assert pack(first + second).startswith(pack(first))
    assert pack(second).startswith(pack(first)) == (second[: len(first)] == first)


@given(KEYS, st.integers(0, 12), AWKWARD_BYTES)
def test_other_bytes_are_refused_or_are_the_only_encoding_of_a_key(key, length, tail):
    data = pack(key)[:length] + tail
    try:
        decoded = unpack(data)
    except DecodeError:
        return
    assert pack(decoded) == data


@pytest.mark.parametrize(
    "digits",
    ["", "00", "99", "2061", "20ff00", "10010300", "31", "310100", "30ff", "3102ff", "4000", "310000", "5000", "5050"],
)
def test_malformed_bytes_are_refused(digits):
    with pytest.raises(DecodeError, match="not a packed key"):
        unpack(bytes.fromhex(digits))


@pytest.mark.parametrize("key", [True, 1.0, None, ["a"], ("a", None), {"a"}])
def test_other_types_are_refused(key):
    with pytest.raises(BadType, match="a key must be a str, int, bytes, UUID or a tuple"):
        pack(key)


def test_subclasses_pack_like_their_base():
    assert pack((IntEnum("E", "A").A, StrEnum("S", "B").B, bytearray(b"c"))) == pack((1, "b", b"c"))


def test_deep_nesting_and_huge_integers_are_refused():
    assert unpack(pack(nested(16))) == nested(16)
    for key in (nested(17), 2**2040, -(2**2040)):
        with pytest.raises(BadInput, match="at most"):
            pack(key)
    with pytest.raises(DecodeError) as caught:
        unpack(b"\x50" * 100_000)
    assert len(str(caught.value)) < 200
    with pytest.raises(BadType):
        unpack("text")
