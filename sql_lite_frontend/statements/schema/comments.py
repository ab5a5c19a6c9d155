"""COMMENT ON, which stores a text in a descriptor."""

from dataclasses import replace

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import Type
from argosy.sql.expression.compiler import compile_scalar
from argosy.sql.parser import ast
from argosy.sql.parser.schema.changes import Comment
from argosy.sql.planner.binder import Binder, Scope, no_hook
from argosy.sql.planner.binding.coercion import assignment_cast
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.storage.catalog import Table
from argosy.sql.storage.catalog_writes import put_sequence, put_view
from argosy.sql.storage.descriptors import Check, Column, ForeignKey, Index

COMMENT_BYTES_MAX = 8_192


def set_comment(context: SchemaContext, statement: Comment) -> Coro[None]:
    """Execute COMMENT ON. Raises 42P01, 42703, 42704 or 54000."""
    kind, target, member = statement.kind, statement.target, statement.member
    value = assignment_cast(
        Binder(Scope(), (), {}, no_hook).bind(statement.text), Type.TEXT, "a comment", target.location
    )
    text = compile_scalar(value)(()) or ""
    schema, transaction = context.schema, context.transaction
    if len(text.encode()) > COMMENT_BYTES_MAX:
        raise SqlError("54000", f"a comment can have at most {COMMENT_BYTES_MAX} bytes", target.location)
    if kind in ("view", "column") and (view := (yield from schema.view(transaction, target.name))):
        changed = {"comment": text} if member is None else {"columns": _on_column(view.columns, member, text)}
        put_view(replace(view, **changed), transaction, context.rng)
    elif kind == "sequence" and (sequence := (yield from schema.sequence(transaction, target.name))):
        put_sequence(replace(sequence, comment=text), transaction, context.rng)
    elif kind in ("view", "sequence"):
        raise (yield from context.missing(kind, target))
    elif kind == "index":
        found = yield from schema.index(transaction, target.name)
        if found is None:
            raise SqlError("42704", f"index {target.name} does not exist", target.location)
        context.save(found[0], replace(found[0], indexes=_commented(found[0].indexes, found[1].name, text)))
    else:
        table = yield from context.table(target)
        context.save(table, _on_table(table, kind, member, text))


def _on_table(table: Table, kind: str, member: ast.Column | None, text: str) -> Table:
    if member is None:
        return replace(table, comment=text)
    if kind == "column":
        return replace(table, columns=_on_column(table.columns, member, text))
    if member.name not in table.constraint_names:
        raise SqlError("42704", f"constraint {member.name} of table {table.name} does not exist", member.location)
    return replace(
        table,
        primary_key_comment=text if member.name == table.primary_key_constraint else table.primary_key_comment,
        indexes=_commented(table.indexes, member.name, text),
        checks=_commented(table.checks, member.name, text),
        foreign_keys=_commented(table.foreign_keys, member.name, text),
    )


def _on_column(columns: tuple[Column, ...], column: ast.Column, text: str) -> tuple[Column, ...]:
    if not any(each.name == column.name and not each.hidden for each in columns):
        raise SqlError("42703", f"column {column.name} does not exist", column.location)
    return _commented(columns, column.name, text)


def _commented[Commentable: (Column, Index, Check, ForeignKey)](
    items: tuple[Commentable, ...], name: str, text: str
) -> tuple[Commentable, ...]:
    return tuple(replace(each, comment=text) if each.name == name else each for each in items)
