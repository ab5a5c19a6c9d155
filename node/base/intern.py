"""Equal values that many hold, as one object: ten thousand groups are placed, and sleep, in a few ways.

Owns how many are remembered, and no meaning. Does not own who holds them.
"""

from typing import Generic, TypeVar

INTERNED_MAX = 4096
T = TypeVar("T")


class Interner(Generic[T]):
    """1. A value is remembered until there are too many: then all are forgotten, and those in use come again."""

    __slots__ = ("_values",)

    def __init__(self) -> None:
        self._values: dict[T, T] = {}

    def intern(self, value: T) -> T:
        """The value, in the object that others have of it too."""
        if len(self._values) >= INTERNED_MAX:
            self._values.clear()
        return self._values.setdefault(value, value)
