"""The types of a restored table. Its descriptor holds their past definitions, which the catalog may no longer have."""

from dataclasses import replace
from itertools import count

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.builtin.enums import Enumeration, EnumType
from argosy.sql.base.datatypes.definition import DataType
from argosy.sql.base.datatypes.user_types import Composite, Domain, TypeDescriptor, nested_types, with_type
from argosy.sql.base.system.qualified import bare_name, schema_of, sibling_name
from argosy.sql.planner.stored.enums import NamedType, load_types
from argosy.sql.statements.namespaces.creation import schema_exists
from argosy.sql.statements.restore.past_catalog import RestorePlan
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.statements.types.enums import put_type
from argosy.sql.statements.types.uses import updated_table
from argosy.sql.storage.catalog_writes import allocate_id
from argosy.sql.storage.descriptors import Index, Table
from argosy.sql.storage.key_encoding import row_type_use_key

PastType = Enumeration | Composite | Domain
_NO_ID = -1


def with_present_types(context: SchemaContext, table: Table, plan: RestorePlan) -> Coro[Table]:
    """Return the table with types of the present catalog. A type that is gone, or does not fit, is created."""
    present: dict[int, DataType] = {}  # by past id, which in another cluster may be the id of something else
    while (past := _next_type(table, present)) is not None:
        wanted = _replaced(past, present)
        assert isinstance(wanted, PastType), "replacing the parts of a type keeps its kind"
        found = yield from _find(context, past.name)
        if found is None or not _fits(found.declared, wanted):
            found = yield from _create(context, table, wanted)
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


def _find(context: SchemaContext, name: str) -> Coro[NamedType | None]:
    found = yield from load_types([Enumeration(0, name)], context.schema, context.transaction)
    return found[0] if found else None


def _fits(found: DataType, wanted: PastType) -> bool:
    """Return whether a present type has all values of a past one, in the same order."""
    if isinstance(found, Enumeration) and isinstance(wanted, Enumeration):
        labels = set(wanted.labels or ())
        return tuple(each for each in found.labels or () if each in labels) == wanted.labels
    return isinstance(found, PastType) and replace(wanted, id=found.id) == found


def _create(context: SchemaContext, table: Table, wanted: PastType) -> Coro[NamedType]:
    name = wanted.name
    numbers = count()
    while name == table.name or not (yield from _is_available(context, name)):
        name = sibling_name(table.name, table.constraint_name((), bare_name(wanted.name)[:12], next(numbers)))
    declared = replace(wanted, id=(yield from allocate_id(context.transaction)), name=name)
    descriptor: NamedType = TypeDescriptor(declared.id, name, declared)
    if isinstance(declared, Enumeration):
        descriptor = EnumType(declared.id, name, declared.labels or ())
    put_type(context, descriptor)
    return descriptor


def _is_available(context: SchemaContext, name: str) -> Coro[bool]:
    is_taken = (yield from _find(context, name)) or (yield from context.schema.kind_of(context.transaction, name))
    return not is_taken and (yield from schema_exists(context, schema_of(name)))
