"""Compression with zstd, and decompression to a size that is known beforehand."""

import sys
from typing import Final

from argosy.node.base.errors import Malformed

if sys.version_info >= (3, 14):
    from compression import zstd
else:
    from backports import zstd

PLAIN_BYTES_MAX: Final = 64 << 20  # more than any row, or any chunk of a snapshot
_LIMITS: Final[dict[int, int]] = {zstd.DecompressionParameter.window_log_max: 22}


class Compressor:
    """A reusable context, which belongs to one thread at a time."""

    def __init__(self) -> None:
        self._context = zstd.ZstdCompressor(level=1)

    def compress(self, data: bytes | memoryview) -> bytes:
        """Return one complete frame."""
        return self._context.compress(data, zstd.ZstdCompressor.FLUSH_FRAME)


def decompress(frame: bytes | memoryview, size: int) -> bytes:
    """Return the content of a frame, in any thread. Raises `Malformed` unless it has exactly `size` bytes."""
    if not 0 <= size <= PLAIN_BYTES_MAX:
        raise Malformed(f"compressed data has the impossible size {size}")
    context = zstd.ZstdDecompressor(options=_LIMITS)
    try:
        data = context.decompress(frame, size + 1)
    except zstd.ZstdError as error:
        raise Malformed(f"compressed data is damaged: {error}") from error
    if len(data) != size or not context.eof or context.unused_data:
        raise Malformed(f"compressed data does not have its recorded size of {size} bytes")
    return data
