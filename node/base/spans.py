"""Sets of keys, stored as spans."""

from bisect import bisect_left, bisect_right

Span = tuple[bytes, bytes]  # The keys from the first up to, but not including, the second.


def after_prefix(prefix: bytes) -> bytes:
    """Return the lowest key above all that start with `prefix`, or an empty string if there is no such key."""
    stem = prefix.rstrip(b"\xff")
    return stem[:-1] + bytes((stem[-1] + 1,)) if stem else b""


def shortest_separator(low: bytes, high: bytes) -> bytes:
    """Return the shortest prefix of `high` that is above `low`, which must be below `high`."""
    size = min(len(low), len(high))
    difference = int.from_bytes(low[:size], "big") ^ int.from_bytes(high[:size], "big")
    return high[: size + 1 - (difference.bit_length() + 7) // 8]


class SpanSet:
    """A set of keys, stored as sorted and disjoint spans."""

    def __init__(self) -> None:
        self._bounds: list[bytes] = []  # Starts are at even indexes, and ends at odd indexes.

    def add(self, start: bytes, end: bytes) -> None:
        """Add the keys with `start <= key < end`."""
        if start < end:
            low, high = bisect_left(self._bounds, start), bisect_right(self._bounds, end)
            self._bounds[low:high] = ([] if low & 1 else [start]) + ([] if high & 1 else [end])

    def remove(self, start: bytes, end: bytes) -> None:
        """Remove the keys with `start <= key < end`."""
        if start < end:
            low, high = bisect_left(self._bounds, start), bisect_right(self._bounds, end)
            self._bounds[low:high] = ([start] if low & 1 else []) + ([end] if high & 1 else [])

    def containing(self, key: bytes) -> Span | None:
        """Return the span that contains a key, or None."""
        index = bisect_right(self._bounds, key)
        return (self._bounds[index - 1], self._bounds[index]) if index & 1 else None

    def intersection(self, start: bytes, end: bytes) -> list[Span]:
        """Return the parts of the set with `start <= key < end`."""
        low, high = bisect_right(self._bounds, start), bisect_left(self._bounds, end)
        bounds = ([start] if low & 1 else []) + self._bounds[low:high] + ([end] if high & 1 else [])
        return list(zip(bounds[::2], bounds[1::2], strict=True))

    def gaps(self, start: bytes, end: bytes) -> list[Span]:
        """Return the parts of [start, end) that are not in the set."""
        bounds = [start, *(bound for span in self.intersection(start, end) for bound in span), end]
        return [(low, high) for low, high in zip(bounds[::2], bounds[1::2], strict=True) if low < high]

    def spans(self) -> list[Span]:
        """Return all spans in order."""
        return list(zip(self._bounds[::2], self._bounds[1::2], strict=True))
