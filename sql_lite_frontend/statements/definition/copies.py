"""LIKE in CREATE TABLE, which copies columns and, on request, their defaults, constraints, indexes and comments."""

from collections.abc import Mapping
from dataclasses import replace

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import UNKNOWN_TABLE_HINT, SqlError
from argosy.sql.parser import ast
from argosy.sql.parser.schema.changes import CreateTableLike, Like
from argosy.sql.planner.columns import column_default
from argosy.sql.planner.stored.expressions import parse_stored_expression
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.statements.schema.index_definition import choose_index_name, suffix_columns
from argosy.sql.statements.schema.key_forms import with_key_form
from argosy.sql.storage.descriptors import FIRST_EXPRESSION, Check, Column, ForeignKey, Index, Table, View

_SEQUENCE_OPTIONS = ("start", "increment", "minimum", "maximum", "cycle", "cache")


def _source(context: SchemaContext, like: Like) -> Coro[Table | View]:
    schema, transaction, name = context.schema, context.transaction, like.source.name
    found = (yield from schema.table(transaction, name)) or (yield from schema.view(transaction, name))
    if found is None:
        raise (yield from context.missing("table", like.source, UNKNOWN_TABLE_HINT))
    return found


def expand_likes(context: SchemaContext, statement: CreateTableLike) -> Coro[ast.CreateTable]:
    """Return the definition with the copied columns, checks and primary key. Raises 42P01 or 42P16."""
    definition = statement.definition
    for like in reversed(statement.likes):
        source, columns = (yield from _source(context, like)), list(definition.columns)
        for column in reversed([each for each in source.columns if not each.hidden]):
            columns.insert(like.position, (yield from _column_definition(context, column, like)))
        definition = replace(definition, columns=tuple(columns))
        if isinstance(source, Table) and "constraints" in like.options:
            checks = (ast.CheckDef(each.name, parse_stored_expression(each.text), each.text) for each in source.checks)
            definition = replace(definition, checks=(*definition.checks, *checks))
        if isinstance(source, Table) and "indexes" in like.options and not source.has_hidden_key:
            if definition.primary_key:
                raise SqlError("42P16", "multiple primary keys for a table are not allowed", like.source.location)
            key = tuple(ast.Column("", source.columns[each].name) for each in source.primary_key)
            definition = replace(
                definition, primary_key=key, bucket_count=definition.bucket_count or source.bucket_count
            )
    return definition


def _column_definition(context: SchemaContext, column: Column, like: Like) -> Coro[ast.ColumnDef]:
    plain = ast.ColumnDef(
        column.name,
        column.type,
        column.not_null,
        None,
        like.source.location,
        column.full_type.declared,
        collation=column.collation,
    )
    if column.generated and "generated" in like.options:
        expression = parse_stored_expression(column.generated)
        return replace(plain, generation="expression", generated=expression, generated_text=column.generated)
    if (column.identity or column.autoincrement) and "identity" in like.options:
        sequence = yield from context.schema.sequence(context.transaction, column.sequence)
        options = tuple((each, getattr(sequence, each)) for each in _SEQUENCE_OPTIONS)
        return replace(plain, generation=column.identity or "by default", sequence_options=options)
    if "defaults" not in like.options or not (column.default or column.default_text):
        return plain
    if text := column.default_text or column.default_source:
        return replace(plain, default=parse_stored_expression(text), default_text=text)
    return replace(plain, default=ast.Constant(column_default(column).value, column.type))


def copy_indexes_and_comments(context: SchemaContext, statement: CreateTableLike) -> Coro[None]:
    """Complete the new table. It is empty, so its indexes need no entries."""
    table = yield from context.table(statement.definition.table)
    for like in statement.likes:
        source, has_comments = (yield from _source(context, like)), "comments" in like.options
        for index in source.indexes if isinstance(source, Table) and "indexes" in like.options else ():
            names = [each.name for each in table.columns]
            moved = {at: names.index(each.name) for at, each in enumerate(source.columns) if not each.hidden}
            copy = replace(_moved(index, moved, table), comment=index.comment * has_comments)
            copy = yield from with_key_form(context, table, copy)
            copy = replace(copy, name=(yield from choose_index_name(context, table, copy, like.source.location)))
            table = context.save(table, replace(table, indexes=(*table.indexes, copy), next_index_id=copy.id + 1))
        if has_comments:
            checks = _commented(table.checks, source.checks if isinstance(source, Table) else ())
            table = context.save(
                table, replace(table, columns=_commented(table.columns, source.columns), checks=checks)
            )


def _moved(index: Index, positions: Mapping[int, int], table: Table) -> Index:
    columns, inputs, included = (
        tuple(each if each >= FIRST_EXPRESSION else positions[each] for each in part)
        for part in (index.columns, index.inputs, index.included)
    )
    suffix = suffix_columns(table.primary_key, columns, included)
    copy = replace(index, id=table.next_index_id, name="", building=False)
    return replace(copy, columns=columns, suffix_columns=suffix, inputs=inputs, included=included)


def _commented[Commentable: (Column, Index, Check, ForeignKey)](
    parts: tuple[Commentable, ...], originals: tuple[Commentable, ...]
) -> tuple[Commentable, ...]:
    comments = {each.name: each.comment for each in originals}
    return tuple(replace(each, comment=comments.get(each.name, each.comment)) for each in parts)
