"""The node's monotonic clock, and wall time. Other modules use these instead of `time` and `datetime`.

The monotonic clock includes suspended time where the system offers that, so that a lease also expires during a suspend.
Leases depend on its rate, never on its value (docs/internals/replication.md). Wall time is used for display,
certificates, the retention of old versions (txn/gc/safe_point.py), and the TTLs of an embedded database across a boot.
"""

import time
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path
from typing import Protocol

Duration = float | timedelta  # A number is in seconds.

_CLOCK = getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC)


class ClockPort(Protocol):
    """The clock interface that drivers use."""

    def now(self) -> float:
        """Return the seconds since an arbitrary moment. The value never decreases."""
        ...


class Clock:
    """The clock of a real node, as opposed to a simulated one."""

    __slots__ = ()

    # Returns the seconds since the machine booted, including suspended time.
    now = staticmethod(partial(time.clock_gettime, _CLOCK))


def boot_name() -> bytes:
    """Return a name for the moment from which `Clock` counts, or no bytes if the system has none.

    A container's time namespace can shift that moment.
    """
    name = b""
    with suppress(OSError):
        name += Path("/proc/sys/kernel/random/boot_id").read_bytes()
        name += Path("/proc/self/timens_offsets").read_bytes()
    return name


def to_seconds[T](duration: T | timedelta) -> T | float:
    """Return the seconds of a `timedelta`. Any other value is returned as it is, for the caller to check."""
    return duration.total_seconds() if isinstance(duration, timedelta) else duration


def wall_time() -> float:
    """Return the seconds since the Unix epoch."""
    return time.time()


def local_offset(seconds: float) -> int:
    """Return the seconds by which this process's time zone is ahead of UTC at a time since the Unix epoch."""
    return time.localtime(seconds).tm_gmtoff


def days_from_now(days: int) -> datetime:
    """Return the UTC time `days` days from now."""
    return datetime.now(UTC) + timedelta(days=days)


def days_until(date: datetime) -> int:
    """Return the whole days until `date`, which are negative if it has passed."""
    return (date - datetime.now(UTC)) // timedelta(days=1)
