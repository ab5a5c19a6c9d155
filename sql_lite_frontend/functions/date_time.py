"""Extraction, truncation, formatting and arithmetic for dates and timestamps. No argument is ever None."""

import re
from calendar import monthrange
from collections.abc import Callable
from datetime import date, datetime, time, timedelta
from typing import Any

from argosy.sql.base.errors import SqlError
from argosy.sql.base.values import EPOCH, MICROSECOND, date_to_days, days_to_date

_EXTRACTORS: dict[str, Callable[[datetime], int]] = {
    "year": lambda dt: dt.year,
    "quarter": lambda dt: (dt.month + 2) // 3,
    "month": lambda dt: dt.month,
    "week": lambda dt: dt.isocalendar().week,
    "day": lambda dt: dt.day,
    "doy": lambda dt: dt.timetuple().tm_yday,
    "dow": lambda dt: dt.isoweekday() % 7,
    "isodow": lambda dt: dt.isoweekday(),
    "hour": lambda dt: dt.hour,
    "minute": lambda dt: dt.minute,
    "second": lambda dt: dt.second,
    "microsecond": lambda dt: dt.microsecond,
    "epoch": lambda dt: (dt - EPOCH) // MICROSECOND // 1_000_000,
}
_FORMAT_CODES: dict[str, Callable[[datetime], str]] = {
    "Y": lambda dt: f"{dt.year:04}",
    "m": lambda dt: f"{dt.month:02}",
    "d": lambda dt: f"{dt.day:02}",
    "H": lambda dt: f"{dt.hour:02}",
    "M": lambda dt: f"{dt.minute:02}",
    "S": lambda dt: f"{dt.second:02}",
    "f": lambda dt: f"{dt.second:02}.{dt.microsecond // 1000:03}",
    "j": lambda dt: f"{_EXTRACTORS['doy'](dt):03}",
    "w": lambda dt: str(_EXTRACTORS["dow"](dt)),
    "s": lambda dt: str(_EXTRACTORS["epoch"](dt)),
    "%": lambda dt: "%",
}
_TRUNCATORS: dict[str, Callable[[datetime], datetime]] = {
    "year": lambda dt: datetime(dt.year, 1, 1),
    "quarter": lambda dt: datetime(dt.year, (dt.month - 1) // 3 * 3 + 1, 1),
    "month": lambda dt: datetime(dt.year, dt.month, 1),
    "week": lambda dt: datetime(dt.year, dt.month, dt.day) - timedelta(days=dt.weekday()),
    "day": lambda dt: datetime(dt.year, dt.month, dt.day),
    "hour": lambda dt: dt.replace(minute=0, second=0, microsecond=0),
    "minute": lambda dt: dt.replace(second=0, microsecond=0),
    "second": lambda dt: dt.replace(microsecond=0),
}


_MONTHS_PER_UNIT = {"month": 1, "quarter": 3, "year": 12}
_SECONDS_PER_UNIT = {"second": 1, "minute": 60, "hour": 3_600, "day": 86_400, "week": 604_800}


def _to_datetime(value: date) -> datetime:
    return value if isinstance(value, datetime) else datetime.combine(value, time())


def _lookup(table: dict[str, Any], name: str, description: str) -> Any:
    entry = table.get(name)
    if entry is None:
        raise SqlError("22023", f"unknown {description} {name[:40]!r}", hint="use one of: " + ", ".join(table))
    return entry


def date_part(name: str, value: date) -> int:
    """Evaluate EXTRACT(name FROM value), which is always an integer."""
    part: int = _lookup(_EXTRACTORS, name.lower(), "date part")(_to_datetime(value))
    return part


def date_trunc(name: str, value: date) -> datetime:
    """Truncate `value` to the start of the unit `name`, such as a year or a month."""
    truncated: datetime = _lookup(_TRUNCATORS, name.lower(), "date_trunc unit")(_to_datetime(value))
    return truncated


def add_interval(value: date, count: int, unit: str) -> datetime:
    """Add `count` units to `value`. Raises 22003 if the result is out of range.

    Adding months keeps the day of the month, or uses the last day if the target month is shorter.
    """
    dt = _to_datetime(value)
    try:
        if unit not in _MONTHS_PER_UNIT:
            return dt + timedelta(
                seconds=count * int(_lookup(_SECONDS_PER_UNIT | _MONTHS_PER_UNIT, unit, "INTERVAL unit"))
            )
        year, month = divmod(dt.year * 12 + dt.month - 1 + count * _MONTHS_PER_UNIT[unit], 12)
        return dt.replace(year=year, month=month + 1, day=min(dt.day, monthrange(year, month + 1)[1]))
    except (ValueError, OverflowError):
        raise SqlError("22003", "TIMESTAMP is out of range (years 1 to 9999)") from None


def strftime(pattern: str, value: date) -> str:
    """Format `value` with a pattern such as '%Y-%m-%d', using SQLite's format codes."""
    dt = _to_datetime(value)
    return re.sub(
        r"%(.?)", lambda match: _lookup(_FORMAT_CODES, match[1], "strftime format code")(dt), pattern, flags=re.DOTALL
    )


def add_days(value: date, days: int) -> date:
    """Evaluate DATE + INTEGER. Raises 22003 if the result is out of range."""
    try:
        return days_to_date(date_to_days(value) + days)
    except (ValueError, OverflowError):
        raise SqlError("22003", "DATE is out of range (years 1 to 9999)") from None


def subtract_days(value: date, days: int) -> date:
    """Evaluate DATE - INTEGER. Raises 22003 if the result is out of range."""
    return add_days(value, -days)


def days_between(end: date, start: date) -> int:
    """Evaluate DATE - DATE, in days."""
    return date_to_days(end) - date_to_days(start)
