"""The storage types, in which values are stored and computed, and the rules for combining them.

A column or an expression has a storage type and, if there is more to say, a *declared type* such as VARCHAR(40), INT4
or an enum. What a type does is defined in sql_lite_frontend/base/datatypes/.
"""

from typing import ClassVar, NamedTuple, Protocol

lazy from argosy.sql.base.datatypes.definition import DataType

STORAGE_TYPES: dict[str, "Type"] = {}  # by the name that descriptors and pushed programs hold


class Type:
    """A storage type. There is one object for each, so they are compared with `is`.

    The types that the engine's own rules mention are attributes of this class. Any other is created by its module.
    """

    __slots__ = ("array", "element", "value")

    NULL: ClassVar["Type"]  # the type of a bare NULL, which is compatible with every other type
    BOOLEAN: ClassVar["Type"]
    INTEGER: ClassVar["Type"]
    # The type of a decimal literal, and of an expression over such literals and INTEGERs. It is computed in decimal
    # (sql_lite_frontend/functions/exact.py), and takes the type of a NUMERIC or REAL that it is combined with. No
    # column has it, and results and messages present it as REAL.
    EXACT_REAL: ClassVar["Type"]
    NUMERIC: ClassVar["Type"]
    REAL: ClassVar["Type"]
    TEXT: ClassVar["Type"]
    BLOB: ClassVar["Type"]
    DATE: ClassVar["Type"]
    TIMESTAMP: ClassVar["Type"]
    TIMESTAMPTZ: ClassVar["Type"]
    TIME: ClassVar["Type"]
    INTERVAL: ClassVar["Type"]
    JSON: ClassVar["Type"]
    JSONB: ClassVar["Type"]
    ANY: ClassVar["Type"]  # a number or a text from row to row, as in SQLite's columns without a type
    UNKNOWN: ClassVar["Type"]  # a quoted literal or a parameter in PostgreSQL's dialect, until its context gives a type

    def __init__(self, value: str, element: "Type | None" = None, array: "Type | None" = None) -> None:
        """Create a type and, unless it borrows `array` from another, the type of its arrays."""
        assert value not in STORAGE_TYPES, f"the storage type {value} exists already"
        STORAGE_TYPES[value] = self
        self.value = value
        self.element = element  # None unless this is an array type
        self.array: Type = self if element else array or Type(f"{value}[]", self)  # An array of arrays has their type.

    def __str__(self) -> str:
        return "REAL" if self is Type.EXACT_REAL else self.value

    def __repr__(self) -> str:
        return f"Type.{self.value}"


Type.BOOLEAN, Type.TEXT, Type.BLOB, Type.JSON, Type.JSONB = map(Type, ("BOOLEAN", "TEXT", "BLOB", "JSON", "JSONB"))
Type.INTEGER, Type.NUMERIC, Type.REAL, Type.INTERVAL = map(Type, ("INTEGER", "NUMERIC", "REAL", "INTERVAL"))
Type.DATE, Type.TIME, Type.TIMESTAMP, Type.TIMESTAMPTZ = map(Type, ("DATE", "TIME", "TIMESTAMP", "TIMESTAMPTZ"))
Type.NULL, Type.ANY, Type.UNKNOWN = (Type(each, array=Type.TEXT.array) for each in ("NULL", "ANY", "UNKNOWN"))
Type.EXACT_REAL = Type("EXACT_REAL", array=Type.NUMERIC.array)


class Typed(Protocol):
    """Anything that has a type: a `TypeInfo`, a column, a cast or an expression."""

    @property
    def type(self) -> Type:
        """The storage type."""

    @property
    def declared(self) -> "DataType | None":
        """The declared type, or None if the storage type says everything. An array has that of its elements."""


class TypeInfo(NamedTuple):
    """The type and nullability of a parameter, a result column or a type name."""

    type: Type
    nullable: bool = False
    declared: "DataType | None" = None


class TypesWithArrays(tuple[TypeInfo, ...]):
    """The column types of a result that has an array. A client can test for this class without looking at each type."""

    __slots__ = ()


# Ordered from narrowest to widest. Arithmetic on two types gives the wider one.
NUMBER_TYPES = (Type.INTEGER, Type.EXACT_REAL, Type.NUMERIC, Type.REAL)
NUMBER_LIKE_TYPES = (*NUMBER_TYPES, Type.BOOLEAN)
TEMPORAL_TYPES = (Type.DATE, Type.TIMESTAMP, Type.TIMESTAMPTZ)
JSON_TYPES = (Type.JSON, Type.JSONB)
ANY_MEMBER_TYPES = (*NUMBER_LIKE_TYPES, Type.TEXT)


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


# Equal values of these types can differ in a way that a function sees: 1.0 and 1.00, or '1 day' and '24 hours'.
INEXACT_TYPES = (Type.NUMERIC, Type.EXACT_REAL, Type.REAL, Type.INTERVAL, Type.ANY)
