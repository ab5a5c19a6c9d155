"""PostgreSQL's templates for numbers, in the C locale: `to_char` and `to_number`."""

import re
from collections.abc import Sequence
from decimal import ROUND_HALF_UP, Decimal
from functools import lru_cache, partial
from math import isfinite

from argosy.node.base.decimals import new_context
from argosy.node.base.records import Record
from argosy.sql.base.errors import SqlError
from argosy.sql.base.values import PATTERN_CACHE_SIZE, normalize_numeric
from argosy.sql.functions.library.templates import TEMPLATE_CHARS_MAX, check_template, ordinal_suffix
from argosy.sql.functions.registry import in_postgres

_PATTERNS = "EEEE|FM|MI|PL|PR|RN|SG|TH|[BCDGLSV]"
_TOKEN = re.compile(rf'({_PATTERNS}|{_PATTERNS.lower()}|[09.,])|"((?:\\.|[^"])*)"?|\\?(")|(.)', re.DOTALL)
_SYNONYMS = {"D": ".", "G": ","}
_ROMAN = {
    "M": 1000, "CM": 900, "D": 500, "CD": 400, "C": 100, "XC": 90, "L": 50, "XL": 40, "X": 10, "IX": 9, "V": 5, "IV": 4,
    "I": 1,
}  # fmt: skip
_ROMAN_WIDTH = 15
_WIDE = new_context(prec=3 * TEMPLATE_CHARS_MAX, rounding=ROUND_HALF_UP)


class _Template(Record):
    """A parsed template. `parts` pairs each pattern with its spelling, and an empty pattern with literal text.

    `whole` and `fraction` are the digit patterns before and after the point. `shift` counts those after V.
    """

    parts: tuple[tuple[str, str], ...]
    codes: frozenset[str]
    whole: str
    fraction: str
    shift: int
    sign_trails: bool


@lru_cache(PATTERN_CACHE_SIZE)
def _parse(template: str) -> _Template:
    parts = tuple(
        (_SYNONYMS.get(code.upper(), code.upper()), code or re.sub(r"\\(.)", r"\1", quoted) or quote or other)
        for code, quoted, quote, other in _TOKEN.findall(check_template(template))
    )
    codes = [code for code, _ in parts]
    shape = "".join(each for each in codes if each in ("0", "9", ".", "V", "S"))
    signs = {"S", "PR"} & {*codes}
    has_two_signs = len(signs) > 1 or shape.count("S") > 1 or (signs and {"MI", "PL", "SG"} & {*codes})
    if has_two_signs or shape.count(".") + shape.count("V") > 1:
        raise SqlError("42601", f'the number template "{template[:40]}" has more than one sign or decimal point')
    whole, _, fraction = shape.replace("S", "").partition(".")
    shift, head = len(whole.partition("V")[2]), shape.partition(".")[0]
    sign_trails = "S" in shape and ("S" not in head or head.endswith("S"))
    return _Template(parts, frozenset(codes), whole.replace("V", ""), fraction, shift, sign_trails)


def roman(number: int) -> str:
    """Return a number from 1 to 3999 in Roman numerals."""
    text = ""
    for letters, value in _ROMAN.items():
        count, number = divmod(number, value)
        text += letters * count
    return text


def _cells(form: _Template, value: Decimal) -> list[str]:
    """Return the character for each digit pattern and for the point. One that is left blank is empty."""
    digits, _, decimals = f"{value.copy_abs():f}".partition(".")
    point = ["."] * ("." in form.codes)
    if len(digits) > len(form.whole):
        return [*"#" * len(form.whole), *point, *"#" * len(form.fraction)]
    if "FM" in form.codes:
        decimals = decimals.rstrip("0").ljust(len(form.fraction.rstrip("9")), "0")
    digits = (digits.lstrip("0") if decimals else digits).zfill(len(form.whole.lstrip("9")))
    blanks = [""] * (len(form.whole) - len(digits))
    return [*blanks, *digits, *point, *decimals, *[""] * (len(form.fraction) - len(decimals))]


def _anchored_signs(form: _Template, is_negative: bool, blank: str) -> tuple[str, str]:
    """Return what comes directly before and directly after the digits."""
    if "S" in form.codes:
        sign = "-" if is_negative else "+"
        return ("", sign) if form.sign_trails else (sign, "")
    if "PR" in form.codes:
        return ("<", ">") if is_negative else (blank, blank)
    return "" if {"MI", "SG"} & form.codes else "-" if is_negative else blank, ""


def _without_last_point(
    cells: list[str], parts: Sequence[tuple[str, str]]
) -> tuple[list[str], Sequence[tuple[str, str]]]:
    """Leave out a decimal point that has no digit pattern after it."""
    if cells[-1:] == ["."] and cells[0] not in (".", "#"):
        return cells[:-1], [each for each in parts if each[0] != "."]
    return cells, parts


def _format_fixed(form: _Template, value: Decimal, has_signed_zero: bool) -> str:
    if value.is_finite():
        value = _WIDE.quantize(_WIDE.scaleb(value, form.shift), Decimal(1).scaleb(-len(form.fraction)))
    is_negative, blank = value.is_signed() and (has_signed_zero or bool(value)), "" if "FM" in form.codes else " "
    cells, parts = _without_last_point(_cells(form, value), form.parts)
    shown = [position for position, each in enumerate(cells) if each]
    minus, plus = ("-", blank) if is_negative else (blank, "+")
    fixed = {"MI": minus, "PL": plus, "SG": "+-"[is_negative], "L": " "}
    has_ordinal = value.is_finite() and not (is_negative or "." in form.codes or "#" in cells)
    before, after = _anchored_signs(form, is_negative, blank)
    text, position = "", 0
    for code, spelling in parts:
        if code in ("0", "9", "."):
            text += before * (shown[:1] == [position]) + (cells[position] or blank) + after * (shown[-1:] == [position])
            position += 1
        elif code == ",":
            text += "," if position and cells[position - 1] not in ("", ".") else blank
        elif code == "TH" and has_ordinal:
            suffix = ordinal_suffix(int(value))
            text += suffix if spelling.islower() else suffix.upper()
        else:
            text += fixed.get(code, "") if code else spelling
    return text


def _to_char(precision: int, value: Decimal | float, template: str) -> str:
    """Format a number. A float shows at most `precision` significant digits."""
    form = _parse(template)
    number = Decimal(value)
    if "RN" in form.codes:
        whole = int(_WIDE.to_integral_value(number)) if isfinite(number) else 0
        text = roman(whole) if 0 < whole < 4000 else "#" * _ROMAN_WIDTH
        return (text.lower() if ("RN", "rn") in form.parts else text).rjust(_ROMAN_WIDTH * ("FM" not in form.codes))
    if "EEEE" in form.codes:
        return _format_scientific(form, number)
    if precision:
        width = len(f"{number.copy_abs():.0f}")
        is_word = not number.is_finite() and width <= len(form.whole)
        places = 0 if is_word else max(0, min(len(form.fraction), precision - width))
        number = Decimal(f"{value:.{places + form.shift}f}")
        form = _with_places(form, places, keeps_point=places > 0 or width > len(form.whole))
    return _format_fixed(form, number, bool(precision))


def _with_places(form: _Template, places: int, keeps_point: bool) -> _Template:
    """Return a template without the digit patterns beyond `places` decimal places."""
    if places == len(form.fraction):
        return form
    digits = [position for position, (code, _) in enumerate(form.parts) if code in ("0", "9", ".")]
    dropped = digits[len(form.whole) + places + keeps_point :]
    parts = tuple(each for position, each in enumerate(form.parts) if position not in dropped)
    codes = frozenset(code for code, _ in parts)
    return _Template(parts, codes, form.whole, form.fraction[:places], form.shift, form.sign_trails)


def _format_scientific(form: _Template, value: Decimal) -> str:
    if form.codes & {"FM", "S", "MI", "PL", "PR", "SG", "V"}:
        raise SqlError("42601", '"EEEE" may only be used together with digit and decimal point patterns')
    if not value.is_finite():
        return f" {'#' * len(form.whole)}.{'#' * (len(form.fraction) + 4)}"
    exponent = value.adjusted() if value else 0
    mantissa = _WIDE.quantize(_WIDE.scaleb(value, -exponent), Decimal(1).scaleb(-len(form.fraction)))
    return f"{mantissa: f}e{exponent:+03}"


def _read_digit(form: _Template, rest: str, digits: str) -> tuple[str, str, bool]:
    """Read the text for one digit pattern. Returns the rest, the digits so far, and whether it had a minus sign."""
    rest, has_minus = rest.removeprefix(" "), False
    signs = ("-", "+", "<") if "PR" in form.codes else ("-", "+")
    if not digits.strip(".") and rest.startswith(signs):
        has_minus, rest = rest[0] != "+", rest[1:]
    char = rest[:1]
    is_full = "." in digits and len(digits.partition(".")[2]) == len(form.fraction)
    is_digit = char.isascii() and char.isdigit() and not is_full
    if is_digit or (char == "." and "." in form.codes and "." not in digits):
        digits += char
    has_minus |= bool(digits) and bool(form.codes & {"S", "MI", "PL", "SG"}) and "-" in rest[:2]
    return rest[1:], digits, has_minus


def _to_number(text: str, template: str) -> Decimal | None:
    """Read a number. Each part of the template consumes at most one character, besides a sign or a space before it."""
    form, rest, digits, is_negative = _parse(template), text, "", False
    if not template:
        return None
    if form.codes & {"RN", "EEEE", "V"}:
        raise SqlError("0A000", "RN, EEEE and V are not supported for reading a number")
    for code, spelling in form.parts:
        if code in ("0", "9", "."):
            rest, digits, has_minus = _read_digit(form, rest, digits)
            is_negative |= has_minus
        elif code in (",", "MI", "PL", "SG", "L", "TH"):
            is_negative |= code in ("MI", "SG") and rest[:1] == "-"
            skips = rest[:1] == "," if code == "," else rest[:1] not in "0123456789.," + "+-" * (code == "L")
            rest = rest[skips * (1 + (code == "TH")) :]
        elif not code:
            rest = rest[len(spelling) :]
    if not digits.strip("."):
        raise SqlError("22P02", f'invalid input syntax for type numeric: "{text[:80]}"')
    if len(digits.partition(".")[0].lstrip("0")) > len(form.whole):
        raise SqlError("22003", "numeric field overflow", hint="add digits to the template")
    return normalize_numeric(Decimal("-" * is_negative + digits))


FUNCTIONS = (
    *(
        in_postgres("to_char", f"{kind} text", "text", partial(_to_char, precision), label="number_to_char")
        for kind, precision in (("int4", 0), ("int8", 0), ("numeric", 0), ("float4", 6), ("float8", 15))
    ),
    in_postgres("to_number", "text text", "numeric", _to_number, nullable=True),
)
