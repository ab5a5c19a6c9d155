"""The journal's front: a small file that has all its blocks, in which records are durable after one sync.

LMDB syncs twice for a commit, and the second sync waits for the first. So a commit goes into this file, and many of
them together into LMDB when it is full (node/journal.py): most callers wait half as long. Owns the file's form and what
a kill or a power cut may leave of it. Does not own a record's bytes (node/journal_rows.py). Read next: node/journal.py.

The first page says whose file it is, and how large. Behind it come *batches*, each what one call wrote: a head and
records with consecutive even numbers. A batch begins on a page of its own, so that a torn write harms no other. Old
ones are written over from the first on; their numbers are lower.

The first page also holds the *checkpoint*: the number of the last record that was moved into LMDB. LMDB's meta pages
have no checksum, so one flipped bit can make it open the commit before its newest one. The checkpoint exposes that.
"""

import logging
import os
from collections.abc import Iterator, Sequence
from pathlib import Path
from struct import Struct
from typing import Final
from zlib import crc32

from node.durability import sync_data, sync_file
from node.errors import RECOVER, DiskError
from node.journal_rows import CHECKSUM_BYTES
from node.space import FULL

FRONT_BYTES: Final = 1 << 20  # of a new one
FRONT_BYTES_MAX: Final = 16 << 20  # enough for some seconds of writes: most records are needed no longer
PAGE_BYTES: Final = 4096  # what a disk writes at once, at most
_owner: Final = Struct(">16sQI")  # id of the journal, bytes of the file, checksum
_head: Final = Struct(">16sQIIII")  # journal's id, number of the first record, records, bytes, checksum, own one
_length: Final = Struct(">I")
CHECKPOINT_AT: Final = 512  # in a sector of its own
_checkpoint: Final = Struct(">QI")  # record number, checksum
_log: Final = logging.getLogger("argosy")


class Front:
    """The file `front` in a journal's folder.

    1. A batch is whole or it was never told to be durable: the next one is written when it has been synced.
    2. So whatever is not whole before a later batch was damaged, and is named.
    3. `size` is the file's, in bytes, and `last` the number of the last record that was put since it was opened.
    4. What a start reads may be in the system's memory alone: the node died before its sync, or that failed, and then
       no later one writes it (traps 23). That can be the last batch (1) and the first page (`grow`), so `renew` writes
       both again.
    """

    def __init__(self, folder: Path, name: bytes, size: int, known: bool) -> None:
        """Open the front of the journal with the id `name`, or make it with `size` bytes where that was never `known`.

        Raises `DiskError` if it is not the one that lay there, or `OSError`.
        """
        self._path = folder / "front"
        self._name = name  # in each head: nobody else knows it, so no value that a user stores looks like one
        self.last = 0
        if not known:
            self._make(PAGE_BYTES + size)
        elif not self._path.exists():
            raise DiskError(f"{self._path} is missing, and was not before; {RECOVER}")
        self._file = os.open(self._path, os.O_RDWR | os.O_CLOEXEC)
        first = os.pread(self._file, _owner.size, 0).ljust(_owner.size)
        self.size: int = _owner.unpack(first)[1]
        if first != self._first(self.size) or self.size > os.fstat(self._file).st_size:
            os.close(self._file)
            raise DiskError(f"{self._path} is torn, or belongs to another journal; {RECOVER}")
        self._place: int = self.size  # until it is read, any of it may hold something
        self._latest = PAGE_BYTES  # where the last batch begins that was read
        self.damaged_tail: list[int] = []  # The offsets of the damaged batches that `read` found after the last record.

    def _first(self, size: int) -> bytes:
        said = _owner.pack(self._name, size, 0)[:-CHECKSUM_BYTES]
        return said + crc32(said).to_bytes(CHECKSUM_BYTES, "big")

    def _make(self, size: int) -> None:
        """All of it is written now: a sync then finds nothing to tell the file system, and room is there for ever."""
        file = os.open(self._path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC, 0o600)
        try:
            _write(file, self._first(size).ljust(size, b"\x00"), 0)
            sync_file(file)
        finally:
            os.close(file)

    def read(self, last: int) -> Iterator[tuple[int, bytes]]:
        """(number, bytes) of the records after number `last`. The next batch goes behind them, when all are read.

        Raises `DiskError` if a record is missing that was durable.
        """
        place, end, due = PAGE_BYTES, PAGE_BYTES, last + 2
        unreadable: list[int] = []
        while place < self._place:
            found = self._batch(place)
            if found is None:
                unreadable.append(place)
                place += PAGE_BYTES
                continue
            first, records, size = found
            for number, record in enumerate(records):
                if first + 2 * number < due:
                    continue  # older than the last time that it was emptied, or written again after an interrupt
                if first + 2 * number > due:
                    raise DiskError(f"journal record {due} is torn: {self._path} is damaged before its end; {RECOVER}")
                yield due, record
                due += 2
                self._latest, end = place, place + size
            place += size
        checkpoint = self._read_checkpoint()
        if checkpoint >= due:
            raise DiskError(
                f"journal records {due} to {checkpoint} were durable and are missing: {self._path.parent / 'data.mdb'} "
                f"is corrupt or has been replaced by an older copy; {RECOVER}"
            )
        self._place = end
        self.damaged_tail = [each for each in unreadable if self._held_later_records(each, due)]

    def _held_later_records(self, place: int, due: int) -> bool:
        """Return whether an unreadable page began a batch with record `due` or a later one.

        Other unreadable pages are harmless: they were never written, or they remain from an earlier pass over the file.
        """
        head = os.pread(self._file, _head.size, place).ljust(_head.size)
        name, first, count, _, _, own = _head.unpack(head)
        if crc32(self._name + head[len(name) : -CHECKSUM_BYTES]) == own:
            return bool(first + 2 * count > due)  # The numbers are intact, and the damage is in the id or the records.
        return bool(name == self._name and (first == due or place == self._place))

    def _read_checkpoint(self) -> int:
        """Return the checkpoint, or 0 if none was written or its write was torn."""
        number, checksum = _checkpoint.unpack(os.pread(self._file, _checkpoint.size, CHECKPOINT_AT))
        return int(number) if checksum == self._checkpoint_checksum(number) else 0

    def _checkpoint_checksum(self, number: int) -> int:
        return crc32(self._name + number.to_bytes(8, "big"))

    def checkpoint(self, number: int) -> None:
        """Record durably that LMDB holds all records up to `number`. Blocks. Raises `DiskError`."""
        try:
            _write(self._file, _checkpoint.pack(number, self._checkpoint_checksum(number)), CHECKPOINT_AT)
        except OSError as error:
            if error.errno in FULL:
                return  # A copy-on-write file system is full. The previous checkpoint is still true.
            raise DiskError(f"{self._path}: {error}") from error
        try:
            _sync(self._file)
        except OSError as error:
            raise DiskError(f"{self._path}: {error}") from error

    def renew(self) -> None:
        """Have the disk hold what was read, before anything is done on its strength. Raises `DiskError`."""
        if self.damaged_tail:
            _log.warning(
                "discarded a damaged write at the end of the write-ahead log %s (offset %d). After a crash or power "
                "cut, this is normally a write that was never acknowledged. Otherwise the disk has corrupted it, and "
                "the last acknowledged writes are lost unless other nodes hold them",
                self._path, self.damaged_tail[0],
            )  # fmt: skip
        try:
            for place in self.damaged_tail:
                _write(self._file, bytes(_head.size), place)  # The next start must not report it again.
            for begin, end in ((0, PAGE_BYTES), (self._latest, self._place)):
                _write(self._file, os.pread(self._file, end - begin, begin), begin)
            _sync(self._file)
        except OSError as error:
            raise DiskError(f"{self._path}: {error}") from error

    def _batch(self, place: int) -> tuple[int, list[bytes], int] | None:
        """(number of the first, all records, bytes of its pages); None where there is no batch, or not all of it."""
        head = os.pread(self._file, _head.size, place)
        if not head.startswith(self._name) or len(head) < _head.size:
            return None
        _, first, count, size, checksum, own = _head.unpack(head)
        if crc32(head[:-CHECKSUM_BYTES]) != own:
            return None
        body = os.pread(self._file, size, place + _head.size)
        if len(body) != size or crc32(body) != checksum:
            return None
        records, at = [], 0
        for _ in range(count):
            (length,) = _length.unpack_from(body, at)
            at += _length.size
            records.append(body[at : at + length])
            at += length
        return first, records, _pages(_head.size + size)

    def put(self, first: int, records: Sequence[bytes]) -> bool:
        """Write a batch durably; False if there is no room for it. Blocks.

        Raises `OSError` for a full disk, after which it may be tried again, and `DiskError` for all else (traps 23).
        """
        body = b"".join([part for record in records for part in (_length.pack(len(record)), record)])
        size = _pages(_head.size + len(body))
        if self._place + size > self.size:
            return False
        head = _head.pack(self._name, first, len(records), len(body), crc32(body), 0)[:-CHECKSUM_BYTES]
        try:
            _write(self._file, b"".join((head, crc32(head).to_bytes(CHECKSUM_BYTES, "big"), body)), self._place)
        except OSError as error:
            if error.errno in FULL:
                raise
            raise DiskError(f"{self._path}: {error}") from error
        try:
            _sync(self._file)
        except OSError as error:
            raise DiskError(f"{self._path}: {error}") from error
        # One after the other without a call between them, so that no interrupt comes there.
        self._place, self.last = self._place + size, first + 2 * len(records) - 2
        return True

    def clear(self) -> None:
        """All that it holds is durable elsewhere: begin at its front again."""
        self._place = PAGE_BYTES

    def grow(self) -> None:
        """Twice the size, up to FRONT_BYTES_MAX, if there is room. Blocks. Raises `DiskError` as `put` does."""
        size = min(2 * self.size - PAGE_BYTES, PAGE_BYTES + FRONT_BYTES_MAX)
        if size <= self.size:
            return
        try:
            _write(self._file, bytes(size - self.size), self.size)
            _sync(self._file)
            _write(self._file, self._first(size), 0)
            _sync(self._file)
        except OSError as error:
            if error.errno in FULL:
                return
            raise DiskError(f"{self._path}: {error}") from error
        self.size = size

    def close(self) -> None:
        """Let go of the file."""
        os.close(self._file)


def _pages(size: int) -> int:
    return -(-size // PAGE_BYTES) * PAGE_BYTES


def _write(file: int, what: bytes, place: int) -> None:
    view = memoryview(what)
    while view:
        written = os.pwrite(file, view, place)
        view, place = view[written:], place + written


def _sync(file: int) -> None:
    sync_data(file)
