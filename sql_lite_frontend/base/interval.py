"""INTERVAL values and their text formats."""

import re
from datetime import timedelta
from decimal import ROUND_HALF_UP, Decimal
from fractions import Fraction

from argosy.sql.base.errors import SqlError

SECOND_MICROS = 1_000_000
MINUTE_MICROS = 60 * SECOND_MICROS
HOUR_MICROS = 60 * MINUTE_MICROS
DAY_MICROS = 24 * HOUR_MICROS
MONTH_DAYS = 30
DAYS_MAX = 999_999_000  # a little less than a `timedelta` holds
TEXT_CHARS_MAX = 256

# The (months, days, microseconds) of each unit.
UNITS = {
    "microsecond": (0, 0, 1),
    "millisecond": (0, 0, 1_000),
    "second": (0, 0, SECOND_MICROS),
    "minute": (0, 0, MINUTE_MICROS),
    "hour": (0, 0, HOUR_MICROS),
    "day": (0, 1, 0),
    "week": (0, 7, 0),
    "month": (1, 0, 0),
    "quarter": (3, 0, 0),
    "year": (12, 0, 0),
    "decade": (120, 0, 0),
    "century": (1_200, 0, 0),
    "millennium": (12_000, 0, 0),
}
UNIT_NAMES = {name + plural: name for name in UNITS for plural in ("", "s")} | {
    alias: name
    for name, aliases in {
        "microsecond": ("us", "usec", "usecs"),
        "millisecond": ("ms", "msec", "msecs"),
        "second": ("s", "sec", "secs"),
        "minute": ("m", "min", "mins"),
        "hour": ("h", "hr", "hrs"),
        "day": ("d",),
        "week": ("w",),
        "month": ("mon", "mons"),
        "year": ("y", "yr", "yrs"),
        "century": ("centuries",),
        "millennium": ("millennia",),
    }.items()
    for alias in aliases
}

_NUMBER = r"(?:[0-9]+(?:\.[0-9]*)?|\.[0-9]+)"
_PART = re.compile(
    r"[\s,]*(?P<sign>[+-]?)\s*(?:"
    rf"(?P<first>[0-9]+):(?P<second>{_NUMBER})(?::(?P<third>{_NUMBER}))?"
    r"|(?P<years>[0-9]+)-(?P<months>[0-9]+)"
    rf"|(?P<count>{_NUMBER})\s*(?P<unit>[a-z]*))"
)
_ISO_UNITS = ("year", "month", "week", "day", "hour", "minute", "second")
_ISO_8601 = re.compile(
    "p(?=.)"
    + "".join(rf"(?:(-?{_NUMBER}){letter})?" for letter in "ymwd")
    + "(?:t(?=.)"
    + "".join(rf"(?:(-?{_NUMBER}){letter})?" for letter in "hms")
    + ")?"
)

Amounts = list[tuple[Fraction, str]]


class Interval(timedelta):
    """A number of months, days and microseconds, which stay separate because months differ in length.

    As a `timedelta`, it counts a month as 30 days. That is also how PostgreSQL compares intervals, so equality, order
    and hashing are inherited.
    """

    __slots__ = ("parts",)
    parts: tuple[int, int, int]

    def __new__(cls, months: int, days: int, micros: int) -> "Interval":
        """Create an interval. Raises 22003 if it is out of range."""
        if abs(micros) >= 1 << 63 or abs(months) * MONTH_DAYS + abs(days) + abs(micros) // DAY_MICROS > DAYS_MAX:
            raise SqlError("22003", "INTERVAL is out of range")
        interval = super().__new__(cls, days=months * MONTH_DAYS + days, microseconds=micros)
        interval.parts = months, days, micros
        return interval

    def __reduce__(self) -> tuple[object, ...]:
        return Interval, self.parts


def truncating_divmod(value: int, divisor: int) -> tuple[int, int]:
    """Return the quotient and the remainder, both with the sign of `value`."""
    quotient, rest = divmod(abs(value), divisor)
    return (quotient, rest) if value >= 0 else (-quotient, -rest)


def total_micros(value: timedelta) -> int:
    """Return the length of an interval in microseconds."""
    return value // timedelta(microseconds=1)


def from_timedelta(value: timedelta) -> Interval:
    """Convert a duration to days and a time of the same sign."""
    return Interval(0, *truncating_divmod(total_micros(value), DAY_MICROS))


def scale(parts: tuple[int, int, int], factor: Fraction) -> Interval:
    """Multiply the parts of an interval. A fraction of a month becomes days, and a fraction of a day becomes time."""
    months = parts[0] * factor
    # The rounding keeps a factor such as 0.3333333333333333 from turning whole days into 23:59:59.999999.
    days = Fraction(round((parts[1] * factor + (months - int(months)) * MONTH_DAYS) * DAY_MICROS), DAY_MICROS)
    return Interval(int(months), int(days), round(parts[2] * factor + (days - int(days)) * DAY_MICROS))


def add_intervals(*intervals: Interval) -> Interval:
    """Add intervals part by part."""
    return Interval(*map(sum, zip((0, 0, 0), *(each.parts for each in intervals), strict=True)))


def unit_name(word: str) -> str:
    """Return the standard name of a unit. Raises 22023 if it is unknown."""
    name = UNIT_NAMES.get(word.lower())
    if name is None:
        raise SqlError("22023", f"unknown INTERVAL unit {word[:40]!r}", hint="use one of: " + ", ".join(UNITS))
    return name


def from_units(count: Fraction, unit: str) -> Interval:
    """Return `count` times a unit. As in PostgreSQL, a fraction of a year is rounded to months."""
    months = UNITS[unit][0]
    return Interval(round(count * months), 0, 0) if months >= 12 else scale(UNITS[unit], count)


def truncate(value: Interval, unit: str) -> Interval:
    """Drop the parts of an interval that are smaller than `unit`."""
    (months, days, micros), (unit_months, unit_days, unit_micros) = value.parts, UNITS[unit]
    if unit_months:
        return Interval(months - truncating_divmod(months, unit_months)[1], 0, 0)
    return Interval(months, days, 0 if unit_days else micros - truncating_divmod(micros, unit_micros)[1])


def round_micros(micros: int, places: int) -> int:
    """Round microseconds to `places` decimal places of a second, with ties away from zero."""
    return int(Decimal(micros).scaleb(places - 6).to_integral_value(ROUND_HALF_UP).scaleb(6 - places))


def parse_interval(text: str, fields: str = "second") -> Interval:
    """Read an interval in one of PostgreSQL's formats or in ISO 8601. Raises 22P02, 22023 or 22003.

    `fields` is the qualifier of a literal, such as `day` or `hour to minute`. Its last unit is that of a bare number.
    """
    lowered = text.strip().lower().removeprefix("@")
    body = lowered.removesuffix("ago").strip()
    amounts = _read_amounts(body, fields) if len(body) <= TEXT_CHARS_MAX else None
    if not amounts:
        hint = "write, for example, '1 year 2 months 3 days 04:05:06' or 'P1Y2M3DT4H5M6S'"
        raise SqlError("22P02", f"{text[:40]!r} is not a valid INTERVAL value", hint=hint)
    sign = -1 if lowered.endswith("ago") else 1
    return add_intervals(*(from_units(sign * count, unit) for count, unit in amounts))


def _read_amounts(text: str, fields: str) -> Amounts | None:
    if iso := _ISO_8601.fullmatch(text):
        return [(Fraction(count), unit) for count, unit in zip(iso.groups(), _ISO_UNITS, strict=True) if count]
    amounts: Amounts = []
    position = 0
    while position < len(text):
        part = _PART.match(text, position)
        if part is None:
            return None
        position = part.end()
        if (unsigned := _part_amounts(part, fields)) is None:
            return None
        amounts += [(-count if part["sign"] == "-" else count, unit) for count, unit in unsigned]
    return amounts if len({unit for _, unit in amounts}) == len(amounts) else None


def _part_amounts(part: re.Match[str], fields: str) -> Amounts | None:
    """Return the amounts of a clock time, of years and months, or of a number with a unit, without their sign."""
    if part["first"]:
        counts = [Fraction(each) for each in part.group("first", "second", "third") if each]
        has_hours = len(counts) == 3 or (fields != "minute to second" and "." not in part["second"])
        units = _ISO_UNITS[4:] if has_hours else _ISO_UNITS[5:]
        return None if max(counts[1:], default=0) > 60 else list(zip(counts, units, strict=False))
    if part["years"]:
        is_date = part.string.startswith("-", part.end("months"))
        return None if is_date else [(Fraction(part["years"]), "year"), (Fraction(part["months"]), "month")]
    implied = "day" if part.end() < len(part.string) else fields.rpartition(" ")[2]
    return [(Fraction(part["count"]), unit_name(part["unit"] or implied))]


def format_clock(micros: int) -> str:
    """Format a non-negative number of microseconds as HH:MM:SS, with a fraction if there is one."""
    seconds, fraction = divmod(micros, SECOND_MICROS)
    return f"{seconds // 3600:02}:{seconds // 60 % 60:02}:{seconds % 60:02}" + f".{fraction:06}".rstrip("0").rstrip(".")


def format_interval(value: Interval) -> str:
    """Format an interval as PostgreSQL does, as in `1 year 2 mons 3 days 04:05:06`."""
    months, days, micros = value.parts
    words, after_negative = [], False
    for count, unit in zip((*truncating_divmod(months, 12), days), ("year", "mon", "day"), strict=True):
        if count:
            words.append(f"{'+' * (after_negative and count > 0)}{count} {unit}{'s' * (count != 1)}")
            after_negative = count < 0
    if micros or not words:
        words.append(("-" if micros < 0 else "+" * after_negative) + format_clock(abs(micros)))
    return " ".join(words)
