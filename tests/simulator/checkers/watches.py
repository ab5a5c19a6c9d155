"""Checks of watches against the versions that were applied: every version arrives once, in order, and in its batch."""

from bisect import bisect_left
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from itertools import pairwise, zip_longest

from argosy.ranges.state.version_rows import (
    VERSION_TXN_ID,
    VERSION_VALUE,
)
from argosy.testing.checkers.history import Violation
from argosy.txn.watch.buffer import Batch
from argosy.txn.watch.messages import ChangeRow


class ChangeLog:
    """All versions as change rows, in the order in which watches report them.

    `versions` maps each range key to its stored rows by timestamp.
    """

    def __init__(self, versions: Mapping[bytes, Mapping[int, bytes]]) -> None:
        self._rows: list[ChangeRow] = []
        for key, rows in versions.items():
            previous = None
            for commit_ts, row in sorted(rows.items()):
                value = None if row[0] else row[VERSION_VALUE]
                self._rows.append((commit_ts, key, value, previous, row[VERSION_TXN_ID]))
                previous = value
        self._rows.sort()

    def newest(self, start: bytes, end: bytes) -> int:
        """Return the timestamp of the newest version in [start, end), or 0."""
        return next((row[0] for row in reversed(self._rows) if start <= row[1] < end), 0)

    def check(
        self, source: str, span: tuple[bytes, bytes], after: int, until: int, rows: Sequence[ChangeRow], previous: bool
    ) -> None:
        """Check that `rows` are exactly the span's versions in (after, until]. `source` names them in the error."""
        first, last = bisect_left(self._rows, (after + 1,)), bisect_left(self._rows, (until + 1,))
        expected = [
            row if previous else (*row[:3], None, row[4])
            for row in self._rows[first:last]
            if span[0] <= row[1] < span[1]
        ]
        for actual_row, expected_row in zip_longest(rows, expected):
            if actual_row != expected_row:
                raise Violation(
                    f"{source} of {span} in ({after}, {until}] has {_describe(actual_row)} where the committed "
                    f"versions have {_describe(expected_row)}"
                )


def _describe(row: ChangeRow | None) -> str:
    return "nothing more" if row is None else f"{row[1]!r} at {row[0]} ({row[3]!r:.20} to {row[2]!r:.20})"


@dataclass(slots=True)
class WatchHistory:
    """The batches that one watch of the range keys [start, end) has delivered."""

    start: bytes
    end: bytes
    after: int
    previous: bool
    batches: list[Batch] = field(default_factory=list)

    @property
    def position(self) -> int:
        """The timestamp from which the watch would be resumed."""
        return self.batches[-1].timestamp if self.batches else self.after

    def check(self, log: ChangeLog) -> None:
        """Check that the batches ascend, and hold exactly the versions up to the last of them (rule W1)."""
        for earlier, later in pairwise([self.after, *(batch.timestamp for batch in self.batches)]):
            if later <= earlier:
                raise Violation(f"a watch that had reached {earlier} delivered a batch at {later}")
        rows = [
            (batch.timestamp, self.start[:1] + change.key, change.value, change.previous, change.transaction)
            for batch in self.batches
            for change in batch.changes
        ]
        log.check("a watch", (self.start, self.end), self.after, self.position, rows, self.previous)
