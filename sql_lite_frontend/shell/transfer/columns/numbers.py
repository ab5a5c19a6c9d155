"""Numbers as people write them: with a decimal point or comma, thousands separators, and accountants' minus signs.

A number such as 1.234 or 1,234 has two readings. `NumberProfile` records whether a column has such numbers, and whether
it has others that show which mark is the decimal one.
"""

import re
from collections.abc import Sequence
from decimal import Decimal
from math import isfinite

from argosy.sql.base.types import Type
from argosy.sql.base.values import INTEGER_MAX, INTEGER_MIN, NUMERIC_CHARS_MAX, SHORT_DIGITS

REAL_DIGITS = 15  # REAL keeps any number with this many digits.
MINUS_SIGNS = "-\u2212\u2013"
OTHER_MARK = {".": ",", ",": "."}


def _number_pattern(mark: str) -> re.Pattern[str]:
    group = rf"[{OTHER_MARK[mark]}'\u2019 \xa0\u202f\u2009]"
    western = rf"[1-9][0-9]{{0,2}}(?P<group>{group})[0-9]{{3}}(?:(?P=group)[0-9]{{3}})*"
    indian = r"|[1-9][0-9]?(?:,[0-9]{2})+,[0-9]{3}" if mark == "." else ""
    return re.compile(
        rf"(?P<sign>[{MINUS_SIGNS}+(]?)(?=[{mark}]?[0-9])(?P<whole>{western}{indian}|[0-9]*)"
        rf"(?:[{mark}](?P<fraction>[0-9]+))?(?P<exponent>[eE][+-]?[0-9]{{1,4}})?(?P<after>[{MINUS_SIGNS})]?)"
    )


NUMBER_PATTERNS = {mark: _number_pattern(mark) for mark in ".,"}
NOT_A_DIGIT = re.compile("[^0-9]")
PLAIN_NUMBERS = re.compile(r"(?>(?!-0\n)-?(?:0|[1-9][0-9]{0,14}+)(?:\.[0-9]++)?\n)*+")
TWO_READINGS = re.compile(r"^-?[1-9][0-9]{0,2}\.[0-9]{3}$", re.MULTILINE)
THREE_PLACES = re.compile(r"\.[0-9]{3}\n")  # Quicker to search for than `TWO_READINGS`.
ONE_READING = re.compile(r"^(?!-?[1-9][0-9]{0,2}\.[0-9]{3}$).*\..*$", re.MULTILINE)
FRACTION = re.compile(r"\.[0-9]+")
PADDED_FRACTION = re.compile(r"\.[0-9]+0$", re.MULTILINE)
# Codes rather than quantities: +49, 007, -0, and 12E4, which programs would write as 12E+4, 1.2E5 or 12e4.
CODE = re.compile(r"\+.*|-?0[0-9].*|-0|-?[0-9]+E[0-9]+|-?,.*")
# These may be footnotes, grades, phone numbers or IP addresses, unless the column also has fractions.
DOUBTFUL = re.compile(r"\([0-9]+\)|[0-9]+-|[0-9]+(?: [0-9]+)+|[0-9]+(?:\.[0-9]+){3}")
# These may be build numbers or lists, unless the column also has fractions or the user names the decimal mark.
GROUPED = re.compile(r"[0-9]+(?:[.,][0-9]+){2,}")
GROUPED_FRACTION = re.compile(r"[0-9][^0-9,][0-9]{3},")  # Unlike 2,5, the number 1.234,5 cannot be a list.


def read_number(text: str, mark: str) -> str | None:
    """Return a number with the decimal mark `mark` in SQL's spelling, or None if the text is no such number."""
    match = NUMBER_PATTERNS[mark].fullmatch(text.strip()) if len(text) <= NUMERIC_CHARS_MAX else None
    if match is None:
        return None
    sign, whole, fraction, exponent, after = match.group("sign", "whole", "fraction", "exponent", "after")
    if (sign == "(") != (after == ")") or (sign not in ("", "(") and after):
        return None
    minus = "-" if after or sign not in ("", "+") else ""
    return f"{minus}{NOT_A_DIGIT.sub('', whole)}{f'.{fraction}' if fraction else ''}{exponent or ''}"


class NumberProfile:
    """The evidence of the numbers in one column.

    `only[mark]` is the first value that is a number only if `mark` is the decimal mark. `either[mark]` is the first
    value that contains `mark` and has two readings. With `infer`, codes are not numbers, and the digits are examined to
    choose a type. `doubtful` and `grouped` are then the first values that match the patterns of those names.
    """

    def __init__(self, infer: bool) -> None:
        self._infer = infer
        self.seen = False
        self.only: dict[str, str] = {}
        self.either: dict[str, str] = {}
        self.doubtful = self.grouped = ""
        self.has_grouped_fraction = False
        self.has_fraction = self.has_integer = False  # Values with two readings do not count.
        self._has_long_integer = self._needs_numeric = self._too_long = self._padded = False
        self._scales: set[int] = set()

    def observe(self, texts: Sequence[str]) -> Sequence[str]:
        """Record the numbers among `texts`, and return the other texts."""
        joined = "\n".join(texts) + "\n"
        if PLAIN_NUMBERS.fullmatch(joined) and joined.count("\n") == len(texts):
            self.seen = True
            self.has_integer = self.has_integer or joined.count(".") < len(texts)
            if "." in joined:
                self._observe_plain_fractions(texts, joined)
            return ()
        return [each for each in dict.fromkeys(texts) if not self._observe_one(each)]

    def _observe_plain_fractions(self, texts: Sequence[str], joined: str) -> None:
        if not (self.has_fraction and "." in self.only) and (match := ONE_READING.search(joined)):
            self.only.setdefault(".", match[0])
            self.has_fraction = True
        if "." not in self.either and THREE_PLACES.search(joined) and (match := TWO_READINGS.search(joined)):
            self.either["."] = match[0]
        if not self._infer:
            return
        if not self._too_long and max(map(len, texts)) > REAL_DIGITS:
            for each in texts:
                if len(each) > REAL_DIGITS and repr(float(each)) != each:
                    self._observe_digits(each)
        self._padded = self._padded or PADDED_FRACTION.search(joined) is not None
        if len(self._scales) < 2:
            self._scales.update(map(len, FRACTION.findall(joined)))

    def _observe_one(self, text: str) -> bool:
        stripped = text.strip()
        with_point, with_comma = read_number(stripped, "."), read_number(stripped, ",")
        number = with_point or with_comma
        if number is None or (self._infer and CODE.fullmatch(stripped)):
            return False
        self.seen = True
        if with_point and with_comma and with_point != with_comma:
            self.either.setdefault("." if "." in stripped else ",", text)
            return True
        if with_point != with_comma:
            self.only.setdefault("." if with_point else ",", text)
        if number.lstrip("-").isdigit():
            self.has_integer = True
        else:
            self.has_fraction = True
        if self._infer:
            self.doubtful = self.doubtful or (text if DOUBTFUL.fullmatch(stripped) else "")
            self.grouped = self.grouped or (text if GROUPED.fullmatch(stripped) else "")
            self.has_grouped_fraction = self.has_grouped_fraction or GROUPED_FRACTION.search(stripped) is not None
            self._observe_digits(number)
        return True

    def _observe_digits(self, number: str) -> None:
        digits = number.lstrip("-")
        if digits.isdigit():
            self._has_long_integer |= len(digits) > REAL_DIGITS
            self._too_long |= len(digits) > REAL_DIGITS and not INTEGER_MIN <= int(number) <= INTEGER_MAX
            return
        if len(digits) > REAL_DIGITS or "e" in digits.lower():
            real, exact = float(number), Decimal(number)
            if not isfinite(real) or Decimal(repr(real)) != exact:
                self._needs_numeric = True
                self._too_long |= not isfinite(real) or not real or len(exact.as_tuple().digits) > SHORT_DIGITS
        if "e" not in digits.lower():
            self._padded = self._padded or PADDED_FRACTION.search(number) is not None
            self._scales.add(len(number) - number.index("."))

    def sql_type(self, mark: str) -> Type:
        """Return the simplest type that keeps all the numbers, and keeps different numbers apart."""
        if self._too_long:
            return Type.TEXT
        if not self.has_fraction and mark not in self.either:
            return Type.INTEGER
        if self._has_long_integer:
            return Type.TEXT  # Such integers are identifiers, which a fraction does not belong with.
        has_significant_zeros = mark != "," and self._padded and len(self._scales) > 1  # as in 3.10 beside 3.9
        return Type.NUMERIC if self._needs_numeric or has_significant_zeros else Type.REAL
