"""Frames: whole ones come out however the bytes are cut; limits hold before anything is kept."""

import tracemalloc
from typing import Any
from zlib import crc32

import pytest
from hypothesis import given
from hypothesis import strategies as some

from argosy.node.base.codec import encode, encode_plain
from argosy.node.base.config import FRAME_BYTES_MAX
from argosy.node.base.errors import Malformed
from argosy.node.protocol.events import FrameKind
from argosy.node.transport import frame as frames_module
from argosy.node.transport.frame import HEADER, VERSION, FrameDecoder, encode_frame, encode_frames
from tests.node.support.loopback import raft_row

ROWS = raft_row(b"one"), raft_row(b"")
ASKED = ((1, 2, 3, b"body"), (4, 5, 6, b""))


def frame(
    body: bytes = encode((raft_row(b""),)),
    kind: int = FrameKind.RAFT,
    version: int = VERSION,
    length: int | None = None,
    sum_: int = -1,
) -> bytes:
    return (
        HEADER.pack(version, kind, len(body) if length is None else length, crc32(body, kind) if sum_ < 0 else sum_)
        + body
    )


def test_frames_come_out_however_they_are_cut() -> None:
    sent = [
        (FrameKind.RAFT, ROWS),
        (FrameKind.REQUESTS, ASKED),
        (FrameKind.REPLIES, ((7, b"x"),)),
        (FrameKind.REPLIES, ()),
        (FrameKind.SUPPORT, (b"x" * 300,)),
        (FrameKind.HELLO, (1, b"", "é")),
    ]
    stream = b"".join(encode_frame(*each) for each in sent)
    for size in (1, 2, 3, 9, 10, 11, 50, len(stream) - 1, len(stream)):
        decoder = FrameDecoder()
        got = [each for at in range(0, len(stream), size) for each in decoder.feed(stream[at : at + size])]
        assert got == sent


def test_received_bytes_may_be_used_again_at_once() -> None:
    decoder, buffer = FrameDecoder(), bytearray(encode_frame(FrameKind.RAFT, ROWS) + bytes([VERSION]))
    got = decoder.feed(memoryview(buffer))
    buffer[:] = b"\x00" * len(buffer)
    assert got == [(FrameKind.RAFT, ROWS)]
    assert decoder.feed(encode_frame(FrameKind.RAFT, ROWS)[1:]) == [(FrameKind.RAFT, ROWS)]


@pytest.mark.parametrize(
    ("bad", "why"),
    [
        (frame(version=0x47), f"not a frame of version {VERSION:#x}"),
        (frame(version=VERSION ^ 1), "another version of Argosy"),
        (frame(kind=0), "kind 0 may not come here"),
        (frame(kind=99), "kind 99 may not come here"),
        (frame(length=FRAME_BYTES_MAX + 1), "the limit is 8388608"),
        (frame(length=2**32 - 1), "names 4294967295 bytes"),
        (frame(sum_=5), "wrong checksum"),
        (frame(b"", kind=FrameKind.HELLO), "not valid CBOR"),
        (frame(b"\x01\x02", kind=FrameKind.HELLO), "more than one value"),
        (frame(b"\x90\x90"), "the promised form"),
        (frame(encode(((1, 2, 3, "body"),)), FrameKind.REQUESTS), "the promised form"),
        (frame(encode(((1, -2, 3, b""),)), FrameKind.REQUESTS), "the promised form"),
        (frame(encode(((1, b""), (2,))), FrameKind.REPLIES), "the promised form"),
        (frame(encode((1, 2, 3, 0, b"rows")), FrameKind.SNAPSHOT), "the promised form"),
        (frame(encode((1, 2, 3, 0, "rows", 0)), FrameKind.SNAPSHOT), "the promised form"),
    ],
)
def test_a_bad_frame_is_malformed(bad: bytes, why: str) -> None:
    with pytest.raises(Malformed, match=why):
        FrameDecoder().feed(encode_frame(FrameKind.RAFT, ROWS) + bad)


def test_only_expected_kinds_come() -> None:
    with pytest.raises(Malformed, match="kind 6"):
        FrameDecoder((FrameKind.HELLO,)).feed(frame())


def test_every_flipped_bit_is_noticed() -> None:
    good = encode_frame(FrameKind.RAFT, ROWS)
    for bit in range(len(good) * 8):
        bad = bytearray(good)
        bad[bit // 8] ^= 1 << bit % 8
        try:
            got = FrameDecoder().feed(bytes(bad))
        except Malformed:
            continue
        assert got == [], "a longer length only waits"


def test_four_gigabytes_are_refused_at_the_header() -> None:
    with pytest.raises(Malformed):
        FrameDecoder().feed(HEADER.pack(VERSION, FrameKind.RAFT, 2**32 - 1, 0))


def test_nothing_is_kept_for_what_a_header_promises() -> None:
    decoder = FrameDecoder()
    tracemalloc.start()
    assert decoder.feed(HEADER.pack(VERSION, FrameKind.RAFT, FRAME_BYTES_MAX, 0) + b"\x01" * 100) == []
    peak = tracemalloc.get_traced_memory()[1]
    tracemalloc.stop()
    assert peak < 4096


def test_single_gives_one_frame_a_time_and_stand_ends_it() -> None:
    decoder = FrameDecoder((FrameKind.HELLO,), limit=100, single_frame=True)
    hello, raft = encode_frame(FrameKind.HELLO, 1), encode_frame(FrameKind.RAFT, (raft_row(b"x" * 500),))
    assert decoder.feed(hello + raft + raft[:20]) == [(FrameKind.HELLO, 1)]
    decoder.finish_handshake(frozenset((FrameKind.RAFT,)))
    assert decoder.feed(b"") == [(FrameKind.RAFT, (raft_row(b"x" * 500),))]
    assert decoder.feed(raft[20:]) == [(FrameKind.RAFT, (raft_row(b"x" * 500),))]


def test_a_limit_of_its_own() -> None:
    with pytest.raises(Malformed, match="the limit is 3"):
        FrameDecoder(limit=3).feed(encode_frame(FrameKind.RAFT, (raft_row(b"four"),)))


def test_of_rafts_rows_no_more_is_encoded_than_a_link_holds(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(frames_module, "OUTBOX_BYTES_MAX", 100_000, raising=False)
    rows = tuple(raft_row(bytes((place % 100,)) * 1000) for place in range(1000))
    sent = [
        row for each in encode_frames(FrameKind.RAFT, rows) for _, part in FrameDecoder().feed(each) for row in part
    ]
    assert tuple(sent) == rows[:128], "whole parts, up to the one that fills it"
    small = tuple(raft_row(bytes((place % 100,))) for place in range(1000))
    found = [
        row for each in encode_frames(FrameKind.RAFT, small) for _, part in FrameDecoder().feed(each) for row in part
    ]
    assert tuple(found) == small


def test_rows_too_large_for_one_frame_are_parted_in_order(monkeypatch: pytest.MonkeyPatch) -> None:
    rows = tuple((copy, b"x" * (1 << 20)) for copy in range(20))
    encoded: list[int] = []
    monkeypatch.setattr(frames_module, "encode", lambda part: encoded.append(len(part)) or encode(part))
    decoder = FrameDecoder()
    frames = encode_frames(FrameKind.REPLIES, rows)
    assert len(frames) > 2
    assert sum(encoded) == 2 * len(rows), "each row is encoded once to see the size, and once in its frame"
    assert tuple(row for each in frames for _, part in decoder.feed(each) for row in part) == rows


@pytest.mark.parametrize(
    ("kind", "payload"),
    [
        (FrameKind.SNAPSHOT, (1, 2, 3, 0, b"x" * FRAME_BYTES_MAX, 9)),
        (FrameKind.REPLIES, ((1, b"x" * FRAME_BYTES_MAX),)),
    ],
)
def test_what_cannot_be_parted_is_refused(kind: FrameKind, payload: Any) -> None:
    with pytest.raises(ValueError, match=f"a {kind.name} frame of"):
        encode_frames(kind, payload)


@given(some.lists(some.binary(max_size=40) | some.sampled_from([frame(), frame(b"\x80"), encode_plain(ROWS)])))
def test_any_bytes_are_frames_or_malformed(parts: list[bytes]) -> None:
    decoder = FrameDecoder()
    try:
        for part in parts:
            decoder.feed(part)
    except Malformed:
        return
    assert len(decoder._buffer) <= sum(map(len, parts))


@given(some.binary(max_size=60), some.sampled_from(list(FrameKind)))
def test_a_right_frame_around_any_bytes_is_a_frame_or_malformed(body: bytes, kind: FrameKind) -> None:
    try:
        ((got, _),) = FrameDecoder().feed(frame(body, kind))
    except Malformed:
        return
    assert got == kind
