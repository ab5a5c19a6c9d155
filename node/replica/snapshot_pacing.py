"""The division of a snapshot into bursts that delay a connection's other messages only briefly.

Each burst is sent between two requests. The difference of their round trips is the delay that the burst has caused.
Jitter well above the allowed delay looks like a queue, and slows a snapshot to BURST_BYTES_MIN per round trip.
"""

from collections.abc import Sequence
from math import inf
from typing import Final, NamedTuple

from argosy.node.base.config import SNAPSHOT_CHUNK_BYTES, SNAPSHOT_CHUNKS_IN_FLIGHT

BURST_BYTES_MIN: Final = 16 << 10
FIRST_BURST_BYTES: Final = 64 << 10
BURST_BYTES_MAX: Final = SNAPSHOT_CHUNKS_IN_FLIGHT * SNAPSHOT_CHUNK_BYTES
# A burst may occupy a link for half of its round trip, within these bounds.
DELAY_SECONDS_MIN: Final = 0.025
DELAY_SECONDS_MAX: Final = 0.075
CAUTIOUS_GROWTH: Final = 1.2  # Bursts double until one has taken too long.
CHUNK_NUMBERS: Final = 1 << 32


class PiecePosition(NamedTuple):
    """The place of some bytes in a snapshot. The encoded position of a whole chunk is its number."""

    chunk: int
    offset: int
    has_more: bool  # The chunk continues in another piece.

    def encode(self) -> int:
        """Return the position of a snapshot frame."""
        return self.chunk + CHUNK_NUMBERS * (2 * self.offset + self.has_more)


def decode_position(position: int) -> PiecePosition:
    """Reverse `PiecePosition.encode`."""
    rest, chunk = divmod(position, CHUNK_NUMBERS)
    return PiecePosition(chunk, offset=rest // 2, has_more=rest % 2 == 1)


class Bursts:
    """The unsent part of a snapshot.

    Each chunk is read just before it is sent, because together they may exceed the available memory.
    `usual_round_trip` predates the snapshot, whose own requests may all wait behind a snapshot in the other direction.
    """

    def __init__(self, chunks: Sequence[bytes], usual_round_trip: float = inf) -> None:
        self._chunks = chunks
        self._number = 0
        self._offset = 0
        self._chunk = b""
        self._limit = FIRST_BURST_BYTES
        self._growth = 2.0
        self._least_round_trip = usual_round_trip

    @property
    def is_finished(self) -> bool:
        """Whether all chunks have been taken."""
        return self._number == len(self._chunks)

    def take(self, rate: int) -> list[tuple[int, bytes]]:
        """Return the encoded position and the bytes of each piece of the next burst. `rate` is 0 without a limit."""
        pieces: list[tuple[int, bytes]] = []
        room = min(self._limit, int(rate * DELAY_SECONDS_MAX)) if rate else self._limit
        while room > 0 and len(pieces) < SNAPSHOT_CHUNKS_IN_FLIGHT and not self.is_finished:
            if not self._offset:
                self._chunk = self._chunks[self._number]
            piece = self._chunk[self._offset : self._offset + room]
            has_more = self._offset + len(piece) < len(self._chunk)
            pieces.append((PiecePosition(self._number, self._offset, has_more).encode(), piece))
            room -= len(piece)
            if has_more:
                self._offset += len(piece)
            else:
                self._number += 1
                self._offset = 0
                self._chunk = b""
        return pieces

    def adapt(self, round_trip: float, delay: float) -> None:
        """Size the next burst. The last one has delayed a request by `delay` seconds beyond the `round_trip`."""
        self._least_round_trip = min(self._least_round_trip, round_trip)
        allowed = min(max(DELAY_SECONDS_MIN, self._least_round_trip / 2), DELAY_SECONDS_MAX)
        factor = max(0.5, allowed / max(delay, allowed / self._growth))
        if delay > allowed:
            self._growth = CAUTIOUS_GROWTH
        if round_trip > self._least_round_trip + allowed:  # A queue on the way back brings both replies together.
            factor = min(factor, 1.0)
        self._limit = min(max(BURST_BYTES_MIN, int(self._limit * factor)), BURST_BYTES_MAX)
