"""Holds, with which backups and active work keep garbage collection from passing a timestamp (rules F6 and F7).

A hold is a row of the system key space. A backup writes it without a deadline, and renews it by writing it again. The
collector adds the deadline when it first sees the row, so expiry depends on no client's clock. The holds of active
work are written by a node (`txn/gc/hold_service.py`), with the time of its own clock.
"""

from collections.abc import Callable
from contextlib import suppress
from typing import Final, NamedTuple

from argosy.node.base.codec import decode_plain, encode_plain
from argosy.node.base.coroutine import Coro
from argosy.node.base.errors import Malformed
from argosy.ranges.base.timestamp import TIMESTAMP_MAX
from argosy.ranges.placement.protocol.admin import ClusterStatusResponse, GetClusterStatus
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.errors import OPERATION_ERRORS
from argosy.txn.protocol.holds import ListedHold
lazy from argosy.node.base.stalls import Stall, decode_stall

HOLDS_START: Final = b"backup/hold/"
HOLDS_END: Final = b"backup/hold0"
WORK_PREFIX: Final = HOLDS_START + b"work/"  # The ids of backups are hexadecimal, so they sort before it.
HOLD_SECONDS_MAX: Final = 31 * 86_400
ISSUED_SAMPLES_MAX: Final = 1_024

_VersionedRows = list[tuple[bytes, bytes, int]]


class Hold(NamedTuple):
    """The highest permitted safe point, the lifetime, and the wall-clock deadline or 0. Times are in whole seconds."""

    timestamp: int
    seconds: int
    deadline: int = 0

    def encode(self) -> bytes:
        """Return the stored form."""
        return encode_plain(tuple(self))


def _decode(value: bytes) -> Hold:
    """Decode a row. A malformed one counts as a hold that has expired."""
    with suppress(Malformed, TypeError):
        hold = Hold(*decode_plain(value))
        if all([type(each) is int for each in tuple(hold)]) and 0 <= hold.seconds <= HOLD_SECONDS_MAX:  # noqa: C419
            return hold
    return Hold(0, 0, 1)


class WorkRecord(NamedTuple):
    """The stored hold of active work. It ends `seconds` after `renewed_at`, or `max_seconds` after `began_at`."""

    timestamp: int
    holder: str
    began_at: float
    renewed_at: float
    seconds: float
    max_seconds: float

    def encode(self) -> bytes:
        """Return the stored form."""
        return encode_plain(tuple(self))


def _live_work(value: bytes, now: float) -> WorkRecord | None:
    """Decode a row. Returns None if it is malformed or has expired."""
    with suppress(Malformed, TypeError, OverflowError):
        record = WorkRecord(*decode_plain(value))
        is_renewed = abs(now - record.renewed_at) < record.seconds  # The clock may have been set back.
        if is_renewed and now - record.began_at < record.max_seconds:
            return record if type(record.timestamp) is int and type(record.holder) is str else None
    return None


def list_holds(database: KvDatabase, now: float) -> Coro[tuple[ListedHold, ...]]:
    """Return the holds that have not expired, oldest first. `database` must be on the system key space."""
    holds = []
    for key, value in (yield from database.scan(HOLDS_START, HOLDS_END)):
        if key < WORK_PREFIX:
            hold = _decode(value)
            if not hold.deadline or hold.deadline > now:
                backup_id = key.removeprefix(HOLDS_START).decode(errors="replace")
                holds.append(ListedHold(f"backup {backup_id}", hold.timestamp, age_seconds=None))
        elif (record := _live_work(value, now)) is not None:
            holds.append(ListedHold(record.holder, record.timestamp, max(0.0, now - record.began_at)))
    return tuple(sorted(holds, key=lambda each: each.timestamp))


class HoldMonitor:
    """The collector's view of the holds. `database` must be on the system key space.

    A database that `is_offline` has no clients, so only the holds of backups count.
    """

    def __init__(self, database: KvDatabase, wall_clock: Callable[[], float], is_offline: bool = False) -> None:
        self._is_offline = is_offline
        self._database = database
        self._wall_clock = wall_clock
        # The deadlines by key and version. A hold thus also expires while a full disk refuses to store its deadline.
        self._deadlines: dict[tuple[bytes, int], int] = {}
        # Timestamps by the time at which they had been issued. They bound a hold's age whatever its client reports.
        self._issued: list[tuple[float, int]] = []

    def limit(self) -> Coro[int]:
        """Return the highest timestamp up to which a pass may collect, and delete the holds that have expired."""
        now = self._wall_clock()  # A slow read must not make a hold look expired.
        snapshot = self._database.begin()
        rows = yield from snapshot.scan_versioned(HOLDS_START, HOLDS_END)
        if len(self._issued) >= ISSUED_SAMPLES_MAX:
            del self._issued[1::2]
        self._issued.append((self._wall_clock(), snapshot.start_ts))
        backup_limit = yield from self._backup_limit([row for row in rows if row[0] < WORK_PREFIX])
        work_limit = yield from self._work_limit([row for row in rows if row[0] >= WORK_PREFIX], now)
        return min(backup_limit, work_limit)

    def _work_limit(self, rows: _VersionedRows, now: float) -> Coro[int]:
        ends_all = bool(rows) and (self._is_offline or (yield from self._is_disk_full()))
        held = []
        for key, value, version in rows:
            record = _live_work(value, now)
            if record is None or ends_all or record.timestamp < self._issued_by(now - record.max_seconds):
                with suppress(*OPERATION_ERRORS):  # The owner may just have renewed the hold.
                    yield from self._database.put_if(key, None, version)
            else:
                held.append(record.timestamp - 1)  # A transaction can write only above the safe point (rule F4).
        return max(0, min(held, default=TIMESTAMP_MAX))

    def _issued_by(self, time: float) -> int:
        return max((timestamp for issued_at, timestamp in self._issued if issued_at <= time), default=0)

    def _is_disk_full(self) -> Coro[bool]:
        status = yield from self._database.router.call_pd(GetClusterStatus(), self._database.timeout)
        reasons = status.write_stall_reasons if isinstance(status, ClusterStatusResponse) else ()
        return Stall.FULL_DISK in map(decode_stall, reasons)

    def _backup_limit(self, rows: _VersionedRows) -> Coro[int]:
        now = self._wall_clock()
        limit = TIMESTAMP_MAX
        known, self._deadlines = self._deadlines, {}
        for key, value, version in rows:
            hold = _decode(value)
            latest = int(now) + 1 + hold.seconds  # A later deadline means that the clock has been set back.
            deadline = min(hold.deadline or known.get((key, version), latest), latest)
            self._deadlines[key, version] = deadline
            if deadline > now:
                limit = min(limit, hold.timestamp)
            if deadline <= now or deadline != hold.deadline:
                update = Hold(hold.timestamp, hold.seconds, deadline).encode() if deadline > now else None
                with suppress(*OPERATION_ERRORS):  # The owner may just have renewed the hold.
                    yield from self._database.put_if(key, update, version)
        return limit
