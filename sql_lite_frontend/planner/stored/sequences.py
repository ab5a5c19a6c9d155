"""A sequence as a table with one row, which PostgreSQL's dialect can read."""

from argosy.sql.base.lexical import quote_identifier, quote_text
from argosy.sql.base.types import Type
from argosy.sql.parser.stored import embed_postgres
from argosy.sql.storage.descriptors import Column, Sequence, View

SEQUENCE_COLUMNS = (
    Column("last_value", Type.INTEGER, True),
    Column("log_cnt", Type.INTEGER, True),
    Column("is_called", Type.BOOLEAN, True),
)


def sequence_view(sequence: Sequence) -> View:
    """Return the view that a query reads in place of a sequence."""
    name = quote_text(f"public.{quote_identifier(sequence.name)}")
    first = sequence.start if sequence.restart is None else sequence.restart
    query = f"SELECT coalesce(n, '{first}'), 0::int8, n IS NOT NULL FROM (SELECT pg_sequence_last_value({name}) AS n) s"
    return View(sequence.id, sequence.name, embed_postgres(query), SEQUENCE_COLUMNS)
