"""The trailing spaces of `bpchar` without a length, which a row stores apart from the text that keys compare."""

from collections.abc import Iterable, Sequence

from argosy.sql.base.arrays import Array
from argosy.sql.base.datatypes.builtin.text import Char, PaddedText, keep_padding
from argosy.sql.base.datatypes.definition import DataType, UserType
from argosy.sql.base.datatypes.user_types import Composite
from argosy.sql.base.rows import Value
from argosy.sql.base.types import Typed

type Lengths = int | Sequence[Lengths]  # 0 for a value without such spaces


def can_have_padding(declared: DataType | None) -> bool:
    """Return whether a type is `bpchar` without a length, or contains it."""
    base = declared.base_declared() if isinstance(declared, UserType) else declared
    return (
        any(can_have_padding(each.declared) for each in base.members) if isinstance(base, Composite) else base == Char()
    )


def padded_positions(columns: Iterable[Typed]) -> tuple[int, ...]:
    """Return the positions of the columns that `can_have_padding`."""
    return tuple(position for position, each in enumerate(columns) if each.declared and can_have_padding(each.declared))


def lengths_of(value: object) -> Lengths:
    """Return the length of a value with its spaces, or those of its elements or fields."""
    if isinstance(value, PaddedText):
        return value.length
    parts = value.items if isinstance(value, Array) else value if isinstance(value, tuple) else ()
    lengths = [lengths_of(each) for each in parts]
    return lengths if any(lengths) else 0


def with_lengths(value: Value, lengths: Lengths) -> Value:
    """Return a stored value with the spaces that `lengths_of` has found."""
    if isinstance(lengths, int):
        return keep_padding(lengths, value) if lengths else value
    if isinstance(value, Array):
        return Array(list(map(with_lengths, value.items, lengths)), value.shape)
    return type(value)(map(with_lengths, value, lengths))


def without_lengths(value: Value) -> Value:
    """Return a value or a row without those spaces."""
    if not lengths_of(value):
        return value
    if isinstance(value, Array):
        return Array(list(map(without_lengths, value.items)), value.shape)
    return str(value) if isinstance(value, PaddedText) else type(value)(map(without_lengths, value))
