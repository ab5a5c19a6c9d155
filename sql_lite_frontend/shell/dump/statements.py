"""The statements of a dump, each of which stays within the limits of a statement and of a transaction.

A dump has no BEGIN, because its tables may be larger than a transaction. It is plain SQL without commands.
"""

from collections.abc import Container, Iterable, Iterator, Sequence
from dataclasses import replace

from argosy.sql.base.datatypes.registry import SQL_TYPES, to_text
from argosy.sql.base.errors import SqlError
from argosy.sql.base.lexical import quote_identifier
from argosy.sql.base.limits import COLUMNS_MAX, STATEMENT_BYTES_MAX
from argosy.sql.base.rows import Value
from argosy.sql.parser.parser import parse, strip_comments
from argosy.sql.shell.console.errors import ShellError
from argosy.sql.shell.console.splitter import DUMP_START, Statement, is_complete, read_lines, split_statements
from argosy.sql.statements.reflection.definitions import has_statement
from argosy.sql.statements.sql_text import format_literal
from argosy.sql.storage.catalog import Column, Table

INSERT_ROWS_MAX = 250
INSERT_VALUES_MAX = 2_500  # A value has at most 12 tokens, including its comma.
VALUES_BYTES_MAX = STATEMENT_BYTES_MAX - 8_192  # The remainder is for the keywords and names around the values.
# A row that is too long for one statement keeps its literals up to this size in its INSERT. A row of COLUMNS_MAX such
# literals fits a statement, with their casts.
INLINE_BYTES_MAX = 600
STAGING_TABLE = "argosy_dump_long_row"


def omitted_indexes(table: Table) -> list[str]:
    """Return a message for each index that a dump leaves out."""
    # A unique index that is still being built may have duplicates, which would stop the load.
    return [
        f"index {each.name} is not dumped, because it {'is not built yet' if each.building else f'uses {each.method}'}"
        for each in table.indexes
        if each.building or not has_statement(table, each)
    ]


def loadable_table(table: Table) -> tuple[Table, list[str]]:
    """Return the table as a dump can create it, and warnings about the definitions that it spells differently."""
    warnings = []
    checks = []
    for check in table.checks:
        # The parser accepts a few forms of comments that the splitter reads differently, such as `{# ; #}`. Loading one
        # could run the stored text after it as a command.
        if _is_one_statement(check.text):
            checks.append(check)
        else:
            checks.append(replace(check, text=strip_comments(check.text)))
            warnings.append(f"constraint {check.name} is dumped without its comments, which a script cannot contain")
    indexes = tuple(each for each in table.indexes if not each.building)
    return replace(table, indexes=indexes, checks=tuple(checks)), warnings


def require_loadable(statements: list[str], subject: str) -> list[str]:
    """Return the statements that define `subject`. Raises `ShellError` if they could not be loaded."""
    hint = "name the other tables after .dump, and copy the rows of this one with .export"
    try:
        parse(f"{DUMP_START}\n\n{statements[0]}")  # A script's statement includes the comments before it.
    except SqlError as error:
        raise ShellError(f"the definition of {subject} cannot be dumped: {error.message}", hint) from None
    if not all(map(_is_one_statement, statements)):
        raise ShellError(f"the definition of {subject} cannot be written as a script", hint)
    return statements


def dumped_columns(table: Table) -> list[Column]:
    """Return the columns whose values a dump holds."""
    return [each for each in table.visible_columns if not each.generated]


def _insert_into(table: Table) -> str:
    overriding = " OVERRIDING SYSTEM VALUE" * any(each.identity == "always" for each in table.columns)
    return f"INSERT INTO {quote_identifier(table.name)}{overriding}"


def _is_one_statement(text: str) -> bool:
    """Return whether the shell reads `text` and a terminator as exactly that statement."""
    script = f"{text};\n"
    return list(split_statements(read_lines(script))) == [Statement(text, 1)] and is_complete(script)


def staging_table_name(taken: Container[str]) -> str:
    """Return a name for the table in which long rows are assembled."""
    name, count = STAGING_TABLE, 0
    while name in taken:
        count += 1
        name = f"{STAGING_TABLE}{count}"
    return name


def insert_statements(table: Table, rows: Iterable[Sequence[Value]], staging_table: str) -> Iterator[str]:
    """Yield the statements that insert the rows, with one row per line."""
    head = f"{_insert_into(table)} VALUES\n"
    rows_max = min(INSERT_ROWS_MAX, INSERT_VALUES_MAX // len(table.columns))
    lines: list[str] = []
    total = 0
    for row in rows:
        line = f"({', '.join(map(format_literal, row))})"
        size = len(line.encode())
        if lines and (len(lines) == rows_max or total + size > VALUES_BYTES_MAX):
            yield head + ",\n".join(lines)
            lines, total = [], 0
        if size > VALUES_BYTES_MAX:
            yield from _insert_long_row(table, row, quote_identifier(staging_table))
        else:
            lines.append(line)
            total += size
    if lines:
        yield head + ",\n".join(lines)


def _insert_long_row(table: Table, row: Sequence[Value], staging: str) -> Iterator[str]:
    """Yield the statements that insert a row whose literals do not fit one statement.

    The long values are assembled in a staging table, because a part of a value could violate the table's CHECK
    constraints. The staging row is never larger than the row itself, since its key takes only one byte.
    """
    outputs, definitions = [], []
    pieces: list[tuple[str, str]] = []
    for position, (column, value) in enumerate(zip(dumped_columns(table), row, strict=True), 1):
        literal = format_literal(value)
        if len(literal.encode()) <= INLINE_BYTES_MAX:
            outputs.append(f"CAST({literal} AS {column.type})")
            continue
        name, whole = f"c{position}", value if isinstance(value, (str, bytes)) else to_text(value)
        outputs.append(name if whole is value or column.type.element else f"CAST({name} AS {column.type})")
        definitions.append(f"{name} {SQL_TYPES[type(whole)]} DEFAULT {format_literal(whole[:0])}")
        pieces += [(name, each) for each in _literal_pieces(whole)]
    key = ["k BOOLEAN PRIMARY KEY DEFAULT TRUE"] if len(definitions) < COLUMNS_MAX else []
    yield f"CREATE TABLE {staging} ({', '.join(key + definitions)})"
    yield f"INSERT INTO {staging} DEFAULT VALUES"
    for assignments in _pack_assignments(pieces):
        yield f"UPDATE {staging} SET {assignments}"
    yield f"{_insert_into(table)} SELECT {', '.join(outputs)} FROM {staging}"
    yield f"DROP TABLE {staging}"


def _literal_pieces(value: str | bytes) -> list[str]:
    """Return literals that each fit a statement, and whose concatenation is `value`."""
    literal = format_literal(value)
    if len(literal.encode()) <= VALUES_BYTES_MAX:
        return [literal]
    half = len(value) // 2
    return _literal_pieces(value[:half]) + _literal_pieces(value[half:])


def _pack_assignments(pieces: Sequence[tuple[str, str]]) -> Iterator[str]:
    """Yield SET lists that append each literal to its column, in order and in few statements."""
    assignments: dict[str, str] = {}
    total = 0
    for name, literal in pieces:
        assignment = f"{name} = {name} || {literal}"
        size = len(assignment.encode())
        if assignments and (name in assignments or total + size > VALUES_BYTES_MAX):
            yield ", ".join(assignments.values())
            assignments, total = {}, 0
        assignments[name] = assignment
        total += size
    yield ", ".join(assignments.values())
