"""Casts, implicit conversions and comparisons of bound expressions."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from operator import itemgetter

from argosy.sql.base.arrays import elementwise
from argosy.sql.base.datatypes.builtin.enums import enum_of, reference_of
from argosy.sql.base.datatypes.builtin.text import Char, padded_length, with_padding
from argosy.sql.base.datatypes.definition import DataType
from argosy.sql.base.datatypes.pg_types import data_type
from argosy.sql.base.datatypes.registry import CASTS, PLAIN_TYPES, TEXT_FORM_TYPES, can_cast, to_text
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Value
from argosy.sql.base.types import JSON_TYPES, NUMBER_TYPES, TEMPORAL_TYPES, Type, TypeInfo, common_type
from argosy.sql.base.values import parse_bytea
from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Constant, Expression, Field, Operation
from argosy.sql.functions import exact
from argosy.sql.functions.accumulators import with_sort_keys
from argosy.sql.functions.date_time import to_sqlite_text, truncate_to_date
from argosy.sql.parser import ast
from argosy.sql.planner.binding.rules import rules_of
from argosy.sql.planner.binding.site import Site, UntypedParameter
lazy from argosy.sql.planner.binding.chains import with_computed_start
lazy from argosy.sql.planner.binding.formulas import with_computed_parts

# The sources of dates and times that are text in SQLite, where TEXT columns commonly hold them.
_SQLITE_TIME_SOURCES = ("now", "moment")
_READ_FROM_TEXT = (*NUMBER_TYPES, Type.BOOLEAN, Type.BLOB)  # A quoted literal can have these types, but no parameter.
_FLAG = (Type.INTEGER, Type.BOOLEAN)


def bind_parameter(position: int, types: Sequence[TypeInfo], is_lifted: bool = False) -> Expression:
    """Bind a parameter. One with a time zone is a `ZonedParameter`, which is converted to a plain `datetime`."""
    info = types[position]
    if info.type is Type.UNKNOWN:
        assert isinstance(types, list), "inferring a parameter's type needs a list to record it in"
        return UntypedParameter(position, info.type, True, inferred=types)
    parameter = nodes.Parameter(position, info.type, info.nullable, declared=info.declared, is_lifted=is_lifted)
    if reference := reference_of(info):
        raise reference.unresolved()
    if enum_of(info):  # A prepared statement does not know the present labels.
        return fit_declared(parameter, info.declared, None)
    if info.type is Type.TIMESTAMPTZ:
        return replace(strict(f"to_{info.type}", (parameter,), info.type, CASTS[info.type]), declared=info.declared)
    return parameter


def require_boolean(expression: Expression, location: int) -> Expression:
    """Return `expression`, or raise 42804 if it is not BOOLEAN."""
    if expression.type in (Type.ANY, Type.UNKNOWN):
        return cast(expression, Type.BOOLEAN, location)
    expression = adapt_literal(expression, Type.BOOLEAN) or expression
    if expression.type not in (Type.BOOLEAN, Type.NULL):
        raise SqlError(
            "42804", f"condition must be BOOLEAN, not {expression.type}", location, "use a comparison, such as x <> 0"
        )
    return expression


def cast(expression: Expression, sql_type: Type, location: int) -> Expression:
    """Cast `expression` to `sql_type`. Raises 42804 if there is no such cast."""
    if expression.type is sql_type:
        return expression
    if expression.type is Type.UNKNOWN:
        return rules_of(Dialect.POSTGRES).assign(expression, TypeInfo(sql_type), Site("a cast", location))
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
    if node.type is Type.DATE and expression.type is Type.TEXT:
        return strict("date", (expression,), Type.DATE, truncate_to_date)
    result = cast(expression, node.type, node.location)
    if node.declared:
        return fit_declared(result, node.declared, None)
    if may_hide_padding(result):
        return without_padding(result)
    if result.declared:
        return (
            strict(f"to_{node.type}", (result,), node.type, lambda value: value)
            if padded_length(result.declared)
            else result
        )
    return replace(result, exact=None) if isinstance(result, Operation) else result


def fit_declared(expression: Expression, declared: DataType | None, column: str | None) -> Expression:
    """Fit a value to a declared type, in order to store it in `column` or, if that is None, as a cast does."""
    if not declared or (expression.declared == declared and not enum_of(expression)):
        return expression
    name = f"{'to' if column is None else 'fit'}_{declared}"
    fit = data_type(TypeInfo(expression.type, True, declared)).fit(column) or (lambda same: same)
    return replace(strict(name, (expression,), expression.type, fit), declared=declared)


def unknown_as_text(expression: Expression) -> Expression:
    """Return an UNKNOWN value as TEXT. Another use of a parameter can still decide on its type."""
    if expression.type is not Type.UNKNOWN:
        return expression
    if isinstance(expression, (Constant, nodes.Parameter)):
        return replace(expression, type=Type.TEXT)
    return Operation("coalesce", (expression,), Type.TEXT, expression.nullable)


def to_client_type(expression: Expression) -> Expression:
    """Return the expression in a type that a column can have: EXACT_REAL becomes REAL, ANY and UNKNOWN become TEXT."""
    expression = unknown_as_text(expression)
    sql_type = {Type.EXACT_REAL: Type.REAL, Type.ANY: Type.TEXT}.get(expression.type)
    return expression if sql_type is None else cast(expression, sql_type, -1)


def to_inner_result(expression: Expression) -> Expression:
    """Return the expression as stored code or a later part of the statement receives it: as a column would hold it."""
    return expression if expression.type is Type.ANY else to_client_type(expression)


def may_hide_padding(value: Expression) -> bool:
    """Return whether a value may be a `PaddedText`."""
    return isinstance(value.declared, Char) and value.declared.length is None


def without_padding(value: Expression) -> Expression:
    """Return a value that `may_hide_padding` as plain text, and any other as it is."""
    if not may_hide_padding(value):
        return value
    return strict("without_padding", (value,), value.type, elementwise(str, value.type))


def to_result(expression: Expression) -> Expression:
    """Return the expression as the client receives it: CHAR(n) is padded, and ANY is a plain number or text."""
    if expression.type is Type.ANY:
        return strict("any_value", (expression,), Type.ANY, itemgetter(1))
    if (length := padded_length(expression.declared)) or may_hide_padding(expression):
        pad = elementwise((lambda text: text.ljust(length)) if length else with_padding, expression.type)
        padded = strict(f"pad_{length}", (expression,), expression.type, pad)
        return replace(padded, declared=expression.declared)
    return to_client_type(expression)


def sort_value(expression: Expression, item: ast.OrderByItem) -> Expression:
    """Return the value that an item of ORDER BY sorts by, given its bound expression."""
    return rules_of(item.dialect).in_sort_order(expression)


def ordered_input(value: Expression, keys: Sequence[Expression], items: Sequence[ast.OrderByItem]) -> Expression:
    """Return the input of an aggregate with ORDER BY. A volatile key that is part of the value is evaluated once."""
    sort_keys = map(sort_value, keys, items)
    result: Expression = Operation("ordered", (value, *sort_keys), value.type, True, with_sort_keys, strict=False)
    for slot, key in enumerate(keys, 1):
        if nodes.is_volatile(key) and key in nodes.walk(value):
            result = nodes.evaluate_once(key, partial(_with_variable, result, key), -slot)
    return result


def _with_variable(expression: Expression, part: Expression, variable: Expression) -> Expression:
    return nodes.substitute(expression, lambda each: variable if each == part else None)


def replace_with_fields(expression: Expression, fields: Mapping[Expression, Field]) -> Expression:
    """Replace each part of the expression that is already computed, such as a group key, by the field that holds it."""
    replacements: dict[Expression, Expression] = {
        each.exact: cast(field, Type.EXACT_REAL, -1)
        for each, field in fields.items()
        if isinstance(each, Operation) and each.exact is not None
    }
    replacements.update(fields)

    def computed(part: Expression) -> Expression | None:
        if (field := replacements.get(part)) is not None:
            return field
        shortened = with_computed_start(part, replacements) or with_computed_parts(part, replacements)
        return shortened and nodes.substitute(shortened, computed)

    return nodes.substitute(expression, computed)


def assignment_cast(expression: Expression, sql_type: Type, context: str, location: int) -> Expression:
    """Apply the implicit cast for storing a value in a column, or raise 42804.

    Numbers convert to each other, as do dates and timestamps. A literal takes the column's type (`adapt_literal`).
    """
    source_type = expression.type
    if source_type is sql_type:
        return expression
    if source_type is Type.UNKNOWN:
        return cast(expression, sql_type, location)
    if (adapted := adapt_literal(expression, sql_type)) is not None:
        return adapted
    if sql_type is Type.TEXT and is_sqlite_time(expression):
        return strict("sqlite_text", (expression,), Type.TEXT, to_sqlite_text)
    if sql_type in JSON_TYPES and source_type in NUMBER_TYPES:  # SQLite dumps a JSON number without quotes.
        return cast(strict("number_text", (expression,), Type.TEXT, to_text), sql_type, location)
    if not _is_assignable(expression, sql_type):
        raise SqlError(
            "42804",
            f"{context} expects {sql_type}, but the value is {source_type}",
            location,
            f"use CAST(… AS {sql_type}) to convert it",
        )
    return cast(expression, sql_type, location)


def _is_assignable(expression: Expression, sql_type: Type) -> bool:
    source_type = expression.type
    if source_type in (Type.NULL, Type.ANY) or common_type(source_type, sql_type) is not None:
        return True
    if source_type is Type.TEXT:
        is_selected_literal = isinstance(expression, Field) and expression.literal
        is_formatted_time = isinstance(expression, Operation) and expression.name == "strftime"
        return bool(sql_type.element) or _accepts_text(sql_type) or is_selected_literal or is_formatted_time
    if sql_type is Type.TIME:
        return source_type in (Type.TIMESTAMP, Type.TIMESTAMPTZ)
    return sql_type is Type.TEXT and _accepts_text(source_type)


def _accepts_text(sql_type: Type) -> bool:
    return sql_type in PLAIN_TYPES and PLAIN_TYPES[sql_type].accepts == "text"


def is_sqlite_time(expression: Expression) -> bool:
    """Return whether the value is a date or a time that SQLite would compute as text."""
    return expression.type in (*TEMPORAL_TYPES, Type.TIME) and any(
        isinstance(each, Operation) and each.name in _SQLITE_TIME_SOURCES for each in nodes.walk(expression)
    )


def can_read(text: str, sql_type: Type) -> bool:
    """Return whether text is a valid value of a type."""
    try:
        CASTS[sql_type](text)
    except SqlError:
        return False
    return True


def adapt_literal(expression: Expression, sql_type: Type) -> Expression | None:
    """Return a literal in the type that its context expects, or None if it is no such literal.

    A quoted literal can be read as any type, and 0 and 1 can be read as BOOLEAN unless they have a declared type.
    A text parameter can stand only for the types that are written in quotes, so that passing "1" for a number remains
    an error.
    """
    if sql_type in TEXT_FORM_TYPES or sql_type.element:
        return cast(expression, sql_type, -1) if is_text_literal(expression) else None
    if isinstance(expression, nodes.Parameter) and expression.is_lifted:
        source = expression.type
        adapts = sql_type in _READ_FROM_TEXT if source is Type.TEXT else (source, sql_type) == _FLAG
        return (
            strict(f"as_{sql_type}", (expression,), sql_type, partial(_adapted, source, sql_type)) if adapts else None
        )
    if not isinstance(expression, Constant) or expression.value is None:
        return None
    value = expression.value
    if expression.type is not Type.TEXT:
        is_flag = sql_type is Type.BOOLEAN and expression == Constant(value, Type.INTEGER) and value in (0, 1)
        return Constant(bool(value), sql_type) if is_flag else None
    if sql_type is Type.BLOB:
        return Constant(parse_bytea(value) if value.startswith("\\x") else value.encode(), sql_type)
    if sql_type not in _READ_FROM_TEXT:
        return None
    try:
        return Constant(CASTS[Type.NUMERIC if sql_type is Type.EXACT_REAL else sql_type](value), sql_type)
    except SqlError as error:
        if error.state == "22P02":  # The caller reports the mismatch of the types.
            return None
        raise


def _adapted(source: Type, target: Type, value: Value) -> Value:
    """Apply `adapt_literal` to the value of a lifted literal. Raises SqlError if the literal would keep its type."""
    literal = adapt_literal(Constant(value, source), target)
    if not isinstance(literal, Constant):
        raise SqlError("42804", f"the literal is {source}, and cannot be read as {target}")
    return literal.value


def adapt_literals(expressions: Sequence[Expression]) -> Sequence[Expression]:
    """Give the literals among expressions that must have one type the type of the other expressions."""
    types = dict.fromkeys(each.type for each in expressions if each.type is not Type.NULL and not is_text_literal(each))
    target = Type.BOOLEAN if Type.BOOLEAN in types else Type.NULL
    for each in types:
        target = common_type(target, each) or target
    texts = (each.value for each in expressions if isinstance(each, Constant) and each.type is Type.TEXT and each.value)
    if target is Type.DATE and any(not can_read(each, target) and can_read(each, Type.TIMESTAMP) for each in texts):
        target = Type.TIMESTAMP
    return [adapt_literal(each, target) or each for each in expressions]


def is_text_literal(expression: Expression) -> bool:
    """Return whether the expression is a text literal or parameter, which may stand for another type."""
    return expression.type is Type.TEXT and nodes.is_literal(expression)


def strict(name: str, arguments: tuple[Expression, ...], sql_type: Type, function: Callable[..., Value]) -> Operation:
    """Return a call of `function` that is NULL if, and only if, an argument is NULL."""
    return Operation(name, arguments, sql_type, any(each.nullable for each in arguments), function)


def unify_types(expressions: Sequence[Expression], location: int, context: str) -> tuple[tuple[Expression, ...], Type]:
    """Cast the expressions to their common type, and return them with that type. Raises 42804 if there is none.

    Only PostgreSQL's dialect has UNKNOWN values, so its rules apply if there is one.
    """
    if any(each.type is Type.UNKNOWN for each in expressions):
        values = rules_of(Dialect.POSTGRES).unify(expressions, Site(context, location))
        return values, values[0].type
    sql_type, expressions = Type.NULL, adapt_literals(expressions)
    numeric = next((each for each in expressions if each.type is Type.NUMERIC), None)
    if numeric is not None:
        expressions = [coerce_number(each, numeric) for each in expressions]
    for each in expressions:
        source_type = each.type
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
    if Type.UNKNOWN in (left.type, right.type):
        return rules_of(Dialect.POSTGRES).comparable(left, right, Site(name, location))
    left, right = adapt_literals((left, right))
    left, right = _meet_operand(left, right), _meet_operand(right, left)
    if left.type in NUMBER_TYPES and right.type in NUMBER_TYPES:
        return coerce_number(left, right), coerce_number(right, left)
    (left, right), sql_type = unify_types((left, right), location, name)
    return _infer_parameter_type(left, sql_type), _infer_parameter_type(right, sql_type)


def _meet_operand(operand: Expression, other: Expression) -> Expression:
    """Convert an operand to the form in which the other one is stored, so that the comparison can use an index."""
    if operand.type is Type.TEXT and padded_length(other.declared) and nodes.is_literal(operand):
        if isinstance(operand, Constant):
            return Constant(operand.value and operand.value.rstrip(" "), Type.TEXT)
        return strict("rtrim", (operand,), Type.TEXT, lambda text: text.rstrip(" "))
    if other.type is Type.TEXT and is_sqlite_time(operand):
        return strict("sqlite_text", (operand,), Type.TEXT, to_sqlite_text)
    if operand.type is Type.TIMESTAMPTZ and other.type is Type.TIMESTAMP and not nodes.referenced_fields(operand):
        return cast(operand, Type.TIMESTAMP, -1)
    return operand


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
