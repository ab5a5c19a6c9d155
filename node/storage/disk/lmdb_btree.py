"""Reads the B+trees of an LMDB file without LMDB.

LMDB trusts its pages, so a damaged one can hide rows or crash the process. This reader checks every page that it uses
and can be pointed at any bytes. It reads the newest commit. While a writer runs, the caller must hold a read
transaction that began before the reader was opened, which stops LMDB from reusing the pages of that commit.
"""

import os
from bisect import bisect_left, bisect_right
from collections.abc import Iterator
from operator import lt
from struct import Struct, unpack_from
from typing import Final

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

KEYS_END: Final = b"\xff" * 512  # This sorts after every key, because LMDB's keys have at most 511 bytes.
CACHED_PAGES_MAX: Final = 128  # The limit for branches and for leaves. A parsed page takes about 20 KiB.

_overflow_header: Final = Struct("=QHHI")  # Page number, padding, flags, number of pages.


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
        page, low, high = self._descend(tree, first)
        if low:
            yield self._descend(tree, low, before=True)[0]
        yield page
        covered = False
        while high < KEYS_END and not covered:
            covered = high >= last
            page, _, high = self._descend(tree, high)
            yield page

    def _descend(self, tree: Tree, key: bytes, before: bool = False) -> tuple[Page, bytes, bytes]:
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
        # A run has spare pages only if one transaction wrote its key twice, which no writer of these trees does.
        pages = (HEADER_BYTES + size + self._page_bytes - 1) // self._page_bytes
        stored_number, _, kind, count = _overflow_header.unpack_from(stored)
        if (stored_number, kind, count) != (page_number, OVERFLOW, pages):
            raise CorruptPageError(f"overflow page {page_number} has a wrong header")
        return stored[HEADER_BYTES:]

    # -- salvaging ---------------------------------------------------------------------------------------------------

    def salvage_rows(self, tree: Tree) -> Iterator[tuple[bytes, bytes] | None]:
        """Yield every row that can be reached, unchecked, and None wherever rows may be missing."""
        if tree.root == NO_PAGE:
            return iter(())
        return self._salvage_subtree(tree.root, min(tree.depth, DEPTH_MAX), set())

    def _salvage_subtree(self, page_number: int, depth: int, seen: set[int]) -> Iterator[tuple[bytes, bytes] | None]:
        try:
            page = (
                None
                if page_number in seen or depth < 1
                else self._read_page(page_number, LEAF if depth == 1 else BRANCH)
            )
        except (CorruptPageError, OSError):
            page = None
        if page is None:
            yield None
            return
        seen.add(page_number)
        for slot in range(len(page.keys)):
            if page.defect:
                yield None
            if depth > 1:
                yield from self._salvage_subtree(_child_page(page, slot), depth - 1, seen)
            else:
                yield self._unchecked_row(page, slot)
        if page.defect:
            yield None

    def _unchecked_row(self, page: Page, slot: int) -> tuple[bytes, bytes] | None:
        offset, size, flags = page.nodes[slot]
        if not flags & BIG_DATA:
            return page.keys[slot], page.data[offset : offset + size]
        try:
            return page.keys[slot], self._read_overflow(page, slot)[1][HEADER_BYTES:]
        except (CorruptPageError, OSError):
            return None

    # -- pages ---------------------------------------------------------------------------------------------------

    def _read_overflow(self, page: Page, slot: int) -> tuple[int, bytes]:
        """Return the number of a value's first overflow page, and its header followed by the value."""
        offset, size, _ = page.nodes[slot]
        page_number: int = unpack_from("=Q", page.data, offset)[0]
        return page_number, self._read(page_number, HEADER_BYTES + size)

    def _read(self, page_number: int, size: int) -> bytes:
        offset = page_number * self._page_bytes
        if page_number < 2 or offset + size > (self._last_page + 1) * self._page_bytes or offset + size >= 1 << 63:
            raise CorruptPageError(f"a pointer leads to page {page_number}, which is outside the file")
        data = os.pread(self._fd, size, offset)
        if len(data) < size:
            raise CorruptPageError(f"the file ends before page {page_number} does")
        return data

    def _read_page(self, page_number: int, kind: int) -> Page:
        return parse_page(page_number, kind, self._read(page_number, self._page_bytes))


def _child_page(page: Page, slot: int) -> int:
    _, low, high = page.nodes[slot]
    return low | high << 32
