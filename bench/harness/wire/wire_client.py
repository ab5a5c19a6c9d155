"""A minimal wire protocol client for the load generator.

A request is encoded once with placeholders, and split at them into a template. `node/transport/frame.py` defines the
frame format and `node/base/codec.py` the body format; this module only knows where the variable bytes are.
"""

import socket
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from argosy.bench.results.errors import BenchFailed
from argosy.bench.workloads.keys import KEY_DIGITS
from argosy.node.base.codec import decode, encode
from argosy.node.protocol.events import REPLIES, REQUESTS, FrameKind, Hello, PeerRole
from argosy.node.protocol.messages import OVERLOADED, Busy, GroupNotFound, NotLeader
from argosy.node.transport.frame import FrameDecoder, decode_payload, encode_frame
from argosy.node.transport.handshake import encode_hello
from argosy.node.transport.sockets import tune_loopback
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.base.messages import EpochNotMatch, RangeNotReady
from argosy.txn.protocol.replies import Committed, ReadResponse
from argosy.txn.requests.get import GetRequest
from argosy.txn.requests.put import Put

RECEIVE_BYTES = 1 << 18
ID_PLACEHOLDER = b"\xa1" * 16
KEY_PLACEHOLDER = b"\xa2" * KEY_DIGITS
TIMESTAMP_PLACEHOLDER = 0xA3A3A3A3A3A3A3A3
TIMESTAMP_BYTES = encode(TIMESTAMP_PLACEHOLDER)
RETRYABLE_REPLIES = (Busy, GroupNotFound, NotLeader, RangeNotReady, EpochNotMatch)
OVERLOADED_BODY = encode(OVERLOADED)
TIMEOUT_SECONDS = 15.0
_buffer = bytearray(RECEIVE_BYTES)
_view = memoryview(_buffer)

RequestRow = tuple[int, int, int, bytes]  # request id, group id, range version, body


@dataclass(frozen=True, slots=True)
class LoadRoute:
    """A range and its leader's address. The load uses key numbers from `first` up to, but excluding, `last`."""

    address: str
    group_id: int
    range_version: int
    first: int
    last: int


@dataclass(frozen=True, slots=True)
class RequestTemplate:
    """An encoded request split at its transaction id, `created_ts`, key and value, and both ends of its reply."""

    fragments: tuple[bytes, bytes, bytes, bytes, bytes]
    reply_prefix: bytes
    reply_suffix: Callable[[bytes], bytes]

    @classmethod
    def put(cls, value_bytes: int) -> "RequestTemplate":
        """Build the template of an autocommit put."""
        value = b"\xa4" * value_bytes
        body = encode(Put(ID_PLACEHOLDER, TIMESTAMP_PLACEHOLDER, USER_SPACE + KEY_PLACEHOLDER, value))
        one, two, three, four, five = _split(body, ID_PLACEHOLDER, TIMESTAMP_BYTES, KEY_PLACEHOLDER, value)
        return cls((one, two, three, four, five), encode(Committed(0))[:-1], lambda _: b"")

    @classmethod
    def get(cls, value_bytes: int) -> "RequestTemplate":
        """Build the template of an autocommit get."""
        value = b"\xa4" * value_bytes
        before, after = _split(encode(GetRequest((USER_SPACE + KEY_PLACEHOLDER,))), KEY_PLACEHOLDER)
        first, rest = _split(encode(ReadResponse(TIMESTAMP_PLACEHOLDER, (value,))), TIMESTAMP_BYTES)
        head, tail = _split(rest, value)
        return cls((before, b"", b"", after, b""), first, lambda expected: head + expected + tail)

    def render(self, txn_id: bytes, created_ts: bytes, key: bytes, value: bytes) -> bytes:
        """Return the bytes that `encode` would produce for this request. `created_ts` is already encoded."""
        one, two, three, four, five = self.fragments
        return b"".join((one, txn_id, two, created_ts, three, key, four, value, five))

    def commit_ts_bytes(self, body: bytes) -> bytes:
        """Return the encoded commit timestamp from the reply to a put."""
        return body[len(self.reply_prefix) :]

    def is_expected_reply(self, body: bytes, value: bytes) -> bool:
        """Return whether `body` is a successful reply with this value and any timestamp."""
        return body.startswith(self.reply_prefix) and body.endswith(self.reply_suffix(value))


def _split(body: bytes, *placeholders: bytes) -> tuple[bytes, ...]:
    fragments = []
    for placeholder in placeholders:
        before, separator, body = body.partition(placeholder)
        assert separator, f"the {placeholder[:1]!r} placeholder of {len(placeholder)} bytes is missing or out of order"
        fragments.append(before)
    return (*fragments, body)


def is_retryable_reply(body: bytes) -> bool:
    """Return whether the reply only asks the client to retry, on this node or another."""
    return isinstance(decode(body), RETRYABLE_REPLIES)


class WireConnection:
    """A connection to the leader of one range, after the handshake."""

    def __init__(self, route: LoadRoute) -> None:
        host, _, port = route.address.rpartition(":")
        self.route = route
        self.socket = socket.create_connection((host, int(port)), TIMEOUT_SECONDS)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        tune_loopback(self.socket)
        self.unsent = b""
        self._decoder = FrameDecoder((FrameKind.WELCOME, FrameKind.REFUSED))
        self.socket.sendall(encode_frame(FrameKind.HELLO, encode_hello(Hello(PeerRole.CLIENT, b"", 0, 0, "", ()))))
        ((kind, payload),) = self._read_frames()
        if kind != FrameKind.WELCOME:
            raise BenchFailed(f"the node at {route.address} refused the connection: {payload}")
        self._decoder = FrameDecoder((FrameKind.REPLIES, FrameKind.HEARTBEAT, FrameKind.RETURNED))

    def _read_frames(self) -> list[tuple[int, object]]:
        """Block until at least one frame has arrived, and return the frames."""
        frames: list[tuple[int, object]] = []
        while not frames:
            frames = self._decoder.feed(self._receive())
        return frames

    def _receive(self) -> memoryview:
        # Allocating a buffer for each receive would cost more than all other work.
        count = self.socket.recv_into(_buffer)
        if not count:
            raise BenchFailed(f"the node at {self.route.address} closed the connection")
        return _view[:count]

    def send(self, rows: Sequence[RequestRow]) -> None:
        """Send requests in one frame. `flush` sends what does not fit yet."""
        self.unsent += encode_frame(REQUESTS, rows)
        self.flush()

    def flush(self) -> None:
        """Send as many of the unsent bytes as the kernel accepts."""
        try:
            self.unsent = self.unsent[self.socket.send(self.unsent) :]
        except BlockingIOError:
            pass

    def read_replies(self) -> list[tuple[int, bytes]]:
        """Return the received (request id, body) pairs.

        Requests that an overloaded node sent back get `OVERLOADED_BODY`.
        """
        try:
            frames = self._decoder.feed(self._receive())
        except BlockingIOError:
            return []
        replies: list[tuple[int, bytes]] = []
        for kind, rows in frames:
            if kind == REPLIES:
                replies += rows
            elif kind == FrameKind.RETURNED:
                replies += [(row[0], OVERLOADED_BODY) for row in decode_payload(REQUESTS, rows)]
        return replies

    def exchange(self, rows: Sequence[tuple[int, bytes]]) -> list[tuple[int, bytes]]:
        """Send requests and wait for all their replies."""
        self.send([(request_id, self.route.group_id, self.route.range_version, body) for request_id, body in rows])
        replies: list[tuple[int, bytes]] = []
        while len(replies) < len(rows):
            replies += self.read_replies()
        return replies
