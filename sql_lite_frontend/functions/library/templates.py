"""PostgreSQL's template patterns, and `to_char`."""

import re
from collections.abc import Callable, Iterable, Mapping
from datetime import time
from decimal import ROUND_HALF_UP, Decimal
from functools import partial

from argosy.node.base.dates import date, datetime, hide_date_classes
from argosy.node.base.decimals import new_context
from argosy.sql.base import temporal
from argosy.sql.base.errors import SqlError
from argosy.sql.base.interval import Interval
from argosy.sql.base.temporal import DAY_NAMES, MONTH_NAMES
from argosy.sql.base.values import NUMERIC_CHARS_MAX
from argosy.sql.functions.registry import in_argosy

__dir__ = hide_date_classes(globals())

TEMPLATE_CHARS_MAX = 256
JULIAN_DAY_OFFSET = 1_721_425  # from the ordinal of a date to its Julian day
NAME_WIDTH = 9  # Without FM, the full names of months and days are padded to the longest one.

# The width and the value of each numeric pattern.
NUMBERS: dict[str, tuple[int, Callable[[datetime], int]]] = {
    **{"Y" * width: (width, lambda dt, width=width: dt.year % 10**width) for width in (1, 2, 3, 4)},
    "IYYY": (4, lambda dt: dt.isocalendar().year),
    "CC": (2, lambda dt: (dt.year + 99) // 100),
    "Q": (1, lambda dt: (dt.month + 2) // 3),
    "MM": (2, lambda dt: dt.month),
    "WW": (2, lambda dt: (dt.timetuple().tm_yday + 6) // 7),
    "IW": (2, lambda dt: dt.isocalendar().week),
    "W": (1, lambda dt: (dt.day + 6) // 7),
    "DDD": (3, lambda dt: dt.timetuple().tm_yday),
    "DD": (2, lambda dt: dt.day),
    "D": (1, lambda dt: dt.isoweekday() % 7 + 1),
    "ID": (1, lambda dt: dt.isoweekday()),
    "J": (1, lambda dt: dt.toordinal() + JULIAN_DAY_OFFSET),
    "HH24": (2, lambda dt: dt.hour),
    **dict.fromkeys(("HH", "HH12"), (2, lambda dt: (dt.hour + 11) % 12 + 1)),
    "MI": (2, lambda dt: dt.minute),
    "SS": (2, lambda dt: dt.second),
    "SSSS": (1, lambda dt: temporal.time_to_micros(dt.time()) // 10**6),
    "MS": (3, lambda dt: dt.microsecond // 1000),
    "US": (6, lambda dt: dt.microsecond),
    **{f"FF{n}": (n, lambda dt, n=n: dt.microsecond // 10 ** (6 - n)) for n in range(1, 7)},
}
WORDS: dict[str, Callable[[datetime], str]] = {
    "MONTH": lambda dt: MONTH_NAMES[dt.month - 1].ljust(NAME_WIDTH),
    "MON": lambda dt: MONTH_NAMES[dt.month - 1][:3],
    "DAY": lambda dt: DAY_NAMES[dt.weekday()].ljust(NAME_WIDTH),
    "DY": lambda dt: DAY_NAMES[dt.weekday()][:3],
    **dict.fromkeys(("AM", "PM"), lambda dt: "AM" if dt.hour < 12 else "PM"),
    "TZ": lambda dt: dt.tzname() or "",
    "TZH": lambda dt: f"{dt:%z}"[:3] or "+00",
    "TZM": lambda dt: f"{dt:%z}"[3:5] or "00",
    "OF": lambda dt: f"{WORDS['TZH'](dt)}:{WORDS['TZM'](dt)}".removesuffix(":00"),
}
_NUMBER_TEMPLATE = re.compile(
    r"(?P<fill>FM)?(?P<before>[$€£ ]*)(?P<sign>S?)(?P<whole>[90,G]*)"
    r"(?:(?P<point>[.D])(?P<fraction>[90]*))?(?P<after>[%$€£ ]*)",
    re.IGNORECASE,
)
_WIDE_CONTEXT = new_context(prec=NUMERIC_CHARS_MAX + TEMPLATE_CHARS_MAX, rounding=ROUND_HALF_UP)


def check_template(template: str) -> str:
    """Return a template, or raise 22023 if it is too long."""
    if len(template) > TEMPLATE_CHARS_MAX:
        raise SqlError("22023", f"a template can have at most {TEMPLATE_CHARS_MAX} characters")
    return template


def ordinal_suffix(number: int) -> str:
    """Return the letters that follow a number in English, such as `nd` for 22."""
    return "th" if number % 100 in (11, 12, 13) else {1: "st", 2: "nd", 3: "rd"}.get(number % 10, "th")


def token_pattern(names: Iterable[str], prefixes: str) -> re.Pattern[str]:
    """Return the regular expression for one part of a template: a pattern, a quoted text or another character."""
    spellings = [each for name in names for each in (name, name.lower())]
    codes = "|".join(map(re.escape, sorted([*spellings, "Month", "Mon", "Day", "Dy"], key=len, reverse=True)))
    literal = r'"(?P<quoted>(?:\\.|[^"])*)"?|\\"|.'
    return re.compile(rf"(?P<fill>{prefixes})?(?P<code>{codes})(?P<ordinal>TH|th)?|{literal}", re.DOTALL)


def literal_text(token: re.Match[str]) -> str:
    """Return the text of a part of a template that is not a pattern, without its quotes and escapes."""
    return token[0][-1] if token["quoted"] is None else re.sub(r"(?s)\\(.)", r"\1", token["quoted"])


class Patterns:
    """A set of patterns for dates and times. `prefixes` is a regular expression for those that remove padding."""

    def __init__(
        self,
        numbers: Mapping[str, tuple[int, Callable[[datetime], int]]],
        words: Mapping[str, Callable[[datetime], str]],
        prefixes: str = "FM|fm",
    ) -> None:
        self._numbers, self._words = numbers, words
        self._token = token_pattern((*numbers, *words), prefixes)

    def format(self, value: datetime, template: str, overrides: dict[str, int] | None = None) -> str:
        """Fill in a template. `overrides` has the values of the only patterns that a TIME or an INTERVAL allows."""
        return self._token.sub(partial(self._replace, value, overrides), check_template(template))

    def _replace(self, value: datetime, overrides: dict[str, int] | None, token: re.Match[str]) -> str:
        if (code := token["code"]) is None:
            return literal_text(token)
        name = code.upper()
        if overrides is not None and name not in overrides:
            raise SqlError("22023", f"the pattern {code} does not apply to a TIME or an INTERVAL")
        if overrides is not None and name == "RM" and not overrides[name]:
            return ""
        if name in self._words:
            word = self._words[name](value).rstrip() if token["fill"] else self._words[name](value)
            return word.upper() if code.isupper() else word.lower() if code.islower() else word
        width, read = self._numbers[name]
        number = read(value) if overrides is None else overrides[name]
        ordinal = {"th": ordinal_suffix(number), "TH": ordinal_suffix(number).upper()}.get(token["ordinal"], "")
        is_padded = token["fill"] not in ("FM", "fm") or name in ("MS", "US")
        return "-" * (number < 0) + f"{abs(number):0{width if is_padded else 1}}{ordinal}"


_PATTERNS = Patterns(NUMBERS, WORDS)
_format_time = _PATTERNS.format


def interval_fields(value: Interval) -> tuple[datetime, dict[str, int]]:
    """Return the time of day and the overrides with which `Patterns.format` writes an interval."""
    months, days, micros = value.parts
    sign, clock = -1 if micros < 0 else 1, datetime.combine(date.min, temporal.micros_to_time(abs(micros)))
    numbers = {name: sign * NUMBERS[name][1](clock) for name in ("HH", "HH12", "MI", "SS", "MS", "US")}
    numbers |= {"YYYY": int(months / 12), "MM": months - 12 * int(months / 12), "DD": days, "AM": 0, "PM": 0}
    return clock, numbers | {"HH24": sign * (abs(micros) // 3_600_000_000)}


def _format_interval(value: Interval, template: str) -> str:
    clock, numbers = interval_fields(value)
    return _format_time(clock, template, numbers)


def _format_number(value: Decimal | float, template: str) -> str:
    parts = _NUMBER_TEMPLATE.fullmatch(check_template(template))
    if parts is None:
        hint = "use FM, S, 9, 0, G or a comma, and D or a point, as in 'FM999,990.00'"
        raise SqlError("0A000", f"the number template {template[:40]!r} is not supported", hint=hint)
    whole, fraction = parts["whole"].upper().replace("G", ","), parts["fraction"] or ""
    rounded = _WIDE_CONTEXT.quantize(Decimal(str(value)), Decimal(1).scaleb(-len(fraction)))
    digits, _, decimals = f"{rounded.copy_abs():f}".partition(".")
    places = whole.replace(",", "")
    digits = digits.lstrip("0").zfill(max(len(places.lstrip("9")), not fraction))
    if len(digits) > len(places):
        digits, decimals = "#" * len(places), "#" * len(fraction)
    remaining = iter(digits.rjust(len(places)))
    text = "".join(each if each == "," else next(remaining) for each in whole).lstrip(" ,")
    text = ("-" if rounded < 0 else "+" * bool(parts["sign"])) + text
    if parts["fill"]:
        decimals = decimals.rstrip("0").ljust(len(fraction.rstrip("9")), "0")
        text = text or "0" * (not decimals)
    else:
        text = text.rjust(len(whole) + 1)
    return parts["before"] + text + "." * bool(fraction) + decimals + parts["after"]


def _format_time_of_day(value: time, template: str) -> str:
    return _format_interval(Interval(0, 0, temporal.time_to_micros(value)), template)


FUNCTIONS = (
    in_argosy("to_char", "timestamp/timestamptz text", "text", _format_time),
    in_argosy("to_char", "interval text", "text", _format_interval),
    in_argosy("to_char", "time text", "text", _format_time_of_day),
    in_argosy("to_char", "numeric/float8 text", "text", _format_number),
)
