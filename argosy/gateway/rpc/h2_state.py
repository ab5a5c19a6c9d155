"""The `h2` library's state machine, set up for a server with untrusted clients and many small calls.

Everything here uses public attributes of `h2` and `hpack`.
"""

from collections.abc import Iterable
from functools import lru_cache
from struct import Struct
from typing import Any, Final

import hpack
from h2.config import H2Configuration
from h2.connection import H2Connection
from h2.errors import ErrorCodes
from h2.exceptions import DenialOfServiceError, FrameTooLargeError, ProtocolError
from h2.settings import SettingCodes, Settings

from argosy.gateway.base.asgi import HEADER_BYTES_MAX

PREFACE: Final = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
STREAMS_MAX: Final = 4_096  # concurrent requests on one connection
SETTINGS_PER_READ_MAX: Final = 16  # Each may have to visit every stream.
FRAME_BYTES_MAX: Final = 1 << 14  # the protocol's default, which is kept in both directions
RECEIVE_WINDOW: Final = 4 << 20
CACHED_BLOCKS_MAX: Final = 8
CACHED_BLOCK_BYTES_MAX: Final = 512
UNSWEPT_STREAMS_MIN: Final = 8

_FRAME_START: Final = Struct(">I5x")  # The first word of a frame's header has its length and its type.
_DATA_HEADER: Final = Struct(">IxI")  # that word with the type 0, no flags, and the stream
_HEADERS, _SETTINGS, _GOAWAY, _CONTINUATION = 1, 4, 7, 9
_EMPTY_TABLE: Final = b"\x20"  # the HPACK instruction that sets the size of the dynamic table to 0
# Responses have fixed headers, and those of a request are only looked up and never passed on.
_CONFIGURATION: Final = H2Configuration(
    client_side=False,
    validate_outbound_headers=False,
    normalize_outbound_headers=False,
    validate_inbound_headers=False,
    normalize_inbound_headers=False,
)


class _CompressionError(ProtocolError):
    """A header block cannot be decoded."""

    error_code = ErrorCodes.COMPRESSION_ERROR


@lru_cache(256)
def _encode(headers: tuple[tuple[bytes, bytes], ...]) -> bytes:
    return hpack.Encoder().encode([hpack.NeverIndexedHeaderTuple(*each) for each in headers], huffman=False)


class _Encoder(hpack.Encoder):
    """An encoder without a dynamic table, so that all connections can share its blocks."""

    _prefix = b""

    @property
    def header_table_size(self) -> int:
        return 0

    @header_table_size.setter
    def header_table_size(self, value: int) -> None:
        self._prefix = _EMPTY_TABLE  # The next block must confirm a smaller table (RFC 7541, section 4.2).

    def encode(self, headers: Any, huffman: bool = True) -> bytes:
        prefix, self._prefix = self._prefix, b""
        return prefix + _encode(tuple(headers))


class _Decoder(hpack.Decoder):
    """A decoder that remembers its results until the dynamic table changes, since clients repeat blocks."""

    def __init__(self) -> None:
        super().__init__(HEADER_BYTES_MAX)
        self._cache: dict[bytes, Iterable[hpack.HeaderTuple]] = {}

    def decode(self, data: Any, raw: bool = False) -> Iterable[hpack.HeaderTuple]:
        if (cached := self._cache.get(data)) is not None:
            return cached
        table = self.header_table
        entries = table.dynamic_entries
        size, count, newest = table.maxsize, len(entries), entries[0] if entries else None
        try:
            headers = super().decode(data, raw)
        except hpack.OversizedHeaderListError:
            raise
        except (hpack.HPACKError, IndexError, ValueError) as error:
            raise _CompressionError("invalid header block") from error
        unchanged = (table.maxsize, len(entries)) == (size, count) and (not entries or entries[0] is newest)
        if not unchanged or len(self._cache) >= CACHED_BLOCKS_MAX:
            self._cache.clear()
        elif len(data) <= CACHED_BLOCK_BYTES_MAX:
            self._cache[data] = headers
        return headers


class ServerState(H2Connection):
    """The state of a connection whose client has sent PREFACE. The owner refuses streams beyond STREAMS_MAX."""

    MAX_CLOSED_STREAMS = 128  # The default keeps 8 MiB for each connection.

    def __init__(self) -> None:
        super().__init__(_CONFIGURATION)
        self.encoder, self.decoder = _Encoder(), _Decoder()
        settings = {
            SettingCodes.MAX_CONCURRENT_STREAMS: STREAMS_MAX,
            SettingCodes.INITIAL_WINDOW_SIZE: RECEIVE_WINDOW,
            SettingCodes.MAX_HEADER_LIST_SIZE: HEADER_BYTES_MAX,
        }
        self.local_settings = Settings(client=False, initial_values=settings)
        self._sweep_size = UNSWEPT_STREAMS_MIN
        self._partial_frame = b""
        self._block_bytes = 0
        self.is_client_leaving = False
        self.initiate_connection()
        self.increment_flow_control_window(RECEIVE_WINDOW - self.inbound_flow_control_window)
        self.receive_data(PREFACE)

    @property
    def open_inbound_streams(self) -> int:
        """Always 0. For each request, `h2` would visit all streams to count the open ones and to drop the others."""
        if len(self.streams) > self._sweep_size:
            self._sweep_size = 2 * super().open_inbound_streams + UNSWEPT_STREAMS_MIN
        return 0

    def append_data(self, output: bytearray, stream_id: int, data: bytes | bytearray) -> None:
        """Append DATA frames for a stream whose response is under way. The data must fit in its window.

        This replaces `send_data`, which copies the data five times and costs more than all else in a long response.
        """
        self.outbound_flow_control_window -= len(data)
        self.streams[stream_id].outbound_flow_control_window -= len(data)
        view = memoryview(data)
        for offset in range(0, len(data), FRAME_BYTES_MAX):
            part = view[offset : offset + FRAME_BYTES_MAX]
            output += _DATA_HEADER.pack(len(part) << 8, stream_id)
            output += part

    def whole_frames(self, data: bytes) -> bytes:
        """Return the frames that these bytes complete, for `receive_data`. Raises ProtocolError after a GOAWAY.

        `h2` checks sizes only after it has buffered a frame of up to 16 MiB, or a header block of up to 1 MiB.

        A GOAWAY without an error is left out, and sets `is_client_leaving`. It does not end the client's own streams
        (RFC 9113, section 6.8), but `h2` would send nothing more after it.
        """
        data, start, settings = self._partial_frame + data, 0, 0
        frames, kept_from = b"", 0
        try:
            while len(data) - start >= _FRAME_START.size:
                length, kind = divmod(_FRAME_START.unpack_from(data, start)[0], 256)
                if length > FRAME_BYTES_MAX:
                    raise FrameTooLargeError("a frame is too large")
                if start + _FRAME_START.size + length > len(data):
                    break
                frame_start, start = start, start + _FRAME_START.size + length
                if kind == _GOAWAY and _is_graceful(data[frame_start:start]):
                    frames, kept_from, self.is_client_leaving = frames + data[kept_from:frame_start], start, True
                self._block_bytes = length + (self._block_bytes if kind == _CONTINUATION else 0)
                if self._block_bytes > HEADER_BYTES_MAX and kind in (_HEADERS, _CONTINUATION):
                    raise DenialOfServiceError("the request's headers are too large")
                settings += kind == _SETTINGS
            if settings > SETTINGS_PER_READ_MAX:
                raise DenialOfServiceError("too many settings")
        except ProtocolError as error:
            self.close_connection(error.error_code, str(error).encode())
            raise
        self._partial_frame = data[start:]
        return frames + data[kept_from:start]


def _is_graceful(goaway: bytes) -> bool:
    """Return whether a GOAWAY frame is for stream 0, as it must be, and has the code NO_ERROR."""
    return goaway[5:9] == goaway[13:17] == bytes(4)
