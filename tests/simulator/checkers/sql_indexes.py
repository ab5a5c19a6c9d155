"""A consistency check of one snapshot of the SQL key space.

Every key must belong to the catalog, to a table, to an index, to a load, or to a dropped object. Every index
must hold exactly the entries of its table's rows, although an index that is being built may lack some.
"""

from collections.abc import Iterable
from itertools import islice

from argosy.node.base.codec import decode_plain
from argosy.node.base.coroutine import Coro
from argosy.sql.expression.nodes import Field
from argosy.sql.planner.stored.indexes import compile_entries
from argosy.sql.storage.catalog import Index, Table, all_tables
from argosy.sql.storage.index_entries import entry_encoder
from argosy.sql.storage.key_encoding import (
    CATALOG_TABLE_ID,
    DROPPED_PREFIX,
    LEASES_PREFIX,
    prefix_end,
    row_counter_key,
    statistics_key,
    table_prefix,
)
from argosy.sql.storage.row_decoder import compile_decoder
from argosy.txn.client.transaction import KvTransaction

DISPLAYED_KEYS_MAX = 3

KeyValues = dict[bytes, bytes]


def find_keyspace_error(transaction: KvTransaction) -> Coro[str]:
    """Return a description of an inconsistency that the transaction sees, or "" if there is none."""
    tables = yield from all_tables(transaction)
    stored = dict((yield from transaction.scan()))
    known = [*_with_prefix(stored, table_prefix(CATALOG_TABLE_ID))]
    known += [key for mark in _with_prefix(stored, DROPPED_PREFIX).values() for key in _with_prefix(stored, mark)]
    for lease in _with_prefix(stored, LEASES_PREFIX).values():
        known += _with_prefix(stored, decode_plain(lease)[1])
    for table in tables:
        rows = _with_prefix(stored, table.prefix)
        known += [*rows, row_counter_key(table.storage_id), statistics_key(table.storage_id)]
        for index in table.indexes:
            entries = _with_prefix(stored, table.index_prefix(index))
            error = _compare_index(table, index, rows, entries)
            if error:
                return f"index {index.name}, which is {'being built' if index.building else 'ready'}, {error}"
            known += entries
    orphans = stored.keys() - set(known)
    return f"{len(orphans)} keys belong to no table or index: {_format_keys(orphans)}" if orphans else ""


def expected_index_entries(table: Table, index: Index, rows: KeyValues) -> set[tuple[bytes, bytes]]:
    """Return the index entries of these rows. While a unique index is being built, several may share a key."""
    fields = [Field(each.name, each.type, True, position=position) for position, each in enumerate(table.columns)]
    encoder, entry_values = entry_encoder(table, index), compile_entries(table, index)
    values = entry_values(compile_decoder(table.layout, fields, None)(list(rows.items()), ()))
    return {(encoder.key(each), encoder.value(each)) for each in values}


def _compare_index(table: Table, index: Index, rows: KeyValues, entries: KeyValues) -> str:
    expected = expected_index_entries(table, index, rows)
    dangling = {key for key, _ in entries.items() - expected}
    if dangling:
        return f"has {len(dangling)} entries without a matching row: {_format_keys(dangling)}"
    missing = {key for key, _ in expected - entries.items()}
    if missing and not index.building:
        return f"is missing {len(missing)} entries for {len(rows)} rows: {_format_keys(missing)}"
    return ""


def _with_prefix(stored: KeyValues, prefix: bytes) -> KeyValues:
    return {key: value for key, value in stored.items() if prefix <= key < prefix_end(prefix)}


def _format_keys(keys: Iterable[bytes]) -> str:
    return ", ".join(key.hex(" ") for key in islice(sorted(keys), DISPLAYED_KEYS_MAX))
