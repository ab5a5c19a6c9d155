"""The timestamp cache and in-flight writes of a range's leader.

Together they keep a write from committing at or below a read that was already served. The state lasts for one term and
is not replicated. A new leader makes up for the lost entries by using a fresh timestamp as its low-water mark (rule
L2).
"""

from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from typing import Any, Final

from argosy.ranges.base.config import TS_CACHE_KEYS_MAX, TS_CACHE_SPANS_MAX
from argosy.ranges.base.keys import HEAVY_KEY_BYTES, PINNABLE_END, PINNABLE_START, is_pinnable, key_weight, total_weight
from argosy.ranges.base.timestamp import LOGICAL_MAX
from argosy.ranges.state.decided_intents import DecidedIntents
from argosy.ranges.state.large_txns import Liveness
lazy from argosy.ranges.state.observer import WriteGate
lazy from argosy.ranges.state.owed_reads import OwedReads

COLLIDED_KEYS_MAX: Final = 64


class SpanTimestampCache:
    """The latest read timestamps of scanned spans, as a step function over keys that is zero where nothing was read.

    Invariants:

    - `starts` is strictly ascending. Step i covers [starts[i], starts[i + 1]), and the last step is zero.
    - Adjacent steps have different timestamps, and none is above `newest_ts`.
    """

    __slots__ = ("newest_ts", "starts", "timestamps")

    def __init__(self) -> None:
        self.starts: list[bytes] = []
        self.timestamps: list[int] = []
        self.newest_ts = 0

    def __len__(self) -> int:
        return len(self.starts)

    def get(self, key: bytes) -> int:
        """Return the largest timestamp at which a span containing `key` was read."""
        index = bisect_right(self.starts, key) - 1
        return self.timestamps[index] if index >= 0 else 0

    def add(self, start: bytes, end: bytes, read_ts: int) -> None:
        """Record a read of [start, end) at `read_ts`."""
        if start >= end:
            return
        self.newest_ts = max(self.newest_ts, read_ts)
        first, last = self._split_at(start), self._split_at(end)
        self.timestamps[first:last] = [max(each, read_ts) for each in self.timestamps[first:last]]
        self._coalesce(max(first - 1, 0), last + 1)

    def evict_oldest_half(self) -> int:
        """Evict the older half of the spans, and return the largest evicted timestamp."""
        read_timestamps = sorted(filter(None, self.timestamps))
        cutoff = read_timestamps[len(read_timestamps) // 2]
        self.timestamps = [each if each > cutoff else 0 for each in self.timestamps]
        self._coalesce(0, len(self.starts))
        return cutoff

    def check(self) -> None:
        """Assert the invariants."""
        assert all(a < b for a, b in zip(self.starts, self.starts[1:], strict=False)), "steps are out of order"
        assert all(a != b for a, b in zip(self.timestamps, self.timestamps[1:], strict=False)), (
            "adjacent steps have equal timestamps"
        )
        assert not self.timestamps or self.timestamps[-1] == 0, "the last step must be zero"

    def _split_at(self, key: bytes) -> int:
        """Return the index of the step that starts at `key`, splitting a step if necessary."""
        index = bisect_left(self.starts, key)
        if index == len(self.starts) or self.starts[index] != key:
            self.timestamps.insert(index, self.timestamps[index - 1] if index else 0)
            self.starts.insert(index, key)
        return index

    def _coalesce(self, first: int, last: int) -> None:
        """Merge equal adjacent steps between the two indexes, and drop leading steps that are zero."""
        starts, timestamps = self.starts[first:last], self.timestamps[first:last]
        previous_ts = self.timestamps[first - 1] if first else 0
        kept: list[int] = []
        for index, ts in enumerate(timestamps):
            if ts != previous_ts:
                kept.append(index)
            previous_ts = ts
        self.starts[first:last] = [starts[index] for index in kept]
        self.timestamps[first:last] = [timestamps[index] for index in kept]


_EMPTY: dict[bytes, int] = {}  # shared between ranges; never written to


class RangeLeaderState:
    """The in-memory state of one leadership term of a range.

    Invariants:

    - `max_read_ts(key)` never decreases. Eviction raises `low_water_mark`, which applies to every key (rule R2).
    - `in_flight` holds, for each key and in ascending order, the timestamps of proposed writes that are not yet
      applied. `collided` holds the latest keys on which such a write has met an intent, and `prewriting` those of
      them that have a prewrite in flight (rule Q6).
    - No write is admitted until the low-water mark is initialized and `writes_enabled` is set (rule L2).
    - `live_txns` holds the undecided large transactions whose primary is in the range, by id (rule B6).
    - `merge_entries_in_flight` counts the merge commands that are proposed but not yet applied.
    - `may_have_pins` is false only if the timestamp cache is above every pin on the range's keys, including those of
      earlier leaders. No pin is granted while the count of `unpinning` coroutines is above zero (rule R5).
    - `owed_reads` is None until the first get. No write of a key that it covers is admitted (rule R8).
    - `parked` holds the tokens of in-flight keys and intents that may have waiters, until they are woken.
    - `decided` is None until the leader is told of a commit (rule X7).
    - `ttl_leases` holds the deadlines of the TTL leases in the range (`txn/leases/table.py`), or None.
    - `write_gate` is None until a lock or a turn is requested in the range (`txn/contention/range_gate.py`).
    - `write_pauses` holds the spans whose writes are delayed (`txn/evaluation/pauses.py`), or None.
    """

    __slots__ = (
        "_extra_weight",
        "_older",
        "_older_extra_weight",
        "_recent",
        "_spans",
        "collided",
        "decided",
        "in_flight",
        "live_txns",
        "low_water_mark",
        "may_have_pins",
        "merge_entries_in_flight",
        "owed_reads",
        "parked",
        "prewriting",
        "term",
        "ttl_leases",
        "unpinning",
        "write_gate",
        "write_pauses",
        "writes_enabled",
    )

    def __init__(self, term: int = 0) -> None:
        self.term = term
        self.low_water_mark = 0
        self.merge_entries_in_flight = 0
        self.writes_enabled = False
        self.may_have_pins, self.unpinning = True, 0
        self.owed_reads: OwedReads | None = None
        self.decided: DecidedIntents | None = None
        self.ttl_leases: object = None
        self.write_gate: WriteGate | None = None
        self.write_pauses: list[tuple[bytes, bytes, int, float]] | None = None  # start, end, priority, time of expiry
        self.in_flight: dict[bytes, tuple[int, ...]] = {}
        self.collided: dict[bytes, None] = {}
        self.prewriting: set[bytes] = set()
        # Used as a set. An empty set takes four times as much memory, and every range has one.
        self.parked: dict[tuple[Any, ...], None] = {}
        self.live_txns: dict[bytes, Liveness] = {}
        self._recent: dict[bytes, int] = {}
        self._extra_weight = 0  # by how much the weight of the recent keys exceeds their number
        self._older, self._older_extra_weight = _EMPTY, 0
        self._spans: SpanTimestampCache | None = None  # created by the first scan

    # -- timestamp cache ---------------------------------------------------------------------------------------------

    def raise_low_water_mark(self, read_ts: int) -> None:
        """Treat every key as read at `read_ts`."""
        if read_ts > self.low_water_mark:
            self.low_water_mark = read_ts

    def record_read(self, key: bytes, read_ts: int) -> None:
        """Record a read of a key, whether or not it exists (rule R2)."""
        recent = self._recent
        if read_ts > recent.get(key, 0):
            if len(key) >= HEAVY_KEY_BYTES and key not in recent:
                self._extra_weight += key_weight(key) - 1
            recent[key] = read_ts
            if len(recent) + self._extra_weight > TS_CACHE_KEYS_MAX:
                self.evict_older_reads()

    def record_reads(self, keys: Sequence[bytes], read_ts: int) -> None:
        """Record a read of each of the keys."""
        recent = self._recent
        added = [key for key in keys if key not in recent]
        self._extra_weight += total_weight(added) - len(added)
        recent.update({key: read_ts for key in keys if read_ts > recent.get(key, 0)})
        if len(recent) + self._extra_weight > TS_CACHE_KEYS_MAX:
            self.evict_older_reads()

    def pay_owed_reads(self, ts: int, before: float) -> None:
        """Record the gets from before that time as reads at `ts`, which must have been requested after them."""
        owed = self.owed_reads
        assert owed is not None, "no get has been served in this term"
        if owed.weight and (keys := owed.pop_keys(before)):
            self.record_reads(keys, ts)
        if (span := owed.pop_span(before)) is not None:
            self.record_span_read(span[0], span[1], ts)

    def evict_older_reads(self) -> None:
        """Evict the older generation of keys, which needs no bookkeeping per read. The low-water mark covers them."""
        self.raise_low_water_mark(max(self._older.values(), default=0))
        self._older, self._recent = self._recent, {}
        self._older_extra_weight, self._extra_weight = self._extra_weight, 0

    def expire_reads(self, write_floor: int) -> None:
        """Evict the older generation of keys if that cannot push a write, so that memory follows the recent reads."""
        if self.cached_keys() and max(self._older.values(), default=0) <= write_floor:
            self.evict_older_reads()

    def cached_keys(self) -> int:
        """Return the weight of the keys in both generations, and of those that are owed an entry."""
        owed_weight = 0 if self.owed_reads is None else self.owed_reads.weight
        return len(self._recent) + self._extra_weight + len(self._older) + self._older_extra_weight + owed_weight

    def record_span_read(self, start: bytes, end: bytes, read_ts: int) -> None:
        """Record a read of all keys in [start, end), whether or not they exist (rule R2)."""
        if self._spans is None:
            self._spans = SpanTimestampCache()
        self._spans.add(start, end, read_ts)
        if len(self._spans) > TS_CACHE_SPANS_MAX:
            self.raise_low_water_mark(self._spans.evict_oldest_half())

    def max_read_ts(self, key: bytes) -> int:
        """Return the largest timestamp at which the key may have been read."""
        ts = self.low_water_mark
        read_ts = self._recent.get(key, 0)
        if read_ts > ts:
            ts = read_ts
        if self._older:
            read_ts = self._older.get(key, 0)
            if read_ts > ts:
                ts = read_ts
        if self._spans is not None and self._spans.newest_ts > ts:
            read_ts = self._spans.get(key)
            if read_ts > ts:
                ts = read_ts
        return ts

    # -- in-flight writes --------------------------------------------------------------------------------------------

    def choose_commit_ts(self, key: bytes, min_commit_ts: int, start_ts: int, latest_ts: int) -> int:
        """Return the lowest timestamp at which a transaction may write the key.

        It is at least `min_commit_ts`, and above all reads, all in-flight writes and the newest version, `latest_ts`.
        Returns 0 if the logical part is exhausted, or if the key may be pinned or owed an entry.
        """
        if PINNABLE_START <= key < PINNABLE_END and self.is_pinned(key):
            return 0
        if self.owed_reads is not None and not self.owed_reads.is_empty and self.owed_reads.covers(key):
            return 0
        max_ts = self.max_read_ts(key)
        if max_ts == start_ts:
            max_ts = 0  # only this transaction reads at its start_ts, and it may commit there
        if latest_ts > max_ts:
            max_ts = latest_ts
        in_flight = self.in_flight.get(key)
        if in_flight is not None and in_flight[-1] > max_ts:
            max_ts = in_flight[-1]
        if min_commit_ts > max_ts:
            return min_commit_ts
        return 0 if max_ts & LOGICAL_MAX == LOGICAL_MAX else max_ts + 1

    def is_pinned(self, key: bytes) -> bool:
        """Return whether a reader may rely on the key's value at timestamps that the oracle has not issued yet."""
        return self.may_have_pins and is_pinnable(key)

    def keys_in_use(self, keys: list[bytes], ts: int, start_ts: int) -> set[bytes]:
        """Return those ascending `keys` that are pinned, owed, in flight, or read by another at or above `ts`."""
        in_use = set(filter(self.in_flight.__contains__, keys))
        if self.may_have_pins:
            in_use.update(
                filter(is_pinnable, keys[bisect_left(keys, PINNABLE_START) : bisect_left(keys, PINNABLE_END)])
            )
        if self.owed_reads is not None:
            in_use.update(filter(self.owed_reads.covers, keys))
        for reads in (self._recent, self._older):
            in_use.update([key for key in filter(reads.__contains__, keys) if ts <= reads[key] != start_ts])
        if self._spans is not None:
            starts, timestamps = self._spans.starts, self._spans.timestamps
            for step in range(max(bisect_right(starts, keys[0]) - 1, 0), bisect_right(starts, keys[-1])):
                if ts <= timestamps[step] != start_ts and timestamps[step]:
                    in_use.update(keys[bisect_left(keys, starts[step]) : bisect_left(keys, starts[step + 1])])
        return in_use

    def note_collision(self, key: bytes) -> None:
        """Note that a write has met an intent on a key only when it was applied."""
        self.collided[key] = None
        if len(self.collided) > COLLIDED_KEYS_MAX:
            del self.collided[next(iter(self.collided))]

    def register_write(self, key: bytes, commit_ts: int) -> None:
        """Register a proposed write of the key at `commit_ts`."""
        in_flight = self.in_flight.get(key)
        if in_flight is None:
            self.in_flight[key] = (commit_ts,)
        else:
            self.in_flight[key] = tuple(sorted((*in_flight, commit_ts)))

    def register_writes(self, keys: list[bytes], commit_ts: int) -> None:
        """Register a proposed write of each of the distinct keys at `commit_ts`."""
        if self.in_flight.keys().isdisjoint(keys):
            self.in_flight.update(dict.fromkeys(keys, (commit_ts,)))
        else:
            for key in keys:
                self.register_write(key, commit_ts)

    def release_writes(self, keys: list[bytes], commit_ts: int) -> list[bytes]:
        """Unregister the writes of `register_writes`, and return the keys on which requests are parked."""
        if list(map(self.in_flight.get, keys)).count((commit_ts,)) != len(keys):
            return [key for key in keys if self.release_write(key, commit_ts)]
        if len(keys) == len(self.in_flight):
            self.in_flight.clear()
        else:
            for key in keys:
                del self.in_flight[key]
        parked = self.parked
        return [key for key in keys if ("key", key) in parked and self.wake(("key", key))] if parked else []

    def release_write(self, key: bytes, commit_ts: int) -> bool:
        """Unregister a write that was applied or rejected. Returns True if requests are parked on the key."""
        in_flight = self.in_flight.get(key)
        assert in_flight is not None and commit_ts in in_flight, (
            f"{key!r} was released at {commit_ts} but never registered"
        )
        if len(in_flight) == 1:
            del self.in_flight[key]
        else:
            position = in_flight.index(commit_ts)
            self.in_flight[key] = in_flight[:position] + in_flight[position + 1 :]
        return bool(self.parked) and self.wake(("key", key))

    def is_blocked(self, key: bytes, read_ts: int) -> bool:
        """Return whether a read must wait for an in-flight write at or below `read_ts` (rule R1)."""
        in_flight = self.in_flight.get(key)
        return in_flight is not None and in_flight[0] <= read_ts

    def first_blocked_key(self, start: bytes, end: bytes, read_ts: int) -> bytes | None:
        """Return the first key in [start, end) for which a read at `read_ts` must wait, if any (rule R1)."""
        blocked_keys = [
            key for key, in_flight in self.in_flight.items() if in_flight[0] <= read_ts and start <= key < end
        ]
        return min(blocked_keys, default=None)

    def wake(self, token: tuple[Any, ...]) -> bool:
        """Remove the token, and return whether requests were parked on it. Those that must wait longer park again."""
        if token in self.parked:
            del self.parked[token]
            return True
        return False


def pay_owing_leaders(leaders: dict[int, RangeLeaderState], ts: int, before: float) -> None:
    """Record a node's gets from before that time at `ts`, and forget the leaders that then owe nothing (rule R8).

    Otherwise a get would push the next transaction that writes its key, however much later that begins.
    """
    for group_id, leader_state in list(leaders.items()):
        leader_state.pay_owed_reads(ts, before)
        if leader_state.owed_reads is not None and leader_state.owed_reads.is_empty:
            del leaders[group_id]
