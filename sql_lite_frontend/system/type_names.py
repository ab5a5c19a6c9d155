"""Types as the catalog names them: format_type, the input of regtype, and the precisions in information_schema."""

import re

from argosy.sql.base.datatypes.builtin.times import INTERVAL_MASKS
from argosy.sql.base.datatypes.definition import LENGTH_HEADER, UserType
from argosy.sql.base.datatypes.pg_types import (
    TYPES_BY_NAME,
    TYPES_BY_OID,
    PgType,
    pg_type_of,
    resolve_postgres_type,
    type_modifier,
)
from argosy.sql.base.errors import SqlError
from argosy.sql.base.system.qualified import schema_of
from argosy.sql.base.system.relations import PG_CATALOG, PUBLIC
from argosy.sql.base.types import Typed

OIDS = {name: each.oid for name, each in TYPES_BY_NAME.items()}
_ANY_PRECISION = 0xFFFF
_OCTETS_MAX, _OCTETS_PER_CHARACTER = 1 << 30, 4
_INTERVAL_FIELDS = {mask: fields for fields, mask in INTERVAL_MASKS.items()}
_CHARACTER_TYPES, _TIME_TYPES = ("bpchar", "varchar"), ("time", "timetz", "timestamp", "timestamptz")
_BINARY_PRECISIONS = {"int2": 16, "int4": 32, "int8": 64, "float4": 24, "float8": 53}
# The spellings that the grammar knows. In quotes, only the catalog's names are valid.
_SQL_NAMES = {each.sql_name: name for name, each in TYPES_BY_NAME.items()} | {
    "int": "int4", "float": "float8", "decimal": "numeric", "dec": "numeric", "char": "bpchar", "nchar": "bpchar",
    "char varying": "varchar", "national character": "bpchar", "national character varying": "varchar",
}  # fmt: skip
_TYPE_NAME = re.compile(
    r'(?:(?P<schema>"[^"]+"|\w+) ?\. ?)?(?:"(?P<quoted>[^"]+)"|(?P<words>\w+(?: (?!array\b)\w+){0,3}))'
    r" ?(?:\( ?(?P<modifiers>\d{1,9}(?: ?, ?\d{1,9})?) ?\))? ?(?P<zone>with(?:out)? time zone)?"
    r"(?P<array>(?: ?\[\d*\])+| ?array(?: ?\[\d*\])?)?",
    re.IGNORECASE,
)


class EnumOid(int):
    """The OID of an enum type or of its array type, together with that type. A row needs a plain integer."""

    kind: PgType
    qualified: bool  # whether its name is written with the schema


def oid_of(kind: PgType, qualified: bool = False) -> int:
    """Return the OID of a type, in a form for which the functions of this module need no catalog."""
    if kind.oid in TYPES_BY_OID:
        return kind.oid
    oid = EnumOid(kind.oid)
    oid.kind, oid.qualified = kind, qualified
    return oid


def type_schema(kind: PgType) -> str:
    """Return the schema of a type."""
    return (
        schema_of(kind.declared.name)
        if isinstance(kind.declared, UserType) and kind.oid not in TYPES_BY_OID
        else PG_CATALOG
    )


def find_type(oid: int) -> PgType:
    """Return the type for a result of `oid_of`."""
    return oid.kind if isinstance(oid, EnumOid) else TYPES_BY_OID[oid]


def type_key(typed: Typed, qualified: bool = False) -> tuple[int, int]:
    """Return the OID and the modifier of a column's or a value's type."""
    return oid_of(pg_type_of(typed), qualified), type_modifier(typed)


def array_oid(oid: int) -> int:
    """Return the array type of a type, or 0."""
    if isinstance(oid, EnumOid):
        return oid_of(oid.kind.array, oid.qualified)
    return TYPES_BY_OID[oid].array_oid if oid else 0


def element_oid(oid: int) -> int:
    """Return the element type of an array type, or 0."""
    element = find_type(oid).element if oid else None
    return 0 if element is None else element.oid


def format_type(oid: int, modifier: int | None = None) -> str:
    """Return the SQL name of a type. A modifier of -1 says that there is none, and None that it is not known."""
    if isinstance(oid, EnumOid):
        return f"{PUBLIC}." * (oid.qualified and type_schema(oid.kind) == PUBLIC) + oid.kind.sql_name
    kind = TYPES_BY_OID.get(oid)
    if kind is None:
        return "???" if oid else "-"
    if kind.element is not None and kind.name.startswith("_"):
        return f"{format_type(kind.element.oid, modifier)}[]"
    if modifier is None or modifier < 0:  # Plain `character` would mean a length of 1.
        return "bpchar" if kind.name == "bpchar" and modifier is not None else kind.sql_name
    if kind.name == "numeric":
        return f"numeric({numeric_precision(oid, modifier)},{numeric_scale(oid, modifier)})"
    if kind.name == "interval":
        return f"interval {(interval_type(oid, modifier) or '').lower()}".strip() + interval_places(modifier)
    if kind.name in _TIME_TYPES:
        return kind.sql_name.replace(" ", f"({modifier}) ", 1)
    if kind.name in _CHARACTER_TYPES:
        return f"{kind.sql_name}({modifier - LENGTH_HEADER})"
    return kind.sql_name if kind.name in (*_BINARY_PRECISIONS, "bool") else f"{kind.sql_name}({modifier})"


def interval_places(modifier: int) -> str:
    """Return the precision of an interval type in parentheses, if it has one."""
    return "" if modifier & _ANY_PRECISION == _ANY_PRECISION else f"({modifier & _ANY_PRECISION})"


def parse_type(text: str) -> tuple[PgType, int] | None:
    """Return the type and the modifier that a text names, or None if there is no such type. Raises 42601."""
    match = _TYPE_NAME.fullmatch(" ".join(text.split()))
    if match is None:
        raise SqlError("42601", f'invalid type name "{text[:80]}"')
    words = " ".join(filter(None, (match["words"], match["zone"]))).lower()
    modifiers = [int(each) for each in match["modifiers"].split(",")] if match["modifiers"] else []
    if words.startswith("interval") and (mask := INTERVAL_MASKS.get(words[len("interval ") :].upper())):
        words, modifiers = "interval", [mask, *modifiers]
    elif words == "float" and modifiers:
        words, modifiers = "float4" if modifiers[0] <= _BINARY_PRECISIONS["float4"] else "float8", []
    elif words in ("char", "character"):
        modifiers = modifiers or [1]
    kind = TYPES_BY_NAME.get(match["quoted"] or (words if match["schema"] else _SQL_NAMES.get(words, words)))
    if kind is None or (match["schema"] or "pg_catalog").lower().strip('"') != "pg_catalog":
        return None
    modifier = type_modifier(resolve_postgres_type(kind.name, modifiers, False, -1)) if modifiers and kind.type else -1
    return kind.array if match["array"] else kind, modifier


def parse_enum_name(text: str) -> tuple[str, str, bool] | None:
    """Return the schema and the name in a text that could name an enum type, and whether it asks for the array type."""
    match = _TYPE_NAME.fullmatch(" ".join(text.split()))
    if match is None or match["modifiers"]:
        return None
    schema = match["schema"] or ""
    return (
        schema[1:-1] if schema.startswith('"') else schema.lower(),
        match["quoted"] or match["words"].lower(),
        bool(match["array"]),
    )


def _name(oid: int) -> str:
    return TYPES_BY_OID[oid].name if oid in TYPES_BY_OID else ""


def character_length(oid: int, modifier: int) -> int | None:
    """Return the maximum length of a character type, or None."""
    return modifier - LENGTH_HEADER if modifier >= 0 and _name(oid) in _CHARACTER_TYPES else None


def octet_length(oid: int, modifier: int) -> int | None:
    """Return the maximum size in bytes of a character type, or None."""
    if _name(oid) not in (*_CHARACTER_TYPES, "text"):
        return None
    return _OCTETS_MAX if modifier < 0 else (modifier - LENGTH_HEADER) * _OCTETS_PER_CHARACTER


def numeric_precision(oid: int, modifier: int) -> int | None:
    """Return the precision of a number type in digits of its radix, or None."""
    if _name(oid) == "numeric" and modifier >= 0:
        return (modifier - LENGTH_HEADER) >> 16
    return _BINARY_PRECISIONS.get(_name(oid))


def numeric_radix(oid: int, _: int) -> int | None:
    """Return the radix of a number type, or None."""
    return 10 if _name(oid) == "numeric" else 2 if _name(oid) in _BINARY_PRECISIONS else None


def numeric_scale(oid: int, modifier: int) -> int | None:
    """Return the scale of an exact number type, or None."""
    if _name(oid) == "numeric" and modifier >= 0:
        return (modifier - LENGTH_HEADER) & _ANY_PRECISION
    return 0 if _name(oid) in ("int2", "int4", "int8") else None


def datetime_precision(oid: int, modifier: int) -> int | None:
    """Return the decimal places of the seconds in a date or time type, or None."""
    if _name(oid) not in (*_TIME_TYPES, "interval"):
        return 0 if _name(oid) == "date" else None
    return 6 if modifier & _ANY_PRECISION == _ANY_PRECISION else modifier & _ANY_PRECISION


def interval_type(oid: int, modifier: int) -> str | None:
    """Return the fields of an interval type, such as DAY TO HOUR, or None."""
    return _INTERVAL_FIELDS.get(modifier >> 16) or None if _name(oid) == "interval" else None
