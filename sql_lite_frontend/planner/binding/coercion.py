"""Casts, implicit conversions and comparisons of bound expressions."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import NUMBER_TYPES, TEMPORAL_TYPES, Type, common_type
from argosy.sql.base.values import CASTS, can_cast, parse_bytea
from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Constant, Expression, Field, Operation
from argosy.sql.functions import exact
from argosy.sql.parser import ast


def require_boolean(expression: Expression, location: int) -> Expression:
    """Return `expression`, or raise 42804 if it is not BOOLEAN."""
    if expression.type not in (Type.BOOLEAN, Type.NULL):
        raise SqlError(
            "42804", f"condition must be BOOLEAN, not {expression.type}", location, "use a comparison, such as x <> 0"
        )
    return expression


def cast(expression: Expression, sql_type: Type, location: int) -> Expression:
    """Cast `expression` to `sql_type`. Raises 42804 if there is no such cast."""
    if expression.type is sql_type:
        return expression
    if sql_type is Type.NUMERIC and isinstance(expression, Operation) and expression.exact is not None:
        expression = expression.exact
    if not can_cast(expression.type, sql_type):
        raise SqlError("42804", f"cannot cast {expression.type} to {sql_type}", location)
    if expression.type is not Type.EXACT_REAL:
        function = exact.from_number if sql_type is Type.EXACT_REAL else CASTS[sql_type]
    else:
        function = exact.CASTS[sql_type]
        # IN lists, CHECK and ON CONFLICT are not reached by constant folding. These two casts of a literal cannot fail.
        if isinstance(expression, Constant) and sql_type in (Type.NUMERIC, Type.REAL):
            return Constant(function(expression.value), sql_type)
    return strict(f"to_{sql_type}", (expression,), sql_type, function)


def explicit_cast(expression: Expression, node: ast.Cast) -> Expression:
    """Bind a CAST in the statement's text. A calculation that is cast to REAL stays in floating point."""
    if node.bytea and expression.type is Type.TEXT:
        return strict("to_BYTEA", (expression,), Type.BLOB, parse_bytea)
    result = cast(expression, node.type, node.location)
    return replace(result, exact=None) if isinstance(result, Operation) else result


def to_client_type(expression: Expression) -> Expression:
    """Return the expression in the type that the client receives: EXACT_REAL becomes REAL."""
    return cast(expression, Type.REAL, -1) if expression.type is Type.EXACT_REAL else expression


def replace_with_fields(expression: Expression, fields: Mapping[Expression, Field]) -> Expression:
    """Replace each part of the expression that is already computed, such as a group key, by the field that holds it."""
    replacements: dict[Expression, Expression] = {
        each.exact: cast(field, Type.EXACT_REAL, -1)
        for each, field in fields.items()
        if isinstance(each, Operation) and each.exact is not None
    }
    replacements.update(fields)
    return nodes.substitute(expression, replacements.get)


def assignment_cast(expression: Expression, sql_type: Type, context: str, location: int) -> Expression:
    """Apply the implicit cast for storing a value in a column, or raise 42804.

    Numbers convert to any number type, DATE and TIMESTAMP convert to each other, and a text literal converts to either.
    """
    source_type = expression.type
    if source_type is sql_type:
        return expression
    fits = (
        source_type is Type.NULL
        or (source_type in NUMBER_TYPES and sql_type in NUMBER_TYPES)
        or (source_type in TEMPORAL_TYPES and sql_type in TEMPORAL_TYPES)
    )
    if not fits and not (is_text_literal(expression) and sql_type in TEMPORAL_TYPES):
        raise SqlError(
            "42804",
            f"{context} expects {sql_type}, but the value is {source_type}",
            location,
            f"use CAST(… AS {sql_type}) to convert it",
        )
    return cast(expression, sql_type, location)


def is_text_literal(expression: Expression) -> bool:
    """Return whether the expression is a text literal or parameter, which may stand for a date or a timestamp."""
    return expression.type is Type.TEXT and nodes.is_literal(expression)


def strict(name: str, arguments: tuple[Expression, ...], sql_type: Type, function: Callable[..., Any]) -> Operation:
    """Return a call of `function` that is NULL if, and only if, an argument is NULL."""
    return Operation(name, arguments, sql_type, any(each.nullable for each in arguments), function)


def unify_types(expressions: Sequence[Expression], location: int, context: str) -> tuple[tuple[Expression, ...], Type]:
    """Cast the expressions to their common type, and return them with that type. Raises 42804 if there is none."""
    sql_type = Type.NULL
    numeric = next((each for each in expressions if each.type is Type.NUMERIC), None)
    if numeric is not None:
        expressions = [coerce_number(each, numeric) for each in expressions]
    temporal_type = next((each.type for each in expressions if each.type in TEMPORAL_TYPES), None)
    for each in expressions:
        source_type = temporal_type if temporal_type is not None and is_text_literal(each) else each.type
        unified = common_type(sql_type, source_type)
        if unified is None:
            raise SqlError(
                "42804",
                f"incompatible types {sql_type} and {source_type} in {context}",
                location,
                "cast one of them to the other's type",
            )
        sql_type = unified
    if sql_type is Type.NULL:
        return tuple(expressions), sql_type
    return tuple(each if each.type is Type.NULL else cast(each, sql_type, location) for each in expressions), sql_type


def bind_comparison(name: str, left: Expression, right: Expression, location: int) -> Expression:
    """Bind a comparison, coercing its operands to comparable types."""
    left, right = coerce_operands(name, left, right, location)
    return Operation(name, (left, right), Type.BOOLEAN, left.nullable or right.nullable)


def coerce_operands(name: str, left: Expression, right: Expression, location: int) -> tuple[Expression, Expression]:
    """Coerce both operands to comparable types. Numbers of different types compare exactly, without a cast."""
    if left.type in NUMBER_TYPES and right.type in NUMBER_TYPES:
        return coerce_number(left, right), coerce_number(right, left)
    (left, right), sql_type = unify_types((left, right), location, name)
    return _infer_parameter_type(left, sql_type), _infer_parameter_type(right, sql_type)


def _infer_parameter_type(expression: Expression, sql_type: Type) -> Expression:
    """Give a NULL parameter the type of the value that it is compared with."""
    if isinstance(expression, nodes.Parameter) and expression.type is Type.NULL:
        return replace(expression, type=sql_type)
    return expression


def coerce_number(expression: Expression, other: Expression) -> Expression:
    """Return the expression in the type that it takes beside `other`.

    An EXACT_REAL becomes a NUMERIC or a REAL. A float parameter, or a calculation with such, becomes a NUMERIC.
    """
    if expression.type is Type.EXACT_REAL and other.type in (Type.NUMERIC, Type.REAL):
        return cast(expression, other.type, -1)
    if expression.type is not Type.REAL or other.type is not Type.NUMERIC:
        return expression
    adapts = nodes.is_literal(expression) or decimal_form(expression) is not None
    return cast(expression, Type.NUMERIC, -1) if adapts else expression


def decimal_form(expression: Expression) -> Expression | None:
    """Return the expression without floating point, or None if it depends on a REAL that is not a parameter."""
    if expression.type is not Type.REAL:
        return expression
    if isinstance(expression, nodes.Parameter) and not expression.name:
        return cast(expression, Type.EXACT_REAL, -1)
    return expression.exact if isinstance(expression, Operation) else None
