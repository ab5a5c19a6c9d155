"""Rewriting a table: an INSERT ... SELECT from its old storage into new, unpublished storage."""

from collections.abc import Mapping
from dataclasses import replace

from argosy.node.base.coroutine import Coro
from argosy.sql.executor.builder import compile_plan, prepare
from argosy.sql.executor.bulk_insert import bulk_insert
from argosy.sql.parser import ast
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.statements.schema.storage import discard_storage, with_new_storage
from argosy.sql.storage.catalog import Table
from argosy.sql.storage.key_encoding import table_prefix
from argosy.sql.storage.row_encoding import LAYOUT_VERSIONS_MAX

TARGET = ast.TableName("", "")  # No table has an empty name.


def rewrite_table(
    context: SchemaContext, old: Table, new: Table, values: Mapping[str, ast.Expression] | None = None
) -> Coro[Table]:
    """Replace `old` with `new`, copy the rows and build all indexes. Raises the errors of an INSERT.

    `values` maps column names to AST expressions over the old row. Other columns keep their values, or get their
    defaults if they are new.
    """
    context.will_read_all(old)
    new = yield from with_new_storage(context, new)
    new = replace(new, columns=tuple(replace(each, missing=b"") for each in new.columns))
    old_ids = {each.id for each in old.columns}
    copied = [each.name for each in new.visible_columns if each.id in old_ids and not each.generated]
    outputs = tuple(ast.SelectItem((values or {}).get(name, ast.Column("", name)), name) for name in copied)
    query = ast.Select(outputs, ast.TableName(old.name, old.name))
    targets = tuple(ast.Column("", name) for name in copied)
    insert = ast.Insert(TARGET, targets, (), query, overriding="system", dialect=context.dialect)
    # Foreign keys are validated afterwards if the change can affect them, and a NULL must not become a generated key.
    target = replace(
        new,
        columns=tuple(replace(each, manual_key=each.name in copied) for each in new.columns),
        checks=tuple(each for each in new.checks if each.validated),
        foreign_keys=(),
        triggers=(),
    )
    compiled = compile_plan(prepare(insert, {old.name: old, TARGET.name: target}, (), {}))
    yield from bulk_insert(compiled, (), context.schema, context.state)
    discard_storage(context, table_prefix(old.storage_id))
    return context.save(old, new)


def save_layout(context: SchemaContext, old: Table, new: Table) -> Coro[Table]:
    """Store a descriptor with a new layout version. The table is rewritten only if it has too many versions."""
    if len(new.past_layouts) >= LAYOUT_VERSIONS_MAX:
        return (yield from rewrite_table(context, old, new))
    return context.save(old, new)
