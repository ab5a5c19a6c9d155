"""The framing of messages on a byte stream.

A frame is a header of version, kind, payload length and CRC-32, followed by the payload. The CRC covers the payload and
is seeded with the kind. The length is checked against a limit before any memory is allocated for the frame. Handshake
payloads are plain CBOR, so that other versions can read why they are refused. All others are MessagePack with the types
in `PAYLOAD_SCHEMAS`.

    stream += encode_frame(FrameKind.REQUESTS, ((request_id, group_id, range_version, body), ...))
    for kind, payload in FrameDecoder(kinds).feed(received): ...
"""

from collections.abc import Callable, Iterable
from struct import Struct
from typing import Annotated, Any, Final
from zlib import crc32

from argosy.node.base.codec import UInt, decode_plain, encode, encode_plain, max_length, typed_decoder
from argosy.node.base.config import FRAME_BYTES_MAX, MESSAGE_BYTES_MAX, OUTBOX_BYTES_MAX
from argosy.node.base.errors import Malformed, VersionMismatch
from argosy.node.protocol.events import RAFT, REQUESTS, FrameKind
from argosy.node.raft.config import ENTRIES_PER_APPEND_MAX
from argosy.node.raft.messages import Entry

# The version of the header and the handshake. It stays as it is, because all else is negotiated in the handshake.
# Releases that could not negotiate have lower numbers with the same upper four bits.
VERSION: Final = 0xAA
HEADER: Final = Struct(">BBII")
FRAGMENT: Final = int(FrameKind.FRAGMENT)
FRAGMENT_BYTES: Final = 256 << 10
RAFT_ROWS_PER_FRAME: Final = 32  # Longer lists of rows are encoded in parts of this size.
# A client's REQUESTS frame of this size stays undecoded until it is admitted. It may hold hundreds of small requests,
# and under heavy overload, decoding them only to reject them would take a third of the node's time.
BATCH_BYTES_MIN: Final = 2 << 10
BATCH_BYTES_MAX: Final = 128 << 10
# The kinds whose payload is a list of independent rows, which may be split across frames.
SPLITTABLE_KINDS: Final = frozenset((FrameKind.REQUESTS, FrameKind.REPLIES, FrameKind.RAFT, FrameKind.SUPPORT))
_Entries = Annotated[tuple[Entry, ...], max_length(ENTRIES_PER_APPEND_MAX)]
PAYLOAD_SCHEMAS: Final = {
    FrameKind.REQUESTS: tuple[tuple[UInt, UInt, UInt, bytes], ...],
    FrameKind.REPLIES: tuple[tuple[UInt, bytes], ...],
    FrameKind.RAFT: tuple[tuple[UInt, UInt, UInt, UInt, UInt, UInt, UInt, UInt, _Entries], ...],
    FrameKind.SUPPORT: tuple[bytes, ...],
    FrameKind.SNAPSHOT: tuple[UInt, UInt, UInt, int, bytes, UInt],
    FrameKind.HEARTBEAT: UInt,
    FrameKind.RETURNED: bytes,
}
_ONE_REQUEST: Final = b"\x91\x94"  # MessagePack's headers of one row of four fields. The request id follows.
_UINT_BYTES: Final = {0xCC: 1, 0xCD: 2, 0xCE: 4, 0xCF: 8}  # The size of an integer of 128 or more, by its marker.
_DECODERS: Final[dict[int, Callable[[bytes | memoryview], Any]]] = {
    kind: typed_decoder(schema) for kind, schema in PAYLOAD_SCHEMAS.items()
}


def encode_frame(kind: int, payload: Any) -> bytes:
    """Encode one frame. Raises `ValueError` if the payload is too large."""
    return _add_header(kind, encode_payload(kind, payload))


def encode_frames(kind: int, payload: Any) -> list[bytes]:
    """Encode a payload as one frame, or as several if its rows do not fit into one. Raises `ValueError`.

    Raft rows beyond OUTBOX_BYTES_MAX are dropped, as they are on a full connection (node/transport/transport.py).
    """
    if kind == RAFT and len(payload) > RAFT_ROWS_PER_FRAME:
        return _encode_raft_rows(payload)
    body = encode_payload(kind, payload)
    if len(body) <= FRAME_BYTES_MAX or kind not in SPLITTABLE_KINDS or len(payload) < 2:
        return [_add_header(kind, body)]
    return _encode_split(kind, payload, len(body))


def _encode_split(kind: int, payload: Any, size: int) -> list[bytes]:
    rows = max(1, len(payload) * FRAME_BYTES_MAX // (2 * size))  # Equally large rows fill half a frame.
    parts = [payload[start : start + rows] for start in range(0, len(payload), rows)]
    return [frame for part in parts for frame in encode_frames(kind, part)]


def _encode_raft_rows(rows: Any) -> list[bytes]:
    """Encode Raft rows up to about OUTBOX_BYTES_MAX, and drop the rest, which Raft sends again.

    When a node returns, a thousand groups may each have a megabyte for it at once.
    """
    frames: list[bytes] = []
    size = 0
    for start in range(0, len(rows), RAFT_ROWS_PER_FRAME):
        if size > OUTBOX_BYTES_MAX:
            break
        chunk_frames = encode_frames(RAFT, rows[start : start + RAFT_ROWS_PER_FRAME])
        size += sum(map(len, chunk_frames))
        frames += chunk_frames
    return frames


def encode_fragment(kind: int, body: memoryview) -> tuple[bytes, memoryview]:
    """Return the next FRAGMENT frame of an encoded payload, and the rest of that payload."""
    rest = body[FRAGMENT_BYTES:]
    return _add_header(FRAGMENT, bytes((0 if rest else kind,)) + body[:FRAGMENT_BYTES]), rest


def encode_payload(kind: int, payload: Any) -> bytes:
    """Encode a payload without a header."""
    return encode(payload) if kind in _DECODERS else encode_plain(payload)


def decode_payload(kind: int, body: bytes | memoryview) -> Any:
    """Decode a payload. Raises `Malformed`."""
    return _DECODERS[kind](body) if kind in _DECODERS else decode_plain(body)


def _add_header(kind: int, body: bytes) -> bytes:
    if len(body) > FRAME_BYTES_MAX:
        raise ValueError(f"{FrameKind(kind).name} frame of {len(body)} bytes exceeds the limit of {FRAME_BYTES_MAX}")
    return HEADER.pack(VERSION, kind, len(body), crc32(body, kind)) + body


class FrameDecoder:
    """An incremental decoder of a byte stream into frames.

    1. An incomplete frame takes only the memory of the bytes received, whatever length its header claims.
    2. After `Malformed` the stream cannot be decoded further, and its connection must be closed.
    """

    __slots__ = (
        "_buffer",
        "_needed_bytes",
        "defer_batches",
        "fragments",
        "kinds",
        "limit",
        "single_frame",
        "skipped",
        "skipping",
    )

    def __init__(
        self, kinds: Iterable[int] = tuple(FrameKind), limit: int = FRAME_BYTES_MAX, single_frame: bool = False
    ) -> None:
        """Accept frames of `kinds` up to `limit` payload bytes. With `single_frame`, `feed` returns at most one."""
        self.kinds = frozenset(kinds)
        self.limit = limit
        self.single_frame = single_frame
        self.defer_batches = False  # Whether a batch of requests is returned as undecoded bytes.
        self.fragments = bytearray()  # The part of a large payload that has arrived.
        self.skipping: int | None = None  # The id of the request whose remaining fragments are discarded.
        self.skipped: list[int] = []  # The ids of such requests that have ended. The caller removes them.
        self._buffer = bytearray()
        self._needed_bytes = HEADER.size

    def buffered_bytes(self) -> int:
        """Return the size of the incomplete frame and the incomplete message."""
        return len(self._buffer) + len(self.fragments)

    def skip_request(self) -> None:
        """Discard the message that is arriving in fragments, if it is one request."""
        head = bytes(self.fragments[:11])
        if len(head) == 11 and head.startswith(_ONE_REQUEST) and (head[2] < 0x80 or head[2] in _UINT_BYTES):
            self.skipping = head[2] if head[2] < 0x80 else int.from_bytes(head[3 : 3 + _UINT_BYTES[head[2]]], "big")
            self.fragments = bytearray()

    def finish_handshake(self, kinds: frozenset[int]) -> None:
        """Accept any number of full-size frames of `kinds` from here on."""
        self.kinds, self.limit, self.single_frame = kinds, FRAME_BYTES_MAX, False

    def feed(self, received: bytes | memoryview) -> list[tuple[int, Any]]:
        """Return the completed frames as (kind, payload). Keeps no reference to `received`. Raises `Malformed`."""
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
                raise Malformed(f"checksum mismatch in a frame of kind {kind} with {length} bytes")
            deferred = self.defer_batches and kind == REQUESTS and BATCH_BYTES_MIN <= length <= BATCH_BYTES_MAX
            if kind == FRAGMENT:
                frames += self._reassemble(body)
            else:
                frames.append((kind, bytes(body) if deferred else decode_payload(kind, body)))
            start = end
            if self.single_frame:
                break
        if start < size:
            self._buffer = bytearray(view[start:])
        return frames

    def _reassemble(self, fragment: memoryview) -> list[tuple[int, Any]]:
        """Add a fragment, and return the frame that it completes, if any."""
        if len(fragment) < 2 or len(self.fragments) + len(fragment) > MESSAGE_BYTES_MAX:
            raise Malformed(f"a fragment is empty, or its message exceeds the limit of {MESSAGE_BYTES_MAX} bytes")
        kind = fragment[0]
        if self.skipping is not None:
            if kind:
                self.skipped.append(self.skipping)
                self.skipping = None
            return []
        self.fragments += fragment[1:]
        if not kind:
            return []
        if kind not in self.kinds or kind not in _DECODERS:
            raise Malformed(f"unexpected fragments of kind {kind}")
        body, self.fragments = self.fragments, bytearray()
        return [(kind, decode_payload(kind, memoryview(body)))]

    def _header_error(self, version: int, kind: int, length: int) -> Malformed:
        if version == ord("E"):  # This begins PostgreSQL's ErrorResponse.
            return Malformed(
                "received bytes are not a frame, and look like PostgreSQL's protocol; "
                "use the port of --listen, not that of --pg-listen"
            )
        if version >> 4 != VERSION >> 4:
            return Malformed(f"received bytes are not a frame of version {VERSION:#x} (they begin with {version:#x})")
        if version != VERSION:
            return VersionMismatch(
                f"the peer runs another version of Argosy (its protocol version is {version:#x}, this one is "
                f"{VERSION:#x}), and the two cannot work together; stop all nodes, upgrade all nodes and clients, and "
                "start them again"
            )
        if kind not in self.kinds:
            return Malformed(f"unexpected frame of kind {kind}")
        return Malformed(f"frame of kind {kind} claims {length} bytes, which exceeds the limit of {self.limit}")
