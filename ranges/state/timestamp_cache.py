"""Leader memory: what a range's leader remembers of reads served and of writes not yet applied.

Owns floors (of keys and spans), pending writes, who is parked on them, and the choice of C_k.
Lives from one election to the next and is never replicated (L2 stands in for what was forgotten).
Does not own rows (ranges/state/mvcc.py) nor when to ask (txn/requests/write.py, txn/requests/read.py). Read next: ranges/state/state_machine.py.
"""

from bisect import bisect_left, bisect_right, insort
from typing import Any

from argosy.ranges.base.config import TS_CACHE_KEYS_MAX, TS_CACHE_SPANS_MAX
from argosy.ranges.base.timestamp import LOGICAL_MAX


class SpanTimestampCache:
    """A floor over spans: a step function from keys to timestamps, zero where nothing was scanned.

    1. `starts` ascends strictly; the step i covers [starts[i], starts[i + 1]) and the last one is zero.
    2. Neighbouring steps differ.
    """

    __slots__ = ("starts", "timestamps")

    def __init__(self) -> None:
        self.starts: list[bytes] = []
        self.timestamps: list[int] = []

    def __len__(self) -> int:
        return len(self.starts)

    def get(self, key: bytes) -> int:
        """The largest timestamp at which a span that holds `key` was read."""
        index = bisect_right(self.starts, key) - 1
        return self.timestamps[index] if index >= 0 else 0

    def add(self, start: bytes, end: bytes, read_ts: int) -> None:
        """The span [start, end) was read at `at`."""
        if start >= end:
            return
        first, last = self._split_at(start), self._split_at(end)
        self.timestamps[first:last] = [max(each, read_ts) for each in self.timestamps[first:last]]
        self._coalesce(max(first - 1, 0), last + 1)

    def evict_oldest_half(self) -> int:
        """Drop the older half of the spans; the largest timestamp that was dropped."""
        read = sorted(filter(None, self.timestamps))
        cutoff = read[len(read) // 2]
        self.timestamps = [each if each > cutoff else 0 for each in self.timestamps]
        self._coalesce(0, len(self.starts))
        return cutoff

    def check(self) -> None:
        """Assert the invariants."""
        assert all(a < b for a, b in zip(self.starts, self.starts[1:], strict=False)), "steps are out of order"
        assert all(a != b for a, b in zip(self.timestamps, self.timestamps[1:], strict=False)), (
            "neighbouring steps are equal"
        )
        assert not self.timestamps or self.timestamps[-1] == 0, "the last step must end what was scanned"

    def _split_at(self, key: bytes) -> int:
        """The step that begins at `key`, made by cutting one in two if there is none."""
        index = bisect_left(self.starts, key)
        if index == len(self.starts) or self.starts[index] != key:
            self.timestamps.insert(index, self.timestamps[index - 1] if index else 0)
            self.starts.insert(index, key)
        return index

    def _coalesce(self, first: int, last: int) -> None:
        """Make neighbours that are equal one step, and drop what is zero before the first."""
        starts, timestamps = self.starts[first:last], self.timestamps[first:last]
        before = self.timestamps[first - 1] if first else 0
        kept: list[int] = []
        for index, ts in enumerate(timestamps):
            if ts != before:
                kept.append(index)
            before = ts
        self.starts[first:last] = [starts[index] for index in kept]
        self.timestamps[first:last] = [timestamps[index] for index in kept]


_EMPTY: dict[bytes, int] = {}  # which nobody fills


class RangeLeaderState:
    """The memory of one leadership.

    1. `floor(key)` never falls: what is forgotten has raised `low`, which counts for every key and span (R2).
    2. `pending` holds all C_k of each key that are proposed and not yet applied, ascending.
    3. While `open` is False no write is let in (L2).
    4. `merging` counts the entries of merges that are proposed and not yet applied.
    5. `parked` holds the tokens of pending keys and standing intents that somebody may wait for, until they are woken.
    """

    __slots__ = (
        "_older",
        "_recent",
        "_spans",
        "in_flight",
        "low_water_mark",
        "merge_entries_in_flight",
        "parked",
        "writes_enabled",
    )

    def __init__(self) -> None:
        self.low_water_mark = 0
        self.merge_entries_in_flight = 0
        self.writes_enabled = False
        self.in_flight: dict[bytes, list[int]] = {}
        self.parked: dict[tuple[Any, ...], None] = {}  # an empty set takes four times as much, in each range
        self._recent: dict[bytes, int] = {}
        self._older = _EMPTY
        self._spans: SpanTimestampCache | None = None  # until one is read

    # -- floors --------------------------------------------------------------------------------------------------

    def raise_low_water_mark(self, read_ts: int) -> None:
        """Everything counts as read at `at`."""
        if read_ts > self.low_water_mark:
            self.low_water_mark = read_ts

    def record_read(self, key: bytes, read_ts: int) -> None:
        """R2 for a key, present or absent."""
        recent = self._recent
        if read_ts > recent.get(key, 0):
            recent[key] = read_ts
            if len(recent) > TS_CACHE_KEYS_MAX:
                # Forgetting a whole generation costs nothing per read; the low-water mark stands in for it.
                self.raise_low_water_mark(max(self._older.values(), default=0))
                self._older, self._recent = recent, {}

    def record_span_read(self, start: bytes, end: bytes, read_ts: int) -> None:
        """R2 for a span: all keys in [start, end), found or not."""
        if self._spans is None:
            self._spans = SpanTimestampCache()
        self._spans.add(start, end, read_ts)
        if len(self._spans) > TS_CACHE_SPANS_MAX:
            self.raise_low_water_mark(self._spans.evict_oldest_half())

    def max_read_ts(self, key: bytes) -> int:
        """The largest T at which the key may have been read."""
        ts = self.low_water_mark
        read = self._recent.get(key, 0)
        if read > ts:
            ts = read
        if self._older:
            read = self._older.get(key, 0)
            if read > ts:
                ts = read
        if self._spans is not None:
            read = self._spans.get(key)
            if read > ts:
                ts = read
        return ts

    # -- writes under way ------------------------------------------------------------------------------------------

    def choose_commit_ts(self, key: bytes, min_commit_ts: int, start_ts: int, latest_ts: int) -> int:
        """C_k of a write by an attempt with A = `least` and S = `start`, where `newest` is the newest version.

        0 if the sub-steps above what was read or written are used up (the answer is then Pushed).
        """
        max_ts = self.max_read_ts(key)
        if max_ts == start_ts:
            max_ts = 0  # nobody else reads at S: it is the attempt's own read, and at S it may stand
        if latest_ts > max_ts:
            max_ts = latest_ts
        in_flight = self.in_flight.get(key)
        if in_flight is not None and in_flight[-1] > max_ts:
            max_ts = in_flight[-1]
        if min_commit_ts > max_ts:
            return min_commit_ts
        return 0 if max_ts & LOGICAL_MAX == LOGICAL_MAX else max_ts + 1

    def register_write(self, key: bytes, commit_ts: int) -> None:
        """A write of the key at `commit` is being proposed."""
        in_flight = self.in_flight.get(key)
        if in_flight is None:
            self.in_flight[key] = [commit_ts]
        else:
            insort(in_flight, commit_ts)

    def release_write(self, key: bytes, commit_ts: int) -> bool:
        """It has been applied, or refused at application. True if somebody is parked on the key."""
        in_flight = self.in_flight.get(key)
        assert in_flight is not None and commit_ts in in_flight, (
            f"{key!r} was released at {commit_ts} but never registered"
        )
        if len(in_flight) == 1:
            del self.in_flight[key]
        else:
            in_flight.remove(commit_ts)
        return bool(self.parked) and self.wake(("key", key))

    def is_blocked(self, key: bytes, read_ts: int) -> bool:
        """R1: must a read of the key at `at` wait?"""
        in_flight = self.in_flight.get(key)
        return in_flight is not None and in_flight[0] <= read_ts

    def first_blocked_key(self, start: bytes, end: bytes, read_ts: int) -> bytes | None:
        """R1 for a span: the least key for which a read at `at` must wait, if there is one."""
        found = [key for key, in_flight in self.in_flight.items() if in_flight[0] <= read_ts and start <= key < end]
        return min(found, default=None)

    def wake(self, token: tuple[Any, ...]) -> bool:
        """Is anybody parked on the token? It is taken out: whoever must wait on parks again."""
        if token in self.parked:
            del self.parked[token]
            return True
        return False
