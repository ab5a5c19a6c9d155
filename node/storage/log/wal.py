"""The journal's front: a small file that has all its blocks, in which records are durable after one sync.

LMDB syncs twice for a commit, and the second sync waits for the first. So a commit goes into this file, and many of
them together into LMDB when it is full (node/storage/log/store.py): most callers wait half as long. Owns the file's form and what
a kill or a power cut may leave of it. Does not own a record's bytes (node/storage/log/record.py). Read next: node/storage/log/store.py.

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

from argosy.node.base.errors import RECOVERY_ADVICE, DiskError
from argosy.node.base.files import sync_data, sync_file
from argosy.node.storage.disk.space import DISK_FULL_ERRNOS
from argosy.node.storage.log.record import CHECKSUM_BYTES

WAL_BYTES: Final = 1 << 20  # of a new one
WAL_BYTES_MAX: Final = 16 << 20  # enough for some seconds of writes: most records are needed no longer
PAGE_BYTES: Final = 4096  # what a disk writes at once, at most
_FILE_HEADER: Final = Struct(">16sQI")  # id of the journal, bytes of the file, checksum
# journal's id, number of the first record, records, bytes, checksum, own one
_BATCH_HEADER: Final = Struct(">16sQIIII")
_RECORD_LENGTH: Final = Struct(">I")
CHECKPOINT_OFFSET: Final = 512  # in a sector of its own
_CHECKPOINT: Final = Struct(">QI")  # record number, checksum
_log: Final = logging.getLogger("argosy")


class WriteAheadLog:
    """The file `front` in a journal's folder.

    1. A batch is whole or it was never told to be durable: the next one is written when it has been synced.
    2. So whatever is not whole before a later batch was damaged, and is named.
    3. `size` is the file's, in bytes, and `last` the number of the last record that was put since it was opened.
    4. What a start reads may be in the system's memory alone: the node died before its sync, or that failed, and then
       no later one writes it (traps 23). That can be the last batch (1) and the first page (`grow`), so `renew` writes
       both again.
    """

    def __init__(self, directory: Path, store_id: bytes, size: int, must_exist: bool) -> None:
        """Open the front of the journal with the id `name`, or make it with `size` bytes where that was never `known`.

        Raises `DiskError` if it is not the one that lay there, or `OSError`.
        """
        self._path = directory / "front"
        self._store_id = store_id  # in each head: nobody else knows it, so no value that a user stores looks like one
        self.last_number = 0
        if not must_exist:
            self._create(PAGE_BYTES + size)
        elif not self._path.exists():
            raise DiskError(f"{self._path} is missing, and was not before; {RECOVERY_ADVICE}")
        self._fd = os.open(self._path, os.O_RDWR | os.O_CLOEXEC)
        header = os.pread(self._fd, _FILE_HEADER.size, 0).ljust(_FILE_HEADER.size)
        self.size: int = _FILE_HEADER.unpack(header)[1]
        if header != self._file_header(self.size) or self.size > os.fstat(self._fd).st_size:
            os.close(self._fd)
            raise DiskError(f"{self._path} is torn, or belongs to another journal; {RECOVERY_ADVICE}")
        self._write_offset: int = self.size  # until it is read, any of it may hold something
        self._last_batch_offset = PAGE_BYTES  # where the last batch begins that was read
        self.damaged_tail: list[int] = []  # The offsets of the damaged batches that `read` found after the last record.

    def _file_header(self, size: int) -> bytes:
        header = _FILE_HEADER.pack(self._store_id, size, 0)[:-CHECKSUM_BYTES]
        return header + crc32(header).to_bytes(CHECKSUM_BYTES, "big")

    def _create(self, size: int) -> None:
        """All of it is written now: a sync then finds nothing to tell the file system, and room is there for ever."""
        fd = os.open(self._path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC, 0o600)
        try:
            _write_all(fd, self._file_header(size).ljust(size, b"\x00"), 0)
            sync_file(fd)
        finally:
            os.close(fd)

    def read(self, after: int) -> Iterator[tuple[int, bytes]]:
        """(number, bytes) of the records after number `last`. The next batch goes behind them, when all are read.

        Raises `DiskError` if a record is missing that was durable.
        """
        offset, end, expected = PAGE_BYTES, PAGE_BYTES, after + 2
        unreadable: list[int] = []
        while offset < self._write_offset:
            batch = self._read_batch(offset)
            if batch is None:
                unreadable.append(offset)
                offset += PAGE_BYTES
                continue
            first, records, size = batch
            for number, record in enumerate(records):
                if first + 2 * number < expected:
                    continue  # older than the last time that it was emptied, or written again after an interrupt
                if first + 2 * number > expected:
                    raise DiskError(
                        f"journal record {expected} is torn: {self._path} is damaged before its end; {RECOVERY_ADVICE}"
                    )
                yield expected, record
                expected += 2
                self._last_batch_offset, end = offset, offset + size
            offset += size
        checkpoint = self._read_checkpoint()
        if checkpoint >= expected:
            raise DiskError(
                f"journal records {expected} to {checkpoint} were durable and are missing: {self._path.parent / 'data.mdb'} "
                f"is corrupt or has been replaced by an older copy; {RECOVERY_ADVICE}"
            )
        self._write_offset = end
        self.damaged_tail = [each for each in unreadable if self._held_later_records(each, expected)]

    def _held_later_records(self, offset: int, expected: int) -> bool:
        """Return whether an unreadable page began a batch with record `due` or a later one.

        Other unreadable pages are harmless: they were never written, or they remain from an earlier pass over the file.
        """
        header = os.pread(self._fd, _BATCH_HEADER.size, offset).ljust(_BATCH_HEADER.size)
        stored_id, first, count, _, _, header_checksum = _BATCH_HEADER.unpack(header)
        if crc32(self._store_id + header[len(stored_id) : -CHECKSUM_BYTES]) == header_checksum:
            # The numbers are intact, and the damage is in the id or the records.
            return bool(first + 2 * count > expected)
        return bool(stored_id == self._store_id and (first == expected or offset == self._write_offset))

    def _read_checkpoint(self) -> int:
        """Return the checkpoint, or 0 if none was written or its write was torn."""
        number, checksum = _CHECKPOINT.unpack(os.pread(self._fd, _CHECKPOINT.size, CHECKPOINT_OFFSET))
        return int(number) if checksum == self._checkpoint_checksum(number) else 0

    def _checkpoint_checksum(self, number: int) -> int:
        return crc32(self._store_id + number.to_bytes(8, "big"))

    def checkpoint(self, number: int) -> None:
        """Record durably that LMDB holds all records up to `number`. Blocks. Raises `DiskError`."""
        try:
            _write_all(self._fd, _CHECKPOINT.pack(number, self._checkpoint_checksum(number)), CHECKPOINT_OFFSET)
        except OSError as error:
            if error.errno in DISK_FULL_ERRNOS:
                return  # A copy-on-write file system is full. The previous checkpoint is still true.
            raise DiskError(f"{self._path}: {error}") from error
        try:
            _sync(self._fd)
        except OSError as error:
            raise DiskError(f"{self._path}: {error}") from error

    def resync(self) -> None:
        """Have the disk hold what was read, before anything is done on its strength. Raises `DiskError`."""
        if self.damaged_tail:
            _log.warning(
                "discarded a damaged write at the end of the write-ahead log %s (offset %d). After a crash or power "
                "cut, this is normally a write that was never acknowledged. Otherwise the disk has corrupted it, and "
                "the last acknowledged writes are lost unless other nodes hold them",
                self._path, self.damaged_tail[0],
            )  # fmt: skip
        try:
            for offset in self.damaged_tail:
                _write_all(self._fd, bytes(_BATCH_HEADER.size), offset)  # The next start must not report it again.
            for begin, end in ((0, PAGE_BYTES), (self._last_batch_offset, self._write_offset)):
                _write_all(self._fd, os.pread(self._fd, end - begin, begin), begin)
            _sync(self._fd)
        except OSError as error:
            raise DiskError(f"{self._path}: {error}") from error

    def _read_batch(self, offset: int) -> tuple[int, list[bytes], int] | None:
        """(number of the first, all records, bytes of its pages); None where there is no batch, or not all of it."""
        header = os.pread(self._fd, _BATCH_HEADER.size, offset)
        if not header.startswith(self._store_id) or len(header) < _BATCH_HEADER.size:
            return None
        _, first, count, size, checksum, header_checksum = _BATCH_HEADER.unpack(header)
        if crc32(header[:-CHECKSUM_BYTES]) != header_checksum:
            return None
        body = os.pread(self._fd, size, offset + _BATCH_HEADER.size)
        if len(body) != size or crc32(body) != checksum:
            return None
        records, at = [], 0
        for _ in range(count):
            (length,) = _RECORD_LENGTH.unpack_from(body, at)
            at += _RECORD_LENGTH.size
            records.append(body[at : at + length])
            at += length
        return first, records, _round_up_to_page(_BATCH_HEADER.size + size)

    def append(self, first_number: int, records: Sequence[bytes]) -> bool:
        """Write a batch durably; False if there is no room for it. Blocks.

        Raises `OSError` for a full disk, after which it may be tried again, and `DiskError` for all else (traps 23).
        """
        body = b"".join([part for record in records for part in (_RECORD_LENGTH.pack(len(record)), record)])
        size = _round_up_to_page(_BATCH_HEADER.size + len(body))
        if self._write_offset + size > self.size:
            return False
        header = _BATCH_HEADER.pack(self._store_id, first_number, len(records), len(body), crc32(body), 0)[
            :-CHECKSUM_BYTES
        ]
        try:
            _write_all(
                self._fd, b"".join((header, crc32(header).to_bytes(CHECKSUM_BYTES, "big"), body)), self._write_offset
            )
        except OSError as error:
            if error.errno in DISK_FULL_ERRNOS:
                raise
            raise DiskError(f"{self._path}: {error}") from error
        try:
            _sync(self._fd)
        except OSError as error:
            raise DiskError(f"{self._path}: {error}") from error
        # One after the other without a call between them, so that no interrupt comes there.
        self._write_offset, self.last_number = self._write_offset + size, first_number + 2 * len(records) - 2
        return True

    def reset(self) -> None:
        """All that it holds is durable elsewhere: begin at its front again."""
        self._write_offset = PAGE_BYTES

    def grow(self) -> None:
        """Twice the size, up to FRONT_BYTES_MAX, if there is room. Blocks. Raises `DiskError` as `put` does."""
        size = min(2 * self.size - PAGE_BYTES, PAGE_BYTES + WAL_BYTES_MAX)
        if size <= self.size:
            return
        try:
            _write_all(self._fd, bytes(size - self.size), self.size)
            _sync(self._fd)
            _write_all(self._fd, self._file_header(size), 0)
            _sync(self._fd)
        except OSError as error:
            if error.errno in DISK_FULL_ERRNOS:
                return
            raise DiskError(f"{self._path}: {error}") from error
        self.size = size

    def close(self) -> None:
        """Let go of the file."""
        os.close(self._fd)


def _round_up_to_page(size: int) -> int:
    return -(-size // PAGE_BYTES) * PAGE_BYTES


def _write_all(fd: int, data: bytes, offset: int) -> None:
    view = memoryview(data)
    while view:
        written = os.pwrite(fd, view, offset)
        view, offset = view[written:], offset + written


def _sync(fd: int) -> None:
    sync_data(fd)
