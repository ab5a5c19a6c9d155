"""The implementation that Alembic needs for each dialect. Importing this module registers it."""

from typing import Any

from alembic.ddl import postgresql
from alembic.ddl.base import ColumnComment, IdentityColumnDefault
from alembic.ddl.impl import DefaultImpl
from sqlalchemy.ext.compiler import compiles


class ArgosyImpl(DefaultImpl):
    """Runs each migration in a transaction, and changes tables in place."""

    __dialect__ = "argosy"
    transactional_ddl = True

    def alter_column(self, table_name: str, column_name: str, **kw: Any) -> None:
        """Change a column. `argosy_using` or `postgresql_using` gives the expression that converts its values."""
        using = kw.pop("argosy_using", None) or kw.pop("postgresql_using", None)
        if using is not None and kw.get("type_") is not None:
            new_type, schema = kw.pop("type_"), kw.get("schema")
            self._exec(postgresql.PostgresqlColumnType(table_name, column_name, new_type, schema=schema, using=using))
        super().alter_column(table_name, column_name, **kw)


compiles(postgresql.PostgresqlColumnType, "argosy")(postgresql.visit_column_type)
compiles(ColumnComment, "argosy")(postgresql.visit_column_comment)
compiles(IdentityColumnDefault, "argosy")(postgresql.visit_identity_column)
