"""The wait at the fence, by which a schema change of an older release holds up the writers of the tables that it reads.

Such a client appends the names of the tables to the catalog version, and writes a heartbeat each second. Any schema
change writes a plain version and so lifts the fence. A waiting writer lifts it too if the heartbeat stops. The fence
only helps progress: whether or not writers respect it, the commit of the change validates what it has read.
"""

from contextlib import suppress
from functools import partial

from argosy.node.base.codec import decode_plain
from argosy.node.base.coroutine import Coro, Sleep
from argosy.sql.storage.key_encoding import FENCE_HEARTBEAT_KEY, VERSION_BYTES, VERSION_KEY, new_version
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import Aborted, OutcomeUnknown

SILENCE_SECONDS_MAX = 5.0
POLL_SECONDS_MIN, POLL_SECONDS_MAX = 0.01, 0.25


def _lift(fenced_version: bytes, version: bytes, transaction: KvTransaction) -> Coro[None]:
    if (yield from transaction.get(VERSION_KEY)) == fenced_version:
        transaction.write_many({VERSION_KEY: version, FENCE_HEARTBEAT_KEY: None})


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
