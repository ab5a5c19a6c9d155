"""The statistics of a replica's rows (rules GC1 to GC3 in docs/internals/collection-and-expiry.md#garbage-collection).

The replicas of a range may know more or less, so applied rows must not depend on these figures.
"""

from struct import Struct
from typing import Final, NamedTuple

from argosy.ranges.base.timestamp import TIMESTAMP_MAX

NEVER: Final = TIMESTAMP_MAX  # the oldest timestamp of a kind of row that the range does not have
SUMMARY_FORMAT: Final = Struct(">QQQQQ?")


class RangeSummary(NamedTuple):
    """The figures of a range. The defaults describe an empty one.

    - `size`: the bytes of all rows. A split gives half of them to each side.
    - `dead_bytes`: at least the bytes of old versions, tombstones and records.
    - `oldest_garbage`: no lower safe point allows a row to be removed.
    - `oldest_intent`: no intent has a lower start timestamp.
    - `newest_write`: no version has a higher timestamp.
    - `is_estimate`: whether a survey is likely to improve the figures.
    """

    size: int = 0
    dead_bytes: int = 0
    oldest_garbage: int = NEVER
    oldest_intent: int = NEVER
    newest_write: int = 0
    is_estimate: bool = False

    @property
    def live_bytes(self) -> int:
        """The bytes that no collection will remove."""
        return max(0, self.size - self.dead_bytes)

    def pack(self) -> bytes:
        """Return the stored form."""
        return SUMMARY_FORMAT.pack(*self)

    def joined(self, other: "RangeSummary") -> "RangeSummary":
        """Return the summary of the rows of both."""
        return RangeSummary(
            size=self.size + other.size,
            dead_bytes=self.dead_bytes + other.dead_bytes,
            oldest_garbage=min(self.oldest_garbage, other.oldest_garbage),
            oldest_intent=min(self.oldest_intent, other.oldest_intent),
            newest_write=max(self.newest_write, other.newest_write),
            is_estimate=self.is_estimate or other.is_estimate,
        )

    def part(self, size: int) -> "RangeSummary":
        """Return the summary of an unknown part of the rows, which may have all of the garbage and the intents."""
        return RangeSummary(size, self.dead_bytes, self.oldest_garbage, self.oldest_intent, self.newest_write, True)


EMPTY_SUMMARY: Final = RangeSummary()


def unpack_summary(data: bytes, size: int = 0) -> RangeSummary:
    """Decode a summary. Empty `data` stands for rows of which nothing but `size` is known."""
    if data:
        return RangeSummary(*SUMMARY_FORMAT.unpack(data))
    return RangeSummary(size, size, oldest_garbage=0, oldest_intent=0, newest_write=TIMESTAMP_MAX, is_estimate=True)


class RangeStatistics:
    """A summary that follows the writes of one replica.

    - `_base` describes the rows at the start of the last survey, or at the creation of this object. The other fields
      describe the changes since then, so the result of a survey can replace `_base` although writes have continued.
    - `_intents` counts by start timestamp the intents that this object has seen written. `_base.oldest_intent` covers
      all others. `_intent_owner` is the id of the transaction that has written all counted ones, if it is known.
    - `survey_id` is the survey that has begun and not ended, or 0.
    """

    __slots__ = (
        "_base",
        "_dead_bytes",
        "_intent_owner",
        "_intents",
        "_is_estimate",
        "_oldest_garbage",
        "_oldest_new_intent",
        "_removed_bytes",
        "added_bytes",
        "newest_write",
        "survey_id",
    )

    def __init__(self, summary: RangeSummary = EMPTY_SUMMARY) -> None:
        self._intents: dict[int, int] = {}
        self._intent_owner: bytes | None = None
        self.survey_id = 0
        self._start_from(summary)

    def _start_from(self, base: RangeSummary) -> None:
        self._base = base
        self.added_bytes = 0
        self.newest_write = 0
        self._removed_bytes = 0
        self._dead_bytes = 0
        self._oldest_garbage = NEVER
        self._oldest_new_intent = NEVER
        self._is_estimate = False

    @property
    def size(self) -> int:
        """The approximate bytes of all rows."""
        return max(0, self._base.size + self.added_bytes - self._removed_bytes)

    @property
    def is_estimate(self) -> bool:
        """Whether a survey is likely to improve the figures."""
        return self._is_estimate or self._base.is_estimate

    @property
    def new_intent_count(self) -> int:
        """The number of unresolved intents that this object has seen written."""
        return sum(self._intents.values())

    def pack(self) -> bytes:
        """Return the stored form of the summary. Every applied batch stores it, so this builds no `RangeSummary`."""
        base = self._base
        return SUMMARY_FORMAT.pack(
            max(0, base.size + self.added_bytes - self._removed_bytes),
            max(0, base.dead_bytes + self._dead_bytes - self._removed_bytes),
            min(base.oldest_garbage, self._oldest_garbage),
            min(base.oldest_intent, *self._intents) if self._intents else base.oldest_intent,
            max(base.newest_write, self.newest_write),
            base.is_estimate or self._is_estimate,
        )

    def summary(self) -> RangeSummary:
        """Return the current figures."""
        return unpack_summary(self.pack())

    def is_unchanged_since(self, ts: int, except_by: bytes = b"") -> bool:
        """Return whether the range surely has no version above `ts`, and no intent of a transaction but `except_by`."""
        if (self._intents and self._intent_owner != except_by) or self._base.oldest_intent != NEVER:
            return False
        return self.newest_write <= ts and self._base.newest_write <= ts

    def may_have_expired(self, safe_point: int) -> bool:
        """Return whether the oldest garbage, or the bound on uncounted intents, is at or below a safe point."""
        return min(self._oldest_garbage, self._base.oldest_garbage, self._base.oldest_intent) <= safe_point

    def add_garbage(self, size: int, ts: int) -> None:
        """Count bytes that can be removed once the safe point reaches `ts`."""
        self._dead_bytes += size
        if ts < self._oldest_garbage:
            self._oldest_garbage = ts

    def remove_garbage(self, size: int) -> None:
        """Count bytes that have been removed."""
        self._removed_bytes += size

    def on_cleared(self) -> None:
        """Note that live and dead rows have vanished. A running survey may have counted them, so it ends."""
        self._is_estimate = True
        self.survey_id = 0

    def add_intents(self, txn_id: bytes, start_ts: int, count: int) -> None:
        """Count new intents of one transaction."""
        self._intent_owner = txn_id if not self._intents or self._intent_owner == txn_id else None
        self._intents[start_ts] = self._intents.get(start_ts, 0) + count
        if start_ts < self._oldest_new_intent:
            self._oldest_new_intent = start_ts

    def remove_intents(self, start_ts: int, count: int) -> None:
        """Count resolved intents of one transaction."""
        remaining = self._intents.pop(start_ts, 0) - count
        if remaining > 0:
            self._intents[start_ts] = remaining
        if remaining < 0 or self.survey_id:
            self._is_estimate = True

    def begin_survey(self, survey_id: int) -> None:
        """Keep the changes from here on apart from the rows that the survey will describe."""
        self._start_from(self.summary()._replace(oldest_intent=self._base.oldest_intent))
        self.survey_id = survey_id

    def end_survey(self, survey_id: int, found: RangeSummary) -> None:
        """Adopt the summary of the rows that a survey has left, unless this object has missed its beginning."""
        if survey_id != self.survey_id:
            return
        # Resolving an uncounted intent can cancel the count of a new one, which the survey may have missed.
        oldest_intent = max(self._base.oldest_intent, min(found.oldest_intent, self._oldest_new_intent))
        self._base = found._replace(oldest_intent=oldest_intent)
        self._removed_bytes = 0
        self.survey_id = 0
