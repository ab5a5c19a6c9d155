"""Literals of dates and timestamps in stored PostgreSQL text.

A literal without an offset means a time in the zone of the session that defines a default or a constraint. The stored
text is bound again by other sessions, so the offset is written into it. So is a date that depends on DateStyle.
"""

from datetime import tzinfo

from argosy.sql.base.text_formats.dates import OrderedZone
from argosy.sql.base.types import TEMPORAL_TYPES, Type
from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Constant, Expression, Operation
from argosy.sql.parser.stored import embed_postgres, postgres_source


def with_offsets(text: str, bound: Expression, zone: tzinfo) -> str:
    """Return a stored text with the standard form of each literal that `bound`, its expression, reads with a zone."""
    source = postgres_source(text)
    literals = {literal: each for each in nodes.walk(bound) if (literal := _zoned_literal(each))} if source else None
    if not source or not literals:
        return text
    from argosy.sql.base.datatypes.pg_types import data_type
    from argosy.sql.parser.pg_query.schema.tokens import tokens_of

    for start, end, word, _ in reversed(tokens_of(source)):
        if word.startswith("'") and (quoted := source[start + 1 : end - 1]) in literals:
            kind = data_type(literals[quoted])
            source = f"{source[:start]}'{kind.writer(zone)(kind.reader(zone)(quoted))}'{source[end:]}"
    return embed_postgres(source, text.startswith("("))


def _zoned_literal(value: Expression) -> str | None:
    if isinstance(value, Operation) and value.type in TEMPORAL_TYPES and value.name == f"to_{value.type}":
        operand = value.arguments[-1]
        if isinstance(operand, Constant) and operand.type is Type.TEXT:
            return operand.value and str(operand.value)
    return None


def with_date_order(text: str, bound: Expression, zone: tzinfo) -> str:
    """Return `with_offsets` for an index or a generated column, which would read every date in the order MDY."""
    return with_offsets(text, bound, zone) if isinstance(zone, OrderedZone) else text
