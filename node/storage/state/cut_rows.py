"""Reads the start and the size of a large row without the rest of it.

LMDB's binding touches all pages of a value before it reveals the size, so both come from the file itself. The row's
checksum cannot be tested without the whole value. Its segment's digest vouches for the key instead. A row
whose header is impossible is not cut, so its checksum decides.
"""

from collections.abc import Callable
from typing import Final, NamedTuple
from zlib import crc32

from argosy.node.base.compression import PLAIN_BYTES_MAX
from argosy.node.base.pinned_path import DataPath
from argosy.node.protocol.state_machine import CUT_BYTES
from argosy.node.storage.disk.lmdb_pages import BIG_DATA
from argosy.node.storage.disk.lmdb_search import SEARCH_ERRORS, TreeSearch, node_header
from argosy.node.storage.state.compressed_rows import (
    COMPRESSED_HEADER,
    COMPRESSED_MARK,
    HEAD_BYTES,
    HEADED_ROW_BYTES_MIN,
    plain_size,
)
from argosy.node.storage.state.digests import find_segment
from argosy.node.storage.state.format import CHECKSUM_BYTES, ROWS_TREE, encode_row
from argosy.node.storage.state.long_keys import LongKeyCursor, entry_keys

CUT_ROW_BYTES_MIN: Final = 128 << 10  # A smaller row is read whole in about the time that cutting it takes.
BYTES_PER_PROBE: Final = 32 << 10  # Reading this much takes about as long as finding a row's size.

# Tells from the prefix, the suffix and the first CUT_BYTES of a large row's value whether its header is possible.
HeaderCheck = Callable[[bytes, bytes, bytes], bool]


class CutRow(NamedTuple):
    """A valid stored row with the first CUT_BYTES of a value, and the size of the whole value."""

    stored: bytes
    value_size: int


def read_cut_row(search: TreeSearch, key: bytes, is_possible: HeaderCheck) -> CutRow | None:
    """Return the start of a large row. Returns None for a smaller one, and in any doubt."""
    entry = entry_keys(key)[-1]
    try:
        page = search.raw_page(next(search.leaves_from(search.tree(ROWS_TREE), entry))[0])
        offset = page.offsets[page.slot_from(entry)]
        size, flags, _ = node_header(page.data, offset)
        if size < HEAD_BYTES or flags != BIG_DATA or page.key(offset) != entry:
            return None
        start = search.read_value_start(page.data, offset, COMPRESSED_HEADER.size + 1 + CUT_BYTES)
    except SEARCH_ERRORS:
        return None
    size_min = CUT_ROW_BYTES_MIN
    if start >= COMPRESSED_MARK:
        if not size < plain_size(start) <= PLAIN_BYTES_MAX:
            return None
        size, size_min = plain_size(start), HEADED_ROW_BYTES_MIN
        start = start[COMPRESSED_HEADER.size :]
    if size < size_min or start >= COMPRESSED_MARK:
        return None
    prefix_length, value = len(key) - start[0], start[1 : 1 + CUT_BYTES]
    if prefix_length < 0 or not is_possible(key[:prefix_length], key[prefix_length:], value):
        return None
    return CutRow(encode_row(key, start[0], value), size - 1 - CHECKSUM_BYTES)


def is_key_intact(rows: LongKeyCursor, digests: LongKeyCursor, key: bytes, path: DataPath) -> bool:
    """Return whether a key is one of a segment whose keys match their digest. Raises `CorruptionError`."""
    segment = find_segment(digests, key, path)
    keys: list[bytes] = []
    has_row = rows.set_range(segment.start)
    while has_row and len(keys) < segment.digest.rows:
        keys.append(rows.key())
        has_row = rows.next()
    return key in keys and sum(map(crc32, keys)) == segment.digest.keys
