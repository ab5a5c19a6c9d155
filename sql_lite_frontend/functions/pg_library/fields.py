"""The fields of dates, times and intervals: `extract`, `date_part` and `date_trunc`."""

from collections.abc import Callable, Iterator
from datetime import UTC, time, timedelta, timezone, tzinfo
from decimal import Decimal
from functools import partial

from argosy.node.base.dates import date, datetime, hide_date_classes
from argosy.sql.base import interval
from argosy.sql.base.errors import SqlError
from argosy.sql.base.infinity import Infinity
from argosy.sql.base.interval import DAY_MICROS, HOUR_MICROS, MINUTE_MICROS, SECOND_MICROS, Interval, truncating_divmod
from argosy.sql.base.rows import Value
from argosy.sql.base.temporal import time_to_micros, to_timestamp
from argosy.sql.base.text_formats.dates import find_zone, from_local, out_of_range, to_local
from argosy.sql.base.values import DECIMAL_CONTEXT, timestamp_to_micros
from argosy.sql.functions import date_time
from argosy.sql.functions.pg_library.arithmetic import divide_numeric
from argosy.sql.functions.registry import Context, Function, in_postgres

__dir__ = hide_date_classes(globals())

JULIAN_OFFSET = 1_721_425  # the Julian day of the ordinal 0
Number = int | Decimal
_CALENDAR_FIELDS = (
    "year", "quarter", "month", "week", "day", "doy", "dow", "isodow", "isoyear", "decade", "century", "millennium",
)  # fmt: skip
_ZONE_FIELDS: dict[str, Callable[[int], int]] = {
    "timezone": int,
    "timezone_hour": lambda seconds: truncating_divmod(seconds, 3600)[0],
    "timezone_minute": lambda seconds: truncating_divmod(truncating_divmod(seconds, 3600)[1], 60)[0],
}
_NAMES = {each: each for each in (*_CALENDAR_FIELDS, *_ZONE_FIELDS, "epoch", "julian")} | interval.UNIT_NAMES


def _unit(word: str) -> str:
    if word.lower() not in _NAMES:
        raise SqlError("22023", f'unit "{word[:40]}" not recognized')
    return _NAMES[word.lower()]


def _unsupported(unit: str, type_name: str) -> SqlError:
    return SqlError("0A000", f'unit "{unit}" not supported for type {type_name}')


def _seconds(micros: int) -> Decimal:
    return Decimal(micros).scaleb(-6, DECIMAL_CONTEXT)


def _clock_field(unit: str, micros: int, type_name: str) -> Number:
    hours, rest = truncating_divmod(micros, HOUR_MICROS)
    minutes, rest = truncating_divmod(rest, MINUTE_MICROS)
    match unit:
        case "hour":
            return hours
        case "minute":
            return minutes
        case "second":
            return _seconds(rest)
        case "millisecond":
            return Decimal(rest).scaleb(-3)
        case "microsecond":
            return rest
    raise _unsupported(unit, type_name)


def _of_timestamp(word: str, value: datetime) -> Number:
    unit = _unit(word)
    if unit in _CALENDAR_FIELDS:
        return date_time.date_part(unit, value)
    if unit == "epoch":
        return _seconds(timestamp_to_micros(value))
    micros = time_to_micros(value.time())
    if unit == "julian":
        fraction = divide_numeric(Decimal(micros), Decimal(DAY_MICROS))
        return DECIMAL_CONTEXT.add(value.toordinal() + JULIAN_OFFSET, fraction)
    return _clock_field(unit, micros, "timestamp")


def _of_timestamptz(zone: tzinfo, word: str, value: datetime) -> Number:
    unit, local = _unit(word), to_local(zone, value)
    if unit in _ZONE_FIELDS:
        return _ZONE_FIELDS[unit]((local - value.replace(tzinfo=None)) // timedelta(seconds=1))
    return _of_timestamp(unit, value if unit == "epoch" else local)


def _of_date(word: str, value: date) -> Number:
    unit = _unit(word)
    if unit not in (*_CALENDAR_FIELDS, "epoch", "julian"):
        raise _unsupported(unit, "date")
    return int(_of_timestamp(unit, to_timestamp(value)))


def _of_time(word: str, value: time) -> Number:
    unit, micros = _unit(word), time_to_micros(value)
    return _seconds(micros) if unit == "epoch" else _clock_field(unit, micros, "time without time zone")


def _of_interval(word: str, value: Interval) -> Number:
    unit, (months, days, micros) = _unit(word), value.parts
    years, month = truncating_divmod(months, 12)
    if unit == "epoch":  # A year has 365.25 days, and a month 30.
        return _seconds((1461 * years + 120 * month + 4 * days) * 21_600 * SECOND_MICROS + micros)
    if unit in ("year", "decade", "century", "millennium"):
        return truncating_divmod(months, interval.UNITS[unit][0])[0]
    fields = {"month": month, "quarter": truncating_divmod(month, 3)[0] + 1, "day": days}
    return fields[unit] if unit in fields else _clock_field(unit, micros, "interval")


def _converted(convert: Callable[[Number], Value], read: Callable[..., Number], *arguments: Value) -> Value:
    return convert(read(*arguments))


def truncate(word: str, value: datetime) -> datetime:
    """Return the start of the unit that holds a TIMESTAMP."""
    unit = _unit(word)
    if unit not in interval.UNITS:
        raise SqlError("22023", f'unit "{unit}" not recognized for type timestamp')
    if isinstance(value, Infinity):
        return value
    if unit == "millennium":
        return datetime((value.year - 1) // 1000 * 1000 + 1, 1, 1)
    if unit == "decade" and value.year < 10:
        raise out_of_range()
    return value if unit == "microsecond" else date_time.date_trunc(unit, value)


def truncate_in(zone: tzinfo, word: str, value: datetime) -> datetime:
    """Truncate the local time. A unit below a day keeps the offset, which matters in an hour that is repeated."""
    local = to_local(zone, value)
    truncated = truncate(word, local)
    keeps_offset = interval.UNITS[_unit(word)][2] and not isinstance(value, Infinity)
    return value - (local - truncated) if keeps_offset else from_local(zone, truncated)


def fixed_offset(zone: tzinfo) -> int:
    """Return a zone's seconds east of UTC. Raises 0A000 if they depend on the date."""
    offset = zone.utcoffset(None)
    if offset is None or offset.microseconds:
        raise SqlError("0A000", "the offset of the time zone is not fixed")
    return offset // timedelta(seconds=1)


def truncate_at_offset(seconds: int, word: str, value: datetime) -> datetime:
    """Truncate in the zone that is always so many seconds east of UTC."""
    return truncate_in(timezone(timedelta(seconds=seconds)) if seconds else UTC, word, value)


def _truncate_interval(word: str, value: Interval) -> Interval:
    unit = _unit(word)
    if unit == "week" or unit not in interval.UNITS:
        raise _unsupported(unit, "interval")
    return interval.truncate(value, unit)


def _readers() -> Iterator[Function]:
    readers: dict[str, Callable[..., Number]] = {
        "timestamp": _of_timestamp,
        "timestamptz": _of_timestamptz,
        "time": _of_time,
        "interval": _of_interval,
    }
    for kind, read in readers.items():
        context: Context = "zone" if kind == "timestamptz" else ""
        yield in_postgres("extract", f"text {kind}", "numeric", partial(_converted, Decimal, read), context=context)
        yield in_postgres("date_part", f"text {kind}", "float8", partial(_converted, float, read), context=context)


FUNCTIONS = (
    *_readers(),
    in_postgres("extract", "text date", "numeric", partial(_converted, Decimal, _of_date)),
    in_postgres(
        "date_part", "text date", "float8", lambda unit, value: float(_of_timestamp(unit, to_timestamp(value)))
    ),
    in_postgres("date_trunc", "text timestamp", "timestamp", truncate),
    in_postgres("date_trunc", "text timestamptz", "timestamptz", truncate_in, context="zone"),
    in_postgres("date_trunc", "text interval", "interval", _truncate_interval),
    in_postgres(
        "date_trunc",
        "text timestamptz text",
        "timestamptz",
        lambda unit, value, zone: truncate_in(find_zone(zone), unit, value),
    ),
)
