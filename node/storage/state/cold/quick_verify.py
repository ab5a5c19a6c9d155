"""Shows that segments are intact, at a fraction of the cost of `StateVerifier`.

It never reports damage. Whatever it cannot confirm, including a segment with long keys, is left to `StateVerifier`.
"""

from bisect import bisect_left
from typing import Final, NamedTuple

from argosy.node.base.errors import CorruptionError
from argosy.node.storage.disk.lmdb_btree import KEYS_END
from argosy.node.storage.disk.lmdb_search import SEARCH_ERRORS, LeafBounds, RawPage, TreeSearch
from argosy.node.storage.disk.page_cache import CachedFile, NotCached
from argosy.node.storage.state.cold.leaf_check import CheckedRows
from argosy.node.storage.state.digests import KEY_PREFIX, SEGMENT_BYTES_MAX, Digest, DigestSegment, decode_digest
from argosy.node.storage.state.format import DIGESTS_TREE, ROWS_TREE
from argosy.node.storage.state.long_keys import MARKER_BYTES, NODES_START

DOUBTS: Final = (CorruptionError, *SEARCH_ERRORS)
POSTPONED_MAX: Final = 1024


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
        rows = CheckedRows(self, leaves, start, end)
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
        return CheckedRows(self, [leaf], b"", b"").keys[-1 if reverse else 0]


def _record(page: RawPage, offset: int) -> tuple[bytes, Digest]:
    return decode_digest(page.key(offset), page.value(offset), "")
