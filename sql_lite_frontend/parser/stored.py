"""Expressions and queries in PostgreSQL's dialect, as the catalog stores them.

Such a text is stored as `postgres('…')`. That form is valid in Argosy's dialect wherever the catalog stores an
expression or a query, so SHOW CREATE TABLE and dumps keep the meaning of what a PostgreSQL connection has defined.
"""

import re
from typing import Any

from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.base.lexical import quote_text

_EMBEDDED = re.compile(r"(\(\s*)?postgres\s*\(\s*'((?:[^']|'')*+)'\s*\)(?(1)\s*\))", re.IGNORECASE)


def embed_postgres(source: str, bracketed: bool = False) -> str:
    """Return the stored form of PostgreSQL text. A CHECK and a generated column are stored in parentheses."""
    text = f"postgres({quote_text(source)})"
    return f"({text})" if bracketed else text


def postgres_source(text: str) -> str | None:
    """Return the PostgreSQL text inside a stored text, or None if that is in Argosy's dialect."""
    match = _EMBEDDED.fullmatch(text)
    return None if match is None else match[2].replace("''", "'")


def stored_dialect(text: str) -> Dialect:
    """Return the dialect of a stored text."""
    return Dialect.POSTGRES if _EMBEDDED.fullmatch(text) else Dialect.ARGOSY


def parse_postgres_source(source: str, is_query: bool) -> Any:
    """Return the AST of a PostgreSQL expression or query. Its locations are offsets in `source`."""
    try:
        from argosy.sql.parser.postgres.script import parse_expression, parse_query
    except ImportError as error:
        message = "the statement uses a default, constraint, index or view that is written in PostgreSQL's dialect"
        raise SqlError("0A000", message, hint="install Argosy with its `postgres` extra") from error
    return parse_query(source) if is_query else parse_expression(source)
