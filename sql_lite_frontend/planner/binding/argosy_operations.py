"""Binding of operators and function calls."""

import operator
from collections.abc import Callable, Sequence
from dataclasses import replace
from difflib import get_close_matches
from functools import partial

from argosy.sql.base.datatypes.builtin.integers import INT4, SMALLINT
from argosy.sql.base.datatypes.definition import DataType
from argosy.sql.base.datatypes.registry import TEXT_FORM_TYPES
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SUGGESTION_CUTOFF, UNSUPPORTED_HINTS, SqlError
from argosy.sql.base.types import NUMBER_TYPES, TEMPORAL_TYPES, Type, common_type
from argosy.sql.base.values import ilike, like
from argosy.sql.expression.nodes import Constant, Expression, Operation, evaluate_once
from argosy.sql.functions import exact, scalar
from argosy.sql.functions.arithmetic import ARITHMETIC, calculate_any
from argosy.sql.functions.builtin import OVERLOADS
from argosy.sql.functions.library import json_values, text, times
from argosy.sql.functions.registry import in_argosy
from argosy.sql.planner.binding.coercion import (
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
from argosy.sql.planner.binding.registry import Arguments, form
from argosy.sql.planner.binding.rules import rules_of
from argosy.sql.planner.binding.site import Site
lazy from argosy.node.base.version import __version__
lazy from argosy.sql.planner.binding.overloads import bind_overload

_NUMBER = tuple(in_argosy("number", "float8", "float8", float).overloads())
COMPARISONS = ("=", "<>", "<", "<=", ">", ">=")


def bind_call(name: str, args: Arguments, location: int, source: Callable[..., Expression] | None = None) -> Expression:
    """Bind an operator or a function. A calculation with float parameters also gets its decimal form.

    `source` is as in a `Site`.
    """
    site = Site(name, location, source)
    result = _resolve_call(args, site)
    if result.type is Type.REAL and isinstance(result, Operation) and any(each.type is Type.REAL for each in args):
        decimals = tuple(each for each in map(decimal_form, args) if each is not None)
        if len(decimals) == len(args) and (decimal := _resolve_call(decimals, site)).type is Type.EXACT_REAL:
            return replace(result, exact=decimal)
    return result


def _resolve_call(args: Arguments, site: Site) -> Expression:
    return rules_of(Dialect.ARGOSY).functions.bind_form(args, site) or bind_overloaded(args, site)


def bind_overloaded(args: Arguments, site: Site) -> Expression:
    """Bind the overload of `site.name` that fits best. Raises 42883 or 42804."""
    has_exact = any(each.type is Type.EXACT_REAL for each in args)
    overloads = [each for each in OVERLOADS.get(site.name, ()) if has_exact or not each.is_exact]
    bound = bind_overload(site.name, overloads, args, site.location)
    if bound is None:
        raise _unknown_function_error(site.name, args, site.location)
    return bound


def _unknown_function_error(name: str, args: tuple[Expression, ...], location: int) -> SqlError:
    types = ", ".join(str(each.type) for each in args)
    overloads = [each for each in OVERLOADS.get(name, ()) if not each.is_exact]
    if not overloads:
        known = rules_of(Dialect.ARGOSY).functions.public_names()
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
    signatures = json_values.SUBTRACT if name == "-" and left.type is Type.JSONB else OVERLOADS.get(name, [])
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


def _negate(args: Arguments, site: Site) -> Expression:
    if args[0].type is Type.INTERVAL:
        return strict("neg", args, Type.INTERVAL, times.negate)
    return _arithmetic("-", Constant(0, Type.INTEGER), args[0], site.location)


def _may_be_jsonb(value: Expression) -> bool:
    if isinstance(value, Constant) and value.type is Type.TEXT:
        return can_read(value.value, Type.JSONB)
    return value.type in (Type.JSON, Type.JSONB, Type.NULL) or is_text_literal(value)


def _concat_operator(args: Arguments, site: Site) -> Expression:
    kinds = {each.type for each in args} - {Type.NULL}
    if Type.JSONB in kinds and all(_may_be_jsonb(each) for each in args):
        operands = tuple(cast(each, Type.JSONB, site.location) for each in args)
        return strict("||", operands, Type.JSONB, json_values.concatenate)
    sql_type = Type.BLOB if kinds == {Type.BLOB} else Type.TEXT
    if Type.BLOB in kinds and sql_type is Type.TEXT:
        raise SqlError(
            "42804",
            "operator || cannot combine BLOB with another type",
            site.location,
            "cast one operand to the other's type",
        )
    parts = tuple(each if each.type is Type.NULL else cast(each, sql_type, site.location) for each in args)
    return strict("||", parts, sql_type, scalar.concat if sql_type is Type.TEXT else operator.add)


def _concat_function(args: Arguments, site: Site) -> Expression:
    """Bind CONCAT, which treats NULL as empty text, unlike `||`."""
    parts = (_coalesce((cast(each, Type.TEXT, site.location), Constant("", Type.TEXT)), site) for each in args)
    return strict("concat", tuple(parts), Type.TEXT, scalar.concat)


def _concat_ws(args: Arguments, site: Site) -> Expression:
    if not args:
        raise SqlError("42883", "concat_ws takes a separator and the values to join", site.location)
    parts = tuple(cast(each, Type.TEXT, site.location) for each in args)
    return Operation("concat_ws", parts, Type.TEXT, parts[0].nullable, text.concat_ws, strict=False)


def _printf(args: Arguments, site: Site) -> Expression:
    if not args:
        raise SqlError("42883", "printf and format take a format and the values for it", site.location)
    parts = (cast(args[0], Type.TEXT, site.location), *map(to_result, args[1:]))
    return Operation("printf", parts, Type.TEXT, parts[0].nullable, text.printf, strict=False)


def _only_argument(args: Arguments, site: Site) -> Expression:
    if len(args) != 1:
        raise SqlError("42883", f"{site.name} takes exactly one argument", site.location)
    return args[0]


def _quote(args: Arguments, site: Site) -> Expression:
    return Operation("quote", (to_result(_only_argument(args, site)),), Type.TEXT, False, text.quote, strict=False)


def _version(args: Arguments, _: Site) -> Expression | None:
    """Bind `version`, which names the release that runs the statement."""
    return None if args else Constant(f"Argosy {__version__}", Type.TEXT)


def _typeof(args: Arguments, site: Site) -> Expression:
    """Bind SQLite's `typeof`, which gives the type's name in lower case, or `null` for NULL."""
    value = _only_argument(args, site)
    if value.type is Type.ANY:
        return Operation("typeof", (value,), Type.TEXT, False, text.any_type_name, strict=False)
    names = Constant("null", Type.TEXT), Constant(str(value.type).lower(), Type.TEXT)
    return Operation("case", (Operation("is_null", (value,), Type.BOOLEAN, False), *names), Type.TEXT, False)


def _pair(args: Arguments, site: Site) -> Expression:
    """Bind the input of an aggregate of a value and a number. It is a tuple, but has the type of the value."""
    number = bind_overload("number", _NUMBER, args[1:], site.location)
    if number is None:
        raise SqlError("42804", f"this aggregate function expects a number, not {args[1].type}", site.location)
    value = cast(args[0], Type.REAL, site.location) if args[0].type in (Type.ANY, Type.EXACT_REAL) else args[0]
    return strict("pair", (value, number), value.type, lambda *both: both)


def _common_declared(values: Sequence[Expression]) -> DataType | None:
    declared = {each.declared for each in values if each.type is not Type.NULL}
    if declared == {SMALLINT, INT4}:
        return INT4
    return declared.pop() if len(declared) == 1 else None


def _mod(args: Arguments, site: Site) -> Expression:
    if len(args) != 2:
        raise SqlError("42883", "MOD takes exactly two arguments", site.location)
    return _arithmetic("%", args[0], args[1], site.location)


def _iif(args: Arguments, site: Site) -> Expression:
    if len(args) != 3:
        raise SqlError("42883", "IIF takes three arguments: a condition and two values", site.location)
    return _case(args, site)


def _like(args: Arguments, site: Site) -> Expression:
    args = tuple(cast(each, Type.TEXT, site.location) if each.type in (Type.ANY, Type.JSON) else each for each in args)
    if any(each.type not in (Type.TEXT, Type.NULL) for each in args):
        hint = "use CAST(… AS TEXT) to convert them"
        raise SqlError("42804", "the operands of LIKE must be TEXT", site.location, hint)
    return strict(site.name, args, Type.BOOLEAN, like if site.name == "like" else ilike)


def _is(args: Arguments, site: Site) -> Expression:
    if site.name != "is_null":
        args = (require_boolean(args[0], site.location),)
    return Operation(site.name, args, Type.BOOLEAN, False)


def _logic(args: Arguments, site: Site) -> Expression:
    return Operation(site.name, args, Type.BOOLEAN, any(each.nullable for each in args))


def _distinct_from(args: Arguments, site: Site) -> Expression:
    left, right = args
    return Operation(
        "distinct_from", coerce_operands("IS DISTINCT FROM", left, right, site.location), Type.BOOLEAN, False
    )


def _in(args: Arguments, site: Site) -> Expression:
    """Bind IN as a set lookup if all values are non-NULL constants, and otherwise as an OR of comparisons."""
    if len(args) == 1:
        return Constant(False, Type.BOOLEAN)
    return evaluate_once(args[0], lambda test: _in_list(test, args[1:], site.location))


def _in_list(test: Expression, items: tuple[Expression, ...], location: int) -> Expression:
    return membership([bind_comparison("=", test, each, location) for each in items])


def membership(parts: Sequence[Expression]) -> Expression:
    """Combine the equalities of an IN list."""
    pairs = [part.arguments for part in parts if isinstance(part, Operation)]
    constants = [right for left, right in pairs if isinstance(right, Constant) and left == pairs[0][0]]
    if len(constants) == len(pairs) and None not in (values := frozenset(each.value for each in constants)):
        return Operation("in", (pairs[0][0], *constants), Type.BOOLEAN, pairs[0][0].nullable, values.__contains__)
    return Operation("or", tuple(parts), Type.BOOLEAN, any(each.nullable for each in parts))


def _case(args: Arguments, site: Site) -> Expression:
    conditions = [require_boolean(each, site.location) for each in args[:-1:2]]
    values, sql_type = unify_types((*args[1::2], args[-1]), site.location, "CASE")
    parts = [part for pair in zip(conditions, values, strict=False) for part in pair] + [values[-1]]
    return Operation(
        "case", tuple(parts), sql_type, any(each.nullable for each in values), declared=_common_declared(values)
    )


def _coalesce(args: Arguments, site: Site) -> Expression:
    if not args:
        raise SqlError("42883", "COALESCE takes at least one argument", site.location)
    parts, sql_type = unify_types(args, site.location, "COALESCE")
    return Operation(
        "coalesce", parts, sql_type, all(each.nullable for each in parts), declared=_common_declared(parts)
    )


def _nullif(args: Arguments, site: Site) -> Expression:
    if len(args) != 2:
        raise SqlError("42883", "NULLIF takes exactly two arguments", site.location)

    def build(value: Expression) -> Expression:
        condition = bind_comparison("=", value, args[1], site.location)
        return Operation(
            "case", (condition, Constant(None, Type.NULL), value), value.type, True, declared=value.declared
        )

    return evaluate_once(args[0], build)


def _extreme(name: str, args: Arguments, site: Site) -> Expression:
    """Bind LEAST or GREATEST, which are NULL if any argument is NULL."""
    if len(args) < 2:
        raise SqlError("42883", f"{name} takes at least two arguments", site.location)
    parts, sql_type = unify_types(args, site.location, name)
    return strict(name, parts, sql_type, min if name == "least" else max)


FUNCTIONS = (
    form(lambda args, site: bind_comparison(site.name, args[0], args[1], site.location), *COMPARISONS),
    form(lambda args, site: _arithmetic(site.name, args[0], args[1], site.location), *ARITHMETIC),
    form(_logic, "and", "or", "not", internal=True),
    form(_negate, "neg", internal=True),
    form(_concat_operator, "||"),
    form(_like, "like", "ilike", internal=True),
    form(_is, "is_null", "is_true", "is_false", internal=True),
    form(_distinct_from, "distinct_from", internal=True),
    form(_in, "in", internal=True),
    form(_case, "case", internal=True),
    form(_pair, "pair", internal=True),
    form(_concat_function, "concat"),
    form(_concat_ws, "concat_ws"),
    form(_printf, "printf", "format"),
    form(_quote, "quote"),
    form(_typeof, "typeof"),
    form(_version, "version"),
    form(_mod, "mod"),
    form(_iif, "iif"),
    form(_coalesce, "coalesce", "ifnull"),
    form(_nullif, "nullif"),
    form(partial(_extreme, "least"), "least", "min"),
    form(partial(_extreme, "greatest"), "greatest", "max"),
)
