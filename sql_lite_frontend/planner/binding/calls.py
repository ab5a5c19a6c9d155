"""Binding of operators and function calls."""

from collections.abc import Callable, Sequence
from dataclasses import replace
from difflib import get_close_matches
from functools import partial

from argosy.sql.base.errors import SUGGESTION_CUTOFF, UNSUPPORTED_HINTS, SqlError
from argosy.sql.base.types import NUMBER_TYPES, TEMPORAL_TYPES, TEXT_FORM_TYPES, Type, common_type
from argosy.sql.base.values import ilike, like
from argosy.sql.expression.nodes import Constant, Expression, Operation, evaluate_once
from argosy.sql.functions import exact, scalar
from argosy.sql.functions.aggregate import AGGREGATES
from argosy.sql.functions.arithmetic import ARITHMETIC, calculate_any
from argosy.sql.functions.library import json_values, text, times
from argosy.sql.functions.signature import Signature
from argosy.sql.planner.binding.coercion import (
    Form,
    adapt_literals,
    bind_comparison,
    can_read,
    cast,
    coerce_number,
    coerce_operands,
    decimal_form,
    is_text_literal,
    require_boolean,
    strict,
    to_result,
    unify_types,
)
from argosy.sql.planner.binding.json_forms import JSON_FORMS
from argosy.sql.planner.binding.overloads import bind_overload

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
    signatures = scalar.FUNCTIONS.get(name, [])
    if any(each.type is Type.EXACT_REAL for each in args):
        signatures = exact.FUNCTIONS.get(name, []) + signatures
    bound = bind_overload(name, signatures, args, location)
    if bound is None:
        raise _unknown_function_error(name, args, location)
    return bound


def _unknown_function_error(name: str, args: tuple[Expression, ...], location: int) -> SqlError:
    types = ", ".join(str(each.type) for each in args)
    overloads = scalar.FUNCTIONS.get(name)
    if overloads is None:
        known = (*scalar.PUBLIC_FUNCTIONS, *AGGREGATES, *SPECIAL_FORMS)
        suggestions = get_close_matches(name, known, 1, SUGGESTION_CUTOFF)
        hint = f"did you mean {suggestions[0]}?" if suggestions else "list the functions with \\df in argosy sql"
        hint = UNSUPPORTED_HINTS.get(f"{name.upper()}()", hint)
        return SqlError("42883", f"function {name[:60]} does not exist", location, hint)
    if not name[0].isalpha():
        return SqlError("42804", f"operator {name} cannot be applied to {types.replace(',', ' and')}", location)
    hint = " or ".join(f"{name}({', '.join(map(str, overload.argument_types))})" for overload in overloads)
    return SqlError("42883", f"function {name}({types}) does not exist", location, f"use {hint}"[:200])


def _other_arithmetic(name: str, left: Expression, right: Expression, location: int) -> Expression | None:
    """Bind an operator on dates, times, intervals or JSON, or return None if there is none for these types."""
    if name == "-" and Type.DATE in (left.type, right.type):
        left, right = (cast(each, Type.DATE, location) if _may_be_date(each) else each for each in (left, right))
    elif name in ("+", "-") and Type.INTERVAL in (left.type, right.type):  # A text parameter is then a point in time.
        left, right = (
            cast(each, Type.TIMESTAMP, location) if is_text_literal(each) and not isinstance(each, Constant) else each
            for each in (left, right)
        )
    signatures = json_values.SUBTRACT if name == "-" and left.type is Type.JSONB else times.OPERATORS.get(name, [])
    return bind_overload(name, signatures, (left, right), location)


def _may_be_date(value: Expression) -> bool:
    return is_text_literal(value) and not (
        isinstance(value, Constant) and can_read(value.value, Type.INTERVAL) and not can_read(value.value, Type.DATE)
    )


def _arithmetic(name: str, left: Expression, right: Expression, location: int) -> Expression:
    if left.type in TEXT_FORM_TYPES or right.type in TEXT_FORM_TYPES:
        if (bound := _other_arithmetic(name, left, right, location)) is not None:
            return bound
    elif common_type(left.type, right.type) is Type.ANY:
        operands = cast(left, Type.ANY, location), cast(right, Type.ANY, location)
        return strict(name, operands, Type.ANY, partial(calculate_any, name))
    elif Type.TEXT in (left.type, right.type):
        left, right = adapt_literals((left, right))
    left, right = coerce_number(left, right), coerce_number(right, left)
    sql_type = common_type(left.type, right.type)
    if sql_type is Type.NULL:
        return Constant(None, Type.INTEGER)
    if sql_type not in NUMBER_TYPES:
        if {left.type, right.type} & {*TEMPORAL_TYPES, Type.TIME, Type.INTERVAL}:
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
    if args[0].type is Type.INTERVAL:
        return strict("neg", args, Type.INTERVAL, times.negate)
    return _arithmetic("-", Constant(0, Type.INTEGER), args[0], location)


def _may_be_jsonb(value: Expression) -> bool:
    if isinstance(value, Constant) and value.type is Type.TEXT:
        return can_read(value.value, Type.JSONB)
    return value.type in (Type.JSON, Type.JSONB, Type.NULL) or is_text_literal(value)


def _concat_operator(args: tuple[Expression, ...], location: int) -> Expression:
    kinds = {each.type for each in args} - {Type.NULL}
    if Type.JSONB in kinds and all(_may_be_jsonb(each) for each in args):
        operands = tuple(cast(each, Type.JSONB, location) for each in args)
        return strict("||", operands, Type.JSONB, json_values.concatenate)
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


def _concat_ws(args: tuple[Expression, ...], location: int) -> Expression:
    if not args:
        raise SqlError("42883", "concat_ws takes a separator and the values to join", location)
    parts = tuple(cast(each, Type.TEXT, location) for each in args)
    return Operation("concat_ws", parts, Type.TEXT, parts[0].nullable, text.concat_ws, strict=False)


def _printf(args: tuple[Expression, ...], location: int) -> Expression:
    if not args:
        raise SqlError("42883", "printf and format take a format and the values for it", location)
    parts = (cast(args[0], Type.TEXT, location), *map(to_result, args[1:]))
    return Operation("printf", parts, Type.TEXT, parts[0].nullable, text.printf, strict=False)


def _single_argument(name: str, bind: Callable[[Expression], Expression]) -> Form:
    def form(args: tuple[Expression, ...], location: int) -> Expression:
        if len(args) != 1:
            raise SqlError("42883", f"{name} takes exactly one argument", location)
        return bind(args[0])

    return form


def _quote(value: Expression) -> Expression:
    return Operation("quote", (to_result(value),), Type.TEXT, False, text.quote, strict=False)


def _typeof(value: Expression) -> Expression:
    """Bind SQLite's `typeof`, which gives the type's name in lower case, or `null` for NULL."""
    if value.type is Type.ANY:
        return Operation("typeof", (value,), Type.TEXT, False, text.any_type_name, strict=False)
    names = Constant("null", Type.TEXT), Constant(str(value.type).lower(), Type.TEXT)
    return Operation("case", (Operation("is_null", (value,), Type.BOOLEAN, False), *names), Type.TEXT, False)


def _pair(args: tuple[Expression, ...], location: int) -> Expression:
    """Bind the input of an aggregate of a value and a number. It is a tuple, but has the type of the value."""
    number = bind_overload("number", [Signature((Type.REAL,), Type.REAL, float)], args[1:], location)
    if number is None:
        raise SqlError("42804", f"this aggregate function expects a number, not {args[1].type}", location)
    value = cast(args[0], Type.REAL, location) if args[0].type in (Type.ANY, Type.EXACT_REAL) else args[0]
    return strict("pair", (value, number), value.type, lambda *both: both)


def _common_declared(values: Sequence[Expression]) -> str:
    declared = {each.declared for each in values if each.type is not Type.NULL}
    if declared == {"SMALLINT", "INT4"}:
        return "INT4"
    return declared.pop() if len(declared) == 1 else ""


def _mod(args: tuple[Expression, ...], location: int) -> Expression:
    if len(args) != 2:
        raise SqlError("42883", "MOD takes exactly two arguments", location)
    return _arithmetic("%", args[0], args[1], location)


def _iif(args: tuple[Expression, ...], location: int) -> Expression:
    if len(args) != 3:
        raise SqlError("42883", "IIF takes three arguments: a condition and two values", location)
    return _case(args, location)


def _like_form(name: str, function: Callable[..., bool]) -> Form:
    def form(args: tuple[Expression, ...], location: int) -> Expression:
        args = tuple(cast(each, Type.TEXT, location) if each.type in (Type.ANY, Type.JSON) else each for each in args)
        if any(each.type not in (Type.TEXT, Type.NULL) for each in args):
            raise SqlError(
                "42804", "the operands of LIKE must be TEXT", location, "use CAST(… AS TEXT) to convert them"
            )
        return strict(name, args, Type.BOOLEAN, function)

    return form


def _is_form(name: str) -> Form:
    def form(args: tuple[Expression, ...], location: int) -> Expression:
        if name != "is_null":
            args = (require_boolean(args[0], location),)
        return Operation(name, args, Type.BOOLEAN, False)

    return form


def _distinct_from(args: tuple[Expression, ...], location: int) -> Expression:
    left, right = args
    return Operation("distinct_from", coerce_operands("IS DISTINCT FROM", left, right, location), Type.BOOLEAN, False)


def _in(args: tuple[Expression, ...], location: int) -> Expression:
    """Bind IN as a set lookup if all values are non-NULL constants, and otherwise as an OR of comparisons."""
    if len(args) == 1:
        return Constant(False, Type.BOOLEAN)
    return evaluate_once(args[0], lambda test: _in_list(test, args[1:], location))


def _in_list(test: Expression, items: tuple[Expression, ...], location: int) -> Expression:
    return membership([bind_comparison("=", test, each, location) for each in items])


def membership(parts: Sequence[Expression]) -> Expression:
    """Combine the equalities of an IN list."""
    pairs = [part.arguments for part in parts if isinstance(part, Operation)]
    if all(isinstance(right, Constant) and right.value is not None and left == pairs[0][0] for left, right in pairs):
        values = frozenset(right.value for _, right in pairs)
        constants = tuple(right for _, right in pairs)
        return Operation("in", (pairs[0][0], *constants), Type.BOOLEAN, pairs[0][0].nullable, values.__contains__)
    return Operation("or", tuple(parts), Type.BOOLEAN, any(each.nullable for each in parts))


def _case(args: tuple[Expression, ...], location: int) -> Expression:
    conditions = [require_boolean(each, location) for each in args[:-1:2]]
    values, sql_type = unify_types((*args[1::2], args[-1]), location, "CASE")
    parts = [part for pair in zip(conditions, values, strict=False) for part in pair] + [values[-1]]
    return Operation(
        "case", tuple(parts), sql_type, any(each.nullable for each in values), declared=_common_declared(values)
    )


def _coalesce(args: tuple[Expression, ...], location: int) -> Expression:
    if not args:
        raise SqlError("42883", "COALESCE takes at least one argument", location)
    parts, sql_type = unify_types(args, location, "COALESCE")
    return Operation(
        "coalesce", parts, sql_type, all(each.nullable for each in parts), declared=_common_declared(parts)
    )


def _nullif(args: tuple[Expression, ...], location: int) -> Expression:
    if len(args) != 2:
        raise SqlError("42883", "NULLIF takes exactly two arguments", location)

    def build(value: Expression) -> Expression:
        condition = bind_comparison("=", value, args[1], location)
        return Operation(
            "case", (condition, Constant(None, Type.NULL), value), value.type, True, declared=value.declared
        )

    return evaluate_once(args[0], build)


def _least_greatest_form(name: str) -> Form:
    """Return the binding function for LEAST or GREATEST, which are NULL if any argument is NULL."""

    def form(args: tuple[Expression, ...], location: int) -> Expression:
        if len(args) < 2:
            raise SqlError("42883", f"{name} takes at least two arguments", location)
        parts, sql_type = unify_types(args, location, name)
        return strict(name, parts, sql_type, min if name == "least" else max)

    return form


SPECIAL_FORMS: dict[str, Form] = {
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
    "concat_ws": _concat_ws,
    "printf": _printf,
    "format": _printf,
    "quote": _single_argument("quote", _quote),
    "typeof": _single_argument("typeof", _typeof),
    "pair": _pair,
    **JSON_FORMS,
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
