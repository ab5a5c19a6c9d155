"""Printing of an expression of Argosy's own dialect with PostgreSQL's functions, so that a dump loads there.

A function that has no rule here keeps its name.
"""

import re
from collections.abc import Callable, Sequence

from argosy.sql.base.lexical import quote_text
from argosy.sql.functions.library.sqlite_dates import EPOCH_JULIAN_DAY, NEUTRAL_MODIFIERS, SUBSECOND_MODIFIERS
from argosy.sql.parser import ast
from argosy.sql.system.printing.expressions import (
    BOOL,
    FLOAT8,
    MOMENTS,
    NUMBERS,
    NUMERIC,
    TEXT,
    ExpressionPrinter,
    UnprintableError,
)
from argosy.sql.system.printing.fragments import ATOM, CALL, Fragment
from argosy.sql.system.type_names import OIDS

BYTEA, DATE, TIMESTAMPTZ = (OIDS[each] for each in ("bytea", "date", "timestamptz"))
_NOW = "timezone('UTC', now())"
_TO_ZONE = {"localtime": "timezone('UTC', {})::timestamp", "utc": "timezone('UTC', ({})::timestamptz)"}
_RANDOM_BYTES, _RANDOM_BYTES_MAX = "sha256((gen_random_uuid()::text || gen_random_uuid()::text)::bytea)", 32
# The text for a function with a number of arguments.
_CALLS = {
    ("char", 1): "chr(({})::integer)",
    ("iif", 3): "CASE WHEN {} THEN {} ELSE {} END",
    ("instr", 2): "strpos({}, {})",
    ("json", 1): "({})::json",
    ("json_valid", 1): "({} IS JSON)",
    ("nocase", 1): "lower({})",
    ("unhex", 1): "decode({}, 'hex')",
    ("unicode", 1): "ascii({})",
    ("uuid_generate_v4", 0): "gen_random_uuid()",
    ("uuidv4", 0): "gen_random_uuid()",
    ("zeroblob", 1): "decode(repeat('00', ({})::integer), 'hex')",
}
# The text for each date function, given a timestamp in UTC.
_TIME_CALLS = {
    "date": "({})::date",
    "time": "({})::time",
    "datetime": "{}",
    "unixepoch": "(floor(EXTRACT(epoch FROM {})))::bigint",
    "julianday": f"(EXTRACT(epoch FROM {{}}) / 86400 + {EPOCH_JULIAN_DAY})::double precision",
}
_TIME_PATTERNS = {
    "%Y": "YYYY", "%m": "MM", "%d": "DD", "%H": "HH24", "%I": "HH12", "%M": "MI", "%S": "SS", "%f": "SS.MS", "%p": "AM",
    "%F": "YYYY-MM-DD", "%T": "HH24:MI:SS", "%R": "HH24:MI", "%j": "DDD", "%u": "ID", "%V": "IW", "%G": "IYYY",
}  # fmt: skip
_AMOUNT = re.compile(r"[+-]?[0-9.]+ +(second|minute|hour|day|month|year)s?|[+-]?[0-9:.]+")


class PortablePrinter(ExpressionPrinter):
    """A printer that also writes the conversions which Argosy's dialect makes without a cast."""

    def print(self, node: ast.Expression, target_oid: int = TEXT) -> Fragment:
        """Print a whole expression. The text of `strftime` can stand for a number or a time."""
        fragment = super().print(node, target_oid)
        if target_oid == TEXT and fragment.text in ("CURRENT_TIMESTAMP", "now()"):
            return Fragment(f"date_trunc('second', {_NOW})", CALL, MOMENTS[0])
        return self._coerce(fragment, target_oid) if fragment.type_oid == TEXT or target_oid == BOOL else fragment

    def _node(self, node: ast.Expression) -> Fragment:
        if not isinstance(node, ast.Call):
            return super()._node(node)
        if (template := _CALLS.get((node.name, len(node.arguments)))) is not None:
            text: str | None = template.format(*(self._node(each).text for each in node.arguments))
        else:
            text = _RULES[node.name](self, node) if node.name in _RULES else None
        return super()._node(node) if text is None else Fragment(text, ATOM, self._type_of(node))

    def _meet(self, symbol: str, value: Fragment, other: Fragment) -> Fragment:
        is_flag = other.type_oid == BOOL and value.text in ("0", "1")
        is_time_as_text = other.type_oid == TEXT and other.literal is None and value.type_oid in (DATE, *MOMENTS)
        if is_flag or is_time_as_text:
            return self._coerce(value, other.type_oid)
        return super()._meet(symbol, value, other)

    def _unify(self, values: Sequence[Fragment]) -> tuple[list[Fragment], int]:
        if any(each.type_oid == BOOL for each in values):
            return [self._coerce(each, BOOL) for each in values], BOOL
        return super()._unify(values)

    def _moment(self, arguments: tuple[ast.Expression, ...]) -> str:
        """Return the timestamp in UTC for a time value and its modifiers."""
        value = self._node(arguments[0]) if arguments else None
        modifiers = [self._literal(each).strip().lower() for each in arguments[1:]]
        zone = ""  # A time is not converted to a zone that it is known to have.
        if value is None or (value.literal or "").strip().lower() == "now":
            text, zone = _NOW, "utc"
        elif value.type_oid in NUMBERS:
            seconds = value.text if "unixepoch" in modifiers else f"({value.text} - {EPOCH_JULIAN_DAY}) * 86400"
            text = f"timezone('UTC', to_timestamp({seconds}))"
        elif value.type_oid == TIMESTAMPTZ:
            text, zone = f"timezone('UTC', {value.text})", "utc"
        else:
            text = self._coerce(value, MOMENTS[0]).text
        for each in modifiers:
            if each.startswith("start of "):
                text = f"date_trunc({quote_text(each.removeprefix('start of '))}, {text})"
            elif _AMOUNT.fullmatch(each):
                text = f"({text} + {quote_text(each)}::interval)"
            elif each in _TO_ZONE:
                text, zone = text if each == zone else _TO_ZONE[each].format(text), each
            elif each not in NEUTRAL_MODIFIERS:
                raise UnprintableError
        return text

    def _literal(self, node: ast.Expression) -> str:
        if (text := self._node(node).literal) is None:
            raise UnprintableError
        return text

    def _time(self, node: ast.Call) -> str:
        moment = self._moment(node.arguments)
        keeps_fraction = any(self._literal(each) in SUBSECOND_MODIFIERS for each in node.arguments[1:])
        if node.name in ("time", "datetime") and not keeps_fraction:
            moment = f"date_trunc('second', {moment})"
        return _TIME_CALLS[node.name].format(moment)

    def _strftime(self, node: ast.Call) -> str:
        form, moment = self._literal(node.arguments[0]), self._moment(node.arguments[1:])
        if form == "%s":
            return f"({_TIME_CALLS['unixepoch'].format(moment)})::text"
        parts = re.findall(r"%.?|[^%]+", form, re.DOTALL)
        if any(each not in _TIME_PATTERNS if each[0] == "%" else '"' in each or "\\" in each for each in parts):
            raise UnprintableError
        template = "".join(_TIME_PATTERNS.get(each, f'"{each}"') for each in parts)
        return f"to_char({moment}, {quote_text(template)})"

    def _hex(self, node: ast.Call) -> str:
        value = self._node(node.arguments[0])
        data = value.text if value.type_oid == BYTEA else f"convert_to({self._coerce(value, TEXT).text}, 'UTF8')"
        return f"upper(encode({data}, 'hex'))"

    def _random_blob(self, node: ast.Call) -> str | None:
        count = self._node(node.arguments[0]).text
        return f"substr({_RANDOM_BYTES}, 1, {count})" if count.isdigit() and int(count) <= _RANDOM_BYTES_MAX else None

    def _round(self, node: ast.Call) -> str | None:
        value, *places = map(self._node, node.arguments)
        if value.type_oid != FLOAT8:
            return None
        digits = self._coerce(places[0], OIDS["int4"]).text if places else "0"
        return f"(round({self._coerce(value, NUMERIC).text}, {digits}))::double precision"

    def _extreme(self, node: ast.Call) -> str:
        return self._choice(ast.Call("least" if node.name == "min" else "greatest", node.arguments)).text

    def _glob(self, node: ast.Call) -> str:
        value, pattern = self._node(node.arguments[0]), self._literal(node.arguments[1])
        parts = re.findall(r"\[\^?.[^\]]*\]|.", pattern, re.DOTALL)
        regex = "".join(
            each.replace("\\", "\\\\") if len(each) > 1 else {"*": ".*", "?": "."}.get(each, re.escape(each))
            for each in parts
        )
        return f"({value.text} ~ {quote_text(f'^{regex}$')})"


_RULES: dict[str, Callable[[PortablePrinter, ast.Call], str | None]] = {
    **dict.fromkeys(_TIME_CALLS, PortablePrinter._time),
    **dict.fromkeys(("min", "max"), PortablePrinter._extreme),
    "glob_match": PortablePrinter._glob,
    "hex": PortablePrinter._hex,
    "randomblob": PortablePrinter._random_blob,
    "round": PortablePrinter._round,
    "strftime": PortablePrinter._strftime,
}
