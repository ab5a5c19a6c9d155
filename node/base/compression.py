"""Compression with zstd, and bounded decompression. A failed allocation raises `MemoryError`, never `Malformed`."""

import sys
from typing import Final

from argosy.node.base.errors import Malformed, NodeError

try:
    from compression import zstd
except ImportError as error:
    _REMEDY = (
        "use a build of Python that has the module compression.zstd, or install libzstd's headers (libzstd-dev or "
        "libzstd-devel) and build Python again"
    )
    raise NodeError(f"Argosy needs zstd for its rows and backups, and {sys.executable} lacks it; {_REMEDY}") from error

PLAIN_BYTES_MAX: Final = 64 << 20  # more than any row, or any chunk of a snapshot
_LIMITS: Final[dict[int, int]] = {zstd.DecompressionParameter.window_log_max: 22}
# The library has one class for all errors, without a code. These texts are its own and those of its Python binding.
_SHORTAGE_TEXTS: Final = ("Allocation error", "Unable to create ZSTD_")


def _raise_if_shortage(error: Exception) -> None:
    if any(text in str(error) for text in _SHORTAGE_TEXTS):
        raise MemoryError(f"zstd has run out of memory: {error}") from error


class Compressor:
    """A reusable context, which belongs to one thread at a time. With `checksum`, each frame includes one."""

    def __init__(self, checksum: bool = False) -> None:
        options: dict[int, int] = {
            zstd.CompressionParameter.compression_level: 1,
            zstd.CompressionParameter.checksum_flag: checksum,
        }
        try:
            self._context = zstd.ZstdCompressor(options=options)
        except zstd.ZstdError as error:
            _raise_if_shortage(error)
            raise

    def compress(self, data: bytes | memoryview) -> bytes:
        """Return one complete frame."""
        try:
            return self._context.compress(data, zstd.ZstdCompressor.FLUSH_FRAME)
        except zstd.ZstdError as error:
            _raise_if_shortage(error)
            raise


def decompress_at_most(frame: bytes | memoryview, size_max: int) -> bytes:
    """Return the content of a frame, in any thread. Raises `Malformed` if it is damaged or exceeds `size_max` bytes."""
    try:
        context = zstd.ZstdDecompressor(options=_LIMITS)  # It serves one frame, and the library cannot reset it.
        data = context.decompress(frame, size_max + 1)
    except zstd.ZstdError as error:
        _raise_if_shortage(error)
        raise Malformed(f"compressed data is damaged: {error}") from error
    if len(data) > size_max or not context.eof or context.unused_data:
        raise Malformed(f"compressed data is not one complete frame of at most {size_max} bytes")
    return data


def decompress(frame: bytes | memoryview, size: int) -> bytes:
    """Return the content of a frame, in any thread. Raises `Malformed` unless it has exactly `size` bytes."""
    if not 0 <= size <= PLAIN_BYTES_MAX:
        raise Malformed(f"compressed data has the impossible size {size}")
    data = decompress_at_most(frame, size)
    if len(data) != size:
        raise Malformed(f"compressed data does not have its recorded size of {size} bytes")
    return data
