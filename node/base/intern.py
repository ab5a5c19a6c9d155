"""Deduplication of equal values. Ten thousand groups on a node have only a few distinct placements."""

INTERNED_MAX = 4096


class Interner[T]:
    """A bounded table of shared values. It is cleared when full, and the values in use then fill it again."""

    __slots__ = ("_values",)

    def __init__(self) -> None:
        self._values: dict[T, T] = {}

    def intern(self, value: T) -> T:
        """Return the shared object that equals `value`."""
        if len(self._values) >= INTERNED_MAX:
            self._values.clear()
        return self._values.setdefault(value, value)
