"""The argument types and result types of PostgreSQL's aggregates.

Most are built from the aggregates of the other dialect, which ranges and sliding windows can compute. The average of
integers, for example, is a NUMERIC quotient of a sum and a count.
"""

from collections.abc import Callable
from dataclasses import replace
from functools import partial

from argosy.sql.base.datatypes.definition import Mode
from argosy.sql.base.datatypes.pg_types import named_type
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.rows import Row, Value
from argosy.sql.base.types import JSON_TYPES, NUMBER_TYPES, Type, TypeInfo
from argosy.sql.expression.nodes import Constant, Expression, Operation, is_volatile, walk
from argosy.sql.functions.accumulators import Collector
from argosy.sql.functions.aggregate import AGGREGATES, WIDE_SUM
from argosy.sql.functions.pg_library.aggregates import (
    ExactAverage,
    ExactVariance,
    for_each_fraction,
    interpolate_intervals,
    join_bytes,
    join_members,
)
from argosy.sql.functions.statistics import PERCENTILES, REGRESSIONS
from argosy.sql.planner.binding.coercion import strict, to_client_type
from argosy.sql.planner.binding.registry import Arguments
from argosy.sql.planner.binding.site import Site
from argosy.sql.planner.pg_rules.casts import bare, coerce, implicit, is_untyped, resolve_unknown, type_of
from argosy.sql.planner.pg_rules.ordering import from_sort_order, has_own_order, in_reversible_order
from argosy.sql.planner.pg_rules.resolution import bind_postgres_call, undefined_call

# Registers an aggregate and returns the field of its result. It takes the name, the input and the `TypeInfo` of the
# result, and optionally `separator` and `accumulator`, as in `plan.Aggregate`.
Register = Callable[..., Expression]
_TEXT, _BYTEA, _BOOL, _INT8, _NUMERIC, _FLOAT8 = map(named_type, ("text", "bytea", "bool", "int8", "numeric", "float8"))
FRACTIONS_PAIR = "pair with fractions"  # the input of a percentile that has an array of fractions
# Whether each is over the population, and whether it is a standard deviation.
_SPREADS = {
    **dict.fromkeys(("variance", "var_samp"), (False, False)),
    **dict.fromkeys(("stddev", "stddev_samp"), (False, True)),
    "var_pop": (True, False),
    "stddev_pop": (True, True),
}


def bind_aggregate(args: Arguments, register: Register, site: Site) -> Expression:
    """Bind an aggregate other than `count(*)`, and return the expression for its result. Raises 42883."""
    args = tuple(each if is_untyped(each) else to_client_type(each) for each in args)
    if site.name == "string_agg" and len(args) == 2:
        bound: Expression | None = _string_agg(args, register, site)
    else:
        bound = _bind_unary(args[0], register, site) if len(args) == 1 else None
    if bound is None:
        raise undefined_call(args, site)
    return bound


def _bind_unary(value: Expression, register: Register, site: Site) -> Expression | None:
    name = site.name
    if name in ("bool_and", "bool_or", "every"):
        fits = is_untyped(value) or value.type is Type.BOOLEAN
        return register(name, implicit(value, _BOOL, site), _BOOL.info) if fits else None
    value = resolve_unknown(value)
    kind = type_of(value)
    if name == "count":
        return register(name, bare(value), _INT8.info)
    if name == "any_value":
        return register("min", value, TypeInfo(value.type, True, value.declared))
    if any(isinstance(each, Operation) and each.name == FRACTIONS_PAIR for each in walk(value)):
        return _percentiles(value, register, name)
    if name == "percentile_cont" and value.type is Type.INTERVAL:
        return register(name, value, kind.info, accumulator=partial(Collector, interpolate_intervals))
    if name in ("min", "max", "mode", "percentile_disc"):
        return _bind_choice(value, register, name)
    if name.startswith("json") and (signatures := AGGREGATES[name].signatures[Dialect.POSTGRES]):
        make = partial(Collector, join_members) if name == "json_object_agg" else None
        return register(name, value, signatures[0][1].info, accumulator=make)
    if name in ("sum", "avg") and value.type in (Type.INTERVAL, Type.TIME):
        return register(name, implicit(value, named_type("interval"), site), named_type("interval").info)
    return _bind_numeric(value, register, site) if value.type in NUMBER_TYPES else None


def _bind_choice(value: Expression, register: Register, name: str) -> Expression | None:
    """Bind an aggregate that returns one of its inputs."""
    if value.type in JSON_TYPES:
        return None
    if has_own_order(value):
        return _by_own_order(value, register, name)
    kind = type_of(value)
    result = _TEXT if kind.name in ("varchar", "name", "char") and name in ("min", "max") else kind
    declared = value.declared if kind.name == "bpchar" else result.declared  # The length is needed for padding.
    return register(name, value, result.info._replace(declared=declared))


def _percentiles(value: Expression, register: Register, name: str) -> Expression | None:
    """Bind a percentile with an array of fractions."""
    if name == "percentile_disc" and not value.type.element:
        one, result = PERCENTILES[name], TypeInfo(value.type.array, True, value.declared)
    elif name == "percentile_cont" and value.type is Type.INTERVAL:
        one, result = interpolate_intervals, named_type("interval[]").info
    elif name == "percentile_cont" and value.type in NUMBER_TYPES:
        one, result = PERCENTILES[name], named_type("float8[]").info
    else:
        return None
    return register(name, value, result, accumulator=partial(Collector, partial(for_each_fraction, one)))


def _by_own_order(value: Expression, register: Register, name: str) -> Expression:
    """Bind an aggregate that picks one of its enum or inet values. The input of percentile_disc is a pair."""
    keys = in_reversible_order(value)
    if name == "percentile_disc" and isinstance(keys, Operation) and (find := keys.function) is not None:
        keys = replace(keys, function=lambda pair: (find(pair[0]), pair[1]))
    return from_sort_order(register(name, keys, TypeInfo(keys.type, True)), value)


def _bind_numeric(value: Expression, register: Register, site: Site) -> Expression | None:
    name, kind, is_float = site.name, type_of(value), value.type is Type.REAL
    if name in ("bit_and", "bit_or", "bit_xor") and value.type is Type.INTEGER:
        return register(name, value, kind.info)
    if name == "sum":
        return _sum(value, register, site)
    if name == "avg" and not is_float and is_volatile(value):  # A sum and a count would each evaluate it.
        return register("exact avg", bare(value), _NUMERIC.info, accumulator=ExactAverage)
    if name == "avg" and not is_float:
        total = implicit(_sum(value, register, site), _NUMERIC, site)
        return bind_postgres_call("/", (total, register("count", bare(value), _INT8.info)), site)
    if name in _SPREADS and not is_float:
        return register(
            f"exact {name}", bare(value), _NUMERIC.info, accumulator=partial(ExactVariance, *_SPREADS[name])
        )
    is_known = name in ("avg", *_SPREADS, *REGRESSIONS, "percentile_cont")
    return register(name, bare(value), _FLOAT8.info) if is_known else None


def _sum(value: Expression, register: Register, site: Site) -> Expression:
    kind = type_of(value)
    if kind.name == "float4":
        return coerce(register("sum", bare(value), _FLOAT8.info), kind.info, Mode.EXPLICIT, site)
    if kind is _INT8:
        return register(WIDE_SUM, bare(value), _NUMERIC.info)
    return register("sum", bare(value), (_INT8 if value.type is Type.INTEGER else kind).info)


def _pair(*both: Value) -> Row:
    return both


def _string_agg(args: Arguments, register: Register, site: Site) -> Expression | None:
    kind = _BYTEA if any(each.type is Type.BLOB for each in args) else _TEXT
    if not all(is_untyped(each) or each.type is kind.type for each in args):
        return None
    value, separator = (implicit(each, kind, replace(site, name="string_agg")) for each in args)
    if isinstance(separator, Constant) and kind is _TEXT:
        return register(site.name, value, kind.info, separator=separator.value or "")
    separator = Operation(
        "coalesce", (separator, Constant("" if kind is _TEXT else b"", value.type)), value.type, False
    )
    make = partial(Collector, join_bytes) if kind is _BYTEA else None
    return register(site.name, strict("pair", (value, separator), value.type, _pair), kind.info, accumulator=make)
