"""The search for a column of a file that can be the primary key of a new table."""

from collections.abc import Sequence

from argosy.sql.base.rows import Value
from argosy.sql.base.types import Type
from argosy.sql.shell.transfer.batch import EMPTY_TEXT, MISSING, QUOTED_NULL, RowBatch

SEEN_MAX = 2_000_000  # The maximum number of value hashes kept to detect duplicates.
KEY_CHARS_MAX = 100  # A column with a longer value is not chosen as the key.


class KeyFinder:
    """The value hashes of each column that can still be the key.

    When they exceed `SEEN_MAX` in total, the last candidate is dropped. If a single candidate exceeds the limit, its
    remaining values are not checked.
    """

    def __init__(self, typed: bool, null: str) -> None:
        self._typed = typed
        self._nulls = {"", EMPTY_TEXT, QUOTED_NULL, null}
        self._candidates: dict[int, set[int]] | None = None

    def observe(self, batch: RowBatch) -> None:
        """Drop the candidates that have a NULL, a duplicate or a long value in a batch with rows."""
        if self._candidates is None:  # A JSON key that first appears in a later batch is NULL in this one.
            self._candidates = {position: set() for position in range(len(batch.columns))}
        for position, seen in list(self._candidates.items()):
            if len(seen) <= SEEN_MAX and not self._is_unique(seen, batch.columns[position]):
                del self._candidates[position]
        while len(self._candidates) > 1 and sum(map(len, self._candidates.values())) > SEEN_MAX:
            self._candidates.popitem()

    def _is_unique(self, seen: set[int], values: Sequence[Value]) -> bool:
        if self._typed:
            values = ["" if each is None or each is MISSING else str(each) for each in values]
        before = len(seen)
        seen.update(map(hash, values))
        unique = len(seen) == before + len(values)
        return unique and self._nulls.isdisjoint(values) and max(map(len, values)) <= KEY_CHARS_MAX

    def first(self, types: dict[int, Type]) -> int | None:
        """Return the position of the first unique column among `types`, or None. Fractions are not keys."""
        unsuitable = (None, Type.REAL, Type.NUMERIC)
        return next((each for each in self._candidates or () if types.get(each) not in unsuitable), None)
