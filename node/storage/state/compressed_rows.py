"""The compressed form of a stored row, which stands for the uncompressed form of node/storage/state/format.py.

    ff | size of the plain row u32 | head | zstd frame | checksum of the plain row | checksum

The head and the frame's content are the plain row without its checksum. Only a row that can be read cut has a head.
A plain row begins with the length of its suffix, which is never ff, so no value can be mistaken for this form.

The last checksum is masked, so a compressed row fails the test of a plain one. Readers look for this form only after
that failure. Plain rows thus pay nothing for it, and a reader that overlooks it cannot return a wrong value.
"""

from collections.abc import Sequence
from struct import Struct
from typing import Final
from zlib import crc32

from argosy.node.base.compression import Compressor, decompress
from argosy.node.base.errors import Malformed

COMPRESSED_ROW_BYTES_MIN: Final = 512  # A smaller row has too few repetitions to pay for the time.
COMPRESSED_SHARE_MAX: Final = 0.75
HEADED_ROW_BYTES_MIN: Final = 128 << 10
HEAD_BYTES: Final = 8192  # This holds CUT_BYTES, and puts the row into overflow pages even if pages have 16 KiB.
COMPRESSED_MARK: Final = b"\xff"  # Exactly the compressed rows sort at or after this.
COMPRESSED_HEADER: Final = Struct(">cI")
_HEADED_MARK: Final = COMPRESSED_HEADER.pack(COMPRESSED_MARK, HEADED_ROW_BYTES_MIN)  # the same for rows with a head
PLAIN_CHECKSUM: Final = slice(-8, -4)
_CHECKSUM: Final = Struct("<I")
_MASK: Final = 0x5A17_C3E9
COMPRESSED_RESIDUE: Final = crc32(_CHECKSUM.pack(_MASK))


def compress_row(key: bytes, plain: bytes, compressor: Compressor) -> bytes:
    """Return the compressed form of a stored row, or the row itself if that saves too little."""
    head = HEAD_BYTES if len(plain) >= HEADED_ROW_BYTES_MIN else 0
    frame = compressor.compress(memoryview(plain)[head : -_CHECKSUM.size])
    if head + len(frame) > COMPRESSED_SHARE_MAX * len(plain):
        return plain
    row = b"".join((COMPRESSED_HEADER.pack(COMPRESSED_MARK, len(plain)), plain[:head], frame, plain[-_CHECKSUM.size :]))
    return row + _CHECKSUM.pack(crc32(row, crc32(key)) ^ _MASK)


def compress_rows(
    keys: Sequence[bytes], rows: Sequence[bytes | None], compressor: Compressor
) -> Sequence[bytes | None]:
    """Compress the large ones among stored rows. None stands for a deletion."""
    if max(map(len, filter(None, rows)), default=0) < COMPRESSED_ROW_BYTES_MIN:
        return rows
    return [
        row if row is None or len(row) < COMPRESSED_ROW_BYTES_MIN else compress_row(key, row, compressor)
        for key, row in zip(keys, rows, strict=True)
    ]


def decompress_row(key: bytes, stored: bytes) -> bytes | None:
    """Return the uncompressed form of an intact compressed row, and None for anything else."""
    key_checksum = crc32(key)
    if stored < COMPRESSED_MARK or crc32(stored, key_checksum) != COMPRESSED_RESIDUE:
        return None
    size, start = plain_size(stored), COMPRESSED_HEADER.size
    head = stored[start : start + HEAD_BYTES] if size >= HEADED_ROW_BYTES_MIN else b""
    frame = memoryview(stored)[start + len(head) : PLAIN_CHECKSUM.start]
    try:
        rest = decompress(frame, size - len(head) - _CHECKSUM.size)
    except Malformed:
        return None
    checksum = _CHECKSUM.pack(crc32(rest, crc32(head, key_checksum)))
    return b"".join((head, rest, checksum)) if checksum == stored[PLAIN_CHECKSUM] else None


def has_compressed(rows: Sequence[bytes]) -> bool:
    """Return whether any stored row is compressed, without running Python code per row."""
    return max(rows, default=b"") >= COMPRESSED_MARK


def plain_size(stored: bytes) -> int:
    """Return the size of a stored row's uncompressed form."""
    return len(stored) if stored < COMPRESSED_MARK else int.from_bytes(stored[1 : COMPRESSED_HEADER.size], "big")


def plain_checksum(stored: bytes | memoryview) -> bytes | memoryview:
    """Return the checksum of a stored row's uncompressed form."""
    return stored[PLAIN_CHECKSUM] if stored[:1] == COMPRESSED_MARK else stored[-_CHECKSUM.size :]


def headed_savings(rows: Sequence[bytes]) -> int:
    """Return the bytes that compression has saved in those of the stored rows that have a head."""
    if max(rows, default=b"") < _HEADED_MARK:
        return 0
    return sum([plain_size(row) - len(row) for row in rows if row >= _HEADED_MARK])
