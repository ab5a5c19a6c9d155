"""Tests of the order-preserving key encoding, and of the limits on keys and timestamps."""

from hypothesis import given
from hypothesis import strategies as st

from argosy.ranges.base import keys
from argosy.ranges.base.config import KEY_BYTES_MAX
from argosy.ranges.base.timestamp import TIMESTAMP_MAX, TIMESTAMP_STEP, next_timestamp

raw_keys = st.binary(min_size=1, max_size=6) | st.lists(st.sampled_from([0, 1, 2, 254, 255]), min_size=1).map(bytes)


@given(raw_keys, raw_keys)
def test_key_encoding_preserves_order_and_is_prefix_free(one: bytes, other: bytes) -> None:
    first, second = keys.encode_key(one), keys.encode_key(other)
    assert (first < second) == (one < other)
    assert one == other or not first.startswith(second)
    assert keys.decode_key(first) == one


@given(raw_keys, raw_keys)
def test_encoded_key_end_lies_between_a_key_and_the_next(one: bytes, other: bytes) -> None:
    after = keys.encoded_key_end(keys.encode_key(one))
    assert keys.encode_key(one) < after
    assert one >= other or after <= keys.encode_key(other)


@given(st.integers(0, TIMESTAMP_MAX), st.integers(0, TIMESTAMP_MAX))
def test_newer_versions_sort_first(one: int, other: int) -> None:
    assert (keys.version_suffix(one) < keys.version_suffix(other)) == (one > other)
    assert keys.version_commit_ts(keys.version_suffix(one)) == one
    assert keys.INTENT_SUFFIX < keys.TXN_RECORD_SUFFIX < keys.ROLLBACK_SUFFIX < keys.version_suffix(one)


def test_next_timestamp_returns_zero_when_logical_part_is_exhausted() -> None:
    assert next_timestamp(7 * TIMESTAMP_STEP) == 7 * TIMESTAMP_STEP + 1
    assert next_timestamp(8 * TIMESTAMP_STEP - 2) == 8 * TIMESTAMP_STEP - 1
    assert next_timestamp(8 * TIMESTAMP_STEP - 1) == 0


def test_key_size_limit_applies_to_the_escaped_key() -> None:
    assert keys.is_valid_key(keys.USER_SPACE + b"k" * KEY_BYTES_MAX)
    assert not keys.is_valid_key(keys.USER_SPACE + b"k" * (KEY_BYTES_MAX + 1))
    assert keys.is_valid_key(keys.USER_SPACE + b"\0" * KEY_BYTES_MAX)
    assert not keys.is_valid_key(keys.USER_SPACE + b"\0" * (KEY_BYTES_MAX + 1))
    assert not keys.is_valid_key(b"")


def test_a_span_may_end_right_after_the_longest_key() -> None:
    longest = keys.USER_SPACE + b"k" * KEY_BYTES_MAX
    assert keys.is_valid_bound(longest + b"\0")
    assert (
        not keys.is_valid_bound(longest + b"k")
        and not keys.is_valid_bound(longest + b"\0\0")
        and not keys.is_valid_bound(b"")
    )
