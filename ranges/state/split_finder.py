"""Where to split a range: a walk over its rows in steps of bounded work, or a sample of what it is asked for.

Owns the two samplers and the middle that each finds. Does not own when to split (ranges/placement/scheduler/policy.py).
Read next: ranges/state/state_machine.py.
"""

from bisect import bisect_left
from collections.abc import Iterator

from argosy.node.protocol.state_machine import StateView
from argosy.ranges.base.config import (
    LOAD_SAMPLES_MAX,
    LOAD_SAMPLES_MIN,
    LOAD_SAMPLING_SECONDS,
    LOAD_SPLIT_MIN_PERCENT,
    SPLIT_CANDIDATES,
    SPLIT_SCAN_ROWS_MAX,
)
from argosy.ranges.base.keys import decode_key, encode_key, encoded_key_end, is_valid_key

LCG_MULTIPLIER, LCG_INCREMENT = 1_664_525, 1_013_904_223  # of a linear congruential generator modulo 2**32


class SplitKeyFinder:
    """Finds a key that has about half of the bytes on each side.

    1. One call of `step` takes in no more than `SAMPLE_VISITS_MAX` rows; the next goes on there, be it inside of a key.
    2. The key that it returns lies strictly inside the range.
    3. It holds next to nothing before its first step: most ranges never take one.
    """

    __slots__ = ("_bytes", "_candidates", "_cursor", "_end", "_split_key", "_start", "_view")

    def __init__(self, view: StateView, start: bytes, end: bytes) -> None:
        self._view = view
        self._start = start
        self._end = end
        self._reset()

    def _reset(self) -> None:
        self._cursor = (encode_key(self._start), b"")
        self._bytes = 0
        self._candidates: list[tuple[int, bytes]] = []
        self._split_key: bytes | None = None

    def step(self, size: int) -> tuple[bool, bytes | None]:
        """Walk on, in a range of about `size` bytes: (the walk has come to the end, a key if there is a useful one)."""
        if self._split_key is not None:
            return True, self._split_key
        stride, candidates = size // SPLIT_CANDIDATES, self._candidates
        seen, _ = self._cursor
        for visits, (each, suffix, row) in enumerate(self._remaining_rows()):
            if each != seen and self._bytes >= (candidates[-1][0] if candidates else 0) + stride:
                candidates.append((self._bytes, each))
            seen = each
            if visits >= SPLIT_SCAN_ROWS_MAX:
                self._cursor = each, suffix
                return False, None
            self._bytes += len(each) + len(suffix) + len(row)
        return True, self._finish()

    def _remaining_rows(self) -> Iterator[tuple[bytes, bytes, bytes]]:
        """The rows from where the last step stopped."""
        at, first = self._cursor
        for suffix, row in self._view.rows(at, first):
            yield at, suffix, row
        yield from self._view.scan(encoded_key_end(at), encode_key(self._end))

    def _finish(self) -> bytes | None:
        """The mark nearest to the middle; a walk that found none begins again."""
        half = self._bytes // 2
        candidates = self._candidates
        self._reset()
        if candidates:
            self._split_key = decode_key(
                min(candidates, key=lambda candidate: (abs(candidate[0] - half), candidate[1]))[1]
            )
        return self._split_key


class KeyedRequest:
    """A message that asks for user keys: it counts where a range is watched to find the middle of its load."""

    __slots__ = ()

    def key_bounds(self) -> tuple[bytes, bytes]:
        """The first and the last key."""
        raise NotImplementedError


class LoadSplitKeyFinder:
    """Finds a key that has about half of the requests on each side.

    1. It holds `LOAD_SAMPLES` requests at most, drawn alike from all that came since it began (a reservoir).
    2. The key that it returns lies strictly inside the range.
    3. A request that reaches over the key counts for neither side: it would have to ask both.
    """

    __slots__ = ("_request_count", "_rng_state", "_samples", "_started_at")

    def __init__(self, now: float) -> None:
        self._started_at = now
        self._request_count = 0
        self._rng_state = 0  # the same for all: nobody gains by foreseeing it
        self._samples: list[tuple[bytes, bytes]] = []

    def record(self, key_bounds: tuple[bytes, bytes]) -> None:
        """A request, from its first key to its last."""
        self._request_count += 1
        if len(self._samples) < LOAD_SAMPLES_MAX:
            self._samples.append(key_bounds)
            return
        self._rng_state = (self._rng_state * LCG_MULTIPLIER + LCG_INCREMENT) % 2**32
        index = self._rng_state * self._request_count >> 32
        if index < LOAD_SAMPLES_MAX:
            self._samples[index] = key_bounds

    def is_done(self, now: float) -> bool:
        """It has watched for long enough."""
        return now - self._started_at >= LOAD_SAMPLING_SECONDS

    def split_key(self, start: bytes, end: bytes) -> bytes | None:
        """The key, or None: too few requests, or most of them for one key or all over the range."""
        firsts = sorted([first for first, _ in self._samples])
        lasts = sorted([last for _, last in self._samples])
        keys = [key for key in sorted({*firsts, *lasts}) if start < key < end and is_valid_key(key)]
        shares = [(min(bisect_left(lasts, key), len(firsts) - bisect_left(firsts, key)), key) for key in keys]
        share, key = max(shares, default=(0, b""))
        enough = len(firsts) >= LOAD_SAMPLES_MIN and share * 100 >= len(firsts) * LOAD_SPLIT_MIN_PERCENT
        return key if enough else None
