"""A replica's memory of the spans in which scans have found only deleted keys, or no recent writes.

A tombstone stays for the whole retention period, so every read of the head of a queue would otherwise step over all
items that were consumed in that time. Likewise, a commit would visit every key of a long scan again to refresh it,
while its intents hold up other transactions.

The spans are neither stored nor replicated, and the result of a request must not depend on them. All keys are encoded.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Iterator
from operator import attrgetter
from typing import Final, NamedTuple

from argosy.ranges.base.keys import encoded_key_end

RUN_KEYS_MIN: Final = 16  # Stepping over fewer deleted keys is cheaper than a new seek.
UNCHANGED_KEYS_MIN: Final = 1_024  # A shorter scan is cheap to refresh.
# Adjacent spans are joined only beyond this number. A joined span has the later timestamp, so it does not help the
# transactions that began before the latest deletes.
ADJACENT_SPANS_MAX: Final = 32
SPANS_MAX: Final = 4_096  # About 1 MiB. An index of a column that changes often needs a span for each live entry.


class CachedSpan(NamedTuple):
    """A span without intents, and without versions above `ts`.

    `weight` estimates the number of its keys. With 0, a write removes the whole span instead of dividing it.
    """

    first: bytes
    last: bytes
    ts: int
    weight: int


class SpanCache:
    """Disjoint spans in key order. The owner must call `exclude` for every key that gets a version or an intent."""

    __slots__ = ("_firsts", "_spans")

    def __init__(self) -> None:
        self._spans: list[CachedSpan] = []
        self._firsts: list[bytes] = []

    @property
    def span_count(self) -> int:
        """The number of spans."""
        return len(self._spans)

    def gaps(self, first: bytes, last: bytes, ts: int, reverse: bool) -> Iterator[tuple[bytes, bytes]]:
        """Yield the parts of [first, last) outside the spans that hold at `ts`, descending if `reverse`."""
        while first < last:
            low, high = self._last_known(first, last, ts) if reverse else self._first_known(first, last, ts)
            gap = (high, last) if reverse else (first, low)
            if gap[0] < gap[1]:
                yield gap
            first, last = (first, low) if reverse else (high, last)

    def _first_known(self, first: bytes, last: bytes, ts: int) -> tuple[bytes, bytes]:
        """Return the bounds of the first series of adjacent spans that hold at `ts`, or an empty span at `last`."""
        spans = self._spans
        low, high = self._overlapping(first, last)
        while low < high and spans[low].ts > ts:
            low += 1
        if low >= high:
            return last, last
        end = low + 1
        while end < high and spans[end].first == spans[end - 1].last and spans[end].ts <= ts:
            end += 1
        return spans[low].first, spans[end - 1].last

    def _last_known(self, first: bytes, last: bytes, ts: int) -> tuple[bytes, bytes]:
        """Return the bounds of the last series of adjacent spans that hold at `ts`, or an empty span at `first`."""
        spans = self._spans
        low, high = self._overlapping(first, last)
        while low < high and spans[high - 1].ts > ts:
            high -= 1
        if low >= high:
            return first, first
        start = high - 1
        while start > low and spans[start - 1].last == spans[start].first and spans[start - 1].ts <= ts:
            start -= 1
        return spans[start].first, spans[high - 1].last

    def _overlapping(self, first: bytes, last: bytes) -> tuple[int, int]:
        """Return the bounds of the slice of spans that overlap [first, last)."""
        low = bisect_right(self._firsts, first)
        if low and self._spans[low - 1].last > first:
            low -= 1
        return low, bisect_left(self._firsts, last)

    def first_overlapping(self, first: bytes, last: bytes) -> CachedSpan | None:
        """Return the first span that overlaps [first, last), whatever its timestamp."""
        low, high = self._overlapping(first, last)
        return self._spans[low] if low < high else None

    def add(self, found: CachedSpan) -> None:
        """Remember a span. A known span within it keeps its own timestamp, unless that is later."""
        low, high = self._overlapping(found.first, found.last)
        spans: list[CachedSpan] = []
        position = found.first
        for known in self._spans[low:high]:
            if position < known.first:
                spans.append(CachedSpan(position, known.first, found.ts, found.weight))
            if found.ts < known.ts and found.first <= known.first and known.last <= found.last:
                spans.append(CachedSpan(known.first, known.last, found.ts, known.weight))
            else:
                spans.append(known)
            position = known.last
        if position < found.last:
            spans.append(CachedSpan(position, found.last, found.ts, found.weight) if spans else found)
        while len(spans) > ADJACENT_SPANS_MAX:
            ts, index = min([(max(spans[index].ts, spans[index + 1].ts), index) for index in range(len(spans) - 1)])
            left, right = spans[index], spans.pop(index + 1)
            spans[index] = CachedSpan(left.first, right.last, ts, left.weight + right.weight)
        self._replace(low, high, spans)

    def exclude(self, first: bytes, last: bytes) -> None:
        """Take the one key in [first, last) out of its span."""
        index = bisect_right(self._firsts, first) - 1
        if index < 0 or self._spans[index].last <= first:
            return
        span = self._spans[index]
        weight = span.weight // 2
        sides = [CachedSpan(span.first, first, span.ts, weight), CachedSpan(last, span.last, span.ts, weight)]
        is_worth_keeping = weight > 0 and weight >= RUN_KEYS_MIN // 2
        self._replace(index, index + 1, [side for side in sides if side.first < side.last and is_worth_keeping])

    def exclude_all(self, prefixes: list[bytes]) -> None:
        """Take one or more keys, which are sorted, out of their spans."""
        low, high = self._overlapping(prefixes[0], encoded_key_end(prefixes[-1]))
        if len(prefixes) < high - low:
            for prefix in prefixes:
                self.exclude(prefix, encoded_key_end(prefix))
            return
        for span in self._spans[low:high]:
            inside = prefixes[bisect_left(prefixes, span.first) : bisect_left(prefixes, span.last)]
            for prefix in inside if span.weight else inside[:1]:
                self.exclude(prefix, encoded_key_end(prefix))

    def _replace(self, low: int, high: int, spans: list[CachedSpan]) -> None:
        self._spans[low:high] = spans
        self._firsts[low:high] = [span.first for span in spans]
        if len(self._spans) > SPANS_MAX:
            self._shrink()

    def _shrink(self) -> None:
        """Make room for many spans at once: join adjacent ones except for the latest, and then drop the lightest."""
        kept = SPANS_MAX * 7 // 8
        joined_ts_max = sorted([span.ts for span in self._spans])[kept]
        spans = self._spans[:1]
        for right in self._spans[1:]:
            left = spans[-1]
            ts = max(left.ts, right.ts)
            if left.last == right.first and left.weight and right.weight and ts <= joined_ts_max:
                spans[-1] = CachedSpan(left.first, right.last, ts, left.weight + right.weight)
            else:
                spans.append(right)
        self._spans = sorted(sorted(spans, key=attrgetter("weight"))[-kept:])
        self._firsts = [span.first for span in self._spans]
