"""Tests that encoded keys sort in the order of their values, and that rows round-trip."""

import datetime as dt
import struct
from decimal import Decimal

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from argosy.ranges.base.config import LEGACY_KEY_BYTES_MAX
from argosy.sql.base.limits import COLUMN_ROWS_MIN
from argosy.sql.base.types import Type
from argosy.sql.base.values import INTEGER_MAX, INTEGER_MIN
from argosy.sql.expression.nodes import Field
from argosy.sql.storage.key_encoding import (
    PRIMARY_INDEX_ID,
    encode_keys,
    encode_tuple,
    encode_value,
    index_prefix,
    prefix_end,
    table_key,
)
from argosy.sql.storage.long_keys import widen_to_groups
from argosy.sql.storage.row_decoder import compile_decoder
from argosy.sql.storage.row_encoding import RowLayout

integers = st.integers(INTEGER_MIN, INTEGER_MAX)
reals = st.floats(allow_nan=False, allow_infinity=False)
numerics = st.decimals(min_value=-(10**20), max_value=10**20, places=4) | st.decimals(
    min_value=Decimal("-1e-9"), max_value=Decimal("1e-9"), allow_nan=False
)
texts = st.text(st.characters(exclude_categories=["Cs"])) | st.text("\x00\x01\x02ab")
blobs = st.binary() | st.lists(st.sampled_from([0, 1, 2, 255])).map(bytes)
STRATEGIES = {
    Type.INTEGER: integers,
    Type.REAL: reals,
    Type.NUMERIC: numerics,
    Type.TEXT: texts,
    Type.BLOB: blobs,
    Type.BOOLEAN: st.booleans(),
    Type.DATE: st.dates(),
    Type.TIMESTAMP: st.datetimes(),
}


def sort_key(value):
    """Return the sort key of a value. Text sorts by its UTF-8 bytes, which is the order of its code points."""
    return value.encode() if isinstance(value, str) else value


@pytest.mark.parametrize("kind", STRATEGIES)
def test_key_encoding_preserves_value_order(kind):
    values = st.none() | STRATEGIES[kind]

    @settings(deadline=None)
    @given(values, values)
    def check(left, right):
        one, other = encode_value(left), encode_value(right)
        if left is None or right is None:
            assert (one < other) == (left is None and right is not None)
        elif left == right:
            assert one == other
        else:
            assert (one < other) == (sort_key(left) < sort_key(right))

    check()


@given(st.lists(st.tuples(texts | blobs.map(lambda each: each.decode("latin-1")), integers), min_size=2, max_size=2))
def test_tuples_sort_by_their_first_difference(pair):
    one, other = (encode_tuple(each) for each in pair)
    left, right = ((text.encode(), number) for text, number in pair)
    assert (one < other) == (left < right)
    assert (one == other) == (left == right)


@given(texts, integers)
def test_keys_with_a_tuple_prefix_form_one_span(text, number):
    prefix = encode_tuple((text,))
    assert prefix < encode_tuple((text, number)) < prefix_end(prefix)
    assert not prefix < encode_tuple((text + "\x00", number)) < prefix_end(prefix)


@given(st.binary(max_size=1_200), st.binary(max_size=1_200))
def test_truncating_a_long_bound_widens_the_span(key, bound):
    key, bound = b"\x20" + key, b"\x20" + bound
    widened = widen_to_groups(bound, bound)
    assert widened[0] <= bound <= widened[1]
    for is_upper in (True, False):
        truncated = widened[is_upper]
        assert len(truncated) + truncated.count(0) <= LEGACY_KEY_BYTES_MAX


def test_table_spans_do_not_overlap():
    assert prefix_end(index_prefix(16, PRIMARY_INDEX_ID)) < index_prefix(17, PRIMARY_INDEX_ID)
    assert prefix_end(index_prefix(255, PRIMARY_INDEX_ID)) < index_prefix(256, PRIMARY_INDEX_ID)
    assert table_key("a") < index_prefix(1, 0)


@settings(deadline=None)
@given(st.data())
def test_row_encoding_round_trips(data):
    kinds = data.draw(st.lists(st.sampled_from(list(STRATEGIES)), min_size=1, max_size=20))
    row = tuple(data.draw(st.none() | STRATEGIES[kind]) for kind in kinds)
    fields = [Field(f"c{number}", kind, True, position=number) for number, kind in enumerate(kinds)]
    selected = data.draw(st.lists(st.sampled_from(fields), unique=True))
    layout = RowLayout(kinds)
    (decoded,) = compile_decoder(layout, selected, None)([(b"", layout.encode(row))], ())
    assert decoded == tuple(row[each.position] for each in selected)
    assert list(map(type, decoded)) == [type(row[each.position]) for each in selected]


def test_row_with_unknown_format_is_rejected():
    layout = RowLayout([Type.INTEGER])
    stored = b"\x02" + layout.encode((1,))[1:]
    with pytest.raises(AssertionError, match="format 2"):
        compile_decoder(layout, [Field("c", Type.INTEGER, True, position=0)], None)([(b"", stored)], ())


def test_encodings_match_the_stored_format():
    assert encode_tuple((None, False, True, 0, 1, -1, 256)) == bytes.fromhex("01 02 03 20 2101 1ffe 220100")
    assert encode_value("a\x00\x01") == b"\x48a\x01\x02\x01\x03\x01\x01"
    assert encode_value(Decimal("-1.50")) == b"\x40" + bytes(0xFF - each for each in b"\x80\x00\x03\x07\x01")
    assert encode_value(-0.0) == encode_value(0.0) == b"\x38" + struct.pack(">Q", 1 << 63)
    assert encode_value(dt.date(1970, 1, 2)) == encode_value(1)
    assert RowLayout([Type.INTEGER, Type.TEXT, Type.NUMERIC]).encode((1, None, Decimal("2.5"))) == (
        b"\x01\x02" + struct.pack("<qII", 1, 0, 3) + b"2.5"
    )


@settings(deadline=None, max_examples=50)
@given(st.data())
def test_columns_are_encoded_like_their_rows(data):
    kinds = data.draw(st.lists(st.sampled_from(list(STRATEGIES)), min_size=1, max_size=10))
    rows = data.draw(st.lists(st.tuples(*(st.none() | STRATEGIES[kind] for kind in kinds)), min_size=1, max_size=4))
    layout = RowLayout(kinds)
    for batch in (rows, rows * COLUMN_ROWS_MIN):
        assert layout.encode_rows(batch) == list(map(layout.encode, batch))
        assert encode_keys(b"p", range(len(kinds)), batch) == [b"p" + encode_tuple(row) for row in batch]


def test_a_column_of_text_has_the_keys_of_its_values():
    for text in ("", "é", "a\x00", "\x01b"):
        column = ["plain", text] * COLUMN_ROWS_MIN
        assert encode_keys(b"", [0], list(zip(column))) == list(map(encode_value, column))


def test_a_column_of_integers_has_the_keys_of_each_length():
    column = [(1 << bits) + step for bits in range(63) for step in (-1, 0)]
    assert encode_keys(b"", [0], list(zip(column))) == list(map(encode_value, column))
