"""The batches of raw values that the readers of `.import` yield."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from argosy.sql.base.rows import Value

# Markers for quoted CSV fields that would be NULL without their quotes. Decoding never produces these surrogates.
EMPTY_TEXT = "\ud800"
QUOTED_NULL = "\ud801"
MISSING = sentinel("MISSING")  # The value of a key that a JSON object lacks.
SHOWN_CHARS_MAX = 40  # The maximum length of a value in a message.


@dataclass(slots=True)
class RowBatch:
    """A batch of rows, stored by column.

    `lines` holds the first line of each row, and `rejected` the line and reason of each malformed row. `empty_lines`
    holds the lines of the rows that were left out because all their fields are empty.
    """

    lines: Sequence[int] = ()
    columns: Sequence[Sequence[Value]] = ()
    rejected: list[tuple[int, str]] = field(default_factory=list)
    empty_lines: list[int] = field(default_factory=list)
    bytes_read: int = 0

    def between(self, first: int, last: int) -> "RowBatch":
        """Return the part of the batch from line `first` to line `last`."""
        lines, columns = self.lines, self.columns
        if lines and not first <= lines[0] <= lines[-1] <= last:
            kept = [position for position, line in enumerate(lines) if first <= line <= last]
            part = slice(kept[0], kept[-1] + 1) if kept else slice(0)
            lines, columns = lines[part], [each[part] for each in columns]
        rejected = [each for each in self.rejected if first <= each[0] <= last]
        empty_lines = [each for each in self.empty_lines if first <= each <= last]
        return RowBatch(lines, columns, rejected, empty_lines, self.bytes_read)


def show(text: str) -> str:
    """Quote the start of a value for a message."""
    return repr(text[:SHOWN_CHARS_MAX])
