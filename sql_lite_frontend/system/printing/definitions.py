"""The definitions of defaults, constraints, indexes and views, as the pg_get_* functions return them."""

import re
from collections.abc import Container, Iterable, Iterator
from dataclasses import replace
from decimal import Decimal
from itertools import zip_longest

from argosy.sql.base.datatypes.pg_types import text_encoder
from argosy.sql.base.errors import SqlError
from argosy.sql.base.sharding import BUCKET_COUNT
from argosy.sql.base.system.names import quote_name
from argosy.sql.base.system.relations import PUBLIC
from argosy.sql.base.types import Type
from argosy.sql.expression.nodes import Parameter
from argosy.sql.parser import ast
from argosy.sql.parser.stored import postgres_source
from argosy.sql.parser.utility.trees import find_nodes
from argosy.sql.planner.binder import Binder, Scope, no_hook
from argosy.sql.planner.columns import column_default
from argosy.sql.planner.plan import table_fields
from argosy.sql.planner.stored.enums import references_in
from argosy.sql.planner.stored.expressions import EXPRESSION_PREFIX, parse_stored_expression
from argosy.sql.planner.stored.views import parse_view_query
from argosy.sql.storage.descriptors import FIRST_EXPRESSION, ForeignKey, Index, constraint_timing
from argosy.sql.system.objects import Attribute, Constraint, Relation
from argosy.sql.system.printing.expressions import (
    BOOL,
    TEXT,
    ExpressionPrinter,
    UnprintableError,
    constant_text,
    number_oid,
    relation_literal,
)
from argosy.sql.system.printing.fragments import ATOM, CALL, PLAIN, Fragment, Style
from argosy.sql.system.printing.portable import PortablePrinter
from argosy.sql.system.type_names import type_key

_QUALIFIED = re.compile(r'"?public"?\s*\.', re.IGNORECASE)
_ENVIRONMENT = Parameter(0, Type.NULL, False)  # Expressions are bound only for their types, and never evaluated.


def print_expression(table: Relation, stored: str, style: Style, target_oid: int = TEXT) -> Fragment:
    """Print the stored text of an expression over a table. What the printer has no rule for stays as it was written."""
    scope, source = Scope(), postgres_source(stored)
    scope.add_table(table.name, table_fields(table.source, table.name))
    binder = Binder(scope, (), {}, no_hook, lambda **_: _ENVIRONMENT)
    try:
        kind = PortablePrinter if style.portable and source is None else ExpressionPrinter
        printer = kind(binder, source or EXPRESSION_PREFIX + stored, style)
        return printer.print(parse_stored_expression(stored), target_oid)
    except UnprintableError, SqlError:
        return Fragment(f"({qualified_source(stored, style.routines if style.qualified else None)})", ATOM, 0)


def source_of(stored: str) -> str:
    """Return a stored expression as it was written."""
    return postgres_source(stored) or stored


def used_columns(table: Relation, stored: str) -> tuple[int, ...]:
    """Return the numbers of the columns that a stored expression uses, in the order of their first use."""
    found = (table.attribute(each.name) for each in find_nodes(parse_stored_expression(stored), ast.Column))
    return tuple(dict.fromkeys(each.number for each in found if each is not None))


def default_text(table: Relation, attribute: Attribute, style: Style = PLAIN) -> str:
    """Return the default of a column, or the expression that generates it."""
    column, type_oid = attribute.column, type_key(attribute.column, style.qualified)[0]
    if stored := column.generated or column.default_text or column.default_source:
        return print_expression(table, stored, style, type_oid).text
    if column.identity:
        return f"nextval({relation_literal(PUBLIC, column.sequence, style)})"
    value = column_default(column).value
    value = value[1] if column.type is Type.ANY and value is not None else value
    if isinstance(value, (float, Decimal)) and Decimal(value).is_finite():  # Its literal had one of the exact types.
        value = Decimal(text_encoder(column)(value)) if isinstance(value, float) else value
        value = int(value) if int(value.as_tuple().exponent) >= 0 and abs(value) < 1 << 63 else value
        return constant_text(value, number_oid(value))
    return constant_text(value, number_oid(value) if type(value) is int else type_oid, style=style)


def check_text(constraint: Constraint, style: Style = PLAIN) -> str:
    """Return the condition of a CHECK constraint."""
    return print_expression(constraint.table, constraint.source.text, style, BOOL).text


def constraint_definition(constraint: Constraint, style: Style = PLAIN) -> str:
    """Return a constraint without its name, as in ALTER TABLE ... ADD."""
    source, table = constraint.source, constraint.table
    if constraint.kind == "x" and constraint.index:
        return _exclusion(table, constraint.index, style)
    if isinstance(source, Index):
        words = "PRIMARY KEY" if source.is_primary else "UNIQUE" + _nulls(source)
        return (
            f"{words} ({_column_list(table, constraint.columns)}){_included(table, source)}{constraint_timing(source)}"
        )
    text = (
        _foreign_key(constraint, style)
        if isinstance(source, ForeignKey)
        else f"CHECK ({check_text(constraint, style)})"
    )
    return text if source.validated else f"{text} NOT VALID"


def _foreign_key(constraint: Constraint, style: Style) -> str:
    key, parent = constraint.source, constraint.parent
    if parent is None:
        target = quote_name(key.parent) + f"({', '.join(map(quote_name, key.parent_columns))})" * bool(
            key.parent_columns
        )
    else:
        target = f"{style.spell(parent.stored_name)}({_column_list(parent, constraint.parent_columns)})"
    parts = [f"FOREIGN KEY ({_column_list(constraint.table, constraint.columns)}) REFERENCES {target}"]
    parts += ["MATCH FULL"] * key.match_full
    actions = ("UPDATE", key.on_update), ("DELETE", key.on_delete)
    parts += [f"ON {event} {action.upper()}" for event, action in actions if action != "no action"]
    return " ".join(parts) + constraint_timing(key)


def _column_list(table: Relation, numbers: Iterable[int]) -> str:
    return ", ".join(quote_name(table.attributes[each - 1].column.name) for each in numbers)


def _nulls(index: Index) -> str:
    return " NULLS NOT DISTINCT" * index.nulls_not_distinct


def _parameters(index: Index) -> str:
    return f" WITH ({BUCKET_COUNT}='{index.bucket_count}')" if index.bucket_count else ""


def _included(table: Relation, index: Index) -> str:
    return f" INCLUDE ({_column_list(table, (each + 1 for each in index.included))})" if index.included else ""


def index_attributes(relation: Relation) -> Iterator[Attribute]:
    """Yield the columns of an index. An expression has its type, and the name of its function if it is a call."""
    table, index = relation.table, relation.source
    assert table is not None, "an index must have a table"
    for each, position in zip(relation.attributes, (*index.columns, *index.included), strict=True):
        if position < FIRST_EXPRESSION:
            yield each
            continue
        printed = print_expression(table, index.expressions[position - FIRST_EXPRESSION].text, PLAIN)
        name = printed.text.partition("(")[0].strip('"').lower() if printed.kind == CALL else ""
        column = replace(each.column, name=name or each.column.name)
        yield each._replace(column=column, type_oid=printed.type_oid or each.type_oid)


def index_keys(relation: Relation, style: Style = PLAIN) -> list[str]:
    """Return the key columns and expressions of an index, followed by its included columns."""
    table, index, keys = relation.table, relation.source, []
    assert table is not None, "an index must have a table"
    for position in (*index.columns, *index.included):
        if position < FIRST_EXPRESSION:
            keys.append(_column_list(table, (position + 1,)))
        else:
            printed = print_expression(table, index.expressions[position - FIRST_EXPRESSION].text, style)
            keys.append(printed.text if printed.kind == CALL else f"({printed.text})")
    return keys


def _ordered_keys(relation: Relation, style: Style) -> Iterator[str]:
    """Yield each key of an index with its operator class and its order."""
    index = relation.source
    keys = index_keys(relation, style)[: len(index.columns)]
    for offset, (key, name) in enumerate(zip_longest(keys, index.operator_classes)):
        nulls = " NULLS FIRST" if index.has_nulls_first(offset) else " NULLS LAST"
        order = " DESC" * (offset in index.descending) + nulls * (offset in index.reversed_nulls)
        yield f"{key} {quote_name(name)}{order}" if name else key + order


def _exclusion(table: Relation, relation: Relation, style: Style) -> str:
    index = relation.source
    keys = ", ".join(f"{each} WITH =" for each in _ordered_keys(relation, style))
    where = index.predicate and f" WHERE ({print_expression(table, index.predicate, style, BOOL).text})"
    options = _included(table, index) + _parameters(index)
    return f"EXCLUDE USING {index.exclusion} ({keys}){options}{where}{constraint_timing(index)}"


def index_definition(relation: Relation, style: Style = PLAIN) -> str:
    """Return the CREATE INDEX of an index."""
    table, index = relation.table, relation.source
    assert table is not None, "an index must have a table"
    ordered = ", ".join(_ordered_keys(relation, style))
    target = style.spell(table.stored_name) if style.pretty else table.text(qualified=True)
    where = index.predicate and f" WHERE {print_expression(table, index.predicate, style, BOOL).text}"
    head = f"CREATE {'UNIQUE ' * (index.declared_unique and not index.exclusion)}INDEX {quote_name(relation.name)}"
    options = _included(table, index) + _nulls(index) + _parameters(index)
    return f"{head} ON {target} USING {index.method or index.exclusion or 'btree'} ({ordered}){options}{where}"


def _with_public(text: str, tree: object, routines: Container[str]) -> str:
    """Write `public` before the names of tables, types and stored functions that have no schema."""
    locations = {each.location for each in find_nodes(tree, ast.TableName) if not each.schema}
    named = [each.location for each in references_in(tree) if not each.is_qualified]
    named += [
        each.location for each in find_nodes(tree, ast.Call) if each.name in routines and each.schema == ast.STORED
    ]
    locations |= {each for each in named if not _QUALIFIED.match(text, each)}
    for location in sorted(locations - {-1}, reverse=True):
        if not text[:location].rstrip().endswith("."):  # Argosy's dialect accepts a schema, and forgets it.
            text = f"{text[:location]}{PUBLIC}.{text[location:]}"
    return text


def qualified_source(stored: str, routines: Container[str] | None) -> str:
    """Return a stored expression as it was written. Given the functions in `public`, it gets that schema."""
    if routines is None or (source := postgres_source(stored)) is None:
        return source_of(stored)
    return _with_public(source, parse_stored_expression(stored), routines)


def view_definition(view: Relation, routines: Container[str] | None = None) -> str | None:
    """Return the query of a view like `qualified_source`, or None for a system view, which has none."""
    if view.source is None:
        return None
    text = source_of(view.source.text)
    text = text if routines is None else _with_public(text, parse_view_query(view.source.text), routines)
    # The terminator must not become part of a comment.
    return f" {text.strip()}" + ("\n;" if "--" in text.strip().rpartition("\n")[2] else ";")
