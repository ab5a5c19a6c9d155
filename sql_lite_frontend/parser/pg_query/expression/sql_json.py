"""The translation of the standard's JSON_OBJECT, JSON_ARRAY and IS JSON to function calls."""

from argosy.sql.base.types import Type
from argosy.sql.parser import ast
from argosy.sql.parser.pg_query.expression.casts import cast
from argosy.sql.parser.pg_query.nodes import Node, Rule, call, rule, unsupported
lazy from argosy.sql.parser.pg_query.translator import Translator


def _object(translator: "Translator", fields: Node) -> ast.Expression:
    pairs = (each["JsonKeyValue"] for each in fields.get("exprs", ()))
    parts = [part for each in pairs for part in (translator.expression(each["key"]), _value(translator, each["value"]))]
    return _construct(translator, "object", parts, fields)


def _array(translator: "Translator", fields: Node) -> ast.Expression:
    parts = [_value(translator, each["JsonValueExpr"]) for each in fields.get("exprs", ())]
    return _construct(translator, "array", parts, fields)


def _value(translator: "Translator", fields: Node) -> ast.Expression:
    if fields["format"]["format_type"] != "JS_FORMAT_DEFAULT":
        raise unsupported("FORMAT JSON", translator.location(fields["format"]), "cast the value to json")
    return translator.expression(fields["raw_expr"])


def _construct(translator: "Translator", kind: str, parts: list[ast.Expression], fields: Node) -> ast.Expression:
    location = translator.location(fields)
    if parts and "absent_on_null" in fields:
        raise unsupported(f"JSON_{kind.upper()} without NULL ON NULL", location, f"use json_build_{kind}")
    if "output" not in fields:
        return call(f"json_build_{kind}", tuple(parts), location)
    target = translator.column_type(fields["output"]["typeName"])
    prefix = "jsonb" if target.type is Type.JSONB else "json"
    return cast(call(f"{prefix}_build_{kind}", tuple(parts), location), target, location)


def _is_json(translator: "Translator", fields: Node) -> ast.Expression:
    shape = ast.Constant(fields["item_type"].removeprefix("JS_TYPE_").lower(), Type.TEXT)
    return call("is_json", (translator.expression(fields["expr"]), shape), translator.location(fields))


RULES: dict[str, Rule[ast.Expression]] = {
    "JsonIsPredicate": rule(_is_json, "expr", "format", "item_type"),
    "JsonObjectConstructor": rule(_object, "exprs", "output", "absent_on_null"),
    "JsonArrayConstructor": rule(_array, "exprs", "output", "absent_on_null"),
}
