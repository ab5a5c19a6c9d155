"""The text formats of dates, times and timestamps, and time zones.

The time zone of every session is UTC. A TIMESTAMPTZ is therefore an aware `datetime` in UTC, and it converts to and
from a TIMESTAMP without a change of the clock time. The readers raise `ValueError` or `OverflowError`.
"""

import re
from datetime import UTC, time, timedelta, timezone, tzinfo

from argosy.node.base.dates import date, datetime, hide_date_classes
from argosy.sql.base.errors import SqlError
from argosy.sql.base.infinity import Infinity
from argosy.sql.base.interval import DAY_MICROS, SECOND_MICROS
lazy from argosy.sql.base.zone_files import load_zone

__dir__ = hide_date_classes(globals())

MONTH_NAMES = (
    "January", "February", "March", "April", "May", "June", "July", "August", "September", "October", "November",
    "December",
)  # fmt: skip
DAY_NAMES = ("Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday")
MONTH_NUMBERS = {each.lower(): n for n, name in enumerate(MONTH_NAMES, 1) for each in (name, name[:3])}
TEXT_CHARS_MAX = 128
# Hours east of UTC. Abbreviations with several meanings, such as IST, are left out.
ZONE_ABBREVIATIONS = {
    "Z": 0, "UTC": 0, "GMT": 0, "ZULU": 0, "WET": 0, "BST": 1, "CET": 1, "MET": 1, "CEST": 2, "EET": 2, "EEST": 3,
    "JST": 9, "EST": -5, "EDT": -4, "CST": -6, "CDT": -5, "MST": -7, "MDT": -6, "PST": -8, "PDT": -7,
}  # fmt: skip

# A date with a numeric month must start with the year: 01/02/2024 means different days in different countries.
_DATES = tuple(
    re.compile(each + r"(?:(?:t|,? +)(?P<time>.+))?", re.IGNORECASE)
    for each in (
        r"(?P<year>[0-9]{4})[-/.](?P<month>[0-9]{1,2}|[a-z]{3,9})[-/.](?P<day>[0-9]{1,2})",
        r"(?:[a-z]{3,9},? +)?(?P<month>[a-z]{3,9})[- ]+(?P<day>[0-9]{1,2})[-, ]+(?P<year>[0-9]{4})",
        r"(?:[a-z]{3,9},? +)?(?P<day>[0-9]{1,2})[- ]+(?P<month>[a-z]{3,9})[-, ]+(?P<year>[0-9]{4})",
    )
)
_TIME = re.compile(
    r"([0-9]{1,2}):([0-9]{1,2})(?::([0-9]{1,2})(\.[0-9]*)?)? *(?:([ap])m\b)? *([-+a-z].*)?", re.IGNORECASE
)
_OFFSET = re.compile(r"([+-])([0-9]{1,2}):?([0-5][0-9])?")

_YEAR_AFTER_TIME = re.compile(
    r"(?P<date>[a-z0-9, ]+?) +(?P<time>[0-9]{1,2}:[0-9:.]+(?: *[ap]m)?)"
    r"(?P<zone> +[-+a-z]\S*)? +(?P<year>[0-9]{4})\b(?P<rest>.*)",
    re.IGNORECASE,
)


class ZonedParameter(datetime):
    """A parameter with a time zone, in UTC. Plans are cached by Python type, so it needs a type of its own."""

    __slots__ = ()


def time_to_micros(value: time) -> int:
    """Return the number of microseconds since midnight."""
    return ((value.hour * 60 + value.minute) * 60 + value.second) * SECOND_MICROS + value.microsecond


def micros_to_time(micros: int) -> time:
    """Return the time of day `micros` microseconds after midnight, wrapping around at the next midnight."""
    seconds, fraction = divmod(micros % DAY_MICROS, SECOND_MICROS)
    return time(seconds // 3600, seconds // 60 % 60, seconds % 60, fraction)


def to_timestamp(value: date) -> datetime:
    """Convert a date or a timestamp to a TIMESTAMP in UTC. Raises 22003 if that is out of range."""
    if not isinstance(value, datetime):
        return value if isinstance(value, Infinity) else datetime(value.year, value.month, value.day)
    try:
        return datetime.combine(value.date(), value.time()) - (value.utcoffset() or timedelta())
    except OverflowError:
        raise SqlError("22003", "TIMESTAMP is out of range (years 1 to 9999)") from None


def to_timestamptz(value: date) -> datetime:
    """Convert a date or a timestamp to a TIMESTAMPTZ. A value without a time zone is in UTC."""
    return to_timestamp(value).replace(tzinfo=UTC)


def epoch_to_timestamptz(seconds: float) -> datetime:
    """Convert seconds since the Unix epoch to a TIMESTAMPTZ."""
    return datetime.fromtimestamp(seconds, UTC)


def find_zone(name: str) -> tzinfo:
    """Return the time zone for an abbreviation, an offset east of UTC, or a name such as Europe/Paris. Raises 22023."""
    if (hours := ZONE_ABBREVIATIONS.get(name.upper())) is not None:
        return timezone(timedelta(hours=hours))
    if (offset := _OFFSET.fullmatch(name)) and int(offset[2]) < 16:
        return timezone(int(offset[1] + "1") * timedelta(hours=int(offset[2]), minutes=int(offset[3] or 0)))
    for spelling in (name, name.title()):
        try:
            return load_zone(spelling)
        except KeyError, ValueError, OSError, ImportError:
            pass
    hint = "use a name such as 'Europe/Paris'; on a system without time zone data, run pip install tzdata"
    raise SqlError("22023", f"unknown time zone {name[:40]!r}", hint=hint)


def localize(value: datetime, zone: tzinfo) -> datetime:
    """Attach a zone to a local time. A time that a clock change skips or repeats is standard time, as in PostgreSQL."""
    return min(
        (value.replace(tzinfo=zone, fold=fold) for fold in (0, 1)), key=lambda each: each.utcoffset() or timedelta()
    )


def _read_clock(text: str) -> tuple[timedelta, tzinfo | None]:
    match = _TIME.fullmatch(text) if len(text) <= TEXT_CHARS_MAX else None
    if match is None:
        raise ValueError
    hour, minute, second = (int(each or 0) for each in match.group(1, 2, 3))
    if minute > 59 or second > 60 or (match[5] and hour > 12):
        raise ValueError
    hour = hour % 12 + 12 * (match[5].lower() == "p") if match[5] else hour
    clock = timedelta(hours=hour, minutes=minute, seconds=second + float(f"0{match[4] or ''}"))
    if clock > timedelta(days=1):
        raise ValueError
    try:
        return clock, find_zone(match[6]) if match[6] else None
    except SqlError:
        raise ValueError from None


def with_year_before_time(text: str) -> str:
    """Rewrite `Tue Mar 5 10:11:12 UTC 2024`, as `date`, ctime and Git print it, so that the year follows the day."""
    match = _YEAR_AFTER_TIME.fullmatch(text) if len(text) <= TEXT_CHARS_MAX else None
    return text if match is None else match.expand(r"\g<date> \g<year> \g<time>\g<zone>\g<rest>")


def read_timestamp(text: str) -> datetime:
    """Read a date with an optional time and time zone. The result is aware if the text has a zone."""
    if text.isdigit() and len(text) > 8:  # `fromisoformat` would read epoch seconds as a day of the year 1701.
        raise ValueError
    try:
        return datetime.fromisoformat(text)
    except ValueError:
        if text.lower() == "epoch":
            return datetime(1970, 1, 1)
    text = with_year_before_time(text)
    match = next(filter(None, (each.fullmatch(text) for each in _DATES if len(text) <= TEXT_CHARS_MAX)), None)
    if match is None:
        raise ValueError
    month = MONTH_NUMBERS.get(match["month"].lower()) or int(match["month"])
    clock, zone = _read_clock(match["time"]) if match["time"] else (timedelta(), None)
    value = datetime(int(match["year"]), month, int(match["day"])) + clock
    return value if zone is None else localize(value, zone)


def read_naive_timestamp(text: str) -> datetime:
    """Read a TIMESTAMP. A zone other than UTC is refused: PostgreSQL would drop it, and SQLite would apply it."""
    value = read_timestamp(text)
    if value.utcoffset():
        raise ValueError
    return value.replace(tzinfo=None) if value.tzinfo else value


def read_date(text: str) -> date:
    """Read a DATE. A time of day is accepted only if it is midnight, so that nothing is lost."""
    try:
        return date.fromisoformat(text)
    except ValueError:
        value = read_naive_timestamp(text)
    if value.time() != time():
        raise ValueError
    return value.date()


def read_time(text: str) -> time:
    """Read a TIME, alone or from a timestamp."""
    try:
        clock, zone = _read_clock(text)
    except ValueError:
        if ":" not in text:
            raise
        return read_naive_timestamp(text).time()
    if clock.days or (zone is not None and zone.utcoffset(None) != timedelta()):
        raise ValueError
    return (datetime.min + clock).time()
