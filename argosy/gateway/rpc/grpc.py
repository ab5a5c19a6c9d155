"""Calls in gRPC's encoding: protobuf messages with a length prefix, and the status in trailers."""

import zlib
from struct import Struct
from typing import Any, Final
from urllib.parse import quote

from google.protobuf.message import DecodeError

from argosy.gateway.rpc.calls import MESSAGE_BYTES_MAX, Call
from argosy.gateway.rpc.status import Code, RpcError

CONTENT_TYPE: Final = b"application/grpc"
RESPONSE_BYTES_MAX: Final = (1 << 31) - 1  # the limit of a protobuf message
_PREFIX: Final = Struct(">BI")  # whether the message is compressed, and its length
_HEADERS: Final = ((b"content-type", CONTENT_TYPE),)
_SUCCESS: Final = ((b"grpc-status", b"0"),)
_UNESCAPED: Final = "".join(chr(code) for code in range(0x20, 0x7F) if chr(code) != "%")
_UNIT_SECONDS: Final = {b"H": 3600.0, b"M": 60.0, b"S": 1.0, b"m": 1e-3, b"u": 1e-6, b"n": 1e-9}
_WINDOW_BITS: Final = {b"gzip": 16 + zlib.MAX_WBITS, b"deflate": zlib.MAX_WBITS}
_TIMEOUT_DIGITS_MAX: Final = 12  # The protocol allows 8, but some clients send more.


def parse_timeout(value: bytes) -> float:
    """Return the seconds of a `grpc-timeout` header. Raises RpcError."""
    digits, unit = value[:-1], _UNIT_SECONDS.get(value[-1:])
    if unit is None or not digits.isdigit() or len(digits) > _TIMEOUT_DIGITS_MAX:
        raise RpcError(Code.INTERNAL, "malformed grpc-timeout")
    return int(digits) * unit


class GrpcCall(Call):
    """A call over HTTP/2. Requests may be compressed, and responses never are."""

    def take_request(self, message_class: Any) -> Any:
        """Return the next request, or None. An oversized one fails as soon as its prefix has arrived."""
        available = len(self._input) - _PREFIX.size
        is_compressed, size = _PREFIX.unpack_from(self._input) if available >= 0 else (0, 0)
        if size > MESSAGE_BYTES_MAX:
            text = f"grpc: received message larger than max ({size} vs. {MESSAGE_BYTES_MAX})"
            raise RpcError(Code.RESOURCE_EXHAUSTED, text)
        if available < size:
            if self.requests_ended and self._input:
                raise RpcError(Code.INTERNAL, "grpc: the request ends within a message")
            return None
        body = bytes(self._input[_PREFIX.size : _PREFIX.size + size])
        self._consume(_PREFIX.size + size)
        if is_compressed:
            body = _decompress(self.exchange.headers.get(b"grpc-encoding", b""), body)
            self.request_bytes = len(body)
        try:
            return message_class.FromString(body)
        except DecodeError as error:
            raise RpcError(Code.INTERNAL, f"grpc: error unmarshalling request: {error}") from error

    def open(self) -> None:
        """Send the headers."""
        if not self.has_responded:
            self.has_responded = True
            self.exchange.respond(200, _HEADERS)

    def begin_response(self, size: int) -> None:
        """Announce a response that `send_part` supplies in encoded parts. Raises RpcError if it is too large."""
        if size > RESPONSE_BYTES_MAX:
            text = f"grpc: trying to send message larger than max ({size} vs. {RESPONSE_BYTES_MAX})"
            raise RpcError(Code.RESOURCE_EXHAUSTED, text)
        if not self.is_finished:
            self.many_responses = True  # The sender waits for each part to drain, as that of a stream does.
            self.open()
            self.exchange.write(_PREFIX.pack(0, size))

    def send_part(self, data: bytes) -> None:
        """Send the next part of the announced response."""
        if not self.is_finished:
            self.exchange.write(data)
            self._account()

    def _write(self, message: Any) -> None:
        self.open()
        body = message.SerializeToString()
        self.exchange.write(_PREFIX.pack(0, len(body)) + body)

    def _end(self, error: RpcError | None) -> None:
        status: tuple[tuple[bytes, bytes], ...] = _SUCCESS
        if error is not None:
            text = quote(error.text, _UNESCAPED, errors="replace").encode()
            status = ((b"grpc-status", b"%d" % error.code), (b"grpc-message", text))
        if self.has_responded:
            self.exchange.end(status)
        else:
            self.exchange.respond(200, _HEADERS + status, last=True)


def _decompress(encoding: bytes, body: bytes) -> bytes:
    if encoding not in _WINDOW_BITS:
        raise RpcError(Code.UNIMPLEMENTED, "grpc: this compression is not supported; use gzip, deflate or none")
    decompressor = zlib.decompressobj(_WINDOW_BITS[encoding])
    try:
        plain = decompressor.decompress(body, MESSAGE_BYTES_MAX + 1)
    except zlib.error as error:
        raise RpcError(Code.INTERNAL, f"grpc: failed to decompress the received message: {error}") from error
    if len(plain) > MESSAGE_BYTES_MAX:
        text = f"grpc: received message after decompression larger than max ({MESSAGE_BYTES_MAX})"
        raise RpcError(Code.RESOURCE_EXHAUSTED, text)
    if not decompressor.eof:
        raise RpcError(Code.INTERNAL, "grpc: failed to decompress the received message: it is cut short")
    return plain
