"""Digests of the stored rows, which make a missing or stale row detectable.

A row's checksum shows that the row is intact, but says nothing about a row that is no longer there. The key space is
therefore divided into segments of at most a few hundred rows, and the `digests` tree holds a `Digest` of each one
under its first key. The writer adjusts a digest by the rows that it adds and removes, in the same transaction. It
never recomputes one from the stored rows without comparing first, so later writes cannot hide damage.

Segments are independent of ranges, and each node has its own. Splitting or merging a range changes no digest.
A compressed row counts in its uncompressed form, because replicas differ in which rows they have compressed.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Sequence
from itertools import accumulate, compress, cycle, islice, repeat
from operator import add, itemgetter, lt, not_
from struct import Struct, unpack
from typing import Any, Final, NamedTuple, cast
from zlib import crc32

from argosy.node.base.pinned_path import DataPath
from argosy.node.base.spans import shortest_separator
from argosy.node.storage.disk.lmdb_btree import KEYS_END
from argosy.node.storage.state.compressed_rows import (
    COMPRESSED_MARK,
    COMPRESSED_RESIDUE,
    has_compressed,
    headed_savings,
    plain_checksum,
    plain_size,
)
from argosy.node.storage.state.format import (
    CHECKSUM_BYTES,
    CRC_RESIDUE,
    LONG_KEYS_KEY,
    SAVINGS_KEY,
    StateTrees,
    check_rows,
    checksum_error,
    corruption_error,
    decode_row,
    encode_row,
    expand_row,
    plain_row,
)
from argosy.node.storage.state.long_keys import MARKER_BYTES, NODES_START, LongKeyCursor

# Verifying a segment of this size takes about a millisecond. A single row may be larger.
SEGMENT_ROWS_MAX: Final = 256
SEGMENT_BYTES_MAX: Final = 256 << 10
CLEAR_BATCH_ROWS: Final = 1024
RUN_ROWS_MIN: Final = 128  # From this many new rows on, a segment is rebuilt instead of being adjusted row by row.
KEY_PREFIX: Final = b"s"  # LMDB has no empty key, and the first segment starts at the empty key.
SHORT_BYTES_MAX: Final = MARKER_BYTES - 1 - len(KEY_PREFIX)  # Such a key fits into LMDB, also as a segment's start.

_DIGEST_STRUCT: Final = Struct(">QQQQ")
_stored_checksum: Final = itemgetter(slice(-CHECKSUM_BYTES, None))


class Digest(NamedTuple):
    """The number of some rows, their size in bytes, the sum of their checksums, and the sum of their keys' checksums.

    The last sum tells a damaged value from a damaged key, and so attributes the damage to one key.
    """

    rows: int
    size: int
    checksums: int
    keys: int

    def plus(self, other: "Digest") -> "Digest":
        """Return the digest of both sets of rows."""
        return Digest(
            self.rows + other.rows, self.size + other.size, self.checksums + other.checksums, self.keys + other.keys
        )


EMPTY_DIGEST: Final = Digest(0, 0, 0, 0)


class DigestSegment(NamedTuple):
    """The keys with `start <= key < end`, and the digest that their rows must have."""

    start: bytes
    end: bytes
    digest: Digest


def compute_digest(rows: Iterable[tuple[bytes, bytes]], path: str | DataPath) -> Digest:
    """Compute the digest of stored rows. Raises `CorruptionError` if one has a wrong checksum."""
    count = size = checksums = keys = 0
    for key, stored in rows:
        key_checksum = crc32(key)
        if crc32(stored, key_checksum) != CRC_RESIDUE:
            stored = expand_row(key, stored, path)
        count += 1
        size += len(key) + len(stored)
        checksums += int.from_bytes(stored[-CHECKSUM_BYTES:], "little")
        keys += key_checksum
    return Digest(count, size, checksums, keys)


def digest_of_columns(keys: Sequence[bytes], rows: Sequence[bytes]) -> Digest:
    """Return the digest of stored rows whose checksums are known to be right."""
    is_mixed = has_compressed(rows)
    checksums = unpack(
        f"<{len(rows)}I", b"".join(map(plain_checksum, rows) if is_mixed else map(_stored_checksum, rows))
    )
    size = sum(map(plain_size, rows) if is_mixed else map(len, rows))
    return Digest(len(rows), sum(map(len, keys)) + size, sum(checksums), sum(map(crc32, keys)))


def check_digest(segment: DigestSegment, actual: Digest, path: str | DataPath) -> None:
    """Raise `CorruptionError` unless the rows found in a segment are the ones that were written."""
    if actual != segment.digest:
        raise corruption_error(
            path,
            f"the rows from key {segment.start!r} on do not match their digest "
            f"({actual.rows} found, {segment.digest.rows} written)",
        )


def encode_digest(start: bytes, digest: Digest) -> tuple[bytes, bytes]:
    """Return the key and value of a segment's record."""
    key = KEY_PREFIX + start
    return key, encode_row(key, 0, _DIGEST_STRUCT.pack(*digest))


def decode_digest(key: bytes, stored: bytes, path: str | DataPath) -> tuple[bytes, Digest]:
    """Return the start and digest of a segment's record. Raises `CorruptionError`."""
    value = decode_row(key, stored, path)
    if len(value) != _DIGEST_STRUCT.size or not key.startswith(KEY_PREFIX):
        raise corruption_error(path, f"the record {key!r} is not a digest")
    return key[len(KEY_PREFIX) :], Digest(*_DIGEST_STRUCT.unpack(value))


def split_into_segments(
    start: bytes, rows: Iterable[tuple[bytes, bytes]], path: str | DataPath
) -> Iterator[tuple[bytes, Digest]]:
    """Divide ascending rows into half-full segments, and yield the start and digest of each. There is at least one."""
    run: list[tuple[bytes, bytes]] = []
    size = 0
    for row in rows:
        if 2 * len(run) >= SEGMENT_ROWS_MAX or 2 * size >= SEGMENT_BYTES_MAX:
            yield start, compute_digest(run, path)
            start, run, size = _segment_start(run[-1][0], row[0]), [], 0
        run.append(row)
        size += len(row[0]) + plain_size(row[1])
    yield start, compute_digest(run, path)


def _segment_start(previous: bytes, key: bytes) -> bytes:
    return key if len(key) <= SHORT_BYTES_MAX else shortest_separator(previous, key)


def _half_full_runs(keys: Sequence[bytes], rows: Sequence[bytes]) -> Iterator[slice]:
    """Divide ascending rows by the limits of `split_into_segments`."""
    sizes = map(plain_size, rows) if has_compressed(rows) else map(len, rows)
    offsets, first = [0, *accumulate(map(add, map(len, keys), sizes))], 0
    while first < len(keys):
        last = min(first + SEGMENT_ROWS_MAX // 2, bisect_left(offsets, offsets[first] + SEGMENT_BYTES_MAX // 2, first))
        yield slice(first, last)
        first = last


def find_segment(cursor: Any, key: bytes, path: str | DataPath) -> DigestSegment:
    """Return the segment that contains a key, given a cursor on the digests. Raises `CorruptionError`."""
    end = KEYS_END
    following = cursor.set_range(KEY_PREFIX + key)
    if following and cursor.key() <= KEY_PREFIX + key:
        following = cursor.next()
    if following:
        end, _ = decode_digest(cursor.key(), cursor.value(), path)
    if not (cursor.prev() if following else cursor.last()):
        raise corruption_error(path, f"no digest covers the key {key!r}")
    start, digest = decode_digest(cursor.key(), cursor.value(), path)
    if not start <= key < end:
        raise corruption_error(path, f"the digests near the key {key!r} are out of order")
    return DigestSegment(start, end, digest)


class DigestingRowWriter:
    """Changes rows and their digests together, within one LMDB transaction. Methods raise `CorruptionError`.

    LMDB leaves its pages half full when rows are inserted in order before another row. Such a run is written in
    two interleaved passes, which fills five sixths of each page.
    """

    def __init__(self, trees: StateTrees, transaction: Any) -> None:
        self._path = trees.path
        self._metadata = transaction.cursor(db=trees.metadata)
        self._lmdb_cursors = transaction.cursor(db=trees.rows), transaction.cursor(db=trees.digests)
        self._choose_cursors(self._metadata.set_key(LONG_KEYS_KEY))

    def _choose_cursors(self, has_long_keys: bool) -> None:
        self._has_long_keys = has_long_keys
        cursors: list[Any] = [LongKeyCursor(each, self._path) if has_long_keys else each for each in self._lmdb_cursors]
        self._rows, self._digests = cursors

    def _prepare(self, keys: Iterable[bytes]) -> None:
        """Record whether the store has long keys, or will have once `keys` are written. Otherwise LMDB is used bare."""
        has_long_keys = max(map(len, keys), default=0) > SHORT_BYTES_MAX or (
            self._has_long_keys and any(each.set_range(NODES_START) for each in self._lmdb_cursors)
        )
        if has_long_keys == self._has_long_keys:
            return
        self._choose_cursors(has_long_keys)
        if has_long_keys:
            self._metadata.put(LONG_KEYS_KEY, encode_row(LONG_KEYS_KEY, 0, b"\x01"))
        else:
            self._metadata.pop(LONG_KEYS_KEY)

    def write(self, changes: Sequence[tuple[bytes, bytes | None]]) -> int:
        """Store rows, and delete those whose value is None. Keys must ascend. Returns the number of rows replaced."""
        self._prepare([key for key, _ in changes])
        return self._write_each(changes)

    def _write_each(self, changes: Iterable[tuple[bytes, bytes | None]]) -> int:
        replace, pop, from_bytes = self._rows.replace, self._rows.pop, int.from_bytes
        segment: DigestSegment | None = None
        end = b""
        count = size = checksums = keys = replaced = 0
        for key, stored in changes:
            if key >= end:
                if segment is not None:
                    self._update(segment, Digest(count, size, checksums, keys))
                segment = find_segment(self._digests, key, self._path)
                _, end, (count, size, checksums, keys) = segment
            key_checksum = crc32(key)
            if stored is None:
                old = pop(key)
            else:
                old = replace(key, stored)
                count += 1
                keys += key_checksum
                if stored < COMPRESSED_MARK:
                    size += len(key) + len(stored)
                    checksums += from_bytes(stored[-CHECKSUM_BYTES:], "little")
                else:
                    size += len(key) + plain_size(stored)
                    checksums += from_bytes(plain_checksum(stored), "little")
                    self._add_savings(headed_savings((stored,)))
            if old is not None:
                residue = crc32(old, key_checksum)
                if residue == CRC_RESIDUE:
                    size -= len(key) + len(old)
                    checksums -= from_bytes(old[-CHECKSUM_BYTES:], "little")
                elif residue == COMPRESSED_RESIDUE:
                    size -= len(key) + plain_size(old)
                    checksums -= from_bytes(plain_checksum(old), "little")
                    self._add_savings(-headed_savings((old,)))
                else:  # It may be another key's row, whose loss would go unnoticed.
                    raise checksum_error(self._path, key)
                replaced += 1
                count -= 1
                keys -= key_checksum
        if segment is not None:
            self._update(segment, Digest(count, size, checksums, keys))
        return replaced

    def _add_savings(self, change: int) -> None:
        if change:
            stored = self._metadata.get(SAVINGS_KEY)
            total = 0 if stored is None else int.from_bytes(decode_row(SAVINGS_KEY, stored, self._path), "big")
            self._metadata.put(SAVINGS_KEY, encode_row(SAVINGS_KEY, 0, max(0, total + change).to_bytes(8, "big")))

    def write_columns(self, keys: Sequence[bytes], rows: Sequence[bytes | None]) -> None:
        """Do the same as `write`, but store a long run of rows within one segment in a single call of LMDB."""
        self._prepare(keys)
        first = 0
        while first + RUN_ROWS_MIN <= len(keys):
            segment = find_segment(self._digests, keys[first], self._path)
            last = max(bisect_left(keys, segment.end, first), first + RUN_ROWS_MIN)
            run_keys, run_rows = keys[first:last], rows[first:last]
            deletions = run_rows.count(None)
            if run_keys[-1] >= segment.end or len(run_rows) - deletions < RUN_ROWS_MIN:
                self._write_each(zip(run_keys, run_rows, strict=True))
            elif deletions:  # Each version that a large transaction writes comes with the deletion of its intent.
                self._write_each(zip(compress(run_keys, map(not_, run_rows)), repeat(None)))
                segment = find_segment(self._digests, keys[first], self._path)
                self._write_run(segment, list(compress(run_keys, run_rows)), list(filter(None, run_rows)))
            else:
                self._write_run(segment, run_keys, cast(Sequence[bytes], run_rows))
            first = last
        self._write_each(zip(keys[first:], rows[first:], strict=True))

    def _write_run(self, segment: DigestSegment, keys: Sequence[bytes], rows: Sequence[bytes]) -> None:
        """Store rows in one segment, and replace it by half-full ones. Its old rows are verified first."""
        old_keys, old_rows = self._verified_segment(segment)
        if self._rows.set_range(keys[0]):
            for selected in ((1, 0, 1, 0, 1), (0, 1, 0, 1, 0)):
                self._rows.putmulti(compress(zip(keys, rows, strict=True), cycle(selected)))
        else:
            self._rows.putmulti(zip(keys, rows, strict=True))
        low, high = bisect_left(old_keys, keys[0]), bisect_right(old_keys, keys[-1])
        if low < high:
            merged = dict(zip((*old_keys[low:high], *keys), (*old_rows[low:high], *rows), strict=True))
            keys = sorted(merged)
            rows = list(map(merged.__getitem__, keys))
        self._add_savings(headed_savings(rows) - headed_savings(old_rows[low:high]))
        self._divide(segment, [*old_keys[:low], *keys, *old_keys[high:]], [*old_rows[:low], *rows, *old_rows[high:]])

    def _divide(self, segment: DigestSegment, keys: Sequence[bytes], rows: Sequence[bytes]) -> None:
        """Replace a segment by half-full ones. It has these rows, whose checksums are known to be right."""
        for run in _half_full_runs(keys, rows):
            start = _segment_start(keys[run.start - 1], keys[run.start]) if run.start else segment.start
            self._digests.put(*encode_digest(start, digest_of_columns(keys[run], rows[run])))

    def verified_columns(self, first: bytes, last: bytes) -> Iterator[tuple[Sequence[bytes], Sequence[bytes]]]:
        """Yield the keys and the plain rows with `first <= key < last`, one verified segment at a time."""
        while first < last:
            segment = find_segment(self._digests, first, self._path)
            keys, rows = self._verified_segment(segment)
            wanted = slice(bisect_left(keys, first), bisect_left(keys, last))
            keys, rows = keys[wanted], rows[wanted]
            yield keys, list(map(plain_row, keys, rows, repeat(self._path))) if has_compressed(rows) else rows
            first = segment.end

    def clear(self, first: bytes, last: bytes) -> None:
        """Delete every row with `first <= key < last`."""
        while self._rows.set_range(first):
            keys = [key for key, _ in islice(self._rows.iternext(), CLEAR_BATCH_ROWS) if key < last]
            if self.write([(key, None) for key in keys]) != len(keys):
                raise corruption_error(self._path, f"the rows from key {first!r} on are out of order")
            if len(keys) < CLEAR_BATCH_ROWS:
                return

    def span_digest(self, first: bytes, last: bytes) -> Digest:
        """Return the digest of the rows with `first <= key < last`. Only the segments at the two ends are read."""
        total = EMPTY_DIGEST
        while first < last:
            segment = find_segment(self._digests, first, self._path)
            if first == segment.start and segment.end <= last:
                total = total.plus(segment.digest)
            else:
                rows = zip(*self._verified_segment(segment), strict=True)
                total = total.plus(compute_digest([row for row in rows if first <= row[0] < last], self._path))
            first = segment.end
        return total

    def _verified_segment(self, segment: DigestSegment) -> tuple[Sequence[bytes], Sequence[bytes]]:
        """Return the keys and the stored values of a segment, after checking them against its digest."""
        # The limit on the rows holds even if damaged pages form a cycle.
        cursor, count = self._rows, segment.digest.rows
        found = cursor.set_range(segment.start)
        pairs = list(islice(cursor.iternext(), count)) if found else []
        # One more key shows that the segment ends there. Its value may be large, and is not needed for that.
        if len(pairs) == count and (cursor.next() if pairs else found) and cursor.key() < segment.end:
            pairs.append((cursor.key(), cursor.value()))
        elif pairs and pairs[-1][0] >= segment.end:
            pairs.pop()
        keys, rows = zip(*pairs, strict=True) if pairs else ((), ())
        check_rows(keys, rows, sum(map(len, rows)), self._path)
        if not all(map(lt, keys, keys[1:])):
            raise corruption_error(self._path, f"the rows from key {segment.start!r} on are damaged")
        check_digest(segment, digest_of_columns(keys, rows), self._path)
        return keys, rows

    def _update(self, segment: DigestSegment, digest: Digest) -> None:
        """Store a segment's new digest, splitting a segment that grew too large and merging one that became small."""
        if min(digest) < 0:
            raise corruption_error(self._path, f"there are rows from key {segment.start!r} on that were never written")
        if digest.rows > SEGMENT_ROWS_MAX or (digest.size > SEGMENT_BYTES_MAX and digest.rows > 1):
            grown = DigestSegment(segment.start, segment.end, digest)
            self._divide(grown, *self._verified_segment(grown))
        elif not (digest.rows < segment.digest.rows and segment.start and self._merge_left(segment.start, digest)):
            self._digests.put(*encode_digest(segment.start, digest))

    def _merge_left(self, start: bytes, digest: Digest) -> bool:
        """Add a segment to the one before it, if it is empty or both are small. Returns whether it did."""
        cursor = self._digests
        if not (cursor.set_key(KEY_PREFIX + start) and cursor.prev()):
            raise corruption_error(self._path, f"no digest covers the keys before {start!r}")
        left_start, left_digest = decode_digest(cursor.key(), cursor.value(), self._path)
        merged = left_digest.plus(digest)
        if digest.rows and (2 * merged.rows > SEGMENT_ROWS_MAX or 2 * merged.size > SEGMENT_BYTES_MAX):
            return False
        cursor.put(*encode_digest(left_start, merged))
        cursor.pop(KEY_PREFIX + start)
        return True
