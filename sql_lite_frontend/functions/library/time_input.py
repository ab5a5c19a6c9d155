"""`to_date` and `to_timestamp`, which read a text by one of PostgreSQL's templates.

A number takes all the digits that follow, unless the next pattern is a number too. The text may end before the
template does, and text after the last pattern is ignored.
"""

import re
from calendar import isleap
from collections.abc import Callable, Mapping
from datetime import UTC, timedelta, timezone, tzinfo
from functools import lru_cache
from typing import NamedTuple

from argosy.node.base.dates import date, datetime, hide_date_classes
from argosy.sql.base import temporal
from argosy.sql.base.errors import SqlError
from argosy.sql.base.values import PATTERN_CACHE_SIZE
from argosy.sql.functions.library.templates import JULIAN_DAY_OFFSET, check_template, literal_text, token_pattern
from argosy.sql.functions.registry import in_argosy

__dir__ = hide_date_classes(globals())

# The field that each numeric pattern sets, and its width if another number follows it.
_NUMBERS = {
    **{"Y" * width: ("year", width) for width in (1, 2, 3, 4)},
    **{"I" + "Y" * (width - 1): ("year", width) for width in (1, 2, 3, 4)},
    **{f"FF{width}": ("fraction", width) for width in range(1, 7)},
    "Y,YYY": ("year", 5), "CC": ("century", 2), "Q": ("quarter", 1), "MM": ("month", 2), "WW": ("week", 2),
    "IW": ("iso_week", 2), "W": ("week_of_month", 1), "DDD": ("day_of_year", 3), "IDDD": ("iso_day_of_year", 3),
    "DD": ("day", 2), "D": ("weekday", 1), "ID": ("weekday", 1), "J": ("julian_day", 1), "HH24": ("hour", 2),
    "HH12": ("hour", 2), "HH": ("hour", 2), "MI": ("minute", 2), "SS": ("second", 2), "SSSS": ("seconds", 4),
    "SSSSS": ("seconds", 5), "MS": ("milliseconds", 3), "US": ("fraction", 6), "TZM": ("zone_minutes", 2),
}  # fmt: skip
_WEEKDAYS = {each.lower(): n for n, name in enumerate(temporal.DAY_NAMES, 1) for each in (name, name[:3])}
_ROMAN_MONTHS = ("i", "ii", "iii", "iv", "v", "vi", "vii", "viii", "ix", "x", "xi", "xii")
# The field that each other pattern sets, and the value of each word.
_WORDS: dict[str, tuple[str, Mapping[str, int]]] = {
    **dict.fromkeys(("MONTH", "MON"), ("month", temporal.MONTH_NUMBERS)),
    **dict.fromkeys(("DAY", "DY"), ("weekday", _WEEKDAYS)),
    **dict.fromkeys(("AM", "PM"), ("is_pm", {"am": 0, "pm": 1})),
    **dict.fromkeys(("A.M.", "P.M."), ("is_pm", {"a.m.": 0, "p.m.": 1})),
    **dict.fromkeys(("AD", "BC"), ("is_bc", {"ad": 0, "bc": 1})),
    **dict.fromkeys(("A.D.", "B.C."), ("is_bc", {"a.d.": 0, "b.c.": 1})),
    "RM": ("month", {each: n for n, each in enumerate(_ROMAN_MONTHS, 1)}),
}
_ISO_PATTERNS = frozenset(("IYYY", "IYY", "IY", "I", "IW", "IDDD", "ID"))
_GREGORIAN_PATTERNS = frozenset(("YYYY", "YYY", "YY", "Y", "Y,YYY", "MM", "MONTH", "MON", "RM", "WW", "W", "DDD", "DD"))
_TOKEN = token_pattern((*_NUMBERS, *_WORDS, "FX", "TZ", "TZH", "OF"), "FM|fm|TM|tm")
_SPACES = re.compile(r"\s*", re.ASCII)
_NUMBER = re.compile(r"[-+]?[0-9]+")
_GROUPED_YEAR = re.compile(r"[0-9],[0-9]{3}")
_OFFSET = re.compile(r"([-+]?)([0-9]{1,2})(?::?([0-9]{2}))?")
_OFFSET_HOURS = re.compile(r"([-+]?)([0-9]{1,2})()")
_ZONE_NAME = re.compile(r"[A-Za-z]+")
OFFSET_HOURS_MAX = 15

ZoneFinder = Callable[[str], tzinfo]


class _Part(NamedTuple):
    """A pattern, or one character of literal `text`. `width` is 0 for a number that takes all digits."""

    name: str
    text: str = ""
    is_separator: bool = False
    has_suffix: bool = False
    width: int = 0


@lru_cache(PATTERN_CACHE_SIZE)
def _parse(template: str) -> tuple[_Part, ...]:
    parts: list[_Part] = []
    for token in reversed(list(_TOKEN.finditer(check_template(template)))):
        name = (token["code"] or "").upper()
        if not name:
            is_separator = token["quoted"] is None and not token[0].isalnum()
            parts += [_Part("", each, is_separator) for each in reversed(literal_text(token))]
            continue
        precedes_number = bool(parts) and (parts[-1].name in _NUMBERS or parts[-1].text.isdigit())
        is_fixed = name in _NUMBERS and precedes_number and not token["fill"] and not token["ordinal"]
        parts.append(_Part(name, has_suffix=bool(token["ordinal"]), width=_NUMBERS[name][1] if is_fixed else 0))
    return tuple(reversed(parts))


class _Reader:
    """The state of reading one text. Its methods raise `KeyError` if the text does not fit the template."""

    def __init__(self, text: str, find_zone: ZoneFinder) -> None:
        self._text, self._position = text, 0
        self._find_zone = find_zone
        self._spare_spaces = 0  # the skipped spaces that no part of the template has accounted for
        self.fields: dict[str, int] = {}
        self.names: set[str] = set()
        self.zone: tzinfo | None = None
        self.has_long_fraction = False

    def read(self, parts: tuple[_Part, ...]) -> None:
        """Read the fields. After FX, each literal character stands for exactly one character of the text."""
        is_exact = False
        for number, part in enumerate(parts):
            is_exact |= part.name == "FX"
            if not is_exact and (part.name or not number):
                self._spare_spaces += len(self._match(_SPACES)[0])
            if self._position >= len(self._text):
                break
            if not part.name:
                self._skip(part, is_exact)
            elif part.name != "FX":
                self._read_field(part)
                self._spare_spaces = 0 if is_exact else len(self._match(_SPACES)[0])

    def _skip(self, part: _Part, is_exact: bool) -> None:
        if is_exact:
            self._position += 1
        elif self._text[self._position].isalnum() if part.is_separator else self._spare_spaces > 0:
            self._spare_spaces -= 1
        else:
            self._position += 1

    def _match(self, pattern: re.Pattern[str], width: int = 0) -> re.Match[str]:
        match = pattern.match(self._text, self._position, self._position + (width or len(self._text)))
        if match is None:
            raise KeyError
        self._position = match.end()
        return match

    def _set(self, field: str, value: int) -> None:
        if self.fields.setdefault(field, value) != value:
            raise KeyError

    def _read_field(self, part: _Part) -> None:
        self.names.add(part.name)
        if part.name in _WORDS:
            field, words = _WORDS[part.name]
            rest = self._text[self._position : self._position + max(map(len, words))].lower()
            word = max(filter(rest.startswith, words), key=len, default="")
            self._set(field, words[word])
            self._position += len(word)
        elif part.name in _NUMBERS:
            self._read_number(part)
            self._position += 2 * part.has_suffix
        elif part.name == "TZ" and self._text[self._position].isalpha():
            try:
                self.zone = self._find_zone(self._match(_ZONE_NAME)[0])
            except SqlError:
                raise KeyError from None
        else:
            # A separator may have taken the sign. Only one that the template has no place for is meant as a sign.
            lost_minus = self._spare_spaces > 0 and self._text[self._position - 1] == "-"
            sign, hours, minutes = self._match(_OFFSET_HOURS if part.name == "TZH" else _OFFSET).groups()
            self._set("zone_sign", -1 if sign == "-" or (not sign and lost_minus) else 1)
            self._set("zone_hours", int(hours))
            if minutes:
                self._set("zone_minutes", int(minutes))

    def _read_number(self, part: _Part) -> None:
        field, width = _NUMBERS[part.name]
        self._match(_SPACES)
        digits = self._match(_GROUPED_YEAR if part.name == "Y,YYY" else _NUMBER, part.width)[0]
        if len(digits) < part.width:
            raise KeyError
        value = int(digits.replace(",", ""))
        if field in ("fraction", "milliseconds"):
            self.has_long_fraction |= len(digits) > (3 if part.name == "MS" else 6)
            value = value * 10**6 // 10 ** len(digits)
            if part.name.startswith("FF"):
                value = (value + 10 ** (6 - width) // 2) // 10 ** (6 - width) * 10 ** (6 - width)
        elif field == "year" and width < 4 and len(digits) < 4:  # Choose the year that is nearest to 2020.
            value += 2000 if value < 70 or 100 <= value < 520 else 1900 if value < 100 else 1000
        elif part.name == "D":
            value = (value + 5) % 7 + 1
        self._set(field, value)


def _year(fields: Mapping[str, int], names: set[str]) -> int:
    if fields.get("is_bc"):
        raise ValueError
    if "century" in fields and names.isdisjoint(("YYYY", "YYY", "Y,YYY", "IYYY", "IYY")):
        return (fields["century"] - 1) * 100 + (fields.get("year", 1) % 100 or 100)
    return fields.get("year", 1)


def _date(fields: Mapping[str, int], names: set[str]) -> date:
    if names & _ISO_PATTERNS and names & _GREGORIAN_PATTERNS:
        raise KeyError
    if "julian_day" in fields:
        return date.fromordinal(fields["julian_day"] - JULIAN_DAY_OFFSET)
    year, month, day = _year(fields, names), fields.get("month", 1), fields.get("day", 1)
    if "iso_week" in fields or "iso_day_of_year" in fields:
        days = fields.get("iso_day_of_year", 7 * fields.get("iso_week", 1) - 7 + fields.get("weekday", 1))
        if not 1 <= days <= 7 * 53:
            raise ValueError
        return date.fromisocalendar(year, 1, 1) + timedelta(days - 1)
    if "week_of_month" in fields:
        day = 7 * fields["week_of_month"] - 6
    number = 7 * fields["week"] - 6 if "week" in fields else fields.get("day_of_year")
    if number is not None and not ("month" in fields and "day" in fields):
        if not 1 <= number <= 365 + isleap(year):
            raise ValueError
        found = date(year, 1, 1) + timedelta(number - 1)
        month, day = fields.get("month", found.month), fields.get("day", found.day)
    return date(year, month, day)


def _assemble(reader: _Reader, is_postgres: bool) -> datetime:
    fields, day = reader.fields, _date(reader.fields, reader.names)
    seconds = fields.get("seconds", 0)
    hour, minute = fields.get("hour", seconds // 3600), fields.get("minute", seconds // 60 % 60)
    if "is_pm" in fields and (hour > 12 or (is_postgres and not hour)):
        raise KeyError
    if "is_pm" in fields or (is_postgres and hour == 12 and reader.names & {"HH", "HH12"}):
        hour = hour % 12 + 12 * fields.get("is_pm", 0)
    micros = fields.get("fraction", 0) + fields.get("milliseconds", 0)
    if micros < 0 or (is_postgres and reader.has_long_fraction):
        raise ValueError
    value = datetime(day.year, day.month, day.day, hour, minute, fields.get("second", seconds % 60))
    value += timedelta(microseconds=micros)
    if "zone_hours" not in fields and "zone_minutes" not in fields:
        return value.replace(tzinfo=reader.zone)
    hours, minutes = fields.get("zone_hours", 0), fields.get("zone_minutes", 0)
    if hours > OFFSET_HOURS_MAX or not 0 <= minutes < 60:
        raise ValueError
    return value.replace(tzinfo=timezone(fields.get("zone_sign", 1) * timedelta(hours=hours, minutes=minutes)))


def read_time(text: str, template: str, postgres_zones: ZoneFinder | None = None) -> datetime:
    """Read a timestamp, which is aware if the text has a zone. Raises 22P02.

    PostgreSQL's dialect passes its function for finding zones. In that dialect, 12 o'clock without AM or PM is
    midnight for HH, and a fraction with too many digits is an error instead of being cut.
    """
    reader, parts = _Reader(text, postgres_zones or temporal.find_zone), _parse(template)
    try:
        reader.read(parts)
        if not reader.names and postgres_zones is None and any(each.name for each in parts):
            raise KeyError
        return _assemble(reader, postgres_zones is not None)
    except (ValueError, KeyError, OverflowError) as cause:
        hint = "the supported years are 1 to 9999 AD" if reader.fields.get("is_bc") else ""
        raise SqlError(
            "22P02", f"{text[:40]!r} is not a valid date in the format {template[:40]!r}", hint=hint
        ).for_postgres(state="22007" if isinstance(cause, KeyError) else "22008") from None


def _read_instant(text: str, template: str) -> datetime:
    value = read_time(text, template)
    try:
        return value.astimezone(UTC) if value.tzinfo else temporal.to_timestamptz(value)
    except OverflowError:
        raise SqlError("22003", "TIMESTAMPTZ is out of range (years 1 to 9999)") from None


FUNCTIONS = (
    in_argosy("to_date", "text text", "date", lambda text, template: read_time(text, template).date()),
    in_argosy("to_timestamp", "text text", "timestamptz", _read_instant),
)
