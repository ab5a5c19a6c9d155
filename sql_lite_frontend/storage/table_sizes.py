"""Estimates of the number of rows in tables, for ordering joins.

No statistics are stored. An estimate comes from the first and the last keys of the table, which the statement's
transaction reads without adding them to its read set. It affects only the choice between equivalent plans.
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass

from argosy.node.base.coroutine import Coro
from argosy.sql.storage.catalog import Table
from argosy.sql.storage.key_encoding import prefix_end
from argosy.txn.client.transaction import KvTransaction

SAMPLE_ROWS = 256  # keys that are read at each end of a table
KEY_DIGITS = 24  # bytes of a key, after the common prefix, that count for its place in the table
ESTIMATE_MAX = 10**9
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
                rows = yield from _estimate_rows(prefix, transaction)
                lifetime = min(max(rows / GROWTH_ROWS_PER_SECOND, LIFETIME_SECONDS_MIN), LIFETIME_SECONDS_MAX)
                self.rows[prefix] = rows
                self._validity[prefix] = _Validity(self._now() + lifetime, rows // 2 + SIGNIFICANT_ROWS)
            fewer, more = sorted((assumed_rows, self.rows[prefix]))
            changed = changed or more > 2 * fewer + SIGNIFICANT_ROWS
        return changed


def _estimate_rows(prefix: bytes, transaction: KvTransaction) -> Coro[int]:
    first = yield from transaction.peek_page(prefix, prefix_end(prefix), SAMPLE_ROWS, False)
    if first.resume_key is None:
        return len(first.rows)
    last = yield from transaction.peek_page(first.resume_key, prefix_end(prefix), SAMPLE_ROWS, True)
    if last.resume_key is None:
        return len(first.rows) + len(last.rows)
    return extrapolate([key for key, _ in first.rows], [key for key, _ in reversed(last.rows)])


def extrapolate(first: Sequence[bytes], last: Sequence[bytes]) -> int:
    """Estimate the number of keys from the first and the last ones, assuming that those in between are as dense.

    A key is read as a number in which each byte is a digit. Each digit has the range of values that the samples show,
    so that text and composite keys, which use few of the possible bytes, do not appear to have huge gaps.
    """
    samples = [each for each in (first, last) if len(each) > 1]
    keys = [*first, *last]
    if not samples:  # The pages held little but deleted rows, or ended at a range boundary.
        return 2 * SAMPLE_ROWS
    skip = next((at for at, (one, other) in enumerate(zip(keys[0], keys[-1], strict=False)) if one != other), 0)
    digits = {key: key[skip : skip + KEY_DIGITS].ljust(KEY_DIGITS, b"\0") for key in keys}
    ranges = [(min(column), max(column)) for column in zip(*digits.values(), strict=True)]

    def place(key: bytes) -> int:
        number = 0
        for digit, (low, high) in zip(digits[key], ranges, strict=True):
            number = number * (high - low + 1) + digit - low
        return number

    extent = place(keys[-1]) - place(keys[0])
    estimate = min(extent * (len(each) - 1) // max(1, place(each[-1]) - place(each[0])) for each in samples)
    return max(len(keys), min(estimate, ESTIMATE_MAX))
