"""The catalog of a restored database. Its objects keep their ids, by which they refer to each other."""

from typing import Final

from argosy.node.base.coroutine import Coro
from argosy.sql.base.system.qualified import sibling_name
from argosy.sql.statements.restore.owners import own_database
from argosy.sql.statements.restore.past_catalog import PastCatalog, RestorePlan, with_copied_counter
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.storage import key_encoding as keys
from argosy.sql.storage.catalog_writes import skip_ids
from argosy.sql.storage.databases import (
    EMPTY_TEMPLATES,
    catalog_prefix,
    create_database,
    created_databases,
    is_temporary_key,
)
from argosy.sql.storage.descriptor_encoding import decode_descriptor, decode_table, encode_descriptor, encode_table
from argosy.sql.storage.descriptors import Sequence

_COPIED_SECTIONS: Final = (
    keys.TABLES_PREFIX, keys.VIEWS_PREFIX, keys.SEQUENCES_PREFIX, keys.REFERENCES_PREFIX, keys.ENUMS_PREFIX,
    keys.EXTENSIONS_PREFIX, keys.DATABASE_SETTINGS_KEY, keys.NAMESPACES_PREFIX, keys.USER_TYPES_PREFIX,
    keys.C_CTYPE_KEY, keys.ROUTINES_PREFIX, keys.SIZE_LIMIT_KEY,
)  # fmt: skip


def define_database(context: SchemaContext, past: PastCatalog, old_name: str, name: str) -> Coro[RestorePlan]:
    """Create the database `name` with the objects of a past one. Raises 42P04 or 54000."""
    transaction = context.transaction
    # The backup of another cluster can have ids that this one would give to later objects.
    yield from skip_ids(transaction, int.from_bytes((yield from past.get_shared(keys.NEXT_ID_KEY)) or b""))
    yield from create_database(name, EMPTY_TEMPLATES[0], transaction, context.rng)
    database_id = (yield from created_databases(transaction))[name]
    prefix = catalog_prefix(database_id)
    plan = RestorePlan(keeps_name=name == old_name, new_database_id=database_id)
    for section in _COPIED_SECTIONS:
        for key, value in (yield from past.section(section)):
            if is_temporary_key(key):
                continue
            if section == keys.TABLES_PREFIX:
                table = yield from plan.add_table(context, decode_table(value))
                for index in table.indexes:
                    transaction.put(prefix + keys.index_key(sibling_name(table.name, index.name)), table.name.encode())
                value = encode_table(table)
            elif section == keys.SEQUENCES_PREFIX:
                sequence = yield from with_copied_counter(context, past, decode_descriptor(Sequence, value))
                value = encode_descriptor(sequence)
            transaction.put(prefix + key, value)
    yield from own_database(context, past, plan, database_id)
    return plan
