"""Binding of the JSON functions that take values of any type."""

from functools import partial

from argosy.sql.base.arrays import format_json
from argosy.sql.base.errors import SqlError
from argosy.sql.base.json_text import NULL
from argosy.sql.base.types import JSON_TYPES, Type
from argosy.sql.expression.nodes import Constant, Expression, Operation
from argosy.sql.functions.builtin import OVERLOADS
from argosy.sql.functions.library import json_paths, json_values
from argosy.sql.planner.binding.coercion import cast, strict, to_result
from argosy.sql.planner.binding.registry import Arguments, form
from argosy.sql.planner.binding.site import Site
lazy from argosy.sql.planner.binding.overloads import bind_overload


def _merge_documents(value: Expression) -> Expression:
    """Return an array of JSON values as one JSON value, and any other value as it is."""
    if value.type.element not in JSON_TYPES:
        return value
    return strict("array_to_json", (value,), Type.JSON, partial(format_json, write=str))


def _element(value: Expression) -> Expression:
    """Return the JSON text of a value, which is `null` for NULL."""
    value = _merge_documents(value)
    if value.type in JSON_TYPES:
        return Operation("coalesce", (value, Constant(NULL, value.type)), value.type, False)
    value = value if value.type is Type.EXACT_REAL else to_result(value)  # A decimal literal keeps its digits.
    return Operation("json_element", (value,), Type.JSON, False, json_values.from_sql, strict=False)


def _member(args: Arguments, site: Site) -> Expression:
    parts = cast(args[0], Type.TEXT, site.location), _element(args[1])
    return Operation("json_member", parts, Type.JSON, False, json_values.member, strict=False)


def _build(args: Arguments, site: Site) -> Expression:
    name, brackets = site.name, "[]" if site.name.endswith("array") else "{}"
    style = name.partition("_")[0] if "_build_" in name else "sqlite"
    if brackets == "[]":
        parts = tuple(map(_element, args))
    elif len(args) % 2:
        raise SqlError("42883", f"{name} takes pairs of a key and a value", site.location)
    else:
        parts = tuple(_member(args[each : each + 2], site) for each in range(0, len(args), 2))
    return strict(name, parts, json_values.STYLES[style][0], partial(json_values.assemble, style, brackets))


def _to_json(args: Arguments, site: Site) -> Expression:
    name, sql_type = site.name, Type.JSONB if site.name == "to_jsonb" else Type.JSON
    if len(args) != 1:
        raise SqlError("42883", f"{name} takes exactly one argument", site.location)
    if (document := _merge_documents(args[0])).type in JSON_TYPES:
        return cast(document, sql_type, site.location)
    if name == "json_quote":
        return _element(args[0])
    return cast(strict("to_json", (to_result(args[0]),), Type.JSON, json_values.from_sql), sql_type, site.location)


def _set(args: Arguments, site: Site) -> Expression:
    name, insert, replace = site.name, site.name != "json_replace", site.name != "json_insert"
    if len(args) % 2 == 0:
        raise SqlError("42883", f"{name} takes a JSON value, and then pairs of a path and a value", site.location)
    parts = tuple(
        _element(each) if i and i % 2 == 0 else cast(each, Type.TEXT, site.location) for i, each in enumerate(args)
    )
    return strict(name, parts, Type.JSON, partial(json_values.sqlite_set, insert, replace))


def _double_arrow(args: Arguments, site: Site) -> Expression:
    """Bind `->>`. It gives TEXT as in PostgreSQL, except in SQLite's uses: on TEXT, or with a `$` path."""
    document, step = args
    has_path = isinstance(step, Constant) and step.type is Type.TEXT and json_paths.is_sqlite_path(step.value)
    if has_path or document.type in (Type.TEXT, Type.ANY):
        bound = bind_overload("json_value", json_values.SQLITE_ARROW, args, site.location)
    else:
        bound = bind_overload("->>", OVERLOADS["->>"], args, site.location)
    if bound is None:
        raise SqlError("42804", f"operator ->> cannot be applied to {document.type} and {step.type}", site.location)
    return bound


FUNCTIONS = (
    form(_double_arrow, "->>"),
    form(lambda args, _: _element(args[0]), "json_element", internal=True),
    form(_member, "json_member", internal=True),
    form(_build, "json_build_array", "json_build_object", "jsonb_build_array", "jsonb_build_object"),
    form(_build, "json_array", "json_object"),
    form(_to_json, "to_json", "to_jsonb", "json_quote"),
    form(_set, "json_set", "json_insert", "json_replace"),
)
