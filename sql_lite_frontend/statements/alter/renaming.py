"""RENAME, which follows a name into checks, indexes, foreign keys and views."""

from collections.abc import Callable
from dataclasses import replace

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.base.system.qualified import bare_name, schema_of, sibling_name
from argosy.sql.parser import ast
from argosy.sql.statements.alter.shape import find_column, require_new_column, require_new_constraint
from argosy.sql.statements.definition.sequences import change_sequence
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.statements.schema.index_definition import choose_index_name
from argosy.sql.statements.schema.source_text import rename_column as rename_in_text
from argosy.sql.statements.schema.source_text import without_qualifiers
from argosy.sql.statements.schema.views import follow_rename, keep_meanings, meanings, pin_dependents
from argosy.sql.storage.catalog import ForeignKey, Index, Table, View
from argosy.sql.storage.catalog_writes import put_view
from argosy.sql.storage.key_encoding import view_key


def rename_table(context: SchemaContext, table: Table, name: ast.Column) -> Coro[None]:
    """Rename a table. Its indexes and constraints keep their names. Raises 42P07."""
    return move_table(context, table.name, sibling_name(table.name, name.name), name.location)


def move_table(context: SchemaContext, old: str, new: str, location: int = -1) -> Coro[None]:
    """Give a table another stored name. Its indexes and sequences follow it into another schema. Raises 42P07."""
    table = yield from context.table(ast.TableName(old, old))
    yield from context.require_unused(new, location)
    renamed = replace(with_texts(table, without_qualifiers), name=new, primary_key_name=table.primary_key_constraint)
    changes_schema = schema_of(old) != schema_of(new)
    for index in table.indexes if changes_schema else ():
        yield from choose_index_name(context, replace(renamed, indexes=()), index, location)
    context.save(table, renamed)
    yield from _update_references(context, old, lambda key: replace(key, parent=new), new)
    yield from follow_rename(old, new, context.transaction, context.rng)
    for sequence in filter(None, (each.sequence for each in table.columns if changes_schema)):
        options = (("name", sibling_name(new, bare_name(sequence))),)
        yield from change_sequence(sequence, options, context.state, context.rng)


def move_view(context: SchemaContext, old: str, new: str, location: int = -1) -> Coro[None]:
    """Give a view another stored name. Raises 42P07."""
    view = yield from context.schema.view(context.transaction, old)
    assert view is not None, "the caller has found the view"
    yield from context.require_unused(new, location)
    context.transaction.delete(view_key(old))
    put_view(replace(view, name=new), context.transaction, context.rng)
    yield from follow_rename(old, new, context.transaction, context.rng)


def rename_column(context: SchemaContext, table: Table, column: ast.Column, name: ast.Column) -> Coro[None]:
    """Rename a column. Raises 42703 or 42701."""
    position, old, new = find_column(table, column), column.name, name.name
    require_new_column(table, name)
    before = yield from meanings(context, table.name)
    columns = tuple(replace(each, name=new) if at == position else each for at, each in enumerate(table.columns))
    triggers = tuple(replace(each, condition=rename_in_text(each.condition, old, new)) for each in table.triggers)
    renamed = replace(table, columns=columns, triggers=triggers)
    context.save(table, with_texts(renamed, lambda text: rename_in_text(text, old, new)))

    def follow(key: ForeignKey) -> ForeignKey:
        return replace(key, parent_columns=tuple(new if each == old else each for each in key.parent_columns))

    yield from _update_references(context, table.name, follow, table.name)
    names = {each.name: new if each.name == old else each.name for each in table.visible_columns}
    yield from keep_meanings(context, before, table.name, names)


def with_texts(table: Table, edit: Callable[[str], str]) -> Table:
    """Apply `edit` to all stored expressions that read the table's columns."""

    def edit_index(index: Index) -> Index:
        expressions = tuple(replace(each, text=edit(each.text)) for each in index.expressions)
        return replace(index, expressions=expressions, predicate=index.predicate and edit(index.predicate))

    return replace(
        table,
        columns=tuple(
            replace(each, generated=edit(each.generated)) if each.generated else each for each in table.columns
        ),
        indexes=tuple(map(edit_index, table.indexes)),
        checks=tuple(replace(each, text=edit(each.text)) for each in table.checks),
    )


def _update_references(
    context: SchemaContext, parent: str, update: Callable[[ForeignKey], ForeignKey], new_name: str
) -> Coro[None]:
    """Update the foreign keys that reference `parent`, including those of the table that is now called `new_name`."""
    references = yield from context.schema.referencing(context.transaction, parent)
    for name in dict.fromkeys((*(each.child.name for each in references), new_name)):
        child = yield from context.table(ast.TableName(name, name))
        keys = tuple(update(each) if each.parent == parent else each for each in child.foreign_keys)
        context.save(child, replace(child, foreign_keys=keys))


def rename_constraint(context: SchemaContext, table: Table, old: ast.Column, name: ast.Column) -> Coro[None]:
    """Rename a constraint or an index of a table. Raises 42704, 42710 or 42P07."""
    if old.name not in table.constraint_names:
        raise SqlError("42704", f"constraint {old.name} of table {table.name} does not exist", old.location)
    for index in table.indexes:
        if index.name == old.name:
            yield from choose_index_name(
                context, replace(table, indexes=()), replace(index, name=name.name), name.location
            )
    require_new_constraint(table, name.name, name.location)
    renamed = replace(
        table,
        primary_key_name=name.name if old.name == table.primary_key_constraint else table.primary_key_name,
        indexes=tuple(replace(each, name=name.name) if each.name == old.name else each for each in table.indexes),
        checks=tuple(replace(each, name=name.name) if each.name == old.name else each for each in table.checks),
        foreign_keys=tuple(
            replace(each, name=name.name) if each.name == old.name else each for each in table.foreign_keys
        ),
    )
    context.save(table, renamed)


def rename_in_view(context: SchemaContext, view: View, column: ast.Column | None, name: ast.Column) -> Coro[None]:
    """Rename a view, or one of its columns. Raises 42P07, 42703 or 42701."""
    if column is None:
        yield from move_view(context, view.name, sibling_name(view.name, name.name), name.location)
        return
    find_column(view, column)
    require_new_column(view, name)
    names = {each.name: name.name if each.name == column.name else each.name for each in view.columns}
    columns = tuple(replace(each, name=names[each.name]) for each in view.columns)
    put_view(replace(view, columns=columns), context.transaction, context.rng)
    yield from pin_dependents(context, view.name, names)
