"""Verifies the stored rows of a running node against their checksums and digests, one segment at a time."""

import errno
from bisect import bisect_right
from collections.abc import Iterator
from pathlib import Path

from node.btree import KEYS_END, TreeReader
from node.digests import KEY_PREFIX, Digest, Segment, decode_digest, digest_of, require_digest
from node.layout import DIGESTS, FORMAT_KEY, MARKS, ROWS, corrupt, unpack
from node.pages import Torn
from node.whole import ID_KEY


class Verifier:
    """A checked view of the newest commit of a state environment, used as a context manager.

    The caller must hold a read transaction if a writer runs (see node/btree.py). Damage raises `CorruptionError`, and
    so does a read that the disk refuses.
    """

    def __init__(self, path: str | Path, descriptor: int) -> None:
        """`descriptor` is the open data file of the environment in `path`."""
        self._path = path
        try:
            self._reader = TreeReader(descriptor)
        except (Torn, OSError) as error:
            raise corrupt(path, error) from error

    def __enter__(self) -> "Verifier":
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        if isinstance(error, Torn) or (isinstance(error, OSError) and error.errno == errno.EIO):
            raise corrupt(self._path, error) from error

    def marks(self) -> dict[bytes, bytes]:
        """Return the stored value of every key in the `marks` tree, after checking all of them."""
        root = self._reader.tree(MARKS)
        found = dict(self._reader.rows(root, b"", KEYS_END))
        if len(found) != root.entries:
            raise Torn(f"{len(found)} of {root.entries} replica state records are there")
        for key, stored in found.items():
            if key not in (ID_KEY, FORMAT_KEY):
                unpack(key, stored, self._path)
        return found

    def mark(self, key: bytes) -> bytes:
        """Return the value of one record in the `marks` tree, or empty bytes if there is none."""
        for _, stored in self._reader.rows(self._reader.tree(MARKS), key, key + b"\x00"):
            return unpack(key, stored, self._path)
        return b""

    def segments(self, key: bytes) -> Iterator[Segment]:
        """Yield the segment that contains a key, and all that follow it."""
        reader, sought = self._reader, KEY_PREFIX + key
        current: tuple[bytes, Digest] | None = None
        for page in reader.leaves(reader.tree(DIGESTS), sought, KEYS_END):
            for place in range(max(bisect_right(page.keys, sought) - 1, 0), len(page.keys)):
                start, digest = decode_digest(page.keys[place], reader.value(page, place), self._path)
                if start > key:
                    if current is None:
                        raise Torn(f"no digest covers the key {key!r}")
                    yield Segment(current[0], start, current[1])
                current = start, digest
        if current is None:
            raise Torn("the digests are missing")
        yield Segment(current[0], KEYS_END, current[1])

    def verify(self, segment: Segment) -> list[tuple[bytes, bytes]]:
        """Check a segment, and return its keys and stored values."""
        rows = list(self._reader.rows(self._reader.tree(ROWS), segment.start, segment.end))
        require_digest(segment, digest_of(rows, self._path), self._path)
        return rows

    def rows(self, first: bytes, last: bytes) -> Iterator[tuple[bytes, bytes]]:
        """Yield the keys and stored values with `first <= key < last`. Each segment is checked before it is used."""
        for segment in self.segments(first):
            for row in self.verify(segment):
                if first <= row[0] < last:
                    yield row
            if segment.end >= last:
                return
