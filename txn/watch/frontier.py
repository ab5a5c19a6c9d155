"""The frontier of a watch: for each key of its span, the timestamp up to which all changes are known (rule W3)."""

from bisect import bisect_left, bisect_right


class Frontier:
    """A step function over [start, end). Step i begins at `starts[i]`, and adjacent steps differ."""

    def __init__(self, start: bytes, end: bytes, timestamp: int) -> None:
        self.starts = [start]
        self.timestamps = [timestamp]
        self.end = end

    def lowest(self, start: bytes, end: bytes) -> tuple[bytes, int]:
        """Return the first key of [start, end) that has the lowest timestamp there, and that timestamp."""
        first = bisect_right(self.starts, start) - 1
        timestamp = min(self.timestamps[first : bisect_left(self.starts, end)])
        return max(start, self.starts[self.timestamps.index(timestamp, first)]), timestamp

    def advance(self, start: bytes, end: bytes, after: int, resolved: int) -> list[tuple[bytes, bytes, int]]:
        """Record that all changes of [start, end) in (after, resolved] are known.

        Returns the parts that have advanced, each as (start, end, former timestamp). A part that is below `after` does
        not advance, because its changes up to `after` are missing.
        """
        first, last = self._split_at(start), self._split_at(end)
        advanced = []
        for index in range(first, last):
            former = self.timestamps[index]
            if after <= former < resolved:
                self.timestamps[index] = resolved
                part_end = self.starts[index + 1] if index + 1 < len(self.starts) else self.end
                advanced.append((self.starts[index], part_end, former))
        self._coalesce(first, last)
        return advanced

    def lower_to(self, timestamp: int) -> None:
        """Forget everything above `timestamp`."""
        self.timestamps = [min(each, timestamp) for each in self.timestamps]
        self._coalesce(0, len(self.starts))

    def _split_at(self, key: bytes) -> int:
        """Return the index of the step that begins at `key`, splitting a step if necessary."""
        index = bisect_left(self.starts, key)
        if key < self.end and (index == len(self.starts) or self.starts[index] != key):
            self.starts.insert(index, key)
            self.timestamps.insert(index, self.timestamps[index - 1])
        return index

    def _coalesce(self, first: int, last: int) -> None:
        """Merge each of the steps `first` to `last` into its predecessor if they are equal."""
        for index in range(min(last, len(self.starts) - 1), max(first, 1) - 1, -1):
            if self.timestamps[index] == self.timestamps[index - 1]:
                del self.starts[index], self.timestamps[index]
