"""PostgreSQL's arithmetic on dates, times and intervals, their constructors and templates, and time zones."""

import math
from collections.abc import Callable, Iterator
from datetime import UTC, timedelta, timezone, tzinfo
from functools import partial
from operator import mul, truediv

from argosy.node.base.dates import datetime, hide_date_classes
from argosy.sql.base.errors import SqlError
from argosy.sql.base.infinity import Infinity
from argosy.sql.base.interval import MONTH_DAYS, SECOND_MICROS, Interval
from argosy.sql.base.rows import Value
from argosy.sql.base.temporal import to_timestamp
from argosy.sql.base.text_formats.dates import find_zone, from_local, out_of_range, read_interval, to_local
from argosy.sql.functions.library import templates, times
from argosy.sql.functions.library.time_input import read_time
from argosy.sql.functions.pg_library.arithmetic import division_by_zero
from argosy.sql.functions.pg_library.shared import restated, share, shared
from argosy.sql.functions.pg_library.templates import roman
from argosy.sql.functions.registry import Context, Function, in_postgres

__dir__ = hide_date_classes(globals())

OVERFLOW = "22008"
DAY_SECONDS = 86_400
# The operators that need no time zone: their name, their operands and their result.
_OPERATORS = (
    ("+", "date int4", "date"), ("+", "int4 date", "date"), ("-", "date int4", "date"), ("-", "date date", "int4"),
    ("+", "date time", "timestamp"), ("+", "time date", "timestamp"),
    ("+", "timestamp interval", "timestamp"), ("+", "interval timestamp", "timestamp"),
    ("-", "timestamp interval", "timestamp"),
    ("+", "time interval", "time"), ("+", "interval time", "time"), ("-", "time interval", "time"),
    ("+", "interval interval", "interval"), ("-", "interval interval", "interval"), ("-", "time time", "interval"),
    ("-", "timestamp timestamp", "interval"), ("-", "timestamptz timestamptz", "interval"),
)  # fmt: skip
_add = restated(OVERFLOW, shared("+", "timestamp interval"))
_age = shared("age", "timestamp timestamp")
_make_timestamp = restated(OVERFLOW, shared("make_timestamp", "int4 int4 int4 int4 int4 float8"))
# The patterns for writing that only this dialect has. The other one prints their letters.
_PATTERNS = templates.Patterns(
    templates.NUMBERS
    | {"I" + "Y" * n: (n + 1, partial(lambda unit, dt: dt.isocalendar().year % unit, 10 ** (n + 1))) for n in range(3)}
    | {
        "IDDD": (3, lambda dt: 7 * dt.isocalendar().week - 7 + dt.isoweekday()),
        "SSSSS": templates.NUMBERS["SSSS"],
    },
    templates.WORDS
    | dict.fromkeys(("AD", "BC"), lambda _: "AD")
    | dict.fromkeys(("A.D.", "B.C."), lambda _: "A.D.")
    | dict.fromkeys(("A.M.", "P.M."), lambda dt: "A.M." if dt.hour < 12 else "P.M.")
    | {"RM": lambda dt: roman(dt.month).ljust(4), "Y,YYY": lambda dt: f"{dt.year:05,}", "FX": lambda _: ""},
    prefixes="FM|fm|TM|tm",
)
_write_template = _PATTERNS.format


def _add_in(zone: tzinfo, value: datetime, amount: Interval) -> Value:
    """Add months and days on the local calendar, and then the rest as elapsed time."""
    if zone is UTC:
        return _add(value, amount)
    months, days, micros = amount.parts
    for step in filter(None, (Interval(months, 0, 0), Interval(0, days, 0))):
        value = from_local(zone, _add(to_local(zone, value), step))
    return _add(value, Interval(0, 0, micros))


def _add_to_date(day: Value, amount: Interval) -> Value:
    return _add(to_timestamp(day), amount)


def _finite(function: Callable[..., Value], *arguments: Value) -> Value:
    """Call a function that makes a date, a time or an interval, none of which can be infinite."""
    if not all(math.isfinite(each) for each in arguments if isinstance(each, float)):
        raise out_of_range("date or time")
    return restated(OVERFLOW, function)(*arguments)


def _scale(operation: Callable[[float, float], float], value: Interval, number: float) -> Interval:
    """Multiply or divide each part. The fractions of months become days, and those of days become time."""
    try:
        months, days, micros = (operation(each, number) for each in value.parts)
        extra_days = round((months - int(months)) * MONTH_DAYS, 6)
        seconds = round((days - int(days) + extra_days - int(extra_days)) * DAY_SECONDS, 6)
        carried = int(seconds / DAY_SECONDS)
        micros += (seconds - carried * DAY_SECONDS) * SECOND_MICROS
        return Interval(int(months), int(days) + int(extra_days) + carried, round(micros))
    except ZeroDivisionError:
        raise division_by_zero() from None
    except OverflowError, ValueError, SqlError:
        raise SqlError(OVERFLOW, "interval out of range") from None


def _fixed_zone(offset: Interval) -> tzinfo:
    if offset.parts[:2] != (0, 0) or abs(offset) >= timedelta(days=1):
        raise SqlError("22023", "an interval that is a time zone must be shorter than a day")
    return timezone(timedelta(seconds=int(offset.parts[2] / SECOND_MICROS)))


def _bin(stride: Interval, value: datetime, origin: datetime) -> Value:
    if stride.parts[0]:
        raise SqlError("0A000", "timestamps cannot be binned into intervals containing months or years")
    if stride <= timedelta():
        raise SqlError(OVERFLOW, "stride must be greater than zero")
    if isinstance(value, Infinity):
        return value
    try:
        return value - (value - origin) % stride
    except OverflowError:
        raise out_of_range() from None


def _overlaps(*ends: Value) -> bool | None:
    """Evaluate OVERLAPS. A NULL end is unknown, so the other end of that period is taken as its start."""
    periods = [sorted(each for each in pair if each is not None) for pair in (ends[:2], ends[2:])]
    if not all(periods):
        return None
    first, second = sorted(periods, key=lambda each: each[0])
    if first[0] != second[0] and len(first) == 2 and second[0] < first[1]:
        return True
    return first[0] == second[0] if len(first) == len(second) == 2 else None


def _to_char(zone: tzinfo, value: datetime, template: str) -> Value:
    to_local(zone, value)  # This checks the range.
    return _write_template(value.astimezone(zone), template)


def _interval_to_char(value: Interval, template: str) -> str:
    """Write an interval. For RM, negative months count back from December."""
    clock, numbers = templates.interval_fields(value)
    months, _, micros = value.parts
    numbers |= {"RM": months, "A.M.": 0, "P.M.": 0, "FX": 0} | dict.fromkeys(("SSSS", "SSSSS"), int(micros / 1e6))
    return _write_template(clock.replace(month=(months - (months > 0)) % 12 + 1), template, numbers)


def _to_timestamp(zone: tzinfo, text: str, template: str) -> datetime:
    value = read_time(text, template, find_zone)
    return from_local(value.tzinfo or zone, value.replace(tzinfo=None))


def _make_timestamptz(zone: tzinfo, *fields: Value) -> datetime:
    if len(fields) > 6:  # An offset counts to the east here.
        name = fields[6]
        zone = find_zone({"+": "-", "-": "+"}.get(name[:1], name[:1]) + name[1:])
    return from_local(zone, _finite(_make_timestamp, *fields[:6]))


def _families() -> Iterator[Function]:
    for name, operands, result in _OPERATORS:
        yield in_postgres(name, operands, result, restated(OVERFLOW, shared(name, operands)))
    for kind, add in (("date", _add_to_date), ("timestamptz", _add_in)):
        context: Context = "" if kind == "date" else "zone"
        result = "timestamp" if kind == "date" else kind
        yield in_postgres("+", f"{kind} interval", result, add, context=context)
        yield in_postgres("+", f"interval {kind}", result, partial(_commuted, add), context=context)
        yield in_postgres("-", f"{kind} interval", result, partial(_negated, add), context=context)
    for kind in ("timestamp", "timestamptz"):
        yield in_postgres("date_bin", f"interval {kind} {kind}", kind, _bin)
    for kind in ("timestamp", "timestamptz", "time"):
        yield in_postgres("overlaps", " ".join((kind,) * 4), "bool", _overlaps, nullable=True, strict=False)
    yield in_postgres(
        "isfinite", "date/timestamp/timestamptz/interval", "bool", lambda each: not isinstance(each, Infinity)
    )
    for name in ("justify_days", "justify_hours", "justify_interval"):
        yield share(name, "interval", "interval", OVERFLOW)
    for name, fields, result in (
        ("make_date", "int4 int4 int4", "date"),
        ("make_time", "int4 int4 float8", "time"),
        ("make_timestamp", "int4 int4 int4 int4 int4 float8", "timestamp"),
        ("make_interval", "int4? int4? int4? int4? int4? int4? float8?", "interval"),
        ("to_timestamp", "float8", "timestamptz"),
    ):
        yield in_postgres(name, fields, result, partial(_finite, shared(name, fields)))


def _commuted(add: Callable[..., Value], *arguments: Value) -> Value:
    return add(*arguments[:-2], arguments[-1], arguments[-2])


def _negated(add: Callable[..., Value], *arguments: Value) -> Value:
    return add(*arguments[:-1], times.negate(arguments[-1]))


FUNCTIONS = (
    *_families(),
    in_postgres("interval", "text text", "interval", read_interval),
    in_postgres("*", "interval float8", "interval", partial(_scale, mul)),
    in_postgres("*", "float8 interval", "interval", lambda number, value: _scale(mul, value, number)),
    in_postgres("/", "interval float8", "interval", partial(_scale, truediv)),
    in_postgres("neg -", "interval", "interval", times.negate),
    in_postgres("date_add", "timestamptz interval", "timestamptz", _add_in, context="zone"),
    in_postgres("date_subtract", "timestamptz interval", "timestamptz", partial(_negated, _add_in), context="zone"),
    in_postgres("age", "timestamp timestamp", "interval", _age),
    in_postgres(
        "age",
        "timestamptz timestamptz",
        "interval",
        lambda zone, end, start: _age(to_local(zone, end), to_local(zone, start)),
        context="zone",
    ),
    in_postgres("timezone", "text timestamptz", "timestamp", lambda zone, value: to_local(find_zone(zone), value)),
    in_postgres("timezone", "text timestamp", "timestamptz", lambda zone, value: from_local(find_zone(zone), value)),
    in_postgres(
        "timezone", "interval timestamptz", "timestamp", lambda offset, value: to_local(_fixed_zone(offset), value)
    ),
    in_postgres(
        "timezone", "interval timestamp", "timestamptz", lambda offset, value: from_local(_fixed_zone(offset), value)
    ),
    in_postgres("timezone", "timestamptz", "timestamp", to_local, context="zone"),
    in_postgres("timezone", "timestamp", "timestamptz", from_local, context="zone"),
    in_postgres(
        "make_timestamptz", "int4 int4 int4 int4 int4 float8 text?", "timestamptz", _make_timestamptz, context="zone"
    ),
    in_postgres("to_char", "timestamp text", "text", _write_template),
    in_postgres("to_char", "timestamptz text", "text", _to_char, context="zone"),
    in_postgres("to_char", "interval text", "text", restated("22007", _interval_to_char)),
    in_postgres("to_date", "text text", "date", lambda text, template: read_time(text, template, find_zone).date()),
    in_postgres("to_timestamp", "text text", "timestamptz", _to_timestamp, context="zone"),
)
