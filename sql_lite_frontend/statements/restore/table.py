"""The descriptor of a restored table, and its types.

The copy has no foreign keys and no triggers. They would tie it to the tables that are in use, whose rows have changed.

The descriptor holds the past definitions of its types, which the catalog may no longer have.
"""

from dataclasses import replace
from itertools import count

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.builtin.enums import Enumeration, EnumType
from argosy.sql.base.datatypes.definition import DataType
from argosy.sql.base.datatypes.user_types import Composite, Domain, TypeDescriptor, nested_types, with_type
from argosy.sql.base.errors import SqlError
from argosy.sql.base.system.qualified import bare_name, qualified_name, schema_of, sibling_name
from argosy.sql.planner.stored.enums import NamedType, load_types
from argosy.sql.statements.alter.renaming import with_texts
from argosy.sql.statements.namespaces.creation import new_name, schema_exists
from argosy.sql.statements.privileges.tracking import keeping_records
from argosy.sql.statements.restore.losses import describe_losses
from argosy.sql.statements.restore.owners import own_table
from argosy.sql.statements.restore.past_catalog import PastCatalog, RestorePlan, with_copied_counter
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.statements.schema.source_text import rename_sequence, sequence_names, without_qualifiers
from argosy.sql.statements.types.enums import put_type
from argosy.sql.statements.types.uses import updated_table
from argosy.sql.storage.catalog_searches import table_with_primary_key
from argosy.sql.storage.catalog_writes import allocate_id, put_sequence, put_table
from argosy.sql.storage.descriptor_encoding import decode_descriptor, decode_table
from argosy.sql.storage.descriptors import Column, Index, Sequence, Table
from argosy.sql.storage.key_encoding import TABLES_PREFIX, index_key, row_type_use_key, sequence_key, table_key

PastType = Enumeration | Composite | Domain
_NO_ID = -1


def define_table(context: SchemaContext, past: PastCatalog, old_name: str, name: str) -> Coro[RestorePlan]:
    """Create the table `name` as a copy of a past one. Both are stored names. Raises 42P01, 42P07 or 3F000."""
    source = yield from find_table(past, old_name)
    plan = yield from keeping_records(context, _put_descriptors(context, past, source, name))
    yield from own_table(context, past, plan)
    return plan


def _put_descriptors(context: SchemaContext, past: PastCatalog, source: Table, name: str) -> Coro[RestorePlan]:
    name = yield from new_name(context, qualified_name(name))
    yield from context.require_unused(name, -1)
    plan = RestorePlan(keeps_name=name == source.name)
    table = yield from plan.add_table(context, source)
    table = replace(table, id=table.storage_id, name=name, foreign_keys=(), triggers=(), triggers_disabled=False)
    plan.past_ids[table.id] = source.id
    if not plan.keeps_name:
        table = replace(with_texts(table, without_qualifiers), primary_key_name="")
    table = yield from _with_present_types(context, table, plan)
    table = yield from _with_index_names(context, table, plan.keeps_name)
    for sequence in dict.fromkeys(_sequences(table)):
        table = yield from _with_sequence(context, past, table, sequence, plan)
    put_table(table, context.transaction, context.rng)
    plan.notes += yield from describe_losses(context, past, source, table)
    return plan


def find_table(past: PastCatalog, name: str) -> Coro[Table]:
    """Return the table with a name, or else the only one that has it in another case."""
    if (stored := (yield from past.get(table_key(name)))) is not None:
        return decode_table(stored)
    tables = yield from past.section(TABLES_PREFIX)
    similar = [value for key, value in tables if key.lower() == table_key(name).lower()]
    if len(similar) != 1:
        raise SqlError("42P01", f"table {name} did not exist at that time")
    return decode_table(similar[0])


def _is_taken(context: SchemaContext, name: str) -> Coro[bool]:
    """Return whether a table, a view, a sequence, an index or a primary key has a stored name."""
    transaction = context.transaction
    return bool(
        (yield from context.schema.kind_of(transaction, name))
        or (yield from transaction.get(index_key(name)))
        or (yield from table_with_primary_key(transaction, name))
    )


def _with_index_names(context: SchemaContext, table: Table, keeps_names: bool) -> Coro[Table]:
    numbers = count(1)
    while not table.has_hidden_key and (
        yield from _is_taken(context, sibling_name(table.name, table.primary_key_constraint))
    ):
        table = replace(table, primary_key_name=table.constraint_name((), "pkey", next(numbers)))
    named: dict[str, Index] = {}
    for index in table.indexes:
        name = index.name if keeps_names else ""
        numbers = count()
        while not name or name in named or (yield from _is_taken(context, sibling_name(table.name, name))):
            name = table.constraint_name(index.columns, index.name_suffix, next(numbers))
        named[name] = replace(index, name=name)
    return replace(table, indexes=tuple(named.values()))


def _sequences(table: Table) -> list[str]:
    """Return the sequences that a table owns, or that any part of a default draws from."""
    return [name for each in table.columns for name in (each.sequence, *sequence_names(each.default_text)) if name]


def _with_sequence(
    context: SchemaContext, past: PastCatalog, table: Table, old_name: str, plan: RestorePlan
) -> Coro[Table]:
    """Copy a sequence that the table owns, or one that it draws from and that is gone."""
    transaction = context.transaction
    owners = [position for position, each in enumerate(table.columns) if each.sequence == old_name]
    stored = yield from past.get(sequence_key(old_name))
    if stored is None or (not owners and (yield from context.schema.sequence(transaction, old_name))):
        return table
    keeps_name = (plan.keeps_name or not owners) and (yield from schema_exists(context, schema_of(old_name)))
    name = old_name if keeps_name else ""
    taken = {"", table.name, *_sequences(table)} - {old_name}
    numbers = count()
    while name in taken or (yield from _is_taken(context, name)):
        name = sibling_name(table.name, table.constraint_name(owners, "seq", next(numbers)))
    sequence = yield from with_copied_counter(context, past, decode_descriptor(Sequence, stored))
    sequence_id = yield from allocate_id(transaction)
    plan.past_ids[sequence_id] = sequence.id
    sequence = replace(sequence, id=sequence_id, name=name, owner_id=table.id if owners else 0)
    put_sequence(sequence, transaction, context.rng)

    def follow(column: Column) -> Column:
        column = replace(column, default_text=rename_sequence(column.default_text, old_name, name))
        return replace(column, sequence=name) if column.sequence == old_name else column

    return replace(table, columns=tuple(map(follow, table.columns)))


def _with_present_types(context: SchemaContext, table: Table, plan: RestorePlan) -> Coro[Table]:
    """Return the table with types of the present catalog. A type that is gone, or does not fit, is created."""
    present: dict[int, DataType] = {}  # by past id, which in another cluster may be the id of something else
    while (past := _next_type(table, present)) is not None:
        wanted = _replaced(past, present)
        assert isinstance(wanted, PastType), "replacing the parts of a type keeps its kind"
        found = yield from _find_type(context, past.name)
        if found is None or not _type_fits(found.declared, wanted):
            found = yield from _create_type(context, table, wanted)
            plan.past_ids[found.id] = past.id
            plan.notes.append(f"type {found.name} was created, with the definition that {past.name} had")
            table = updated_table(table, EnumType(_NO_ID, past.name, ()), found)  # This changes only the texts.
        elif isinstance(found, TypeDescriptor) and found.is_row_type:
            context.transaction.put(row_type_use_key(found.id), b"")
        present[past.id] = found.declared

    def update_index(index: Index) -> Index:
        expressions = (replace(each, declared=_replaced(each.declared, present)) for each in index.expressions)
        return replace(index, expressions=tuple(expressions))

    columns = tuple(
        replace(each, declared=_replaced(each.declared, present), domain=_replaced(each.domain, present))
        for each in table.columns
    )
    return replace(table, columns=columns, indexes=tuple(map(update_index, table.indexes)))


def _next_type(table: Table, present: dict[int, DataType]) -> PastType | None:
    """Return a type that is not in `present`, although all that it uses are."""
    types = [each for column in table.columns for each in nested_types(column.full_type.declared)]
    return next((each for each in reversed(types) if each.id not in present), None)


def _replaced(declared: DataType | None, present: dict[int, DataType]) -> DataType | None:
    return with_type(declared, lambda part: present.get(part.id))


def _find_type(context: SchemaContext, name: str) -> Coro[NamedType | None]:
    found = yield from load_types([Enumeration(0, name)], context.schema, context.transaction)
    return found[0] if found else None


def _type_fits(found: DataType, wanted: PastType) -> bool:
    """Return whether a present type has all values of a past one, in the same order."""
    if isinstance(found, Enumeration) and isinstance(wanted, Enumeration):
        labels = set(wanted.labels or ())
        return tuple(each for each in found.labels or () if each in labels) == wanted.labels
    return isinstance(found, PastType) and replace(wanted, id=found.id) == found


def _create_type(context: SchemaContext, table: Table, wanted: PastType) -> Coro[NamedType]:
    name = wanted.name
    numbers = count()
    while name == table.name or not (yield from _is_free_type_name(context, name)):
        name = sibling_name(table.name, table.constraint_name((), bare_name(wanted.name)[:12], next(numbers)))
    declared = replace(wanted, id=(yield from allocate_id(context.transaction)), name=name)
    descriptor: NamedType = TypeDescriptor(declared.id, name, declared)
    if isinstance(declared, Enumeration):
        descriptor = EnumType(declared.id, name, declared.labels or ())
    put_type(context, descriptor)
    return descriptor


def _is_free_type_name(context: SchemaContext, name: str) -> Coro[bool]:
    is_taken = (yield from _find_type(context, name)) or (yield from context.schema.kind_of(context.transaction, name))
    return not is_taken and (yield from schema_exists(context, schema_of(name)))
