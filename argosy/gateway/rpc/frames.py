"""The frames of HTTP/2 (RFC 9113, sections 4 and 6), and the limits that the server announces or enforces."""

from struct import Struct
from typing import Final

from argosy.gateway.base.asgi import HEADER_BYTES_MAX

PREFACE: Final = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
STREAMS_MAX: Final = 4_096  # concurrent requests on one connection
FRAME_BYTES_MAX: Final = 1 << 14  # the protocol's default, which is kept in both directions
RECEIVE_WINDOW: Final = 4 << 20
DEFAULT_WINDOW: Final = 65_535
WINDOW_MAX: Final = 0x7FFF_FFFF  # also the mask of a stream id

HEADER: Final = Struct(">IBI")  # the length and the type in one word, the flags, and the stream id
HEADER_BYTES: Final = 9
SETTING: Final = Struct(">HI")

# Frame types
DATA: Final = 0
HEADERS: Final = 1
PRIORITY: Final = 2
RST_STREAM: Final = 3
SETTINGS: Final = 4
PUSH_PROMISE: Final = 5
PING: Final = 6
GOAWAY: Final = 7
WINDOW_UPDATE: Final = 8
CONTINUATION: Final = 9

# Flags
END_STREAM: Final = 1
ACK: Final = 1
END_HEADERS: Final = 4
PADDED: Final = 8
HAS_PRIORITY: Final = 32

# Settings
HEADER_TABLE_SIZE: Final = 1
ENABLE_PUSH: Final = 2
MAX_CONCURRENT_STREAMS: Final = 3
INITIAL_WINDOW_SIZE: Final = 4
MAX_FRAME_SIZE: Final = 5
MAX_HEADER_LIST_SIZE: Final = 6

# Error codes
NO_ERROR: Final = 0
PROTOCOL_ERROR: Final = 1
INTERNAL_ERROR: Final = 2
FLOW_CONTROL_ERROR: Final = 3
STREAM_CLOSED: Final = 5
FRAME_SIZE_ERROR: Final = 6
REFUSED_STREAM: Final = 7
COMPRESSION_ERROR: Final = 9
ENHANCE_YOUR_CALM: Final = 11

_PRIORITY_BYTES: Final = 5
_FIXED_SIZES: Final = {PRIORITY: _PRIORITY_BYTES, RST_STREAM: 4, PING: 8, WINDOW_UPDATE: 4}


class Violation(Exception):
    """The client has broken the protocol or exceeded a limit. The arguments are an error code and a reason."""


def frame(kind: int, flags: int, stream_id: int, payload: bytes) -> bytes:
    """Encode a frame."""
    return HEADER.pack(len(payload) << 8 | kind, flags, stream_id) + payload


def header_frames(stream_id: int, block: bytes, flags: int) -> bytes:
    """Encode a header block, in as many frames as it needs. `flags` are for the first one."""
    encoded, kind = b"", HEADERS
    while len(block) > FRAME_BYTES_MAX:
        encoded += frame(kind, flags, stream_id, block[:FRAME_BYTES_MAX])
        block, kind, flags = block[FRAME_BYTES_MAX:], CONTINUATION, 0
    return encoded + frame(kind, flags | END_HEADERS, stream_id, block)


def server_preface() -> bytes:
    """Return the first frames of the server."""
    settings = SETTING.pack(MAX_CONCURRENT_STREAMS, STREAMS_MAX) + SETTING.pack(INITIAL_WINDOW_SIZE, RECEIVE_WINDOW)
    settings += SETTING.pack(MAX_HEADER_LIST_SIZE, HEADER_BYTES_MAX)
    return frame(SETTINGS, 0, 0, settings) + frame(WINDOW_UPDATE, 0, 0, (RECEIVE_WINDOW - DEFAULT_WINDOW).to_bytes(4))


def content_of(kind: int, flags: int, payload: bytes) -> bytes:
    """Return the payload of a DATA or HEADERS frame without its padding and priority. Raises Violation."""
    start, end = _PRIORITY_BYTES if kind == HEADERS and flags & HAS_PRIORITY else 0, len(payload)
    if flags & PADDED:
        start, end = start + 1, end - (payload[0] if payload else 0)
    if start > end:
        raise Violation(PROTOCOL_ERROR, "a frame is too short for its padding or priority")
    return payload[start:end]


def check_control_frame(kind: int, flags: int, stream_id: int, size: int) -> None:
    """Raise Violation if a frame without content has the wrong size, or a stream id that its type does not allow."""
    if kind == SETTINGS:
        fits = not (size if flags & ACK else size % SETTING.size)
    else:
        fits = size >= 8 if kind == GOAWAY else size == _FIXED_SIZES.get(kind, size)
    if not fits:
        raise Violation(FRAME_SIZE_ERROR, "a frame has the wrong size")
    if kind == PUSH_PROMISE or kind in ((SETTINGS, PING, GOAWAY) if stream_id else (PRIORITY, RST_STREAM)):
        raise Violation(PROTOCOL_ERROR, "a frame is not allowed on its stream")


def decode_settings(payload: bytes) -> dict[int, int]:
    """Return the values in a SETTINGS frame. Raises Violation."""
    settings: dict[int, int] = dict(SETTING.iter_unpack(payload))
    if settings.get(INITIAL_WINDOW_SIZE, 0) > WINDOW_MAX:
        raise Violation(FLOW_CONTROL_ERROR, "the initial window is too large")
    frame_size = settings.get(MAX_FRAME_SIZE, FRAME_BYTES_MAX)
    if settings.get(ENABLE_PUSH, 0) > 1 or not FRAME_BYTES_MAX <= frame_size < 1 << 24:
        raise Violation(PROTOCOL_ERROR, "a setting is out of range")
    return settings
