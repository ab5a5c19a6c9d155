"""The search for a split key, by an incremental scan of a range's rows or by sampling its requests."""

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

LCG_MULTIPLIER, LCG_INCREMENT = 1_664_525, 1_013_904_223  # a linear congruential generator modulo 2**32


class SplitKeyFinder:
    """An incremental scan for a key with about half of the range's bytes on each side.

    Each `step` visits at most `SPLIT_SCAN_ROWS_MAX` rows, and the next one resumes there, even among the rows of one
    key. The resulting key lies strictly inside the range. The finder uses almost no memory before its first step.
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
        """Continue the scan of a range of about `size` bytes. Returns (whether it is done, the split key or None)."""
        if self._split_key is not None:
            return True, self._split_key
        stride, candidates = size // SPLIT_CANDIDATES, self._candidates
        last_prefix, _ = self._cursor
        for visits, (prefix, suffix, row) in enumerate(self._remaining_rows()):
            if prefix != last_prefix and self._bytes >= (candidates[-1][0] if candidates else 0) + stride:
                candidates.append((self._bytes, prefix))
            last_prefix = prefix
            if visits >= SPLIT_SCAN_ROWS_MAX:
                self._cursor = prefix, suffix
                return False, None
            self._bytes += len(prefix) + len(suffix) + len(row)
        return True, self._finish()

    def _remaining_rows(self) -> Iterator[tuple[bytes, bytes, bytes]]:
        """Yield the rows from the position at which the last step stopped."""
        prefix, first_suffix = self._cursor
        for suffix, row in self._view.rows(prefix, first_suffix):
            yield prefix, suffix, row
        yield from self._view.scan(encoded_key_end(prefix), encode_key(self._end))

    def _finish(self) -> bytes | None:
        """Return the candidate closest to the middle. If there is none, the next step restarts the scan."""
        half = self._bytes // 2
        candidates = self._candidates
        self._reset()
        if candidates:
            self._split_key = decode_key(
                min(candidates, key=lambda candidate: (abs(candidate[0] - half), candidate[1]))[1]
            )
        return self._split_key


class KeyedRequest:
    """A mixin for requests on user keys, which are sampled for load splits."""

    __slots__ = ()

    def key_bounds(self) -> tuple[bytes, bytes]:
        """Return the first and the last key of the request."""
        raise NotImplementedError


class LoadSplitKeyFinder:
    """A sampler that finds a key with about half of the range's requests on each side.

    It keeps a uniform reservoir sample of at most `LOAD_SAMPLES_MAX` requests. A request that spans a candidate key
    counts for neither side, because it would need both ranges after the split. The resulting key lies strictly inside
    the range.
    """

    __slots__ = ("_request_count", "_rng_state", "_samples", "_started_at")

    def __init__(self, now: float) -> None:
        self._started_at = now
        self._request_count = 0
        self._rng_state = 0  # a fixed seed, because predicting the sample gains nothing
        self._samples: list[tuple[bytes, bytes]] = []

    def record(self, key_bounds: tuple[bytes, bytes]) -> None:
        """Sample a request, given its first and last key."""
        self._request_count += 1
        if len(self._samples) < LOAD_SAMPLES_MAX:
            self._samples.append(key_bounds)
            return
        self._rng_state = (self._rng_state * LCG_MULTIPLIER + LCG_INCREMENT) % 2**32
        index = self._rng_state * self._request_count >> 32
        if index < LOAD_SAMPLES_MAX:
            self._samples[index] = key_bounds

    def is_done(self, now: float) -> bool:
        """Return whether the sampling period is over."""
        return now - self._started_at >= LOAD_SAMPLING_SECONDS

    def split_key(self, start: bytes, end: bytes) -> bytes | None:
        """Return the split key, or None if there are too few requests or most hit one key or span the range."""
        firsts = sorted([first for first, _ in self._samples])
        lasts = sorted([last for _, last in self._samples])
        keys = [key for key in sorted({*firsts, *lasts}) if start < key < end and is_valid_key(key)]
        shares = [(min(bisect_left(lasts, key), len(firsts) - bisect_left(firsts, key)), key) for key in keys]
        share, key = max(shares, default=(0, b""))
        enough = len(firsts) >= LOAD_SAMPLES_MIN and share * 100 >= len(firsts) * LOAD_SPLIT_MIN_PERCENT
        return key if enough else None
