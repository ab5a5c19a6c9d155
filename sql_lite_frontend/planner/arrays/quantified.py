"""Binding of `value operator ANY (array)` and `value operator ALL (array)`."""

from dataclasses import replace
from functools import partial

from argosy.sql.base.datatypes.definition import Mode
from argosy.sql.base.datatypes.pg_types import OID_TYPES, named_type
from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import Type
from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Constant, Expression, Field, Operation, Parameter
from argosy.sql.functions.arrays.elements import equals_any, quantify
from argosy.sql.planner import effects
from argosy.sql.planner.arrays.operands import computed_once, element_of, map_elements, to_function
from argosy.sql.planner.binding.argosy_operations import COMPARISONS
from argosy.sql.planner.binding.registry import Arguments, form
from argosy.sql.planner.binding.site import Site
from argosy.sql.planner.pg_rules.casts import coerce, is_untyped, type_of
from argosy.sql.planner.pg_rules.operators import BYTE_COMPARISONS, comparable
from argosy.sql.planner.pg_rules.ordering import equality_key
from argosy.sql.planner.pg_rules.resolution import bind_postgres_call

# An array of up to this many known elements becomes an IN list, which nodes can evaluate and partial indexes can match.
LIST_ELEMENTS_MAX = 100
OPERATORS = (*COMPARISONS, "like", "ilike", "~", "~*", "!~", "!~*", "^@", "@>", "<@", "?", "<<", "<<=", ">>", ">>=")


def _typed_array(operator: str, value: Expression, array: Expression, site: Site) -> Expression:
    if not is_untyped(array):
        if not array.type.element:
            raise SqlError("42809", "op ANY/ALL (array) requires array on right side", site.location)
        return array
    kind = type_of(value)
    if kind.element:
        raise SqlError("42704", f"could not find array type for data type {kind.sql_name}", site.location)
    is_comparison = operator in COMPARISONS or operator in BYTE_COMPARISONS
    is_text = kind.name == "varchar" or operator == "?" or (kind.category == "S" and not is_comparison)
    if is_untyped(value) or is_text:
        kind = named_type("text")
    elif operator == "@@" and kind.name == "tsvector":
        kind = named_type("tsquery")
    elif kind in OID_TYPES and not isinstance(array, Constant):
        kind = named_type("oid")
    return coerce(array, kind.array.info, Mode.IMPLICIT, site)


def _listed_elements(array: Expression) -> Arguments:
    """Return an expression for each element of a short constant or of `ARRAY[…]`, or else an empty tuple."""
    if isinstance(array, Operation) and array.name == "array":
        return array.arguments if len(array.arguments) <= LIST_ELEMENTS_MAX else ()
    if not isinstance(array, Constant) or array.value is None or len(array.value.items) > LIST_ELEMENTS_MAX:
        return ()
    element = element_of(array)
    return tuple(Constant(each, element.type, element.declared) for each in array.value.items)


def _membership(value: Expression, array: Expression, site: Site) -> Expression:
    """Bind `= ANY`, which the optimizer turns into spans if `value` is a key column."""
    if (listed := _listed_elements(array)) and not effects.may_write(array):  # IN stops at the first match.
        return bind_postgres_call("in", (value, *listed), site)
    element = element_of(array)
    value, converted = map(equality_key, comparable(value, element, site))
    operands = value, computed_once(map_elements(array, element, converted))
    return Operation("= any", operands, Type.BOOLEAN, True, equals_any, strict=False)


def _in_array(args: Arguments, site: Site) -> Expression:
    """Bind a packed list, whose only item has an array as its parameter (sql_lite_frontend/postgres/statements.py)."""
    column, item = args
    match bind_postgres_call("in", (column, item, item), replace(site, name="in")):
        case Operation("or", (Operation("=", (value, converted)), _)) if not converted.type.element:
            listed = {each for each in nodes.walk(converted) if isinstance(each, Parameter) and not each.name}
            if len(listed) == 1 and not (parameter := listed.pop()).type.element and not nodes.is_volatile(converted):
                element = Field("", parameter.type, True, declared=parameter.declared)
                body = nodes.substitute(converted, lambda part: element if part == parameter else None)
                array = map_elements(Parameter(parameter.position, parameter.type.array, False), element, body)
                return Operation("= any", (value, computed_once(array)), Type.BOOLEAN, True, equals_any, strict=False)
    raise SqlError("0A000", "cached plan must not change the type of an IN list", hint="prepare the statement again")


def _quantified(args: Arguments, site: Site) -> Expression:
    name, (operator, quantifier) = site.name, site.name.split()
    site = Site("=" if name == "<> all" else operator, site.location, site.source)
    value, array = args[0], _typed_array(operator, args[0], args[1], site)
    if name in ("= any", "<> all"):
        is_member = _membership(value, array, site)
        return is_member if name == "= any" else Operation("not", (is_member,), Type.BOOLEAN, is_member.nullable)
    operand, element = Field("", value.type, True, declared=value.declared), element_of(array)
    test = bind_postgres_call(operator, (value if is_untyped(value) else operand, element), site)
    if test.type is not Type.BOOLEAN:
        raise SqlError("42809", "op ANY/ALL (array) requires operator to yield boolean", site.location)
    function, used, source = to_function(test, (operand, element))
    operands = Constant(None, Type.NULL) if is_untyped(value) else value, computed_once(array), *used
    compute = partial(quantify, function, quantifier == "any")
    return Operation(f"{quantifier} {test}", operands, Type.BOOLEAN, True, compute, strict=False, variant=source)


FUNCTIONS = (
    form(_in_array, "in array", internal=True),
    form(_quantified, *(f"{operator} {quantifier}" for operator in OPERATORS for quantifier in ("any", "all"))),
    form(_quantified, "@@ any", "@@ all"),
    *(form(_quantified, f"{operator} any", f"{operator} all") for operator in BYTE_COMPARISONS),
)
