"""The actions of ALTER TABLE on constraints, and the scans that validate existing rows.

A scan is in the read set of the schema change, and every later writer sees the new constraint. So no row that violates
it can be committed in between. VALIDATE CONSTRAINT needs no read set, because writers
have seen its constraint already.
"""

from collections.abc import Callable
from dataclasses import replace
from functools import partial

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Rows
from argosy.sql.executor.references.links import referenced_key
from argosy.sql.parser import ast
from argosy.sql.parser.schema import changes
from argosy.sql.planner.check_constraints import add_check, compile_checks, plan_checks
from argosy.sql.planner.plan import table_fields
from argosy.sql.statements.alter.rewrite import rewrite_table
from argosy.sql.statements.alter.shape import require_new_constraint, with_columns
from argosy.sql.statements.definition.columns import ROW_ID_COLUMN
from argosy.sql.statements.definition.foreign_keys import add_foreign_key, check_references
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.statements.schema.index_definition import choose_index_name, describe_index
from argosy.sql.statements.schema.removal import (
    drop_index,
    drop_references,
    parent_column_names,
    references_through,
    without_foreign_key,
)
from argosy.sql.statements.schema.storage import add_built_index, discard_storage
from argosy.sql.statements.schema.views import require_valid_views
from argosy.sql.statements.table import column_positions
from argosy.sql.storage.catalog import Check, ForeignKey, Table
from argosy.sql.storage.compatibility import keeps_writes_valid
from argosy.sql.storage.key_encoding import prefix_end

# Once a validation has read more parents, one span replaces their keys in the read set. A commit handles its keys in
# one step, during which no other connection is served.
PARENT_READS_MAX = 10_000


def add_primary_key(
    context: SchemaContext, table: Table, columns: tuple[ast.Column, ...], name: str, bucket_count: int
) -> Coro[Table]:
    """Replace the hidden row id with a primary key, which rewrites the table. Raises 42P16, 23502 or 23505."""
    location = columns[0].location
    if not table.has_hidden_key:
        raise SqlError("42P16", "a table can have only one primary key", location, "drop the present one first")
    require_new_constraint(table, name, location)
    key = column_positions([each.name for each in table.visible_columns], columns, "the primary key")
    for position in key:
        if not table.columns[position].not_null:
            yield from require_no_nulls(context, table, position)
    kept = [
        replace(each, not_null=True, manual_key=True) if position in key else each
        for position, each in enumerate(table.visible_columns)
    ]
    new = replace(with_columns(table, kept, key), bucket_count=bucket_count or table.bucket_count)
    new = new if name == new.primary_key_constraint else replace(new, primary_key_name=name)
    return (yield from rewrite_table(context, table, new))


def _drop_primary_key(context: SchemaContext, table: Table, action: changes.DropMember) -> Coro[None]:
    """Replace the primary key with a hidden row id, which rewrites the table."""
    references = yield from references_through(context, table, table.primary_index, action.cascade)
    subject = f"drop the primary key of table {table.name}"
    yield from drop_references(context, references, action.cascade, subject, action.member.location)
    yield from _name_referenced_columns(context, table)
    table = yield from context.current(table)
    row_id = replace(ROW_ID_COLUMN, id=table.next_column_id)
    new = with_columns(table, (*table.columns, row_id), (len(table.columns),))
    new = replace(new, next_column_id=row_id.id + 1, primary_key_name="", primary_key_comment="")
    yield from rewrite_table(context, table, new)
    yield from require_valid_views(context, table.name, subject, action.cascade)


def _name_referenced_columns(context: SchemaContext, table: Table) -> Coro[None]:
    """Make the foreign keys that reference the table's primary key name its columns, so that they can outlast it."""
    for child, key in (yield from context.schema.referencing(context.transaction, table.name)):
        current, named = (
            (yield from context.current(child)),
            replace(key, parent_columns=parent_column_names(table, key)),
        )
        keys = tuple(named if each == key else each for each in current.foreign_keys)
        context.save(current, replace(current, foreign_keys=keys))


def add_unique(context: SchemaContext, table: Table, definition: ast.IndexDef) -> Coro[Table]:
    """Add a UNIQUE or exclusion constraint and build its index. Raises 42P07, 42710, 23505 or 23P01."""
    keys, location = tuple(map(changes.IndexKey, definition.columns)), definition.location
    statement = changes.CreateIndex(
        definition.name, ast.TableName(table.name, table.name), keys, True, location=location
    )
    method = ""
    if isinstance(definition, changes.ExclusionDef):
        method = definition.method
        statement = replace(statement, keys=definition.keys, operator_classes=definition.operator_classes)
        statement = replace(statement, included=definition.included, predicate=definition.predicate)
    index = replace(
        describe_index(table, statement, context.state.session.settings.zone),
        constraint=True,
        nulls_not_distinct=definition.nulls_not_distinct,
    )
    index = replace(
        index,
        unique=not definition.deferral,
        deferral=definition.deferral,
        bucket_count=definition.bucket_count,
        exclusion=method,
    )
    index = replace(index, name=(yield from choose_index_name(context, table, index, location)))
    require_new_constraint(table, definition.name, location)
    return context.save(table, (yield from add_built_index(context, table, index)))


def adopt_index(context: SchemaContext, table: Table, action: changes.AdoptIndex) -> Coro[None]:
    """Turn a unique index into a constraint. A primary key replaces it. Raises 42704, 55000, 42809 and others."""
    name, location = action.index.name, action.index.location
    index = next((each for each in table.indexes if each.name == name), None)
    if index is None:
        raise SqlError("42704", f'index "{name}" of table "{table.name}" does not exist', location)
    if index.constraint or index.building:
        problem = "already belongs to a constraint" if index.constraint else "is not built yet"
        raise SqlError("55000", f'index "{name}" {problem}', location)
    if not index.unique or not index.is_plain or index.descending:
        hint = "a constraint needs a unique, ascending index on columns, without WHERE"
        raise SqlError("42809", f'index "{name}" cannot become a constraint', location, hint)
    if action.is_primary:
        discard_storage(context, table.index_prefix(index))
        table = context.save(table, replace(table, indexes=tuple(each for each in table.indexes if each is not index)))
        key = tuple(ast.Column("", table.columns[each].name, location) for each in index.columns)
        yield from add_primary_key(context, table, key, action.name, index.bucket_count)
        return
    adopted = replace(index, name=action.name, constraint=True, reversed_nulls=())
    if action.name != name:
        yield from choose_index_name(context, replace(table, indexes=()), adopted, location)
        require_new_constraint(table, action.name, location)
    context.save(table, replace(table, indexes=tuple(adopted if each is index else each for each in table.indexes)))


def set_deferrable(context: SchemaContext, table: Table, action: changes.SetDeferrable) -> Coro[None]:
    """Change when a foreign key is checked. Raises 42704 or 42809."""
    yield from ()
    name, location = action.constraint.name, action.constraint.location
    if name not in table.constraint_names:
        raise SqlError("42704", f"table {table.name} has no constraint {name}", location)
    if all(each.name != name for each in table.foreign_keys):
        raise SqlError("42809", f'constraint "{name}" of relation "{table.name}" is not a foreign key', location)
    keys = tuple(
        replace(each, deferrable=action.deferrable, initially_deferred=action.initially_deferred)
        if each.name == name
        else each
        for each in table.foreign_keys
    )
    context.save(table, replace(table, foreign_keys=keys))


def add_check_constraint(context: SchemaContext, table: Table, definition: ast.CheckDef, validate: bool) -> Coro[Table]:
    """Add a CHECK constraint. Raises 42710 or 23514."""
    require_new_constraint(table, definition.name, definition.location)
    zone = context.state.session.settings.zone
    check = replace(add_check(table, definition, zone).checks[-1], validated=validate)
    if validate:
        yield from _validate_check(context, table, check)
    return context.save(table, replace(table, checks=(*table.checks, check)))


def add_reference(context: SchemaContext, table: Table, definition: ast.ForeignKeyDef, validate: bool) -> Coro[Table]:
    """Add a foreign key. With foreign keys off, existing rows are not checked. Raises 42P01, 42830 or 23503."""
    key = replace((yield from add_foreign_key(table, definition, context.state)).foreign_keys[-1], validated=validate)
    if context.state.enforces_foreign_keys:
        yield from context.table(definition.parent)
        yield from validate_foreign_key(context, table, key, rows=validate)
    return context.save(table, replace(table, foreign_keys=(*table.foreign_keys, key)))


def validate_constraint(context: SchemaContext, table: Table, name: ast.Column) -> Coro[None]:
    """Check the existing rows against a constraint, and mark it as valid. Raises 42704, 23514 or 23503."""
    check = next((each for each in table.checks if each.name == name.name), None)
    key = next((each for each in table.foreign_keys if each.name == name.name), None)
    if check is not None:
        yield from _beside_writers(context, (table.name,), partial(_validate_check, table=table, check=check))
    elif key is not None:
        validate = partial(validate_foreign_key, child=table, key=key, rows=True)
        yield from _beside_writers(context, (table.name, key.parent), validate)
    else:
        raise SqlError("42704", f"table {table.name} has no check or foreign key called {name.name}", name.location)
    checks = tuple(replace(each, validated=True) if each is check else each for each in table.checks)
    keys = tuple(replace(each, validated=True) if each is key else each for each in table.foreign_keys)
    context.save(table, replace(table, checks=checks, foreign_keys=keys))


def _beside_writers(
    context: SchemaContext, names: tuple[str, ...], validate: Callable[[SchemaContext], Coro[None]]
) -> Coro[None]:
    """Validate a constraint of the named tables. If their writers already observe it, one snapshot is proof enough."""
    transaction = context.transaction
    snapshot = transaction.database.read_at(transaction.start_ts, part_of=transaction)
    for name in names:
        committed = yield from context.schema.table(snapshot, name)
        own = yield from context.schema.table(transaction, name)
        if committed is None or own is None or not keeps_writes_valid(committed, own):
            yield from validate(context)
            return
    position = transaction.state.reads.position()
    yield from validate(replace(context, depends_on_rows=False))
    transaction.state.restore_reads(position)


def drop_constraint(context: SchemaContext, table: Table, action: changes.DropMember) -> Coro[None]:
    """Drop a constraint or an index of the table. Raises 42704, or 2BP01 if a foreign key needs it."""
    name, location = action.member.name, action.member.location
    if not table.has_hidden_key and name in ("", table.primary_key_constraint):
        yield from _drop_primary_key(context, table, action)
    elif check := next((each for each in table.checks if each.name == name), None):
        context.save(table, replace(table, checks=tuple(each for each in table.checks if each is not check)))
    elif key := next((each for each in table.foreign_keys if each.name == name), None):
        context.save(table, without_foreign_key(table, key))
    elif index := next((each for each in table.indexes if each.name == name), None):
        yield from drop_index(context, table, index, action.cascade, location)
    elif not action.if_exists:
        message = f"table {table.name} has no constraint {name}" if name else f"table {table.name} has no primary key"
        raise SqlError("42704", message, location, "SHOW CREATE TABLE lists the constraints")
    else:
        context.state.session.notify(f'constraint "{name}" of relation "{table.name}" does not exist, skipping')


def require_no_nulls(context: SchemaContext, table: Table, position: int, hint: str = "") -> Coro[None]:
    """Raise 23502 if the column is NULL in any row."""

    def check(rows: Rows) -> Coro[None]:
        if (None,) in rows:
            message = f"column {table.columns[position].name} of table {table.name} would be NULL in existing rows"
            raise SqlError("23502", message, hint=hint or "update or delete those rows first").for_postgres(
                f'column "{table.columns[position].name}" of relation "{table.name}" contains null values',
                table=table.name,
                column=table.columns[position].name,
            )
        yield from ()

    yield from context.for_each_batch(table, (table_fields(table, nullable=True)[position],), check)


def _validate_check(context: SchemaContext, table: Table, check: Check) -> Coro[None]:
    check_rows = compile_checks(table, plan_checks(replace(table, checks=(check,))))

    def visit(rows: Rows) -> Coro[None]:
        check_rows(rows)
        yield from ()

    yield from context.for_each_batch(table, table_fields(table), visit)


def validate_foreign_key(context: SchemaContext, child: Table, key: ForeignKey, rows: bool) -> Coro[None]:
    """Check that a foreign key matches its parent and, with `rows`, that every child has one. Raises 23503."""
    parent = yield from context.schema.table(context.transaction, key.parent)
    prefix = b"" if parent is None else parent.index_prefix(referenced_key(child, key, parent)[1])
    if not rows:
        return
    if parent is not None:
        context.will_read_all(parent)
    inner = context.transaction.published
    position = inner.state.reads.position()
    has_span = False

    def check(batch: Rows) -> Coro[None]:
        nonlocal has_span
        yield from check_references(child, key, batch, context.transaction)
        if prefix and not has_span and inner.state.reads.position().key_count > position.key_count + PARENT_READS_MAX:
            yield from inner.count(prefix, prefix_end(prefix))
            has_span = True
        if has_span:
            inner.state.reads.forget_keys_since(position, inner.range_key(prefix))

    yield from context.for_each_batch(child, table_fields(child), check)
