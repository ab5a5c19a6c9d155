"""The header blocks of HTTP/2: the `hpack` library, with caches for many small calls that repeat their headers."""

from collections.abc import Mapping
from functools import lru_cache
from typing import Final, cast

import hpack

from argosy.gateway.base.asgi import HEADER_BYTES_MAX
from argosy.gateway.rpc.exchange import Headers
from argosy.gateway.rpc.frames import COMPRESSION_ERROR, ENHANCE_YOUR_CALM, Violation

CACHED_BLOCKS_MAX: Final = 8
CACHED_BLOCK_BYTES_MAX: Final = 512
EMPTY_TABLE: Final = b"\x20"  # the HPACK instruction that sets the size of the dynamic table to 0


@lru_cache(256)
def encode_block(status: int, headers: Headers) -> bytes:
    """Encode a response's headers, or trailers with status 0. Without a dynamic table, all can share a block."""
    fields = ((b":status", b"%d" % status), *headers) if status else headers
    return hpack.Encoder().encode([hpack.NeverIndexedHeaderTuple(*each) for each in fields], huffman=False)


class BlockDecoder:
    """The decoder of one connection. It remembers its results until the dynamic table changes."""

    def __init__(self) -> None:
        self._decoder = hpack.Decoder(HEADER_BYTES_MAX)
        self._cache: dict[bytes, Mapping[bytes, bytes]] = {}

    def decode(self, block: bytes) -> Mapping[bytes, bytes]:
        """Return the headers of the connection's next block. Raises Violation."""
        if (cached := self._cache.get(block)) is not None:
            return cached
        table = self._decoder.header_table
        entries = table.dynamic_entries
        size, count, newest = table.maxsize, len(entries), entries[0] if entries else None
        try:
            headers = dict(cast("list[tuple[bytes, bytes]]", self._decoder.decode(block, raw=True)))
        except hpack.OversizedHeaderListError as error:
            raise Violation(ENHANCE_YOUR_CALM, "the request's headers are too large") from error
        except (hpack.HPACKError, IndexError, ValueError) as error:
            raise Violation(COMPRESSION_ERROR, "invalid header block") from error
        unchanged = (table.maxsize, len(entries)) == (size, count) and (not entries or entries[0] is newest)
        if not unchanged or len(self._cache) >= CACHED_BLOCKS_MAX:
            self._cache.clear()
        elif len(block) <= CACHED_BLOCK_BYTES_MAX:
            self._cache[block] = headers
        return headers
