"""The locks of the whole cluster, as pg_locks shows them."""

import re
from collections.abc import Iterator

from argosy.node.base.coroutine import Coro, Gather, Send
from argosy.node.base.spans import after_prefix
from argosy.ranges.base.keys import COORDINATION_SPACE, SQL_SPACE
from argosy.ranges.routing.router import RPC_TIMEOUT_SECONDS
from argosy.sql.executor.locks import ROW_MODES, TABLE_MODES
from argosy.sql.storage.key_encoding import (
    MAX_BYTE,
    PRIMARY_INDEX_ID,
    index_prefix,
    storage_prefix_of,
    table_lock_key,
    writers_key,
)
from argosy.sql.system.context import ShownLock
from argosy.txn.client.database import KvDatabase
from argosy.txn.contention.lock_messages import ListedLock, ListLocks, LocksListed, lock_kind, process_id_of
from argosy.txn.contention.modes import KEY_MODES, PREFIX_BARRIER
from argosy.txn.recipes.lock import ENTRY_HEADER, Sharing
from argosy.txn.recipes.names import ADVISORY_LOCKS, LOCK, NAME_END, kind_prefix

# PostgreSQL shows the lock of a row under the name of a table's lock that has the same conflicts.
_ROW_NAMES = {
    "key share": "access share",
    "share": "row share",
    "no key update": "exclusive",
    "update": "access exclusive",
}
_MODE_NAMES = {bit: name for name, bit in TABLE_MODES.items() if bit and name != "access exclusive"} | {
    bit: _ROW_NAMES[name] for name, bit in ROW_MODES.items()
}
_MODE_NAMES[PREFIX_BARRIER] = "share"
_ADVISORY_NAME = re.compile(rb"(\d{1,9}/)?-?\d{1,20}(,-?\d{1,20})?")  # A client can take a lock of any other name too.
_TABLE_MARK_END = table_lock_key(0)[1:]
_WRITERS_END = writers_key(index_prefix(0, PRIMARY_INDEX_ID))[1:]


def list_locks(database: KvDatabase) -> Coro[list[ShownLock]]:
    """Return the locks of rows and tables on the nodes that answer, and the advisory locks."""
    query = ListLocks(SQL_SPACE, SQL_SPACE + MAX_BYTE)
    sends = [Send(node, 0, 0, query, RPC_TIMEOUT_SECONDS) for node in database.router.range_cache.nodes()]
    replies = yield from Gather(tuple(sends))
    listed = dict.fromkeys(lock for reply in replies if type(reply) is LocksListed for lock in reply.locks)
    prefix = kind_prefix(LOCK) + ADVISORY_LOCKS.encode()
    entries = yield from database.with_keyspace(COORDINATION_SPACE).begin().scan_versioned(prefix, after_prefix(prefix))
    return [*(each for lock in listed for each in _of_storage(lock)), *_advisory(entries, len(prefix))]


def _of_storage(lock: ListedLock) -> Iterator[ShownLock]:
    key, is_row = lock.key[1:], bool(lock.modes & KEY_MODES)
    storage = storage_prefix_of(key)
    if key == storage + _WRITERS_END:
        yield ShownLock("relation", "row exclusive", process_id_of(lock.party), lock.is_granted, storage)
        return
    held = [bit for bit in sorted(_MODE_NAMES) if lock.modes & bit] if key != storage + _TABLE_MARK_END else []
    for bit in held[-1:] if is_row else held:
        yield ShownLock(lock_kind(lock.modes), _MODE_NAMES[bit], process_id_of(lock.party), lock.is_granted, storage)


def _advisory(entries: list[tuple[bytes, bytes, int]], prefix_length: int) -> Iterator[ShownLock]:
    """Yield a lock for each entry. One is granted unless an older entry of the same name excludes it."""
    older: dict[bytes, list[bytes]] = {}
    for key, stored, _ in sorted(entries, key=lambda each: each[2]):
        name, sharing = key[prefix_length:].partition(NAME_END)[0], Sharing.decode(stored[ENTRY_HEADER.size :])
        is_granted = not any(map(sharing.is_excluded_by, older.setdefault(name, [])))
        older[name].append(stored[ENTRY_HEADER.size :])
        database, _, numbers = name.rpartition(b"/")
        if _ADVISORY_NAME.fullmatch(name):
            mode, identity = "share" if sharing.is_shared else "exclusive", tuple(map(int, numbers.split(b",")))
            yield ShownLock(
                "advisory", mode, process_id_of(sharing.party), is_granted, b"", int(database or 0), identity
            )
