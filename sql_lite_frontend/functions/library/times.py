"""Arithmetic on dates, times and intervals, their constructors, and conversion between time zones."""

from calendar import monthrange
from collections.abc import Callable
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from fractions import Fraction
from typing import Any

from argosy.sql.base import interval, temporal
from argosy.sql.base.errors import SqlError
from argosy.sql.base.interval import DAY_MICROS, HOUR_MICROS, MINUTE_MICROS, MONTH_DAYS, Interval, truncating_divmod
from argosy.sql.base.types import Type
from argosy.sql.base.values import micros_to_timestamp, normalize_numeric
from argosy.sql.functions import date_time
from argosy.sql.functions.signature import Overloads, Signature

INT, NUM, REAL, TEXT = Type.INTEGER, Type.NUMERIC, Type.REAL, Type.TEXT
DATE, TIME, STAMP, ZONED, INTERVAL = Type.DATE, Type.TIME, Type.TIMESTAMP, Type.TIMESTAMPTZ, Type.INTERVAL
YEAR_DAYS = Decimal("365.25")


def in_range(function: Callable[..., Any]) -> Callable[..., Any]:
    """Wrap a function so that a date or time that Python cannot represent raises 22003."""

    def checked(*arguments: Any) -> Any:
        try:
            return function(*arguments)
        except OverflowError:
            raise SqlError("22003", "TIMESTAMP is out of range (years 1 to 9999)") from None
        except ValueError as error:
            raise SqlError("22003", f"date or time is out of range: {error}") from None

    return checked


@in_range
def _add(value: datetime, amount: Interval) -> datetime:
    """Add an interval. Adding months keeps the day of the month, or uses the last day of a shorter month."""
    months, days, micros = amount.parts
    if months:
        year, month = divmod(value.year * 12 + value.month - 1 + months, 12)
        if not date.min.year <= year <= date.max.year:
            raise OverflowError
        value = value.replace(year=year, month=month + 1, day=min(value.day, monthrange(year, month + 1)[1]))
    return value + timedelta(days=days, microseconds=micros)


def negate(value: Interval) -> Interval:
    """Negate each part of an interval."""
    return Interval(*(-each for each in value.parts))


def _add_to_time(value: time, amount: Interval) -> time:
    return temporal.micros_to_time(temporal.time_to_micros(value) + amount.parts[2])


def _divide(value: Interval, divisor: Decimal | float) -> Interval:
    if not divisor:
        raise SqlError("22012", "division by zero", hint="use x / NULLIF(y, 0) to get NULL instead")
    return interval.scale(value.parts, 1 / Fraction(divisor))


def _qualified(value: Decimal | float | str, fields: str) -> Interval:
    """Evaluate `INTERVAL value fields`, as in INTERVAL '1:30' MINUTE TO SECOND or INTERVAL ? DAY."""
    unit = interval.unit_name(fields.split()[-1])
    if not isinstance(value, str):
        return interval.from_units(Fraction(value), unit)
    result = interval.parse_interval(value, fields)
    return interval.truncate(result, unit) if unit in ("year", "month", "day", "hour", "minute") else result


def _age(end: datetime, start: datetime) -> Interval:
    """Subtract field by field, borrowing days from the month of the earlier time, as PostgreSQL does."""
    if end < start:
        return negate(_age(start, end))
    borrowed, micros = divmod(temporal.time_to_micros(end.time()) - temporal.time_to_micros(start.time()), DAY_MICROS)
    months, days = (end.year - start.year) * 12 + end.month - start.month, end.day - start.day + borrowed
    if days < 0:
        months, days = months - 1, days + monthrange(start.year, start.month)[1]
    return Interval(months, days, micros)


def _interval_part(name: str, value: Interval) -> Decimal:
    months, days, micros = value.parts
    years, months = truncating_divmod(months, 12)
    hours, rest = truncating_divmod(micros, HOUR_MICROS)
    minutes, rest = truncating_divmod(rest, MINUTE_MICROS)
    parts = {"year": years, "month": months, "day": days, "hour": hours, "minute": minutes}
    fractions = {
        "second": Decimal(rest).scaleb(-6),
        "millisecond": Decimal(rest).scaleb(-3),
        "microsecond": rest,
        "epoch": Decimal(int((years * YEAR_DAYS + months * MONTH_DAYS + days) * 86_400) * 10**6 + micros).scaleb(-6),
    }
    name = name.lower()
    return normalize_numeric(
        Decimal(date_time.lookup(parts | fractions, interval.UNIT_NAMES.get(name, name), "INTERVAL part"))
    )


def _time_part(name: str, value: time) -> int:
    date_time.lookup(dict.fromkeys(date_time.TIME_PARTS, True), name.lower(), "TIME part")
    return date_time.date_part(name, datetime.combine(date(1970, 1, 1), value))


def _justify_days(value: Interval) -> Interval:
    months, days, micros = value.parts
    return Interval(*truncating_divmod(months * MONTH_DAYS + days, MONTH_DAYS), micros)


def _justify_hours(value: Interval) -> Interval:
    months, days, micros = value.parts
    return Interval(months, *truncating_divmod(days * DAY_MICROS + micros, DAY_MICROS))


def _make_time(hour: int, minute: int, seconds: float) -> time:
    return time(hour, minute, *divmod(round(seconds * 1e6), 10**6))


def _make_timestamp(year: int, month: int, day: int, hour: int, minute: int, seconds: float) -> datetime:
    return datetime.combine(date(year, month, day), _make_time(hour, minute, seconds))


def _make_interval(*counts: float) -> Interval:
    units = ("year", "month", "week", "day", "hour", "minute", "second")
    return interval.add_intervals(*map(interval.from_units, map(Fraction, counts), units))


def _zone(name: str) -> Any:
    """Return the zone of AT TIME ZONE. PostgreSQL counts a bare offset there to the west, so one is refused."""
    if name.startswith(("+", "-")) and name.strip("+-0:"):
        hint = "use a name such as 'Asia/Tokyo', or an interval such as INTERVAL '+09:00'"
        raise SqlError("22023", f"the direction of the time zone {name[:40]!r} is ambiguous", hint=hint)
    return temporal.find_zone(name)


def _commuted(signature: Signature) -> list[Signature]:
    compute = signature.compute
    return [signature, Signature(signature.argument_types[::-1], signature.return_type, lambda a, b: compute(b, a))]


_SHIFTS = [
    Signature((STAMP, INTERVAL), STAMP, _add),
    Signature((ZONED, INTERVAL), ZONED, _add),
    Signature((TIME, INTERVAL), TIME, _add_to_time),
    Signature((INTERVAL, INTERVAL), INTERVAL, interval.add_intervals),
]


def _shift_back(signature: Signature) -> Signature:
    compute = signature.compute
    return Signature(signature.argument_types, signature.return_type, lambda a, b: compute(a, negate(b)))


# The arithmetic operators on everything but numbers.
OPERATORS: Overloads = {
    "+": [
        *_commuted(Signature((DATE, INT), DATE, date_time.add_days)),
        *(each for signature in _SHIFTS for each in _commuted(signature)),
        *_commuted(Signature((DATE, TIME), STAMP, datetime.combine)),
    ],
    "-": [
        Signature((DATE, INT), DATE, date_time.subtract_days),
        Signature((DATE, DATE), INT, date_time.days_between),
        *(Signature((each, each), INTERVAL, lambda a, b: interval.from_timedelta(a - b)) for each in (STAMP, ZONED)),
        Signature(
            (TIME, TIME), INTERVAL, lambda a, b: Interval(0, 0, temporal.time_to_micros(a) - temporal.time_to_micros(b))
        ),
        *map(_shift_back, _SHIFTS),
    ],
    "*": [
        each
        for number in (NUM, REAL)
        for each in _commuted(
            Signature((INTERVAL, number), INTERVAL, lambda a, b: interval.scale(a.parts, Fraction(b)))
        )
    ],
    "/": [Signature((INTERVAL, number), INTERVAL, _divide) for number in (NUM, REAL)],
}

FUNCTIONS: Overloads = {
    "interval": [Signature((each, TEXT), INTERVAL, _qualified) for each in (TEXT, NUM, REAL)],
    "date_part": [
        *(Signature((TEXT, each), INT, date_time.date_part) for each in (DATE, STAMP)),
        Signature((TEXT, TIME), INT, _time_part),
        Signature((TEXT, INTERVAL), NUM, _interval_part),
    ],
    "date_trunc": [
        *(Signature((TEXT, each), STAMP, date_time.date_trunc) for each in (DATE, STAMP)),
        Signature((TEXT, ZONED), ZONED, lambda unit, value: temporal.to_timestamptz(date_time.date_trunc(unit, value))),
        Signature((TEXT, INTERVAL), INTERVAL, lambda unit, value: interval.truncate(value, interval.unit_name(unit))),
    ],
    "age": [Signature((STAMP, STAMP), INTERVAL, _age)],
    "justify_days": [Signature((INTERVAL,), INTERVAL, _justify_days)],
    "justify_hours": [Signature((INTERVAL,), INTERVAL, _justify_hours)],
    "justify_interval": [Signature((INTERVAL,), INTERVAL, lambda value: _justify_days(interval.from_timedelta(value)))],
    "make_date": [Signature((INT, INT, INT), DATE, in_range(date))],
    "make_time": [Signature((INT, INT, REAL), TIME, in_range(_make_time))],
    "make_timestamp": [Signature((*(INT,) * 5, REAL), STAMP, in_range(_make_timestamp))],
    "make_interval": [Signature((*(INT,) * 6, REAL)[:count], INTERVAL, _make_interval) for count in range(8)],
    "to_timestamp": [
        Signature(
            (REAL,),
            ZONED,
            in_range(lambda seconds: temporal.to_timestamptz(micros_to_timestamp(round(Fraction(seconds) * 10**6)))),
        )
    ],
    "timezone": [
        Signature(
            (TEXT, ZONED),
            STAMP,
            in_range(lambda zone, value: value.astimezone(_zone(zone)).replace(tzinfo=None, fold=0)),
        ),
        Signature(
            (TEXT, STAMP), ZONED, lambda zone, value: temporal.to_timestamptz(temporal.localize(value, _zone(zone)))
        ),
        Signature((INTERVAL, ZONED), STAMP, lambda offset, value: temporal.to_timestamp(_add(value, offset))),
        Signature((INTERVAL, STAMP), ZONED, lambda offset, value: temporal.to_timestamptz(_add(value, negate(offset)))),
    ],
}
