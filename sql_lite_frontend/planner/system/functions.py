"""Binding of the system functions. Most of them call the session when they are evaluated."""

from collections.abc import Iterator
from functools import partial

from argosy.node.protocol.versions import IDENTIFY_OBJECT_VERSION
from argosy.sql.base.arrays import Array
from argosy.sql.base.datatypes.builtin.records import RECORD
from argosy.sql.base.datatypes.builtin.text import BYTE, NAME
from argosy.sql.base.datatypes.definition import Mode
from argosy.sql.base.datatypes.pg_types import named_type
from argosy.sql.base.datatypes.user_types import record_type
from argosy.sql.base.limits import NAME_BYTES_MAX
from argosy.sql.base.rows import Row, Value
from argosy.sql.base.system.names import KEYWORDS
from argosy.sql.base.system.signatures import SYSTEM_SIGNATURES
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.expression.nodes import Expression, Operation
from argosy.sql.functions.registry import Function, in_postgres
from argosy.sql.planner.binding.registry import Arguments, form
from argosy.sql.planner.binding.session import bind_session_function, call_system_function
from argosy.sql.planner.binding.site import Site
from argosy.sql.planner.pg_rules.casts import TEXT, coerce
from argosy.sql.planner.plan import SetCall
from argosy.sql.planner.sets.functions import convert_to_signature, define_set, result_field, set_function

REGCLASS = named_type("regclass").info
_ACL_COLUMNS = dict(grantor="oid", grantee="oid", privilege_type="text", is_grantable="bool")
_SEQUENCE_COLUMNS = dict(last_value="int8", is_called="bool")
_CATEGORIES = {
    "R": "reserved",
    "T": "reserved (can be function or type name)",
    "C": "unreserved (cannot be function or type name)",
}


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


def _keywords() -> Iterator[Row]:
    return ((word, category, _CATEGORIES[category]) for word, category in sorted(KEYWORDS.items()))


def _options(options: Array) -> Iterator[Row]:
    for name, separator, value in (each.partition("=") for each in options.items if each is not None):
        yield name, value if separator else None


def _no_rows(_: Value) -> Iterator[Row]:
    return iter(())


def _system_rows(signature: str, columns: dict[str, str], args: Arguments, site: Site) -> SetCall:
    fields = tuple(result_field(name, named_type(kind)) for name, kind in columns.items())
    arguments = site.environment(session=True), *convert_to_signature(args, [signature], site)[0]
    return SetCall(site.name, arguments, fields, partial(call_system_function, site.name, 1))


def _identify_object(args: Arguments, site: Site) -> Expression:
    arguments = site.environment(session=True), *convert_to_signature(args, ["oid oid int4"], site)[0]
    row = record_type((each, TEXT) for each in ("type", "schema", "name", "identity"))
    return Operation(site.name, arguments, RECORD, True, partial(call_system_function, site.name, 3), declared=row)


FUNCTIONS = (
    *(_system_function(*each) for each in SYSTEM_SIGNATURES),
    form(_sequence_function, "nextval", "currval", "setval"),
    form(_name_character, "subscript"),
    form(_identify_object, "pg_identify_object", since=IDENTIFY_OBJECT_VERSION),
    define_set("pg_get_keywords", [""], dict(word="text", catcode="char", catdesc="text"), _keywords),
    define_set("pg_options_to_table", ["text[]"], dict(option_name="text", option_value="text"), _options),
    # No table is partitioned.
    define_set("pg_partition_ancestors", ["regclass"], dict(relid="regclass"), _no_rows),
    define_set(
        "pg_partition_tree",
        ["regclass"],
        dict(relid="regclass", parentrelid="regclass", isleaf="bool", level="int4"),
        _no_rows,
    ),
    set_function(partial(_system_rows, "aclitem[]", _ACL_COLUMNS), "aclexplode"),
    set_function(partial(_system_rows, "regclass", _SEQUENCE_COLUMNS), "pg_get_sequence_data"),
)
