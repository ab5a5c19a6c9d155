"""A set of keys that takes little more memory than their bytes (rule N10)."""

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterator, Sequence
from typing import Final

from argosy.node.base.codec import encode, typed_decoder
from argosy.ranges.base.keys import total_weight

PAGE_KEYS_MAX: Final = 128  # A search or a change decodes a whole page.
PAGE_OVERHEAD_BYTES: Final = 120

_decode: Callable[[bytes], list[bytes]] = typed_decoder(list[bytes])


class PackedKeys:
    """Keys in pages that are ordered and not empty. A page spans from its first key to that of the next page.

    The methods take and return keys in ascending order. `size` estimates the bytes of all pages.
    """

    def __init__(self) -> None:
        self.size = 0
        self._firsts: list[bytes] = []
        self._pages: list[bytes] = []
        self._counts: list[int] = []

    def __contains__(self, key: bytes) -> bool:
        index = bisect_right(self._firsts, key) - 1
        return index >= 0 and key in self._pages[index] and key in _decode(self._pages[index])

    def find(self, keys: Sequence[bytes]) -> list[bytes]:
        """Return those of `keys` that are in the set."""
        found: list[bytes] = []
        for index, part in self._by_page(keys):
            if len(part) > 1 or part[0] in self._pages[index]:
                found += sorted(set(part).intersection(_decode(self._pages[index])))
        return found

    def add(self, keys: Sequence[bytes]) -> None:
        """Add keys, which may be in the set already."""
        if not self._pages:
            self._replace(0, list(dict.fromkeys(keys)))
            return
        for index, part in reversed(self._by_page(keys)):
            self._replace(index, sorted(dict.fromkeys([*_decode(self._pages[index]), *part])))

    def remove(self, keys: Sequence[bytes]) -> list[bytes]:
        """Remove keys, and return those that were in the set."""
        found = self.find(keys)
        for index, part in reversed(self._by_page(found)):
            self._replace(index, sorted(set(_decode(self._pages[index])).difference(part)))
        return found

    def within(self, start: bytes, end: bytes) -> Iterator[bytes]:
        """Yield the keys in [start, end). The set must not change meanwhile."""
        for index in range(max(bisect_right(self._firsts, start) - 1, 0), bisect_left(self._firsts, end)):
            keys = _decode(self._pages[index])
            yield from keys[bisect_left(keys, start) : bisect_left(keys, end)]

    def count_below(self, end: bytes) -> int:
        """Return the number of keys below `end`."""
        index = bisect_left(self._firsts, end) - 1
        return 0 if index < 0 else sum(self._counts[:index]) + bisect_left(_decode(self._pages[index]), end)

    def _by_page(self, keys: Sequence[bytes]) -> list[tuple[int, Sequence[bytes]]]:
        """Divide keys among the pages. The first page also gets those that precede it."""
        firsts = self._firsts
        parts = []
        position = 0
        while firsts and position < len(keys):
            following = bisect_right(firsts, keys[position]) or 1
            end = bisect_left(keys, firsts[following], position) if following < len(firsts) else len(keys)
            parts.append((following - 1, keys[position:end]))
            position = end
        return parts

    def _replace(self, index: int, keys: list[bytes]) -> None:
        """Replace a page by as many as `keys` need."""
        count = min(-(-total_weight(keys) // PAGE_KEYS_MAX), len(keys))
        parts = [keys[len(keys) * each // count : len(keys) * (each + 1) // count] for each in range(count)]
        old = slice(index, index + 1)
        self.size -= self._size_of(old)
        self._firsts[old] = [each[0] for each in parts]
        self._pages[old] = map(encode, parts)
        self._counts[old] = map(len, parts)
        self.size += self._size_of(slice(index, index + count))

    def _size_of(self, part: slice) -> int:
        pages = self._pages[part]
        return sum(map(len, pages + self._firsts[part])) + PAGE_OVERHEAD_BYTES * len(pages)
