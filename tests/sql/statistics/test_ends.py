"""Tests of the estimate of a table's size from its first and last keys."""

from random import Random

import pytest

from argosy.sql.storage.key_encoding import encode_tuple
from argosy.sql.storage.statistics.ends import SAMPLE_ROWS, extrapolate

ROWS = 70_000
RNG = Random(1)


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize(
    ("key", "integers"),
    [
        (lambda number: (number,), 1),
        (lambda number: (7 * number - 1_000,), 1),
        (lambda number: (number if number else 10**15,), 1),
        (lambda number: (RNG.getrandbits(62),), 1),
        (lambda number: divmod(number, 7), 2),
        (lambda number: (number % 3, number // 3), 2),
        (lambda number: (number // 2, "ab"[number % 2]), 1),
        (lambda number: (f"user{number}",), 0),
        (lambda number: (f"{RNG.getrandbits(128):032x}",), 0),
        (lambda number: (RNG.randbytes(16),), 0),
    ],
)
def test_estimate_is_close_or_too_high(key, integers):
    keys = sorted(encode_tuple(key(number)) for number in range(ROWS))
    estimate = extrapolate(keys[:SAMPLE_ROWS], keys[-SAMPLE_ROWS:], integers)
    has_outlier = encode_tuple((10**15,)) == keys[-1]
    assert estimate >= ROWS / 2
    assert has_outlier or estimate <= ROWS * 4
