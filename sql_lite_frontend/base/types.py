"""The types of columns and expressions, their names in SQL, and which of them fit each other.

Owns `Type` and the rules between types; an expression has its type before it runs. Does not own values
(sql_lite_frontend/base/values.py). Read next: sql_lite_frontend/base/values.py.
"""

from enum import Enum
from typing import NamedTuple


class Type(Enum):
    """The type of a value. NULL is that of a bare NULL, and fits all others.

    EXACT_REAL is the type of a decimal literal, and of an expression over such literals and INTEGERs. It is computed
    in decimal (sql_lite_frontend/functions/exact.py), and takes the type of a NUMERIC or REAL that it meets. It exists only
    inside a plan: no column has it, and results and messages present it as REAL.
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
    """What is known of a parameter before it is given: its type, and whether it may be NULL."""

    type: Type
    nullable: bool = False


NUMBER_TYPES = (Type.INTEGER, Type.EXACT_REAL, Type.NUMERIC, Type.REAL)  # in this order: the later one is that of a + b
TEMPORAL_TYPES = (Type.DATE, Type.TIMESTAMP)

# Names of sqlglot's types -> ours. Names with a length or a width that would have to be kept are not here.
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
    """The type that values of both can have, None if there is none."""
    if left is right or right is Type.NULL:
        return left
    if left is Type.NULL:
        return right
    if left in NUMBER_TYPES and right in NUMBER_TYPES:
        return NUMBER_TYPES[max(NUMBER_TYPES.index(left), NUMBER_TYPES.index(right))]
    if left in TEMPORAL_TYPES and right in TEMPORAL_TYPES:
        return Type.TIMESTAMP
    return None
