"""The types of columns and expressions, their SQL names, and the rules for combining them."""

from enum import Enum
from typing import NamedTuple


class Type(Enum):
    """The type of a value. NULL is the type of a bare NULL and is compatible with every other type.

    EXACT_REAL is the type of a decimal literal, and of an expression over such literals and INTEGERs. It is computed in
    decimal (sql_lite_frontend/functions/exact.py), and takes the type of a NUMERIC or REAL that it is combined with. It
    exists only inside a plan: no column has it, and results and messages present it as REAL.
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

    def __str__(self) -> str:
        return "REAL" if self is Type.EXACT_REAL else self.value


class TypeInfo(NamedTuple):
    """The type and nullability of a parameter or a result column."""

    type: Type
    nullable: bool = False
    declared: str = ""  # the declared type, such as CHAR(2), if it says more than `type`


# Ordered from narrowest to widest. Arithmetic on two types gives the wider one.
NUMBER_TYPES = (Type.INTEGER, Type.EXACT_REAL, Type.NUMERIC, Type.REAL)
TEMPORAL_TYPES = (Type.DATE, Type.TIMESTAMP)

# Maps sqlglot's type names to types. Types whose length or width would have to be enforced are left out.
TYPES_BY_NAME = {
    "BOOLEAN": Type.BOOLEAN,
    "INT": Type.INTEGER,
    "BIGINT": Type.INTEGER,
    "DOUBLE": Type.REAL,
    "FLOAT": Type.REAL,
    "DECIMAL": Type.NUMERIC,
    "TEXT": Type.TEXT,
    "VARCHAR": Type.TEXT,
    "VARBINARY": Type.BLOB,
    "BLOB": Type.BLOB,
    "DATE": Type.DATE,
    "TIMESTAMP": Type.TIMESTAMP,
    "DATETIME": Type.TIMESTAMP,
}


def common_type(left: Type, right: Type) -> Type | None:
    """Return the type that can hold values of both types, or None if there is none."""
    if left is right or right is Type.NULL:
        return left
    if left is Type.NULL:
        return right
    if left in NUMBER_TYPES and right in NUMBER_TYPES:
        return NUMBER_TYPES[max(NUMBER_TYPES.index(left), NUMBER_TYPES.index(right))]
    if left in TEMPORAL_TYPES and right in TEMPORAL_TYPES:
        return Type.TIMESTAMP
    return None
