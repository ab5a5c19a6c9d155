"""The size limits of SQL databases (rule AC9).

The placement driver's leader measures the databases that have a limit. Its replies to heartbeats name those that exceed
it, and the leaders of the ranges then refuse to store values in their tables.
"""

from collections.abc import Iterable
from contextlib import suppress
from functools import partial
from typing import Final, NamedTuple

from argosy.node.base.codec import Dispatchable, decode_plain_as, encode_plain
from argosy.node.base.coroutine import Coro
from argosy.node.base.errors import Malformed
from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.base.sql_layout import COUNTER_INDEX_ID, CatalogPart, catalog_key, encode_ids, id_end
from argosy.ranges.placement.protocol.messages import FullDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import ArgosyError
from argosy.txn.requests.write import Prewrite
from argosy.txn.size_limits.measurement import QUICK, measure_database
from argosy.txn.sql_catalog.databases import database_names

_COUNTER_INDEX: Final = encode_ids(COUNTER_INDEX_ID)


class SizeLimit(NamedTuple):
    """The stored limit of a database in bytes, or 0 for none. While it `is_exceeded`, sessions create no tables."""

    size: int = 0
    is_exceeded: bool = False

    def refusal(self, database: str) -> str:
        """Return the error text for a write to a database that exceeds the limit."""
        return (
            f"{database} has used up its {self.size:,} bytes of disk space; delete data, or ask an admin to raise "
            "argosy.size_limit"
        )


def decode_limit(stored: bytes | None) -> SizeLimit:
    """Return a stored limit. One that cannot be decoded limits nothing."""
    try:
        return SizeLimit() if stored is None else decode_plain_as(stored, SizeLimit)
    except Malformed:
        return SizeLimit()


def find_full_databases(snapshot: KvTransaction, earlier: Iterable[FullDatabase]) -> Coro[tuple[FullDatabase, ...]]:
    """Return the databases above their limits. One with an unavailable range keeps its `earlier` state."""
    names = yield from database_names(snapshot)
    stored = yield from snapshot.get_many(catalog_key(each, CatalogPart.SIZE_LIMIT) for each in names)
    limits = {each: limit for each, limit in zip(names, map(decode_limit, stored), strict=True) if limit.size}
    full = {each.id: each for each in earlier if each.id in limits}
    for database_id, limit in limits.items():
        with suppress(ArgosyError):
            size, tables = yield from measure_database(snapshot, database_id, QUICK)
            if limit.is_exceeded != (size > limit.size):  # The error of a small sample must not change the state.
                size, tables = yield from measure_database(snapshot, database_id)
            full.pop(database_id, None)
            if size > limit.size:
                full[database_id] = FullDatabase(database_id, limit.refusal(f'database "{names[database_id]}"'), tables)
            if limit.is_exceeded != (database_id in full):
                yield from snapshot.database.run(partial(_flip_state, database_id, limit))
    return tuple(full.values())


def _flip_state(database_id: int, measured: SizeLimit, transaction: KvTransaction) -> Coro[None]:
    key = catalog_key(database_id, CatalogPart.SIZE_LIMIT)
    if decode_limit((yield from transaction.get(key))) == measured:
        transaction.put(key, encode_plain((measured.size, not measured.is_exceeded)))


class FullTables:
    """The tables of the databases that exceed their limits."""

    def __init__(self, databases: Iterable[FullDatabase]) -> None:
        self._reasons = {SQL_SPACE + prefix: each.reason for each in databases for prefix in each.tables}

    def refusal(self, command: Dispatchable) -> str:
        """Return why a command is refused, or an empty string. Reads and deletes may write counters and statistics."""
        source = command if isinstance(command, Prewrite) else command.key_access()
        for write in () if source is None else source.writes:
            key, value = write[:2]
            if value is not None and key.startswith(SQL_SPACE) and key != SQL_SPACE:
                end = id_end(key, len(SQL_SPACE))
                if key[:end] in self._reasons and not key.startswith(_COUNTER_INDEX, end):
                    return self._reasons[key[:end]]
        return ""
