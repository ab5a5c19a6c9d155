"""The wire protocol as the load generator speaks it: bodies encoded once and cut where they differ.

Owns `Cut` and the few frames that a load needs. The form of frames is node/transport/frame.py's, that of bodies
node/base/codec.py's; nothing here knows more of them than where the varying bytes stand. Read next: bench/harness/load_generator.py.
"""

import socket
from collections.abc import Callable, Sequence
from dataclasses import dataclass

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
from argosy.txn.requests.put import Put
from argosy.txn.requests.read import ReadRequest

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


@dataclass(frozen=True, slots=True)
class LoadRoute:
    """One range and its leader's address; the load's keys for it are numbers from `first` to below `last`."""

    address: str
    group_id: int
    range_version: int
    first: int
    last: int


@dataclass(frozen=True, slots=True)
class RequestTemplate:
    """An encoded request cut at its id, born, key and value, and the two ends of the reply that is hoped for."""

    fragments: tuple[bytes, bytes, bytes, bytes, bytes]
    reply_prefix: bytes
    reply_suffix: Callable[[bytes], bytes]

    @classmethod
    def put(cls, value_bytes: int) -> "RequestTemplate":
        """A one-shot put."""
        value = b"\xa4" * value_bytes
        body = encode(Put(ID_PLACEHOLDER, TIMESTAMP_PLACEHOLDER, USER_SPACE + KEY_PLACEHOLDER, value))
        one, two, three, four, five = _split(body, ID_PLACEHOLDER, TIMESTAMP_BYTES, KEY_PLACEHOLDER, value)
        return cls((one, two, three, four, five), encode(Committed(0))[:-1], lambda _: b"")

    @classmethod
    def get(cls, value_bytes: int) -> "RequestTemplate":
        """A one-shot get."""
        value = b"\xa4" * value_bytes
        before, after = _split(encode(ReadRequest((USER_SPACE + KEY_PLACEHOLDER,), 0)), KEY_PLACEHOLDER)
        first, rest = _split(encode(ReadResponse(TIMESTAMP_PLACEHOLDER, (value,))), TIMESTAMP_BYTES)
        head, tail = _split(rest, value)
        return cls((before, b"", b"", after, b""), first, lambda wanted: head + wanted + tail)

    def render(self, txn_id: bytes, created_ts: bytes, key: bytes, value: bytes) -> bytes:
        """The request for this id, born (encoded), key and value, as `encode` would make it."""
        one, two, three, four, five = self.fragments
        return b"".join((one, txn_id, two, created_ts, three, key, four, value, five))

    def commit_ts_bytes(self, body: bytes) -> bytes:
        """The timestamp, encoded, in the reply to a put."""
        return body[len(self.reply_prefix) :]

    def is_expected_reply(self, body: bytes, value: bytes) -> bool:
        """Is this the reply that was hoped for, with this value and any timestamp?"""
        return body.startswith(self.reply_prefix) and body.endswith(self.reply_suffix(value))


def _split(body: bytes, *placeholders: bytes) -> tuple[bytes, ...]:
    fragments = []
    for placeholder in placeholders:
        before, found, body = body.partition(placeholder)
        assert found, f"the encoding has no {len(placeholder)} bytes of {placeholder[:1]!r} in the order expected"
        fragments.append(before)
    return (*fragments, body)


def is_retryable_reply(body: bytes) -> bool:
    """Does the reply only say that the request must go elsewhere, or come again?"""
    return isinstance(decode(body), RETRYABLE_REPLIES)


class WireConnection:
    """A socket to the leader of one range, with the handshake done.

    1. `sent` maps a copy number to when it left and the number of its key, for what is not answered yet.
    """

    def __init__(self, route: LoadRoute) -> None:
        host, _, port = route.address.rpartition(":")
        self.route = route
        self.socket = socket.create_connection((host, int(port)), TIMEOUT_SECONDS)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        tune_loopback(self.socket)
        self.in_flight: dict[int, tuple[float, int]] = {}
        self.unsent = b""
        self._decoder = FrameDecoder((FrameKind.WELCOME, FrameKind.REFUSED))
        self.socket.sendall(encode_frame(FrameKind.HELLO, encode_hello(Hello(PeerRole.CLIENT, b"", 0, 0, "", ()))))
        ((kind, payload),) = self._read_frames()
        if kind != FrameKind.WELCOME:
            raise SystemExit(f"the node at {route.address} refused the connection: {payload}")
        self._decoder = FrameDecoder((FrameKind.REPLIES, FrameKind.HEARTBEAT, FrameKind.RETURNED))

    def _read_frames(self) -> list[tuple[int, object]]:
        """At least one frame."""
        frames: list[tuple[int, object]] = []
        while not frames:
            frames = self._decoder.feed(self._receive())
        return frames

    def _receive(self) -> memoryview:
        count = self.socket.recv_into(_buffer)  # a fresh buffer for each receive would cost more than all the rest
        if not count:
            raise SystemExit(f"the node at {self.route.address} closed the connection")
        return _view[:count]

    def send(self, rows: Sequence[tuple[int, int, int, bytes]]) -> None:
        """Send requests (copy, group, span, body) in one frame, as far as the kernel takes it; `flush` goes on."""
        self.unsent += encode_frame(REQUESTS, rows)
        self.flush()

    def flush(self) -> None:
        """Send what is left over."""
        try:
            self.unsent = self.unsent[self.socket.send(self.unsent) :]
        except BlockingIOError:
            pass

    def read_replies(self, include_returned: bool = True) -> list[tuple[int, bytes]]:
        """Return the received (copy, body) pairs. Without `returned`, frames that the node sent back are skipped."""
        try:
            frames = self._decoder.feed(self._receive())
        except BlockingIOError:
            return []
        found: list[tuple[int, bytes]] = []
        for kind, rows in frames:
            if kind == REPLIES:
                found += rows
            elif kind == FrameKind.RETURNED and include_returned:
                found += [(row[0], OVERLOADED_BODY) for row in decode_payload(REQUESTS, rows)]
        return found

    def exchange(self, rows: Sequence[tuple[int, bytes]]) -> list[tuple[int, bytes]]:
        """Send requests and wait for as many replies."""
        self.send([(request_id, self.route.group_id, self.route.range_version, body) for request_id, body in rows])
        found: list[tuple[int, bytes]] = []
        while len(found) < len(rows):
            found += self.read_replies()
        return found
