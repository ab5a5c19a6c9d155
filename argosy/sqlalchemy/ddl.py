"""The SQL text of column types and schema changes."""

# mypy: allow-untyped-calls

from typing import Any

from sqlalchemy import Column, Index, Sequence, text, types
from sqlalchemy.dialects.postgresql.base import PGDDLCompiler
from sqlalchemy.sql.compiler import DDLCompiler, GenericTypeCompiler


class ArgosyTypeCompiler(GenericTypeCompiler):
    """Writes each type under the name by which it is reflected, so that comparing two schemas finds no false change."""

    def _integer(self, type_: Any, **_: Any) -> str:
        return "INTEGER"

    def _real(self, type_: Any, **_: Any) -> str:
        return "DOUBLE PRECISION"

    def _blob(self, type_: Any, **_: Any) -> str:
        return "BLOB"

    def _timestamp(self, type_: Any, **_: Any) -> str:
        return ("TIMESTAMPTZ" if type_.timezone else "TIMESTAMP") + _precision(type_)

    def _varchar(self, type_: Any, **kw: Any) -> str:
        return super().visit_VARCHAR(type_, **kw) if type_.length else super().visit_TEXT(type_, **kw)

    visit_BIGINT = _integer
    visit_FLOAT = visit_REAL = visit_DOUBLE = _real
    visit_BINARY = visit_VARBINARY = visit_BYTEA = _blob
    visit_DATETIME = visit_TIMESTAMP = _timestamp
    visit_VARCHAR = visit_NVARCHAR = _varchar

    def visit_TEXT(self, type_: Any, **kw: Any) -> str:
        """Write TEXT without its length, which is only a least capacity."""
        return super().visit_TEXT(types.Text(collation=type_.collation), **kw)

    def visit_TIME(self, type_: Any, **_: Any) -> str:
        """Write TIME. The database refuses one with a time zone."""
        return "TIME WITH TIME ZONE" if type_.timezone else f"TIME{_precision(type_)}"

    def visit_INTERVAL(self, type_: Any, **_: Any) -> str:
        """Write INTERVAL with its fields and precision."""
        return f"INTERVAL {(type_.fields or '').upper()}".rstrip() + _precision(type_)

    def visit_JSON(self, type_: Any, **_: Any) -> str:
        """Write JSON."""
        return "JSON"

    def visit_JSONB(self, type_: Any, **_: Any) -> str:
        """Write JSONB."""
        return "JSONB"


def _precision(type_: Any) -> str:
    places = getattr(type_, "precision", None)
    return "" if places is None else f"({places})"


class ArgosyDDLCompiler(DDLCompiler):
    """The compiler of schema changes."""

    _can_comment_on_constraint = PGDDLCompiler._can_comment_on_constraint
    visit_set_constraint_comment = PGDDLCompiler.visit_set_constraint_comment
    visit_drop_constraint_comment = PGDDLCompiler.visit_drop_constraint_comment

    def get_column_specification(self, column: Column[Any], **_: Any) -> str:
        """Return a column's definition, without its constraints."""
        parts = [self.preparer.format_column(column), self._column_type(column)]
        if (default := self.get_column_default_string(column)) is not None:
            parts.append(f"DEFAULT {default}")
        parts += [self.process(each) for each in (column.computed, column.identity) if each is not None]
        if not column.nullable:
            parts.append("NOT NULL")
        return " ".join(parts)

    def _column_type(self, column: Column[Any]) -> str:
        """Return a column's type, spelled so that the database generates values exactly if SQLAlchemy expects it to.

        A sole INTEGER key is preferred to SERIAL, because it also follows the keys that a program inserts itself.
        """
        name: str = self.type_compiler.process(column.type, type_expression=column, identifier_preparer=self.preparer)
        is_sole_key = column.primary_key and len(column.table.primary_key) == 1
        if not _needs_generated_values(column):
            return "BIGINT" if is_sole_key and name == "INTEGER" else name
        if name == "INTEGER":
            return name if is_sole_key else "BIGSERIAL"
        return "SMALLSERIAL" if name == "SMALLINT" else name

    def visit_primary_key_constraint(self, constraint: Any, **_: Any) -> str:
        """Compile PRIMARY KEY in the given order. SQLAlchemy would put a generated column first."""
        if not len(constraint):
            return ""
        name = constraint.name and self.preparer.format_constraint(constraint)
        columns = ", ".join(self.preparer.quote(each.name) for each in constraint.columns)
        definition = f"PRIMARY KEY ({columns}){self.define_constraint_deferrability(constraint)}"
        return f"CONSTRAINT {name} {definition}" if name else definition

    def visit_create_sequence(self, create: Any, prefix: str | None = None, **kw: Any) -> Any:
        """Compile CREATE SEQUENCE, with the type of its values."""
        if create.element.data_type is not None:
            name = self.type_compiler.process(create.element.data_type)
            prefix = f" AS {'BIGINT' if name == 'INTEGER' else name}"
        return super().visit_create_sequence(create, prefix=prefix, **kw)

    def visit_create_index(self, create: Any, *_: Any, **kw: Any) -> Any:
        """Compile CREATE INDEX, with its included columns and its condition."""
        statement = super().visit_create_index(create, **kw)
        if included := _index_option(create.element, "include"):
            names = (each if isinstance(each, str) else each.name for each in included)
            statement += f" INCLUDE ({', '.join(map(self.preparer.quote, names))})"
        if (condition := _index_option(create.element, "where")) is not None:
            condition = text(condition) if isinstance(condition, str) else condition
            statement += f" WHERE {self.sql_compiler.process(condition, include_table=False, literal_binds=True)}"
        return statement

    def define_unique_constraint_distinct(self, constraint: Any, **_: Any) -> str:
        """Write NULLS NOT DISTINCT for the database to refuse, since ignoring it would weaken the constraint."""
        return "NULLS NOT DISTINCT " if dict(constraint.dialect_kwargs).get("postgresql_nulls_not_distinct") else ""


def _needs_generated_values(column: Column[Any]) -> bool:
    is_serial = column.autoincrement is True and not column.nullable  # A reflected one need not be in the key.
    if not (is_serial or column is column.table.autoincrement_column) or column.server_default is not None:
        return False
    return column.default is None or (isinstance(column.default, Sequence) and column.default.optional)


def _index_option(index: Index, name: str) -> Any:
    """Return `argosy_<name>`, or else the same option for PostgreSQL or SQLite, so that models need no change."""
    options = dict(index.dialect_kwargs)
    values = (options.get(f"{dialect}_{name}") for dialect in ("argosy", "postgresql", "sqlite"))
    return next((each for each in values if each is not None), None)
