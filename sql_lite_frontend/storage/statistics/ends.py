"""The first and the last rows of a table, which stand in for a sample below cluster version 12."""

from collections.abc import Sequence
from itertools import takewhile

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.keys import ESCAPED_ONE, ESCAPED_ZERO, INTEGER_ZERO, decode_integer
from argosy.sql.base.types import Type
from argosy.sql.storage.descriptors import Table
from argosy.sql.storage.key_encoding import prefix_end
from argosy.txn.client.sampling import Sample, SampledValue
from argosy.txn.client.transaction import KvTransaction, ScanPage

SAMPLE_ROWS = 256  # keys that are read at each end of a table
ROWS_PER_BLOCK = 128
KEY_DIGITS = 24  # bytes of a key, after the common prefix, that count for its place in the table
ESTIMATE_MAX = 10**9
UNKNOWN_ROWS = 1_000_000


def sample_ends(table: Table, transaction: KvTransaction) -> Coro[Sample]:
    """Read both ends of a table, and estimate its size from their keys."""
    prefix = table.prefix
    first = yield from transaction.peek_page(prefix, prefix_end(prefix), SAMPLE_ROWS, False)
    last = ScanPage([], None)
    if first.resume_key is not None:
        last = yield from transaction.peek_page(first.resume_key, prefix_end(prefix), SAMPLE_ROWS, True)
    rows = first.rows + last.rows
    count = len(rows)
    if last.resume_key is not None:
        integers = len(list(takewhile(lambda each: table.columns[each].type is Type.INTEGER, table.primary_key)))
        ends = ([key[len(prefix) :] for key, _ in each] for each in (first.rows, last.rows[::-1]))
        count = extrapolate(next(ends), next(ends), integers)
    return Sample(
        keys=len(rows),
        rows=count,
        size=sum(len(key) + len(value) for key, value in rows) * count / max(len(rows), 1),
        rows_read=len(rows),
        values=[SampledValue(at, rows[at - at % ROWS_PER_BLOCK][0], value) for at, (_, value) in enumerate(rows)],
        is_random=last.resume_key is None,
    )


def extrapolate(first: Sequence[bytes], last: Sequence[bytes], integers: int) -> int:
    """Estimate the number of keys from the first and the last ones, which begin with `integers` integer columns.

    The keys in between are assumed to be as dense as the denser sample. An estimate that is too high does less harm
    than one that is too low, which could make a plan scan a large table instead of looking rows up.
    """
    keys = [*first, *last]
    # The inner halves are more typical than the very first and last keys.
    samples = [each for each in (first[len(first) // 2 :], last[: len(last) // 2]) if len(each) > 1]
    if not first or not last or not samples:  # A page held little but deleted rows, or ended at a range boundary.
        return UNKNOWN_ROWS
    places = _places(keys, integers)
    extent = places[keys[-1]] - places[keys[0]]
    estimate = max(extent * (len(each) - 1) // max(1, places[each[-1]] - places[each[0]]) for each in samples)
    return max(len(keys), min(estimate + 1, ESTIMATE_MAX))


def _places(keys: Sequence[bytes], integers: int) -> dict[bytes, int]:
    """Map the keys to numbers in the same order, without the gaps that unused values and bytes would leave.

    Each leading integer is one digit, with the range that the keys show. Each further byte is one too, in the alphabet
    of the bytes that occur.
    """
    places, rests = dict.fromkeys(keys, 0), {key: key for key in keys}
    for _ in range(integers):
        lengths = {key: 1 + abs(rest[0] - INTEGER_ZERO) for key, rest in rests.items()}
        values = {key: decode_integer(rest[: lengths[key]]) for key, rest in rests.items()}
        width = max(values.values()) - min(values.values()) + 1
        places = {key: place * width + values[key] for key, place in places.items()}
        rests = {key: rest[lengths[key] :] for key, rest in rests.items()}
    rests = {key: rest.replace(ESCAPED_ZERO, b"\0").replace(ESCAPED_ONE, b"\1") for key, rest in rests.items()}
    pairs = zip(min(rests.values()), max(rests.values()), strict=False)
    shared = len(list(takewhile(lambda pair: pair[0] == pair[1], pairs)))
    rests = {key: rest[shared : shared + KEY_DIGITS] for key, rest in rests.items()}
    digits = {byte: digit for digit, byte in enumerate(sorted(set(b"".join(rests.values()))))}
    for position in range(max(map(len, rests.values()))):
        for key, rest in rests.items():
            places[key] = places[key] * len(digits) + (digits[rest[position]] if position < len(rest) else 0)
    return places
