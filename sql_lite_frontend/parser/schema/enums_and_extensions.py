"""The AST of the statements on enum types and extensions, and the two that Argosy's dialect needs for dumps."""

from argosy.node.base.records import Record
from argosy.sql.parser import ast
lazy from argosy.sql.parser.schema.alter_table import read_cascade
lazy from argosy.sql.parser.tokens import TokenReader


class CreateEnum(Record):
    """CREATE TYPE ... AS ENUM."""

    name: str
    labels: tuple[str, ...]
    if_not_exists: bool = False
    comment: str = ""


class CreateType(Record):
    """CREATE TYPE ... AS (...), or CREATE DOMAIN, whose only field has the base type, NOT NULL and the default."""

    name: str
    fields: tuple[ast.ColumnDef, ...]
    is_domain: bool = False
    checks: tuple[tuple[str, str], ...] = ()  # names, which may be empty, and stored texts
    if_not_exists: bool = False
    comment: str = ""


class AddLabel(Record):
    """ADD VALUE. Without a `neighbor`, the label comes last."""

    label: str
    neighbor: str | None
    after: bool
    if_not_exists: bool


class RenameLabel(Record):
    """RENAME VALUE."""

    old: str
    label: str


class AttributeChange(Record):
    """A change of a field. ADD has no `old` name, and DROP has neither a `definition` nor a `new_name`."""

    old: str = ""
    definition: ast.ColumnDef | None = None
    new_name: str = ""
    if_exists: bool = False


class AlterEnum(Record):
    """ALTER TYPE, ALTER DOMAIN or COMMENT ON TYPE. It has an `action`, a `new_name`, a `comment` or `attributes`."""

    name: str
    action: AddLabel | RenameLabel | None = None
    new_name: str = ""
    comment: str | None = None
    is_domain: bool = False
    attributes: tuple[AttributeChange, ...] = ()


class DropEnum(Record):
    """DROP TYPE or DROP DOMAIN."""

    names: tuple[str, ...]
    if_exists: bool
    cascade: bool
    is_domain: bool = False


class CreateExtension(Record):
    """CREATE EXTENSION."""

    name: str
    if_not_exists: bool


class DropExtension(Record):
    """DROP EXTENSION."""

    names: tuple[str, ...]
    if_exists: bool


TypeChange = CreateEnum | CreateType | AlterEnum | DropEnum | CreateExtension | DropExtension


def parse_create_enum(reader: TokenReader) -> CreateEnum:
    """Parse what follows CREATE PG_ENUM. In this dialect, CREATE TYPE defines a type for one script only."""
    if_not_exists, name = reader.accept("IF", "NOT", "EXISTS"), reader.table_name().name
    labels = () if reader.accept("(", ")") else reader.bracketed(lambda: _string(reader))
    return CreateEnum(name, labels, if_not_exists, _string(reader) if reader.accept("COMMENT") else "")


def _string(reader: TokenReader) -> str:
    if (text := reader.string()) is None:
        raise reader.error("expected a string")
    return text


def parse_drop_enum(reader: TokenReader) -> DropEnum:
    """Parse what follows DROP PG_ENUM."""
    if_exists, names = reader.accept("IF", "EXISTS"), reader.separated(reader.table_name)
    return DropEnum(tuple(each.name for each in names), if_exists, read_cascade(reader))
