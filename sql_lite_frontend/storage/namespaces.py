"""The schemas of CREATE SCHEMA, and the lookup of names in them.

The code calls them namespaces, because a `Schema` is one version of the whole catalog. `public` always exists, and has
no descriptor. sql_lite_frontend/base/system/qualified.py describes the names of the objects.
"""

from collections.abc import Sequence

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.user_types import Composite, TypeDescriptor
from argosy.sql.base.errors import SEPARATOR, SqlError
from argosy.sql.base.system.qualified import (
    SYSTEM_SCHEMAS,
    TEMPORARY,
    TEMPORARY_PREFIX,
    SearchPath,
    path_items,
)
from argosy.sql.base.system.relations import PUBLIC
from argosy.sql.storage.catalog import Schema
from argosy.sql.storage.descriptor_encoding import decode_descriptor
from argosy.sql.storage.descriptors import Namespace
from argosy.sql.storage.key_encoding import (
    ENUMS_PREFIX,
    INDEXES_PREFIX,
    NAMESPACES_PREFIX,
    ROUTINES_PREFIX,
    SEQUENCES_PREFIX,
    TABLES_PREFIX,
    USER_TYPES_PREFIX,
    VIEWS_PREFIX,
    encode_value,
    namespace_key,
    prefix_end,
    user_type_key,
)
from argosy.txn.client.transaction import KvTransaction

# Each group lists the kinds of objects that hide each other along a search path, by the prefixes of their keys.
Group = tuple[bytes, ...]
RELATIONS: Group = (TABLES_PREFIX, VIEWS_PREFIX, SEQUENCES_PREFIX)
INDEXES: Group = (INDEXES_PREFIX,)
TYPES: Group = (ENUMS_PREFIX, USER_TYPES_PREFIX, TABLES_PREFIX)
ROUTINES: Group = (ROUTINES_PREFIX,)


def all_namespaces(transaction: KvTransaction) -> Coro[list[Namespace]]:
    """Return the schemas that were created, including the temporary ones, ordered by name."""
    rows = yield from transaction.scan(NAMESPACES_PREFIX, prefix_end(NAMESPACES_PREFIX))
    return [decode_descriptor(Namespace, value) for _, value in rows]


def read_namespace(transaction: KvTransaction, name: str) -> Coro[Namespace | None]:
    """Return the schema called `name`, or None if it was not created."""
    stored = yield from transaction.get(namespace_key(name))
    return None if stored is None else decode_descriptor(Namespace, stored)


def read_path(schema: Schema, transaction: KvTransaction, setting: str, user: str) -> Coro[tuple[str, ...]]:
    """Return the schemas that a value of `search_path` stands for."""
    names = dict.fromkeys(user if each == "$user" else each for each in path_items(setting))
    existing = {PUBLIC, TEMPORARY, *SYSTEM_SCHEMAS}
    for name in (each for each in names if each not in existing and not each.startswith(TEMPORARY_PREFIX)):
        key = namespace_key(name)  # The transaction depends on the catalog version, which covers this key.
        if (yield from transaction.peek_page(key, prefix_end(key), 1, False)).rows:
            existing.add(name)
    return tuple(each for each in names if each in existing)


def find_name(schema: Schema, transaction: KvTransaction, path: SearchPath, group: Group, written: str) -> Coro[str]:
    """Return the stored name of the object that a written name stands for. Raises 0A000.

    If there is none, the result is a name that no object has, and that a message shows as it was written.
    """
    if written.startswith(SEPARATOR):  # An earlier lookup has found nothing.
        return written
    candidates = path.candidates(written, with_temporary=group != ROUTINES)
    if candidates == [written] or SEPARATOR in written:
        return candidates[0]
    found = yield from schema.derived(transaction, _existing, group, tuple(candidates))
    return found[0] if found else written if written in candidates else SEPARATOR + written


def _existing(schema: Schema, transaction: KvTransaction, group: Group, names: Sequence[str]) -> Coro[tuple[str, ...]]:
    keys = {prefix + encode_value(name): name for name in names for prefix in group}
    stored = (yield from schema.read(transaction, tuple(keys))) if keys else []
    return tuple(name for name, each in zip(keys.values(), stored, strict=True) if each is not None)


def require_no_type(transaction: KvTransaction, name: str, location: int) -> Coro[None]:
    """Raise 42710 if a domain has the stored name of a new table or view, or 42P07 if a composite type has it.

    An enum type may have it, because stored data has such types.
    """
    other = yield from transaction.get(user_type_key(name))
    if other and isinstance(decode_descriptor(TypeDescriptor, other).declared, Composite):
        raise SqlError("42P07", f'relation "{name}" already exists', location)
    if other:
        hint = "a table or a view has a row type of its own name, so choose another"
        raise SqlError("42710", f'type "{name}" already exists', location, hint)


def namespace_span(prefix: bytes, namespace: str) -> tuple[bytes, bytes]:
    """Return the span under `prefix` that holds the keys of a schema's objects. For `public` it holds all keys."""
    if namespace == PUBLIC:
        return prefix, prefix_end(prefix)
    return prefix + encode_value(namespace + SEPARATOR), prefix + encode_value(namespace + chr(ord(SEPARATOR) + 1))
