"""The server's side of an HTTP/2 connection, on the `h2` library. Sans-IO.

Responses obey the client's flow control. The client's own windows are reopened at once, because receivers have limits
of their own, and a call that exceeds one should fail rather than block its connection.
"""

from collections.abc import Callable, Mapping
from typing import Any, Final

from h2.errors import ErrorCodes
from h2.events import (
    ConnectionTerminated,
    DataReceived,
    RemoteSettingsChanged,
    RequestReceived,
    StreamEnded,
    StreamReset,
    WindowUpdated,
)
from h2.exceptions import ProtocolError

from argosy.gateway.rpc.exchange import DISCARD, OUTPUT_BYTES_TARGET, Connection, Exchange, Headers
from argosy.gateway.rpc.h2_state import STREAMS_MAX, ServerState

ALL_STREAMS_MAX: Final = 40_000  # on all connections


class _Stream(Exchange):
    """An exchange. `trailers` is set once the response ends after `unsent`."""

    __slots__ = ("connection", "id", "is_open", "is_receiving", "trailers")

    def __init__(self, connection: "Http2Connection", stream_id: int, headers: Mapping[bytes, bytes]) -> None:
        super().__init__(headers)
        self.connection, self.id = connection, stream_id
        self.is_open = self.is_receiving = True
        self.trailers: Headers | None = None

    def respond(self, status: int, headers: Headers, last: bool = False) -> None:
        if self.is_open:
            self.connection.send_headers(self, ((b":status", b"%d" % status), *headers), last)

    def write(self, data: bytes) -> None:
        if self.is_open and self.headers[b":method"] != b"HEAD":
            self.connection.send_data(self, data)

    def end(self, trailers: Headers = ()) -> None:
        if self.unsent:
            self.trailers = trailers
        elif self.is_open:
            self.connection.send_headers(self, trailers, last=True)

    def abort(self) -> None:
        if self.is_open:
            self.connection.reset(self, ErrorCodes.INTERNAL_ERROR)


class StreamCount:
    """The number of open streams on all connections of a server."""

    value = 0


class Http2Connection(Connection):
    """A connection whose client has sent the preface. `receive` gets the bytes after that."""

    def __init__(
        self, on_request: Callable[[Exchange], None], on_output: Callable[[], object], count: StreamCount
    ) -> None:
        super().__init__(on_request, on_output)
        self._all_streams = count
        self._state = ServerState()
        self._streams: dict[int, _Stream] = {}
        self._is_receiving = False  # Some of the frames that have arrived may not have opened their streams yet.
        self._waiting: dict[_Stream, None] = {}  # The streams with unsent data and an open window take turns.
        self._flush()

    @property
    def is_idle(self) -> bool:
        """Whether no stream is open."""
        return not self._streams

    def close(self) -> None:
        """End all streams."""
        self.is_closing = True
        self._forget(*self._streams.values())
        self.on_output()

    # -- Receiving ---------------------------------------------------------------------------------------------------

    def receive(self, data: bytes) -> None:
        """Process the frames that these bytes complete."""
        if self.is_closing:
            return
        try:
            events = self._state.receive_data(self._state.whole_frames(data))
        except ProtocolError:
            events = [ConnectionTerminated()]
        # The state is already that after the last frame, so nothing may be sent on what any of the frames has ended.
        if ConnectionTerminated in map(type, events):
            self.close()
        else:
            reset = {event.stream_id for event in events if type(event) is StreamReset}
            if reset:
                self._forget(*(self._streams[each] for each in reset if each in self._streams))
            self._is_receiving = True
            for event in events:
                if type(event) is not RequestReceived:
                    self._on_event(event)
                elif event.stream_id not in reset:
                    self._on_request(event)
            self._is_receiving = False
            self.refill()
        self._flush()

    def _on_request(self, event: Any) -> None:
        stream = self._streams[event.stream_id] = _Stream(self, event.stream_id, dict(event.headers))
        self._all_streams.value += 1
        if len(self._streams) > STREAMS_MAX or self._all_streams.value > ALL_STREAMS_MAX:
            self.reset(stream, ErrorCodes.REFUSED_STREAM)
        elif b":method" not in stream.headers or b":path" not in stream.headers:
            self.reset(stream, ErrorCodes.PROTOCOL_ERROR)
        else:
            self.on_request(stream)

    def _on_event(self, event: Any) -> None:
        kind = type(event)
        if kind is DataReceived:
            self._state.acknowledge_received_data(event.flow_controlled_length, event.stream_id)
            if (stream := self._streams.get(event.stream_id)) is not None:
                stream.is_receiving = event.stream_ended is None
                stream.receiver.on_data(event.data)
        elif kind is StreamEnded and (stream := self._streams.get(event.stream_id)) is not None:
            stream.is_receiving = False
            stream.receiver.on_end()
        elif kind is WindowUpdated and (stream := self._streams.get(event.stream_id)) is not None and stream.unsent:
            self._waiting[stream] = None
        elif kind is RemoteSettingsChanged:
            self._waiting.update({each: None for each in self._streams.values() if each.unsent})

    # -- Sending -----------------------------------------------------------------------------------------------------

    def _flush(self) -> None:
        was_empty = not self.output
        self.output += self._state.data_to_send()
        if was_empty and self.output:
            self.on_output()

    def send_headers(self, stream: _Stream, headers: Headers, last: bool) -> None:
        """Send a header block, or without headers only the end. After that, a client that still sends is stopped."""
        if headers:
            self._state.send_headers(stream.id, headers, last)
        else:
            self._state.end_stream(stream.id)
        if last and stream.is_receiving and self._state.streams[stream.id].open:
            self._state.reset_stream(stream.id, ErrorCodes.NO_ERROR)
        self._flush()
        if last:
            self._forget(stream)

    def send_data(self, stream: _Stream, data: bytes) -> None:
        """Send as much as the windows and the output allow, and keep the rest in `stream.unsent`."""
        if stream.unsent or len(data) > self._stream_room(stream):
            stream.unsent += data
            self._waiting[stream] = None
            self.refill()
        else:
            self._append_data(stream, data)

    def _append_data(self, stream: _Stream, data: bytes | bytearray) -> None:
        self._flush()
        was_empty = not self.output
        self._state.append_data(self.output, stream.id, data)
        if was_empty and self.output:
            self.on_output()

    def _stream_room(self, stream: _Stream) -> int:
        return min(self._state.local_flow_control_window(stream.id), self._room())

    def _room(self) -> int:
        return OUTPUT_BYTES_TARGET - len(self.output)

    def refill(self) -> None:
        """Let the waiting streams take turns while there is room. Close once a leaving client is served."""
        while self._waiting and self._state.outbound_flow_control_window > 0 and self._room() > 0:
            stream = next(iter(self._waiting))
            del self._waiting[stream]
            size = min(len(stream.unsent), self._stream_room(stream))
            if size <= 0:
                continue
            self._append_data(stream, stream.unsent[:size])
            del stream.unsent[:size]
            if stream.unsent:
                self._waiting[stream] = None
            elif stream.trailers is not None:
                stream.end(stream.trailers)
            else:
                stream.receiver.on_drained()
        if self._state.is_client_leaving and not self._streams and not self.is_closing and not self._is_receiving:
            self._state.close_connection()
            self._flush()
            self.close()

    def reset(self, stream: _Stream, code: ErrorCodes) -> None:
        """Close a stream with RST_STREAM."""
        self._state.reset_stream(stream.id, code)
        self._flush()
        self._forget(stream)

    def _forget(self, *streams: _Stream) -> None:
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
