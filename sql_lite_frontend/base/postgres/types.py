"""PostgreSQL's types, and their mapping to storage types and declared types (sql_lite_frontend/base/declared.py)."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import lru_cache
from typing import Any
from weakref import WeakValueDictionary

from argosy.sql.base.arrays import VECTOR_ELEMENTS, element_declared
from argosy.sql.base.declared import CHAR_LENGTH_MAX, FRACTION_PLACES_MAX, ColumnType, split_declared
from argosy.sql.base.enums import enum_reference, is_enum, parse_enum
from argosy.sql.base.errors import SqlError
from argosy.sql.base.system.named_oid import FIRST_OBJECT_OID
from argosy.sql.base.system.names import quote_name
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.base.values import NUMERIC_DIGITS_MAX

LENGTH_HEADER = 4  # PostgreSQL adds this to the modifiers of character types and NUMERIC.
VARCHAR_LENGTH_MAX = 10 << 20
ENUM_ARRAY_OFFSET = 1 << 29  # from the OID of an enum type to that of its array type
DEFAULT_COLLATION, C_COLLATION = 100, 950
_ALL_FIELDS, _ANY_PRECISION = 0x7FFF, 0xFFFF
_YEAR, _MONTH, _DAY, _HOUR, _MINUTE, _SECOND = 4, 2, 8, 1 << 10, 1 << 11, 1 << 12
# The first modifier of INTERVAL is a mask of its fields.
INTERVAL_MASKS = {
    "": _ALL_FIELDS, "YEAR": _YEAR, "MONTH": _MONTH, "DAY": _DAY, "HOUR": _HOUR, "MINUTE": _MINUTE, "SECOND": _SECOND,
    "YEAR TO MONTH": _YEAR | _MONTH, "DAY TO HOUR": _DAY | _HOUR, "DAY TO MINUTE": _DAY | _HOUR | _MINUTE,
    "DAY TO SECOND": _DAY | _HOUR | _MINUTE | _SECOND, "HOUR TO MINUTE": _HOUR | _MINUTE,
    "HOUR TO SECOND": _HOUR | _MINUTE | _SECOND, "MINUTE TO SECOND": _MINUTE | _SECOND,
}  # fmt: skip


@dataclass(frozen=True, slots=True, eq=False)
class PgType:
    """A row of `pg_type`. `type` is None if the engine has no values of this type.

    `name` is the catalog's name (`int4`, `_int4`), and `sql_name` is the one in messages (`integer`, `integer[]`).
    """

    oid: int
    name: str
    sql_name: str
    array_oid: int
    length: int
    category: str
    alignment: str
    storage: str
    type: Type | None
    declared: str = ""
    element: "PgType | None" = field(default=None, repr=False)

    @property
    def info(self) -> TypeInfo:
        """The storage type and the declared type of a nullable value without a modifier."""
        assert self.type is not None, f"type {self.name} has no values"
        return TypeInfo(self.type, True, self.declared)

    @property
    def array(self) -> "PgType":
        """The type of an array of such values, which for an array is its own type."""
        if self.category == "E":
            return enum_type(self.declared, True)
        return self if self.element else TYPES_BY_OID.get(self.array_oid, TYPES_BY_NAME["_text"])

    @property
    def preferred(self) -> bool:
        """Whether implicit casts within the category favor this type."""
        return self.name in ("bool", "text", "oid", "float8", "inet", "timestamptz", "interval", "varbit")

    @property
    def by_value(self) -> bool:
        """The catalog's `typbyval`."""
        return self.length in (1, 2, 4, 8)

    @property
    def kind(self) -> str:
        """The catalog's `typtype`: `b` for a base type, `p` for a pseudo-type, `e` for an enum type."""
        return {"P": "p", "X": "p", "E": "e"}.get(self.category, "b")

    @property
    def collation(self) -> int:
        """The OID of the default collation, or 0."""
        name = (self.element or self).name
        return C_COLLATION if name == "name" else DEFAULT_COLLATION * (name in _COLLATABLE)


class _EnumPgType(PgType):
    """An enum type or its array type. Unlike its base class, it can be referenced weakly."""


_COLLATABLE = ("text", "varchar", "bpchar", "pg_node_tree")
_OID_ALIASES = {
    "regproc": (24, 1008), "regprocedure": (2202, 2207), "regoper": (2203, 2208), "regoperator": (2204, 2209),
    "regclass": (2205, 2210), "regtype": (2206, 2211), "regconfig": (3734, 3735), "regdictionary": (3769, 3770),
    "regnamespace": (4089, 4090), "regrole": (4096, 4097), "regcollation": (4191, 4192),
}  # fmt: skip
# OID, name, SQL name if it differs, array OID, length, the letters of category, alignment and storage, type, declared
_ROWS: tuple[tuple[Any, ...], ...] = (
    (16, "bool", "boolean", 1000, 1, "Bcp", Type.BOOLEAN, ""),
    (17, "bytea", "", 1001, -1, "Uix", Type.BLOB, ""),
    (18, "char", '"char"', 1002, 1, "Zcp", Type.TEXT, '"char"'),
    (19, "name", "", 1003, 64, "Scp", Type.TEXT, "NAME"),
    (20, "int8", "bigint", 1016, 8, "Ndp", Type.INTEGER, ""),
    (21, "int2", "smallint", 1005, 2, "Nsp", Type.INTEGER, "SMALLINT"),
    (23, "int4", "integer", 1007, 4, "Nip", Type.INTEGER, "INT4"),
    (25, "text", "", 1009, -1, "Six", Type.TEXT, ""),
    (26, "oid", "", 1028, 4, "Nip", Type.INTEGER, "OID"),
    (22, "int2vector", "", 1006, -1, "Aip", Type.INTEGER_ARRAY, "INT2VECTOR"),
    (30, "oidvector", "", 1013, -1, "Aip", Type.INTEGER_ARRAY, "OIDVECTOR"),
    (27, "tid", "", 1010, 6, "Usp", None, ""),
    (28, "xid", "", 1011, 4, "Uip", Type.INTEGER, "XID"),
    (29, "cid", "", 1012, 4, "Uip", Type.INTEGER, "CID"),
    (114, "json", "", 199, -1, "Uix", Type.JSON, ""),
    (142, "xml", "", 143, -1, "Uix", None, ""),
    (194, "pg_node_tree", "", 0, -1, "Zix", Type.TEXT, "PG_NODE_TREE"),
    (600, "point", "", 1017, 16, "Gdp", None, ""),
    (601, "lseg", "", 1018, 32, "Gdp", None, ""),
    (602, "path", "", 1019, -1, "Gdx", None, ""),
    (603, "box", "", 1020, 32, "Gdp", None, ""),
    (604, "polygon", "", 1027, -1, "Gdx", None, ""),
    (628, "line", "", 629, 24, "Gdp", None, ""),
    (650, "cidr", "", 651, -1, "Iim", None, ""),
    (700, "float4", "real", 1021, 4, "Nip", Type.REAL, "FLOAT4"),
    (701, "float8", "double precision", 1022, 8, "Ndp", Type.REAL, ""),
    (705, "unknown", "", 0, -2, "Xcp", Type.UNKNOWN, ""),
    (718, "circle", "", 719, 24, "Gdp", None, ""),
    (774, "macaddr8", "", 775, 8, "Uip", None, ""),
    (790, "money", "", 791, 8, "Ndp", None, ""),
    (829, "macaddr", "", 1040, 6, "Uip", None, ""),
    (869, "inet", "", 1041, -1, "Iim", Type.TEXT, "INET"),
    (1033, "aclitem", "", 1034, 16, "Udp", Type.TEXT, "ACLITEM"),
    (1042, "bpchar", "character", 1014, -1, "Six", Type.TEXT, "BPCHAR"),
    (1043, "varchar", "character varying", 1015, -1, "Six", Type.TEXT, "VARCHAR"),
    (1082, "date", "", 1182, 4, "Dip", Type.DATE, ""),
    (1083, "time", "time without time zone", 1183, 8, "Ddp", Type.TIME, ""),
    (1114, "timestamp", "timestamp without time zone", 1115, 8, "Ddp", Type.TIMESTAMP, ""),
    (1184, "timestamptz", "timestamp with time zone", 1185, 8, "Ddp", Type.TIMESTAMPTZ, ""),
    (1186, "interval", "", 1187, 16, "Tdp", Type.INTERVAL, ""),
    (1266, "timetz", "time with time zone", 1270, 12, "Ddp", None, ""),
    (1560, "bit", "", 1561, -1, "Vix", None, ""),
    (1562, "varbit", "bit varying", 1563, -1, "Vix", None, ""),
    (1700, "numeric", "", 1231, -1, "Nim", Type.NUMERIC, ""),
    (1790, "refcursor", "", 2201, -1, "Uix", None, ""),
    (2249, "record", "", 2287, -1, "Pdx", None, ""),
    (2275, "cstring", "", 1263, -2, "Pcp", None, ""),
    (2276, "any", '"any"', 0, 4, "Pip", None, ""),
    (2277, "anyarray", "", 0, -1, "Pdx", None, ""),
    (2278, "void", "", 0, 4, "Pip", Type.TEXT, "VOID"),
    (2279, "trigger", "", 0, 4, "Pip", None, ""),
    (2281, "internal", "", 0, 8, "Pdp", None, ""),
    (2283, "anyelement", "", 0, 4, "Pip", None, ""),
    (2950, "uuid", "", 2951, 16, "Ucp", Type.UUID, ""),
    (3220, "pg_lsn", "", 3221, 8, "Udp", None, ""),
    (3500, "anyenum", "", 0, 4, "Pip", None, ""),
    (3614, "tsvector", "", 3643, -1, "Uix", None, ""),
    (3615, "tsquery", "", 3645, -1, "Uip", None, ""),
    (3802, "jsonb", "", 3807, -1, "Uix", Type.JSONB, ""),
    (4072, "jsonpath", "", 4073, -1, "Uix", None, ""),
    *((oid, name, "", array, 4, "Nip", Type.INTEGER, name.upper()) for name, (oid, array) in _OID_ALIASES.items()),
)
_RANGE_TYPES = ("int4range", "int8range", "numrange", "daterange", "tsrange", "tstzrange")


def _all_types() -> Iterator[PgType]:
    scalars: dict[str, PgType] = {}
    for oid, name, sql_name, array_oid, length, (category, alignment, storage), kind, declared in _ROWS:
        scalar = PgType(oid, name, sql_name or name, array_oid, length, category, alignment, storage, kind, declared)
        if declared in VECTOR_ELEMENTS:
            scalar, kind = replace(scalar, element=scalars[element_declared(declared)]), None
        yield scalars.setdefault(declared or name, scalar)
        if array_oid:
            layout = "P" if category == "P" else "A", "d" if alignment == "d" else "i", "x"
            names = f"_{name}", f"{scalar.sql_name}[]"
            yield PgType(array_oid, *names, 0, -1, *layout, kind and kind.array, declared, scalar)


PG_TYPES = tuple(sorted(_all_types(), key=lambda each: each.oid))
TYPES_BY_OID = {each.oid: each for each in PG_TYPES}
TYPES_BY_NAME = {each.name: each for each in PG_TYPES}
OID_TYPES = frozenset(TYPES_BY_NAME[each] for each in ("oid", *_OID_ALIASES))  # `oid` and the reg* types
_BY_STORAGE = {(each.type, each.declared): each for each in PG_TYPES if each.type} | {
    (Type.NULL, ""): TYPES_BY_NAME["text"],
    (Type.ANY, ""): TYPES_BY_NAME["text"],
    (Type.EXACT_REAL, ""): TYPES_BY_NAME["float8"],
    (Type.TEXT, "CHAR"): TYPES_BY_NAME["bpchar"],
    (Type.TEXT_ARRAY, "CHAR"): TYPES_BY_NAME["_bpchar"],
}


def pg_type_of(info: Any) -> PgType:
    """Return the type of anything with `type` and `declared`: a `TypeInfo`, a column or an expression."""
    if (kind := _BY_STORAGE.get((info.type, info.declared.partition("(")[0]))) is not None:
        return kind
    return enum_type(info.declared, bool(info.type.element)) if is_enum(info.declared) else _BY_STORAGE[info.type, ""]


# Types are compared by identity, so a definition keeps its object for as long as anything uses that.
_ENUM_TYPES = WeakValueDictionary[tuple[str, bool], PgType]()


@lru_cache(512)
def enum_type(declared: str, is_array: bool) -> PgType:
    """Return an enum type, or the type of its arrays."""
    enum = parse_enum(declared)
    oid, name = FIRST_OBJECT_OID + enum.id, quote_name(enum.name)
    if is_array:
        names, element = (f"_{enum.name}", f"{name}[]"), enum_type(declared, False)
        kind = _EnumPgType(oid + ENUM_ARRAY_OFFSET, *names, 0, -1, "A", "i", "x", Type.TEXT_ARRAY, declared, element)
    else:
        kind = _EnumPgType(oid, enum.name, name, oid + ENUM_ARRAY_OFFSET, 4, "E", "i", "p", Type.TEXT, declared)
    return _ENUM_TYPES.setdefault((declared, is_array), kind)


def is_builtin_type(name: str) -> bool:
    """Return whether PostgreSQL has a type of this name, as far as the engine knows."""
    return name in TYPES_BY_NAME or name in _RANGE_TYPES


def named_type(name: str) -> PgType:
    """Return a type that is known to exist, given its catalog name, with `[]` for an array."""
    return TYPES_BY_NAME[name[:-2]].array if name.endswith("[]") else TYPES_BY_NAME[name]


def type_modifier(info: Any) -> int:
    """Return the typmod of a `TypeInfo`, a `ColumnType` or a column, or -1 if it has none."""
    if getattr(info, "digits", 0):
        return int((info.digits << 16 | info.scale) + LENGTH_HEADER)
    name, size = split_declared(info.declared)
    if name.startswith("INTERVAL"):
        return INTERVAL_MASKS[name.removeprefix("INTERVAL").strip()] << 16 | (_ANY_PRECISION if size is None else size)
    return -1 if size is None else size + LENGTH_HEADER * (name in ("CHAR", "VARCHAR"))


def type_of_oid(oid: int) -> TypeInfo:
    """Return the type of a nullable parameter. 0 means UNKNOWN. Raises 42704 or 0A000."""
    if not oid:
        return TypeInfo(Type.UNKNOWN, True)
    if (type_id := oid % ENUM_ARRAY_OFFSET - FIRST_OBJECT_OID) > 0 and oid < 2 * ENUM_ARRAY_OFFSET:
        return TypeInfo(
            Type.TEXT if oid < ENUM_ARRAY_OFFSET else Type.TEXT_ARRAY, True, enum_reference("", -1, type_id)
        )
    if oid not in TYPES_BY_OID:
        raise SqlError("42704", f"type with OID {oid} does not exist")
    return _supported(TYPES_BY_OID[oid], -1).info


def _supported(kind: PgType, location: int) -> PgType:
    if kind.type is None:
        raise SqlError("0A000", f"type {kind.sql_name} is not supported", location, "see docs/postgres/types.md")
    return kind


def resolve_postgres_type(name: str, modifiers: Sequence[int], is_array: bool, location: int) -> ColumnType:
    """Resolve a catalog name such as `int4` and its modifiers, as PostgreSQL's grammar yields them.

    Any other name gives a reference to an enum type. Raises 42704, 0A000, 42601 or 22023.
    """
    if name in _RANGE_TYPES:
        raise SqlError("0A000", f"type {name} is not supported", location, "use a column for each bound")
    if name not in TYPES_BY_NAME and not modifiers:
        return ColumnType(Type.TEXT_ARRAY if is_array else Type.TEXT, declared=enum_reference(name, location))
    if name not in TYPES_BY_NAME:
        raise SqlError("42704", f'type "{name[:63]}" does not exist', location)
    kind = TYPES_BY_NAME[name]
    if is_array and not name.startswith("_"):
        if not kind.array_oid:
            raise SqlError("42704", f'type "{name}[]" does not exist', location)
        kind = TYPES_BY_OID[kind.array_oid]
    storage = _supported(kind, location).info.type
    if not modifiers:
        return ColumnType(storage, declared=kind.declared)
    element = kind.element or kind
    if element.name == "numeric":
        return ColumnType(storage, *_numeric_modifiers(modifiers, location))
    return ColumnType(storage, declared=_modified(element, modifiers, location))


def _numeric_modifiers(modifiers: Sequence[int], location: int) -> tuple[int, int]:
    digits, scale = (*modifiers, 0)[:2]
    if len(modifiers) > 2 or not 1 <= digits <= 1000:
        raise SqlError("22023", f"NUMERIC precision {digits} must be between 1 and 1000", location)
    if not 0 <= scale <= min(digits, NUMERIC_DIGITS_MAX):
        message = f"a NUMERIC scale that is negative, or above the precision or {NUMERIC_DIGITS_MAX}, is not supported"
        raise SqlError("0A000", message, location)
    return digits, scale


def _modified(kind: PgType, modifiers: Sequence[int], location: int) -> str:
    """Return the declared type for a type other than NUMERIC with its modifiers."""
    name = {"bpchar": "CHAR"}.get(kind.name, kind.name.upper())
    if name not in ("CHAR", "VARCHAR", "TIME", "TIMESTAMP", "TIMESTAMPTZ", "INTERVAL") or kind.name == "char":
        raise SqlError("42601", f'type modifier is not allowed for type "{kind.name}"', location)
    if name == "INTERVAL":
        fields = next((each for each, mask in INTERVAL_MASKS.items() if mask == modifiers[0]), None)
        if fields is None:
            raise SqlError("22023", "invalid INTERVAL type modifier", location)
        name, modifiers = f"INTERVAL {fields}".strip(), modifiers[1:]
        if not modifiers:
            return name if fields else ""
    if len(modifiers) > 1 or modifiers[0] < 0:
        raise SqlError("22023", "invalid type modifier", location)
    if kind.type is not Type.TEXT:
        return f"{name}({min(modifiers[0], FRACTION_PLACES_MAX)})"
    limit = CHAR_LENGTH_MAX if name == "CHAR" else VARCHAR_LENGTH_MAX
    if not 1 <= modifiers[0] <= limit:
        raise SqlError("22023", f"length for type {name.lower()} must be between 1 and {limit}", location)
    return f"{name}({modifiers[0]})"
