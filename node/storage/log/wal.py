"""The write-ahead log (WAL): a small, preallocated file in which records are durable after one sync.

An LMDB commit needs two syncs, one after the other. Records are therefore written to this file first, which halves the
wait for most callers, and move into LMDB together when it is full (node/storage/log/store.py).

The first page holds the log store's id and the file's size. It is followed by *batches*, each written by one call: a
header, and records with consecutive even numbers. Every batch starts on a new page, so that a torn write cannot damage
another batch. After a checkpoint, the file is overwritten from the start, and old batches are recognized by their lower
numbers.

The first page also holds the *checkpoint*: the number of the last record that was moved into LMDB. LMDB's meta pages
have no checksum, so one flipped bit can make it open the commit before its newest one. The checkpoint exposes that.
"""

import logging
import os
from collections.abc import Iterator, Sequence
from struct import Struct
from typing import Final
from zlib import crc32

from argosy.node.base.errors import RECOVERY_ADVICE, DiskError
from argosy.node.base.files import create_file, exists, sync_data, sync_file
from argosy.node.base.pinned_path import DataPath
from argosy.node.storage.disk.space import DISK_FULL_ERRNOS
from argosy.node.storage.log.record import CHECKSUM_BYTES

WAL_FILE: Final = "front"
WAL_BYTES: Final = 1 << 20  # The initial size.
WAL_BYTES_MAX: Final = 16 << 20  # This holds several seconds of writes, after which most entries have been compacted.
PAGE_BYTES: Final = 4096  # The largest unit that a disk is assumed to write at once.
_FILE_HEADER: Final = Struct(">16sQI")  # Store id, file size, checksum.
# Store id, first record number, record count, body size, body checksum, header checksum.
_BATCH_HEADER: Final = Struct(">16sQIIII")
_RECORD_LENGTH: Final = Struct(">I")
CHECKPOINT_OFFSET: Final = 512  # The checkpoint has a sector of its own.
_CHECKPOINT: Final = Struct(">QI")  # Record number, checksum.
_log: Final = logging.getLogger("argosy")


class WriteAheadLog:
    """The WAL of a log store, kept in the file `front`.

    1. A batch is written only after the previous one has been synced. An incomplete batch at the end was therefore
       never reported as durable.
    2. An incomplete batch that is followed by a later one has been damaged, and is reported as an error.
    3. `size` is the file's size in bytes. `last_number` is the last record appended since the file was opened.
    4. Data that a start reads may be only in the page cache. The node may have died before its sync, or the sync may
       have failed, in which case no later sync writes those pages. This can affect the last batch and the first page
       (see `grow`), so `resync` writes both again. Otherwise a later power cut could lose an acknowledged write.
    """

    def __init__(
        self, directory: DataPath, store_id: bytes, size: int, must_exist: bool, read_only: bool = False
    ) -> None:
        """Open the WAL of the log store `store_id`. Unless it `must_exist`, create it with `size` bytes for batches.

        Raises `DiskError` if the file is missing, corrupt or from another log store. May also raise `OSError`.
        """
        self._path = directory / WAL_FILE
        # Every batch header starts with this random id. Clients do not know it, so a stored value cannot imitate a
        # header.
        self._store_id = store_id
        self.last_number = 0
        if not must_exist:
            self._create(PAGE_BYTES + size)
        elif not exists(self._path):
            raise DiskError(
                f"the write-ahead log {self._path} is missing, but it existed when the node last ran; {RECOVERY_ADVICE}"
            )
        self._fd = os.open(self._path, (os.O_RDONLY if read_only else os.O_RDWR) | os.O_CLOEXEC)
        header = os.pread(self._fd, _FILE_HEADER.size, 0).ljust(_FILE_HEADER.size)
        self.size: int = _FILE_HEADER.unpack(header)[1]
        if header != self._file_header(self.size) or self.size > os.fstat(self._fd).st_size:
            os.close(self._fd)
            raise DiskError(
                f"the write-ahead log {self._path} is corrupt or belongs to another data directory; {RECOVERY_ADVICE}"
            )
        self._write_offset: int = self.size  # Until `read` has run, any part of the file may hold records.
        self._last_batch_offset = PAGE_BYTES  # The offset of the last batch that `read` returned records from.
        self.damaged_tail: list[int] = []  # The offsets of the damaged batches that `read` found after the last record.

    def _file_header(self, size: int) -> bytes:
        header = _FILE_HEADER.pack(self._store_id, size, 0)[:-CHECKSUM_BYTES]
        return header + crc32(header).to_bytes(CHECKSUM_BYTES, "big")

    def _create(self, size: int) -> None:
        """Write the whole file, so that later syncs need no metadata update and its space stays allocated."""
        fd = create_file(self._path, os.O_WRONLY | os.O_TRUNC)
        try:
            _write_all(fd, self._file_header(size).ljust(size, b"\x00"), 0)
            sync_file(fd)
        finally:
            os.close(fd)

    def read(self, after: int) -> Iterator[tuple[int, bytes]]:
        """Yield the (number, bytes) of each record after the number `after`.

        Once the iterator is exhausted, the next batch is appended after these records. Raises `DiskError` if a record
        that was durable is missing.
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
            for position, record in enumerate(records):
                if first + 2 * position < expected:
                    continue  # The record predates the last checkpoint, or was written twice after an interrupt.
                if first + 2 * position > expected:
                    raise DiskError(
                        f"Raft log record {expected} is corrupt: {self._path} is damaged before its end; "
                        f"{RECOVERY_ADVICE}"
                    )
                yield expected, record
                expected += 2
                self._last_batch_offset, end = offset, offset + size
            offset += size
        checkpoint = self._read_checkpoint()
        if checkpoint >= expected:
            raise DiskError(
                f"Raft log records {expected} to {checkpoint} were durable and are missing: "
                f"{self._path.parent / 'data.mdb'} is corrupt or has been replaced by an older copy; "
                f"{RECOVERY_ADVICE}"
            )
        self._write_offset = end
        self.damaged_tail = [each for each in unreadable if self._held_later_records(each, expected)]

    def _held_later_records(self, offset: int, expected: int) -> bool:
        """Return whether an unreadable page began a batch with the record `expected` or a later one.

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
            sync_data(self._fd)
        except OSError as error:
            raise DiskError(f"{self._path}: {error}") from error

    def resync(self) -> None:
        """Make the data that `read` returned durable before the node relies on it. Raises `DiskError`."""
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
            sync_data(self._fd)
        except OSError as error:
            raise DiskError(f"{self._path}: {error}") from error

    def _read_batch(self, offset: int) -> tuple[int, list[bytes], int] | None:
        """Return a batch's first record number, records and padded size, or None if no intact batch starts here."""
        header = os.pread(self._fd, _BATCH_HEADER.size, offset)
        if not header.startswith(self._store_id) or len(header) < _BATCH_HEADER.size:
            return None
        _, first, count, size, checksum, header_checksum = _BATCH_HEADER.unpack(header)
        if crc32(header[:-CHECKSUM_BYTES]) != header_checksum:
            return None
        body = os.pread(self._fd, size, offset + _BATCH_HEADER.size)
        if len(body) != size or crc32(body) != checksum:
            return None
        records, position = [], 0
        for _ in range(count):
            (length,) = _RECORD_LENGTH.unpack_from(body, position)
            position += _RECORD_LENGTH.size
            records.append(body[position : position + length])
            position += length
        return first, records, _round_up_to_page(_BATCH_HEADER.size + size)

    def append(self, first_number: int, records: Sequence[bytes]) -> bool:
        """Write and sync a batch. Returns False if it does not fit into the file. Blocks.

        Raises `OSError` for a full disk, after which the call can be retried. Any other failure, including every failed
        sync, is fatal and raises `DiskError`.
        """
        parts = [part for record in records for part in (_RECORD_LENGTH.pack(len(record)), record)]
        size = _round_up_to_page(_BATCH_HEADER.size + sum(map(len, parts)))
        if self._write_offset + size > self.size:
            return False
        body = b"".join(parts)
        header = _BATCH_HEADER.pack(self._store_id, first_number, len(records), len(body), crc32(body), 0)
        header = header[:-CHECKSUM_BYTES]
        try:
            _write_all(
                self._fd, b"".join((header, crc32(header).to_bytes(CHECKSUM_BYTES, "big"), body)), self._write_offset
            )
        except OSError as error:
            if error.errno in DISK_FULL_ERRNOS:
                raise
            raise DiskError(f"{self._path}: {error}") from error
        try:
            sync_data(self._fd)
        except OSError as error:
            raise DiskError(f"{self._path}: {error}") from error
        # Assign both without a call in between, so that no interrupt can separate them.
        self._write_offset, self.last_number = self._write_offset + size, first_number + 2 * len(records) - 2
        return True

    def reset(self) -> None:
        """Start writing at the first batch position again. All records must be durable in LMDB."""
        self._write_offset = PAGE_BYTES

    def grow(self) -> None:
        """Double the size, up to WAL_BYTES_MAX, unless the disk is full. Blocks, and raises `DiskError` on failure."""
        size = min(2 * self.size - PAGE_BYTES, PAGE_BYTES + WAL_BYTES_MAX)
        if size <= self.size:
            return
        try:
            _write_all(self._fd, bytes(size - self.size), self.size)
            sync_data(self._fd)
            _write_all(self._fd, self._file_header(size), 0)
            sync_data(self._fd)
        except OSError as error:
            if error.errno in DISK_FULL_ERRNOS:
                return
            raise DiskError(f"{self._path}: {error}") from error
        self.size = size

    def close(self) -> None:
        """Close the file."""
        os.close(self._fd)


def _round_up_to_page(size: int) -> int:
    return -(-size // PAGE_BYTES) * PAGE_BYTES


def _write_all(fd: int, data: bytes, offset: int) -> None:
    view = memoryview(data)
    while view:
        written = os.pwrite(fd, view, offset)
        view, offset = view[written:], offset + written
