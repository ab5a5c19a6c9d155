"""Parsing of the SHOW statements on the schema and the cluster."""

from argosy.sql.base.errors import SqlError
from argosy.sql.parser import ast
from argosy.sql.parser.tokens import TokenReader


def parse_show(reader: TokenReader) -> ast.Show:
    """Parse a statement that starts with SHOW and does not name a setting. Raises SqlError."""
    reader.expect("SHOW")
    if reader.accept("CREATE"):
        reader.expect_any("TABLE", "VIEW", "SEQUENCE")
        statement = ast.Show("create table", reader.table_name())
    elif subject := reader.accept_any("TABLES", "VIEWS", "SEQUENCES", "CATALOG", "NODES", "RANGES").lower():
        is_named = reader.accept("FROM", "TABLE") if subject == "ranges" else subject == "catalog" and not reader.at_end
        statement = ast.Show(subject, reader.table_name() if is_named else None)
    else:
        message = "only SHOW TABLES, VIEWS, SEQUENCES, CREATE, CATALOG, NODES, RANGES and settings are supported"
        raise SqlError("0A000", message, reader.location)
    reader.expect_end()
    return statement
