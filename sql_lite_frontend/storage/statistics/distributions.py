"""The statistics of a column, estimated from its values in a sample."""

from collections import Counter
from collections.abc import Collection, Sequence
from math import sqrt

from argosy.sql.base.rows import Value
from argosy.sql.storage.key_encoding import encode_value
from argosy.sql.storage.statistics.model import ColumnStatistics
from argosy.txn.client.sampling import Sample

VALUE_BYTES_MAX = 256  # A wider value is neither a common value nor a bound.
BOUND_LENGTH_MAX = 60  # Text and bytes are cut to this length in a histogram.
MEASURED_VALUES = 64
FREQUENT_COUNT = 25  # So many occurrences give a value's share with an error of a fifth.
COMMON_BLOCKS_MIN = 3  # A value in fewer blocks may fill just the ones that were read.
Occurrence = tuple[bytes, Value]  # a block and a value in it


def describe(values: Sequence[Value], sample: Sample, points: int, is_ordered: bool) -> ColumnStatistics:
    """Describe the `values` that belong to those of a sample, with at most `points` common values and buckets."""
    present = [(row.block, value) for row, value in zip(sample.values, values, strict=True) if value is not None]
    if not present:
        return ColumnStatistics(null_share=1.0, distinct=1.0, width=0.0)
    common = _common_values(present, sample, points)
    others = [each for each in present if each[1] not in common] if common else present
    widths = [_width(value) for _, value in present[:MEASURED_VALUES]]
    return ColumnStatistics(
        null_share=1 - len(present) / len(values),
        distinct=len(common) + _distinct(others, sample),
        width=sum(widths) / len(widths),
        common={value: count / len(values) for value, count in common.items()},
        histogram=_histogram([value for _, value in others], points) if is_ordered else (),
    )


def describe_terms(terms: Sequence[Sequence[bytes]], sample: Sample, points: int) -> ColumnStatistics | None:
    """Describe the GIN terms of each row of a sample. Returns None if no row has any."""
    present = [(row.block, term) for row, own in zip(sample.values, terms, strict=True) for term in own]
    if not present:
        return None
    common = _common_values(present, sample, points)
    return ColumnStatistics(
        null_share=sum(not each for each in terms) / len(terms),
        distinct=len(common) + _distinct([each for each in present if each[1] not in common], sample),
        width=len(present) / len(terms),
        common={term: count / len(terms) for term, count in common.items()},
    )


def _width(value: Value) -> int:
    return len(encode_value(value))


def _common_values(present: Sequence[Occurrence], sample: Sample, limit: int) -> dict[Value, int]:
    """Return the counts of the values that chance cannot have made frequent in the sample."""
    counts = Counter([value for _, value in present])
    average = len(present) / len(counts)
    is_complete = len(sample.values) >= sample.rows
    count_min = 2 if is_complete else min(FREQUENT_COUNT, average + 4 * sqrt(average) + 1)
    common = {value: count for value, count in counts.most_common(limit) if count >= count_min}
    if common and sample.rows_read < sample.rows:
        blocks = Counter([value for _, value in set(present)])
        common = {value: count for value, count in common.items() if blocks[value] >= COMMON_BLOCKS_MIN}
    # The order of the sample depends on the ranges, so the values themselves break ties.
    ordered = sorted(common, key=lambda value: (-common[value], encode_value(value)))
    return {value: common[value] for value in ordered if _width(value) <= VALUE_BYTES_MAX}


def _distinct(occurrences: Sequence[Occurrence], sample: Sample) -> float:
    """Estimate the number of different values among the rows that `occurrences` stand for.

    Equal values are often neighbours, so a sample of blocks has too many duplicates. The first step therefore estimates
    the different pairs of a block and a value, and the second treats those pairs as the rows.
    """
    if not occurrences:
        return 0.0
    fraction = len(sample.values) / sample.rows_read
    if sample.rows_read >= sample.rows:
        return _classes(Counter([value for _, value in occurrences]).values(), fraction)
    pairs = Counter(occurrences)
    all_pairs = _classes(pairs.values(), fraction) * sample.rows / sample.rows_read
    return _classes(Counter([value for _, value in pairs]).values(), len(pairs) / all_pairs)


def _classes(counts: Collection[int], fraction: float) -> float:
    """Estimate the classes of a population from their counts in a `fraction` of it, by the first-order jackknife."""
    singles = list(counts).count(1)
    return len(counts) / (1 - (1 - fraction) * singles / sum(counts))


def _histogram(values: list[Value], buckets: int) -> tuple[Value, ...]:
    last = len(values) - 1
    if last < 1:
        return ()
    values.sort()
    buckets = min(buckets, last)
    bounds = [values[each * last // buckets] for each in range(buckets + 1)]
    if isinstance(bounds[0], (str, bytes)):
        return tuple(each[:BOUND_LENGTH_MAX] for each in bounds)
    return tuple(bounds) if max(map(_width, bounds)) <= VALUE_BYTES_MAX else ()
