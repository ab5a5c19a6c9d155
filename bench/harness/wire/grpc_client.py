"""A minimal gRPC client on asyncio, for sending load to etcd's API.

The Python libraries use more CPU per call than the server does, so a benchmark would measure them instead. This client
speaks only as much HTTP/2 as a well-behaved server on loopback needs. It does not decode headers: a call that ends
without a message has failed.
"""

import asyncio
from collections import deque
from collections.abc import Iterator
from struct import Struct

from argosy.bench.results.errors import BenchFailed

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
DATA, HEADERS, RST_STREAM, SETTINGS, PING, GOAWAY, WINDOW_UPDATE = 0, 1, 3, 4, 6, 7, 8
END_STREAM = ACK = 1
END_HEADERS = 4
INITIAL_WINDOW_SIZE = 4  # the id of the setting
DEFAULT_WINDOW_BYTES = 65_535
RECEIVE_WINDOW_BYTES = (1 << 31) - 1  # No run receives this much on one stream.
MESSAGE_BYTES_MAX = 16_000  # A request must fit into one frame.
_FRAME_HEADER = Struct(">BHBBI")  # The length has 24 bits.


def encode_fields(*fields: tuple[int, int | bytes]) -> bytes:
    """Encode (field number, value) pairs as a protobuf message."""
    return b"".join(
        _varint(number << 3) + _varint(value)
        if isinstance(value, int)
        else _varint(number << 3 | 2) + _varint(len(value)) + value
        for number, value in fields
    )


def decode_fields(message: bytes) -> Iterator[tuple[int, int | bytes]]:
    """Yield the (field number, value) pairs of a protobuf message that has only integers and byte strings."""
    offset = 0
    while offset < len(message):
        tag, offset = _read_varint(message, offset)
        value, offset = _read_varint(message, offset)
        if tag & 7:
            yield tag >> 3, message[offset : offset + value]
            offset += value
        else:
            yield tag >> 3, value


def _varint(number: int) -> bytes:
    encoded = bytearray()
    while number > 127:
        encoded.append(number & 127 | 128)
        number >>= 7
    encoded.append(number)
    return bytes(encoded)


def _read_varint(data: bytes, offset: int) -> tuple[int, int]:
    number = shift = 0
    while data[offset] > 127:
        number |= (data[offset] & 127) << shift
        offset, shift = offset + 1, shift + 7
    return number | data[offset] << shift, offset + 1


def _frame(kind: int, flags: int, stream_id: int, payload: bytes) -> bytes:
    return _FRAME_HEADER.pack(0, len(payload), kind, flags, stream_id) + payload


def _header_block(method: str) -> bytes:
    """Encode the request headers as HPACK literals, which need no table."""
    headers = {":method": "POST", ":scheme": "http", ":path": method, ":authority": "localhost"}
    headers |= {"content-type": "application/grpc", "te": "trailers"}
    return b"".join(
        bytes((0, len(name))) + name.encode() + bytes((len(value),)) + value.encode() for name, value in headers.items()
    )


class GrpcCall:
    """One call. `window_used` is the number of bytes sent, less those that the server has granted again."""

    id = 0  # The connection assigns it.
    window_used = 0

    def on_data(self, data: bytes) -> None:
        """Handle bytes from the server."""
        raise NotImplementedError

    def on_end(self) -> None:
        """Handle the end of the call."""
        raise NotImplementedError


class GrpcStream(GrpcCall):
    """A call whose messages a task awaits."""

    def __init__(self, method: str) -> None:
        self.method = method
        self.replies: asyncio.Queue[bytes | None] = asyncio.Queue()
        self._received = b""

    def on_data(self, data: bytes) -> None:
        """Queue the messages that these bytes complete. Each has a flag byte and a 32-bit length before it."""
        data = self._received + data
        while len(data) >= (end := 5 + int.from_bytes(data[1:5], "big")):
            self.replies.put_nowait(data[5:end])
            data = data[end:]
        self._received = data

    def on_end(self) -> None:
        """Make `receive` fail after the last message."""
        self.replies.put_nowait(None)

    async def receive(self) -> bytes:
        """Return the next message. Raises BenchFailed if the call has ended."""
        message = await self.replies.get()
        if message is None:
            raise BenchFailed(f"the call {self.method} ended without a reply")
        return message


class GrpcConnection(asyncio.Protocol):
    """A connection with any number of concurrent calls. The frames of one loop iteration leave together."""

    _transport: asyncio.WriteTransport

    def __init__(self) -> None:
        self._streams: dict[int, GrpcCall] = {}
        self._header_blocks: dict[str, bytes] = {}
        self._last_id = -1
        self._received, self._unsent = b"", bytearray()
        self._blocked: deque[tuple[GrpcCall, int, bytes]] = deque()  # data that waits for flow control
        self._window = self._stream_window = DEFAULT_WINDOW_BYTES

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Send the preface, and open the receive windows as far as they go."""
        assert isinstance(transport, asyncio.WriteTransport), "a TCP transport is writable"
        self._transport = transport
        self._send_preface()

    def _send_preface(self) -> None:
        setting = INITIAL_WINDOW_SIZE.to_bytes(2, "big") + RECEIVE_WINDOW_BYTES.to_bytes(4, "big")
        increment = (RECEIVE_WINDOW_BYTES - DEFAULT_WINDOW_BYTES).to_bytes(4, "big")
        self._write(PREFACE + _frame(SETTINGS, 0, 0, setting) + _frame(WINDOW_UPDATE, 0, 0, increment))

    def connection_lost(self, exc: Exception | None) -> None:
        """End all calls."""
        for stream in self._streams.values():
            stream.on_end()

    def close(self) -> None:
        """Close the connection at once."""
        self._transport.abort()

    def open_stream(self, method: str) -> GrpcStream:
        """Start a call of a method such as "/etcdserverpb.KV/Put"."""
        stream = GrpcStream(method)
        self.begin(stream, method)
        if self._transport.is_closing():
            stream.on_end()
        return stream

    def begin(self, call: GrpcCall, method: str) -> None:
        """Give a call its id, and send its headers."""
        self._last_id += 2
        call.id = self._last_id
        self._streams[call.id] = call
        if method not in self._header_blocks:
            self._header_blocks[method] = _header_block(method)
        self._write(_frame(HEADERS, END_HEADERS, call.id, self._header_blocks[method]))

    def send(self, stream: GrpcCall, message: bytes, last: bool = False) -> None:
        """Send a message on a stream."""
        assert len(message) <= MESSAGE_BYTES_MAX, "the message does not fit into one frame"
        self._blocked.append((stream, END_STREAM if last else 0, len(message).to_bytes(5, "big") + message))
        self._send_data()

    async def call(self, method: str, message: bytes) -> bytes:
        """Make a unary call, and return its reply. Raises BenchFailed."""
        stream = self.open_stream(method)
        self.send(stream, message, last=True)
        return await stream.receive()

    def data_received(self, data: bytes) -> None:
        """Handle the frames that these bytes complete."""
        data, offset = self._received + data, 0
        while len(data) - offset >= _FRAME_HEADER.size:
            high, low, kind, flags, stream_id = _FRAME_HEADER.unpack_from(data, offset)
            end = offset + _FRAME_HEADER.size + (high << 16 | low)
            if end > len(data):
                break
            self._on_frame(
                kind, flags, self._streams.get(stream_id), stream_id, data[offset + _FRAME_HEADER.size : end]
            )
            offset = end
        self._received = data[offset:]

    def _on_frame(self, kind: int, flags: int, stream: GrpcCall | None, stream_id: int, payload: bytes) -> None:
        if kind == DATA and stream is not None:
            stream.on_data(payload)
        elif kind == WINDOW_UPDATE:
            if stream is not None:
                stream.window_used -= int.from_bytes(payload, "big")
            elif not stream_id:
                self._window += int.from_bytes(payload, "big")
            self._send_data()
        elif kind == SETTINGS and not flags & ACK:
            self._on_settings(payload)
        elif kind == PING and not flags & ACK:
            self._write(_frame(PING, ACK, 0, payload))
        elif kind == GOAWAY:
            self.close()
        if stream is not None and (kind == RST_STREAM or (kind in (DATA, HEADERS) and flags & END_STREAM)):
            self._streams.pop(stream_id).on_end()

    def _on_settings(self, payload: bytes) -> None:
        for offset in range(0, len(payload), 6):
            if int.from_bytes(payload[offset : offset + 2], "big") == INITIAL_WINDOW_SIZE:
                self._stream_window = int.from_bytes(payload[offset + 2 : offset + 6], "big")
        self._write(_frame(SETTINGS, ACK, 0, b""))

    def _send_data(self) -> None:
        while self._blocked:
            stream, flags, data = self._blocked[0]
            if len(data) > min(self._window, self._stream_window - stream.window_used):
                return
            self._blocked.popleft()
            self._window -= len(data)
            stream.window_used += len(data)
            self._write(_frame(DATA, flags, stream.id, data))

    def _write(self, data: bytes) -> None:
        if not self._unsent:
            asyncio.get_running_loop().call_soon(self._flush)
        self._unsent += data

    def _flush(self) -> None:
        if not self._transport.is_closing():
            self._transport.write(bytes(self._unsent))
        self._unsent.clear()


async def connect_grpc(address: str) -> GrpcConnection:
    """Connect to host:port, without TLS."""
    host, _, port = address.rpartition(":")
    _, connection = await asyncio.get_running_loop().create_connection(GrpcConnection, host, int(port))
    return connection
