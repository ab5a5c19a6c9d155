"""The time values and modifiers of SQLite's `date`, `time`, `datetime`, `julianday`, `unixepoch` and `strftime`."""

import re
from collections.abc import Callable
from datetime import timedelta, tzinfo
from functools import partial

from argosy.node.base.dates import date, datetime, hide_date_classes
from argosy.sql.base import temporal
from argosy.sql.base.datatypes.registry import CASTS
from argosy.sql.base.errors import SqlError
from argosy.sql.base.infinity import Infinity
from argosy.sql.base.interval import DAY_MICROS, parse_interval
from argosy.sql.base.types import Type
from argosy.sql.base.values import micros_to_timestamp, timestamp_to_micros
from argosy.sql.functions import date_time
from argosy.sql.functions.environment import Environment, no_offset
from argosy.sql.functions.library.times import in_range

__dir__ = hide_date_classes(globals())

EPOCH_JULIAN_DAY = 2440587.5
JULIAN_DAY_MAX = 5373484.5
ZONE_MODIFIERS = ("utc", "localtime")
NEUTRAL_MODIFIERS = ("subsec", "subsecond", "unixepoch", "julianday", "auto")
SUBSECOND_MODIFIERS = ("subsec", "subsecond")

_AMOUNT = re.compile(r"([+-]?[0-9]{1,15}(?:\.[0-9]*)?) +(second|minute|hour|day|month|year)s?")
_CLOCK = re.compile(r"[+-]?[0-9]{2}:[0-9]{2}(?::[0-9]{2}(?:\.[0-9]+)?)?")
_ZONED = re.compile(r":[0-9.]+ *(?:z|[+-][0-9:]+) *$", re.IGNORECASE)
_START = re.compile(r"start of (day|month|year)")
_WEEKDAY = re.compile(r"weekday ([0-6])")


@in_range
def local_moment(environment: Environment, value: date | float | str, *modifiers: str) -> datetime:
    """Return the `moment` for the time zone of the session, or else of the host."""
    return _moment(environment.local_offset or partial(_zone_offset, environment.zone), value, *modifiers)


def _zone_offset(zone: tzinfo, seconds: float) -> int:
    return (datetime.fromtimestamp(seconds, zone).utcoffset() or timedelta()) // timedelta(seconds=1)


@in_range
def moment(value: date | float | str, *modifiers: str) -> datetime:
    """Return the TIMESTAMP that a time value and its modifiers describe in UTC. Raises 22P02, 22023 or 22003."""
    return _moment(no_offset, value, *modifiers)


def _moment(local_offset: Callable[[float], int], value: date | float | str, *modifiers: str) -> datetime:
    is_zoned = _ZONED.search(value[-40:]) if isinstance(value, str) else getattr(value, "tzinfo", None)
    zone = "utc" if is_zoned else ""  # As in SQLite, a time is not converted to a zone that it is known to have.
    words = [each.strip().lower() for each in modifiers]
    if isinstance(value, str):
        is_number = words[:1] in (["unixepoch"], ["julianday"], ["auto"]) and ":" not in value and "-" not in value[1:]
        value = CASTS[Type.REAL](value) if is_number else _read(value)
    if isinstance(value, Infinity):
        raise SqlError("22P02", f"{value} is not a finite time")
    if isinstance(value, date):
        result = temporal.to_timestamp(value)
    else:
        number = float(value)
        is_epoch = words[:1] == ["unixepoch"] or (words[:1] == ["auto"] and not 0 <= number < JULIAN_DAY_MAX)
        result = micros_to_timestamp(
            1000 * round(1000 * (number if is_epoch else (number - EPOCH_JULIAN_DAY) * 86_400))
        )
    for word in words:
        if word not in ZONE_MODIFIERS:
            result = _modify(result, word)
        elif word != zone:
            zone, seconds = word, timestamp_to_micros(result) // 10**6
            offset = local_offset(seconds)
            result += timedelta(seconds=offset if word == "localtime" else -local_offset(seconds - offset))
    return result


def _read(text: str) -> datetime:
    """Read a timestamp in any time zone, or a time of day, which SQLite places on 2000-01-01."""
    if _CLOCK.fullmatch(text):
        return datetime.combine(date(2000, 1, 1), CASTS[Type.TIME](text))
    value: datetime = CASTS[Type.TIMESTAMPTZ](text)
    return value


def _modify(value: datetime, modifier: str) -> datetime:
    if amount := _AMOUNT.fullmatch(modifier):
        count, unit = float(amount[1]), amount[2]
        if unit not in ("month", "year"):
            return value + timedelta(**{unit + "s": count})
        # Unlike with INTERVAL, a day that the target month lacks overflows into the next month.
        year, month = divmod(value.year * 12 + value.month - 1 + int(count) * (12 if unit == "year" else 1), 12)
        extra_days = (count - int(count)) * (365 if unit == "year" else 30)
        return value.replace(year=year, month=month + 1, day=1) + timedelta(days=value.day - 1 + extra_days)
    if _CLOCK.fullmatch(modifier):
        return value + parse_interval(modifier)
    if start := _START.fullmatch(modifier):
        return date_time.date_trunc(start[1], value)
    if weekday := _WEEKDAY.fullmatch(modifier):
        return value + timedelta(days=(int(weekday[1]) - value.isoweekday()) % 7)
    if modifier in NEUTRAL_MODIFIERS:
        return value
    hint = "use, for example, '-7 days', '+01:30', 'start of month', 'weekday 1' or 'unixepoch'"
    raise SqlError("22023", f"unknown date modifier {modifier[:40]!r}", hint=hint)


def julianday(value: datetime) -> float:
    """Return the days since noon on 24 November 4714 BC."""
    return (timestamp_to_micros(value) + int(EPOCH_JULIAN_DAY * 86_400) * 10**6) / DAY_MICROS
