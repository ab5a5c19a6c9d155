"""The types of array arguments, and the compilation of expressions that are applied to each element."""

from collections.abc import Callable, Sequence
from typing import NamedTuple

from argosy.sql.base.datatypes.builtin.arrays import element_declared
from argosy.sql.base.datatypes.pg_types import PgType, named_type
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Row, Value
from argosy.sql.expression import nodes
from argosy.sql.expression.compiler import compile_scalar
from argosy.sql.expression.nodes import Expression, Field, Operation, Parameter, StoredCall, TableCall
from argosy.sql.planner import effects
from argosy.sql.planner.binding.registry import Arguments
from argosy.sql.planner.binding.site import Site
from argosy.sql.planner.pg_rules.casts import common_type, implicit, is_untyped
from argosy.sql.planner.pg_rules.resolution import undefined_call

INT4 = named_type("int4")


def element_of(array: Expression) -> Field:
    """Return a new field that stands for an element of an array."""
    assert array.type.element is not None, "only an array has elements"
    return Field("", array.type.element, True, declared=element_declared(array.declared))


def first_array(args: Arguments, site: Site) -> Expression:
    """Return the first argument, which must be an array of any type. Raises 42804 or 42883."""
    if args and is_untyped(args[0]):
        message = "could not determine polymorphic type because input has type unknown"
        raise SqlError("42804", message, site.location, "cast it to an array type")
    if not args or not args[0].type.element:
        raise undefined_call(args, site)
    return args[0]


def convert_arguments(args: Arguments, roles: str, site: Site) -> tuple[Arguments, PgType]:
    """Convert arguments to a common element type, and return them with that type. Raises 42883.

    `roles` has a letter for each argument: `a` for an array, `e` for an element and `i` for an integer.
    """
    pairs = [(each, role) for each, role in zip(args, roles, strict=True) if not is_untyped(each)]
    if any(bool(each.type.element) is not (role == "a") for each, role in pairs):
        raise undefined_call(args, site)
    try:
        kind = common_type([element_of(each) if role == "a" else each for each, role in pairs if role != "i"], site)
        targets = {"a": kind.array, "e": kind, "i": INT4}
        return tuple(implicit(each, targets[role], site) for each, role in zip(args, roles, strict=True)), kind
    except SqlError as error:
        raise undefined_call(args, site) if error.state in ("42804", "42846") else error from None


class CompiledBody(NamedTuple):
    """A function of some inputs and then of the `used` parameters. Functions with equal `source` are the same."""

    function: Callable[..., Value]
    used: Arguments
    source: Expression


def to_function(body: Expression, inputs: Sequence[Field]) -> CompiledBody:
    """Compile an expression over `inputs` and over parameters, such as the environment."""
    used = tuple(dict.fromkeys(each for each in nodes.walk(body) if isinstance(each, Parameter)))
    variables: Arguments = (*inputs, *used)
    slots = {each: Parameter(at, each.type, each.nullable, "variable") for at, each in enumerate(variables)}
    source = nodes.substitute(body, slots.get)
    compute = compile_scalar(source)
    return CompiledBody(lambda *values: compute(values), used, source)


def map_elements(array: Expression, element: Field, body: Expression) -> Expression:
    """Return the array in which `body`, an expression over `element`, replaces each non-NULL element."""
    if body is element:
        return array
    function, used, source = to_function(body, (element,))

    def apply(values: Value, *rest: Value) -> Value:
        return None if values is None else values.map(lambda each: function(each, *rest))

    arguments = (array, *used)
    return Operation(f"each {body}", arguments, body.type.array, array.nullable, apply, strict=False, variant=source)


def computed_once(array: Expression) -> Expression:
    """Return an array that is the same for all rows in a form that is computed again only if a parameter changes."""
    if not isinstance(array, Operation) or nodes.referenced_fields(array) or effects.has_effect(array):
        return array
    if isinstance(array.variant, nodes.Slot):
        return array
    function, used, source = to_function(array, ())
    latest: tuple[Row, Value] | None = None

    def compute(*values: Value) -> Value:
        nonlocal latest
        known = latest  # Several threads may run the plan.
        if known is None or any(old is not new for old, new in zip(known[0], values, strict=True)):
            known = latest = values, function(*values)
        return known[1]

    # The result hides the calls inside the array, so its class must show them.
    kind = TableCall if effects.runs_statements(array) else StoredCall if effects.runs_code(array) else Operation
    if kind is TableCall and not effects.repeats_statements(array):
        kind = nodes.FixedTableCall
    return kind(f"once {array}", used, array.type, array.nullable, compute, strict=False, variant=source)
