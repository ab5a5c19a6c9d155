"""The keys that a leader has read without a timestamp, and that are owed an entry in the timestamp cache (rule R8)."""

from collections.abc import Sequence
from math import inf

from argosy.ranges.base.config import GETS_DIVERTED_SECONDS, GETS_DIVERTED_SECONDS_MAX, OWED_KEYS_MAX
from argosy.ranges.base.keys import HEAVY_KEY_BYTES, key_weight, total_weight


class OwedReads:
    """A bounded superset of the owed keys of one range. All times are those of steps, on the node's monotonic clock.

    Invariants:

    - `_read_at` has the time of each key's last get, oldest first. `weight` is that of its keys.
    - [`_start`, `_end`) covers the owed keys that have left `_read_at`. None was read after `_span_read_at`.
    - `get_count` rises with every get.
    - Gets take a timestamp until `diverted_until`, which is set at most once for each answer of the oracle.
    """

    __slots__ = (
        "_awaits_oracle",
        "_diverted_seconds",
        "_end",
        "_read_at",
        "_span_read_at",
        "_start",
        "diverted_until",
        "get_count",
        "is_empty",
        "weight",
    )

    def __init__(self) -> None:
        self._read_at: dict[bytes, float] = {}
        self._start = self._end = b""
        self._span_read_at = inf
        self._awaits_oracle = False
        self._diverted_seconds = GETS_DIVERTED_SECONDS
        self.diverted_until = -inf
        self.get_count = self.weight = 0
        self.is_empty = True  # whether no key is owed an entry

    def add(self, keys: Sequence[bytes], now: float) -> None:
        """Note a get of the keys."""
        self.get_count += 1
        read_at = self._read_at
        for key in keys:
            if read_at.pop(key, None) is None:
                self.weight += 1 if len(key) < HEAVY_KEY_BYTES else key_weight(key)
            read_at[key] = now
            self.is_empty = False
        if self.weight > OWED_KEYS_MAX:
            self.coarsen()

    def coarsen(self) -> None:
        """Widen the span so that it covers the single keys, and forget those."""
        read_at = self._read_at
        if read_at:
            self._start = min(self._start, min(read_at)) if self._end else min(read_at)
            self._end = max(self._end, max(read_at) + b"\x00")
            self._span_read_at = max(read_at.values())
            self._read_at = {}
            self.weight = 0

    def covers(self, key: bytes) -> bool:
        """Return whether the key may be owed an entry."""
        return key in self._read_at or self._start <= key < self._end

    def pop_keys(self, before: float) -> list[bytes]:
        """Remove and return the single keys whose last get was before that time."""
        keys = []
        for key, read_at in self._read_at.items():
            if read_at >= before:
                break
            keys.append(key)
        if len(keys) == len(self._read_at):  # A dictionary keeps its memory when its keys are deleted.
            self._read_at = {}
            self.weight = 0
            self.is_empty = not self._end
        elif keys:
            for key in keys:
                del self._read_at[key]
            self.weight -= total_weight(keys)
        return keys

    def pop_span(self, before: float) -> tuple[bytes, bytes] | None:
        """Remove and return the span, if there is one and all its gets were before that time."""
        if self._span_read_at >= before:
            return None
        span = self._start, self._end
        self._start = self._end = b""
        self._span_read_at = inf
        self.is_empty = not self._read_at
        return span

    def divert_gets(self, now: float) -> None:
        """Make gets take a timestamp for a while, unless the oracle has not answered since they last had to.

        A writer that cannot reach the oracle thus interrupts gets only once.
        """
        if not self._awaits_oracle:
            self._awaits_oracle = True
            self.diverted_until = now + self._diverted_seconds

    def on_oracle_answered(self, is_in_time: bool) -> None:
        """Allow the next diversion. It lasts twice as long if a get has overtaken this answer."""
        self._awaits_oracle = False
        doubled = min(2 * self._diverted_seconds, GETS_DIVERTED_SECONDS_MAX)
        self._diverted_seconds = GETS_DIVERTED_SECONDS if is_in_time else doubled
