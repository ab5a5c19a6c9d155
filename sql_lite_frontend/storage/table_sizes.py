"""Estimates of the number of rows in tables, for ordering joins.

No statistics are stored. An estimate comes from the first and the last keys of the table, which the statement's
transaction reads without adding them to its read set. It affects only the choice between equivalent plans.
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from itertools import takewhile

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.keys import ESCAPED_ONE, ESCAPED_ZERO, INTEGER_ZERO, decode_integer
from argosy.sql.base.types import Type
from argosy.sql.storage.catalog import Table
from argosy.sql.storage.key_encoding import prefix_end
from argosy.txn.client.transaction import KvTransaction

SAMPLE_ROWS = 256  # keys that are read at each end of a table
KEY_DIGITS = 24  # bytes of a key, after the common prefix, that count for its place in the table
ESTIMATE_MAX = 10**9
UNKNOWN_ROWS = 1_000_000
TABLES_MAX = 4_096  # estimates that are kept
SIGNIFICANT_ROWS = 100  # Smaller changes never matter.
# An estimate expires before other clients can have doubled the table at this rate, within these bounds.
GROWTH_ROWS_PER_SECOND, LIFETIME_SECONDS_MIN, LIFETIME_SECONDS_MAX = 20_000, 1.0, 60.0


@dataclass(slots=True)
class _Validity:
    expires_at: float
    writes_left: int


class TableSizes:
    """The estimates of one engine. `rows` maps the key prefix of a table to its latest estimate.

    An estimate is renewed when a plan needs it, if it has expired or this engine has written many rows of the table.
    """

    def __init__(self, now: Callable[[], float]) -> None:
        self._now = now
        self.rows: dict[bytes, int] = {}
        self._validity: dict[bytes, _Validity] = {}

    def note_write(self, table: Table, count: int) -> None:
        """Record that a statement has written `count` rows."""
        if self._validity and (validity := self._validity.get(table.prefix)) is not None:
            validity.writes_left -= count

    def have_changed(self, assumed: Iterable[tuple[Table, int]], transaction: KvTransaction) -> Coro[bool]:
        """Return whether a table now has less than half or more than twice the rows that a plan assumed."""
        changed = False
        if len(self.rows) > TABLES_MAX:
            self.rows, self._validity = {}, {}
        for table, assumed_rows in assumed:
            prefix = table.prefix
            validity = self._validity.get(prefix)
            if validity is None or validity.writes_left < 0 or validity.expires_at < self._now():
                rows = yield from _estimate_rows(table, transaction)
                lifetime = min(max(rows / GROWTH_ROWS_PER_SECOND, LIFETIME_SECONDS_MIN), LIFETIME_SECONDS_MAX)
                self.rows[prefix] = rows
                self._validity[prefix] = _Validity(self._now() + lifetime, rows // 2 + SIGNIFICANT_ROWS)
            fewer, more = sorted((assumed_rows, self.rows[prefix]))
            changed = changed or more > 2 * fewer + SIGNIFICANT_ROWS
        return changed


def _estimate_rows(table: Table, transaction: KvTransaction) -> Coro[int]:
    prefix = table.prefix
    first = yield from transaction.peek_page(prefix, prefix_end(prefix), SAMPLE_ROWS, False)
    if first.resume_key is None:
        return len(first.rows)
    last = yield from transaction.peek_page(first.resume_key, prefix_end(prefix), SAMPLE_ROWS, True)
    if last.resume_key is None:
        return len(first.rows) + len(last.rows)
    integers = len(list(takewhile(lambda each: table.columns[each].type is Type.INTEGER, table.primary_key)))
    samples = ([key[len(prefix) :] for key, _ in rows] for rows in (first.rows, last.rows[::-1]))
    return extrapolate(next(samples), next(samples), integers)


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
