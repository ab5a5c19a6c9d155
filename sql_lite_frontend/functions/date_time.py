"""Extraction, truncation, formatting and arithmetic for dates and timestamps. No argument is ever None."""

import re
from collections.abc import Callable
from datetime import time, timedelta

from argosy.node.base.dates import date, datetime, hide_date_classes
from argosy.sql.base.datatypes.registry import CASTS
from argosy.sql.base.errors import SqlError
from argosy.sql.base.infinity import Infinity
from argosy.sql.base.temporal import read_timestamp, to_timestamp
from argosy.sql.base.types import Type
from argosy.sql.base.values import EPOCH, MICROSECOND, date_to_days, days_to_date

__dir__ = hide_date_classes(globals())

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
    "milliseconds": lambda dt: dt.second * 1_000 + dt.microsecond // 1_000,
    "microseconds": lambda dt: dt.second * 1_000_000 + dt.microsecond,
    "isoyear": lambda dt: dt.isocalendar().year,
    "decade": lambda dt: dt.year // 10,
    "century": lambda dt: (dt.year + 99) // 100,
    "millennium": lambda dt: (dt.year + 999) // 1_000,
    **dict.fromkeys(("timezone", "timezone_hour", "timezone_minute"), lambda dt: 0),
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
    "e": lambda dt: f"{dt.day:2}",
    "F": lambda dt: dt.date().isoformat(),
    "T": lambda dt: dt.time().isoformat("seconds"),
    "R": lambda dt: dt.time().isoformat("minutes"),
    "I": lambda dt: f"{(dt.hour + 11) % 12 + 1:02}",
    "p": lambda dt: "AM" if dt.hour < 12 else "PM",
    "u": lambda dt: str(dt.isoweekday()),
    "U": lambda dt: f"{(_EXTRACTORS['doy'](dt) + 6 - dt.isoweekday() % 7) // 7:02}",
    "W": lambda dt: f"{(_EXTRACTORS['doy'](dt) + 6 - dt.weekday()) // 7:02}",
    "V": lambda dt: f"{dt.isocalendar().week:02}",
    "G": lambda dt: f"{dt.isocalendar().year:04}",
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
    **dict.fromkeys(
        ("millisecond", "milliseconds"), lambda dt: dt.replace(microsecond=dt.microsecond // 1_000 * 1_000)
    ),
    "decade": lambda dt: datetime(max(dt.year // 10 * 10, 1), 1, 1),
    "century": lambda dt: datetime((dt.year - 1) // 100 * 100 + 1, 1, 1),
}


TIME_PARTS = ("hour", "minute", "second", "microsecond", "milliseconds", "microseconds", "epoch")


def lookup[T](table: dict[str, T], name: str, description: str) -> T:
    """Return the entry for a name that the user wrote. Raises 22023 with the list of names."""
    entry = table.get(name)
    if entry is None:
        raise SqlError("22023", f"unknown {description} {name[:40]!r}", hint="use one of: " + ", ".join(table))
    return entry


def date_part(name: str, value: date) -> int:
    """Evaluate EXTRACT(name FROM value), which is always an integer."""
    part: int = lookup(_EXTRACTORS, name.lower(), "date part")(to_timestamp(value))
    return part


def date_trunc(name: str, value: date) -> datetime:
    """Truncate `value` to the start of the unit `name`, such as a year or a month."""
    truncate = lookup(_TRUNCATORS, name.lower(), "date_trunc unit")
    return value if isinstance(value, Infinity) else truncate(to_timestamp(value))


def strftime(pattern: str, value: date) -> str:
    """Format `value` with a pattern such as '%Y-%m-%d', using SQLite's format codes."""
    dt = to_timestamp(value)
    return re.sub(
        r"%(.?)", lambda match: lookup(_FORMAT_CODES, match[1], "strftime format code")(dt), pattern, flags=re.DOTALL
    )


def add_days(value: date, days: int) -> date:
    """Evaluate DATE + INTEGER. Raises 22003 if the result is out of range."""
    if isinstance(value, Infinity):
        return value
    try:
        return days_to_date(date_to_days(value) + days)
    except ValueError, OverflowError:
        raise SqlError("22003", "DATE is out of range (years 1 to 9999)") from None


def subtract_days(value: date, days: int) -> date:
    """Evaluate DATE - INTEGER. Raises 22003 if the result is out of range."""
    return add_days(value, -days)


def days_between(end: date, start: date) -> int:
    """Evaluate DATE - DATE, in days."""
    return date_to_days(end) - date_to_days(start)


def truncate_to_date(text: str) -> date:
    """Evaluate CAST(text AS DATE), which unlike an implicit conversion drops a time of day. Raises 22P02."""
    try:
        return read_timestamp(text.strip()).date()
    except ValueError, OverflowError:
        value: date = CASTS[Type.DATE](text)
        return value


def to_sqlite_text(value: date | time) -> str:
    """Format a date, a time or a timestamp as SQLite does: in whole seconds and without a time zone."""
    if isinstance(value, datetime):
        return to_timestamp(value).isoformat(" ", "seconds")
    return value.isoformat("seconds") if isinstance(value, time) else value.isoformat()
