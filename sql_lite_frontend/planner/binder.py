"""The binder, which resolves the names in AST expressions, assigns types and reports type errors."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from difflib import get_close_matches
from typing import Any

from argosy.sql.base.errors import SUGGESTION_CUTOFF, UNSUPPORTED_HINTS, SqlError
from argosy.sql.base.types import NUMBER_TYPES, TEMPORAL_TYPES, Type, TypeInfo, common_type
from argosy.sql.base.values import ARITHMETIC, CASTS, can_cast, ilike, like, parse_bytea
from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Constant, Expression, Field, Operation
from argosy.sql.functions import date_time, exact, scalar
from argosy.sql.functions.aggregate import AGGREGATES
from argosy.sql.parser import ast

COMPARISONS = ("=", "<>", "<", "<=", ">", ">=")
BindHook = Callable[[Any], Expression | None]


class Scope:
    """The fields that column names can refer to.

    Fields in `hidden`, such as the right-hand columns of USING, need a qualified name. `resolve_outer` looks up names
    in the enclosing query. `output_aliases` holds the aliases of the select list, which are only used for an error
    hint.
    """

    def __init__(self, resolve_outer: Callable[[ast.Column], Expression | None] | None = None) -> None:
        self._resolve_outer = resolve_outer
        self.fields: list[Field] = []
        self.hidden: set[Field] = set()
        self.tables: list[str] = []
        self.output_aliases: set[str] = set()

    def add_table(self, table: str, fields: Sequence[Field]) -> None:
        """Add the columns of a table to the scope."""
        self.tables.append(table)
        self.fields += fields

    def try_resolve(self, column: ast.Column) -> Expression | None:
        """Resolve a column here or in an outer scope, or return None. Raises 42702 if it is ambiguous."""
        matches = [
            each
            for each in self.fields
            if each.name == column.name and (each.table == column.table if column.table else each not in self.hidden)
        ]
        if len(matches) == 1:
            return matches[0]
        if matches:
            tables = " or ".join(each.table for each in matches)
            raise SqlError(
                "42702",
                f"column {column.name} is ambiguous: it could belong to {tables}",
                column.location,
                "qualify it, as in table.column",
            )
        return None if self._resolve_outer is None else self._resolve_outer(column)

    def resolve(self, column: ast.Column) -> Expression:
        """Resolve a column. Raises 42703, 42702 or 42P01."""
        expression = self.try_resolve(column)
        if expression is not None:
            return expression
        if column.table and column.table not in self.tables:
            raise SqlError("42P01", f"{column.table} is not a table or alias in this statement", column.location)
        name = f"{column.table}.{column.name}" if column.table else column.name
        hint = (
            "available columns: " + ", ".join(dict.fromkeys(each.name for each in self.fields)) if self.fields else ""
        )
        # Such a name must have been double-quoted.
        if column.name != column.name.lower() or not column.name.isidentifier():
            hint = f"use single quotes for a string: '{column.name}'"
        for each in self.fields:
            if each.name.lower() == column.name != each.name:
                hint = f'a name with upper-case letters needs double quotes: "{each.name}"'
        if column.name in self.output_aliases:
            hint = "an output alias cannot be used here; repeat its expression instead"
        hint = UNSUPPORTED_HINTS.get(column.name.upper(), hint)
        raise SqlError("42703", f"column {name} does not exist", column.location, hint[:200])


class Binder:
    """A binder for the expressions of one statement, given the types of its parameters.

    `hook` sees each AST node first and may supply its bound form. The planner uses it for aggregates and subqueries.
    """

    def __init__(
        self, scope: Scope, param_types: Sequence[TypeInfo], param_positions: Mapping[str, int], hook: BindHook
    ) -> None:
        self.scope = scope
        self._param_types = param_types
        self._param_positions = param_positions
        self._hook = hook

    def bind(self, node: Any) -> Expression:
        """Bind an AST expression. Raises SqlError with the position in the text."""
        expression = self._hook(node)
        if expression is not None:
            return expression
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
                raise SqlError("42601", "* cannot be used as a value", node.location)
        assert isinstance(node, ast.Call), f"unknown expression node: {node!r}"
        if node.name in AGGREGATES and (len(node.arguments) == 1 or node.name not in ("min", "max")):
            raise SqlError(
                "42803",
                f"aggregate function {node.name} is only allowed in SELECT, HAVING and ORDER BY, and cannot be nested",
                node.location,
            )
        if node.distinct:
            raise SqlError(
                "42601", f"DISTINCT is not allowed in {node.name}, which is not an aggregate function", node.location
            )
        bind = self.bind_condition if node.name in ("and", "or", "not") else self.bind
        return bind_call(node.name, tuple(bind(each) for each in node.arguments), node.location)

    def bind_condition(self, node: Any) -> Expression:
        """Bind an expression that must be BOOLEAN."""
        return require_boolean(self.bind(node), node.location)


def no_hook(_: Any) -> None:
    """Leave every node to the binder."""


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
    if not fits and not (_is_text_literal(expression) and sql_type in TEMPORAL_TYPES):
        raise SqlError(
            "42804",
            f"{context} expects {sql_type}, but the value is {source_type}",
            location,
            f"use CAST(… AS {sql_type}) to convert it",
        )
    return cast(expression, sql_type, location)


def _is_text_literal(expression: Expression) -> bool:
    """Return whether the expression is a text literal or parameter, which may stand for a date or a timestamp."""
    return expression.type is Type.TEXT and nodes.is_literal(expression)


def _strict(name: str, arguments: tuple[Expression, ...], sql_type: Type, function: Callable[..., Any]) -> Operation:
    return Operation(name, arguments, sql_type, any(each.nullable for each in arguments), function)


def unify_types(expressions: Sequence[Expression], location: int, context: str) -> tuple[tuple[Expression, ...], Type]:
    """Cast the expressions to their common type, and return them with that type. Raises 42804 if there is none."""
    sql_type = Type.NULL
    numeric = next((each for each in expressions if each.type is Type.NUMERIC), None)
    if numeric is not None:
        expressions = [coerce_number(each, numeric) for each in expressions]
    temporal_type = next((each.type for each in expressions if each.type in TEMPORAL_TYPES), None)
    for each in expressions:
        source_type = temporal_type if temporal_type is not None and _is_text_literal(each) else each.type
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
    left, right = _coerce_operands(name, left, right, location)
    return Operation(name, (left, right), Type.BOOLEAN, left.nullable or right.nullable)


def _coerce_operands(name: str, left: Expression, right: Expression, location: int) -> tuple[Expression, Expression]:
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
        left, right = (cast(each, Type.DATE, location) if _is_text_literal(each) else each for each in (left, right))
    date_operator = DATE_ARITHMETIC.get((name, left.type, right.type))
    if date_operator is not None:
        return _strict(name, (left, right), *date_operator)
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
    return _strict(name, (left, right), sql_type, function)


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
    return _strict("||", parts, sql_type, scalar.CONCAT[sql_type])


def _concat_function(args: tuple[Expression, ...], location: int) -> Expression:
    """Bind CONCAT, which treats NULL as empty text, unlike `||`."""
    parts = (_coalesce((cast(each, Type.TEXT, location), Constant("", Type.TEXT)), location) for each in args)
    return _strict("concat", tuple(parts), Type.TEXT, scalar.CONCAT[Type.TEXT])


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
