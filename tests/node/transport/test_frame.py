"""Frames decode from any split of the byte stream, and limits are enforced before anything is buffered."""

import tracemalloc
from typing import Any
from zlib import crc32

import pytest
from hypothesis import given
from hypothesis import strategies as st

from argosy.node.base.codec import encode, encode_plain
from argosy.node.base.config import FRAME_BYTES_MAX
from argosy.node.base.errors import Malformed
from argosy.node.protocol.events import FrameKind
from argosy.node.transport import frame as frame_module
from argosy.node.transport.frame import HEADER, VERSION, FrameDecoder, encode_frame, encode_frames
from tests.node.support.loopback import raft_row

ROWS = raft_row(b"one"), raft_row(b"")
REQUEST_ROWS = ((1, 2, 3, b"body"), (4, 5, 6, b""))


def frame(
    body: bytes = encode((raft_row(b""),)),
    kind: int = FrameKind.RAFT,
    version: int = VERSION,
    length: int | None = None,
    checksum: int = -1,
) -> bytes:
    return (
        HEADER.pack(
            version, kind, len(body) if length is None else length, crc32(body, kind) if checksum < 0 else checksum
        )
        + body
    )


def test_frames_decode_from_any_split_of_the_stream() -> None:
    sent = [
        (FrameKind.RAFT, ROWS),
        (FrameKind.REQUESTS, REQUEST_ROWS),
        (FrameKind.REPLIES, ((7, b"x"),)),
        (FrameKind.REPLIES, ()),
        (FrameKind.SUPPORT, (b"x" * 300,)),
        (FrameKind.HELLO, (1, b"", "é")),
    ]
    stream = b"".join(encode_frame(*each) for each in sent)
    for size in (1, 2, 3, 9, 10, 11, 50, len(stream) - 1, len(stream)):
        decoder = FrameDecoder()
        decoded = [each for at in range(0, len(stream), size) for each in decoder.feed(stream[at : at + size])]
        assert decoded == sent


def test_receive_buffer_can_be_reused_immediately() -> None:
    decoder, buffer = FrameDecoder(), bytearray(encode_frame(FrameKind.RAFT, ROWS) + bytes([VERSION]))
    decoded = decoder.feed(memoryview(buffer))
    buffer[:] = b"\x00" * len(buffer)
    assert decoded == [(FrameKind.RAFT, ROWS)]
    assert decoder.feed(encode_frame(FrameKind.RAFT, ROWS)[1:]) == [(FrameKind.RAFT, ROWS)]


@pytest.mark.parametrize(
    ("bad", "message"),
    [
        (frame(version=0x47), f"not a frame of version {VERSION:#x}"),
        (frame(version=VERSION ^ 1), "another version of Argosy"),
        (frame(kind=0), "unexpected frame of kind 0"),
        (frame(kind=99), "unexpected frame of kind 99"),
        (frame(length=FRAME_BYTES_MAX + 1), "exceeds the limit of 8388608"),
        (frame(length=2**32 - 1), "claims 4294967295 bytes"),
        (frame(checksum=5), "checksum mismatch"),
        (frame(b"", kind=FrameKind.HELLO), "not valid CBOR"),
        (frame(b"\x01\x02", kind=FrameKind.HELLO), "more than one value"),
        (frame(b"\x90\x90"), "the expected format"),
        (frame(encode(((1, 2, 3, "body"),)), FrameKind.REQUESTS), "the expected format"),
        (frame(encode(((1, -2, 3, b""),)), FrameKind.REQUESTS), "the expected format"),
        (frame(encode(((1, b""), (2,))), FrameKind.REPLIES), "the expected format"),
        (frame(encode((1, 2, 3, 0, b"rows")), FrameKind.SNAPSHOT), "the expected format"),
        (frame(encode((1, 2, 3, 0, "rows", 0)), FrameKind.SNAPSHOT), "the expected format"),
    ],
)
def test_invalid_frame_raises_malformed(bad: bytes, message: str) -> None:
    with pytest.raises(Malformed, match=message):
        FrameDecoder().feed(encode_frame(FrameKind.RAFT, ROWS) + bad)


def test_unexpected_frame_kind_is_rejected() -> None:
    with pytest.raises(Malformed, match="kind 6"):
        FrameDecoder((FrameKind.HELLO,)).feed(frame())


def test_every_flipped_bit_is_detected() -> None:
    good = encode_frame(FrameKind.RAFT, ROWS)
    for bit in range(len(good) * 8):
        bad = bytearray(good)
        bad[bit // 8] ^= 1 << bit % 8
        try:
            decoded = FrameDecoder().feed(bytes(bad))
        except Malformed:
            continue
        assert decoded == [], "a larger length may only make the decoder wait"


def test_four_gigabyte_frame_is_rejected_at_its_header() -> None:
    with pytest.raises(Malformed):
        FrameDecoder().feed(HEADER.pack(VERSION, FrameKind.RAFT, 2**32 - 1, 0))


def test_no_memory_is_allocated_for_the_claimed_length() -> None:
    decoder = FrameDecoder()
    tracemalloc.start()
    assert decoder.feed(HEADER.pack(VERSION, FrameKind.RAFT, FRAME_BYTES_MAX, 0) + b"\x01" * 100) == []
    peak = tracemalloc.get_traced_memory()[1]
    tracemalloc.stop()
    assert peak < 4096


def test_single_frame_mode_lasts_until_the_handshake_ends() -> None:
    decoder = FrameDecoder((FrameKind.HELLO,), limit=100, single_frame=True)
    hello, raft = encode_frame(FrameKind.HELLO, 1), encode_frame(FrameKind.RAFT, (raft_row(b"x" * 500),))
    assert decoder.feed(hello + raft + raft[:20]) == [(FrameKind.HELLO, 1)]
    decoder.finish_handshake(frozenset((FrameKind.RAFT,)))
    assert decoder.feed(b"") == [(FrameKind.RAFT, (raft_row(b"x" * 500),))]
    assert decoder.feed(raft[20:]) == [(FrameKind.RAFT, (raft_row(b"x" * 500),))]


def test_custom_size_limit_is_enforced() -> None:
    with pytest.raises(Malformed, match="exceeds the limit of 3"):
        FrameDecoder(limit=3).feed(encode_frame(FrameKind.RAFT, (raft_row(b"four"),)))


def test_raft_rows_beyond_the_outbox_limit_are_not_encoded(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(frame_module, "OUTBOX_BYTES_MAX", 100_000)
    rows = tuple(raft_row(bytes((number % 100,)) * 1000) for number in range(1000))
    sent = [
        row for each in encode_frames(FrameKind.RAFT, rows) for _, part in FrameDecoder().feed(each) for row in part
    ]
    assert tuple(sent) == rows[:128], "encoding must stop after the frame that reaches the limit"
    small = tuple(raft_row(bytes((number % 100,))) for number in range(1000))
    sent_small = [
        row for each in encode_frames(FrameKind.RAFT, small) for _, part in FrameDecoder().feed(each) for row in part
    ]
    assert tuple(sent_small) == small


def test_oversized_rows_are_split_into_frames_in_order(monkeypatch: pytest.MonkeyPatch) -> None:
    rows = tuple((request_id, b"x" * (1 << 20)) for request_id in range(20))
    encoded: list[int] = []
    monkeypatch.setattr(frame_module, "encode", lambda part: encoded.append(len(part)) or encode(part))
    decoder = FrameDecoder()
    frames = encode_frames(FrameKind.REPLIES, rows)
    assert len(frames) > 2
    assert sum(encoded) == 2 * len(rows), "each row must be encoded once to measure it and once in its frame"
    assert tuple(row for each in frames for _, part in decoder.feed(each) for row in part) == rows


@pytest.mark.parametrize(
    ("kind", "payload"),
    [
        (FrameKind.SNAPSHOT, (1, 2, 3, 0, b"x" * FRAME_BYTES_MAX, 9)),
        (FrameKind.REPLIES, ((1, b"x" * FRAME_BYTES_MAX),)),
    ],
)
def test_oversized_payload_that_cannot_be_split_is_rejected(kind: FrameKind, payload: Any) -> None:
    with pytest.raises(ValueError, match=f"^{kind.name} frame of"):
        encode_frames(kind, payload)


@given(st.lists(st.binary(max_size=40) | st.sampled_from([frame(), frame(b"\x80"), encode_plain(ROWS)])))
def test_arbitrary_bytes_decode_or_raise_malformed(parts: list[bytes]) -> None:
    decoder = FrameDecoder()
    try:
        for part in parts:
            decoder.feed(part)
    except Malformed:
        return
    assert len(decoder._buffer) <= sum(map(len, parts))


@given(st.binary(max_size=60), st.sampled_from([each for each in FrameKind if each is not FrameKind.FRAGMENT]))
def test_arbitrary_body_with_valid_header_decodes_or_raises_malformed(body: bytes, kind: FrameKind) -> None:
    try:
        ((decoded, _),) = FrameDecoder().feed(frame(body, kind))
    except Malformed:
        return
    assert decoded == kind


@given(st.binary(max_size=60))
def test_arbitrary_fragment_gives_at_most_one_message_or_raises_malformed(body: bytes) -> None:
    try:
        frames = FrameDecoder().feed(frame(body, FrameKind.FRAGMENT))
    except Malformed:
        return
    assert [kind for kind, _ in frames] == ([body[0]] if body[0] else [])
