"""The rows of a dump of SQLite, which can hold numbers that their types would round, and times in any form."""

import re
from math import isclose

from argosy.node.base.records import Record
from argosy.sql.base.datatypes.registry import CASTS, TYPE_NAMES
from argosy.sql.base.errors import SqlError
from argosy.sql.shell.foreign_dumps.sqlite.terms import AS_TEXT, HUGE, ROUGH

_HEAD = re.compile(r"""INSERT INTO (?:"((?:[^"]|"")+)"|(\S+)) VALUES\(""")
_PLAIN = r"'[^']*+'|[^'()]++"
# A value may be a call of replace() or char(), nested three deep. Anything else ends the search.
_VALUE = re.compile(
    rf"((?:'[^']*+'|[^'(),]++|\((?:{_PLAIN}|\((?:{_PLAIN}|\(\d+\))*+\))*+\))++)(?:\),\(|[,)])|.+", re.DOTALL
)
_FLOAT = re.compile(r"-?[0-9]+(?:\.[0-9]+)?e[+-]?[0-9]+|-?[0-9]*\.[0-9]+")
_LONG_FLOAT = re.compile(r"""'[^']*'|"[^"]*"|(?<=[(,-])([0-9]++\.[0-9]++(?:e[+-]?[0-9]+)?)(?=[,)])""")
_NOISE = 1e-6  # Arithmetic with floats leaves such errors, as in 0.1 + 0.2.


class Form(Record):
    """A way to spell the values of a type: the pattern of their literals, and the template that gives the text back."""

    pattern: str
    template: str


def _printed(pattern: str) -> Form:
    digits = re.sub("YYYY|HH24|M[MI]|DD|[SMU]S", lambda m: rf"\d{{{_WIDTHS.get(m[0], 2)}}}", pattern.replace('"', ""))
    return Form(f"'{digits}'", f"to_char({{}}, '{pattern}')")


_WIDTHS = {"YYYY": 4, "MS": 3, "US": 6}
_DAY, _CLOCK = r"\d{4}-\d\d-\d\d", r"\d\d:\d\d:\d\d(?:\.(?!0{6})\d{6})?"
_MOMENTS = [
    *(_printed(f"YYYY-MM-DD{gap}HH24:MI:SS{end}") for gap in (" ", '"T"') for end in ("", ".MS", ".US")),
    *(_printed(f'YYYY-MM-DD"T"HH24:MI:SS{each}"Z"') for each in ("", ".MS", ".US")),
]
_MICROSECONDS = _printed("HH24:MI:SS.US")
_WITH_T, _ANY_CLOCK = f"replace({AS_TEXT}, ' ', 'T')", r"\d\d:\d\d:\d\d(?:\.\d+)?"
_NUMBERS = [Form(r"(?s)(?!-?\d{16,19}$).*", ""), Form("(?s).*", HUGE)]
_MANY_DIGITS = re.compile(r"\d{16}")
# The first form of each type is assumed for a column without rows.
# A short form leaves out only zeros, because later rows can have more.
_FORMS = {
    "TIMESTAMP": [
        Form(f"'{_DAY} {_CLOCK}'", AS_TEXT),
        Form(f"'{_DAY}T{_CLOCK}'", _WITH_T),
        Form(f"'{_DAY}'", f"regexp_replace({AS_TEXT}, ' 00:00:00$', '')"),
        Form(rf"'{_DAY} \d\d:\d\d'", f"regexp_replace({AS_TEXT}, ':00$', '')"),
        Form(rf"'{_DAY}T\d\d:\d\d'", f"regexp_replace({_WITH_T}, ':00$', '')"),
        *_MOMENTS,
        *(
            Form(f"'{_DAY}{gap}{_ANY_CLOCK}{re.escape(zone)}'", ROUGH + (f"({text} || '{zone}')" if zone else text))
            for gap, text in ((" ", AS_TEXT), ("T", _WITH_T))
            for zone in ("", "+00:00")
        ),
        Form(f"'{_DAY}(?: (?!00:00:00'){_CLOCK})?'", ROUGH),
    ],
    "TIMESTAMPTZ": [Form(f"'{_DAY} {_ANY_CLOCK}{zone}'", ROUGH) for zone in ("", r"\+00:00")],
    "DATE": [Form(f"'{_DAY}'", AS_TEXT), *_MOMENTS],
    "TIME": [
        Form(f"'{_CLOCK}'", f"replace({_MICROSECONDS.template}, '.000000', '')"),
        Form(r"'\d\d:\d\d'", f"regexp_replace({AS_TEXT}, ':00$', '')"),
        _MICROSECONDS,
    ],
    "NUMERIC": _NUMBERS,
    "INTEGER": _NUMBERS,
    "BLOB": [Form("(?s)[xX]'.*", "")],
    "UUID": [
        Form("'[0-9a-f]{8}(?:-[0-9a-f]{4}){4}[0-9a-f]{8}'", AS_TEXT),
        Form("'[0-9A-F]{8}(?:-[0-9A-F]{4}){4}[0-9A-F]{8}'", f"upper({AS_TEXT})"),
        Form("'[0-9a-f]{32}'", f"replace({AS_TEXT}, '-', '')"),
    ],
    "JSON": [Form("(?s)[^-0-9].*", AS_TEXT)],
    "BOOLEAN": [Form("[01]", "{}"), Form("'(?:true|false)'", AS_TEXT), Form("'[tf]'", f"left({AS_TEXT}, 1)")],
}


class Column:
    """A column, with the digits that it keeps after the point, and the `forms` that all its rows so far have.

    If it `is_fixed`, its table's definition relies on the first form.
    """

    def __init__(self, name: str, kind: str, scale: int | None = None) -> None:
        self.name, self.kind, self.scale = name, kind, scale
        self.forms = _FORMS.get(kind, [])
        self.is_generated = self.is_fixed = False

    def observe(self, table: str, value: str) -> None:
        """Take note of a literal. Raises 22003 or 0A000 if the column or its table would give it another meaning."""
        if is_rounded(value, self.scale):
            message = f"{table}.{self.name} would round the value {value}"
            raise SqlError("22003", message, hint="correct the value, or give the column the type REAL")
        if self.forms and value != "NULL":
            forms = [each for each in self.forms if re.fullmatch(each.pattern, value)]
            if self.is_fixed and self.kind != "INTEGER" and forms[:1] != self.forms[:1]:
                message = (
                    f"{table} would change its meaning, because {self.name} does not keep the form of {value[:60]}"
                )
                raise SqlError("0A000", message, hint="give the column the type TEXT in the dump")
            self.forms = forms


def rewrite_rows(text: str, tables: dict[str, list[Column]]) -> str:
    """Return an INSERT of one or more rows with its floats as they were written, after its columns have seen them."""
    has_floats, has_huge = "." in text, _MANY_DIGITS.search(text)
    text = _LONG_FLOAT.sub(_shortest_float, text) if has_floats else text
    if head := _HEAD.match(text):
        table, values = head[2] or head[1].replace('""', '"'), None
        columns = [each for each in tables.get(table.lower(), ()) if not each.is_generated]
        for position, column in enumerate(columns):
            has_forms = has_huge if column.kind == "INTEGER" else column.forms
            if has_forms or (has_floats and column.scale is not None):
                values = values or _VALUE.findall(text, head.end())
                for value in dict.fromkeys(values[position :: len(columns)]):
                    column.observe(table, value)
    return text


def is_spelled_in(kind: str, template: str, literal: str) -> bool:
    """Return whether a literal is a valid value of a type, in the form that has this template."""
    kind = "BOOLEAN" if kind == "FLAG" else kind
    if not any(each.template == template and re.fullmatch(each.pattern, literal) for each in _FORMS.get(kind, ())):
        return False
    try:
        CASTS[TYPE_NAMES[kind].storage](literal[1:-1])
    except SqlError:
        return False
    return True


def is_rounded(literal: str, scale: int | None) -> bool:
    """Return whether a literal is a float with more than `scale` digits after the point."""
    if scale is None or not _FLOAT.fullmatch(literal):
        return False
    return not isclose(value := float(literal), round(value, scale), rel_tol=1e-14, abs_tol=_NOISE)


def _shortest_float(match: re.Match[str]) -> str:
    """Undo SQLite's expansion of the float 19.99 to 19.989999999999998436, which a NUMERIC column would keep."""
    return repr(float(match[1])) if match[1] and len(match[1]) > 17 else match[0]
