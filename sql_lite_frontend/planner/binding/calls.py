"""Binding of operators and function calls."""

from collections.abc import Callable
from dataclasses import replace
from difflib import get_close_matches
from typing import Any

from argosy.sql.base.errors import SUGGESTION_CUTOFF, UNSUPPORTED_HINTS, SqlError
from argosy.sql.base.types import NUMBER_TYPES, TEMPORAL_TYPES, Type, common_type
from argosy.sql.base.values import ARITHMETIC, ilike, like
from argosy.sql.expression.nodes import Constant, Expression, Operation
from argosy.sql.functions import date_time, exact, scalar
from argosy.sql.functions.aggregate import AGGREGATES
from argosy.sql.planner.binding.coercion import (
    bind_comparison,
    cast,
    coerce_number,
    coerce_operands,
    decimal_form,
    is_text_literal,
    require_boolean,
    strict,
    unify_types,
)

COMPARISONS = ("=", "<>", "<", "<=", ">", ">=")


def bind_call(name: str, args: tuple[Expression, ...], location: int) -> Expression:
    """Bind an operator or a function. A calculation with float parameters also gets its decimal form."""
    result = _resolve_call(name, args, location)
    if result.type is Type.REAL and isinstance(result, Operation) and any(each.type is Type.REAL for each in args):
        decimals = tuple(each for each in map(decimal_form, args) if each is not None)
        if len(decimals) == len(args) and (decimal := _resolve_call(name, decimals, location)).type is Type.EXACT_REAL:
            return replace(result, exact=decimal)
    return result


def _resolve_call(name: str, args: tuple[Expression, ...], location: int) -> Expression:
    if name in COMPARISONS:
        return bind_comparison(name, args[0], args[1], location)
    if name in ARITHMETIC:
        return _arithmetic(name, args[0], args[1], location)
    if name in ("and", "or", "not"):
        return Operation(name, args, Type.BOOLEAN, any(each.nullable for each in args))
    form = SPECIAL_FORMS.get(name)
    if form is not None:
        return form(args, location)
    types = [each.type for each in args]
    signatures = scalar.FUNCTIONS.get(name, [])
    if Type.EXACT_REAL in types:
        signatures = exact.FUNCTIONS.get(name, []) + signatures
    signature = scalar.resolve_overload(signatures, types)
    for position in [position for position, each in enumerate(args) if is_text_literal(each)]:
        signature = signature or scalar.resolve_overload(
            signatures, [*types[:position], Type.TIMESTAMP, *types[position + 1 :]]
        )
    if signature is None:
        raise _unknown_function_error(name, args, location)
    arguments = tuple(
        each if each.type is Type.NULL else cast(each, sql_type, location)
        for each, sql_type in zip(args, signature.argument_types, strict=True)
    )
    return strict(name, arguments, signature.return_type, signature.compute)


def _unknown_function_error(name: str, args: tuple[Expression, ...], location: int) -> SqlError:
    types = ", ".join(str(each.type) for each in args)
    overloads = scalar.FUNCTIONS.get(name)
    if overloads is None:
        known = (*scalar.PUBLIC_FUNCTIONS, *AGGREGATES, *SPECIAL_FORMS)
        suggestions = get_close_matches(name, known, 1, SUGGESTION_CUTOFF)
        hint = f"did you mean {suggestions[0]}?" if suggestions else "list the functions with \\df in argosy sql"
        hint = UNSUPPORTED_HINTS.get(f"{name.upper()}()", hint)
        return SqlError("42883", f"function {name[:60]} does not exist", location, hint)
    hint = " or ".join(f"{name}({', '.join(map(str, overload.argument_types))})" for overload in overloads)
    return SqlError("42883", f"function {name}({types}) does not exist", location, f"use {hint}"[:200])


DATE_ARITHMETIC: dict[tuple[str, Type, Type], tuple[Type, Callable[..., Any]]] = {
    ("+", Type.DATE, Type.INTEGER): (Type.DATE, date_time.add_days),
    ("-", Type.DATE, Type.INTEGER): (Type.DATE, date_time.subtract_days),
    ("-", Type.DATE, Type.DATE): (Type.INTEGER, date_time.days_between),
}


def _arithmetic(name: str, left: Expression, right: Expression, location: int) -> Expression:
    if name == "-" and Type.DATE in (left.type, right.type):
        left, right = (cast(each, Type.DATE, location) if is_text_literal(each) else each for each in (left, right))
    date_operator = DATE_ARITHMETIC.get((name, left.type, right.type))
    if date_operator is not None:
        return strict(name, (left, right), *date_operator)
    left, right = coerce_number(left, right), coerce_number(right, left)
    sql_type = common_type(left.type, right.type)
    if sql_type is Type.NULL:
        return Constant(None, Type.INTEGER)
    if sql_type not in NUMBER_TYPES:
        if sql_type in TEMPORAL_TYPES:
            hint = "add an interval such as INTERVAL '1 hour', or use EXTRACT(EPOCH FROM …) to get seconds"
        else:
            hint = "arithmetic requires numbers; use || to concatenate text"
        raise SqlError("42804", f"operator {name} cannot be applied to {left.type} and {right.type}", location, hint)
    if sql_type is Type.REAL:
        left, right = (
            each if each.type is not Type.NUMERIC else cast(each, sql_type, location) for each in (left, right)
        )
    function = exact.ARITHMETIC[name] if sql_type is Type.EXACT_REAL else ARITHMETIC[name][sql_type]
    return strict(name, (left, right), sql_type, function)


def _negate(args: tuple[Expression, ...], location: int) -> Expression:
    return _arithmetic("-", Constant(0, Type.INTEGER), args[0], location)


def _concat_operator(args: tuple[Expression, ...], location: int) -> Expression:
    kinds = {each.type for each in args} - {Type.NULL}
    sql_type = Type.BLOB if kinds == {Type.BLOB} else Type.TEXT
    if Type.BLOB in kinds and sql_type is Type.TEXT:
        raise SqlError(
            "42804",
            "operator || cannot combine BLOB with another type",
            location,
            "cast one operand to the other's type",
        )
    parts = tuple(each if each.type is Type.NULL else cast(each, sql_type, location) for each in args)
    return strict("||", parts, sql_type, scalar.CONCAT[sql_type])


def _concat_function(args: tuple[Expression, ...], location: int) -> Expression:
    """Bind CONCAT, which treats NULL as empty text, unlike `||`."""
    parts = (_coalesce((cast(each, Type.TEXT, location), Constant("", Type.TEXT)), location) for each in args)
    return strict("concat", tuple(parts), Type.TEXT, scalar.CONCAT[Type.TEXT])


def _cast_form(name: str, sql_type: Type) -> Callable[[tuple[Expression, ...], int], Expression]:
    def form(args: tuple[Expression, ...], location: int) -> Expression:
        if len(args) != 1:
            raise SqlError(
                "42883", f"{name} takes exactly one argument", location, "to shift a date, write x + INTERVAL '1 month'"
            )
        return cast(args[0], sql_type, location)

    return form


def _mod(args: tuple[Expression, ...], location: int) -> Expression:
    if len(args) != 2:
        raise SqlError("42883", "MOD takes exactly two arguments", location)
    return _arithmetic("%", args[0], args[1], location)


def _iif(args: tuple[Expression, ...], location: int) -> Expression:
    if len(args) != 3:
        raise SqlError("42883", "IIF takes three arguments: a condition and two values", location)
    return _case(args, location)


def _like_form(name: str, function: Callable[..., bool]) -> Callable[[tuple[Expression, ...], int], Expression]:
    def form(args: tuple[Expression, ...], location: int) -> Expression:
        if any(each.type not in (Type.TEXT, Type.NULL) for each in args):
            raise SqlError(
                "42804", "the operands of LIKE must be TEXT", location, "use CAST(… AS TEXT) to convert them"
            )
        return strict(name, args, Type.BOOLEAN, function)

    return form


def _is_form(name: str) -> Callable[[tuple[Expression, ...], int], Expression]:
    def form(args: tuple[Expression, ...], location: int) -> Expression:
        if name != "is_null":
            require_boolean(args[0], location)
        return Operation(name, args, Type.BOOLEAN, False)

    return form


def _distinct_from(args: tuple[Expression, ...], location: int) -> Expression:
    left, right = args
    return Operation("distinct_from", coerce_operands("IS DISTINCT FROM", left, right, location), Type.BOOLEAN, False)


def _in(args: tuple[Expression, ...], location: int) -> Expression:
    """Bind IN as a set lookup if all values are non-NULL constants, and otherwise as an OR of comparisons."""
    if len(args) == 1:
        return Constant(False, Type.BOOLEAN)
    parts = [bind_comparison("=", args[0], each, location) for each in args[1:]]
    pairs = [part.arguments for part in parts if isinstance(part, Operation)]
    if all(isinstance(right, Constant) and right.value is not None and left is pairs[0][0] for left, right in pairs):
        values = frozenset(right.value for _, right in pairs)
        constants = tuple(right for _, right in pairs)
        return Operation("in", (pairs[0][0], *constants), Type.BOOLEAN, args[0].nullable, values.__contains__)
    return Operation("or", tuple(parts), Type.BOOLEAN, any(each.nullable for each in parts))


def _case(args: tuple[Expression, ...], location: int) -> Expression:
    conditions = [require_boolean(each, location) for each in args[:-1:2]]
    values, sql_type = unify_types((*args[1::2], args[-1]), location, "CASE")
    parts = [part for pair in zip(conditions, values, strict=False) for part in pair] + [values[-1]]
    return Operation("case", tuple(parts), sql_type, any(each.nullable for each in values))


def _coalesce(args: tuple[Expression, ...], location: int) -> Expression:
    if not args:
        raise SqlError("42883", "COALESCE takes at least one argument", location)
    parts, sql_type = unify_types(args, location, "COALESCE")
    return Operation("coalesce", parts, sql_type, all(each.nullable for each in parts))


def _nullif(args: tuple[Expression, ...], location: int) -> Expression:
    if len(args) != 2:
        raise SqlError("42883", "NULLIF takes exactly two arguments", location)
    condition = bind_comparison("=", args[0], args[1], location)
    return Operation("case", (condition, Constant(None, Type.NULL), args[0]), args[0].type, True)


def _least_greatest_form(name: str) -> Callable[[tuple[Expression, ...], int], Expression]:
    """Return the binding function for LEAST or GREATEST, which are NULL if any argument is NULL."""

    def form(args: tuple[Expression, ...], location: int) -> Expression:
        if len(args) < 2:
            raise SqlError("42883", f"{name} takes at least two arguments", location)
        parts, sql_type = unify_types(args, location, name)
        return strict(name, parts, sql_type, min if name == "least" else max)

    return form


SPECIAL_FORMS: dict[str, Callable[[tuple[Expression, ...], int], Expression]] = {
    "neg": _negate,
    "||": _concat_operator,
    "like": _like_form("like", like),
    "ilike": _like_form("ilike", ilike),
    "is_null": _is_form("is_null"),
    "is_true": _is_form("is_true"),
    "is_false": _is_form("is_false"),
    "distinct_from": _distinct_from,
    "in": _in,
    "case": _case,
    "concat": _concat_function,
    "date": _cast_form("DATE", Type.DATE),
    "datetime": _cast_form("DATETIME", Type.TIMESTAMP),
    "mod": _mod,
    "iif": _iif,
    "coalesce": _coalesce,
    "ifnull": _coalesce,
    "nullif": _nullif,
    "least": _least_greatest_form("least"),
    "greatest": _least_greatest_form("greatest"),
    "min": _least_greatest_form("least"),
    "max": _least_greatest_form("greatest"),
}
