"""Verifies the stored rows of a running node against their checksums and digests, one segment at a time."""

import errno
from collections.abc import Iterator
from functools import cached_property
from itertools import takewhile

from argosy.node.base.pinned_path import DataPath
from argosy.node.storage.disk.integrity import ID_KEY
from argosy.node.storage.disk.lmdb_btree import KEYS_END, TreeCursor, TreeReader
from argosy.node.storage.disk.lmdb_pages import CorruptPageError
from argosy.node.storage.disk.shortage import raise_if_shortage
from argosy.node.storage.state.compressed_rows import COMPRESSED_MARK
from argosy.node.storage.state.digests import (
    KEY_PREFIX,
    Digest,
    DigestSegment,
    check_digest,
    compute_digest,
    decode_digest,
    find_segment,
)
from argosy.node.storage.state.format import (
    DIGESTS_TREE,
    FORMAT_KEY,
    LONG_KEYS_KEY,
    METADATA_TREE,
    ROWS_TREE,
    corruption_error,
    decode_row,
    expand_row,
)
from argosy.node.storage.state.long_keys import LongKeyCursor


class StateVerifier:
    """A checked view of the newest commit of a state store, used as a context manager.

    The caller must hold a read transaction if a writer runs (see node/storage/disk/lmdb_btree.py). Damage raises
    `CorruptionError`, and so does an I/O error during a read.
    """

    def __init__(self, path: str | DataPath, fd: int) -> None:
        """Read the environment in `path` through `fd`, an open descriptor of its data file."""
        self._path = path
        try:
            self._reader = TreeReader(fd)
        except (CorruptPageError, OSError) as error:
            raise corruption_error(path, error) from error

    def __enter__(self) -> "StateVerifier":
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        if isinstance(error, OSError):
            raise_if_shortage(error)
        if isinstance(error, CorruptPageError) or (isinstance(error, OSError) and error.errno == errno.EIO):
            raise corruption_error(self._path, error) from error

    def metadata_records(self) -> dict[bytes, bytes]:
        """Return the stored value of every key in the metadata tree, after checking all of them."""
        root = self._reader.tree(METADATA_TREE)
        records = dict(self._reader.rows(root, b"", KEYS_END))
        if len(records) != root.entries:
            raise CorruptPageError(f"only {len(records)} of {root.entries} replica state records were found")
        for key, stored in records.items():
            if key not in (ID_KEY, FORMAT_KEY):
                decode_row(key, stored, self._path)
        return records

    def metadata_value(self, key: bytes) -> bytes:
        """Return the value of one record in the metadata tree, or empty bytes if there is none."""
        for _, stored in self._reader.rows(self._reader.tree(METADATA_TREE), key, key + b"\x00"):
            return decode_row(key, stored, self._path)
        return b""

    @cached_property
    def has_long_keys(self) -> bool:
        """Whether the trees may have keys that only a `LongKeyCursor` can read."""
        return bool(self.metadata_value(LONG_KEYS_KEY))

    def _cursor(self, name: bytes) -> LongKeyCursor:
        return LongKeyCursor(TreeCursor(self._reader, self._reader.tree(name)), self._path)

    def segments(self, key: bytes) -> Iterator[DigestSegment]:
        """Yield the segment that contains a key, and all that follow it."""
        cursor = self._cursor(DIGESTS_TREE)
        while key < KEYS_END:
            segment = find_segment(cursor, key, self._path)
            yield segment
            key = segment.end

    def digests(self, first: bytes, last: bytes) -> Iterator[tuple[bytes, Digest]]:
        """Yield the start and the digest of each segment that begins in a span."""
        cursor = self._cursor(DIGESTS_TREE)
        for key, stored in cursor.iternext() if cursor.set_range(KEY_PREFIX + first) else ():
            if key >= KEY_PREFIX + last:
                return
            yield decode_digest(key, stored, self._path)

    def segment_starts(self, first: bytes, last: bytes) -> Iterator[bytes]:
        """Yield the starts of the segments that begin in a span. Of a long key, only the first chunk is given."""
        for key, _ in self._reader.rows(self._reader.tree(DIGESTS_TREE), KEY_PREFIX + first, KEY_PREFIX + last):
            yield key[len(KEY_PREFIX) :]

    def _read_rows(self, first: bytes, last: bytes) -> Iterator[tuple[bytes, bytes]]:
        """Return the rows of a span. The pages of the row on each side are checked too, since LMDB may land there."""
        if not self.has_long_keys:
            return self._reader.rows(self._reader.tree(ROWS_TREE), first, last)
        cursor = self._cursor(ROWS_TREE)
        if not cursor.set_range(first):
            cursor.last()
            return iter(())
        cursor.prev()
        cursor.set_range(first)
        return takewhile(lambda row: row[0] < last, cursor.iternext())

    def verify_segment(self, segment: DigestSegment) -> list[tuple[bytes, bytes]]:
        """Check a segment, and return its keys and plain rows."""
        stored = self._read_rows(segment.start, segment.end)
        rows = [row if row[1] < COMPRESSED_MARK else (row[0], expand_row(*row, self._path)) for row in stored]
        check_digest(segment, compute_digest(rows, self._path), self._path)
        return rows

    def rows(self, first: bytes, last: bytes) -> Iterator[tuple[bytes, bytes]]:
        """Yield the keys and plain rows with `first <= key < last`. Each segment is checked before it is used."""
        for segment in self.segments(first):
            for row in self.verify_segment(segment):
                if first <= row[0] < last:
                    yield row
            if segment.end >= last:
                return
