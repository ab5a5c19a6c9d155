"""The earlier records of a table, by which a node decides a client's reads of the past (rule AC11)."""

from collections.abc import Container
from math import inf
from typing import Final, NamedTuple

from argosy.node.base.coroutine import Coro
from argosy.node.base.errors import Malformed
from argosy.txn.access.privileges import Record, decode_record
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.errors import Aborted
from argosy.txn.watch.messages import ChangesRequest

VERSIONS_MAX: Final = 1_000  # The versions before these grant nothing.


class Reach(NamedTuple):
    """The timestamp at which a request reads, or inf for the present. A watch also reads at every later one."""

    timestamp: float
    is_watch: bool = False


def reach_of(request: object) -> Reach:
    """Return how far back a request reads."""
    if isinstance(request, ChangesRequest):
        return Reach(request.after, is_watch=True)
    if (wrapped := getattr(request, "query", None)) is not None:
        return reach_of(wrapped)
    return Reach(getattr(request, "read_ts", 0) or inf)


class RecordHistory:
    """The versions of a record that have been read, newest first, each with a timestamp from which it applied."""

    def __init__(self, key: bytes, record: Record, read_ts: int) -> None:
        self.record = record
        self.prefixes = record.storage, *record.past_storage
        self._key = key
        self._versions: list[tuple[int, Record | None]] = [(read_ts, record)]

    def shows_rows(self, roles: Container[int], storage: bytes, reach: Reach) -> bool | None:
        """Return whether `roles` could read a storage at the time of a request, or None if that needs `read_back`.

        Replaced storage keeps its last rows, so a later read of it counts as a read just before its replacement.
        """
        for since, record in self._versions:
            if record is None:
                return False
            is_then = since <= reach.timestamp and (storage == record.storage or storage not in record.past_storage)
            if (is_then or reach.is_watch) and not record.shows_rows(roles):
                return False
            if is_then:
                return True
        return None

    def read_back(self, database: KvDatabase, storage: bytes, reach: Reach) -> Coro[None]:
        """Read earlier versions until they decide a request. Raises Unavailable."""
        while True:
            since, oldest = self._versions[-1]
            if oldest is None or (since <= reach.timestamp and storage not in oldest.past_storage):
                return
            earlier = (yield from self._read_before(database, since)) if len(self._versions) < VERSIONS_MAX else None
            if self._versions[-1][0] == since:  # Another request may have read it meanwhile.
                self._versions.append(earlier or (0, None))

    def _read_before(self, database: KvDatabase, timestamp: int) -> Coro[tuple[int, Record] | None]:
        try:
            stored, commit_ts = yield from database.read_at(timestamp - 1).get_versioned(self._key)
            return None if stored is None else (commit_ts, decode_record(stored))
        except Aborted, Malformed:  # A snapshot aborts only below the safe point.
            return None
