"""The evidence that the values of one column give about its type and format."""

import re
from collections.abc import Sequence
from contextlib import suppress
from decimal import Decimal

from argosy.sql.base import json_text
from argosy.sql.base.datatypes.registry import TEXT_FORM_TYPES
from argosy.sql.base.rows import Value
from argosy.sql.base.types import JSON_TYPES, NUMBER_TYPES, TEMPORAL_TYPES, Type
from argosy.sql.base.values import INTEGER_MAX, INTEGER_MIN
from argosy.sql.shell.transfer.batch import EMPTY_TEXT, MISSING, QUOTED_NULL
from argosy.sql.shell.transfer.columns.dates import DateProfile
from argosy.sql.shell.transfer.columns.numbers import NumberProfile

NULL_MARKERS = ("NA", "N/A", "n/a", "#N/A", "NULL", "null", "\\N", "NaN", "nan", "None", "-")  # For a missing value.
TIME_TYPES = TEMPORAL_TYPES
# The types whose values a file can spell only as SQL does.
SQL_FORMAT_TYPES = tuple(each for each in TEXT_FORM_TYPES if each not in TEMPORAL_TYPES)
BOOLEAN = re.compile(r"\s*(?:true|false)\s*", re.IGNORECASE)
JSON_NUMBERS = {int, float, Decimal}


def is_json_text(value: Value) -> bool:
    """Return whether a value of a JSON file is a string that holds JSON, as `.export` writes without NESTED."""
    return isinstance(value, str) and json_text.is_valid(value)


def untyped_value(text: str) -> Value:
    """Return the value of a CSV field in a column of type ANY. It is a number if that is written in the same way."""
    with suppress(ValueError):
        number = float(text) if "." in text or "e" in text else int(text)
        if str(number) == text and (isinstance(number, float) or INTEGER_MIN <= number <= INTEGER_MAX):
            return number
    return text


class ColumnProfile:
    """The evidence of all the values of one column.

    `declared` is the column's type, or None if it is to be inferred. A declared TEXT column of a CSV file is examined
    like an inferred one, because its decimal commas cast doubt on other columns. Such a column is examined only until
    `text`, its first value that is not a number, date, boolean or NULL marker. `lines` holds the line of each value
    that was kept as evidence.
    """

    def __init__(self, declared: Type | None, typed: bool, null: str, quotes_everything: bool) -> None:
        self.declared = declared
        self._typed = typed
        self._nulls = {"", EMPTY_TEXT, QUOTED_NULL, null}
        # Quotes show that the NULL text is meant as text, unless all fields have them.
        self._quoted_null_is_text = declared is None and not quotes_everything
        self.numbers = NumberProfile(infer=declared not in NUMBER_TYPES)
        self.dates = DateProfile(accept_numbers=declared in TIME_TYPES)
        self.has_values = self.has_booleans = False
        self.is_nested = False  # whether a JSON column has a value that is not a string with JSON text
        self.text: str | None = None
        self.marker = ""
        self.lines: dict[str, int] = {}

    def observe(self, values: Sequence[Value], lines: Sequence[int]) -> None:
        """Update the evidence with the column's values in one batch."""
        if self._typed and self.declared in JSON_TYPES and not self.is_nested:
            self.is_nested = not all(each is None or each is MISSING or is_json_text(each) for each in values)
        if self.text is not None or self.declared in (Type.BOOLEAN, Type.BLOB, *SQL_FORMAT_TYPES):
            self.has_values = True
            return
        if self._typed:
            texts = self._json_texts(values)
        elif self._nulls.isdisjoint(values):
            texts = values
        else:
            texts = [each for each in values if each not in self._nulls]
            self.has_values = self.has_values or EMPTY_TEXT in values or QUOTED_NULL in values
            if self._quoted_null_is_text and QUOTED_NULL in values:
                self.text = ""
        if texts and self.text is None:
            self.has_values = True
            self._observe_texts(texts)
        numbers, dates = self.numbers, self.dates
        evidence = (*numbers.only.values(), *numbers.either.values(), *dates.only.values(), *dates.units.values())
        doubts = (numbers.doubtful, numbers.grouped, dates.either, dates.short_year, dates.inexact)
        for each in (*evidence, *doubts, self.text):
            if each and each not in self.lines:
                self.lines[each] = next(
                    (line for line, value in zip(lines, values, strict=True) if str(value) == each), lines[0]
                )

    def has_one_kind(self) -> bool:
        """Return whether the values, apart from NULL markers, are all numbers, all dates or all booleans."""
        return self.text is None and self.numbers.seen + self.dates.seen + self.has_booleans == 1

    def is_text_only_for_markers(self) -> bool:
        """Return whether the column would have another type if its NULL markers were NULL."""
        return self.declared is None and bool(self.marker) and self.has_one_kind()

    def _observe_texts(self, texts: Sequence[str]) -> None:
        if self.declared in NUMBER_TYPES:
            self.numbers.observe(texts)
            return
        if self.declared in TIME_TYPES:
            self.dates.observe(texts)
            return
        if not self._typed and not self.dates.seen:
            texts = self.numbers.observe(texts)
        if texts:
            texts = self.dates.observe(texts)
        for each in texts:
            if self._typed or not (each.isspace() or each.strip() in NULL_MARKERS or BOOLEAN.fullmatch(each)):
                self.text = each
                return
            if BOOLEAN.fullmatch(each):
                self.has_booleans = True
            elif not each.isspace():
                self.marker = self.marker or each.strip()

    def _json_texts(self, values: Sequence[Value]) -> Sequence[str]:
        """Record the JSON values whose type is their evidence, and return those that must be examined as text."""
        if self.declared is Type.TEXT or (self.declared in NUMBER_TYPES and str not in set(map(type, values))):
            return ()
        present = [each for each in values if each is not None and each is not MISSING]
        kinds = set(map(type, present))
        if kinds <= {str}:
            return present
        if self.declared in TIME_TYPES:
            return list(map(str, present))
        if self.declared is None:
            self.has_values = True
            self.has_booleans |= bool in kinds
            if kinds <= JSON_NUMBERS:
                if others := self.numbers.observe([_number_text(each) for each in present]):
                    self.text = others[0]
            elif kinds != {bool}:
                self.text = ""
            return ()
        return [each for each in present if type(each) is str]


def _number_text(number: int | float | Decimal) -> str:
    """Return a JSON number as text. A `Decimal` such as 1.5e1 must not look like an integer."""
    text = str(number)
    return f"{text}.0" if type(number) is Decimal and text.lstrip("-").isdigit() else text


def looks_like_value(text: str) -> bool:
    """Return whether `text` is a number, date, timestamp or boolean, and so probably not a column name."""
    if BOOLEAN.fullmatch(text):
        return True
    return bool(text) and not (NumberProfile(infer=True).observe([text]) and DateProfile(False).observe([text]))
