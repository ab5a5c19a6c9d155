"""The part of a hold (rule F7) that every transaction pays for: a look at the clock with each read and write."""

from collections.abc import Iterator
from math import inf
from typing import Final

from argosy.txn.client.reads.holds import HoldClient, WorkHold

# Work reports its activity at most this often, and shorter work never. It suits a retention period of one second.
REPORT_SECONDS: Final = 0.25
ROWS_PER_NOTE: Final = 32


class Activity:
    """The reads and writes of one transaction attempt or snapshot.

    The hold stays at the first snapshot, because locks, the schema and unpublished storage may depend on that one until
    the commit. `process_id` is that of a PostgreSQL session. `_report_at` is finite from `begin` to `end`.
    """

    def __init__(self, client: HoldClient) -> None:
        self.is_historical = False
        self.process_id = 0
        self._client = client
        self._background = client.background
        self.timestamp = 0  # the first snapshot
        self._began_at = 0.0
        self._report_at = inf
        self._hold: WorkHold | None = None

    def begin(self, timestamp: int) -> None:
        """Record that the work has taken its first snapshot."""
        assert not self.timestamp, "the hold stays at the first snapshot"
        self.timestamp = timestamp
        if self._background is not None:
            self._began_at = self._background.clock()
            self._report_at = self._began_at + REPORT_SECONDS

    def note(self) -> None:
        """Record a read or a write."""
        if self.timestamp and self._background is not None and (now := self._background.clock()) >= self._report_at:
            self._report_at = now + REPORT_SECONDS
            if self._hold is None:
                self._hold = WorkHold(self._client, self.timestamp, self._began_at, self.is_historical)
            self._hold.on_activity(now, self.process_id)

    def slices[T](self, rows: list[T]) -> Iterator[list[T]]:
        """Yield a page in slices, so that an application which takes long over its rows counts as reading."""
        for start in range(0, len(rows), ROWS_PER_NOTE):
            self.note()
            yield rows[start : start + ROWS_PER_NOTE]

    def end(self) -> None:
        """Record that the work needs its snapshots no more."""
        self._report_at = inf
        if self._hold is not None:
            self._hold.end()
            self._hold = None
