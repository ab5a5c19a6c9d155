"""The queries in SQLite's views, and the names that they make visible to their expressions."""

import re
from collections import ChainMap
from copy import replace
from typing import override

from argosy.node.base.records import Record
from argosy.sql.base.limits import NAME_BYTES_MAX
from argosy.sql.shell.foreign_dumps.sqlite import operators, terms
from argosy.sql.shell.foreign_dumps.sqlite.expressions import QUERY_STARTS, Expressions
from argosy.sql.shell.foreign_dumps.sqlite.terms import Term
from argosy.sql.shell.foreign_dumps.sqlite.tokens import RefusalError, quoted, unquote

Columns = list[tuple[str, Term]]  # The text of each term is the column's name as Argosy needs it.
_OUTPUTS = "\0"  # the table of the names in a select list, which stand for their expressions
_NAME = r"""(?:[^\W0-9][\w$]*|"[^"]*"|`[^`]*`|\[[^\]]*\])"""
_REFERENCE = re.compile(rf"(?!(?:NULL|TRUE|FALSE)$){_NAME}(?:\s*\.\s*{_NAME})*")
_COMPOUNDS = ("UNION ALL", "UNION", "INTERSECT", "EXCEPT")
_JOIN_WORDS = ("NATURAL", "LEFT", "RIGHT", "FULL", "OUTER", "INNER", "CROSS", "JOIN")
_CLAUSES = ("FROM", "WHERE", "GROUP", "HAVING", "WINDOW", "ORDER", "LIMIT", *_COMPOUNDS)
_NO_ALIASES = (*_CLAUSES, *_JOIN_WORDS, "ON", "USING", "INDEXED", "NOT", ",", "(", ")", "")


class Visible(Record):
    """A column in scope. One that USING has merged into another `is_hidden`."""

    table: str
    name: str
    term: Term
    is_hidden: bool = False


class _Output(Record):
    """An item of a select list, which is written once the other operands of a UNION are known."""

    start: int
    end: int
    columns: Columns
    alias: str = ""  # It gives the column the name that it has in SQLite.


class Queries(Expressions):
    """A reader of one definition. `scopes` has the names of each enclosing query.

    If it `keeps_integers`, a column that mixes them with floats is an ANY, and not a REAL.
    """

    def __init__(self, text: str, keeps_integers: bool) -> None:
        super().__init__(text)
        self.scopes: list[list[Visible]] = []
        self.relations = ChainMap[str, Columns]()
        self._keeps_integers, self._has_merged = keeps_integers, False

    @override
    def column(self) -> Term:
        start, names = self.at, ["", self.name()]
        while self.accept("."):
            names.append(self.name())
        table, name = names[-2:]
        for scope in reversed(self.scopes):
            for each in scope:
                if each.name == name and (each.table == table if table else not each.is_hidden):
                    if each.table == _OUTPUTS and scope is not self.scopes[-1]:
                        raise RefusalError(f"a subquery uses the alias {name[:60]}", "repeat its expression")
                    return each.term if each.table == _OUTPUTS else replace(each.term, sql=self.text(start))
        if not table and self.texts[start][0] == '"' and name not in ("rowid", "oid", "_rowid_"):
            return Term(quoted(unquote(self.texts[start])), "TEXT")
        self.at = start
        raise self.unknown()

    @override
    def has_column(self, name: str) -> bool:
        return any(each.name == name for scope in self.scopes for each in scope)

    @override
    def subquery(self, is_scalar: bool = False) -> list[Term]:
        start, has_limit = self.at, self.words[self.find("LIMIT")] == "LIMIT"
        is_total = self.peek(1) in ("COUNT", "SUM", "AVG") and self.words[self.find("OVER", *_CLAUSES[2:])] == ")"
        columns = self.query()
        if is_scalar and not has_limit and not is_total:  # SQLite takes the first of several rows.
            self.replace(start, self.at, f"{self.text(start)} LIMIT 1")
        return [term for _, term in columns]

    def query(self, own_name: str = "", names: list[str] | None = None) -> Columns:
        """Read and translate a query. The later operands of a UNION can read it under `own_name`."""
        outer, depth = self.relations, len(self.scopes)
        self.relations = outer.new_child()
        if self.accept("WITH RECURSIVE", "WITH"):
            self.separated(self._with_query)
        arms = self._select()
        first = _described([[each for output in arms[0] for each in output.columns]], names)
        is_recursive = own_name in (unquote(each).lower() for each in self.texts[self.at : self.find()])
        is_distinct = False
        while compound := self.accept(*_COMPOUNDS):
            is_distinct |= compound != "UNION ALL"
            self.relations[own_name] = first
            del self.scopes[depth:]
            arms += self._select()
        columns = _described(self._write_outputs(arms), names)
        if own_name and is_recursive and [(t.kind, t.form) for _, t in columns] != [(t.kind, t.form) for _, t in first]:
            raise RefusalError(f"the types in {own_name} change in its recursion", "cast its first row")
        for _, term in columns * is_distinct:
            terms.sortable(term)
        if self.accept("ORDER BY"):
            self.separated(lambda: self._sort_key(columns))
        if self.accept("LIMIT"):
            if self.accept("- 1"):
                self.replace(self.at - 2, self.at, "ALL")
            while self.peek().isdigit() or self.peek() in ("OFFSET", ","):
                self.take()
        del self.scopes[depth:]
        self.relations = outer
        return columns

    def names(self) -> list[str] | None:
        """Read the list of a query's column names, if there is one."""
        return self.closed(self.separated(self.take)) if self.accept("(") else None

    def _with_query(self) -> None:
        name, names = self.name(), self.names()
        self.expect("AS")
        self.accept("NOT MATERIALIZED", "MATERIALIZED")
        self.expect("(")
        self.relations[name] = self.closed(self.query(name, names))

    def _key(self, columns: Columns) -> None:
        """Read a key, which can be the position of an output."""
        key = self.rewrite_key().sql
        for position, (_, term) in enumerate(columns, 1):
            if key == str(position):
                terms.sortable(term)

    def _sort_key(self, columns: Columns) -> None:
        """Read a key of ORDER BY, where the name of an output comes before that of a column."""
        name = unquote(self.texts[self.at]).lower()
        output = next((each for each in self.scopes[-1] if (each.table, each.name) == (_OUTPUTS, name)), None)
        is_alone = self.peek(1) in ("", ",", ")", "ASC", "DESC", "NULLS", "LIMIT")
        if output and is_alone:
            terms.sortable(dict(columns).get(name, output.term))
            self.take()
            self.skip_direction()
        else:
            self.scopes.append([output, *self.scopes[-1]] if output and self.peek(1) == "COLLATE" else self.scopes[-1])
            self._key(columns)
            self.scopes.pop()

    def _select(self) -> list[list[_Output]]:
        """Read one SELECT or the rows of VALUES, and leave its scope open."""
        self.scopes.append(scope := list[Visible]())
        if self.accept("VALUES"):
            return self.separated(self._row)
        self.expect("SELECT")
        is_distinct = self.accept("DISTINCT", "ALL") == "DISTINCT"
        start, self.at = self.at, self.find(*_CLAUSES)
        while self.words[self.at - 1 : self.at + 1] == ["DISTINCT", "FROM"]:
            self.take()
            self.at = self.find(*_CLAUSES)
        end_of_list = self.at
        if self.accept("FROM"):
            self._joins(scope)
        end, self.at = self.at, start
        outputs = self.separated(self._output)
        if self.at != end_of_list:
            raise self.unknown()
        self.at = end
        columns = [column for each in outputs for column in each.columns]
        scope += [Visible(_OUTPUTS, name, terms.sortable(term) if is_distinct else term) for name, term in columns]
        if self.accept("WHERE"):
            self.rewrite_condition()
        if self.accept("GROUP BY"):
            self.separated(lambda: self._key(columns))
        if self.accept("HAVING"):
            self.rewrite_condition()
        if self.accept("WINDOW"):
            self.separated(self._named_window)
        return [outputs]

    def _named_window(self) -> None:
        self.name()
        self.expect("AS")
        self.window()

    def _row(self) -> list[_Output]:
        self.expect("(")
        cells = self.closed(self.separated(self._output))
        return [_Output(each.start, each.end, [(f"column{n}", each.columns[0][1])]) for n, each in enumerate(cells, 1)]

    def _output(self) -> _Output:
        start = self.at
        if self.peek() == "*" or self.words[start + 1 : start + 3] == [".", "*"]:
            table = "" if self.peek() == "*" else self.name()
            self.accept("*", ". *")
            found = [each for each in self.scopes[-1] if (each.table == table if table else not each.is_hidden)]
            if not found:
                raise self.unknown()
            return _Output(start, self.at, [(each.name, each.term) for each in found])
        term, end = self.expression(), self.at
        if self.accept("AS") or self.peek() not in _NO_ALIASES:
            return _Output(start, end, [(self.name(), term)])
        if term.sql == self.written(start, end) and _REFERENCE.fullmatch(term.sql):
            name = self.texts[end - 1]
            return _Output(start, end, [(unquote(name).lower(), term)], f" AS {name}")
        name = self.written(start, end)
        needs_name = len(self.scopes) == 1 and len(name.encode()) <= NAME_BYTES_MAX
        return _Output(start, end, [(name.lower(), term)], f" AS {quoted(name, '"')}" * needs_name)

    def _write_outputs(self, arms: list[list[_Output]]) -> list[Columns]:
        """Convert each column to one type in all operands of a UNION, and return the columns of each operand."""
        rows = [[each for output in arm for each in output.columns] for arm in arms]
        columns = []
        for at, column in enumerate(zip(*rows, strict=False)):
            values, result = terms.unified(olds := [term for _, term in column])
            if self._keeps_integers and result.kind == "MIXED" and all(map(terms.whole, olds)):
                values = [replace(terms.cast(terms.plain(t), "ANY"), has_affinity=t.has_affinity) for t in olds]
                for cells, value in zip(rows, values, strict=True):
                    cells[at] = cells[at][0], value
            columns.append(values)
        for arm, row in zip(arms, map(iter, zip(*columns, strict=True)), strict=True):
            for output in arm:
                pairs = list(zip(output.columns, row, strict=False))
                if self.words[output.end - 1] != "*":
                    for _, new in pairs:
                        is_named = _REFERENCE.fullmatch(new.sql)
                        self.replace(output.start, output.end, new.sql if is_named else new.sql + output.alias)
                elif self._has_merged or any(old.sql != new.sql for (_, old), new in pairs):
                    items = (f"{new.sql} AS {quoted(name, '"')}" for (name, _), new in pairs)
                    self.replace(output.start, output.end, ", ".join(items))
        return rows

    def _joins(self, scope: list[Visible]) -> None:
        start = len(scope)
        self._source(scope)
        while self.peek() in (",", *_JOIN_WORDS):
            is_natural, middle = self.peek() == "NATURAL", len(scope)
            while self.take().upper() not in (",", "JOIN"):
                pass
            self._source(scope)
            if self.accept("ON"):
                self.rewrite_condition()
            names = self.closed(self.separated(self.name)) if self.accept("USING (") else []
            left = {each.name: at for at, each in reversed(list(enumerate(scope))) if start <= at < middle}
            for at, each in enumerate(scope[middle:], middle):
                if each.name in left and (is_natural or each.name in names):
                    self._merge(scope, left[each.name], at)

    def _merge(self, scope: list[Visible], left: int, right: int) -> None:
        """Join two columns by USING. Argosy would move them to the front of `*`."""
        pair = scope[left].term, scope[right].term
        if pair[0].kind != pair[1].kind or operators.comparable("=", *pair) != pair:
            raise RefusalError(f"it joins columns named {scope[left].name} of different types", "use ON")
        scope[left] = replace(scope[left], term=replace(pair[0], sql=quoted(scope[left].name, '"')))
        scope[right] = replace(scope[right], is_hidden=True)
        self._has_merged = True

    def _source(self, scope: list[Visible]) -> None:
        written = ""
        if not self.accept("("):
            self.accept("MAIN .")
            written = self.take()
            if (columns := self.relations.get(unquote(written).lower())) is None:
                raise RefusalError(f"the dump has not defined {written[:60]}", "remove this view, or move it down")
        elif self.peek() in QUERY_STARTS:
            self.scopes.pop()
            columns = self.closed(self.query())
            self.scopes.append(scope)
        else:
            self._joins(scope)
            self.expect(")")
            return
        if self.accept("AS") or self.peek() not in _NO_ALIASES:
            written = self.take()
        for name, term in columns:
            scope.append(
                Visible(unquote(written).lower(), name, replace(term, sql=f"{written}.{term.sql}".lstrip(".")))
            )


def _described(rows: list[Columns], names: list[str] | None) -> Columns:
    """Return the columns of a query as others see them, given those of each operand of its UNION."""
    columns = []
    for at, column in enumerate(zip(*rows, strict=False)):
        name = unquote(names[at]).lower() if names and at < len(names) else column[0][0]
        term = terms.unified([each for _, each in column])[1]
        has_affinity = any(each.has_affinity for _, each in column)
        kind = "DOCUMENT" if term.kind == "JSON" else term.kind
        columns.append((name, replace(term, sql=quoted(name, '"'), kind=kind, has_affinity=has_affinity)))
    return columns
