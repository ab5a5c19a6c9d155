"""The server's side of an HTTP/2 connection (RFC 9113), without priorities and pushes. Sans-IO.

The `hpack` library codes the headers. The frames are handled here, because the state machine of `h2` takes ten times
as much CPU time for a unary call. In `argosy bench etcd`, that made a get cost 60% more over all processes.

Responses obey the client's flow control. The client's own windows are reopened at once, because receivers have limits
of their own, and a call that exceeds one should fail rather than block its connection.
"""

from collections.abc import Callable, Mapping
from functools import lru_cache
from struct import Struct
from typing import Final

import hpack

from argosy.gateway.base.asgi import HEADER_BYTES_MAX
from argosy.gateway.rpc.exchange import DISCARD, OUTPUT_BYTES_TARGET, Connection, Exchange, Headers

PREFACE: Final = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
STREAMS_MAX: Final = 4_096  # concurrent requests on one connection
ALL_STREAMS_MAX: Final = 40_000  # on all connections
SETTINGS_PER_READ_MAX: Final = 16  # Each may have to visit every stream.
FRAME_BYTES_MAX: Final = 1 << 14  # the protocol's default, which is kept in both directions
DEFAULT_WINDOW: Final = 65_535
RECEIVE_WINDOW: Final = 4 << 20
WINDOW_MAX: Final = (1 << 31) - 1  # also the mask of a stream id
CACHED_BLOCKS_MAX: Final = 8
CACHED_BLOCK_BYTES_MAX: Final = 512

DATA, HEADERS, PRIORITY, RST_STREAM, SETTINGS, PUSH_PROMISE, PING, GOAWAY, WINDOW_UPDATE, CONTINUATION = range(10)
END_STREAM, ACK, END_HEADERS, PADDED, HAS_PRIORITY = 0x1, 0x1, 0x4, 0x8, 0x20
NO_ERROR, PROTOCOL_ERROR, INTERNAL_ERROR, FLOW_CONTROL_ERROR = range(4)
STREAM_CLOSED, FRAME_SIZE_ERROR, REFUSED_STREAM, COMPRESSION_ERROR, ENHANCE_YOUR_CALM = 5, 6, 7, 9, 11
HEADER_TABLE_SIZE, MAX_CONCURRENT_STREAMS, INITIAL_WINDOW_SIZE, MAX_HEADER_LIST_SIZE = 1, 3, 4, 6

_FRAME_HEADER: Final = Struct(">IBI")  # the length and type in one word, the flags, and the stream id
_SETTING: Final = Struct(">HI")
_PAYLOAD_BYTES: Final = {PRIORITY: 5, RST_STREAM: 4, PING: 8, WINDOW_UPDATE: 4}
_EMPTY_TABLE: Final = b"\x20"  # the HPACK instruction that sets the size of the dynamic table to 0


class _Violation(Exception):
    """An error that ends the connection. The arguments are the error code and an explanation."""


@lru_cache(256)
def _encode_headers(status: int, headers: Headers) -> bytes:
    """Return a header block, or with status 0 a trailer block. It uses no dynamic table, so it fits any connection."""
    fields = ((b":status", b"%d" % status), *headers) if status else headers
    return hpack.Encoder().encode([hpack.NeverIndexedHeaderTuple(*each) for each in fields], huffman=False)


class _HeaderDecoder:
    """An HPACK decoder that remembers its results until the dynamic table changes, since clients repeat blocks."""

    def __init__(self) -> None:
        self._decoder = hpack.Decoder(HEADER_BYTES_MAX)
        self._cache: dict[bytes, Mapping[bytes, bytes]] = {}

    def decode(self, block: bytes) -> Mapping[bytes, bytes]:
        if (cached := self._cache.get(block)) is not None:
            return cached
        table = self._decoder.header_table
        entries = table.dynamic_entries
        size, count, newest = table.maxsize, len(entries), entries[0] if entries else None
        try:
            headers: dict[bytes, bytes] = dict(self._decoder.decode(block, raw=True))
        except hpack.OversizedHeaderListError as error:
            raise _Violation(ENHANCE_YOUR_CALM, "the request's headers are too large") from error
        except (hpack.HPACKError, IndexError, ValueError) as error:
            raise _Violation(COMPRESSION_ERROR, "invalid header block") from error
        unchanged = (table.maxsize, len(entries)) == (size, count) and (not entries or entries[0] is newest)
        if not unchanged or len(self._cache) >= CACHED_BLOCKS_MAX:
            self._cache.clear()
        elif len(block) <= CACHED_BLOCK_BYTES_MAX:
            self._cache[block] = headers
        return headers


class _Stream(Exchange):
    """An exchange. `trailers` is set once the response ends after `unsent`."""

    __slots__ = ("connection", "id", "is_open", "is_receiving", "trailers", "unacknowledged", "window")

    def __init__(self, connection: "Http2Connection", stream_id: int, headers: Mapping[bytes, bytes]) -> None:
        super().__init__(headers)
        self.connection, self.id, self.window = connection, stream_id, connection.initial_window
        self.is_open = self.is_receiving = True
        self.trailers: Headers | None = None
        self.unacknowledged = 0

    def respond(self, status: int, headers: Headers, last: bool = False) -> None:
        if self.is_open:
            self.connection.send_headers(self, _encode_headers(status, headers), last)

    def write(self, data: bytes) -> None:
        if self.is_open and self.headers[b":method"] != b"HEAD":
            self.connection.send_data(self, data)

    def end(self, trailers: Headers = ()) -> None:
        if not self.is_open:
            return
        if self.unsent:
            self.trailers = trailers
        elif trailers:
            self.connection.send_headers(self, _encode_headers(0, trailers), last=True)
        else:
            self.connection.send_frame(DATA, END_STREAM, self.id, b"")
            self.connection.complete(self)

    def abort(self) -> None:
        if self.is_open:
            self.connection.reset(self, INTERNAL_ERROR)


class StreamCount:
    """The number of open streams on all connections of a server."""

    value = 0


class Http2Connection(Connection):
    """A connection whose client has sent PREFACE. `receive` gets the bytes after that."""

    def __init__(
        self, on_request: Callable[[Exchange], None], on_output: Callable[[], object], count: StreamCount
    ) -> None:
        super().__init__(on_request, on_output)
        self._all_streams = count
        self.initial_window = self._window = DEFAULT_WINDOW
        self._input = b""
        self._decoder = _HeaderDecoder()
        self._streams: dict[int, _Stream] = {}
        self._waiting: dict[_Stream, None] = {}  # The streams with unsent data and an open window take turns.
        self._last_stream_id = self._unacknowledged = self._settings_in_read = 0
        self._partial_headers: tuple[int, int, bytes] | None = None  # stream id, flags and block, before END_HEADERS
        self._block_prefix = b""
        settings = {
            MAX_CONCURRENT_STREAMS: STREAMS_MAX,
            INITIAL_WINDOW_SIZE: RECEIVE_WINDOW,
            MAX_HEADER_LIST_SIZE: HEADER_BYTES_MAX,
        }
        self.send_frame(SETTINGS, 0, 0, b"".join(_SETTING.pack(*each) for each in settings.items()))
        self.send_frame(WINDOW_UPDATE, 0, 0, (RECEIVE_WINDOW - DEFAULT_WINDOW).to_bytes(4))

    @property
    def is_idle(self) -> bool:
        """Whether no stream is open."""
        return not self._streams

    def close(self) -> None:
        """End all streams."""
        self.is_closing = True
        for stream in list(self._streams.values()):
            self._forget(stream)
        self.on_output()

    # -- Receiving ---------------------------------------------------------------------------------------------------

    def receive(self, data: bytes) -> None:
        """Process the frames that these bytes complete."""
        data, start, self._settings_in_read = self._input + data, 0, 0
        try:
            while len(data) - start >= _FRAME_HEADER.size and not self.is_closing:
                word, flags, stream_id = _FRAME_HEADER.unpack_from(data, start)
                if word >> 8 > FRAME_BYTES_MAX:
                    raise _Violation(FRAME_SIZE_ERROR, "a frame is too large")
                body = start + _FRAME_HEADER.size
                if (end := body + (word >> 8)) > len(data):
                    break
                start = end
                self._on_frame(word & 0xFF, flags, stream_id & WINDOW_MAX, data[body:end])
        except _Violation as violation:
            code, reason = violation.args
            self.send_frame(GOAWAY, 0, 0, self._last_stream_id.to_bytes(4) + code.to_bytes(4) + reason.encode())
            self.close()
        self._input = b"" if self.is_closing else data[start:]

    def _on_frame(self, kind: int, flags: int, stream_id: int, payload: bytes) -> None:
        if self._partial_headers is not None:
            expected, first_flags, block = self._partial_headers
            if kind != CONTINUATION or stream_id != expected:
                raise _Violation(PROTOCOL_ERROR, "a header block was interrupted")
            self._partial_headers = None
            self._on_headers(stream_id, first_flags | flags & END_HEADERS, block + payload)
        elif kind == HEADERS:
            block = _strip_padding(payload) if flags & PADDED else payload
            self._on_headers(stream_id, flags, block[_PAYLOAD_BYTES[PRIORITY] :] if flags & HAS_PRIORITY else block)
        elif kind == DATA:
            self._on_data(stream_id, flags, payload)
        elif len(payload) != _PAYLOAD_BYTES.get(kind, len(payload)):
            raise _Violation(FRAME_SIZE_ERROR, "a frame has the wrong length")
        elif kind == WINDOW_UPDATE:
            self._on_window_update(stream_id, int.from_bytes(payload) & WINDOW_MAX)
        elif kind == RST_STREAM:
            if (stream := self._find(stream_id)) is not None:
                self._forget(stream)
        elif kind in (PUSH_PROMISE, CONTINUATION) or (stream_id and kind in (SETTINGS, PING, GOAWAY)):
            raise _Violation(PROTOCOL_ERROR, "unexpected frame")
        elif kind == PING and not flags & ACK:
            self.send_frame(PING, ACK, 0, payload)
        elif kind == SETTINGS and not flags & ACK:
            self._on_settings(payload)

    def _find(self, stream_id: int) -> _Stream | None:
        """Return a stream, or None if it has ended. Frames that were under way at its end must be ignored."""
        if not 0 < stream_id <= self._last_stream_id:
            raise _Violation(PROTOCOL_ERROR, "a frame belongs to no stream")
        return self._streams.get(stream_id)

    def _on_headers(self, stream_id: int, flags: int, block: bytes) -> None:
        if len(block) > HEADER_BYTES_MAX:
            raise _Violation(ENHANCE_YOUR_CALM, "the request's headers are too large")
        if not flags & END_HEADERS:
            self._partial_headers = stream_id, flags, block
            return
        if not stream_id & 1:
            raise _Violation(PROTOCOL_ERROR, "a client's streams must have odd ids")
        headers = self._decoder.decode(block)
        if stream_id <= self._last_stream_id:
            stream = self._streams.get(stream_id)  # These are the request's trailers.
        else:
            self._last_stream_id = stream_id
            stream = self._streams[stream_id] = _Stream(self, stream_id, headers)
            self._all_streams.value += 1
            if len(self._streams) > STREAMS_MAX or self._all_streams.value > ALL_STREAMS_MAX:
                self.reset(stream, REFUSED_STREAM)
            elif b":method" not in headers or b":path" not in headers:
                self.reset(stream, PROTOCOL_ERROR)
            else:
                stream.is_receiving = not flags & END_STREAM
                self.on_request(stream)
                if flags & END_STREAM:
                    stream.receiver.on_end()
                return
        if stream is not None and stream.is_receiving and flags & END_STREAM:
            stream.is_receiving = False
            stream.receiver.on_end()

    def _on_data(self, stream_id: int, flags: int, payload: bytes) -> None:
        self._unacknowledged += len(payload)
        if self._unacknowledged >= RECEIVE_WINDOW // 4:
            self.send_frame(WINDOW_UPDATE, 0, 0, self._unacknowledged.to_bytes(4))
            self._unacknowledged = 0
        if (stream := self._find(stream_id)) is None:
            return
        if not stream.is_receiving:
            self.reset(stream, STREAM_CLOSED)
            return
        stream.unacknowledged += len(payload)
        if stream.unacknowledged >= RECEIVE_WINDOW // 4:
            self.send_frame(WINDOW_UPDATE, 0, stream_id, stream.unacknowledged.to_bytes(4))
            stream.unacknowledged = 0
        stream.is_receiving = not flags & END_STREAM
        stream.receiver.on_data(_strip_padding(payload) if flags & PADDED else payload)
        if flags & END_STREAM:
            stream.receiver.on_end()

    def _on_window_update(self, stream_id: int, increment: int) -> None:
        if not increment:
            raise _Violation(PROTOCOL_ERROR, "a window update is empty")
        if not stream_id:
            self._window = _checked_window(self._window + increment)
        elif (stream := self._find(stream_id)) is not None:
            self._widen(stream, increment)
        if self._waiting:
            self.refill()

    def _widen(self, stream: _Stream, increment: int) -> None:
        stream.window = _checked_window(stream.window + increment)
        if stream.unsent:
            self._waiting[stream] = None

    def _on_settings(self, payload: bytes) -> None:
        if len(payload) % _SETTING.size:
            raise _Violation(FRAME_SIZE_ERROR, "a frame has the wrong length")
        self._settings_in_read += 1
        if self._settings_in_read > SETTINGS_PER_READ_MAX:
            raise _Violation(ENHANCE_YOUR_CALM, "too many settings")
        settings = dict(_SETTING.iter_unpack(payload))
        if HEADER_TABLE_SIZE in settings:
            self._block_prefix = _EMPTY_TABLE  # The next block must confirm a smaller table (RFC 7541, section 4.2).
        if change := _checked_window(settings.get(INITIAL_WINDOW_SIZE, self.initial_window)) - self.initial_window:
            self.initial_window += change
            for stream in self._streams.values():
                self._widen(stream, change)
        self.send_frame(SETTINGS, ACK, 0, b"")
        self.refill()

    # -- Sending -----------------------------------------------------------------------------------------------------

    def send_frame(self, kind: int, flags: int, stream_id: int, payload: bytes | bytearray) -> None:
        """Append a frame to the output."""
        was_empty = not self.output
        self.output += _FRAME_HEADER.pack(len(payload) << 8 | kind, flags, stream_id)
        self.output += payload
        if was_empty:
            self.on_output()

    def send_headers(self, stream: _Stream, block: bytes, last: bool) -> None:
        """Send a header block, which must fit into one frame."""
        block, self._block_prefix = self._block_prefix + block, b""
        self.send_frame(HEADERS, END_HEADERS | END_STREAM if last else END_HEADERS, stream.id, block)
        if last:
            self.complete(stream)

    def send_data(self, stream: _Stream, data: bytes) -> None:
        """Send as much as the windows and the output allow, and keep the rest in `stream.unsent`."""
        size = len(data)
        if stream.unsent or size > min(stream.window, self._window, FRAME_BYTES_MAX, self._room()):
            stream.unsent += data
            self._waiting[stream] = None
            self.refill()
        else:
            stream.window -= size
            self._window -= size
            self.send_frame(DATA, 0, stream.id, data)

    def _room(self) -> int:
        return OUTPUT_BYTES_TARGET - len(self.output)

    def refill(self) -> None:
        """Send one frame for each waiting stream in turn, while there is room."""
        while self._waiting and self._window > 0 and self._room() > 0:
            stream = next(iter(self._waiting))
            del self._waiting[stream]
            size = min(len(stream.unsent), stream.window, self._window, FRAME_BYTES_MAX)
            if size <= 0:
                continue
            stream.window -= size
            self._window -= size
            self.send_frame(DATA, 0, stream.id, stream.unsent[:size])
            del stream.unsent[:size]
            if stream.unsent:
                self._waiting[stream] = None
            elif stream.trailers is not None:
                stream.end(stream.trailers)
            else:
                stream.receiver.on_drained()

    def complete(self, stream: _Stream) -> None:
        """Close a stream whose response has ended. A client that is still sending is told to stop."""
        if stream.is_receiving:
            self.reset(stream, NO_ERROR)
        else:
            self._forget(stream)

    def reset(self, stream: _Stream, code: int) -> None:
        """Close a stream with RST_STREAM."""
        self.send_frame(RST_STREAM, 0, stream.id, code.to_bytes(4))
        self._forget(stream)

    def _forget(self, stream: _Stream) -> None:
        if stream.is_open:
            stream.is_open = stream.is_receiving = False
            stream.unsent.clear()
            del self._streams[stream.id]
            self._all_streams.value -= 1
            self._waiting.pop(stream, None)
            receiver, stream.receiver = stream.receiver, DISCARD
            receiver.on_closed()


def _strip_padding(payload: bytes) -> bytes:
    if not payload or payload[0] >= len(payload):
        raise _Violation(PROTOCOL_ERROR, "invalid padding")
    return payload[1 : len(payload) - payload[0]]


def _checked_window(size: int) -> int:
    if size > WINDOW_MAX:
        raise _Violation(FLOW_CONTROL_ERROR, "a window is too large")
    return size
