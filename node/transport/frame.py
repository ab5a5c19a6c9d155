"""Frames: how messages lie on a byte stream.

Owns the header and its checks: version, kind, length (against a limit before anything is kept for it), checksum.
Does not own sockets (node/transport/transport.py) or what a payload means (node/protocol/events.py, `Kind`). A frame is
`version, kind, length, crc32 of the payload begun with the kind` and the payload. That of a handshake is plain CBOR, so
that other versions can read why they are refused; all others have their form and types from `FORMS`.

    stream += encode_frame(Kind.REQUESTS, ((copy, group, span, body), …))
    for kind, payload in FrameDecoder(kinds).feed(received): …

Read next: node/transport/transport.py.
"""

from collections.abc import Callable, Iterable
from struct import Struct
from typing import Any, Final
from zlib import crc32

from argosy.node.base.codec import UInt, decode_plain, encode, encode_plain, typed_decoder
from argosy.node.base.config import FRAME_BYTES_MAX, OUTBOX_BYTES_MAX
from argosy.node.base.errors import Malformed, VersionMismatch
from argosy.node.protocol.events import RAFT, REQUESTS, FrameKind
from argosy.node.protocol.raft_codec import RaftRow

VERSION: Final = 0xA9  # of frames, and of the meaning of all that is in them; the first four bits stay
HEADER: Final = Struct(">BBII")
RAFT_ROWS_PER_FRAME: Final = 32  # more are looked at in parts
# A client's REQUESTS frame of this size stays undecoded until it is admitted. It may hold hundreds of small requests,
# and under heavy overload, decoding them only to reject them would take a third of the node's time.
BATCH_BYTES_MIN: Final = 2 << 10
BATCH_BYTES_MAX: Final = 128 << 10
# rows, free to part
SPLITTABLE_KINDS: Final = frozenset((FrameKind.REQUESTS, FrameKind.REPLIES, FrameKind.RAFT, FrameKind.SUPPORT))
PAYLOAD_SCHEMAS: Final = {
    FrameKind.REQUESTS: tuple[tuple[UInt, UInt, UInt, bytes], ...],
    FrameKind.REPLIES: tuple[tuple[UInt, bytes], ...],
    FrameKind.RAFT: tuple[RaftRow, ...],
    FrameKind.SUPPORT: tuple[bytes, ...],
    FrameKind.SNAPSHOT: tuple[UInt, UInt, UInt, int, bytes, UInt],
    FrameKind.HEARTBEAT: UInt,
    FrameKind.RETURNED: bytes,
}
_DECODERS: Final[dict[int, Callable[[bytes | memoryview], Any]]] = {
    kind: typed_decoder(form) for kind, form in PAYLOAD_SCHEMAS.items()
}


def encode_frame(kind: int, payload: Any) -> bytes:
    """One frame. Raises ValueError if the payload is larger than a frame may be."""
    return _add_header(kind, encode_payload(kind, payload))


def encode_frames(kind: int, payload: Any) -> list[bytes]:
    """The payload as one frame; as several, in order, if it is rows that are too large for one. Raises ValueError.

    Of Raft's rows those beyond OUTBOX_BYTES_MAX are lost, as on a full link (node/transport/transport.py).
    """
    if kind == RAFT and len(payload) > RAFT_ROWS_PER_FRAME:
        return _encode_raft_rows(payload)
    body = encode_payload(kind, payload)
    if len(body) <= FRAME_BYTES_MAX or kind not in SPLITTABLE_KINDS or len(payload) < 2:
        return [_add_header(kind, body)]
    return _encode_split(kind, payload, len(body))


def _encode_split(kind: int, payload: Any, size: int) -> list[bytes]:
    rows = max(1, len(payload) * FRAME_BYTES_MAX // (2 * size))  # half a frame, where all are equally large
    parts = [payload[start : start + rows] for start in range(0, len(payload), rows)]
    return [frame for part in parts for frame in encode_frames(kind, part)]


def _encode_raft_rows(rows: Any) -> list[bytes]:
    """Raft sends the rest again. When a node comes back, a thousand groups may have a megabyte each for it at once."""
    frames: list[bytes] = []
    size = 0
    for start in range(0, len(rows), RAFT_ROWS_PER_FRAME):
        if size > OUTBOX_BYTES_MAX:
            break
        chunk_frames = encode_frames(RAFT, rows[start : start + RAFT_ROWS_PER_FRAME])
        size += sum(map(len, chunk_frames))
        frames += chunk_frames
    return frames


def encode_payload(kind: int, payload: Any) -> bytes:
    """The bytes of a payload."""
    return encode(payload) if kind in _DECODERS else encode_plain(payload)


def decode_payload(kind: int, body: bytes | memoryview) -> Any:
    """The payload of these bytes. Raises `Malformed`."""
    return _DECODERS[kind](body) if kind in _DECODERS else decode_plain(body)


def _add_header(kind: int, body: bytes) -> bytes:
    if len(body) > FRAME_BYTES_MAX:
        raise ValueError(f"a {FrameKind(kind).name} frame of {len(body)} bytes; the limit is {FRAME_BYTES_MAX}")
    return HEADER.pack(VERSION, kind, len(body), crc32(body, kind)) + body


class FrameDecoder:
    """Bytes as they come, to whole frames.

    1. What is kept for a frame that has not come whole is what came of it, never what its header promises.
    2. After `Malformed` the stream has no meaning any more: its link must be closed.
    """

    __slots__ = ("_buffer", "_needed_bytes", "defer_batches", "kinds", "limit", "single_frame")

    def __init__(
        self, kinds: Iterable[int] = tuple(FrameKind), limit: int = FRAME_BYTES_MAX, single_frame: bool = False
    ) -> None:
        """`kinds` are those that may come and `limit` is in payload bytes; `single`: one frame for each `feed`."""
        self.kinds = frozenset(kinds)
        self.limit = limit
        self.single_frame = single_frame
        self.defer_batches = False  # whether a batch of requests is handed out as bytes
        self._buffer = bytearray()
        self._needed_bytes = HEADER.size

    def finish_handshake(self, kinds: frozenset[int]) -> None:
        """The handshake is done: these kinds may come now, as many and as large as frames may be."""
        self.kinds, self.limit, self.single_frame = kinds, FRAME_BYTES_MAX, False

    def feed(self, received: bytes | memoryview) -> list[tuple[int, Any]]:
        """The frames, (kind, payload), that are whole now. Nothing of `received` is held. Raises `Malformed`."""
        buffered = self._buffer
        if buffered:
            buffered += received
            if len(buffered) < self._needed_bytes:
                return []
            self._buffer = bytearray()
        frames: list[tuple[int, Any]] = []
        view = memoryview(buffered or received)
        start, size, header_size = 0, len(view), HEADER.size
        self._needed_bytes = header_size
        while size - start >= header_size:
            version, kind, length, checksum = HEADER.unpack_from(view, start)
            if version != VERSION or kind not in self.kinds or length > self.limit:
                raise self._header_error(version, kind, length)
            end = start + header_size + length
            if end > size:
                self._needed_bytes = header_size + length
                break
            body = view[start + header_size : end]
            if crc32(body, kind) != checksum:
                raise Malformed(f"a frame of kind {kind} with {length} bytes has a wrong checksum")
            deferred = self.defer_batches and kind == REQUESTS and BATCH_BYTES_MIN <= length <= BATCH_BYTES_MAX
            frames.append((kind, bytes(body) if deferred else decode_payload(kind, body)))
            start = end
            if self.single_frame:
                break
        if start < size:
            self._buffer = bytearray(view[start:])
        return frames

    def _header_error(self, version: int, kind: int, length: int) -> Malformed:
        if version >> 4 != VERSION >> 4:
            return Malformed(f"bytes are not a frame of version {VERSION:#x} (they begin with {version:#x})")
        if version != VERSION:
            return VersionMismatch(
                f"the other side runs another version of Argosy (its frames are {version:#x}, ours {VERSION:#x}): "
                "all nodes and clients of a cluster must run versions that go together"
            )
        if kind not in self.kinds:
            return Malformed(f"a frame of kind {kind} may not come here")
        return Malformed(f"a frame of kind {kind} names {length} bytes; the limit is {self.limit}")
