"""Binding of PostgreSQL's functions and operators."""

from collections.abc import Sequence
from functools import lru_cache

from argosy.sql.base.absent import absent_feature, unsupported
from argosy.sql.base.datatypes.definition import Mode
from argosy.sql.base.datatypes.pg_types import TYPES_BY_NAME
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError, shown
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.expression.nodes import Expression, Operation
from argosy.sql.functions.pg_library.conversions import find_conversion
from argosy.sql.functions.pg_library.overloads import ANY, Candidate, Types, best_overloads
from argosy.sql.functions.registry import Overload, by_name
from argosy.sql.functions.session import SESSION_FUNCTIONS
from argosy.sql.parser import ast
from argosy.sql.planner.binding.coercion import to_client_type
from argosy.sql.planner.binding.registry import Arguments, form
from argosy.sql.planner.binding.rules import rules_of
from argosy.sql.planner.binding.session import bind_session_function
from argosy.sql.planner.binding.site import Site, UnboundCallError
from argosy.sql.planner.pg_rules.casts import coerce, implicit, is_untyped, resolve_unknown, type_of


def bind_postgres_call(name: str, args: Arguments, site: Site) -> Expression:
    """Bind a function or an operator on bound arguments. Raises 42883 or 42725."""
    site = site if site.name == name else Site(name, site.location, site.source)
    args = tuple(to_client_type(each) if each.type in (Type.ANY, Type.EXACT_REAL) else each for each in args)
    bound = (
        rules_of(Dialect.POSTGRES).functions.bind_form(args, site)
        or bind_overloaded(args, site)
        or _cast_function(args, site)
    )
    if bound is None:
        raise undefined_call(args, site)
    return bound


@lru_cache(4096)
def _candidates(name: str, actual: Types) -> Sequence[tuple[Candidate, Types | None]]:
    overloads = rules_of(Dialect.POSTGRES).functions.overloads[name]
    best = best_overloads(name, overloads, actual)
    return [((overload, types), _variant(overload, overloads)) for overload, types in best]


def _variant(chosen: Overload, overloads: Sequence[Overload]) -> Types | None:
    """Return the types that tell an overload from the others for the same storage types, as `real + real` needs.

    The one with the plainest types needs none. It can therefore match an index that was made in Argosy's dialect.
    """
    rivals = [each for each in overloads if each.argument_types == chosen.argument_types]
    plainest = min(rivals, key=lambda each: sum(kind.declared is not None for kind in each.arguments))
    is_alike = chosen.function.compute is plainest.function.compute and chosen.result is plainest.result
    return None if is_alike else chosen.arguments


def bind_overloaded(args: Arguments, site: Site) -> Expression | None:
    """Bind the overload of `site.name` that fits best, or return None if none fits. Raises 42725."""
    if site.name not in rules_of(Dialect.POSTGRES).functions.overloads:
        return None
    if not (candidates := _candidates(site.name, tuple(map(type_of, args)))):
        return None
    if len(candidates) > 1:
        raise call_error("42725", "is not unique", args, site)
    (overload, types), variant = candidates[0]
    function, result = overload.function, overload.result.info
    arguments = tuple(
        resolve_unknown(each) if kind is ANY else implicit(each, kind, site)
        for each, kind in zip(args, types, strict=True)
    )
    nullable = function.nullable or any(each.nullable for each in arguments)
    if function.context:
        context = site.zone() if function.context == "zone" else site.environment(function.context == "session")
        arguments = (context, *arguments)
    return Operation(
        function.label or site.name,
        arguments,
        result.type,
        nullable,
        function.compute,
        volatile=function.volatile,
        strict=function.strict,
        declared=result.declared,
        variant=variant,
    )


def _session_function(args: Arguments, site: Site) -> Expression | None:
    types = SESSION_FUNCTIONS[site.name].argument_types
    if (bound := bind_overloaded(args, site)) is not None or len(args) > len(types):
        return bound
    targets = map(TypeInfo, types)
    values = tuple(coerce(each, target, Mode.ASSIGNMENT, site) for each, target in zip(args, targets, strict=False))
    return bind_session_function(values, site)


def _cast_function(args: Arguments, site: Site) -> Expression | None:
    """Bind a cast that is written as a call, such as `date(x)`."""
    kind = TYPES_BY_NAME.get(site.name)
    if kind is None or kind.type in (None, Type.UNKNOWN) or len(args) != 1:
        return None
    can_cast = is_untyped(args[0]) or find_conversion(type_of(args[0]), kind) is not None
    return coerce(args[0], kind.info, Mode.EXPLICIT, site) if can_cast else None


def undefined_call(args: Arguments, site: Site) -> SqlError:
    """Return the error for a function or an operator that does not exist for these arguments."""
    named = f"{'function' if site.name.isidentifier() else 'operator'} {site.name}"
    for phrase in (named, f"{named}({', '.join(type_of(each).name for each in args)})"):
        if absent_feature(phrase):
            return UnboundCallError("0A000", unsupported(phrase).message, site.location)
    return call_error("42883", "does not exist", args, site)


def call_error(state: str, problem: str, args: Arguments, site: Site) -> SqlError:
    """Return the error for a call that no function fits, or that several do."""
    types, name = [type_of(each).sql_name for each in args[:20]], shown(site.name)[:127]
    name = {"neg": "-", "like": "~~", "ilike": "~~*"}.get(name, name)
    if name[0].isalpha() or name[0] == "_" or not 1 <= len(types) <= 2:
        message = f"function {name}({', '.join(types)}) {problem}"
    else:
        message = f"operator {problem}: " + " ".join((*types[:-1], name, types[-1]))
    hint = "check the name and the arguments; explicit casts may be needed"
    if name == ast.NAMED_ARGUMENT:
        message, hint = "no function takes these named arguments", "check them, or pass the arguments by position"
    return (UnboundCallError if state == "42883" else SqlError)(state, message, site.location, hint)


FUNCTIONS = (form(_session_function, *by_name(SESSION_FUNCTIONS.values(), Dialect.POSTGRES)),)
