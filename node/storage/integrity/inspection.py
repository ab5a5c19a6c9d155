"""Reads the whole state store of a stopped node, and finds out which keys are lost. Nothing is written."""

import os
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from zlib import crc32

from argosy.node.base.errors import RECOVERY_ADVICE, CorruptionError, DiskError
from argosy.node.base.pinned_path import DataPath
from argosy.node.base.spans import SpanSet
from argosy.node.storage.disk.integrity import ID_KEY, read_environment_id
from argosy.node.storage.disk.lmdb_btree import KEYS_END, TreeReader
from argosy.node.storage.disk.lmdb_pages import CorruptPageError, check_pages
from argosy.node.storage.disk.shortage import raise_if_shortage, shortage_error
from argosy.node.storage.state.compressed_rows import decompress_row
from argosy.node.storage.state.digests import EMPTY_DIGEST, KEY_PREFIX, Digest, compute_digest, decode_digest
from argosy.node.storage.state.format import (
    CRC_RESIDUE,
    DIGESTS_TREE,
    FORMAT_KEY,
    FORMAT_WITHOUT_DIGESTS,
    LONG_KEYS_KEY,
    ROWS_TREE,
    STATE_FORMAT,
    unknown_format_error,
)
from argosy.node.storage.state.long_keys import MARKER_BYTES, LongKeySalvage
from argosy.node.storage.state.verify import StateVerifier

PROGRESS_ROWS = 1024
ProgressCallback = Callable[[int, int], None]  # It is called with the number of rows read, and the number of all rows.


@dataclass(slots=True)
class Inspection:
    """The findings in one state store.

    `records` is the content of the metadata tree. `problem` is the first damage that was found, and is empty for an
    intact store. `lost` may be empty in spite of a problem, if that is only in the structure around the rows.
    """

    records: dict[bytes, bytes]
    rows: int
    problem: str = ""
    lost: SpanSet = field(default_factory=SpanSet)

    @property
    def has_digests(self) -> bool:
        """Whether the store has the current format."""
        return self.records[FORMAT_KEY] == STATE_FORMAT

    @property
    def has_long_keys(self) -> bool:
        """Whether the trees may have long keys (node/storage/state/long_keys.py)."""
        return LONG_KEYS_KEY in self.records


@contextmanager
def open_data_file(path: DataPath) -> Iterator[int]:
    """Open the data file of the state store in `path` for reading. Raises `DiskError`, also if memory runs out."""
    try:
        fd = os.open(path / "data.mdb", os.O_RDONLY | os.O_CLOEXEC)
    except OSError as error:
        raise_if_shortage(error)
        advice = "run as its owner, or ask for access" if isinstance(error, PermissionError) else RECOVERY_ADVICE
        raise DiskError(f"{path / 'data.mdb'} cannot be read: {error.strerror}; {advice}") from error
    try:
        yield fd
    except MemoryError as error:
        raise shortage_error(error) from error
    finally:
        os.close(fd)


def inspect_state(path: DataPath, progress: ProgressCallback = lambda done, total: None) -> Inspection:
    """Check every page, row and digest. Raises `DiskError` if even the list of the node's replicas is unreadable."""
    with open_data_file(path) as fd:
        records = _read_records(path, fd)
        reader = TreeReader(fd)
        inspection = Inspection(records, reader.trees[ROWS_TREE].entries if ROWS_TREE in reader.trees else 0)
        try:
            _check_rows(path, fd, inspection, progress)
            check_pages(path / "data.mdb", check_leaves=True)
        except CorruptionError as error:
            inspection.problem = error.problem
        except (CorruptPageError, OSError) as error:
            raise_if_shortage(error)
            inspection.problem = str(error)
        if inspection.problem:
            inspection.lost = _locate_loss(path, reader, inspection.has_long_keys)
    return inspection


def _read_records(path: DataPath, fd: int) -> dict[bytes, bytes]:
    try:
        with StateVerifier(path, fd) as verifier:
            records = verifier.metadata_records()
    except CorruptionError as error:
        raise DiskError(
            f"{path / 'data.mdb'} is corrupt beyond local repair: {error.problem}; {RECOVERY_ADVICE}"
        ) from error
    if records.get(FORMAT_KEY) not in (STATE_FORMAT, FORMAT_WITHOUT_DIGESTS):
        raise unknown_format_error(path, records.get(FORMAT_KEY))
    if read_environment_id(path) not in (b"", records.get(ID_KEY)):
        raise DiskError(f"{path} is corrupt, or was copied here from another node: its id is wrong; {RECOVERY_ADVICE}")
    return records


def _check_rows(path: DataPath, fd: int, inspection: Inspection, progress: ProgressCallback) -> None:
    """Raise for the first damage."""
    count = 0
    with StateVerifier(path, fd) as verifier:
        reader = TreeReader(fd)
        if inspection.has_long_keys:
            leaves = reader.leaves(reader.tree(ROWS_TREE), b"", KEYS_END)
            inspection.rows -= sum(len(key) == MARKER_BYTES for page in leaves for key in page.keys)
        rows = (
            verifier.rows(b"", KEYS_END)
            if inspection.has_digests
            else reader.rows(reader.tree(ROWS_TREE), b"", KEYS_END)
        )
        for row in rows:
            if not inspection.has_digests:
                compute_digest((row,), path)
            count += 1
            if count % PROGRESS_ROWS == 0:
                progress(count, inspection.rows)
    if count != inspection.rows:
        raise CorruptPageError(f"only {count} of {inspection.rows} rows were found")


class SurvivingRows:
    """The rows of a damaged tree that pass their checksums, in order.

    After an iteration, `gaps` are the spans between them in which something was unreadable, and `rejected` are the
    keys of the rows that failed their checksums.
    """

    def __init__(self, reader: TreeReader, name: bytes, has_long_keys: bool) -> None:
        self._reader = reader
        self._root = root = reader.trees.get(name)
        self._long_keys = LongKeySalvage(reader, root) if has_long_keys and root is not None else None
        self.gaps = SpanSet()
        self.rejected: list[bytes] = []

    def is_count_right(self, rows: int) -> bool:
        """Return whether the tree has as many entries as an iteration that found `rows` rows has passed."""
        markers = 0 if self._long_keys is None else self._long_keys.markers
        return self._root is not None and rows + markers == self._root.entries

    def _candidates(self) -> Iterator[tuple[bytes, bytes] | None]:
        if self._root is None:
            return iter((None,))
        return self._reader.salvage_rows(self._root) if self._long_keys is None else self._long_keys.rows()

    def rows(self) -> Iterator[tuple[bytes, bytes]]:
        """Yield the keys and stored values."""
        after, missing = b"", False
        for row in self._candidates():
            if row is None or row[0] < after:
                missing = True
            elif crc32(row[1], crc32(row[0])) != CRC_RESIDUE and decompress_row(*row) is None:
                missing = True
                self.rejected.append(row[0])
            else:
                if missing:
                    self.gaps.add(after, row[0])
                after, missing = row[0] + b"\x00", False
                yield row
        if missing:
            self.gaps.add(after, KEYS_END)


def _locate_loss(path: DataPath, reader: TreeReader, has_long_keys: bool) -> SpanSet:
    """Compare the surviving rows with the surviving digests.

    A segment that matches its digest has lost nothing. In any other, the loss is narrowed down to the rejected rows if
    the digest confirms their keys, else to the gaps, else it is the whole segment.
    """
    starts, expected = _surviving_digests(path, SurvivingRows(reader, DIGESTS_TREE, has_long_keys))
    computed = [EMPTY_DIGEST] * len(starts)
    survivors = SurvivingRows(reader, ROWS_TREE, has_long_keys)
    for row in survivors.rows():
        position = bisect_right(starts, row[0]) - 1
        computed[position] = computed[position].plus(compute_digest((row,), path))
    unexplained = not survivors.is_count_right(sum(each.rows for each in computed)) and not survivors.gaps.spans()
    lost, rejected = SpanSet(), sorted(survivors.rejected)
    for start, end, recorded, actual in zip(starts, [*starts[1:], KEYS_END], expected, computed, strict=True):
        if recorded == actual:
            continue
        keys = rejected[bisect_left(rejected, start) : bisect_left(rejected, end)]
        spans = survivors.gaps.intersection(start, end)
        if recorded is None:
            spans = [(start, end)] if unexplained else spans
        elif keys and (actual.rows + len(keys), actual.keys + sum(map(crc32, keys))) == (recorded.rows, recorded.keys):
            spans = [(key, key + b"\x00") for key in keys]
        elif not spans:
            spans = [(start, end)]
        for span in spans:
            lost.add(*span)
    return lost


def _surviving_digests(path: DataPath, survivors: SurvivingRows) -> tuple[list[bytes], list[Digest | None]]:
    """Return the start and digest of each segment. The digest is None where it, or the segment's end, is unknown."""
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
        None if survivors.gaps.intersection(KEY_PREFIX + start, KEY_PREFIX + end) else digests[start]
        for start, end in zip(starts, ends, strict=True)
    ]
