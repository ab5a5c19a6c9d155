"""The recent drops, truncations and rewrites. They are found in the old versions of the SQL catalogs."""

from datetime import datetime
from itertools import count
from typing import NamedTuple

from argosy.backup.export import SpanReader
from argosy.node.base.codec import decode_plain
from argosy.node.base.coroutine import Coro
from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.base.sql_layout import CatalogPart, database_prefix, part_key
from argosy.ranges.base.timestamp import TIMESTAMP_STEP
from argosy.sql.base.system.qualified import bare_name, is_temporary, schema_of, sibling_name
from argosy.sql.storage import key_encoding as keys
from argosy.sql.storage.databases import DEFAULT_NAMES
from argosy.sql.storage.descriptor_encoding import decode_table
from argosy.sql.storage.descriptors import Table
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.reads.past import time_of
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.drop_markers import prefix_span
from argosy.txn.protocol.errors import HistoryCollected
from argosy.txn.sql_catalog.databases import database_names

STEM_BYTES_MAX = 48  # A name must leave room for the suffix of a copy.
RELATION_PREFIXES = (keys.TABLES_PREFIX, keys.VIEWS_PREFIX, keys.SEQUENCES_PREFIX)


class Removal(NamedTuple):
    """A change that has removed data, which a restore as of `timestamp` brings back under the unused name `to`.

    `table` is empty for a whole database. It and `to` are stored names.
    """

    timestamp: int
    kind: str
    database: str
    table: str
    to: str
    time: datetime | None = None


class _Write(NamedTuple):
    commit_ts: int
    old: bytes | None
    new: bytes | None


def list_removals(
    core: KvDatabase, only_database: str | None, only_table: str | None, limit: int
) -> Coro[list[Removal]]:
    """Return the newest removals in the history, newest first. It needs the admin role."""
    database = core.with_keyspace(SQL_SPACE)
    present = database.begin()
    names = yield from database_names(present)
    if only_database in DEFAULT_NAMES and only_database not in names.values():
        only_database = DEFAULT_NAMES[0]
    found = yield from _dropped_databases(present)
    for database_id, name in names.items():
        if only_database in (None, name):
            found += yield from _table_removals(present, database_prefix(database_id), name)
    wanted = [each for each in found if only_database in (None, each.database) and only_table in (None, each.table)]
    catalogs = {name: database_prefix(database_id) for database_id, name in names.items()}
    taken: set[bytes] = set()
    removals = []
    for each in sorted(wanted, reverse=True)[:limit]:
        if each.table:
            prefixes = [catalogs[each.database] + prefix for prefix in RELATION_PREFIXES]
        else:
            prefixes = [part_key(CatalogPart.DATABASE_NAMES)]
        to = yield from _take_unused_name(present, prefixes, each.to, taken)
        removals.append(each._replace(to=to, time=(yield from time_of(database, each.timestamp + 1))))
    present.rollback()
    return removals


def _before(commit_ts: int) -> int:
    """Return the newest timestamp of a snapshot that does not have a commit."""
    return commit_ts // TIMESTAMP_STEP * TIMESTAMP_STEP - 1


def _history(present: KvTransaction, prefix: bytes) -> Coro[list[list[_Write]]]:
    """Return the writes under a prefix since the safe point, by commit."""
    after = 1
    while after < present.start_ts:
        reader = SpanReader(present.database, [prefix_span(prefix)], after, present.start_ts)
        versions: list[tuple[bytes, int, bytes | None]] = []
        try:
            while not reader.done:
                versions += (yield from reader.next_page()).versions
        except HistoryCollected as error:
            after = error.safe_point
            continue
        changed = list(dict.fromkeys(key for key, _, _ in versions))
        oldest = present.database.read_at(after)
        values = dict(
            zip(changed, (yield from oldest.get_many(key.removeprefix(SQL_SPACE) for key in changed)), strict=True)
        )
        oldest.rollback()
        commits: dict[int, list[_Write]] = {}
        for key, commit_ts, value in reversed(versions):
            commits.setdefault(commit_ts, []).append(_Write(commit_ts, values[key], value))
            values[key] = value
        return [writes for commit_ts, writes in commits.items() if _before(commit_ts) >= after]
    return []


def _dropped_databases(present: KvTransaction) -> Coro[list[Removal]]:
    prefix = part_key(CatalogPart.DATABASE_NAMES)
    found = []
    for writes in (yield from _history(present, prefix)):
        kept = dict(decode_plain(each.new) for each in writes if each.new).values()  # A rename keeps the id.
        for name, database_id in (decode_plain(each.old) for each in writes if each.old):
            if database_id not in kept:
                found.append(Removal(_before(writes[0].commit_ts), "drop database", name, "", to=name))
    return found


def _table_removals(present: KvTransaction, catalog: bytes, database_name: str) -> Coro[list[Removal]]:
    found = []
    for writes in (yield from _history(present, catalog + keys.TABLES_PREFIX)):
        commit_ts = writes[0].commit_ts
        kept = {table.id: table for table in (decode_table(each.new) for each in writes if each.new)}
        for old in (decode_table(each.old) for each in writes if each.old):
            if is_temporary(old.name) or not (
                kind := (yield from _kind(present.database, old, kept.get(old.id), commit_ts))
            ):
                continue
            schema = yield from present.get(catalog + keys.NAMESPACES_PREFIX + keys.encode_value(schema_of(old.name)))
            to = bare_name(old.name) if schema is None else old.name
            found.append(Removal(_before(commit_ts), kind, database_name, old.name, to))
    return found


def _kind(database: KvDatabase, old: Table, new: Table | None, commit_ts: int) -> Coro[str]:
    """Return how a change of a descriptor has removed data, or an empty string if it has not."""
    if new is None:
        return "drop table"
    if {each.id for each in old.visible_columns} - {each.id for each in new.visible_columns}:
        return "drop column"
    # A load into an empty table replaces its storage too.
    if new.storage_id == old.storage_id or not (yield from _has_rows(database, old, _before(commit_ts))):
        return ""
    return "rewrite" if (yield from _has_rows(database, new, commit_ts)) else "truncate"


def _has_rows(database: KvDatabase, table: Table, read_ts: int) -> Coro[bool]:
    snapshot = database.read_at(read_ts)
    rows = yield from snapshot.scan(table.prefix, keys.prefix_end(table.prefix), 1)
    snapshot.rollback()
    return bool(rows)


def _take_unused_name(present: KvTransaction, prefixes: list[bytes], name: str, taken: set[bytes]) -> Coro[str]:
    """Return a name whose catalog keys are neither stored nor in `taken`, and add them to `taken`."""
    stem = bare_name(name).encode()[:STEM_BYTES_MAX].decode(errors="ignore")
    numbers = count()
    while True:
        name_keys = [each + keys.encode_value(name) for each in prefixes]
        if taken.isdisjoint(name_keys) and not any((yield from present.get_many(name_keys))):
            taken.update(name_keys)
            return name
        name = sibling_name(name, f"{stem}_before{next(numbers) or ''}")
