"""Checks the layout and the rows of leaves, and lists their keys and checksums without copying any value."""

from collections.abc import Sequence
from functools import lru_cache
from operator import itemgetter
from struct import Struct
from typing import Final, NamedTuple, Protocol
from zlib import crc32

from argosy.node.storage.disk.lmdb_pages import BIG_DATA, HEADER_BYTES, LEAF, NODE_BYTES, NUMBER_BYTES, CorruptPageError
from argosy.node.storage.disk.lmdb_search import LeafBounds, TreeSearch, node_header, page_number_at, unused_space
from argosy.node.storage.state.cold.read_ahead import HUGE_ROW_BYTES
from argosy.node.storage.state.compressed_rows import COMPRESSED_RESIDUE, PLAIN_CHECKSUM, plain_checksum
from argosy.node.storage.state.format import CHECKSUM_BYTES, CRC_RESIDUE, INTACT_RESIDUES, encode_row

_checksum_at: Final = Struct("<I").unpack_from


class _LargeRow(NamedTuple):
    """A row whose value is in overflow pages."""

    position: int
    page_number: int
    size: int


class CheckedRows:
    """The rows of consecutive leaves. A large value is read only if its key is in [first, last).

    The constructor raises `NotCached` and SEARCH_ERRORS.
    """

    def __init__(self, search: TreeSearch, leaves: list[LeafBounds], first: bytes, last: bytes) -> None:
        self.keys: list[bytes] = []
        self.checksums: list[int] = []
        self.huge_rows: list[bytes] = []
        self._large_rows: list[_LargeRow] = []
        keys = self.keys
        for (number, low, high), data in zip(leaves, search.read_pages([leaf[0] for leaf in leaves]), strict=True):
            lower, upper = unused_space(number, LEAF, data)
            position = len(keys)
            layout = _uniform_layout(data[HEADER_BYTES:lower], data[upper : upper + NODE_BYTES], upper, len(data))
            if layout is not None and layout.matches(data[upper:]):
                keys += layout.in_order(layout.keys.unpack(data))
                self.checksums += layout.in_order(layout.checksums.unpack(data))
            else:
                self._add_each(data, lower, upper)
            if keys[position] < low or keys[-1] >= high:
                raise CorruptPageError(f"page {number} holds keys that belong to another part of the tree")
        # A repeated key fails its checksum, unless its value is large and is not read.
        if keys != sorted(keys) or (self._large_rows and len(set(keys)) < len(keys)):
            raise CorruptPageError(f"the keys from {first!r} on are out of order")
        if self._large_rows:
            self._check_large(search, [each for each in self._large_rows if first <= keys[each.position] < last])

    def _add_each(self, data: bytes, lower: int, upper: int) -> None:
        offsets = memoryview(data)[HEADER_BYTES:lower].cast("H")
        ends = [upper]
        for offset in offsets:
            size, flags, key_bytes = node_header(data, offset)
            key_start = offset + NODE_BYTES
            key_end = key_start + key_bytes
            end = key_end + size
            if not flags and crc32(data[key_start:end]) == CRC_RESIDUE:
                self.checksums += _checksum_at(data, end - CHECKSUM_BYTES)
            elif flags == BIG_DATA:
                end = key_end + NUMBER_BYTES
                self._large_rows.append(_LargeRow(len(self.keys), page_number_at(data, key_end)[0], size))
                self.checksums.append(0)
            elif not flags and crc32(data[key_start:end]) == COMPRESSED_RESIDUE:
                self.checksums += _checksum_at(data, end + PLAIN_CHECKSUM.start)
            else:
                raise CorruptPageError("a row has wrong flags or a wrong checksum")
            self.keys.append(data[key_start:key_end])
            ends.append(end + end % 2)
        if sorted(ends) != [*sorted(offsets), len(data)]:
            raise CorruptPageError("the nodes of a leaf overlap, leave a gap, or extend beyond the page")

    def _check_large(self, search: TreeSearch, rows: list[_LargeRow]) -> None:
        values = search.read_large_values([(row.page_number, row.size) for row in rows])
        for row, value in zip(rows, values, strict=True):
            key = self.keys[row.position]
            if crc32(value, crc32(key)) not in INTACT_RESIDUES:
                raise CorruptPageError(f"the value at page {row.page_number} has a wrong checksum")
            self.checksums[row.position] = _checksum_at(plain_checksum(value))[0]
            if row.size >= HUGE_ROW_BYTES:
                self.huge_rows.append(key)


class _Permutation(Protocol):
    def __call__[T](self, items: Sequence[T], /) -> Sequence[T]: ...


class _UniformLayout(NamedTuple):
    """A leaf whose nodes all have the same sizes, so that it needs no Python code for each row.

    A CRC is linear, and every intact row leaves the same residue. The CRC of all nodes together therefore depends only
    on their headers and padding. It equals `crc` if those are as expected and all rows are intact.
    """

    keys: Struct
    checksums: Struct
    in_order: _Permutation
    crc: int
    padding: slice

    def matches(self, nodes: bytes) -> bool:
        """Return whether the nodes have the right CRC once their padding is zero. LMDB leaves old bytes there."""
        cleaned = bytearray(nodes)
        cleaned[self.padding] = bytes(len(nodes[self.padding]))
        return crc32(cleaned) == self.crc


@lru_cache(256)
def _uniform_layout(stored_offsets: bytes, header: bytes, upper: int, page_bytes: int) -> _UniformLayout | None:
    """Return the layout of a leaf, if its offsets are those of packed nodes that all have this header."""
    size, flags, key_bytes = node_header(header)
    padding = (size + key_bytes) % 2
    stride = NODE_BYTES + key_bytes + size + padding
    offsets = memoryview(stored_offsets).cast("H")
    count = len(offsets)
    if flags or size <= CHECKSUM_BYTES or count < 2 or upper + count * stride != page_bytes:
        return None
    if sorted(offsets) != list(range(upper, page_bytes, stride)):
        return None
    key = bytes(key_bytes)
    intact_node = header + key + encode_row(key, 0, bytes(size - 1 - CHECKSUM_BYTES)) + bytes(padding)
    return _UniformLayout(
        keys=Struct(f"{upper}x" + f"{NODE_BYTES}x{key_bytes}s{size + padding}x" * count),
        checksums=Struct(f"<{upper}x" + f"{stride - padding - CHECKSUM_BYTES}xI{padding}x" * count),
        in_order=itemgetter(*[(offset - upper) // stride for offset in offsets]),
        crc=crc32(intact_node * count),
        padding=slice(stride - 1, None, stride) if padding else slice(0),
    )
