"""Tests of `pack` and `unpack`: the stored format, its order, and invalid input."""

from datetime import UTC, date, datetime, timedelta, timezone
from enum import IntEnum, StrEnum
from uuid import UUID

import pytest
from hypothesis import given
from hypothesis import strategies as st

from argosy import BadInput, BadType, DecodeError, pack, unpack
from argosy.txn.protocol.key_notation import KeyNotation

# Users have these bytes on disk, so none of them may ever change.
PINNED = [
    (None, "08"),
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
    (date(2027, 1, 9), "44 0b4a96"),
    (datetime(1, 1, 1, 1, 0, 0, 258, timezone(timedelta(hours=1))), "48 0000000000000102"),
    ((), "50"),
    (("a",), "50 206100"),
    (("a", (1, ()), b"b"), "50 206100 50 310101 5000 00 106200"),
]
AWKWARD_BYTES = st.lists(st.sampled_from(b"\x00\x01\x02\x08\x10\x20\x30\x31\x44\x48\x50\xfe\xff"), max_size=8).map(
    bytes
)
SCALARS = st.one_of(
    AWKWARD_BYTES,
    st.text("\0\1\2a\ud800\udc00\uffff\U00010000", max_size=4),
    st.text(),
    st.integers(-300, 300),
    st.integers(1 - 2**2040, 2**2040 - 1),
    st.uuids(),
    st.none(),
    st.dates(),
    st.datetimes(datetime(1, 1, 3), datetime(9999, 12, 29), timezones=st.timezones()),
)
KEYS = st.recursive(SCALARS, lambda inner: st.lists(inner, max_size=3).map(tuple), max_leaves=6)
TUPLES = st.lists(KEYS, max_size=2).map(tuple)


def natural_order(key):
    rank = (type(None), bytes, str, int, UUID, date, datetime, tuple).index(type(key))
    if type(key) is datetime:  # Within one zone, Python compares what the clock shows.
        return rank, key.astimezone(UTC)
    return rank, list(map(natural_order, key)) if type(key) is tuple else () if key is None else key


def nested(depth):
    return (nested(depth - 1),) if depth else 0


@pytest.mark.parametrize(("key", "digits"), PINNED, ids=range(len(PINNED)))
def test_format_is_pinned(key, digits):
    assert pack(key) == bytes.fromhex(digits)
    assert unpack(bytes.fromhex(digits)) == key


@pytest.mark.extended
@given(st.lists(KEYS, max_size=6))
def test_packed_keys_round_trip_in_natural_order(keys):
    assert [natural_order(unpack(each)) for each in sorted(map(pack, keys))] == sorted(map(natural_order, keys))


@given(TUPLES, TUPLES)
def test_packed_tuple_is_a_prefix_of_exactly_its_extensions(first, second):
    assert pack(first + second).startswith(pack(first))
    assert pack(second).startswith(pack(first)) == (natural_order(second[: len(first)]) == natural_order(first))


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


@pytest.mark.parametrize("key", [True, 1.0, ["a"], ("a", False), {"a"}])
def test_other_types_are_refused(key):
    with pytest.raises(BadType, match="a key must be a str, int, bytes, UUID, date, datetime, None or a tuple"):
        pack(key)


def test_a_datetime_needs_an_instant_between_the_years_1_and_9999():
    late = datetime.max.replace(tzinfo=UTC)
    assert unpack(pack(late)) == late
    for key, message in (datetime(2027, 1, 9), "time zone"), (late.replace(tzinfo=timezone.min), "9999"):
        with pytest.raises(BadInput, match=message):
            pack(key)
    for digits in "44000000", "44ffffff", "48" + "ff" * 8, "4800", "0800":
        with pytest.raises(DecodeError):
            unpack(bytes.fromhex(digits))


@given(KEYS)
def test_the_notation_of_a_key_can_be_read_back(key):
    row_key = b"\x10\xfe" + pack("m") + pack(key)
    assert KeyNotation().parse(KeyNotation().format(row_key)) == row_key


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
