"""The AST of the statements on schemas, and the two that Argosy's dialect has."""

from argosy.node.base.records import Record
lazy from argosy.sql.parser.schema.alter_table import read_cascade
lazy from argosy.sql.parser.tokens import TokenReader


class CreateSchema(Record):
    """CREATE SCHEMA. An empty name stands for that of the session's user."""

    name: str
    if_not_exists: bool
    comment: str = ""


class DropSchema(Record):
    """DROP SCHEMA."""

    names: tuple[str, ...]
    if_exists: bool
    cascade: bool


class AlterSchema(Record):
    """ALTER SCHEMA or COMMENT ON SCHEMA. Without a new name or a comment, the schemas only have to exist."""

    names: tuple[str, ...]
    new_name: str = ""
    comment: str | None = None


class SetSchema(Record):
    """ALTER ... SET SCHEMA. `kind` is `table`, `view`, `sequence` or `type`, and `name` is a written name."""

    kind: str
    name: str
    schema: str
    if_exists: bool


class DropTemporary(Record):
    """The removal of the session's temporary objects by DISCARD TEMP."""


NamespaceChange = CreateSchema | DropSchema | AlterSchema | SetSchema | DropTemporary


def parse_create_schema(reader: TokenReader) -> CreateSchema:
    """Parse what follows CREATE SCHEMA."""
    if_not_exists, name = reader.accept("IF", "NOT", "EXISTS"), reader.column().name
    comment = reader.string() if reader.accept("COMMENT") else ""
    if comment is None:
        raise reader.error("expected a string")
    if name == "main":
        raise reader.error("main is another name of the schema public")
    return CreateSchema(name, if_not_exists, comment)


def parse_drop_schema(reader: TokenReader) -> DropSchema:
    """Parse what follows DROP SCHEMA."""
    if_exists, names = reader.accept("IF", "EXISTS"), reader.separated(reader.column)
    return DropSchema(tuple(each.name for each in names), if_exists, read_cascade(reader))
