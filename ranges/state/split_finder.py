"""The search for a split key, by an incremental scan of a range's rows or by sampling its requests.

Every client learns a range's bounds, so a split key is only as long as it must be to separate two keys.
"""

from bisect import bisect_left
from collections import Counter
from collections.abc import Iterator
from itertools import chain, islice
from typing import NamedTuple

from argosy.node.base.spans import shortest_separator
from argosy.node.protocol.state_machine import StateView, whole_size
from argosy.ranges.base.config import (
    LOAD_SAMPLES_MAX,
    LOAD_SAMPLES_MIN,
    LOAD_SAMPLING_SECONDS,
    LOAD_SAMPLING_SECONDS_MAX,
    LOAD_SPLIT_MIN_PERCENT,
    SPLIT_CANDIDATES,
    SPLIT_SCAN_ROWS_MAX,
)
from argosy.ranges.base.keys import (
    KEY_TERMINATOR,
    bucket_start,
    decode_key,
    encode_key,
    encoded_key_end,
    is_valid_key,
    key_weight,
)
from argosy.ranges.base.messages import HOT_KEY, SEQUENTIAL_KEYS

LCG_MULTIPLIER, LCG_INCREMENT = 1_664_525, 1_013_904_223  # a linear congruential generator modulo 2**32
DIGEST_SPLIT_BYTES_MIN = 4 << 20  # A smaller range has too few digests, and is scanned row by row.
DIGEST_ERROR_MAX = 0.25  # the share of a range's size by which its digests may differ, since they lack the memtables
SPLIT_SEGMENTS_MAX = 1_024  # digests that one step reads
BYTES_PER_VISIT = 512
SIDE_SAMPLES_MIN = 32  # one side of a split key is divided further only if it has this many samples


def rows_from(view: StateView, prefix: bytes, first_suffix: bytes, last: bytes) -> Iterator[tuple[bytes, bytes, bytes]]:
    """Return the cut rows from a position, which may lie among those of one key, up to the prefix `last`."""
    rest_of_key = ((prefix, suffix, row) for suffix, row in view.rows(prefix, first_suffix, cut=True))
    return chain(rest_of_key, view.scan(encoded_key_end(prefix), last, cut=True))


class SplitKeyFinder:
    """An incremental scan for a key with about half of the range's bytes on each side.

    It adds up the sizes in the store's digests, or else scans the rows. Each `step` is bounded in rows and in bytes,
    and the next one resumes there, even among the rows of one key. The resulting key lies strictly inside the range.
    The finder uses almost no memory before its first step.
    """

    __slots__ = ("_bytes", "_candidates", "_cursor", "_digest_position", "_end", "_split_key", "_start", "_view")

    def __init__(self, view: StateView, start: bytes, end: bytes) -> None:
        self._view = view
        self._start = start
        self._end = end
        self._reset()

    def _reset(self) -> None:
        self._cursor = (encode_key(self._start), b"")
        self._digest_position: bytes | None = self._cursor[0]  # None while the rows are scanned
        self._bytes = 0
        self._candidates: list[tuple[int, bytes]] = []
        self._split_key: bytes | None = None

    @property
    def position(self) -> bytes:
        """The key at which the next step begins."""
        return decode_key(self._cursor[0])

    def step(self, size: int) -> tuple[bool, bytes | None]:
        """Continue the scan of a range of about `size` bytes. Returns (whether it is done, the split key or None)."""
        if self._split_key is not None:
            return True, self._split_key
        if self._digest_position is not None and (self._bytes or size >= DIGEST_SPLIT_BYTES_MIN):
            return self._sum_digests(self._digest_position, size)
        self._digest_position = None
        stride, candidates = size // SPLIT_CANDIDATES, self._candidates
        last_prefix, visits = self._cursor[0], 0
        for prefix, suffix, row in rows_from(self._view, *self._cursor, encode_key(self._end)):
            if prefix != last_prefix and self._bytes >= (candidates[-1][0] if candidates else 0) + stride:
                candidates.append((self._bytes, prefix))
            last_prefix = prefix
            if visits >= SPLIT_SCAN_ROWS_MAX:
                self._cursor = prefix, suffix
                return False, None
            visits += key_weight(prefix) + len(row) // BYTES_PER_VISIT
            self._bytes += len(prefix) + len(suffix) + whole_size(self._view, prefix, suffix, row)
        return True, self._finish()

    def _sum_digests(self, position: bytes, size: int) -> tuple[bool, bytes | None]:
        """Take a step through the digests. The rows are scanned after all if their total is far from `size`."""
        stride, candidates = size // SPLIT_CANDIDATES, self._candidates
        segments = self._view.segment_sizes(position, encode_key(self._end), SPLIT_SEGMENTS_MAX)
        for start, segment_bytes in segments:
            if self._bytes >= (candidates[-1][0] if candidates else 0) + stride:
                candidates.append((self._bytes, start))
            self._bytes += segment_bytes
        if len(segments) == SPLIT_SEGMENTS_MAX:
            self._digest_position = segments[-1][0] + b"\x00"
            return False, None
        if candidates and abs(self._bytes - size) <= DIGEST_ERROR_MAX * size:
            self._candidates = self._keys_around(self._middle_candidate())
            return True, self._finish()
        self._reset()
        self._digest_position = None
        return False, None

    def _keys_around(self, position: bytes) -> list[tuple[int, bytes]]:
        """Return the keys on both sides of a segment's start, which may lie in a long history, as candidates."""
        first, last = encode_key(self._start), encode_key(self._end)
        key, terminator, _ = position.partition(KEY_TERMINATOR)
        if terminator:  # The bounds of a scan must lie between keys.
            position = encoded_key_end(key + terminator)
        lower = list(islice(self._view.first_rows(first, position, reverse=True, cut=True), 2))
        if not lower:
            return []
        rows = list(islice(self._view.first_rows(encoded_key_end(lower[0][0]), last, cut=True), 1))
        if len(lower) > 1:  # The range's first key divides nothing.
            rows.append(lower[0])
        candidates = []
        for prefix, suffix, _ in rows:
            if offsets := [offset for offset, start in self._candidates if start <= prefix + suffix]:
                candidates.append((offsets[-1], prefix))
        return candidates

    def _middle_candidate(self) -> bytes:
        half = self._bytes // 2
        return min(self._candidates, key=lambda candidate: (abs(candidate[0] - half), candidate[1]))[1]

    def _finish(self) -> bytes | None:
        """Return a key just below the middle candidate. If there is none, the next step restarts the scan."""
        split_key = None
        if self._candidates:
            prefix = self._middle_candidate()
            below = next(self._view.first_rows(encode_key(self._start), prefix, reverse=True, cut=True), None)
            split_key = shortest_separator(self._start if below is None else decode_key(below[0]), decode_key(prefix))
        self._reset()
        self._split_key = split_key
        return split_key


class KeyedRequest:
    """A mixin for requests on user keys, which are sampled for load splits."""

    __slots__ = ()

    def key_bounds(self) -> tuple[bytes, bytes]:
        """Return the first and the last key of the request."""
        raise NotImplementedError


class LoadDivision(NamedTuple):
    """The result of a sampling: ascending split keys, or else the pattern and key of a hot spot if there is one."""

    keys: tuple[bytes, ...] = ()
    pattern: str = ""
    hot_key: bytes = b""


_Sample = tuple[int, bytes, bytes]  # the position of a request in the order of arrival, its first key and its last key


class LoadSplitKeyFinder:
    """A sampler that finds keys which divide the range's requests evenly.

    It keeps a uniform reservoir sample of at most `LOAD_SAMPLES_MAX` requests. A request that spans a candidate key
    counts for neither side, because it would need both ranges after the split. The resulting keys lie strictly inside
    the range.
    """

    __slots__ = ("_request_count", "_rng_state", "_samples", "_started_at")

    def __init__(self, now: float) -> None:
        self._started_at = now
        self._request_count = 0
        self._rng_state = 0  # a fixed seed, because predicting the sample gains nothing
        self._samples: list[_Sample] = []

    def record(self, key_bounds: tuple[bytes, bytes]) -> None:
        """Sample a request, given its first and last key."""
        self._request_count += 1
        if len(self._samples) < LOAD_SAMPLES_MAX:
            self._samples.append((self._request_count, *key_bounds))
            return
        self._rng_state = (self._rng_state * LCG_MULTIPLIER + LCG_INCREMENT) % 2**32
        index = self._rng_state * self._request_count >> 32
        if index < LOAD_SAMPLES_MAX:
            self._samples[index] = (self._request_count, *key_bounds)

    def is_done(self, now: float) -> bool:
        """Return whether the sampling period is over. It is extended while there are too few samples."""
        has_enough = len(self._samples) >= LOAD_SAMPLES_MIN
        return now - self._started_at >= (LOAD_SAMPLING_SECONDS if has_enough else LOAD_SAMPLING_SECONDS_MAX)

    def divide(self, start: bytes, end: bytes, parts: int = 2) -> LoadDivision:
        """Return the keys that divide the requests into at most `parts` parts.

        There are none if there are too few requests, or if most of them hit one key, span the range or are sequential.
        """
        if len(self._samples) < LOAD_SAMPLES_MIN:
            return LoadDivision()
        samples = sorted(self._samples)
        division = _divide_between_buckets(samples, start, end, parts)
        division = division if division.keys else _divide(samples, start, end, parts)
        ends = sorted({start, *division.keys, *(key for _, *bounds in samples for key in bounds)})
        keys = [
            key if bucket_start(key) == key else shortest_separator(ends[bisect_left(ends, key) - 1], key)
            for key in division.keys
        ]
        return division._replace(keys=tuple(keys))


def _divide_between_buckets(samples: list[_Sample], start: bytes, end: bytes, parts: int) -> LoadDivision:
    """Divide the samples without cutting a bucket of a hash-sharded index, if any of them is in one.

    New keys would soon leave any other split key behind. Both ends of such a request count, because an insert that
    writes a row and an entry would otherwise span every candidate.
    """
    moved: list[_Sample] = []
    for position, first, last in samples:
        if bucket_start(first) or bucket_start(last):
            ends = dict.fromkeys([bucket_start(first) or first, bucket_start(last) or last])
            moved += [(position, key, key) for key in ends]
        else:
            moved.append((position, first, last))
    return LoadDivision() if moved == samples else _divide(moved, start, end, parts)


def _divide(samples: list[_Sample], start: bytes, end: bytes, parts: int) -> LoadDivision:
    """Bisect the samples, which are in order of arrival, and then divide each side into its share of the parts."""
    left_parts = parts // 2
    key = _best_key(samples, start, end, left_parts / parts)
    if key is None:
        hot_key, count = Counter([first for _, first, last in samples if first == last] or [b""]).most_common(1)[0]
        return LoadDivision((), HOT_KEY, hot_key) if 2 * count >= len(samples) else LoadDivision()
    if _is_passed(samples, key):
        return LoadDivision((), SEQUENTIAL_KEYS, _median_key(samples[-SIDE_SAMPLES_MIN:]))
    keys = [key]
    for side, bounds, side_parts in (
        ([each for each in samples if each[2] < key], (start, key), left_parts),
        ([each for each in samples if each[1] >= key], (key, end), parts - left_parts),
    ):
        if side_parts > 1 and len(side) >= SIDE_SAMPLES_MIN:
            keys += _divide(side, *bounds, side_parts).keys
    return LoadDivision(tuple(sorted(keys)))


def _best_key(samples: list[_Sample], start: bytes, end: bytes, left_fraction: float) -> bytes | None:
    """Return the key with about this fraction of the requests below it, or None if each leaves one side too few."""
    firsts, lasts = sorted([first for _, first, _ in samples]), sorted([last for _, _, last in samples])
    keys = [key for key in {*firsts, *lasts} if start < key < end and is_valid_key(key)]
    # The score is the number of requests on the weaker side, scaled as if both sides were meant to get one half.
    left_scale, right_scale = 0.5 / left_fraction, 0.5 / (1 - left_fraction)
    scores = [
        (min(bisect_left(lasts, key) * left_scale, (len(firsts) - bisect_left(firsts, key)) * right_scale), key)
        for key in keys
    ]
    score, key = max(scores, default=(0.0, b""))
    return key if score * 100 >= len(samples) * LOAD_SPLIT_MIN_PERCENT else None


def _is_passed(samples: list[_Sample], key: bytes) -> bool:
    """Return whether the requests move steadily through the keys, and have left `key` behind.

    A split there would divide the past requests, and send all future ones to one side.
    """
    size = len(samples) // 4
    quarters = [samples[index * size : (index + 1) * size] for index in range(4)]
    medians = [_median_key(quarter) for quarter in quarters]
    is_moving = len(set(medians)) == len(medians) and medians in (sorted(medians), sorted(medians, reverse=True))
    below = sum([first < key for _, first, _ in quarters[-1]])
    return is_moving and min(below, size - below) * 200 < size * LOAD_SPLIT_MIN_PERCENT


def _median_key(samples: list[_Sample]) -> bytes:
    return sorted([first for _, first, _ in samples])[len(samples) // 2]
