"""The translation of literals, parameters, columns, arrays and subscripts."""

import re
from decimal import Decimal, InvalidOperation
from itertools import groupby
from typing import NoReturn

from argosy.sql.base.datatypes.builtin.bits import Bit
from argosy.sql.base.datatypes.builtin.integers import INT4
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import EXPRESSION_DEPTH_MAX, PARAMETERS_MAX
from argosy.sql.base.types import Type
from argosy.sql.base.values import INTEGER_MAX, INTEGER_MIN, normalize_numeric
from argosy.sql.parser import ast
from argosy.sql.parser.pg_query.nodes import POSTGRES, Node, Rule, call, rule
from argosy.sql.parser.query.budget import expression_too_deep
lazy from argosy.sql.parser.pg_query.translator import Translator

INT4_MIN, INT4_MAX = -(1 << 31), (1 << 31) - 1
_INTEGER = re.compile(r"-?(?:[0-9]{1,19}|(?P<prefixed>0[xob][0-9a-f]{1,128}))", re.IGNORECASE)


def _constant(translator: "Translator", fields: Node) -> ast.Constant | ast.Cast:
    location = translator.location(fields)
    if "ival" in fields:
        return ast.Constant(fields["ival"].get("ival", 0), Type.INTEGER, location, INT4)
    if "sval" in fields:
        return ast.Constant(fields["sval"].get("sval", ""), Type.UNKNOWN, location)
    if "fval" in fields:
        return number(fields["fval"]["fval"], location)
    if "boolval" in fields:
        return ast.Constant(fields["boolval"].get("boolval", False), Type.BOOLEAN, location)
    if "bsval" in fields:
        return ast.Constant(Bit().read(fields["bsval"]["bsval"]), Type.TEXT, location, Bit())
    return ast.Constant(None, Type.NULL, location)


def number(text: str, location: int) -> ast.Constant | ast.Cast:
    """Return a numeric literal in the narrowest of integer, bigint and numeric. Raises 22003."""
    text = text.replace("_", "")
    if match := _INTEGER.fullmatch(text):
        value = int(text, 0 if match["prefixed"] else 10)
        if INTEGER_MIN <= value <= INTEGER_MAX:
            return ast.Constant(value, Type.INTEGER, location, INT4 if INT4_MIN <= value <= INT4_MAX else None)
        text = str(value)
    try:
        rounded = normalize_numeric(Decimal(text))
    except SqlError, InvalidOperation:
        raise SqlError("22003", f"{text[:40]} is out of range for type numeric", location) from None
    return ast.Constant(rounded, Type.NUMERIC, location)


def _parameter(translator: "Translator", fields: Node) -> ast.Parameter:
    position, location = fields.get("number", 0), translator.location(fields)
    if not 1 <= position <= PARAMETERS_MAX:
        hint = f"parameters are numbered from $1 to ${PARAMETERS_MAX}"
        raise SqlError("42P02", f"there is no parameter ${position}", location, hint)
    translator.parameter_count = max(translator.parameter_count, position)
    return ast.Parameter(position - 1, location)


def _column(translator: "Translator", fields: Node) -> ast.Column | ast.Star:
    return _reference(translator, fields["fields"], translator.location(fields))


def _reference(translator: "Translator", parts: list[Node], location: int) -> ast.Column | ast.Star:
    """Translate `[[[database.]schema.]table.]column`, in which the column may be `*`."""
    table = parts[-2]["String"]["sval"] if len(parts) > 1 else ""
    if len(parts) > 4:
        raise SqlError("42601", "improper qualified name (too many dotted names)", location)
    if len(parts) > 2:
        table = translator.qualifier(parts[-3]["String"]["sval"], table, location)
    if "A_Star" in parts[-1]:
        return ast.Star(table, location)
    return ast.Column(table, parts[-1]["String"]["sval"], location, POSTGRES)


def _array(translator: "Translator", fields: Node) -> ast.Call:
    return call("array", translator.expressions(fields.get("elements")), translator.location(fields))


def _indirection(translator: "Translator", fields: Node) -> ast.Expression:
    """Translate a chain of subscripts and fields, as in `a[i]`, `a[i:j]`, `(x).name[i].other` and `(x).*`."""
    value = translator.expression(fields["arg"])
    if len(fields["indirection"]) > EXPRESSION_DEPTH_MAX:
        raise expression_too_deep(value.location)
    for is_subscript, steps in groupby(fields["indirection"], lambda each: "A_Indices" in each):
        if is_subscript:
            value = _subscripted(translator, value, [each["A_Indices"] for each in steps])
            continue
        for each in steps:
            name = ast.Constant(each["String"]["sval"], Type.TEXT) if "String" in each else ast.Star("")
            value = call("field of", (value, name), value.location)
    return value


def _row(translator: "Translator", fields: Node) -> ast.Call:
    return call("row of", translator.expressions(fields.get("args")), translator.location(fields))


def _subscripted(translator: "Translator", value: ast.Expression, indices: list[Node]) -> ast.Call:
    if not any(each.get("is_slice") for each in indices):
        return call("subscript", (value, *translator.expressions(each["uidx"] for each in indices)), value.location)
    omitted, one = ast.Constant(True, Type.BOOLEAN), ast.Constant(1, Type.INTEGER, declared=INT4)
    limits: list[ast.Expression] = []
    for each in indices:  # Beside a slice, a plain subscript `n` means `1:n`.
        low = translator.optional(each.get("lidx")) or (omitted if each.get("is_slice") else one)
        limits += low, translator.optional(each.get("uidx")) or omitted
    return call("slice", (value, *limits), value.location)


def _default(translator: "Translator", fields: Node) -> NoReturn:
    raise SqlError("42601", "DEFAULT is not allowed in this context", translator.location(fields))


RULES: dict[str, Rule[ast.Expression]] = {
    "A_Const": rule(_constant, "ival", "sval", "fval", "boolval", "bsval", "isnull"),
    "ParamRef": rule(_parameter, "number"),
    "ColumnRef": rule(_column, "fields"),
    "A_ArrayExpr": rule(_array, "elements"),
    "A_Indirection": rule(_indirection, "arg", "indirection"),
    "RowExpr": rule(_row, "args", "row_format"),
    "SetToDefault": rule(_default),
}
