"""Parsing of ALTER TABLE, ALTER VIEW and ALTER INDEX."""

from argosy.sql.parser import ast
from argosy.sql.parser.functions_and_casts import parse_column_type
from argosy.sql.parser.schema import changes
from argosy.sql.parser.schema.indexes import read_expression
from argosy.sql.parser.tokens import TokenReader
from argosy.sql.parser.utility.sequence import read_sequence_options
from argosy.sql.parser.utility.table_definition import TableElements, read_bucket_count, read_collation, read_identity

# These concern PostgreSQL's roles, physical layout and statistics, none of which can change a result here.
NO_EFFECT = (
    *("SET WITHOUT CLUSTER", "SET WITHOUT OIDS", "SET LOGGED", "SET UNLOGGED"),
    *("REPLICA IDENTITY FULL", "REPLICA IDENTITY DEFAULT", "REPLICA IDENTITY NOTHING"),
)
NO_EFFECT_WITH_NAME = ("OWNER TO", "CLUSTER ON", "SET TABLESPACE", "REPLICA IDENTITY USING INDEX")


def parse_alter(reader: TokenReader, kind: str) -> changes.Alter:
    """Read what follows ALTER TABLE, ALTER VIEW or ALTER INDEX."""
    if_exists = reader.accept("IF", "EXISTS")
    reader.accept("ONLY")
    target = reader.table_name()
    reader.accept("*")
    if reader.accept("RENAME"):
        return changes.Alter(kind, target, (_rename(reader, kind),), if_exists)
    actions = reader.separated(lambda: _action(reader, kind, target))
    return changes.Alter(kind, target, tuple(each for each in actions if each is not None), if_exists)


def read_cascade(reader: TokenReader) -> bool:
    """Read an optional CASCADE or RESTRICT, and return whether it is CASCADE."""
    return reader.accept_any("CASCADE", "RESTRICT") == "CASCADE"


def _rename(reader: TokenReader, target_kind: str) -> changes.Rename:
    if target_kind == "index" or reader.at("TO"):
        reader.expect("TO")
        return changes.Rename(target_kind, None, reader.column())
    kind = (reader.accept_any("COLUMN", "CONSTRAINT") or "column").lower()
    member = reader.column()
    reader.expect("TO")
    return changes.Rename(kind, member, reader.column())


def _action(reader: TokenReader, kind: str, table: ast.TableName) -> changes.Action | None:
    """Read one action. Returns None if it has no effect."""
    if reader.accept_any(*NO_EFFECT_WITH_NAME):
        reader.name()
        return None
    if reader.accept_any(*NO_EFFECT):
        return None
    if kind != "view" and reader.accept("RESET", "(", "BUCKET_COUNT", ")"):
        return changes.SetBucketCount(0)
    if kind != "view" and reader.at("SET", "("):
        reader.expect("SET")
        count = read_bucket_count(reader)
        return changes.SetBucketCount(count) if count else None
    if kind == "table" and not reader.at("ALTER", "CONSTRAINT"):
        if reader.accept("ADD"):
            return _add(reader, table)
        if reader.accept("DROP"):
            return _drop(reader)
        if reader.accept("VALIDATE", "CONSTRAINT"):
            return changes.Validate(reader.column())
        if reader.accept_any("ALTER COLUMN", "ALTER"):
            return _alter_column(reader, reader.column())
    if not reader.peek():
        raise reader.error("expected ADD, DROP, ALTER, VALIDATE or RENAME")
    raise reader.unsupported(f"ALTER {kind.upper()} … {reader.peek()} {reader.peek(1)}".rstrip())


def _add(reader: TokenReader, table: ast.TableName) -> changes.Add:
    elements, if_not_exists, not_valid = TableElements(reader), False, False
    if reader.accept("COLUMN") or not elements.at_constraint():
        if_not_exists = reader.accept("IF", "NOT", "EXISTS")
        elements.read_column()
    else:
        elements.read_constraint()
        not_valid = bool(elements.checks or elements.foreign_keys) and reader.accept("NOT", "VALID")
    definition = ast.CreateTable(
        table,
        tuple(elements.columns),
        elements.primary_key,
        False,
        tuple(elements.indexes),
        tuple(elements.checks),
        tuple(elements.foreign_keys),
        elements.primary_key_name,
        bucket_count=elements.bucket_count,
    )
    return changes.Add(definition, if_not_exists, not_valid)


def _drop(reader: TokenReader) -> changes.DropMember:
    location = reader.location
    if reader.accept("PRIMARY KEY"):
        return changes.DropMember("constraint", ast.Column("", "", location), False, read_cascade(reader))
    kind = (reader.accept_any("COLUMN", "CONSTRAINT") or "column").lower()
    if_exists = reader.accept("IF", "EXISTS")
    return changes.DropMember(kind, reader.column(), if_exists, read_cascade(reader))


def _alter_column(reader: TokenReader, column: ast.Column) -> changes.Action | None:
    if reader.accept_any("SET DATA TYPE", "TYPE"):
        kind, _, declared = parse_column_type(reader.parse("types")[0], column.location)
        definition = ast.ColumnDef(column.name, kind, False, None, column.location, declared)
        if reader.accept("COLLATE"):
            read_collation(reader)
        return changes.SetType(
            column, definition, read_expression(reader, "USING").node if reader.accept("USING") else None
        )
    if reader.accept("SET", "DEFAULT"):
        return changes.SetDefault(column, read_expression(reader, "DEFAULT", rule="bitwise"))
    if reader.accept("DROP", "DEFAULT"):
        return changes.SetDefault(column, None)
    if phrase := reader.accept_any("SET NOT NULL", "DROP NOT NULL"):
        return changes.SetNotNull(column, phrase == "SET NOT NULL")
    if phrase := reader.accept_any("SET STATISTICS", "SET STORAGE", "SET COMPRESSION"):
        _ = reader.integer() if phrase == "SET STATISTICS" else reader.name()
        return None
    return _identity(reader, column)


def _identity(reader: TokenReader, column: ast.Column) -> changes.SetIdentity:
    if reader.accept("ADD", "GENERATED"):
        return changes.SetIdentity(column, "add", *read_identity(reader))
    if reader.accept("DROP", "IDENTITY"):
        return changes.SetIdentity(column, "drop", if_exists=reader.accept("IF", "EXISTS"))
    if not reader.peek():
        raise reader.error("expected TYPE, SET, DROP, ADD or RESTART")
    error = reader.unsupported(f"ALTER COLUMN … {reader.peek()} {reader.peek(1)}".rstrip())
    kind, options = "", ast.SequenceOptions()
    while reader.accept("SET") or reader.at("RESTART"):
        if reader.accept("GENERATED"):
            kind = reader.expect_any("ALWAYS", "BY DEFAULT").lower()
        elif more := read_sequence_options(reader):
            options += more
        else:
            raise error
    if not kind and not options:
        raise error
    return changes.SetIdentity(column, "set", kind, options)
