"""Changes, batches, and the bounded buffer that turns the replies of many ranges into one stream (rules W3, W5)."""

from bisect import bisect_left, bisect_right
from collections import deque
from typing import NamedTuple

from argosy.txn.watch.limits import BATCH_BYTES_MAX, CHANGE_OVERHEAD_BYTES, change_size
from argosy.txn.watch.messages import ChangesResponse


class Frontier:
    """For each key of a watch's span, the timestamp up to which all changes are known (rule W3).

    It is a step function over [start, end). Step i begins at `starts[i]`, and adjacent steps differ.
    """

    def __init__(self, start: bytes, end: bytes, timestamp: int) -> None:
        self.starts = [start]
        self.timestamps = [timestamp]
        self.end = end

    def lowest(self, start: bytes, end: bytes) -> tuple[bytes, int]:
        """Return the first key of [start, end) that has the lowest timestamp there, and that timestamp."""
        first = bisect_right(self.starts, start) - 1
        timestamp = min(self.timestamps[first : bisect_left(self.starts, end)])
        return max(start, self.starts[self.timestamps.index(timestamp, first)]), timestamp

    def advance(self, start: bytes, end: bytes, after: int, resolved: int) -> list[tuple[bytes, bytes, int]]:
        """Record that all changes of [start, end) in (after, resolved] are known.

        Returns the parts that have advanced, each as (start, end, former timestamp). A part that is below `after` does
        not advance, because its changes up to `after` are missing.
        """
        first, last = self._split_at(start), self._split_at(end)
        advanced = []
        for index in range(first, last):
            former = self.timestamps[index]
            if after <= former < resolved:
                self.timestamps[index] = resolved
                part_end = self.starts[index + 1] if index + 1 < len(self.starts) else self.end
                advanced.append((self.starts[index], part_end, former))
        self._coalesce(first, last)
        return advanced

    def lower_to(self, timestamp: int) -> None:
        """Forget everything above `timestamp`."""
        self.timestamps = [min(each, timestamp) for each in self.timestamps]
        self._coalesce(0, len(self.starts))

    def _split_at(self, key: bytes) -> int:
        """Return the index of the step that begins at `key`, splitting a step if necessary."""
        index = bisect_left(self.starts, key)
        if key < self.end and (index == len(self.starts) or self.starts[index] != key):
            self.starts.insert(index, key)
            self.timestamps.insert(index, self.timestamps[index - 1])
        return index

    def _coalesce(self, first: int, last: int) -> None:
        """Merge each of the steps `first` to `last` into its predecessor if they are equal."""
        for index in range(min(last, len(self.starts) - 1), max(first, 1) - 1, -1):
            if self.timestamps[index] == self.timestamps[index - 1]:
                del self.starts[index], self.timestamps[index]


class Change(NamedTuple):
    """One committed write of one key.

    `value` is None if the key was deleted. `previous` is the value before the write, or None if there was none or the
    watch did not ask for it. `transaction` is an id that all writes of one transaction share.
    """

    key: bytes
    value: bytes | None
    previous: bytes | None
    transaction: bytes


class Batch(NamedTuple):
    """All changes of a watched span at one commit timestamp, in key order. A progress mark has no changes.

    A watch that starts with `after=timestamp` continues with the next batch.
    """

    timestamp: int
    changes: tuple[Change, ...]


class Reply:
    """A `ChangesResponse` converted to batches. All watches that sent the same request share it."""

    def __init__(self, response: ChangesResponse) -> None:
        self.response = response
        self.batches: list[Batch] = []
        self.size = 0
        changes: list[Change] = []
        current_ts = 0
        for commit_ts, key, value, previous, txn_id in response.changes:
            if commit_ts != current_ts and changes:
                self.batches.append(Batch(current_ts, tuple(changes)))
                changes = []
            current_ts = commit_ts
            changes.append(Change(key[1:], value, previous, txn_id))
            self.size += change_size(key, value, previous)
        if changes:
            self.batches.append(Batch(current_ts, tuple(changes)))


def _size_of(changes: list[Change]) -> int:
    return sum([change_size(each.key, each.value, each.previous) for each in changes])


class ChangeBuffer:
    """The changes that one watch has received and not delivered.

    1. All changes up to `resolved`, the frontier's minimum, are complete. They wait in `ready`, as runs of batches.
    2. `_pending` holds exactly the changes above `resolved` that the frontier covers.
    3. `ceiling`, unless it is 0, is the highest timestamp worth asking for, because later changes did not fit.
    4. `oversized_ts`, unless it is 0, is a timestamp whose changes do not fit into one batch (rule W8).
    """

    def __init__(self, start: bytes, end: bytes, after: int, bytes_max: int) -> None:
        self.frontier = Frontier(start, end, after)
        self.resolved = after
        self.newest = 0  # the highest timestamp of any change received
        self.ceiling = self.oversized_ts = 0
        self.ready: deque[tuple[list[Batch], int]] = deque()  # Each run comes with its size.
        self.ready_bytes = 0
        self.pending_bytes = 0
        self._last_batch_ts = after
        self._pending: dict[int, list[Change]] = {}
        self._batch_bytes: dict[int, int] = {}  # the size of each pending timestamp, as BATCH_BYTES_MAX counts it
        self._start, self._end, self._bytes_max = start, end, bytes_max

    @property
    def is_full(self) -> bool:
        """Whether the consumer must take batches before more are requested."""
        return self.ready_bytes >= self._bytes_max

    def accept(self, reply: Reply) -> None:
        """Take the changes of a reply that follow the frontier without a gap, and that it does not cover already."""
        response = reply.response
        advanced = self.frontier.advance(response.start, response.end, response.after, response.resolved)
        if not reply.batches:
            return
        self.newest = max(self.newest, reply.batches[-1].timestamp)
        if not self._pending and advanced == [(self._start, self._end, response.after)]:
            self._append(reply.batches, reply.size)
            return
        space = self._start[:1]
        for start, end, former in advanced:
            is_whole = start == response.start and end == response.end
            for commit_ts, all_changes in reply.batches:
                if commit_ts > former:
                    changes = [each for each in all_changes if is_whole or start <= space + each.key < end]
                    if changes:
                        self._pending.setdefault(commit_ts, []).extend(changes)
                        self.pending_bytes += _size_of(changes)
                        size = sum([change_size(each.key, each.value) for each in changes])
                        self._batch_bytes[commit_ts] = self._batch_bytes.get(commit_ts, 0) + size

    def release(self) -> None:
        """Move the changes that have become complete to `ready`, and drop the newest others if they do not fit."""
        resolved = min(self.frontier.timestamps)
        if resolved > self.resolved:
            self.resolved = resolved
            if resolved >= self.ceiling:
                self.ceiling = 0
            batches, size = [], 0
            for commit_ts in sorted([each for each in self._pending if each <= resolved]):
                changes = self._pending.pop(commit_ts)
                del self._batch_bytes[commit_ts]
                changes.sort()
                batches.append(Batch(commit_ts, tuple(changes)))
                size += _size_of(changes)
            if batches:
                self.pending_bytes -= size
                self._append(batches, size)
        if self.pending_bytes > self._bytes_max and len(self._pending) > 1:
            self._drop_newest()
        if self.pending_bytes > BATCH_BYTES_MAX and self._batch_bytes[oldest := min(self._pending)] > BATCH_BYTES_MAX:
            self.oversized_ts, self.pending_bytes, self._pending, self._batch_bytes = oldest, 0, {}, {}
            self.frontier.lower_to(oldest - 1)

    def _drop_newest(self) -> None:
        """Drop pending timestamps, to be requested again later. The oldest stays, so that the watch makes progress."""
        timestamps = sorted(self._pending)
        dropped = timestamps[-1]
        while self.pending_bytes > self._bytes_max and len(timestamps) > 1:
            dropped = timestamps.pop()
            self.pending_bytes -= _size_of(self._pending.pop(dropped))
            del self._batch_bytes[dropped]
        self.frontier.lower_to(dropped - 1)
        self.ceiling = min(self.ceiling or dropped, dropped - 1)

    def mark_progress(self, timestamp: int) -> None:
        """Add an empty batch, unless a batch has reached `timestamp` already. `resolved` must have reached it."""
        if self._last_batch_ts < timestamp:
            self._append([Batch(self.resolved, ())], CHANGE_OVERHEAD_BYTES)

    def _append(self, batches: list[Batch], size: int) -> None:
        self.ready.append((batches, size))
        self.ready_bytes += size
        self._last_batch_ts = batches[-1].timestamp

    def take(self) -> list[Batch]:
        """Remove and return the oldest run of batches. Other watches may share the list."""
        batches, size = self.ready.popleft()
        self.ready_bytes -= size
        return batches
