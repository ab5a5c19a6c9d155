"""Random expressions that mean the same here and in sqlite3.

Forms are templates: `{int}` is an expression of that kind, `{k}` one of the kind that is wanted, `{x}` one of any kind,
the same in the whole form; `{column}` is a column, `{value}` a value of its kind; `{more}` goes on without brackets.
Left out, since the two differ on purpose (sql_lite_frontend/__init__.py), are: x / 0 and sums beyond 64 bits; texts
beside numbers, and truths as numbers; NUMERICs divided, as sqlite3 has none that are exact; casts of REALs to INTEGER,
which are rounded here and cut there, and of any number but an INTEGER to TEXT; BLOB || BLOB, a TEXT there; upper and
lower of letters beyond ASCII; SUBSTR of an empty BLOB and HEX of NULL, which are NULL and empty there.
"""

import re
import sqlite3
from dataclasses import dataclass, field
from datetime import date, datetime, timedelta
from decimal import Decimal
from random import Random
from typing import Any

Columns = dict[str, str]  # the kinds of columns by how they are written

TEXTS = ("", "a", "b", "B", "ab", "ba", "é", "%", "_a", " a ", "😀")
BLOBS = (b"", b"\x00", b"\x01", b"a", b"\xff\x00", b"a\x01")
PATTERNS = ("%", "a%", "%b", "_", "_%_", "%a%b%", "", "!%", "é_", "%!_%")
MODERN_SQLITE = sqlite3.sqlite_version_info >= (3, 39)

KINDS = ("int", "text", "real", "bool", "date", "num", "time", "blob")
CHAIN = "({k}{more}{more}{more})"
COMMON_TEMPLATES = (
    CHAIN,
    "coalesce({k}, {k})",
    "nullif({k}, {k})",
    "ifnull({k}, {k})",
    "iif({bool}, {k}, {k})",
    "CASE WHEN {bool} THEN {k} WHEN {bool} THEN {k} ELSE {k} END",
    "CASE {x} WHEN {x} THEN {k} END",
    "min({k}, {k})",
    "max({k}, {k}, {k})",
)
TEMPLATES: dict[str, tuple[str, ...]] = {
    "int": (
        "({int} + {int})",
        "({int} - {int})",
        "({int} * 3)",
        "({int} / nullif({int}, 0))",
        "({int} % -2)",
        "(- {int})",
        "abs({int})",
        "length({text})",
        "length({blob})",
        "instr({text}, {text})",
        "CAST({bool} AS INTEGER)",
        "CAST(CAST({int} AS TEXT) AS INTEGER)",
    ),
    "real": (
        "({real} + {real})",
        "({real} - {int})",
        "({int} + {real})",
        "({real} * 0.5)",
        "({real} / 4)",
        "(- {real})",
        "abs({real})",
        "round({real}, 1)",
        "CAST({int} AS REAL)",
    ),
    "num": ("({num} + {num})", "({num} - {int})", "({int} + {num})", "({num} * 3)", "(- {num})", "abs({num})"),
    "text": (
        "({text} || {text})",
        "({text} || {int})",
        "substr({text}, {int})",
        "substr({text}, {int}, {int})",
        "replace({text}, 'a', {text})",
        "trim({text})",
        "ltrim({text}, 'ab')",
        "rtrim({text}, {text})",
        "CAST({int} AS TEXT)",
        "hex(coalesce({blob}, x''))",
        "strftime('%Y-%m', {date})",
        "strftime('%d %H:%M:%S', {time})",
    ),
    "blob": ("CAST({text} AS BLOB)",),
    "bool": (
        "({x} = {x})",
        "({x} <> {x})",
        "({x} < {x})",
        "({x} >= {x})",
        "({int} <= {real})",
        "({num} > {int})",
        "({x} IS NULL)",
        "({x} IS NOT NULL)",
        "({x} IN ({x}, {x}, NULL))",
        "({x} NOT IN ({x}, {x}))",
        "({x} BETWEEN {x} AND {x})",
        "({x} NOT BETWEEN {x} AND {x})",
        "({text} LIKE {pattern})",
        "({text} NOT LIKE {pattern} ESCAPE '!')",
        "({bool} IS TRUE)",
        "({bool} IS NOT FALSE)",
        *("({x} IS NOT DISTINCT FROM {x})", "({x} IS DISTINCT FROM {x})") * MODERN_SQLITE,
        *("({bool} AND {bool})", "({bool} OR {bool})", "(NOT {bool})") * 3,
    ),
    "date": ("date({time})",),
    "time": ("datetime({date})",),
}
# What may stand behind an expression of its kind, and behind each other: it matters what binds more tightly.
SUFFIX_TEMPLATES: dict[str, tuple[str, ...]] = {
    "int": (" + {int}", " - {int}", " * 3", " / 2", " % 3"),
    "real": (" + {real}", " - {int}", " * 0.5", " / 4"),
    "num": (" + {num}", " - {int}", " * 3"),
    "text": (" || {text}",),
    "bool": (
        *(" AND {bool}", " OR {bool}", " = {bool}", " <> {bool}"),
        *(" IS NULL", " IS NOT NULL", " IS TRUE", " ISNULL", " NOTNULL", " NOT NULL"),
        *(" IS DISTINCT FROM {bool}", " IS NOT DISTINCT FROM {bool}") * MODERN_SQLITE,
    ),
}
# What is said of a column alone becomes spans of keys and indexes.
SARGABLE_TEMPLATES = (
    *("{column} = {value}",) * 4,
    "{column} >= {value}",
    "{column} > {value}",
    "{column} < {value}",
    "{value} >= {column}",
    "{column} <> {value}",
    "{column} IS NULL",
    "{column} IS NOT NULL",
    "{column} IN ({value}, {value}, {value})",
    "{column} = {value} OR {column} = {value}",
    "{column} = {value} OR {column} IS NULL",
    "{column} BETWEEN {value} AND {value}",
    "{column} > {value} AND {column} <= {value}",
)


def to_sqlite(value: Any) -> Any:
    """A value as sqlite3 has it."""
    if isinstance(value, Decimal):
        return float(value)
    return str(value) if isinstance(value, date) else value


def to_literal(value: Any) -> str:
    """A value as a statement has it."""
    if value is None:
        return "NULL"
    if isinstance(value, str | date):
        text = "'" + str(value).replace("'", "''") + "'"
        return text if isinstance(value, str) else f"{'datetime' if isinstance(value, datetime) else 'date'}({text})"
    return f"x'{value.hex()}'" if isinstance(value, bytes) else str(value)


@dataclass(frozen=True)
class Scope:
    """Columns by how they are written; `around`: what subqueries may use of them, None where there may be none."""

    columns: Columns
    outer: Columns | None = None


@dataclass
class ExpressionGenerator:
    """Makes the expressions of one statement; `given` are its parameters by name, None where it may have none."""

    rng: Random
    params: dict[str, Any] | None = field(default_factory=dict)

    def one_in(self, n: int) -> bool:
        """True once in so many times."""
        return self.rng.randrange(n) == n - 1

    def repeat(self, low: int, high: int) -> range:
        """So many times."""
        return range(self.rng.randint(low, high))

    def kind(self, columns: Columns) -> str:
        """A kind, most often that of a column."""
        return self.rng.choice(KINDS if not columns or self.one_in(4) else list(columns.values()))

    def random_value(self, kind: str) -> Any:
        """A value of this kind."""
        rng = self.rng
        match kind:
            case "int":
                return rng.randint(-1, 4)
            case "real":
                return rng.randint(-2, 4) / 2
            case "num":
                return Decimal(rng.randint(-1, 5)) / 4
            case "bool":
                return rng.choice((False, True))
            case "date":
                return date(2024, 2, 27) + timedelta(rng.randrange(5))
            case "time":
                return datetime(1969, 12, 31, 23, 59, 58) + timedelta(seconds=rng.randrange(5))
        return rng.choice(TEXTS if kind == "text" else BLOBS)

    def value(self, kind: str) -> str:
        """A value of this kind, or NULL."""
        return self.literal_or_parameter(None if self.one_in(10) else self.random_value(kind))

    def literal_or_parameter(self, value: Any) -> str:
        """A value in the text, or a parameter."""
        if self.params is None or not self.one_in(3):
            return to_literal(value)
        name = f"p{len(self.params)}"
        self.params[name] = value
        return f":{name}"

    def bind_parameters(self, text: str) -> tuple[str, dict[str, Any] | tuple[Any, ...]]:
        """A statement and its parameters, by name or in their order; what was made and not taken has others."""
        assert self.params is not None, "there are parameters"
        names = re.findall(r":(p\d+)", text)
        if self.one_in(2):
            return re.sub(r":p\d+", "?", text), tuple(self.params[name] for name in names)
        return text, {name: self.params[name] for name in names}

    def expression(self, scope: Scope, kind: str, depth: int = 2) -> str:
        """An expression of this kind."""
        own = [name for name, each in scope.columns.items() if each == kind]
        if depth <= 0 or self.one_in(3):
            return self.rng.choice(own) if own and not self.one_in(4) else self.value(kind)
        if kind == "bool" and scope.columns and not self.one_in(3):
            return f"({self.fill_template(scope, kind, self.rng.choice(SARGABLE_TEMPLATES), depth)})"
        return self.fill_template(scope, kind, self.rng.choice(TEMPLATES[kind] + COMMON_TEMPLATES), depth)

    def fill_template(self, scope: Scope, kind: str, template: str, depth: int) -> str:
        """A template, filled."""
        column, other = "", ""
        if "{column}" in template:
            column = self.rng.choice(list(scope.columns))
            other = scope.columns[column]
        elif "{x}" in template:
            other = self.kind(scope.columns)

        def part(found: re.Match[str]) -> str:
            match found[1]:
                case "column":
                    return column
                case "value":
                    return self.value("int" if other in ("real", "num") and self.one_in(3) else other)
                case "more":
                    return self.fill_template(scope, kind, self.rng.choice(SUFFIX_TEMPLATES.get(kind, ("",))), depth)
                case "pattern":
                    return to_literal(self.rng.choice(PATTERNS))
                case "k":
                    return self.expression(scope, kind, depth - 1)
                case "x":
                    return self.expression(scope, other, depth - 1)
            return self.expression(scope, found[1], depth - 1)

        return re.sub(r"{(\w+)}", part, template)
