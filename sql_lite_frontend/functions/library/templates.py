"""PostgreSQL's template patterns: `to_char`, `to_date` and `to_timestamp`."""

import re
from collections.abc import Callable, Mapping
from datetime import UTC, date, datetime, timedelta, timezone
from decimal import ROUND_HALF_UP, Context, Decimal
from functools import lru_cache, partial

from argosy.sql.base import temporal
from argosy.sql.base.errors import SqlError
from argosy.sql.base.interval import Interval
from argosy.sql.base.temporal import DAY_NAMES, MONTH_NAMES, MONTH_NUMBERS
from argosy.sql.base.types import Type
from argosy.sql.base.values import NUMERIC_CHARS_MAX, PATTERN_CACHE_SIZE
from argosy.sql.functions.signature import Overloads, Signature

TEXT = Type.TEXT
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
_WIDE_CONTEXT = Context(prec=NUMERIC_CHARS_MAX + TEMPLATE_CHARS_MAX, rounding=ROUND_HALF_UP)


def check_template(template: str) -> str:
    """Return a template, or raise 22023 if it is too long."""
    if len(template) > TEMPLATE_CHARS_MAX:
        raise SqlError("22023", f"a template can have at most {TEMPLATE_CHARS_MAX} characters")
    return template


def ordinal_suffix(number: int) -> str:
    """Return the letters that follow a number in English, such as `nd` for 22."""
    return "th" if number % 100 in (11, 12, 13) else {1: "st", 2: "nd", 3: "rd"}.get(number % 10, "th")


class Patterns:
    """A set of patterns for dates and times. `prefixes` is a regular expression for those that remove padding."""

    def __init__(
        self,
        numbers: Mapping[str, tuple[int, Callable[[datetime], int]]],
        words: Mapping[str, Callable[[datetime], str]],
        prefixes: str = "FM|fm",
    ) -> None:
        self._numbers, self._words = numbers, words
        spellings = [each for name in (*numbers, *words) for each in (name, name.lower())]
        codes = "|".join(map(re.escape, sorted([*spellings, "Month", "Mon", "Day", "Dy"], key=len, reverse=True)))
        pattern = rf'(?P<fill>{prefixes})?(?P<code>{codes})(?P<ordinal>TH|th)?|"(?P<quoted>[^"]*)"|.'
        self.token = re.compile(pattern, re.DOTALL)

    def format(self, value: datetime, template: str, overrides: dict[str, int] | None = None) -> str:
        """Fill in a template. `overrides` has the values of the only patterns that a TIME or an INTERVAL allows."""
        return self.token.sub(partial(self._replace, value, overrides), check_template(template))

    def _replace(self, value: datetime, overrides: dict[str, int] | None, token: re.Match[str]) -> str:
        if (code := token["code"]) is None:
            return token[0] if token["quoted"] is None else token["quoted"]
        name = code.upper()
        if overrides is not None and name not in overrides:
            raise SqlError("22023", f"the pattern {code} does not apply to a TIME or an INTERVAL")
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


def _format_interval(value: Interval, template: str) -> str:
    months, days, micros = value.parts
    sign, clock = -1 if micros < 0 else 1, datetime.combine(date.min, temporal.micros_to_time(abs(micros)))
    numbers = {name: sign * NUMBERS[name][1](clock) for name in ("HH", "HH12", "MI", "SS", "MS", "US")}
    numbers |= {"YYYY": int(months / 12), "MM": months - 12 * int(months / 12), "DD": days, "AM": 0, "PM": 0}
    return _format_time(clock, template, numbers | {"HH24": sign * (abs(micros) // 3_600_000_000)})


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
    return parts["before"] + text + "." * bool(parts["point"]) + decimals + parts["after"]


_FRACTIONS = ("US", "MS", *(f"FF{places}" for places in range(1, 7)))
_READABLE = ("YYYY", "YY", "MM", "DD", "DDD", "IYYY", "IW", "ID", "HH24", "HH12", "HH", "MI", "SS", *_FRACTIONS)
_SEPARATOR = r"[\W_]?+"
# The text matched by the patterns that are neither fixed-width numbers nor words.
_READ_FORMS = {
    "J": "[0-9]{1,7}+",
    "TZH": "[-+]?[0-9]{1,2}+",
    "TZM": "[0-9]{1,2}+",
    "OF": "[-+][0-9]{1,2}+(?::[0-9]{2})?+",
}


@lru_cache(PATTERN_CACHE_SIZE)
def _compile_reader(template: str) -> tuple[re.Pattern[str], list[str]]:
    regex, names = "", list[str]()
    for token in _PATTERNS.token.finditer(check_template(template)):
        name = (token["code"] or "").upper()
        if not name:
            literal = token[0] if token["quoted"] is None else token["quoted"]
            regex += rf"(?:{re.escape(literal)}|\Z)" if literal.isalnum() or token["quoted"] else _SEPARATOR
            continue
        if name in ("TZH", "OF") and regex.endswith(_SEPARATOR):  # The separator must not take the offset's sign.
            regex = regex.removesuffix("+") + "?"
        if name not in (*_READABLE, *_READ_FORMS, "MONTH", "MON", "DAY", "DY", "AM", "PM"):
            raise SqlError("0A000", f"the pattern {name} is not supported for reading a date")
        form = _READ_FORMS.get(name) or (f"[0-9]{{1,{NUMBERS[name][0]}}}+" if name in NUMBERS else "[a-z]++")
        field = f"({form})" + "[a-z]{2}" * bool(token["ordinal"])
        regex += rf"\s*+(?:{field}|\Z)" if names else rf"\s*+{field}"  # The text can end before the template does.
        names.append(name)
    return re.compile(regex, re.IGNORECASE), names


def read_time(text: str, template: str) -> datetime:
    """Read a timestamp, which is aware if the template has an offset. Raises 22P02 or 0A000."""
    pattern, names = _compile_reader(template)
    match = pattern.match(text)
    try:
        if match is None:
            raise KeyError
        return _assemble({name: each for name, each in zip(names, match.groups(), strict=True) if each})
    except (ValueError, KeyError, OverflowError) as cause:
        error = SqlError("22P02", f"{text[:40]!r} is not a valid date in the format {template[:40]!r}")
        raise error if isinstance(cause, KeyError) else error.for_postgres(state="22008") from None


def _assemble(fields: dict[str, str]) -> datetime:
    def number(name: str, default: int = 0) -> int:
        return int(fields.get(name, default))

    year = number("YY") + (2000 if number("YY") < 70 else 1900) if "YY" in fields else number("YYYY", 1)
    month_name, half = fields.get("MONTH") or fields.get("MON"), fields.get("AM") or fields.get("PM")
    month = MONTH_NUMBERS[month_name.lower()] if month_name else number("MM", 1)
    hour = number("HH24", number("HH12", number("HH")))
    hour = hour % 12 + {"am": 0, "pm": 12}[half.lower()] if half else hour
    fraction = next((fields[name] for name in _FRACTIONS if name in fields), "")
    day = date(year, month, number("DD", 1)) + timedelta(days=number("DDD", 1) - 1)
    if "IYYY" in fields:
        day = date.fromisocalendar(number("IYYY"), 1, 1) + timedelta(number("ID", 1) - 1, weeks=number("IW", 1) - 1)
    elif "J" in fields:
        day = date.fromordinal(number("J") - JULIAN_DAY_OFFSET)
    value = datetime(day.year, day.month, day.day, hour, number("MI"), number("SS"), int(fraction.ljust(6, "0")))
    hours, _, minutes = (fields.get("OF") or fields.get("TZH") or "").partition(":")
    offset = timedelta(hours=abs(int(hours or 0)), minutes=int(minutes or number("TZM")))
    return value.replace(tzinfo=timezone(-offset if hours[0] == "-" else offset)) if hours else value


def _read_instant(text: str, template: str) -> datetime:
    value = read_time(text, template)
    try:
        return value.astimezone(UTC) if value.tzinfo else temporal.to_timestamptz(value)
    except OverflowError:
        raise SqlError("22003", "TIMESTAMPTZ is out of range (years 1 to 9999)") from None


FUNCTIONS: Overloads = {
    "to_char": [
        *(Signature((each, TEXT), TEXT, _format_time) for each in (Type.TIMESTAMP, Type.TIMESTAMPTZ)),
        Signature((Type.INTERVAL, TEXT), TEXT, _format_interval),
        Signature(
            (Type.TIME, TEXT),
            TEXT,
            lambda value, template: _format_interval(Interval(0, 0, temporal.time_to_micros(value)), template),
        ),
        *(Signature((each, TEXT), TEXT, _format_number) for each in (Type.NUMERIC, Type.REAL)),
    ],
    "to_date": [Signature((TEXT, TEXT), Type.DATE, lambda text, template: read_time(text, template).date())],
    "to_timestamp": [Signature((TEXT, TEXT), Type.TIMESTAMPTZ, _read_instant)],
}
