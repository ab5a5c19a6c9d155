"""Expressions and queries in PostgreSQL's dialect, as the catalog stores them.

Such a text is stored as `postgres('…')`. That form is valid in Argosy's dialect wherever the catalog stores an
expression or a query, so SHOW CREATE TABLE and dumps keep the meaning of what a PostgreSQL connection has defined.
"""

import re
from collections.abc import Iterator
from contextlib import contextmanager

from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.base.lexical import quote_text
from argosy.sql.parser import ast
from argosy.sql.parser.utility.block_ast import Program
lazy from argosy.sql.parser.pg_query.routines.blocks import parse_program
lazy from argosy.sql.parser.pg_query.script import parse_expression, parse_query

_EMBEDDED = re.compile(r"(\(\s*)?postgres\s*\(\s*'((?>[^']|'')*+)'\s*\)(?(1)\s*\))", re.IGNORECASE)
_CALL = re.compile(r'[\w."]+\(.*\)', re.DOTALL)  # It also matches two calls with an operator between them.


def embed_postgres(source: str, bracketed: bool = False) -> str:
    """Return the stored form of PostgreSQL text. A CHECK and a generated column are stored in parentheses."""
    text = f"postgres({quote_text(source)})"
    return f"({text})" if bracketed else text


def postgres_source(text: str) -> str | None:
    """Return the PostgreSQL text inside a stored text, or None if that is in Argosy's dialect."""
    match = _EMBEDDED.fullmatch(text)
    return None if match is None else match[2].replace("''", "'")


def as_written(text: str) -> str:
    """Return a stored text as its author wrote it, for a message. Any parentheses around the stored form stay."""
    source = postgres_source(text)
    return text if source is None else f"({source})" if text.startswith("(") else source


def as_written_key(text: str) -> str:
    """Like `as_written`, for an indexed expression. PostgreSQL's dialect has parentheses around all but a call."""
    if (source := postgres_source(text)) is None:
        return text
    is_call = _CALL.fullmatch(source) and getattr(parse_postgres_expression(source), "location", -1) == 0
    return source if is_call else f"({source})"


def stored_dialect(text: str) -> Dialect:
    """Return the dialect of a stored text."""
    return Dialect.POSTGRES if _EMBEDDED.fullmatch(text) else Dialect.ARGOSY


def parse_postgres_expression(source: str) -> ast.Expression:
    """Return the AST of a PostgreSQL expression. Its locations are offsets in `source`."""
    with _postgres_extra():
        return parse_expression(source)


def parse_postgres_query(source: str) -> ast.Query:
    """Return the AST of a PostgreSQL query. Its locations are offsets in `source`."""
    with _postgres_extra():
        return parse_query(source)


def parse_stored_program(language: str, text: str, name: str, parameters: tuple[str, ...], result: str) -> Program:
    """Return the AST of a function's body, like `parse_program`."""
    with _postgres_extra():
        return parse_program(language, text, name, parameters, result)


@contextmanager
def _postgres_extra() -> Iterator[None]:
    try:
        yield
    except ImportError as error:
        message = (
            "the statement uses a default, constraint, index, view or trigger that is written in PostgreSQL's dialect"
        )
        raise SqlError("0A000", message, hint="install Argosy with its `postgres` extra") from error
