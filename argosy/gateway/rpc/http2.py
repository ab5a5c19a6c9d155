"""The server's side of an HTTP/2 connection (RFC 9113). Sans-IO.

Responses obey the client's flow control. The client's own windows are reopened whatever it sends, because receivers
have limits of their own, and a call that exceeds one should fail rather than block its connection. Request headers are
only looked up and never passed on, so they are not validated.
"""

from collections.abc import Callable, Mapping
from typing import Final

from argosy.gateway.base.asgi import HEADER_BYTES_MAX
from argosy.gateway.rpc import frames
from argosy.gateway.rpc.exchange import DISCARD, OUTPUT_BYTES_TARGET, Connection, Exchange, Headers
from argosy.gateway.rpc.frames import END_STREAM, FRAME_BYTES_MAX, PROTOCOL_ERROR, WINDOW_MAX, Violation, frame
from argosy.gateway.rpc.header_blocks import EMPTY_TABLE, BlockDecoder, encode_block

ALL_STREAMS_MAX: Final = 40_000  # on all connections
SETTINGS_PER_READ_MAX: Final = 16  # Each may have to visit every stream.


class _Stream(Exchange):
    """An exchange. `trailers` is set once the response ends after `unsent`.

    The window for its response is the connection's initial window plus `credit`. `received` counts the bytes for which
    the client has not got a window update.
    """

    __slots__ = ("connection", "credit", "id", "is_open", "is_receiving", "received", "trailers")

    def __init__(self, connection: "Http2Connection", stream_id: int, headers: Mapping[bytes, bytes]) -> None:
        super().__init__(headers)
        self.connection, self.id = connection, stream_id
        self.is_open = self.is_receiving = True
        self.credit = self.received = 0
        self.trailers: Headers | None = None

    def respond(self, status: int, headers: Headers, last: bool = False) -> None:
        if self.is_open:
            self.connection.send_headers(self, encode_block(status, headers), last)

    def write(self, data: bytes) -> None:
        if self.is_open and self.headers[b":method"] != b"HEAD":
            self.connection.send_data(self, data)

    def end(self, trailers: Headers = ()) -> None:
        if self.unsent:
            self.trailers = trailers
        elif self.is_open:
            self.connection.send_headers(self, encode_block(0, trailers), last=True)

    def abort(self) -> None:
        if self.is_open:
            self.connection.reset(self, frames.INTERNAL_ERROR)


class StreamCount:
    """The number of open streams on all connections of a server."""

    def __init__(self) -> None:
        self.value = 0


class Http2Connection(Connection):
    """A connection whose client has sent the preface. `receive` gets the bytes after that.

    A stream up to `_last_id` that is not in `_streams` is closed. Its frames are ignored, because the client may have
    sent them before it learned that.
    """

    def __init__(
        self, on_request: Callable[[Exchange], None], on_output: Callable[[], object], count: StreamCount
    ) -> None:
        super().__init__(on_request, on_output)
        self._all_streams = count
        self._streams: dict[int, _Stream] = {}
        self._waiting: dict[_Stream, None] = {}  # The streams with unsent data and an open window take turns.
        self._decoder = BlockDecoder()
        self._partial_frame = self._block_prefix = b""
        # The header block that awaits a CONTINUATION frame, with its stream id and the flags of its first frame.
        self._block, self._block_id, self._block_flags = b"", 0, 0
        self._window = self._initial_window = frames.DEFAULT_WINDOW
        self._last_id = self._received = self._settings_in_read = 0
        self._is_client_leaving = False
        self._is_receiving = False  # Some of the frames that have arrived may not have opened their streams yet.
        self._send(frames.server_preface())

    @property
    def is_idle(self) -> bool:
        """Whether no stream is open."""
        return not self._streams

    def close(self) -> None:
        """End all streams."""
        self.is_closing = True
        self._forget(list(self._streams.values()))
        self.on_output()

    # -- Receiving ---------------------------------------------------------------------------------------------------

    def receive(self, data: bytes) -> None:
        """Process the frames that these bytes complete."""
        data, start = self._partial_frame + data, 0
        self._is_receiving, self._settings_in_read = True, 0
        try:
            while len(data) - start >= frames.HEADER_BYTES and not self.is_closing:
                header: tuple[int, int, int] = frames.HEADER.unpack_from(data, start)
                word, flags, stream_id = header
                if word >> 8 > FRAME_BYTES_MAX:
                    raise Violation(frames.FRAME_SIZE_ERROR, "a frame is too large")
                if (end := start + frames.HEADER_BYTES + (word >> 8)) > len(data):
                    break
                self._on_frame(word & 0xFF, flags, stream_id & WINDOW_MAX, data[start + frames.HEADER_BYTES : end])
                start = end
        except Violation as violation:
            self._go_away(*violation.args)
        self._partial_frame, self._is_receiving = b"" if self.is_closing else data[start:], False
        self.refill()

    def _on_frame(self, kind: int, flags: int, stream_id: int, payload: bytes) -> None:
        if (
            (kind != frames.CONTINUATION or stream_id != self._block_id)
            if self._block_id
            else kind == frames.CONTINUATION
        ):
            raise Violation(PROTOCOL_ERROR, "a header block is interrupted, or has no start")
        if kind == frames.HEADERS:
            if not stream_id & 1:
                raise Violation(PROTOCOL_ERROR, "a client's streams must have odd ids")
            self._block_id, self._block_flags = stream_id, flags
            self._on_block_part(flags, frames.content_of(kind, flags, payload))
        elif kind == frames.CONTINUATION:
            self._on_block_part(flags, payload)
        elif kind == frames.DATA:
            self._on_data(self._stream(stream_id), flags, payload)
        else:
            frames.check_control_frame(kind, flags, stream_id, len(payload))
            self._on_control_frame(kind, flags, stream_id, payload)

    def _stream(self, stream_id: int) -> _Stream | None:
        """Return an open stream, or None for a closed one."""
        if stream_id > self._last_id or not stream_id & 1:
            raise Violation(PROTOCOL_ERROR, "a frame is for a stream that was never opened")
        return self._streams.get(stream_id)

    def _on_block_part(self, flags: int, part: bytes) -> None:
        self._block += part
        if len(self._block) > HEADER_BYTES_MAX:
            raise Violation(frames.ENHANCE_YOUR_CALM, "the request's headers are too large")
        if not flags & frames.END_HEADERS:
            return
        headers = self._decoder.decode(self._block)  # Even a block that is ignored changes the dynamic table.
        stream_id, is_last = self._block_id, bool(self._block_flags & END_STREAM)
        self._block, self._block_id = b"", 0
        if stream_id > self._last_id:
            self._open(stream_id, headers, is_last)
        elif (stream := self._streams.get(stream_id)) is None:
            return
        elif stream.is_receiving and is_last:  # These are trailers.
            stream.is_receiving = False
            stream.receiver.on_end()
        else:
            self.reset(stream, PROTOCOL_ERROR if stream.is_receiving else frames.STREAM_CLOSED)

    def _open(self, stream_id: int, headers: Mapping[bytes, bytes], is_last: bool) -> None:
        stream = self._streams[stream_id] = _Stream(self, stream_id, headers)
        self._last_id, stream.is_receiving = stream_id, not is_last
        self._all_streams.value += 1
        if len(self._streams) > frames.STREAMS_MAX or self._all_streams.value > ALL_STREAMS_MAX:
            self.reset(stream, frames.REFUSED_STREAM)
        elif b":method" not in headers or b":path" not in headers:
            self.reset(stream, PROTOCOL_ERROR)
        else:
            self.on_request(stream)
        if is_last:
            stream.receiver.on_end()

    def _on_data(self, stream: _Stream | None, flags: int, payload: bytes) -> None:
        data = frames.content_of(frames.DATA, flags, payload)
        self._received = self._reopen_window(0, self._received + len(payload))
        if stream is None:
            return
        if not stream.is_receiving:
            self.reset(stream, frames.STREAM_CLOSED)
        elif flags & END_STREAM:
            stream.is_receiving = False
            stream.receiver.on_data(data)
            stream.receiver.on_end()
        else:
            stream.received = self._reopen_window(stream.id, stream.received + len(payload))
            stream.receiver.on_data(data)

    def _reopen_window(self, stream_id: int, received: int) -> int:
        """Send a window update once half of a window is used. Returns the bytes that remain without one."""
        if received < frames.RECEIVE_WINDOW // 2:
            return received
        self._send(frame(frames.WINDOW_UPDATE, 0, stream_id, received.to_bytes(4)))
        return 0

    def _on_control_frame(self, kind: int, flags: int, stream_id: int, payload: bytes) -> None:
        if kind == frames.WINDOW_UPDATE:
            self._on_window_update(stream_id, int.from_bytes(payload) & WINDOW_MAX)
        elif kind == frames.PING and not flags & frames.ACK:
            self._send(frame(frames.PING, frames.ACK, 0, payload))
        elif kind == frames.SETTINGS and not flags & frames.ACK:
            self._on_settings(frames.decode_settings(payload))
        elif kind == frames.RST_STREAM and (stream := self._stream(stream_id)) is not None:
            self._forget([stream])
        elif kind == frames.GOAWAY:
            # Without an error, it does not end the client's own streams (section 6.8).
            self._is_client_leaving = True
            if int.from_bytes(payload[4:8]) != frames.NO_ERROR:
                self.close()

    def _on_window_update(self, stream_id: int, increment: int) -> None:
        if not increment:
            raise Violation(PROTOCOL_ERROR, "a window update is empty")
        if not stream_id:
            window = self._window = self._window + increment
        elif (stream := self._stream(stream_id)) is not None:
            stream.credit += increment
            window = self._initial_window + stream.credit
            if stream.unsent:
                self._waiting[stream] = None
        else:
            return
        if window > WINDOW_MAX:
            raise Violation(frames.FLOW_CONTROL_ERROR, "a window is too large")

    def _on_settings(self, settings: dict[int, int]) -> None:
        self._settings_in_read += 1
        if self._settings_in_read > SETTINGS_PER_READ_MAX:
            raise Violation(frames.ENHANCE_YOUR_CALM, "too many settings")
        if frames.HEADER_TABLE_SIZE in settings:
            self._block_prefix = EMPTY_TABLE  # The next block must confirm a smaller table (RFC 7541, section 4.2).
        self._initial_window = settings.get(frames.INITIAL_WINDOW_SIZE, self._initial_window)
        self._waiting.update({each: None for each in self._streams.values() if each.unsent})
        self._send(frame(frames.SETTINGS, frames.ACK, 0, b""))

    # -- Sending -----------------------------------------------------------------------------------------------------

    def _send(self, data: bytes) -> None:
        was_empty = not self.output
        self.output += data
        if was_empty:
            self.on_output()

    def send_headers(self, stream: _Stream, block: bytes, last: bool) -> None:
        """Send a header block, or for an empty one only the end. After that, a client that still sends is stopped."""
        if block:
            self._send(frames.header_frames(stream.id, self._block_prefix + block, END_STREAM if last else 0))
            self._block_prefix = b""
        else:
            self._send(frame(frames.DATA, END_STREAM, stream.id, b""))
        if last and stream.is_receiving:
            self.reset(stream, frames.NO_ERROR)
        elif last:
            self._forget([stream])

    def send_data(self, stream: _Stream, data: bytes) -> None:
        """Send as much as the windows and the output allow, and keep the rest in `stream.unsent`."""
        if stream.unsent or len(data) > min(self._frame_room(stream), self._room()):
            stream.unsent += data
            self._waiting[stream] = None
            self.refill()
        else:
            self._send_data_frame(stream, data)

    def _send_data_frame(self, stream: _Stream, data: bytes) -> None:
        self._window -= len(data)
        stream.credit -= len(data)
        self._send(frame(frames.DATA, 0, stream.id, data))

    def _frame_room(self, stream: _Stream) -> int:
        return min(min(self._window, self._initial_window + stream.credit), FRAME_BYTES_MAX)

    def _room(self) -> int:
        return OUTPUT_BYTES_TARGET - len(self.output)

    def refill(self) -> None:
        """Send a frame for each waiting stream in turn, while there is room. Close once a leaving client is served."""
        while self._waiting and self._window > 0 and self._room() > 0:
            stream = next(iter(self._waiting))
            del self._waiting[stream]
            size = min(len(stream.unsent), self._frame_room(stream))
            if size <= 0:
                continue
            self._send_data_frame(stream, bytes(stream.unsent[:size]))
            del stream.unsent[:size]
            if stream.unsent:
                self._waiting[stream] = None
            elif stream.trailers is not None:
                stream.end(stream.trailers)
            else:
                stream.receiver.on_drained()
        if self._is_client_leaving and not self._streams and not self.is_closing and not self._is_receiving:
            self._go_away(frames.NO_ERROR, "")

    def reset(self, stream: _Stream, code: int) -> None:
        """Close a stream with RST_STREAM."""
        self._send(frame(frames.RST_STREAM, 0, stream.id, code.to_bytes(4)))
        self._forget([stream])

    def _go_away(self, code: int, reason: str) -> None:
        self._send(frame(frames.GOAWAY, 0, 0, self._last_id.to_bytes(4) + code.to_bytes(4) + reason.encode()))
        self.close()

    def _forget(self, streams: list[_Stream]) -> None:
        """Close streams, and only then tell their receivers, because one of those might write to another stream."""
        for stream in streams:
            stream.is_open = stream.is_receiving = False
            stream.unsent.clear()
            del self._streams[stream.id]
            self._waiting.pop(stream, None)
        self._all_streams.value -= len(streams)
        for stream in streams:
            receiver, stream.receiver = stream.receiver, DISCARD
            receiver.on_closed()
