"""Shows that segments are intact, at a fraction of the cost of `StateVerifier`.

It never reports damage. Whatever it cannot confirm, including a segment with long keys, is left to `StateVerifier`.
"""

from bisect import bisect_left
from collections.abc import Sequence
from functools import lru_cache
from operator import itemgetter
from struct import Struct
from typing import Final, NamedTuple, Protocol
from zlib import crc32

from argosy.node.base.errors import CorruptionError
from argosy.node.storage.disk.lmdb_btree import KEYS_END
from argosy.node.storage.disk.lmdb_pages import BIG_DATA, HEADER_BYTES, LEAF, NODE_BYTES, NUMBER_BYTES, CorruptPageError
from argosy.node.storage.disk.lmdb_search import (
    SEARCH_ERRORS,
    LeafBounds,
    RawPage,
    TreeSearch,
    node_header,
    page_number_at,
    unused_space,
)
from argosy.node.storage.disk.page_cache import CachedFile, NotCached
from argosy.node.storage.state.cold.read_ahead import HUGE_ROW_BYTES
from argosy.node.storage.state.compressed_rows import COMPRESSED_RESIDUE, PLAIN_CHECKSUM, plain_checksum
from argosy.node.storage.state.digests import KEY_PREFIX, SEGMENT_BYTES_MAX, Digest, DigestSegment, decode_digest
from argosy.node.storage.state.format import (
    CHECKSUM_BYTES,
    CRC_RESIDUE,
    DIGESTS_TREE,
    INTACT_RESIDUES,
    ROWS_TREE,
    encode_row,
)
from argosy.node.storage.state.long_keys import MARKER_BYTES, NODES_START

DOUBTS: Final = (CorruptionError, *SEARCH_ERRORS)
POSTPONED_MAX: Final = 1024

_checksum_at: Final = Struct("<I").unpack_from


class IntactSpan(NamedTuple):
    """Adjacent verified segments, and the keys of their rows of at least HUGE_ROW_BYTES."""

    start: bytes
    end: bytes
    huge_rows: list[bytes]


class QuickVerifier(TreeSearch):
    """The segments of the newest commit.

    Finding a segment costs as much as checking it. A reader that moves from one segment to the next therefore gets
    further ones in the same direction verified with it, up to half of what it has passed.
    """

    def __init__(self, file: CachedFile) -> None:
        super().__init__(file)
        # The places of the segments whose leaves are being fetched, by the key that was asked for.
        self._postponed: dict[bytes, tuple[DigestSegment, list[LeafBounds]]] = {}
        self._latest = IntactSpan(b"", KEYS_END, [])
        self._passed_bytes = 0  # in the adjacent segments that were verified in a row

    def confirm(self, key: bytes, bytes_min: int = 0) -> IntactSpan | None:
        """Verify a key's segment, and following ones up to `bytes_min`. Returns None in doubt. Raises `NotCached`."""
        place = None
        try:
            place = self._postponed.pop(key, None) or self._locate(key, bytes_min)
            span = self._check(*place) if place[0].start <= key < place[0].end else None
        except NotCached:
            if len(self._postponed) >= POSTPONED_MAX:
                self._postponed.clear()
            if place is not None:
                self._postponed[key] = place
            raise
        except DOUBTS:
            span = None
        is_adjacent = span and (span.start == self._latest.end or span.end == self._latest.start)
        self._passed_bytes = self._passed_bytes + place[0].digest.size if place and is_adjacent else 0
        self._latest = span or self._latest
        return span

    def _locate(self, key: bytes, bytes_min: int) -> tuple[DigestSegment, list[LeafBounds]]:
        segment = self._find_segments(key, bytes_min)
        leaves = []
        for leaf in self.leaves_from(self.tree(ROWS_TREE), segment.start):
            leaves.append(leaf)
            if leaf[2] > segment.end or len(leaves) > segment.digest.rows + 1:
                break
        return segment, leaves

    def _find_segments(self, key: bytes, bytes_min: int) -> DigestSegment:
        """Return the segment of a key, joined with further ones as far as one leaf has their records."""
        nodes = self.nodes_around(self.tree(DIGESTS_TREE), KEY_PREFIX + key + b"\0")
        start, digest = _record(*nodes[0])
        end, following = _record(*nodes[1]) if len(nodes) > 1 else (KEYS_END, digest)
        is_reverse = end == self._latest.start
        if is_reverse or start == self._latest.end:
            bytes_min = max(bytes_min, min(self._passed_bytes // 2, SEGMENT_BYTES_MAX))
        if digest.size < bytes_min and (is_reverse or end < KEYS_END):
            page, offset = nodes[0 if is_reverse else 1]
            slot = page.offsets.tolist().index(offset)
            for each in page.offsets[:slot][::-1] if is_reverse else page.offsets[slot + 1 :]:
                if is_reverse:
                    start, added = _record(page, each)
                else:
                    added, (end, following) = following, _record(page, each)
                digest = digest.plus(added)
                if digest.size >= bytes_min:
                    break
        return DigestSegment(start, end, digest)

    def _check(self, segment: DigestSegment, leaves: list[LeafBounds]) -> IntactSpan | None:
        """Check a segment, and the leaf of the row on each side, where a cursor may also land."""
        start, end, digest = segment
        rows = _CheckedRows(self, leaves, start, end)
        first = bisect_left(rows.keys, start)
        last = bisect_left(rows.keys, end)
        # The checksums cover the keys and the values, so the digest's other sums are left to the scrub.
        if last - first != digest.rows or sum(rows.checksums[first:last]) != digest.checksums or leaves[-1][2] < end:
            return None
        before = rows.keys[first - 1] if first else self._key_beyond(leaves[0][1], reverse=True)
        after = rows.keys[last] if last < len(rows.keys) else self._key_beyond(leaves[-1][2], reverse=False)
        if max(len(before), len(after)) >= MARKER_BYTES or max(before, after) >= NODES_START:
            return None  # A cursor would go on to the pages of a long key.
        return IntactSpan(start, end, rows.huge_rows)

    def _key_beyond(self, bound: bytes, reverse: bool) -> bytes:
        """Check the leaf on the other side of a bound, and return its nearest key. That is empty at the tree's ends."""
        if not b"" < bound < KEYS_END:
            return b""
        leaf = next(self.leaves_from(self.tree(ROWS_TREE), bound, reverse))
        return _CheckedRows(self, [leaf], b"", b"").keys[-1 if reverse else 0]


def _record(page: RawPage, offset: int) -> tuple[bytes, Digest]:
    return decode_digest(page.key(offset), page.value(offset), "")


class _LargeRow(NamedTuple):
    """A row whose value is in overflow pages."""

    position: int
    page_number: int
    size: int


class _CheckedRows:
    """The keys and checksums of consecutive leaves, whose layout and rows are checked without copying any value.

    A large value is read only if its key is in [first, last). The constructor raises `NotCached` and SEARCH_ERRORS.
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
