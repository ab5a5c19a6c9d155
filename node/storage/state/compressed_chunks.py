"""The compressed form of a snapshot's chunk: a checksum, a mark, the size of the plain body, and a zstd frame."""

from typing import Final
from zlib import crc32

from argosy.node.base.compression import Compressor, decompress

_MARK: Final = b"\xc1zst"  # The body of a plain chunk is MessagePack, in which nothing begins with c1.
_BODY: Final = slice(4, None)
_SIZE: Final = slice(8, 12)


def compress_chunk(chunk: bytes) -> bytes:
    """Return the compressed form of a plain chunk."""
    plain = memoryview(chunk)[_BODY]
    header = _MARK + len(plain).to_bytes(4, "big")
    frame = Compressor().compress(plain)
    return b"".join((crc32(frame, crc32(header)).to_bytes(4, "big"), header, frame))


def is_compressed_chunk(chunk: bytes) -> bool:
    """Return whether a chunk has the compressed form."""
    return chunk[_BODY.start : _SIZE.start] == _MARK


def plain_chunk_size(chunk: bytes) -> int:
    """Return about the bytes of the rows in a chunk of either form."""
    return int.from_bytes(chunk[_SIZE], "big") if is_compressed_chunk(chunk) else len(chunk)


def expand_chunk(chunk: bytes) -> bytes:
    """Return the plain body of a compressed chunk. Raises `Malformed`."""
    return decompress(memoryview(chunk)[_SIZE.stop :], plain_chunk_size(chunk))
