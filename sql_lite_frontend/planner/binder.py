"""From written expressions to bound ones: names become fields, every part gets a type, types that do not fit are told.

Owns scopes and the typing of operators, calls and parameters. Does not own what a clause makes of its expressions
(sql_lite_frontend/planner/select.py). Read next: sql_lite_frontend/expression/compiler.py.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from difflib import get_close_matches
from typing import Any

from argosy.sql.base.errors import SUGGESTION_CUTOFF, UNSUPPORTED_HINTS, SqlError
from argosy.sql.base.types import NUMBER_TYPES, TEMPORAL_TYPES, Type, TypeInfo, common_type
from argosy.sql.base.values import ARITHMETIC, CASTS, can_cast, ilike, like, parse_bytea
from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Constant, Expression, Field, Operation
from argosy.sql.functions import date_time as times
from argosy.sql.functions import exact, scalar
from argosy.sql.functions.aggregate import AGGREGATES
from argosy.sql.parser import ast

COMPARISONS = ("=", "<>", "<", "<=", ">", ">=")
BindHook = Callable[[Any], Expression | None]


class Scope:
    """The fields that names can mean. `hidden`: of a USING, those that only a name with a table finds.

    `outside`: what a name means around this query, if anything. `results`: names that mean something only later.
    """

    def __init__(self, resolve_outer: Callable[[ast.Column], Expression | None] | None = None) -> None:
        self._resolve_outer = resolve_outer
        self.fields: list[Field] = []
        self.hidden: set[Field] = set()
        self.tables: list[str] = []
        self.output_aliases: set[str] = set()

    def add_table(self, table: str, fields: Sequence[Field]) -> None:
        """Names can mean the columns of this table, too."""
        self.tables.append(table)
        self.fields += fields

    def try_resolve(self, column: ast.Column) -> Expression | None:
        """Raises 42702."""
        found = [
            each
            for each in self.fields
            if each.name == column.name and (each.table == column.table if column.table else each not in self.hidden)
        ]
        if len(found) == 1:
            return found[0]
        if found:
            tables = " or ".join(each.table for each in found)
            raise SqlError(
                "42702", f"{column.name} of {tables}?", column.location, "write the table and a point before it"
            )
        return None if self._resolve_outer is None else self._resolve_outer(column)

    def resolve(self, column: ast.Column) -> Expression:
        """Raises 42703, 42702 or 42P01."""
        found = self.try_resolve(column)
        if found is not None:
            return found
        if column.table and column.table not in self.tables:
            raise SqlError("42P01", f"no table {column.table} in this statement", column.location)
        name = f"{column.table}.{column.name}" if column.table else column.name
        hint = "there are: " + ", ".join(dict.fromkeys(each.name for each in self.fields)) if self.fields else ""
        if column.name != column.name.lower() or not column.name.isidentifier():  # it stands in double quotes
            hint = f"a text stands in single quotes: '{column.name}'"
        for each in self.fields:
            if each.name.lower() == column.name != each.name:
                hint = f'a name with large letters stands in double quotes: "{each.name}"'
        if column.name in self.output_aliases:
            hint = "it is a name of the result: write what it stands for"
        hint = UNSUPPORTED_HINTS.get(column.name.upper(), hint)
        raise SqlError("42703", f"no column {name}", column.location, hint[:200])


class Binder:
    """Binds the expressions of one statement, for parameters of given kinds.

    `special` sees each written expression first: so a query puts aggregates and group keys in their places.
    """

    def __init__(
        self, scope: Scope, param_types: Sequence[TypeInfo], param_positions: Mapping[str, int], hook: BindHook
    ) -> None:
        self.scope = scope
        self._param_types = param_types
        self._param_positions = param_positions
        self._hook = hook

    def bind(self, node: Any) -> Expression:
        """Raises SqlError with the place."""
        found = self._hook(node)
        if found is not None:
            return found
        match node:
            case ast.Constant(value, sql_type):
                return Constant(value, sql_type)
            case ast.Column():
                return self.scope.resolve(node)
            case ast.ResolvedColumn(field):
                assert isinstance(field, Field)
                return field
            case ast.Parameter(name):
                position = self._param_positions[name] if isinstance(name, str) else name
                return nodes.Parameter(position, *self._param_types[position])
            case ast.Cast():
                return _explicit_cast(self.bind(node.argument), node)
            case ast.Star():
                raise SqlError("42601", "* stands for all columns, not for a value", node.location)
        assert isinstance(node, ast.Call), f"{node!r} is no expression"
        if node.name in AGGREGATES and (len(node.arguments) == 1 or node.name not in ("min", "max")):
            raise SqlError("42803", f"{node.name} may stand in SELECT, HAVING and ORDER BY only", node.location)
        if node.distinct:
            raise SqlError("42601", f"DISTINCT in {node.name}, which is no aggregate", node.location)
        bind = self.bind_condition if node.name in ("and", "or", "not") else self.bind
        return bind_call(node.name, tuple(bind(each) for each in node.arguments), node.location)

    def bind_condition(self, node: Any) -> Expression:
        """An expression that must be true."""
        return require_boolean(self.bind(node), node.location)


def no_hook(_: Any) -> None:
    """For expressions that no clause sees in another way."""


def require_boolean(expression: Expression, location: int) -> Expression:
    """The expression, if it is a BOOLEAN. Raises 42804."""
    if expression.type not in (Type.BOOLEAN, Type.NULL):
        raise SqlError("42804", f"a condition is BOOLEAN, this is {expression.type}", location, "compare it: x <> 0")
    return expression


def cast(expression: Expression, sql_type: Type, location: int) -> Expression:
    """CAST. Raises 42804 where there is none."""
    if expression.type is sql_type:
        return expression
    if sql_type is Type.NUMERIC and isinstance(expression, Operation) and expression.exact is not None:
        expression = expression.exact
    if not can_cast(expression.type, sql_type):
        raise SqlError("42804", f"{expression.type} cannot be made {sql_type}", location)
    if expression.type is not Type.EXACT_REAL:
        function = exact.from_number if sql_type is Type.EXACT_REAL else CASTS[sql_type]
    else:
        function = exact.CASTS[sql_type]
        # IN lists, CHECK and ON CONFLICT are not reached by constant folding. These two casts of a literal cannot fail.
        if isinstance(expression, Constant) and sql_type in (Type.NUMERIC, Type.REAL):
            return Constant(function(expression.value), sql_type)
    return _strict(f"to_{sql_type}", (expression,), sql_type, function)


def _explicit_cast(expression: Expression, node: ast.Cast) -> Expression:
    """Bind a CAST in the statement's text. A calculation that is cast to REAL stays in floating point."""
    if node.bytea and expression.type is Type.TEXT:
        return _strict("to_BYTEA", (expression,), Type.BLOB, parse_bytea)
    result = cast(expression, node.type, node.location)
    return replace(result, exact=None) if isinstance(result, Operation) else result


def to_client_type(expression: Expression) -> Expression:
    """Return the expression in the type that the client receives: EXACT_REAL becomes REAL."""
    return cast(expression, Type.REAL, -1) if expression.type is Type.EXACT_REAL else expression


def replace_with_fields(expression: Expression, fields: Mapping[Expression, Field]) -> Expression:
    """Replace each part of the expression that is already computed, such as a group key, by the field that holds it."""
    known: dict[Expression, Expression] = {
        each.exact: cast(field, Type.EXACT_REAL, -1)
        for each, field in fields.items()
        if isinstance(each, Operation) and each.exact is not None
    }
    known.update(fields)
    return nodes.substitute(expression, known.get)


def assignment_cast(expression: Expression, sql_type: Type, context: str, location: int) -> Expression:
    """The expression as a value of a column: numbers become any other number, a constant text a date."""
    source_type = expression.type
    if source_type is sql_type:
        return expression
    fits = (
        source_type is Type.NULL
        or (source_type in NUMBER_TYPES and sql_type in NUMBER_TYPES)
        or (source_type in TEMPORAL_TYPES and sql_type in TEMPORAL_TYPES)
    )
    if not fits and not (_is_text_literal(expression) and sql_type in TEMPORAL_TYPES):
        raise SqlError(
            "42804",
            f"{context} is {sql_type}, not {source_type}",
            location,
            f"CAST(… AS {sql_type}) where that is meant",
        )
    return cast(expression, sql_type, location)


def _is_text_literal(expression: Expression) -> bool:
    """A text that was written or given, here or in a query inside: it may stand for a date or a time."""
    return expression.type is Type.TEXT and nodes.is_literal(expression)


def _strict(name: str, arguments: tuple[Expression, ...], sql_type: Type, function: Callable[..., Any]) -> Operation:
    return Operation(name, arguments, sql_type, any(each.nullable for each in arguments), function)


def unify_types(expressions: Sequence[Expression], location: int, context: str) -> tuple[tuple[Expression, ...], Type]:
    """The expressions with one type that fits all. Raises 42804."""
    sql_type = Type.NULL
    numeric = next((each for each in expressions if each.type is Type.NUMERIC), None)
    if numeric is not None:
        expressions = [coerce_number(each, numeric) for each in expressions]
    times = next((each.type for each in expressions if each.type in TEMPORAL_TYPES), None)
    for each in expressions:
        source_type = times if times is not None and _is_text_literal(each) else each.type
        found = common_type(sql_type, source_type)
        if found is None:
            raise SqlError(
                "42804", f"{sql_type} and {source_type} do not fit in {context}", location, "CAST one of them"
            )
        sql_type = found
    if sql_type is Type.NULL:
        return tuple(expressions), sql_type
    return tuple(each if each.type is Type.NULL else cast(each, sql_type, location) for each in expressions), sql_type


def bind_comparison(name: str, left: Expression, right: Expression, location: int) -> Expression:
    """A comparison."""
    left, right = _coerce_operands(name, left, right, location)
    return Operation(name, (left, right), Type.BOOLEAN, left.nullable or right.nullable)


def _coerce_operands(name: str, left: Expression, right: Expression, location: int) -> tuple[Expression, Expression]:
    """Both sides with types that compare. Numbers of all types do so exactly, without a cast."""
    if left.type in NUMBER_TYPES and right.type in NUMBER_TYPES:
        return coerce_number(left, right), coerce_number(right, left)
    (left, right), sql_type = unify_types((left, right), location, name)
    return _infer_parameter_type(left, sql_type), _infer_parameter_type(right, sql_type)


def _infer_parameter_type(expression: Expression, sql_type: Type) -> Expression:
    """A parameter of which no more is known than that it is NULL has the type of what it is compared with."""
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
    adapts = nodes.is_literal(expression) or _decimal_form(expression) is not None
    return cast(expression, Type.NUMERIC, -1) if adapts else expression


def _decimal_form(expression: Expression) -> Expression | None:
    """Return the expression without floating point, or None if it depends on a REAL that is not a parameter."""
    if expression.type is not Type.REAL:
        return expression
    if isinstance(expression, nodes.Parameter) and not expression.name:
        return cast(expression, Type.EXACT_REAL, -1)
    return expression.exact if isinstance(expression, Operation) else None


def bind_call(name: str, args: tuple[Expression, ...], location: int) -> Expression:
    """Bind an operator or a function. A calculation with float parameters also gets its decimal form."""
    result = _resolve_call(name, args, location)
    if result.type is Type.REAL and isinstance(result, Operation) and any(each.type is Type.REAL for each in args):
        decimals = tuple(each for each in map(_decimal_form, args) if each is not None)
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
    for position in [position for position, each in enumerate(args) if _is_text_literal(each)]:
        signature = signature or scalar.resolve_overload(
            signatures, [*types[:position], Type.TIMESTAMP, *types[position + 1 :]]
        )
    if signature is None:
        raise _unknown_function_error(name, args, location)
    arguments = tuple(
        each if each.type is Type.NULL else cast(each, sql_type, location)
        for each, sql_type in zip(args, signature.argument_types, strict=True)
    )
    return _strict(name, arguments, signature.return_type, signature.compute)


def _unknown_function_error(name: str, args: tuple[Expression, ...], location: int) -> SqlError:
    types = ", ".join(str(each.type) for each in args)
    overloads = scalar.FUNCTIONS.get(name)
    if overloads is None:
        near = get_close_matches(name, (*scalar.FUNCTIONS, *AGGREGATES, *SPECIAL_FORMS), 1, SUGGESTION_CUTOFF)
        hint = UNSUPPORTED_HINTS.get(f"{name.upper()}()", f"{near[0]}?" if near else "\\df in argosy sql lists all")
        return SqlError("42883", f"no function {name[:60]}", location, hint)
    hint = " or ".join(f"{name}({', '.join(map(str, overload.argument_types))})" for overload in overloads)
    return SqlError("42883", f"no {name}({types})", location, f"there is {hint}"[:200])


DATE_ARITHMETIC: dict[tuple[str, Type, Type], tuple[Type, Callable[..., Any]]] = {
    ("+", Type.DATE, Type.INTEGER): (Type.DATE, times.add_days),
    ("-", Type.DATE, Type.INTEGER): (Type.DATE, times.subtract_days),
    ("-", Type.DATE, Type.DATE): (Type.INTEGER, times.days_between),
}


def _arithmetic(name: str, left: Expression, right: Expression, location: int) -> Expression:
    if name == "-" and Type.DATE in (left.type, right.type):
        left, right = (cast(each, Type.DATE, location) if _is_text_literal(each) else each for each in (left, right))
    days = DATE_ARITHMETIC.get((name, left.type, right.type))
    if days is not None:
        return _strict(name, (left, right), *days)
    left, right = coerce_number(left, right), coerce_number(right, left)
    sql_type = common_type(left.type, right.type)
    if sql_type is Type.NULL:
        return Constant(None, Type.INTEGER)
    if sql_type not in NUMBER_TYPES:
        hint = (
            "EXTRACT(EPOCH FROM …) are seconds, and INTERVAL '1 hour' can be added"
            if sql_type in TEMPORAL_TYPES
            else ""
        )
        raise SqlError(
            "42804", f"{left.type} {name} {right.type}", location, hint or "it takes numbers; || joins texts"
        )
    if sql_type is Type.REAL:
        left, right = (
            each if each.type is not Type.NUMERIC else cast(each, sql_type, location) for each in (left, right)
        )
    function = exact.ARITHMETIC[name] if sql_type is Type.EXACT_REAL else ARITHMETIC[name][sql_type]
    return _strict(name, (left, right), sql_type, function)


def _negate(args: tuple[Expression, ...], location: int) -> Expression:
    return _arithmetic("-", Constant(0, Type.INTEGER), args[0], location)


def _concat_operator(args: tuple[Expression, ...], location: int) -> Expression:
    kinds = {each.type for each in args} - {Type.NULL}
    sql_type = Type.BLOB if kinds == {Type.BLOB} else Type.TEXT
    if Type.BLOB in kinds and sql_type is Type.TEXT:
        raise SqlError("42804", "BLOB || TEXT", location, "CAST one of them")
    parts = tuple(each if each.type is Type.NULL else cast(each, sql_type, location) for each in args)
    return _strict("||", parts, sql_type, scalar.CONCAT[sql_type])


def _concat_function(args: tuple[Expression, ...], location: int) -> Expression:
    """CONCAT, which takes NULL for an empty text, where || is NULL."""
    parts = (_coalesce((cast(each, Type.TEXT, location), Constant("", Type.TEXT)), location) for each in args)
    return _strict("concat", tuple(parts), Type.TEXT, scalar.CONCAT[Type.TEXT])


def _cast_form(name: str, sql_type: Type) -> Callable[[tuple[Expression, ...], int], Expression]:
    def form(args: tuple[Expression, ...], location: int) -> Expression:
        if len(args) != 1:
            raise SqlError("42883", f"{name} takes one value", location, "x + INTERVAL '1 month'")
        return cast(args[0], sql_type, location)

    return form


def _mod(args: tuple[Expression, ...], location: int) -> Expression:
    if len(args) != 2:
        raise SqlError("42883", "MOD takes two values", location)
    return _arithmetic("%", args[0], args[1], location)


def _iif(args: tuple[Expression, ...], location: int) -> Expression:
    if len(args) != 3:
        raise SqlError("42883", "IIF takes a condition and two values", location)
    return _case(args, location)


def _like_form(name: str, function: Callable[..., bool]) -> Callable[[tuple[Expression, ...], int], Expression]:
    def form(args: tuple[Expression, ...], location: int) -> Expression:
        if any(each.type not in (Type.TEXT, Type.NULL) for each in args):
            raise SqlError("42804", "LIKE compares TEXT", location, "CAST the rest")
        return _strict(name, args, Type.BOOLEAN, function)

    return form


def _is_form(name: str) -> Callable[[tuple[Expression, ...], int], Expression]:
    def form(args: tuple[Expression, ...], location: int) -> Expression:
        if name != "is_null":
            require_boolean(args[0], location)
        return Operation(name, args, Type.BOOLEAN, False)

    return form


def _distinct_from(args: tuple[Expression, ...], location: int) -> Expression:
    left, right = args
    return Operation("distinct_from", _coerce_operands("IS DISTINCT FROM", left, right, location), Type.BOOLEAN, False)


def _in(args: tuple[Expression, ...], location: int) -> Expression:
    """A set where all are constants, else one comparison after another."""
    if len(args) == 1:
        return Constant(False, Type.BOOLEAN)
    parts = [bind_comparison("=", args[0], each, location) for each in args[1:]]
    pairs = [part.arguments for part in parts if isinstance(part, Operation)]
    if all(isinstance(right, Constant) and right.value is not None and left is pairs[0][0] for left, right in pairs):
        values = frozenset(right.value for _, right in pairs)
        shown = tuple(right for _, right in pairs)
        return Operation("in", (pairs[0][0], *shown), Type.BOOLEAN, args[0].nullable, values.__contains__)
    return Operation("or", tuple(parts), Type.BOOLEAN, any(each.nullable for each in parts))


def _case(args: tuple[Expression, ...], location: int) -> Expression:
    conditions = [require_boolean(each, location) for each in args[:-1:2]]
    values, sql_type = unify_types((*args[1::2], args[-1]), location, "CASE")
    parts = [part for pair in zip(conditions, values, strict=False) for part in pair] + [values[-1]]
    return Operation("case", tuple(parts), sql_type, any(each.nullable for each in values))


def _coalesce(args: tuple[Expression, ...], location: int) -> Expression:
    if not args:
        raise SqlError("42883", "COALESCE of nothing", location)
    parts, sql_type = unify_types(args, location, "COALESCE")
    return Operation("coalesce", parts, sql_type, all(each.nullable for each in parts))


def _nullif(args: tuple[Expression, ...], location: int) -> Expression:
    if len(args) != 2:
        raise SqlError("42883", "NULLIF takes two values", location)
    condition = bind_comparison("=", args[0], args[1], location)
    return Operation("case", (condition, Constant(None, Type.NULL), args[0]), args[0].type, True)


def _least_greatest_form(name: str) -> Callable[[tuple[Expression, ...], int], Expression]:
    """The least or greatest of several values; NULL if one of them is."""

    def form(args: tuple[Expression, ...], location: int) -> Expression:
        if len(args) < 2:
            raise SqlError("42883", f"{name} takes two values or more", location)
        parts, sql_type = unify_types(args, location, name)
        return _strict(name, parts, sql_type, min if name == "least" else max)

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
