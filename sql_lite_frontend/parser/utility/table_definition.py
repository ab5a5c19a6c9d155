"""Parsing of CREATE TABLE, and of the column and constraint definitions that ALTER TABLE shares with it.

The grammar is the union of PostgreSQL's and SQLite's. An option is skipped only if it cannot change a result.
"""

from dataclasses import replace

from argosy.sql.base.datatypes.builtin.integers import SMALLINT
from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import Type
from argosy.sql.parser import ast
from argosy.sql.parser.functions_and_casts import parse_column_type
from argosy.sql.parser.utility.sequence import read_sequence_options
lazy from argosy.sql.base.sharding import BUCKET_COUNT, parse_bucket_count
lazy from argosy.sql.parser.ddl import convert_stored_expression
lazy from argosy.sql.parser.query.lowering import check_collation
lazy from argosy.sql.parser.tokens import TokenReader

Columns = tuple[ast.Column, ...]
TABLE_CONSTRAINT_WORDS = ("CONSTRAINT", "PRIMARY KEY", "UNIQUE", "CHECK", "FOREIGN KEY")
COLUMN_CONSTRAINT_WORDS = (
    *("CONSTRAINT", "PRIMARY KEY", "UNIQUE", "CHECK", "REFERENCES", "NOT", "NULL", "DEFAULT", "COLLATE", "GENERATED"),
    *("AS", "AUTOINCREMENT", "AUTO_INCREMENT"),
)
# Maps each serial type to the declared type of its column.
SERIAL_TYPES = {
    **dict.fromkeys(("SERIAL", "SERIAL4", "BIGSERIAL", "SERIAL8"), None),
    **dict.fromkeys(("SMALLSERIAL", "SERIAL2"), SMALLINT),
}
ACTIONS = ("NO ACTION", "RESTRICT", "CASCADE", "SET NULL", "SET DEFAULT")


def parse_create_table(reader: TokenReader) -> ast.CreateTable | None:
    """Parse CREATE TABLE with a column list. Returns None for any other statement, including CREATE TABLE ... AS."""
    reader.expect("CREATE")
    reader.accept_any("GLOBAL", "LOCAL")
    if reader.peek() in ("TEMP", "TEMPORARY", "VIRTUAL", "FOREIGN") and reader.peek(1) == "TABLE":
        raise reader.unsupported(f"CREATE {reader.peek()} TABLE")
    reader.accept("UNLOGGED")
    if not reader.accept("TABLE") or _has_query(reader):
        return None
    if_not_exists = reader.accept("IF", "NOT", "EXISTS")
    table, elements = reader.table_name(), TableElements(reader)
    if table.name == ast.SQLITE_SEQUENCE and reader.accept("(", "NAME", ",", "SEQ", ")"):
        reader.expect_end()
        return ast.CreateTable(table, (), (), if_not_exists)
    if reader.peek() in ("PARTITION", "OF"):
        raise reader.unsupported(f"CREATE TABLE … {reader.peek()}")
    if not reader.at("("):
        raise SqlError("42601", "CREATE TABLE requires a column list", reader.location)
    reader.bracketed(elements.read_element)
    if not elements.columns:
        raise SqlError("42601", "a table must have at least one column", table.location)
    columns = elements.columns
    if _read_table_options(reader, elements):
        if not elements.primary_key or any(each.generation == "autoincrement" for each in columns):
            raise SqlError("42P16", "a table WITHOUT ROWID needs a primary key, without AUTOINCREMENT", table.location)
        columns = [replace(each, rowid_type=False) for each in columns]
    return ast.CreateTable(
        table,
        tuple(columns),
        elements.primary_key,
        if_not_exists,
        tuple(elements.indexes),
        tuple(elements.checks),
        tuple(elements.foreign_keys),
        elements.primary_key_name,
        bucket_count=elements.bucket_count,
    )


def _has_query(reader: TokenReader) -> bool:
    """Return whether AS follows outside all parentheses."""
    depth = 0
    for ahead in range(len(reader.tokens) - reader.index):
        word = reader.peek(ahead)
        depth += (word == "(") - (word == ")")
        if word == "AS" and not depth:
            return True
    return False


def _read_table_options(reader: TokenReader, elements: "TableElements") -> bool:
    """Read the options after the column list, and return whether they include WITHOUT ROWID."""
    without_rowid = False
    while not reader.at_end:
        if reader.accept("WITHOUT", "ROWID"):
            without_rowid = True
        elif (count := _read_storage_option(reader)) is not None:
            elements.bucket_count = elements.bucket_count or count
        elif not reader.accept_any("STRICT", "WITHOUT OIDS", "USING HEAP", ","):
            raise reader.unsupported(f"the table option {reader.peek() or reader.tokens[reader.index].text}")
    return without_rowid


def _read_storage_option(reader: TokenReader) -> int | None:
    """Read an option for the physical layout. Returns its bucket count or 0, or None if there was no option."""
    if reader.accept_any("TABLESPACE", "USING INDEX TABLESPACE"):
        reader.name()
        return 0
    if not reader.at("WITH", "("):
        return None
    reader.expect("WITH")
    return read_bucket_count(reader)


def read_bucket_count(reader: TokenReader) -> int:
    """Read storage parameters in parentheses, and return the bucket count or 0. The others have no effect."""
    location = reader.location
    values = []
    reader.expect("(")
    while not reader.accept(")"):
        if reader.at_end:
            raise reader.error("expected )")
        reader.index += 1
        if reader.tokens[reader.index - 1].text.lower() == BUCKET_COUNT:
            has_value = reader.accept("=") and reader.peek(1) in (",", ")")
            values.append(reader.tokens[reader.index].text if has_value else "")
    return parse_bucket_count(values, location)


def read_expression(reader: TokenReader, context: str, rule: str = "bitwise") -> tuple[ast.Expression, str]:
    """Read an expression for the catalog, and return it with its source text. `context` names the clause."""
    start = reader.index
    parsed, text = reader.parse(rule)
    for token in reader.tokens[start : reader.index]:
        if token.token_type.name in ("PLACEHOLDER", "COLON"):
            raise SqlError("0A000", f"a parameter in {context} is not supported", token.start)
    return convert_stored_expression(parsed, text, context), text


def _bracketed_expression(reader: TokenReader, context: str) -> tuple[ast.Expression, str]:
    """Read an expression in parentheses, which its text includes."""
    start = reader.index
    reader.expect("(")
    if reader.peek() in ("SELECT", "WITH", "VALUES"):
        raise reader.unsupported(f"a subquery in {context}")
    expression, _ = read_expression(reader, context, "disjunction")
    reader.expect(")")
    return expression, reader.text_since(start)


def read_collation(reader: TokenReader) -> None:
    """Read the name after COLLATE. Raises 0A000 unless it orders text by code point, as Argosy does."""
    location = reader.location
    check_collation(reader.name(), location)


def read_identity(reader: TokenReader) -> tuple[str, ast.SequenceOptions]:
    """Read what follows GENERATED in an identity column. Returns `always` or `by default`, and the options."""
    kind = reader.expect_any("ALWAYS", "BY DEFAULT").lower()
    reader.expect("AS", "IDENTITY")
    if not reader.accept("("):
        return kind, ()
    options = read_sequence_options(reader)
    reader.expect(")")
    return kind, options


class TableElements:
    """A collector of column and constraint definitions. The constraints of a column become those of the table."""

    def __init__(self, reader: TokenReader) -> None:
        self._reader = reader
        self.columns: list[ast.ColumnDef] = []
        self.primary_key: Columns = ()
        self.primary_key_name = ""
        self.bucket_count = 0
        self.indexes: list[ast.IndexDef] = []
        self.checks: list[ast.CheckDef] = []
        self.foreign_keys: list[ast.ForeignKeyDef] = []

    def at_constraint(self) -> bool:
        """Return whether a table constraint comes next."""
        word, following = self._reader.peek(), self._reader.peek(1)
        return word in TABLE_CONSTRAINT_WORDS or (word == "EXCLUDE" and following in ("USING", "("))

    def read_element(self) -> None:
        """Read a column, or table constraints. SQLite needs no commas between those."""
        if self._reader.at("LIKE"):
            raise self._reader.unsupported("LIKE in CREATE TABLE")
        if not self.at_constraint():
            self.read_column()
        while self.at_constraint():
            self.read_constraint()

    # -- Table constraints -------------------------------------------------------------------------------------------

    def read_constraint(self) -> None:
        """Read one table constraint, up to a NOT VALID."""
        reader = self._reader
        name = reader.name() if reader.accept("CONSTRAINT") else ""
        if reader.accept("PRIMARY KEY"):
            self._set_primary_key(name, reader.bracketed(self._key_column))
            _, self.bucket_count = self._read_key_options("a PRIMARY KEY")
        elif reader.accept("UNIQUE"):
            self._read_nulls_distinct()
            self._add_unique(name, reader.bracketed(self._key_column))
        elif reader.accept("CHECK"):
            self._read_check(name)
        elif reader.accept("FOREIGN KEY"):
            columns = reader.bracketed(reader.column)
            reader.expect("REFERENCES")
            self._read_reference(name, columns)
        elif reader.at("EXCLUDE"):
            raise reader.unsupported("EXCLUDE")
        else:
            raise reader.error("expected PRIMARY KEY, UNIQUE, CHECK or FOREIGN KEY")

    def _key_column(self) -> ast.Column:
        """Read a column of a key. Its direction has no effect, because a key can be read both ways."""
        reader = self._reader
        if reader.at("(") or reader.peek(1) == "(":
            raise reader.unsupported("an expression in a key")
        column = reader.column()
        if reader.accept("COLLATE"):
            read_collation(reader)
        reader.accept_any("ASC", "DESC")
        if reader.accept("AUTOINCREMENT"):
            self.columns = [
                _with_generation(each, "autoincrement") if each.name == column.name else each for each in self.columns
            ]
        return column

    def _set_primary_key(self, name: str, columns: Columns) -> None:
        if self.primary_key:
            raise SqlError("42P16", "a table can have only one primary key", columns[0].location)
        self.primary_key_name, self.primary_key = name, columns

    def _add_unique(self, name: str, columns: Columns) -> None:
        deferral, count = self._read_key_options("UNIQUE")
        self.indexes.append(
            ast.IndexDef(name, columns, True, columns[0].location, deferral=deferral, bucket_count=count)
        )

    def _read_nulls_distinct(self) -> None:
        if self._reader.at("NULLS", "NOT"):
            raise self._reader.unsupported("NULLS NOT DISTINCT")
        self._reader.accept("NULLS", "DISTINCT")

    def _read_key_options(self, context: str) -> tuple[str, int]:
        """Read what follows the columns of a key. Returns its deferral, which only UNIQUE can have, and its buckets."""
        reader = self._reader
        if reader.accept("INCLUDE"):
            reader.bracketed(reader.column)
        bucket_count = 0
        while (count := _read_storage_option(reader)) is not None:
            bucket_count = count or bucket_count
        self._read_conflict_clause()
        location = reader.location
        deferrable, deferred = self._read_timing()
        if deferrable and context != "UNIQUE":
            raise SqlError("0A000", f"DEFERRABLE in {context} is not supported", location)
        return "deferred" if deferred else "immediate" if deferrable else "", bucket_count

    def _read_conflict_clause(self) -> None:
        """Read SQLite's ON CONFLICT. Only ABORT, the default, describes what Argosy does."""
        reader = self._reader
        if reader.accept("ON", "CONFLICT") and not reader.accept("ABORT"):
            hint = "use INSERT OR IGNORE, INSERT OR REPLACE or INSERT … ON CONFLICT"
            raise SqlError(
                "0A000", f"ON CONFLICT {reader.peek()} in a constraint is not supported", reader.location, hint
            )

    def _read_timing(self) -> tuple[bool, bool]:
        """Read DEFERRABLE and INITIALLY, and return whether the constraint is deferrable and initially deferred."""
        phrases, location = set(), self._reader.location
        while phrase := self._reader.accept_any(
            "DEFERRABLE", "NOT DEFERRABLE", "INITIALLY DEFERRED", "INITIALLY IMMEDIATE"
        ):
            phrases.add(phrase)
        deferred = "INITIALLY DEFERRED" in phrases
        deferrable = deferred or "DEFERRABLE" in phrases
        if (deferrable and "NOT DEFERRABLE" in phrases) or (deferred and "INITIALLY IMMEDIATE" in phrases):
            raise SqlError("42601", "the constraint is declared both deferred and immediate", location)
        return deferrable, deferred

    def _read_check(self, name: str) -> None:
        location = self._reader.location
        self.checks.append(ast.CheckDef(name, *_bracketed_expression(self._reader, "CHECK"), location))
        self._reader.accept("NO", "INHERIT")
        self._read_conflict_clause()

    def _read_reference(self, name: str, columns: Columns) -> None:
        reader = self._reader
        parent = reader.table_name()
        parent_columns = reader.bracketed(reader.column) if reader.at("(") else ()
        options: dict[str, str] = {}
        while clause := reader.accept_any("ON DELETE", "ON UPDATE", "MATCH"):
            if clause in options:
                raise reader.error(f"{clause} appears twice")
            if reader.at("PARTIAL"):
                raise reader.unsupported("MATCH PARTIAL")
            options[clause] = reader.expect_any(*(("SIMPLE", "FULL", "NONE") if clause == "MATCH" else ACTIONS)).lower()
            if reader.at("("):
                raise reader.unsupported(f"a column list in {clause}")
        actions = options.get("ON DELETE", "no action"), options.get("ON UPDATE", "no action")
        self.foreign_keys.append(
            ast.ForeignKeyDef(
                name, columns, parent, parent_columns, *actions, options.get("MATCH") == "full", *self._read_timing()
            )
        )

    # -- Columns -----------------------------------------------------------------------------------------------------

    def read_column(self) -> None:
        """Read a column definition with its constraints."""
        reader = self._reader
        column = self._read_type(reader.column())
        while reader.peek() in COLUMN_CONSTRAINT_WORDS:
            name = reader.name() if reader.accept("CONSTRAINT") else ""
            if not self._read_column_constraint(name, (ast.Column("", column.name, column.location),)):
                column = self._read_column_option(column)
        if column.generation and column.default is not None:
            raise SqlError("42601", f"column {column.name} is generated, so it cannot have a DEFAULT", column.location)
        self.columns.append(column)

    def _read_type(self, column: ast.Column) -> ast.ColumnDef:
        reader, name, location = self._reader, column.name, column.location
        word, start = reader.peek(), reader.index
        if reader.at_end or word in (*COLUMN_CONSTRAINT_WORDS, ",", ")"):
            if reader.peek(-1) in COLUMN_CONSTRAINT_WORDS:
                raise SqlError("42601", f"expected a column name near {reader.peek(-1)}", location)
            return ast.ColumnDef(name, Type.ANY, False, None, location=location)
        if word in SERIAL_TYPES:
            reader.index += 1
            return ast.ColumnDef(
                name, Type.INTEGER, True, None, location=location, declared=SERIAL_TYPES[word], generation="serial"
            )
        parsed, _ = reader.parse("types")
        kind, _, declared = parse_column_type(parsed, location)
        rowid_type = word == "INTEGER" and reader.index == start + 1
        return ast.ColumnDef(name, kind, False, None, location, declared, rowid_type=rowid_type)

    def _read_column_constraint(self, name: str, columns: Columns) -> bool:
        """Read a constraint that could also be a table constraint, and return whether there was one."""
        reader = self._reader
        if reader.accept("PRIMARY KEY"):
            self._set_primary_key(name, columns)
            reader.accept_any("ASC", "DESC")
            _, self.bucket_count = self._read_key_options("a PRIMARY KEY")
        elif reader.accept("UNIQUE"):
            self._read_nulls_distinct()
            self._add_unique(name, columns)
        elif reader.accept("CHECK"):
            self._read_check(name)
        elif reader.accept("REFERENCES"):
            self._read_reference(name, columns)
        else:
            return False
        return True

    def _read_column_option(self, column: ast.ColumnDef) -> ast.ColumnDef:
        """Read a clause that changes the column itself, and return the changed column."""
        reader = self._reader
        if phrase := reader.accept_any("NOT NULL", "NULL"):
            self._read_conflict_clause()
            return replace(column, not_null=phrase == "NOT NULL")
        if reader.accept("DEFAULT"):
            default, text = read_expression(reader, "DEFAULT")
            return replace(column, default=default, default_text=text)
        if reader.accept("COLLATE"):
            read_collation(reader)
            return column
        if reader.accept_any("AUTOINCREMENT", "AUTO_INCREMENT"):
            return _with_generation(column, "autoincrement")
        if reader.at("AS", "(") or reader.at("GENERATED", "ALWAYS", "AS", "("):
            reader.accept_any("AS", "GENERATED ALWAYS AS")
            expression, text = _bracketed_expression(reader, "a generated column")
            reader.accept_any("STORED", "VIRTUAL")
            return replace(_with_generation(column, "expression"), generated=expression, generated_text=text)
        if not reader.accept("GENERATED"):
            raise reader.error("expected a column constraint")
        kind, options = read_identity(reader)
        return replace(_with_generation(column, kind), sequence_options=options)


def _with_generation(column: ast.ColumnDef, generation: str) -> ast.ColumnDef:
    if column.generation:
        raise SqlError("42601", f"column {column.name} is generated in more than one way", column.location)
    return replace(column, generation=generation)
