"""What must lie in the key space of SQL: the catalog, rows, and for each row of a table its entries in every index.

Owns this comparison, in one snapshot of everything. Does not own what rows say (argosy/testing/checkers/sql_ledger.py).
Read next: sql_lite_frontend/statements/index.py.
"""

from collections.abc import Iterable
from itertools import islice

from argosy.node.base.coroutine import Coro
from argosy.sql.expression.nodes import Field
from argosy.sql.storage.catalog import Index, Table, all_tables
from argosy.sql.storage.index_entries import IndexEncoder, tuple_getter
from argosy.sql.storage.key_encoding import CATALOG_TABLE_ID, DROPPED_PREFIX, index_prefix, prefix_end, table_prefix
from argosy.sql.storage.row_decoder import compile_decoder
from argosy.txn.client.transaction import KvTransaction

DISPLAYED_KEYS_MAX = 3

KeyValues = dict[bytes, bytes]


def find_keyspace_error(transaction: KvTransaction) -> Coro[str]:
    """What is wrong with the key space as a transaction sees it; nothing if all is right."""
    tables = yield from all_tables(transaction)
    stored = dict((yield from transaction.scan()))
    known = [*_with_prefix(stored, table_prefix(CATALOG_TABLE_ID))]
    known += [key for mark in _with_prefix(stored, DROPPED_PREFIX).values() for key in _with_prefix(stored, mark)]
    for table in tables:
        rows = _with_prefix(stored, table.prefix)
        known += rows
        for index in table.indexes:
            entries = _with_prefix(stored, index_prefix(table.id, index.id))
            error = _compare_index(table, index, rows, entries)
            if error:
                return f"index {index.name}, which is {'being built' if index.building else 'ready'}, {error}"
            known += entries
    orphans = stored.keys() - set(known)
    return f"nobody knows of {len(orphans)} keys: {_format_keys(orphans)}" if orphans else ""


def expected_index_entries(table: Table, index: Index, rows: KeyValues) -> set[tuple[bytes, bytes]]:
    """The entries that these rows have in an index; while a unique one is being built several may share a key."""
    fields = [Field(each.name, each.type, True, position=at) for at, each in enumerate(table.columns)]
    made, of = IndexEncoder(table, index), tuple_getter(index.entry_columns)
    values = map(of, compile_decoder(table.layout, fields, None)(list(rows.items()), ()))
    return {(made.key(each), made.value(each)) for each in values}


def _compare_index(table: Table, index: Index, rows: KeyValues, entries: KeyValues) -> str:
    expected = expected_index_entries(table, index, rows)
    dangling = {key for key, _ in entries.items() - expected}
    if dangling:
        return f"holds {len(dangling)} entries without their rows: {_format_keys(dangling)}"
    missing = {key for key, _ in expected - entries.items()}
    if missing and not index.building:
        return f"lacks {len(missing)} entries of {len(rows)} rows: {_format_keys(missing)}"
    return ""


def _with_prefix(stored: KeyValues, prefix: bytes) -> KeyValues:
    return {key: value for key, value in stored.items() if prefix <= key < prefix_end(prefix)}


def _format_keys(keys: Iterable[bytes]) -> str:
    return ", ".join(key.hex(" ") for key in islice(sorted(keys), DISPLAYED_KEYS_MAX))
