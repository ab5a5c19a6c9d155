"""The fence, which makes the writers of some tables wait while a schema change reads those tables.

A schema change that reads all rows conflicts with every concurrent write to them, so under steady writes it would never
commit. Its retry therefore first raises the fence. The fence only helps progress: whether or not writers respect it,
the commit validates what the change has read.

The names of the fenced tables are appended to the catalog version, which every statement reads anyway. Any schema
change writes a plain version and so lifts the fence. A waiting writer lifts it too if its heartbeat stops.
"""

from collections.abc import Collection
from contextlib import suppress
from functools import partial

from argosy.node.base.codec import decode_plain, encode_plain
from argosy.node.base.coroutine import Coro, Sleep
from argosy.sql.storage.key_encoding import FENCE_HEARTBEAT_KEY, VERSION_BYTES, VERSION_KEY, new_version
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import Aborted, OutcomeUnknown, Unavailable

HEARTBEAT_SECONDS = 1.0
SILENCE_SECONDS_MAX = 5.0
POLL_SECONDS_MIN, POLL_SECONDS_MAX = 0.01, 0.25


class Fence:
    """The fence of one schema change. `version` is the catalog version that raised it, or None."""

    def __init__(self, database: KvDatabase) -> None:
        self._database = database
        self._beat_at = 0.0
        self.version: bytes | None = None

    def wait_for_others(self) -> Coro[None]:
        """Wait until no other change has a fence. Two changes would otherwise keep aborting each other."""
        version = (yield from self._database.get(VERSION_KEY)) or b""
        if len(version) > VERSION_BYTES and version != self.version:
            yield from _wait(self._database, version)

    def raise_on(self, tables: Collection[str]) -> Coro[None]:
        """Raise the fence, which aborts the writes that are under way. Raises Aborted if another change has one."""
        router, own = self._database.router, self.version
        self.version = version = new_version(router.rng) + encode_plain(tuple(sorted(tables)))

        def write(transaction: KvTransaction) -> Coro[bool]:
            current = yield from transaction.get(VERSION_KEY)  # It is missing once the database is dropped.
            is_free = current is not None and (len(current) <= VERSION_BYTES or current == own)
            if is_free:
                yield from _write_version(version, transaction)
            return is_free

        try:
            raised = yield from self._database.run(write)
        except OutcomeUnknown as error:
            raise Unavailable("the cluster did not respond; the schema is unchanged") from error
        if not raised:
            raise Aborted("a concurrent transaction was changing the schema")
        self._beat_at = router.now()

    def keep_alive(self) -> Coro[None]:
        """Tell waiting writers that the schema change is still running."""
        router = self._database.router
        if self.version is not None and router.now() - self._beat_at >= HEARTBEAT_SECONDS:
            self._beat_at = router.now()
            with suppress(OutcomeUnknown):
                yield from self._database.run(partial(_write_heartbeat, new_version(router.rng)))

    def lift(self) -> Coro[None]:
        """Lift the fence if it still stands."""
        if self.version is not None:
            yield from self._database.run(partial(_lift, self.version, new_version(self._database.router.rng)))


def _write_version(version: bytes, transaction: KvTransaction) -> Coro[None]:
    transaction.write_many({VERSION_KEY: version, FENCE_HEARTBEAT_KEY: None})
    yield from ()


def _write_heartbeat(value: bytes, transaction: KvTransaction) -> Coro[None]:
    transaction.put(FENCE_HEARTBEAT_KEY, value)
    yield from ()


def _lift(fenced_version: bytes, version: bytes, transaction: KvTransaction) -> Coro[None]:
    if (yield from transaction.get(VERSION_KEY)) == fenced_version:
        yield from _write_version(version, transaction)


def wait_at_fence(database: KvDatabase, version: bytes, table: str) -> Coro[None]:
    """Return if `version` does not fence `table`. Otherwise wait for the fence to be lifted, and raise Aborted."""
    if table in decode_plain(version[VERSION_BYTES:]):
        yield from _wait(database, version)
        raise Aborted(f"a concurrent transaction was changing the schema of table {table}")


def _wait(database: KvDatabase, version: bytes) -> Coro[None]:
    """Wait until the catalog version changes or the operation's time is up. Lift a fence that has no heartbeat."""
    router, pause, last_beat = database.router, POLL_SECONDS_MIN, None
    started = heard_at = router.now()
    while router.now() - started < database.timeout:
        current, beat = yield from database.get_many((VERSION_KEY, FENCE_HEARTBEAT_KEY))
        if current != version:
            break
        if beat != last_beat:
            last_beat, heard_at = beat, router.now()
        if router.now() - heard_at > min(SILENCE_SECONDS_MAX, database.timeout / 2):
            with suppress(OutcomeUnknown):  # This is not the outcome of the waiting statement.
                yield from database.run(partial(_lift, version, new_version(router.rng)))
            break
        yield Sleep(pause)
        pause = min(2 * pause, POLL_SECONDS_MAX)
