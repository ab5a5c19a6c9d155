"""Values that are equal in SQL but stored differently: `char(n)` with padding, and jsonb such as 1 and 1.0."""

from collections.abc import Callable

from argosy.sql.base.arrays import Array
from argosy.sql.base.datatypes.builtin.documents import Jsonb
from argosy.sql.base.datatypes.builtin.enums import Enumeration
from argosy.sql.base.datatypes.builtin.records import RowValue
from argosy.sql.base.datatypes.builtin.text import Char, Varchar
from argosy.sql.base.datatypes.definition import Converter, DataType
from argosy.sql.base.datatypes.pg_types import scalar_type
from argosy.sql.base.datatypes.user_types import Composite, base_type
from argosy.sql.base.rows import Value
from argosy.sql.base.types import Typed


def stored_form(typed: Typed) -> Converter | None:
    """Return a function from a value to what a write would store, or None if that is always the same value.

    The function raises SqlError for a text that is too long, and for a label that its enum type lacks.
    """
    return _for_each_scalar(typed, lambda kind: kind.fit("") if isinstance(kind, (Varchar, Enumeration)) else None)


def compared_form(typed: Typed) -> Converter | None:
    """Return a function that gives equal values the same key encoding, or None if they have that already."""
    return _for_each_scalar(typed, _compared_scalar)


def _compared_scalar(kind: DataType) -> Converter | None:
    if isinstance(kind, Char):
        return lambda text: text.rstrip(" ")
    return kind.sort_key().function if isinstance(kind, Jsonb) else None


def _for_each_scalar(typed: Typed, converter_of: Callable[[DataType], Converter | None]) -> Converter | None:
    """Extend the converters of scalar types to NULL, arrays and composite values."""
    kind = scalar_type(base_type(typed))
    if isinstance(kind, Composite):
        convert_element = _for_fields([_for_each_scalar(each, converter_of) for each in kind.members])
    else:
        convert_element = converter_of(kind)
    if convert_element is None:
        return None

    def convert(value: Value) -> Value:
        if isinstance(value, Array):
            return Array(map(convert, value.items), value.shape)
        return None if value is None else convert_element(value)

    return convert


def _for_fields(converters: list[Converter | None]) -> Converter | None:
    if not any(converters):
        return None
    return lambda row: RowValue(convert_each(converters, row))


def convert_each(converters: list[Converter | None], values: tuple[Value, ...]) -> list[Value]:
    """Apply each converter to the value at its position."""
    return [value if convert is None else convert(value) for convert, value in zip(converters, values, strict=True)]
