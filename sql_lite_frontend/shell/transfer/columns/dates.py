"""Dates and times as people write them, and epoch numbers.

A date such as 01/02/2024 has two readings. `DateProfile` records whether a column has such dates, and whether it has
others that show the order of day and month.
"""

import re
from collections.abc import Sequence
from datetime import UTC, timedelta, timezone
from decimal import Decimal
from functools import lru_cache

from argosy.node.base.dates import date, datetime, hide_date_classes
from argosy.sql.base.values import EPOCH

__dir__ = hide_date_classes(globals())

MONTH_NAMES = "january february march april may june july august september october november december"
MONTHS = {name[:size]: number for number, name in enumerate(MONTH_NAMES.split(), 1) for size in (3, 9)} | {"sept": 9}
CENTURY_PIVOT = 69  # As in POSIX, the two-digit years from 69 on are in the 1900s.
DAY_PATTERNS = [
    re.compile(each, re.IGNORECASE | re.ASCII)
    for each in (
        r"(?P<year>\d{4})(?P<mark>[-/.]) ?(?P<month>\d\d?)(?P=mark) ?(?P<day>\d\d?)\.?",
        r"(?P<first>\d\d?)(?P<mark>[-/.]) ?(?P<second>\d\d?)(?P=mark) ?(?P<year>\d{4}|\d\d)",
        r"(?P<day>\d\d?)(?:st|nd|rd|th|\.)?[-/ ]?(?P<name>[a-z]{3,9})[.,]?[-/ ]?(?P<year>\d{4}|\d\d)",
        r"(?P<name>[a-z]{3,9})\.?[-/ ](?P<day>\d\d?)(?:st|nd|rd|th)?(?:, ?|[-/ ])(?P<year>\d{4})",
        r"(?P<year>\d{4})[-/ ](?P<name>[a-z]{3,9})[-/ ](?P<day>\d\d?)",
        r"(?P<year>\d{4})[年년] ?(?P<month>\d\d?)[月월] ?(?P<day>\d\d?)[日일]",
    )
]
WEEKDAY = re.compile(r"(?:mon|tues?|wed(?:nes)?|thu(?:rs)?|fri|sat(?:ur)?|sun)(?:day)?\.?,? ", re.IGNORECASE)
TIME = re.compile(
    r"(?:T|,? (?:at )?)(?P<hour>\d\d?):(?P<minute>\d\d)(?::(?P<second>\d\d)(?:[.,](?P<fraction>\d+))?)?"
    r"(?:[ \u202f]?(?P<half>[ap])\.?m\.?)?"
    r" ?(?P<zone>Z|UTC|GMT|(?:UTC|GMT)?(?P<sign>[+-])(?P<hours>\d\d)(?::?(?P<minutes>[0-5]\d))?)?\Z",
    re.IGNORECASE | re.ASCII,
)
ISO_DATES = re.compile(r"(?>\d{4}-\d\d-\d\d\n)*+", re.ASCII)
ISO_TIMESTAMPS = re.compile(
    r"(?>\d{4}-\d\d-\d\d[ T]\d\d:\d\d(?::\d\d(?:\.\d{1,6})?)?(?:Z|\+00(?::?00)?)?\n)*+", re.ASCII
)
# The other forms that `datetime.fromisoformat` may be given. It would read 1701011200 as a day of the year 1701.
ISO_START = re.compile(r"\d{4}-(?:\d\d-\d\d|W\d\d(?:-\d)?)(?:[ Tt_]|\Z)|\d{4}(?:\d{4}|W\d{2,3})(?:[ Tt_]|\Z)", re.ASCII)
COMPACT_TIMESTAMP = re.compile(r"(?:19|20)\d\d[01]\d[0-3]\d[0-2]\d(?:[0-5]\d){1,2}", re.ASCII)
VERSION = re.compile(r"(?!\d\d\.\d\d\.)\d\d?\.\d\d?\.\d\d")  # 1.2.10 is not inferred to be a date.
EPOCH_NUMBER = re.compile(r"-?\d{1,19}(?:\.\d{1,20})?", re.ASCII)
# The unit that puts a number with this many digits between 1973 and 2286.
UNITS_BY_DIGITS = {9: "seconds", 10: "seconds", 12: "milliseconds", 13: "milliseconds", 16: "microseconds"}
DAY_MICROSECONDS = 86_400 * 10**6
UNIT_MICROSECONDS = {"seconds": 10**6, "milliseconds": 1_000, "microseconds": 1, "days": DAY_MICROSECONDS}
EXCEL_EPOCH = datetime(1899, 12, 30)
EXCEL_DAY_MIN = 61  # Excel counts a February 29 in 1900, so earlier serial numbers are off by one.
TEXT_CHARS_MAX = 64


def read_timestamp(text: str, order: str = "", epoch: str = "") -> datetime | None:
    """Return the date or time in `text`, with its time zone if it has one, or None.

    `order` is `dmy`, `mdy` or `ymd`, or empty if unknown. `epoch` is the unit of plain numbers, if they are accepted.
    """
    text = text.strip()
    try:
        if epoch and EPOCH_NUMBER.fullmatch(text):
            return _from_epoch(Decimal(text), epoch)
        if ISO_START.match(text) and (value := _from_iso(text)):
            return value
        if COMPACT_TIMESTAMP.fullmatch(text):
            return datetime.fromisoformat(f"{text[:8]}T{text[8:]}")
        day_text, time = _split_time(text)
        readings = _day_readings(day_text)[0]
        day = readings.get("") or readings.get(order)
        if day is None and not order and len(set(readings.values())) == 1:
            day = next(iter(readings.values()))
        return None if day is None else _add_time(day, time)
    except ValueError, OverflowError:
        return None


def to_utc(timestamp: datetime) -> datetime:
    """Convert a timestamp with a time zone to naive UTC. Raises `ValueError` if the year leaves 1 to 9999."""
    try:
        return timestamp if timestamp.tzinfo is None else timestamp.astimezone(UTC).replace(tzinfo=None)
    except OverflowError:
        raise ValueError from None


@lru_cache(maxsize=4096)
def _day_readings(text: str) -> tuple[dict[str, date], bool]:
    """Return the dates that `text` can mean, by order, and whether its year has two digits.

    The order is empty for a spelling that has only one.
    """
    text = text[weekday.end() :] if (weekday := WEEKDAY.match(text)) else text
    match = next(filter(None, (each.fullmatch(text) for each in DAY_PATTERNS)), None)
    if match is None:
        return {}, False
    parts = match.groupdict()
    year, short = parts["year"], len(parts["year"]) == 2
    if "first" in parts:
        first, second = parts["first"], parts["second"]
        orders = {"dmy": (year, second, first), "mdy": (year, first, second)}
        orders |= {"ymd": (first, second, year)} if short and len(first) == 2 else {}
    else:
        orders = {"": (year, parts.get("month") or str(MONTHS.get(parts["name"].lower(), 0)), parts["day"])}
    return {order: day for order, each in orders.items() if (day := _make_date(*each))}, short


def _make_date(year: str, month: str, day: str) -> date | None:
    century = 0 if len(year) == 4 else 1900 if int(year) >= CENTURY_PIVOT else 2000
    try:
        return date(century + int(year), int(month), int(day))
    except ValueError:
        return None


def _split_time(text: str) -> tuple[str, "re.Match[str] | None"]:
    if len(text) > TEXT_CHARS_MAX:
        return "", None
    time = TIME.search(text) if ":" in text else None
    return text[: time.start()] if time else text, time


def _add_time(day: date, time: "re.Match[str] | None") -> datetime:
    """Combine a date with a match of `TIME`. Raises `ValueError` if there is no such time."""
    if time is None:
        return datetime(day.year, day.month, day.day)
    hour, zone = int(time["hour"]), None
    if time["half"]:
        if not 1 <= hour <= 12:
            raise ValueError
        hour = hour % 12 + 12 * (time["half"].lower() == "p")
    if time["zone"]:
        offset = timedelta(hours=int(time["hours"] or 0), minutes=int(time["minutes"] or 0))
        zone = timezone(-offset if time["sign"] == "-" else offset)
    microsecond = int((time["fraction"] or "")[:6].ljust(6, "0"))
    return datetime(
        day.year, day.month, day.day, hour, int(time["minute"]), int(time["second"] or 0), microsecond, zone
    )


def _from_iso(text: str) -> datetime | None:
    try:
        return datetime.fromisoformat(text)
    except ValueError:
        return None


def _from_epoch(number: Decimal, unit: str) -> datetime | None:
    if unit != "excel":
        return EPOCH + timedelta(microseconds=round(number * UNIT_MICROSECONDS[unit]))
    # A serial number has about 15 digits, which resolve milliseconds at best.
    return EXCEL_EPOCH + timedelta(milliseconds=round(number * 86_400_000)) if number >= EXCEL_DAY_MIN else None


class DateProfile:
    """The evidence of the dates and times in one column. Each piece of evidence is the first value that showed it.

    `only[order]` can be read in that order only, and `either` in several. `short_year` has a two-digit year, and
    `inexact` has a time zone other than UTC or more than six decimal places. `units[unit]` is a plain number that looks
    like a recent time in that unit, or in no unit if the key is empty.
    """

    def __init__(self, accept_numbers: bool) -> None:
        self._accept_numbers = accept_numbers
        self.seen = self.has_time = False
        self.only: dict[str, str] = {}
        self.units: dict[str, str] = {}
        self.either = self.short_year = self.inexact = ""

    def observe(self, texts: Sequence[str]) -> Sequence[str]:
        """Record the dates among `texts`, and return the other texts."""
        joined = "\n".join(texts) + "\n"
        has_time = ":" in texts[0]
        if (ISO_TIMESTAMPS if has_time else ISO_DATES).fullmatch(joined) and self._are_valid(texts):
            self.seen, self.has_time = True, self.has_time or has_time
            return ()
        return [each for each in dict.fromkeys(texts) if not self._observe_one(each)]

    def _are_valid(self, texts: Sequence[str]) -> bool:
        try:
            # In an existing date column, the conversion finds the invalid dates.
            return self._accept_numbers or all(map(datetime.fromisoformat, texts))
        except ValueError:
            return False

    def _observe_one(self, text: str) -> bool:
        stripped = text.strip()
        if self._accept_numbers and EPOCH_NUMBER.fullmatch(stripped):
            self._observe_number(text)
            return True
        day_text, time = _split_time(stripped)
        readings, short = _day_readings(day_text)
        if not readings or (not self._accept_numbers and VERSION.fullmatch(stripped)):
            return False
        try:
            offset = _add_time(date.min, time).utcoffset()
        except ValueError:
            return False
        self.seen, self.has_time = True, self.has_time or time is not None
        if offset or (time and (time["fraction"] or "")[6:].strip("0")):
            self.inexact = self.inexact or text
        if short:
            self.short_year = self.short_year or text
        elif len(set(readings.values())) > 1:
            self.either = self.either or text
        elif len(readings) == 1 and "" not in readings:
            self.only.setdefault(next(iter(readings)), text)
        return True

    def _observe_number(self, text: str) -> None:
        unit = UNITS_BY_DIGITS.get(len(text.strip().partition(".")[0].lstrip("-")), "")
        if read_timestamp(text):
            self.seen = True  # The number is a date such as 20240229.
        elif unit == "seconds" and read_timestamp(text.strip() + "00"):
            self.units.setdefault("", text)  # 2024022910 may be a date and an hour.
        else:
            self.units.setdefault(unit, text)
