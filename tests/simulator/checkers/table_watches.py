"""The checker of table watches: a copy that follows a watch equals the table after every commit."""

from bisect import bisect_right
from collections import Counter
from collections.abc import Iterable, Mapping
from itertools import groupby

from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.state.version_rows import (
    VERSION_VALUE,
)
from argosy.sql.storage.catalog import decode_table
from argosy.sql.storage.key_encoding import table_key
from argosy.sql.watch.changes import NamedRow, RowFormat, TableBatch
from argosy.testing.checkers.history import Violation

Rows = Counter[frozenset[tuple[str, str]]]  # A row lacks its NULLs, so a new column without a default changes nothing.
States = list[tuple[int, Rows]]  # the rows from each timestamp on


def count_rows(rows: Iterable[NamedRow]) -> Rows:
    """Return rows in a form that can be compared. Equal values of different types differ in it."""
    return Counter(frozenset((name, repr(value)) for name, value in row.items() if value is not None) for row in rows)


class TableCopy:
    """The rows that one snapshot and the batches after it lead to, over any number of resumed watches."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.states: States = []
        self.parts: list[TableBatch] = []

    @property
    def timestamp(self) -> int:
        """The timestamp of the last complete batch, or 0."""
        return self.states[-1][0] if self.states else 0

    def apply(self, part: TableBatch) -> None:
        """Apply a batch once it is complete. Raises `Violation` if it is out of order, or an old row is unknown."""
        self.parts.append(part)
        if part.more:
            return
        changes, self.parts = [each for batch in self.parts for each in batch.changes], []
        if part.timestamp < self.timestamp + bool(changes):
            raise Violation(f"a watch of {self.name} has delivered timestamp {part.timestamp} after {self.timestamp}")
        rows = self.states[-1][1] if self.states else count_rows(())
        olds = count_rows(each.old for each in changes if each.old is not None)
        if unknown := olds - rows:
            raise Violation(f"a watch of {self.name} has reported old rows that it never delivered: {unknown}")
        kept = Counter(frozenset(pair for pair in row if pair[0] in part.columns) for row in (rows - olds).elements())
        self.states.append((part.timestamp, kept + count_rows(each.new for each in changes if each.new is not None)))

    def check(self, truth: States) -> None:
        """Raise `Violation` unless the copy has equalled the table at every timestamp that it has passed."""
        timestamps = sorted({ts for ts, _ in (*truth, *self.states)}) if self.states else []
        for ts in timestamps:
            if self.states[0][0] <= ts <= self.timestamp:
                copied, stored = _rows_at(self.states, ts), _rows_at(truth, ts)
                if copied != stored:
                    raise Violation(f"at {ts}, a copy of {self.name} lacks {stored - copied} and has {copied - stored}")


def _rows_at(states: States, timestamp: int) -> Rows:
    position = bisect_right(states, timestamp, key=lambda each: each[0])
    return states[position - 1][1] if position else count_rows(())


def table_states(name: str, versions: Mapping[bytes, Mapping[int, bytes]]) -> States:
    """Return the history of the table called `name`, from the versions that the replicas have applied."""
    writes = sorted((ts, key, row) for key, rows in versions.items() for ts, row in rows.items())
    descriptor_key, live, states = SQL_SPACE + table_key(name), dict[bytes, bytes](), States()
    row_format: RowFormat | None = None
    for timestamp, group in groupby(writes, lambda each: each[0]):
        keys = []
        for _, key, row in group:
            keys.append(key)
            live[key] = b"" if row[0] else row[VERSION_VALUE]
        if descriptor_key in keys:
            row_format = RowFormat(decode_table(live[descriptor_key])) if live[descriptor_key] else None
        prefix = b"" if row_format is None else SQL_SPACE + row_format.table.prefix
        if row_format is not None and any(key == descriptor_key or key.startswith(prefix) for key in keys):
            stored = [value for key, value in live.items() if value and key.startswith(prefix)]
            states.append((timestamp, count_rows(row_format.decode(stored))))
    return states
