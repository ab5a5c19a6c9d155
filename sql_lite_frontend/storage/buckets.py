"""The buckets of a hash-sharded primary key or index (docs/internals/sql.md#hash-sharded-keys).

A *logical key* is the key that a row or an entry would have without sharding. Its *stored key* has the bucket after the
prefix of the index. Code that reads a whole index in any order, or that only tests a prefix, need not know this.

    storage id, index id, BUCKET_TAG, bucket number, rest of the logical key
"""

from collections.abc import Callable, Iterable, Sequence
from math import isqrt
from zlib import crc32

from argosy.node.base.coroutine import Coro
from argosy.node.base.spans import Span
from argosy.ranges.base.config import KEY_BYTES_MAX, SCAN_ROWS_MAX
from argosy.ranges.base.keys import BUCKET_BYTES, BUCKET_TAG
from argosy.txn.client.transaction import ScanPage

HASH_MULTIPLIER = 0x9E3779B1  # A CRC is linear, so without this step some patterns of keys would miss buckets.
# Returns the first page of each span, given the most rows of a page and whether to read backwards.
PageReader = Callable[[Sequence[Span], int | None, bool], Coro[Sequence[ScanPage]]]


class Buckets:
    """The translation between the logical and the stored keys of one index."""

    def __init__(self, prefix: bytes, count: int) -> None:
        self.count = count
        self._prefix = prefix
        self._bucket_prefixes = [prefix + BUCKET_TAG + bytes((number,)) for number in range(count)]

    def stored_key(self, key: bytes) -> bytes:
        """Return the stored key for a complete logical key. The hash is part of the stored format (rule H1)."""
        values = self._values_of(key)
        mixed = crc32(values) * HASH_MULTIPLIER & 0xFFFF_FFFF
        return self._bucket_prefixes[mixed * self.count >> 32] + values

    def logical_key(self, key: bytes) -> bytes:
        """Return a stored key, or a position within a bucket, without the bucket."""
        return self._prefix + key[len(self._prefix) + BUCKET_BYTES :]

    def stored_spans(self, spans: Iterable[Span]) -> list[Span]:
        """Return, for each logical span in turn, its part of every bucket."""
        bounds = [(self._values_of(start), self._values_of(end)) for start, end in spans]
        return [(_bound(each + start), _bound(each + end)) for start, end in bounds for each in self._bucket_prefixes]

    def share_of(self, rows: int) -> int:
        """Return how many of so many consecutive rows to read from each bucket: the mean, plus three deviations."""
        mean = rows // self.count + 1
        return min(rows, mean + 3 * isqrt(mean))

    def scan_pages(
        self, read: PageReader, spans: Sequence[Span], limit: int | None, reverse: bool
    ) -> Coro[Sequence[ScanPage]]:
        """Return the first page of each logical span, with logical keys in their order. `read` reads stored spans."""
        limit = min(limit or SCAN_ROWS_MAX, SCAN_ROWS_MAX)
        pages = yield from read(self.stored_spans(spans), self.share_of(limit), reverse)
        return [self._merge(pages[at : at + self.count], limit, reverse) for at in range(0, len(pages), self.count)]

    def _merge(self, pages: Sequence[ScanPage], limit: int, reverse: bool) -> ScanPage:
        """Merge one page of each bucket, only as far as all buckets have been read (rule H2)."""
        prefix = self._prefix
        skipped = len(prefix) + BUCKET_BYTES
        rows = [(prefix + key[skipped:], value) for page in pages for key, value in page.rows]
        rows.sort(reverse=reverse)
        resume_key = None
        if positions := [self.logical_key(each.resume_key) for each in pages if each.resume_key is not None]:
            resume_key = max(positions) if reverse else min(positions)
            rows = [row for row in rows if (row[0] >= resume_key) == reverse]
        if len(rows) > limit:
            del rows[limit:]
            resume_key = rows[-1][0] + (b"" if reverse else b"\x00")
        return ScanPage(rows, resume_key)

    def _values_of(self, key: bytes) -> bytes:
        values = key.removeprefix(self._prefix)
        assert len(values) < len(key) and values[:1] != BUCKET_TAG, "the key must be a logical key of this index"
        return values


def _bound(key: bytes) -> bytes:
    """Return a bound of a valid size that has the same keys below it."""
    return key if len(key) <= KEY_BYTES_MAX else key[:KEY_BYTES_MAX] + b"\x00"
