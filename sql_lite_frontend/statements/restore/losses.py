"""The objects around a restored table that the restore leaves out, each as a sentence for the user."""

from dataclasses import replace

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.pg_types import pg_type_of
from argosy.sql.base.datatypes.user_types import nested_types
from argosy.sql.base.system.qualified import bare_name
from argosy.sql.statements.reflection.definitions import add_constraint
from argosy.sql.statements.restore.past_catalog import PastCatalog
from argosy.sql.statements.routines.functions import overloads, used_functions
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.statements.schema.source_text import sequence_names
from argosy.sql.storage.catalog_searches import used_type_ids
from argosy.sql.storage.descriptor_encoding import decode_descriptor, decode_table
from argosy.sql.storage.descriptors import Table, View
from argosy.sql.storage.key_encoding import ROUTINES_PREFIX, TABLES_PREFIX, VIEWS_PREFIX
from argosy.sql.storage.routines import Overloads


def describe_losses(context: SchemaContext, past: PastCatalog, source: Table, copy: Table) -> Coro[list[str]]:
    """Name what the copy lacks of its source, and the objects that used the source or served it and are gone."""
    notes = []
    for key in source.foreign_keys:
        own_key = replace(key, parent=copy.name) if key.parent == source.name else key
        notes.append(f"a foreign key was left out; to add it, run: {add_constraint(copy, own_key)}")
    notes += [f"trigger {each.name} was left out" for each in source.triggers]
    for _, stored in (yield from past.section(TABLES_PREFIX)):
        if (other := decode_table(stored)).id != source.id:
            notes += yield from _lost_parts(context, other, source, copy)
    notes += yield from _lost_views(context, past, source)
    notes += yield from _lost_functions(context, past, source)
    return notes


def _lost_parts(context: SchemaContext, other: Table, source: Table, copy: Table) -> Coro[list[str]]:
    """Name another table's foreign keys to the source, and its columns that used the source's row type or sequences."""
    sequences = {each.sequence for each in source.columns}
    keys = [each for each in other.foreign_keys if each.parent == source.name]
    columns = [
        each
        for each in other.visible_columns
        if any(part.id == source.id for part in nested_types(each.full_type.declared))
        or not sequences.isdisjoint(sequence_names(each.default_text))
    ]
    if not keys and not columns:
        return []
    present = yield from context.schema.table(context.transaction, other.name)
    if present is None:
        return [f"table {other.name}, which depended on it, no longer exists under that name and was left out"]
    notes = []
    for key in keys:
        if all(each.name != key.name for each in present.foreign_keys):
            statement = add_constraint(other, replace(key, parent=copy.name))
            notes.append(f"a foreign key of table {other.name} was left out; to add it, run: {statement}")
    defaults = {each.name: each.default_text for each in present.visible_columns}
    for column in columns:
        if column.name not in defaults:
            notes.append(f"column {column.name} of table {other.name} was left out")
        elif column.default_text and not defaults[column.name]:
            notes.append(f"the default of column {column.name} of table {other.name} was left out")
    return notes


def _lost_views(context: SchemaContext, past: PastCatalog, source: Table) -> Coro[list[str]]:
    views = [decode_descriptor(View, stored) for _, stored in (yield from past.section(VIEWS_PREFIX))]
    names = [source.name]
    notes = []
    for name in names:  # The views that read other views are appended.
        for view in views:
            if view.name not in names and (name in view.dependencies or source.id in used_type_ids(view)):
                names.append(view.name)
                if (yield from context.schema.view(context.transaction, view.name)) is None:
                    notes.append(f"view {view.name} was left out")
    return notes


def _lost_functions(context: SchemaContext, past: PastCatalog, source: Table) -> Coro[list[str]]:
    """Name the missing functions of defaults and triggers, and those whose signatures or bodies name the table."""
    used = used_functions(source)
    row_type = pg_type_of(source.row_type.info)
    type_oids = {row_type.oid, row_type.array_oid}
    notes = []
    for _, stored in (yield from past.section(ROUTINES_PREFIX)):
        for routine in decode_descriptor(Overloads, stored).routines:
            is_needed = routine.name in used or routine.id in used
            has_type = not type_oids.isdisjoint((routine.result_oid, *(each.type_oid for each in routine.parameters)))
            if is_needed or has_type or bare_name(source.name).lower() in routine.body.lower():
                present = yield from overloads(context, routine.name)
                if all(each.input_oids != routine.input_oids for each in present):
                    notes.append(
                        f"function {routine.name} was left out"
                        + ", although a default or a trigger calls it" * is_needed
                    )
    return notes
