"""Asks the operating system for the pages that a scan or the read of a huge row is about to touch.

The kernel's own read-ahead is off, because neighbours in the file are rarely neighbours in the tree: each cold point
read would fetch a hundred useless pages. The tree names the right ones. Requests are only hints, so damage is left to
the read that follows. The caller must hold a read transaction (see node/storage/disk/lmdb_btree.py).
"""

import resource
from collections.abc import Iterable
from contextlib import suppress
from typing import Final

from argosy.node.storage.disk.lmdb_btree import Extent, TreeReader
from argosy.node.storage.disk.lmdb_pages import CorruptPageError
from argosy.node.storage.disk.page_cache import request_pages
from argosy.node.storage.state.format import ROWS_TREE
from argosy.node.storage.state.long_keys import MARKER_BYTES

CHECK_BYTES: Final = 32 << 10  # A scan calls `ReadAhead.advance` each time that it has read this much.
NOT_STARTED: Final = -1
BYTES_PER_FAULT: Final = 128 << 10
WINDOW_BYTES_MAX: Final = 8 << 20
HUGE_ROW_BYTES: Final = 128 << 10
HUGE_ROWS_MAX: Final = 16_384


def major_faults() -> int:
    """Return how often this process has waited for a mapped page."""
    return resource.getrusage(resource.RUSAGE_SELF).ru_majflt


class ReadAhead:
    """The read-ahead of one state store, whose data file is open as `fd`.

    LMDB's binding touches all pages of a value before it reveals the size. `huge_rows` therefore has the keys of the
    latest huge rows that were written, verified or read. Each maps to its place in the file once that is known.
    """

    def __init__(self, fd: int) -> None:
        self._fd = fd
        self.huge_rows: dict[bytes, list[Extent]] = {}

    def advance(self, earlier_faults: int, key: bytes, end: bytes) -> int:
        """Request the pages from `key` towards `end`, in proportion to the page faults since the scan's last call.

        Returns `earlier_faults` for the next call. A scan begins with NOT_STARTED, so a short one requests nothing.
        """
        faults = major_faults()
        if NOT_STARTED < earlier_faults < faults:
            bytes_max = min((faults - earlier_faults) * BYTES_PER_FAULT, WINDOW_BYTES_MAX)
            with suppress(CorruptPageError, OSError):
                reader = TreeReader(self._fd)
                self._request(reader.extents_ahead(reader.tree(ROWS_TREE), key, end), bytes_max)
        return faults

    def note_huge_row(self, key: bytes) -> None:
        """Remember a row of at least HUGE_ROW_BYTES, unless its key is too long for LMDB."""
        if len(key) < MARKER_BYTES:
            self.huge_rows[key] = []
            if len(self.huge_rows) > HUGE_ROWS_MAX:
                del self.huge_rows[next(iter(self.huge_rows))]

    def fetch_huge_row(self, key: bytes) -> None:
        """Request the pages of one of `huge_rows`."""
        extents = self.huge_rows[key]
        with suppress(CorruptPageError, OSError):
            if not extents:
                reader = TreeReader(self._fd)
                extents += reader.extents_ahead(reader.tree(ROWS_TREE), key, key)
            self._request(extents, sum(each.size for each in extents))

    def _request(self, extents: Iterable[Extent], bytes_left: int) -> None:
        """Request the first `bytes_left` bytes of the extents. Adjacent ones share a request."""
        start = end = 0
        for extent in extents:
            if extent.offset == end:
                end += min(extent.size, bytes_left)
            else:
                self._advise(start, end)
                start = extent.offset
                end = start + min(extent.size, bytes_left)
            bytes_left -= extent.size
            if bytes_left <= 0:
                break
        self._advise(start, end)

    def _advise(self, start: int, end: int) -> None:
        request_pages(self._fd, [Extent(start, end - start)])
