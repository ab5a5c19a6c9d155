"""The check that a value of `bpchar` loses no trailing spaces, for which rows have no stored form."""

from argosy.sql.base.arrays import Array
from argosy.sql.base.datatypes.builtin.text import Char, PaddedText
from argosy.sql.base.datatypes.definition import DataType, UserType
from argosy.sql.base.datatypes.user_types import Composite
from argosy.sql.base.errors import SqlError


def can_have_padding(declared: DataType | None) -> bool:
    """Return whether a type is `bpchar` without a length, or contains it."""
    base = declared.base_declared() if isinstance(declared, UserType) else declared
    return (
        any(can_have_padding(each.declared) for each in base.members) if isinstance(base, Composite) else base == Char()
    )


def require_no_padding(value: object, column: str) -> None:
    """Raise 0A000 if a value, or a part of it, has such spaces."""
    if isinstance(value, PaddedText):
        message = f'trailing spaces are not supported in column "{column}", whose type bpchar has no length'
        raise SqlError("0A000", message, hint="use char(n) or text, or remove the spaces with rtrim")
    for part in value.items if isinstance(value, Array) else value if isinstance(value, tuple) else ():
        require_no_padding(part, column)
