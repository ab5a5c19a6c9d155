"""Snapshots as of a time of day, or of some time ago (rule O5).

The client turns a time of day into an age by its own clock, so that clock is never compared with a node's.
"""

from datetime import UTC, datetime, timedelta
from typing import Final, NamedTuple

from argosy.node.base.clock import Duration
from argosy.node.base.coroutine import Coro
from argosy.node.protocol.versions import SHARING_VERSION
from argosy.ranges.placement.protocol.timeline import GetPastTimestamp, PastTimestamp
from argosy.txn.client.cluster_version import has_cluster_version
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
    """Begin a snapshot like `KvDatabase.snapshot`. A time can also raise HistoryCollected or ClusterTooOld."""
    if staleness or not isinstance(at, datetime | timedelta):
        return Snapshot((yield from database.snapshot(at, staleness)), time=None)
    is_time_of_day = isinstance(at, datetime) and (yield from has_cluster_version(database, SHARING_VERSION))
    wall_time = database.context.wall_clock()
    age = age_of(at, wall_time)
    period = yield from _find_period(database, age, is_time_of_day)
    if period.start_age < age:
        oldest = datetime.fromtimestamp(int(wall_time - period.start_age) + 1, UTC)
        message = f"the history reaches back only to {oldest}; choose a later time, or restore from a backup"
        raise HistoryCollected(period.read_ts, message)
    time = datetime.fromtimestamp(wall_time - max(age, period.end_age), UTC)
    return Snapshot((yield from database.snapshot(period.read_ts)), time)


def time_of(database: KvDatabase, timestamp: int) -> Coro[datetime | None]:
    """Return a time shortly before a timestamp was issued, or None if the cluster knows none."""
    if not (yield from has_cluster_version(database, SHARING_VERSION)):
        return None
    period = yield from database.router.call_pd(GetPastTimestamp(0.0, below_ts=timestamp), database.timeout)
    if type(period) is not PastTimestamp:
        raise Unavailable(NO_TIMESTAMP_MESSAGE)
    if period.read_ts >= timestamp:
        return None
    return datetime.fromtimestamp(database.context.wall_clock() - period.end_age, UTC)


def age_of(at: datetime | timedelta, wall_time: float) -> float:
    """Return the seconds from `at` until `wall_time`. A time without a zone is local. Raises BadInput."""
    if isinstance(at, timedelta):
        if at.total_seconds() < 0:
            raise BadInput("a timedelta says how long ago, so it must not be negative")
        return at.total_seconds()
    try:
        age = wall_time - at.timestamp()
    except (ValueError, OverflowError):
        raise BadInput(f"the time {at} is out of range") from None
    if age < -ROUNDING_SECONDS:
        raise BadInput(f"the time {at} is in the future; it is now {datetime.fromtimestamp(int(wall_time), at.tzinfo)}")
    return max(0.0, age)


def _find_period(database: KvDatabase, age: float, is_time_of_day: bool) -> Coro[PastTimestamp]:
    """Return a period that began at least `age` seconds before this call, or else the oldest one.

    The leader counts ages from its answer, which may come much later than the call. The result has the lowest ages that
    the period can have had at the call.
    """
    clock = database.context.clock
    called_at = clock()
    delay = 0.0
    while delay < database.timeout:
        request = GetPastTimestamp(age + 2 * delay, is_time_of_day)
        reply = yield from database.router.call_pd(request, database.timeout - delay)
        if type(reply) is not PastTimestamp:
            break
        delay = clock() - called_at
        if reply.start_age - delay >= age or reply.start_age < request.seconds:
            return PastTimestamp(reply.start_age - delay, reply.end_age - delay, reply.read_ts)
    raise Unavailable(NO_TIMESTAMP_MESSAGE)
