"""Touches the pages that LMDB will need for a lookup or a scan, through a file that raises `NotCached`.

A missing page hides the pages that it points to, so a caller fetches the missing ones and then asks again.
"""

from itertools import islice, takewhile
from typing import Final

from argosy.node.base.footprint import ScanWindow
from argosy.node.base.spans import Span
from argosy.node.storage.disk.lmdb_btree import KEYS_END, Extent
from argosy.node.storage.disk.lmdb_pages import LEAF
from argosy.node.storage.disk.lmdb_search import RawPage, TreeSearch, join_extents
from argosy.node.storage.disk.page_cache import NotCached
from argosy.node.storage.state.format import ROWS_TREE

LEAVES_PER_READ_MAX: Final = 1024


def touch_key(search: TreeSearch, key: bytes) -> Span:
    """Touch the rows on both sides of a key. Returns a span around it whose keys need no other pages."""
    tree = search.tree(ROWS_TREE)
    nodes = search.nodes_around(tree, key)
    (left, before), (right, after) = nodes[0], nodes[-1]
    if tree.overflow_pages and any(page.has_large_values() for page in {left, right}):
        search.file.read([extent for page, offset in nodes if (extent := search.large_value(page.data, offset))])
    else:
        before, after = left.offsets[0], right.offsets[-1]
    following = right.key(after)
    return min(key, left.key(before) + b"\x00"), following + b"\x00" if following >= key else KEYS_END


def leaf_end(search: TreeSearch, key: bytes) -> bytes:
    """Return the end of the span of a key's leaf, or the key itself if a branch is not in memory."""
    try:
        return next(search.leaves_from(search.tree(ROWS_TREE), key))[2]
    except NotCached:
        return key


def touch_window(search: TreeSearch, window: ScanWindow) -> bytes:
    """Touch the rows of a window, and return a key near the last of them."""
    tree = search.tree(ROWS_TREE)
    reached = window.end if window.reverse else window.start
    leaves = takewhile(
        lambda leaf: leaf[1] < window.end and leaf[2] > window.start, search.leaves_from(tree, reached, window.reverse)
    )
    walk = _Walk(search, window, may_have_large_values=tree.overflow_pages > 0)
    while numbers := [leaf[0] for leaf in islice(leaves, walk.leaves_wanted())]:
        for number, data in zip(numbers, search.read_pages(numbers), strict=True):
            walk.add(RawPage(number, LEAF, data))
    search.file.read(join_extents(sorted(walk.large_values)))
    if walk.is_full:
        return walk.reached
    return window.start if window.reverse else window.end


class _Walk:
    """The rows of a window that were found so far."""

    def __init__(self, search: TreeSearch, window: ScanWindow, may_have_large_values: bool) -> None:
        self._search = search
        self._window = window
        self._may_have_large_values = may_have_large_values
        self._leaves = self._rows = self._bytes = 0
        self._leaf_rows = self._leaf_bytes = 1  # of the latest leaf
        self.large_values: list[Extent] = []
        self.reached = b""

    @property
    def is_full(self) -> bool:
        """Whether a limit of the window is exceeded. A scan looks at one more row than it returns."""
        return self._rows > self._window.rows_max or self._bytes > self._window.bytes_max

    def leaves_wanted(self) -> int:
        """Return how many leaves like the latest one would fill the window."""
        if self.is_full or not self._leaves:
            return int(not self.is_full)
        by_rows = (self._window.rows_max - self._rows) // self._leaf_rows
        by_bytes = (self._window.bytes_max - self._bytes) // self._leaf_bytes
        return min(by_rows, by_bytes, LEAVES_PER_READ_MAX) + 1

    def add(self, page: RawPage) -> None:
        """Count the rows of the next leaf."""
        if self.is_full:
            return
        window = self._window
        has_large_values = self._may_have_large_values and page.has_large_values()
        offsets = page.offsets
        if has_large_values or not self._leaves:
            offsets = offsets[page.slot_from(window.start) : page.slot_from(window.end)]
        if window.reverse:
            offsets = offsets[::-1]
        self._leaves += 1
        self._leaf_rows = len(page.offsets)
        self._leaf_bytes = max(1, len(page.data) - min(page.offsets))
        self._bytes += self._leaf_bytes * len(offsets) // self._leaf_rows
        if has_large_values:
            self._add_each(page, offsets.tolist())
        elif offsets:
            self._rows += len(offsets)
            self.reached = page.key(offsets[-1])

    def _add_each(self, page: RawPage, offsets: list[int]) -> None:
        for offset in offsets:
            self._rows += 1
            self.reached = page.key(offset)
            if extent := self._search.large_value(page.data, offset):
                self.large_values.append(extent)
                self._bytes += extent.size
                self._leaf_bytes += extent.size
            if self.is_full:
                return
