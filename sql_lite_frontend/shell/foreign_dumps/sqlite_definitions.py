"""The tables, views and unique indexes of a dump of SQLite, rewritten so that Argosy's dialect gives them its meaning.

Only tokens are replaced or enclosed, so the rest of a definition keeps its spelling and its lines.
"""

import re
from string import ascii_lowercase, ascii_uppercase

from argosy.sql.base.errors import SqlError
from argosy.sql.parser.parser import token_reader

# SQLite changes and ignores the case only of ASCII letters.
_TO_CASE = {
    "LOWER": f", '{ascii_uppercase}', '{ascii_lowercase}')",
    "UPPER": f", '{ascii_lowercase}', '{ascii_uppercase}')",
}
# SQLite reads the name of a type by the first of these patterns that it contains.
_AFFINITIES = {
    "INT": "INTEGER", "CHAR|CLOB|TEXT": "TEXT", "BLOB": "BLOB", "REAL|FLOA|DOUB": "REAL", "NUM|DEC": "NUMERIC",
}  # fmt: skip
_ARITHMETIC = frozenset("+-*/%&|")
_CONDITIONS = frozenset((
    "=", "==", "!=", "<>", "<", "<=", ">", ">=", "AND", "OR", "NOT", "IS", "IN", "BETWEEN", "LIKE", "GLOB", "EXISTS",
    "ISNULL", "NOTNULL",
))  # fmt: skip
_DATE_CALLS = frozenset(("DATE", "DATETIME"))
_CHOICES = frozenset(("COALESCE", "IFNULL", "NULLIF", "MAX", "MIN"))  # They have the type of their first argument.
_LIST_STARTS = frozenset(("SELECT", "DISTINCT", "ALL"))
_CLAUSES = frozenset((
    "(", ")", "CASE", "WHEN", "THEN", "ELSE", "FROM", "JOIN", "ON", "WHERE", "HAVING", "LIMIT", "UNION", "EXCEPT",
    "INTERSECT", "END", "GROUP BY", "ORDER BY", "PARTITION BY",
))  # fmt: skip
_SEPARATORS = _CONDITIONS | _LIST_STARTS | _CLAUSES | {",", "AS", "ESCAPE"}
_OPERAND_ENDS = _SEPARATORS | _ARITHMETIC | {"||"}


class SqliteDefinitions:
    """The definitions of one dump. The boolean and date columns of each are kept for those that name it."""

    def __init__(self) -> None:
        self._types: dict[str, dict[str, str]] = {}

    def rewrite(self, text: str) -> str:
        """Return a CREATE statement with SQLite's meaning. Raises 0A000 if Argosy's dialect cannot express that."""
        return _Definition(text, self._types).rewritten()


class _Definition:
    """One statement. Positions are those of tokens, and `_partners` pairs the brackets, including CASE and END."""

    def __init__(self, text: str, types: dict[str, dict[str, str]]) -> None:
        self._reader = reader = token_reader(text)
        self._words = [*map(reader.peek, range(len(reader.tokens))), ")"]
        self._texts = [text[each.start : each.end + 1] for each in reader.tokens]
        self._names = [each.text.lower() * (each.token_type.name != "STRING") for each in reader.tokens]
        self._name = next(at for at in range(len(self._texts)) if self._words[at + 1] in ("(", "AS", "ON", ")"))
        sources = () if self._words[1] == "TABLE" else dict.fromkeys(self._names)
        self._types = {column: kind for each in sources for column, kind in types.get(each, {}).items()}
        types[reader.tokens[self._name].text.lower()] = self._types
        self._enclosures: list[tuple[int, int, str, str]] = []
        self._partners: dict[int, int] = {}
        opened: list[int] = []
        for at, word in enumerate(self._words):
            if word in ("(", "CASE"):
                opened.append(at)
            elif opened and (self._words[opened[-1]], word) in (("(", ")"), ("CASE", "END")):
                self._partners |= {at: opened[-1], opened.pop(): at}
            elif word in ("BOOL", "BOOLEAN", "DATE", "DATETIME", "TIMESTAMP") and self._words[at - 2] in ("(", ","):
                self._types[self._names[at - 1]] = word[:4]
            elif word in ("CHAR", "CHARACTER", "NCHAR") and self._words[at + 1] == "(" and self._is_column_type(at):
                self._texts[at] = "VARCHAR"  # SQLite does not pad.

    def _is_column_type(self, at: int) -> bool:
        is_name = self._words[at - 1] not in _OPERAND_ENDS
        return self._words[1] == "TABLE" and is_name and self._words[at - 2] in ("(", ",")

    def rewritten(self) -> str:
        """Return the statement's new text."""
        for at, word in enumerate(self._words[:-2]):
            if word in ("||", "+", "-"):
                self._check_operands(at)
            elif word == "LIKE":
                self._like(at)
            elif word in ("/", "%"):
                self._divide(at)
            elif self._words[at + 1] == "(" and self._words[at - 1] in _OPERAND_ENDS and at + 1 in self._partners:
                self._call(word, at, self._partners[at + 1])
        for first, last, before, after in sorted(self._enclosures, key=lambda each: each[1] - each[0]):
            self._texts[first] = before + self._texts[first]
            self._texts[last] += after
        source, tokens = self._reader.text, self._reader.tokens
        ends = [0, *(each.end + 1 for each in tokens)]
        parts = (source[end : token.start] + new for end, token, new in zip(ends, tokens, self._texts, strict=False))
        return "".join(parts) + source[ends[-1] :]

    def _walk(self, at: int, step: int, stops: frozenset[str] = _SEPARATORS) -> list[int]:
        """Return the positions beside `at` up to one of `stops`. Of a bracketed part, only the brackets are listed."""
        found = []
        while 0 <= (at := at + step) < len(self._texts):
            if (self._partners.get(at, at) - at) * step > 0:
                found += [at, at := self._partners[at]]
            elif self._words[at] in stops and not self._is_sign(at):
                break
            else:
                found.append(at)
        return found

    def _is_sign(self, at: int) -> bool:
        before = self._words[at - 1]
        return self._words[at] in ("+", "-") and before not in (")", "END") and before in _OPERAND_ENDS

    def _enclose(self, positions: list[int], before: str, after: str) -> None:
        if positions:
            self._enclosures.append((min(positions), max(positions), before, after))

    def _right_operand(self, at: int, rule: str) -> list[int]:
        self._reader.index = at + 1
        self._reader.parse(rule)
        return list(range(at + 1, self._reader.index))

    def _type_of(self, positions: list[int]) -> str:
        """Return BOOL, DATE or TIME if an expression is known to have such a type."""
        positions = sorted(positions)
        match [self._words[each] for each in positions]:
            case ["SELECT", *_]:
                return self._type_of(self._walk(positions[0], 1, frozenset(("FROM", "AS", ")"))))
            case ["(", ")"]:
                return self._type_of(self._walk(positions[0], 1, frozenset(")")))
            case [name, "(", ")"] if name in _CHOICES:
                return self._type_of(self._walk(positions[1], 1, frozenset(",)")))
            case [name, "(", ")"] if name in _DATE_CALLS:
                return "DATE"
            case [_] | [_, ".", _]:
                return self._types.get(self._names[positions[-1]], "")
            case words:
                return "" if _CONDITIONS.isdisjoint(words) else "BOOL"

    def _check_operands(self, at: int) -> None:
        """Refuse an operator that SQLite groups differently, or whose operand is a number or text there."""
        sides = [self._walk(at, step, _OPERAND_ENDS) for step in (-1, 1)]
        types = set(map(self._type_of, sides))
        if self._words[at] != "||":
            if types & {"DATE", "TIME"}:
                raise self._refusal(at, "computes with the year of a date", "use julianday() or strftime()")
        elif "BOOL" in types:
            raise self._refusal(at, "joins a boolean as 0 or 1", "cast it to INTEGER")
        elif any(
            self._words[n] in _ARITHMETIC and not self._is_sign(n) for n in self._walk(at, -1) + self._walk(at, 1)
        ):
            raise self._refusal(at, "evaluates || before arithmetic", "add parentheses")

    def _like(self, at: int) -> None:
        pattern = self._right_operand(at, "bitwise")
        if self._words[pattern[-1] + 1] == "ESCAPE" and re.search("[A-Za-z]", self._texts[pattern[-1] + 2]):
            raise self._refusal(at, "ignores the case of all letters but this ESCAPE", "use another character")
        if len(pattern) > 1 or re.search("[A-Za-z]", self._texts[pattern[0]]):
            self._enclose(self._walk(at - (self._words[at - 1] == "NOT"), -1), "translate(", _TO_CASE["LOWER"])
            if len(pattern) == 1 and self._texts[pattern[0]].startswith("'"):
                self._texts[pattern[0]] = self._texts[pattern[0]].encode().lower().decode()
            else:
                self._enclose(pattern, "translate(", _TO_CASE["LOWER"])

    def _divide(self, at: int) -> None:
        """SQLite takes the remainder of whole numbers, and a division by zero gives NULL."""
        divisor = self._right_operand(at, "unary")
        if self._words[at] == "%":
            self._enclose(self._walk(at, -1, _SEPARATORS | set("+-&|")), "trunc(", ")")
            if len(divisor) > 1 or not self._words[at + 1].isdigit():
                self._enclose(divisor, "trunc(", ")")
        if len(divisor) > 1 or not re.match("[1-9]", self._words[at + 1]):
            self._enclose(divisor, "nullif(", ", 0)")

    def _call(self, name: str, at: int, end: int) -> None:
        if name in _TO_CASE:
            self._texts[at], self._texts[end] = "translate", _TO_CASE[name]
            start = min(self._walk(at, -1, _LIST_STARTS | _CLAUSES), default=at) - 1
            is_output = self._words[start] in _LIST_STARTS and self._words[at - 1] in (*_LIST_STARTS, ",")
            if is_output and self._words[end + 1] in (",", "FROM"):
                self._texts[end] += f" AS {name.lower()}"  # Two columns must not both be called translate.
        elif name == "ROUND":
            self._enclose(value := self._walk(at + 1, 1, frozenset(",)")), "CAST(", " AS REAL)")
            places = list(range(max(value, default=end) + 2, end))
            if not all(self._words[each].isdigit() for each in places):
                self._enclose(places, "max(", ", 0)")
        elif name == "RANDOM":
            self._enclose([at, end], "CAST((", " - 0.5) * 1.8e19 AS INTEGER)")
        elif name == "CAST" and (value := self._walk(at + 1, 1, frozenset(("AS", ")")))):
            self._cast(value, range(value[-1] + 2, end))

    def _cast(self, value: list[int], target: range) -> None:
        written = " ".join(self._texts[each] for each in target)
        kind = next((name for pattern, name in _AFFINITIES.items() if re.search(pattern, written.upper())), "")
        if not kind:
            raise self._refusal(value[-1], f"reads a cast to {written} as one to a number", "remove the cast")
        for each in target:
            self._texts[each] = kind * (each == target[0])
        if self._type_of(value) == "BOOL":
            if kind != "INTEGER":
                self._enclose(value, "CAST(", " AS INTEGER)")
        elif kind == "INTEGER":
            self._enclose(value, "trunc(CAST(", " AS NUMERIC))")

    def _refusal(self, at: int, difference: str, remedy: str) -> SqlError:
        message = f"{self._texts[self._name]} would change its meaning, because SQLite {difference}"
        return SqlError("0A000", message, self._reader.tokens[at].start, f"{remedy} in the dump")
