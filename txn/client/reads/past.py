"""Snapshots as of a time of day, or of some time ago (rule O5).

A time of day is looked up by the client's clock, as an age, and by the cluster's. The older result counts (rule O7).
"""

from collections.abc import Iterable
from datetime import UTC, datetime, timedelta
from typing import Final, NamedTuple

from argosy.node.base.clock import Duration
from argosy.node.base.coroutine import Coro
from argosy.node.protocol.messages import Refused
from argosy.ranges.placement.protocol.timeline import GetPastTimestamp, PastTimestamp
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import NO_TIMESTAMP_MESSAGE, BadInput, HistoryCollected, Unavailable

PointInTime = int | datetime | timedelta  # a timestamp, a time of day, or an age
ROUNDING_SECONDS: Final = 0.001  # A datetime of the present may be rounded up.


class Snapshot(NamedTuple):
    """A read-only transaction, and the time whose data it reads if it was chosen by time."""

    transaction: KvTransaction
    time: datetime | None


def open_snapshot(database: KvDatabase, at: PointInTime | None, staleness: Duration = 0.0) -> Coro[Snapshot]:
    """Begin a snapshot like `KvDatabase.snapshot`. A time can also raise HistoryCollected."""
    if staleness or not isinstance(at, (datetime, timedelta)):
        return Snapshot((yield from database.snapshot(at, staleness)), time=None)
    wall_time = database.context.wall_clock()
    age = age_of(at, wall_time)
    period = yield from _find_period(database, age)
    found = [_moment_in(period, wall_time, age)]
    if isinstance(at, datetime):
        period = yield from _ask(database, GetPastTimestamp(0.0, time_of_day=wall_time - age), database.timeout)
        found.append(_moment_in(period, wall_time - age, 0.0))
    oldest_ts = min(read_ts for read_ts, _ in found)
    used = max(time for read_ts, time in found if read_ts == oldest_ts)
    return Snapshot((yield from database.snapshot(oldest_ts)), used)


def _moment_in(period: PastTimestamp, origin: float, age: float) -> tuple[int, datetime]:
    """Return the timestamp of a period, and its last time that has this age. All ages count from `origin`."""
    if period.start_age < age:
        oldest = datetime.fromtimestamp(int(origin - period.start_age) + 1, UTC)
        message = f"the history reaches back only to {oldest}; choose a later time, or restore from a backup"
        raise HistoryCollected(period.read_ts, message)
    return period.read_ts, datetime.fromtimestamp(origin - max(age, period.end_age), UTC)


def _ask(database: KvDatabase, request: GetPastTimestamp, timeout: float) -> Coro[PastTimestamp]:
    reply = yield from database.router.call_pd(request, timeout)
    if type(reply) is Refused:
        raise BadInput(reply.reason)
    if type(reply) is not PastTimestamp:
        raise Unavailable(NO_TIMESTAMP_MESSAGE)
    return reply


def time_of(database: KvDatabase, timestamp: int) -> Coro[datetime | None]:
    """Return a time shortly before a timestamp was issued, or None if the cluster knows none."""
    return (yield from times_of(database, [timestamp]))[timestamp]


def times_of(database: KvDatabase, timestamps: Iterable[int]) -> Coro[dict[int, datetime | None]]:
    """Return `time_of` each timestamp. Those that follow the same idle period share a request."""
    times: dict[int, datetime | None] = dict.fromkeys(sorted(timestamps, reverse=True))
    period: PastTimestamp | None = None
    time: datetime | None = None
    for each in times:
        if period is None or period.read_ts >= each:
            period = yield from _ask(database, GetPastTimestamp(0.0, below_ts=each), database.timeout)
            if period.read_ts >= each:
                break
            time = datetime.fromtimestamp(database.context.wall_clock() - period.end_age, UTC)
        times[each] = time
    return times


def age_of(at: datetime | timedelta, wall_time: float) -> float:
    """Return the seconds from `at` until `wall_time`. A time without a zone is local. Raises BadInput."""
    if isinstance(at, timedelta):
        if at.total_seconds() < 0:
            raise BadInput("a timedelta says how long ago, so it must not be negative")
        return at.total_seconds()
    try:
        age = wall_time - at.timestamp()
    except ValueError, OverflowError:
        raise BadInput(f"the time {at} is out of range") from None
    if age < -ROUNDING_SECONDS:
        raise BadInput(f"the time {at} is in the future; it is now {datetime.fromtimestamp(int(wall_time), at.tzinfo)}")
    return max(0.0, age)


def _find_period(database: KvDatabase, age: float) -> Coro[PastTimestamp]:
    """Return a period that began at least `age` seconds before this call, or else the oldest one.

    The leader counts ages from its answer, which may come much later than the call. The result has the lowest age that
    the period's start can have had at the call, and the highest that its end can have had.
    """
    clock = database.context.clock
    called_at = clock()
    delay = 0.0
    while delay < database.timeout:
        request = GetPastTimestamp(age + 2 * delay)
        reply = yield from _ask(database, request, database.timeout - delay)
        asked_after, delay = delay, clock() - called_at
        if reply.start_age - delay >= age or reply.start_age < request.seconds:
            return reply.replace(start_age=reply.start_age - delay, end_age=reply.end_age - asked_after)
    raise Unavailable(NO_TIMESTAMP_MESSAGE)
