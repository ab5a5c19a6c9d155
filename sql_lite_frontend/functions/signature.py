"""The signature of a scalar function, and the limit on the size of its result."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import Type

TEXT_CHARS_MAX = 1 << 20  # longest text that a function may build, counted in characters


@dataclass(frozen=True, slots=True)
class Signature:
    """One overload of a function, which is NULL if an argument is NULL.

    `nullable` means that it can also be NULL otherwise. With `variadic`, the last argument type can be repeated.
    """

    argument_types: tuple[Type, ...]
    return_type: Type
    compute: Callable[..., Any]
    nullable: bool = False
    variadic: bool = False

    def expected_types(self, count: int) -> tuple[Type, ...] | None:
        """Return the types of `count` arguments, or None if the function does not take that many."""
        types = self.argument_types + self.argument_types[-1:] * (self.variadic * (count - len(self.argument_types)))
        return types if len(types) == count else None


Overloads = dict[str, list[Signature]]


def check_length(count: int) -> None:
    """Raise 22003 if a text of `count` characters would be too long."""
    if count > TEXT_CHARS_MAX:
        message = f"function result exceeds the limit of {TEXT_CHARS_MAX} characters"
        raise SqlError("22003", message).for_postgres(state="54000")


def check_text_length(text: str) -> str:
    """Return `text`, or raise 22003 if it is too long."""
    check_length(len(text))
    return text
