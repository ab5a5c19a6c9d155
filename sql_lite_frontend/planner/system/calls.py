"""Binding of the system functions, which call the session when they are evaluated."""

from functools import partial

from argosy.sql.base.datatypes.builtin.text import BYTE, NAME
from argosy.sql.base.datatypes.definition import Mode
from argosy.sql.base.datatypes.pg_types import named_type
from argosy.sql.base.limits import NAME_BYTES_MAX
from argosy.sql.base.system.signatures import SYSTEM_SIGNATURES
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.expression.nodes import Expression, Operation
from argosy.sql.functions.registry import Function, in_postgres
from argosy.sql.planner.binding.registry import Arguments, form
from argosy.sql.planner.binding.session import bind_session_function, call_system_function
from argosy.sql.planner.binding.site import Site
from argosy.sql.planner.postgres.casts import TEXT, coerce

REGCLASS = named_type("regclass").info


def _system_function(name: str, arguments: str, result: str, nullable: str) -> Function:
    strict = name != "format_type"  # Its modifier may be NULL.
    compute = partial(call_system_function, name, len(arguments.split()) if strict else 1)
    return in_postgres(name, arguments, result, compute, nullable=bool(nullable), strict=strict, context="session")


def _sequence_function(args: Arguments, site: Site) -> Expression | None:
    """Bind a call whose sequence is an OID. The sequence functions take a name, which needs no catalog of its own."""
    if not args or args[0].type is not Type.INTEGER:
        return None
    sequence = coerce(args[0], REGCLASS, Mode.IMPLICIT, site)
    is_named = (
        isinstance(sequence, Operation) and sequence.name == "regclass" and sequence.arguments[1].type is Type.TEXT
    )
    name = sequence.arguments[1] if is_named and isinstance(sequence, Operation) else sequence
    targets = TEXT, TypeInfo(Type.INTEGER), TypeInfo(Type.BOOLEAN)
    values = [coerce(each, kind, Mode.ASSIGNMENT, site) for each, kind in zip((name, *args[1:]), targets, strict=False)]
    return bind_session_function((*values, *args[len(values) :]), site)


def _name_character(args: Arguments, site: Site) -> Expression | None:
    """Bind a subscript of a `name`, which PostgreSQL treats as an array of "char" that starts at 0."""
    if len(args) != 2 or args[0].type is not Type.TEXT or args[0].declared is not NAME:
        return None
    position = coerce(args[1], named_type("int4").info, Mode.ASSIGNMENT, site)
    return Operation("name_character", (args[0], position), Type.TEXT, True, _character_at, declared=BYTE)


def _character_at(name: str, position: int) -> str | None:
    return name[position : position + 1] if 0 <= position <= NAME_BYTES_MAX else None


FUNCTIONS = (
    *(_system_function(*each) for each in SYSTEM_SIGNATURES),
    form(_sequence_function, "nextval", "currval", "setval"),
    form(_name_character, "subscript"),
)
