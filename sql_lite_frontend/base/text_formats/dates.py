"""The text formats of PostgreSQL's dates and times, with DateStyle `ISO`, and its names for time zones."""

import re
from dataclasses import dataclass
from datetime import UTC, time, timedelta, timezone, tzinfo
from functools import lru_cache
from typing import cast
lazy from zoneinfo import available_timezones

from argosy.node.base.dates import date, datetime, hide_date_classes
from argosy.sql.base import temporal
from argosy.sql.base.errors import SqlError
from argosy.sql.base.infinity import INFINITIES, Infinity
from argosy.sql.base.interval import Interval, parse_interval
from argosy.sql.base.text_formats.numbers import SPACE, invalid_input
lazy from argosy.sql.base.text_formats.zones import find_abbreviation

__dir__ = hide_date_classes(globals())

OFFSET_HOURS_MAX = 15
_CLOCK = r"(?P<hour>\d{1,2}):(?P<minute>\d{1,2})(?::(?P<second>\d{1,2})(?P<fraction>\.\d*)?)?(?: *(?P<half>[ap])m\b)?"
_COMPACT_CLOCK = r"(?P<compact>\d{4}(?:\d\d)?)(?P<compact_fraction>\.\d*)?"
_TIME = rf"(?:{_CLOCK}|{_COMPACT_CLOCK})"
_ZONE = r" *(?P<zone>[-+] ?\d[\d:]*|(?!(?:ad|bc)\b)[a-z][\w/+:-]*)?(?: +(?P<era>ad|bc))?"
_WEEKDAY = r"(?:(?:mon|tue|wed|thu|fri|sat|sun)[a-z]*,? +)?"
_FLAGS = re.IGNORECASE | re.ASCII
_TIMESTAMPS = tuple(
    re.compile(rf"{each}(?:(?:t|:|,? +(?:at +)?){_TIME})?{_ZONE}", _FLAGS)
    for each in (
        _WEEKDAY + r"(?P<year>\d{3,7})([-/. ])(?P<month>\d{1,2}|[a-z]{3,9})\2(?P<day>\d{1,2})",
        r"(?P<month>\d{1,2})([-/.])(?P<day>\d{1,2})\2(?P<year>\d{1,7})",
        r"(?P<year>\d{4}|\d\d)(?P<month>\d\d)(?P<day>\d\d)",
        _WEEKDAY + r"(?P<month>[a-z]{3,9})[- ]+(?P<day>\d{1,2})[-, ]+(?P<year>\d{2,7})",
        _WEEKDAY + r"(?P<day>\d{1,2})[-/ ]*(?P<month>[a-z]{3,9})[-/, ]*(?P<year>\d{2,7})",
    )
)
_TIME_OF_DAY = re.compile(rf"(?:\d{{4}}-\d\d?-\d\d? +|t)?{_TIME}{_ZONE}", _FLAGS)
_PLAIN_TIMESTAMP = re.compile(
    r"\d{4}-\d\d-\d\d(?:[ T]\d\d:\d\d:\d\d(?:\.\d{1,6})?(?:Z|[-+]0\d(?::[03]0)?)?)?", re.ASCII
)
_OFFSET = re.compile(r"([-+]) ?(\d{1,2}?)(?::(\d\d?)(?::(\d\d?))?|(\d\d))?", re.ASCII)
_POSIX_ZONE = re.compile(r"(?:[a-z]{3,}|<[^>]*>)?([-+]?)(\d{1,2})(?::(\d\d)(?::(\d\d))?)?", _FLAGS)


@dataclass(frozen=True)
class OrderedZone(tzinfo):
    """The zone of a session with DateStyle DMY or YMD. Every reader of text gets the zone, and so the order."""

    zone: tzinfo
    order: str

    def utcoffset(self, value: datetime | None) -> timedelta | None:
        """Return the offset at a local time."""
        return self.zone.utcoffset(value)

    def dst(self, value: datetime | None) -> timedelta | None:
        """Return the share of summer time in that offset."""
        return self.zone.dst(value)

    def tzname(self, value: datetime | None) -> str | None:
        """Return the abbreviation."""
        return self.zone.tzname(value)

    def fromutc(self, value: datetime) -> datetime:
        """Return the local time."""
        return self.zone.fromutc(value.replace(tzinfo=self.zone))


def out_of_range(subject: str = "timestamp") -> SqlError:
    """Return the error for a date or a timestamp that the engine cannot represent."""
    return SqlError("22008", f"{subject} out of range", hint="the supported years are 1 to 9999")


def _field_out_of_range(text: str) -> SqlError:
    hint = "write the year first, as in 2024-02-29; the supported years are 1 to 9999"
    return SqlError("22008", f'date/time field value out of range: "{text[:200]}"', hint=hint)


@lru_cache(256)
def find_zone(name: str) -> tzinfo:
    """Return the zone with a name or an abbreviation. An offset, as in `UTC+3`, counts to the west. Raises 22023."""
    if (posix := _POSIX_ZONE.fullmatch(name)) and int(posix[2]) < 23:
        hours, minutes, seconds = (int(each or 0) for each in posix.group(2, 3, 4))
        return timezone(timedelta(hours=hours, minutes=minutes, seconds=seconds) * (1 if posix[1] == "-" else -1))
    if (zone := find_abbreviation(name)) is not None:
        return zone
    try:
        return temporal.find_zone(name)
    except SqlError:
        if (spelling := _zone_spellings().get(name.lower())) is None:
            raise SqlError("22023", f'time zone "{name[:80]}" not recognized') from None
    return temporal.find_zone(spelling)


@lru_cache(1)
def _zone_spellings() -> dict[str, str]:
    return {each.lower(): each for each in available_timezones()}


def to_local(zone: tzinfo, value: datetime) -> datetime:
    """Convert a TIMESTAMPTZ to the TIMESTAMP that clocks show in a zone. Raises 22008."""
    try:
        return value.astimezone(zone).replace(tzinfo=None, fold=0)
    except OverflowError:
        raise out_of_range() from None


def from_local(zone: tzinfo, value: datetime) -> datetime:
    """Convert the TIMESTAMP that clocks show in a zone to a TIMESTAMPTZ. Raises 22008."""
    try:
        return value.replace(tzinfo=UTC) if zone is UTC else temporal.localize(value, zone).astimezone(UTC)
    except OverflowError:
        raise out_of_range() from None


def _read_zone(type_name: str, text: str, name: str | None) -> tzinfo | None:
    if name is None:
        return None
    if name[0] not in "+-":
        try:
            return find_zone(name)
        except SqlError:
            if "/" in name:
                raise
            raise invalid_input(type_name, text, "22007") from None
    offset = _OFFSET.fullmatch(name)
    if offset is None or int(offset[2]) > OFFSET_HOURS_MAX or int(offset[3] or offset[5] or 0) > 59:
        raise SqlError("22009", f'time zone displacement out of range: "{text[:200]}"')
    amount = timedelta(hours=int(offset[2]), minutes=int(offset[3] or offset[5] or 0), seconds=int(offset[4] or 0))
    return timezone(-amount if offset[1] == "-" else amount)


def _read_clock(match: re.Match[str], text: str) -> timedelta:
    compact, half = match["compact"], match["half"]
    parts = (compact[:2], compact[2:4], compact[4:]) if compact else match.group("hour", "minute", "second")
    hour, minute, second = (int(each or 0) for each in parts)
    if minute > 59 or second > 60 or (half and hour > 12):
        raise _field_out_of_range(text)
    hour = hour % 12 + 12 * (half.lower() == "p") if half else hour
    micros = round(float(f"0{match['fraction'] or match['compact_fraction'] or ''}") * 1e6)
    clock = timedelta(hours=hour, minutes=minute, seconds=second, microseconds=micros)
    if clock > timedelta(days=1):
        raise _field_out_of_range(text)
    return clock


def _date_fields(match: re.Match[str], order: str) -> tuple[str, str, str]:
    """Return the year, the month and the day. A name always is the month, and beside it a long number is the year."""
    year, month, day = match.group("year", "month", "day")
    if order == "MDY" or match.start("year") < match.start("day"):
        return year, month, day
    if order == "DMY":
        return (year, day, month) if month.isdigit() else (year, month, day)
    if month.isdigit():
        return month, day, year
    return (day, month, year) if len(year) <= 2 else (year, month, day)


def _read_parts(type_name: str, text: str, session_zone: tzinfo) -> tuple[datetime, timedelta, tzinfo | None]:
    """Return the midnight of the date in `text`, its time of day and its zone. Raises 22007 or 22008."""
    stripped = temporal.with_year_before_time(text.strip(SPACE))
    if stripped.lower() == "epoch":
        return datetime(1970, 1, 1), timedelta(), UTC
    if infinity := INFINITIES.get(stripped.lower()):
        return cast(datetime, infinity), timedelta(), UTC
    patterns = _TIMESTAMPS if len(stripped) <= temporal.TEXT_CHARS_MAX else ()
    match = next(filter(None, (each.fullmatch(stripped) for each in patterns)), None)
    if match is None or not (match["month"].isdigit() or match["month"].lower() in temporal.MONTH_NUMBERS):
        raise invalid_input(type_name, text, "22007")
    order = session_zone.order if isinstance(session_zone, OrderedZone) else "MDY"
    year_text, month_text, day_text = _date_fields(match, order)
    year, month = int(year_text), temporal.MONTH_NUMBERS.get(month_text.lower()) or int(month_text)
    if len(year_text) <= 2:
        year += 2000 if year < 70 else 1900
    try:
        day = datetime(-year if (match["era"] or "").lower() == "bc" else year, month, int(day_text))
    except ValueError:
        raise _field_out_of_range(text) from None
    return day, _read_clock(match, text), _read_zone(type_name, text, match["zone"])


def read_moment(type_name: str, text: str, session_zone: tzinfo = UTC) -> datetime:
    """Read a timestamp, which is aware if the text has a time zone."""
    try:
        if _PLAIN_TIMESTAMP.fullmatch(text):
            return datetime.fromisoformat(text)
    except ValueError:
        pass  # The general reader accepts 24:00:00, and has the right errors.
    day, clock, zone = _read_parts(type_name, text, session_zone)
    try:
        return day + clock if zone is None else temporal.localize(day + clock, zone)
    except OverflowError:
        raise out_of_range() from None


def read_date(text: str, zone: tzinfo = UTC) -> date:
    """Read a date. A time and a zone are ignored."""
    return (
        read_moment("date", text, zone) if len(text) <= len("2024-02-29") else _read_parts("date", text, zone)[0]
    ).date()


def read_timestamp(text: str, zone: tzinfo = UTC) -> datetime:
    """Read a timestamp without time zone. A zone is ignored."""
    value = read_moment("timestamp", text, zone)
    return value if value.tzinfo is None else value.replace(tzinfo=None, fold=0)


def read_timestamptz(zone: tzinfo, text: str) -> datetime:
    """Read a timestamp with time zone. `zone` applies if the text has none."""
    value = read_moment("timestamp with time zone", text, zone)
    try:
        return from_local(zone, value) if value.tzinfo is None else value.astimezone(UTC)
    except OverflowError:
        raise out_of_range() from None


def read_time(text: str) -> time:
    """Read a time of day. A date and a zone are ignored."""
    match = _TIME_OF_DAY.fullmatch(text.strip(SPACE)) if len(text) <= temporal.TEXT_CHARS_MAX else None
    if match is None:
        raise invalid_input("time", text, "22007")
    _read_zone("time", text, match["zone"])
    clock = _read_clock(match, text)
    if clock.days:
        raise SqlError("0A000", "the time 24:00:00 is not supported", hint="use 23:59:59.999999")
    return (datetime.min + clock).time()


def read_interval(text: str, fields: str = "second") -> Interval:
    """Read an interval. The last unit in `fields` is that of a bare number. Raises 22007, 22015 or 0A000."""
    if text.strip(SPACE).lower().lstrip("+-") == "infinity":
        raise SqlError("0A000", "infinity is not supported for type interval")
    try:
        return parse_interval(text, fields)
    except SqlError as error:
        if error.state == "22003":
            raise SqlError("22015", f'interval field value out of range: "{text[:200]}"') from None
        raise invalid_input("interval", text, "22007", error.hint) from None


def write_time(value: time) -> str:
    """Write a time of day, without trailing zeros in its fraction."""
    return value.isoformat().rstrip("0") if value.microsecond else value.isoformat()


def write_timestamp(value: datetime, separator: str = " ") -> str:
    """Write a timestamp without time zone."""
    text = value.isoformat(separator)
    return text.rstrip("0") if "." in text else text


def write_offset(offset: timedelta, with_minutes: bool = False) -> str:
    """Write an offset from UTC as `+01`, `-03:30` or `+00:19:32`."""
    minutes, seconds = divmod(abs(int(offset.total_seconds())), 60)
    text = f"{'-' if offset < timedelta() else '+'}{minutes // 60:02}"
    return (
        text + f":{minutes % 60:02}" * bool(with_minutes or minutes % 60 or seconds) + f":{seconds:02}" * bool(seconds)
    )


def write_timestamptz(zone: tzinfo, value: datetime, is_json: bool = False) -> str:
    """Write a timestamp with time zone as the clocks of `zone` show it, or in UTC if they show the year 0 or 10000."""
    if isinstance(value, Infinity):
        return value.isoformat()
    if zone is UTC and not is_json:
        return write_timestamp(value.replace(tzinfo=None)) + "+00"
    try:
        local = value.astimezone(zone)
    except OverflowError:
        local = value
    clock = write_timestamp(local.replace(tzinfo=None), "T" if is_json else " ")
    return clock + write_offset(local.utcoffset() or timedelta(), is_json)
