"""The cluster's side of a backup: the hold on garbage collection, the pages of versions, and the pace of reading."""

from collections import deque
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from itertools import pairwise
from math import inf
from typing import Any, Final

from argosy.backup.dropped import CATALOGS, DroppedSpans
from argosy.backup.manifest import UNKNOWN_END, BackupError, Period
from argosy.backup.row_checks import RowChecker, check_lease_rows
from argosy.backup.scope import DEADLINE_SUFFIX, LEASE_RECORDS, NOT_BACKED_UP, spans_without
from argosy.node.base.coroutine import Coro, Gather, Sleep
from argosy.node.base.errors import Malformed
from argosy.node.base.spans import Span
from argosy.node.protocol.messages import Refused
from argosy.ranges.base.keys import COORDINATION_SPACE, MAX_KEY, MIN_KEY, SYSTEM_SPACE
from argosy.ranges.base.timestamp import TIMESTAMP_STEP
from argosy.ranges.placement.protocol.admin import ListRanges
from argosy.ranges.placement.protocol.backup import GetTimeline
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.errors import read_error
from argosy.txn.client.timestamps import fresh_timestamp
from argosy.txn.evaluation.export import Version
from argosy.txn.gc.holds import HOLDS_START, Hold
from argosy.txn.gc.safe_point import read_samples
from argosy.txn.leases.client import lease_client
from argosy.txn.leases.records import attachment_key, is_live, record_id, record_range_key
from argosy.txn.protocol.errors import (
    QUORUM_HINT,
    Aborted,
    HistoryCollected,
    OutcomeUnknown,
    Unavailable,
)
from argosy.txn.protocol.replies import BelowSafePoint
from argosy.txn.requests.export import ExportResponse, ExportWithLeases

HOLD_SECONDS: Final = 120
RENEW_SECONDS: Final = 15.0
RELEASE_TIMEOUT_SECONDS: Final = 2.0  # Ctrl-C must not wait long for a cluster that is down.
PAGE_TIMEOUT_FACTOR: Final = 3  # Hours of work should outlast an outage that fails a single operation.
STREAMS_MAX: Final = 4
RANGES_PER_PAGE: Final = 256
DEADLINES_PER_PAGE: Final = 4_000

# Other clients' activity is measured as the timestamps that the oracle allocates per second.
PACE_SAMPLE_SECONDS: Final = 0.03
IDLE_RATE_MAX: Final = 50.0
BUSY_RATE: Final = 500.0
BUSY_PAUSE_FACTOR: Final = 5.0  # At BUSY_RATE and above, a backup works for a sixth of the time.
PAUSE_SECONDS_MAX: Final = 2.0


def call_pd(database: KvDatabase, message: Any) -> Coro[Any]:
    """Send a request to the placement driver, and return its reply. Raises Unavailable or BackupError."""
    reply = yield from database.router.call_pd(message, database.timeout)
    if reply is None:
        raise Unavailable(f"the placement driver did not respond in time; {QUORUM_HINT}")
    if type(reply) is Refused:
        raise BackupError(reply.reason)
    return reply


def closed_timestamp(database: KvDatabase) -> Coro[int]:
    """Return a read timestamp that covers every acknowledged write, and that is no transaction's start_ts (rule C1)."""
    timestamp = yield from fresh_timestamp(database.router, database.timeout)
    return database.context.read_only_ts or timestamp - 1


class GcHold:
    """The hold of the backup with this id (rule F6).

    Failing to write it is no error, because the next renewal may succeed. Each page checks the safe point, and a backup
    without a hold therefore either is correct or fails.
    """

    def __init__(self, database: KvDatabase, backup_id: str) -> None:
        self._database = database.with_keyspace(SYSTEM_SPACE)
        self._key = HOLDS_START + backup_id.encode()
        self._renew_at = inf
        self._hold = Hold(0, 0)

    def take(self, timestamp: int, seconds: int = HOLD_SECONDS) -> Coro[bool]:
        """Keep the history from `timestamp` on for at least `seconds`. Returns whether that was acknowledged."""
        if self._database.context.read_only_ts:  # Nothing collects its garbage.
            return False
        self._hold, self._renew_at = Hold(timestamp, seconds), self._database.context.clock() + RENEW_SECONDS
        try:
            yield from self._database.put(self._key, self._hold.encode())
        except Aborted, OutcomeUnknown, Unavailable:
            return False
        return True

    def renew_if_due(self) -> Coro[None]:
        """Write the hold again, if that was last tried RENEW_SECONDS ago."""
        if self._database.context.clock() >= self._renew_at:
            yield from self.take(self._hold.timestamp, self._hold.seconds)

    def release(self) -> Coro[None]:
        """Delete the hold, or else leave it to expire."""
        if self._database.context.read_only_ts:
            return
        self._database.timeout = RELEASE_TIMEOUT_SECONDS
        with suppress(Aborted, OutcomeUnknown, Unavailable):
            yield from self._database.delete(self._key)


def fetch_timeline(
    database: KvDatabase, after: int, read_ts: int, wall_clock: Callable[[], float]
) -> Coro[tuple[Period, ...]]:
    """Return the known periods with timestamps in [after, read_ts], in ascending order.

    The oracle's samples are about a second apart, but exist only in the memory of its leader, for the last 4,096
    seconds with activity. The stored periods and the samples of garbage collection fill the rest more coarsely.
    """
    reply = yield from call_pd(database, GetTimeline())
    now = max(wall_clock(), reply.wall_time or 0.0)  # Either clock may have been set back.
    periods = [(round(now - start, 3), round(now - end, 3), timestamp) for start, end, timestamp in reply.periods]
    samples = yield from read_samples(database.with_keyspace(SYSTEM_SPACE))
    periods += [(each.time, each.time, each.timestamp - 1) for each in samples]
    if reply.ambiguous_after is not None:
        periods.append((round(now, 3), UNKNOWN_END, max(after, reply.ambiguous_after + 1)))
    return tuple(sorted(each for each in periods if after <= each[2] <= read_ts and min(each) >= 0))


def plan_streams(database: KvDatabase) -> Coro[list[Span]]:
    """Divide all keys into a few spans with about the same number of ranges, which can be read in parallel."""
    starts, key = {MIN_KEY}, MIN_KEY
    while key is not None:
        page = yield from call_pd(database, ListRanges(key, RANGES_PER_PAGE))
        starts.update(each.descriptor.start for each in page.ranges)
        key = page.resume_key
    ordered, count = sorted(starts), min(STREAMS_MAX, len(starts))
    return list(pairwise([*(ordered[index * len(ordered) // count] for index in range(count)), MAX_KEY]))


class RangeUnavailable(Unavailable):
    """The range of `key` did not return a page."""

    def __init__(self, reason: str, key: bytes) -> None:
        super().__init__(reason)
        self.key = key


class SpanReader:
    """The pages of some ascending spans, with the versions that `ExportWithLeases` selects."""

    def __init__(self, database: KvDatabase, spans: Sequence[Span], after: int, read_ts: int) -> None:
        self._database = database
        self._requests: deque[ExportWithLeases] = deque()
        self.extend(spans, after, read_ts)

    def extend(self, spans: Sequence[Span], after: int, read_ts: int) -> None:
        """Read these spans after the others."""
        self._requests.extend(ExportWithLeases(start, end, after, read_ts, 0) for start, end in spans)

    @property
    def done(self) -> bool:
        """Whether all pages have been read."""
        return not self._requests

    def next_page(self, skipped: DroppedSpans | None = None) -> Coro[ExportResponse]:
        """Read the next page, which may be empty. Raises HistoryCollected or Unavailable."""
        request = self._requests[0]
        span = None if skipped is None else skipped.keys.containing(request.start)
        if span is None:
            page = yield from self._fetch(request)
        else:  # The range of dropped rows may be unavailable.
            page = ExportResponse((), 0, span[1], 0)
        if skipped is not None:
            page = skipped.filter_page(page)
        self._requests.popleft()
        if page.resume_key < request.end:
            self._requests.appendleft(request.replace(start=page.resume_key, start_ts=page.resume_ts))
        return page

    def _fetch(self, request: ExportWithLeases) -> Coro[ExportResponse]:
        timeout = PAGE_TIMEOUT_FACTOR * self._database.timeout
        result = yield from self._database.router.call(request.start, request, timeout)
        page = result.reply
        if type(page) is BelowSafePoint:
            raise HistoryCollected(page.safe_point)
        if type(page) is not ExportResponse:
            raise RangeUnavailable(str(read_error(result)), request.start)
        return page


def read_dropped(database: KvDatabase, read_ts: int, hold: GcHold) -> Coro[DroppedSpans]:
    """Read the catalogs, and return the spans that were dropped by `read_ts`."""
    dropped = DroppedSpans(read_ts)
    catalogs = SpanReader(database, [CATALOGS], 0, read_ts)
    while not catalogs.done:
        for version in (yield from catalogs.next_page()).versions:
            dropped.add(version)
        yield from hold.renew_if_due()
    dropped.finish()
    return dropped


def _attachment_rows(page: ExportResponse) -> tuple[Version, ...]:
    """Return the rows that would attach the kept versions of a page."""
    return tuple([(COORDINATION_SPACE + attachment_key(lease_id, key), ts, key) for key, ts, lease_id in page.kept])


class Exporter:
    """The pages of one backup. With `throttle`, it reads one page at a time and pauses while other clients work.

    One more stream follows `streams`. It has every lease record that exists at some time from `after` to `read_ts`, so
    that a restore needs no records from earlier backups, which may be of format 1. It also gets an attachment row for
    each kept version (rule E11), and at the end the deadline of each lease.
    """

    def __init__(
        self, database: KvDatabase, streams: Sequence[Span], after: int, read_ts: int, hold: GcHold, throttle: bool
    ) -> None:
        self._database, self._hold, self._throttle = database, hold, throttle
        self._readers = [SpanReader(database, spans_without(*each, NOT_BACKED_UP), after, read_ts) for each in streams]
        records = SpanReader(database, [LEASE_RECORDS] if after else [], 0, after)
        records.extend([LEASE_RECORDS], after, read_ts)
        self._readers.append(records)
        self._checks: list[Callable[[Sequence[Version]], None]] = [
            *(RowChecker(each, after, read_ts).check for each in streams),
            partial(check_lease_rows, newest=read_ts),
        ]
        # An incremental backup keeps the rows of later drops, because it can be restored to a time before them.
        self._dropped_by_ts = after or read_ts
        self._dropped: DroppedSpans | None = None
        self._sampled_ts = read_ts + 1
        self._sampled_at = self._resumed_at = database.context.clock()
        self._is_busy = False
        self._read_ts = read_ts
        self._undated: set[int] = set()  # the leases whose deadlines have yet to be read
        self.bytes_read = 0

    @property
    def done(self) -> bool:
        """Whether all pages have been read."""
        return all(each.done for each in self._readers) and not self._undated

    def next_pages(self) -> Coro[list[tuple[int, tuple[Version, ...]]]]:
        """Read and check some pages, and return each with the index of its stream.

        Raises BackupError, HistoryCollected or Unavailable.
        """
        yield from self._hold.renew_if_due()
        if self._throttle:
            yield from self._pause()
        if self._dropped is None:
            self._dropped = yield from read_dropped(self._database, self._dropped_by_ts, self._hold)
        indexes = [index for index, reader in enumerate(self._readers) if not reader.done]
        if not indexes:
            return [(len(self._readers) - 1, (yield from self._next_deadlines()))]
        indexes = indexes[:1] if self._is_busy else indexes
        pages = yield from Gather(tuple([self._readers[index].next_page(self._dropped) for index in indexes]))
        self.bytes_read += sum(page.size for page in pages)
        streams = [(index, page.versions) for index, page in zip(indexes, pages, strict=True)]
        if indexes[-1] == len(self._readers) - 1:
            self._undated |= {record_id(key[1:]) for key, _, value in pages[-1].versions if is_live(value)} - {0}
        streams += [(len(self._readers) - 1, _attachment_rows(page)) for page in pages if page.kept]
        try:
            for index, versions in streams:
                self._checks[index](versions)
        except Malformed as error:
            raise BackupError(
                f"the backup was abandoned, because a restore would refuse it: {error}; upgrade all nodes to this "
                "release, or take a full backup"
            ) from None
        return streams

    def _next_deadlines(self) -> Coro[tuple[Version, ...]]:
        """Return rows with the deadlines of some leases, in milliseconds since 1970. One that has ended gets 0."""
        lease_ids = [self._undated.pop() for _ in range(min(len(self._undated), DEADLINES_PER_PAGE))]
        live = yield from lease_client(self._database).inspect(lease_ids)
        now = self._database.context.wall_clock()
        deadlines = {each: round(1000 * (now + live[each].remaining)) if each in live else 0 for each in lease_ids}
        return tuple(
            (record_range_key(each) + DEADLINE_SUFFIX, self._read_ts, deadline.to_bytes(8))
            for each, deadline in deadlines.items()
        )

    def _pause(self) -> Coro[None]:
        """Sleep in proportion to the work since the last pause, and to the activity of other clients."""
        clock = self._database.context.clock
        now = clock()
        if now - self._resumed_at < PACE_SAMPLE_SECONDS:
            return
        timestamp = yield from self._database.router.get_timestamps()
        if timestamp is not None:
            rate = ((timestamp - self._sampled_ts) // TIMESTAMP_STEP - 1) / (now - self._sampled_at)
            self._sampled_ts, self._sampled_at, self._is_busy = timestamp, now, rate > IDLE_RATE_MAX
            if self._is_busy:
                factor = BUSY_PAUSE_FACTOR * min(1.0, rate / BUSY_RATE)
                yield Sleep(min(PAUSE_SECONDS_MAX, factor * (now - self._resumed_at)))
        self._resumed_at = clock()
