"""Reads the whole state store of a stopped node, and finds out which keys are lost. Nothing is written."""

import os
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from zlib import crc32

from node.btree import KEYS_END, TreeReader
from node.digests import EMPTY, KEY_PREFIX, Digest, decode_digest, digest_of
from node.errors import RECOVER, CorruptionError, DiskError
from node.layout import DIGESTS, FORMAT, FORMAT_KEY, FORMAT_WITHOUT_DIGESTS, INTACT, ROWS, unknown_format
from node.pages import Torn, check_pages
from node.spans import SpanSet
from node.verify import Verifier
from node.whole import ID_KEY, known_id

PROGRESS_ROWS = 1024
Progress = Callable[[int, int], None]  # It is called with the number of rows read, and the number of all rows.


@dataclass(slots=True)
class Inspection:
    """The findings in one state store.

    `records` is the content of the `marks` tree. `problem` is the first damage that was found, and is empty for a sound
    store. `lost` may be empty in spite of a problem, if that is only in the structure around the rows.
    """

    records: dict[bytes, bytes]
    rows: int
    problem: str = ""
    lost: SpanSet = field(default_factory=SpanSet)

    @property
    def has_digests(self) -> bool:
        """Whether the store has the current format."""
        return self.records[FORMAT_KEY] == FORMAT


@contextmanager
def data_file(path: Path) -> Iterator[int]:
    """Open the data file of the state store in `path` for reading. Raises `DiskError`."""
    try:
        descriptor = os.open(path / "data.mdb", os.O_RDONLY | os.O_CLOEXEC)
    except OSError as error:
        raise DiskError(f"{path / 'data.mdb'} cannot be read: {error.strerror}; {RECOVER}") from error
    try:
        yield descriptor
    finally:
        os.close(descriptor)


def inspect(path: Path, progress: Progress = lambda done, total: None) -> Inspection:
    """Check every page, row and digest. Raises `DiskError` if even the list of the node's replicas is unreadable."""
    with data_file(path) as descriptor:
        records = _read_records(path, descriptor)
        reader = TreeReader(descriptor)
        found = Inspection(records, reader.trees[ROWS].entries if ROWS in reader.trees else 0)
        try:
            _check_rows(path, descriptor, found, progress)
            check_pages(path / "data.mdb", leaves=True)
        except CorruptionError as error:
            found.problem = error.problem
        except (Torn, OSError) as error:
            found.problem = str(error)
        if found.problem:
            found.lost = _locate_loss(path, reader)
    return found


def _read_records(path: Path, descriptor: int) -> dict[bytes, bytes]:
    try:
        with Verifier(path, descriptor) as verifier:
            records = verifier.marks()
    except CorruptionError as error:
        raise DiskError(f"{path / 'data.mdb'} is corrupt beyond local repair: {error.problem}; {RECOVER}") from error
    if records.get(FORMAT_KEY) not in (FORMAT, FORMAT_WITHOUT_DIGESTS):
        raise unknown_format(path, records.get(FORMAT_KEY))
    if known_id(path) not in (b"", records.get(ID_KEY)):
        raise DiskError(f"{path} is corrupt, or was copied here from another node: its id is wrong; {RECOVER}")
    return records


def _check_rows(path: Path, descriptor: int, found: Inspection, progress: Progress) -> None:
    """Raise for the first damage."""
    count = 0
    with Verifier(path, descriptor) as verifier:
        reader = TreeReader(descriptor)
        rows = verifier.rows(b"", KEYS_END) if found.has_digests else reader.rows(reader.tree(ROWS), b"", KEYS_END)
        for row in rows:
            if not found.has_digests:
                digest_of((row,), path)
            count += 1
            if count % PROGRESS_ROWS == 0:
                progress(count, found.rows)
    if count != found.rows:
        raise Torn(f"{count} of {found.rows} rows are there")


class Survivors:
    """The rows of a damaged tree that pass their checksums, in order.

    After an iteration, `gaps` are the spans between them in which something was unreadable, and `rejected` are the
    keys of the rows that failed their checksums.
    """

    def __init__(self, reader: TreeReader, name: bytes) -> None:
        self._reader = reader
        self._root = reader.trees.get(name)
        self.gaps = SpanSet()
        self.rejected: list[bytes] = []

    def rows(self) -> Iterator[tuple[bytes, bytes]]:
        """Yield the keys and stored values."""
        after, missing = b"", self._root is None
        for row in () if self._root is None else self._reader.remains(self._root):
            if row is None or row[0] < after:
                missing = True
            elif crc32(row[1], crc32(row[0])) != INTACT:
                missing = True
                self.rejected.append(row[0])
            else:
                if missing:
                    self.gaps.add(after, row[0])
                after, missing = row[0] + b"\x00", False
                yield row
        if missing:
            self.gaps.add(after, KEYS_END)


def _locate_loss(path: Path, reader: TreeReader) -> SpanSet:
    """Compare the surviving rows with the surviving digests.

    A segment that matches its digest has lost nothing. In any other, the loss is narrowed down to the rejected rows if
    the digest confirms their keys, else to the gaps, else it is the whole segment.
    """
    starts, expected = _surviving_digests(path, reader)
    found = [EMPTY] * len(starts)
    survivors = Survivors(reader, ROWS)
    for row in survivors.rows():
        place = bisect_right(starts, row[0]) - 1
        found[place] = found[place].plus(digest_of((row,), path))
    counted = ROWS in reader.trees and sum(each.rows for each in found) == reader.trees[ROWS].entries
    unexplained = not counted and not survivors.gaps.spans()
    lost, rejected = SpanSet(), sorted(survivors.rejected)
    for start, end, wanted, there in zip(starts, [*starts[1:], KEYS_END], expected, found, strict=True):
        if wanted == there:
            continue
        keys = rejected[bisect_left(rejected, start) : bisect_left(rejected, end)]
        spans = survivors.gaps.within(start, end)
        if wanted is None:
            spans = [(start, end)] if unexplained else spans
        elif keys and (there.rows + len(keys), there.keys + sum(map(crc32, keys))) == (wanted.rows, wanted.keys):
            spans = [(key, key + b"\x00") for key in keys]
        elif not spans:
            spans = [(start, end)]
        for span in spans:
            lost.add(*span)
    return lost


def _surviving_digests(path: Path, reader: TreeReader) -> tuple[list[bytes], list[Digest | None]]:
    """Return the start and digest of each segment. The digest is None where it, or the segment's end, is unknown."""
    survivors = Survivors(reader, DIGESTS)
    digests: dict[bytes, Digest | None] = {b"": None}
    for key, stored in survivors.rows():
        try:
            start, digest = decode_digest(key, stored, path)
            digests[start] = digest
        except CorruptionError:
            survivors.gaps.add(key, key + b"\x00")  # A damaged pointer led into another tree.
    starts = sorted(digests)
    ends = [*starts[1:], KEYS_END]
    return starts, [
        None if survivors.gaps.within(KEY_PREFIX + start, KEY_PREFIX + end) else digests[start]
        for start, end in zip(starts, ends, strict=True)
    ]
