"""The types of columns and expressions, their SQL names, and the rules for combining them."""

from enum import Enum
from typing import NamedTuple


class Type(Enum):
    """The type of a value. NULL is the type of a bare NULL and is compatible with every other type.

    EXACT_REAL is the type of a decimal literal, and of an expression over such literals and INTEGERs. It is computed in
    decimal (sql_lite_frontend/functions/exact.py), and takes the type of a NUMERIC or REAL that it is combined with. It
    exists only inside a plan: no column has it, and results and messages present it as REAL.

    ANY is a number or a text from row to row. It is the type of SQLite's `json_extract` and of a column without a type.

    UNKNOWN is the type of a quoted literal or a parameter in PostgreSQL's dialect, until its context gives it one.

    The values of the array types are `Array`s (arrays.py). An array's declared type is that of its elements.
    """

    NULL = "NULL"
    BOOLEAN = "BOOLEAN"
    INTEGER = "INTEGER"
    EXACT_REAL = "EXACT_REAL"
    NUMERIC = "NUMERIC"
    REAL = "REAL"
    TEXT = "TEXT"
    BLOB = "BLOB"
    DATE = "DATE"
    TIMESTAMP = "TIMESTAMP"
    TIMESTAMPTZ = "TIMESTAMPTZ"
    TIME = "TIME"
    INTERVAL = "INTERVAL"
    UUID = "UUID"
    JSON = "JSON"
    JSONB = "JSONB"
    ANY = "ANY"
    UNKNOWN = "UNKNOWN"
    BOOLEAN_ARRAY = "BOOLEAN[]"
    INTEGER_ARRAY = "INTEGER[]"
    NUMERIC_ARRAY = "NUMERIC[]"
    REAL_ARRAY = "REAL[]"
    TEXT_ARRAY = "TEXT[]"
    BLOB_ARRAY = "BLOB[]"
    DATE_ARRAY = "DATE[]"
    TIMESTAMP_ARRAY = "TIMESTAMP[]"
    TIMESTAMPTZ_ARRAY = "TIMESTAMPTZ[]"
    TIME_ARRAY = "TIME[]"
    INTERVAL_ARRAY = "INTERVAL[]"
    UUID_ARRAY = "UUID[]"
    JSON_ARRAY = "JSON[]"
    JSONB_ARRAY = "JSONB[]"

    @property
    def element(self) -> "Type | None":
        """The type of an array's elements, or None if this is not an array type."""
        return _ELEMENT_TYPES.get(self)

    @property
    def array(self) -> "Type":
        """The type of an array of such values. An array of arrays has their type, and untyped values become TEXT."""
        return self if self in _ELEMENT_TYPES else _ARRAY_TYPES.get(self, Type.TEXT_ARRAY)

    def __str__(self) -> str:
        return "REAL" if self is Type.EXACT_REAL else self.value


_ELEMENT_TYPES = {kind: Type(kind.value.removesuffix("[]")) for kind in Type if kind.value.endswith("[]")}
_ARRAY_TYPES = {element: kind for kind, element in _ELEMENT_TYPES.items()} | {Type.EXACT_REAL: Type.NUMERIC_ARRAY}
ARRAY_TYPES = tuple(_ELEMENT_TYPES)


class TypeInfo(NamedTuple):
    """The type and nullability of a parameter or a result column."""

    type: Type
    nullable: bool = False
    declared: str = ""  # the declared type, such as CHAR(2), if it says more than `type`


class TypesWithArrays(tuple[TypeInfo, ...]):
    """The column types of a result that has an array. A client can test for this class without looking at each type."""

    __slots__ = ()


class PreciseTypeInfo(TypeInfo):
    """The type of a result column that comes straight from a column of type NUMERIC(digits, scale)."""

    digits: int
    scale: int


# Ordered from narrowest to widest. Arithmetic on two types gives the wider one.
NUMBER_TYPES = (Type.INTEGER, Type.EXACT_REAL, Type.NUMERIC, Type.REAL)
TEMPORAL_TYPES = (Type.DATE, Type.TIMESTAMP, Type.TIMESTAMPTZ)
JSON_TYPES = (Type.JSON, Type.JSONB)
# The types that are written as quoted text, so that a text parameter can stand for them too.
TEXT_FORM_TYPES = (*TEMPORAL_TYPES, Type.TIME, Type.INTERVAL, Type.UUID, *JSON_TYPES)
ANY_MEMBER_TYPES = (*NUMBER_TYPES, Type.BOOLEAN, Type.TEXT)


def common_type(left: Type, right: Type) -> Type | None:
    """Return the type that can hold values of both types, or None if there is none."""
    if left is right or right is Type.NULL:
        return left
    if left is Type.NULL:
        return right
    for family in (NUMBER_TYPES, TEMPORAL_TYPES, JSON_TYPES):
        if left in family and right in family:
            return family[max(family.index(left), family.index(right))]
    if left.element and right.element:
        element = common_type(left.element, right.element)
        return element and element.array
    if Type.ANY in (left, right):
        other = right if left is Type.ANY else left
        return Type.ANY if other in ANY_MEMBER_TYPES else other
    return None
