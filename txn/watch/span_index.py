"""An index of spans that may overlap, which finds those that contain a key."""

from bisect import bisect_left, bisect_right


class _Layer[T]:
    """Disjoint spans in key order, as parallel lists."""

    def __init__(self) -> None:
        self.starts: list[bytes] = []
        self.ends: list[bytes] = []
        self.items: list[T] = []


class SpanIndex[T]:
    """Items by span, in layers of disjoint spans.

    A lookup is one binary search per layer. Its cost therefore grows with the depth of overlap, and hardly with the
    number of spans.
    """

    def __init__(self) -> None:
        self._layers: list[_Layer[T]] = []

    def add(self, start: bytes, end: bytes, item: T, layers_max: int | None = None) -> bool:
        """Add a span that is not in the index yet. Returns False if that would take more than `layers_max` layers."""
        for layer in self._layers:
            index = bisect_right(layer.ends, start)
            if index == len(layer.starts) or end <= layer.starts[index]:
                break
        else:
            if layers_max is not None and len(self._layers) >= layers_max:
                return False
            layer, index = _Layer(), 0
            self._layers.append(layer)
        layer.starts.insert(index, start)
        layer.ends.insert(index, end)
        layer.items.insert(index, item)
        return True

    def remove(self, start: bytes, end: bytes) -> None:
        """Remove a span."""
        for layer in self._layers:
            index = bisect_left(layer.starts, start)
            if index < len(layer.starts) and layer.starts[index] == start and layer.ends[index] == end:
                del layer.starts[index], layer.ends[index], layer.items[index]
                if not layer.starts:
                    self._layers.remove(layer)
                return

    def containing(self, key: bytes) -> list[T]:
        """Return the items whose span contains `key`."""
        found: list[T] = []
        for layer in self._layers:
            index = bisect_right(layer.starts, key) - 1
            if index >= 0 and key < layer.ends[index]:
                found.append(layer.items[index])
        return found
