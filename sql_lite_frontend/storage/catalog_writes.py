"""Changes to the catalog. Each function that writes a descriptor also changes the catalog version."""

from collections.abc import Callable

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.builtin.bits import Bit
from argosy.sql.base.datatypes.builtin.integers import OID_ALIASES, REGCLASS
from argosy.sql.base.datatypes.user_types import has_regclass
from argosy.sql.base.errors import SqlError
from argosy.sql.base.system.qualified import sibling_name
from argosy.sql.base.types import Typed
from argosy.sql.storage.descriptor_encoding import encode_descriptor, encode_table
from argosy.sql.storage.descriptors import Index, Sequence, Table, View
from argosy.sql.storage.key_encoding import (
    NEXT_ID_KEY,
    VERSION_KEY,
    backfill_key,
    dropped_key,
    index_key,
    new_version,
    reference_key,
    sequence_key,
    table_key,
    view_key,
)
from argosy.sql.storage.privileges import database_id_of, refuse_template
from argosy.sql.storage.transaction import loading_of
from argosy.sql.storage.unpublished.leases import allow_on_full_disk
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import OutcomeUnknown, Unavailable

FIRST_TABLE_ID = 16  # Lower ids are reserved for the catalog.
ID_BYTES = 8

Rng = Callable[[], float]


def allocate_id(transaction: KvTransaction) -> Coro[int]:
    """Return an id for a table, its storage, a view or a sequence.

    The id is taken in a transaction of its own, so a rollback does not free it. Keys that an uncommitted transaction
    has stored under it can therefore never be mistaken for those of another object.
    """
    try:
        return (yield from transaction.database.run(_next_id))
    except OutcomeUnknown as error:
        raise Unavailable("the cluster did not respond while an id was allocated; the schema is unchanged") from error


def _next_id(transaction: KvTransaction) -> Coro[int]:
    stored = yield from transaction.get(NEXT_ID_KEY)
    new_id = FIRST_TABLE_ID if stored is None else int.from_bytes(stored, "big")
    transaction.put(NEXT_ID_KEY, (new_id + 1).to_bytes(ID_BYTES, "big"))
    allow_on_full_disk(transaction)
    return new_id


def skip_ids(transaction: KvTransaction, next_id: int) -> Coro[None]:
    """Keep `allocate_id` from returning any id below `next_id`."""

    def advance(own: KvTransaction) -> Coro[None]:
        if int.from_bytes((yield from own.get(NEXT_ID_KEY)) or b"") < next_id:
            own.put(NEXT_ID_KEY, next_id.to_bytes(ID_BYTES, "big"))
            allow_on_full_disk(own)  # DROP INDEX must work on a full disk.

    return transaction.database.run(advance)


def put_table(table: Table, transaction: KvTransaction, rng: Rng) -> None:
    """Write a table's descriptor, the names of its indexes and the references of its foreign keys. Raises 0A000."""
    for column in table.columns:
        # A row keeps only the number of such a value, and only a regclass column gets its names back.
        if column.declared is not REGCLASS and (
            column.declared in OID_ALIASES.values() or has_regclass(column.declared)
        ):
            message = f"a table column of type {str(column.declared).lower()} is not supported"
            raise SqlError("0A000", message, hint=f"make column {column.name} an oid or a text")
        refuse_bits(column)
    transaction.put(table_key(table.name), encode_table(table))
    for each in table.indexes:
        transaction.put(index_key(sibling_name(table.name, each.name)), table.name.encode())
    for key in table.foreign_keys:
        transaction.put(reference_key(key.parent, table.name), table.name.encode())
    bump_catalog_version(transaction, rng)


def refuse_bits(column: Typed) -> None:
    """Raise 0A000 for a column or a field of type bit, which has no stored form."""
    if isinstance(column.declared, Bit):
        raise SqlError("0A000", "type bit is supported only in expressions", hint="store an integer, text or bytea")


def delete_table(table: Table, transaction: KvTransaction, rng: Rng) -> None:
    """Delete all that `put_table` wrote. The rows stay."""
    if loading := loading_of(transaction):
        loading.changed_tables.append(table)
        if not loading.is_unpublished(table.prefix):
            loading.published_tables[table.id] = table
    transaction.delete(table_key(table.name))
    for each in table.indexes:
        unregister_index(table, each, transaction)
    for key in table.foreign_keys:
        transaction.delete(reference_key(key.parent, table.name))
    bump_catalog_version(transaction, rng)


def put_view(view: View, transaction: KvTransaction, rng: Rng) -> None:
    """Write a view's descriptor."""
    for column in view.columns:
        refuse_bits(column)
    transaction.put(view_key(view.name), encode_descriptor(view))
    bump_catalog_version(transaction, rng)


def put_sequence(sequence: Sequence, transaction: KvTransaction, rng: Rng) -> None:
    """Write a sequence's descriptor."""
    transaction.put(sequence_key(sequence.name), encode_descriptor(sequence))
    bump_catalog_version(transaction, rng)


def unregister_index(table: Table, index: Index, transaction: KvTransaction) -> None:
    """Delete an index's name and any backfill progress from the catalog."""
    transaction.delete(index_key(sibling_name(table.name, index.name)))
    if index.building:
        transaction.delete(backfill_key(table.storage_id, index.id))


def mark_dropped(prefix: bytes, transaction: KvTransaction) -> None:
    """Record that all keys with `prefix` are to be purged after the commit."""
    transaction.put(dropped_key(prefix), prefix)


def bump_catalog_version(transaction: KvTransaction, rng: Rng) -> None:
    """Write a new catalog version. Raises 25006 in a template."""
    refuse_template(database_id_of(transaction))
    transaction.put(VERSION_KEY, new_version(rng))
