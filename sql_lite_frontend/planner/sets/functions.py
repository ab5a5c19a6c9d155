"""The type rules of set-returning functions."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial

from argosy.node.protocol.versions import FIRST_VERSION
from argosy.sql.base.datatypes.pg_types import PgType, named_type
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Row
from argosy.sql.base.types import Type
from argosy.sql.expression.nodes import Constant, Expression, Field
from argosy.sql.functions.arrays import sets, text
from argosy.sql.functions.json_path import functions as json_path
from argosy.sql.functions.pg_library.conversions import is_implicit
from argosy.sql.planner.arrays.operands import INT4, element_of, first_array, to_function
from argosy.sql.planner.binding.registry import Arguments, Form, SetBinder
from argosy.sql.planner.binding.site import Site
from argosy.sql.planner.pg_rules.casts import implicit, is_untyped, type_of
from argosy.sql.planner.pg_rules.resolution import bind_postgres_call, undefined_call
from argosy.sql.planner.plan import SetCall
from argosy.sql.planner.sets.select_list import misplaced

RowFunction = Callable[..., Iterable[Row]]


def _refuse(_: Arguments, site: Site) -> Expression:
    raise misplaced(site)


def set_function(bind: SetBinder, name: str, since: int = FIRST_VERSION) -> Form:
    """Return the entry of a set-returning function. The fields of a call must be nullable."""
    return Form((name,), _refuse, bind_rows=bind, since=since)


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
    name: str,
    signatures: Sequence[str],
    columns: dict[str, str],
    function: RowFunction,
    strict: bool = True,
    *,
    since: int = FIRST_VERSION,
) -> Form:
    """Return the entry of a function with fixed types. A signature and the values of `columns` are type names."""

    def bind(args: Arguments, site: Site) -> SetCall:
        fields = tuple(result_field(column, named_type(kind)) for column, kind in columns.items())
        return SetCall(name, convert_to_signature(args, signatures, site)[0], fields, function, strict)

    return set_function(bind, name, since)


def _only_array(args: Arguments, site: Site) -> Expression:
    if len(args) != 1:
        raise undefined_call(args, site)
    if is_untyped(args[0]):
        raise SqlError(
            "42725", f"function {site.name}(unknown) is not unique", site.location, "cast it to an array type"
        )
    return first_array(args, site)


def _unnest(args: Arguments, site: Site) -> SetCall:
    return SetCall(site.name, args, (element_of(_only_array(args, site)),), sets.unnest)


def _expand(args: Arguments, site: Site) -> SetCall:
    fields = result_field("x", type_of(element_of(_only_array(args, site)))), result_field("n", INT4)
    return SetCall(site.name, args, fields, sets.expand)


def _subscripts(args: Arguments, site: Site) -> SetCall:
    array, (rest, _) = first_array(args, site), convert_to_signature(args[1:], ("int4", "int4 bool"), site)
    return SetCall(site.name, (array, *rest), (result_field("", INT4),), sets.subscripts)


_NUMBER_SERIES = [f"{kind} " * count for kind in ("int4", "int8", "numeric") for count in (2, 3)]
_TIME_SERIES = ["timestamptz timestamptz interval", "timestamp timestamp interval"]


def _series(args: Arguments, site: Site) -> SetCall:
    """Bind `generate_series`. Dates become timestamptz, unless the other bound is a timestamp."""
    order = -1 if any(each.type is Type.TIMESTAMP for each in args) else 1
    args, kinds = convert_to_signature(args, _NUMBER_SERIES + _TIME_SERIES[::order], site)
    start, stop, step = (
        (*args, implicit(Constant(1, Type.INTEGER, INT4.declared), kinds[0], site)) if len(args) == 2 else args
    )
    value, increment = result_field("", kinds[0]), result_field("", kinds[-1])
    if value.type is Type.INTEGER:
        return SetCall(site.name, (start, stop, step), (value,), sets.integers)
    add, used, _ = to_function(bind_postgres_call("+", (value, increment), site), (value, increment))
    return SetCall(site.name, (start, stop, step, *used), (value,), partial(sets.series, add))


def _json_functions(kind: str) -> Iterator[Form]:
    for suffix, value in (("", kind), ("_text", "text")):
        for stem, function, key in (
            ("array_elements", sets.json_elements, {}),
            ("each", sets.json_members, {"key": "text"}),
        ):
            name = f"{kind}_{stem}{suffix}"
            yield define_set(name, (kind,), key | {"value": value}, partial(function, name, bool(suffix)))
    yield define_set(f"{kind}_object_keys", (kind,), {"": "text"}, partial(sets.json_keys, f"{kind}_object_keys"))


_TEXTS = ("text text", "text text text")


FUNCTIONS = (
    set_function(_unnest, "unnest"),
    set_function(_expand, "_pg_expandarray"),
    set_function(_subscripts, "generate_subscripts"),
    set_function(_series, "generate_series"),
    *_json_functions("json"),
    *_json_functions("jsonb"),
    define_set("jsonb_path_query", json_path.SIGNATURES, {"": "jsonb"}, json_path.query_rows),
    define_set("regexp_matches", _TEXTS, {"": "text[]"}, lambda *args: zip(text.matches(*args))),
    define_set("regexp_split_to_table", _TEXTS, {"": "text"}, lambda *args: sets.unnest(text.split_at_matches(*args))),
    define_set("string_to_table", _TEXTS, {"": "text"}, lambda *args: sets.unnest(text.split(*args)), strict=False),
)
