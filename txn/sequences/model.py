"""The stored position of a counter, and the values that follow it."""

from typing import NamedTuple

from argosy.node.base.codec import decode_plain_as, encode_plain


class Position(NamedTuple):
    """The stored state of a counter. `used` means that `value` is taken, and otherwise it is the next value.

    Each `setval` begins a new `epoch`. A block of another epoch must not be used.
    """

    epoch: int
    value: int
    used: bool

    def encode(self) -> bytes:
        """Return the stored form."""
        return encode_plain(tuple(self))


class Progression(NamedTuple):
    """The options of a counter that determine its values."""

    first: int
    increment: int
    minimum: int
    maximum: int
    cycle: bool

    def decode(self, stored: bytes | None) -> Position:
        """Return the position that the counter's key holds. Raises Malformed."""
        return Position(0, self.first, False) if stored is None else decode_plain_as(stored, Position)

    def values_after(self, position: Position, count: int, floor: int | None) -> range:
        """Return up to `count` next values, all above `floor`. There are none only at the counter's limit."""
        step = self.increment
        first = position.value + step * position.used
        first = first if floor is None else max(first, floor + 1)
        start, limit = (self.minimum, self.maximum) if step > 0 else (self.maximum, self.minimum)
        if not self.minimum <= first <= self.maximum:
            if not self.cycle:
                return range(0)
            first = start
        return range(first, first + step * min(count, (limit - first) // step + 1), step)
