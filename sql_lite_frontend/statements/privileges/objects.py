"""The records that follow from descriptors, and the first records of a database (rule AC1)."""

from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Final, NamedTuple

from argosy.node.base.coroutine import Coro
from argosy.sql.base.system.qualified import schema_of
from argosy.sql.base.system.relations import PUBLIC
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.planner.stored.defaults import used_sequences
from argosy.sql.statements.namespaces.creation import require_namespace
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.storage import key_encoding as keys
from argosy.sql.storage.catalog_searches import used_type_ids
from argosy.sql.storage.databases import (
    DEFAULT_DATABASE_ID,
    DEFAULT_NAMES,
    catalog_prefix,
    created_databases,
    missing_database,
)
from argosy.sql.storage.descriptors import Sequence, Table, View
from argosy.sql.storage.mirror import sections
from argosy.sql.storage.namespaces import read_namespace
from argosy.sql.storage.privileges import (
    NEW_PUBLIC_SCHEMA,
    UNMANAGED_DATABASE,
    Identified,
    RecordStore,
    database_id_of,
)
from argosy.sql.storage.routines import Overloads
from argosy.txn.access import privileges as p
from argosy.txn.access.privileges import Record

# The sections whose objects have owners. Schemas precede their objects, and tables their sequences.
OWNED_KINDS: Final[dict[sections.Kind[Identified | Overloads], str]] = {
    sections.SCHEMAS: "schema",
    sections.TABLES: "table",
    sections.VIEWS: "view",
    sections.SEQUENCES: "sequence",
    sections.ENUMS: "type",
    sections.USER_TYPES: "type",
    sections.OVERLOADS: "function",
}


class Owned(NamedTuple):
    """An object that can have an owner."""

    kind: str
    descriptor: Identified

    def described(self, old: Record | None, schema_id: int) -> Record:
        """Return the record with the object's present name, storage and uses."""
        source = self.descriptor
        record = (old or Record(source.id, self.kind, ""))._replace(name=source.name, schema_id=schema_id)
        if isinstance(source, Table):
            uses = (*(each.parent for each in source.foreign_keys), *used_sequences(source))
            new = record._replace(
                storage=keys.table_prefix(source.storage_id),
                uses=tuple(dict.fromkeys(uses)),
                type_ids=tuple(sorted(set(used_type_ids(source)))),
                row_security=source.row_security,
            )
            # A copy has other storage, and must not open that of its source.
            return new.with_past_storage(record.past_storage) if new.storage == record.storage else new
        if isinstance(source, Sequence):
            return record._replace(storage=keys.sequence_counter_key(source.counter_id))
        return record._replace(uses=source.dependencies) if isinstance(source, View) else record


def objects_in(kind: sections.Kind[Identified | Overloads], values: Iterable[bytes | None]) -> Iterator[Owned]:
    """Yield the objects in some stored descriptors."""
    for stored in filter(None, values):
        found = kind.decode(b"", stored)
        for each in found.routines if isinstance(found, Overloads) else (found,):
            yield Owned(OWNED_KINDS[kind], each)


def own_store(context: SchemaContext) -> RecordStore:
    """Return the records of the session's database."""
    return RecordStore(context.transaction, database_id_of(context.transaction))


def schema_id_of(context: SchemaContext, name: str) -> Coro[int]:
    """Return the id of the schema in a stored name."""
    schema = schema_of(name)
    found = None if schema == PUBLIC else (yield from read_namespace(context.transaction, schema))
    return p.PUBLIC_SCHEMA if found is None else found.id


def current_record(context: SchemaContext, owned: Owned) -> Coro[Record]:
    """Return the record of an object. In stored data, a dropped object may have left its record behind."""
    stored = yield from own_store(context).get(owned.descriptor.id)
    return owned.described(stored, (yield from schema_id_of(context, owned.descriptor.name)))


def schema_record(context: SchemaContext, name: str) -> Coro[Record]:
    """Return the record of a schema. Raises 3F000 or 42501."""
    if name == PUBLIC:
        return (yield from own_store(context).get(p.PUBLIC_SCHEMA)) or NEW_PUBLIC_SCHEMA
    return (yield from current_record(context, Owned("schema", (yield from require_namespace(context, name)))))


def find_object(context: SchemaContext, prefixes: Collection[bytes], name: str) -> Coro[Owned | None]:
    """Return the object with a stored name under one of some prefixes of the catalog, or None."""
    for kind in (kind for prefix in prefixes for kind in OWNED_KINDS if kind.prefix == prefix):
        for each in objects_in(kind, [(yield from context.transaction.get(kind.prefix + keys.encode_value(name)))]):
            return each
    return None


def database_store(state: TransactionState, name: str) -> Coro[RecordStore]:
    """Return the records of the database called `name`. Raises 3D000."""
    ids = dict.fromkeys(DEFAULT_NAMES, DEFAULT_DATABASE_ID) | (yield from created_databases(state.transaction))
    if name not in ids and (state.session.backend is None or name != state.session.backend.database):
        raise missing_database(name)
    return RecordStore(state.transaction, ids.get(name, database_id_of(state.transaction)))


def manage(store: RecordStore, copied: Mapping[int, Record] | None = None) -> Coro[Record]:
    """Return the record of a database. If it has none, first give one to it and to each of its objects."""
    if (database := (yield from store.get(p.DATABASE))) is not None:
        return database
    copied = copied or {}
    catalog = catalog_prefix(store.database_id) if store.database_id else b""
    schema_ids: dict[str, int] = {}
    for kind in OWNED_KINDS:
        rows = yield from store.transaction.scan(catalog + kind.prefix, keys.prefix_end(catalog + kind.prefix))
        for each in objects_in(kind, (value for _, value in rows)):
            source = each.descriptor
            if each.kind == "schema":
                schema_ids[source.name] = source.id
            store.put(each.described(copied.get(source.id), schema_ids.get(schema_of(source.name), p.PUBLIC_SCHEMA)))
    store.put(copied.get(p.PUBLIC_SCHEMA, NEW_PUBLIC_SCHEMA))
    names = {each: name for name, each in (yield from created_databases(store.transaction)).items()}
    defaults = copied.get(p.DATABASE, UNMANAGED_DATABASE).defaults
    database = Record(p.DATABASE, "database", names.get(store.database_id, DEFAULT_NAMES[0]), defaults=defaults)
    store.put(database)
    return database
