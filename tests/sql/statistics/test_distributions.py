"""Tests of the estimates for one column, from an automatic sample of 100,000 rows."""

from random import Random

import pytest

from argosy.sql.storage.statistics.distributions import describe
from argosy.sql.storage.statistics.sampling import QUICK
from argosy.txn.client.sampling import Sample, SampledValue
from argosy.txn.requests.sample import spread

ROWS = 100_000
BLOCK = 125


def described(value_of):
    rng = Random(1)
    read = [first + each for first in spread(range(0, ROWS, BLOCK), QUICK.blocks, rng) for each in range(BLOCK)]
    kept = rng.sample(read, QUICK.values)
    sample = Sample(rows=ROWS, rows_read=len(read), values=[SampledValue(0, b"%d" % (n // BLOCK), b"") for n in kept])
    return describe(list(map(value_of, kept)), sample, 100, True)


@pytest.mark.parametrize(
    ("value_of", "distinct", "common"),
    [
        (lambda n: n, ROWS, set()),
        (lambda n: n // 5, 20_000, set()),
        (lambda n: n // BLOCK, 800, set()),
        (lambda n: pow(n, 3, 100_019) % 20_000, 20_000, set()),
        (lambda n: n % 499, 499, set()),
        (lambda n: n % 3, 3, {0, 1, 2}),
        (lambda n: n % 2 and n, 50_000, {0}),
        (lambda n: "wide" * 100, 1, set()),
    ],
)
def test_distinct_and_common_values(value_of, distinct, common):
    column = described(value_of)
    assert column.distinct == pytest.approx(distinct, rel=0.3)
    assert set(column.common) == common


def test_histogram_leaves_out_nulls_and_common_values():
    column = described(lambda n: (None, -1, n, n)[n % 4])
    assert (column.null_share, column.common[-1]) == pytest.approx((0.25, 0.25), abs=0.03)
    assert column.histogram == pytest.approx(range(0, ROWS + 1, 1_000), abs=5_000)
