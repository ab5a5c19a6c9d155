"""Binding of array constructors, subscripts, operators and functions."""

from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from typing import NamedTuple

from argosy.sql.base.arrays import Array, stack
from argosy.sql.base.datatypes.builtin.arrays import element_declared
from argosy.sql.base.datatypes.definition import Mode
from argosy.sql.base.datatypes.pg_types import named_type, scalar_type
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Value
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.expression.nodes import Constant, Expression, Operation
from argosy.sql.functions.arrays import elements, shapes, text
from argosy.sql.functions.pg_library.documents import assign_member
from argosy.sql.functions.registry import in_postgres
from argosy.sql.planner.arrays.operands import (
    INT4,
    computed_once,
    convert_arguments,
    element_of,
    first_array,
    map_elements,
)
from argosy.sql.planner.binding.coercion import strict, to_result
from argosy.sql.planner.binding.registry import Arguments, form
from argosy.sql.planner.binding.site import Site
from argosy.sql.planner.pg_rules.casts import (
    TEXT,
    coerce,
    coerce_to_declared,
    ignoring_padding,
    implicit,
    is_untyped,
    type_of,
    unify,
)
from argosy.sql.planner.pg_rules.ordering import equality_key
from argosy.sql.planner.pg_rules.resolution import bind_postgres_call
from argosy.sql.planner.routines.variables import assigned


class Polymorphic(NamedTuple):
    """A function of arrays of any type. `roles` lists its forms as in `convert_arguments`.

    `result` is a type name, or empty for the type of the array.
    """

    roles: tuple[str, ...]
    result: str
    compute: Callable[..., Value]
    strict: bool = True
    compares: bool = False  # `compute` takes the normalizer of the elements.


POLYMORPHIC = {
    "array_length": Polymorphic(("ai",), "int4", shapes.length),
    "array_lower": Polymorphic(("ai",), "int4", shapes.lower),
    "array_upper": Polymorphic(("ai",), "int4", shapes.upper),
    "array_ndims": Polymorphic(("a",), "int4", shapes.dimensions),
    "array_dims": Polymorphic(("a",), "text", shapes.bounds),
    "cardinality": Polymorphic(("a",), "int4", shapes.cardinality),
    "trim_array": Polymorphic(("ai",), "", shapes.trim),
    "array_append": Polymorphic(("ae",), "", shapes.append, strict=False),
    "array_prepend": Polymorphic(("ea",), "", shapes.prepend, strict=False),
    "array_cat": Polymorphic(("aa",), "", shapes.concatenate, strict=False),
    "array_position": Polymorphic(("ae", "aei"), "int4", elements.position, strict=False, compares=True),
    "array_positions": Polymorphic(("ae",), "int4[]", elements.positions, strict=False, compares=True),
    "array_remove": Polymorphic(("ae",), "", elements.remove, strict=False, compares=True),
    "array_replace": Polymorphic(("aee",), "", elements.replace, strict=False, compares=True),
}
CONTAINMENT = {"@>": elements.contains, "<@": elements.is_contained, "&&": elements.overlaps}


def _call(name: str, args: Arguments, result: TypeInfo, compute: Callable[..., Value], strict: bool) -> Operation:
    return Operation(name, args, result.type, True, compute, strict=strict, declared=result.declared)


def _bind_polymorphic(name: str, args: Arguments, site: Site) -> Expression | None:
    function = POLYMORPHIC[name]
    roles = next((each for each in function.roles if len(each) == len(args)), None)
    if roles is None:
        return None
    if function.strict:
        first_array(args, site)
    converted, kind = convert_arguments(args, roles, site)
    result = named_type(function.result) if function.result else kind.array
    compute = function.compute
    if function.compares:
        compute = partial(compute, normalize=scalar_type(converted[0]).normalizer())
    return _call(name, converted, result.info, compute, function.strict)


def _function(args: Arguments, site: Site) -> Expression | None:
    return _bind_polymorphic(site.name, args, site)


def _concatenation(args: Arguments, site: Site) -> Expression | None:
    """Bind `||` beside an array, where an untyped operand is an array too."""
    if len(args) != 2 or not any(each.type.element for each in args):
        return None
    left, right = (is_untyped(each) or each.type.element for each in args)
    return _bind_polymorphic("array_cat" if left and right else "array_append" if left else "array_prepend", args, site)


def _containment(args: Arguments, site: Site) -> Expression | None:
    if len(args) != 2 or not any(each.type.element for each in args):
        return None
    arrays = map(ignoring_padding, convert_arguments(args, "aa", site)[0])
    operands = tuple(computed_once(equality_key(each)) for each in arrays)
    return strict(site.name, operands, Type.BOOLEAN, CONTAINMENT[site.name])


def _constructor(args: Arguments, site: Site) -> Expression:
    if not args:
        raise SqlError("42P18", "cannot determine type of empty array", site.location, "write ARRAY[]::integer[]")
    items, kind = unify(args, replace(site, name="ARRAY"))
    declared = element_declared(kind.declared)
    if kind.type.element:
        return Operation(
            "array_of", items, kind.type, False, lambda *rows: stack(rows), strict=False, declared=declared
        )
    if len(values := [each.value for each in items if isinstance(each, Constant)]) == len(items):
        return Constant(Array(values), kind.type.array, declared)
    return Operation("array", items, kind.type.array, False, lambda *all: Array(all), strict=False, declared=declared)


def _subscripted(array: Expression, site: Site) -> Expression:
    if array.type is Type.JSONB:
        raise SqlError(
            "0A000", "this use of a subscript of jsonb is not supported", site.location, "use jsonb_set or ->"
        )
    if not array.type.element:
        message = f"cannot subscript type {type_of(array).sql_name} because it does not support subscripting"
        raise SqlError("42804", message, site.location)
    return array


def _subscripts(values: Arguments, site: Site) -> Arguments:
    """Convert subscripts to integers. In a slice, the constant TRUE stands for an omitted bound."""
    place = replace(site, name="an array subscript")
    omitted = Constant(True, Type.BOOLEAN) if site.name == "slice" else None
    return tuple(each if each == omitted else coerce(each, INT4.info, Mode.ASSIGNMENT, place) for each in values)


def _json_path(document: Expression, steps: Arguments, site: Site) -> Expression:
    path = tuple(coerce(each, TEXT, Mode.ASSIGNMENT, site) for each in steps)
    return bind_postgres_call("jsonb_extract_path", (document, *path), site)


def _subscript(args: Arguments, site: Site) -> Expression:
    if args[0].type is Type.JSONB:
        return _json_path(args[0], args[1:], site)
    element = element_of(_subscripted(args[0], site))
    result = TypeInfo(element.type, True, element.declared)
    return _call("subscript", (args[0], *_subscripts(args[1:], site)), result, shapes.subscript, True)


def _slice(args: Arguments, site: Site) -> Expression:
    array = _subscripted(args[0], site)
    result = TypeInfo(array.type, True, element_declared(array.declared))
    return _call("slice", (array, *_subscripts(args[1:], site)), result, shapes.take_slice, True)


def _assignments(parts: Arguments) -> Iterator[tuple[Arguments, Expression]]:
    """Yield the subscripts and the value of each assignment. In `parts`, the number of its subscripts precedes them."""
    while parts:
        assert isinstance(parts[0], Constant), "the translator counts the subscripts"
        end = parts[0].value + 1
        yield parts[1:end], parts[end]
        parts = parts[end + 1 :]


def _set_members(document: Expression, parts: Arguments, site: Site) -> Expression:
    jsonb = named_type("jsonb").info
    for steps, value in _assignments(parts):
        path = (coerce(each, INT4.info if each.type is Type.INTEGER else TEXT, Mode.IMPLICIT, site) for each in steps)
        document = _call(
            "set_member",
            (document, coerce_to_declared(value, jsonb, Mode.ASSIGNMENT, site), *path),
            jsonb,
            assign_member,
            False,
        )
    return document


def _set_elements(args: Arguments, site: Site) -> Expression:
    """Bind the new value of `a` in `SET a[i] = x, …`, given `a` and the parts that `_assignments` reads."""
    is_variable = site.name == "assign elements"  # PL/pgSQL also converts through text.
    site = replace(site, name="an assignment to an element")
    if args[0].type is Type.JSONB:
        return _set_members(args[0], args[1:], site)
    array = _subscripted(args[0], site)
    element, parts = element_of(array), [array]
    for steps, value in _assignments(args[1:]):
        subscripts = bind_postgres_call("array", _subscripts(steps, site), site)
        target = TypeInfo(element.type, True, element.declared)
        converted = (
            assigned(value, target, site) if is_variable else coerce_to_declared(value, target, Mode.ASSIGNMENT, site)
        )
        parts += (subscripts, converted)
    return _call("set_elements", tuple(parts), TypeInfo(array.type, True, array.declared), shapes.set_elements, False)


def _fill(args: Arguments, site: Site) -> Expression | None:
    if len(args) not in (2, 3) or args[0].type.element or is_untyped(args[0]):
        return None
    dimensions = (implicit(each, INT4.array, site) for each in args[1:])
    kind = type_of(args[0])
    return _call("array_fill", (implicit(args[0], kind, site), *dimensions), kind.array.info, shapes.fill, False)


def _to_string(args: Arguments, site: Site) -> Expression | None:
    """Bind `array_to_string`. It writes elements in their output format, which differs from a cast for two types."""
    if len(args) not in (2, 3):
        return None
    element = element_of(first_array(args, site))
    if element.type is Type.BOOLEAN:
        written: Expression = strict("letter", (element,), Type.TEXT, lambda value: "t" if value else "f")
    else:
        written = to_result(element) if element.type is Type.TEXT else coerce(element, TEXT, Mode.EXPLICIT, site)
    texts = (implicit(each, named_type("text"), site) for each in args[1:])
    return _call("array_to_string", (map_elements(args[0], element, written), *texts), TEXT, text.join, False)


def _to_json(args: Arguments, site: Site) -> Expression | None:
    return bind_postgres_call("to_json", (first_array(args, site),), site) if len(args) == 1 else None


FUNCTIONS = (
    in_postgres("string_to_array", "text text text?", "text[]", text.split, nullable=True, strict=False),
    in_postgres("regexp_match", "text text text?", "text[]", text.first_match, nullable=True),
    in_postgres("regexp_split_to_array", "text text text?", "text[]", text.split_at_matches),
    form(_function, *POLYMORPHIC),
    form(_concatenation, "||"),
    form(_containment, *CONTAINMENT),
    form(_constructor, "array"),
    form(_subscript, "subscript"),
    form(_slice, "slice"),
    form(_set_elements, "set elements", "assign elements"),
    form(_fill, "array_fill"),
    form(_to_string, "array_to_string"),
    form(_to_json, "array_to_json"),
)
