"""Shows that segments are intact, at a fraction of the cost of `StateVerifier`.

It never reports damage. Whatever it cannot confirm, including a segment with long keys, is left to `StateVerifier`.
"""

from bisect import bisect_left
from typing import Final, NamedTuple

from argosy.node.base.errors import CorruptionError
from argosy.node.storage.disk.lmdb_btree import KEYS_END
from argosy.node.storage.disk.lmdb_search import SEARCH_ERRORS, LeafBounds, TreeSearch
from argosy.node.storage.disk.page_cache import CachedFile, NotCached
from argosy.node.storage.state.cold.leaf_check import CheckedRows
from argosy.node.storage.state.digests import KEY_PREFIX, DigestSegment, decode_digest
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
    """The segments of the newest commit."""

    def __init__(self, file: CachedFile) -> None:
        super().__init__(file)
        # The places of the segments whose leaves are being fetched, by the key that was asked for.
        self._postponed: dict[bytes, tuple[DigestSegment, list[LeafBounds]]] = {}

    def confirm(self, key: bytes, bytes_min: int = 0) -> IntactSpan | None:
        """Verify a key's segment, and following ones up to `bytes_min`. Returns None in doubt. Raises `NotCached`."""
        place = None
        try:
            place = self._postponed.pop(key, None) or self._locate(key, bytes_min)
            return self._check(*place) if place[0].start <= key < place[0].end else None
        except NotCached:
            if len(self._postponed) >= POSTPONED_MAX:
                self._postponed.clear()
            if place is not None:
                self._postponed[key] = place
            raise
        except DOUBTS:
            return None

    def _locate(self, key: bytes, bytes_min: int) -> tuple[DigestSegment, list[LeafBounds]]:
        segment = _find_segments(self, key, bytes_min)
        leaves = []
        for leaf in self.leaves_from(self.tree(ROWS_TREE), segment.start):
            leaves.append(leaf)
            if leaf[2] > segment.end or len(leaves) > segment.digest.rows + 1:
                break
        return segment, leaves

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


def _find_segments(search: TreeSearch, key: bytes, bytes_min: int) -> DigestSegment:
    """Return the segment of a key, joined with following ones as far as one leaf has their records."""
    tree = search.tree(DIGESTS_TREE)
    nodes = search.nodes_around(tree, KEY_PREFIX + key + b"\0")
    if bytes_min and len(nodes) > 1:
        page, offset = nodes[1]
        nodes += [(page, each) for each in page.offsets[page.offsets.tolist().index(offset) + 1 :]]
    records = (decode_digest(page.key(offset), page.value(offset), "") for page, offset in nodes)
    start, digest = next(records)
    end, following = next(records, (KEYS_END, digest))
    for next_end, next_digest in records:
        if digest.size >= bytes_min:
            break
        digest = digest.plus(following)
        end = next_end
        following = next_digest
    return DigestSegment(start, end, digest)
