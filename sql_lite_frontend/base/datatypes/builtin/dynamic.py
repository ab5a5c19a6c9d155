"""ANY, a number or a text from row to row, and the types of the values that have no type yet.

A value of type ANY is `(0, number)` or `(1, text)`, so that numbers sort first.
"""

from datetime import UTC, tzinfo
from decimal import Decimal

from argosy.sql.base.datatypes.builtin.text import TEXT, Text
from argosy.sql.base.datatypes.definition import CatalogEntry, DataType, Reader
from argosy.sql.base.datatypes.keys import NULL, encode_numeric, encode_string
from argosy.sql.base.rows import Value
from argosy.sql.base.types import Type
from argosy.sql.base.values import INTEGER_MAX, INTEGER_MIN, check_real


class Dynamic(DataType):
    """ANY. PostgreSQL's clients see it as text."""

    storage = Type.ANY
    catalog = Text.catalog
    names = "ANY, NUM"  # SQLite's CREATE TABLE ... AS declares decimals, dates and booleans as NUM.
    filler = (1, "")

    def reader(self, zone: tzinfo = UTC) -> Reader:
        return to_any

    def encode(self, value: tuple[int, Value]) -> bytes:
        member = value[1]
        text = f"t{member}" if isinstance(member, str) else f"{'i' if isinstance(member, int) else 'r'}{member!r}"
        return text.encode()

    def decode(self, stored: bytes) -> tuple[int, Value]:
        kind, text = stored[:1], stored[1:].decode()
        return (1, text) if kind == b"t" else (0, int(text) if kind == b"i" else float(text))

    def key(self, value: tuple[int, Value]) -> bytes:
        """Equal numbers get the same key, and all numbers sort before text."""
        member = value[1]
        if isinstance(member, str):
            return encode_string(member)
        return encode_numeric(Decimal(int(member) if abs(member) < 2**64 and member == int(member) else repr(member)))


def to_any(value: Value) -> tuple[int, Value]:
    """Convert a number, a BOOLEAN or a text to a value of type ANY."""
    if isinstance(value, str):
        return 1, str(value)  # It may be of a subclass.
    return 0, int(value) if isinstance(value, int) and INTEGER_MIN <= value <= INTEGER_MAX else check_real(
        float(Decimal(value))
    )


class _Null(DataType):
    storage = Type.NULL
    catalog = Text.catalog
    value_class = type(None)
    key = staticmethod(lambda _: NULL)
    read = staticmethod(TEXT.read)


class _Unknown(DataType):
    storage = Type.UNKNOWN
    catalog = CatalogEntry(705, "unknown", 0, -2, "Xcp")
    read = staticmethod(TEXT.read)


DYNAMIC_TYPES = (Dynamic(), _Null(), _Unknown())
