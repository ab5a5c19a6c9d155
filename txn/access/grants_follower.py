"""A node's copy of the owners and grants of all databases (rule AC4)."""

from collections.abc import Callable, Container, Iterable
from contextlib import suppress
from dataclasses import dataclass
from math import inf
from typing import Final, NamedTuple

from argosy.node.base.coroutine import Coro, Gather, Signal, Sleep, Wait
from argosy.node.base.errors import Malformed
from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.base.sql_layout import (
    database_prefix,
)
from argosy.ranges.placement.protocol.access import VALID_SECONDS
from argosy.ranges.routing.router import Router
from argosy.txn.access.follower import POLL_TIMEOUT_SECONDS, RulesFollower
from argosy.txn.access.grants import DatabaseGrants
from argosy.txn.access.history import Reach, RecordHistory
from argosy.txn.access.privileges import DATABASE, Record, decode_record, records_prefix, version_key
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.catalog_log import LOG_SUFFIX, decode_log, keys_between
from argosy.txn.protocol.drop_markers import PREFIX_END
from argosy.txn.protocol.errors import OPERATION_ERRORS
from argosy.txn.sql_catalog.databases import database_names

POLL_SECONDS: Final = 0.5
PAUSE_SECONDS: Final = 0.01  # between two reads, however many requests are refused
PAGE_RECORDS: Final = 1_000  # for each database in one poll
LAG_SECONDS_MAX: Final = VALID_SECONDS / 2  # An older copy is left out, so that it does not expire the others.


class _Poll(NamedTuple):
    """One reading of all catalog versions."""

    number: int
    started_at: float


@dataclass
class _Scan:
    """A scan of the records of a catalog version, which can take several polls."""

    poll: _Poll
    version: bytes | None
    snapshot: KvTransaction
    next_key: bytes
    records: dict[bytes, Record]


class _Copy:
    """The records of one database, as they were at the poll `confirmed`. `grants` is None unless it is managed."""

    def __init__(self, database_id: int) -> None:
        self.grants: DatabaseGrants | None = None
        self.version: bytes | None = None
        self.confirmed = _Poll(0, -inf)
        self._database_id = database_id
        self._prefix = records_prefix(database_id)
        self._records: dict[bytes, Record] = {}
        self._scan: _Scan | None = None
        self._histories: dict[bytes, RecordHistory] = {}  # those of the tables, by the keys of their records
        self.history_by_storage: dict[bytes, RecordHistory] = {}

    def confirm(self, poll: _Poll, version: bytes | None) -> bool:
        """Note a poll if the copy has the version that it found, and return whether it has."""
        if version == self.version:
            self.confirmed = poll
            self._scan = None
        return version == self.version

    def advance(self, poll: _Poll, version: bytes | None, snapshot: KvTransaction) -> Coro[None]:
        """Read the records that the change log names, or else one more page of all records."""
        try:
            if self._scan is None:
                if (keys := (yield from self._changed_keys(version, snapshot))) is not None:
                    changed = _decoded(zip(keys, (yield from snapshot.get_many(keys)), strict=True))
                    records = dict(self._records)
                    for key in keys:
                        records.pop(key, None)
                    self._replace(poll, version, records | changed, snapshot.start_ts)
                    return
                self._scan = _Scan(poll, version, snapshot, self._prefix, {})
            yield from self._read_page(self._scan)
        except OPERATION_ERRORS:
            self._scan = None

    def _changed_keys(self, version: bytes | None, snapshot: KvTransaction) -> Coro[list[bytes] | None]:
        if self.grants is None:
            return None
        log = decode_log((yield from snapshot.get(version_key(self._database_id) + LOG_SUFFIX)))
        if (logged := keys_between(log, version, self.version)) is None:
            return None
        catalog = database_prefix(self._database_id)
        return sorted({catalog + each for each in logged if (catalog + each).startswith(self._prefix)})

    def _read_page(self, scan: _Scan) -> Coro[None]:
        page = yield from scan.snapshot.scan_page(scan.next_key, self._prefix + PREFIX_END, PAGE_RECORDS)
        scan.records |= _decoded(page.rows)
        if page.resume_key is None:
            self._replace(scan.poll, scan.version, scan.records, scan.snapshot.start_ts)
        else:
            scan.next_key = page.resume_key

    def _replace(self, poll: _Poll, version: bytes | None, records: dict[bytes, Record], read_ts: int) -> None:
        # A record that was read again may have changed and changed back, so only the same object keeps its history.
        kept = {key: each for key, each in self._histories.items() if records.get(key) is each.record}
        tables = {key: each for key, each in records.items() if each.kind == "table"}
        self._histories = {key: kept.get(key) or RecordHistory(key, each, read_ts) for key, each in tables.items()}
        self.history_by_storage = {prefix: each for each in self._histories.values() for prefix in each.prefixes}
        earlier, self._records = self._records, records
        if records != earlier:
            by_id = {each.id: each for each in records.values()}
            self.grants = DatabaseGrants(by_id) if DATABASE in by_id else None
        self.version = version
        self.confirm(poll, version)


class GrantsFollower:
    """The managed `databases` by id. That mapping is replaced, never changed. Polling begins at the first `refresh`."""

    def __init__(self, router: Router, rules: RulesFollower, start_task: Callable[[Coro[None]], None]) -> None:
        self.databases: dict[int, DatabaseGrants] = {}
        self._database = KvDatabase(router, SQL_SPACE, POLL_TIMEOUT_SECONDS)
        self._now = router.now
        self._rules = rules
        self._start_task = start_task
        self._is_running = False
        self._copies: dict[int, _Copy] = {}
        self._poll_count = 0
        self._complete_poll = 0  # `databases` has every change that was committed before the poll of this number.
        self._lacks_database = False
        self._confirmed_at = -inf
        self._undecided: dict[RecordHistory, tuple[bytes, Reach]] = {}
        self._wanted = Signal()
        self._polled = Signal()

    def is_current(self) -> bool:
        """Return whether `databases` may be used."""
        return self._now() < self._confirmed_at + self._rules.rules.valid_seconds

    def has_lapsed(self) -> bool:
        """Return whether some grants permit nothing only because their copy is too old."""
        return self._is_running and (self._lacks_database or not self.is_current())

    def showed_rows(self, database_id: int, storage: bytes, roles: Container[int], reach: Reach) -> bool | None:
        """Return whether `roles` could read a storage at the time of a request, or None if that needs a `refresh`."""
        copy = self._copies.get(database_id)
        history = None if copy is None else copy.history_by_storage.get(storage)
        if history is None:  # It is a sequence's counter, or its table has just been dropped.
            return storage in self.databases[database_id].counters
        if (answer := history.shows_rows(roles, storage, reach)) is None:
            self._undecided[history] = storage, reach
        return answer

    def refresh(self, timeout: float) -> Coro[bool]:
        """Wait for all changes that were committed before this call. Returns False after `timeout`.

        This first reads the earlier records that `showed_rows` has lacked, and returns False if it cannot.
        """
        undecided, self._undecided = self._undecided, {}
        try:
            for history, (storage, reach) in undecided.items():
                yield from history.read_back(self._database, storage, reach)
        except OPERATION_ERRORS:
            return False
        last_begun = self._poll_count
        deadline = self._now() + timeout
        self._wanted.set()
        if not self._is_running:
            self._is_running = True
            self._start_task(self._run())
        while self._complete_poll <= last_begun and (remaining := deadline - self._now()) > 0:
            yield from Wait(self._polled, remaining)
        return self._complete_poll > last_begun and not self.has_lapsed()

    def _run(self) -> Coro[None]:
        while True:
            self._wanted = Signal()
            self._poll_count += 1
            poll = _Poll(self._poll_count, self._now())
            with suppress(*OPERATION_ERRORS):
                yield from self._read(poll)
                self._publish(poll)
            yield Sleep(PAUSE_SECONDS)
            yield from Wait(self._wanted, POLL_SECONDS)

    def _read(self, poll: _Poll) -> Coro[None]:
        snapshot = self._database.begin()
        ids = yield from database_names(snapshot)
        versions = dict(zip(ids, (yield from snapshot.get_many(map(version_key, ids))), strict=True))
        self._copies = {each: self._copies.get(each) or _Copy(each) for each in versions}
        reads = [
            copy.advance(poll, versions[each], self._database.read_at(snapshot.start_ts))
            for each, copy in self._copies.items()
            if not copy.confirm(poll, versions[each])
        ]
        if reads:
            yield from Gather(tuple(reads))

    def _publish(self, poll: _Poll) -> None:
        oldest_allowed = poll.started_at - LAG_SECONDS_MAX
        recent = {each: copy for each, copy in self._copies.items() if copy.confirmed.started_at >= oldest_allowed}
        databases = {each: copy.grants for each, copy in recent.items() if copy.grants is not None}
        if databases != self.databases:
            self.databases = databases
        self._confirmed_at = min((each.confirmed for each in recent.values()), default=poll).started_at
        self._lacks_database = len(recent) < len(self._copies)
        self._complete_poll = min(each.confirmed.number for each in self._copies.values())
        if self._complete_poll < poll.number:
            self._wanted.set()
        polled = self._polled
        self._polled = Signal()
        polled.set()


def scan_records(transaction: KvTransaction, database_id: int) -> Coro[dict[int, Record]]:
    """Return the records of a database by id. One that cannot be decoded grants nothing."""
    prefix = records_prefix(database_id)
    rows = yield from transaction.in_keyspace(SQL_SPACE).scan(prefix, prefix + PREFIX_END)
    return {each.id: each for each in _decoded(rows).values()}


def _decoded(rows: Iterable[tuple[bytes, bytes | None]]) -> dict[bytes, Record]:
    records = {}
    for key, stored in rows:
        if stored is not None:
            with suppress(Malformed):
                records[key] = decode_record(stored)
    return records
