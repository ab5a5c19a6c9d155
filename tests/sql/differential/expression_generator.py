"""A generator of random expressions that mean the same in Argosy and in SQLite.

Expressions are built from templates, in which a "kind" is the short name of a SQL type. The placeholders are:

- `{int}`, `{text}` and so on: an expression of that kind.
- `{k}`: an expression of the requested kind.
- `{x}`: an expression of a random kind, which is the same throughout the template.
- `{column}` and `{value}`: a column, and a value of its kind.
- `{more}`: a suffix that continues the expression without parentheses.

The two databases differ on purpose in these cases (docs/reference/sql-statements.md), which are never generated:

- Division by zero, and sums that overflow 64 bits.
- Text mixed with numbers, and booleans used as numbers.
- Division of NUMERIC values, because SQLite has no exact decimals.
- Casts of REAL to INTEGER, which Argosy rounds and SQLite truncates, and of numbers other than INTEGER to TEXT.
- BLOB || BLOB, which is TEXT in SQLite.
- UPPER and LOWER of non-ASCII letters.
- SUBSTR of an empty BLOB, which is NULL in SQLite, and HEX of NULL, which is empty in SQLite.
"""

import re
import sqlite3
from dataclasses import dataclass, field
from datetime import date, datetime, timedelta
from decimal import Decimal
from random import Random
from typing import Any

Columns = dict[str, str]  # Maps each column, as it is written in SQL, to its kind.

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
# Suffixes that can follow an expression of each kind, and each other. They test operator precedence.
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
# Predicates on a bare column, which the optimizer can turn into primary key or index spans.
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
    """Convert a value to its SQLite representation."""
    if isinstance(value, Decimal):
        return float(value)
    return str(value) if isinstance(value, date) else value


def to_literal(value: Any) -> str:
    """Format a value as a SQL literal."""
    if value is None:
        return "NULL"
    if isinstance(value, str | date):
        text = "'" + str(value).replace("'", "''") + "'"
        return text if isinstance(value, str) else f"{'datetime' if isinstance(value, datetime) else 'date'}({text})"
    return f"x'{value.hex()}'" if isinstance(value, bytes) else str(value)


@dataclass(frozen=True)
class Scope:
    """The columns that an expression can use.

    `outer` holds the columns that its subqueries can use, or None if subqueries are not allowed.
    """

    columns: Columns
    outer: Columns | None = None


@dataclass
class ExpressionGenerator:
    """A generator of the expressions of one statement.

    `params` collects the statement's parameters by name. It is None if parameters are not allowed.
    """

    rng: Random
    params: dict[str, Any] | None = field(default_factory=dict)

    def one_in(self, n: int) -> bool:
        """Return True with probability 1/n."""
        return self.rng.randrange(n) == n - 1

    def repeat(self, low: int, high: int) -> range:
        """Return a range whose length is random, from `low` to `high` inclusive."""
        return range(self.rng.randint(low, high))

    def kind(self, columns: Columns) -> str:
        """Choose a kind, usually that of one of `columns`."""
        return self.rng.choice(KINDS if not columns or self.one_in(4) else list(columns.values()))

    def random_value(self, kind: str) -> Any:
        """Return a random Python value of this kind."""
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
        """Return the SQL for a random value of this kind, or for NULL."""
        return self.literal_or_parameter(None if self.one_in(10) else self.random_value(kind))

    def literal_or_parameter(self, value: Any) -> str:
        """Return the SQL for `value`, as either a literal or a parameter."""
        if self.params is None or not self.one_in(3):
            return to_literal(value)
        name = f"p{len(self.params)}"
        self.params[name] = value
        return f":{name}"

    def bind_parameters(self, text: str) -> tuple[str, dict[str, Any] | tuple[Any, ...]]:
        """Return the statement and its parameters, in either named or positional style.

        Parameters of expressions that were generated but not used in `text` are left out.
        """
        assert self.params is not None, "this generator must allow parameters"
        names = re.findall(r":(p\d+)", text)
        if self.one_in(2):
            return re.sub(r":p\d+", "?", text), tuple(self.params[name] for name in names)
        return text, {name: self.params[name] for name in names}

    def expression(self, scope: Scope, kind: str, depth: int = 2) -> str:
        """Return a random expression of this kind."""
        candidates = [name for name, each in scope.columns.items() if each == kind]
        if depth <= 0 or self.one_in(3):
            return self.rng.choice(candidates) if candidates and not self.one_in(4) else self.value(kind)
        if kind == "bool" and scope.columns and not self.one_in(3):
            return f"({self.fill_template(scope, kind, self.rng.choice(SARGABLE_TEMPLATES), depth)})"
        return self.fill_template(scope, kind, self.rng.choice(TEMPLATES[kind] + COMMON_TEMPLATES), depth)

    def fill_template(self, scope: Scope, kind: str, template: str, depth: int) -> str:
        """Replace the placeholders of a template with random SQL."""
        column, operand_kind = "", ""
        if "{column}" in template:
            column = self.rng.choice(list(scope.columns))
            operand_kind = scope.columns[column]
        elif "{x}" in template:
            operand_kind = self.kind(scope.columns)

        def expand(placeholder: re.Match[str]) -> str:
            match placeholder[1]:
                case "column":
                    return column
                case "value":
                    return self.value("int" if operand_kind in ("real", "num") and self.one_in(3) else operand_kind)
                case "more":
                    return self.fill_template(scope, kind, self.rng.choice(SUFFIX_TEMPLATES.get(kind, ("",))), depth)
                case "pattern":
                    return to_literal(self.rng.choice(PATTERNS))
                case "k":
                    return self.expression(scope, kind, depth - 1)
                case "x":
                    return self.expression(scope, operand_kind, depth - 1)
            return self.expression(scope, placeholder[1], depth - 1)

        return re.sub(r"{(\w+)}", expand, template)
