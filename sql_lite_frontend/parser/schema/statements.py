"""The entry point for schema changes, and the parsing of the short ones."""

from collections.abc import Callable

from argosy.sql.base.datatypes.builtin.enums import ENUM_SPELLING
from argosy.sql.base.errors import SqlError
from argosy.sql.parser import ast
from argosy.sql.parser.conversion import exp
from argosy.sql.parser.schema import changes
from argosy.sql.parser.schema.enums_and_extensions import TypeChange, parse_create_enum, parse_drop_enum
from argosy.sql.parser.schema.namespaces import NamespaceChange, parse_create_schema, parse_drop_schema
from argosy.sql.parser.utility.table_definition import read_bucket_count
lazy from argosy.sql.parser.schema.alter_table import parse_alter, read_cascade
lazy from argosy.sql.parser.schema.indexes import parse_create_index, read_expression
lazy from argosy.sql.parser.stored import parse_postgres_query, postgres_source
lazy from argosy.sql.parser.tokens import TokenReader

SCHEMA_KEYWORDS = ("CREATE", "DROP", "ALTER", "TRUNCATE", "REINDEX", "COMMENT")
Parsed = changes.SchemaChange | TypeChange | NamespaceChange
ConvertQuery = Callable[[exp.Expr], ast.Query | ast.Write]  # converts sqlglot's tree of a statement to the AST


def parse_schema_change(reader: TokenReader, convert: ConvertQuery) -> Parsed:
    """Parse a statement that starts with one of SCHEMA_KEYWORDS, unless it defines a new table or a sequence."""
    statement: Parsed
    if index := reader.accept_any("CREATE INDEX", "CREATE UNIQUE INDEX"):
        statement = parse_create_index(reader, "UNIQUE" in index)
    elif view := reader.accept_any("CREATE VIEW", "CREATE OR REPLACE VIEW"):
        statement = _create_view(reader, convert, "REPLACE" in view)
    elif reader.accept_any("CREATE TABLE", "CREATE UNLOGGED TABLE"):
        statement = _create_table_as(reader, convert)
    elif drop := reader.accept_any("DROP TABLE", "DROP VIEW", "DROP INDEX CONCURRENTLY", "DROP INDEX"):
        if_exists = reader.accept("IF", "EXISTS")
        names = reader.separated(reader.table_name)
        statement = changes.Drop(drop.split()[1].lower(), names, if_exists, read_cascade(reader))
    elif alter := reader.accept_any("ALTER TABLE", "ALTER VIEW", "ALTER INDEX"):
        statement = parse_alter(reader, alter.split()[1].lower())
    elif reader.accept_any("TRUNCATE TABLE", "TRUNCATE"):
        statement = _truncate(reader)
    elif reader.accept("REINDEX"):
        statement = _reindex(reader)
    elif reader.accept("COMMENT", "ON"):
        statement = _comment(reader)
    elif reader.accept("CREATE", "SCHEMA"):
        statement = parse_create_schema(reader)
    elif reader.accept("DROP", "SCHEMA"):
        statement = parse_drop_schema(reader)
    elif reader.accept("CREATE", ENUM_SPELLING):
        statement = parse_create_enum(reader)
    elif reader.accept("DROP", ENUM_SPELLING):
        statement = parse_drop_enum(reader)
    else:
        raise _unsupported(reader)
    reader.expect_end()
    return statement


def _unsupported(reader: TokenReader) -> SqlError:
    """Return the error that names the kind of object, as in `CREATE TRIGGER is not supported`."""
    verb = reader.expect_any(*SCHEMA_KEYWORDS)
    reader.accept("OR", "REPLACE")
    if not reader.peek().isidentifier():
        return reader.error("expected TABLE, INDEX, VIEW or SEQUENCE")
    is_adjective = reader.peek() in ("TEMP", "TEMPORARY", "MATERIALIZED", "RECURSIVE", "UNIQUE", "DEFAULT")
    return reader.unsupported(" ".join((verb, reader.peek(), *[reader.peek(1)] * is_adjective)))


def _create_view(reader: TokenReader, convert: ConvertQuery, replace: bool) -> changes.CreateView:
    if_not_exists = reader.accept("IF", "NOT", "EXISTS")
    name = reader.table_name()
    columns = reader.bracketed(reader.column) if reader.at("(") else ()
    if reader.at("WITH"):
        raise reader.unsupported("WITH before AS in CREATE VIEW")
    reader.expect("AS")
    start = reader.index
    for position in range(len(reader.tokens) - start):
        if reader.peek(position) in ("?", ":"):
            reader.index += position
            raise reader.unsupported("a parameter in a view")
    if [each.text.upper() for each in reader.tokens[-2:]] == ["CHECK", "OPTION"]:
        raise reader.unsupported("WITH CHECK OPTION")
    if reader.at("POSTGRES", "("):
        source = postgres_source(reader.parse("disjunction")[1])
        if source is None:
            raise reader.error("expected one string with a query in PostgreSQL's dialect")
        query = parse_postgres_query(source)
    else:
        query = _query(reader, convert, None)
    return changes.CreateView(name, columns, query, reader.text_since(start), replace, if_not_exists)


def _create_table_as(reader: TokenReader, convert: ConvertQuery) -> changes.CreateTableAs:
    if_not_exists = reader.accept("IF", "NOT", "EXISTS")
    name = reader.table_name()
    columns = reader.bracketed(reader.column) if reader.at("(") else ()
    bucket_count = read_bucket_count(reader) if reader.accept("WITH") else 0
    reader.expect("AS")
    remaining = len(reader.tokens) - reader.index
    ending = [reader.peek(each) for each in range(max(remaining - 3, 0), remaining)]
    suffix = 3 if ending == ["WITH", "NO", "DATA"] else 2 if ending[-2:] == ["WITH", "DATA"] else 0
    query = _query(reader, convert, len(reader.tokens) - suffix)
    with_data = reader.accept_any("WITH DATA", "WITH NO DATA") != "WITH NO DATA"
    return changes.CreateTableAs(name, columns, query, if_not_exists, with_data, bucket_count=bucket_count)


def _query(reader: TokenReader, convert: ConvertQuery, end: int | None) -> ast.Query:
    error = reader.error("expected a query")
    if reader.peek() not in ("SELECT", "WITH", "VALUES", "("):
        raise error
    query = convert(reader.parse("statement", end)[0])
    if not isinstance(query, ast.Query):
        raise error
    return query


def _truncate(reader: TokenReader) -> changes.Truncate:
    def read_table() -> ast.TableName:
        reader.accept("ONLY")
        return reader.table_name()

    tables = reader.separated(read_table)
    restart = reader.accept_any("RESTART IDENTITY", "CONTINUE IDENTITY") == "RESTART IDENTITY"
    return changes.Truncate(tables, restart, read_cascade(reader))


def _reindex(reader: TokenReader) -> changes.Reindex:
    if reader.index == len(reader.tokens):
        return changes.Reindex("database")
    kind = reader.accept_any("TABLE", "INDEX").lower()
    return changes.Reindex(kind, reader.table_name())


def _comment(reader: TokenReader) -> changes.Comment:
    kind = reader.accept_any("TABLE", "VIEW", "INDEX", "SEQUENCE", "COLUMN", "CONSTRAINT").lower()
    member = None
    if not kind:
        raise reader.unsupported(f"COMMENT ON {reader.peek()}")
    if kind == "constraint":
        member = reader.column()
        reader.expect("ON")
        target = reader.table_name()
    elif kind == "column":
        if reader.peek(3) == ".":
            target = reader.table_name()
        else:
            first = reader.column()
            target = ast.TableName(first.name, first.name, first.location)
        reader.expect(".")
        member = reader.column()
    else:
        target = reader.table_name()
    reader.expect("IS")
    return changes.Comment(kind, target, member, read_expression(reader, "a comment").node)
