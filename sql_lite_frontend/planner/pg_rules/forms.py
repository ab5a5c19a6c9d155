"""Binding of PostgreSQL's functions that take values of any type, and of those that read the clock."""

from collections.abc import Callable
from dataclasses import replace
from functools import partial

from argosy.sql.base import json_text
from argosy.sql.base.datatypes.builtin.enums import reference_of
from argosy.sql.base.datatypes.builtin.integers import INT4, OID_ALIASES
from argosy.sql.base.datatypes.builtin.text import Char
from argosy.sql.base.datatypes.definition import Mode
from argosy.sql.base.datatypes.pg_types import named_type, text_encoder
from argosy.sql.base.datatypes.registry import PLAIN_TYPES
from argosy.sql.base.datatypes.user_types import depends_on_zone
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Value
from argosy.sql.base.system.named_oid import named_oid
from argosy.sql.base.types import JSON_TYPES, TEMPORAL_TYPES, Type, TypeInfo
from argosy.sql.expression.compiler import compile_projection
from argosy.sql.expression.nodes import Constant, Expression, Field, Operation, evaluate_once
from argosy.sql.functions.library import json_values, text
from argosy.sql.functions.pg_library import documents, strings
from argosy.sql.parser import ast
from argosy.sql.parser.stored import parse_postgres_expression
from argosy.sql.planner.binding.clock import CLOCK_KEYWORDS, bind_clock, transaction_time
from argosy.sql.planner.binding.coercion import strict
from argosy.sql.planner.binding.registry import Arguments, form
from argosy.sql.planner.binding.site import Site
from argosy.sql.planner.pg_rules.aggregates import FRACTIONS_PAIR
from argosy.sql.planner.pg_rules.casts import (
    TEXT,
    coerce,
    coerce_to_declared,
    implicit,
    is_untyped,
    resolve_unknown,
    type_of,
)
from argosy.sql.planner.pg_rules.operators import padded
from argosy.sql.planner.pg_rules.ordering import in_sort_order
from argosy.sql.planner.pg_rules.resolution import bind_overloaded, bind_postgres_call, undefined_call
from argosy.sql.storage.key_encoding import encode_tuple


def _written(name: str, encoder: Callable[..., Value], result: Type, value: Expression, site: Site) -> Expression:
    """Return the text that `encoder`, given the value's type and the session's zone, writes for a value."""
    value = resolve_unknown(value)
    info, name = TypeInfo(value.type, True, value.declared), f"{name}_{value.declared or value.type}"
    if not depends_on_zone(value):
        return strict(name, (value,), result, encoder(info))
    return strict(name, (site.zone(), value), result, lambda zone, each: encoder(info, zone)(each))


def _output(value: Expression, site: Site) -> Expression:
    """Return a value in its output format, which differs from a cast to text for boolean and char(n)."""
    return padded(value) if value.type is Type.TEXT else _written("output", text_encoder, Type.TEXT, value, site)


def _is_text(value: Expression) -> bool:
    return is_untyped(value) or value.type is Type.TEXT


def _concat(args: Arguments, site: Site) -> Expression | None:
    return _with_outputs((Constant("", Type.TEXT), *args), site) if args else None


def _with_outputs(args: Arguments, site: Site) -> Expression | None:
    if len(args) < 1 + (site.name == "concat_ws") or not _is_text(args[0]):
        return None
    parts = (implicit(args[0], named_type("text"), site), *(_output(each, site) for each in args[1:]))
    compute: Callable[..., Value] = strings.format_text if site.name == "format" else text.concat_ws
    return Operation(site.name, parts, Type.TEXT, parts[0].nullable, compute, strict=False)


def _quote(args: Arguments, site: Site) -> Expression | None:
    if len(args) != 1:
        return None
    value = coerce(args[0], TEXT, Mode.EXPLICIT, site)
    if site.name == "quote_literal":
        return strict(site.name, (value,), Type.TEXT, strings.quote_literal)
    return Operation(site.name, (value,), Type.TEXT, False, strings.quote_nullable, strict=False)


def _octet_length(args: Arguments, site: Site) -> Expression | None:
    return bind_overloaded((padded(args[0]),), site) if len(args) == 1 and isinstance(args[0].declared, Char) else None


def _typed_strip(args: Arguments, site: Site) -> None:
    """Leave `strip` of an untyped value to the stored functions, among which that is a common name for one on text."""
    if any(map(is_untyped, args)):
        raise undefined_call(args, site)


def _count_nulls(args: Arguments, site: Site) -> Expression | None:
    def count(*values: Value) -> int:
        return sum((each is None) is (site.name == "num_nulls") for each in values)

    values = tuple(map(resolve_unknown, args))
    return Operation(site.name, values, Type.INTEGER, False, count, strict=False, declared=INT4) if args else None


def _pg_typeof(args: Arguments, site: Site) -> Expression | None:
    if len(args) != 1:
        return None
    name = named_oid(type_of(args[0]).oid, type_of(args[0]).sql_name)
    # The argument stays in the expression, where an ungrouped column must be noticed.
    arguments = (Constant(name.name, Type.TEXT), resolve_unknown(args[0]))
    return Operation(
        site.name, arguments, Type.INTEGER, False, lambda *_: name, strict=False, declared=OID_ALIASES["regtype"]
    )


def _pair(args: Arguments, site: Site) -> Expression:
    """Bind the input of an aggregate of a value and a number. A percentile can also take an array of numbers."""
    name, kind = (FRACTIONS_PAIR, "float8[]") if args[1].type.element else ("pair", "float8")
    value, number = resolve_unknown(args[0]), implicit(args[1], named_type(kind), site)
    return replace(strict(name, (value, number), value.type, lambda *both: both), declared=value.declared)


def _row_key(args: Arguments, _: Site) -> Expression:
    """Bind the row in `count(DISTINCT (a, b))`, as bytes that are equal for equal rows."""
    values = tuple(in_sort_order(resolve_unknown(each)) for each in args)
    return Operation("row_key", values, Type.BLOB, False, _encode_row, strict=False)


def _encode_row(*values: Value) -> bytes:
    return encode_tuple(values)


def _input_is_valid(args: Arguments, site: Site) -> Expression | None:
    if len(args) != 2 or not all(map(_is_text, args)):
        return None
    if not isinstance(args[1], Constant) or args[1].value is None:
        raise SqlError("0A000", "pg_input_is_valid needs its type as a literal", site.location)
    cast = parse_postgres_expression(f"NULL::{args[1].value}")
    if not isinstance(cast, ast.Cast) or not isinstance(cast.argument, ast.Constant):
        raise SqlError("42601", f'invalid type name "{args[1].value[:80]}"', site.location)
    if reference_of(cast):
        raise SqlError("0A000", "pg_input_is_valid supports only built-in types", site.location)
    field = Field("text", Type.UNKNOWN, False)
    read = compile_projection((coerce_to_declared(field, cast, Mode.ASSIGNMENT, Site(site.name)),), (field,))

    def is_valid(value: str, _: str) -> bool:
        try:
            return bool(read([(value,)], ()))
        except SqlError:
            return False

    values = tuple(implicit(each, named_type("text"), site) for each in args)
    return strict(site.name, values, Type.BOOLEAN, is_valid)


# -- JSON ----------------------------------------------------------------------------------------------------------


def _to_json(value: Expression, site: Site) -> Expression:
    return _written("json", documents.json_encoder, Type.JSON, value, site)


def _element(value: Expression, site: Site) -> Expression:
    return Operation("coalesce", (_to_json(value, site), Constant(json_text.NULL, Type.JSON)), Type.JSON, False)


def _json_element(args: Arguments, site: Site) -> Expression:
    """Bind the input of a JSON aggregate. NULL becomes empty text, so that DISTINCT can tell it from JSON's null."""
    return Operation("coalesce", (_to_json(args[0], site), Constant("", Type.JSON)), Type.JSON, False)


def _member(args: Arguments, site: Site) -> Expression:
    if args[0].type in JSON_TYPES or args[0].type.element:
        raise SqlError("22023", "key value must be scalar, not array, composite, or json", site.location)
    key = padded(args[0]) if isinstance(args[0].declared, Char) else args[0]
    parts = coerce(key, TEXT, Mode.EXPLICIT, site), _element(args[1], site)
    return Operation("json_member", parts, Type.JSON, False, documents.member, strict=False)


def _convert_to_json(args: Arguments, site: Site) -> Expression | None:
    if len(args) != 1 or (site.name == "array_to_json" and not args[0].type.element):
        return None
    target = TypeInfo(Type.JSONB if site.name == "to_jsonb" else Type.JSON)
    return coerce(_to_json(args[0], site), target, Mode.EXPLICIT, site)


def _build(args: Arguments, site: Site) -> Expression:
    style, _, shape = site.name.split("_")
    if shape == "array":
        brackets, parts = "[]", [_element(each, site) for each in args]
    elif len(args) % 2:
        raise SqlError("22023", "argument list must have even number of elements", site.location)
    else:
        pairs = (_member(args[each : each + 2], site) for each in range(0, len(args), 2))
        brackets, parts = "{}", [each for each in pairs if each is not None]
    compute = partial(json_values.assemble, style, brackets)
    return strict(site.name, tuple(parts), json_values.STYLES[style][0], compute)


# -- time ----------------------------------------------------------------------------------------------------------


def _now(args: Arguments, site: Site) -> Expression | None:
    return None if args else bind_clock(args, site)


def _clock_keyword(args: Arguments, site: Site) -> Expression | None:
    kind, declared = CLOCK_KEYWORDS[site.name], None
    if args:
        if kind is Type.DATE or not isinstance(args[0], Constant) or args[0].type is not Type.INTEGER:
            return None
        declared = PLAIN_TYPES[kind].with_modifiers((max(0, args[0].value),), site.location)
    return coerce(transaction_time(site.environment), TypeInfo(kind, True, declared), Mode.EXPLICIT, site)


def _age(args: Arguments, site: Site) -> Expression | None:
    if len(args) != 1 or args[0].type not in TEMPORAL_TYPES:
        return None
    return bind_overloaded((bind_postgres_call("current_date", (), site), args[0]), site)


def _overlaps(args: Arguments, site: Site) -> Expression | None:
    """Bind OVERLAPS, in which an interval can stand for the end of a period."""
    if len(args) != 4:
        return None

    def end_of(start: Expression, end: Expression) -> Expression:
        return bind_postgres_call("+", (start, end), site) if end.type is Type.INTERVAL else end

    def build(first: Expression, second: Expression) -> Expression:
        ends = first, end_of(first, args[1]), second, end_of(second, args[3])
        if (bound := bind_overloaded(ends, site)) is None:
            raise undefined_call(args, site)
        return bound

    return evaluate_once(args[0], lambda first: evaluate_once(args[2], partial(build, first)), -1)


FUNCTIONS = (
    form(_concat, "concat"),
    form(_with_outputs, "concat_ws", "format"),
    form(_quote, "quote_literal", "quote_nullable"),
    form(_typed_strip, "strip"),
    form(_octet_length, "octet_length"),
    form(_count_nulls, "num_nulls", "num_nonnulls"),
    form(_pg_typeof, "pg_typeof"),
    form(_pair, "pair"),
    form(_row_key, "row_key"),
    form(_input_is_valid, "pg_input_is_valid"),
    form(_json_element, "json_element"),
    form(_member, "json_member"),
    form(_convert_to_json, "to_json", "to_jsonb", "array_to_json"),
    form(_build, "json_build_array", "jsonb_build_array", "json_build_object", "jsonb_build_object"),
    form(_now, "now", "transaction_timestamp", "statement_timestamp"),
    form(_now, "clock_timestamp", volatile=True),
    form(_clock_keyword, *CLOCK_KEYWORDS),
    form(_age, "age"),
    form(_overlaps, "overlaps"),
)
