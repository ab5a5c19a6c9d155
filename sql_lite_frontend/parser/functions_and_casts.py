"""Conversion of function calls, casts, collations and comparisons with arrays from sqlglot to the AST."""

from collections.abc import Callable

from argosy.sql.base.datatypes.builtin.enums import ENUM_SPELLING, Enumeration, enum_of
from argosy.sql.base.datatypes.builtin.fractions import precision_of, value_type
from argosy.sql.base.datatypes.registry import resolve_type, type_info
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SEPARATOR, SqlError
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.functions.aggregate import AGGREGATES
from argosy.sql.parser import ast
from argosy.sql.parser.conversion import check_args, exp, location_of, unsupported
lazy from argosy.sql.parser.query.lowering import (
    INTERVAL_ARGUMENTS,
    OPERATOR_NAMES,
    check_collation,
    single_input,
    within_group,
)

_COMPARISONS = (exp.EQ, exp.NEQ, exp.LT, exp.LTE, exp.GT, exp.GTE)

Convert = Callable[[exp.Expr], ast.Expression]


def parse_column_type(parsed: exp.Expr, location: int) -> TypeInfo:
    """Convert a type name. Raises 0A000 or 42601."""
    name, sizes = parsed.meta["name"], parsed.meta["sizes"]
    if name.removesuffix("[]") == ENUM_SPELLING and len(sizes) in (1, 2):
        return type_info(Enumeration(0, SEPARATOR.join(sizes), None, location), name != ENUM_SPELLING)
    if not all(each.isascii() and each.isdigit() and len(each) < 12 for each in sizes):
        raise SqlError(
            "42601", f"the size of {name[:40]} must be an integer, as in VARCHAR(50) or NUMERIC(10, 2)", location
        )
    return resolve_type(name, list(map(int, sizes)), location)


def convert_cast(convert: Convert, parsed: exp.Expr) -> ast.Cast | ast.Call:
    """Convert `CAST(x AS type)`, `x::type` or `type 'literal'`."""
    check_args(parsed, "CAST", "this", "to")
    location, type_name = location_of(parsed), parsed.args["to"]
    target = parse_column_type(type_name, location)
    if enum_of(target):
        hint = "use TEXT, or PostgreSQL's dialect, as in argosy sql --dialect postgres"
        raise SqlError("0A000", "a cast to an enum type is not supported in this dialect", location, hint)
    kind, _, declared = value_type(target)
    cast = ast.Cast(convert(parsed.this), kind, location, type_name.meta["name"] == "BYTEA", declared)
    if (numeric := precision_of(target)) is None:
        return cast
    sizes = (ast.Constant(each, Type.INTEGER, location) for each in (numeric.digits, numeric.scale))
    return ast.Call("fit", (cast, *sizes), location)


def _is_within_group(name: str) -> bool:
    return name in AGGREGATES and AGGREGATES[name].within_group


def convert_call(convert: Convert, parsed: exp.Expr) -> ast.Call:
    """Convert a function call, with any DISTINCT and ORDER BY among its arguments."""
    check_args(parsed, "a function call", "this", "expressions")
    name, arguments, location = parsed.name.lower(), parsed.expressions, location_of(parsed)
    if (name in OPERATOR_NAMES or not name[:1].isalpha()) and "operator" not in parsed.meta:
        raise SqlError("42883", f"function {name[:60]} does not exist", location)
    if name == "position" and len(arguments) == 1 and isinstance(arguments[0], exp.In):
        check_args(arguments[0], "POSITION", "this", "field")
        if (field := arguments[0].args.get("field")) is None:
            raise SqlError("42601", "expected an expression after IN", location)
        part, text = convert(arguments[0].this), convert(field)
        return ast.Call("instr", (text, part), location)
    if name == "make_interval":
        return ast.Call(name, _named_arguments(convert, arguments, location), location)
    return _plain_call(convert, parsed, name, location)


def _plain_call(convert: Convert, parsed: exp.Expr, name: str, location: int) -> ast.Call:
    arguments = list(parsed.expressions)
    order = arguments[-1] if arguments and isinstance(arguments[-1], exp.Order) else None
    if order is not None:
        if name not in AGGREGATES or order.this is None:
            raise SqlError("42601", "ORDER BY is only allowed after the arguments of an aggregate function", location)
        arguments[-1] = order.this
    distinct = len(arguments) == 1 and isinstance(arguments[0], exp.Distinct)
    if distinct:
        check_args(arguments[0], "DISTINCT", "expressions")
        arguments = list(arguments[0].expressions)
    if _is_within_group(name) and not isinstance(parsed.parent, exp.WithinGroup):
        raise SqlError("42601", f"{name} requires WITHIN GROUP (ORDER BY …)", location)
    values = tuple(map(convert, arguments))[:: -1 if parsed.meta.get("reversed") else 1]
    return ast.Call(
        name, single_input(name, values, location, Dialect.ARGOSY), location, distinct, _order_by(convert, order)
    )


def _order_by(convert: Convert, parsed: exp.Expr | None) -> tuple[ast.OrderByItem, ...]:
    if parsed is None:
        return ()
    check_args(parsed, "ORDER BY", "this", "expressions")
    for each in parsed.expressions:
        check_args(each, "ORDER BY", "this", "desc", "nulls_first")
    return tuple(
        ast.OrderByItem(convert(each.this), bool(each.args.get("desc")), bool(each.args["nulls_first"]))
        for each in parsed.expressions
    )


def _named_arguments(convert: Convert, arguments: list[exp.Expr], location: int) -> tuple[ast.Expression, ...]:
    """Return the arguments of `make_interval`, which may be named as in `days => 3`, in positional order."""
    values: dict[str, ast.Expression] = {}
    for default_name, each in zip((*INTERVAL_ARGUMENTS, ""), arguments, strict=False):
        name, value = (each.this.name.lower(), each.expression) if isinstance(each, exp.Kwarg) else (default_name, each)
        if name not in INTERVAL_ARGUMENTS or name in values:
            raise SqlError("42883", f"make_interval takes {', '.join(INTERVAL_ARGUMENTS)}, each once", location)
        values[name] = convert(value)
    return tuple(values.get(each, ast.Constant(0, Type.INTEGER, location)) for each in INTERVAL_ARGUMENTS)


def convert_within_group(convert: Convert, parsed: exp.Expr) -> ast.Call:
    """Convert `percentile_cont(fraction) WITHIN GROUP (ORDER BY x)` to an ordered aggregate of (x, fraction)."""
    call, order = convert(parsed.this), _order_by(convert, parsed.expression)
    if not isinstance(call, ast.Call) or not _is_within_group(call.name):
        raise unsupported(parsed, "WITHIN GROUP after this function")
    return within_group(call, order)


def is_nocase(parsed: exp.Expr) -> bool:
    """Return whether the node is `x COLLATE NOCASE`."""
    return isinstance(parsed, exp.Collate) and parsed.expression.name.lower() == "nocase"


def convert_collate(convert: Convert, parsed: exp.Expr) -> ast.Expression:
    """Convert `x COLLATE name`. NOCASE folds a sort key or an operand of a comparison, and is refused elsewhere."""
    if is_nocase(parsed) and isinstance(parsed.parent, (exp.Ordered, *_COMPARISONS)):
        return ast.Call("nocase", (convert(parsed.this),), location_of(parsed))
    check_collation(parsed.expression.name, location_of(parsed))
    return convert(parsed.this)


def convert_time_zone(convert: Convert, parsed: exp.Expr) -> ast.Call:
    """Convert `x AT TIME ZONE zone`."""
    value, zone = convert(parsed.this), convert(parsed.args["zone"])
    return ast.Call("timezone", (zone, value), location_of(parsed))


def array_elements(parsed: exp.Expr) -> list[exp.Expr] | None:
    """Return the elements of `= ANY (ARRAY[…])` or `<> ALL (ARRAY[…])`, as pg_dump writes IN, or else None."""
    right = parsed.expression
    if isinstance(parsed, exp.EQ) and isinstance(right, exp.Any):
        array = right.this
    elif isinstance(parsed, exp.NEQ) and isinstance(right, exp.Anonymous) and right.name.upper() == "ALL":
        array = right.expressions[0] if len(right.expressions) == 1 else None
    else:
        return None
    while isinstance(array, exp.Paren) or (
        isinstance(array, exp.Cast) and array.to.meta["name"] in ("TEXT[]", "BPCHAR[]")
    ):
        array = array.this
    return list(array.expressions) if isinstance(array, exp.Array) else None
