"""Binding of column defaults and generated columns, and the sequence names that defaults contain."""

import re
from collections.abc import Callable, Container, Iterable, Sequence
from dataclasses import replace
from functools import partial

from argosy.sql.base import unicode
from argosy.sql.base.datatypes.user_types import Domain, TypeDescriptor
from argosy.sql.base.errors import SqlError
from argosy.sql.base.lexical import quote_text, quote_unless_plain
from argosy.sql.base.rows import Rows
from argosy.sql.base.system.qualified import bare_name, schema_of, written_name
from argosy.sql.base.system.relations import PUBLIC
from argosy.sql.expression.compiler import compile_projection
from argosy.sql.expression.nodes import Expression, Field, Operation, referenced_fields
from argosy.sql.parser import ast
from argosy.sql.parser.stored import stored_dialect
from argosy.sql.parser.utility.trees import rewrite
from argosy.sql.planner.binder import Binder, Scope
from argosy.sql.planner.binding.rules import rules_of
from argosy.sql.planner.binding.session import call_session
from argosy.sql.planner.columns import column_default, enforce_not_null
from argosy.sql.planner.context import PlanContext
from argosy.sql.planner.plan import table_fields
from argosy.sql.planner.stored.enums import resolve_default
from argosy.sql.planner.stored.expressions import parse_stored_expression, row_binder
from argosy.sql.planner.stored.kept_results import unless_unchanged
from argosy.sql.planner.stored.views import parse_view_query, pin_literal, relation_literals
from argosy.sql.planner.subquery import ClauseBinder
from argosy.sql.storage.catalog import Column, Table, View

_NAME = r'"(?:[^"]|"")+"|[^".\s]+'
_QUALIFIED_NAME = re.compile(rf"\s*(?:({_NAME})\s*\.\s*)?({_NAME})\s*")


def object_name(text: str) -> str:
    """Return the written name in a text such as `public."Order_id_seq"`, which follows the rules for names in SQL."""
    match = _QUALIFIED_NAME.fullmatch(text)
    if match is None:
        raise SqlError("42P01", f"{text[:80]!r} is not the name of a table or sequence")
    return written_name(_unquote(match[1] or ""), _unquote(match[2]))


def name_in_public(name: str) -> str:
    """Return the stored name that `main.name` has in Argosy's dialect, or an empty string for any other name.

    PostgreSQL's dialect can create a schema called `main`, so a sequence in that one comes first.
    """
    return bare_name(name) if schema_of(name) == "main" else ""


def _unquote(name: str) -> str:
    return name[1:-1].replace('""', '"') if name.startswith('"') else unicode.lower(name)


def nextval_text(sequence: str) -> str:
    """Return the default of a column that draws from a sequence."""
    return f"nextval({quote_text(quote_unless_plain(sequence))})"


def nextval_sequence(node: object) -> str:
    """Return the name of the sequence if the AST expression is `nextval` of a literal, or else an empty string."""
    if not isinstance(node, ast.Call) or node.name != "nextval" or len(node.arguments) != 1:
        return ""
    (argument,) = node.arguments
    while isinstance(argument, ast.Cast):
        argument = argument.argument
    if not isinstance(argument, ast.Constant) or not isinstance(argument.value, str):
        return ""
    return object_name(argument.value).removeprefix(written_name(PUBLIC, ""))


def default_sequence(column: Column) -> str:
    """Return the name of the sequence whose next value is the column's default, or an empty string."""
    if column.identity or column.autoincrement:
        return column.sequence
    return nextval_sequence(parse_stored_expression(column.default_text)) if column.default_text else ""


def used_sequences(table: Table) -> list[str]:
    """Return the names of the sequences that the columns of a table own or draw from."""
    return [name for each in table.columns for name in (each.sequence, default_sequence(each)) if name]


def default_relations(column: Column) -> list[str]:
    """Return the sequence of a column's default, and the relations that its literals name."""
    names = [default_sequence(column)]
    if column.default_text:
        names += relation_literals(parse_stored_expression(column.default_text)).values()
    return list(dict.fromkeys(filter(None, names)))


def relations_in_defaults(table: Table) -> list[str]:
    """Return the `default_relations` of all columns."""
    return [name for each in table.columns for name in default_relations(each)]


def bind_default(column: Column, context: PlanContext) -> Expression:
    """Return the value of a column that a row leaves out. It raises 23502 if that is a forbidden NULL."""
    if column.identity not in ("", "serial"):
        return _bind_identity(column, ClauseBinder(context, Scope()).binder)
    text = nextval_text(column.sequence) if column.identity else column.default_text
    if not text:
        return enforce_not_null(column, column_default(column))
    return bind_stored(column, text, ClauseBinder(context, Scope()).binder)


def _bind_identity(column: Column, binder: Binder) -> Expression:
    """Bind the draw of an identity column. Unlike a written call of `nextval`, it needs no privilege."""
    text = nextval_text(column.sequence)
    call = binder.bind(rewrite(parse_stored_expression(text), pin_literal))
    assert isinstance(call, Operation) and call.name == "nextval", "no stored function replaces a built-in one"
    draw = replace(call, function=partial(call_session, "next_identity"), variant="identity")
    return rules_of(stored_dialect(text)).to_default(column, draw, binder.site("DEFAULT", -1))


def bind_stored(column: Column, text: str, binder: Binder) -> Expression:
    """Bind the stored default or generating expression of a column, with the conversion to its type."""
    value = binder.bind(resolve_default(rewrite(parse_stored_expression(text), pin_literal), column))
    return rules_of(stored_dialect(text)).to_default(column, value, binder.site("DEFAULT", -1))


def with_dependent_columns(table: Table, assigned: Iterable[int]) -> set[int]:
    """Return the positions of assigned columns, and of the generated ones that an update must compute again."""
    positions = set(assigned)
    binder = row_binder(table_fields(table, table.name))
    for position, column in enumerate(table.columns):
        if column.generated:
            inputs = referenced_fields(bind_stored(column, column.generated, binder))
            if table.has_row_trigger("UPDATE", only_before=True) or any(each.position in positions for each in inputs):
                positions.add(position)
    return positions


def compile_generated_columns(
    table: Table, old_fields: Sequence[Field] = (), assigned: Container[int] = ()
) -> Callable[[Rows], Rows] | None:
    """Return a function that computes the generated columns of complete rows, or None if the table has none.

    With `old_fields`, each row ends with its old values. A column that is not `assigned` can then keep its result.
    """
    if not any(each.generated for each in table.columns):
        return None
    fields, steps = table_fields(table, table.name), []
    inputs = (*fields, *old_fields)
    for position, column in enumerate(table.columns):
        if column.generated:
            value = bind_stored(column, column.generated, row_binder(fields))
            if old_fields and position not in assigned:
                value = unless_unchanged(value, old_fields[position], old_fields)
            steps.append(compile_projection((*inputs[:position], value, *inputs[position + 1 :]), inputs))

    def compute(rows: Rows) -> Rows:
        for step in steps:
            rows = step(rows, ())
        return rows

    return compute


def named_by_view(view: View) -> Iterable[str]:
    """Return the relations that the literals of a view's query name."""
    return relation_literals(parse_view_query(view.text)).values() if "'" in view.text else ()


def named_by_type(descriptor: TypeDescriptor) -> Iterable[str]:
    """Return the relations that the literals of a type's default name."""
    return named_by_domain(descriptor.declared)


def named_by_domain(domain: object) -> Iterable[str]:
    """Return the relations that the literals of a domain's default name."""
    if not isinstance(domain, Domain) or not domain.default:
        return ()
    return relation_literals(parse_stored_expression(domain.default)).values()
