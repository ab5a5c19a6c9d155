"""Reads the B+trees of an LMDB file without LMDB.

LMDB trusts its pages, so a damaged one can hide rows or crash the process. This reader checks every page that it uses
and can be pointed at any bytes. It reads the newest commit. While a writer runs, the caller must hold a read
transaction that began before the reader was opened, which stops LMDB from reusing the pages of that commit.
"""

import os
from bisect import bisect_left, bisect_right
from collections.abc import Iterator
from itertools import pairwise
from operator import lt
from struct import Struct, unpack_from
from typing import Final, NamedTuple

from argosy.node.storage.disk.lmdb_pages import (
    BIG_DATA,
    BRANCH,
    DEPTH_MAX,
    HEADER_BYTES,
    LEAF,
    NO_PAGE,
    OVERFLOW,
    SUB_DATA,
    CorruptPageError,
    Page,
    Tree,
    parse_page,
    parse_tree,
    read_metas,
)
from argosy.node.storage.disk.shortage import raise_if_shortage

KEYS_END: Final = b"\xff" * 512  # This sorts after every key of LMDB, and after every long key of the state store.
CACHED_PAGES_MAX: Final = 128  # The limit for branches and for leaves. A parsed page takes about 20 KiB.

_overflow_header: Final = Struct("=QHHI")  # Page number, padding, flags, number of pages.


class Extent(NamedTuple):
    """A run of bytes in the file."""

    offset: int
    size: int


class TreeReader:
    """The named trees of one commit. Methods raise `CorruptPageError` for damage and `OSError` for a failed read."""

    def __init__(self, fd: int) -> None:
        self._fd = fd
        self._branches: dict[int, Page] = {}
        self._leaves: dict[int, Page] = {}
        meta = read_metas(fd)[0]
        self._page_bytes, self._last_page = meta.free_list.padding, meta.last_page
        self.trees: dict[bytes, Tree] = dict(self._named_trees(meta.main))

    def tree(self, name: bytes) -> Tree:
        """Return a named tree that must exist."""
        tree = self.trees.get(name)
        if tree is None or tree.flags:
            raise CorruptPageError(f"the tree {name.decode()!r} is missing or has unexpected flags")
        return tree

    def _named_trees(self, main: Tree) -> Iterator[tuple[bytes, Tree]]:
        for page in self.leaves(main, b"", KEYS_END):
            for name, (offset, size, flags) in zip(page.keys, page.nodes, strict=True):
                if flags == SUB_DATA:
                    yield name, parse_tree(page.data[offset : offset + size])

    # -- strict reading ------------------------------------------------------------------------------------------

    def rows(self, tree: Tree, first: bytes, last: bytes) -> Iterator[tuple[bytes, bytes]]:
        """Yield the keys and values with `first <= key < last`, in order."""
        for page in self.leaves(tree, first, last):
            for slot in range(bisect_left(page.keys, first), bisect_left(page.keys, last)):
                yield page.keys[slot], self.value(page, slot)

    def leaves(self, tree: Tree, first: bytes, last: bytes) -> Iterator[Page]:
        """Yield the leaves that cover a span, and one more on each side, where a cursor may also land."""
        if tree.root == NO_PAGE:
            return
        page, low, high = self.descend(tree, first)
        if low:
            yield self.descend(tree, low, before=True)[0]
        yield page
        covered = False
        while high < KEYS_END and not covered:
            covered = high >= last
            page, _, high = self.descend(tree, high)
            yield page

    def descend(self, tree: Tree, key: bytes, before: bool = False) -> tuple[Page, bytes, bytes]:
        """Return the leaf for a key, or for the keys just `before` it, with the bounds that its parents give it."""
        if not 0 < tree.depth <= DEPTH_MAX:
            raise CorruptPageError(f"the tree at page {tree.root} has the depth {tree.depth}")
        page_number, low, high = tree.root, b"", KEYS_END
        for _ in range(tree.depth - 1):
            page = self._checked_page(page_number, BRANCH, low, high)
            keys = page.keys
            slot = (bisect_left if before else bisect_right)(keys, key, 1) - 1
            page_number = _child_page(page, slot)
            low, high = keys[slot] if slot else low, keys[slot + 1] if slot + 1 < len(keys) else high
        return self._checked_page(page_number, LEAF, low, high), low, high

    def _checked_page(self, page_number: int, kind: int, low: bytes, high: bytes) -> Page:
        """Return a page whose layout is valid, and whose keys ascend within the given bounds."""
        cache, lowest = (self._leaves, 0) if kind == LEAF else (self._branches, 1)  # A branch's first key is unused.
        page = cache.get(page_number)
        if page is None:
            page = self._read_page(page_number, kind)
            if page.defect or not all(map(lt, page.keys[lowest:], page.keys[lowest + 1 :])):
                raise CorruptPageError(page.defect or f"the keys of page {page_number} are out of order")
            if len(cache) >= CACHED_PAGES_MAX:
                del cache[next(iter(cache))]
            cache[page_number] = page
        if len(page.keys) > lowest and not (low <= page.keys[lowest] and page.keys[-1] < high):
            raise CorruptPageError(f"page {page_number} holds keys that belong to another part of the tree")
        return page

    def value(self, page: Page, slot: int) -> bytes:
        """Return the value of one node of a leaf."""
        offset, size, flags = page.nodes[slot]
        if not flags:
            return page.data[offset : offset + size]
        if flags != BIG_DATA:
            raise CorruptPageError(f"page {page.number} has a row with the flags {flags:#x}")
        page_number, stored = self._read_overflow(page, slot)
        self._check_overflow_header(page_number, size, stored)
        return stored[HEADER_BYTES:]

    def _check_overflow_header(self, page_number: int, size: int, stored: bytes) -> None:
        # A run has spare pages only if one transaction wrote its key twice, which no writer of these trees does.
        pages = (HEADER_BYTES + size + self._page_bytes - 1) // self._page_bytes
        stored_number, _, kind, count = _overflow_header.unpack_from(stored)
        if (stored_number, kind, count) != (page_number, OVERFLOW, pages):
            raise CorruptPageError(f"overflow page {page_number} has a wrong header")

    # -- locating ------------------------------------------------------------------------------------------------

    def extents_ahead(self, tree: Tree, key: bytes, end: bytes) -> Iterator[Extent]:
        """Yield the leaves and large values that a cursor passes from `key` through `end`, which may be lower.

        Only a leaf knows where its large values are. Leaves are therefore read, up to the first that has none.
        """
        if tree.root == NO_PAGE or not 0 < tree.depth <= DEPTH_MAX:
            return
        low, high = sorted((key, end))
        has_large_values = True
        for number in self._leaf_numbers(tree.root, tree.depth, low, high, end < key):
            yield self._extent(number, self._page_bytes)
            if has_large_values:
                page = self._checked_page(number, LEAF, b"", KEYS_END)
                has_large_values = any(flags == BIG_DATA for _, _, flags in page.nodes)
                nodes = page.nodes[bisect_left(page.keys, low) : bisect_right(page.keys, high)]
                for offset, size, flags in reversed(nodes) if end < key else nodes:
                    if flags == BIG_DATA:
                        yield self._extent(unpack_from("=Q", page.data, offset)[0], HEADER_BYTES + size)

    def _leaf_numbers(self, number: int, depth: int, low: bytes, high: bytes, reverse: bool) -> Iterator[int]:
        if depth == 1:
            yield number
            return
        page = self._checked_page(number, BRANCH, b"", KEYS_END)
        slots = range(bisect_right(page.keys, low, 1) - 1, bisect_right(page.keys, high, 1))
        for slot in reversed(slots) if reverse else slots:
            yield from self._leaf_numbers(_child_page(page, slot), depth - 1, low, high, reverse)

    # -- salvaging ---------------------------------------------------------------------------------------------------

    def salvage_rows(self, tree: Tree, first: bytes = b"", last: bytes = b"") -> Iterator[tuple[bytes, bytes] | None]:
        """Yield every row that can be reached, unchecked, and None wherever rows may be missing.

        Unless `last` is empty, only the pages and rows that claim to be in [first, last) are read.
        """
        if tree.root == NO_PAGE:
            return iter(())
        return self._salvage_subtree(tree.root, min(tree.depth, DEPTH_MAX), set(), first, last)

    def _salvage_subtree(
        self, page_number: int, depth: int, seen: set[int], first: bytes, last: bytes
    ) -> Iterator[tuple[bytes, bytes] | None]:
        try:
            page = (
                None
                if page_number in seen or depth < 1
                else self._read_page(page_number, LEAF if depth == 1 else BRANCH)
            )
        except (CorruptPageError, OSError) as error:
            raise_if_shortage(error)
            page = None
        if page is None:
            yield None
            return
        seen.add(page_number)
        for slot, (key, following) in enumerate(pairwise([*page.keys, KEYS_END])):
            if page.defect:
                yield None
            if depth > 1:
                if not last or (first < following and (not slot or key < last)):
                    yield from self._salvage_subtree(_child_page(page, slot), depth - 1, seen, first, last)
            elif not last or first <= key < last:
                yield self._unchecked_row(page, slot)
        if page.defect:
            yield None

    def _unchecked_row(self, page: Page, slot: int) -> tuple[bytes, bytes] | None:
        offset, size, flags = page.nodes[slot]
        if not flags & BIG_DATA:
            return page.keys[slot], page.data[offset : offset + size]
        try:
            return page.keys[slot], self._read_overflow(page, slot)[1][HEADER_BYTES:]
        except (CorruptPageError, OSError) as error:
            raise_if_shortage(error)
            return None

    # -- pages ---------------------------------------------------------------------------------------------------

    def _read_overflow(self, page: Page, slot: int) -> tuple[int, bytes]:
        """Return the number of a value's first overflow page, and its header followed by the value."""
        offset, size, _ = page.nodes[slot]
        page_number: int = unpack_from("=Q", page.data, offset)[0]
        return page_number, self._read(page_number, HEADER_BYTES + size)

    def _extent(self, page_number: int, size: int) -> Extent:
        """Return the whole pages that hold `size` bytes from a page on."""
        offset = page_number * self._page_bytes
        if page_number < 2 or offset + size > (self._last_page + 1) * self._page_bytes or offset + size >= 1 << 63:
            raise CorruptPageError(f"a pointer leads to page {page_number}, which is outside the file")
        return Extent(offset, size + -size % self._page_bytes)

    def _read(self, page_number: int, size: int) -> bytes:
        data = os.pread(self._fd, size, self._extent(page_number, size).offset)
        if len(data) < size:
            raise CorruptPageError(f"the file ends before page {page_number} does")
        return data

    def _read_page(self, page_number: int, kind: int) -> Page:
        return parse_page(page_number, kind, self._read(page_number, self._page_bytes))


class TreeCursor:
    """The reading methods of an LMDB cursor, over checked pages. A move returns False if it finds no row."""

    def __init__(self, reader: TreeReader, tree: Tree) -> None:
        self._reader, self._tree = reader, tree
        self._page: Page
        self._low = self._high = b""  # The bounds of `_page`, once there is one.
        self._slot = 0

    def key(self) -> bytes:
        """Return the key under the cursor."""
        return self._page.keys[self._slot]

    def value(self) -> bytes:
        """Return the value under the cursor."""
        return self._reader.value(self._page, self._slot)

    def set_range(self, key: bytes) -> bool:
        """Move to the first row at or after `key`."""
        if self._tree.root == NO_PAGE:
            return False
        if not self._low <= key < self._high:
            self._page, self._low, self._high = self._reader.descend(self._tree, key)
        self._slot = bisect_left(self._page.keys, key) - 1
        return self.next()

    def last(self) -> bool:
        """Move to the last row."""
        self._slot, self._low = 0, KEYS_END
        return self._tree.root != NO_PAGE and self.prev()

    def next(self) -> bool:
        """Move to the next row."""
        self._slot += 1
        while self._slot >= len(self._page.keys):
            if self._high == KEYS_END:
                return False
            self._page, self._low, self._high = self._reader.descend(self._tree, self._high)
            self._slot = 0
        return True

    def prev(self) -> bool:
        """Move to the previous row."""
        self._slot -= 1
        while self._slot < 0:
            if not self._low:
                return False
            self._page, self._low, self._high = self._reader.descend(self._tree, self._low, before=True)
            self._slot = len(self._page.keys) - 1
        return True

    def iternext(self) -> Iterator[tuple[bytes, bytes]]:
        """Yield the keys and values from the cursor on."""
        yield self.key(), self.value()
        while self.next():
            yield self.key(), self.value()


def _child_page(page: Page, slot: int) -> int:
    _, low, high = page.nodes[slot]
    return low | high << 32
