"""SQLite's grammar of expressions, whose operators bind differently from Argosy's."""

import re
from abc import ABC, abstractmethod
from copy import replace

from argosy.sql.shell.foreign_dumps.sqlite import functions, operators, terms
from argosy.sql.shell.foreign_dumps.sqlite.terms import ATOM, COMPARISON, JOINING, Term
from argosy.sql.shell.foreign_dumps.sqlite.tokens import RefusalError, Tokens, quoted

_LEVELS = (
    "OR", "AND", "", "= == <> != IS IN LIKE GLOB REGEXP BETWEEN ISNULL NOTNULL NOT", "< <= > >=", "& | << >>",
    "+ -", "* / %", "|| -> ->>", "COLLATE",
)  # fmt: skip
_BINDING = {word: level for level, words in enumerate(_LEVELS) for word in words.split()}
_CLOCKS = {"CURRENT_TIMESTAMP": "datetime", "CURRENT_DATE": "date", "CURRENT_TIME": "time"}
_FRAME_WORDS = ("ROWS", "RANGE", "GROUPS")
_STEPS = ("INTEGER", "REAL", "MIXED")
QUERY_STARTS = ("SELECT", "WITH", "VALUES")


class Expressions(Tokens, ABC):
    """A reader that returns the translation of each expression."""

    @abstractmethod
    def column(self) -> Term:
        """Read the name of a column."""

    @abstractmethod
    def has_column(self, name: str) -> bool:
        """Return whether a column of this name is in scope."""

    @abstractmethod
    def subquery(self, is_scalar: bool = False) -> list[Term]:
        """Read and translate a query, and describe its columns."""

    def expression(self, level: int = 0) -> Term:
        """Read an expression whose operators bind at least as tightly as those of `level`."""
        left = self.operand()
        while (binding := _BINDING.get(self.peek(), -1)) >= level:
            left = terms.bounded(self._operator(left, binding + 1))
        return left

    def rewrite_condition(self) -> None:
        """Read a condition, and replace it with its translation."""
        start, sql = self.at, terms.condition(self.expression()).sql
        self.replace(start, self.at, sql)

    def rewrite_key(self) -> Term:
        """Read an item of ORDER BY, GROUP BY or PARTITION BY, and replace it with its translation."""
        start, key = self.at, terms.sortable(self.expression())
        if key.sql.lstrip("-").isdigit() and self.words[start] not in ("(", "+", "-", key.sql):
            key = Term(f"CAST({key.sql} AS INTEGER)", key.kind)  # It is the value of an alias, and not a position.
        self.replace(start, self.at, f"{key.within(ATOM)} COLLATE NOCASE" if key.kind == "NOCASE" else key.sql)
        self.skip_direction()
        return key

    def skip_direction(self) -> None:
        """Read what follows a sort key."""
        self.accept("ASC", "DESC")
        self.accept("NULLS FIRST", "NULLS LAST")

    def window(self) -> None:
        """Read and translate the definition of a window."""
        self.expect("(")
        if self.peek() not in ("PARTITION", "ORDER", ")", *_FRAME_WORDS):
            self.name()
        if self.accept("PARTITION BY"):
            self.separated(self.rewrite_key)
        keys = self.separated(self.rewrite_key) if self.accept("ORDER BY") else []
        frame, self.at = self.words[self.at : self.find()], self.find()
        if "RANGE" in frame and any(each[0].isdigit() for each in frame) and not (keys and keys[0].kind in _STEPS):
            raise RefusalError("RANGE has an offset from a key that is not a number", "order by a number")
        self.expect(")")

    def _operator(self, left: Term, level: int) -> Term:
        if is_null := self.accept("ISNULL", "NOTNULL", "NOT NULL"):
            return operators.compare("IS" if is_null == "ISNULL" else "IS NOT", left, terms.NULL)
        if self.accept("NOT"):
            return _negated(self._operator(left, level))
        word = self.take().upper()
        if word in ("IS", "IN", "BETWEEN", "LIKE", "GLOB", "REGEXP"):
            return self._test(word, left, level)
        if word == "COLLATE":
            if (name := self.name()) == "binary" and "NOCASE" not in self.words:
                return left
            if name != "nocase" or left.kind != "TEXT":
                raise RefusalError("only NOCASE on text is known as a collation", "remove the COLLATE")
            return replace(left, kind="NOCASE")
        right = self.expression(level)
        if word in ("AND", "OR"):
            level = terms.AND if word == "AND" else terms.OR
            return operators.infix(terms.condition(left), word, terms.condition(right), "BOOLEAN", level)
        if word in ("+", "-", "*", "/", "%"):
            return operators.arithmetic(word, left, right)
        if word == "||":
            return operators.infix(terms.text(left), word, terms.text(right), "TEXT", JOINING)
        if word in ("&", "|") or (word in ("<<", ">>") and right.sql.isdigit() and int(right.sql[:3]) < 63):
            return operators.infix(terms.integer(left), word, terms.integer(right), "INTEGER", JOINING)
        if word in ("->", "->>"):
            path = f"$[{right.sql}]" if right.sql.isdigit() else re.sub(r"^(?=\w+$)", "$.", right.string or "")
            sql = f"{terms.text(left).within(ATOM)} {word} {functions.json_path(Term(quoted(path), 'TEXT')).sql}"
            return (
                Term(sql, "JSON", terms.PRODUCT, form=terms.AS_TEXT)
                if word == "->"
                else Term(sql, "ANY", terms.PRODUCT)
            )
        if word in ("=", "==", "<>", "!=", "<", "<=", ">", ">="):
            return operators.compare({"==": "=", "!=": "<>"}.get(word, word), left, right)
        raise RefusalError(f"this use of {word[:40]} is not known to give the same result", "rewrite that part")

    def _test(self, word: str, left: Term, level: int) -> Term:
        if word == "IN":
            return self._membership(left)
        if word == "IS":
            is_negated = bool(self.accept("NOT")) != bool(self.accept("DISTINCT FROM"))
            right = self.expression(level)
            left = terms.condition(left) if right.sql in ("TRUE", "FALSE") else left
            if right.sql in ("NULL", "TRUE", "FALSE"):
                return operators.compare("IS" + " NOT" * is_negated, left, right)
            return operators.compare(f"IS{' NOT' * (not is_negated)} DISTINCT FROM", left, right)
        right = self.expression(level)
        if word == "BETWEEN":
            self.expect("AND")
            return operators.between(left, right, self.expression(level))
        if word == "LIKE":
            return operators.like(left, right, self.expression(level) if self.accept("ESCAPE") else None)
        right = functions.regexp(right) if word == "REGEXP" else right
        return operators.infix(terms.text(left), word, terms.text(right), "BOOLEAN", COMPARISON)

    def _membership(self, left: Term) -> Term:
        self.expect("(")
        if self.peek() not in QUERY_STARTS:
            return self.closed(operators.member(left, self.separated(self.expression)))
        start, column = self.at, replace(self.subquery()[0], sql="item")
        (left, right), query = operators.comparable("=", left, column), self.text(start)
        if right.sql != column.sql:
            query = f"SELECT {right.sql} FROM ({query}) AS items (item)"
        return self.closed(Term(f"{left.within(JOINING)} IN ({query})", "BOOLEAN", COMPARISON))

    def operand(self) -> Term:
        """Read an expression without an operator between two parts."""
        word, start = self.peek(), self.at
        if re.fullmatch(terms.NUMBER, self.peek(word == "-")):
            return operators.literal(self.accept("-") + self.take())
        if word.startswith(("'", "X'")):
            return Term(self.take(), "TEXT" if word[0] == "'" else "BLOB")
        if word in ("TRUE", "FALSE") and self.has_column(word.lower()):
            raise RefusalError(f"SQLite takes {word} for a column here", "quote the name, or write 0 or 1")
        if self.accept("NULL", "TRUE", "FALSE"):
            return terms.NULL if word == "NULL" else Term(word, "BOOLEAN")
        if self.accept(*_CLOCKS):
            return functions.call(_CLOCKS[word], [])
        if self.accept("NOT"):
            return _negated(self.expression(_BINDING["="]))
        if self.accept("-", "+", "~"):
            return _signed(word, self.operand())
        if self.accept("EXISTS ("):
            self.subquery()
            return self.closed(Term(f"{self.text(start)})", "BOOLEAN"))
        if self.accept("("):
            if self.peek() not in QUERY_STARTS:
                return self.closed(self.expression())
            column = self.subquery(is_scalar=True)[0]
            return self.closed(replace(column, sql=f"{self.text(start)})"))
        if self.accept("CASE"):
            return terms.bounded(self._case())
        if self.accept("CAST ("):
            return terms.bounded(self.closed(self._cast()))
        return terms.bounded(self._call()) if self.peek(1) == "(" else self.column()

    def _case(self) -> Term:
        base = None if self.peek() == "WHEN" else self.expression()
        if base and "random(" in base.sql:
            raise RefusalError("CASE would draw a random number for each WHEN", "draw it in a subquery")
        tests, values = [], []
        while self.accept("WHEN"):
            test = self.expression()
            tests.append((operators.compare("=", base, test) if base else terms.condition(test)).sql)
            self.expect("THEN")
            values.append(self.expression())
        values.append(self.expression() if self.accept("ELSE") else terms.NULL)
        self.expect("END")
        return terms.choice(tests, values)

    def _cast(self) -> Term:
        value = self.expression()
        self.expect("AS")
        name, self.at = " ".join(self.words[self.at : self.find()]), self.find()
        for pattern, convert in (
            ("INT", terms.integer),
            ("CHAR|CLOB|TEXT", terms.text),
            ("REAL|FLOA|DOUB", terms.real),
        ):
            if re.search(pattern, name):
                return replace(convert(value), has_affinity=True)
        if name == "BLOB":
            return value if value.kind == "BLOB" else terms.cast(terms.text(value), "BLOB")
        if not re.search("NUM|DEC", name):
            raise RefusalError(f"SQLite reads a cast to {name[:40]} as one to a number", "remove the cast")
        if value.kind not in terms.NUMBERS:
            value = terms.cast(terms.real(value), "NUMERIC")
        return replace(value, has_affinity=True)

    def _call(self) -> Term:
        name = self.name()
        self.expect("(")
        distinct = "DISTINCT " * (self.accept("DISTINCT", "ALL") == "DISTINCT")
        args = (
            [Term("*", "NULL")] if self.accept("*") else [] if self.peek() == ")" else self.separated(self.expression)
        )
        if distinct or name in ("min", "max"):
            args = list(map(terms.sortable, args))
        start = self.at
        if self.accept("ORDER BY"):
            self.separated(self.rewrite_key)
        order, start = self.closed(self.text(start)), self.at
        if self.accept("FILTER ( WHERE"):
            self.rewrite_condition()
            self.expect(")")
        if self.accept("OVER"):
            (self.window if self.peek() == "(" else self.name)()
        after = self.text(start)
        return functions.call(name, args, (distinct, order and f" {order}", after and f" {after}"))


def _negated(term: Term) -> Term:
    return Term(f"NOT {terms.condition(term).within(COMPARISON)}", "BOOLEAN", terms.NOT)


def _signed(sign: str, term: Term) -> Term:
    if sign == "+":
        return replace(term, has_affinity=False)
    term = terms.integer(term) if sign == "~" else terms.number(term)
    return Term(sign + term.within(ATOM), term.kind, terms.SIGN, term.whole)
