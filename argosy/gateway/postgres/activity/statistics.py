"""The bounded table of the statistics of normalized statements."""

from collections.abc import Iterator
from dataclasses import dataclass
from heapq import nsmallest
from math import inf
from typing import Final, NamedTuple

from argosy.gateway.postgres.activity.texts import Fingerprint
from argosy.txn.activity.messages import ResetStatements, StatementInfo, StatementList

STATEMENTS_MAX: Final = 2_000
EVICTED_SHARE: Final = 0.1
USAGE_DECAY: Final = 0.9  # at each eviction, so that a statement which is no longer used leaves in the end


class Scope(NamedTuple):
    """A user in a database, with their names. Clients that have not logged in all have the number 0 and no name."""

    user: int
    user_name: str
    database_id: int
    database: str


@dataclass(slots=True, weakref_slot=True)
class Entry:
    """The counters of one statement. `usage` holds the decayed weight of the first `weighed_calls` calls."""

    scope: Scope
    statement: Fingerprint
    counted_since: float
    extremes_since: float
    calls: int = 0
    rows: int = 0
    requests: int = 0
    retries: int = 0
    seconds: float = 0.0
    squares: float = 0.0
    shortest: float = inf
    longest: float = 0.0
    usage: float = 0.0
    weighed_calls: int = 0
    is_listed: bool = True  # A prepared statement may still refer to an entry that has left the table.

    def add(self, seconds: float, earlier_seconds: float, rows: int, requests: int, retries: int) -> None:
        """Count a call. With `earlier_seconds`, this is a further part of a call that has already taken that long."""
        self.rows += rows
        self.requests += requests
        self.retries += retries
        self.seconds += seconds
        if earlier_seconds and self.calls:
            self.squares -= earlier_seconds * earlier_seconds
            seconds += earlier_seconds
        else:
            self.calls += 1
            if seconds < self.shortest:
                self.shortest = seconds
        self.squares += seconds * seconds
        if seconds > self.longest:
            self.longest = seconds


class StatementTable:
    """At most STATEMENTS_MAX entries by user, database and query id. Times are in seconds since the Unix epoch."""

    def __init__(self, now: float) -> None:
        self.entries: dict[tuple[int, int, int], Entry] = {}
        self._evictions, self._reset_at = 0, now

    def insert(self, scope: Scope, statement: Fingerprint, now: float) -> Entry:
        """Add an entry. If the table is full, the least used ones leave first."""
        entries = self.entries
        if len(entries) >= STATEMENTS_MAX:
            for each in entries.values():
                each.usage, each.weighed_calls = each.usage * USAGE_DECAY + each.calls - each.weighed_calls, each.calls
            for key in nsmallest(int(STATEMENTS_MAX * EVICTED_SHARE), entries, key=lambda key: entries[key].usage):
                entries.pop(key).is_listed = False
            self._evictions += 1
        entry = entries[scope.user, scope.database_id, statement.query_id] = Entry(scope, statement, now, now)
        return entry

    def reset(self, request: ResetStatements, now: float) -> None:
        """Remove the matching entries, or forget their extremes."""
        wanted = request.user, request.database_id, request.query_id
        for key, entry in list(self.entries.items()):
            if all(each in (None, part) for each, part in zip(wanted, key, strict=True)):
                entry.shortest, entry.longest, entry.extremes_since = inf, 0.0, now
                if not request.only_extremes:
                    self.entries.pop(key).is_listed = False
        if wanted == (None, None, None) and not request.only_extremes:
            self._evictions, self._reset_at = 0, now

    def listing(self, user: int) -> StatementList:
        """Return all entries. Unless `user` is 0, those of other users are without their id, text and names."""
        return StatementList(tuple(self._rows(user)), self._evictions, self._reset_at)

    def _rows(self, user: int) -> Iterator[StatementInfo]:
        for (owner, database_id, query_id), each in self.entries.items():
            is_shown = user in (0, owner)
            yield StatementInfo(
                owner, each.scope.user_name if is_shown else "", database_id, each.scope.database,
                query_id if is_shown else 0, each.statement.text if is_shown else "", each.calls, each.rows,
                each.requests, each.retries, each.seconds, each.squares, each.shortest, each.longest,
                each.counted_since, each.extremes_since,
            )  # fmt: skip
