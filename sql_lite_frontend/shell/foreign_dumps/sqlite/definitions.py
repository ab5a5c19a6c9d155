"""The tables, views and unique indexes of a dump of SQLite, translated into Argosy's dialect."""

import re
from copy import replace

from argosy.sql.base.datatypes.builtin.fractions import precision_of
from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import Type
from argosy.sql.parser.functions_and_casts import parse_column_type
from argosy.sql.parser.parser import token_reader
from argosy.sql.shell.foreign_dumps.sqlite import terms
from argosy.sql.shell.foreign_dumps.sqlite.functions import TIMES
from argosy.sql.shell.foreign_dumps.sqlite.queries import Columns, Queries, Visible
from argosy.sql.shell.foreign_dumps.sqlite.rows import Column, Form, is_rounded
from argosy.sql.shell.foreign_dumps.sqlite.terms import Term
from argosy.sql.shell.foreign_dumps.sqlite.tokens import RefusalError, quoted, unquote

_TABLE_CONSTRAINTS = ("CONSTRAINT", "PRIMARY", "UNIQUE", "CHECK", "FOREIGN")
_TYPE_ENDS = (*_TABLE_CONSTRAINTS, "NOT", "NULL", "DEFAULT", "COLLATE", "REFERENCES", "GENERATED", "AS", ",")
_LITERAL = re.compile(r"NULL|[xX]?(?:'[^']*')+|-?[0-9]+|CAST\((-?[0-9.]+(?:[eE][+-]?[0-9]+)?) AS REAL\)|TRUE|FALSE")


class SqliteDefinitions:
    """The definitions of one dump. `tables` has the columns of each table, which its rows go on to describe."""

    def __init__(self) -> None:
        self.tables: dict[str, list[Column]] = {}
        self._views: dict[str, Columns] = {}

    def rewrite(self, text: str, keeps_integers: bool = False) -> str:
        """Return a CREATE statement with SQLite's meaning. Raises 0A000 unless that meaning is known to be kept."""
        reader = _Definition(text, keeps_integers)
        for name in {unquote(each).lower() for each in reader.texts}:
            if name in self._views or name in self.tables:
                reader.relations[name] = self._views.get(name) or [(c.name, _term(c)) for c in self.tables[name]]
        kind = reader.accept("CREATE TABLE", "CREATE VIEW", "CREATE UNIQUE INDEX", "CREATE TRIGGER")
        reader.accept("IF NOT EXISTS")
        written = reader.texts[reader.at]
        try:
            name = reader.name()
            if kind == "CREATE TABLE":
                self.tables[name] = reader.table()
            elif kind == "CREATE VIEW":
                self._views[name] = reader.view()
            elif kind == "CREATE UNIQUE INDEX":
                reader.index()
            else:
                raise RefusalError("SQLite's triggers are not supported", "pass --keep-going, or remove the trigger")
        except (RefusalError, RecursionError) as error:
            if isinstance(error, terms.MixtureError) and not keeps_integers:
                return self.rewrite(text, keeps_integers=True)
            reason, remedy = error.args if isinstance(error, RefusalError) else ("it is nested too deeply", "split it")
            message = f"{written} would change its meaning, because {reason}"
            raise SqlError("0A000", message, reader.starts[max(reader.at - 1, 0)], f"{remedy} in the dump") from None
        return reader.text(0, len(reader.texts))


def _term(column: Column) -> Term:
    kind = "DOCUMENT" if column.kind == "JSON" else column.kind
    form = column.forms[0].template if column.forms else ""
    if kind == "BLOB" and not column.forms and not column.is_generated:
        kind = "TEXT IN A BLOB"  # No operator accepts it.
    if kind == "BOOLEAN":
        kind, form = ("BOOLEAN", "") if form == "{}" else ("FLAG", form)
    return Term(quoted(column.name, '"'), kind, form=form, has_affinity=True)


class _Definition(Queries):
    """One statement, which is read from the token after its name."""

    def view(self) -> Columns:
        """Translate a view, and return its columns."""
        names = self.names()
        self.expect("AS")
        columns = self.query(names=names)
        if self.peek():
            raise self.unknown()
        return columns

    def index(self) -> None:
        """Translate a unique index."""
        self.expect("ON")
        table = self.name()
        self.scopes = [[Visible(table, name, term) for name, term in self.relations.get(table, ())]]
        if self.scopes[0]:
            self.expect("(")
            self.closed(self.separated(self._index_key))
            if self.accept("WHERE"):
                self.rewrite_condition()

    def _index_key(self) -> None:
        start, key = self.at, self.expression()
        sql = key.sql if self.at == start + 1 or key.kind == "NOCASE" else f"({key.sql})"
        self.replace(start, self.at, sql + " COLLATE NOCASE" * (key.kind == "NOCASE"))
        self.skip_direction()

    def table(self) -> list[Column]:
        """Translate a table, and return its columns. The checks come last, because a default can change a type."""
        table = unquote(self.texts[self.at - 1]).lower()
        self.expect("(")
        columns: list[Column] = []
        clauses: dict[str, list[tuple[int, int, range]]] = {"DEFAULT": [], "AS": [], "CHECK": []}
        word, span = ",", range(0)
        while word != ")":
            if word == "," and self.peek() not in _TABLE_CONSTRAINTS:
                name, span = self.name(), range(self.at, self.find(*_TYPE_ENDS))
                columns.append(self._column(name, span))
            self.at = self.find(*clauses, "COLLATE", ",")
            if (word := self.take().upper()) == "COLLATE" and self.name() != "binary":
                raise RefusalError("a column has a collation", "move COLLATE to the comparisons and indexes")
            if word in clauses and self.words[self.at - 2] != "SET" and columns:
                clauses[word].append((self.at, len(columns) - 1, span))
        for word, places in clauses.items():
            for self.at, position, span in places:
                self.scopes = [[Visible(table, each.name, _term(each)) for each in columns if word != "DEFAULT"]]
                if word == "CHECK":
                    self.expect("(")
                    self._check()
                elif word == "AS":
                    self._generated(columns, position, span)
                elif self._is_rowid(columns[position].name, span):
                    start, _ = self.at - 1, self.operand()
                    self.replace(start, self.at, "")
                else:
                    columns[position] = self._value(columns[position], span)[0]
        return columns

    def _check(self) -> None:
        start = self.at
        self.rewrite_condition()
        if re.search(r"AS TEXT\)[^']*'\d{4}-\d\d-\d\dT", self.text(start)):
            raise RefusalError("a check would see its times without their T", "give the column the type TEXT")
        self.expect(")")

    def _is_rowid(self, name: str, span: range) -> bool:
        """Return whether a column is the INTEGER PRIMARY KEY, whose default SQLite ignores."""
        if "PRIMARY" not in self.words or "WITHOUT" in self.words or self.words[span.start : span.stop] != ["INTEGER"]:
            return False
        at = self.words.index("PRIMARY")
        if self.words[at + 2] == "(":
            return unquote(self.texts[at + 3]).lower() == name and self.words[at + 4] != ","
        return at >= span.stop and "," not in self.words[span.stop : at] and self.words[at + 2] != "DESC"

    def _column(self, name: str, span: range) -> Column:
        if not span:
            return Column(name, "ANY")
        if self.words[span.start] in ("CHAR", "CHARACTER", "NCHAR") and self.words[span.start + 1] == "(":
            self.replace(span.start, span.start + 1, "VARCHAR")  # SQLite does not pad.
        column = _column_of(name, self.text(span.start, span.stop))
        if self.words[span.start] == "STRING":
            column.forms = [Form("(?s).*", terms.WORDS)]
        return column

    def _generated(self, columns: list[Column], position: int, span: range) -> None:
        """Translate a generated column. The rows come later, and must have the forms that it has assumed."""
        start, (column, value) = self.at, self._value(columns[position], span)
        columns[position], column.is_generated = column, True
        if value.kind != column.kind and column.kind != "JSON":
            column.forms = []
        for at in range(start, self.at):
            if self.words[at - 2].lower() not in TIMES and self.words[at - 4] != "STRFTIME":
                for each in columns:
                    each.is_fixed |= each.name == unquote(self.texts[at]).lower()

    def _value(self, column: Column, span: range) -> tuple[Column, Term]:
        """Translate a default or a generated value. The column gets a wider type if its own would change the value."""
        start, wider = self.at, ""
        is_word = self.peek().isidentifier() and not re.match("NULL$|TRUE$|FALSE$|CURRENT_", self.peek())
        value = Term(quoted(self.take()), "TEXT") if is_word else self.operand()
        literal = _LITERAL.fullmatch(value.sql)
        is_flag = value.sql in ("0", "1", "TRUE", "FALSE")
        fits = is_flag if column.kind == "BOOLEAN" else column.kind != "TEXT" and value.kind != "BOOLEAN"
        if literal and (fits or value.kind not in terms.NUMBERS):  # It is stored as that of a row is.
            value = replace(value, sql=literal[1] or value.sql)
            wider = "NUMERIC" * is_rounded(unquote(value.sql).lower(), column.scale)
        else:
            value, wider = _stored(value, column)
        is_bare = self.words[start] != "(" and _LITERAL.fullmatch(value.sql.replace(".", ""))
        self.replace(start, self.at, value.sql if is_bare else f"({value.sql})")
        if wider:
            self.replace(span.start, span.stop, wider)
        return _column_of(column.name, wider) if wider else column, value


def _stored(value: Term, column: Column) -> tuple[Term, str]:
    """Convert a value as its column does in SQLite. Also return the type that the column needs, if it is another."""
    kinds = column.kind, value.kind
    if column.kind == value.kind and (column.kind == "INTEGER" or column.scale is None):
        return value, ""
    if column.kind in ("TEXT", "ANY", "JSON"):
        return (terms.plain if column.kind == "ANY" else terms.text)(value), ""
    if column.kind in terms.NUMBERS and (
        value.kind in (*terms.NUMBERS, "NULL") or value.whole or terms.is_digits(value)
    ):
        value = terms.number(value)
        if value.kind == "INTEGER":
            return value, "INTEGER" * (column.kind == "BOOLEAN")
        return terms.real(value), "NUMERIC" * (column.kind == "BOOLEAN" or column.scale is not None)
    if column.kind in terms.NUMBERS and value.kind == "ANY":  # It fails for text that SQLite would keep.
        return value, "NUMERIC" * (column.kind != "REAL")
    if column.kind in ("DATE", "TIME", "TIMESTAMP", "UUID") and value.kind == "TEXT":
        return (value if column.kind == "DATE" else terms.cast(value, column.kind)), ""
    if kinds in (("DATE", "TIMESTAMP"), ("TIMESTAMP", "DATE")):
        return value, "TIMESTAMP" * (column.kind == "DATE")
    raise terms.mismatch(value, column.kind)


def _column_of(name: str, type_name: str) -> Column:
    try:
        info = parse_column_type(token_reader(type_name).parse("types")[0], -1)
    except SqlError:  # The statement's execution reports it.
        return Column(name, type_name)
    numeric = precision_of(info)
    return Column(name, str(info.type), 0 if info.type is Type.INTEGER else numeric.scale if numeric else None)
