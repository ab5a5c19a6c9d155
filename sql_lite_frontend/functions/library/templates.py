"""PostgreSQL's template patterns: `to_char`, `to_date` and `to_timestamp`."""

import re
from collections.abc import Callable
from datetime import date, datetime, timedelta
from decimal import ROUND_HALF_UP, Context, Decimal
from functools import lru_cache

from argosy.sql.base import temporal
from argosy.sql.base.errors import SqlError
from argosy.sql.base.interval import Interval
from argosy.sql.base.temporal import DAY_NAMES, MONTH_NAMES, MONTH_NUMBERS
from argosy.sql.base.types import Type
from argosy.sql.base.values import NUMERIC_CHARS_MAX, PATTERN_CACHE_SIZE
from argosy.sql.functions.signature import Overloads, Signature

TEXT = Type.TEXT
TEMPLATE_CHARS_MAX = 256
NAME_WIDTH = 9  # Without FM, the full names of months and days are padded to the longest one.

# The width and the value of each numeric pattern.
_NUMBERS: dict[str, tuple[int, Callable[[datetime], int]]] = {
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
    "J": (1, lambda dt: dt.toordinal() + 1_721_425),
    "HH24": (2, lambda dt: dt.hour),
    **dict.fromkeys(("HH", "HH12"), (2, lambda dt: (dt.hour + 11) % 12 + 1)),
    "MI": (2, lambda dt: dt.minute),
    "SS": (2, lambda dt: dt.second),
    "SSSS": (1, lambda dt: temporal.time_to_micros(dt.time()) // 10**6),
    "MS": (3, lambda dt: dt.microsecond // 1000),
    "US": (6, lambda dt: dt.microsecond),
    **{f"FF{n}": (n, lambda dt, n=n: dt.microsecond // 10 ** (6 - n)) for n in range(1, 7)},
}
_WORDS: dict[str, Callable[[datetime], str]] = {
    "MONTH": lambda dt: MONTH_NAMES[dt.month - 1].ljust(NAME_WIDTH),
    "MON": lambda dt: MONTH_NAMES[dt.month - 1][:3],
    "DAY": lambda dt: DAY_NAMES[dt.weekday()].ljust(NAME_WIDTH),
    "DY": lambda dt: DAY_NAMES[dt.weekday()][:3],
    **dict.fromkeys(("AM", "PM"), lambda dt: "AM" if dt.hour < 12 else "PM"),
    "TZ": lambda dt: dt.tzname() or "",
    "TZH": lambda dt: f"{dt:%z}"[:3] or "+00",
    "TZM": lambda dt: f"{dt:%z}"[3:5] or "00",
    "OF": lambda dt: f"{_WORDS['TZH'](dt)}:{_WORDS['TZM'](dt)}".removesuffix(":00"),
}
_SPELLINGS = [each for name in (*_NUMBERS, *_WORDS) for each in (name, name.lower())] + ["Month", "Mon", "Day", "Dy"]
_CODES = "|".join(sorted(_SPELLINGS, key=len, reverse=True))
_TOKEN = re.compile(
    rf'(?P<fill>FM|fm)?(?P<code>{_CODES})(?P<ordinal>TH|th)?|"(?P<quoted>[^"]*)"|.',
    re.DOTALL,
)
_NUMBER_TEMPLATE = re.compile(
    r"(?P<fill>FM)?(?P<before>[$€£ ]*)(?P<sign>S?)(?P<whole>[90,G]*)"
    r"(?:(?P<point>[.D])(?P<fraction>[90]*))?(?P<after>[%$€£ ]*)",
    re.IGNORECASE,
)
_WIDE_CONTEXT = Context(prec=NUMERIC_CHARS_MAX + TEMPLATE_CHARS_MAX, rounding=ROUND_HALF_UP)


def _check_template(template: str) -> str:
    if len(template) > TEMPLATE_CHARS_MAX:
        raise SqlError("22023", f"a template can have at most {TEMPLATE_CHARS_MAX} characters")
    return template


def _format_time(value: datetime, template: str, overrides: dict[str, int] | None = None) -> str:
    def replace(token: re.Match[str]) -> str:
        if (code := token["code"]) is None:
            return token[0] if token["quoted"] is None else token["quoted"]
        name = code.upper()
        if overrides is not None and name not in overrides:
            raise SqlError("22023", f"the pattern {code} does not apply to a TIME or an INTERVAL")
        if name in _WORDS:
            word = _WORDS[name](value).rstrip() if token["fill"] else _WORDS[name](value)
            return word.upper() if code.isupper() else word.lower() if code.islower() else word
        width, read = _NUMBERS[name]
        number = read(value) if overrides is None else overrides[name]
        suffix = "th" if number % 100 in (11, 12, 13) else {1: "st", 2: "nd", 3: "rd"}.get(number % 10, "th")
        ordinal = {"th": suffix, "TH": suffix.upper()}.get(token["ordinal"], "")
        return (
            "-" * (number < 0) + f"{abs(number):0{1 if token['fill'] and name not in ('MS', 'US') else width}}{ordinal}"
        )

    return _TOKEN.sub(replace, _check_template(template))


def _format_interval(value: Interval, template: str) -> str:
    months, days, micros = value.parts
    sign, clock = -1 if micros < 0 else 1, datetime.combine(date.min, temporal.micros_to_time(abs(micros)))
    numbers = {name: sign * _NUMBERS[name][1](clock) for name in ("HH", "HH12", "MI", "SS", "MS", "US")}
    numbers |= {"YYYY": int(months / 12), "MM": months - 12 * int(months / 12), "DD": days, "AM": 0, "PM": 0}
    return _format_time(clock, template, numbers | {"HH24": sign * (abs(micros) // 3_600_000_000)})


def _format_number(value: Decimal | float, template: str) -> str:
    parts = _NUMBER_TEMPLATE.fullmatch(_check_template(template))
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


_READABLE = ("YYYY", "YY", "MM", "DD", "DDD", "HH24", "HH12", "HH", "MI", "SS", "MS", "US")


@lru_cache(PATTERN_CACHE_SIZE)
def _compile_reader(template: str) -> tuple[re.Pattern[str], list[str]]:
    regex, names = "", []
    for token in _TOKEN.finditer(_check_template(template)):
        name = (token["code"] or "").upper()
        if not name:
            literal = token[0] if token["quoted"] is None else token["quoted"]
            regex += re.escape(literal) if literal.isalnum() or token["quoted"] else r"[\W_]?+"
            continue
        if name not in (*_READABLE, "MONTH", "MON", "DAY", "DY", "AM", "PM"):
            raise SqlError("0A000", f"the pattern {name} is not supported for reading a date")
        regex += rf"\s*+([0-9]{{1,{_NUMBERS[name][0]}}}+)" if name in _NUMBERS else r"\s*+([a-z]++)"
        regex += "[a-z]{2}" * bool(token["ordinal"])
        names.append(name)
    return re.compile(regex, re.IGNORECASE), names


def _read_time(text: str, template: str) -> datetime:
    pattern, names = _compile_reader(template)
    try:
        if (match := pattern.match(text)) is None:
            raise ValueError
        return _assemble(dict(zip(names, match.groups(), strict=True)))
    except (ValueError, KeyError, OverflowError):
        raise SqlError("22P02", f"{text[:40]!r} is not a valid date in the format {template[:40]!r}") from None


def _assemble(fields: dict[str, str]) -> datetime:
    def number(name: str, default: int = 0) -> int:
        return int(fields.get(name, default))

    year = number("YY") + (2000 if number("YY") < 70 else 1900) if "YY" in fields else number("YYYY", 1)
    month_name, half = fields.get("MONTH") or fields.get("MON"), fields.get("AM") or fields.get("PM")
    month = MONTH_NUMBERS[month_name.lower()] if month_name else number("MM", 1)
    hour = number("HH24", number("HH12", number("HH")))
    hour = hour % 12 + {"am": 0, "pm": 12}[half.lower()] if half else hour
    micros = int((fields.get("US") or fields.get("MS") or "").ljust(6, "0"))
    value = datetime(year, month, number("DD", 1), hour, number("MI"), number("SS"), micros)
    return value + timedelta(days=number("DDD", 1) - 1)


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
    "to_date": [Signature((TEXT, TEXT), Type.DATE, lambda text, template: _read_time(text, template).date())],
    "to_timestamp": [
        Signature(
            (TEXT, TEXT), Type.TIMESTAMPTZ, lambda text, template: temporal.to_timestamptz(_read_time(text, template))
        )
    ],
}
