"""A sequence as a table with one row, which PostgreSQL's dialect can read."""

from argosy.sql.base.datatypes.builtin.text import NAME_BYTES_MAX
from argosy.sql.base.lexical import quote_identifier, quote_text
from argosy.sql.base.system.qualified import bare_name, qualified_name
from argosy.sql.base.types import Type
from argosy.sql.parser.stored import embed_postgres
from argosy.sql.storage.descriptors import Column, Sequence, Table, View

ROW_KEY_SUFFIX = "_rowid_seq"
SEQUENCE_COLUMNS = (
    Column("last_value", Type.INTEGER, True),
    Column("log_cnt", Type.INTEGER, True),
    Column("is_called", Type.BOOLEAN, True),
)


def sequence_view(sequence: Sequence) -> View:
    """Return the view that a query reads in place of a sequence."""
    name = quote_text(quote_identifier(qualified_name(sequence.name)))
    query = f"SELECT last_value, 0::int8, is_called FROM pg_get_sequence_data({name})"
    return View(sequence.id, sequence.name, embed_postgres(query), SEQUENCE_COLUMNS)


def row_key_sequence(table: Table) -> str:
    """Return the name of the sequence that stands for a table's generated key in dumps, or an empty string.

    Such a key has no sequence, but PostgreSQL needs one to generate it.
    """
    position, name = table.generated_key, table.name + ROW_KEY_SUFFIX
    needs_one = position is not None and not table.has_hidden_key and not table.columns[position].sequence
    return name if needs_one and len(bare_name(name).encode()) <= NAME_BYTES_MAX else ""


def row_key_view(table: Table) -> View:
    """Return the view that a query reads in place of `row_key_sequence`. Its last value is the highest key."""
    key = quote_identifier(table.columns[table.primary_key[0]].name)
    highest = f"SELECT max({key})::int8 AS n FROM {quote_identifier(table.name)}"
    query = f"SELECT greatest(n, 1), 0::int8, coalesce(n > 0, false) FROM ({highest}) s"
    return View(table.id, row_key_sequence(table), embed_postgres(query), SEQUENCE_COLUMNS)
