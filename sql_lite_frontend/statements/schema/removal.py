"""DROP, TRUNCATE and the deletion of all rows of a table."""

from collections.abc import Container
from dataclasses import replace

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.executor.writes.queue import fire_statement_triggers
from argosy.sql.parser import ast
from argosy.sql.parser.schema.changes import Drop, Truncate
from argosy.sql.statements.definition.foreign_keys import has_references
from argosy.sql.statements.definition.sequences import change_sequence, drop_sequence
from argosy.sql.statements.schema.context import CASCADE_HINT, SchemaContext, dependency_error
from argosy.sql.statements.schema.literal_names import release_literals
from argosy.sql.statements.schema.storage import discard_storage, empty_table, with_rebuilt_indexes
from argosy.sql.statements.schema.views import dependent_views, drop_view
from argosy.sql.storage.catalog import ForeignKey, Index, Table
from argosy.sql.storage.catalog_searches import table_with_primary_key
from argosy.sql.storage.catalog_writes import delete_table
from argosy.sql.storage.descriptors import Reference
from argosy.sql.storage.key_encoding import table_prefix

FOREIGN_KEYS_OFF_HINT = ", or run PRAGMA foreign_keys = OFF first if you will create the table again"


def drop(context: SchemaContext, statement: Drop) -> Coro[None]:
    """Execute DROP TABLE, DROP VIEW or DROP INDEX. Raises 42P01, 42704, 42809 or 2BP01."""
    kind, targets = statement.kind, list[ast.TableName]()
    for each in {each.name: each for each in statement.names}.values():
        if kind == "index":
            yield from _drop_named_index(context, each, statement)
        elif (actual := (yield from context.schema.kind_of(context.transaction, each.name))) == kind:
            targets.append(each)
        elif actual or not statement.if_exists:
            raise (
                yield from context.missing(kind, each, f"use DROP {kind.upper()} IF EXISTS to ignore a missing {kind}")
            )
        else:
            context.state.session.notify(f'{kind} "{each.name}" does not exist, skipping')
    names, sequences = {each.name for each in targets}, list[str]()
    for each in targets:
        for view in (yield from dependent_views(context, each.name)):
            if not statement.cascade and view.name not in names:
                raise dependency_error(f"drop {kind} {each.name}", f"view {view.name}", each.location)
            yield from drop_view(context, view.name)
        if kind == "view":
            yield from drop_view(context, each.name)
        else:
            table = yield from _drop_table(context, each, names, statement)
            sequences += [column.sequence for column in table.columns if column.sequence]
    for each in () if context.rules.accepts_sqlite_scripts else targets:  # Those drop a table to create it again.
        yield from release_literals(each.name, statement.cascade, context.transaction, context.rng)
    for name in sequences:
        yield from drop_sequence(name, statement.cascade, context.state, context.rng)


def _drop_table(context: SchemaContext, name: ast.TableName, dropped: Container[str], statement: Drop) -> Coro[Table]:
    """Drop a table. With foreign keys off, those that reference it stay, as SQLite's way to rebuild a table needs.

    With IF EXISTS, those that no row uses stay too, because SQLite's scripts drop their tables in any order.
    """
    cascade = statement.cascade
    if cascade or context.state.enforces_foreign_keys:
        references = yield from context.schema.referencing(context.transaction, name.name)
        outside = [each for each in references if each.child.name not in dropped]
        for each in (
            list(outside) if statement.if_exists and not cascade and context.rules.accepts_sqlite_scripts else ()
        ):
            if not (yield from has_references(*each, context.transaction)):
                outside.remove(each)
        yield from drop_references(context, outside, cascade, f"drop table {name.name}", name.location)
    table = yield from context.table(name)
    delete_table(table, context.transaction, context.rng)
    discard_storage(context, table_prefix(table.storage_id))
    return table


def drop_references(
    context: SchemaContext, references: list[Reference], cascade: bool, subject: str, location: int
) -> Coro[None]:
    """Drop foreign keys with `cascade`, and otherwise raise 2BP01 if there are any."""
    for child, key in references:
        if not cascade:
            is_script = subject.startswith("drop table") and context.rules.accepts_sqlite_scripts
            hint = CASCADE_HINT + FOREIGN_KEYS_OFF_HINT * is_script
            raise dependency_error(subject, f"foreign key {key.name} of table {child.name}", location, hint)
        table = yield from context.current(child)
        context.save(table, without_foreign_key(table, key))


def without_foreign_key(table: Table, key: ForeignKey) -> Table:
    """Return the table without one of its foreign keys."""
    return replace(table, foreign_keys=tuple(each for each in table.foreign_keys if each.name != key.name))


def _drop_named_index(context: SchemaContext, name: ast.TableName, statement: Drop) -> Coro[None]:
    found = yield from context.schema.index(context.transaction, name.name)
    if context.rules.protects_constraint_indexes:
        if found is None:
            owner = yield from table_with_primary_key(context.transaction, name.name)
        else:
            owner = found[0] if found[1].constraint or found[1].exclusion else None
        if owner is not None:
            message = f"cannot drop index {name.name} because a constraint on table {owner.name} requires it"
            raise SqlError("2BP01", message, name.location, "use ALTER TABLE ... DROP CONSTRAINT instead")
    if found is not None:
        table, index = found
        yield from drop_index(context, table, index, statement.cascade, name.location)
    elif not statement.if_exists:
        hint = "use DROP INDEX IF EXISTS to ignore a missing index"
        raise SqlError("42704", f"index {name.name} does not exist", name.location, hint)
    else:
        context.state.session.notify(f'index "{name.name}" does not exist, skipping')


def drop_index(context: SchemaContext, table: Table, index: Index, cascade: bool, location: int) -> Coro[Table]:
    """Drop a secondary index. Raises 2BP01 if a foreign key needs it, unless `cascade` drops that key."""
    references = yield from references_through(context, table, index, cascade)
    yield from drop_references(context, references, cascade, f"drop index {index.name}", location)
    table = yield from context.current(table)
    remaining = replace(table, indexes=tuple(each for each in table.indexes if each.name != index.name))
    return context.save(table, (yield from with_rebuilt_indexes(context, remaining, index)))


def references_through(context: SchemaContext, table: Table, index: Index, cascade: bool) -> Coro[list[Reference]]:
    """Return the foreign keys whose parent columns only this index keeps unique.

    A foreign key names no index. Where CASCADE ignores the other indexes on those columns, it belongs to the first.
    """
    keys = [each for each in table.readable_indexes if each.is_key and set(each.columns) == set(index.columns)]
    if cascade and context.rules.cascades_despite_other_keys:
        keys = keys[:1]
    if [each.id for each in keys] != [index.id]:
        return []
    names = {table.columns[each].name for each in index.columns}
    references = yield from context.schema.referencing(context.transaction, table.name)
    return [each for each in references if set(parent_column_names(table, each.key)) == names]


def parent_column_names(parent: Table, key: ForeignKey) -> tuple[str, ...]:
    """Return the names of the columns that a foreign key references."""
    return key.parent_columns or tuple(parent.columns[each].name for each in parent.primary_key)


def truncate(context: SchemaContext, statement: Truncate) -> Coro[None]:
    """Execute TRUNCATE. Raises 42P01, or 0A000 if a foreign key of another table references one of the tables."""
    names = list({each.name: each for each in statement.tables}.values())
    for name in names:  # CASCADE appends to the list.
        table = yield from context.table(name)
        for child, key in (yield from context.schema.referencing(context.transaction, name.name)):
            if any(each.name == child.name for each in names):
                continue
            if statement.cascade:
                names.append(ast.TableName(child.name, child.name))
            elif context.state.enforces_foreign_keys:
                message = (
                    f"cannot truncate table {name.name}: foreign key {key.name} of table {child.name} references it"
                )
                raise SqlError("0A000", message, name.location, f"truncate {child.name} too, or add CASCADE")
    yield from _fire_truncate(context, names, is_before=True)
    for name in names:
        yield from empty_table(context, table := (yield from context.table(name)))
        for column in table.columns if statement.restart_identity else ():
            if column.sequence:
                yield from change_sequence(column.sequence, (("restart", None),), context.state, context.rng)
    yield from _fire_truncate(context, names, is_before=False)


def _fire_truncate(context: SchemaContext, names: list[ast.TableName], is_before: bool) -> Coro[None]:
    loading = context.loading
    noted = loading.scanned_tables, loading.changed_tables  # The triggers' statements start their own.
    for name in names:
        yield from fire_statement_triggers((yield from context.table(name)), "TRUNCATE", is_before, context.state)
    loading.scanned_tables, loading.changed_tables = noted
