"""Searches the B+trees of an LMDB file in their raw pages, and reads many pages at once.

`TreeReader` parses and checks every page on its way, which for a random key costs far more than the rows do. This
module bisects a branch in place, and leaves the rows of a leaf to its caller. It does not diagnose damage: any of
SEARCH_ERRORS only means that the caller must ask `TreeReader`.
"""

import struct
from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Sequence
from struct import Struct
from typing import Final

from argosy.node.storage.disk.lmdb_btree import KEYS_END, Extent, TreeReader
from argosy.node.storage.disk.lmdb_pages import (
    BIG_DATA,
    BRANCH,
    DEPTH_MAX,
    HEADER_BYTES,
    LEAF,
    NODE_BYTES,
    CorruptPageError,
    Tree,
)
from argosy.node.storage.disk.page_cache import REQUEST_BYTES_MAX, CachedFile

SEARCH_ERRORS: Final = (CorruptPageError, OSError, IndexError, ValueError, OverflowError, struct.error)

_page_header: Final = Struct("=Q2xHHH").unpack_from  # number, flags, start and end of the unused space
node_header: Final = Struct("=IHH").unpack_from  # the value's size, flags, the key's size
page_number_at: Final = Struct("=Q").unpack_from

LeafBounds = tuple[int, bytes, bytes]  # A leaf's number, and the span that its parents give it.


class RawPage:
    """A branch or leaf with a valid header. A node is identified by its offset, and `offsets` has them in key order."""

    __slots__ = ("data", "offsets")

    def __init__(self, number: int, kind: int, data: bytes) -> None:
        self.data = data
        self.offsets = memoryview(data)[HEADER_BYTES : unused_space(number, kind, data)[0]].cast("H")

    def key(self, offset: int) -> bytes:
        """Return the key of a node."""
        start = offset + NODE_BYTES
        return self.data[start : start + node_header(self.data, offset)[2]]

    def value(self, offset: int) -> bytes:
        """Return the value of a node that has it inline."""
        size, _, key_bytes = node_header(self.data, offset)
        start = offset + NODE_BYTES + key_bytes
        return self.data[start : start + size]

    def has_large_values(self) -> bool:
        """Return whether a node of this leaf has its value in other pages."""
        data = self.data
        return any(node_header(data, offset)[1] for offset in self.offsets)

    def slot_from(self, key: bytes) -> int:
        """Return the position of a leaf's first node at or after a key."""
        return bisect_left(self.offsets, key, key=self.key)

    def child_slot(self, key: bytes, before: bool) -> int:
        """Return the position of a branch's child for a key, or for the keys just `before` it."""
        bisect = bisect_left if before else bisect_right
        return bisect(self.offsets, key, 1, key=self.key) - 1


class TreeSearch(TreeReader):
    """The trees of the newest commit. The methods that it adds can raise `NotCached` and SEARCH_ERRORS."""

    def __init__(self, file: CachedFile) -> None:
        super().__init__(file.fd)
        self.file = file

    def leaves_from(self, tree: Tree, key: bytes, reverse: bool = False) -> Iterator[LeafBounds]:
        """Yield the leaves from a key on, or with `reverse` those before it, without reading them."""
        if not 0 < tree.depth <= DEPTH_MAX:
            raise CorruptPageError(f"the tree at page {tree.root} has the depth {tree.depth}")
        if tree.depth == 1:
            yield tree.root, b"", KEYS_END
            return
        while True:
            page, branch_low, branch_high = self._lowest_branch(tree, key, reverse)
            data = page.data
            offsets = page.offsets
            first = page.child_slot(key, reverse)
            last = len(offsets) - 1
            high = b""
            for slot in range(first, -1, -1) if reverse else range(first, last + 1):
                low = high if high and not reverse else page.key(offsets[slot]) if slot else branch_low
                high = page.key(offsets[slot + 1]) if slot < last else branch_high
                low_bits, high_bits, _ = node_header(data, offsets[slot])
                yield low_bits | high_bits << 32, low, high
            key = branch_low if reverse else branch_high  # A bisection ensures progress, even among damaged keys.
            if not b"" < key < KEYS_END:
                return

    def _lowest_branch(self, tree: Tree, key: bytes, before: bool) -> tuple[RawPage, bytes, bytes]:
        """Return the parent of a key's leaf, with its bounds."""
        number = tree.root
        low = b""
        high = KEYS_END
        for _ in range(tree.depth - 2):
            page = self.raw_page(number, BRANCH)
            slot = page.child_slot(key, before)
            offsets = page.offsets
            if slot:
                low = page.key(offsets[slot])
            if slot + 1 < len(offsets):
                high = page.key(offsets[slot + 1])
            low_bits, high_bits, _ = node_header(page.data, offsets[slot])
            number = low_bits | high_bits << 32
        return self.raw_page(number, BRANCH), low, high

    def raw_page(self, number: int, kind: int = LEAF) -> RawPage:
        """Read one page."""
        return RawPage(number, kind, self.file.read_one(number * self._page_bytes, self._page_bytes))

    def read_pages(self, numbers: Sequence[int]) -> list[bytes]:
        """Read several pages, with one call for each run of neighbours in the file."""
        size, ascending = self._page_bytes, sorted(numbers)
        runs = self.file.read(join_extents([(number * size, size) for number in ascending]))
        pages = [run[offset : offset + size] for run in runs for offset in range(0, len(run), size)]
        return list(map(dict(zip(ascending, pages, strict=True)).__getitem__, numbers))

    def nodes_around(self, tree: Tree, key: bytes) -> list[tuple[RawPage, int]]:
        """Return the leaf and offset of the last row below a key and of the next row, as far as they exist."""
        number, low, high = next(self.leaves_from(tree, key))
        page = self.raw_page(number)
        slot = page.slot_from(key)
        nodes = [(page, offset) for offset in page.offsets[max(slot - 1, 0) : slot + 1]]
        if not slot and low:
            left = self.raw_page(next(self.leaves_from(tree, low, reverse=True))[0])
            nodes.insert(0, (left, left.offsets[-1]))
        if slot == len(page.offsets) and high < KEYS_END:
            right = self.raw_page(next(self.leaves_from(tree, high))[0])
            nodes.append((right, right.offsets[0]))
        return nodes

    def large_value(self, data: bytes, offset: int) -> Extent | None:
        """Return the overflow pages of a node in the leaf `data`, if it has any."""
        size, flags, key_bytes = node_header(data, offset)
        if flags != BIG_DATA:
            return None
        return self._extent(page_number_at(data, offset + NODE_BYTES + key_bytes)[0], HEADER_BYTES + size)

    def read_value_start(self, data: bytes, offset: int, length: int) -> bytes:
        """Return the first `length` bytes of a longer value in overflow pages, whose node is in the leaf `data`."""
        size, _, key_bytes = node_header(data, offset)
        number = page_number_at(data, offset + NODE_BYTES + key_bytes)[0]
        stored = self._read(number, HEADER_BYTES + length)
        self._check_overflow_header(number, size, stored)
        return stored[HEADER_BYTES:]

    def read_large_values(self, places: list[tuple[int, int]]) -> Iterator[memoryview]:
        """Yield the value at each (first overflow page, size). All are read together."""
        extents = [self._extent(number, HEADER_BYTES + size) for number, size in places]
        runs = iter(self.file.read(join_extents(extents)))
        rest = memoryview(b"")
        for (number, size), extent in zip(places, extents, strict=True):
            rest = rest or memoryview(next(runs, b""))
            self._check_overflow_header(number, size, rest[:HEADER_BYTES].tobytes())
            yield rest[HEADER_BYTES : HEADER_BYTES + size]
            rest = rest[extent.size :]


def join_extents(extents: Iterable[tuple[int, int]]) -> list[tuple[int, int]]:
    """Join each (offset, size) to the previous one if it follows that directly, up to REQUEST_BYTES_MAX."""
    runs: list[tuple[int, int]] = []
    start = end = -1
    for offset, size in extents:
        if offset == end and end + size - start <= REQUEST_BYTES_MAX:
            runs[-1] = (start, end + size - start)
        else:
            start = offset
            runs.append((offset, size))
        end = offset + size
    return runs


def unused_space(number: int, kind: int, data: bytes) -> tuple[int, int]:
    """Check a page's header, and return where its offsets end and where its nodes begin."""
    stored_number, flags, lower, upper = _page_header(data)
    if stored_number != number or flags != kind or not HEADER_BYTES < lower <= upper <= len(data) or lower % 2:
        raise CorruptPageError(f"page {number} has an invalid header")
    return lower, upper
