"""Arithmetic on dates, times and intervals, their constructors, and conversion between time zones."""

from calendar import monthrange
from collections.abc import Callable, Iterator
from dataclasses import replace
from datetime import time, timedelta, tzinfo
from decimal import Decimal
from fractions import Fraction
from functools import partial

from argosy.node.base.dates import date, datetime, hide_date_classes
from argosy.sql.base import interval, temporal
from argosy.sql.base.errors import SqlError
from argosy.sql.base.infinity import Infinity
from argosy.sql.base.interval import DAY_MICROS, HOUR_MICROS, MINUTE_MICROS, MONTH_DAYS, Interval, truncating_divmod
from argosy.sql.base.rows import Value
from argosy.sql.base.values import micros_to_timestamp, normalize_numeric
from argosy.sql.functions import date_time
from argosy.sql.functions.registry import Function, in_argosy

__dir__ = hide_date_classes(globals())

YEAR_DAYS = Decimal("365.25")


def in_range(function: Callable[..., Value]) -> Callable[..., Value]:
    """Wrap a function so that a date or time that Python cannot represent raises 22003."""

    def checked(*arguments: Value) -> Value:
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
    if months and not isinstance(value, Infinity):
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


def _at_time(day: date, clock: time) -> datetime:
    return day if isinstance(day, Infinity) else datetime.combine(day, clock)


def _divide(value: Interval, divisor: Decimal | float) -> Interval:
    if not divisor:
        raise SqlError("22012", "division by zero", hint="use x / NULLIF(y, 0) to get NULL instead")
    return interval.scale(value.parts, 1 / Fraction(divisor))


def _qualified(value: Decimal | float | str, fields: str) -> Interval:
    """Evaluate `INTERVAL value fields`, as in INTERVAL '1:30' MINUTE TO SECOND or INTERVAL ? DAY."""
    unit = interval.unit_name(fields.rpartition(" ")[2])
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
    fractions: dict[str, int | Decimal] = {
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


def _zone(name: str) -> tzinfo:
    """Return the zone of AT TIME ZONE. PostgreSQL counts a bare offset there to the west, so one is refused."""
    if name.startswith(("+", "-")) and name.strip("+-0:"):
        hint = "use a name such as 'Asia/Tokyo', or an interval such as INTERVAL '+09:00'"
        raise SqlError("22023", f"the direction of the time zone {name[:40]!r} is ambiguous", hint=hint)
    return temporal.find_zone(name)


def _commuted(operator: Function) -> tuple[Function, Function]:
    compute, arguments = operator.compute, " ".join(operator.arguments.split()[::-1])
    return operator, replace(operator, arguments=arguments, compute=lambda a, b: compute(b, a))


def _shift_back(operator: Function) -> Function:
    compute = operator.compute
    return replace(operator, names="-", compute=lambda a, b: compute(a, negate(b)))


def _between_times(end: time, start: time) -> Interval:
    return Interval(0, 0, temporal.time_to_micros(end) - temporal.time_to_micros(start))


def _operators() -> Iterator[Function]:
    """Yield the arithmetic operators on everything but numbers."""
    plus, minus = partial(in_argosy, "+", pushdown=True), partial(in_argosy, "-", pushdown=True)
    shifts = (
        plus("timestamp interval", "timestamp", _add),
        plus("timestamptz interval", "timestamptz", _add),
        plus("time interval", "time", _add_to_time),
        plus("interval interval", "interval", interval.add_intervals),
    )
    for each in (
        plus("date int8", "date", date_time.add_days),
        *shifts,
        plus("date time", "timestamp", _at_time),
    ):
        yield from _commuted(each)
    yield minus("date int8", "date", date_time.subtract_days)
    yield minus("date date", "int8", date_time.days_between)
    for kind in ("timestamp", "timestamptz"):
        yield minus(f"{kind} {kind}", "interval", lambda a, b: interval.from_timedelta(a - b))
    yield minus("time time", "interval", _between_times)
    yield from map(_shift_back, shifts)
    for kind in ("numeric", "float8"):
        yield from _commuted(
            in_argosy("*", f"interval {kind}", "interval", lambda a, b: interval.scale(a.parts, Fraction(b)))
        )
        yield in_argosy("/", f"interval {kind}", "interval", _divide)


FUNCTIONS = (
    *_operators(),
    in_argosy("interval", "text/numeric/float8 text", "interval", _qualified, internal=True),
    in_argosy("date_part", "text date/timestamp", "int8", date_time.date_part, pushdown=True),
    in_argosy("date_part", "text time", "int8", _time_part, pushdown=True),
    in_argosy("date_part", "text interval", "numeric", _interval_part, pushdown=True),
    in_argosy("date_trunc", "text date/timestamp", "timestamp", date_time.date_trunc, pushdown=True),
    in_argosy(
        "date_trunc",
        "text timestamptz",
        "timestamptz",
        lambda unit, value: temporal.to_timestamptz(date_time.date_trunc(unit, value)),
        pushdown=True,
    ),
    in_argosy(
        "date_trunc",
        "text interval",
        "interval",
        lambda unit, value: interval.truncate(value, interval.unit_name(unit)),
        pushdown=True,
    ),
    in_argosy("age", "timestamp timestamp", "interval", _age),
    in_argosy("justify_days", "interval", "interval", _justify_days),
    in_argosy("justify_hours", "interval", "interval", _justify_hours),
    in_argosy("justify_interval", "interval", "interval", lambda value: _justify_days(interval.from_timedelta(value))),
    in_argosy("make_date", "int8 int8 int8", "date", in_range(date)),
    in_argosy("make_time", "int8 int8 float8", "time", in_range(_make_time)),
    in_argosy("make_timestamp", "int8 int8 int8 int8 int8 float8", "timestamp", in_range(_make_timestamp)),
    in_argosy("make_interval", "int8? int8? int8? int8? int8? int8? float8?", "interval", _make_interval),
    in_argosy(
        "to_timestamp",
        "float8",
        "timestamptz",
        in_range(lambda seconds: temporal.to_timestamptz(micros_to_timestamp(round(Fraction(seconds) * 10**6)))),
    ),
    in_argosy(
        "timezone",
        "text timestamptz",
        "timestamp",
        in_range(lambda zone, value: value.astimezone(_zone(zone)).replace(tzinfo=None, fold=0)),
    ),
    in_argosy(
        "timezone",
        "text timestamp",
        "timestamptz",
        lambda zone, value: temporal.to_timestamptz(temporal.localize(value, _zone(zone))),
    ),
    in_argosy(
        "timezone",
        "interval timestamptz",
        "timestamp",
        lambda offset, value: temporal.to_timestamp(_add(value, offset)),
    ),
    in_argosy(
        "timezone",
        "interval timestamp",
        "timestamptz",
        lambda offset, value: temporal.to_timestamptz(_add(value, negate(offset))),
    ),
)
