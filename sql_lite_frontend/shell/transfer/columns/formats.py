"""The decision of each column's type and format, from the evidence of the whole file.

Only a column's own values, or an option, settle its decimal mark and its date order. Otherwise `ShellError` names the
value with two readings and the option. An inferred type never changes a value: a column stays TEXT unless one type
keeps all its values, and also if they may be codes or lists.
"""

import re
from collections.abc import Sequence

from argosy.node.base.records import Record
from argosy.sql.base.types import NUMBER_TYPES, Type
from argosy.sql.shell.console.errors import ShellError
from argosy.sql.shell.transfer.batch import show
from argosy.sql.shell.transfer.columns.dates import read_timestamp
from argosy.sql.shell.transfer.columns.numbers import OTHER_MARK, read_number
from argosy.sql.shell.transfer.columns.profile import TIME_TYPES, ColumnProfile
from argosy.sql.shell.transfer.options import Options

DECIMAL_COMMA_DELIMITERS = (";", "\t")  # Spreadsheets use these where the comma is the decimal mark.
UNIT = re.compile(r"\s*-?(?:[$€£¥] ?-?[0-9][0-9.,]*|[0-9][0-9.,]*\s?[$€£¥%])\s*")
ORDER_WORDS = {"dmy": "day first", "mdy": "month first", "ymd": "year first"}


class ColumnFormat(Record):
    """The type of a column and the way to read its text.

    `mark` is the decimal mark. If it is empty, each number has only one reading. `order` and `epoch` are the arguments
    of `read_timestamp`. `summary` describes a format other than SQL's own, and `note` explains an unexpected type.
    """

    type: Type
    mark: str = "."
    order: str = ""
    epoch: str = ""
    summary: str = ""
    note: str = ""


class FormatChooser:
    """The chooser of formats for the columns of one file. `delimiter` is empty for JSON."""

    def __init__(self, file: str, profiles: Sequence[ColumnProfile], options: Options, delimiter: str) -> None:
        self._file, self._options, self._delimiter = file, options, delimiter
        self._has_decimal_commas = any(each.text is None and "," in each.numbers.only for each in profiles)

    def choose(self, name: str, profile: ColumnProfile) -> ColumnFormat:
        """Return the format of a column. Raises `ShellError` if its values can be read in two ways."""
        declared = profile.declared
        if declared in NUMBER_TYPES:
            mark = self._decimal_mark(name, profile)
            return ColumnFormat(declared, mark, summary=_describe_mark(mark, profile))
        if declared in TIME_TYPES:
            return self._time_format(name, profile, declared)
        if declared is not None:
            return ColumnFormat(declared)
        numbers, dates = profile.numbers, profile.dates
        if not profile.has_one_kind():
            mostly_typed = (
                profile.text and self._delimiter and (numbers.seen or dates.seen or UNIT.fullmatch(profile.text))
            )
            return _text(name, profile, profile.text or "", "is not a plain number or date") if mostly_typed else TEXT
        if profile.marker:
            return TEXT
        if profile.has_booleans:
            return ColumnFormat(Type.BOOLEAN)
        return self._infer_number(name, profile) if numbers.seen else self._infer_time(name, profile)

    def _infer_number(self, name: str, profile: ColumnProfile) -> ColumnFormat:
        numbers, given = profile.numbers, self._options.decimal if self._delimiter else "."
        if misfit := numbers.only.get(OTHER_MARK[given or "."]) if given or len(numbers.only) > 1 else None:
            return _text(name, profile, misfit, "has another decimal mark")
        if numbers.doubtful and not numbers.has_fraction:
            return _text(name, profile, numbers.doubtful, "may be a code rather than a number")
        if not given and numbers.grouped and not numbers.has_fraction:
            return _text(name, profile, numbers.grouped, "may be a code or a list (see the option DECIMAL)")
        is_list = "," in numbers.only and not numbers.has_grouped_fraction
        if not given and is_list and self._delimiter not in DECIMAL_COMMA_DELIMITERS:
            return _text(name, profile, numbers.only[","], "may be a code or a list (see the option DECIMAL)")
        mark = given or self._decimal_mark(name, profile)
        sql_type = numbers.sql_type(mark)
        if sql_type is Type.TEXT:
            return TEXT
        return ColumnFormat(sql_type, mark, summary=_describe_mark(mark, profile))

    def _decimal_mark(self, name: str, profile: ColumnProfile) -> str:
        only, either = profile.numbers.only, profile.numbers.either
        if self._options.decimal:
            return self._options.decimal
        if len(only) == 1:
            return next(iter(only))
        if not either:
            return "" if only else "."
        # 1.234 is read as SQL and `.export` write it, unless the file gives a reason for doubt.
        if not only and "," not in either and self._delimiter != ";" and not self._has_decimal_commas:
            return "."
        value = next(iter(either.values()))
        raise self._ambiguity(
            name,
            profile,
            value,
            f"may be {read_number(value, '.')} or {read_number(value, ',')}",
            "add DECIMAL '.' if the file has decimal points, or DECIMAL ',' if it has decimal commas",
        )

    def _infer_time(self, name: str, profile: ColumnProfile) -> ColumnFormat:
        dates, given = profile.dates, self._options.dates
        if dates.inexact:
            return _text(name, profile, dates.inexact, "would lose its time zone or digits as a TIMESTAMP in UTC")
        if dates.short_year and not given:
            return _text(name, profile, dates.short_year, "has no century if it is a date (see the option DATES)")
        return self._time_format(name, profile, Type.TIMESTAMP if dates.has_time else Type.DATE)

    def _time_format(self, name: str, profile: ColumnProfile, sql_type: Type) -> ColumnFormat:
        order = self._options.dates or self._date_order(name, profile)
        epoch = self._options.epoch or self._epoch_unit(name, profile, sql_type)
        dates, summary = profile.dates, ""
        if epoch and dates.units:
            summary = "Excel serial dates" if epoch == "excel" else f"{epoch} since 1970"
            summary += " without the time of day" if sql_type is Type.DATE else ""
        elif order and (dates.only or dates.either or dates.short_year):
            summary = f"dates with the {ORDER_WORDS[order]}"
        return ColumnFormat(sql_type, order=order, epoch=epoch, summary=summary)

    def _date_order(self, name: str, profile: ColumnProfile) -> str:
        dates = profile.dates
        hint = "add DATES DMY if the day comes first, or DATES MDY if the month does"
        if dates.short_year:
            hint += ", or DATES YMD; the years 69 to 99 then mean 1969 to 1999"
            raise self._ambiguity(name, profile, dates.short_year, "has a two-digit year", hint)
        if len(dates.only) > 1:
            other = dates.only["mdy"]
            reason = f"has the day first, but {show(other)} in line {profile.lines[other]:,} has the month first"
            raise self._ambiguity(name, profile, dates.only["dmy"], reason, hint + "; the other rows are then rejected")
        if dates.only:
            return next(iter(dates.only))
        if not dates.either:
            return ""
        readings = (f"{read_timestamp(dates.either, order):%Y-%m-%d}" for order in ("dmy", "mdy"))
        raise self._ambiguity(name, profile, dates.either, f"may be {' or '.join(readings)}", hint)

    def _epoch_unit(self, name: str, profile: ColumnProfile, sql_type: Type) -> str:
        """Return the unit of a column of plain numbers. A number among dates is not an epoch, and rejects its row."""
        units = profile.dates.units
        if not units or profile.dates.seen:
            return ""
        if len(units) == 1 and "" not in units:
            return next(iter(units))
        raise self._ambiguity(
            name,
            profile,
            units.get("") or list(units.values())[-1],
            f"is not a valid {sql_type} value unless it counts time, and its unit is unknown",
            "add EPOCH SECONDS, MILLISECONDS, MICROSECONDS or DAYS for the time since 1970, or EPOCH EXCEL for the "
            "serial dates of a spreadsheet",
        )

    def _ambiguity(self, name: str, profile: ColumnProfile, value: str, reason: str, hint: str) -> ShellError:
        if profile.declared is None:
            hint += f"; to keep the text, add TYPES ({name} TEXT)"
        where = f"line {profile.lines[value]:,} of {self._file}, column {name}"
        return ShellError(f"ambiguous value in {where}: {show(value)} {reason}; nothing was imported", hint)


TEXT = ColumnFormat(Type.TEXT)


def _text(name: str, profile: ColumnProfile, value: str, reason: str) -> ColumnFormat:
    note = f"Column {name} is TEXT because {show(value)} in line {profile.lines[value]:,} {reason}."
    return ColumnFormat(Type.TEXT, note=note)


def _describe_mark(mark: str, profile: ColumnProfile) -> str:
    numbers = profile.numbers
    if mark == "," and (numbers.only or numbers.either):
        return "decimal commas" if numbers.has_fraction or "," in numbers.either else "thousands points"
    if not mark:
        return "decimal points and commas"
    return "thousands commas" if "," in numbers.either or "," in numbers.only.get(".", "") else ""
