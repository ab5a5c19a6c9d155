"""The choice of the chain and the timestamp that a restore uses."""

from collections.abc import Iterable
from datetime import datetime
from typing import NamedTuple

from argosy.backup.manifest import UNKNOWN_END, BackupError, Manifest, Period
from argosy.backup.repository import Repository
from argosy.backup.verify import check_number
from argosy.txn.protocol.errors import BadInput, BadType


class RestoreTarget(NamedTuple):
    """The backups to read, oldest first, and the timestamp with its precision in seconds.

    `newest_ts` is the timestamp of the cluster's newest backup, up to which it is known to have issued versions.
    """

    chain: list[Manifest]
    timestamp: int
    precision: float
    newest_ts: int


def select_target(repository: Repository, at: object, backup: object) -> RestoreTarget:
    """Return the target for a timestamp or time `at`, for the number `backup`, or else for the newest backup."""
    if at is not None and backup is not None:
        raise BadInput("a restore takes either `at` or `backup`, not both")
    if at is not None and type(at) is not int and not isinstance(at, datetime):
        raise BadType(f"at must be an integer timestamp or a datetime, not {at!r}")
    numbers = repository.require_numbers()
    timestamp: int | None = None
    precision = 0.0
    if isinstance(at, datetime):
        number, timestamp, precision = _find_time(repository, at)
    elif isinstance(at, int):
        number, timestamp = _find_timestamp(repository, at), at
    else:
        number = numbers[-1] if backup is None else check_number(backup)
    chain = repository.chain(number)
    newest_ts = max(each.timestamp for each in repository.intact_manifests() if each.cluster_id == chain[-1].cluster_id)
    return RestoreTarget(chain, timestamp or chain[-1].timestamp, precision, newest_ts)


def last_backup_before(repository: Repository, before: int | datetime) -> int:
    """Return the number of the newest backup that is older than a timestamp or a time. Raises `BackupError`."""
    repository.require_numbers()
    for each in repository.intact_manifests():
        is_older = each.timestamp < before if isinstance(before, int) else each.time < _seconds_of(before)
        if is_older:
            return each.number
    raise BackupError(f"no intact backup in {repository.name} is older than {before}; `argosy backup list` shows them")


def _find_timestamp(repository: Repository, timestamp: int) -> int:
    for each in repository.intact_manifests():
        if timestamp == each.timestamp or 0 < each.after < timestamp < each.timestamp:
            return each.number
    raise _not_covered(repository, f"timestamp {timestamp}")


def _seconds_of(time: datetime) -> float:
    try:
        return time.timestamp()
    except ValueError, OverflowError:
        return -1.0


def _find_time(repository: Repository, at: datetime) -> tuple[int, int, float]:
    """Return the backup, timestamp and precision for a time. A time without a zone is local."""
    time = _seconds_of(at)
    later: Manifest | None = None
    found = None
    markers: list[Period] = []
    for each in repository.intact_manifests():
        if abs(time - each.time) < 0.0011:  # Listings show whole milliseconds.
            return each.number, each.timestamp, 0.0
        if time < each.latest_time:
            found = None  # The clock has been set back since, and the newer backups have this one's writes.
        elif later is not None and later.base_id == each.id and time < later.latest_time:
            periods = [period for period in later.timeline if each.timestamp <= period[2] <= later.timestamp]
            markers = [period for period in periods if period[1] == UNKNOWN_END]
            periods = [period for period in periods if period not in markers]
            found = later.number, *timestamp_at([(each.time, each.time, each.timestamp), *periods], time)
        if found and not each.after:  # The chain begins here.
            break
        later = each
    if found is None:
        raise _not_covered(repository, at.isoformat())
    if any(found[1] >= timestamp for _, _, timestamp in markers):
        raise BackupError(
            f"the cluster's clock was set back by an unknown amount, so it may have shown {at.isoformat()} twice; "
            "give an earlier time, a timestamp or the number of a backup, which `argosy backup list` shows"
        )
    return found


def timestamp_at(periods: Iterable[Period], time: float) -> tuple[int, float]:
    """Return the newest timestamp that is known not to be later than `time`, and by how many seconds it may be earlier.

    A period must start at or before `time`. If the clock showed that time twice, the first counts (rule O7).
    """
    found = []
    for timestamp, start, end in sorted((timestamp, start, end) for start, end, timestamp in periods):
        if start <= time:
            found.append((timestamp, end))
        if found and max(start, end) > time:
            break
    timestamp, end = max(found)
    return timestamp, max(0.0, time - end)


def _not_covered(repository: Repository, what: str) -> BackupError:
    return BackupError(
        f"no intact backup in {repository.name} covers {what}; a chain covers the time from its full backup to its "
        "last incremental one, as `argosy backup list` shows"
    )
