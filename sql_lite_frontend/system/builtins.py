"""The built-in objects that the catalog lists: functions, collations and operator classes."""

from functools import cache
from typing import NamedTuple

from argosy.sql.base.datatypes.pg_types import PG_TYPES, TYPES_BY_OID, PgType, pg_type_of
from argosy.sql.base.datatypes.user_types import Composite, Domain
from argosy.sql.planner.system.listing import Routine, builtin_routines
from argosy.sql.system.type_names import OIDS, find_type, format_type

HEAP_OID, BTREE_OID = 2, 403
INDEX_METHODS = {"": BTREE_OID, "gist": 783, "gin": 2742, "brin": 3580, "spgist": 4000}  # by `Index.method`
DEFAULT_TABLESPACE_OID = 1663
TABLESPACES = {"pg_default": DEFAULT_TABLESPACE_OID, "pg_global": 1664}
LANGUAGES = {"internal": 12, "c": 13, "sql": 14, "plpgsql": 13_500}
# All of them order text by code point.
COLLATIONS = {"default": 100, "C": 950, "POSIX": 951, "ucs_basic": 962}
UTF8 = 6
# The default B-tree operator class of each type, with its OID and that of its family.
OPERATOR_CLASSES = {
    "anyarray": (10000, 397), "bool": (10003, 424), "bpchar": (10004, 426), "bytea": (10006, 428), "char": (10007, 429),
    "date": (3122, 434), "float4": (10012, 1970), "float8": (3123, 1970), "inet": (10015, 1974), "int2": (1979, 1976),
    "int4": (1978, 1976), "int8": (3124, 1976), "interval": (10022, 1982), "name": (10028, 1994),
    "numeric": (3125, 1988), "oid": (1981, 1989), "text": (3126, 1994), "time": (10038, 1996),
    "timestamptz": (3127, 434), "timestamp": (3128, 434), "uuid": (10065, 2968), "anyenum": (10069, 3522),
    "jsonb": (10088, 4033), "tsvector": (10071, 3626), "tsquery": (10074, 3683),
}  # fmt: skip
# The classes for LIKE. They order text as the default ones do here.
PATTERN_CLASSES = {
    "text_pattern_ops": (4217, 2095, "text"),
    "varchar_pattern_ops": (4218, 2095, "text"),
    "bpchar_pattern_ops": (4219, 2097, "bpchar"),
}
GIN_CLASSES = {
    "array_ops": (10064, 2745, "anyarray"), "jsonb_ops": (10090, 4036, "jsonb"), "gin_trgm_ops": (10095, 4038, "text"),
    "jsonb_path_ops": (10091, 4037, "jsonb"), "tsvector_ops": (10073, 3659, "tsvector"),
}  # fmt: skip
FIRST_FUNCTION_OID, FIRST_OPERATOR_OID = 14_000, 7_000  # Clients take OIDs from 16,384 for those of users' objects.
_JOINED_PREFIXES = ("bool", "bytea", "char", "name", "int", "text", "oid", "float", "reg", "bpchar", "varchar", "ts")
_JOINED_NAMES = ("tid", "xid", "cid", "unknown", "aclitem")


class TypeFunctions(NamedTuple):
    """The names of the functions that convert a type's values. Some drivers choose a codec by these names."""

    input: str
    output: str
    receive: str
    send: str


def type_functions(kind: PgType) -> TypeFunctions:
    """Return the names that PostgreSQL has for the conversions of a type."""
    name = "array" if kind.name.startswith("_") else {"money": "cash", "polygon": "poly"}.get(kind.name, kind.name)
    if (kind.element or kind).category == "E" or kind.name == "anyenum":
        name = "array" if kind.element else "enum"
    elif kind.oid not in TYPES_BY_OID and isinstance(kind.declared, (Composite, Domain)):
        name = "array" if kind.name.startswith("_") else "record"
        if isinstance(kind.declared, Domain):
            return type_functions(pg_type_of(kind.info))
    is_joined = name in _JOINED_NAMES or (name.startswith(_JOINED_PREFIXES) and not name.startswith("inter"))
    return TypeFunctions(*(name + "_" * (not is_joined) + each for each in ("in", "out", "recv", "send")))


def operator_class(type_oid: int, declared: str | None, term_class: str | None) -> int:
    """Return the OID of the operator class of an index key, which may have been `declared` with one."""
    if term_class:
        return GIN_CLASSES[term_class][0]
    if declared in PATTERN_CLASSES:
        return PATTERN_CLASSES[declared][0]
    kind = find_type(type_oid)
    if kind.category == "E":
        return OPERATOR_CLASSES["anyenum"][0]
    name = "anyarray" if kind.element else "oid" if kind.name.startswith("reg") else kind.name
    return OPERATOR_CLASSES.get(name, OPERATOR_CLASSES["text"])[0]


def _conversions() -> list[Routine]:
    cstring, internal, routines = OIDS["cstring"], OIDS["internal"], []
    for names, oid in {type_functions(each): each.oid for each in PG_TYPES}.items():
        is_array = names.input == "array_in"
        oid, extra = (OIDS["anyarray"], (OIDS["oid"], OIDS["int4"])) if is_array else (oid, ())
        signatures = ((cstring, *extra), oid), ((oid,), cstring), ((internal, *extra), oid), ((oid,), OIDS["bytea"])
        routines += [Routine(name, *signature) for name, signature in zip(names, signatures, strict=True)]
    return routines


@cache
def functions() -> dict[int, Routine]:
    """Return the built-in functions by OID. The OIDs are the same for all sessions of one release."""
    handlers = (
        Routine(each, (OIDS["internal"],), OIDS["internal"])
        for each in ("heap_tableam_handler", "bthandler", "array_subscript_handler")
    )
    named = (each for each in builtin_routines() if not each.is_operator)
    return dict(enumerate(sorted({*_conversions(), *handlers, *named}), FIRST_FUNCTION_OID))


@cache
def operators() -> dict[int, Routine]:
    """Return the built-in operators by OID."""
    return dict(enumerate(sorted({each for each in builtin_routines() if each.is_operator}), FIRST_OPERATOR_OID))


@cache
def oids_by_name() -> dict[str, list[int]]:
    """Return the OIDs of the functions and the operators with each name."""
    found: dict[str, list[int]] = {}
    for oid, each in (functions() | operators()).items():
        found.setdefault(each.name, []).append(oid)
    return found


def argument_list(routine: Routine, separator: str = ", ") -> str:
    """Return the argument types of a function or an operator."""
    return separator.join(map(format_type, routine.arguments))
