"""A node's copy of the owners and grants of all databases (rule AC4)."""

from collections.abc import Callable
from contextlib import suppress
from math import inf
from typing import Final

from argosy.node.base.codec import decode_plain
from argosy.node.base.coroutine import Coro, Signal, Sleep, Wait
from argosy.node.base.errors import Malformed
from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.routing.router import Router
from argosy.txn.access.follower import POLL_TIMEOUT_SECONDS, VALID_SECONDS
from argosy.txn.access.grants import DatabaseGrants
from argosy.txn.access.privileges import DATABASE, Record, catalog_key, decode_record, records_prefix, version_key
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.drop_markers import PREFIX_END
from argosy.txn.protocol.errors import OPERATION_ERRORS

POLL_SECONDS: Final = 0.5
PAUSE_SECONDS: Final = 0.01  # between two reads, however many requests are refused
_DATABASE_NAMES: Final = catalog_key(0, 30)


class GrantsFollower:
    """The managed `databases` by id. That mapping is replaced, never changed. Polling begins at the first `refresh`."""

    def __init__(self, router: Router, start_task: Callable[[Coro[None]], None]) -> None:
        self.databases: dict[int, DatabaseGrants] = {}
        self._database = KvDatabase(router, SQL_SPACE, POLL_TIMEOUT_SECONDS)
        self._now = router.now
        self._start_task = start_task
        self._is_running = False
        self._versions: dict[int, bytes | None] = {}
        self._valid_until = -inf
        self._wanted = Signal()
        self._next_read = Signal()  # It is set when a read that has not begun yet succeeds.

    def is_current(self) -> bool:
        """Return whether `databases` may be used."""
        return self._now() < self._valid_until

    def refresh(self, timeout: float) -> Coro[bool]:
        """Wait for a read that begins after this call. Returns False after `timeout`."""
        done = self._next_read
        self._wanted.set()
        if not self._is_running:
            self._is_running = True
            self._start_task(self._run())
        return (yield from Wait(done, timeout))

    def _run(self) -> Coro[None]:
        while True:
            done = self._next_read
            self._next_read = Signal()
            self._wanted = Signal()
            started_at = self._now()
            with suppress(*OPERATION_ERRORS):
                yield from self._read(self._database.begin())
                self._valid_until = started_at + VALID_SECONDS
                done.set()
            yield Sleep(PAUSE_SECONDS)
            yield from Wait(self._wanted, POLL_SECONDS)

    def _read(self, snapshot: KvTransaction) -> Coro[None]:
        ids = yield from _database_ids(snapshot)
        versions = dict(zip(ids, (yield from snapshot.get_many(map(version_key, ids))), strict=True))
        databases = {each: grants for each, grants in self.databases.items() if each in versions}
        for each, version in versions.items():
            if version == self._versions.get(each):
                continue
            records = yield from scan_records(snapshot, each)
            if DATABASE not in records:
                databases.pop(each, None)
            elif each not in databases or databases[each].records != records:
                databases[each] = DatabaseGrants(records)
        self._versions = versions
        if databases != self.databases:
            self.databases = databases


def _database_ids(snapshot: KvTransaction) -> Coro[list[int]]:
    """Return the ids of all databases. Any user with a cluster-wide role can write these rows, so they are checked."""
    ids = [0]
    for _, stored in (yield from snapshot.scan(_DATABASE_NAMES, _DATABASE_NAMES + PREFIX_END)):
        with suppress(Malformed):
            match decode_plain(stored):
                case [_, int(database_id), *_] if database_id > 0:
                    ids.append(database_id)
    return ids


def scan_records(transaction: KvTransaction, database_id: int) -> Coro[dict[int, Record]]:
    """Return the records of a database by id. One that cannot be decoded grants nothing."""
    prefix = records_prefix(database_id)
    records = {}
    for _, stored in (yield from transaction.in_keyspace(SQL_SPACE).scan(prefix, prefix + PREFIX_END)):
        with suppress(Malformed):
            record = decode_record(stored)
            records[record.id] = record
    return records
