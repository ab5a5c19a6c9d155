"""The list of the SQL types, the look-ups that are derived from it, and the casts of Argosy's dialect.

Other modules derive tables of their own when they are imported, so a type must be registered before that.
"""

from collections.abc import Sequence
from functools import partial

from argosy.sql.base.arrays import Array, format_array, parse_array
from argosy.sql.base.datatypes.builtin.arrays import VECTOR_TYPES
from argosy.sql.base.datatypes.builtin.bits import Bit
from argosy.sql.base.datatypes.builtin.boolean import BOOLEAN
from argosy.sql.base.datatypes.builtin.documents import Json, Jsonb
from argosy.sql.base.datatypes.builtin.dynamic import DYNAMIC_TYPES, to_any
from argosy.sql.base.datatypes.builtin.fractions import FRACTION_TYPES
from argosy.sql.base.datatypes.builtin.inet import Inet
from argosy.sql.base.datatypes.builtin.integers import INTEGER_TYPES
from argosy.sql.base.datatypes.builtin.records import RecordType
from argosy.sql.base.datatypes.builtin.text import CHARACTER_TYPES
from argosy.sql.base.datatypes.builtin.times import DATE_TIME_TYPES
from argosy.sql.base.datatypes.builtin.uuid import Uuid
from argosy.sql.base.datatypes.definition import Converter, DataType, Reader, Writer
from argosy.sql.base.datatypes.text_search.configurations import REGCONFIG
from argosy.sql.base.datatypes.text_search.queries import TsQuery
from argosy.sql.base.datatypes.text_search.vectors import TsVector
from argosy.sql.base.errors import UNSUPPORTED_HINTS, SqlError
from argosy.sql.base.rows import Value
from argosy.sql.base.types import NUMBER_LIKE_TYPES, Type, TypeInfo
from argosy.sql.base.values import parse_bytea

PLAIN_TYPES: dict[Type, DataType] = {}  # for each storage type other than an array
REGISTERED_TYPES: list[DataType] = []
TYPE_NAMES: dict[str, DataType] = {}  # the names of Argosy's dialect, in upper case
SQL_TYPES: dict[type, Type] = {}  # by the Python class of a value
TEXT_FORM_TYPES: list[Type] = []  # They are written as quoted text, so a text parameter can stand for them too.
CASTS: dict[Type, Converter] = {}  # Each takes a value of any type that `can_cast` allows.
# Names of several words that are recognized only so that the error can give them in full.
REFUSED_TYPE_NAMES = ("TIME WITH TIME ZONE", "BIT VARYING")
_TO_TEXT: dict[type, Writer] = {Array: lambda array: format_array(array, _element_to_text)}


def register(kind: DataType) -> None:
    """Make a type known. The names that it inherits from another type stay with that one."""
    REGISTERED_TYPES.append(kind)
    for name in filter(None, (*kind.names.split(", "), postgres_spelling(kind))):
        TYPE_NAMES.setdefault(name, kind)
    if kind.storage.element or PLAIN_TYPES.setdefault(kind.storage, kind) is not kind:
        return
    if kind.value_class:
        SQL_TYPES[kind.value_class], _TO_TEXT[kind.value_class] = kind.storage, kind.show
    if kind.accepts:
        TEXT_FORM_TYPES.append(kind.storage)
    if kind.storage.array.element is kind.storage:
        CASTS[kind.storage] = cast = _make_cast(kind)
        CASTS[kind.storage.array] = partial(_cast_array, parse_bytea if kind.storage is Type.BLOB else cast, cast)


def postgres_spelling(kind: DataType | None) -> str:
    """Return Argosy's name for a type that only PostgreSQL's dialect creates, and nothing for any other type."""
    return f"PG_{kind.catalog.name.upper()}" if kind and kind.postgres_only and kind.typmod() < 0 else ""


def type_info(kind: DataType, is_array: bool = False) -> TypeInfo:
    """Return the type of a nullable value of `kind`, or of an array of such values."""
    declared = None if kind == PLAIN_TYPES.get(kind.storage) else kind
    return TypeInfo(kind.storage.array if is_array else kind.storage, True, declared)


def resolve_type(name: str, sizes: Sequence[int], location: int) -> TypeInfo:
    """Resolve an upper-case type name and the numbers in its parentheses. Raises 0A000 or 42601."""
    scalar = name.replace("[]", "")
    if scalar not in TYPE_NAMES:
        name = scalar
    elif (kind := TYPE_NAMES[scalar].with_sizes(scalar, sizes, location)).storage is not Type.ANY or name == scalar:
        return type_info(kind, name != scalar)
    supported = "supported types are " + ", ".join(dict.fromkeys(str(each.storage) for each in TYPE_NAMES.values()))
    hint = UNSUPPORTED_HINTS.get(f"{name} in a type", supported)
    raise SqlError("0A000", f"type {name[:40]} is not supported", location, hint)


def can_cast(source: Type, target: Type) -> bool:
    """Return whether Argosy's dialect can cast `source` to `target`."""
    if source is target or Type.TEXT in (source, target) or source is Type.NULL:
        return True
    if source.element or target.element:
        return bool(source.element and target.element and can_cast(source.element, target.element))
    return source is Type.ANY or target in PLAIN_TYPES[source].casts_to


def to_text(value: Value) -> str:
    """Convert a value to text, as CAST(… AS TEXT) does."""
    return _TO_TEXT.get(type(value), str)(value)


def _element_to_text(value: Value) -> str:
    if isinstance(value, bool):
        return "t" if value else "f"
    return "\\x" + value.hex() if isinstance(value, bytes) else to_text(value)


def _make_cast(kind: DataType) -> Converter:
    target, parse = kind.storage, kind.parse
    convert = to_text if target is Type.TEXT else kind.convert
    # A `datetime` may be a TIMESTAMP or a TIMESTAMPTZ, so its class does not show that it needs no conversion.
    unchanged = None if target in (Type.TIMESTAMP, Type.TIMESTAMPTZ) else kind.value_class

    def cast(value: Value) -> Value:
        if type(value) is tuple:
            value = value[1] if target in NUMBER_LIKE_TYPES else str(value[1])
        if type(value) is unchanged:
            return value
        if not isinstance(value, str):
            return convert(value)
        try:
            return parse(value)
        except ValueError, LookupError, ArithmeticError:
            hint = "use now() for the present time" if value.strip().lower() == "now" else kind.format_hint
            raise SqlError("22P02", f"{value[:40]!r} is not a valid {target} value", hint=hint) from None

    return cast


def _cast_array(read: Reader, cast: Converter, value: str | Array) -> Array:
    return parse_array(value, read) if isinstance(value, str) else value.map(cast)


for _each in (
    BOOLEAN, *INTEGER_TYPES, *FRACTION_TYPES, *CHARACTER_TYPES, Inet(), *DATE_TIME_TYPES, Uuid(), Json(), Jsonb(),
    *DYNAMIC_TYPES, *VECTOR_TYPES, RecordType(PLAIN_TYPES, SQL_TYPES, _element_to_text), Bit(),
    TsVector(), TsQuery(), REGCONFIG,
):  # fmt: skip
    register(_each)
CASTS[Type.ANY] = to_any
