"""The registry of set-returning functions, and the type rules of the built-in ones."""

from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import Any

from argosy.sql.base.errors import SqlError
from argosy.sql.base.postgres.types import PgType, named_type
from argosy.sql.base.types import Type
from argosy.sql.expression.nodes import Constant, Expression, Field
from argosy.sql.functions.arrays import sets, text
from argosy.sql.functions.postgres.conversions import is_implicit
from argosy.sql.planner.arrays.operands import INT4, element_of, first_array, to_function
from argosy.sql.planner.binding.site import postgres_rules
from argosy.sql.planner.plan import SetCall
from argosy.sql.planner.postgres.calls import bind_postgres_call, undefined_call
from argosy.sql.planner.postgres.casts import implicit, is_untyped, type_of
from argosy.sql.planner.postgres.registry import Arguments, Site, form

SetForm = Callable[[Arguments, Site], SetCall]
RowFunction = Callable[..., Iterable[tuple[Any, ...]]]
SET_FUNCTIONS: dict[str, SetForm] = {}


def find_set_function(name: str) -> SetForm | None:
    """Return the function that binds calls of a set-returning function, or None if there is no such function."""
    postgres_rules()  # Loading the rules completes the registry.
    return SET_FUNCTIONS.get(name)


def misplaced(site: Site) -> SqlError:
    """Return the error for a set-returning function outside FROM and the select list."""
    hint = "call it in FROM, where it can use the columns of the tables before it"
    return SqlError("0A000", f"set-returning function {site.name} is not allowed here", site.location, hint)


def _refuse(_: Arguments, site: Site) -> Expression:
    raise misplaced(site)


def set_function(name: str) -> Callable[[SetForm], SetForm]:
    """Register a function that binds the calls of a set-returning function. The fields of a call must be nullable."""

    def register(bind: SetForm) -> SetForm:
        SET_FUNCTIONS[name] = bind
        form(name)(_refuse)
        return bind

    return register


def result_field(name: str, kind: PgType) -> Field:
    """Return a new result column of a set-returning function."""
    return Field(name, kind.info.type, True, declared=kind.declared)


def _fits(args: Arguments, kinds: Sequence[PgType]) -> bool:
    return len(args) == len(kinds) and all(
        is_untyped(each) or is_implicit(type_of(each), kind) for each, kind in zip(args, kinds, strict=True)
    )


def convert_to_signature(args: Arguments, signatures: Iterable[str], site: Site) -> tuple[Arguments, list[PgType]]:
    """Convert arguments to the first list of type names that they fit, and return them with its types."""
    for signature in signatures:
        if _fits(args, kinds := [named_type(each) for each in signature.split()]):
            return tuple(implicit(each, kind, site) for each, kind in zip(args, kinds, strict=True)), kinds
    raise undefined_call(args, site)


def define_set(
    name: str, signatures: Sequence[str], columns: dict[str, str], function: RowFunction, strict: bool = True
) -> None:
    """Register a function with fixed types. A signature lists type names, and `columns` maps names to type names."""

    @set_function(name)
    def bind(args: Arguments, site: Site) -> SetCall:
        fields = tuple(result_field(column, named_type(kind)) for column, kind in columns.items())
        return SetCall(name, convert_to_signature(args, signatures, site)[0], fields, function, strict)


def _only_array(args: Arguments, site: Site) -> Expression:
    if len(args) != 1:
        raise undefined_call(args, site)
    if is_untyped(args[0]):
        raise SqlError(
            "42725", f"function {site.name}(unknown) is not unique", site.location, "cast it to an array type"
        )
    return first_array(args, site)


@set_function("unnest")
def _unnest(args: Arguments, site: Site) -> SetCall:
    return SetCall(site.name, args, (element_of(_only_array(args, site)),), sets.unnest)


@set_function("_pg_expandarray")
def _expand(args: Arguments, site: Site) -> SetCall:
    fields = result_field("x", type_of(element_of(_only_array(args, site)))), result_field("n", INT4)
    return SetCall(site.name, args, fields, sets.expand)


@set_function("generate_subscripts")
def _subscripts(args: Arguments, site: Site) -> SetCall:
    array, (rest, _) = first_array(args, site), convert_to_signature(args[1:], ("int4", "int4 bool"), site)
    return SetCall(site.name, (array, *rest), (result_field("", INT4),), sets.subscripts)


_NUMBER_SERIES = [f"{kind} " * count for kind in ("int4", "int8", "numeric") for count in (2, 3)]
_TIME_SERIES = ["timestamptz timestamptz interval", "timestamp timestamp interval"]


@set_function("generate_series")
def _series(args: Arguments, site: Site) -> SetCall:
    """Bind `generate_series`. Dates become timestamptz, unless the other bound is a timestamp."""
    order = -1 if any(each.type is Type.TIMESTAMP for each in args) else 1
    args, kinds = convert_to_signature(args, _NUMBER_SERIES + _TIME_SERIES[::order], site)
    start, stop, step = (*args, implicit(Constant(1, Type.INTEGER, "INT4"), kinds[0], site)) if len(args) == 2 else args
    value, increment = result_field("", kinds[0]), result_field("", kinds[-1])
    if value.type is Type.INTEGER:
        return SetCall(site.name, (start, stop, step), (value,), sets.integers)
    add, used = to_function(bind_postgres_call("+", (value, increment), site), (value, increment))
    return SetCall(site.name, (start, stop, step, *used), (value,), partial(sets.series, add))


def _define_json(kind: str) -> None:
    for suffix, value in (("", kind), ("_text", "text")):
        for stem, function, key in (
            ("array_elements", sets.json_elements, {}),
            ("each", sets.json_members, {"key": "text"}),
        ):
            name = f"{kind}_{stem}{suffix}"
            define_set(name, (kind,), key | {"value": value}, partial(function, name, bool(suffix)))
    define_set(f"{kind}_object_keys", (kind,), {"": "text"}, partial(sets.json_keys, f"{kind}_object_keys"))


_define_json("json")
_define_json("jsonb")
_TEXTS = ("text text", "text text text")
define_set("regexp_matches", _TEXTS, {"": "text[]"}, lambda *args: zip(text.matches(*args)))
define_set("regexp_split_to_table", _TEXTS, {"": "text"}, lambda *args: sets.unnest(text.split_at_matches(*args)))
define_set("string_to_table", _TEXTS, {"": "text"}, lambda *args: sets.unnest(text.split(*args)), strict=False)
